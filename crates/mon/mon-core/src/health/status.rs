//! `ceph -s`.

use crate::health::checks;
use crate::health::commands::{health_json, muted_text, status_name};
use crate::mgr::commands::{enabled_modules, service_urls};
use crate::run::Run::{self, Report};
use crate::state::View;
use crate::volatile::VolatileState;
use command::print::{byte_u, pretty_timespan_span, si_u};
use command::{Answer, CommandRequest, render};
use mgr_core::services;
use mgr_core::summary::{backups, files, pg_bars, pgmap_json, rate_lines};
use serde_json::{Value, json};
use types::Utime;
use types::osdmap::flag;

pub(crate) const COMMANDS: &[(&str, Run)] = &[("status", Report(status))];

/// Flags that summaries do not name because every cluster has them.
const QUIET_FLAGS: u32 =
    flag::SORTBITWISE | flag::RECOVERY_DELETES | flag::PURGED_SNAPDIRS | flag::PGLOG_HARDLIMIT;

fn ago(v: &View, t: Utime) -> String {
    pretty_timespan_span(v.now.since(t).as_secs_f64())
}

/// Number of PGs whose acting set is not their up set.
pub(crate) fn remapped(v: &View) -> usize {
    let m = &v.osd.map;
    let keys: std::collections::BTreeSet<_> = m.pg_temp.keys().chain(m.primary_temp.keys()).collect();
    keys.len()
}

/// `3 osds: 3 up (since 2m), 3 in (since 3m); epoch: e16` and the line of flags; `epoch` adds the epoch.
pub(crate) fn osd_summary(v: &View, epoch: bool, indent: &str) -> String {
    let m = &v.osd.map;
    let mut s = format!("{} osds: {} up", m.num_osds(), m.num_up());
    if !m.last_up_change.is_zero() {
        s.push_str(&format!(" (since {})", ago(v, m.last_up_change)));
    }

    s.push_str(&format!(", {} in", m.num_in()));
    if !m.last_in_change.is_zero() {
        s.push_str(&format!(" (since {})", ago(v, m.last_in_change)));
    }

    if epoch {
        s.push_str(&format!("; epoch: e{}", m.epoch));
    }

    match remapped(v) {
        0 => {}
        n => s.push_str(&format!("; {n} remapped pgs")),
    }

    s.push('\n');
    let names = crate::osd::flag_names(m.flags & !QUIET_FLAGS);
    if !names.is_empty() {
        s.push_str(&format!("{indent}flags {names}\n"));
    }

    s
}

/// The `osdmap` object.
pub(crate) fn osd_summary_json(v: &View) -> Value {
    let m = &v.osd.map;
    json!({
        "epoch": m.epoch.0, "num_osds": m.num_osds(), "num_up_osds": m.num_up(), "osd_up_since": m.last_up_change.sec,
        "num_in_osds": m.num_in(), "osd_in_since": m.last_in_change.sec, "num_remapped_pgs": remapped(v),
    })
}

fn status(v: &View, volatile: &VolatileState, a: &CommandRequest) -> Answer {
    let checks = checks(v, volatile);
    let age = v.now.since(v.quorum.since);
    let mgr = v.mgr.map.clone();
    let mut out = json!({
        "fsid": v.fsid().to_string(), "health": health_json(v, &checks, false), "election_epoch": v.quorum.election_epoch,
        "quorum": v.quorum_ranks(), "quorum_names": v.quorum_names(), "quorum_age": age.as_secs(),
        "monmap": {
            "epoch": v.monmap().epoch.0, "min_mon_release_name": types::osdmap::release::name(v.monmap().min_mon_release),
            "num_mons": v.monmap().mons.len(),
        },
        "osdmap": osd_summary_json(v), "pgmap": pgmap_json(&volatile.manager.pgmap, &v.osd.map),
        "fsmap": files::summary_json(&v.mds.map),
        "mgrmap": {"available": mgr.available, "num_standbys": mgr.standbys.len(), "modules": enabled_modules(v), "services": service_urls(v)},
        "servicemap": services::json(&volatile.service_map(v)), "progress_events": progress_json(v, volatile),
    });
    if let Some(stores) = backups::status_json(v.config_key.records()) {
        out["backup_stores"] = stores;
    }

    render(a, &out, || plain(v, volatile, &checks))
}

/// `x(active, since 2m), standbys: y`.
pub(crate) fn manager_line(v: &View) -> String {
    let m = &v.mgr.map;
    let external = v.mgr.external;
    let mut s = String::new();
    if m.available || (external && m.active_gid != 0) {
        // An external manager's time does not begin with ours.
        let since = if external { m.active_change } else { m.active_change.max(v.started) };
        let starting = if m.available { "" } else { "starting, " };
        s.push_str(&format!("{}(active, {starting}since {})", m.active_name, ago(v, since)));
    } else {
        s.push_str("no daemons active");
        if external && !m.active_change.is_zero() {
            s.push_str(&format!(" (since {})", ago(v, m.active_change)));
        }
    }

    if !m.standbys.is_empty() {
        let names: Vec<&str> = m.standbys.values().map(|s| s.name.as_str()).collect();
        s.push_str(&format!(", standbys: {}", names.join(", ")));
    }

    s
}

fn plain(v: &View, volatile: &VolatileState, checks: &types::servicemap::HealthCheckMap) -> String {
    let mut s = format!("  cluster:\n    id:     {}\n    health: {}\n", v.fsid(), status_name(v, checks));
    let mut sorted: Vec<_> = checks.iter().filter(|(c, _)| v.health.mutes.get(c).is_none()).collect();
    sorted.sort_by_key(|x| x.1.severity);
    for (_, c) in sorted {
        s.push_str(&format!("            {}\n", c.summary));
    }

    if let Some(m) = muted_text(v) {
        s.push_str(&format!("            {m}\n"));
    }

    let n = v.monmap().mons.len();
    let age = ago(v, v.quorum.since);
    let quorum = v.quorum_names();
    let out: Vec<&str> =
        v.monmap().ranks.iter().filter(|n| !quorum.contains(n)).map(String::as_str).collect();

    // Services line up with the longest name of one.
    let services = &volatile.service_map(v).services;
    let wide = services.keys().map(|n| n.len() + 1).max().unwrap_or(0).max("mon:".len());
    s.push_str(&format!(
        " \n  services:\n    {:<wide$} {n} daemons, quorum {} (age {age})",
        "mon:",
        quorum.join(",")
    ));

    if !out.is_empty() {
        s.push_str(&format!(", out of quorum: {}", out.join(", ")));
    }

    s.push('\n');
    s.push_str(&format!("    {:<wide$} {}\n", "mgr:", manager_line(v)));
    if let Some(line) = files::daemons_line(&v.mds.map) {
        s.push_str(&format!("    {:<wide$} {line}\n", "mds:"));
    }

    let indent = " ".repeat(wide + 5);
    s.push_str(&format!("    {:<wide$} {}", "osd:", osd_summary(v, false, &indent)));

    // (Ceph's own daemons are there only for what they are doing.)
    for (name, service) in services.iter().filter(|(n, _)| !services::is_own(n)) {
        s.push_str(&format!("    {:<wide$} {}\n", format!("{name}:"), services::summary(service)));
    }

    let sum = volatile.manager.pgmap.total();
    let space = volatile.manager.pgmap.osd_sum();
    s.push_str(&format!(
        " \n  data:\n{}    pools:   {} pools, {} pgs\n    objects: {} objects, {}\n    usage:   {} used, {} / {} avail\n",
        files::volumes_line(&v.mds.map),
        v.osd.map.pools.len(),
        volatile.manager.pgmap.num_pgs(),
        si_u(sum.num_objects.max(0) as u64),
        byte_u(sum.num_bytes.max(0) as u64),
        byte_u(space.used_raw()),
        byte_u(space.available),
        byte_u(space.total),
    ));

    s.push_str("    pgs:     ");
    s.push_str(&pg_bars(&volatile.manager.pgmap));
    let io = rate_lines(&volatile.manager.pgmap);
    if !io.is_empty() {
        s.push_str(" \n  io:\n");
        for (k, v) in io {
            s.push_str(&format!("    {:<10}{v}\n", format!("{k}:")));
        }
    }

    s.push_str(&backups::status_text(v.config_key.records()));
    s.push_str(&progress_text(v, volatile));
    s.push_str(" \n");
    s
}

/// What goes on, as the status shows it: the built-in manager's report, or an external one's.
fn progress_text(v: &View, volatile: &VolatileState) -> String {
    if !v.mgr.external {
        return volatile.manager.progress.status_text(v.now);
    }
    let events = v.mgr.report().into_iter().flat_map(|r| r.progress.values());
    let lines: String = events.filter(|e| e.add_to_ceph_s).map(|e| format!("    {}\n", e.message)).collect();
    if lines.is_empty() { lines } else { format!(" \n  progress:\n{lines}") }
}

fn progress_json(v: &View, volatile: &VolatileState) -> Value {
    if !v.mgr.external {
        return volatile.manager.progress.status_json(v.now);
    }

    let events = v.mgr.report().into_iter().flat_map(|r| &r.progress);
    events
        .map(|(id, e)| {
            let out = json!({"message": e.message, "progress": f64::from(e.progress), "add_to_ceph_s": e.add_to_ceph_s});
            (id.clone(), out)
        })
        .collect::<serde_json::Map<_, _>>()
        .into()
}
