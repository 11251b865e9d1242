//! RBD images as files of a backup.

use crate::chunk_lists::Source;
use crate::repository::{AT_ONCE, Repository};
use anyhow::{Context, ensure};
use backup_core::{CHUNK_BYTES, Disk, Id, Node};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, stream};
use rados::{Local, Pool};
use rbd::LocalImage;
use std::cell::RefCell;
use std::collections::BTreeSet;

/// The names of the RBD snapshots that backups take begin so.
pub const SNAPSHOT_PREFIX: &str = "loligo-backup.";
/// Each disk is read whole once in so many seconds.
const FULL_PASS_PERIOD: u64 = 32 * 86_400;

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

/// True if a new period of the image has begun between two snapshots' times. The images' periods are spread.
///
/// A rollback by librbd that is killed at once leaves a valid map without the latest changes. No later
/// comparison of snapshots finds those, so once in each period the disk is read without an earlier backup.
fn is_full_pass_due(image_id: &str, since: u32, time: u32) -> bool {
    let [a, b, c, d, ..] = Id::of(image_id.as_bytes()).0;
    let period =
        |time: u32| (u64::from(time) + u64::from(u32::from_be_bytes([a, b, c, d]))) / FULL_PASS_PERIOD;
    period(since) != period(time)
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

        let earlier = earlier.and_then(|(file, disk)| Some((file, base(image, disk)?)));
        let is_full_pass = earlier.as_ref().is_some_and(|(_, base)| {
            is_full_pass_due(image.id(), base.info.timestamp.sec, snap.info.timestamp.sec)
        });
        let (since, earlier) = match earlier.filter(|_| !is_full_pass) {
            Some((file, base)) => self.earlier(file).await?.map(|earlier| (base, earlier)).unzip(),
            None => (None, None),
        };

        let scan = async |since: Option<&rbd::Snap>| {
            let mut changed = BTreeSet::new();
            let mark_changed = |offset: u64, length: u64| {
                let end = (offset + length).min(size).div_ceil(CHUNK_BYTES) as usize;
                changed.extend((offset / CHUNK_BYTES) as usize..end);
            };

            if is_full_pass {
                Box::pin(image.touched_since(None, mark_changed)).await?;
            } else {
                Box::pin(image.changed_since(since.map(|base| base.info.id), mark_changed)).await?;
            }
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

        let as_text = |(key, value): (String, Bytes)| Some((key, String::from_utf8(value.into()).ok()?));
        let description = Disk {
            cluster: None,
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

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

    #[test]
    fn each_disk_has_one_full_pass_in_32_days_and_not_all_on_one_day() {
        let mut days = BTreeSet::new();
        for image in (0..100).map(|n| format!("{n:x}")) {
            for step in [3600, 86_400] {
                let start = 1_800_000_000;
                let times = (start..start + 32 * 86_400).step_by(step as usize);
                let due = Vec::from_iter(times.filter(|time| is_full_pass_due(&image, *time, time + step)));
                assert_eq!(due.len(), 1);
                days.insert((due[0] - start) / 86_400);
            }
        }
        assert!(days.len() > 24, "{days:?}");
    }
}
