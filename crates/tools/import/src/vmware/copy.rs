//! Streams a disk into its volume's RBD image. A later run goes on where an interrupted one has stopped.

use super::disk::DiskFiles;
use anyhow::{Context, anyhow, bail, ensure};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use rados::{Errno, Local, Pool};
use rbd::{LocalImage, Open};
use runtime::say::{self, Meter};
use tokio::sync::mpsc;

/// The disk is written in pieces of this size, which is that of RBD's objects.
const PIECE: u64 = 4 << 20;
/// Pieces that are being written, and those that wait for it. They bound the import's memory.
const WRITES_AT_ONCE: usize = 8;
const QUEUE: usize = 2;
/// Zeros are left out in runs of this size.
const RUN: usize = 64 << 10;

/// The key in the image's metadata that says up to which byte it is copied.
const COPIED: &str = "loligo.import.copied";
/// It is updated after so many pieces.
const CHECKPOINT_PIECES: u64 = 16;

/// The bytes from a multiple of [`PIECE`] on.
struct Piece {
    at: u64,
    bytes: Vec<u8>,
}

/// Sends the pieces of a disk that have data, in order. It runs on a thread of its own, since it unpacks.
fn read_pieces(disk: &DiskFiles, from: u64, to: &mpsc::Sender<Piece>) -> anyhow::Result<()> {
    let size = disk.bytes();
    let send = |piece: Piece| to.blocking_send(piece).map_err(|_| anyhow!("the copy has ended"));

    let mut open: Option<Piece> = None;
    disk.read(from, |mut at, mut bytes| {
        while !bytes.is_empty() {
            let start = at / PIECE * PIECE;
            open.take_if(|piece| piece.at != start).map(send).transpose()?;
            let piece = open
                .get_or_insert_with(|| Piece { at: start, bytes: vec![0; PIECE.min(size - start) as usize] });

            let room = &mut piece.bytes[(at - start) as usize..];
            let (now, later) = bytes.split_at(room.len().min(bytes.len()));
            room[..now.len()].copy_from_slice(now);
            at += now.len() as u64;
            bytes = later;
        }
        Ok(())
    })?;

    open.map_or(Ok(()), send)
}

/// Returns where the piece ends. Zeros are never written, so a piece can be written twice, also in part.
async fn write_piece(image: &LocalImage, piece: Piece) -> Result<u64, Errno> {
    let bytes = Bytes::from(piece.bytes);
    for (start, end, is_zero) in rbd::stream::runs(&bytes, RUN) {
        if !is_zero {
            image.write(piece.at + start as u64, bytes.slice(start..end)).await?;
        }
    }

    Ok(piece.at + bytes.len() as u64)
}

async fn copied_bytes(image: &LocalImage) -> anyhow::Result<u64> {
    match image.metadata_get(COPIED).await {
        Ok(text) => {
            String::from_utf8_lossy(&text).parse().with_context(|| format!("its key {COPIED} is no number"))
        }
        Err(Errno::ENOENT) => Ok(0),
        Err(errno) => Err(errno.into()),
    }
}

/// Writes pieces until their sender ends. They are acknowledged in order, so a checkpoint has no gap before
/// it.
async fn write_pieces(
    image: &LocalImage,
    mut pieces: mpsc::Receiver<Piece>,
    meter: &Meter,
    size: u64,
) -> Result<(), Errno> {
    let pieces = stream::poll_fn(|context| pieces.poll_recv(context));
    let mut written = pieces.map(|piece| write_piece(image, piece)).buffered(WRITES_AT_ONCE);

    let mut count = 0;
    let mut shown = 0;
    while let Some(end) = written.try_next().await? {
        count += 1;

        // The last checkpoint waits until the files are known to be unchanged.
        if count % CHECKPOINT_PIECES == 0 && end < size {
            image.metadata_set(COPIED, end.to_string().as_bytes()).await?;
        }

        (shown..end / PIECE).for_each(|_| meter.step());
        shown = end / PIECE;
    }

    Ok(())
}

async fn fill(image: &LocalImage, disk: &DiskFiles, label: &str) -> anyhow::Result<()> {
    let size = disk.bytes();
    ensure!(size <= image.size(), "its volume is too small");

    if image.owner().await.is_ok() {
        say::aside(&format!("{label}: waiting for the lock of an earlier run, for up to a minute"));
    }
    match image.acquire_for_good().await {
        Err(Errno::EROFS) => bail!("another import is writing it"),
        result => result.context("cannot lock its volume")?,
    }

    let from = copied_bytes(image).await?;
    if from >= size {
        return Ok(());
    } else if from > 0 {
        say::aside(&format!("{label}: going on behind {} of {} MiB", from >> 20, size >> 20));
    }

    let (sender, receiver) = mpsc::channel(QUEUE);
    let files = disk.clone();
    let reader = tokio::task::spawn_blocking(move || read_pieces(&files, from, &sender));

    let meter = Meter::new(format!("copying {label}"), size.div_ceil(PIECE) as usize);
    write_pieces(image, receiver, &meter, size).await.context("cannot write its volume")?;
    reader.await??;
    Ok(image.metadata_set(COPIED, size.to_string().as_bytes()).await?)
}

/// Copies a disk into an image that is new, or has an earlier part of this same copy.
pub async fn copy(
    rados: &Local,
    pool: &str,
    image: &str,
    disk: &DiskFiles,
    label: &str,
) -> anyhow::Result<()> {
    let open = async {
        let (name, namespace) = pool.split_once('/').unwrap_or((pool, ""));
        let pool = Pool::open(rados.clone(), name).await?.in_namespace(namespace.to_owned());
        anyhow::Ok(LocalImage::open(&pool, image, &Open::default()).await?)
    };
    let opened = open.await.with_context(|| {
        format!(
            "cannot open {pool}/{image}; --conf and --keyring must name the Ceph cluster that has this volume"
        )
    })?;

    let filled = fill(&opened, disk, label).await;
    let closed = opened.close().await;
    filled?;
    Ok(closed?)
}
