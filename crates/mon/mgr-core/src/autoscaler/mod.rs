//! The autoscaler: sets `pg_num` of pools in mode `on` to the [`advice`], and warns of pools in mode `warn`.
//!
//! It only sets targets; `resize.rs` paces the work. It is more careful than stock's:
//! - It changes nothing while a PG is inactive or short of copies, or an OSD is nearly full or has not
//!   told its size.
//! - A pool shrinks only on advice that has stood for [`SHRINK_AFTER_ROUNDS`].
//! - A pool grows only as far as `mon_max_pg_per_osd` allows on the OSD that gets most PGs.

pub(crate) mod advice;

use crate::commands::autoscale::short_size;
use crate::pgmap::PgMap;
use crate::{Cluster, Manager, ManagerEffects, resize};
use advice::{Advice, Subtree, advise, option};
use std::collections::BTreeMap;
use std::time::Duration;
use types::osdmap::state;
use types::pgstat::pg_state;
use types::pool::{autoscale, flag, opt};
use types::servicemap::{HealthCheckMap, HealthStatus};
use types::{OsdId, PoolId, Utime};

/// The option that stops the autoscaler for all pools.
pub(crate) const NOAUTOSCALE: &str = "mgr/pg_autoscaler/noautoscale";
const SLEEP_INTERVAL: &str = "mgr/pg_autoscaler/sleep_interval";
const SLEEP_INTERVAL_DEFAULT: f64 = 60.0;
/// A pool that is being filled, or emptied for a moment, is not to be merged and then split again.
const SHRINK_AFTER_ROUNDS: u32 = 10;

/// The key that is in the key store while a pool's mode `on` dates from before the monitors could act on it.
/// Such a pool is treated as in mode `warn`.
pub fn unconfirmed_key(pool: PoolId) -> String {
    format!("mgr/pg_autoscaler/unconfirmed/{pool}")
}

/// The autoscaler's memory.
#[derive(Default)]
pub(crate) struct Autoscaler {
    pub(crate) last_round: Utime,
    /// Rounds in a row in which a pool had too many PGs.
    oversized_rounds: BTreeMap<PoolId, u32>,
    /// The last target that it set.
    chosen: BTreeMap<PoolId, u32>,
    /// As of the last round.
    pub(crate) checks: HealthCheckMap,
}

impl Autoscaler {
    /// The first round is one interval after `now`, when the OSDs have reported.
    pub(crate) fn new(now: Utime) -> Autoscaler {
        Autoscaler { last_round: now, ..Autoscaler::default() }
    }

    pub(crate) fn has_chosen(&self, pool: PoolId, pg_num: u32) -> bool {
        self.chosen.get(&pool) == Some(&pg_num)
    }
}

pub(crate) fn is_stopped(c: &Cluster<'_>) -> bool {
    c.options.get(NOAUTOSCALE).is_some_and(|value| value == "true")
}

/// The mode that holds for a pool: one that is `on` and may not be resized is warned of.
pub(crate) fn mode_in_force(c: &Cluster<'_>, subtree: &Subtree<'_>, a: &Advice<'_>) -> u8 {
    if !c.can_resize || is_stopped(c) || subtree.capacity == 0 {
        return autoscale::OFF;
    }

    let is_held =
        subtree.overlaps || a.pool.has_flag(flag::NOPGCHANGE) || c.keys.contains_key(&unconfirmed_key(a.id));
    match a.pool.pg_autoscale_mode {
        autoscale::ON if is_held => autoscale::WARN,
        mode => mode,
    }
}

fn is_healthy(pgs: &PgMap, c: &Cluster<'_>) -> bool {
    const FULL_STATES: u32 = state::NEARFULL | state::BACKFILLFULL | state::FULL;
    let has_space = |osd| pgs.osds.contains_key(&osd) && c.osdmap.state_of(osd) & FULL_STATES == 0;
    resize::is_settled(pgs)
        && pgs.pgs.values().all(|s| s.state & (pg_state::DEGRADED | pg_state::UNDERSIZED) == 0)
        && c.osdmap.osds().all(|osd| !c.osdmap.is_up(osd) || has_space(osd))
}

/// Takes a round, if one is due.
pub(crate) fn tick(mgr: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects) {
    let Manager { autoscaler: scaler, pgmap: pgs, .. } = mgr;
    let secs = c.options.get(SLEEP_INTERVAL).and_then(|value| value.parse::<u32>().ok());
    let interval = Duration::from_secs_f64(secs.map_or(SLEEP_INTERVAL_DEFAULT, f64::from));
    if c.now.since(scaler.last_round) < interval {
        return;
    }

    scaler.last_round = c.now;
    let subtrees = advise(pgs, c);
    scaler.checks = checks(c, &subtrees);
    scaler.chosen.retain(|id, _| c.osdmap.pool(*id).is_some());

    let oversized_before = std::mem::take(&mut scaler.oversized_rounds);
    if !is_healthy(pgs, c) {
        return;
    }

    let mut load = PgLoad::of(c, &subtrees);
    for subtree in &subtrees {
        for a in subtree.pools.iter().filter(|a| a.is_off() && mode_in_force(c, subtree, a) == autoscale::ON)
        {
            let pg_num = if a.pg_num > a.pool.pg_num_target {
                load.grow(c, subtree, a)
            } else {
                let rounds = oversized_before.get(&a.id).map_or(1, |rounds| rounds + 1);
                scaler.oversized_rounds.insert(a.id, rounds);
                (rounds >= SHRINK_AFTER_ROUNDS).then_some(a.pg_num)
            };

            if let Some(pg_num) = pg_num {
                scaler.chosen.insert(a.id, pg_num);
                out.set_pool(c.osdmap.pool_name(a.id).unwrap_or_default(), "pg_num", &pg_num.to_string());
            }
        }
    }
}

/// The PGs that each OSD is expected to have. Those that are still to be merged count.
struct PgLoad(BTreeMap<OsdId, f64>);

/// The share of a pool's PGs that each OSD gets.
fn shares(c: &Cluster<'_>, subtree: &Subtree<'_>, size: u8) -> Vec<(OsdId, f64)> {
    let weights =
        subtree.osds.iter().map(|(osd, weight)| (*osd, weight * f64::from(c.osdmap.weight_of(*osd))));
    let weights: Vec<(OsdId, f64)> = weights.filter(|(_, weight)| *weight > 0.0).collect();
    let total: f64 = weights.iter().map(|(_, weight)| weight).sum();
    weights.into_iter().map(|(osd, weight)| (osd, (f64::from(size) * weight / total).min(1.0))).collect()
}

impl PgLoad {
    fn of(c: &Cluster<'_>, subtrees: &[Subtree<'_>]) -> PgLoad {
        let mut load = PgLoad(BTreeMap::new());
        for subtree in subtrees {
            for a in &subtree.pools {
                load.add(&shares(c, subtree, a.pool.size), a.pool.pg_num.max(a.pool.pg_num_target));
            }
        }

        load
    }

    fn add(&mut self, shares: &[(OsdId, f64)], pgs: u32) {
        for (osd, share) in shares {
            *self.0.entry(*osd).or_default() += share * f64::from(pgs);
        }
    }

    /// The advice, halved until it fits; `None` if that leaves no growth.
    fn grow(&mut self, c: &Cluster<'_>, subtree: &Subtree<'_>, a: &Advice<'_>) -> Option<u32> {
        let shares = shares(c, subtree, a.pool.size);
        let counted = a.pool.pg_num.max(a.pool.pg_num_target);
        let per_osd = c.settings.num("mon_max_pg_per_osd");
        let fits = |n: &u32| {
            let added = f64::from(n.saturating_sub(counted));
            f64::from(*n) <= c.settings.num("mon_max_pool_pg_num")
                && shares.iter().all(|(osd, share)| self.0[osd] + share * added <= per_osd)
        };

        let least = option(a.pool, opt::PG_NUM_MIN).map_or(0, |n| n as u32);
        let halves = std::iter::successors(Some(a.pg_num), |n| Some(n / 2));
        let pg_num = halves.take_while(|n| *n > a.pool.pg_num_target && *n >= least).find(fits)?;
        self.add(&shares, pg_num.saturating_sub(counted));
        Some(pg_num)
    }
}

fn checks(c: &Cluster<'_>, subtrees: &[Subtree<'_>]) -> HealthCheckMap {
    let name = |a: &Advice<'_>| c.osdmap.pool_name(a.id).unwrap_or_default();
    let [mut too_few, mut too_many, mut both, mut overcommitted] = [const { Vec::new() }; 4];
    for subtree in subtrees.iter().filter(|s| s.capacity > 0 && c.can_resize && !is_stopped(c)) {
        for a in &subtree.pools {
            if a.target_ratio > 0.0 && option(a.pool, opt::TARGET_SIZE_BYTES).is_some() {
                both.push(format!("Pool {} has target_size_bytes and target_size_ratio set", name(a)));
            }
            if a.is_off() && mode_in_force(c, subtree, a) == autoscale::WARN {
                let has = a.pool.pg_num_target;
                let list = if a.pg_num > has { &mut too_few } else { &mut too_many };
                list.push(format!("Pool {} has {has} placement groups, should have {}", name(a), a.pg_num));
            }
        }

        let used = subtree.pools.iter().map(Advice::expected_raw).sum::<f64>() / subtree.capacity as f64;
        if used > 1.0 && subtree.target_raw() > 0.0 {
            let names = |all: bool| {
                let pools = subtree.pools.iter().filter(|a| all || a.target_bytes > 0.0);
                pools.map(|a| format!("'{}'", name(a))).collect::<Vec<_>>().join(", ")
            };
            overcommitted.push(format!(
                "Pools [{}] overcommit available storage by {used:.3}x due to target_size_bytes {} on pools [{}]",
                names(true),
                short_size(subtree.target_raw() as u64),
                names(false)
            ));
        }
    }

    let mut checks = HealthCheckMap::default();
    for (code, summary, detail) in [
        ("POOL_TOO_FEW_PGS", "pools have too few placement groups", too_few),
        ("POOL_TOO_MANY_PGS", "pools have too many placement groups", too_many),
        (
            "POOL_HAS_TARGET_SIZE_BYTES_AND_RATIO",
            "pools have both target_size_bytes and target_size_ratio set",
            both,
        ),
        (
            "POOL_TARGET_SIZE_BYTES_OVERCOMMITTED",
            "subtrees have overcommitted pool target_size_bytes",
            overcommitted,
        ),
    ] {
        if !detail.is_empty() {
            checks.add(code, HealthStatus::Warn, format!("{} {summary}", detail.len()), detail.len(), detail);
        }
    }

    checks
}
