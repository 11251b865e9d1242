//! Block images in Ceph clusters, stock's or ours.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = rados::Cluster::connect(rados::Conf::usual()?).await?;
//! let pool = cluster.pool("rbd").await?;
//! rbd::create(&pool, "disk", 1 << 30, &rbd::Create::default()).await?;
//! let disk = rbd::Image::open(&pool, "disk", &rbd::Open::default()).await?;
//! disk.write(4096, "hello".into()).await?;
//! disk.close().await?;
//! # Ok(()) }
//! ```
//!
//! Ring 3. `rbd-core` knows what an image is. Here it runs on the client's thread ([`rados::Cluster`]), and
//! [`Image`] is a handle for all threads.

#![warn(missing_docs)]

pub mod encryption;
pub mod mirror;

use bytes::Bytes;
use rados::{Cluster, Errno, Local, Pool, Resident};
use std::future::Future;

pub use rbd_core::{
    Create, Header, MapSeal, MapTrust, Mirror, Open, Piece, Quiesce, Snap, blocklist_name, diff, directory,
    family, group, header, holders, metadata, migration, names, notify, overrides, read, removal, shut_out,
    stats, stream, sync,
};

/// An image on the client's thread.
pub type LocalImage = rbd_core::Image<Local>;

/// Compiles the large operations of [`LocalImage`] here, for all crates that depend on this one.
static _INSTANCES: fn() -> Vec<*const ()> = rbd_core::instantiate::<Local>;

/// An open image. Cloning clones the handle.
#[derive(Clone)]
pub struct Image(Resident<LocalImage>);

/// The same pool, seen from the client's thread.
pub fn on_thread(pool: &Pool<Cluster>) -> impl FnOnce(Local) -> Pool<Local> + Send + use<> {
    let Pool { rados: _, id, nspace, key, snap, snapc, flags, timeout } = pool.clone();
    move |rados| Pool { rados, id, nspace, key, snap, snapc, flags, timeout }
}

/// Makes an image, and gives its id.
pub async fn create(pool: &Pool<Cluster>, name: &str, size: u64, how: &Create) -> Result<String, Errno> {
    directory::create(pool, name, size, how).await
}

/// Removes an image, or moves it to the trash where the options say so. EBUSY while somebody has it open,
/// ENOTEMPTY while it has snapshots.
pub async fn remove(pool: &Pool<Cluster>, name: &str) -> Result<(), Errno> {
    let there = on_thread(pool);
    let name = name.to_owned();
    let work = pool.rados.run(move |l| async move { removal::remove(&there(l), &name, |_, _| ()).await });
    work.await.unwrap_or(Err(Errno::ESHUTDOWN))
}

impl Image {
    /// Opens an image by its name.
    pub async fn open(pool: &Pool<Cluster>, name: &str, how: &Open) -> Result<Image, Errno> {
        let there = on_thread(pool);
        let name = name.to_owned();
        let how = how.clone();
        let open = async move |local| LocalImage::open(&there(local), &name, &how).await;
        Resident::make(&pool.rados, open).await.unwrap_or(Err(Errno::ESHUTDOWN)).map(Image)
    }

    /// Opens an image by its id.
    pub async fn open_id(pool: &Pool<Cluster>, id: &str, how: &Open) -> Result<Image, Errno> {
        let there = on_thread(pool);
        let id = id.to_owned();
        let how = how.clone();
        let open = async move |local| LocalImage::open_id(&there(local), &id, &how).await;
        Resident::make(&pool.rados, open).await.unwrap_or(Err(Errno::ESHUTDOWN)).map(Image)
    }

    /// The image on its thread, for all that has no method here.
    pub fn resident(&self) -> &Resident<LocalImage> {
        &self.0
    }

    /// Does something with the image, on its thread.
    pub async fn with<T, F>(&self, work: impl FnOnce(LocalImage) -> F + Send + 'static) -> Result<T, Errno>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Errno>> + 'static,
    {
        self.0.run(work).await.unwrap_or(Err(Errno::ESHUTDOWN))
    }

    /// Present size in bytes.
    pub async fn size(&self) -> Result<u64, Errno> {
        self.with(async |i| i.refresh().await.map(|()| i.size())).await
    }

    /// Reads a range, cut off where the image ends.
    pub async fn read(&self, offset: u64, length: u64) -> Result<Bytes, Errno> {
        self.with(async move |i| i.read(offset, length).await).await
    }

    /// Writes bytes. They are durable when this ends, unless the image was opened with a cache.
    pub async fn write(&self, offset: u64, bytes: Bytes) -> Result<(), Errno> {
        self.with(async move |i| i.write(offset, bytes).await).await
    }

    /// Writes zeros.
    pub async fn write_zeroes(&self, offset: u64, length: u64) -> Result<(), Errno> {
        self.with(async move |i| i.write_zeroes(offset, length).await).await
    }

    /// Waits for all writes that were asked before.
    pub async fn flush(&self) -> Result<(), Errno> {
        self.with(async |i| i.flush().await).await
    }

    /// Changes the size.
    pub async fn resize(&self, size: u64) -> Result<(), Errno> {
        self.with(async move |i| {
            i.refresh().await?;
            if size < i.header().size {
                holders::check(i.pool(), i.id(), holders::Command::Shrink).await?;
            }
            i.resize(size, true, |_, _| ()).await
        })
        .await
    }

    /// Takes a snapshot.
    pub async fn snapshot(&self, name: &str) -> Result<(), Errno> {
        let name = name.to_owned();
        self.with(async move |i| i.snap_create(&name).await).await
    }

    /// Lets the lock go, and ends the watch.
    pub async fn close(&self) -> Result<(), Errno> {
        self.with(async |i| i.close().await).await
    }
}
