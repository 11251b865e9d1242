//! `pg dump` in all its forms, and the tables of PGs.

use super::pg_json::{
    all_json, nums, osd_json, osd_total, pg_json, pg_list, pool_sum_json, pools_json, total_stat,
};
use crate::pgmap::PgMap;
use crate::shards::osd_list as list;
use crate::{Cluster, Manager};
use command::print::{Align, TextTable, byte_u, compact, pretty, pretty_timespan_span};
use command::{Answer, CommandRequest, Format, text_outs};
use serde_json::{Map, Value, json};
use types::osdmap::OsdMap;
use types::pgstat::{ObjectStatSum, PgStat, pg_state};
use types::{PgId, Utime};

const SUM_COLUMNS: [&str; 10] = [
    "OBJECTS",
    "MISSING_ON_PRIMARY",
    "DEGRADED",
    "MISPLACED",
    "UNFOUND",
    "BYTES",
    "OMAP_BYTES*",
    "OMAP_KEYS*",
    "LOG",
    "DISK_LOG",
];

fn sum_cells(s: &ObjectStatSum, log: i64, disk: i64) -> Vec<String> {
    [
        s.num_objects,
        s.num_objects_missing_on_primary,
        s.num_objects_degraded,
        s.num_objects_misplaced,
        s.num_objects_unfound,
        s.num_bytes,
        s.num_omap_bytes,
        s.num_omap_keys,
        log,
        disk,
    ]
    .iter()
    .map(i64::to_string)
    .collect()
}

fn sum_table(first: &str) -> TextTable {
    let t = TextTable::new().column(first, Align::Left, Align::Left);
    SUM_COLUMNS.iter().fold(t, |t, h| t.column(h, Align::Left, Align::Right))
}

fn pg_table(rows: &[(&PgId, &PgStat)]) -> String {
    let mut t = sum_table("PG_STAT");
    for h in [
        "STATE",
        "STATE_STAMP",
        "VERSION",
        "REPORTED",
        "UP",
        "UP_PRIMARY",
        "ACTING",
        "ACTING_PRIMARY",
        "LAST_SCRUB",
        "SCRUB_STAMP",
        "LAST_DEEP_SCRUB",
        "DEEP_SCRUB_STAMP",
        "SNAPTRIMQ_LEN",
    ] {
        t.define(h, Align::Left, Align::Right);
    }

    for (pg, s) in rows {
        let mut c = vec![pg.to_string()];
        c.extend(sum_cells(&s.stats.sum, s.log_size, s.ondisk_log_size));
        c.extend([
            pg_state::name(s.state),
            s.last_change.to_string(),
            s.version.to_string(),
            format!("{}:{}", s.reported_epoch, s.reported_seq),
            list(&s.up),
            s.up_primary.to_string(),
            list(&s.acting),
            s.acting_primary.to_string(),
            s.last_scrub.to_string(),
            s.last_scrub_stamp.to_string(),
            s.last_deep_scrub.to_string(),
            s.last_deep_scrub_stamp.to_string(),
            s.snaptrimq_len.to_string(),
        ]);
        t.row(c);
    }

    t.to_string()
}

/// The short table of `pg dump pgs_brief` and `pg dump_stuck`.
pub(super) fn brief(rows: &[(&PgId, &PgStat)], empty_when_none: bool) -> String {
    if rows.is_empty() && empty_when_none {
        return String::new();
    }

    let mut t = TextTable::new().column("PG_STAT", Align::Left, Align::Left);
    for h in ["STATE", "UP", "UP_PRIMARY", "ACTING", "ACTING_PRIMARY"] {
        t.define(h, Align::Left, Align::Right);
    }

    for (pg, s) in rows {
        t.row([
            pg.to_string(),
            pg_state::name(s.state),
            list(&s.up),
            s.up_primary.to_string(),
            list(&s.acting),
            s.acting_primary.to_string(),
        ]);
    }

    t.to_string()
}

/// The table of `pg ls`.
pub(super) fn ls_table(now: Utime, rows: &[(&PgId, &PgStat)]) -> String {
    let l = Align::Left;
    let r = Align::Right;
    let mut t = TextTable::new().column("PG", l, l);
    for h in [
        "OBJECTS",
        "DEGRADED",
        "MISPLACED",
        "UNFOUND",
        "BYTES",
        "OMAP_BYTES*",
        "OMAP_KEYS*",
        "LOG",
        "STATE",
        "SINCE",
    ] {
        t.define(h, l, r);
    }

    for h in ["VERSION", "REPORTED", "UP", "ACTING", "SCRUB_STAMP", "DEEP_SCRUB_STAMP"] {
        t.define(h, l, r);
    }

    for (pg, s) in rows {
        let m = &s.stats.sum;
        t.row([
            pg.to_string(),
            m.num_objects.to_string(),
            m.num_objects_degraded.to_string(),
            m.num_objects_misplaced.to_string(),
            m.num_objects_unfound.to_string(),
            m.num_bytes.to_string(),
            m.num_omap_bytes.to_string(),
            m.num_omap_keys.to_string(),
            s.log_size.to_string(),
            pg_state::name(s.state),
            pretty_timespan_span(now.since(s.last_change).as_secs_f64()),
            s.version.to_string(),
            format!("{}:{}", s.reported_epoch, s.reported_seq),
            format!("{}p{}", list(&s.up), s.up_primary),
            format!("{}p{}", list(&s.acting), s.acting_primary),
            s.last_scrub_stamp.to_string(),
            s.last_deep_scrub_stamp.to_string(),
        ]);
    }

    t.to_string() + "\n" + NOTE
}

const NOTE: &str = "\
    * NOTE: Omap statistics are gathered during deep scrub and may be inaccurate soon afterwards depending on \
    utilization. See http://docs.ceph.com/en/latest/dev/placement-group/#omap-statistics for further details.\n";

fn head(pgmap: &PgMap) -> String {
    format!("version {}\nstamp {}\nlast_osdmap_epoch 0\nlast_pg_scan 0\n", pgmap.version, pgmap.stamp)
}

fn pool_table(pgmap: &PgMap, map: &OsdMap, headings: bool) -> String {
    let mut t = sum_table("POOLID");
    for id in map.pools.keys().rev() {
        let p = pgmap.pool_stat(*id);
        let mut c = vec![id.to_string()];
        c.extend(sum_cells(&p.stats.sum, p.log_size, p.ondisk_log_size));
        t.row(c);
    }

    if headings { t.to_string() } else { bare(&t) }
}

/// Inside `pg dump all` stock prints these tables without headings and with columns as narrow as the numbers.
fn bare(t: &TextTable) -> String {
    let full = t.to_string();
    let rows: Vec<Vec<&str>> = full.lines().skip(1).map(|l| l.split_whitespace().collect()).collect();
    let n = rows.iter().map(Vec::len).max().unwrap_or(0);

    let width: Vec<usize> =
        (0..n).map(|i| rows.iter().filter_map(|r| r.get(i)).map(|c| c.len()).max().unwrap_or(0)).collect();
    let mut out = " ".repeat(width.iter().sum::<usize>() + 2 * n.saturating_sub(1)) + "\n";
    for r in &rows {
        let cells: Vec<String> = r
            .iter()
            .enumerate()
            .map(
                |(i, c)| {
                    if i == 0 { format!("{c:<w$}", w = width[i]) } else { format!("{c:>w$}", w = width[i]) }
                },
            )
            .collect();
        out.push_str(&(cells.join("  ") + "\n"));
    }

    out
}

fn sum_row(pgmap: &PgMap, headings: bool) -> String {
    let s = total_stat(pgmap);
    let mut t = sum_table("PG_STAT");
    let mut c = vec!["sum".to_owned()];
    c.extend(sum_cells(&s.stats.sum, s.log_size, s.ondisk_log_size));
    t.row(c);
    if headings { t.to_string() } else { bare(&t) }
}

fn osd_table(pgmap: &PgMap, rows: bool) -> String {
    let l = Align::Left;
    let r = Align::Right;
    let mut t = TextTable::new().column("OSD_STAT", l, l);
    for h in ["USED", "AVAIL", "USED_RAW", "TOTAL"] {
        t.define(h, l, r);
    }

    if rows {
        for h in ["HB_PEERS", "PG_SUM", "PRIMARY_PG_SUM"] {
            t.define(h, l, r);
        }

        let by = pgmap.pgs_by_osd();
        for (o, s) in pgmap.osds.iter().rev() {
            let f = &s.statfs;
            let (n, p) = by.get(o).copied().unwrap_or_default();
            t.row([
                o.to_string(),
                byte_u(f.used_raw()),
                byte_u(f.available),
                byte_u(f.used_raw()),
                byte_u(f.total),
                list(&s.hb_peers),
                n.to_string(),
                p.to_string(),
            ]);
        }
    }

    let f = pgmap.osd_sum();
    t.row(["sum".into(), byte_u(f.used_raw()), byte_u(f.available), byte_u(f.used_raw()), byte_u(f.total)]);
    t.to_string()
}

/// The parts that are asked for: `all`, `sum`, `pgs`, `pgs_brief`, `pools`, `osds`.
struct Parts(Vec<String>);

impl Parts {
    fn has(&self, part: &str) -> bool {
        self.0.iter().any(|p| p == part)
    }
}

pub(super) fn dump(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let mut parts = Parts(a.list("dumpcontents"));
    if parts.0.is_empty() {
        parts.0.push("all".into());
    }

    let outs = format!("dumped {}", parts.0.join(","));
    let pgmap = &mgr.pgmap;
    let map = cluster.osdmap;
    let text = match a.format() {
        Format::Plain => plain(pgmap, map, &parts),
        Format::Json => compact(&json_of(pgmap, map, &parts)) + "\n",
        Format::JsonPretty => pretty(&json_of(pgmap, map, &parts)),
    };
    text_outs(text, outs)
}

fn json_of(pgmap: &PgMap, map: &OsdMap, parts: &Parts) -> Value {
    let mut m = Map::new();
    m.insert("pg_ready".into(), true.into());
    if parts.has("all") {
        m.insert("pg_map".into(), all_json(pgmap, map));
        return Value::Object(m);
    }

    if parts.has("sum") {
        m.insert("pg_stats_sum".into(), pool_sum_json(&total_stat(pgmap)).into());
        m.insert("osd_stats_sum".into(), osd_json(None, &osd_total(pgmap)));
    }

    let pgs = |of: fn(PgId, &PgStat) -> Value| -> Value {
        pg_list(pgmap).into_iter().map(|(p, s)| of(*p, s)).collect()
    };
    if parts.has("pgs") {
        m.insert("pg_stats".into(), pgs(pg_json));
    }

    if parts.has("pgs_brief") {
        m.insert("pg_stats".into(), pgs(brief_json));
    }

    if parts.has("pools") {
        m.insert("pool_stats".into(), pools_json(pgmap, map).into());
    }

    if parts.has("osds") {
        let osds = pgmap.osds.iter().rev().map(|(o, s)| osd_json(Some(*o), s));
        m.insert("osd_stats".into(), osds.collect());
    }

    Value::Object(m)
}

fn brief_json(pg: PgId, s: &PgStat) -> Value {
    json!({
        "pgid": pg.to_string(), "state": pg_state::name(s.state), "up": nums(&s.up),
        "acting": nums(&s.acting), "up_primary": s.up_primary.0, "acting_primary": s.acting_primary.0,
    })
}

fn plain(pgmap: &PgMap, map: &OsdMap, parts: &Parts) -> String {
    let rows = pg_list(pgmap);
    if parts.has("all") {
        return head(pgmap)
            + &pg_table(&rows)
            + &pool_table(pgmap, map, false)
            + &sum_row(pgmap, false)
            + &osd_table(pgmap, true)
            + "\n"
            + NOTE;
    }

    let mut s = String::new();
    if parts.has("sum") {
        s += &(head(pgmap) + &sum_row(pgmap, true) + &osd_table(pgmap, false));
    }

    if parts.has("pgs") {
        s += &pg_table(&rows);
    }

    if parts.has("pgs_brief") {
        s += &brief(&rows, false);
    }

    if parts.has("pools") {
        s += &pool_table(pgmap, map, true);
    }

    if parts.has("osds") {
        s += &osd_table(pgmap, true);
    }

    if parts.has("sum") || parts.has("pgs") || parts.has("pools") {
        s += "\n";
        s += NOTE;
    }

    s
}

pub(super) fn dump_json(mgr: &Manager, cluster: &Cluster<'_>, _: &CommandRequest) -> Answer {
    let all = json!({"pg_ready": true, "pg_map": all_json(&mgr.pgmap, cluster.osdmap)});
    text_outs(compact(&all) + "\n", "dumped all")
}

pub(super) fn dump_pools_json(mgr: &Manager, cluster: &Cluster<'_>, _: &CommandRequest) -> Answer {
    let all = json!({"pg_ready": true, "pool_stats": pools_json(&mgr.pgmap, cluster.osdmap)});
    text_outs(compact(&all) + "\n", "dumped pools")
}
