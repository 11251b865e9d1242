//! Disks that are written from another image: from a raw one, or from qcow2 and its like. Crate `diskimage`
//! says where their bytes lie.

use super::budget::{self, Budget, Writes};
use super::{At, Fail, Stop, check_snap_remains};
use bytes::Bytes;
use diskimage::{Extent, Format, Reader, Source, Step};
use rados_core::Host;
use rbd_core::Image;
use std::collections::BTreeSet;
use tokio::task::spawn_blocking;
use types::Errno;

/// Bytes of a piece of a raw image.
pub const PIECE: u64 = 4 << 20;

/// The pieces of an image that differ between a snapshot, or nothing, and the state that is read.
pub async fn changed<R: Host>(image: &Image<R>, from: Option<&str>) -> Result<BTreeSet<u64>, Errno> {
    let mut pieces = BTreeSet::new();
    let tell = |c: rbd_core::diff::Changed| {
        pieces.extend(c.offset / PIECE..(c.offset + c.length).div_ceil(PIECE));
        Ok(())
    };
    image.diff(from, 0, image.size(), true, true, tell).await?;
    Ok(pieces)
}

/// What becomes of a disk's zeros.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Zeros {
    /// The new image has them already.
    Skip,
    /// It is encrypted, and QEMU would decrypt its holes to noise.
    Write,
}

impl Zeros {
    async fn write<R: Host>(self, disk: &Image<R>, offset: u64, bytes: Bytes) -> Result<(), Fail> {
        match self {
            Zeros::Skip => budget::write(disk, offset, &bytes).await,
            Zeros::Write => disk.write(offset, bytes).await.at("writing an image"),
        }
    }
}

/// Writes the disk in a file into an image that has only zeros. Without a format the file is the disk.
pub async fn unpack<R: Host>(
    file: &Image<R>,
    format: Option<Format>,
    disk: &Image<R>,
    zeros: Zeros,
    stop: &Stop,
) -> Result<(), Fail> {
    let mut writes = Writes::default();
    let begun = match format {
        Some(format) => walk(file, format, disk, zeros, &mut writes, stop).await,
        None => walk_raw(file, disk, zeros, &mut writes, stop).await,
    };
    let written = begun.and(writes.land().await);

    // A file that has gone meanwhile looks damaged, or like one with holes.
    check_snap_remains(file).await.and(written)
}

/// Begins a write for each piece that needs one.
async fn walk_raw<R: Host>(
    file: &Image<R>,
    disk: &Image<R>,
    zeros: Zeros,
    writes: &mut Writes,
    stop: &Stop,
) -> Result<(), Fail> {
    const WHAT: &str = "copying an image";
    if file.size() > disk.size() {
        return Err(refused("the disk in it is too large"));
    }

    let pieces = match zeros {
        Zeros::Skip => changed(file, None).await.at(WHAT)?,
        Zeros::Write => (0..file.size().div_ceil(PIECE)).collect(),
    };
    for offset in pieces.into_iter().map(|piece| piece * PIECE) {
        stop.check().at(WHAT)?;
        let permit = Budget::between(file.pool(), disk.pool()).acquire(PIECE).await;
        let file = file.clone();
        let disk = disk.clone();
        writes.begin(async move {
            let _permit = permit;
            zeros.write(&disk, offset, read(&file, offset, PIECE.min(file.size() - offset)).await?).await
        })?;
    }

    Ok(())
}

/// Begins a write for each part of the disk that needs one.
async fn walk<R: Host>(
    file: &Image<R>,
    format: Format,
    disk: &Image<R>,
    zeros: Zeros,
    writes: &mut Writes,
    stop: &Stop,
) -> Result<(), Fail> {
    let mut reader = Reader::new(format, file.size());
    loop {
        stop.check().at("unpacking an image")?;
        let step = reader.next().map_err(refused)?;
        if reader.size().is_some_and(|size| size > disk.size()) {
            return Err(refused("the disk in it is too large"));
        }

        match step {
            Step::Need(need) => reader.give(need, read(file, need.offset, need.length as u64).await?),
            Step::Extent(Extent { source: Source::Zeroes, .. }) if zeros == Zeros::Skip => {}
            Step::Extent(whole) => {
                // Only zeros are longer than this.
                for done in (0..whole.length).step_by(Extent::DATA_MAX as usize) {
                    stop.check().at("unpacking an image")?;
                    let length = Extent::DATA_MAX.min(whole.length - done);
                    let extent = Extent { at: whole.at + done, length, source: whole.source.clone() };
                    let permit = Budget::between(file.pool(), disk.pool()).acquire(2 * length).await;
                    let file = file.clone();
                    let disk = disk.clone();
                    writes.begin(async move {
                        let _permit = permit;
                        copy(&file, extent, &disk, zeros).await
                    })?;
                }
            }
            Step::End(_) => return Ok(()),
        }
    }
}

async fn copy<R: Host>(file: &Image<R>, extent: Extent, disk: &Image<R>, zeros: Zeros) -> Result<(), Fail> {
    let bytes = match extent.source {
        Source::Zeroes => vec![0; extent.length as usize].into(),
        Source::File(offset) => read(file, offset, extent.length).await?,
        Source::Packed(packed) => {
            let bytes = read(file, packed.offset, packed.length as u64).await?;
            // (One thread for all: each thread has memory of its own.)
            static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
            let _turn = TURN.lock().await;
            spawn_blocking(move || packed.unpack(&bytes)).await?.map_err(refused)?.into()
        }
    };
    zeros.write(disk, extent.at, bytes).await
}

async fn read<R: Host>(file: &Image<R>, offset: u64, length: u64) -> Result<Bytes, Fail> {
    file.read(offset, length).await.at("reading the image's file")
}

fn refused(why: impl std::fmt::Display) -> Fail {
    Fail::never(format!("the image's file cannot be unpacked: {why}"))
}
