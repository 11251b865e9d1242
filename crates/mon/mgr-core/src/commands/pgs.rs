//! `pg stat`, `pg ls*`, `pg dump_stuck` and `pg debug`. (`pg dump` is in `pg_dump.rs`.)

use super::args::osd_number;
use super::pg_dump::{self, brief, ls_table};
use super::pg_json::pg_json;
use super::run::Run::{self, Read};
use crate::summary::{client_rate, rates_json, recovery_json, recovery_lines, recovery_rate};
use crate::{Cluster, Manager};
use command::print::{byte_u, compact, pretty};
use command::{Answer, CommandRequest, Format, as_json, fail, need, render, text};
use serde_json::{Value, json};
use types::pgstat::{ObjectStatSum, PgStat, pg_state};
use types::{Errno, OsdId, PgId, PoolId, Utime};

pub(super) const TABLE: &[(&str, Run)] = &[
    ("pg stat", Read(stat)),
    ("pg ls", Read(ls)),
    ("pg ls-by-pool", Read(ls)),
    ("pg ls-by-osd", Read(ls)),
    ("pg ls-by-primary", Read(ls)),
    ("pg dump", Read(pg_dump::dump)),
    ("pg dump_json", Read(pg_dump::dump_json)),
    ("pg dump_pools_json", Read(pg_dump::dump_pools_json)),
    ("pg dump_stuck", Read(dump_stuck)),
    ("pg debug", Read(debug)),
];

fn stat(mgr: &Manager, _: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let m = &mgr.pgmap;
    let sum = m.total();
    let space = m.osd_sum();
    let mut states = m.states_by_count();
    states.reverse();

    let by: Vec<Value> = states.iter().map(|(n, s)| json!({"name": s, "num": n})).collect();
    let mut summary = json!({
        "num_pg_by_state": by, "num_pgs": m.num_pgs(), "num_bytes": sum.num_bytes, "total_bytes": space.total,
        "total_avail_bytes": space.available, "total_used_bytes": space.used_raw(),
        "total_used_raw_bytes": space.used_raw(),
    });

    let r = m.rates();
    rates_json(&r, &mut summary);
    recovery_json(&sum, &mut summary);

    let list: Vec<String> = states.iter().map(|(n, s)| format!("{n} {s}")).collect();
    let mut plain = format!(
        "{} pgs: {}; {} data, {} used, {} / {} avail",
        m.num_pgs(),
        list.join(", "),
        byte_u(sum.num_bytes.max(0) as u64),
        byte_u(space.used_raw()),
        byte_u(space.available),
        byte_u(space.total)
    );

    if let Some(s) = client_rate(&r) {
        plain.push_str(&format!("; {s}"));
    }

    for l in recovery_lines(&sum) {
        plain.push_str(&format!("; {l}"));
    }

    if let Some(s) = recovery_rate(&r) {
        plain.push_str(&format!("; {s} recovering"));
    }

    let v = json!({"pg_ready": true, "pg_summary": summary});
    render(a, &v, || plain + "\n")
}

/// An OSD that the map has.
fn osd_arg(cluster: &Cluster<'_>, a: &CommandRequest) -> Result<OsdId, (Errno, String)> {
    let Some(osd) = osd_number(&need(a, "osd")?) else {
        return Err((Errno::EINVAL, "bad or missing field 'osd'".to_owned()));
    };
    match cluster.osdmap.exists(osd) {
        true => Ok(osd),
        false => Err((Errno::EAGAIN, format!("osd {osd} is not up"))),
    }
}

/// Bits of `active`, `clean`, `inconsistent`, …
fn state_bits(name: &str) -> Option<u64> {
    (0..64).map(|b| 1u64 << b).find(|b| pg_state::name(*b) == name)
}

/// The pool that `pg ls-by-pool` and `pg ls` name, by name or number.
fn pool_arg(cluster: &Cluster<'_>, a: &CommandRequest) -> Result<Option<PoolId>, (Errno, String)> {
    let none = |what: String| (Errno::ENOENT, format!("pool {what} does not exist"));
    if let Some(name) = a.str("poolstr") {
        return cluster.osdmap.pool_by_name(&name).map(Some).ok_or_else(|| none(name));
    }
    let Some(n) = a.int("pool") else { return Ok(None) };
    let known = Some(PoolId(n)).filter(|p| cluster.osdmap.pool(*p).is_some());
    known.map(Some).ok_or_else(|| none(n.to_string()))
}

/// Bits of the states that are asked for; 0 for all.
fn states_arg(a: &CommandRequest) -> Result<u64, (Errno, String)> {
    let mut states = 0;
    for s in a.list("states").iter().filter(|s| *s != "all") {
        states |= state_bits(s).ok_or_else(|| {
            let choices = pg_state::name((1 << 32) - 1);
            (Errno::EINVAL, format!("'{s}' is not a valid pg state, available choices: {choices}"))
        })?;
    }

    Ok(states)
}

fn ls(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let pool = pool_arg(cluster, a)?;
    let osd = if a.has("osd") { Some(osd_arg(cluster, a)?) } else { None };
    let states = states_arg(a)?;
    let primary = a.prefix == "pg ls-by-primary";
    let is_on = |s: &PgStat, o: OsdId| match primary {
        true => s.acting_primary == o,
        false => s.acting.contains(&o) || s.up.contains(&o),
    };

    let rows: Vec<(&PgId, &PgStat)> = mgr
        .pgmap
        .pgs
        .iter()
        .filter(|(pg, _)| pool.is_none_or(|p| p == pg.pool))
        .filter(|(_, s)| states == 0 || s.state & states != 0)
        .filter(|(_, s)| osd.is_none_or(|o| is_on(s, o)))
        .map(|(pg, s)| (pg, &**s))
        .collect();

    let v: Vec<Value> = rows.iter().map(|(pg, s)| pg_json(**pg, s)).collect();
    let v = json!({"pg_ready": true, "pg_stats": v});
    render(a, &v, || if rows.is_empty() { String::new() } else { ls_table(cluster.now, &rows) })
}

fn dump_stuck(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let ops = a.list("stuckops");
    let threshold =
        a.int("threshold").unwrap_or_else(|| cluster.settings.num("mon_pg_stuck_threshold") as i64).max(0);
    let old = |t: Utime| cluster.now.since(t).as_secs() as i64 >= threshold;
    let any = |name: &str| ops.is_empty() || ops.iter().any(|o| o == name);
    let rows: Vec<(&PgId, &PgStat)> = mgr
        .pgmap
        .pgs
        .iter()
        .filter(|(_, s)| {
            (any("inactive") && s.state & pg_state::ACTIVE == 0 && old(s.last_active))
                || (any("unclean") && s.state & pg_state::CLEAN == 0 && old(s.last_clean))
                || (any("undersized") && s.state & pg_state::UNDERSIZED != 0 && old(s.last_fullsized))
                || (any("degraded") && s.state & pg_state::DEGRADED != 0 && old(s.last_undegraded))
                || (any("stale") && s.state & pg_state::STALE != 0 && old(s.last_unstale))
        })
        .map(|(pg, s)| (pg, &**s))
        .collect();

    let v: Vec<Value> = rows.iter().map(|(pg, s)| pg_json(**pg, s)).collect();
    let v = json!({"pg_ready": true, "stuck_pg_stats": v});
    let mut o = match a.format() {
        Format::Plain => text(brief(&rows, true))?,
        Format::Json => text(compact(&v) + "\n")?,
        Format::JsonPretty => as_json(a, &v)?,
    };

    o.outs = "ok".into();
    Ok(o)
}

fn debug(mgr: &Manager, _: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let some = |what: fn(&ObjectStatSum) -> i64| mgr.pgmap.pgs.values().any(|s| what(&s.stats.sum) > 0);
    let yes = match a.str("debugop").as_deref() {
        None | Some("unfound_objects_exist") => some(|s| s.num_objects_unfound),
        Some("degraded_pgs_exist") => some(|s| s.num_objects_degraded),
        Some(_) => return fail(Errno::EINVAL, format!("No handler found for '{}'", a.prefix)),
    };
    let label = if yes { "TRUE\n" } else { "FALSE\n" };

    // With a format asked for, stock's envelope of PG commands follows, empty.
    let ready = json!({ "pg_ready": true });
    text(match a.format() {
        Format::Plain => label.to_owned(),
        Format::Json => label.to_owned() + &compact(&ready),
        _ => label.to_owned() + &pretty(&ready),
    })
}
