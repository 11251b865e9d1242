//! [`Cover`]: the inodes that a pause of some directories concerns.

use crate::realm_tree::subvolume_of_all_names;
use fs_types::Ino;
use mds_store::Store;
use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(super) struct Cover {
    tops: BTreeSet<Ino>,
    /// The tops, and all directories above them.
    paths: BTreeSet<Ino>,
}

/// A cached inode, and the directories above its primary name.
fn ancestors(store: &Store, ino: Ino) -> impl Iterator<Item = Ino> {
    std::iter::successors(Some(ino), |ino| Some(store.node(*ino)?.parent()?.0))
}

impl Cover {
    /// Of these cached directories.
    pub fn new(store: &Store, tops: impl IntoIterator<Item = Ino>) -> Cover {
        let tops: BTreeSet<Ino> = tops.into_iter().collect();
        let paths = tops.iter().flat_map(|top| ancestors(store, *top)).collect();
        Cover { tops, paths }
    }

    pub fn is_empty(&self) -> bool {
        self.tops.is_empty()
    }

    /// True for a directory whose move would give a top another path.
    pub fn leads_to_top(&self, dir: Ino) -> bool {
        self.paths.contains(&dir)
    }

    /// True when the primary name of a cached inode lies at or below a top.
    pub fn holds_primary_name(&self, store: &Store, ino: Ino) -> bool {
        ancestors(store, ino).any(|ino| self.tops.contains(&ino))
    }

    /// True when another name of a cached file may lie below a top.
    ///
    /// No index leads from an inode to its other names, and to read all directories below the tops could take
    /// hours. So this holds for every file with such names, unless a subvolume elsewhere confines them.
    pub fn may_hold_other_name(&self, store: &Store, ino: Ino) -> bool {
        let has_other_names =
            store.node(ino).is_some_and(|node| node.inode().nlink > u32::from(!node.is_stray()));
        has_other_names
            && subvolume_of_all_names(store, ino).is_none_or(|subvolume| self.leads_to_top(subvolume))
    }
}
