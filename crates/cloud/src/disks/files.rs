//! Files of images: bytes from somewhere into `images/<id>@snap`, and out of it.
//!
//! Memory is bounded: a few objects are on their way at a time, and whoever brings bytes waits for them.
//!
//! The place for crate `diskimage`: an inspector of it looks at the pieces in [`store`], beside the
//! checksums, and refuses a file that lies about its format.

use super::{At, Fail, Stop, build, is_there, open, open_at, pool, remove, volumes, with};
use bytes::{Bytes, BytesMut};
use cloud_core::image::Content;
use md5::Md5;
use rados::Local;
use rbd_core::{Create, Image, directory, stream};
use sha2::{Digest, Sha512};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use types::Errno;

/// log2 of the objects' size: Glance makes them of 8 MiB.
const ORDER: u8 = 23;
const OBJECT: usize = 1 << ORDER;
/// Objects that are written or read at a time.
const AT_ONCE: usize = 4;
/// Zeros are looked for in parts of an object.
const RUN: usize = 64 << 10;
/// An image of unknown length grows by so much at least.
const GROWTH: u64 = 1 << 30;
/// Largest file (`image_size_cap` of Glance).
const BYTES_MAX: u64 = 1 << 40;
/// A client that takes nothing for so long is gone.
const READER_TIME: Duration = Duration::from_secs(60);
/// An upload that nobody is seen at is looked for again after this.
const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// Pieces of a file, in order. Nothing stands for its end: a channel that closes before has broken off.
pub type Pieces = mpsc::Receiver<Option<Bytes>>;

/// Writes what comes into an image, and adds up its checksums.
struct Sink {
    image: Image<Local>,
    /// Bytes that were taken.
    size: u64,
    buffer: BytesMut,
    writes: JoinSet<Result<(), Errno>>,
    md5: Md5,
    sha512: Sha512,
}

impl Sink {
    fn new(image: Image<Local>) -> Sink {
        let buffer = BytesMut::with_capacity(OBJECT);
        Sink { image, size: 0, buffer, writes: JoinSet::new(), md5: Md5::new(), sha512: Sha512::new() }
    }
    async fn one_written(&mut self) -> Result<(), Errno> {
        self.writes.join_next().await.map_or(Ok(()), |r| r.unwrap_or(Err(Errno::EIO)))
    }
    async fn write_buffer(&mut self) -> Result<(), Errno> {
        let bytes = std::mem::replace(&mut self.buffer, BytesMut::with_capacity(OBJECT)).freeze();
        if bytes.is_empty() {
            return Ok(());
        }
        if self.image.size() < self.size {
            // (Growing waits for all writes, so it is done seldom.)
            let size = self.size.max(self.image.size() * 2).max(GROWTH);
            while !self.writes.is_empty() {
                self.one_written().await?;
            }
            self.image.resize(size, false, |_, _| ()).await?;
        }
        if self.writes.len() >= AT_ONCE {
            self.one_written().await?;
        }
        let (image, offset) = (self.image.clone(), self.size - bytes.len() as u64);
        self.writes.spawn_local(async move {
            // (The image is new: where nothing is written, it has zeros.)
            for (start, end, is_zero) in stream::runs(&bytes, RUN) {
                if !is_zero {
                    image.write(offset + start as u64, bytes.slice(start..end)).await?;
                }
            }
            Ok(())
        });
        Ok(())
    }
    async fn take(&mut self, mut piece: Bytes) -> Result<(), Errno> {
        self.md5.update(&piece);
        self.sha512.update(&piece);
        while !piece.is_empty() {
            let part = piece.split_to(piece.len().min(OBJECT - self.buffer.len()));
            self.size += part.len() as u64;
            self.buffer.extend_from_slice(&part);
            if self.buffer.len() == OBJECT {
                self.write_buffer().await?;
            }
        }
        Ok(())
    }
    async fn end(mut self) -> Result<Content, Errno> {
        self.write_buffer().await?;
        while !self.writes.is_empty() {
            self.one_written().await?;
        }
        self.image.resize(self.size, true, |_, _| ()).await?;
        let hex = |bytes: &[u8]| bytes.iter().map(|b| format!("{b:02x}")).collect();
        let (checksum, sha512) = (hex(&self.md5.finalize()), hex(&self.sha512.finalize()));
        Ok(Content { size: self.size, checksum, sha512 })
    }
}

/// Fills a new image with pieces as they come.
async fn fill(image: &Image<Local>, pieces: &mut Pieces) -> Result<Content, Fail> {
    let mut sink = Sink::new(image.clone());
    loop {
        match pieces.recv().await {
            Some(Some(piece)) => sink.take(piece).await.at("storing the image's file")?,
            Some(None) => break,
            None => return Err(Fail::never("the file broke off")),
        }
        if sink.size > BYTES_MAX {
            return Err(Fail::never(format!("the file has more than {} GiB", BYTES_MAX >> 30)));
        }
    }
    let content = sink.end().await.at("storing the image's file")?;
    volumes::take(image, volumes::IMAGE_SNAP).await?;
    Ok(content)
}

/// Stores an upload. The image stays open until `committed` has said whether the file counts: whoever looks
/// sees by that that the upload goes on. One that does not count is removed.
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
    directory::create(&images, &id, length.unwrap_or(0).min(BYTES_MAX), &how).await.at(&id)?;
    let counts = with(open(&images, &id).await?, async |image: &Image<Local>| {
        let filled = fill(image, &mut pieces).await;
        Ok(committed(filled).await)
    })
    .await?;
    if counts { Ok(()) } else { remove(&images, &id).await }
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
            let length = (OBJECT as u64).min(size - from);
            reads.push_back(tokio::task::spawn_local(async move { image.read(from, length).await }));
            next += length;
        }
        let Some(read) = reads.pop_front() else { return Ok(()) };
        stop.check().at(WHAT)?;
        let bytes = read.await.unwrap_or(Err(Errno::EIO)).at(WHAT)?;
        match timeout(READER_TIME, to.send(wrap(bytes))).await {
            Ok(Ok(())) => {}
            _ => return Err(Fail::never("nobody reads any more")),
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
        if is_there(&images, &id).await.at(&id)? {
            let rbd_id = directory::id_of(&images, &id).await.at(&id)?;
            if !images.watchers(rbd_core::names::header(&rbd_id)).await.at(&id)?.is_empty() {
                return Ok(true);
            }
        }
        if !is_last {
            sleep(LOOK_AGAIN).await;
        }
    }
    Ok(false)
}
