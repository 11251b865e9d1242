//! `rbd trash purge schedule *` and `rbd mirror snapshot schedule *`, and the work that they begin.

use super::job::{Done, Job, MIRROR_SCHEDULES, PoolNamespace, TRASH_SCHEDULES};
use super::schedule::Schedule;
use super::spec::{Level, is_for_images};
use super::state::{PoolState, Purpose, REFRESH, Support};
use super::texts::{Failure, Later, line, missing, not_ready, rados};
use super::timetable::Timetable;
use crate::{Cluster, DeferredCommand, Manager, ManagerEffects};
use command::Output;
use command::print::python_indented;
use serde_json::{Value, json};
use std::cell::Cell;
use std::collections::BTreeSet;
use types::{Errno, PoolId, Utime};

/// What a schedule is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Purge,
    MirrorSnapshot,
}

impl Kind {
    /// The option with the schedule for all pools, the object with a pool's, and the most jobs at a time.
    fn facts(self) -> (&'static str, &'static str, usize) {
        match self {
            Kind::Purge => ("mgr/rbd_support/trash_purge_schedule", TRASH_SCHEDULES, 1),
            Kind::MirrorSnapshot => ("mgr/rbd_support/mirror_snapshot_schedule", MIRROR_SCHEDULES, 10),
        }
    }
}

const KINDS: [Kind; 2] = [Kind::Purge, Kind::MirrorSnapshot];

pub(super) fn run(
    mgr: &mut Manager,
    c: &Cluster<'_>,
    out: &mut ManagerEffects,
    mut a: DeferredCommand,
) -> Later {
    let s = &mut mgr.rbd;
    let kind = KINDS[usize::from(a.request.prefix.starts_with("rbd mirror "))];

    // (A command may set the option and the next one come before that is committed.)
    s.follow_option(c);
    let new = Cell::new(None);
    let knows = |pool: PoolId, name: &str| {
        let is_there = s.has_namespace(pool, name);
        new.set((!is_there).then_some(pool));
        is_there
    };

    let find = |at: &PoolNamespace, name: &str| {
        // The name may be another image's by now.
        new.set(Some(at.pool));
        let is_it = |(level, image): &(&Level, &super::Mirrored)| {
            image.name == name && level.pool_namespace().as_ref() == Some(at)
        };
        s.mirrored.iter().find(is_it).map(|(_, image)| image.id.clone())
    };

    let level =
        Level::read(c, &a.request.text("level_spec"), knows, (kind == Kind::MirrorSnapshot).then_some(&find));
    if let (Some(pool), false) = (new.get(), a.looked_up) {
        // It may have been made a moment ago.
        a.looked_up = true;
        s.begin(Job::ReadPool(pool), Purpose::Command(pool, a), out);
        return Ok(None);
    }

    let level = level?;
    let pool = level.pool.and_then(|p| c.osdmap.pool_name(p)).unwrap_or_default();
    let namespace = level.namespace.as_deref().unwrap_or_default();
    if !(a.may_use)(pool, namespace) {
        return Err((Errno::EACCES, format!("not authorized on pool={pool}, namespace={namespace}")));
    }

    match a.request.prefix.rsplit(' ').next().unwrap_or_default() {
        "list" => {
            let table = if kind == Kind::Purge { &s.purges } else { &s.mirror_snapshots };
            Ok(Some(line(python_indented(&table.list(&level, |level| s.name(c, level))))))
        }
        "status" => Ok(Some(line(python_indented(&s.status(c, kind, &level))))),
        verb => change(s, c, out, &a, (kind, level), verb == "add"),
    }
}

fn change(
    s: &mut Support,
    c: &Cluster<'_>,
    out: &mut ManagerEffects,
    a: &DeferredCommand,
    (kind, level): (Kind, Level),
    adds: bool,
) -> Later {
    let (option, object, _) = kind.facts();
    if level.pool.is_some_and(|pool| !s.knows(c, pool)) {
        return not_ready();
    }

    let mut schedule = s.table(kind).get(&level);
    let start = a.request.text("start_time");
    let invalid = |why: String| -> Failure { (Errno::EINVAL, why) };
    match a.request.str("interval") {
        Some(every) if adds => schedule.add(&every, &start).map_err(invalid)?,
        Some(every) => schedule.remove(&every, &start).map_err(invalid)?,
        None if adds => return Err(missing("interval")),
        None => schedule = Schedule::default(),
    }

    let value = (!schedule.is_empty()).then(|| schedule.text());
    let key = level.key();
    s.table(kind).set(level.clone(), schedule, c.now);

    let Some(pool) = level.pool else {
        match value {
            Some(text) => out.set_option(option, &text),
            None => out.remove_option(option),
        }
        return Ok(Some(Output::default()));
    };

    if let Some(PoolState::Read(_, read)) = s.pools.get_mut(&pool) {
        // Its namespaces count from now on.
        *read = Utime::ZERO;
    }

    let at = PoolNamespace { pool, namespace: String::new() };
    let job = Job::Keep { at, object, key, value };
    s.begin(job, Purpose::Schedule(a.token, pool, object), out);
    Ok(None)
}

/// A schedule is in its pool, or could not be put there.
pub(super) fn kept(
    mgr: &mut Manager,
    out: &mut ManagerEffects,
    token: u64,
    pool: PoolId,
    object: &str,
    result: Result<Done, Errno>,
) {
    if result.is_err() {
        // The pool's own copy counts.
        mgr.rbd.pools.remove(&pool);
    }
    let what = format!("Failed to operate write op for oid {object}");
    out.answers.push((token, result.map(|_| Output::default()).map_err(|e| (e, rados(e, &what)))));
}

impl Support {
    fn table(&mut self, kind: Kind) -> &mut Timetable {
        if kind == Kind::Purge { &mut self.purges } else { &mut self.mirror_snapshots }
    }

    fn follow_option(&mut self, c: &Cluster<'_>) {
        KINDS
            .into_iter()
            .for_each(|kind| self.table(kind).follow_option(c.options.get(kind.facts().0), c.now));
    }

    /// `None` for an image that is no longer mirrored.
    fn name(&self, c: &Cluster<'_>, level: &Level) -> Option<String> {
        Some(level.name(c) + if level.image.is_some() { &self.mirrored.get(level)?.name } else { "" })
    }

    /// A timetable follows the namespaces or the primary images that there are.
    fn follow_members(&mut self, c: &Cluster<'_>, kind: Kind) {
        let mut members = BTreeSet::new();
        for (pool, known) in self.pools.iter().filter(|_| kind == Kind::Purge) {
            if let PoolState::Read(namespaces, _) = known {
                let all = namespaces.iter().map(String::as_str).chain([""]);
                members.extend(
                    all.map(|n| Level::of(PoolNamespace { pool: *pool, namespace: n.to_owned() }, None)),
                );
            }
        }

        let primary =
            self.mirrored.iter().filter(|(_, image)| kind == Kind::MirrorSnapshot && image.is_primary);
        members.extend(primary.map(|(level, _)| level.clone()));
        self.table(kind).follow(members, c.now);
    }

    fn status(&mut self, c: &Cluster<'_>, kind: Kind, level: &Level) -> Value {
        self.follow_members(c, kind);
        if kind == Kind::MirrorSnapshot {
            let json = |(time, image)| json!({"image": self.name(c, image), "schedule_time": time});
            return json!({"scheduled_images": Vec::from_iter(self.mirror_snapshots.turns(level).into_iter().map(json))});
        }

        let json = |(time, member): (String, &Level)| {
            let PoolNamespace { pool, namespace } = member.pool_namespace()?;
            let id = pool.0.to_string();
            let name = c.osdmap.pool_name(pool).unwrap_or_default();
            Some(json!({"schedule_time": time, "pool_id": id, "pool_name": name, "namespace": namespace}))
        };
        json!({"scheduled": Vec::from_iter(self.purges.turns(level).into_iter().filter_map(json))})
    }
}

/// Follows changes of the option, of pools and of their namespaces.
pub(super) fn tick(mgr: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects) {
    let s = &mut mgr.rbd;
    s.follow_option(c);
    if s.purges.is_empty() && s.mirror_snapshots.is_empty() {
        return;
    }

    let mut old = Vec::new();
    for (pool, known) in &mut s.pools {
        if let PoolState::Read(_, at) = known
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

/// Begins the work whose turn it is.
pub(super) fn begin_due(mgr: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects) {
    let s = &mut mgr.rbd;
    for kind in KINDS {
        let running =
            s.busy.iter().filter(|member| member.image.is_some() == (kind == Kind::MirrorSnapshot)).count();
        if s.table(kind).is_empty() || running >= kind.facts().2 {
            continue;
        }

        s.follow_members(c, kind);
        for _ in running..kind.facts().2 {
            let table = if kind == Kind::Purge { &mut s.purges } else { &mut s.mirror_snapshots };
            let Some(member) = table.take_due(c.now, &s.busy) else { break };
            let Some(at) = member.pool_namespace() else { continue };
            let job = match member.image.clone() {
                Some(id) => Job::MirrorSnapshot(at, id),
                None => Job::Purge(at),
            };
            s.busy.insert(member.clone());
            s.begin(job, Purpose::Turn(member), out);
        }
    }
}
