//! [`Support`]: the manager's work with images of RBD: tasks, schedules, loads of images. It does
//! what stock's module `rbd_support` does.
//!
//! A pure machine: commands, time and the ends of jobs come in, answers and requests for the worker go out.
//! Tasks and schedules are in the pools, in stock's form, and are read when the role begins. So another
//! manager, stock's too, goes on where this one ended.

mod action;
mod adding;
mod job;
mod levels;
mod loads;
mod perf;
mod schedule;
mod spec;
mod state;
mod task_request;
mod tasks;
#[cfg(test)]
mod tests;
mod texts;
mod timetable;
mod working;

pub use action::Action;
pub use job::{
    Done, ImageInfo, Job, JobId, MIRROR_SCHEDULES, Mirrored, PoolContents, PoolNamespace, TASKS,
    TRASH_SCHEDULES, WorkerRequest,
};
pub(crate) use state::Support;

use crate::{Cluster, DeferredCommand, Manager, ManagerEffects, Run};
use state::{PoolState, Purpose};
use types::Errno;

pub(crate) const TABLE: &[(&str, Run)] = &[
    ("rbd task add flatten", Run::Later(submit)),
    ("rbd task add remove", Run::Later(submit)),
    ("rbd task add trash remove", Run::Later(submit)),
    ("rbd task add migration execute", Run::Later(submit)),
    ("rbd task add migration commit", Run::Later(submit)),
    ("rbd task add migration abort", Run::Later(submit)),
    ("rbd task cancel", Run::Later(submit)),
    ("rbd task list", Run::Later(submit)),
    ("rbd perf image stats", Run::Later(submit)),
    ("rbd perf image counters", Run::Later(submit)),
    ("rbd trash purge schedule add", Run::Later(submit)),
    ("rbd trash purge schedule remove", Run::Later(submit)),
    ("rbd trash purge schedule list", Run::Later(submit)),
    ("rbd trash purge schedule status", Run::Later(submit)),
    ("rbd mirror snapshot schedule add", Run::Later(submit)),
    ("rbd mirror snapshot schedule remove", Run::Later(submit)),
    ("rbd mirror snapshot schedule list", Run::Later(submit)),
    ("rbd mirror snapshot schedule status", Run::Later(submit)),
];

/// A command comes in. It waits until the pools are read.
pub(crate) fn submit(
    mgr: &mut Manager,
    c: &Cluster<'_>,
    out: &mut ManagerEffects,
    deferred: DeferredCommand,
) {
    mgr.rbd.read_pools(c, out);

    // (Loads are nothing that pools keep.)
    let waits = mgr.rbd.is_reading(c.now) && !deferred.request.prefix.starts_with("rbd perf ");
    match (waits, mgr.rbd.has_capacity()) {
        (false, _) => run(mgr, c, out, deferred),
        (true, true) => mgr.rbd.held.push(deferred),
        (true, false) => out.answers.push((deferred.token, texts::not_ready())),
    }
}

fn run(mgr: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects, deferred: DeferredCommand) {
    let token = deferred.token;
    let answer = match deferred.request.prefix.as_str() {
        "rbd task list" => adding::list(mgr, &deferred),
        "rbd task cancel" => adding::cancel(mgr, c, out, &deferred),
        prefix if prefix.starts_with("rbd task add ") => adding::add(mgr, c, out, &deferred),
        prefix if prefix.starts_with("rbd perf ") => perf::run(mgr, c, out, &deferred),
        _ => levels::run(mgr, c, out, deferred),
    };
    out.answers.extend(answer.transpose().map(|a| (token, a)));
}

impl Manager {
    /// A job of [`ManagerEffects::jobs`] has ended.
    pub fn worked(
        &mut self,
        c: &Cluster<'_>,
        id: JobId,
        result: Result<Done, Errno>,
        out: &mut ManagerEffects,
    ) {
        let Some(purpose) = self.rbd.jobs.remove(&id) else { return };
        match purpose {
            Purpose::Pool(pool) => match result {
                Ok(Done::Pool(kept)) => self.rbd.take(c, pool, kept),
                _ => drop(self.rbd.pools.insert(pool, PoolState::Failed(c.now))),
            },
            Purpose::Namespaces(pool) => self.rbd.take_namespaces(c, pool, result),
            Purpose::Command(pool, deferred) => {
                self.rbd.take_namespaces(c, pool, result);
                run(self, c, out, deferred);
            }
            Purpose::Add(request) => adding::on_lookup(self, c, out, request, result),
            Purpose::New(task) => working::kept(self, out, &task, result),
            Purpose::Work(task) => working::ended(self, c, out, &task, result),
            Purpose::Over(task) => working::over(self, c, &task, result),
            Purpose::Cancel(token, task) => working::canceled(self, out, token, &task, result),
            Purpose::Schedule(token, pool, object) => levels::kept(self, out, token, pool, object, result),
            // (Stock only notes a failure in its log. The next turn tries again.)
            Purpose::Turn(member) => drop(self.rbd.busy.remove(&member)),
            Purpose::Names(pool_namespace) => perf::named(self, c, pool_namespace, result),
        }

        self.go_on_with_images(c, out);
    }

    /// A job has done this part of its work.
    pub fn advanced(&mut self, c: &Cluster<'_>, id: JobId, part: f64) {
        if let Some(Purpose::Work(task)) = self.rbd.jobs.get(&id) {
            let task = task.clone();
            working::advanced(self, c, &task, part);
        }
    }

    /// Time has passed.
    pub(crate) fn tick_images(&mut self, c: &Cluster<'_>, out: &mut ManagerEffects) {
        self.rbd.read_pools(c, out);
        levels::tick(self, c, out);
        perf::tick(self, c, out);
        self.go_on_with_images(c, out);
    }

    /// Begins what can begin now.
    fn go_on_with_images(&mut self, c: &Cluster<'_>, out: &mut ManagerEffects) {
        if !self.rbd.is_reading(c.now) {
            let held = std::mem::take(&mut self.rbd.held);
            held.into_iter().for_each(|deferred| run(self, c, out, deferred));
        }
        working::begin_due(self, c, out);
        levels::begin_due(self, c, out);
    }
}
