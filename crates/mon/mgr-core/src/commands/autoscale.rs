//! `osd pool autoscale-status`, and `osd pool get|set|unset noautoscale`.

use super::run::Run::{self, Change, Read};
use crate::autoscaler::advice::{Advice, Subtree, advise};
use crate::autoscaler::{NOAUTOSCALE, is_stopped, mode_in_force};
use crate::{Cluster, Manager, ManagerEffects};
use command::print::{Align, TextTable, pretty};
use command::{Answer, CommandRequest, Format, fail, text, text_outs};
use serde_json::{Value, json};
use types::Errno;
use types::osdmap::OsdMap;
use types::pool::{PgPool, autoscale};

pub(super) const TABLE: &[(&str, Run)] = &[
    ("osd pool autoscale-status", Read(status)),
    ("osd pool get noautoscale", Read(get_noautoscale)),
    ("osd pool set noautoscale", Change(set_noautoscale)),
    ("osd pool unset noautoscale", Change(set_noautoscale)),
];

fn get_noautoscale(_: &Manager, c: &Cluster<'_>, _: &CommandRequest) -> Answer {
    text_outs("", format!("noautoscale is {}", if is_stopped(c) { "on" } else { "off" }))
}

/// As with stock, it overwrites the mode of every pool, and the default for new ones.
fn set_noautoscale(_: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects, a: &CommandRequest) -> Answer {
    let stop = a.prefix == "osd pool set noautoscale";
    let (label, mode) = if stop { ("set", "off") } else { ("unset", "on") };
    if is_stopped(c) == stop {
        return text_outs("", format!("noautoscale is already {label}!"));
    }
    if !stop && !c.can_resize {
        let text = "the autoscaler needs a finalized upgrade: run `ceph format-level finalize` first";
        return fail(Errno::EOPNOTSUPP, text);
    }

    out.set_option(NOAUTOSCALE, &stop.to_string());
    let default = "osd_pool_default_pg_autoscale_mode";
    out.mon_commands.push(json!({"prefix": "config set", "who": "global", "name": default, "value": mode}));
    c.osdmap.pool_names.values().for_each(|pool| out.set_pool(pool, "pg_autoscale_mode", mode));
    text_outs("", format!("noautoscale is {label}, all pools now have autoscale {mode}"))
}

/// A pool's line of the status.
struct Row<'a> {
    advice: &'a Advice<'a>,
    capacity: u64,
    would_adjust: bool,
}

fn status(mgr: &Manager, c: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let subtrees: Vec<Subtree<'_>> = advise(&mgr.pgmap, c);
    let mut rows = Vec::new();
    for subtree in &subtrees {
        rows.extend(subtree.pools.iter().map(|advice| Row {
            advice,
            capacity: subtree.capacity,
            would_adjust: advice.is_off() && mode_in_force(c, subtree, advice) == autoscale::ON,
        }));
    }

    rows.sort_by_key(|row| (row.advice.is_bulk(), row.advice.id));
    match a.format() {
        Format::Plain => text(table(c.osdmap, &rows)),
        _ => text(pretty(&rows.iter().map(|row| json_of(c.osdmap, row)).collect()) + "\n"),
    }
}

fn json_of(m: &OsdMap, row: &Row<'_>) -> Value {
    let x = row.advice;
    let p = row.advice.pool;
    let raw = x.stored as f64 * x.rate;
    json!({
        "actual_capacity_ratio": raw / row.capacity.max(1) as f64, "actual_raw_used": raw,
        "bias": x.bias, "bulk": x.is_bulk(), "capacity_ratio": x.capacity_ratio, "crush_root_id": root_of(m, p),
        "effective_target_ratio": x.effective_ratio, "logical_used": x.stored,
        "pg_autoscale_mode": autoscale::name(p.pg_autoscale_mode), "pg_num_final": x.pg_num,
        "pg_num_ideal": x.ideal as u64, "pg_num_target": p.pg_num_target, "pool_id": x.id.0,
        "pool_name": m.pool_name(x.id).unwrap_or(""), "raw_used": x.expected_raw(),
        "raw_used_rate": x.rate, "subtree_capacity": row.capacity, "target_bytes": x.target_bytes as u64,
        "target_ratio": x.target_ratio, "would_adjust": row.would_adjust,
    })
}

fn table(m: &OsdMap, rows: &[Row<'_>]) -> String {
    let l = Align::Left;
    let r = Align::Right;
    let mut t = TextTable::new();
    for (h, al) in [
        ("POOL", l),
        ("SIZE", r),
        ("TARGET SIZE", r),
        ("RATE", r),
        ("RAW CAPACITY", r),
        ("RATIO", r),
        ("TARGET RATIO", r),
        ("EFFECTIVE RATIO", r),
        ("BIAS", r),
        ("PG_NUM", r),
        ("NEW PG_NUM", r),
        ("AUTOSCALE", l),
        ("BULK", l),
    ] {
        t.define(h, al, al);
    }

    for row in rows {
        let x = row.advice;
        let p = row.advice.pool;
        let if_set = |on: bool, s: String| if on { s } else { String::new() };
        t.row([
            m.pool_name(x.id).unwrap_or("").to_owned(),
            short_size(x.stored),
            if_set(x.target_bytes > 0.0, short_size(x.target_bytes as u64)),
            format!("{:?}", x.rate),
            short_size(row.capacity),
            format!("{:.4}", x.capacity_ratio),
            if_set(x.target_ratio > 0.0, format!("{:.4}", x.target_ratio)),
            if_set(x.effective_ratio > 0.0, format!("{:.4}", x.effective_ratio)),
            format!("{:?}", x.bias),
            p.pg_num_target.to_string(),
            if_set(row.would_adjust, x.pg_num.to_string()),
            autoscale::name(p.pg_autoscale_mode).to_owned(),
            if x.is_bulk() { "True" } else { "False" }.to_owned(),
        ]);
    }

    // The module's tables pad the last column too.
    t.to_string().lines().map(|x| format!("{x}  \n")).collect()
}

/// At most five figures and a unit, as the module writes sizes.
pub(crate) fn short_size(bytes: u64) -> String {
    let units = ["", "k", "M", "G", "T", "P", "E"];
    let mut unit = 0;
    while unit + 1 < units.len() && (bytes / 1024u64.pow(unit as u32)).to_string().len() > 5 {
        unit += 1;
    }

    if unit == 0 {
        return bytes.to_string();
    }

    let t: String = format!("{:?}", bytes as f64 / 1024f64.powi(unit as i32)).chars().take(5).collect();
    match t.strip_suffix('.') {
        Some(t) => format!(" {t}{}", units[unit]),
        None => t + units[unit],
    }
}

/// The bucket from which the pool's rule starts.
fn root_of(m: &OsdMap, p: &PgPool) -> i32 {
    let rule = m.pool_rule(p).and_then(|r| m.crush.rule(r));
    rule.and_then(|r| r.steps.iter().find(|s| s.op == crush::op::TAKE)).map_or(0, |s| s.arg1)
}
