//! Who may cache the names of a directory: [`Leases`] on single names, and [`Activity`] for `Fs` on all.

use fs_types::{Caps, ClientId, Ino};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use types::Utime;

/// How long a lease lasts. It is also the longest that a silent holder can delay a change of the name.
pub(crate) const LEASE_TIME: Duration = Duration::from_secs(10);
/// No more leases are given within one `LEASE_TIME`.
const LEASES_MAX: usize = 1 << 15;
/// How long a directory counts as being written after a change of its names.
const BUSY_TIME: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct Lease {
    client: ClientId,
    seq: u32,
    is_revoked: bool,
}

#[derive(Clone, Debug)]
struct Expiry {
    at: Utime,
    dir: Ino,
    name: Arc<[u8]>,
    client: ClientId,
    seq: u32,
}

/// The leases on names. A client without `Fs` on a directory needs one to cache a name in it.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    by_dir: BTreeMap<Ino, BTreeMap<Arc<[u8]>, Vec<Lease>>>,
    /// In the order of their ends.
    expiries: VecDeque<Expiry>,
    last_seq: u32,
}

impl Leases {
    /// Gives or extends a lease, and returns its number. None when there are too many.
    pub fn grant(&mut self, dir: Ino, name: &[u8], client: ClientId, now: Utime) -> Option<u32> {
        if self.expiries.len() >= LEASES_MAX {
            return None;
        }

        Some(self.insert(dir, name, client, now))
    }

    /// Notes a lease even if there are too many, and returns its number.
    pub fn insert(&mut self, dir: Ino, name: &[u8], client: ClientId, now: Utime) -> u32 {
        self.last_seq = self.last_seq.wrapping_add(1);
        let name: Arc<[u8]> = name.into();
        let seq = self.last_seq;
        let holders = self.by_dir.entry(dir).or_default().entry(name.clone()).or_default();
        holders.retain(|lease| lease.client != client);
        holders.reserve_exact(1);
        holders.push(Lease { client, seq, is_revoked: false });
        self.expiries.push_back(Expiry { at: now + LEASE_TIME, dir, name, client, seq });
        seq
    }

    /// Marks the leases of all but `author` as revoked, and adds those to `fresh` that were not yet. True if
    /// any is out.
    pub fn revoke(
        &mut self,
        dir: Ino,
        name: &[u8],
        author: ClientId,
        fresh: &mut Vec<(ClientId, u32)>,
    ) -> bool {
        let holders = self.by_dir.get_mut(&dir).and_then(|names| names.get_mut(name));
        let mut any = false;
        for lease in holders.into_iter().flatten().filter(|lease| lease.client != author) {
            any = true;
            if !std::mem::replace(&mut lease.is_revoked, true) {
                fresh.push((lease.client, lease.seq));
            }
        }

        any
    }

    /// Ends the lease with this number. True if somebody waited for that.
    pub fn release(&mut self, dir: Ino, name: &[u8], client: ClientId, seq: u32) -> bool {
        let Some(names) = self.by_dir.get_mut(&dir) else { return false };
        let Some(holders) = names.get_mut(name) else { return false };
        let Some(at) = holders.iter().position(|lease| (lease.client, lease.seq) == (client, seq)) else {
            return false;
        };
        let lease = holders.swap_remove(at);

        if holders.is_empty() && names.remove(name).is_some() && names.is_empty() {
            self.by_dir.remove(&dir);
        }

        lease.is_revoked
    }

    /// Gives all leases their full time again.
    pub fn restart_timeouts(&mut self, now: Utime) {
        self.expiries.iter_mut().for_each(|expiry| expiry.at = now + LEASE_TIME);
    }

    /// Ends the leases whose time is over. Returns the directories in which somebody waited for that.
    pub fn expire(&mut self, now: Utime) -> Vec<Ino> {
        let over = self.expiries.iter().take_while(|expiry| expiry.at <= now).count();
        let over = self.expiries.drain(..over).collect();
        self.end(over)
    }

    fn end(&mut self, leases: Vec<Expiry>) -> Vec<Ino> {
        leases.into_iter().filter(|e| self.release(e.dir, &e.name, e.client, e.seq)).map(|e| e.dir).collect()
    }

    pub fn count_of(&self, client: ClientId) -> usize {
        self.by_dir
            .values()
            .flat_map(BTreeMap::values)
            .flatten()
            .filter(|lease| lease.client == client)
            .count()
    }

    /// Ends a client's leases. Returns the directories in which somebody waited for that.
    pub fn release_all(&mut self, client: ClientId) -> Vec<Ino> {
        self.end(self.expiries.iter().filter(|expiry| expiry.client == client).cloned().collect())
    }
}

#[derive(Debug)]
struct Writes {
    last_author: ClientId,
    busy_until: Utime,
    /// Until then, the directory counts as being written by several clients.
    shared_until: Utime,
}

/// The directories whose names changed a moment ago.
///
/// `Fs` on such a directory would be revoked again by the next change, and cost that change a round trip. So
/// only a sole writer gets it. That one also gets `Fx`, without which clients drop `Fs` at each own change.
#[derive(Debug, Default)]
pub(crate) struct Activity(BTreeMap<Ino, Writes>);

impl Activity {
    /// `author` has changed a name in the directory, or has made it.
    pub fn record(&mut self, dir: Ino, author: ClientId, now: Utime) {
        let fresh = Writes { last_author: author, busy_until: now, shared_until: Utime::ZERO };
        let writes = self.0.entry(dir).or_insert(fresh);
        if writes.last_author != author && writes.busy_until > now {
            writes.shared_until = now + BUSY_TIME;
        }
        (writes.last_author, writes.busy_until) = (author, now + BUSY_TIME);
    }

    /// The file bits that a client may get on the directory.
    pub fn entitlement(&self, dir: Ino, client: ClientId, now: Utime) -> Caps {
        match self.0.get(&dir).filter(|writes| writes.busy_until > now) {
            None => Caps::FILE_SHARED,
            Some(writes) => (Caps::FILE_SHARED | Caps::FILE_EXCL)
                .when(writes.last_author == client && writes.shared_until <= now),
        }
    }

    pub fn expire(&mut self, now: Utime) {
        self.0.retain(|_, writes| writes.busy_until > now);
    }
}
