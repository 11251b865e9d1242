//! Advisory file locks: `flock` and POSIX byte ranges, with their waiters (stock's `flock.cc`).
//!
//! Locks live in memory only; clients bring theirs back at a reconnect. The ranges of one owner never
//! overlap, and neighbours of one kind are merged, as POSIX demands.

use fs_types::{ClientId, Ino};
use std::collections::{BTreeMap, BTreeSet};

/// How many locked ranges one client may hold.
const MAX_RANGES_PER_CLIENT: usize = 100_000;

/// The two kinds of locks, which never conflict with each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Family {
    Flock,
    Posix,
}

/// A file's locks of one family.
pub(crate) type File = (Ino, Family);

/// A lock, held or requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lock {
    pub client: ClientId,
    pub owner: u64,
    pub pid: u64,
    pub start: u64,
    /// The last byte; `u64::MAX` for "to the end of the file".
    pub last: u64,
    pub exclusive: bool,
}

type Owner = (ClientId, u64, u64);

impl Lock {
    /// Clients set the owner's top bit when it alone identifies the holder. Old ones need the pid too.
    fn owner(&self) -> Owner {
        (self.client, self.owner, if self.owner >> 63 == 1 { 0 } else { self.pid })
    }
}

/// What became of a request for a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Granted,
    /// This client holds a lock in the way. A request that may wait is now a waiter.
    HeldBy(ClientId),
    Deadlock,
    Interrupted,
    TooMany,
}

struct Waiter {
    file: File,
    lock: Lock,
    interrupted: bool,
}

/// One owner's ranges by their start.
type Ranges = BTreeMap<u64, Lock>;

#[derive(Default)]
struct ClientLocks {
    files: BTreeSet<File>,
    ranges: usize,
}

/// All locks of a rank.
#[derive(Default)]
pub(crate) struct FileLocks {
    held: BTreeMap<File, BTreeMap<Owner, Ranges>>,
    clients: BTreeMap<ClientId, ClientLocks>,
    /// By client and request id.
    waiters: BTreeMap<(ClientId, u64), Waiter>,
}

fn overlapping(ranges: &Ranges, start: u64, last: u64) -> impl Iterator<Item = &Lock> {
    let before = ranges.range(..start).next_back().filter(|(_, lock)| lock.last >= start);
    before.into_iter().chain(ranges.range(start..=last)).map(|(_, lock)| lock)
}

impl FileLocks {
    /// One lock of each other owner that stands in the way of `lock`.
    pub fn conflicts(&self, file: File, lock: Lock) -> impl Iterator<Item = &Lock> {
        let others = self.held.get(&file).into_iter().flatten().filter(move |(o, _)| **o != lock.owner());
        others.filter_map(move |(_, ranges)| {
            overlapping(ranges, lock.start, lock.last).find(|held| held.exclusive || lock.exclusive)
        })
    }

    /// Tries to take a lock for request `tid`. A waiter calls this again whenever the file's locks change.
    pub fn lock(&mut self, file: File, lock: Lock, tid: u64, wait: bool) -> Outcome {
        if self.waiters.remove(&(lock.client, tid)).is_some_and(|waiter| waiter.interrupted) {
            return Outcome::Interrupted;
        }

        let holder = self.conflicts(file, lock).next().map(|held| held.client);
        match holder {
            Some(_) if wait && file.1 == Family::Posix && self.deadlocks(file, lock) => Outcome::Deadlock,
            Some(holder) => {
                if wait {
                    self.waiters.insert((lock.client, tid), Waiter { file, lock, interrupted: false });
                }
                Outcome::HeldBy(holder)
            }
            None if self.replace(file, lock, true) => Outcome::Granted,
            None => Outcome::TooMany,
        }
    }

    /// Releases the owner's locks within the range. False when that would split a range beyond the limit.
    pub fn unlock(&mut self, file: File, range: Lock) -> bool {
        self.replace(file, range, false)
    }

    /// Frees all that a client holds of an inode.
    pub fn unlock_all(&mut self, client: ClientId, ino: Ino) {
        for file in [(ino, Family::Flock), (ino, Family::Posix)] {
            let held = self.held.get(&file).into_iter().flat_map(BTreeMap::values).flat_map(Ranges::values);
            for lock in held.filter(|lock| lock.client == client).copied().collect::<Vec<_>>() {
                self.unlock(file, lock);
            }
        }
    }

    /// Marks the waiters for this lock; their next try answers [`Outcome::Interrupted`].
    pub fn interrupt(&mut self, file: File, lock: Lock) {
        for (_, waiter) in self.waiters.range_mut((lock.client, 0)..=(lock.client, u64::MAX)) {
            let same_range = (waiter.lock.start, waiter.lock.last) == (lock.start, lock.last);
            waiter.interrupted |= waiter.file == file && waiter.lock.owner() == lock.owner() && same_range;
        }
    }

    /// Forgets a client's locks and waiters, and returns the files where it held any.
    pub fn remove_client(&mut self, client: ClientId) -> BTreeSet<File> {
        self.waiters.retain(|(waiting, _), _| *waiting != client);
        let files = self.clients.remove(&client).unwrap_or_default().files;
        for file in &files {
            if let Some(owners) = self.held.get_mut(file) {
                owners.retain(|owner, _| owner.0 != client);
                if owners.is_empty() {
                    self.held.remove(file);
                }
            }
        }

        files
    }

    /// Does a holder of `lock`'s range wait, through any chain of owners, for `lock`'s owner?
    fn deadlocks(&self, file: File, lock: Lock) -> bool {
        let mut visited = BTreeSet::new();
        let mut holders: Vec<Owner> = self.conflicts(file, lock).map(Lock::owner).collect();
        while let Some(holder) = holders.pop() {
            if holder == lock.owner() {
                return true;
            }
            if !visited.insert(holder) {
                continue;
            }

            for (_, waiter) in self.waiters.range((holder.0, 0)..=(holder.0, u64::MAX)) {
                if waiter.file.1 == Family::Posix && !waiter.interrupted && waiter.lock.owner() == holder {
                    holders.extend(self.conflicts(waiter.file, waiter.lock).map(Lock::owner));
                }
            }
        }

        false
    }

    /// Clears `new`'s range among its owner's locks, and with `hold` puts it there. False beyond the limit.
    fn replace(&mut self, file: File, mut new: Lock, hold: bool) -> bool {
        let owner = new.owner();
        let from = new.start.saturating_sub(1);
        let to = new.last.saturating_add(1);
        let own = self.held.get(&file).and_then(|owners| owners.get(&owner));
        let removed: Vec<Lock> = own.into_iter().flat_map(|r| overlapping(r, from, to)).copied().collect();
        let start = new.start;
        let last = new.last;
        let mut added = Vec::new();
        for old in &removed {
            if hold && old.exclusive == new.exclusive {
                (new.start, new.last) = (new.start.min(old.start), new.last.max(old.last));
                continue;
            }

            if old.start < start {
                added.push(Lock { last: old.last.min(start - 1), ..*old });
            }

            if old.last > last {
                added.push(Lock { start: old.start.max(last + 1), ..*old });
            }
        }
        added.extend(hold.then_some(new));

        let client = self.clients.entry(new.client).or_default();
        let count = client.ranges + added.len() - removed.len();
        if count > MAX_RANGES_PER_CLIENT {
            return false;
        }
        client.ranges = count;
        let owners = self.held.entry(file).or_default();
        let ranges = owners.entry(owner).or_default();
        for old in removed {
            ranges.remove(&old.start);
        }
        ranges.extend(added.into_iter().map(|lock| (lock.start, lock)));
        if ranges.is_empty() {
            owners.remove(&owner);
        }
        if owners.range((new.client, 0, 0)..=(new.client, u64::MAX, u64::MAX)).next().is_some() {
            client.files.insert(file);
        } else {
            client.files.remove(&file);
        }
        if owners.is_empty() {
            self.held.remove(&file);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rng::Rng;

    const FILE: File = (Ino(2), Family::Posix);

    fn lock(client: u64, start: u64, last: u64, exclusive: bool) -> Lock {
        Lock { client: ClientId(client), owner: 1 << 63, pid: 7, start, last, exclusive }
    }

    #[test]
    fn ranges_agree_with_a_model_of_bytes() {
        let mut rng = Rng::stream(1, 0);
        let mut locks = FileLocks::default();
        let mut model = [[None::<bool>; 24]; 3];
        for tid in 0..3000 {
            let client = rng.below(3);
            let start = rng.below(24);
            let new = lock(client, start, start + rng.below(24 - start), rng.below(3) == 0);
            let me = client as usize;
            let bytes = start as usize..=new.last as usize;
            if rng.below(2) == 0 {
                assert!(locks.unlock(FILE, new));
                model[me][bytes].fill(None);
            } else {
                let mut others = (0..3).filter(|c| *c != me).flat_map(|c| &model[c][bytes.clone()]);
                let free = !others.any(|held| held.is_some_and(|exclusive| exclusive || new.exclusive));
                assert_eq!(locks.lock(FILE, new, tid, false) == Outcome::Granted, free);
                if free {
                    model[me][bytes].fill(Some(new.exclusive));
                }
            }

            let runs = model[me].chunk_by(|a, b| a == b).filter(|run| run[0].is_some()).count();
            assert_eq!(locks.clients.get(&new.client).map_or(0, |c| c.ranges), runs);
        }
    }

    #[test]
    fn a_circle_of_waiters_is_a_deadlock() {
        let mut locks = FileLocks::default();
        for client in 0..9 {
            assert_eq!(locks.lock(FILE, lock(client, client, client, true), 1, true), Outcome::Granted);
        }

        for client in 0..8 {
            let next = lock(client, client + 1, client + 1, true);
            assert!(matches!(locks.lock(FILE, next, 2, true), Outcome::HeldBy(_)));
        }
        assert_eq!(locks.lock(FILE, lock(8, 0, 0, true), 2, true), Outcome::Deadlock);

        locks.interrupt(FILE, lock(3, 4, 4, true));
        assert!(matches!(locks.lock(FILE, lock(8, 0, 0, true), 2, true), Outcome::HeldBy(_)));
        assert_eq!(locks.lock(FILE, lock(3, 4, 4, true), 2, true), Outcome::Interrupted);
    }
}
