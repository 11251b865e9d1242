//! [`Sink`]: writes a file into a new image, and adds up its checksums. Each checksum has a thread.

use super::flight::{self, Room, Writes};
use super::{At, Fail};
use aws_lc_rs::digest::{Context, SHA512};
use bytes::{Bytes, BytesMut};
use cloud_core::image::Content;
use md5::{Digest, Md5};
use rados::Local;
use rbd_core::Image;
use std::sync::{Arc, mpsc};
use tokio::task::{JoinHandle, spawn_blocking};

/// Bytes of one write.
const CHUNK: usize = 1 << 20;
/// An image of unknown length grows by so much at least.
const GROWTH: u64 = 1 << 30;

/// A part of the file. Its room is free when it is written and both checksums have it.
type Chunk = Arc<(Bytes, Room)>;

/// A checksum on its thread.
struct Sum<T> {
    chunks: mpsc::Sender<Chunk>,
    thread: JoinHandle<T>,
}

impl<T: Send + 'static> Sum<T> {
    fn start(mut sum: T, add: fn(&mut T, &[u8])) -> Sum<T> {
        let (chunks, all) = mpsc::channel::<Chunk>();
        let thread = spawn_blocking(move || {
            all.iter().for_each(|chunk| add(&mut sum, &chunk.0));
            sum
        });
        Sum { chunks, thread }
    }
    fn add(&self, chunk: &Chunk) {
        // (A thread that has died says so at the end.)
        let _ = self.chunks.send(chunk.clone());
    }
    async fn end(self) -> Result<T, Fail> {
        drop(self.chunks);
        Ok(self.thread.await?)
    }
}

/// See the module's documentation.
pub struct Sink {
    image: Image<Local>,
    /// Bytes that were taken.
    pub size: u64,
    buffer: BytesMut,
    writes: Writes,
    md5: Sum<Md5>,
    sha512: Sum<Context>,
}

impl Sink {
    pub fn new(image: Image<Local>) -> Sink {
        let md5 = Sum::start(Md5::new(), |sum, bytes| sum.update(bytes));
        let sha512 = Sum::start(Context::new(&SHA512), Context::update);
        Sink { image, size: 0, buffer: BytesMut::new(), writes: Writes::default(), md5, sha512 }
    }
    /// Takes the next bytes. It waits while too many are on their way.
    pub async fn take(&mut self, mut piece: Bytes) -> Result<(), Fail> {
        while !piece.is_empty() {
            let free = CHUNK - self.buffer.len();
            let part = piece.split_to(piece.len().min(free));
            self.size += part.len() as u64;
            self.buffer.reserve(free);
            self.buffer.extend_from_slice(&part);
            if self.buffer.len() == CHUNK {
                self.write_buffer().await?;
            }
        }
        Ok(())
    }
    async fn write_buffer(&mut self) -> Result<(), Fail> {
        if self.image.size() < self.size {
            // (Growing waits for all writes, so it is done seldom.)
            self.resize((self.size * 2).max(GROWTH)).await?;
        }
        let chunk = Arc::new((std::mem::take(&mut self.buffer).freeze(), flight::room(CHUNK as u64).await));
        self.md5.add(&chunk);
        self.sha512.add(&chunk);
        let (image, offset) = (self.image.clone(), self.size - chunk.0.len() as u64);
        self.writes.begin(async move { flight::write(&image, offset, &chunk.0).await })
    }
    async fn resize(&mut self, size: u64) -> Result<(), Fail> {
        self.writes.land().await?;
        self.image.resize(size, true, |_, _| ()).await.at("storing the image's file")
    }
    /// Waits for all writes. `taken` says whether the file is whole. Its content is that of a raw disk.
    pub async fn end(mut self, taken: Result<(), Fail>) -> Result<Content, Fail> {
        let taken = if taken.is_ok() { self.write_buffer().await } else { taken };
        taken.and(self.writes.land().await)?;
        self.resize(self.size).await?;
        let hex = |bytes: &[u8]| bytes.iter().map(|b| format!("{b:02x}")).collect();
        let checksum = hex(&self.md5.end().await?.finalize());
        let sha512 = hex(self.sha512.end().await?.finish().as_ref());
        Ok(Content { size: self.size, virtual_size: self.size, checksum, sha512 })
    }
}
