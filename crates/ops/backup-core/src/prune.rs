//! Which packs no backup needs.

use crate::{BlobKind, Id, Index, Pack};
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

/// `stored` are the files of `data`, with their bytes.
pub fn plan(index: &Index, used: &Blobs, mut stored: BTreeMap<Id, u64>) -> Plan {
    // A second copy of a blob stays, too: only a verification knows which one is sound.
    let is_used = |pack: &Pack| pack.blobs.iter().any(|blob| used.contains(&(blob.kind, blob.id)));
    let kept: Vec<Pack> = index.packs().filter(is_used).collect();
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
    use crate::Blob;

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
            let plan = plan(&index, &used, [11, 12, 13].map(|n| (id(n), 1)).into());
            assert!(plan.kept.iter().map(|pack| pack.id).eq([id(11)]));
            assert!(plan.removed.into_keys().eq(removed.iter().map(|n| id(*n))));
        }
    }
}
