//! [`DiskServiceWatch`]: notices a host whose `loligo-disks` is gone, by the heartbeat in its [`Report`].

use crate::Check;
use crate::disk_jobs::{PREFIX, Report};
use crate::standby::Heartbeat;
use std::collections::BTreeMap;
use std::time::Duration;

/// The code of the check.
pub const DISK_SERVICE_DOWN: &str = "DISK_SERVICE_DOWN";

/// The heartbeat of each host that sends one, out of the keys below [`PREFIX`].
pub fn heartbeats(stored: &BTreeMap<String, String>) -> BTreeMap<String, Heartbeat> {
    let heartbeat = |(key, text): (&String, &String)| {
        let host = key.strip_prefix(PREFIX)?.strip_suffix("/report")?;
        let report: Report = serde_json::from_str(text).ok()?;
        Some((host.to_owned(), report.heartbeat?))
    };
    stored.iter().filter_map(heartbeat).collect()
}

fn down(host: &str) -> Check {
    Check::warning(DISK_SERVICE_DOWN, format!("{host} does not run loligo-disks"))
}

/// What the leading steward has observed of the hosts.
#[derive(Debug, Default)]
pub struct DiskServiceWatch {
    /// Each host's last heartbeat, and when it was first seen.
    observed: BTreeMap<String, (Heartbeat, Duration)>,
    /// A line for each host whose heartbeat is overdue.
    pub checks: Vec<Check>,
}

impl DiskServiceWatch {
    /// Goes on from the checks that the last leader has stored: those hosts stay down until they beat.
    pub fn resume(stored: &[Check]) -> DiskServiceWatch {
        let checks = stored.iter().filter(|check| check.code == DISK_SERVICE_DOWN).cloned().collect();
        DiskServiceWatch { observed: BTreeMap::new(), checks }
    }

    /// Records one observation, at a time of any monotonic clock. A host that has no OSD may have left the
    /// cluster, so only `osd_hosts` are expected.
    pub fn observe(&mut self, heartbeats: &BTreeMap<String, Heartbeat>, osd_hosts: &[&str], now: Duration) {
        let seen_before = std::mem::take(&mut self.observed);
        let checks_before = std::mem::take(&mut self.checks);
        for (host, beat) in heartbeats.iter().filter(|(host, _)| osd_hosts.contains(&host.as_str())) {
            let (last, since) = seen_before.get(host).copied().unwrap_or((*beat, now));
            if last != *beat {
                self.observed.insert(host.clone(), (*beat, now));
                continue;
            }

            self.observed.insert(host.clone(), (last, since));
            let check = down(host);
            if beat.is_overdue(now.saturating_sub(since)) || checks_before.contains(&check) {
                self.checks.push(check);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk_jobs::report_key;

    fn minutes(count: u64) -> Duration {
        Duration::from_secs(60 * count)
    }

    /// Host `a` beats. Host `old` runs a release without heartbeats.
    fn beat_of_a(time: i64) -> BTreeMap<String, Heartbeat> {
        let report = Report { heartbeat: Some(Heartbeat { time, period: 60 }), ..Report::default() };
        let stored = [
            (report_key("a"), serde_json::to_string(&report).unwrap()),
            (report_key("old"), r#"{"disks":[],"osds":[],"last":null}"#.to_owned()),
        ];
        heartbeats(&stored.into())
    }

    #[test]
    fn a_service_is_down_from_its_fourth_missed_heartbeat_until_its_next() {
        let hosts = ["a", "old"];
        let mut watch = DiskServiceWatch::default();
        watch.observe(&beat_of_a(7), &hosts, minutes(10));
        watch.observe(&beat_of_a(7), &hosts, minutes(13));
        assert_eq!(watch.checks, []);

        watch.observe(&beat_of_a(7), &hosts, minutes(14));
        assert_eq!(watch.checks, [down("a")]);

        let mut successor = DiskServiceWatch::resume(&watch.checks);
        successor.observe(&beat_of_a(7), &hosts, minutes(0));
        assert_eq!(successor.checks, [down("a")]);

        successor.observe(&beat_of_a(8), &hosts, minutes(1));
        assert_eq!(successor.checks, []);
    }

    #[test]
    fn a_host_without_osds_is_not_missed() {
        let mut watch = DiskServiceWatch::default();
        watch.observe(&beat_of_a(7), &["a"], minutes(0));
        watch.observe(&beat_of_a(7), &["b"], minutes(60));
        assert_eq!(watch.checks, []);
    }
}
