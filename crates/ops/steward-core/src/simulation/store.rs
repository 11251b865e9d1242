//! A model of a store: packs of one or several chunks, index files and backups.

use backup_core::{Blob, BlobKind, Id, Index, Node, Pack};
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet};

pub fn blob_id(chunk: u8) -> Id {
    Id([chunk; 32])
}

#[derive(Clone)]
pub struct SavedDisk {
    pub node: Node,
    pub image_id: String,
    pub snapshot: String,
    /// What the disk held. Only the checks read it.
    pub content: [u8; super::CHUNKS],
}

#[derive(Clone)]
pub struct Backup {
    pub server: usize,
    pub time: i64,
    pub disks: Vec<SavedDisk>,
}

struct PackFile {
    chunks: Vec<u8>,
    bytes: u64,
    is_truncated: bool,
}

#[derive(Default)]
pub struct Store {
    packs: BTreeMap<Id, PackFile>,
    /// Oldest first.
    pub index_files: Vec<(Id, Vec<Pack>)>,
    index_files_made: u64,
    /// Oldest first.
    pub backups: Vec<Backup>,
}

impl Store {
    pub fn put_pack(&mut self, chunks: Vec<u8>, nonce: u64) -> Pack {
        let mut id = Id::default();
        id.0[..8].copy_from_slice(&nonce.to_le_bytes());
        let blob = |(chunk, n): (&u8, u32)| Blob {
            id: blob_id(*chunk),
            kind: BlobKind::Data,
            offset: 100 * n,
            length: 100,
            uncompressed_length: None,
        };
        let pack = Pack { id, blobs: chunks.iter().zip(0..).map(blob).collect() };

        self.packs.insert(id, PackFile { chunks, bytes: pack.file_bytes(), is_truncated: false });
        pack
    }

    pub fn put_index_file(&mut self, packs: Vec<Pack>) -> Id {
        self.index_files_made += 1;
        let id = Id::of(&self.index_files_made.to_le_bytes());
        self.index_files.push((id, packs));
        id
    }

    pub fn index_file_ids(&self) -> BTreeSet<Id> {
        self.index_files.iter().map(|(id, _)| *id).collect()
    }

    pub fn indexed_packs(&self) -> impl Iterator<Item = &Pack> {
        self.index_files.iter().flat_map(|(_, packs)| packs)
    }

    pub fn remove_pack(&mut self, id: Id) {
        self.packs.remove(&id);
    }

    /// Loses a pack, or the end of one.
    pub fn damage(&mut self, rng: &mut Rng) {
        let ids: Vec<Id> = self.packs.keys().copied().collect();
        if ids.is_empty() {
            return;
        }

        let id = *rng.pick(&ids);
        if let Some(file) = self.packs.remove(&id).filter(|_| rng.one_in(2)) {
            self.packs
                .insert(id, PackFile { bytes: rng.below(file.bytes.max(1)), is_truncated: true, ..file });
        }
    }

    pub fn listing(&self) -> BTreeMap<Id, u64> {
        self.packs.iter().map(|(id, file)| (*id, file.bytes)).collect()
    }

    /// What the index files say of all packs but the `lost` ones.
    pub fn index(&self, lost: &BTreeSet<Id>) -> Index {
        let mut index = Index::default();
        for pack in self.indexed_packs().filter(|pack| !lost.contains(&pack.id)) {
            index.add(pack.clone());
        }
        index
    }

    fn read_pack(&self, id: Id) -> &[u8] {
        self.packs.get(&id).filter(|file| !file.is_truncated).map_or(&[], |file| &file.chunks)
    }

    pub fn read(&self, index: &Index, blob: Id) -> Option<u8> {
        let chunks = self.read_pack(index.find(BlobKind::Data, blob)?.0);
        chunks.iter().copied().find(|chunk| blob_id(*chunk) == blob)
    }

    /// True if it names its disks' chunks, and an index file leads to a sound copy of each. No core has a
    /// part in this judgement.
    pub fn is_whole(&self, backup: &Backup) -> bool {
        let is_stored = |chunk: u8| self.indexed_packs().any(|pack| self.read_pack(pack.id).contains(&chunk));
        backup.disks.iter().all(|disk| {
            disk.node.content == disk.content.map(blob_id) && disk.content.into_iter().all(is_stored)
        })
    }

    pub fn count_whole(&self) -> usize {
        self.backups.iter().filter(|backup| self.is_whole(backup)).count()
    }
}
