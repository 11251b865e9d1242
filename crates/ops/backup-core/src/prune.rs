//! When a store is pruned, which packs no backup needs, and which are worth copying for the few blobs that
//! one does.
//!
//! The index is never in memory as a whole: a [`Sweep`] judges its packs one by one.

use crate::{Blob, BlobKind, Id, Pack};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A set of blobs.
pub type Blobs = BTreeSet<(BlobKind, Id)>;

/// Unused data stays for at most so many seconds, if backups go on expiring.
const PERIOD: i64 = 7 * 86_400;

/// A store after a pruning.
#[derive(Serialize, Deserialize, Clone, Copy, Debug)]
pub struct Pruned {
    pub time: i64,
    /// Of all packs.
    pub bytes: u64,
}

/// Pruning reads the trees of all backups. So it waits until the store has grown by a tenth, or for a week.
pub fn is_due(last: Option<Pruned>, now: i64, bytes: u64) -> bool {
    last.is_none_or(|last| !(0..PERIOD).contains(&(now - last.time)) || bytes >= last.bytes + last.bytes / 10)
}

/// The blobs that backups need, each with a mark that a pack which stays has it.
#[derive(Debug, Default)]
pub struct Used {
    /// By their whole ids: a tree that passed for another one would not be read.
    trees: BTreeMap<Id, bool>,
    /// By their first eight bytes. A blob that passes for another one only stays too long.
    data: BTreeMap<u64, bool>,
}

fn short_key(id: Id) -> u64 {
    (long_key(id) >> 64) as u64
}

/// Packs' ids are random, so these 16 bytes tell them apart.
fn long_key(id: Id) -> u128 {
    u128::from_be_bytes(*id.0.first_chunk().expect("an id has 32 bytes"))
}

impl Used {
    /// True if it is new.
    pub fn add(&mut self, kind: BlobKind, id: Id) -> bool {
        match kind {
            BlobKind::Tree => self.trees.insert(id, false).is_none(),
            BlobKind::Data => self.data.insert(short_key(id), false).is_none(),
        }
    }

    pub fn contains(&self, kind: BlobKind, id: Id) -> bool {
        match kind {
            BlobKind::Tree => self.trees.contains_key(&id),
            BlobKind::Data => self.data.contains_key(&short_key(id)),
        }
    }

    pub fn extend(&mut self, other: &Used) {
        self.trees.extend(&other.trees);
        self.data.extend(&other.data);
    }

    /// The blobs of a pack that a backup needs.
    pub fn blobs_in<'a>(&'a self, pack: &'a Pack) -> impl Iterator<Item = &'a Blob> {
        pack.blobs.iter().filter(|blob| self.contains(blob.kind, blob.id))
    }

    /// True if backups need something of a pack, but less than half. So shared packs take at most twice the
    /// room of their data, and a byte is copied only after more than a byte has become unused.
    pub fn is_sparse(&self, pack: &Pack) -> bool {
        let all: u64 = pack.blobs.iter().map(|blob| u64::from(blob.length)).sum();
        let needed: u64 = self.blobs_in(pack).map(|blob| u64::from(blob.length)).sum();
        needed > 0 && 2 * needed < all
    }

    /// The `originals` whose needed blobs are all in `copies`. The store must still have those.
    pub fn replaced(&self, originals: &[Pack], copies: &[Pack]) -> BTreeSet<Id> {
        let copied: Blobs = copies.iter().flat_map(|pack| &pack.blobs).map(|b| (b.kind, b.id)).collect();
        let is_copied = |pack: &&Pack| self.blobs_in(pack).all(|blob| copied.contains(&(blob.kind, blob.id)));
        originals.iter().filter(is_copied).map(|pack| pack.id).collect()
    }

    fn mark(&mut self, blob: &Blob) -> Option<&mut bool> {
        match blob.kind {
            BlobKind::Tree => self.trees.get_mut(&blob.id),
            BlobKind::Data => self.data.get_mut(&short_key(blob.id)),
        }
    }
}

/// A set of packs that takes little memory.
#[derive(Debug, Default)]
pub struct PackSet(BTreeSet<u128>);

impl PackSet {
    /// True if it is new.
    pub fn insert(&mut self, id: Id) -> bool {
        self.0.insert(long_key(id))
    }

    pub fn contains(&self, id: Id) -> bool {
        self.0.contains(&long_key(id))
    }
}

/// One pass over all index files. A pack leaves the index before its file goes.
#[derive(Debug)]
pub struct Sweep<'a> {
    used: &'a mut Used,
    /// They leave the index. Their files stay while a blob is missing, since a listing may have erred.
    lost: &'a BTreeSet<Id>,
    /// They go though they have needed blobs: see [`Used::replaced`].
    replaced: &'a BTreeSet<Id>,
    kept: PackSet,
    dropped: PackSet,
    /// The needed blobs that no kept pack has so far.
    unseen: usize,
}

impl<'a> Sweep<'a> {
    pub fn new(used: &'a mut Used, lost: &'a BTreeSet<Id>, replaced: &'a BTreeSet<Id>) -> Sweep<'a> {
        used.trees.values_mut().chain(used.data.values_mut()).for_each(|is_seen| *is_seen = false);
        let unseen = used.trees.len() + used.data.len();
        Sweep { used, lost, replaced, kept: PackSet::default(), dropped: PackSet::default(), unseen }
    }

    pub fn used(&self) -> &Used {
        self.used
    }

    /// True if this entry of an index file stays. A pack that several files name stays in the first.
    pub fn keeps(&mut self, pack: &Pack) -> bool {
        if self.lost.contains(&pack.id) {
            return false;
        }

        // A second copy of a blob stays, too: only a verification knows which one is sound.
        let mut is_needed = false;
        if !self.replaced.contains(&pack.id) {
            for blob in &pack.blobs {
                let Some(is_seen) = self.used.mark(blob) else { continue };
                self.unseen -= usize::from(!*is_seen);
                *is_seen = true;
                is_needed = true;
            }
        }

        if !is_needed {
            self.dropped.insert(pack.id);
        }
        is_needed && self.kept.insert(pack.id)
    }

    /// After the last index file: true if the packs that stay have all needed blobs.
    pub fn is_complete(&self) -> bool {
        self.unseen == 0
    }

    /// After the last index file: true if this file of `data` goes.
    pub fn removes(&self, id: Id) -> bool {
        // A pack that the index has lost may have the missing blob.
        !self.kept.contains(id) && (self.is_complete() || self.dropped.contains(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(n: u8) -> Id {
        Id([n; 32])
    }

    /// The pack `10 + n` has the blob `n`.
    fn pack(n: u8) -> Pack {
        let blob = Blob { id: id(n), kind: BlobKind::Data, offset: 0, length: 1, uncompressed_length: None };
        Pack { id: id(10 + n), blobs: vec![blob] }
    }

    #[test]
    fn an_unlisted_pack_goes_only_if_no_blob_is_missing() {
        for (needed, removed) in [(&[1][..], &[12, 13][..]), (&[1, 3], &[12])] {
            let mut used = Used::default();
            for n in needed {
                used.add(BlobKind::Data, id(*n));
            }

            let none = BTreeSet::new();
            let mut sweep = Sweep::new(&mut used, &none, &none);
            assert_eq!([1, 2, 1].map(|n| sweep.keeps(&pack(n))), [true, false, false]);
            assert_eq!(Vec::from_iter([11, 12, 13].into_iter().filter(|n| sweep.removes(id(*n)))), removed);
        }
    }

    #[test]
    fn pruning_is_due_after_a_tenth_more_or_a_week_or_a_clock_that_went_back() {
        let last = Some(Pruned { time: 100, bytes: 1000 });
        assert!(!is_due(last, 99 + PERIOD, 1099));
        assert!(is_due(last, 100, 1100));
        assert!(is_due(last, 100 + PERIOD, 1000));
        assert!(is_due(last, 99, 1000));
        assert!(is_due(None, 100, 0));
    }
}
