//! [`Known`]: what a run has found to be whole, so that the next one need not look again.
//!
//! A blob leaves the store's index in two ways: an index file goes, or a pack is found to be lost. So a
//! finding holds as long as all index files of its time are there, and the same packs are lost.

use crate::Id;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Known {
    index_files: BTreeSet<Id>,
    /// The hash of the lost packs' ids.
    lost: Id,
    /// The trees of [cut disks](crate::parts) whose blobs the store has.
    pub whole_disks: BTreeSet<Id>,
    /// The only backups that may lack a blob. `None` until somebody has looked at all.
    pub hurt: Option<BTreeSet<Id>>,
}

impl Known {
    /// What is still known in a store with these index files and these lost packs.
    #[must_use]
    pub fn carried_over(self, index_files: BTreeSet<Id>, lost: &BTreeSet<Id>) -> Known {
        let lost = Id::of(&Vec::from_iter(lost.iter().flat_map(|id| id.0)));
        let holds = self.index_files.is_subset(&index_files) && self.lost == lost;
        Known { index_files, lost, ..if holds { self } else { Known::default() } }
    }

    /// The findings from now on may rest on this file, too.
    pub fn add_index_file(&mut self, id: Id) {
        self.index_files.insert(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(numbers: &[u8]) -> BTreeSet<Id> {
        numbers.iter().map(|n| Id([*n; 32])).collect()
    }

    #[test]
    fn findings_outlive_new_index_files_but_no_removed_one_and_no_new_loss() {
        let mut known = Known::default().carried_over(ids(&[1]), &ids(&[7]));
        known.add_index_file(Id([2; 32]));
        known.whole_disks = ids(&[9]);
        known.hurt = Some(ids(&[]));

        for (files, lost, holds) in [
            (&[1, 2, 3][..], &[7][..], true),
            (&[1, 3], &[7], false),
            (&[2], &[7], false),
            (&[1, 2], &[7, 8], false),
            (&[1, 2], &[8], false),
        ] {
            let next = known.clone().carried_over(ids(files), &ids(lost));
            assert_eq!(next.hurt.is_some(), holds, "{files:?} {lost:?}");
            assert_eq!(!next.whole_disks.is_empty(), holds, "{files:?} {lost:?}");
        }
    }
}
