//! Guards against a directory's object that has gone back to an older version.
//!
//! The object has the only copy of its names, so it cannot be repaired. A load refuses it if its version is
//! lower than one that this store has seen there, or than the one that the directory's inode records. That
//! record is `file_data_version`, which stock keeps and does not use.

use crate::cache::Cache;
use crate::damage::DamageKind;
use crate::output::Seq;
use crate::state::Store;
use fs_types::{DirFrag, Fnode, Frag};
use types::SnapId;

impl Cache {
    /// Copies the version of a directory's only fragment into its inode, which is being journaled.
    pub fn record_fragment_version(&mut self, at: DirFrag, version: u64) {
        if at.frag == Frag::ROOT && !at.ino.is_private() {
            self.cached_mut(at.ino).record.inode.rare.file_data_version = version;
            self.refresh(at.ino, SnapId::HEAD);
        }
    }
}

/// True when a stored header is older than it may be. `cephfs-data-scan` flags the headers that it makes.
pub(crate) fn is_outdated(stored: &Fnode, min_version: u64) -> bool {
    stored.version < min_version && stored.damage_flags == 0
}

impl Store {
    /// The lowest version that a fragment's object can have from now on.
    pub(crate) fn min_stored_version(&self, at: DirFrag) -> u64 {
        let fragment = self.cache.fragment(at);
        let seen = fragment.map_or(0, |fragment| fragment.stored_version);
        let is_dirty = fragment.is_some_and(|fragment| fragment.dirty != Seq::NONE);
        if is_dirty || at.frag != Frag::ROOT {
            return seen;
        }

        seen.max(self.cache.cached(at.ino).inode().rare.file_data_version)
    }

    /// For a repair: takes a fragment that has gone back as it is. False if it has not gone back.
    pub(crate) fn accept_outdated(&mut self, at: DirFrag) -> bool {
        if !self.loads.outdated.remove(&at) {
            return false;
        }

        self.loads.damaged.remove(&at);
        self.damage.repaired(DamageKind::Fragment, at);
        if self.cache.fragment(at).is_some() {
            self.cache.fragment_mut(at.ino, at.frag.first()).stored_version = 0;
        }

        let mut txn = self.begin("repair_dirfrag", self.now);
        txn.inode_mut(at.ino).rare.file_data_version = 0;
        txn.commit();
        true
    }
}
