//! Names and ids of images, as the pool's directory has them.

use crate::header::input;
use crate::names;
use rados_core::{Pool, Rados};
use types::Errno;

/// An image's id; ENOENT without it.
pub async fn id_of<R: Rados>(pool: &Pool<R>, name: &str) -> Result<String, Errno> {
    if name.is_empty() {
        return Err(Errno::ENOENT);
    }
    let id = pool.call(names::id(name), "rbd", "get_id", &[]).await?;
    denc::from_bytes(&id).map_err(|_| Errno::EIO)
}

/// An image's name; ENOENT without it.
pub async fn name_of<R: Rados>(pool: &Pool<R>, id: &str) -> Result<String, Errno> {
    let name = pool.call(names::DIRECTORY, "rbd", "dir_get_name", &input(|e| e.put(id))).await?;
    denc::from_bytes(&name).map_err(|_| Errno::EIO)
}
