//! Pools carry what their fullest OSD says, as in stock's `OSDMonitor::encode_pending`: clients hold writes
//! to a full pool back.
//!
//! An OSD counts for the pools whose CRUSH rule can choose it, while it is up and in.

use std::collections::BTreeSet;
use std::sync::Arc;
use types::OsdId;
use types::osdmap::{OsdMap, state};
use types::pool::{PgPool, flag};

const ALL: u64 = flag::FULL | flag::BACKFILLFULL | flag::NEARFULL;

/// Brings the pools' flags in `next` up to date. `next` will be a map of its own epoch, one behind its
/// number.
pub(super) fn mark_pools(next: &mut OsdMap) {
    let levels = [
        (state::FULL, flag::FULL),
        (state::BACKFILLFULL, flag::BACKFILLFULL),
        (state::NEARFULL, flag::NEARFULL),
    ];

    let counts = |o: &OsdId| next.is_up(*o) && next.is_in(*o);
    let osds: Vec<(OsdId, u32)> = next.osds().filter(counts).map(|o| (o, next.state_of(o))).collect();
    let any = osds.iter().any(|(_, s)| s & (state::FULL | state::BACKFILLFULL | state::NEARFULL) != 0);
    if !any && !next.pools.values().any(|p| p.flags & (ALL | flag::FULL_QUOTA) != 0) {
        return;
    }

    let mut changes = Vec::new();
    for (id, pool) in next.pools.iter() {
        let devices = devices_of(next, pool);
        let worst =
            levels.iter().find(|(bit, _)| osds.iter().any(|(o, s)| s & bit != 0 && devices.contains(&o.0)));
        // A pool over its quota is full, whatever its OSDs say.
        let over_quota = pool.flags & flag::FULL_QUOTA != 0;
        let flags = if over_quota { flag::FULL } else { worst.map_or(0, |(_, f)| *f) };
        if pool.flags & ALL != flags {
            changes.push((*id, pool.flags & !ALL | flags));
        }
    }

    if changes.is_empty() {
        return;
    }

    let epoch = next.epoch.next();
    let pools = Arc::make_mut(&mut next.pools);
    for (id, flags) in changes {
        if let Some(p) = pools.get_mut(&id) {
            let p = Arc::make_mut(p);
            (p.flags, p.last_change) = (flags, epoch);
        }
    }
}

/// The devices that a pool's rule may choose.
fn devices_of(m: &OsdMap, pool: &PgPool) -> BTreeSet<i32> {
    let rule = m.pool_rule(pool).and_then(|r| m.crush.rule(r));
    let takes = rule.into_iter().flat_map(|r| &r.steps).filter(|s| s.op == crush::op::TAKE);
    takes.flat_map(|s| m.crush.devices_under(s.arg1)).collect()
}
