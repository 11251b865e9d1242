//! [`Support`]: the memory of the manager's work with images.

use super::job::{Done, Job, JobId, Mirrored, PoolContents, PoolNamespace, WorkerRequest};
use super::loads::Loads;
use super::schedule::Schedule;
use super::spec::{Level, is_for_images};
use super::task_request::TaskRequest;
use super::tasks::Tasks;
use super::timetable::Timetable;
use crate::deferred::DeferredCommand;
use crate::{Cluster, ManagerEffects};
use messages::loads::{LoadQueries, LoadReports};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{Errno, PoolId, Utime};

/// So long commands wait for what is kept in the pools. A pool that cannot be read holds up nobody for
/// longer.
const READ_MAX: Duration = Duration::from_secs(10);
/// Time between two tries to read a pool, and after a lost connection.
pub(super) const READ_AGAIN: Duration = Duration::from_secs(5);
/// Namespaces come and go: where schedules need them they are read again.
pub(super) const REFRESH: Duration = Duration::from_secs(60);
/// Commands that wait; more are turned away.
const HELD_MAX: usize = 1000;

/// A pool, as far as it is known.
pub(super) enum PoolState {
    /// It is being read, since then.
    Reading(Utime),
    /// It could not be read then.
    Failed(Utime),
    /// Its namespaces, read then.
    Read(BTreeSet<String>, Utime),
}

/// The purpose of a job: what its end means.
pub(super) enum Purpose {
    /// The tasks and schedules of a pool are requested.
    Pool(PoolId),
    /// The namespaces of a pool are requested again.
    Namespaces(PoolId),
    /// The same for this command.
    Command(PoolId, DeferredCommand),
    /// An image was looked at, to add a task.
    Add(TaskRequest),
    /// A new task is kept.
    New(String),
    /// The work of a task.
    Work(String),
    /// A task that is over is kept no more.
    Over(String),
    /// The same for one that was canceled by this command.
    Cancel(u64, String),
    /// A schedule is kept. The command waits for it.
    Schedule(u64, PoolId, &'static str),
    /// The purge of a namespace's trash, or an image's mirror snapshot.
    Turn(Level),
    /// The names of a namespace's images are requested.
    Names(PoolNamespace),
}

#[derive(Default)]
pub struct Support {
    next_job: u64,
    pub(super) jobs: BTreeMap<JobId, Purpose>,
    pub(super) pools: BTreeMap<PoolId, PoolState>,
    /// Commands that wait for pools to be read.
    pub(super) held: Vec<DeferredCommand>,
    pub(super) tasks: Tasks,
    pub(super) purges: Timetable,
    pub(super) mirror_snapshots: Timetable,
    pub(super) mirrored: BTreeMap<Level, Mirrored>,
    /// Those whose turn is under way.
    pub(super) busy: BTreeSet<Level>,
    pub(super) loads: Loads,
}

impl Support {
    /// The role begins anew: nothing is known, and the ends of earlier jobs mean nothing.
    pub(crate) fn restart(&mut self) {
        *self = Support { next_job: self.next_job, ..Support::default() };
    }

    /// The questions about loads that every OSD gets.
    pub(crate) fn load_queries(&self) -> LoadQueries {
        self.loads.queries()
    }

    /// An OSD's answers to them.
    pub(crate) fn take_loads(&mut self, reports: &LoadReports) {
        self.loads.take(reports);
    }

    pub(super) fn begin(&mut self, job: Job, purpose: Purpose, out: &mut ManagerEffects) -> JobId {
        self.next_job += 1;
        let id = JobId(self.next_job);
        self.jobs.insert(id, purpose);
        out.jobs.push(WorkerRequest::Begin(id, job));
        id
    }

    /// Reads pools that are not known yet, and forgets those that are gone.
    pub(super) fn read_pools(&mut self, c: &Cluster<'_>, out: &mut ManagerEffects) {
        self.pools.retain(|pool, _| is_for_images(c, *pool));
        self.mirrored.retain(|level, _| level.pool.is_some_and(|pool| self.pools.contains_key(&pool)));

        let needs_reading = |pool: &PoolId| match self.pools.get(pool) {
            None => is_for_images(c, *pool),
            Some(PoolState::Failed(at)) => c.now.since(*at) >= READ_AGAIN,
            _ => false,
        };

        let new: Vec<PoolId> = c.osdmap.pools.keys().copied().filter(needs_reading).collect();
        for pool in new {
            self.pools.insert(pool, PoolState::Reading(c.now));
            self.begin(Job::ReadPool(pool), Purpose::Pool(pool), out);
        }
    }

    /// True while one more command may wait.
    pub(super) fn has_capacity(&self) -> bool {
        self.held.len() < HELD_MAX
    }

    /// True while commands had better wait.
    pub(super) fn is_reading(&self, now: Utime) -> bool {
        self.pools.values().any(|k| matches!(k, PoolState::Reading(since) if now.since(*since) < READ_MAX))
    }

    /// True for a pool whose tasks and schedules are known. One that is not for images has none.
    pub(super) fn knows(&self, c: &Cluster<'_>, pool: PoolId) -> bool {
        matches!(self.pools.get(&pool), Some(PoolState::Read(..))) || !is_for_images(c, pool)
    }

    pub(super) fn has_namespace(&self, pool: PoolId, name: &str) -> bool {
        matches!(self.pools.get(&pool), Some(PoolState::Read(all, _)) if all.contains(name))
    }

    /// Takes in what a pool keeps.
    pub(super) fn take(&mut self, c: &Cluster<'_>, pool: PoolId, kept: PoolContents) {
        self.pools.insert(pool, PoolState::Read(kept.namespaces.into_iter().collect(), c.now));
        self.tasks.load(pool, kept.tasks);
        for (table, kept) in
            [(&mut self.purges, kept.schedules), (&mut self.mirror_snapshots, kept.mirror_schedules)]
        {
            table.forget(pool);
            for (key, text) in kept {
                if let Some(level) = Level::of_key(&key).filter(|l| l.pool == Some(pool)) {
                    table.set(level, Schedule::read(&text), c.now);
                }
            }
        }

        self.take_mirrored(pool, kept.mirrored);
    }

    fn take_mirrored(&mut self, pool: PoolId, images: Vec<Mirrored>) {
        self.mirrored.retain(|level, _| level.pool != Some(pool));
        for image in images {
            let at = PoolNamespace { pool, namespace: image.namespace.clone() };
            self.mirrored.insert(Level::of(at, Some(image.id.clone())), image);
        }
    }

    pub(super) fn take_namespaces(&mut self, c: &Cluster<'_>, pool: PoolId, result: Result<Done, Errno>) {
        if let Some(PoolState::Read(namespaces, at)) = self.pools.get_mut(&pool) {
            *at = c.now;
            if let Ok(Done::Pool(kept)) = result {
                *namespaces = kept.namespaces.into_iter().collect();
                self.take_mirrored(pool, kept.mirrored);
            }
        }
    }
}
