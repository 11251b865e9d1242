//! Reads at any place of a saved disk. A chunk is fetched when it is first read, and the latest ones are
//! kept.

use crate::Repository;
use anyhow::ensure;
use backup_core::chunks::length as chunk_length;
use backup_core::{BlobKind, CHUNK_BYTES, Id, Node};
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use tokio::sync::{OnceCell, watch};

/// That is 128 MiB.
const CACHED_MAX: usize = 32;
/// So many chunks are fetched ahead of a reader that goes straight through a disk.
const READ_AHEAD: usize = 3;

/// The cache of all disks of a backup.
pub struct Chunks {
    repository: Rc<Repository>,
    /// The one that was used last comes last.
    recent: RefCell<VecDeque<(Id, Rc<OnceCell<Bytes>>)>>,
    /// NBD carries only an error's number, so its text goes this way.
    failure: watch::Sender<String>,
}

impl Chunks {
    pub fn new(repository: Rc<Repository>, failure: watch::Sender<String>) -> Chunks {
        Chunks { repository, recent: RefCell::default(), failure }
    }

    fn slot(&self, id: Id) -> Rc<OnceCell<Bytes>> {
        let mut recent = self.recent.borrow_mut();
        let known = recent.iter().position(|(cached, _)| *cached == id);
        let slot = known.and_then(|index| recent.remove(index)).map(|(_, slot)| slot).unwrap_or_default();

        recent.push_back((id, Rc::clone(&slot)));
        if recent.len() > CACHED_MAX {
            recent.pop_front();
        }
        slot
    }

    async fn get(&self, id: Id) -> anyhow::Result<Bytes> {
        let fetch = || async { self.repository.get_blob(BlobKind::Data, id).await.map(Bytes::from) };
        self.slot(id).get_or_try_init(fetch).await.cloned()
    }
}

pub struct DiskReader {
    chunks: Rc<Chunks>,
    disk: Node,
    last_chunk: usize,
    /// How many chunks in a row were read before that one.
    streak: usize,
}

impl DiskReader {
    pub fn new(chunks: Rc<Chunks>, disk: Node) -> anyhow::Result<DiskReader> {
        ensure!(disk.content.len() as u64 == disk.size.div_ceil(CHUNK_BYTES), "{} is no disk", disk.name);
        Ok(DiskReader { chunks, disk, last_chunk: 0, streak: 0 })
    }

    pub fn size(&self) -> u64 {
        self.disk.size
    }

    fn read_ahead(&mut self, index: usize) {
        if index == self.last_chunk {
            return;
        }

        self.streak = if index == self.last_chunk + 1 { self.streak + 1 } else { 0 };
        self.last_chunk = index;
        if self.streak < 2 {
            return;
        }

        for id in self.disk.content[index + 1..].iter().copied().take(READ_AHEAD) {
            let chunks = self.chunks.clone();
            // A failure counts only when the chunk is read.
            tokio::task::spawn_local(async move { drop(chunks.get(id).await) });
        }
    }

    async fn chunk(&mut self, index: usize) -> anyhow::Result<Bytes> {
        self.read_ahead(index);
        let chunk = self.chunks.get(self.disk.content[index]).await?;
        let is_whole = chunk.len() as u64 == chunk_length(self.disk.size, index);
        ensure!(is_whole, "{} is not cut as a disk", self.disk.name);
        Ok(chunk)
    }

    /// The range lies within the disk. `None` if the store has failed.
    pub async fn read(&mut self, offset: u64, length: usize) -> Option<Vec<u8>> {
        let mut bytes = Vec::with_capacity(length);
        while bytes.len() < length {
            let position = offset + bytes.len() as u64;
            let chunk = match self.chunk((position / CHUNK_BYTES) as usize).await {
                Ok(chunk) => chunk,
                Err(error) => {
                    self.chunks.failure.send_replace(format!("{error:#}"));
                    return None;
                }
            };

            let rest = &chunk[(position % CHUNK_BYTES) as usize..];
            bytes.extend_from_slice(&rest[..rest.len().min(length - bytes.len())]);
        }

        Some(bytes)
    }
}
