//! [`State`]: the tables of all services. One change may touch any of them, and becomes visible as a whole.

use crate::vault::Vault;
use crate::{compute, identity, image, network, volume};
use replica::{Batch, Stored};

/// See the module's documentation. A copy is cheap ([`crate::table`]).
#[derive(Clone, Debug, Default)]
pub struct State {
    /// Users, and their rights.
    pub(crate) identity: identity::Tables,
    /// Files of disks.
    pub(crate) image: image::Tables,
    /// Volumes, their snapshots and backups.
    pub(crate) volume: volume::Tables,
    /// What is connected with what.
    pub(crate) network: network::Tables,
    /// Servers and hosts.
    pub(crate) compute: compute::Tables,
}

impl State {
    /// Out of all keys of the store.
    pub fn take(vault: &Vault, keys: &mut Stored) -> State {
        State {
            identity: identity::Tables::take(vault, keys),
            image: image::Tables::take(vault, keys),
            volume: volume::Tables::take(vault, keys),
            network: network::Tables::take(vault, keys),
            compute: compute::Tables::take(vault, keys),
        }
    }
    /// For tests: what is not as it should be, after any change.
    pub fn faults(&self) -> Vec<String> {
        self.volume.faults()
    }
    /// True when no batch holds what was changed.
    pub fn is_changed(&self) -> bool {
        self.identity.is_changed()
            || self.image.is_changed()
            || self.volume.is_changed()
            || self.network.is_changed()
            || self.compute.is_changed()
    }
    /// Moves what was changed into a batch.
    pub fn stage(&mut self, vault: &Vault, batch: &mut Batch) {
        self.identity.stage(vault, batch);
        self.network.stage(vault, batch);
        self.image.stage(vault, batch);
        self.volume.stage(vault, batch);
        self.compute.stage(vault, batch);
    }
    /// Takes over what a committed batch says.
    pub fn commit(&mut self, vault: &Vault, batch: &Batch) {
        self.identity.commit(vault, batch);
        self.network.commit(vault, batch);
        self.image.commit(vault, batch);
        self.volume.commit(vault, batch);
        self.compute.commit(vault, batch);
    }
}
