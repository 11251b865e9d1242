//! The mark by which an image shows that it is exported, also to those who may not read the pool of exports.
//!
//! It is an xattr of the image's header, so no clone or copy inherits it. It is set before the export is
//! added, and cleared before that is removed. The cloud's exports have none, since its records show them.
//! A [hold](holders::hold) comes and goes with it.

use crate::records::{Export, ImageRef};
use messages::OsdFlags;
use rados_core::{Op, Pool, Rados};
pub use rbd_core::holders::is_exported;
use rbd_core::holders::{self, EXPORT_MARK};
use rbd_core::names;
use types::Errno;

fn pool_of<R: Rados>(rados: &R, image: &ImageRef) -> Pool<R> {
    Pool::new(rados.clone(), image.pool).in_namespace(image.namespace.clone())
}

async fn change<R: Rados>(pool: &Pool<R>, id: &str, op: Op) -> Result<(), Errno> {
    pool.operate(names::header(id), op.with_flags(OsdFlags::FULL_TRY)).await.map(drop)
}

/// Marks an export's image.
pub async fn set<R: Rados>(rados: &R, export: &Export) -> Result<(), Errno> {
    let pool = pool_of(rados, &export.image);
    let op = Op::write().assert_exists().set_xattr(EXPORT_MARK, export.iqn.as_str().as_bytes());
    change(&pool, &export.image.id, op).await?;
    holders::hold(&pool, &export.image.id).await
}

/// Removes the mark, if the image exists and has one.
pub async fn clear<R: Rados>(rados: &R, export: &Export) -> Result<(), Errno> {
    let pool = pool_of(rados, &export.image);
    holders::release(&pool, &export.image.id).await?;

    match change(&pool, &export.image.id, Op::write().assert_exists().remove_xattr(EXPORT_MARK)).await {
        Err(Errno::ENOENT | Errno::ENODATA) => Ok(()),
        cleared => cleared,
    }
}
