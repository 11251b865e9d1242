//! Commands on schedules for the trash (`rbd trash purge schedule *`), and the purges themselves.

use super::job::{Done, Job, Place, TRASH_SCHEDULES};
use super::schedule::Schedule;
use super::spec::{Level, is_for_images};
use super::state::{Known, Purpose, REFRESH, Support};
use super::texts::{Failure, Later, line, missing, not_ready, rados};
use crate::{Asked, Cluster, Manager, Orders};
use command::Output;
use command::print::python_indented;
use std::cell::Cell;
use std::collections::BTreeSet;
use types::{Errno, PoolId, Utime};

/// The option with the schedule for all pools.
const OPTION: &str = "mgr/rbd_support/trash_purge_schedule";

pub(super) fn run(mgr: &mut Manager, c: &Cluster<'_>, out: &mut Orders, mut a: Asked) -> Later {
    let s = &mut mgr.rbd;
    // (A command may set the option and the next one come before that is committed.)
    s.follow_option(c);
    let new = Cell::new(None);
    let knows = |pool: PoolId, name: &str| {
        let is_there = s.has_namespace(pool, name);
        new.set((!is_there).then_some(pool));
        is_there
    };
    let level = Level::read(c, &a.ask.text("level_spec"), knows);
    if let (Some(pool), false) = (new.get(), a.looked) {
        // It may have been made a moment ago.
        a.looked = true;
        s.begin(Job::ReadPool(pool), Purpose::Ask(pool, a), out);
        return Ok(None);
    }
    let level = level?;
    let pool = level.pool.and_then(|p| c.osdmap.pool_name(p)).unwrap_or_default();
    let namespace = level.namespace.as_deref().unwrap_or_default();
    if !(a.may_use)(pool, namespace) {
        return Err((Errno::EACCES, format!("not authorized on pool={pool}, namespace={namespace}")));
    }
    match a.ask.prefix.rsplit(' ').next().unwrap_or_default() {
        "list" => Ok(Some(line(python_indented(&s.purges.list(c, &level))))),
        "status" => {
            s.follow_places(c);
            Ok(Some(line(python_indented(&s.purges.status(c, &level)))))
        }
        word => change(s, c, out, &a, level, word == "add"),
    }
}

fn change(s: &mut Support, c: &Cluster<'_>, out: &mut Orders, a: &Asked, level: Level, adds: bool) -> Later {
    if level.pool.is_some_and(|pool| !s.knows(c, pool)) {
        return not_ready();
    }
    let mut schedule = s.purges.get(&level);
    let start = a.ask.text("start_time");
    let invalid = |why: String| -> Failure { (Errno::EINVAL, why) };
    match a.ask.str("interval") {
        Some(every) if adds => schedule.add(&every, &start).map_err(invalid)?,
        Some(every) => schedule.remove(&every, &start).map_err(invalid)?,
        None if adds => return Err(missing("interval")),
        None => schedule = Schedule::default(),
    }
    let value = (!schedule.is_empty()).then(|| schedule.text());
    let key = level.key();
    s.purges.set(level.clone(), schedule, c.now);
    let Some(pool) = level.pool else {
        match value {
            Some(text) => out.set_option(OPTION, &text),
            None => out.remove_option(OPTION),
        }
        return Ok(Some(Output::default()));
    };
    if let Some(Known::Read(_, read)) = s.pools.get_mut(&pool) {
        // Its namespaces count from now on.
        *read = Utime::ZERO;
    }
    let at = Place { pool, namespace: String::new() };
    let job = Job::Keep { at, object: TRASH_SCHEDULES, key, value };
    s.begin(job, Purpose::Schedule(a.token, pool), out);
    Ok(None)
}

/// A schedule is in its pool, or could not be put there.
pub(super) fn kept(
    mgr: &mut Manager,
    out: &mut Orders,
    token: u64,
    pool: PoolId,
    result: Result<Done, Errno>,
) {
    if result.is_err() {
        // The pool's own copy counts.
        mgr.rbd.pools.remove(&pool);
    }
    let what = format!("Failed to operate write op for oid {TRASH_SCHEDULES}");
    out.answers.push((token, result.map(|_| Output::default()).map_err(|e| (e, rados(e, &what)))));
}

impl Support {
    /// Reads the schedule for all pools again when somebody changed the option.
    fn follow_option(&mut self, c: &Cluster<'_>) {
        let option = c.options.get(OPTION);
        if option != self.option.as_ref() {
            self.option = option.cloned();
            let schedule = option.map(|text| Schedule::read(text)).unwrap_or_default();
            self.purges.set(Level::default(), schedule, c.now);
        }
    }

    /// The purges follow the places that there are.
    fn follow_places(&mut self, c: &Cluster<'_>) {
        let mut places = BTreeSet::new();
        for (pool, known) in &self.pools {
            if let Known::Read(namespaces, _) = known {
                let all = namespaces.iter().map(String::as_str).chain([""]);
                places.extend(all.map(|n| Place { pool: *pool, namespace: n.to_owned() }));
            }
        }
        self.purges.follow(places, c.now);
    }
}

/// Follows changes of the option, of pools and of their namespaces.
pub(super) fn tick(mgr: &mut Manager, c: &Cluster<'_>, out: &mut Orders) {
    let s = &mut mgr.rbd;
    s.follow_option(c);
    if s.purges.is_empty() {
        return;
    }
    let mut old = Vec::new();
    for (pool, known) in &mut s.pools {
        if let Known::Read(_, at) = known
            && c.now.since(*at) >= REFRESH
            && is_for_images(c, *pool)
        {
            *at = c.now;
            old.push(*pool);
        }
    }
    for pool in old {
        s.begin(Job::ReadPool(pool), Purpose::Namespaces(pool), out);
    }
}

/// Begins the purge whose turn it is.
pub(super) fn begin_due(mgr: &mut Manager, c: &Cluster<'_>, out: &mut Orders) {
    let s = &mut mgr.rbd;
    if s.purges.is_empty() || s.purging {
        return;
    }
    s.follow_places(c);
    if let Some(place) = s.purges.take_due(c.now) {
        s.purging = true;
        s.begin(Job::Purge(place), Purpose::Purge, out);
    }
}
