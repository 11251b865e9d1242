//! The page for Prometheus, with the names and labels of stock's exporter, so that its dashboards show this
//! cluster.
//!
//! Only what is known here is on it: no series stands for a counter that nobody counts. The listener is the
//! shell's business.

mod daemons;
mod page;
mod pools;

use crate::counters::{COUNTER, Counters, HISTOGRAM, LONG_RUN_AVG, TIME};
use crate::{Cluster, Manager};
use page::{Page, metric_name};
use std::collections::BTreeMap;
use types::servicemap::{HealthCheckMap, HealthStatus};

impl Manager {
    /// The page for Prometheus. `health` has all checks; `overall` is the cluster's status without the muted
    /// ones.
    pub fn metrics(&self, c: &Cluster<'_>, health: &HealthCheckMap, overall: HealthStatus) -> String {
        let mut p = Page::default();
        self.health_metrics(&mut p, health, overall);
        daemons::mons(&mut p, c);
        daemons::osds(&mut p, self, c);
        daemons::mdss(&mut p, c);
        pools::pools(&mut p, &self.pgmap, c.osdmap);
        pools::pgs(&mut p, &self.pgmap, c.osdmap);
        self.counter_metrics(&mut p);
        p.text()
    }

    fn health_metrics(&self, p: &mut Page, checks: &HealthCheckMap, overall: HealthStatus) {
        let status = match overall {
            HealthStatus::Ok => 0.0,
            HealthStatus::Warn => 1.0,
            HealthStatus::Err => 2.0,
        };

        p.untyped("health_status", "Cluster health status", &[], status);
        for (code, c) in checks.iter() {
            let labels = [("name", code.as_str()), ("severity", c.severity.name())];
            p.gauge("health_detail", "healthcheck status by type (0=inactive, 1=active)", &labels, 1.0);
        }

        for d in self.daemons.values().filter(|d| d.slow.is_reported) {
            let labels = [("type", "SLOW_OPS"), ("ceph_daemon", d.name.as_str())];
            let help = "Health metrics for Ceph daemons";
            p.gauge("daemon_health_metrics", help, &labels, d.slow.number as f64);
        }

        let slow: u64 = self.daemons.values().map(|d| d.slow.number).sum();
        let help = "OSD or Monitor requests taking a long time to process";
        p.gauge("healthcheck_slow_ops", help, &[], slow as f64);
    }

    /// Everything that daemons count. A daemon cannot add to the metrics that this page has already.
    fn counter_metrics(&self, p: &mut Page) {
        let taken = p.names();

        // (Of two sessions of one daemon the newer one speaks.)
        let daemons: BTreeMap<&str, &Counters> =
            self.daemons.values().map(|d| (d.name.as_str(), &d.counters)).collect();
        for (daemon, counters) in daemons {
            let labels = [("ceph_daemon", daemon)];
            for (kind, r) in counters.iter().filter(|(k, _)| k.bits & HISTOGRAM == 0) {
                let name = metric_name(&kind.path);
                let value = match kind.bits & TIME {
                    0 => r.value as f64,
                    _ => r.value as f64 / 1e9,
                };

                let stat = if kind.bits & (COUNTER | LONG_RUN_AVG) != 0 { "counter" } else { "gauge" };
                let mut add = |name: &str, stat, what: &str, value| {
                    if !taken.contains(name) {
                        p.add(name, stat, &format!("{}{what}", kind.about), &labels, value);
                    }
                };

                if kind.bits & LONG_RUN_AVG == 0 {
                    add(&name, stat, "", value);
                } else {
                    add(&format!("{name}_sum"), stat, " Total", value);
                    add(&format!("{name}_count"), "counter", " Count", r.count as f64);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::World;
    use types::servicemap::{HealthCheckMap, HealthStatus};

    #[test]
    fn dashboards_find_their_series() {
        let mut w = World::new(3, 4);
        w.rename_pool("a\"b");
        w.report();

        let text = w.mgr.metrics(&w.cluster(), &HealthCheckMap::default(), HealthStatus::Warn);
        for line in [
            "ceph_health_status 1.0",
            "ceph_osd_up{ceph_daemon=\"osd.0\"} 1.0",
            "ceph_osd_in{ceph_daemon=\"osd.2\"} 1.0",
            "ceph_mon_quorum_status{ceph_daemon=\"mon.a\"} 1.0",
            "ceph_pg_total{pool_id=\"1\"} 4.0",
            "ceph_osd_flag_noup 0.0",
        ] {
            assert!(text.lines().any(|l| l == line), "no {line} in:\n{text}");
        }
        assert!(text.contains(r#"name="a\"b""#), "labels are quoted");

        // Every series has its type before it, once.
        for l in text.lines().filter(|l| !l.starts_with('#') && !l.is_empty()) {
            let name = l.split(['{', ' ']).next().unwrap_or_default();
            assert_eq!(text.matches(&format!("# TYPE {name} ")).count(), 1, "{name}");
        }
    }
}
