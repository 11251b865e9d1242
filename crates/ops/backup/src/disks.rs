//! RBD images as files of a backup.

use crate::chunk_lists::Source;
use crate::repository::{AT_ONCE, Repository};
use anyhow::{Context, ensure};
use backup_core::{CHUNK_BYTES, Disk, Node};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, stream};
use rados::{Errno, Local, Pool};
use rbd::{LocalImage, MapSeal, MapTrust};
use std::cell::{Cell, RefCell};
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

/// Comes before the snapshot of a backup. The next backup trusts the maps only if this seal still holds.
pub async fn seal_map(image: &LocalImage) -> Result<Option<MapSeal>, Errno> {
    // Readers of the manifest may keep numbers as doubles.
    image.seal_map(runtime::System::random_u64() >> 11).await
}

/// Fails for a clone that librbd 18 has encrypted with a key of its own. Its parent's bytes need another key
/// and lie at other offsets, so no key would open a copy that has both.
pub async fn check_one_key(image: &LocalImage) -> anyhow::Result<()> {
    const CLONE_MAGIC: &[u8] = b"RBDL\xba\xbe";

    let length = CLONE_MAGIC.len() as u64;
    if image.parent().is_none() || image.size() < length {
        return Ok(());
    }

    ensure!(
        image.read(0, length).await? != CLONE_MAGIC,
        "it is a clone with a key of its own, and could not be restored: flatten it with Ceph's `rbd` and \
         its passphrases"
    );
    Ok(())
}

/// A snapshot that was removed meanwhile reads as zeros, without any error.
async fn still_has(image: &LocalImage, snap: &rbd::Snap) -> anyhow::Result<bool> {
    let header = rbd::Header::load(image.pool(), image.id(), true).await?;
    Ok(header.user_snap(&snap.info.name).is_ok_and(|now| now.info.id == snap.info.id))
}

/// The base that holds, and the chunks that differ from it. A scan against one that has gone misses changes.
async fn changes<B>(
    base: Option<B>,
    scan: impl AsyncFn(Option<&B>) -> anyhow::Result<BTreeSet<usize>>,
    still_exists: impl AsyncFn(&B) -> anyhow::Result<bool>,
) -> anyhow::Result<(Option<B>, BTreeSet<usize>)> {
    if let Some(base) = base {
        let changed = scan(Some(&base)).await?;
        if still_exists(&base).await? {
            return Ok((Some(base), changed));
        }
    }
    Ok((None, scan(None).await?))
}

impl Repository {
    /// Stores the snapshot that an image is open at. With the file of an earlier backup, it reads only the
    /// chunks that have changed. Gives the file or folder, its description, and the bytes that it read.
    /// `seal` is what [`seal_map`] gave before that snapshot.
    pub async fn save_disk(
        &self,
        name: &str,
        time: i64,
        pool: &str,
        image: &LocalImage,
        seal: Option<MapSeal>,
        earlier: Option<(&Node, &Disk)>,
    ) -> anyhow::Result<(Node, Disk, u64)> {
        let header = image.header();
        let size = image.size();
        let snap = header.snap(image.snap())?.clone();

        let earlier_seal = earlier.and_then(|(_, disk)| disk.map_seal).map(MapSeal);
        let (since, earlier) = match earlier.and_then(|(file, disk)| Some((file, base(image, disk)?))) {
            Some((file, base)) => self.earlier(file).await?.map(|earlier| (base, earlier)).unzip(),
            None => (None, None),
        };

        let present_seal = image.map_seal().await?;
        let verdict = Cell::new(MapTrust::Trusted);
        let scan = async |since: Option<&rbd::Snap>| {
            let mut changed = BTreeSet::new();
            let mark_changed = |offset: u64, length: u64| {
                let end = (offset + length).min(size).div_ceil(CHUNK_BYTES) as usize;
                changed.extend((offset / CHUNK_BYTES) as usize..end);
            };

            let needed_seal = if since.is_some() { earlier_seal } else { Some(MapSeal::ORIGINAL) };
            let has_held = present_seal.is_some() && present_seal == needed_seal;
            let trust = if has_held { MapTrust::Trusted } else { MapTrust::Doubted };

            let from = since.map(|base| base.info.id);
            verdict.set(Box::pin(image.changed_since(from, trust, mark_changed)).await?);
            anyhow::Ok(changed)
        };
        let (since, changed) =
            Box::pin(changes(since, scan, async |base| still_has(image, base).await)).await?;
        let earlier = since.and(earlier);

        let source = Source {
            label: format!("{pool}/{}", image.name()),
            size,
            overlap: snap.overlap.unwrap_or(0),
            changed,
            read: &|offset, length| async move { Ok(image.read(offset, length).await?) }.boxed_local(),
        };
        let (file, bytes_read) =
            Box::pin(self.save_chunk_list(name, time, source, earlier.unwrap_or_default())).await?;

        ensure!(still_has(image, &snap).await?, "its snapshot was removed");

        // A rollback that has shown may still be at work, and marks nothing. So the next backup asks again.
        let is_seal_broken = earlier_seal.is_some() && earlier_seal != present_seal;
        let shows_rollback = is_seal_broken || verdict.get() == MapTrust::Doubted;
        let map_seal = seal.filter(|_| !shows_rollback).map(|MapSeal(id)| id);

        let as_text = |(key, value): (String, Bytes)| Some((key, String::from_utf8(value.into()).ok()?));
        let description = Disk {
            cluster: None,
            pool: pool.to_owned(),
            image: image.name(),
            image_id: image.id().to_owned(),
            snapshot: snap.info.name,
            snapshot_id: snap.info.id.0,
            map_seal,
            order: header.layout.order(),
            features: header.features,
            metadata: image.metadata().await?.into_iter().filter_map(as_text).collect(),
        };
        Ok((file, description, bytes_read))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_base_that_is_removed_during_the_scan_is_not_built_upon() {
        for (is_removed, expected) in [(false, (Some("base"), vec![1])), (true, (None, vec![0, 1, 2]))] {
            let is_there = Cell::new(true);
            let scan = async |base: Option<&&str>| {
                is_there.set(!is_removed);
                anyhow::Ok(if base.is_some() { BTreeSet::from([1]) } else { BTreeSet::from([0, 1, 2]) })
            };

            let (base, changed) = changes(Some("base"), scan, async |_| Ok(is_there.get())).await.unwrap();
            assert_eq!((base, Vec::from_iter(changed)), expected);
        }
    }
}
