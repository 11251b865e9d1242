//! RBD images as files of a backup.

use crate::repository::{AT_ONCE, Repository};
use crate::{Progress, timestamp};
use anyhow::{Context, ensure};
use backup_core::chunks::length as chunk_length;
use backup_core::{BlobKind, CHUNK_BYTES, Disk, Id, Node};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use rados::{Local, Pool};
use rbd::LocalImage;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// The names of the RBD snapshots that backups take begin so.
pub const SNAPSHOT_PREFIX: &str = "loligo-backup.";

/// Opens `POOL` or `POOL/NAMESPACE`.
pub async fn pool(rados: &Local, name: &str) -> anyhow::Result<Pool<Local>> {
    let (pool, namespace) = name.split_once('/').unwrap_or((name, ""));
    let pool =
        Pool::open(rados.clone(), pool).await.with_context(|| format!("cannot open the pool {pool}"))?;
    Ok(pool.in_namespace(namespace.to_owned()))
}

/// Works on each of so many chunks, several at a time. After a failure it begins no more, but lets the others
/// end: a write that is dropped halfway may leave the image's lock taken, unknown to its owner.
pub(crate) async fn each_chunk<E>(count: usize, work: impl AsyncFn(usize) -> Result<(), E>) -> Result<(), E> {
    each_chunk_by(AT_ONCE, count, work).await
}

/// As [`each_chunk`], with so many at a time.
pub(crate) async fn each_chunk_by<E>(
    at_once: usize,
    count: usize,
    work: impl AsyncFn(usize) -> Result<(), E>,
) -> Result<(), E> {
    let failure = RefCell::new(None);
    let attempt = async |n: usize| {
        if let Err(e) = work(n).await {
            failure.borrow_mut().get_or_insert(e);
        }
    };

    let chunks = (0..count).take_while(|_| failure.borrow().is_none());
    stream::iter(chunks).for_each_concurrent(at_once, &attempt).await;
    failure.take().map_or(Ok(()), Err)
}

/// The snapshot of an earlier backup, if the image still has it and can be compared with it.
fn base(image: &LocalImage, disk: &Disk) -> Option<rbd::Snap> {
    let header = image.header();
    let old = header.user_snap(&disk.snapshot).ok()?;
    let new = header.snap(image.snap()).ok()?;

    // A name proves nothing: the image or its snapshot may have been made anew under it.
    if disk.image_id != image.id() || old.info.id.0 != disk.snapshot_id {
        return None;
    }
    if old.info.id > new.info.id {
        return None;
    }
    // A clone that has shrunk loses its parent's bytes, and no object shows that.
    if old.overlap != new.overlap {
        return None;
    }
    Some(old.clone())
}

impl Repository {
    /// The chunks of an image without objects: zeros, but for the `overlap` with its parent.
    async fn blank_chunks(&self, size: u64, overlap: u64) -> anyhow::Result<Vec<Option<Id>>> {
        let mut chunks = vec![None; size.div_ceil(CHUNK_BYTES) as usize];
        let mut zeros = BTreeMap::new();

        for (n, chunk) in chunks.iter_mut().enumerate().skip(overlap.div_ceil(CHUNK_BYTES) as usize) {
            let length = chunk_length(size, n);
            let id = match zeros.get(&length) {
                Some(id) => *id,
                None => self.put_blob(BlobKind::Data, vec![0; length as usize].into()).await?,
            };
            zeros.insert(length, id);
            *chunk = Some(id);
        }
        Ok(chunks)
    }

    /// Stores the snapshot that an image is open at. With the file of an earlier backup, it reads only the
    /// chunks that have changed. Gives the file, its description, and the bytes that it read.
    pub async fn save_disk(
        &self,
        name: &str,
        time: i64,
        pool: &str,
        image: &LocalImage,
        earlier: Option<(&Node, &Disk)>,
    ) -> anyhow::Result<(Node, Disk, u64)> {
        let header = image.header();
        let size = image.size();
        let snap = header.snap(image.snap())?.clone();
        let chunk_count = size.div_ceil(CHUNK_BYTES) as usize;

        // Each backup names all chunks of its disk, so it needs no other backup. The list starts as the
        // earlier backup's, or as zeros. `None` is a chunk that must be read.
        let earlier = earlier.and_then(|(file, disk)| Some((file, base(image, disk)?)));
        let mut chunks: Vec<Option<Id>> = match &earlier {
            Some((file, _)) => backup_core::chunks::inherited(file, size, &self.index.borrow()),
            None => self.blank_chunks(size, snap.overlap.unwrap_or(0)).await?,
        };

        // The OSDs say what has changed. The object map could, but librbd's rollback leaves it wrong.
        let since = earlier.map(|(_, base_snap)| base_snap.info.id);
        let mark_changed = |offset: u64, length: u64| {
            let end = ((offset + length).div_ceil(CHUNK_BYTES) as usize).min(chunk_count);
            let start = ((offset / CHUNK_BYTES) as usize).min(end);
            chunks[start..end].fill(None);
        };
        image.touched_since(since, mark_changed).await?;

        let to_read: Vec<usize> = (0..chunk_count).filter(|index| chunks[*index].is_none()).collect();
        let bytes_read = to_read.iter().map(|index| chunk_length(size, *index)).sum();
        let progress = Progress::new(format!("saving {pool}/{}", image.name()), to_read.len());

        let save_chunk = async |index: usize| {
            let _slot = self.slot().await;
            let length = chunk_length(size, index);
            let bytes = image.read(index as u64 * CHUNK_BYTES, length).await?;
            ensure!(bytes.len() as u64 == length, "the snapshot has changed its size");

            let blob = self.put_blob(BlobKind::Data, bytes).await?;
            Ok((index, blob))
        };
        let mut saved = stream::iter(to_read).map(save_chunk).buffer_unordered(self.connections());
        while let Some((index, blob)) = saved.try_next().await? {
            chunks[index] = Some(blob);
            progress.step();
        }

        // A snapshot that was removed meanwhile reads as zeros, without any error.
        let header_now = rbd::Header::load(image.pool(), image.id(), true).await?;
        let still_exists = header_now.user_snap(&snap.info.name).is_ok_and(|now| now.info.id == snap.info.id);
        ensure!(still_exists, "its snapshot was removed");

        let as_text = |(key, value): (String, Bytes)| Some((key, String::from_utf8(value.into()).ok()?));
        let description = Disk {
            pool: pool.to_owned(),
            image: image.name(),
            image_id: image.id().to_owned(),
            snapshot: snap.info.name,
            snapshot_id: snap.info.id.0,
            order: header.layout.order(),
            features: header.features,
            metadata: image.metadata().await?.into_iter().filter_map(as_text).collect(),
        };
        let file = Node::file(name, timestamp(time), size, chunks.into_iter().flatten().collect());
        Ok((file, description, bytes_read))
    }
}
