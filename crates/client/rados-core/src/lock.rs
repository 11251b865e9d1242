//! Advisory locks on objects, kept by class `lock`.

use crate::{Op, Pool, Rados};
use bytes::Bytes;
use denc::{Decoder, Encoder, Features};
use std::time::Duration;
use types::lock::{LockInfo, LockerId, kind};
use types::{Errno, Utime};

/// Goes on when we hold it already, with a new end.
const FLAG_MAY_RENEW: u8 = 1;
/// ENOENT unless we hold it already; then a new end.
const FLAG_MUST_RENEW: u8 = 2;

/// A lock that is asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lock {
    /// The lock's name.
    pub name: String,
    /// Our name for this hold.
    pub cookie: String,
    /// All holders name the same.
    pub tag: String,
    /// Any text, for people.
    pub description: String,
    /// It ends by itself then; zero for never.
    pub duration: Duration,
    /// Our hold may be there already.
    pub renew: bool,
    /// Our hold must be there already.
    pub must_renew: bool,
}

fn args(f: impl FnOnce(&mut Encoder)) -> Bytes {
    let mut e = Encoder::new(Features::ALL);
    e.versioned(1, 1, f);
    e.finish()
}

impl Op {
    /// Takes a lock: EBUSY when somebody else has it, EEXIST when we do. `kind` is one of
    /// `types::lock::kind`.
    pub fn lock(self, lock: &Lock, kind: u8) -> Op {
        let input = args(|e| {
            e.put(&lock.name);
            e.u8(kind);
            e.put(&lock.cookie);
            e.put(&lock.tag);
            e.put(&lock.description);
            e.put(&(Utime::ZERO + lock.duration));
            let may = if lock.renew { FLAG_MAY_RENEW } else { 0 };
            e.u8(may | if lock.must_renew { FLAG_MUST_RENEW } else { 0 });
        });
        self.call("lock", "lock", &input)
    }

    /// EBUSY unless we hold the lock.
    pub fn assert_locked(self, lock: &Lock, kind: u8) -> Op {
        let input = args(|e| {
            e.put(&lock.name);
            e.u8(kind);
            e.put(&lock.cookie);
            e.put(&lock.tag);
        });
        self.call("lock", "assert_locked", &input)
    }

    /// Asks who holds a lock: [`info`].
    pub fn lock_info(self, name: &str) -> Op {
        self.call("lock", "get_info", &args(|e| e.put(name)))
    }
}

/// Output of [`Op::lock_info`].
pub fn info(output: &Bytes) -> Result<LockInfo, Errno> {
    denc::from_bytes(output).map_err(|_| Errno::EIO)
}

impl<R: Rados> Pool<R> {
    /// Takes a lock for one holder.
    pub async fn lock_exclusive(&self, object: impl Into<Bytes>, lock: &Lock) -> Result<(), Errno> {
        self.operate(object, Op::write().lock(lock, kind::EXCLUSIVE)).await.map(drop)
    }

    /// Takes a lock for many holders.
    pub async fn lock_shared(&self, object: impl Into<Bytes>, lock: &Lock) -> Result<(), Errno> {
        self.operate(object, Op::write().lock(lock, kind::SHARED)).await.map(drop)
    }

    /// Lets go; ENOENT when we do not hold it.
    pub async fn unlock(&self, object: impl Into<Bytes>, name: &str, cookie: &str) -> Result<(), Errno> {
        let input = args(|e| {
            e.put(name);
            e.put(cookie);
        });
        self.call_write(object, "lock", "unlock", &input).await
    }

    /// Takes it away from a holder.
    pub async fn break_lock(
        &self,
        object: impl Into<Bytes>,
        name: &str,
        holder: &LockerId,
    ) -> Result<(), Errno> {
        let input = args(|e| {
            e.put(name);
            e.put(&holder.entity);
            e.put(&holder.cookie);
        });
        self.call_write(object, "lock", "break_lock", &input).await
    }

    /// Who holds a lock.
    pub async fn lock_info(&self, object: impl Into<Bytes>, name: &str) -> Result<LockInfo, Errno> {
        info(&self.operate(object, Op::read().lock_info(name)).await?.output(0))
    }

    /// Names of the locks of an object.
    pub async fn locks(&self, object: impl Into<Bytes>) -> Result<Vec<String>, Errno> {
        let output = self.call(object, "lock", "list_locks", &[]).await?;
        let read = || Decoder::new(&output).open("cls_lock_list_locks_reply", 1)?.1.get();
        read().map_err(|_: denc::DencError| Errno::EIO)
    }
}
