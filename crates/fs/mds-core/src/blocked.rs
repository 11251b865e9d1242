//! Why work stops, and who goes on when: [`Stop`], [`Blocked`] and [`Waiters`].

use fs_types::{ClientId, Ino};
use mds_store::{Miss, Wait};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use types::{Epoch, Errno};

/// What a request waits for. When that ends, its handler runs again from the start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Blocked {
    /// A load from the metadata pool.
    Store(Wait),
    /// Space in the journal.
    Journal,
    /// Clients must give back caps of this inode or leases of its names; or its objects are being cut or
    /// probed.
    Caps(Ino),
    /// A file lock that this client holds.
    FileLock(Ino, ClientId),
    /// The end of the time in which the clients of a failed NFS gateway reclaim their locks.
    LockGrace,
    /// This writer's acknowledgment of a snapshot.
    SnapAck(ClientId),
    /// The cache is above its limit with this client's caps. It lasts until the next tick.
    Recall,
    /// The client's session is full of replies, behind an older request. It lasts until the next tick.
    OldestRequest,
    /// The OSD map of this epoch.
    OsdMap(Epoch),
    /// The MDS map of this epoch.
    MdsMap(Epoch),
    /// After a failover, some inodes with caps are not in the cache yet.
    Rejoin,
    /// The end of a quiesce set.
    Quiesce,
}

/// How a handler ends without a reply of its own. It has changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The client gets this error, without a trace.
    Errno(Errno),
    /// The handler runs again later.
    Blocked(Blocked),
}

impl From<Errno> for Stop {
    fn from(errno: Errno) -> Stop {
        Stop::Errno(errno)
    }
}

impl From<Blocked> for Stop {
    fn from(blocked: Blocked) -> Stop {
        Stop::Blocked(blocked)
    }
}

impl From<Miss> for Stop {
    fn from(miss: Miss) -> Stop {
        match miss {
            Miss::Wait(wait) => Stop::Blocked(Blocked::Store(wait)),
            Miss::Damaged => Stop::Errno(Errno::EIO),
        }
    }
}

/// Work that can wait. Those that are ready run in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Waiter {
    /// The load of an inode with reconnected caps.
    Rejoin(Ino),
    /// The messages that wait on this connection.
    Inbox(u64),
    /// A request, numbered by its arrival.
    Request(u64),
}

#[derive(Debug, Default)]
pub(crate) struct Waiters {
    waiting: BTreeMap<Blocked, BTreeSet<Waiter>>,
    ready: BTreeSet<Waiter>,
}

impl Waiters {
    pub fn add(&mut self, blocked: Blocked, waiter: Waiter) {
        self.waiting.entry(blocked).or_default().insert(waiter);
    }

    pub fn cancel(&mut self, blocked: Blocked, waiter: Waiter) {
        if self.waiting.get_mut(&blocked).is_some_and(|waiters| waiters.remove(&waiter) && waiters.is_empty())
        {
            self.waiting.remove(&blocked);
        }
    }

    pub fn wake(&mut self, blocked: Blocked) {
        self.ready.extend(self.waiting.remove(&blocked).into_iter().flatten());
    }

    pub fn wake_all(&mut self, range: RangeInclusive<Blocked>) {
        let ended: Vec<Blocked> = self.waiting.range(range).map(|(blocked, _)| *blocked).collect();
        ended.into_iter().for_each(|blocked| self.wake(blocked));
    }

    pub fn next_ready(&mut self) -> Option<Waiter> {
        self.ready.pop_first()
    }

    /// All that somebody waits for.
    pub fn causes(&self) -> impl Iterator<Item = Blocked> {
        self.waiting.keys().copied()
    }
}
