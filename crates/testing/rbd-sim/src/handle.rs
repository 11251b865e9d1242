//! [`Handle`]: an image that a client has open, with its reads and writes.

use crate::client::Client;
use crate::clock::SECOND;
use crate::model::{BLOCK, BLOCKS_MAX, ImageModel, Model, SnapshotModel, block_of};
use crate::register::Underway;
use crate::world::World;
use bytes::Bytes;
use rados_core::{Pool, Rados};
use rbd_core::sync::Slot;
use rbd_core::{Image, Open, read};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::Errno;

/// A writer waits so long for the end of its fence.
const PATIENCE: u64 = 60 * SECOND;

pub(crate) struct Handle {
    pub client: Client,
    pub image: Image<Client>,
    pub model: Rc<ImageModel>,
    has_cache: bool,
    /// The writes since the last flush, each with whether it was acknowledged.
    unflushed: Vec<(Underway, bool)>,
    /// A write has failed because the client is blocklisted.
    is_fenced: bool,
}

impl Handle {
    pub async fn open(client: &Client, model: &Rc<ImageModel>, has_cache: bool) -> Result<Handle, Errno> {
        let image = Image::open(
            &client.pool(model.site.get()),
            &model.name,
            &Open { cache: has_cache, ..Open::default() },
        )
        .await?;
        let client = client.clone();
        Ok(Handle { client, image, model: model.clone(), has_cache, unflushed: Vec::new(), is_fenced: false })
    }

    pub fn world(&self) -> &Rc<World> {
        self.client.world()
    }

    /// One to three blocks within the size that this client knows.
    fn draw_blocks(&self) -> Range<u64> {
        let size = self.image.size() / BLOCK;
        self.world().draw(|rng| {
            let first = rng.below(size);
            first..size.min(first + rng.pick(&[1, 1, 2, 3]))
        })
    }

    /// A client whose write has met a fence tries again when that has ended, as a guest would.
    pub async fn write(&mut self, all: &Model, zeros_permille: u64) -> Result<(), Errno> {
        let result = self.write_once(all, zeros_permille).await;
        let fence_left = self.world().fence_left(&self.client.addr());
        if result != Err(Errno::ESHUTDOWN) || fence_left > PATIENCE {
            return result;
        }

        self.client.sleep(Duration::from_nanos(fence_left + 2 * SECOND)).await;
        self.write_once(all, zeros_permille).await
    }

    /// A new stamp goes into one block, since a write past another client's new end is cut off silently.
    async fn write_once(&mut self, all: &Model, zeros_permille: u64) -> Result<(), Errno> {
        let block = self.draw_blocks().start;
        let stamp = if self.world().draw(|rng| rng.chance(zeros_permille)) { 0 } else { all.next_number() };
        let underway = self.begin_fill(block..block + 1, stamp);

        let slot = Slot::default();
        let done = slot.clone();
        self.image.write_then(block * BLOCK, block_of(stamp).into(), move |result| done.give(result));
        let result = slot.take().await;

        if result.is_ok() && self.is_fenced && !self.has_cache {
            self.world().fail(format!("{} writes {} after it was fenced", self.client, self.model.name));
        }
        self.end_write(underway, result)
    }

    pub async fn discard(&mut self) -> Result<(), Errno> {
        let blocks = self.draw_blocks();
        let underway = self.begin_fill(blocks.clone(), 0);
        let result = self.image.discard(blocks.start * BLOCK, (blocks.end - blocks.start) * BLOCK, 0).await;
        self.end_write(underway, result)
    }

    fn begin_fill(&self, blocks: Range<u64>, stamp: u64) -> Underway {
        self.world().trace(|| format!("  {} fills {blocks:?} with {stamp}", self.client));
        let underway = Underway::begin(self.world());
        self.model.fill(&underway.change, blocks, stamp);
        underway
    }

    fn end_write(&mut self, underway: Underway, result: Result<(), Errno>) -> Result<(), Errno> {
        self.is_fenced |= result == Err(Errno::ESHUTDOWN);
        if self.has_cache {
            self.unflushed.push((underway, result.is_ok()));
        } else if result.is_ok() {
            underway.succeed();
        }
        result
    }

    pub async fn flush(&mut self) -> Result<(), Errno> {
        let result = self.image.flush().await;
        self.end_flush(result)
    }

    pub async fn close(mut self) -> Result<(), Errno> {
        let result = self.image.close().await;
        self.end_flush(result)
    }

    fn end_flush(&mut self, result: Result<(), Errno>) -> Result<(), Errno> {
        for (underway, was_acknowledged) in self.unflushed.drain(..) {
            if was_acknowledged && result.is_ok() {
                underway.succeed();
            }
        }
        result
    }

    pub async fn read(&self) -> Result<(), Errno> {
        let blocks = self.draw_blocks();
        let start = self.world().now.get();

        let slot = Slot::default();
        let done = slot.clone();
        self.image.read_then(blocks.start * BLOCK, (blocks.end - blocks.start) * BLOCK, move |found| {
            done.give(found.map(|(pieces, length)| read::join(pieces.to_vec(), length)));
        });
        let bytes = slot.take().await?;

        let is_primary =
            self.image.pool().id == self.model.site.get() && self.model.primary_since.get() <= start;
        if is_primary
            && let Err(violation) = self.model.check(&(start..=self.world().now.get()), blocks.start, &bytes)
        {
            self.world().fail(violation);
        }
        Ok(())
    }
}

pub(crate) async fn read_head(pool: &Pool<Client>, name: &str) -> Result<Bytes, Errno> {
    let image = Image::open(pool, name, &Open { read_only: true, ..Open::default() }).await?;
    let read = image.read(0, BLOCKS_MAX * BLOCK).await;
    image.close().await.and(read)
}

/// Reads a whole snapshot as a backup does, and judges it.
pub(crate) async fn read_snapshot(
    pool: &Pool<Client>,
    model: &ImageModel,
    snapshot: &SnapshotModel,
) -> Result<(), Errno> {
    let client = &pool.rados;
    let snap = snapshot.id.is_none().then(|| snapshot.name.clone());
    // Every other client reads without a watch.
    let read_only = client.global_id().is_multiple_of(2);
    let how = Open { snap, snap_id: snapshot.id, read_only, ..Open::default() };

    let image = Image::open(pool, &model.name, &how).await?;
    let read = image.read(0, BLOCKS_MAX * BLOCK).await;

    if let Ok(bytes) = &read
        && let Err(violation) = snapshot.check(model, bytes)
    {
        client.world().fail(violation);
    }
    image.close().await.and(read.map(drop))
}
