//! Moves each pool's `pg_num` and `pgp_num` to their targets, step by step, with stock's commands.
//!
//! - A split needs all PGs of its pool active, and no OSD `backfillfull`. It moves no data.
//! - A change of `pgp_num` moves data. It waits while anything is inactive or degraded, and goes only as
//!   far as `target_max_misplaced_ratio` allows. What a step moves is counted, not estimated.
//! - A merge needs both PGs clean and on the same OSDs, so `pgp_num` falls ahead of `pg_num`.
//!
//! No step is taken on a report from before the last step ([`PgMap::outdated`]). So the next one may follow
//! at once, and no timer sets the pace.

use crate::commands::progress;
use crate::pgmap::PgMap;
use crate::{Cluster, Manager, ManagerEffects};
use serde_json::json;
use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use types::osdmap::OsdMap;
use types::pgstat::pg_state;
use types::pool::{PgPool, flag, parent_seed};
use types::servicemap::{HealthCheckMap, HealthStatus};
use types::{PgId, PoolId};

/// `pgp_num` may always run so far ahead of the merges. Further, and unmerged PGs pile up on few OSDs.
const MERGE_LEAD_MIN: u32 = 8;

/// True until the pool has the numbers of PGs that it is to have.
pub(crate) fn is_resizing(pool: &PgPool) -> bool {
    pool.pg_num != pool.pg_num_target || pool.pgp_num != pgp_goal(pool) || pool.pending_merge().is_some()
}

fn pgp_goal(pool: &PgPool) -> u32 {
    pool.pgp_num_target.min(pool.pg_num_target).max(1)
}

/// True if all PGs serve and no object lacks a copy, by reports that are current.
pub(crate) fn is_settled(pgs: &PgMap) -> bool {
    let serves = |state: u64| state & (pg_state::ACTIVE | pg_state::STALE) == pg_state::ACTIVE;
    pgs.outdated.is_empty()
        && pgs.total().num_objects_degraded <= 0
        && pgs.pgs.values().all(|s| serves(s.state))
}

/// Copies of objects that may still be made misplaced.
struct MoveBudget {
    left: f64,
    /// Nothing is misplaced. Then the smallest step is allowed whatever it moves, or a pool of few PGs would
    /// never change.
    is_idle: bool,
}

impl MoveBudget {
    fn of(pgs: &PgMap, c: &Cluster<'_>) -> MoveBudget {
        let copies =
            |(id, p): (&PoolId, &Arc<PgPool>)| pgs.pool_sum(*id).num_objects as f64 * f64::from(p.size);
        let copies: f64 = c.osdmap.pools.iter().map(copies).sum();
        let misplaced = pgs.total().num_objects_misplaced as f64;
        let left = copies * c.settings.num("target_max_misplaced_ratio") - misplaced;
        MoveBudget { left, is_idle: misplaced <= 0.0 }
    }

    fn take(&mut self, copies: f64) -> bool {
        let fits = copies <= self.left || copies <= 0.0 || self.is_idle;
        if fits && copies > 0.0 {
            (self.left, self.is_idle) = (self.left - copies, false);
        }
        fits
    }
}

impl Manager {
    /// Requests the next step of each pool that is not at its targets. To be called when a map or a
    /// report has come, and no change of the map is under way.
    pub fn resize_pools(&self, c: &Cluster<'_>, out: &mut ManagerEffects) {
        let pgs = &self.pgmap;
        let mut budget = None;
        let settled = LazyCell::new(|| is_settled(pgs));
        for (id, pool) in c.osdmap.pools.iter().filter(|(_, p)| c.can_resize && is_resizing(p)) {
            if pool.flags & (flag::CREATING | flag::NOPGCHANGE) != 0 || pool.pending_merge().is_some() {
                continue;
            }

            let name = c.osdmap.pool_name(*id).unwrap_or_default();
            if let Some(n) = split(pgs, c, *id, pool).or_else(|| merge(pgs, c.osdmap, *id, pool, out)) {
                out.set_pool(name, "pg_num_actual", &n.to_string());
            } else if pool.pgp_num != next_pgp_limit(c, pool) && *settled {
                let budget = budget.get_or_insert_with(|| MoveBudget::of(pgs, c));
                let n = next_pgp_num(pgs, c, *id, pool, budget);
                if n != pool.pgp_num {
                    out.set_pool(name, "pgp_num_actual", &n.to_string());
                }
            }
        }
    }
}

fn step_max(c: &Cluster<'_>) -> u32 {
    (c.settings.num("mgr_max_pg_num_change") as u32).max(1)
}

/// The `pg_num` to split to now. Children stay on their parent's OSDs until `pgp_num` follows, so it may
/// not lag far.
fn split(pgs: &PgMap, c: &Cluster<'_>, id: PoolId, pool: &PgPool) -> Option<u32> {
    let missing = pool.pg_num_target.checked_sub(pool.pg_num).filter(|n| *n > 0)?;
    let lag = pool.pg_num.min(pgp_goal(pool)).saturating_sub(pool.pgp_num);
    let max = step_max(c);
    let is_active =
        |pg: &PgId| pgs.current(*pg).is_some_and(|s| s.state & (pg_state::ACTIVE | pg_state::PEERED) != 0);

    // A split writes each PG's log anew, and an OSD cannot refuse it.
    let has_space = pool.flags & (flag::FULL | flag::BACKFILLFULL) == 0 || pool.has_flag(flag::FULL_QUOTA);
    let may = has_space && lag <= max / 2 && pgs.pool_pgs(id).all(|(pg, _)| is_active(pg));
    may.then(|| pool.pg_num + missing.min(max - lag))
}

/// The `pg_num` to merge to now. Has the monitors remove the upmaps that keep the two PGs apart.
fn merge(pgs: &PgMap, map: &OsdMap, id: PoolId, pool: &PgPool, out: &mut ManagerEffects) -> Option<u32> {
    if pool.pg_num <= pool.pg_num_target.max(pool.pgp_num) {
        return None;
    }

    let last = pool.pg_num - 1;
    let pair = [last, parent_seed(last)].map(|seed| PgId { pool: id, seed });
    const CLEAN: u64 = pg_state::ACTIVE | pg_state::CLEAN;

    let [source, target] = pair.map(|pg| pgs.current(pg).filter(|s| s.state & CLEAN == CLEAN));
    let source = source?;
    let target = target?;
    let mon_commands = out.mon_commands.len();

    for pg in pair {
        if map.pg_upmap.contains_key(&pg) {
            out.mon_commands.push(json!({"prefix": "osd rm-pg-upmap", "pgid": pg.to_string()}));
        }
        if map.pg_upmap_items.contains_key(&pg) {
            out.mon_commands.push(json!({"prefix": "osd rm-pg-upmap-items", "pgid": pg.to_string()}));
        }
        if map.pg_upmap_primaries.contains_key(&pg) {
            out.mon_commands.push(json!({"prefix": "osd rm-pg-upmap-primary", "pgid": pg.to_string()}));
        }
    }

    // The map counts too: an OSD may have failed since the reports.
    let is_there = |pg: &PgId| {
        map.pg_to_up_acting_osds(*pg).is_some_and(|p| p.acting == source.acting && p.up == p.acting)
    };
    (out.mon_commands.len() == mon_commands && source.acting == target.acting && pair.iter().all(is_there))
        .then_some(last)
}

/// The value that `pgp_num` may reach at the present `pg_num`.
fn next_pgp_limit(c: &Cluster<'_>, pool: &PgPool) -> u32 {
    let goal = pgp_goal(pool).min(pool.pg_num);
    if pool.pgp_num_target < pool.pg_num_target {
        return goal;
    }
    let lead = (f64::from(pool.pg_num) * c.settings.num("target_max_misplaced_ratio")) as u32;
    goal.max(pool.pg_num.saturating_sub(lead.max(MERGE_LEAD_MIN)).min(pool.pgp_num))
}

/// Moves `pgp_num` one by one, in a copy of the map, as long as the budget lasts.
fn next_pgp_num(pgs: &PgMap, c: &Cluster<'_>, id: PoolId, pool: &PgPool, budget: &mut MoveBudget) -> u32 {
    let limit = next_pgp_limit(c, pool);
    let mut trial = c.osdmap.clone();
    let mut reached = pool.pgp_num;
    let mut pgs_left = step_max(c) as usize;
    while reached != limit && pgs_left > 0 {
        let next = if reached < limit { reached + 1 } else { reached - 1 };
        if let Some(p) = Arc::make_mut(&mut trial.pools).get_mut(&id) {
            Arc::make_mut(p).pgp_num = next;
        }

        // Only the PGs that share the highest placement seed are placed anew.
        let highest = reached.max(next) - 1;
        let seeds = (highest..pool.pg_num).step_by((highest as usize + 1).next_power_of_two());
        let copies = |seed| {
            let pg = PgId { pool: id, seed };
            let stat = pgs.pgs.get(&pg)?;
            let placement = trial.pg_to_up_acting_osds(pg)?;

            // In an erasure coded pool each position has its own shard.
            let has = |at: usize, osd| match pool.can_shift_osds() {
                true => stat.up.contains(osd),
                false => stat.up.get(at) == Some(osd),
            };
            let new = placement.up.iter().enumerate().filter(|(at, osd)| !has(*at, *osd)).count();
            Some(stat.stats.sum.num_objects.max(0) as f64 * new as f64)
        };

        if !budget.take(seeds.clone().filter_map(copies).sum()) {
            break;
        }

        (reached, pgs_left) = (next, pgs_left.saturating_sub(seeds.len()));
    }

    reached
}

/// Warns of pools whose `pgp_num` is meant to stay behind: their PGs are placed in bunches.
pub(crate) fn checks(map: &OsdMap, out: &mut HealthCheckMap) {
    let line = |(id, p): (&PoolId, &Arc<PgPool>)| {
        let name = map.pool_name(*id).unwrap_or_default();
        format!("pool {name} pg_num {} > pgp_num {}", p.pg_num_target, p.pgp_num_target)
    };
    let detail: Vec<String> =
        map.pools.iter().filter(|(_, p)| p.pg_num_target > p.pgp_num_target).map(line).collect();
    if !detail.is_empty() {
        let summary = format!("{} pools have pg_num > pgp_num", detail.len());
        out.add("SMALLER_PGP_NUM", HealthStatus::Warn, summary, detail.len(), detail);
    }
}

/// The events of `progress` for pools that are being resized.
#[derive(Default)]
pub(crate) struct ResizeEvents(BTreeMap<PoolId, ResizeEvent>);

struct ResizeEvent {
    id: String,
    targets: (u32, u32),
    message: String,
    steps_at_start: u32,
}

fn steps_left(pool: &PgPool) -> u32 {
    pool.pg_num.abs_diff(pool.pg_num_target).saturating_add(pool.pgp_num.abs_diff(pgp_goal(pool)))
}

impl ResizeEvent {
    fn new(c: &Cluster<'_>, id: PoolId, pool: &PgPool, by_autoscaler: bool) -> ResizeEvent {
        let (what, from, to) = match pool.pg_num == pool.pg_num_target {
            true => ("pgp_num", pool.pgp_num, pgp_goal(pool)),
            false => ("PGs", pool.pg_num, pool.pg_num_target),
        };
        let verb = match (by_autoscaler, from < to) {
            (true, true) => "PG autoscaler increasing",
            (true, false) => "PG autoscaler decreasing",
            (false, true) => "Increasing",
            (false, false) => "Decreasing",
        };

        ResizeEvent {
            id: c.new_id(),
            targets: (pool.pg_num_target, pool.pgp_num_target),
            message: format!("{verb} pool {id} {what} from {from} to {to}"),
            steps_at_start: steps_left(pool).max(1),
        }
    }
}

/// Begins, advances and ends the events, after the map has changed.
pub(crate) fn show_progress(mgr: &mut Manager, c: &Cluster<'_>) {
    let Manager { resize_events: ResizeEvents(events), progress: all, autoscaler, .. } = mgr;
    events.retain(|id, event| {
        let pool = c.osdmap.pool(*id);
        let goes_on =
            pool.is_some_and(|p| is_resizing(p) && (p.pg_num_target, p.pgp_num_target) == event.targets);
        if !goes_on {
            all.ended(&event.id, None, c.now);
        }
        goes_on
    });

    for (id, pool) in c.osdmap.pools.iter().filter(|(_, p)| c.can_resize && is_resizing(p)) {
        let by_autoscaler = autoscaler.has_chosen(*id, pool.pg_num_target);
        let event = events.entry(*id).or_insert_with(|| ResizeEvent::new(c, *id, pool, by_autoscaler));
        let done = 1.0 - f64::from(steps_left(pool)) / f64::from(event.steps_at_start);
        progress::update_event(all, c, &event.id, &event.message, json!([["pool", id.0]]), done.max(0.0));
    }
}
