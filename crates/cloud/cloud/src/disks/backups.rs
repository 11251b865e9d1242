//! Backups, as Cinder's backup service keeps them in their pool: a full backup and those that follow it
//! are snapshots of one image, `volume-<id>.backup.<id of the first>@backup.<id>.snap.<time>`. Beside them
//! lies `backup.<id>.meta`, which stock's service reads.
//!
//! Ours adds `backup.<id>.sums`: 16 bytes of SHA-256 for each piece of 4 MiB, zeros for a piece of zeros. A
//! restore compares them, so nobody gets a disk back that is not the one that he saved. They also find the
//! differences when the volume has lost the snapshot of the backup before.

use super::budget::Budget;
use super::holders::{self, Action};
use super::overwrite::{refill, resume};
use super::unpack::{PIECE, changed};
use super::{
    At, Fail, Stop, build, check_snap_remains, encryption, open, open_at, open_if_exists, remove,
    remove_snap, volumes, with,
};
use bytes::Bytes;
use cloud_core::storage::Layout;
use cloud_core::volume::{Content, RestoreKeys, Saved, image_bytes};
use rados::Local;
use rados_core::{Host, Pool};
use rbd_core::{Create, Image, directory, stream, sync};
use sha2::{Digest, Sha256};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use types::rbd::{feature, snap_ns};
use types::{Errno, SnapId};

/// Pieces that are in flight at a time.
const AT_ONCE: usize = 8;
/// Zeros are looked for in parts of a piece.
const RUN: usize = 64 << 10;

type Sum = [u8; 16];
const ZEROS: Sum = [0; 16];
/// Of a piece that stock's service wrote.
const UNKNOWN: Sum = [0xff; 16];

fn sum(bytes: &[u8]) -> Sum {
    if stream::is_zero(bytes) {
        return ZEROS;
    }
    let mut sum = ZEROS;
    sum.copy_from_slice(&Sha256::digest(bytes)[..16]);
    sum
}

/// The object beside a backup, by its mark: `backup.<id>` and this suffix.
fn beside(mark: &str, suffix: &str) -> String {
    format!("{}.{suffix}", mark.split(".snap.").next().unwrap_or(mark))
}

/// The checksums of a backup for so many pieces.
async fn sums<R: Host>(backups: &Pool<R>, mark: &str, pieces: usize) -> Result<Vec<Sum>, Fail> {
    let found = match backups.read(beside(mark, "sums"), 0, 0).await {
        Err(Errno::ENOENT) => Bytes::new(),
        found => found.at("checksums of a backup")?,
    };
    let mut sums: Vec<Sum> = found.as_chunks().0.to_vec();

    // (A volume that has grown since was zeros there.)
    let rest = if sums.is_empty() { UNKNOWN } else { ZEROS };
    sums.resize(pieces, rest);
    Ok(sums)
}

/// Writes a piece: zeros take no space.
pub(super) async fn write<R: Host>(to: &Image<R>, offset: u64, bytes: &Bytes) -> Result<(), Errno> {
    for (start, end, is_zero) in stream::runs(bytes, RUN) {
        let at = offset + start as u64;
        match is_zero {
            true => to.write_zeroes(at, (end - start) as u64).await?,
            false => to.write(at, bytes.slice(start..end)).await?,
        }
    }

    Ok(())
}

/// The pieces that may differ from a snapshot. The OSDs tell them, since the object map misses what a
/// rollback by librbd has changed.
async fn touched_since<R: Host>(image: &Image<R>, snap: SnapId) -> Result<BTreeSet<u64>, Errno> {
    let mut pieces = BTreeSet::new();
    let note = |offset: u64, length: u64| pieces.extend(offset / PIECE..(offset + length).div_ceil(PIECE));
    image.touched_since(Some(snap), note).await?;
    Ok(pieces)
}

/// The volume's snapshot of the backup before, if what is read can be compared with it.
fn comparable_snap<R: Host>(source: &Image<R>, parent: &str) -> Option<SnapId> {
    let header = source.header();
    let old = header.user_snap(parent).ok()?;
    let new = header.snap(source.snap()).ok()?;

    // A clone that has shrunk loses its parent's bytes, and no object shows that. A volume's snapshot that is
    // saved may be older than the mark.
    (old.overlap == new.overlap && old.info.id < new.info.id).then_some(old.info.id)
}

/// Takes the volume's snapshot for a backup, unless an earlier attempt has. It gets its name only when it is
/// whole: a writer may not have heard of one whose creation has failed.
async fn take_mark<R: Host>(volume: &Image<R>, mark: &str) -> Result<(), Fail> {
    const WHAT: &str = "a snapshot for the backup";
    if volume.header().user_snap(mark).is_ok() {
        return Ok(());
    }

    let new = format!("{mark}.new");
    remove_snap(volume, &new).await?;
    volume.snap_create(&new).await.at(WHAT)?;

    let id = volume.header().user_snap(&new).at(WHAT)?.info.id;
    volume.snap_rename(id, mark).await.at(WHAT)
}

/// The image that has a backup, ready for the next one: as the one before left it, and as large as the
/// volume.
async fn prepare<R: Host>(base: &Image<R>, c: &Saved) -> Result<(), Fail> {
    if let Some(parent) = &c.parent {
        let Ok(snap) = base.header().user_snap(parent).map(|snap| snap.info.id) else {
            return Err(Fail::never(format!("the backup before has lost its snapshot {parent}")));
        };

        // (A backup that failed, or was deleted, may have left bytes.)
        if !touched_since(base, snap).await.at("the backup before")?.is_empty() {
            base.snap_rollback(parent, |_, _| ()).await.at("the backup before")?;
        }
    } else if !changed(base, None).await.at("the backup's image")?.is_empty() {
        // An earlier attempt may have read another snapshot, and zeros are not written over its bytes.
        base.resize(0, true, |_, _| ()).await.at("the backup's image")?;
    }

    if base.size() < image_bytes(c.size, c.is_encrypted) {
        base.resize(image_bytes(c.size, c.is_encrypted), false, |_, _| ()).await.at("the backup's image")?;
    }

    Ok(())
}

/// Makes a backup.
pub async fn backup<R: Host>(
    [of_volumes, backups]: [Pool<R>; 2],
    volume: &str,
    c: &Saved,
    stop: &Stop,
) -> Result<(), Fail> {
    if c.parent.is_none() {
        let features = directory::DEFAULT_FEATURES & !feature::DEEP_FLATTEN;
        let make = async |new: &str| {
            let how = Create { features, ..super::defaults(&backups).await? };
            directory::create(&backups, new, image_bytes(c.size, c.is_encrypted), &how)
                .await
                .map(drop)
                .at(new)
        };
        build(&backups, &c.base, make).await?;
    }

    with(open(&backups, &c.base).await?, async |base: &Image<R>| {
        if base.header().user_snap(&c.mark).is_ok() {
            return Ok(());
        }
        prepare(base, c).await?;

        let snap = match &c.snapshot {
            Some(id) => volumes::snap_name(id),
            None => {
                let mark = async |v: &Image<R>| take_mark(v, &c.mark).await;
                with(open(&of_volumes, volume).await?, mark).await?;
                c.mark.clone()
            }
        };

        let source = open_at(&of_volumes, volume, &snap).await?;
        let sums =
            with(source, async |source: &Image<R>| copy(source, base, &backups, c, stop).await).await?;
        let sums: Vec<u8> = sums.concat();
        backups.write_full(beside(&c.mark, "sums"), sums.into()).await.at("checksums of the backup")?;
        backups.write_full(beside(&c.mark, "meta"), c.meta.clone().into()).await.at("facts of the backup")?;

        // From here on it is whole.
        base.snap_create(&c.mark).await.at("the backup")
    })
    .await?;

    if c.snapshot.is_some() {
        return Ok(());
    }

    // The next backup needs this one's snapshot alone.
    with(open(&of_volumes, volume).await?, async |v: &Image<R>| {
        for s in v.snaps().await.at(volume)? {
            let name = &s.info.name;
            let is_old = name.starts_with("backup.") && name.contains(".snap.") && *name != c.mark;
            if is_old && s.info.namespace.kind == snap_ns::USER {
                remove_snap(v, name).await?;
            }
        }
        Ok(())
    })
    .await
}

/// Copies the pieces that differ from the backup before, and gives the checksums of all.
async fn copy<R: Host>(
    source: &Image<R>,
    base: &Image<R>,
    backups: &Pool<R>,
    c: &Saved,
    stop: &Stop,
) -> Result<Vec<Sum>, Fail> {
    const WHAT: &str = "copying to the backup";
    let size = source.size();
    let pieces = size.div_ceil(PIECE);
    let known = match &c.parent {
        None => vec![ZEROS; pieces as usize],
        Some(parent) => sums(backups, parent, pieces as usize).await?,
    };

    let wanted = match c.parent.as_ref().map(|parent| comparable_snap(source, parent)) {
        None => changed(source, None).await.at(WHAT)?,
        Some(Some(snap)) => touched_since(source, snap).await.at(WHAT)?,
        // (The volume was restored or has lost the snapshot: all is read, and compared.)
        Some(None) => (0..pieces).collect(),
    };

    let sums = RefCell::new(known);
    let one = async |piece: u64| {
        stop.check()?;
        let offset = piece * PIECE;
        let _permit = Budget::between(source.pool(), backups).acquire(PIECE).await;
        let bytes = source.read(offset, PIECE.min(size - offset)).await?;

        // A snapshot that was made elsewhere may end within a piece. The backup has zeros there.
        let missing = PIECE as usize - bytes.len();
        let bytes = if missing == 0 { bytes } else { [&bytes[..], &vec![0; missing]].concat().into() };
        let new = sum(&bytes);
        let old = sums.borrow()[piece as usize];
        if new != old {
            write(base, offset, &bytes).await?;
            sums.borrow_mut()[piece as usize] = new;
        }

        Ok(())
    };

    let wanted = wanted.into_iter().filter(|p| *p < pieces);
    sync::each(AT_ONCE, wanted, &one).await.at(WHAT)?;
    check_snap_remains(source).await?;
    Ok(sums.into_inner())
}

/// Writes a backup into a volume's staging image, and compares each piece with its checksum.
async fn copy_back(
    base: &Image<Local>,
    mark: &str,
    new_image: &Image<Local>,
    stop: &Stop,
) -> Result<(), Fail> {
    const WHAT: &str = "copying from the backup";
    let length = base.size();
    let sums = sums(base.pool(), mark, length.div_ceil(PIECE) as usize).await?;
    let there = changed(base, None).await.at(WHAT)?;

    let broken = Cell::new(None);
    let check = |piece: u64, found: Sum| {
        let saved = sums.get(piece as usize).copied().unwrap_or(ZEROS);
        if saved == UNKNOWN || saved == found {
            return Ok(());
        }
        broken.set(Some(piece));
        Err(Errno::EIO)
    };
    let one = async |piece: u64| {
        stop.check()?;
        let offset = piece * PIECE;
        if !there.contains(&piece) || offset >= length {
            check(piece, ZEROS)?;
            return new_image.write_zeroes(offset, PIECE.min(new_image.size() - offset)).await;
        }

        let _permit = Budget::between(base.pool(), new_image.pool()).acquire(PIECE).await;
        let bytes = base.read(offset, PIECE.min(length - offset)).await?;
        check(piece, sum(&bytes))?;
        write(new_image, offset, &bytes).await
    };
    let done = sync::each(AT_ONCE, 0..new_image.size().div_ceil(PIECE), &one).await;

    // Backups of stock's service have no checksums that would show this.
    check_snap_remains(base).await?;
    match broken.get() {
        Some(piece) => Err(Fail::never(format!(
            "the backup is damaged: 4 MiB at {} MiB have another checksum than they had",
            piece * 4
        ))),
        None => done.at(WHAT),
    }
}

/// Makes a volume what a backup has; makes it first if it is not there.
pub async fn restore(
    pools: [Pool<Local>; 2],
    volume: &str,
    size: u64,
    layout: Layout,
    from: &Saved,
    keys: Option<&RestoreKeys>,
    stop: &Stop,
) -> Result<(), Fail> {
    let [of_volumes, backups] = &pools;
    resume(of_volumes, volume, &from.backup).await?;

    let bytes = image_bytes(size, from.is_encrypted);
    let key = keys.map(|keys| &keys.volume);
    volumes::create(&pools, volume, bytes, &Content::Empty, key, layout, stop).await?;

    with(open_at(backups, &from.base, &from.mark).await?, async |base: &Image<Local>| {
        let fill = async |new_image: &Image<Local>| {
            copy_back(base, &from.mark, new_image, stop).await?;
            match keys {
                Some(keys) if keys.backup != keys.volume => encryption::rekey(new_image, keys).await,
                _ => Ok(()),
            }
        };
        refill(of_volumes, volume, &from.backup, Action::RestoreVolume, fill).await
    })
    .await
}

/// Removes a backup. Others of the same image stay.
pub async fn unbackup<R: Host>(backups: Pool<R>, c: &Saved) -> Result<(), Fail> {
    holders::check_deletion(&backups, &c.base, Action::DeleteBackup).await?;

    let strip = async |base: &Image<R>| {
        remove_snap(base, &c.mark).await?;
        Ok(base.snaps().await.at(&c.base)?.is_empty())
    };
    let is_last = match open_if_exists(&backups, &c.base).await? {
        Some(base) => with(base, strip).await?,
        // (It may be half made, or half removed.)
        None => true,
    };

    if is_last {
        remove(&backups, &c.base).await?;
    }

    for suffix in ["sums", "meta"] {
        match backups.remove(beside(&c.mark, suffix)).await {
            Ok(()) | Err(Errno::ENOENT) => {}
            Err(e) => return Err(e).at("facts of the backup"),
        }
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_lies_beside_a_backup_is_named_after_it() {
        assert_eq!(beside("backup.1-2.snap.17.05", "meta"), "backup.1-2.meta");
        assert_eq!((sum(&[0; 5000]), sum(b"a") == sum(b"b")), (ZEROS, false));
    }
}
