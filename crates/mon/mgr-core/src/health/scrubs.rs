//! Checks of scrubs and repairs: PGs whose scrub is late, OSDs that keep repairing, and large omaps.

use crate::{Cluster, Manager};
use std::time::Duration;
use types::pgstat::PgStat;
use types::pool::{PoolOpt, opt};
use types::servicemap::{HealthCheckMap, HealthStatus};
use types::{PoolId, Utime};

/// `mon_health_max_detail`.
const SHOWN: usize = 50;
/// Our OSDs begin their schedule when the format level rises, and have so long to report that.
const FIRST_REPORTS: Duration = Duration::from_secs(60);

/// One kind of scrub that can be late.
struct Deadline {
    code: &'static str,
    participle: &'static str,
    interval: &'static str,
    pool_interval: i32,
    ratio: &'static str,
    stamp: fn(&PgStat) -> Utime,
}

const DEADLINES: [Deadline; 2] = [
    Deadline {
        code: "PG_NOT_SCRUBBED",
        participle: "scrubbed",
        interval: "osd_scrub_max_interval",
        pool_interval: opt::SCRUB_MAX_INTERVAL,
        ratio: "mon_warn_pg_not_scrubbed_ratio",
        stamp: |stat| stat.last_scrub_stamp,
    },
    Deadline {
        code: "PG_NOT_DEEP_SCRUBBED",
        participle: "deep-scrubbed",
        interval: "osd_deep_scrub_interval",
        pool_interval: opt::DEEP_SCRUB_INTERVAL,
        ratio: "mon_warn_pg_not_deep_scrubbed_ratio",
        stamp: |stat| stat.last_deep_scrub_stamp,
    },
];

pub(super) fn checks(mgr: &Manager, c: &Cluster<'_>, out: &mut HealthCheckMap) {
    DEADLINES.iter().for_each(|deadline| late(mgr, c, deadline, out));
    repairs(mgr, c, out);
    large_omaps(mgr, c, out);
}

fn late(mgr: &Manager, c: &Cluster<'_>, deadline: &Deadline, out: &mut HealthCheckMap) {
    let ratio = c.settings.num(deadline.ratio);
    let interval = c.settings.num(deadline.interval);
    if ratio <= 0.0 {
        return;
    }

    let ours_count = mgr.scrubs_since.is_some_and(|since| c.now.since(since) >= FIRST_REPORTS);
    let mut count = 0;
    let mut detail = Vec::new();
    for (id, pool) in c.osdmap.pools.iter() {
        let interval = match pool.opts.0.get(&deadline.pool_interval) {
            Some(PoolOpt::Double(own)) if *own > 0.0 => *own,
            _ => interval,
        };
        for (pg, stat) in mgr.pgmap.pool_pgs(*id) {
            let stamp = (deadline.stamp)(stat);
            let is_late = !stamp.is_zero() && c.now.since(stamp).as_secs_f64() > interval * (1.0 + ratio);
            if is_late && stat.state != 0 && (ours_count || !c.is_ours(stat.acting_primary)) {
                count += 1;
                if count <= SHOWN {
                    detail.push(format!("pg {pg} not {} since {stamp}", deadline.participle));
                }
            }
        }
    }

    if count > SHOWN {
        detail.push(format!("{} more pgs... ", count - SHOWN));
    }

    if count > 0 {
        let text = format!("{count} pgs not {} in time", deadline.participle);
        out.add(deadline.code, HealthStatus::Warn, text, count, detail);
    }
}

fn repairs(mgr: &Manager, c: &Cluster<'_>, out: &mut HealthCheckMap) {
    let limit = c.settings.num("mon_osd_warn_num_repaired") as i64;
    let failing = mgr.pgmap.osds.iter().filter(|(_, stat)| stat.num_shards_repaired > limit);
    let detail: Vec<String> = failing
        .map(|(osd, stat)| format!("osd.{osd} had {} reads repaired", stat.num_shards_repaired))
        .collect();
    if !detail.is_empty() {
        let text = format!("Too many repaired reads on {} OSDs", detail.len());
        out.add("OSD_TOO_MANY_REPAIRS", HealthStatus::Warn, text, detail.len(), detail);
    }
}

fn large_omaps(mgr: &Manager, c: &Cluster<'_>, out: &mut HealthCheckMap) {
    let count_in = |pool: PoolId| -> i64 {
        let counts = mgr.pgmap.pool_pgs(pool).map(|(_, stat)| stat.stats.sum.num_large_omap_objects);
        counts.fold(0, i64::saturating_add)
    };

    let mut total = 0i64;
    let mut detail = Vec::new();
    for (pool, name) in c.osdmap.pool_names.iter() {
        let count = count_in(*pool);
        if count > 0 {
            total = total.saturating_add(count);
            detail.push(format!("{count} large objects found in pool '{name}'"));
        }
    }

    if total > 0 {
        detail.push("Search the cluster log for 'Large omap object found' for more details.".to_owned());
        let text = format!("{total} large omap objects");
        out.add("LARGE_OMAP_OBJECTS", HealthStatus::Warn, text, total as usize, detail);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::World;
    use types::{Errno, OsdId};

    const DAY: u64 = 86_400;

    fn scrubbed_now() -> World {
        let mut w = World::new(3, 4);
        w.report();
        for stat in w.mgr.pgmap.pgs.values_mut() {
            (stat.last_scrub_stamp, stat.last_deep_scrub_stamp) = (w.now, w.now);
        }
        w
    }

    fn codes(w: &World) -> String {
        let mut out = HealthCheckMap::default();
        checks(&w.mgr, &w.cluster(), &mut out);
        let all = ["PG_NOT_SCRUBBED", "PG_NOT_DEEP_SCRUBBED", "OSD_TOO_MANY_REPAIRS", "LARGE_OMAP_OBJECTS"];
        all.into_iter().filter(|code| out.contains_key(*code)).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn late_scrubs_warn_at_stocks_ages() {
        let mut w = scrubbed_now();
        w.tick(10 * DAY);
        assert_eq!(codes(&w), "");

        w.tick(DAY);
        assert_eq!(codes(&w), "PG_NOT_SCRUBBED");
        w.tick(2 * DAY);
        assert_eq!(codes(&w), "PG_NOT_SCRUBBED PG_NOT_DEEP_SCRUBBED");
    }

    #[test]
    fn before_the_upgrade_is_finalized_our_osds_are_neither_late_nor_asked() {
        let mut w = scrubbed_now();
        let ours = [("osd_objectstore".to_owned(), "loligo".to_owned())];
        w.metadata = (0..3).map(|osd| (osd.to_string(), ours.clone().into())).collect();
        w.can_scrub = false;
        w.tick(100 * DAY);
        assert_eq!(codes(&w), "");

        for command in [
            r#"{"prefix":"pg repair","pgid":"1.0"}"#,
            r#"{"prefix":"osd scrub","who":"all"}"#,
            &format!(
                r#"{{"prefix":"osd pool scrub","who":{:?}}}"#,
                Vec::from_iter(w.osdmap.pool_names.values())
            ),
        ] {
            assert!(matches!(w.run(command).0, Err((Errno::EPERM, _))), "{command}");
        }

        w.can_scrub = true;
        w.tick(1);
        assert_eq!(codes(&w), "");
        w.tick(FIRST_REPORTS.as_secs());
        assert_eq!(codes(&w), "PG_NOT_SCRUBBED PG_NOT_DEEP_SCRUBBED");
    }

    #[test]
    fn more_than_ten_repairs_and_a_large_omap_warn() {
        let mut w = scrubbed_now();
        w.mgr.pgmap.osds.get_mut(&OsdId(1)).unwrap().num_shards_repaired = 10;
        assert_eq!(codes(&w), "");
        w.mgr.pgmap.osds.get_mut(&OsdId(1)).unwrap().num_shards_repaired = 11;
        w.mgr.pgmap.pgs.values_mut().next().unwrap().stats.sum.num_large_omap_objects = 1;
        assert_eq!(codes(&w), "OSD_TOO_MANY_REPAIRS LARGE_OMAP_OBJECTS");
    }
}
