//! [`ImageBuilder`]: a new image that is written once, and then finished with a protected snapshot.
//!
//! An open image takes two locks, changes its object map before each new object, and tells others of each
//! step. For a small file those are some twenty durable writes in a row. The builder needs five, because
//! nobody else may change the image before it is finished. The caller has to see to that.
//!
//! Invariant: size and object map cover all objects that were written. So an image whose build breaks off
//! anywhere is removed like any other image.

use crate::directory::{self, Create};
use crate::header::Rbd;
use crate::layout::Layout;
use crate::names;
use crate::state::Image;
use crate::sync::{Boxed, Gate, Slot, all};
use bytes::Bytes;
use rados_core::{Host, Op, Pool};
use std::cell::{Cell, RefCell};
use types::rbd::bitvector::BitVector;
use types::rbd::object_state::{CLEAN, EXISTS, NONE};
use types::rbd::{SnapNamespace, protection};
use types::{Errno, PoolId, SnapId};

/// Objects that a new image begins with at most. Its removal visits them all, also if no byte ever came.
const OBJECTS_FIRST: u64 = 16;

/// Writes a new image once, and finishes it with a protected snapshot.
pub struct ImageBuilder<R: Host> {
    pool: Pool<R>,
    /// The pool of its data and of its snapshots' ids.
    data: Pool<R>,
    id: String,
    layout: Layout,
    /// The size in the header.
    size: Cell<u64>,
    growing: Gate,
    /// The end of the last bytes that were written.
    end: Cell<u64>,
    /// The true object map. The stored one shows all objects until the image is finished.
    written: RefCell<BitVector>,
    snap: Slot<Result<SnapId, Errno>>,
}

impl<R: Host> ImageBuilder<R> {
    /// Makes an image with the default features, and objects of 2^`order` bytes. The size that is `expected`
    /// may be wrong. EEXIST when there is an image of this name.
    pub async fn new(pool: &Pool<R>, name: &str, order: u8, expected: u64) -> Result<ImageBuilder<R>, Errno> {
        ImageBuilder::with_data_pool(pool, None, name, order, expected).await
    }

    /// The same, with the data in another pool if one is given.
    pub async fn with_data_pool(
        pool: &Pool<R>,
        data_pool: Option<PoolId>,
        name: &str,
        order: u8,
        expected: u64,
    ) -> Result<ImageBuilder<R>, Errno> {
        let data = Pool { id: data_pool.unwrap_or(pool.id), ..pool.clone() };
        let layout = Layout::new(order, 0, 0)?;
        let size = expected.min(OBJECTS_FIRST * layout.object_size());

        // The monitors work on the snapshot's id meanwhile. An id that is never used takes no space.
        let snap = Slot::default();
        let to = snap.clone();
        let data_pool_handle = data.clone();
        pool.rados.spawn(async move { to.give(data_pool_handle.create_snap_id().await) });

        let how = Create { order, data_pool, ..Create::default() };
        let id = directory::create_as(pool, name, size, &how, EXISTS).await?;
        let (growing, end, written) = Default::default();
        Ok(ImageBuilder {
            pool: pool.clone(),
            data,
            id,
            layout,
            size: Cell::new(size),
            growing,
            end,
            written,
            snap,
        })
    }

    /// The id that names the image's objects.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Writes bytes, which are durable then. The image grows for them. Writes may run side by side.
    pub async fn write(&self, offset: u64, bytes: Bytes) -> Result<(), Errno> {
        let end = offset.checked_add(bytes.len() as u64).ok_or(Errno::EFBIG)?;
        if end > self.size.get() {
            let _one = self.growing.enter_alone().await;
            if end > self.size.get() {
                self.resize(end.saturating_mul(2)).await?;
            }
        }

        self.end.set(self.end.get().max(end));
        let prefix = directory::data_prefix(self.pool.id, &self.id, Some(self.data.id));
        let object_size = self.layout.object_size();
        for x in self.layout.pieces(offset, bytes.len() as u64) {
            self.note(x.object);
            let part = bytes.slice(x.at as usize..(x.at + x.length) as usize);
            let op = Op::write().alloc_hint(object_size, object_size, 0).write_at(x.offset, part);
            self.data.operate(names::data(&prefix, x.object), op).await?;
        }

        Ok(())
    }

    fn note(&self, object: u64) {
        let mut written = self.written.borrow_mut();
        if written.count <= object {
            written.resize(object + 1, NONE);
        }
        written.set(object, EXISTS);
    }

    async fn resize(&self, size: u64) -> Result<(), Errno> {
        if size > self.size.get() {
            directory::size_map(&self.pool, &self.id, self.layout.objects(size), EXISTS).await?;
        }
        self.change_header(Op::write().rbd("set_size", |e| e.u64(size))).await?;
        self.size.set(size);
        Ok(())
    }

    async fn change_header(&self, op: Op) -> Result<(), Errno> {
        self.pool.operate(names::header(&self.id), op).await.map(drop)
    }

    async fn save_map(&self, snap: SnapId, map: &BitVector) -> Result<(), Errno> {
        self.pool
            .call_write(names::object_map(&self.id, snap), "rbd", "object_map_save", &map.encode(true))
            .await
    }

    /// Gives the image its last `size`, and a protected snapshot of this `name`. The image is whole only when
    /// this has succeeded. EINVAL when bytes were written behind that size.
    pub async fn finish(self, size: u64, name: &str) -> Result<(), Errno> {
        if size < self.end.get() {
            return Err(Errno::EINVAL);
        }

        if size != self.size.get() {
            self.resize(size).await?;
        }
        let snap = self.snap.clone().take().await?;

        // The snapshot comes before its map: nothing else leads to that object.
        let add = Op::write().rbd("snapshot_add", |e| {
            e.put(name);
            e.put(&snap);
            e.put(&SnapNamespace::default());
        });
        self.change_header(add).await?;

        let mut of_snap = self.written.take();
        of_snap.resize(self.layout.objects(size), NONE);
        let mut of_head = of_snap.clone();
        (0..of_snap.count).filter(|i| of_snap.get(*i) == EXISTS).for_each(|i| of_head.set(i, CLEAN));

        let last: Vec<Boxed<'_, _>> = vec![
            Box::pin(self.save_map(snap, &of_snap)),
            Box::pin(self.save_map(SnapId::HEAD, &of_head)),
            Box::pin(self.change_header(Image::<R>::protect_op(snap, protection::PROTECTED))),
        ];
        all(last).await.into_iter().collect()
    }
}
