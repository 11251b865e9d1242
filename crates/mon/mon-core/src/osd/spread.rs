//! Pools whose replicas or shards can share a host although the cluster has a host for each. A cluster that
//! began on a single host has such a rule (`POOL_REPLICAS_SHARE_HOST`, not one of stock's codes).

use crate::state::View;
use mgr_core::upmaps::reach;
use std::collections::{BTreeMap, BTreeSet};
use types::PoolId;

/// Fewer hosts than this could not go on without one of them anyway.
const HOSTS_MIN: usize = 3;

/// The hosts that a pool's rule reaches, if its failure domain is the OSD.
///
/// They are counted by what the OSDs report: buckets can be made up, as on a machine for tests.
fn hosts_of_osd_rule(v: &View, pool: PoolId) -> Option<usize> {
    let map = &v.osd.map;
    let reached = reach(map, pool).filter(|reached| reached.domain == 0)?;
    let used = reached.weights.iter().filter(|(osd, weight)| **weight > 0.0 && map.is_in(**osd));
    Some(used.filter_map(|(osd, _)| v.osd.meta(*osd, "hostname")).collect::<BTreeSet<_>>().len())
}

/// True if a rule chooses among buckets. This is cheap, and so for nearly all rules.
fn chooses_buckets(v: &View, rule: i32) -> bool {
    use crush::op::{CHOOSE_FIRSTN, CHOOSE_INDEP, CHOOSELEAF_FIRSTN, CHOOSELEAF_INDEP};
    let mut steps = v.osd.map.crush.rule(rule).into_iter().flat_map(|rule| &rule.steps);
    steps.any(|step| {
        matches!(step.op, CHOOSE_FIRSTN | CHOOSELEAF_FIRSTN | CHOOSE_INDEP | CHOOSELEAF_INDEP)
            && step.arg2 > 0
    })
}

/// One line for each such pool.
pub(super) fn unspread_pools(v: &View) -> Vec<String> {
    let map = &v.osd.map;
    let mut by_rule: BTreeMap<i32, Option<usize>> = BTreeMap::new();
    let mut lines = Vec::new();
    for (id, pool) in map.pools.iter().filter(|(_, pool)| pool.size > 1) {
        let Some(rule) = map.pool_rule(pool).filter(|rule| !chooses_buckets(v, *rule)) else { continue };
        let hosts = *by_rule.entry(rule).or_insert_with(|| hosts_of_osd_rule(v, *id));
        if let Some(hosts) = hosts.filter(|hosts| *hosts >= HOSTS_MIN.max(pool.size.into())) {
            let name = map.pool_name(*id).unwrap_or_default();
            lines.push(format!(
                "pool '{name}' has the failure domain osd, although {hosts} hosts have its OSDs"
            ));
        }
    }
    lines
}
