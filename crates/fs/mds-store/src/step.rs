//! Driving a store: answers, steps and ticks go in, and are handed to its parts.

use crate::config::Limits;
use crate::io::{LogId, LogWrite, Purpose};
use crate::output::{Failure, Output, Seq, Stats};
use crate::state::{Phase, Store};
use bytes::Bytes;
use fs_types::Ino;
use rados_core::{Answer, AskId};
use std::time::Duration;
use types::{Errno, PoolId, Utime};

/// How often a follower reads the journal, and the active store writes headers, repeats removals of
/// snapshots and retries what the OSDs refused.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
const HEADER_INTERVAL: Duration = Duration::from_secs(5);

/// What an OSD answers a blocklisted client.
const EBLOCKLISTED: Errno = Errno::ESHUTDOWN;

impl Store {
    /// The next request or notice.
    pub fn poll(&mut self) -> Option<Output> {
        self.io.outputs.pop_front()
    }

    /// Takes the answer to an [`Output::Rados`].
    pub fn answer(&mut self, id: AskId, answer: Answer) {
        let Some((purpose, object)) = self.io.answered(id).filter(|_| self.phase != Phase::Failed) else {
            return;
        };
        let result = self.dispatch(purpose, &object, answer.checked());
        self.check(result);
    }

    fn dispatch(
        &mut self,
        purpose: Purpose,
        object: &[u8],
        answer: Result<Answer, Errno>,
    ) -> Result<(), Failure> {
        let refused = |errno| Failure::Io { object: object.escape_ascii().to_string(), errno };
        let result = answer.as_ref().map(|_| ()).map_err(|e| *e);
        let absent = matches!(answer, Err(Errno::ENOENT));
        if result == Err(EBLOCKLISTED) {
            return Err(Failure::Fenced);
        }

        match purpose {
            Purpose::Opening(what) => match answer {
                Ok(answer) => self.opening_read(what, answer)?,
                Err(errno) => self.opening_failed(what, &object.escape_ascii().to_string(), errno)?,
            },
            Purpose::LogRead(log) => {
                let bytes = if absent { Bytes::new() } else { answer.map_err(refused)?.output(0) };
                match log {
                    LogId::Journal => self.journal_read(bytes)?,
                    LogId::PurgeQueue => self.purge_queue_read(bytes)?,
                }
            }
            Purpose::LogWrite(log, write) => {
                if !(absent && matches!(write, LogWrite::Clear(_) | LogWrite::Trim)) {
                    result.map_err(refused)?;
                }
                match log {
                    LogId::Journal => self.journal_written(write),
                    LogId::PurgeQueue => self.purge_queue_written(write),
                }
            }
            Purpose::Replaced(base) if absent || result.is_ok() => self.replaced_removed(base),
            Purpose::Replaced(_) => result.map_err(refused)?,
            Purpose::Load(wait) => self.page_loaded(wait, answer).map_err(refused)?,
            Purpose::Locate(ino) => self.backtrace_loaded(ino, answer),
            Purpose::Commit(commit) => self.committed(commit, result).map_err(refused)?,
            Purpose::Job(id, index) => self.job_answered(id, index, answer),
            Purpose::Scrub(ino) => self.backtrace_scrubbed(ino, answer),
        }

        Ok(())
    }

    fn check(&mut self, result: Result<(), Failure>) {
        if let Err(failure) = result {
            self.phase = Phase::Failed;
            self.output(Output::Failed(failure));
        }
    }

    /// Does the work that is due: it evicts, writes the journal, trims it and purges. Call it at the end of a
    /// batch of events, when the requests that [`Output::Ready`] woke have run.
    pub fn step(&mut self, now: Utime) {
        self.now = now;
        let result = match self.phase {
            Phase::Active | Phase::Creating => self.step_active(),
            Phase::OpeningDirectories => self.step_opening(),
            Phase::Replaying | Phase::Following => {
                // The writer repeats no context that the present segment has.
                self.evict(self.segment());
                Ok(())
            }
            Phase::OpeningPurgeQueue | Phase::Failed => Ok(()),
        };
        self.check(result);
    }

    fn step_active(&mut self) -> Result<(), Failure> {
        self.evict(Seq(u64::MAX));
        self.step_searches();
        self.step_jobs();
        self.step_walks();
        self.step_splits();
        self.step_lost_creates();
        self.step_checkpoint();
        self.step_purge()?;
        self.step_journal();
        Ok(())
    }

    fn evict(&mut self, journaled_before: Seq) {
        self.cache.evict(self.cache_target(), journaled_before);
    }

    fn cache_target(&self) -> u64 {
        self.config.limits.cache_bytes.saturating_sub(self.extra_bytes)
    }

    /// Lets time pass. Call it about ten times a second, and [`Store::step`] after it.
    pub fn tick(&mut self, now: Utime) {
        self.now = now;
        self.cache.age(self.cache_target());
        self.searches.missing.clear();

        let phase = self.phase;
        match phase {
            Phase::Following if self.is_due(FOLLOW_INTERVAL) => self.start_pass(),
            Phase::Active => {
                self.drop_accepted();
                self.propagate_stats();
                self.pass_overdue_backtraces();
                self.flush();
                self.purge.log.flush();

                if self.is_due(HEADER_INTERVAL) {
                    self.journal.log.refresh_header(None);
                    self.purge.log.refresh_header(Some(self.purged_up_to()));
                    self.request_snap_removal();
                    self.retry_refused_jobs();
                    self.retry_refused_backtraces();
                }
            }
            _ => {}
        }
    }

    /// True once in each interval, and when the clock was set back.
    fn is_due(&mut self, interval: Duration) -> bool {
        let due = self.now < self.last_periodic || self.now.since(self.last_periodic) >= interval;
        if due {
            self.last_periodic = self.now;
        }
        due
    }

    /// Changes the bounds.
    pub fn set_limits(&mut self, limits: Limits) {
        self.config.limits = limits.at_least_one();
        self.journal.was_congested |= self.is_congested();
    }

    /// Changes the data pools; the first is the default one.
    pub fn set_data_pools(&mut self, pools: Vec<PoolId>) {
        self.config.data_pools = pools;
    }

    /// Says how many bytes the owner holds for cached inodes. They count toward the cache's limit.
    pub fn set_extra_bytes(&mut self, bytes: u64) {
        self.extra_bytes = bytes;
    }

    /// The store's sizes.
    pub fn stats(&self) -> Stats {
        let strays = (0..Ino::STRAY_DIRS).filter_map(|index| self.cache.directory(Ino::stray_dir(index)));
        let strays = strays.flat_map(|dir| &dir.fragments).map(|f| f.fnode.fragstat.entries().max(0) as u64);
        Stats {
            cache_bytes: self.cache_bytes(),
            inodes: (self.cache.nodes.count() + self.cache.snapped.len()) as u64,
            directories: self.cache.counts.fragments,
            dentries: self.cache.counts.dentries,
            segments: self.journal.segments.len() as u64,
            events: self.journal.segments.iter().map(|segment| segment.events).sum(),
            replayed_events: self.replay.events,
            strays: strays.fold(0, u64::saturating_add),
            purge_backlog: if self.phase == Phase::Active { self.purge_backlog() } else { 0 },
        }
    }

    /// Bytes in the cache, with the owner's. Unlike [`Store::stats`], this costs nothing.
    pub fn cache_bytes(&self) -> u64 {
        self.cache.bytes() + self.extra_bytes
    }
}
