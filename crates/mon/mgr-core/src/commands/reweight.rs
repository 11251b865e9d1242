//! `osd reweight-by-utilization` and `osd reweight-by-pg`, and their `test-` forms that change nothing.
//!
//! The new weights are one monitor command: `osd reweightn`.

use super::run::Run::{self, Change, Read};
use crate::{Cluster, Manager, ManagerEffects};
use command::print::fmt_g;
use command::{Answer, CommandRequest, Format, Output, as_json, text};
use crush::to_f32;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::osdmap::OsdMap;
use types::{Errno, OsdId, PgId, PoolId};

pub(super) const TABLE: &[(&str, Run)] = &[
    ("osd reweight-by-utilization", Change(reweight)),
    ("osd test-reweight-by-utilization", Read(test)),
    ("osd reweight-by-pg", Change(reweight)),
    ("osd test-reweight-by-pg", Read(test)),
];

/// The arguments.
struct Plan {
    oload: i64,
    max_change: f64,
    max_osds: i64,
    no_increasing: bool,
}

fn plan(cluster: &Cluster<'_>, a: &CommandRequest) -> Result<Plan, (Errno, String)> {
    let p = Plan {
        oload: a.int("oload").unwrap_or(120),
        max_change: a.float("max_change").unwrap_or_else(|| cluster.settings.num("mon_reweight_max_change")),
        max_osds: a.int("max_osds").unwrap_or(cluster.settings.num("mon_reweight_max_osds") as i64),
        no_increasing: a.flag("no_increasing"),
    };

    let bad = |t: String| Err((Errno::EINVAL, t));
    if p.oload <= 100 {
        return bad(
            "You must give a percentage higher than 100. The reweighting threshold will be calculated as \
             <average-utilization> times <input-percentage>. For example, an argument of 200 would reweight \
             OSDs which are twice as utilized as the average OSD.\nFAILED reweight-by-pg"
                .into(),
        );
    }

    if p.max_change <= 0.0 {
        return bad(format!("max_change {} must be positive", fmt_g(p.max_change, 6)));
    }
    if p.max_osds <= 0 {
        return bad(format!("max_osds {} must be positive", p.max_osds));
    }

    Ok(p)
}

/// Average load, and load by OSD.
type Loads = (f64, Vec<(OsdId, f64)>);

fn utilization(mgr: &Manager, cluster: &Cluster<'_>) -> Result<Loads, (Errno, String)> {
    let sum = mgr.pgmap.osd_sum();
    let n = mgr.pgmap.osds.len().max(1) as u64;
    let least = cluster.settings.num("mon_reweight_min_bytes_per_osd") as u64;
    let edom = |t: String| Err((Errno::EDOM, t));
    if sum.total / n < least {
        return edom(format!(
            "Refusing to reweight: we only have {} kb across all osds!\nFAILED reweight-by-pg",
            sum.total / 1024
        ));
    }

    if sum.used_raw() / n < least {
        let used = sum.used_raw() / 1024;
        return edom(format!(
            "Refusing to reweight: we only have {used} kb used across all osds!\nFAILED reweight-by-pg"
        ));
    }

    let of = |used: u64, total: u64| if total > 0 { used as f64 / total as f64 } else { 0.0 };
    let by = mgr.pgmap.osds.iter().map(|(o, s)| (*o, of(s.statfs.used_raw(), s.statfs.total))).collect();
    Ok((of(sum.used_raw(), sum.total), by))
}

/// Weight in the CRUSH map.
fn weight_of(m: &OsdMap, o: OsdId) -> u32 {
    m.crush.item_weight(o.0).unwrap_or(0)
}

fn pg_loads(
    mgr: &Manager,
    cluster: &Cluster<'_>,
    pools: &BTreeSet<PoolId>,
) -> Result<Loads, (Errno, String)> {
    let m = cluster.osdmap;
    let mut n: BTreeMap<OsdId, u64> = BTreeMap::new();
    for (pg, s) in &mgr.pgmap.pgs {
        if !pools.is_empty() && !pools.contains(&pg.pool) {
            continue;
        }
        for o in s.acting.iter().filter(|o| m.exists(**o) && weight_of(m, **o) > 0) {
            *n.entry(*o).or_insert(0) += 1;
        }
    }

    let copies: u64 = n.values().sum();
    let osds = n.len() as u64;
    if osds == 0 || copies / osds < cluster.settings.num("mon_reweight_min_pgs_per_osd") as u64 {
        let t = format!(
            "Refusing to reweight: we only have {copies} PGs across {osds} osds!\nFAILED reweight-by-pg"
        );
        return Err((Errno::EDOM, t));
    }

    let weight = |o: OsdId| f64::from(to_f32(weight_of(m, o)));
    let sum: f64 = n.keys().map(|o| weight(*o)).sum();
    Ok((copies as f64 / sum, n.iter().map(|(o, c)| (*o, *c as f64 / weight(*o))).collect()))
}

/// The new weights, in the order in which they are decided.
fn decide(m: &OsdMap, p: &Plan, (average, mut by): Loads) -> Weights {
    by.sort_by(|a, b| (b.1 - average).abs().total_cmp(&(a.1 - average).abs()));
    let overload = average * p.oload as f64 / 100.0;
    let step = (p.max_change * 65536.0) as u32;
    let mut out = Vec::new();
    for (o, load) in by {
        let weight = m.weight_of(o);
        if weight == 0 {
            continue;
        }

        let ideal = (average / load * f64::from(weight)).min(f64::from(u32::MAX)) as u32;
        if load >= overload {
            out.push((o, weight, ideal.max(weight.saturating_sub(step))));
        } else if !p.no_increasing && load <= average {
            let new = ideal.min(weight.saturating_add(step)).min(65536);
            if new > weight {
                out.push((o, weight, new));
            }
        }

        if out.len() as i64 >= p.max_osds {
            break;
        }
    }

    out
}

/// The PGs that a change of the map moves: `OSDMap::summarize_mapping_stats`.
fn summary(old: &OsdMap, new: &OsdMap, pools: &BTreeSet<PoolId>) -> Option<(Value, String)> {
    let mut total = 0u64;
    let mut moved = 0u64;
    let mut by: BTreeMap<OsdId, (u64, u64)> = BTreeMap::new();
    for (id, p) in old.pools.iter().filter(|(id, _)| pools.is_empty() || pools.contains(id)) {
        for seed in 0..p.pg_num {
            let up = |m: &OsdMap| m.pg_to_up_acting_osds(PgId { pool: *id, seed }).unwrap_or_default().up;
            let was = up(old);
            let is = up(new);
            total += u64::from(p.size);
            was.iter().for_each(|o| by.entry(*o).or_default().0 += 1);
            is.iter().for_each(|o| by.entry(*o).or_default().1 += 1);
            moved += was.iter().filter(|o| !is.contains(o)).count() as u64;
        }
    }

    let live: Vec<OsdId> = old.osds().filter(|o| old.is_up(*o) && old.is_in(*o)).collect();
    if live.is_empty() {
        return None;
    }

    let n = live.len() as f32;
    let avg = total as f32 / n;
    let of = |o: &OsdId| by.get(o).copied().unwrap_or_default();
    let dev = |f: &dyn Fn(&OsdId) -> u64| {
        (live.iter().map(|o| (f(o) as f32 - avg).powi(2)).sum::<f32>() / n).sqrt()
    };
    let base = dev(&|o| of(o).0);
    let next = dev(&|o| of(o).1);

    let edev = (f64::from(avg) * (1.0 - 1.0 / f64::from(n))).sqrt() as f32;
    let min = live.iter().min_by_key(|o| (of(o).0, o.0))?;
    let max = live.iter().min_by_key(|o| (u64::MAX - of(o).0, o.0))?;
    let g = |f: f32| fmt_g(f64::from(f), 6);
    let percent = if total > 0 { moved as f32 * 100.0 / total as f32 } else { 0.0 };

    let line = |what: &str, o: &OsdId| {
        let (a, b) = of(o);
        format!(
            "{what} osd.{o} with {a} -> {b} pgs ({} -> {} * mean)\n",
            g(a as f32 / avg),
            g(b as f32 / avg)
        )
    };

    let text = format!(
        "moved {moved} / {total} ({}%)\navg {}\nstddev {} -> {} (expected baseline {})\n{}{}",
        g(percent),
        g(avg),
        g(base),
        g(next),
        g(edev),
        line("min", min),
        line("max", max)
    );

    let f = f64::from;
    let v = json!({
        "moved_pgs": moved, "total_pgs": total, "avg_pgs": f(avg), "std_dev": f(base),
        "expected_baseline_std_dev": f(edev), "new_std_dev": f(next), "min_osd": min.0,
        "min_osd_pgs": of(min).0, "new_min_osd_pgs": of(min).1, "max_osd": max.0, "max_osd_pgs": of(max).0,
        "new_max_osd_pgs": of(max).1,
    });
    Some((v, text))
}

/// Changed weights: OSD, old, new.
type Weights = Vec<(OsdId, u32, u32)>;

/// The map with the new weights.
fn with_weights(m: &OsdMap, changes: &Weights) -> OsdMap {
    let mut new = m.clone();
    let all = Arc::make_mut(&mut new.osd_weight);
    for (o, _, w) in changes {
        if let Some(slot) = usize::try_from(o.0).ok().and_then(|i| all.get_mut(i)) {
            *slot = *w;
        }
    }

    new
}

/// The answer, and the weights that it speaks of.
fn planned(
    mgr: &Manager,
    cluster: &Cluster<'_>,
    a: &CommandRequest,
) -> Result<(Output, Weights), (Errno, String)> {
    let m = cluster.osdmap;
    let mut pools = BTreeSet::new();
    let by_pg = a.prefix.ends_with("by-pg");
    for n in a.list("pools").iter().filter(|_| by_pg) {
        let id = m.pool_by_name(n);
        pools.insert(id.ok_or_else(|| (Errno::ENOENT, format!("pool '{n}' does not exist")))?);
    }

    let p = plan(cluster, a)?;
    let loads = if by_pg { pg_loads(mgr, cluster, &pools)? } else { utilization(mgr, cluster)? };
    let average = loads.0;
    let changes = decide(m, &p, loads);
    let (sum, sum_text) =
        summary(m, &with_weights(m, &changes), &pools).ok_or((Errno::EINVAL, String::new()))?;

    let overload = average * p.oload as f64 / 100.0;
    let unit = |w: u32| f64::from(to_f32(w));
    let mut out = if a.format() == Format::Plain {
        let mut t = format!(
            "{sum_text}\noload {}\nmax_change {}\nmax_change_osds {}\naverage_utilization {average:.4}\n\
             overload_utilization {overload:.4}\n",
            p.oload,
            fmt_g(p.max_change, 6),
            p.max_osds
        );

        for (o, was, is) in &changes {
            t += &format!("osd.{o} weight {:.4} -> {:.4}\n", unit(*was), unit(*is));
        }
        text(t)?
    } else {
        let one = |(o, was, is): &(OsdId, u32, u32)| {
            let was = unit(*was);
            let is = unit(*is);
            json!({"osd": o.0, "weight": was, "new_weight": is})
        };

        let v = json!({
            "overload_min": p.oload, "max_change": p.max_change, "max_change_osds": p.max_osds,
            "average_utilization": average, "overload_utilization": overload,
            "reweights": changes.iter().map(one).collect::<Vec<_>>(), "utilization": sum,
        });
        as_json(a, &v)?
    };

    if changes.is_empty() {
        out.outs = "no change".into();
    }

    Ok((out, changes))
}

fn reweight(
    mgr: &mut Manager,
    cluster: &Cluster<'_>,
    out: &mut ManagerEffects,
    a: &CommandRequest,
) -> Answer {
    let (answer, changes) = planned(mgr, cluster, a)?;
    if !changes.is_empty() {
        let weights: Map<String, Value> =
            changes.iter().map(|(o, _, w)| (o.to_string(), w.to_string().into())).collect();
        let weights = Value::Object(weights).to_string();
        out.mon_commands.push(json!({"prefix": "osd reweightn", "weights": weights}));
    }

    Ok(answer)
}

fn test(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    Ok(Output { outs: "no change".into(), ..planned(mgr, cluster, a)?.0 })
}

#[cfg(test)]
mod tests {
    use crate::testing::{CLEAN, World};
    use types::OsdId;
    use types::pgstat::StoreStatfs;

    fn report(w: &mut World) {
        let used = |o: OsdId| if o.0 == 2 { 90u64 } else { 40 };
        let space =
            |o| StoreStatfs { total: 100 << 30, available: (100 - used(o)) << 30, ..Default::default() };
        w.report_as(|_| CLEAN, space);
    }

    #[test]
    fn new_weights_are_one_command() {
        let mut w = World::new(4, 64);
        report(&mut w);
        let (tried, none) = w.run(r#"{"prefix":"osd test-reweight-by-utilization"}"#);
        assert!(none.mon_commands.is_empty());

        let (done, out) = w.run(r#"{"prefix":"osd reweight-by-utilization"}"#);
        assert_eq!(tried.unwrap().data, done.unwrap().data);
        assert_eq!((out.mon_commands.len(), &out.mon_commands[0]["prefix"]), (1, &"osd reweightn".into()));

        // The fullest OSD loses a twentieth, as much as one step may change.
        assert_eq!(out.mon_commands[0]["weights"], r#"{"2":"62260"}"#);
    }

    #[test]
    fn osds_that_are_nearly_empty_are_left_alone() {
        let mut w = World::new(4, 64);
        w.report_as(|_| CLEAN, |_| Default::default());
        let (refused, out) = w.run(r#"{"prefix":"osd reweight-by-utilization"}"#);
        assert!(refused.unwrap_err().1.starts_with("Refusing to reweight") && out.mon_commands.is_empty());
    }
}
