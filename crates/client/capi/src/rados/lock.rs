//! Advisory locks.

use crate::completion::Completion;
use crate::ffi::{Handle, Out, OutBuffer, Text, answer, give_all};
use crate::rados::IoCtx;
use crate::rados::cluster::client_addr;
use rados::lock::Lock;
use rados::{Errno, Op};
use std::ffi::c_int;
use std::time::Duration;
use types::lock::{LockInfo, LockerId, kind};
use types::{EntityName, EntityType};

/// Flags of a lock (`LIBRADOS_LOCK_FLAG_*`).
const MAY_RENEW: u8 = 1;
const MUST_RENEW: u8 = 2;

/// `struct timeval`.
#[repr(C)]
#[derive(Clone, Copy)]
struct TimeVal {
    seconds: i64,
    microseconds: i64,
}

impl TimeVal {
    /// The Python binding sets only the seconds. Stock keeps 32 bits of nanoseconds, so whatever lies in the
    /// other field adds 4.3 s at most. We ignore microseconds that do not fit there.
    fn duration(self) -> Result<Duration, Errno> {
        let seconds = u64::try_from(self.seconds).map_err(|_| Errno::EINVAL)?;
        let nanoseconds = u32::try_from(self.microseconds).ok().and_then(|micros| micros.checked_mul(1000));
        Ok(Duration::new(seconds, nanoseconds.unwrap_or(0)))
    }
}

/// A lock's name, and our name for the hold.
fn named(name: Text, cookie: Text) -> Result<Lock, Errno> {
    Ok(Lock { name: name.str()?.to_owned(), cookie: cookie.str()?.to_owned(), ..Lock::default() })
}

/// Texts that may be null.
fn optional(text: Text) -> Result<String, Errno> {
    text.given().map_or(Ok(String::new()), |_| text.str().map(str::to_owned))
}

fn take(
    io: Handle<IoCtx>,
    object: Text,
    lock: Result<Lock, Errno>,
    (tag, description): (Text, Text),
    duration: Out<TimeVal>,
    flags: u8,
    kind: u8,
) -> c_int {
    answer(|| {
        let mut lock = lock?;
        (lock.tag, lock.description) = (optional(tag)?, optional(description)?);
        if let Ok(time) = duration.get() {
            lock.duration = time.duration()?;
        }
        (lock.renew, lock.must_renew) = (flags & MAY_RENEW != 0, flags & MUST_RENEW != 0);
        io.get()?.change(&object, Op::write().lock(&lock, kind))
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_lock_exclusive(
    io: Handle<IoCtx>,
    object: Text,
    name: Text,
    cookie: Text,
    description: Text,
    duration: Out<TimeVal>,
    flags: u8,
) -> c_int {
    let texts = (Text::NONE, description);
    take(io, object, named(name, cookie), texts, duration, flags, kind::EXCLUSIVE)
}

#[unsafe(no_mangle)]
extern "C" fn rados_lock_shared(
    io: Handle<IoCtx>,
    object: Text,
    name: Text,
    cookie: Text,
    tag: Text,
    description: Text,
    duration: Out<TimeVal>,
    flags: u8,
) -> c_int {
    take(io, object, named(name, cookie), (tag, description), duration, flags, kind::SHARED)
}

#[unsafe(no_mangle)]
extern "C" fn rados_unlock(io: Handle<IoCtx>, object: Text, name: Text, cookie: Text) -> c_int {
    answer(|| {
        let object = object.name()?;
        let lock = named(name, cookie)?;
        io.get()?.run(|pool| async move { pool.unlock(object, &lock.name, &lock.cookie).await.map(|()| 0) })
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_aio_unlock(
    io: Handle<IoCtx>,
    object: Text,
    name: Text,
    cookie: Text,
    call: Handle<Completion>,
) -> c_int {
    answer(|| {
        let object = object.name()?;
        let lock = named(name, cookie)?;
        io.share()?.spawn(call, |pool| async move {
            pool.unlock(object, &lock.name, &lock.cookie).await.map(|()| 0)
        })
    })
}

#[unsafe(no_mangle)]
extern "C" fn rados_list_lockers(
    io: Handle<IoCtx>,
    object: Text,
    name: Text,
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
        let object = object.name()?;
        let name = name.str()?.to_owned();
        let info = io.get()?.run(|pool| async move { pool.lock_info(object, &name).await })?;
        let buffers =
            [(tag, tag_size), (clients, clients_size), (cookies, cookies_size), (addrs, addrs_size)];
        give_lockers(&info, exclusive, buffers)
    })
}

/// Gives the holders of a lock: the tag, and lists of clients, cookies and addresses. ERANGE, with the sizes
/// that they need, when a buffer is too small.
pub fn give_lockers(
    info: &LockInfo,
    exclusive: Out<c_int>,
    buffers: [(OutBuffer, Out<usize>); 4],
) -> Result<isize, Errno> {
    let mut all_clients = Vec::new();
    let mut all_cookies = Vec::new();
    let mut all_addrs = Vec::new();
    for (id, locker) in &info.lockers {
        all_clients.extend(format!("{}\0", id.entity).bytes());
        all_cookies.extend_from_slice(&id.cookie);
        all_cookies.push(0);
        all_addrs.extend(format!("{}\0", client_addr(&locker.addr)).bytes());
    }

    let tag_text = [&info.tag[..], b"\0"].concat();
    give_all(buffers, [tag_text, all_clients, all_cookies, all_addrs])?;
    exclusive.set((info.kind == kind::EXCLUSIVE).into());
    Ok(info.lockers.len() as isize)
}

/// A client by its name on the wire, such as `client.4123`.
pub fn entity(name: &str) -> Result<EntityName, Errno> {
    let parsed = name
        .split_once('.')
        .and_then(|(kind, num)| Some(EntityName::new(EntityType::parse(kind)?, num.parse().ok()?)));
    parsed.ok_or(Errno::EINVAL)
}

#[unsafe(no_mangle)]
extern "C" fn rados_break_lock(
    io: Handle<IoCtx>,
    object: Text,
    name: Text,
    client: Text,
    cookie: Text,
) -> c_int {
    answer(|| {
        let object = object.name()?;
        let name = name.str()?.to_owned();
        let cookie = cookie.name()?;
        let holder = LockerId { entity: entity(client.str()?)?, cookie };
        io.get()?.run(|pool| async move { pool.break_lock(object, &name, &holder).await.map(|()| 0) })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn microseconds_that_the_caller_left_unset_do_not_prolong_a_lock() {
        let duration = |microseconds| TimeVal { seconds: 3, microseconds }.duration();
        assert_eq!(duration(1_500_000), Ok(Duration::from_millis(4500)));
        for garbage in [0x7ffd_1234_5678, 0x0123_4567, -1, i64::MIN] {
            assert_eq!(duration(garbage), Ok(Duration::from_secs(3)));
        }
    }
}
