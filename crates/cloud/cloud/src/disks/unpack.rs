//! Disks that are written from a file: qcow2 and its like. Crate `diskimage` says where their bytes lie.

use super::flight::{self, Writes};
use super::{At, Fail, Stop, open, with};
use bytes::Bytes;
use diskimage::{Extent, Format, Reader, Source, Step};
use rados_core::{Host, Pool};
use rbd_core::{Create, Image, directory};
use tokio::task::spawn_blocking;

/// Makes an image of `size` bytes that begins with the disk in a file.
pub async fn unpack<R: Host>(
    file: &Image<R>,
    format: Format,
    to: &Pool<R>,
    name: &str,
    size: u64,
    stop: &Stop,
) -> Result<(), Fail> {
    directory::create(to, name, size, &Create::default()).await.at(name)?;
    with(open(to, name).await?, async |disk: &Image<R>| {
        let mut writes = Writes::default();
        let begun = walk(file, format, disk, &mut writes, stop).await;
        begun.and(writes.land().await)
    })
    .await
}

/// Begins a write for each part of the disk that has data.
async fn walk<R: Host>(
    file: &Image<R>,
    format: Format,
    disk: &Image<R>,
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
            Step::Extent(Extent { source: Source::Zeroes, .. }) => {}
            Step::Extent(extent) => {
                let (room, file, disk) = (flight::room(2 * extent.length).await, file.clone(), disk.clone());
                writes.begin(async move {
                    let _room = room;
                    copy(&file, extent, &disk).await
                })?;
            }
            Step::End(_) => return Ok(()),
        }
    }
}

async fn copy<R: Host>(file: &Image<R>, extent: Extent, disk: &Image<R>) -> Result<(), Fail> {
    let bytes = match extent.source {
        Source::Zeroes => return Ok(()),
        Source::File(offset) => read(file, offset, extent.length).await?,
        Source::Packed(packed) => {
            let bytes = read(file, packed.offset, packed.length as u64).await?;
            // (One thread for all: each thread has memory of its own.)
            static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
            let _turn = TURN.lock().await;
            spawn_blocking(move || packed.unpack(&bytes)).await?.map_err(refused)?.into()
        }
    };
    flight::write(disk, extent.at, &bytes).await
}

async fn read<R: Host>(file: &Image<R>, offset: u64, length: u64) -> Result<Bytes, Fail> {
    file.read(offset, length).await.at("reading the image's file")
}

fn refused(why: impl std::fmt::Display) -> Fail {
    Fail::never(format!("the image's file cannot be unpacked: {why}"))
}
