//! [`Versions`]: how a backup finds the changes of an image that keeps no snapshot to compare with.
//!
//! Times alone would not do, since each writer has its own clock. Nor would an object's snapshot context:
//! librbd sends none for an image without snapshots.

use crate::disks::each_chunk;
use backup_core::{CHUNK_BYTES, Id, chunks};
use rados::Errno;
use rbd::LocalImage;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// For each chunk that has an object, a digest of the RADOS versions of its objects.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Versions(BTreeMap<u64, [u8; 8]>);

async fn digest(image: &LocalImage, chunk: usize) -> Result<[u8; 8], Errno> {
    let offset = chunk as u64 * CHUNK_BYTES;
    let length = chunks::length(image.size(), chunk);

    // A missing object shows the parent's bytes as far as this.
    let from_parent = image.header().overlap_at(image.snap()).saturating_sub(offset).min(length);
    let mut facts = vec![from_parent];
    for object in image.object_versions(offset, length).await? {
        match object {
            Some((version, time)) => facts.extend([1, version, time.sec.into(), time.nsec.into()]),
            None => facts.push(0),
        }
    }

    let hash = Id::of(&Vec::from_iter(facts.into_iter().flat_map(u64::to_le_bytes)));
    Ok(std::array::from_fn(|n| hash.0[n]))
}

impl Versions {
    /// Those of these chunks, in the state that an image is open at.
    pub async fn of(image: &LocalImage, present: &BTreeSet<usize>) -> Result<Versions, Errno> {
        let present = Vec::from_iter(present.iter().copied());
        let digests = RefCell::new(BTreeMap::new());
        let inspect = async |index: usize| {
            let found = digest(image, present[index]).await?;
            digests.borrow_mut().insert(present[index] as u64, found);
            Ok::<(), Errno>(())
        };

        each_chunk(present.len(), inspect).await?;
        Ok(Versions(digests.into_inner()))
    }

    /// The chunks that have the same bytes in both.
    pub fn unchanged_since(&self, earlier: &Versions) -> BTreeSet<usize> {
        let same = self.0.iter().filter(|(chunk, digest)| earlier.0.get(chunk) == Some(digest));
        same.map(|(chunk, _)| *chunk as usize).collect()
    }

    /// Each chunk takes 16 bytes: its number, little-endian, and its digest.
    pub fn encode(&self) -> Vec<u8> {
        self.0.iter().flat_map(|(chunk, digest)| [chunk.to_le_bytes(), *digest]).flatten().collect()
    }

    /// Any bytes are a list. One that matches nothing only has all chunks read.
    pub fn decode(bytes: &[u8]) -> Versions {
        let words = bytes.as_chunks::<8>().0;
        let pairs = words.as_chunks::<2>().0;
        Versions(pairs.iter().map(|[chunk, digest]| (u64::from_le_bytes(*chunk), *digest)).collect())
    }
}
