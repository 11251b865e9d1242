//! An image's two entries: the object that leads from its name to its id, and its line in the directory.

use crate::header::{Rbd, input};
use crate::ids::{id_of, name_of};
use crate::names;
use crate::notify::{News, tell_all};
use bytes::Bytes;
use denc::Decode;
use rados_core::{Op, Pool, Rados};
use std::collections::BTreeMap;
use types::Errno;

/// Entries that one request lists.
pub(super) const PAGE: u64 = 1024;

pub(crate) fn ignore(errno: Errno, result: Result<(), Errno>) -> Result<(), Errno> {
    if result == Err(errno) { Ok(()) } else { result }
}

pub(super) fn decoded<T: Decode>(bytes: &Bytes) -> Result<T, Errno> {
    denc::from_bytes(bytes).map_err(|_| Errno::EIO)
}

/// All entries of a listing that gives a page behind a key.
pub(crate) async fn listed<R: Rados, T: Decode>(
    pool: &Pool<R>,
    object: &str,
    method: &str,
) -> Result<BTreeMap<String, T>, Errno> {
    let mut all = BTreeMap::new();
    let mut after = String::new();
    loop {
        let args = input(|e| {
            e.put(&after);
            e.u64(PAGE);
        });
        let page: BTreeMap<String, T> = match pool.call(object.to_owned(), "rbd", method, &args).await {
            Ok(page) => decoded(&page)?,
            Err(Errno::ENOENT) => BTreeMap::new(),
            Err(e) => return Err(e),
        };

        let count = page.len() as u64;
        let last = page.last_key_value().map(|(k, _)| k.clone());
        all.extend(page);
        match last {
            Some(last) if count >= PAGE && last > after => after = last,
            _ => return Ok(all),
        }
    }
}

/// Names and ids of the images.
pub async fn list<R: Rados>(pool: &Pool<R>) -> Result<BTreeMap<String, String>, Errno> {
    listed(pool, names::DIRECTORY, "dir_list").await
}

/// The id that the directory has for a name. The image may not open by that name.
pub(super) async fn listed_id<R: Rados>(pool: &Pool<R>, name: &str) -> Result<String, Errno> {
    decoded(&pool.call(names::DIRECTORY, "rbd", "dir_get_id", &input(|e| e.put(name))).await?)
}

pub(super) fn names_op(method: &str, name: &str, id: &str) -> Op {
    Op::write().rbd(method, |e| {
        e.put(name);
        e.put(id);
    })
}

pub(super) fn id_op(id: &str) -> Op {
    Op::write().create(true).rbd("set_id", |e| e.put(id))
}

pub(super) async fn enter<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    let mut ready = Op::write();
    if !pool.nspace.is_empty() {
        // ENOENT when the namespace was removed.
        ready = ready.rbd("dir_state_assert", |e| e.u8(0));
    }

    let ops = [ready.ops, names_op("dir_add_image", name, id).ops].concat();
    pool.operate(names::DIRECTORY, Op { ops, ..Op::write() }).await.map(drop)
}

/// Gives such an image its name. That may be repeated. EEXIST when another has the name.
pub(crate) async fn link<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    if name_of(pool, id).await.as_deref() != Ok(name) {
        enter(pool, name, id).await?;
    }
    make_id_object(pool, name, id).await
}

pub(super) async fn make_id_object<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    match pool.operate(names::id(name), id_op(id)).await.map(drop) {
        Err(Errno::EEXIST) if id_of(pool, name).await? == id => Ok(()),
        other => other,
    }
}

/// Takes an image off the directory. Its name may be another's by now.
pub(super) async fn leave<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    match pool.operate(names::DIRECTORY, names_op("dir_remove_image", name, id)).await {
        Err(Errno::ENOENT) | Ok(_) => Ok(()),
        Err(Errno::ESTALE) if name_of(pool, id).await.as_deref() != Ok(name) => Ok(()),
        Err(e) => Err(e),
    }
}

/// Ends the way from a name to this image. However late the request arrives, it removes only the object that
/// was there when `check` agreed: the name may be another image's by then, or this one's again.
pub(super) async fn remove_id_object<R: Rados>(
    pool: &Pool<R>,
    name: &str,
    id: &str,
    check: impl AsyncFn() -> Result<(), Errno>,
) -> Result<(), Errno> {
    loop {
        let found = match pool.operate(names::id(name), Op::read().rbd("get_id", |_| {})).await {
            Err(Errno::ENOENT) => return Ok(()),
            found => found?,
        };
        if found.decoded::<String>(0)? != id {
            return Ok(());
        }

        check().await?;
        match pool.operate(names::id(name), Op::write().assert_version(found.user_version).remove()).await {
            Err(Errno::ERANGE | Errno::EOVERFLOW) => {}
            removed => return ignore(Errno::ENOENT, removed.map(drop)),
        }
    }
}

/// Removes all of an image but its data; the entry in the directory last.
pub(crate) async fn remove_parts<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    ignore(Errno::ENOENT, pool.remove(names::object_map(id, types::SnapId::HEAD)).await)?;
    ignore(Errno::ENOENT, pool.remove(names::header(id)).await)?;
    if !name.is_empty() {
        remove_id_object(pool, name, id, async || Ok(())).await?;
        leave(pool, name, id).await?;
    }

    Ok(())
}

/// An interrupted rename leaves two names that open the image. Removing the spare one must not remove that.
pub(super) async fn check_not_renamed<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    match name_of(pool, id).await {
        Ok(listed) if listed != name => Err(Errno::EBUSY),
        Ok(_) | Err(Errno::ENOENT | Errno::EPERM) => Ok(()),
        Err(e) => Err(e),
    }
}

/// Gives an image another name. That can be repeated after an interruption. EEXIST when that is taken.
pub async fn rename<R: Rados>(pool: &Pool<R>, from: &str, to: &str) -> Result<(), Errno> {
    let id = id_of(pool, from).await?;
    if to.is_empty() {
        return Err(Errno::EINVAL);
    }
    if from == to {
        return Err(Errno::EEXIST);
    }
    make_id_object(pool, to, &id).await?;

    let rename = Op::write().rbd("dir_rename_image", |e| {
        e.put(from);
        e.put(to);
        e.put(&id);
    });

    if let Err(e) = pool.operate(names::DIRECTORY, rename).await
        && name_of(pool, &id).await.as_deref() != Ok(to)
    {
        remove_id_object(pool, to, &id, async || Ok(())).await?;
        return Err(e);
    }

    remove_id_object(pool, from, &id, async || Ok(())).await?;
    tell_all(pool, names::header(&id), News::HeaderUpdated).await;
    Ok(())
}
