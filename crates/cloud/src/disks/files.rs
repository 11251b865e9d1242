//! Files of images: bytes from somewhere into `images/<id>@snap`, and out of it.
//!
//! Memory is bounded: a few pieces are on their way at a time, and whoever brings bytes waits for them.

use super::sink::Sink;
use super::{At, Fail, Stop, build, open, open_at, pool, remove, volumes, with};
use bytes::Bytes;
use cloud_core::image::Content;
use rados::Local;
use rbd_core::{Create, Image, directory};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use types::Errno;

/// log2 of the objects' size: Glance makes them of 8 MiB.
const ORDER: u8 = 23;
/// Bytes of one read, and reads that are on their way at a time.
const READ: u64 = 512 << 10;
const AT_ONCE: usize = 4;
/// Largest file (`image_size_cap` of Glance).
const BYTES_MAX: u64 = 1 << 40;
/// A client that takes nothing for so long is gone.
const READER_TIME: Duration = Duration::from_secs(60);
/// An upload that nobody is seen at is looked for again after this.
const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// Pieces of a file, in order. Nothing stands for its end: a channel that closes before has broken off.
pub type Pieces = mpsc::Receiver<Option<Bytes>>;

/// Fills a new image with pieces as they come.
async fn fill(image: &Image<Local>, pieces: &mut Pieces) -> Result<Content, Fail> {
    let mut sink = Sink::new(image.clone());
    let mut take = async || {
        while let Some(piece) = pieces.recv().await.ok_or_else(|| Fail::never("the file broke off"))? {
            sink.take(piece).await?;
            if sink.size > BYTES_MAX {
                return Err(Fail::never(format!("the file has more than {} GiB", BYTES_MAX >> 30)));
            }
        }
        Ok(())
    };
    let taken = take().await;
    // (The sender must not wait for us any longer.)
    pieces.close();
    let content = sink.end(taken).await?;
    volumes::take(image, volumes::IMAGE_SNAP).await?;
    Ok(content)
}

/// Stores an upload. The image stays open until `committed` has said whether the file may count: whoever
/// looks sees by that that the upload goes on. A file that surely does not count is removed.
pub async fn store(
    local: Local,
    id: String,
    length: Option<u64>,
    mut pieces: Pieces,
    committed: impl AsyncFnOnce(Result<Content, Fail>) -> bool,
) -> Result<(), Fail> {
    let images = pool(&local, "images").await?;
    // (An upload that broke off may have left something.)
    remove(&images, &id).await?;
    let how = Create { order: ORDER, ..Create::default() };
    let made = directory::create(&images, &id, length.unwrap_or(0).min(BYTES_MAX), &how).await.at(&id)?;
    let counts = with(open(&images, &id).await?, async |image: &Image<Local>| {
        let filled = fill(image, &mut pieces).await;
        Ok(committed(filled).await)
    })
    .await?;
    // (A later upload may have the name by now.)
    if counts || super::id(&images, &id).await.at(&id)? != Some(made) {
        Ok(())
    } else {
        remove(&images, &id).await
    }
}

/// Sends the bytes of an open image, in order.
async fn send<T>(
    image: &Image<Local>,
    size: u64,
    stop: &Stop,
    to: &mpsc::Sender<T>,
    wrap: impl Fn(Bytes) -> T,
) -> Result<(), Fail> {
    const WHAT: &str = "reading the image's bytes";
    let mut reads = std::collections::VecDeque::new();
    let mut next = 0;
    loop {
        while next < size && reads.len() < AT_ONCE {
            let (image, from) = (image.clone(), next);
            let length = READ.min(size - from);
            reads.push_back(tokio::task::spawn_local(async move { image.read(from, length).await }));
            next += length;
        }
        let Some(read) = reads.pop_front() else { return Ok(()) };
        stop.check().at(WHAT)?;
        let bytes = read.await.unwrap_or(Err(Errno::EIO)).at(WHAT)?;
        match timeout(READER_TIME, to.send(wrap(bytes))).await {
            Ok(Ok(())) => {}
            _ => return Err(Fail::later("nobody reads any more")),
        }
    }
}

/// Sends an image's file.
pub async fn load(local: Local, id: String, size: u64, to: mpsc::Sender<Bytes>) -> Result<(), Fail> {
    let image = open_at(&pool(&local, "images").await?, &id, volumes::IMAGE_SNAP).await?;
    with(image, async |image: &Image<Local>| send(image, size, &Stop::default(), &to, |b| b).await).await
}

/// Sends a disk as it is now: the first half of an image that is made of it. It is named by pool and image.
pub async fn load_disk(
    local: Local,
    (disks, name): (&'static str, String),
    stop: Stop,
    to: mpsc::Sender<Option<Bytes>>,
) -> Result<(), Fail> {
    let disks = pool(&local, disks).await?;
    // (A snapshot, so that a server that writes meanwhile does not tear it.)
    let snap = format!("image-of-{name}");
    let taken = with(open(&disks, &name).await?, async |v: &Image<Local>| {
        super::remove_snap(v, &snap).await?;
        v.snap_create(&snap).await.at(&snap)
    });
    taken.await?;
    let sent = with(open_at(&disks, &name, &snap).await?, async |image: &Image<Local>| {
        send(image, image.size(), &stop, &to, Some).await
    })
    .await;
    with(open(&disks, &name).await?, async |v: &Image<Local>| super::remove_snap(v, &snap).await).await?;
    sent?;
    to.send(None).await.map_err(|_| Fail::later("nobody stores the image"))
}
/// The second half.
pub async fn store_copy(local: Local, id: String, mut pieces: Pieces) -> Result<Content, Fail> {
    let images = pool(&local, "images").await?;
    // (The checksums are lost with whoever computed them, so it is always made anew.)
    remove(&images, &id).await?;
    let mut content = None;
    build(&images, &id, async |new: &str| {
        let how = Create { order: ORDER, ..Create::default() };
        directory::create(&images, new, 0, &how).await.at(new)?;
        let filled =
            with(open(&images, new).await?, async |image: &Image<Local>| fill(image, &mut pieces).await);
        content = Some(filled.await?);
        Ok(())
    })
    .await?;
    content.ok_or_else(|| Fail::later("the image was made by somebody else meanwhile"))
}

/// True while somebody stores an upload.
pub async fn is_stored(local: Local, id: String) -> Result<bool, Fail> {
    let images = pool(&local, "images").await?;
    for is_last in [false, true] {
        if let Some(rbd_id) = super::id(&images, &id).await.at(&id)? {
            match images.watchers(rbd_core::names::header(&rbd_id)).await {
                Ok(watchers) if !watchers.is_empty() => return Ok(true),
                Ok(_) | Err(Errno::ENOENT) => {}
                Err(e) => return Err(e).at(&id),
            }
        }
        if !is_last {
            sleep(LOOK_AGAIN).await;
        }
    }
    Ok(false)
}
