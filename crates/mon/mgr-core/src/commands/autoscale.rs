//! `osd pool autoscale-status`: how many PGs each pool should have, as stock's module `pg_autoscaler` counts.
//!
//! It only advises. No PG is split or merged for it.

use super::run::Run::{self, Read};
use crate::{Cluster, Manager, upmaps};
use command::print::{Align, TextTable, pretty};
use command::{Answer, Ask, Format, text};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use types::osdmap::OsdMap;
use types::pool::{PgPool, PoolOpt, autoscale, opt};
use types::{OsdId, PoolId};

pub(super) const TABLE: &[(&str, Run)] = &[("osd pool autoscale-status", Read(status))];

/// A number of a pool's options.
fn option(p: &PgPool, name: &str) -> Option<f64> {
    let at = opt::NAMES.iter().position(|n| *n == name)? as i32;
    match p.opts.0.get(&at)? {
        PoolOpt::Int(n) => Some(*n as f64),
        PoolOpt::Double(f) => Some(*f),
        PoolOpt::Str(_) => None,
    }
}

/// A pool's size, its wishes, and the advice on its number of PGs.
#[derive(Default)]
struct Advice {
    id: PoolId,
    /// OSDs that its rule can reach, and their space in all.
    osds: Vec<OsdId>,
    capacity: u64,
    /// Bytes of clients, and how many copies there are of each.
    logical: u64,
    rate: f64,
    target_bytes: f64,
    target_ratio: f64,
    bias: f64,
    /// Share of the space among the pools that wish for shares.
    effective: f64,
    /// Share of the space that it uses, or is to use.
    ratio: f64,
    /// PGs for that share; and the number that is advised.
    ideal: u64,
    last: u64,
    /// The advice is far enough from the number that it has.
    adjust: bool,
}

impl Advice {
    fn of(mgr: &Manager, m: &OsdMap, id: PoolId, p: &PgPool) -> Advice {
        let osds: Vec<OsdId> = upmaps::reach(m, id).unwrap_or_default().weights.into_keys().collect();
        let target_ratio = option(p, "target_size_ratio").unwrap_or(0.0);
        let bytes = option(p, "target_size_bytes").filter(|_| target_ratio <= 0.0);
        Advice {
            id,
            capacity: osds.iter().filter_map(|o| mgr.pgmap.osds.get(o)).map(|s| s.statfs.total).sum(),
            osds,
            logical: mgr.pgmap.pool_stat(id).stats.sum.num_bytes.max(0) as u64,
            rate: f64::from(p.size),
            target_bytes: bytes.unwrap_or(0.0),
            target_ratio,
            bias: option(p, "pg_autoscale_bias").unwrap_or(1.0),
            ..Advice::default()
        }
    }
    /// Bytes on all OSDs.
    fn raw(&self) -> f64 {
        self.logical as f64 * self.rate
    }
    /// Decides. `ratios` is the sum of the shares that are wished for on the same OSDs.
    fn decide(&mut self, cluster: &Cluster<'_>, p: &PgPool, ratios: f64) {
        let capacity = self.capacity.max(1) as f64;
        if self.target_ratio > 0.0 && ratios > 0.0 {
            self.effective = self.target_ratio / ratios;
        }
        let wished = match self.effective > 0.0 {
            true => self.effective,
            false => self.target_bytes * self.rate / capacity,
        };
        self.ratio = (self.raw() / capacity).max(wished);
        let per_osd = cluster.settings.num("mon_target_pg_per_osd").max(1.0);
        let want = self.ratio * (self.osds.len() as f64 * per_osd) / self.rate * self.bias;
        self.ideal = want as u64;
        let min = option(p, "pg_num_min").unwrap_or(0.0) as u64;
        let max = option(p, "pg_num_max").map_or(u64::MAX, |n| n as u64).max(1);
        let floor = min.max(cluster.settings.num("osd_pool_default_pg_num").max(1.0) as u64);
        self.last = nearest_power(want).clamp(floor.min(max), max);
        let now = u64::from(p.pg_num_target).max(1);
        let on = p.pg_autoscale_mode != autoscale::OFF;
        self.adjust = on && (self.last > now * 3 || self.last * 3 < now) && self.ratio <= 1.0;
    }
}

/// The power of two next to `n`; of two equally near ones the greater.
fn nearest_power(n: f64) -> u64 {
    if n < 1.0 {
        return 1;
    }
    let up = (n.min(1e9) as u64).next_power_of_two();
    let down = up / 2;
    if down > 0 && n - (down as f64) < up as f64 - n { down } else { up.max(1) }
}

fn advise(mgr: &Manager, cluster: &Cluster<'_>) -> Vec<Advice> {
    let m = cluster.osdmap;
    let mut list: Vec<Advice> = m.pools.iter().map(|(id, p)| Advice::of(mgr, m, *id, p)).collect();
    // Pools share space when their rules reach the same OSDs.
    let mut ratios: BTreeMap<Vec<OsdId>, f64> = BTreeMap::new();
    for x in &list {
        *ratios.entry(x.osds.clone()).or_default() += x.target_ratio;
    }
    for x in &mut list {
        let Some(p) = m.pool(x.id) else { continue };
        let sum = ratios.get(&x.osds).copied().unwrap_or(0.0);
        x.decide(cluster, p, sum);
    }
    list
}

fn status(mgr: &Manager, cluster: &Cluster<'_>, a: &Ask) -> Answer {
    let m = cluster.osdmap;
    let list = advise(mgr, cluster);
    match a.format() {
        Format::Plain => text(table(m, &list)),
        _ => text(pretty(&list.iter().map(|x| json_of(m, x)).collect()) + "\n"),
    }
}

fn json_of(m: &OsdMap, x: &Advice) -> Value {
    let p = m.pool(x.id).cloned().unwrap_or_default();
    json!({
        "actual_capacity_ratio": x.raw() / x.capacity.max(1) as f64, "actual_raw_used": x.raw(),
        "bias": x.bias, "bulk": false, "capacity_ratio": x.ratio, "crush_root_id": root_of(m, &p),
        "effective_target_ratio": x.effective, "logical_used": x.logical,
        "pg_autoscale_mode": autoscale::name(p.pg_autoscale_mode), "pg_num_final": x.last,
        "pg_num_ideal": x.ideal, "pg_num_target": p.pg_num_target, "pool_id": x.id.0,
        "pool_name": m.pool_name(x.id).unwrap_or(""), "raw_used": x.raw().max(x.target_bytes * x.rate),
        "raw_used_rate": x.rate, "subtree_capacity": x.capacity, "target_bytes": x.target_bytes as u64,
        "target_ratio": x.target_ratio, "would_adjust": x.adjust,
    })
}

fn table(m: &OsdMap, list: &[Advice]) -> String {
    let (l, r) = (Align::Left, Align::Right);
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
    for x in list {
        let p = m.pool(x.id).cloned().unwrap_or_default();
        let if_set = |on: bool, s: String| if on { s } else { String::new() };
        t.row([
            m.pool_name(x.id).unwrap_or("").to_owned(),
            short(x.logical),
            if_set(x.target_bytes > 0.0, short(x.target_bytes as u64)),
            format!("{:?}", x.rate),
            short(x.capacity),
            format!("{:.4}", x.ratio),
            if_set(x.target_ratio > 0.0, format!("{:.4}", x.target_ratio)),
            if_set(x.effective > 0.0, format!("{:.4}", x.effective)),
            format!("{:?}", x.bias),
            p.pg_num_target.to_string(),
            if_set(x.adjust, x.last.to_string()),
            autoscale::name(p.pg_autoscale_mode).to_owned(),
            "False".into(),
        ]);
    }
    // The module's tables pad the last column too.
    t.to_string().lines().map(|x| format!("{x}  \n")).collect()
}

/// At most five figures and a unit, as the module writes sizes.
fn short(bytes: u64) -> String {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn powers_of_two_nearby() {
        let got: Vec<u64> = [0.0, 1.0, 2.9, 3.0, 5.0, 6.0, 100.0].iter().map(|n| nearest_power(*n)).collect();
        assert_eq!(got, [1, 1, 2, 4, 4, 8, 128]);
    }
}
