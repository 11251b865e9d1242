//! RBD images as files of a backup.

use crate::chunk_lists::{Earlier, Source};
use crate::repository::{AT_ONCE, Repository};
use crate::versions::Versions;
use anyhow::{Context, ensure};
use backup_core::{CHUNK_BYTES, Disk, Node};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use rados::{Errno, Local, Pool};
use rbd::{LocalImage, MapSeal, MapTrust};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use types::SnapId;
use types::rbd::protection;

/// The names of the RBD snapshots that backups take begin so.
pub const SNAPSHOT_PREFIX: &str = "loligo-backup.";

/// A state of a disk that the store has.
#[derive(Clone, Copy)]
pub struct SavedState<'a> {
    pub file: &'a Node,
    pub disk: &'a Disk,
    /// The file with its objects' versions, if the image has kept no snapshot of this state.
    pub versions: Option<&'a Node>,
}

/// A state that was stored just now.
pub struct NewState {
    pub file: Node,
    pub disk: Disk,
    /// As in [`SavedState`]. Its name is [`versions_file`] of the disk's.
    pub versions: Option<Node>,
    pub bytes_read: u64,
}

impl NewState {
    pub fn as_saved(&self) -> SavedState<'_> {
        SavedState { file: &self.file, disk: &self.disk, versions: self.versions.as_ref() }
    }
}

pub fn versions_file(disk_file: &str) -> String {
    format!("{disk_file}.versions")
}

/// What a saved state is to its backup.
#[derive(Clone, Copy)]
pub enum Role {
    /// The disk itself, with what [`seal_map`] gave before its snapshot was taken.
    Disk(Option<MapSeal>),
    /// The disk itself, at a snapshot that will be gone by the next backup.
    DiskWithoutBase,
    /// One of the snapshots that the disk has.
    Snapshot,
}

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

/// The versions of objects say nothing of the bytes that a migration's target still reads from its source.
fn has_versions(image: &LocalImage) -> bool {
    image.header().migration.is_none()
}

/// The state of the image's own snapshot, or the newest that it can be compared with, or else the first.
fn closest<'a>(image: &LocalImage, states: &[SavedState<'a>]) -> Option<SavedState<'a>> {
    let is_comparable =
        |state: &&SavedState<'_>| base(image, state.disk).is_some() || state.versions.is_some();
    let rank = |state: &&SavedState<'_>| (state.disk.snapshot_id == image.snap().0, state.disk.snapshot_id);
    states.iter().filter(is_comparable).max_by_key(rank).or(states.first()).copied()
}

/// The chunks that have an object. It asks the OSDs about each.
async fn present_chunks(image: &LocalImage) -> Result<BTreeSet<usize>, Errno> {
    let size = image.size();
    let mut present = BTreeSet::new();
    image.touched_since(None, |offset, length| mark_chunks(&mut present, size, offset, length)).await?;
    Ok(present)
}

/// An image's description, without a snapshot.
async fn describe(pool: &str, image: &LocalImage) -> anyhow::Result<Disk> {
    let as_text = |(key, value): (String, Bytes)| Some((key, String::from_utf8(value.into()).ok()?));
    let header = image.header();
    Ok(Disk {
        pool: pool.to_owned(),
        image: image.name(),
        image_id: image.id().to_owned(),
        order: header.layout.order(),
        features: header.features,
        metadata: image.metadata().await?.into_iter().filter_map(as_text).collect(),
        ..Disk::default()
    })
}

fn mark_chunks(chunks: &mut BTreeSet<usize>, size: u64, offset: u64, length: u64) {
    let end = (offset + length).min(size).div_ceil(CHUNK_BYTES) as usize;
    chunks.extend((offset / CHUNK_BYTES) as usize..end);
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
    let is_same = |now: &rbd::Snap| {
        now.info.name == snap.info.name && now.info.namespace.kind == snap.info.namespace.kind
    };
    Ok(header.snap(snap.info.id).is_ok_and(is_same))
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
    /// What still holds of a state, by the versions of the image's objects then and `now`.
    async fn unchanged_part<'a>(
        &self,
        image: &LocalImage,
        state: SavedState<'a>,
        now: &Versions,
    ) -> anyhow::Result<Option<Earlier<'a>>> {
        let Some(file) = state.versions else { return Ok(None) };
        if state.disk.image_id != image.id() || !has_versions(image) {
            return Ok(None);
        }

        // Without them this backup only takes longer.
        let Ok(bytes) = self.read(file).try_concat().await else { return Ok(None) };
        let unchanged = now.unchanged_since(&Versions::decode(&bytes));
        Ok(self.earlier(state.file).await?.map(|earlier| earlier.only(unchanged)))
    }

    async fn put_versions(
        &self,
        name: &str,
        time: i64,
        image: &LocalImage,
        versions: &Versions,
    ) -> anyhow::Result<Option<Node>> {
        if !has_versions(image) {
            return Ok(None);
        }
        Ok(Some(self.put_bytes(&versions_file(name), time, versions.encode().into()).await?))
    }

    /// Stores the present bytes of an image, and says whether it was idle meanwhile. Otherwise they are no
    /// backup, and only spare a later call the chunks that stay as they were.
    pub async fn save_head(
        &self,
        name: &str,
        time: i64,
        pool: &str,
        image: &LocalImage,
        earlier: &[SavedState<'_>],
    ) -> anyhow::Result<(NewState, bool)> {
        // These come before the reads. So a chunk that is written later has other versions than are stored.
        let before = image.header();
        let present = present_chunks(image).await?;
        let versions = Versions::of(image, &present).await?;

        let earlier = match closest(image, earlier) {
            Some(state) => self.unchanged_part(image, state, &versions).await?,
            None => None,
        };
        let source = Source {
            label: format!("{pool}/{}", image.name()),
            size: before.size,
            overlap: before.overlap_at(SnapId::HEAD),
            changed: present,
            is_snapshot: false,
            read: &|offset, length| async move { Ok(image.read(offset, length).await?) }.boxed_local(),
        };
        let (file, bytes_read) =
            Box::pin(self.save_chunk_list(name, time, source, earlier.unwrap_or_default())).await?;

        let has_same_objects = Versions::of(image, &present_chunks(image).await?).await? == versions;
        let after = rbd::Header::load(image.pool(), image.id(), true).await?;
        let was_idle = has_same_objects
            && after.size == before.size
            && after.parent == before.parent
            && has_versions(image);

        // It is newer than each snapshot that the image has.
        let disk = Disk { snapshot_id: before.snap_seq.0, ..describe(pool, image).await? };
        let versions = self.put_versions(name, time, image, &versions).await?;
        Ok((NewState { file, disk, versions, bytes_read }, was_idle))
    }

    /// Stores the snapshot that an image is open at. It reads only the chunks that have changed since the
    /// closest of the `earlier` states.
    pub async fn save_disk(
        &self,
        name: &str,
        time: i64,
        pool: &str,
        image: &LocalImage,
        role: Role,
        earlier: &[SavedState<'_>],
    ) -> anyhow::Result<NewState> {
        let header = image.header();
        let size = image.size();
        let snap = header.snap(image.snap())?.clone();
        let state = closest(image, earlier);

        let earlier_seal = state.and_then(|state| state.disk.map_seal).map(MapSeal);
        let (since, earlier) = match state.and_then(|state| Some((state.file, base(image, state.disk)?))) {
            Some((file, base)) => self.earlier(file).await?.map(|earlier| (base, earlier)).unzip(),
            None => (None, None),
        };

        let present_seal = image.map_seal().await?;
        let verdict = Cell::new(MapTrust::Trusted);
        let held_seal = |since: Option<&rbd::Snap>| {
            let needed_seal = if since.is_some() { earlier_seal } else { Some(MapSeal::ORIGINAL) };
            if present_seal == needed_seal { present_seal } else { None }
        };
        let scan = async |since: Option<&rbd::Snap>| {
            let mut changed = BTreeSet::new();
            let mark_changed = |offset: u64, length: u64| mark_chunks(&mut changed, size, offset, length);
            let trust = if held_seal(since).is_some() { MapTrust::Trusted } else { MapTrust::Doubted };

            let from = since.map(|base| base.info.id);
            verdict.set(Box::pin(image.changed_since(from, trust, mark_changed)).await?);
            anyhow::Ok(changed)
        };
        let (since, changed) =
            Box::pin(changes(since, scan, async |base| still_has(image, base).await)).await?;
        let is_doubted = verdict.get() == MapTrust::Doubted;

        let keeps_versions = matches!(role, Role::DiskWithoutBase);
        let versions = if since.is_some() && keeps_versions {
            Versions::of(image, &Box::pin(scan(None)).await?).await?
        } else if since.is_none() && (keeps_versions || state.is_some_and(|state| state.versions.is_some())) {
            Versions::of(image, &changed).await?
        } else {
            Versions::default()
        };
        let earlier = match (&since, state) {
            (Some(_), _) => earlier,
            (None, Some(state)) => Box::pin(self.unchanged_part(image, state, &versions)).await?,
            (None, None) => None,
        };

        let source = Source {
            label: format!("{pool}/{}", image.name()),
            size,
            overlap: snap.overlap.unwrap_or(0),
            changed,
            is_snapshot: matches!(role, Role::Snapshot),
            read: &|offset, length| async move { Ok(image.read(offset, length).await?) }.boxed_local(),
        };
        let (file, bytes_read) =
            Box::pin(self.save_chunk_list(name, time, source, earlier.unwrap_or_default())).await?;

        ensure!(still_has(image, &snap).await?, "its snapshot was removed");

        // A rollback that has shown may still be at work, and marks nothing. So the next backup asks again.
        let is_seal_broken = earlier_seal.is_some() && earlier_seal != present_seal;
        let shows_rollback = is_seal_broken || is_doubted;
        let seal = match role {
            _ if shows_rollback => None,
            Role::Disk(seal) => seal,
            Role::DiskWithoutBase => None,
            Role::Snapshot => held_seal(since.as_ref()),
        };

        let disk = Disk {
            snapshot: snap.info.name,
            snapshot_id: snap.info.id.0,
            map_seal: seal.map(|MapSeal(id)| id),
            is_protected: snap.protection == protection::PROTECTED,
            ..describe(pool, image).await?
        };
        let versions =
            if keeps_versions { self.put_versions(name, time, image, &versions).await? } else { None };
        Ok(NewState { file, disk, versions, bytes_read })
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
