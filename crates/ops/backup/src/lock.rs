//! Locks, as restic takes them: a writer stores its file, and then looks for others. Of two that conflict,
//! at least one sees the other.
//!
//! A shared lock can be narrowed to one backup's tree. It then conflicts with no other lock, and pruning
//! neither removes nor moves a blob below that tree.

use crate::repository::{LOCKS, Repository, path};
use crate::retry::jittered;
use crate::waiting::{self, Wait};
use crate::{Backup, now, random, timestamp};
use anyhow::{anyhow, ensure};
use backup_core::survey::Extent;
use backup_core::{Id, Lock, encode_file};
use runtime::{ProcessId, ProcessState};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A lock is replaced at this age. So it is still trusted after the longest outage that a request waits for.
const REFRESH_SECONDS: i64 = 180;
/// The pause after a refresh that has failed or was late.
const RETRY_SECONDS: i64 = 10;
/// A holder stops well before others take its lock for stale. Their clocks may differ by the rest.
const TRUSTED_SECONDS: i64 = Lock::STALE * 2 / 3;
/// The wait for a conflicting lock. It outlasts that of a dead holder.
const WAIT_MAX: Duration = Duration::from_secs(Lock::STALE as u64 + 300);

/// A lock's file, and the time in it.
type Written = (Id, i64);

/// The locks of one open repository.
#[derive(Default)]
pub(crate) struct Held {
    current: Cell<Option<Written>>,
    /// When the lock was taken, in nanoseconds since 1970.
    pub since: Cell<u64>,
    /// The tree that the lock is narrowed to.
    tree: Cell<Option<Id>>,
    /// All that may be in the store, also those whose writing or removal has failed.
    files: RefCell<BTreeSet<Id>>,
}

/// A lock that [`Repository::unlock`] has found.
pub struct FoundLock {
    pub id: Id,
    /// `None` if its file is damaged.
    pub lock: Option<Lock>,
    pub is_removed: bool,
}

/// Containers and clones may share a host's name, but not its processes.
fn machine() -> String {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let pids = std::fs::read_link("/proc/self/ns/pid").unwrap_or_default();
    format!("{}.{}", runtime::short_host(), Id::of(format!("{boot}{}", pids.display()).as_bytes()).short())
}

/// For a lock of this machine. A steward outlives its jobs, each of which has a thread.
fn has_holder_ended(lock: &Lock) -> bool {
    let is_gone =
        |thread| matches!(Path::new(&format!("/proc/{}/task/{thread}", lock.pid)).try_exists(), Ok(false));
    let is_running = ProcessId::of(lock.pid).is_some_and(|process| process.state() == ProcessState::Running);
    !is_running || lock.thread.is_some_and(is_gone)
}

fn is_stale(lock: &Lock) -> bool {
    now() - lock.time.as_second() > Lock::STALE || lock.hostname == machine() && has_holder_ended(lock)
}

/// restic knows a machine by its name alone, and so does its own `unlock`.
fn is_of_ended_restic(lock: &Lock) -> bool {
    lock.hostname.as_bytes() == rustix::system::uname().nodename().to_bytes() && has_holder_ended(lock)
}

impl Repository {
    async fn write_lock(&self, exclusive: bool) -> anyhow::Result<Written> {
        let time = now();
        let lock = Lock {
            time: timestamp(time),
            exclusive,
            hostname: machine(),
            pid: std::process::id(),
            thread: Some(rustix::thread::gettid().as_raw_nonzero().get().unsigned_abs()),
            tree: self.held.tree.get(),
        };
        let file = encode_file(&self.key, random(), &lock);
        let id = Id::of(&file);

        // A write that fails, or is dropped, may have stored it all the same.
        self.held.files.borrow_mut().insert(id);
        self.store.put(&path(LOCKS, id), file.into()).await?;
        Ok((id, time))
    }

    /// Makes this the lock that is held, or none, and removes all our others.
    async fn hold(&self, lock: Option<Written>) -> anyhow::Result<()> {
        self.held.current.set(lock);
        let files = self.held.files.borrow().clone();
        for id in files.into_iter().filter(|id| lock.is_none_or(|(kept, _)| kept != *id)) {
            self.remove_file(LOCKS, id).await?;
            self.held.files.borrow_mut().remove(&id);
        }
        Ok(())
    }

    /// The locks of others. Stale ones are removed on the way.
    async fn other_locks(&self) -> anyhow::Result<Vec<Lock>> {
        let mut missing = BTreeSet::new();
        'listing: loop {
            let mut locks = Vec::new();
            let own = self.held.files.borrow().clone();
            for id in self.list(LOCKS).await?.into_keys().filter(|id| !own.contains(id)) {
                match self.get_file::<Lock>(LOCKS, id).await? {
                    // Its holder may have replaced it by one that this listing lacks.
                    None if missing.insert(id) => continue 'listing,
                    // Some servers go on listing a deleted file. This listing has any that has replaced it.
                    None => {}
                    Some(Ok(lock)) if !is_stale(&lock) => locks.push(lock),
                    Some(_) => self.remove_file(LOCKS, id).await?,
                }
            }

            return Ok(locks);
        }
    }

    /// Another's lock that conflicts.
    async fn conflict(&self, exclusive: bool) -> anyhow::Result<Option<Lock>> {
        let conflicts = |lock: &Lock| lock.exclusive || (exclusive && lock.tree.is_none());
        Ok(self.other_locks().await?.into_iter().find(conflicts))
    }

    /// The trees that others have narrowed their locks to. Under the exclusive lock no new one can come.
    pub(crate) async fn locked_trees(&self) -> anyhow::Result<Vec<Id>> {
        Ok(self.other_locks().await?.into_iter().filter_map(|lock| lock.tree).collect())
    }

    async fn acquire(&self, exclusive: bool) -> anyhow::Result<()> {
        const ADVICE: &str = "if it has ended, run `loligo backup unlock`";

        let url = self.store.url();
        let began = Instant::now();
        let mut wait = None;
        loop {
            self.hold(Some(self.write_lock(exclusive).await?)).await?;
            let Some(Lock { hostname, pid, .. }) = self.conflict(exclusive).await? else { return Ok(()) };
            self.hold(None).await?;

            let holder = format!("process {pid} of {}", hostname.escape_debug());
            ensure!(began.elapsed() <= WAIT_MAX, "{url} is still locked by {holder}; {ADVICE}");
            wait.get_or_insert_with(|| {
                Wait::begin(format!("waiting for {holder}, which has locked {url}; {ADVICE}"))
            });

            // Two that have seen each other must not meet again.
            let pause = (began.elapsed() / 4).clamp(Duration::from_millis(100), Duration::from_secs(30));
            sleep(jittered(pause)).await;
        }
    }

    /// Fails if others may have taken the lock for stale. It comes before each step that relies on it.
    pub(crate) fn check_lock(&self) -> anyhow::Result<()> {
        let is_fresh =
            self.held.current.get().is_some_and(|(_, time)| (now() - time).abs() < TRUSTED_SECONDS);
        ensure!(is_fresh, "the lock of {} was not renewed in time", self.store.url());
        Ok(())
    }

    /// As [`Repository::check_lock`], but it also fails if somebody has removed the lock's file. The lock is
    /// then lost for good.
    pub(crate) async fn confirm_lock(&self) -> anyhow::Result<()> {
        while let Some(lock) = self.held.current.get() {
            if self.store.get(&path(LOCKS, lock.0), 0..1).await?.is_some() {
                return self.check_lock();
            }

            // Otherwise a refresh has replaced it meanwhile.
            if self.held.current.get() == Some(lock) {
                self.held.current.set(None);
            }
        }
        Err(anyhow!("the lock of {} was removed while it was in use", self.store.url()))
    }

    /// Replaces the lock. The old one must have lasted until the new one is stored.
    async fn refresh(&self, exclusive: bool) -> anyhow::Result<()> {
        let new = self.write_lock(exclusive).await?;
        self.confirm_lock().await?;
        self.hold(Some(new)).await
    }

    /// Keeps the lock fresh, and ends when it is lost.
    async fn keep_lock(&self, exclusive: bool) -> anyhow::Error {
        loop {
            let age = self.held.current.get().map_or(0, |(_, time)| now() - time);
            let pause = (REFRESH_SECONDS - age).clamp(RETRY_SECONDS, REFRESH_SECONDS);
            sleep(Duration::from_secs(pause.unsigned_abs())).await;

            if let Err(error) = self.refresh(exclusive).await {
                if self.check_lock().is_err() {
                    return error.context("the lock is lost");
                }
                waiting::warn(&format!("{error:#}"));
            }
        }
    }

    /// True if another process has a lock that keeps pruning out.
    pub async fn is_busy(&self) -> anyhow::Result<bool> {
        Ok(self.conflict(true).await?.is_some())
    }

    /// Removes the locks whose holders have ended, and with `all` each shared one.
    ///
    /// A backup that loses its lock only fails. A pruning may have removals under way, which would destroy
    /// the data of the next backup. So its lock stays until it is stale.
    pub async fn unlock(&self, all: bool) -> anyhow::Result<Vec<FoundLock>> {
        let mut found = Vec::new();
        for id in self.list(LOCKS).await?.into_keys() {
            let Some(file) = self.get_file::<Lock>(LOCKS, id).await? else { continue };
            let lock = file.ok();
            let may_go = |lock: &Lock| (all && !lock.exclusive) || is_stale(lock) || is_of_ended_restic(lock);
            let is_removed = lock.as_ref().is_none_or(may_go);
            if is_removed {
                self.remove_file(LOCKS, id).await?;
            }
            found.push(FoundLock { id, lock, is_removed });
        }
        Ok(found)
    }

    /// Does work that only reads. A store that takes no lock, such as a full one or a read-only copy, is read
    /// without: pruning could then fail the work, and spoil nothing.
    pub async fn reading<T>(&self, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        self.reading_below(None, Box::pin(work)).await
    }

    /// As [`Repository::reading`], for work that reads no other backup than this one. Pruning goes on beside
    /// it, so restores that overlap cannot put that off for ever.
    pub async fn reading_only<T>(
        &self,
        backup: &Backup,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        self.reading_below(Some(backup.snapshot.tree), Box::pin(work)).await
    }

    async fn reading_below<T>(
        &self,
        tree: Option<Id>,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        if self.write_lock(false).await.is_ok() {
            return self.locked_below(false, tree, Extent::Sample, work).await;
        }
        waiting::warn(&format!("{} takes no lock, and is read without", self.store.url()));
        self.load_index(Extent::Sample).await?;
        work.await
    }

    /// Does work under a lock, with the index as it is then. Any number of shared locks go together.
    pub async fn locked<T>(
        &self,
        exclusive: bool,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let extent = if exclusive { Extent::Whole } else { Extent::AsDue };
        // Each layer would hold one more copy of the work, which is a large future.
        let result = self.locked_below(exclusive, None, extent, Box::pin(work)).await;
        if result.is_ok() {
            self.save_known();
        }
        result
    }

    async fn locked_below<T>(
        &self,
        exclusive: bool,
        tree: Option<Id>,
        extent: Extent,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let result = async {
            self.acquire(exclusive).await?;
            let time = runtime::System::now();
            self.held.since.set(u64::from(time.sec) * 1_000_000_000 + u64::from(time.nsec));

            tokio::select! {
                lost = self.keep_lock(exclusive) => return Err(lost),
                loaded = Box::pin(self.load_index(extent)) => loaded?,
            }

            // Pruning replaces the index, so it stays out until that is read.
            if tree.is_some() {
                self.held.tree.set(tree);
                self.refresh(exclusive).await?;
            }

            tokio::select! {
                lost = self.keep_lock(exclusive) => Err(lost),
                result = work => result,
            }
        };
        let result = result.await;
        self.held.tree.set(None);

        // A lock that stays becomes stale. It neither undoes the work, nor explains the work's failure.
        let was_held = self.held.current.get().is_some();
        if let Err(error) = self.hold(None).await
            && was_held
        {
            waiting::warn(&format!("a lock stays behind: {error:#}"));
        }
        result
    }
}
