//! Locks, as restic takes them: a writer stores its file, and then looks for others. Of two that conflict,
//! at least one sees the other.

use crate::repository::{LOCKS, Repository};
use crate::{now, timestamp};
use anyhow::{bail, ensure};
use backup_core::{Id, Lock};
use runtime::{ProcessId, ProcessState, System};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const REFRESH: Duration = Duration::from_secs(300);
/// A holder stops well before others take its lock for stale. Their clocks may differ by the rest.
const TRUSTED_SECONDS: i64 = Lock::STALE * 2 / 3;
/// The wait for a conflicting lock. It outlasts that of a dead holder.
const WAIT_MAX: Duration = Duration::from_secs(Lock::STALE as u64 + 300);

/// The lock that this process holds: its file, and when that was written.
#[derive(Default)]
pub(crate) struct Held(Cell<Option<(Id, i64)>>);

/// Containers and clones may share a host's name, but not its processes.
fn machine() -> String {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let pids = std::fs::read_link("/proc/self/ns/pid").unwrap_or_default();
    format!("{}.{}", runtime::short_host(), Id::of(format!("{boot}{}", pids.display()).as_bytes()).short())
}

fn is_stale(lock: &Lock) -> bool {
    let has_ended = || ProcessId::of(lock.pid).is_none_or(|process| process.state() != ProcessState::Running);
    now() - lock.time.as_second() > Lock::STALE || lock.hostname == machine() && has_ended()
}

impl Repository {
    /// Writes a new lock, and removes the one before it.
    async fn renew(&self, exclusive: bool) -> anyhow::Result<()> {
        let time = now();
        let lock = Lock { time: timestamp(time), exclusive, hostname: machine(), pid: std::process::id() };
        let id = self.put_file(LOCKS, &lock).await?;
        match self.held.0.replace(Some((id, time))) {
            Some((old, _)) => self.remove_file(LOCKS, old).await,
            None => Ok(()),
        }
    }

    async fn release(&self) -> anyhow::Result<()> {
        match self.held.0.take() {
            Some((id, _)) => self.remove_file(LOCKS, id).await,
            None => Ok(()),
        }
    }

    /// Another's lock that conflicts. Stale ones are removed on the way.
    async fn conflict(&self, exclusive: bool) -> anyhow::Result<Option<Lock>> {
        'listing: loop {
            let own = self.held.0.get().map(|(id, _)| id);
            for id in self.list(LOCKS).await?.into_keys().filter(|id| Some(*id) != own) {
                match self.get_file::<Lock>(LOCKS, id).await? {
                    // Its holder may have replaced it by one that this listing lacks.
                    None => continue 'listing,
                    Some(Ok(lock)) if !is_stale(&lock) && (exclusive || lock.exclusive) => {
                        return Ok(Some(lock));
                    }
                    Some(Ok(lock)) if !is_stale(&lock) => {}
                    Some(_) => self.remove_file(LOCKS, id).await?,
                }
            }

            return Ok(None);
        }
    }

    async fn acquire(&self, exclusive: bool) -> anyhow::Result<()> {
        let began = Instant::now();
        for attempt in 0.. {
            self.renew(exclusive).await?;
            let Some(Lock { hostname, pid, .. }) = self.conflict(exclusive).await? else { break };
            self.release().await?;

            let holder = format!("process {pid} of {}", hostname.escape_debug());
            if began.elapsed() > WAIT_MAX {
                bail!("{} is still locked by {holder}", self.store.url());
            } else if attempt == 0 {
                runtime::say::aside(&format!("waiting for {holder}, which has locked {}", self.store.url()));
            }

            // Two that have seen each other must not meet again.
            let pause = (began.elapsed() / 4).clamp(Duration::from_millis(100), Duration::from_secs(30));
            sleep(pause.mul_f64(0.5 + (System::random_u64() % 1000) as f64 / 1000.0)).await;
        }

        Ok(())
    }

    /// Fails if others may have taken the lock for stale. It comes before each step that relies on it.
    pub(crate) fn check_lock(&self) -> anyhow::Result<()> {
        let is_fresh = self.held.0.get().is_some_and(|(_, time)| (now() - time).abs() < TRUSTED_SECONDS);
        ensure!(is_fresh, "the lock of {} was not renewed in time", self.store.url());
        Ok(())
    }

    /// True if another process has a lock.
    pub(crate) async fn is_busy(&self) -> anyhow::Result<bool> {
        Ok(self.conflict(true).await?.is_some())
    }

    /// Does work that only reads. A store that takes no lock, such as a full one or a read-only copy, is read
    /// without: pruning could then fail the work, and spoil nothing.
    pub async fn reading<T>(&self, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        if self.renew(false).await.is_ok() {
            return self.locked(false, work).await;
        }
        runtime::say::aside(&format!("{} takes no lock, and is read without", self.store.url()));
        self.load_index().await?;
        work.await
    }

    /// Does work under a lock, with the index as it is then. Any number of shared locks go together.
    pub async fn locked<T>(
        &self,
        exclusive: bool,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        let refresh = async {
            loop {
                sleep(REFRESH).await;
                self.check_lock()?;
                if let Err(e) = self.renew(exclusive).await {
                    tracing::warn!("{e:#}");
                }
            }
        };

        let result = async {
            self.acquire(exclusive).await?;
            tokio::select! {
                lost = refresh => lost,
                result = async { self.load_index().await?; work.await } => result,
            }
        };

        let result = result.await;
        let released = self.release().await;
        result.and_then(|value| released.map(|()| value))
    }
}
