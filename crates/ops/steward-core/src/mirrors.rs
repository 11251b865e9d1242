//! [`MirrorWatch`]: notices a mirror daemon that should run, and does not.
//!
//! The service map forgets a daemon that is gone, so the Ceph users say which ones are expected. By
//! convention a mirror daemon logs in as `client.rbd-mirror.NAME`, and `deploy` takes a monitor's name.

use crate::Check;
use serde_json::Value;
use std::collections::BTreeSet;

/// The code of the check.
pub const MIRROR_DOWN: &str = "RBD_MIRROR_DOWN";
const ID_PREFIX: &str = "rbd-mirror.";

/// The `NAME` of each mirror daemon's user in the output of `auth ls`.
pub fn users(auth: &Value) -> BTreeSet<String> {
    let entities =
        auth["auth_dump"].as_array().into_iter().flatten().filter_map(|user| user["entity"].as_str());
    let names = entities.filter_map(|entity| entity.strip_prefix("client.")?.strip_prefix(ID_PREFIX));
    names.map(str::to_owned).collect()
}

/// The `NAME` of each mirror daemon in the output of `service dump`. Stock's reports no prefix.
pub fn running(service_map: &Value) -> BTreeSet<String> {
    let daemons = service_map["services"]["rbd-mirror"]["daemons"].as_object().into_iter().flatten();
    let ids = daemons.filter_map(|(_, daemon)| daemon["metadata"]["id"].as_str());
    ids.map(|id| id.strip_prefix(ID_PREFIX).unwrap_or(id).to_owned()).collect()
}

/// The memory between two observations. A new manager begins with an empty service map, so one observation
/// proves nothing.
#[derive(Debug, Default)]
pub struct MirrorWatch {
    missed: BTreeSet<String>,
    /// A line for each daemon that was missing at the last two observations.
    pub checks: Vec<Check>,
}

impl MirrorWatch {
    /// Goes on from the checks that the last leader has stored.
    pub fn resume(stored: &[Check]) -> MirrorWatch {
        let checks: Vec<Check> = stored.iter().filter(|check| check.code == MIRROR_DOWN).cloned().collect();
        let name = |check: &Check| Some(check.message.split(' ').next()?.strip_prefix(ID_PREFIX)?.to_owned());
        MirrorWatch { missed: checks.iter().filter_map(name).collect(), checks }
    }

    /// Records one observation. A user that is not named for a monitor may be left from a former host, so it
    /// counts only while no mirror daemon runs at all.
    pub fn observe(&mut self, users: &BTreeSet<String>, running: &BTreeSet<String>, monitors: &[&str]) {
        let is_expected = |name: &&String| running.is_empty() || monitors.contains(&name.as_str());
        let missing: BTreeSet<String> = users.difference(running).filter(is_expected).cloned().collect();

        let check = |name: &String| Check::warning(MIRROR_DOWN, format!("{ID_PREFIX}{name} does not run"));
        self.checks = missing.intersection(&self.missed).map(check).collect();
        self.missed = missing;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn observe(watch: &mut MirrorWatch, ids: &[&str]) -> Vec<String> {
        let entities =
            ["client.admin", "client.rbd-mirror-peer", "client.rbd-mirror.a", "client.rbd-mirror.old"];
        let auth = json!({"auth_dump": entities.map(|entity| json!({"entity": entity}))});
        let mut daemons = json!({"summary": ""});
        for id in ids {
            daemons[*id] = json!({"metadata": {"id": id}});
        }
        let service_map = json!({"services": {"rbd-mirror": {"daemons": daemons}}});

        watch.observe(&users(&auth), &running(&service_map), &["a", "b"]);
        watch.checks.iter().map(|check| check.message.clone()).collect()
    }

    #[test]
    fn a_daemon_is_down_when_two_observations_miss_it() {
        let mut watch = MirrorWatch::default();
        assert!(observe(&mut watch, &["other"]).is_empty());
        assert_eq!(observe(&mut watch, &["other"]), ["rbd-mirror.a does not run"]);

        let mut successor = MirrorWatch::resume(&watch.checks);
        assert_eq!(observe(&mut successor, &["other"]), ["rbd-mirror.a does not run"]);
        assert!(observe(&mut successor, &["rbd-mirror.a"]).is_empty());
    }

    #[test]
    fn a_user_of_no_monitor_counts_only_while_no_daemon_runs() {
        let mut watch = MirrorWatch::default();
        observe(&mut watch, &["a"]);
        assert!(observe(&mut watch, &["a"]).is_empty());

        observe(&mut watch, &[]);
        assert_eq!(observe(&mut watch, &[]), ["rbd-mirror.a does not run", "rbd-mirror.old does not run"]);
    }
}
