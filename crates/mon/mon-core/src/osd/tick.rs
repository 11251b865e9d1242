//! What time does to the OSDMap: down becomes out, silent OSDs become down, blocklist entries end.

use super::beacons::Beacon;
use super::failure::Failures;
use super::flags::{set_state, set_weight};
use super::state::Pending;
use crate::state::View;
use mgr_core::pgmap::PgMap;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use types::logentry::LogPrio;
use types::osdmap::{OsdMap, flag, state};
use types::pool::flag as pool_flag;
use types::{OsdId, Utime};

/// No CRUSH tree is deeper.
const DEPTH_MAX: usize = 64;

/// True when all OSDs of the nearest bucket above `osd` that is of type `kind` or larger are down.
fn subtree_is_down(m: &OsdMap, osd: OsdId, kind: i32) -> bool {
    let above = std::iter::successors(m.crush.parent(osd.0), |id| m.crush.parent(*id));
    let bucket = above.take(DEPTH_MAX).find(|id| m.crush.item_type(*id).is_some_and(|t| t >= kind));
    bucket.is_some_and(|b| m.crush.devices_under(b).iter().all(|o| !m.is_up(OsdId(*o))))
}

/// True if `count` OSDs, which are up or in, may become one fewer. As in stock, it is the share before the
/// change that must reach `ratio`. Only a ratio of 0 lets the last one go.
pub(super) fn may_lose_one(count: f64, map: &OsdMap, ratio: f64) -> bool {
    let share = count / (map.num_osds() as f64).max(1.0);
    ratio <= 0.0 || (count > 1.0 && share >= ratio)
}

impl Pending<'_> {
    /// Every OSD has its whole grace from `now` on.
    pub(crate) fn restart_timeouts(&mut self, now: Utime) {
        self.beacons.values_mut().for_each(|beacon| beacon.at = now);
        self.down_since.values_mut().for_each(|since| *since = now);
        // Reporters repeat what still holds.
        *self.failures = Failures::default();
    }

    /// An OSD without a beacon for `mon_osd_report_timeout` is down, once it has missed two.
    pub(crate) fn silent_osds(&mut self, v: &View) {
        let limit = v.cfg.settings.secs("mon_osd_report_timeout").max(Duration::from_secs(1));
        let is_overdue = |beacon: &Beacon| v.now.since(beacon.at) > limit.max(2 * beacon.interval);
        let silent: Vec<OsdId> = v
            .osd
            .map
            .osds()
            .filter(|o| v.osd.map.is_up(*o))
            .filter(|o| self.beacons.get(o).is_none_or(is_overdue))
            .collect();

        for o in silent {
            match self.beacons.get(&o) {
                None => drop(self.beacons.insert(o, Beacon::awaited(v.now))),
                Some(_) if self.can_mark_down(v, o) => {
                    self.mark_down(v, o, "no beacon");
                }
                Some(_) => {}
            }
        }
    }

    pub(crate) fn down_to_out(&mut self, v: &View) {
        // The interval runs while an OSD is both down and in, however it came to that.
        let map = self.peek();
        let waiting: BTreeSet<OsdId> = map.osds().filter(|o| map.is_down(*o) && map.is_in(*o)).collect();
        self.down_since.retain(|o, _| waiting.contains(o));
        for o in waiting {
            self.down_since.entry(o).or_insert(v.now);
        }

        let interval = v.cfg.settings.secs("mon_osd_down_out_interval");
        if interval.is_zero() || v.osd.map.has_flag(flag::NOOUT) {
            return;
        }

        let ratio = v.cfg.settings.num("mon_osd_min_in_ratio");
        let limit = v.osd.map.crush.type_id(&v.cfg.settings.text("mon_osd_down_out_subtree_limit"));
        let due: Vec<OsdId> = self
            .down_since
            .iter()
            .filter(|(o, since)| {
                let m = &v.osd.map;
                m.exists(**o)
                    && m.is_down(**o)
                    && m.is_in(**o)
                    && m.flags_of(**o) & state::NOOUT == 0
                    && v.now.since(**since) >= interval
            })
            .map(|(o, _)| *o)
            .collect();

        for o in due {
            let m = self.peek();
            if limit.is_some_and(|kind| kind > 0 && subtree_is_down(m, o, kind)) {
                // Once a part of it is back, the rest has the whole interval again.
                self.down_since.insert(o, v.now);
                continue;
            }

            if !may_lose_one(m.num_in() as f64, m, ratio) {
                continue;
            }

            let old = m.weight_of(o);
            let next = self.next();
            set_weight(next, o, 0);
            set_state(next, o, state::AUTOOUT, true);
            Arc::make_mut(&mut next.osd_xinfo)[o.0 as usize].old_weight = old;
            self.down_since.remove(&o);

            let secs = interval.as_secs();
            v.clog(LogPrio::INFO, format!("Marking osd.{o} out (has been down for {secs} seconds)"));
        }
    }

    /// Pools over their quota.
    pub(crate) fn full_flags(&mut self, v: &View, pgs: &PgMap) {
        let over: Vec<_> = v
            .osd
            .map
            .pools
            .iter()
            .filter_map(|(id, p)| {
                let sum = pgs.pool_sum(*id);
                let over = (p.quota_max_objects > 0 && sum.num_objects as u64 >= p.quota_max_objects)
                    || (p.quota_max_bytes > 0 && sum.num_bytes as u64 >= p.quota_max_bytes);

                // A new leader's sums are too low until every PG has reported.
                let is_known = || pgs.has_reports_of(*id);
                let has_quota = p.quota_max_objects > 0 || p.quota_max_bytes > 0;
                let changes = match p.has_flag(pool_flag::FULL_QUOTA) {
                    // Older releases left `FULL` out.
                    true if over => !p.has_flag(pool_flag::FULL),
                    true => !has_quota || is_known(),
                    false => over,
                };
                changes.then_some((*id, over))
            })
            .collect();

        for (id, over) in over {
            let name = v.osd.map.pool_name(id).unwrap_or_default().to_owned();
            if let Some(p) = self.pool_mut(id) {
                // (`fullness::mark_pools` does the rest.)
                let bits = pool_flag::FULL_QUOTA;
                if over { p.flags |= bits } else { p.flags &= !bits }
            }

            let text = if over {
                format!("pool '{name}' is full (reached quota's max_bytes or max_objects)")
            } else {
                format!("pool '{name}' no longer out of quota; removing NO_QUOTA flag")
            };
            v.clog(if over { LogPrio::WARN } else { LogPrio::INFO }, text);
        }
    }
}
