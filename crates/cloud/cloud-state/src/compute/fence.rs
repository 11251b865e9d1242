//! [`Fence`]: keeps a failed host's guests from their disks, so that their servers can start elsewhere.

use super::fence_target::FenceTarget;
use super::host_probe::HostProbe;
use super::migration::MigrationsBy;
use crate::index::{Entries, IndexKey};
use crate::storage::ClusterId;
use crate::table::Row;
use crate::timestamp::Timestamp;
use core::net::IpAddr;
use host_state::identity::{HostIdentity, Identity};
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The addresses from which a host's guests may talk to Ceph. A host that runs no real guests has none.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct CephAddresses {
    pub host: String,
    pub addresses: BTreeSet<IpAddr>,
}

impl Row for CephAddresses {
    const PREFIX: &'static str = "compute/ceph-addresses/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.host.clone()
    }

    fn index(&self, entries: &mut Entries<CephAddresses>) {
        entries.extend(self.addresses.iter().copied().map(CephAddressesBy::Address));
    }
}

/// The indexes of [`CephAddresses`].
#[derive(Hash)]
pub enum CephAddressesBy {
    Address(IpAddr),
}

impl IndexKey<CephAddresses> for CephAddressesBy {}

/// The identity of a host that has accepted one. It stays for as long as the host does.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct CephIdentity {
    pub host: String,
    pub identity: Identity,
}

impl Row for CephIdentity {
    const PREFIX: &'static str = "compute/ceph-identity/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        self.host.clone()
    }
}

types::string_enum! {
    /// The phases of a [`Fence`], in their order. The first two can be called off; the others cannot.
    FencePhase {
        /// The leader seeks signs of life.
        Suspected = "suspected",
        /// It has found none.
        Unreachable = "unreachable",
        /// The blocklist may have it.
        Raising = "raising",
        /// No guest of the host can write.
        Raised = "raised",
        /// The host has destroyed its guests. Their last packets may still be on their way.
        Draining = "draining",
        /// The blocklist may no longer have it.
        Lifting = "lifting",
    }
}

/// A host that is fenced, or is about to be.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Fence {
    pub host: String,
    pub phase: FencePhase,
    /// When the phase began.
    pub since: Timestamp,
    /// The addresses to blocklist where the identity has no effect. Without either, only the clients of the
    /// servers' disks are.
    pub addresses: Option<BTreeSet<IpAddr>>,
    /// The number of the identity that all its guests have. From format level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<u32>,
    /// Its servers start elsewhere without a request.
    pub restarts: bool,
    /// The reason why the phase does not end.
    #[serde(rename = "trouble")]
    pub last_error: Option<String>,
    /// From [`FencePhase::Raised`] on, by FSID: the other clusters in which its servers have disks.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub clusters: BTreeMap<String, ClusterFence>,
}

/// A fence in another cluster than the cloud's own. Only the servers with a disk there wait for it.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterFence {
    /// The servers that wait. None once the host is blocklisted there.
    pub waiting: BTreeSet<String>,
}

impl Fence {
    /// What stands for all of the host's guests in a cluster, if anything does.
    pub fn target(&self, cluster: &ClusterId) -> Option<FenceTarget> {
        let identity = self.identity.filter(|_| cluster.is_none()).map(HostIdentity::new);
        let addresses = self.addresses.clone();
        (identity.is_some() || addresses.is_some()).then_some(FenceTarget { identity, addresses })
    }
}

impl Row for Fence {
    const PREFIX: &'static str = "compute/fence/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.host.clone()
    }
}

/// Withholds an evacuated server from all hosts, while its copy on `source` may still write. It is a record
/// of its own, so that no newer task of the server can skip it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Hold {
    pub server: String,
    pub source: String,
    pub since: Timestamp,
}

impl Row for Hold {
    const PREFIX: &'static str = "compute/hold/";
    const SINCE: CloudLevel = CloudLevel::V2;

    fn key(&self) -> String {
        self.server.clone()
    }

    fn index(&self, entries: &mut Entries<Hold>) {
        entries.add(HoldsBy::Source(&self.source));
    }
}

/// The indexes of [`Hold`].
#[derive(Hash)]
pub enum HoldsBy<'a> {
    Source(&'a str),
}

impl IndexKey<Hold> for HoldsBy<'_> {}

/// Work in Ceph for a [`Fence`]. Each job can run twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FenceJob {
    /// Succeeds if the host has failed, and can be blocklisted. It fails for good if the host must be spared:
    /// by [`HostProbe::objection`], or because it needs a fence of addresses that others have, too.
    Probe(HostProbe),
    /// The host's guests are blocklisted in a cluster, and its OSDs know it.
    Raise(ClusterId, FenceTarget),
    /// They are not.
    Lift(ClusterId, FenceTarget),
}

impl FenceJob {
    /// The FSID of its cluster, unless that is the cloud's own.
    pub fn cluster(&self) -> Option<&String> {
        match self {
            FenceJob::Probe(_) => None,
            FenceJob::Raise(cluster, _) | FenceJob::Lift(cluster, _) => cluster.as_ref(),
        }
    }
}

impl super::Tables {
    /// True from the moment when a host may be blocklisted, until it is not. It counts as down.
    pub fn is_fencing(&self, host: &str) -> bool {
        self.fences.get(host).is_some_and(|fence| fence.phase >= FencePhase::Raising)
    }

    /// True while no guest of a host can write to the cloud's own cluster, and it is given none.
    pub fn is_fenced(&self, host: &str) -> bool {
        self.fences.get(host).is_some_and(|fence| fence.phase >= FencePhase::Raised)
    }

    /// True while a server's copy on a host can write to no cluster.
    pub fn is_fenced_for(&self, host: &str, server: &str) -> bool {
        let mut clusters = self.fences.get(host).into_iter().flat_map(|fence| fence.clusters.values());
        self.is_fenced(host) && !clusters.any(|cluster| cluster.waiting.contains(server))
    }

    /// True while an evacuation waits for this host's fence. So does a live migration, if the host is silent
    /// and forced down.
    pub fn is_fence_awaited(&self, host: &str) -> bool {
        self.holds.totals(HoldsBy::Source(host)).count > 0
            || self.hosts.get(host).is_some_and(|h| h.forced_down && !h.up) && self.has_live_migrations(host)
    }

    /// True while a host is the source or the target of one.
    pub fn has_live_migrations(&self, host: &str) -> bool {
        let keys = [MigrationsBy::Queue(host), MigrationsBy::Incoming(host)];
        keys.into_iter().any(|key| self.migrations.totals(key).count > 0)
    }

    /// A server's copy on `source` can write no more, so its new host may have it.
    pub fn release_hold(&mut self, server: &str, source: &str) {
        if self.holds.get(server).is_some_and(|hold| hold.source == source) {
            self.holds.remove(server);
            if let Some(target) = self.servers.get(server).and_then(|s| s.host.clone()) {
                self.touch(&target);
            }
        }
    }
}
