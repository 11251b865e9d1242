//! RBD images as files of a backup.

use crate::repository::{AT_ONCE, Repository};
use crate::{Progress, timestamp};
use anyhow::{Context, ensure};
use backup_core::{BlobKind, CHUNK_BYTES, Disk, Id, Node};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use rados::{Errno, Local, Pool};
use rbd::{Create, LocalImage, Open, directory, names};
use std::collections::BTreeMap;
use types::rbd::feature;

/// Zeros are left out of a restored disk in runs of this length.
const RUN_BYTES: usize = 64 << 10;
/// The others belong to a cluster.
const PORTABLE_FEATURES: u64 = feature::LAYERING
    | feature::EXCLUSIVE_LOCK
    | feature::OBJECT_MAP
    | feature::FAST_DIFF
    | feature::DEEP_FLATTEN;

fn is_zero(bytes: &[u8]) -> bool {
    bytes.chunks(RUN_BYTES).all(|run| run == &[0; RUN_BYTES][..run.len()])
}

fn chunk_length(size: u64, n: usize) -> u64 {
    CHUNK_BYTES.min(size - n as u64 * CHUNK_BYTES)
}

/// Opens `POOL` or `POOL/NAMESPACE`.
pub async fn pool(rados: &Local, name: &str) -> anyhow::Result<Pool<Local>> {
    let (pool, namespace) = name.split_once('/').unwrap_or((name, ""));
    let pool =
        Pool::open(rados.clone(), pool).await.with_context(|| format!("cannot open the pool {pool}"))?;
    Ok(pool.in_namespace(namespace.to_owned()))
}

/// Fails unless an image exists, and nobody has it open.
pub async fn check_unused(pool: &Pool<Local>, name: &str) -> anyhow::Result<()> {
    let id = directory::id_of(pool, name).await.with_context(|| format!("cannot open {name}"))?;
    ensure!(pool.watchers(names::header(&id)).await?.is_empty(), "{name} is in use: stop its server first");
    Ok(())
}

/// The snapshot of an earlier backup, if the image still has it and can be compared with it.
fn base(image: &LocalImage, disk: &Disk) -> Option<rbd::Snap> {
    let header = image.header();
    let (old, new) = (header.user_snap(&disk.snapshot).ok()?, header.snap(image.snap()).ok()?);
    let is_same = disk.image_id == image.id() && old.info.id.0 == disk.snapshot_id;
    // A clone that has shrunk loses its parent's bytes, and no object shows that.
    (is_same && old.info.id <= new.info.id && old.overlap == new.overlap).then(|| old.clone())
}

impl Repository {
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
        let (header, size) = (image.header(), image.size());
        let snap = header.snap(image.snap())?.clone();
        let earlier = earlier.and_then(|(node, disk)| Some((node, base(image, disk)?)));
        let count = size.div_ceil(CHUNK_BYTES) as usize;

        // `None` is a chunk that must be read.
        let mut chunks: Vec<Option<Id>> = vec![None; count];
        let mut zeros = BTreeMap::new();
        for (n, chunk) in chunks.iter_mut().enumerate() {
            let (start, length) = (n as u64 * CHUNK_BYTES, chunk_length(size, n));
            *chunk = match &earlier {
                Some((old, _)) => {
                    let is_alike = start < old.size && chunk_length(old.size, n) == length;
                    // A verification takes damaged blobs out of the index.
                    old.content.get(n).copied().filter(|id| is_alike && self.has_blob(BlobKind::Data, *id))
                }
                None if start < snap.overlap.unwrap_or(0) => None,
                None => match zeros.get(&length) {
                    Some(id) => Some(*id),
                    None => {
                        let id = self.put_blob(BlobKind::Data, vec![0; length as usize].into()).await?;
                        Some(*zeros.entry(length).or_insert(id))
                    }
                },
            };
        }
        let mark = |offset: u64, length: u64| {
            let end = ((offset + length).div_ceil(CHUNK_BYTES) as usize).min(count);
            chunks[((offset / CHUNK_BYTES) as usize).min(end)..end].fill(None);
        };
        image.touched_since(earlier.map(|(_, snap)| snap.info.id), mark).await?;

        let unread: Vec<usize> = (0..count).filter(|n| chunks[*n].is_none()).collect();
        let read = unread.iter().map(|n| chunk_length(size, *n)).sum();
        let progress = Progress::new(format!("saving {pool}/{}", image.name()), unread.len());
        let save = async |n: usize| {
            let bytes = image.read(n as u64 * CHUNK_BYTES, chunk_length(size, n)).await?;
            ensure!(bytes.len() as u64 == chunk_length(size, n), "the snapshot has changed its size");
            Ok((n, self.put_blob(BlobKind::Data, bytes).await?))
        };
        let mut saved = stream::iter(unread).map(save).buffer_unordered(AT_ONCE);
        while let Some((n, id)) = saved.try_next().await? {
            chunks[n] = Some(id);
            progress.step();
        }
        // A snapshot that was removed meanwhile reads as zeros.
        let now = rbd::Header::load(image.pool(), image.id(), true).await?;
        ensure!(
            now.user_snap(&snap.info.name).is_ok_and(|s| s.info.id == snap.info.id),
            "its snapshot was removed"
        );

        let text = |(key, value): (String, Bytes)| Some((key, String::from_utf8(value.into()).ok()?));
        let disk = Disk {
            pool: pool.to_owned(),
            image: image.name(),
            image_id: image.id().to_owned(),
            snapshot: snap.info.name,
            snapshot_id: snap.info.id.0,
            order: header.layout.order(),
            features: header.features,
            metadata: image.metadata().await?.into_iter().filter_map(text).collect(),
        };
        Ok((Node::file(name, timestamp(time), size, chunks.into_iter().flatten().collect()), disk, read))
    }

    /// Fails unless the index has all of a disk's file.
    pub fn check_disk(&self, node: &Node) -> anyhow::Result<()> {
        ensure!(node.content.len() as u64 == node.size.div_ceil(CHUNK_BYTES), "{} is no disk", node.name);
        let is_whole = node.content.iter().all(|id| self.has_blob(BlobKind::Data, *id));
        ensure!(is_whole, "the backup lacks parts of {}: `loligo backup verify` may find them", node.name);
        Ok(())
    }

    /// Writes a file into an image of its size, which is all zeros if `is_blank`.
    async fn write_disk(&self, node: &Node, image: &LocalImage, is_blank: bool) -> anyhow::Result<()> {
        let zeros = Id::of(&vec![0; CHUNK_BYTES as usize]);
        let progress = Progress::new(format!("restoring {}", image.name()), node.content.len());
        let write = async |(n, id): (usize, &Id)| {
            let (start, length) = (n as u64 * CHUNK_BYTES, chunk_length(node.size, n));
            let bytes = Bytes::from(if *id == zeros {
                Vec::new()
            } else {
                self.get_blob(BlobKind::Data, *id).await?
            });
            ensure!(*id == zeros || bytes.len() as u64 == length, "{} is not cut as a disk", node.name);
            let runs = || bytes.chunks(RUN_BYTES).map(is_zero);
            let first = runs().position(|is_zero| !is_zero).map_or(bytes.len(), |run| run * RUN_BYTES);
            let end = runs()
                .rposition(|is_zero| !is_zero)
                .map_or(first, |run| bytes.len().min((run + 1) * RUN_BYTES));
            if !is_blank && (end - first) as u64 != length {
                image.write_zeroes(start, length).await?;
            }
            if first < end {
                image.write(start + first as u64, bytes.slice(first..end)).await?;
            }
            progress.step();
            Ok(())
        };
        stream::iter(node.content.iter().enumerate()).map(write).buffer_unordered(AT_ONCE).try_collect().await
    }

    /// Restores a file as a new image. That gets its name only when it is whole.
    pub async fn restore_new(
        &self,
        node: &Node,
        disk: &Disk,
        pool: &Pool<Local>,
        name: &str,
    ) -> anyhow::Result<()> {
        self.check_disk(node)?;
        ensure!(directory::id_of(pool, name).await == Err(Errno::ENOENT), "the image {name} exists");
        let draft = format!("{name}.restoring");
        match directory::remove(pool, &draft, |_, _| ()).await {
            Ok(()) | Err(Errno::ENOENT) => {}
            Err(e) => return Err(e).with_context(|| format!("cannot remove {draft}, of an earlier restore")),
        }
        let data_pool = match rbd::overrides::of_pool(pool).await?.remove("rbd_default_data_pool") {
            Some(name) if !name.is_empty() => Some(self::pool(&pool.rados, &name).await?.id),
            _ => None,
        };
        let features = disk.features & PORTABLE_FEATURES;
        directory::create(
            pool,
            &draft,
            node.size,
            &Create { order: disk.order, features, data_pool, ..Create::default() },
        )
        .await
        .with_context(|| format!("cannot create {draft}"))?;
        let image = LocalImage::open(pool, &draft, &Open::default()).await?;
        let written = async {
            for (key, value) in &disk.metadata {
                image.metadata_set(key, value.as_bytes()).await?;
            }
            self.write_disk(node, &image, true).await
        };
        let written = written.await;
        image.close().await?;
        written?;
        Ok(directory::rename(pool, &draft, name).await?)
    }

    /// Replaces the content of an image that nobody has open. It keeps its size if it is larger.
    pub async fn restore_over(&self, node: &Node, pool: &Pool<Local>, name: &str) -> anyhow::Result<()> {
        self.check_disk(node)?;
        check_unused(pool, name).await?;
        let image = LocalImage::open(pool, name, &Open::default()).await?;
        let written = async {
            // A guest that starts meanwhile must not write between us.
            if image.header().has(feature::EXCLUSIVE_LOCK) {
                image.acquire_for_good().await?;
            }
            match image.size().checked_sub(node.size) {
                None => image.resize(node.size, false, |_, _| ()).await?,
                Some(0) => {}
                Some(rest) => image.write_zeroes(node.size, rest).await?,
            }
            self.write_disk(node, &image, false).await
        };
        let written = written.await;
        image.close().await?;
        written
    }
}
