//! The cloud's members: their records, and what each of them knows besides ([`View`]).
//!
//! A cloud that has never had a second member has no [`Member`] record.

use crate::secrets::Secrets;
use crate::table::{Row, Walk, tables};
use crate::vault::mac;
use core::net::SocketAddr;
pub use host_state::incarnation::Incarnation;
use http_core::Fault;
use levels::{CloudLevel, Level};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::Utime;

/// An upload that has not been reported for so long has ended.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(20);

/// The object of the cloud's owner record, in the pool of images. Only copies of one cloud have the same.
pub fn owner_object(secret: &[u8; 32]) -> String {
    let digest = mac(secret, &[b"owner record"]);
    let digits: String = digest[..8].iter().map(|byte| format!("{byte:02x}")).collect();
    format!("loligo_cloud.{digits}")
}

/// A member's name, and the identity of its store in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberId {
    pub name: String,
    /// Drawn at random when the store is made.
    pub node: u64,
}

impl MemberId {
    /// The name of the member that makes or restores a cloud.
    pub const FIRST_NAME: &str = "a";

    /// That member, for a machine that runs without a log.
    pub fn first() -> MemberId {
        MemberId { name: MemberId::FIRST_NAME.to_owned(), node: 1 }
    }
}

/// A member, from its admission by the operator until it has left the log.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub name: String,
    /// The address at which clients and agents reach it.
    pub api: SocketAddr,
    /// The address at which other members reach it.
    pub peer: SocketAddr,
    /// The first store that has asked to join under this name, or the one that has replaced it.
    pub node: Option<u64>,
    /// The operator has removed it.
    pub is_leaving: bool,
}

impl Member {
    /// One that has not joined yet.
    pub fn new(name: &str, api: SocketAddr, peer: SocketAddr) -> Member {
        Member { name: name.to_owned(), api, peer, node: None, is_leaving: false }
    }
}

impl Row for Member {
    const PREFIX: &'static str = "members/member/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.name.clone()
    }
}

/// The store of a former member. It is told to stop if it comes back.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retired {
    /// Its identity in the log.
    pub node: u64,
}

impl Row for Retired {
    const PREFIX: &'static str = "members/retired/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        format!("{:x}", self.node)
    }
}

/// The address at which the leader listens besides its own. There is one at most.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharedAddress {
    pub address: SocketAddr,
}

impl Row for SharedAddress {
    const PREFIX: &'static str = "members/address/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        "shared".to_owned()
    }
}

/// A RADOS client by which a leader has run jobs. The next leader blocklists it before its own first job.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct JobClient {
    pub member: String,
    /// Its cluster's FSID, unless that is the cloud's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Its Ceph user.
    pub user: String,
    /// Its address, as the blocklist takes it.
    pub address: String,
}

impl Row for JobClient {
    const PREFIX: &'static str = "members/client/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.address.clone()
    }
}

impl Row for Incarnation {
    const PREFIX: &'static str = "members/incarnation/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        "current".to_owned()
    }
}

/// The last replacement of the secret.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Replacement {
    /// What each member's file shall say.
    pub secrets: Secrets,
    /// The members whose file does.
    pub ready: BTreeSet<String>,
    /// How far the records are sealed anew.
    pub walk: Walk,
    /// The number of the key for tokens that came with it.
    pub token_key: u64,
    /// When the tokens of all older keys have expired (microseconds).
    pub tokens_until: u64,
}

impl Row for Replacement {
    const PREFIX: &'static str = "members/secret/";
    const SINCE: CloudLevel = CloudLevel::V3;

    fn key(&self) -> String {
        "last".to_owned()
    }
}

tables! {
    /// The records of the cloud's members.
    Tables {
        /// By name.
        members: Member,
        /// By identity.
        retired: Retired,
        /// One or none.
        shared: SharedAddress,
        /// By address.
        job_clients: JobClient,
        /// One, from format level 3 on.
        incarnation: Incarnation,
        /// One, once the secret was replaced.
        replacement: Replacement,
    }
}

impl Tables {
    /// The address at which the leader listens besides its own.
    pub fn shared_address(&self) -> Option<SocketAddr> {
        self.shared.iter().next().map(|shared| shared.address)
    }

    /// Which life of the cloud this is.
    pub fn incarnation(&self) -> Option<&Incarnation> {
        self.incarnation.iter().next()
    }

    /// Marks a member as leaving, unless the others would have no majority.
    pub fn begin_removal(&mut self, view: &View, name: &str) -> Result<(), Fault> {
        let member =
            self.members.get(name).ok_or_else(|| Fault::not_found(format!("There is no member {name}.")))?;
        self.members.put(Member { is_leaving: true, ..member.clone() });

        let stays = |name: &&String| self.members.get(name).is_some_and(|m| !m.is_leaving);
        let all = view.in_log.iter().filter(stays).count();
        let up = view.in_quorum.iter().filter(stays).count();
        if view.in_quorum.iter().any(|n| n == name) && up <= all / 2 {
            return Err(Fault::conflict(format!(
                "Without {name}, {up} of {all} members are up. That is no majority."
            )));
        }

        Ok(())
    }

    /// The last replacement of the secret.
    pub fn replacement(&self) -> Option<&Replacement> {
        self.replacement.iter().next()
    }

    /// True for the store of a former member.
    pub fn is_retired(&self, node: u64) -> bool {
        self.retired.get(&Retired { node }.key()).is_some()
    }
}

/// One member's view of the others. Nothing of it is replicated.
#[derive(Debug)]
pub struct View {
    pub own: MemberId,
    /// The names of the members that the log has, with a vote or not yet.
    pub in_log: Vec<String>,
    /// Those of them that vote, and that the leader hears.
    pub in_quorum: Vec<String>,
    /// The newest format level of each member that has said hello.
    pub levels: BTreeMap<String, u16>,
    /// At the leader: the members with a faulty store that cannot be repaired, and the faults.
    pub damaged: BTreeMap<String, String>,
    /// At the leader: when each upload was last reported, by its ticket.
    uploads: RefCell<BTreeMap<String, Utime>>,
}

impl View {
    /// Of a member that has heard of no other.
    pub fn new(own: MemberId) -> View {
        let (in_quorum, damaged, uploads) = Default::default();
        let levels = [(own.name.clone(), CloudLevel::NEWEST.number())].into();
        View { in_log: vec![own.name.clone()], own, in_quorum, levels, damaged, uploads }
    }

    /// The newest format level that a member is known to read.
    pub fn level(&self, name: &str) -> u16 {
        self.levels.get(name).copied().unwrap_or(levels::FIRST)
    }

    /// A member reports that it still works on an upload.
    pub fn record_upload(&self, now: Utime, ticket: &str) {
        self.uploads.borrow_mut().insert(ticket.to_owned(), now);
    }

    /// True for an upload that was reported lately.
    pub fn is_uploading(&self, now: Utime, ticket: &str) -> bool {
        self.uploads.borrow().get(ticket).is_some_and(|heard| now.since(*heard) < UPLOAD_TIMEOUT)
    }

    /// Forgets the uploads that have ended.
    pub fn expire_uploads(&mut self, now: Utime) {
        self.uploads.get_mut().retain(|_, heard| now.since(*heard) < UPLOAD_TIMEOUT);
    }
}
