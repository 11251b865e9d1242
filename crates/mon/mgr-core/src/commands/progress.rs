//! `progress *`, and the module's turns: at each new map, and at each tick.

use super::run::Run::{self, Change, Read};
use crate::progress::{COMPLETED_KEY, Progress};
use crate::{Cluster, Manager, ManagerEffects};
use command::print::pretty;
use command::{Answer, CommandRequest, text, text_outs};
use serde_json::Value;
use types::osdmap::OsdMap;

pub(super) const TABLE: &[(&str, Run)] = &[
    ("progress", Read(list)),
    ("progress json", Read(json)),
    ("progress clear", Change(clear)),
    ("progress on", Change(on_off)),
    ("progress off", Change(on_off)),
];

const ENABLED: &str = "mgr/progress/enabled";
const MAX: &str = "mgr/progress/max_completed_events";
/// Completed events that are kept without that option.
const MAX_DEFAULT: usize = 50;

fn enabled(cluster: &Cluster<'_>) -> bool {
    cluster.options.get(ENABLED).is_none_or(|v| v == "true")
}

/// Completed events that another manager kept.
pub(crate) fn load(cluster: &Cluster<'_>) -> Progress {
    Progress::load(cluster.keys.get(COMPLETED_KEY).map(|b| &**b))
}

/// The map changed from `before`.
pub(crate) fn map_changed(mgr: &mut Manager, cluster: &Cluster<'_>, before: &OsdMap) {
    if enabled(cluster) {
        mgr.progress.map_changed(before, cluster.osdmap, &mgr.pgmap, cluster.now, || cluster.new_id());
    }
}

/// Somebody says how far an event is.
pub(crate) fn update_event(
    all: &mut Progress,
    c: &Cluster<'_>,
    id: &str,
    message: &str,
    refs: Value,
    part: f64,
) {
    if enabled(c) {
        all.update_remote(id, message, refs, part, c.now);
    }
}

/// The same event is over; with a reason it failed.
pub(crate) fn ended(
    all: &mut Progress,
    c: &Cluster<'_>,
    id: &str,
    message: &str,
    refs: Value,
    failed: Option<String>,
) {
    if enabled(c) {
        all.update_remote(id, message, refs, 0.0, c.now);
        all.ended(id, failed, c.now);
    }
}

/// Checks how far everything is, and keeps completed events.
pub(crate) fn tick(mgr: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects) {
    if mgr.progress.is_busy() {
        mgr.progress.refresh(&mgr.pgmap, cluster.osdmap.epoch, cluster.now, || cluster.new_id());
    }
    keep(mgr, cluster, out);
}

fn keep(mgr: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects) {
    let max = cluster.options.get(MAX).and_then(|v| v.parse().ok()).unwrap_or(MAX_DEFAULT);
    if let Some(kept) = mgr.progress.take_changed(max) {
        out.set_key(COMPLETED_KEY, &kept);
    }
}

fn list(mgr: &Manager, cluster: &Cluster<'_>, _: &CommandRequest) -> Answer {
    match mgr.progress.text(cluster.now) {
        Some(t) => text(t),
        None => text_outs("", "Nothing in progress"),
    }
}

fn json(mgr: &Manager, cluster: &Cluster<'_>, _: &CommandRequest) -> Answer {
    text(pretty(&mgr.progress.json(cluster.now)))
}

fn clear(mgr: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects, _: &CommandRequest) -> Answer {
    mgr.progress.clear();
    keep(mgr, cluster, out);
    text("")
}

fn on_off(mgr: &mut Manager, cluster: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    let on = a.prefix == "progress on";
    let label = if on { "enabled" } else { "disabled" };
    if enabled(cluster) == on {
        return text_outs("", format!("progress already {label}!"));
    }

    out.set_option(ENABLED, if on { "true" } else { "false" });
    if !on {
        mgr.progress.clear();
        keep(mgr, cluster, out);
    }

    text_outs("", format!("progress {label}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{CLEAN, World};
    use std::sync::Arc;
    use types::OsdId;
    use types::pgstat::pg_state;

    const MOVING: u64 = pg_state::ACTIVE | pg_state::DEGRADED;

    fn mark(w: &mut World, osd: OsdId, weight: u32) {
        w.change(|m| Arc::make_mut(&mut m.osd_weight)[osd.0 as usize] = weight);
    }

    #[test]
    fn an_event_is_kept_when_its_pgs_are_clean() {
        let mut w = World::new(4, 8);
        w.report();
        let osd = w.mgr.pgmap.pgs.values().next().unwrap().acting[0];
        mark(&mut w, osd, 0);
        w.report_as(|_| MOVING, |_| Default::default());
        assert!(w.tick(1).mon_commands.is_empty(), "nothing is complete");

        let v = w.json(r#"{"prefix":"progress json"}"#);
        assert_eq!(v["events"][0]["message"], format!("Rebalancing after osd.{osd} marked out"));
        assert_eq!(v["events"][1]["message"], "Global Recovery Event");

        w.report_as(|_| CLEAN, |_| Default::default());
        let mon_commands = w.tick(1).mon_commands;
        assert_eq!((mon_commands.len(), &mon_commands[0]["prefix"]), (1, &"config-key set".into()));

        let v = w.json(r#"{"prefix":"progress json"}"#);
        assert_eq!(v["completed"].as_array().unwrap().len(), 2);

        // The next manager reads them from the keys.
        let mut next = World::new(4, 8);
        next.keys = w.keys.clone();
        next.restart();
        assert_eq!(next.json(r#"{"prefix":"progress json"}"#)["completed"], v["completed"]);
    }

    #[test]
    fn off_is_an_option_and_forgets_all() {
        let mut w = World::new(4, 8);
        w.report();
        mark(&mut w, OsdId(0), 0);

        let (answer, _) = w.run(r#"{"prefix":"progress off"}"#);
        assert_eq!(answer.unwrap().outs, "progress disabled");
        assert_eq!(w.options[ENABLED], "false");
        mark(&mut w, OsdId(1), 0);

        let (answer, _) = w.run(r#"{"prefix":"progress"}"#);
        assert_eq!(answer.unwrap().outs, "Nothing in progress");
        assert_eq!(w.run(r#"{"prefix":"progress off"}"#).0.unwrap().outs, "progress already disabled!");
    }
}
