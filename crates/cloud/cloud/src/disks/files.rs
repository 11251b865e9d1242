//! Files of images: bytes from somewhere into `<id>@snap` in the pool of images, and out of it.
//!
//! Memory is bounded: a few pieces are in flight at a time, and whoever brings bytes waits for them.

use super::budget::Budget;
use super::intake::{Pieces, fill};
use super::{
    At, Fail, Stop, build, check_snap_remains, defaults, open, open_at, remove, remove_snap_of, volumes, with,
};
use bytes::Bytes;
use cloud_core::image::Content;
use rados::Local;
use rados_core::Pool;
use rbd_core::{Image, ImageBuilder, Open};
use std::ops::Range;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use types::Errno;

/// Bytes of one read, and reads that are in flight at a time.
const READ: u64 = 512 << 10;
const AT_ONCE: usize = 4;
/// A client that takes nothing for so long is gone.
const READER_TIME: Duration = Duration::from_secs(60);
/// An upload without a visible sender is checked again after this.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Fills a new image, and does `then` with the result. The image is open meanwhile, so the trash leaves it
/// alone.
async fn fill_open<T>(
    images: &Pool<Local>,
    new_image: ImageBuilder<Local>,
    pieces: Pieces,
    then: impl AsyncFnOnce(Result<Content, Fail>) -> Result<T, Fail>,
) -> Result<T, Fail> {
    let id = new_image.id().to_owned();
    let how = Open::default();
    let budget = Budget::between(images, images);
    match tokio::join!(fill(new_image, &budget, pieces), Image::open_id(images, &id, &how)) {
        (filled, Ok(image)) => with(image, async |_: &Image<Local>| then(filled).await).await,
        (_, Err(e)) => then(Err(e).at("opening the new image")).await,
    }
}

/// The RBD id of an image's file, be it half there.
pub async fn find(images: Pool<Local>, id: String) -> Result<Option<String>, Fail> {
    super::id(&images, &id).await.at(&id)
}

/// Stores an upload. The image stays open until `committed` has said whether the file may count: whoever
/// checks sees by that that the upload goes on. A file that surely does not count is removed. Only the file
/// `leftover` is replaced.
pub async fn store(
    images: Pool<Local>,
    id: String,
    order: u8,
    leftover: Option<String>,
    length: Option<u64>,
    pieces: Pieces,
    committed: impl AsyncFnOnce(Result<Content, Fail>) -> bool,
) -> Result<(), Fail> {
    let data_pool = defaults(&images).await?.data_pool;
    let begin =
        async || ImageBuilder::with_data_pool(&images, data_pool, &id, order, length.unwrap_or(0)).await;
    let new_image = match begin().await {
        // An upload that broke off has left something.
        Err(Errno::EEXIST) if super::id(&images, &id).await.at(&id)? == leftover => {
            remove(&images, &id).await?;
            begin().await
        }
        first => first,
    }
    .at(&id)?;

    let made = new_image.id().to_owned();
    let counts = fill_open(&images, new_image, pieces, async |filled| Ok(committed(filled).await)).await?;

    // (A later upload may have the name by now.)
    if counts || super::id(&images, &id).await.at(&id)? != Some(made) {
        Ok(())
    } else {
        remove(&images, &id).await
    }
}

/// Sends the bytes of an open snapshot, in order. Whoever gets all of them has got the right ones.
async fn send<T>(
    image: &Image<Local>,
    range: Range<u64>,
    stop: &Stop,
    to: &mpsc::Sender<T>,
    wrap: impl Fn(Bytes) -> T,
) -> Result<(), Fail> {
    const WHAT: &str = "reading the image's bytes";
    let mut reads = std::collections::VecDeque::new();
    let mut next = range.start;
    loop {
        while next < range.end && reads.len() < AT_ONCE {
            let image = image.clone();
            let from = next;
            let length = READ.min(range.end - from);
            reads.push_back(tokio::task::spawn_local(async move { image.read(from, length).await }));
            next += length;
        }

        let Some(read) = reads.pop_front() else { return Ok(()) };
        stop.check().at(WHAT)?;
        let bytes = read.await.unwrap_or(Err(Errno::EIO)).at(WHAT)?;

        // A removed snapshot reads as zeros. To hold the last piece back is the only way left to say so.
        if reads.is_empty() && next == range.end {
            check_snap_remains(image).await?;
        }

        match timeout(READER_TIME, to.send(wrap(bytes))).await {
            Ok(Ok(())) => {}
            _ => return Err(Fail::later("nobody reads any more")),
        }
    }
}

/// Sends a range of an image's file.
pub async fn load(
    images: Pool<Local>,
    id: String,
    range: Range<u64>,
    to: mpsc::Sender<Bytes>,
) -> Result<(), Fail> {
    let image = open_at(&images, &id, volumes::IMAGE_SNAP).await?;
    with(image, async |image: &Image<Local>| send(image, range.clone(), &Stop::default(), &to, |b| b).await)
        .await
}

fn copy_snap_name(id: &str) -> String {
    format!("image-of-{id}")
}

/// Removes the snapshot that a copy of a disk to the image `id` has taken.
pub async fn remove_copy_snap(disks: &Pool<Local>, name: &str, id: &str) -> Result<(), Fail> {
    remove_snap_of(disks, name, &copy_snap_name(id)).await
}

/// Reads a disk for the image `id`: as it was while its guest was frozen for that, or else as it is now.
async fn read_disk<T>(
    disks: &Pool<Local>,
    name: &str,
    id: &str,
    read: impl AsyncFnOnce(&Image<Local>) -> Result<T, Fail>,
) -> Result<T, Fail> {
    // The server's task has taken this snapshot, and removes it.
    let frozen = volumes::snap_name(id);
    let has_it = async |disk: &Image<Local>| Ok(disk.header().user_snap(&frozen).is_ok());
    if with(open(disks, name).await?, has_it).await? {
        return with(open_at(disks, name, &frozen).await?, read).await;
    }

    // A snapshot, so that a server that writes meanwhile does not tear it. Each image has its own: after a
    // reset of the state, the next one may begin before this one has ended.
    let snap = copy_snap_name(id);
    let taken = with(open(disks, name).await?, async |v: &Image<Local>| {
        // Release 0.3 named it after the disk.
        super::remove_snap(v, &copy_snap_name(name)).await?;
        super::remove_snap(v, &snap).await?;
        v.snap_create(&snap).await.at(&snap)
    });
    let take_and_read = async {
        taken.await?;
        with(open_at(disks, name, &snap).await?, read).await
    };

    let result = take_and_read.await;
    remove_copy_snap(disks, name, id).await?;
    result
}

/// Makes the image `id` of a disk without reading the disk's holes, and so without checksums.
pub async fn copy_disk(
    [disks, images]: [Pool<Local>; 2],
    [name, id]: [String; 2],
    order: u8,
    stop: Stop,
) -> Result<Content, Fail> {
    // The file of an earlier attempt may be of another state of the disk.
    remove(&images, &id).await?;

    let copy = async |disk: &Image<Local>| {
        let size = disk.size();
        build(&images, &id, async |new: &str| {
            volumes::NewImage { pool: &images, name: new, bytes: size, order }
                .copy(disk, None, &stop)
                .await?;
            let take_snapshot = async |file: &Image<Local>| volumes::take(file, volumes::IMAGE_SNAP).await;
            with(open(&images, new).await?, take_snapshot).await
        })
        .await?;

        Ok(Content {
            size,
            virtual_size: size,
            checksum: String::new(),
            sha512: String::new(),
            refusal: None,
        })
    };
    read_disk(&disks, &name, &id, copy).await
}

/// Sends a disk as it is now: the first half of the image `id`.
pub async fn load_disk(
    disks: Pool<Local>,
    [name, id]: [String; 2],
    stop: Stop,
    to: mpsc::Sender<Option<Bytes>>,
) -> Result<(), Fail> {
    let send_all = async |disk: &Image<Local>| send(disk, 0..disk.size(), &stop, &to, Some).await;
    let sent = read_disk(&disks, &name, &id, send_all).await;

    // The second half has failed, and knows why.
    if to.is_closed() {
        return Ok(());
    }

    sent?;
    to.send(None).await.map_err(|_| Fail::later("nobody stores the image"))
}

/// The second half.
pub async fn store_copy(images: Pool<Local>, id: String, order: u8, pieces: Pieces) -> Result<Content, Fail> {
    // (The checksums are lost with whoever computed them, so it is always made anew.)
    remove(&images, &id).await?;

    let mut content = None;
    build(&images, &id, async |new: &str| {
        let data_pool = defaults(&images).await?.data_pool;
        let new_image = ImageBuilder::with_data_pool(&images, data_pool, new, order, 0).await.at(new)?;
        content = Some(fill_open(&images, new_image, pieces, async |filled| filled).await?);
        Ok(())
    })
    .await?;
    content.ok_or_else(|| Fail::later("the image was made by somebody else meanwhile"))
}

/// True while somebody stores an upload.
pub async fn is_stored(images: Pool<Local>, id: String) -> Result<bool, Fail> {
    for is_last in [false, true] {
        if let Some(rbd_id) = super::id(&images, &id).await.at(&id)? {
            match images.watchers(rbd_core::names::header(&rbd_id)).await {
                Ok(watchers) if !watchers.is_empty() => return Ok(true),
                Ok(_) | Err(Errno::ENOENT) => {}
                Err(e) => return Err(e).at(&id),
            }
        }

        if !is_last {
            sleep(RECHECK_INTERVAL).await;
        }
    }

    Ok(false)
}
