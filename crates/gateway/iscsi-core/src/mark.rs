//! The mark by which an image shows that it is exported, also to those who may not read the pool of exports.
//!
//! It is an xattr of the image's header, so no clone or copy inherits it. It is set after the export is
//! added, and cleared before that is removed. The cloud's exports have none, since its records show them.

use crate::exports::DEFAULT_POOL;
use crate::records::{Export, ImageRef};
use crate::store::{Store, key};
use messages::OsdFlags;
use rados_core::{Op, Pool, Rados};
use rbd_core::names;
use types::Errno;

const XATTR: &[u8] = b"loligo.iscsi_export";

async fn change<R: Rados>(rados: &R, image: &ImageRef, op: Op) -> Result<(), Errno> {
    let pool = Pool::new(rados.clone(), image.pool).in_namespace(image.namespace.clone());
    pool.operate(names::header(&image.id), op.with_flags(OsdFlags::FULL_TRY)).await.map(drop)
}

/// Marks an export's image.
pub async fn set<R: Rados>(rados: &R, export: &Export) -> Result<(), Errno> {
    let op = Op::write().assert_exists().set_xattr(XATTR, export.iqn.as_str().as_bytes());
    change(rados, &export.image, op).await
}

/// Removes the mark, if the image exists and has one.
pub async fn clear<R: Rados>(rados: &R, export: &Export) -> Result<(), Errno> {
    match change(rados, &export.image, Op::write().assert_exists().remove_xattr(XATTR)).await {
        Err(Errno::ENOENT | Errno::ENODATA) => Ok(()),
        cleared => cleared,
    }
}

/// True if the image with this RBD id has an export, as far as this client can tell.
pub async fn is_exported<R: Rados>(pool: &Pool<R>, id: &str) -> Result<bool, Errno> {
    match pool.get_xattr(names::header(id), XATTR).await {
        Err(Errno::ENODATA) => {}
        mark => return mark.map(|_| true),
    }

    // Releases up to 0.5 set no mark.
    let Some(exports) = pool.rados.map().pool_by_name(DEFAULT_POOL) else { return Ok(false) };
    let store = Store { pool: Pool::new(pool.rados.clone(), exports) };
    let namespace = String::from_utf8_lossy(&pool.nspace).into_owned();
    let image = ImageRef { pool: pool.id, namespace, id: id.to_owned(), name: String::new() };
    match store.value(key::image(&image)).await {
        Err(Errno::EPERM | Errno::EACCES) => Ok(false),
        iqn => Ok(iqn?.is_some()),
    }
}
