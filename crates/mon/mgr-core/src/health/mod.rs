//! Health checks that follow from the reports of daemons. Codes and texts are stock's.
//!
//! Each check is computed from the reports of the moment. Mutes, and checks that follow from the maps alone,
//! are the monitor's.

mod devices;
mod mirrors;
mod pgs;
mod scrubs;
mod steward;

use crate::commands::crash;
use crate::pgmap::PgMap;
use crate::{Cluster, Manager};
use std::collections::BTreeMap;
use types::servicemap::{HealthCheckMap, HealthStatus};

impl Manager {
    /// Adds the manager's checks. They come last: alerts of stores do not replace other checks.
    pub fn checks(&self, c: &Cluster<'_>, out: &mut HealthCheckMap) {
        let stuck = c.settings.secs("mon_pg_stuck_threshold");
        pgs::checks(&self.pgmap, c.now, c.now.since(self.since), stuck, out);
        scrubs::checks(self, c, out);
        self.slow_disks.checks(out);

        out.0.extend(self.autoscaler.checks.0.clone());
        crate::resize::checks(c.osdmap, out);
        crashes(c, out);
        devices::checks(c, out);
        steward::checks(c, c.now.since(self.since), out);
        mirrors::checks(&self.services, out);
        store_alerts(&self.pgmap, out);
    }

    /// Daemons with slow requests: name, how many, seconds that the oldest has been waiting.
    pub fn slow_ops(&self) -> Vec<(String, u64, u64)> {
        let slow = self.daemons.values().filter(|d| d.slow.number > 0);
        slow.map(|d| (d.name.clone(), d.slow.number, d.slow.oldest_secs)).collect()
    }
}

/// Crashes that nobody has archived yet.
fn crashes(c: &Cluster<'_>, out: &mut HealthCheckMap) {
    const SHOWN: usize = 30;
    let mut detail = crash::recent(c);
    let n = detail.len();
    if n == 0 {
        return;
    }

    if n > SHOWN {
        detail.truncate(SHOWN);
        detail.push(format!("and {} more", n - SHOWN));
    }

    out.add("RECENT_CRASH", HealthStatus::Warn, format!("{n} daemons have recently crashed"), n, detail);
}

/// Alerts of the OSDs' stores (`osd_stat_t::os_alerts`; stock's BlueStore has some). An OSD speaks of itself
/// only, and under no code that another check has.
fn store_alerts(pgmap: &PgMap, out: &mut HealthCheckMap) {
    const SHOWN: usize = 50;
    let mut by_code: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (osd, s) in &pgmap.osds {
        for (code, text) in s.os_alerts.values().flatten() {
            by_code.entry(code).or_default().push(format!(" osd.{osd} {text}"));
        }
    }

    by_code.retain(|code, _| !out.contains_key(*code));
    for (code, mut detail) in by_code {
        let n = detail.len();
        detail.truncate(SHOWN);
        out.add(code, HealthStatus::Warn, format!("{n} OSD(s){}", meaning(code)), n, detail);
    }
}

/// Stock's words for an alert; none for a code that it does not know.
fn meaning(code: &str) -> &'static str {
    match code {
        "BLUEFS_SPILLOVER" => " experiencing BlueFS spillover",
        "BLUESTORE_NO_COMPRESSION" => " have broken BlueStore compression",
        "BLUESTORE_LEGACY_STATFS" => " reporting legacy (not per-pool) BlueStore stats",
        "BLUESTORE_DISK_SIZE_MISMATCH" => {
            " have dangerous mismatch between BlueStore block device and free list sizes"
        }
        "BLUESTORE_NO_PER_PG_OMAP" => " reporting legacy (not per-pg) BlueStore omap",
        "BLUESTORE_NO_PER_POOL_OMAP" => " reporting legacy (not per-pool) BlueStore omap usage stats",
        "BLUESTORE_SPURIOUS_READ_ERRORS" => " have spurious read errors",
        "PG_LOG_HOLE" => " have missed changes of a PG, and booted again to fetch them",
        _ => "",
    }
}
