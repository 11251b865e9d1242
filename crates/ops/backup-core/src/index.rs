//! [`Index`]: which pack has each blob.

use crate::Id;
use crate::files::or_empty;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a blob holds.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "lowercase")]
pub enum BlobKind {
    /// A part of a file.
    Data,
    /// A [`crate::Tree`].
    Tree,
}

/// A blob within its pack.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Blob {
    /// Of its content.
    pub id: Id,
    #[serde(rename = "type")]
    pub kind: BlobKind,
    /// Where it begins.
    pub offset: u32,
    /// Its encrypted bytes.
    pub length: u32,
    /// Only a compressed one has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncompressed_length: Option<u32>,
}

/// A file of `data`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Pack {
    /// Of the file.
    pub id: Id,
    /// In the order of the file.
    #[serde(default, deserialize_with = "or_empty")]
    pub blobs: Vec<Blob>,
}

impl Pack {
    /// The length that its file must have: the blobs, the encrypted header, and the header's length.
    pub fn file_bytes(&self) -> u64 {
        const SEAL_BYTES: u64 = 32;
        let entry_bytes = |blob: &Blob| if blob.uncompressed_length.is_some() { 41 } else { 37 };

        let blobs: u64 = self.blobs.iter().map(|blob| u64::from(blob.length) + entry_bytes(blob)).sum();
        blobs + SEAL_BYTES + 4
    }
}

/// A file of `index`.
#[derive(Serialize, Deserialize, Clone, Debug, Default)]
pub struct IndexFile {
    /// Each was stored before this file.
    #[serde(default, deserialize_with = "or_empty")]
    pub packs: Vec<Pack>,
}

/// Some packs in memory, by their blobs.
#[derive(Clone, Debug, Default)]
pub struct Index {
    packs: BTreeMap<Id, Vec<Blob>>,
    /// Of several packs with one blob, the one with the lowest id.
    locations: BTreeMap<(BlobKind, Id), (Id, u32)>,
}

impl Index {
    /// Takes a pack in.
    pub fn add(&mut self, Pack { id, blobs }: Pack) {
        let known = self.packs.entry(id).or_default();
        known.reserve_exact(blobs.len());
        if known.is_empty() {
            for (n, blob) in (0..).zip(&blobs) {
                let location = self.locations.entry((blob.kind, blob.id)).or_insert((id, n));
                *location = (*location).min((id, n));
            }
            known.extend(blobs);
        }
    }

    /// A blob, and its pack.
    pub fn find(&self, kind: BlobKind, id: Id) -> Option<(Id, Blob)> {
        let (pack, n) = self.locations.get(&(kind, id))?;
        Some((*pack, self.packs[pack][*n as usize]))
    }

    pub fn blob_count(&self) -> usize {
        self.locations.len()
    }

    /// True if it lists this pack.
    pub fn has_pack(&self, id: Id) -> bool {
        self.packs.contains_key(&id)
    }

    /// True if this pack has several blobs.
    pub fn is_shared(&self, id: Id) -> bool {
        self.packs.get(&id).is_some_and(|blobs| blobs.len() > 1)
    }

    pub fn packs(&self) -> impl Iterator<Item = Pack> {
        self.packs.iter().map(|(id, blobs)| Pack { id: *id, blobs: blobs.clone() })
    }
}
