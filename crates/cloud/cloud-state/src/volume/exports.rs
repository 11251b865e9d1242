//! [`Export`]: who may reach a volume through the iSCSI gateways.
//!
//! The record is the desired state of the volume's target. One job makes the gateways' pool agree with it,
//! and removes logins before it adds any. So a login that works proves that all earlier ones have ended.

use crate::feed::{Generations, Topic};
use crate::index::{Entries, IndexKey};
use crate::table::Row;
use crate::vault::mac;
use host_state::source::Credential;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The name of a volume's target, as Cinder gives it.
pub fn target_name(volume: &str) -> String {
    format!("iqn.2010-10.org.openstack:volume-{volume}")
}

/// A volume's target. The record goes when it has no grant, and the gateways no longer have the target.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Export {
    pub volume: String,
    /// By attachment; or, for `os-initialize_connection`, by `connector/` and the connector's name.
    pub grants: BTreeMap<String, Grant>,
    /// The gateways admit [`Export::logins`], and no session of another login is left.
    pub is_applied: bool,
    /// The reason why they do not.
    pub why: Option<String>,
}

/// A right to use a volume.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Its CHAP users and secrets follow from this. It never leaves the cloud.
    pub seed: Credential,
    pub read_only: bool,
    pub holder: Holder,
}

/// Who gets a grant's secrets.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    /// A client of the API, with the name of its initiator if it has given one.
    Client(Option<String>),
    /// The hosts that may run a server now. Each has a secret of its own, so that one can be revoked.
    Hosts(BTreeSet<String>),
}

/// A CHAP login of a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    pub user: String,
    pub secret: Credential,
    /// The only initiator that may use it.
    pub initiator: Option<String>,
    pub read_only: bool,
}

impl Grant {
    /// The login of a host, or of the client for an empty name. User and secret have Cinder's lengths;
    /// Windows takes no longer secret.
    pub fn login(&self, host: &str) -> Login {
        const ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
        let text = |purpose: &[u8], length: usize| {
            let random = mac(self.seed.0.as_bytes(), &[purpose, host.as_bytes()]);
            random[..length].iter().map(|&b| char::from(ALPHABET[usize::from(b) % ALPHABET.len()])).collect()
        };

        let initiator = if let Holder::Client(initiator) = &self.holder { initiator.clone() } else { None };
        Login {
            user: text(b"user", 20),
            secret: Credential(text(b"secret", 16)),
            initiator,
            read_only: self.read_only,
        }
    }
}

impl Export {
    /// The logins that its grants give.
    pub fn logins(&self) -> Vec<Login> {
        let of_grant = |grant: &Grant| match &grant.holder {
            Holder::Client(_) => vec![grant.login("")],
            Holder::Hosts(hosts) => hosts.iter().map(|host| grant.login(host)).collect(),
        };
        self.grants.values().flat_map(of_grant).collect()
    }
}

impl Row for Export {
    const PREFIX: &'static str = "volume/export/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.volume.clone()
    }

    fn index(&self, entries: &mut Entries<Export>) {
        entries.extend((!self.is_applied).then_some(ExportsBy::Busy));
        entries.extend(self.grants.keys().map(|key| ExportsBy::Grant(key)));
    }

    fn topics(&self, generations: &mut Generations) {
        generations.add(Topic::Export(&self.volume), self);
        for (attachment, grant) in &self.grants {
            if let Holder::Hosts(hosts) = &grant.holder {
                hosts
                    .iter()
                    .for_each(|host| generations.add(Topic::Host(host), &(attachment, self.is_applied)));
            }
        }
    }
}

/// The indexes of [`Export`].
#[derive(Hash)]
pub enum ExportsBy<'a> {
    /// Those that want work.
    Busy,
    Grant(&'a str),
}

impl IndexKey<Export> for ExportsBy<'_> {}
