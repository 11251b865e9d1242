//! RBD images as files of a backup.

use crate::chunk_lists::Source;
use crate::repository::{AT_ONCE, Repository};
use anyhow::{Context, ensure};
use backup_core::{CHUNK_BYTES, Disk, Node};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, stream};
use rados::{Local, Pool};
use rbd::LocalImage;
use std::cell::RefCell;
use std::collections::BTreeSet;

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
    /// Stores the snapshot that an image is open at. With the file of an earlier backup, it reads only the
    /// chunks that have changed. Gives the file or folder, its description, and the bytes that it read.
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

        let (since, earlier) = match earlier.and_then(|(file, disk)| Some((file, base(image, disk)?))) {
            Some((file, base)) => self.earlier(file).await?.map(|earlier| (base.info.id, earlier)).unzip(),
            None => (None, None),
        };

        let mut changed = BTreeSet::new();
        let mark_changed = |offset: u64, length: u64| {
            let end = (offset + length).min(size).div_ceil(CHUNK_BYTES) as usize;
            changed.extend((offset / CHUNK_BYTES) as usize..end);
        };
        Box::pin(image.changed_since(since, mark_changed)).await?;

        let source = Source {
            label: format!("{pool}/{}", image.name()),
            size,
            overlap: snap.overlap.unwrap_or(0),
            changed,
            read: &|offset, length| async move { Ok(image.read(offset, length).await?) }.boxed_local(),
        };
        let (file, bytes_read) =
            Box::pin(self.save_chunk_list(name, time, source, earlier.unwrap_or_default())).await?;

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
        Ok((file, description, bytes_read))
    }
}
