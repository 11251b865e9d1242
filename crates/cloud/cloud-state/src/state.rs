//! [`State`]: the tables of all services. One change may touch any of them, and becomes visible as a whole.

use crate::feed::Generations;
use crate::table::Walk;
use crate::vault::Vault;
use crate::{balancer, compute, identity, image, key_manager, members, network, volume};
use levels::{CloudLevel, Level};
use replica::{Batch, Stored};

/// A copy is cheap ([`crate::table`]).
#[derive(Clone, Debug)]
pub struct State {
    level: CloudLevel,
    /// No batch holds the level yet.
    is_level_changed: bool,
    /// Users, and their rights.
    pub identity: identity::Tables,
    /// Files of disks.
    pub image: image::Tables,
    /// Volumes, their snapshots and backups.
    pub volume: volume::Tables,
    /// What is connected with what.
    pub network: network::Tables,
    /// Users' secrets.
    pub key_manager: key_manager::Tables,
    /// Load balancers.
    pub balancer: balancer::Tables,
    /// Servers and hosts.
    pub compute: compute::Tables,
    /// The cloud's own members.
    pub members: members::Tables,
}

impl Default for State {
    /// A new cloud, at the newest format level.
    fn default() -> State {
        let (identity, image, volume, network, compute, members) = Default::default();
        State {
            level: CloudLevel::NEWEST,
            is_level_changed: true,
            identity,
            image,
            volume,
            network,
            key_manager: key_manager::Tables::default(),
            balancer: balancer::Tables::default(),
            compute,
            members,
        }
    }
}

/// The store has refused a level that this program does not read.
fn known_level(number: u16) -> CloudLevel {
    CloudLevel::from_number(number).unwrap_or_else(|e| panic!("{e}"))
}

impl State {
    /// The format level in use. A handler refuses what needs a later one.
    pub fn level(&self) -> CloudLevel {
        self.level
    }

    /// Refuses a feature whose records the format level in use cannot hold.
    pub fn check_level(&self, level: CloudLevel, feature: &str) -> Result<(), http_core::Fault> {
        if self.level >= level {
            return Ok(());
        }
        let message =
            format!("The cloud needs format level {level} for {feature}: finalize the upgrade first.");
        Err(http_core::Fault::conflict(message).kind("HTTPConflict"))
    }

    /// The settings of TLS, if the cloud has it.
    pub fn tls(&self) -> Option<&compute::TlsSettings> {
        self.compute.tls.iter().next()
    }

    pub fn acme_certificate(&self, service: &tls_core::acme::Service) -> Option<&tls_core::Checked> {
        Some(&self.compute.acme_certificates.get(&service.to_string())?.certificate)
    }

    /// The CAs that clients shall trust, if the cloud has TLS.
    pub fn tls_roots(&self) -> Option<tls_core::api::Roots> {
        Some(self.tls()?.roots(self.compute.other_cas.iter().next()))
    }

    /// Backends, pools and Ceph's users.
    pub fn storage(&self) -> &crate::storage::Storage {
        self.volume.storage()
    }

    /// Raises the format level. All members and agents must read it.
    pub fn raise_level(&mut self, level: CloudLevel) {
        if level > self.level {
            (self.level, self.is_level_changed) = (level, true);
        }
    }

    /// Out of all keys of the store.
    pub fn take(vault: &Vault, keys: &mut Stored) -> State {
        State {
            level: known_level(replica::level::of_state(keys)),
            is_level_changed: false,
            identity: identity::Tables::take(vault, keys),
            image: image::Tables::take(vault, keys),
            volume: volume::Tables::take(vault, keys),
            network: network::Tables::take(vault, keys),
            key_manager: key_manager::Tables::take(vault, keys),
            balancer: balancer::Tables::take(vault, keys),
            compute: compute::Tables::take(vault, keys),
            members: members::Tables::take(vault, keys),
        }
    }

    /// For tests: what is not as it should be, after any change.
    pub fn faults(&self) -> Vec<String> {
        self.volume.faults()
    }

    /// The share in the topics' generations of the records that a batch names; without a batch of all.
    pub fn generations(&self, batch: Option<&Batch>) -> Generations {
        let mut all = Generations::default();
        self.identity.topics(batch, &mut all);
        self.image.topics(batch, &mut all);
        self.volume.topics(batch, &mut all);
        self.network.topics(batch, &mut all);
        self.key_manager.topics(batch, &mut all);
        self.balancer.topics(batch, &mut all);
        self.compute.topics(batch, &mut all);
        all
    }

    /// For tests: how many records were read from this state and its copies.
    pub fn visits(&self) -> u64 {
        let State { identity, image, volume, network, key_manager, balancer, compute, .. } = self;
        identity.visits()
            + image.visits()
            + volume.visits()
            + network.visits()
            + key_manager.visits()
            + balancer.visits()
            + compute.visits()
    }

    /// True when no batch holds what was changed.
    pub fn is_changed(&self) -> bool {
        self.is_level_changed
            || self.identity.is_changed()
            || self.image.is_changed()
            || self.volume.is_changed()
            || self.network.is_changed()
            || self.key_manager.is_changed()
            || self.balancer.is_changed()
            || self.compute.is_changed()
            || self.members.is_changed()
    }

    /// Marks the next records of a walk as pending, unchanged, `remaining` at most. True if none is left.
    pub fn restage(&mut self, walk: &mut Walk, mut remaining: usize) -> bool {
        self.identity.restage(walk, &mut remaining);
        self.network.restage(walk, &mut remaining);
        self.key_manager.restage(walk, &mut remaining);
        self.balancer.restage(walk, &mut remaining);
        self.image.restage(walk, &mut remaining);
        self.volume.restage(walk, &mut remaining);
        self.compute.restage(walk, &mut remaining);
        self.members.restage(walk, &mut remaining);
        remaining > 0
    }

    /// Moves what was changed into a batch.
    pub fn stage(&mut self, vault: &Vault, batch: &mut Batch) {
        if std::mem::take(&mut self.is_level_changed) {
            replica::level::put(batch, self.level);
        }

        self.identity.stage(vault, self.level, batch);
        self.network.stage(vault, self.level, batch);
        self.key_manager.stage(vault, self.level, batch);
        self.balancer.stage(vault, self.level, batch);
        self.image.stage(vault, self.level, batch);
        self.volume.stage(vault, self.level, batch);
        self.compute.stage(vault, self.level, batch);
        self.members.stage(vault, self.level, batch);
    }

    /// Takes over what a committed batch says.
    pub fn commit(&mut self, vault: &Vault, batch: &Batch) {
        if let Some(number) = replica::level::of_batch(batch) {
            self.level = known_level(number);
        }

        self.identity.commit(vault, batch);
        self.network.commit(vault, batch);
        self.key_manager.commit(vault, batch);
        self.balancer.commit(vault, batch);
        self.image.commit(vault, batch);
        self.volume.commit(vault, batch);
        self.compute.commit(vault, batch);
        self.members.commit(vault, batch);
    }
}
