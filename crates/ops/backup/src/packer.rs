//! [`Packer`]: stores the blobs and trees of one backup, with many small ones in each pack.

use crate::random;
use crate::repository::Repository;
use anyhow::ensure;
use backup_core::prune::Blobs;
use backup_core::{BlobKind, Id, Node, Pack, Tree, pack};
use bytes::Bytes;
use std::cell::{Cell, RefCell};
use tokio::task::spawn_blocking;

/// A larger blob gets a pack of its own.
pub(crate) const SMALL_BYTES: usize = 512 << 10;
/// A pack is stored when its blobs have so many bytes before compression, or are so many.
const PACK_BYTES: usize = 8 << 20;
const PACK_BLOBS: usize = 8192;
/// Packs get an index file after so many blobs. restic keeps those files below 8 MiB.
const UNINDEXED_BLOBS: usize = 20_000;

#[derive(Default)]
struct OpenPack {
    blobs: Vec<(Id, Bytes)>,
    bytes: usize,
}

/// A blob that it has taken is stored once [`Packer::finish`] has succeeded. After any error it is useless.
pub(crate) struct Packer<'a> {
    repository: &'a Repository,
    data: RefCell<OpenPack>,
    trees: RefCell<OpenPack>,
    /// The blobs that it has taken, and that the index lacks yet.
    pending: RefCell<Blobs>,
    unindexed: Cell<usize>,
    /// The shared packs that it has stored, if it is to note them.
    stored: Option<RefCell<Vec<Pack>>>,
}

impl<'a> Packer<'a> {
    pub fn new(repository: &'a Repository) -> Packer<'a> {
        Packer {
            repository,
            data: RefCell::default(),
            trees: RefCell::default(),
            pending: RefCell::default(),
            unindexed: Cell::new(0),
            stored: None,
        }
    }

    /// One whose [`Packer::finish`] gives its shared packs.
    pub fn recording(repository: &'a Repository) -> Packer<'a> {
        Packer { stored: Some(RefCell::default()), ..Packer::new(repository) }
    }

    fn open_pack(&self, kind: BlobKind) -> &RefCell<OpenPack> {
        match kind {
            BlobKind::Data => &self.data,
            BlobKind::Tree => &self.trees,
        }
    }

    /// Takes a blob, unless the repository has it.
    pub async fn put(&self, kind: BlobKind, content: Bytes) -> anyhow::Result<Id> {
        if content.len() > SMALL_BYTES {
            return self.repository.put_blob(kind, content).await;
        }

        let id = Id::of(&content);
        if !self.repository.has_blob(kind, id) {
            // A copy, since the bytes may be a small part of a large message.
            self.add(kind, id, Bytes::copy_from_slice(&content)).await?;
        }
        Ok(id)
    }

    /// Takes a blob, also if another pack has it.
    pub async fn add(&self, kind: BlobKind, id: Id, content: Bytes) -> anyhow::Result<()> {
        if !self.pending.borrow_mut().insert((kind, id)) {
            return Ok(());
        }

        let is_full = {
            let mut pack = self.open_pack(kind).borrow_mut();
            pack.bytes += content.len();
            pack.blobs.push((id, content));
            pack.bytes >= PACK_BYTES || pack.blobs.len() >= PACK_BLOBS
        };
        if is_full { self.store(kind).await } else { Ok(()) }
    }

    /// Takes a folder whose entries are sorted.
    pub async fn put_tree(&self, nodes: Vec<Node>) -> anyhow::Result<Id> {
        let mut json = serde_json::to_vec(&Tree { nodes })?;
        json.push(b'\n');
        self.put(BlobKind::Tree, json.into()).await
    }

    async fn store(&self, kind: BlobKind) -> anyhow::Result<()> {
        let blobs = self.open_pack(kind).take().blobs;
        let ids: Vec<Id> = blobs.iter().map(|(id, _)| *id).collect();
        if ids.is_empty() {
            return Ok(());
        }

        let key = self.repository.key.clone();
        let build = move || {
            let mut builder = pack::Builder::default();
            for (id, content) in blobs {
                builder.add(&key, random(), kind, id, &content)?;
            }
            builder.finish(&key, random())
        };
        let (pack, file) = spawn_blocking(build).await??;
        if let Some(stored) = &self.stored {
            stored.borrow_mut().push(pack.clone());
        }
        self.repository.put_pack(pack, file).await?;

        for id in &ids {
            self.pending.borrow_mut().remove(&(kind, *id));
        }

        self.unindexed.set(self.unindexed.get() + ids.len());
        if self.unindexed.get() >= UNINDEXED_BLOBS {
            self.unindexed.set(0);
            self.repository.flush_index().await?;
        }
        Ok(())
    }

    /// Stores the packs that are not full.
    pub async fn finish(self) -> anyhow::Result<Vec<Pack>> {
        self.store(BlobKind::Data).await?;
        self.store(BlobKind::Tree).await?;

        // A call that was dropped while it stored a pack has taken that pack's blobs along.
        ensure!(self.pending.borrow().is_empty(), "a pack of the backup was not stored");
        Ok(self.stored.unwrap_or_default().into_inner())
    }
}
