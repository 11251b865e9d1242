//! `fs status`: file systems with their daemons and pools, as stock's module `status` shows them.

use super::run::Run::{self, Read};
use crate::counters::Counters;
use crate::space::{PoolSpace, pool_space};
use crate::{Cluster, Manager};
use command::print::python;
use command::{Answer, CommandRequest, Format, as_json, text};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::fmt::Write;
use types::fsmap::Filesystem;
use types::mdsmap::{MdsInfo, state};
use types::{Errno, PoolId};

pub(super) const TABLE: &[(&str, Run)] = &[("fs status", Read(status))];

/// One cell of a PrettyTable: text, how many of its characters are seen, and the escapes around them.
struct Cell {
    text: String,
    style: &'static str,
}

fn cell(text: impl Into<String>) -> Cell {
    Cell { text: text.into(), style: "" }
}

/// Python's PrettyTable without a border, as stock's `status` module sets it up: cells in the middle, two
/// spaces behind each.
fn pretty_table(head: &[&str], rows: &[Vec<Cell>]) -> String {
    let text_width = |s: &str| s.chars().count();
    let width = |col: usize| {
        rows.iter()
            .filter_map(|r| r.get(col))
            .map(|c| text_width(&c.text))
            .chain([text_width(head[col])])
            .max()
            .unwrap_or(0)
    };

    let centre = |out: &mut String, text: &str, style: &str, width: usize| {
        let have = text_width(text);
        let excess = width - text_width(text);

        // Of an odd excess the greater half goes behind a text of odd length and before one of even length.
        let left = if excess % 2 == 1 && have % 2 == 0 { excess / 2 + 1 } else { excess / 2 };
        out.push_str(&" ".repeat(left));
        if style.is_empty() {
            out.push_str(text);
        } else {
            let _ = write!(out, "\x1b[{style}m{text}\x1b[0m");
        }

        out.push_str(&" ".repeat(excess - left + 2));
    };

    let mut s = String::new();
    for (n, h) in head.iter().enumerate() {
        centre(&mut s, h, "", width(n));
    }

    s.push('\n');
    for r in rows {
        for n in 0..head.len() {
            let (text, style) = r.get(n).map_or(("", ""), |c| (c.text.as_str(), c.style));
            centre(&mut s, text, style, width(n));
        }
        s.push('\n');
    }

    s
}

/// A number in five characters, the last of them a unit by powers of `base`: `   0 `, `96.0k`, `18.7G`.
pub(crate) fn short(n: u64, base: f64) -> String {
    let units = [" ", "k", "M", "G", "T", "P", "E"];
    let mut v = n as f64;
    let mut unit = 0;
    while n.to_string().len() > 4
        && v >= 1.0
        && (v.trunc() as u64).to_string().len() > 3
        && unit + 1 < units.len()
    {
        v /= base;
        unit += 1;
    }

    let digits = if unit == 0 { n.to_string() } else { format!("{v:.8}").chars().take(4).collect() };
    let digits = digits.trim_end_matches('.');
    format!("{digits:>4}{}", units[unit])
}

/// Dentries, inodes, directories and caps of a daemon.
const STATS: [&str; 4] = ["mds_mem.dn", "mds_mem.ino", "mds_mem.dir", "mds_mem.cap"];

/// A daemon that holds a rank or follows one.
struct Row {
    rank: i32,
    name: String,
    state: String,
    follows: bool,
    rate: u64,
    stats: [u64; 4],
}

/// The counters of a daemon, by its global id; none when it has no session.
fn counters_of(mgr: &Manager, gid: u64) -> Option<&Counters> {
    mgr.daemons.values().rfind(|d| d.gid == gid).map(|d| &d.counters)
}

fn row(mgr: &Manager, i: &MdsInfo) -> Row {
    let follows = i.state == state::STANDBY_REPLAY;
    let counters = counters_of(mgr, i.global_id);
    let path = if follows { "mds_log.replayed" } else { "mds_server.handle_client_request" };
    let st = state::name(i.state).trim_start_matches("up:");
    Row {
        rank: i.rank,
        name: i.name.clone(),
        state: if i.is_laggy() { format!("{st}(laggy)") } else { st.to_owned() },
        follows,
        rate: counters.map_or(0, |c| c.rate(path)),
        stats: STATS.map(|path| counters.map_or(0, |c| c.value(path))),
    }
}

fn row_json(r: &Row) -> Value {
    let mut v = Map::new();
    v.insert("caps".into(), r.stats[3].into());
    v.insert("dirs".into(), r.stats[2].into());
    v.insert("dns".into(), r.stats[0].into());
    if r.follows {
        v.insert("events".into(), r.rate.into());
    }

    v.insert("inos".into(), r.stats[1].into());
    v.insert("name".into(), r.name.clone().into());
    v.insert("rank".into(), r.rank.into());
    if !r.follows {
        v.insert("rate".into(), r.rate.into());
    }

    v.insert("state".into(), r.state.clone().into());
    Value::Object(v)
}

fn row_cells(r: &Row) -> Vec<Cell> {
    let rank = Cell {
        text: if r.follows { format!("{}-s", r.rank) } else { r.rank.to_string() },
        style: if r.follows { "" } else { "1" },
    };

    let style = match (r.follows, r.state.as_str()) {
        (true, _) => "",
        (_, "active") => "1;32",
        _ => "1;33",
    };

    let activity = if r.follows {
        format!("Evts: {}/s", short(r.rate, 1000.0))
    } else if r.state == "active" {
        format!("Reqs: {}/s", short(r.rate, 1000.0))
    } else {
        String::new()
    };
    let mut v = vec![rank, Cell { text: r.state.clone(), style }, cell(r.name.clone()), cell(activity)];
    v.extend(r.stats.iter().map(|n| cell(short(*n, 1000.0))));
    v
}

fn pool_row(mgr: &Manager, cluster: &Cluster<'_>, f: &Filesystem, id: i64) -> (Value, Vec<Cell>) {
    let pool = PoolId(id);
    let kind = if id == f.mds_map.metadata_pool { "metadata" } else { "data" };
    let name = cluster.osdmap.pool_name(pool).unwrap_or_default();
    let PoolSpace { used, avail, .. } = pool_space(&mgr.pgmap, cluster.osdmap, pool);
    let v = json!({"avail": avail, "id": id, "name": name, "type": kind, "used": used});
    (v, vec![cell(name), cell(kind), cell(short(used, 1024.0)), cell(short(avail, 1024.0))])
}

fn clients_of(mgr: &Manager, f: &Filesystem) -> u64 {
    let rank0 = f.mds_map.up.get(&0).and_then(|gid| counters_of(mgr, *gid));
    rank0.map_or(0, |c| c.value("mds_sessions.session_count"))
}

/// Names of the MDS daemons by their version.
type Versions = BTreeMap<String, Vec<String>>;

fn status(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let want = a.str("fs");
    let m = cluster.fsmap;
    let all: Vec<&Filesystem> =
        m.filesystems.values().filter(|f| want.as_ref().is_none_or(|w| *w == f.mds_map.fs_name)).collect();
    if let (Some(w), true) = (&want, all.is_empty()) {
        // (The module answers the number without its sign.)
        let outs = format!("Invalid filesystem: {w}");
        return Ok(command::Output { outs, ret: -Errno::EINVAL.negated(), ..Default::default() });
    }

    let mut versions = Versions::new();
    for i in m.daemons() {
        let v = cluster.mds_metadata.get(&i.global_id.to_string()).and_then(|m| m.get("ceph_version"));
        versions.entry(v.cloned().unwrap_or_else(|| "unknown".to_owned())).or_default().push(i.name.clone());
    }

    match a.format() {
        Format::Plain => text(plain(mgr, cluster, &all, versions)),
        Format::Json => text(python(&status_json(mgr, cluster, &all, versions)) + "\n"),
        Format::JsonPretty => as_json(a, &status_json(mgr, cluster, &all, versions)),
    }
}

fn plain(mgr: &Manager, cluster: &Cluster<'_>, all: &[&Filesystem], versions: Versions) -> String {
    let mut s = String::new();
    for f in all {
        let name = &f.mds_map.fs_name;
        let _ = write!(s, "{name} - {} clients\n{}\n", clients_of(mgr, f), "=".repeat(name.len()));
        let mut rows: Vec<Vec<Cell>> = daemons_of(f).into_iter().map(|i| row_cells(&row(mgr, i))).collect();
        rows.extend(f.mds_map.failed.iter().map(|r| vec![cell(r.to_string()), cell("failed")]));
        s += &pretty_table(&["RANK", "STATE", "MDS", "ACTIVITY", "DNS", "INOS", "DIRS", "CAPS"], &rows);
        let pools = pools_of(f).into_iter();
        let rows: Vec<Vec<Cell>> = pools.map(|p| pool_row(mgr, cluster, f, p).1).collect();
        s += &pretty_table(&["POOL", "TYPE", "USED", "AVAIL"], &rows);
    }

    let waiting = &cluster.fsmap.standby_daemons;
    if !waiting.is_empty() {
        let rows: Vec<Vec<Cell>> = waiting.values().map(|i| vec![cell(i.name.clone())]).collect();
        s += &pretty_table(&["STANDBY MDS"], &rows);
    }

    match versions.len() {
        0 => {}
        1 => {
            let _ = writeln!(s, "MDS version: {}", versions.keys().next().map_or("", |v| v));
        }
        _ => {
            let rows: Vec<Vec<Cell>> =
                versions.into_iter().map(|(v, d)| vec![cell(v), cell(d.join(", "))]).collect();
            s += &pretty_table(&["VERSION", "DAEMONS"], &rows);
        }
    }

    s
}

fn status_json(mgr: &Manager, cluster: &Cluster<'_>, all: &[&Filesystem], versions: Versions) -> Value {
    let mut clients = Vec::new();
    let mut mds = Vec::new();
    let mut pools = Vec::new();
    for f in all {
        clients.push(json!({"clients": clients_of(mgr, f), "fs": f.mds_map.fs_name}));
        mds.extend(daemons_of(f).into_iter().map(|i| row_json(&row(mgr, i))));
        mds.extend(f.mds_map.failed.iter().map(|r| json!({"rank": r, "state": "failed"})));
        pools.extend(pools_of(f).into_iter().map(|p| pool_row(mgr, cluster, f, p).0));
    }

    let waiting = cluster.fsmap.standby_daemons.values();
    mds.extend(waiting.map(|i| json!({"name": i.name, "state": "standby"})));

    let version = match versions.len() {
        0 => None,
        1 => versions.into_keys().next().map(Value::from),
        _ => Some(versions.into_iter().map(|(v, d)| json!({"daemon": d, "version": v})).collect()),
    };

    // Only what there is, as stock's module leaves empty parts out.
    let parts = [
        ("clients", (!clients.is_empty()).then_some(Value::from(clients))),
        ("mds_version", version),
        ("mdsmap", (!mds.is_empty()).then_some(Value::from(mds))),
        ("pools", (!pools.is_empty()).then_some(Value::from(pools))),
    ];
    Value::Object(parts.into_iter().filter_map(|(k, part)| Some((k.to_owned(), part?))).collect())
}

fn daemons_of(f: &Filesystem) -> Vec<&MdsInfo> {
    let mut v: Vec<&MdsInfo> = f.mds_map.mds_info.values().collect();
    v.sort_by_key(|i| (i.state == state::STANDBY_REPLAY, i.rank, i.global_id));
    v
}

fn pools_of(f: &Filesystem) -> Vec<i64> {
    let mut v = vec![f.mds_map.metadata_pool];
    v.extend(&f.mds_map.data_pools);
    v
}
