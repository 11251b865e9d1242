//! [`Advice`]: how many PGs each pool should have, as stock's module `pg_autoscaler` counts.
//!
//! The OSDs under a CRUSH root offer `mon_target_pg_per_osd` copies of PGs each. A pool gets the share of
//! them that it uses, or is expected to use, of their space. Pools with the flag `bulk` divide what is left.

use crate::Cluster;
use crate::pgmap::PgMap;
use crate::shards;
use crate::upmaps::reach;
use std::collections::BTreeMap;
use types::pool::{PgPool, PoolOpt, flag, opt};
use types::{OsdId, PoolId};

/// The least advice, for a pool without `pg_num_min`.
const PG_NUM_MIN: u32 = 32;
/// Advice is followed only when it is off by more than this factor.
const THRESHOLD: u64 = 3;

/// A pool's option that is a number above 0.
pub(super) fn option(pool: &PgPool, key: i32) -> Option<f64> {
    let number = match pool.opts.0.get(&key)? {
        PoolOpt::Int(n) => *n as f64,
        PoolOpt::Double(f) => *f,
        PoolOpt::Str(_) => return None,
    };
    (number > 0.0).then_some(number)
}

/// The pools whose rules reach the same OSDs.
pub(crate) struct Subtree<'a> {
    /// CRUSH weights.
    pub osds: BTreeMap<OsdId, f64>,
    /// Bytes on all of them.
    pub capacity: u64,
    /// Some of the OSDs belong to another subtree too, so the shares are not to be trusted.
    pub overlaps: bool,
    pub pools: Vec<Advice<'a>>,
}

/// A pool's size, what is expected of it, and the number of PGs for that.
pub(crate) struct Advice<'a> {
    pub id: PoolId,
    pub pool: &'a PgPool,
    /// Bytes of clients.
    pub stored: u64,
    /// Raw bytes for each of them.
    pub rate: f64,
    /// `target_size_bytes`, unless a ratio is set.
    pub target_bytes: f64,
    pub target_ratio: f64,
    pub bias: f64,
    /// `target_ratio` as a share of the space that no `target_bytes` claim.
    pub effective_ratio: f64,
    /// Share of the space that it uses, or is expected to use.
    pub capacity_ratio: f64,
    /// PGs for its share.
    pub ideal: f64,
    /// The same as a power of two, within the pool's bounds.
    pub pg_num: u32,
}

impl<'a> Advice<'a> {
    fn new(pgs: &PgMap, c: &Cluster<'_>, id: PoolId, pool: &'a PgPool) -> Advice<'a> {
        let target_ratio = option(pool, opt::TARGET_SIZE_RATIO);
        Advice {
            id,
            pool,
            stored: pgs.pool_sum(id).num_bytes.max(0) as u64,
            rate: shards::raw_factor(c.osdmap, pool),
            target_bytes: option(pool, opt::TARGET_SIZE_BYTES)
                .filter(|_| target_ratio.is_none())
                .unwrap_or(0.0),
            target_ratio: target_ratio.unwrap_or(0.0),
            bias: option(pool, opt::PG_AUTOSCALE_BIAS).unwrap_or(1.0),
            effective_ratio: 0.0,
            capacity_ratio: 0.0,
            ideal: 0.0,
            pg_num: pool.pg_num_target,
        }
    }

    /// Raw bytes that it uses, or is expected to use by `target_bytes`.
    pub fn expected_raw(&self) -> f64 {
        (self.stored as f64).max(self.target_bytes) * self.rate
    }

    pub fn is_bulk(&self) -> bool {
        self.pool.has_flag(flag::BULK)
    }

    /// True if the pool's target is too far from the advice.
    pub fn is_off(&self) -> bool {
        let advised = u64::from(self.pg_num);
        let target = u64::from(self.pool.pg_num_target);
        (advised > target * THRESHOLD || advised * THRESHOLD < target) && self.capacity_ratio <= 1.0
    }

    /// Gives it so many copies of PGs.
    fn grant(&mut self, copies: f64) {
        self.ideal = copies / f64::from(self.pool.size.max(1)) * self.bias;
        let min = option(self.pool, opt::PG_NUM_MIN).map_or(PG_NUM_MIN, |n| n as u32);
        let max = option(self.pool, opt::PG_NUM_MAX).map_or(u32::MAX, |n| n as u32);
        self.pg_num = nearest_power_of_two(self.ideal).max(min).min(max);
    }
}

impl Subtree<'_> {
    /// Raw bytes that `target_size_bytes` claim.
    pub fn target_raw(&self) -> f64 {
        self.pools.iter().map(|a| a.target_bytes * a.rate).sum()
    }

    fn divide(&mut self, pgs_per_osd: f64) {
        let capacity = self.capacity.max(1) as f64;
        let unclaimed = 1.0 - (self.target_raw() / capacity).min(1.0);
        let ratios: f64 = self.pools.iter().map(|a| a.target_ratio).sum();
        for a in &mut self.pools {
            if a.target_ratio > 0.0 {
                a.effective_ratio = a.target_ratio / ratios * unclaimed;
            }
            a.capacity_ratio = (a.expected_raw() / capacity).max(a.effective_ratio);
        }

        let mut left = self.osds.len() as f64 * pgs_per_osd;
        let mut grant_by_use = |a: &mut Advice<'_>| {
            let copies = a.capacity_ratio * left;
            a.grant(copies);
            left = (left - copies.floor()).max(0.0);
        };

        let (bulk, others): (Vec<_>, Vec<_>) = self.pools.iter_mut().partition(|a| a.is_bulk());
        others.into_iter().for_each(&mut grant_by_use);

        // A bulk pool gets an even share of the rest, unless it uses more than that.
        let mut sharing = bulk.len();
        let mut even = Vec::new();
        for a in bulk {
            if a.capacity_ratio > 1.0 / sharing as f64 {
                grant_by_use(a);
                sharing -= 1;
            } else {
                even.push(a);
            }
        }

        even.into_iter().for_each(|a| a.grant(left / sharing as f64));
    }
}

/// Of two that are equally near, the greater.
fn nearest_power_of_two(n: f64) -> u32 {
    let above = (n as u32).clamp(1, 1 << 30).next_power_of_two();
    let below = above / 2;
    if below > 0 && n - f64::from(below) < f64::from(above) - n { below } else { above }
}

/// Advice for all pools.
pub(crate) fn advise<'a>(pgs: &PgMap, c: &Cluster<'a>) -> Vec<Subtree<'a>> {
    let map = c.osdmap;
    let mut subtrees: Vec<Subtree<'a>> = Vec::new();

    // Many pools have the same rule.
    let mut by_rule: BTreeMap<Option<i32>, usize> = BTreeMap::new();
    for (id, pool) in map.pools.iter() {
        let at = *by_rule.entry(map.pool_rule(pool)).or_insert_with(|| {
            let osds = reach(map, *id).unwrap_or_default().weights;
            subtrees.iter().position(|s| s.osds.keys().eq(osds.keys())).unwrap_or_else(|| {
                let sizes = osds.keys().filter_map(|osd| pgs.osds.get(osd)).map(|s| s.statfs.total);
                let capacity = sizes.fold(0, u64::saturating_add);
                let mut overlaps = false;
                for other in subtrees.iter_mut().filter(|s| s.osds.keys().any(|osd| osds.contains_key(osd))) {
                    (other.overlaps, overlaps) = (true, true);
                }
                subtrees.push(Subtree { osds, capacity, overlaps, pools: Vec::new() });
                subtrees.len() - 1
            })
        });
        subtrees[at].pools.push(Advice::new(pgs, c, *id, pool));
    }

    let pgs_per_osd = c.settings.num("mon_target_pg_per_osd").max(1.0);
    subtrees.iter_mut().for_each(|s| s.divide(pgs_per_osd));
    subtrees
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn powers_of_two_nearby() {
        let got = [0.0, 1.0, 2.9, 3.0, 5.0, 6.0, 100.0, f64::NAN, 1e30].map(nearest_power_of_two);
        assert_eq!(got, [1, 1, 2, 4, 4, 8, 128, 1, 1 << 30]);
    }
}
