//! Which packs no backup needs, and which are worth copying for the few blobs that one does.

use crate::{Blob, BlobKind, Id, Index, Pack};
use std::collections::{BTreeMap, BTreeSet};

/// A set of blobs.
pub type Blobs = BTreeSet<(BlobKind, Id)>;

/// The index is replaced by `kept` before any pack goes.
#[derive(Debug, Default)]
pub struct Plan {
    /// The new index.
    pub kept: Vec<Pack>,
    /// The files that go, with their bytes.
    pub removed: BTreeMap<Id, u64>,
}

/// The blobs of a pack that a backup needs.
pub fn used_in<'a>(pack: &'a Pack, used: &'a Blobs) -> impl Iterator<Item = &'a Blob> {
    pack.blobs.iter().filter(|blob| used.contains(&(blob.kind, blob.id)))
}

/// The packs of which backups need something, but less than half. So shared packs take at most twice the room
/// of their data, and a byte is copied only after more than a byte has become unused.
pub fn sparse_packs(index: &Index, used: &Blobs) -> Vec<Pack> {
    let is_sparse = |pack: &Pack| {
        let all: u64 = pack.blobs.iter().map(|blob| u64::from(blob.length)).sum();
        let needed: u64 = used_in(pack, used).map(|blob| u64::from(blob.length)).sum();
        needed > 0 && 2 * needed < all
    };
    index.packs().filter(is_sparse).collect()
}

/// `stored` are the files of `data`, with their bytes. The needed blobs of the packs `copied` were read,
/// checked and stored again. Such a pack goes if the index has each of those blobs in a pack that stays.
pub fn plan(index: &Index, used: &Blobs, copied: &BTreeSet<Id>, mut stored: BTreeMap<Id, u64>) -> Plan {
    // Any other second copy of a blob stays: only a verification knows which one is sound.
    let needed = index.packs().filter(|pack| used_in(pack, used).next().is_some());
    let (mut replaced, mut kept): (Vec<Pack>, Vec<Pack>) = needed.partition(|pack| copied.contains(&pack.id));

    let key = |blob: &Blob| (blob.kind, blob.id);
    let mut homeless: Blobs = replaced.iter().flat_map(|pack| used_in(pack, used)).map(key).collect();
    for blob in kept.iter().flat_map(|pack| &pack.blobs) {
        homeless.remove(&key(blob));
    }
    replaced.retain(|pack| used_in(pack, &homeless).next().is_some());
    kept.append(&mut replaced);

    for pack in &kept {
        stored.remove(&pack.id);
    }

    // A pack that the index has lost may have the missing blob.
    if used.iter().any(|(kind, id)| index.find(*kind, *id).is_none()) {
        stored.retain(|id, _| index.has_pack(*id));
    }

    Plan { kept, removed: stored }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unlisted_pack_goes_only_if_no_blob_is_missing() {
        let id = |n: u8| Id([n; 32]);
        let mut index = Index::default();
        for n in [1, 2] {
            let blob =
                Blob { id: id(n), kind: BlobKind::Data, offset: 0, length: 1, uncompressed_length: None };
            index.add(Pack { id: id(10 + n), blobs: vec![blob] });
        }

        for (used, removed) in [(&[1][..], &[12, 13][..]), (&[1, 3], &[12])] {
            let used = used.iter().map(|n| (BlobKind::Data, id(*n))).collect();
            let plan = plan(&index, &used, &BTreeSet::new(), [11, 12, 13].map(|n| (id(n), 1)).into());
            assert!(plan.kept.iter().map(|pack| pack.id).eq([id(11)]));
            assert!(plan.removed.into_keys().eq(removed.iter().map(|n| id(*n))));
        }
    }
}
