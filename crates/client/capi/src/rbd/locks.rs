//! Locks of an image: the one that clients hand over by themselves, and those that programs take by hand.

use crate::ffi::{Given, Handle, Out, OutBuffer, Text, answer};
use crate::rados::{client_addr, entity, give_lockers};
use crate::rbd::image::Opened;
use crate::rbd::lists::{self, record};
use ::rados::Errno;
use std::ffi::{c_int, c_uint};
use types::rbd::feature;

/// `RBD_LOCK_MODE_EXCLUSIVE`, the only kind that is handed over.
const EXCLUSIVE: c_uint = 0;

/// Does something with the lock of an image that has the feature, and can be written. EINVAL for others.
fn managed<T: Send + 'static, F>(
    image: Handle<Opened>,
    mode: c_uint,
    work: impl FnOnce(::rbd::LocalImage) -> F + Send + 'static,
) -> Result<T, Errno>
where
    F: Future<Output = Result<T, Errno>> + 'static,
{
    if mode != EXCLUSIVE {
        return Err(Errno::EOPNOTSUPP);
    }

    image.get()?.wait(async move |i| {
        if i.is_read_only() || !i.header().has(feature::EXCLUSIVE_LOCK) {
            return Err(Errno::EINVAL);
        }
        work(i).await
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_lock_acquire(image: Handle<Opened>, mode: c_uint) -> c_int {
    answer(|| managed(image, mode, async |i| i.acquire_for_good().await).map(|()| 0))
}

#[unsafe(no_mangle)]
extern "C" fn rbd_lock_release(image: Handle<Opened>) -> c_int {
    answer(|| {
        let release = async |i: ::rbd::LocalImage| {
            if !i.is_owner() {
                return Err(Errno::EINVAL);
            }
            i.release().await;
            Ok(0)
        };
        managed(image, EXCLUSIVE, release)
    })
}

record! {
    /// The address of a lock's owner: `char *`.
    Owner { addr: Given = Given::NONE } owns addr
}

/// ENOENT without an owner.
#[unsafe(no_mangle)]
extern "C" fn rbd_lock_get_owners(
    image: Handle<Opened>,
    mode: Out<c_uint>,
    to: Out<Owner>,
    count: Out<usize>,
) -> c_int {
    answer(|| {
        let list = || {
            let (_, facts) = managed(image, EXCLUSIVE, async |i| i.owner().await)?;
            Ok(vec![client_addr(&facts.addr)])
        };
        lists::give(to, count, list, |addr| Owner { addr: addr.as_str().into() })?;
        mode.set(EXCLUSIVE);
        Ok(0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_lock_get_owners_cleanup(owners: Out<Owner>, count: usize) {
    lists::free(owners, count);
}

/// Takes the lock away from the client with that address, which is blocklisted. EBUSY when it is
/// another one's by now.
#[unsafe(no_mangle)]
extern "C" fn rbd_lock_break(image: Handle<Opened>, mode: c_uint, owner: Text) -> c_int {
    answer(|| {
        let owner = owner.str()?.to_owned();
        let take_away = async move |i: ::rbd::LocalImage| {
            let (id, facts) = i.owner().await?;
            if client_addr(&facts.addr) != owner {
                return Err(Errno::EBUSY);
            }
            i.break_hold(&id, &facts).await
        };
        managed(image, mode, take_away).map(|()| 0)
    })
}

// ---- by hand ----------------------------------------------------------------------------------------------

#[unsafe(no_mangle)]
extern "C" fn rbd_lock_exclusive(image: Handle<Opened>, cookie: Text) -> c_int {
    answer(|| {
        let cookie = cookie.str()?.to_owned();
        image.get()?.wait(async move |i| i.lock_by_hand(&cookie, None).await).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_lock_shared(image: Handle<Opened>, cookie: Text, tag: Text) -> c_int {
    answer(|| {
        let cookie = cookie.str()?.to_owned();
        let tag = tag.str()?.to_owned();
        image.get()?.wait(async move |i| i.lock_by_hand(&cookie, Some(&tag)).await).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_unlock(image: Handle<Opened>, cookie: Text) -> c_int {
    answer(|| {
        let cookie = cookie.str()?.to_owned();
        image.get()?.wait(async move |i| i.unlock_by_hand(&cookie).await).map(|()| 0)
    })
}

/// The client is blocklisted, too.
#[unsafe(no_mangle)]
extern "C" fn rbd_break_lock(image: Handle<Opened>, client: Text, cookie: Text) -> c_int {
    answer(|| {
        let client = entity(client.str()?)?;
        let cookie = cookie.str()?.to_owned();
        image.get()?.wait(async move |i| i.break_lock(client, &cookie).await).map(|()| 0)
    })
}

#[unsafe(no_mangle)]
extern "C" fn rbd_list_lockers(
    image: Handle<Opened>,
    exclusive: Out<c_int>,
    tag: OutBuffer,
    tag_size: Out<usize>,
    clients: OutBuffer,
    clients_size: Out<usize>,
    cookies: OutBuffer,
    cookies_size: Out<usize>,
    addrs: OutBuffer,
    addrs_size: Out<usize>,
) -> isize {
    answer(|| {
        let info = image.get()?.wait(async |i| i.lockers().await)?;
        let buffers =
            [(tag, tag_size), (clients, clients_size), (cookies, cookies_size), (addrs, addrs_size)];
        give_lockers(&info, exclusive, buffers)
    })
}
