//! A pool's namespaces.

use super::entries::{PAGE, decoded, ignore};
use super::trash::trash;
use crate::header::{Rbd, input};
use crate::names;
use denc::Encoder;
use rados_core::{Op, Pool, Rados};
use types::Errno;

async fn namespace_op<R: Rados>(pool: &Pool<R>, method: &str, name: &str) -> Result<(), Errno> {
    pool.in_namespace("").call_write(names::NAMESPACES, "rbd", method, &input(|e| e.put(name))).await
}

/// The pool's namespaces.
pub async fn namespaces<R: Rados>(pool: &Pool<R>) -> Result<Vec<String>, Errno> {
    let pool = pool.in_namespace("");
    let mut all = Vec::<String>::new();
    loop {
        let args = input(|e: &mut Encoder| {
            e.put(all.last().map_or("", String::as_str));
            e.u64(PAGE);
        });
        let page: Vec<String> = match pool.call(names::NAMESPACES, "rbd", "namespace_list", &args).await {
            Ok(page) => decoded(&page)?,
            Err(Errno::ENOENT) => Vec::new(),
            Err(e) => return Err(e),
        };

        let count = page.len() as u64;
        all.extend(page);
        if count < PAGE {
            return Ok(all);
        }
    }
}

/// True when the pool has this namespace. Unlike [`namespaces`], that takes no rights outside of it.
pub async fn namespace_exists<R: Rados>(pool: &Pool<R>, name: &str) -> Result<bool, Errno> {
    if name.is_empty() {
        return Ok(false);
    }

    let is_ready = Op::read().rbd("dir_state_assert", |e| e.u8(0));
    match pool.in_namespace(name.to_owned()).operate(names::DIRECTORY, is_ready).await {
        Ok(_) => Ok(true),
        Err(Errno::ENOENT) => Ok(false),
        Err(e) => Err(e),
    }
}

/// The name of the pool's namespace, for the records of parents and children. EINVAL unless it is UTF-8.
pub(crate) fn namespace_name<R>(pool: &Pool<R>) -> Result<String, Errno> {
    String::from_utf8(pool.nspace.to_vec()).map_err(|_| Errno::EINVAL)
}

/// Makes a namespace. EEXIST when it is there.
pub async fn namespace_create<R: Rados>(pool: &Pool<R>, name: &str) -> Result<(), Errno> {
    if name.is_empty() {
        return Err(Errno::EINVAL);
    }

    match namespace_op(pool, "namespace_add", name).await {
        // An interrupted creation has listed the namespace, but not opened it for images.
        Err(Errno::EEXIST) if !namespace_exists(pool, name).await? => {}
        added => added?,
    }

    let ready = Op::write().rbd("dir_state_set", |e| e.u8(0));
    pool.in_namespace(name.to_owned()).operate(names::DIRECTORY, ready).await.map(drop)
}

/// Removes a namespace. EBUSY while it has images.
pub async fn namespace_remove<R: Rados>(pool: &Pool<R>, name: &str) -> Result<(), Errno> {
    let inside = pool.in_namespace(name.to_owned());
    if !trash(&inside).await?.is_empty() {
        return Err(Errno::EBUSY);
    }

    // From here on nobody makes an image there; EBUSY when somebody did.
    let close = Op::write().rbd("dir_state_set", |e| e.u8(1));
    ignore(Errno::ENOENT, inside.operate(names::DIRECTORY, close).await.map(drop))?;
    for object in [names::DIRECTORY, names::TRASH, names::CHILDREN, names::INFO, names::MIRRORING] {
        ignore(Errno::ENOENT, inside.remove(object).await)?;
    }

    namespace_op(pool, "namespace_remove", name).await
}
