//! OSDs and pools by their reports: `osd perf`, `osd status`, `osd blocked-by`, `osd pool stats`.

use super::run::Run::{self, Read};
use crate::pgmap::PgMap;
use crate::summary::{client_rate, rates_json, recovery_json, recovery_lines, recovery_rate};
use crate::{Cluster, Manager};
use command::print::{Align, TextTable, compact};
use command::{Answer, CommandRequest, Format, fail, render, text};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use types::osdmap::{OsdMap, state};
use types::{Errno, OsdId, PoolId};

pub(super) const TABLE: &[(&str, Run)] = &[
    ("osd perf", Read(perf)),
    ("osd status", Read(status)),
    ("osd pool stats", Read(pool_stats)),
    ("osd blocked-by", Read(blocked_by)),
];

fn perf(mgr: &Manager, _: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let ms = |ns: u64| ns / 1_000_000;
    let infos: Vec<Value> = mgr
        .pgmap
        .osds
        .iter()
        .rev()
        .map(|(o, s)| {
            json!({"id": o.0, "perf_stats": {
                "commit_latency_ms": ms(s.commit_latency_ns), "apply_latency_ms": ms(s.apply_latency_ns),
                "commit_latency_ns": s.commit_latency_ns, "apply_latency_ns": s.apply_latency_ns,
            }})
        })
        .collect();

    let v = json!({"pg_ready": true, "osdstats": {"osd_perf_infos": infos}});
    if a.format() == Format::Json {
        return text(compact(&v) + "\n");
    }

    render(a, &v, || {
        let l = Align::Left;
        let r = Align::Right;
        let mut t = TextTable::new().column("osd", l, r).column("commit_latency(ms)", l, r).column(
            "apply_latency(ms)",
            l,
            r,
        );

        for (o, s) in mgr.pgmap.osds.iter().rev() {
            t.row([o.to_string(), ms(s.commit_latency_ns).to_string(), ms(s.apply_latency_ns).to_string()]);
        }
        t.to_string()
    })
}

/// `290M`, `19.7G`: the status module's own units.
fn short(bytes: u64) -> String {
    let mut v = bytes as f64;
    for u in ["", "k", "M", "G", "T", "P"] {
        if v < 1000.0 {
            return match u {
                "" => format!("{bytes}"),
                _ if v < 100.0 => format!("{v:.1}{u}").replace(".0", ".0"),
                _ => format!("{}{u}", v as u64),
            };
        }
        v /= 1024.0;
    }

    format!("{v:.0}E")
}

fn status(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let m = cluster.osdmap;
    let mut v = Vec::new();
    let l = Align::Left;
    let r = Align::Right;
    let mut t = TextTable::new();
    for (h, hl, al) in [
        ("ID", l, r),
        ("HOST", l, l),
        ("USED", r, r),
        ("AVAIL", r, r),
        ("WR OPS", r, r),
        ("WR DATA", r, r),
        ("RD OPS", r, r),
        ("RD DATA", r, r),
        ("STATE", l, l),
    ] {
        t.define(h, hl, al);
    }

    for o in m.osds() {
        let s = mgr.pgmap.osds.get(&o);
        let (used, avail) = s.map_or((0, 0), |s| (s.statfs.used_raw(), s.statfs.available));
        let host = cluster.osd_meta(o, "hostname").to_owned();
        let states = state::names(m.state_of(o));
        t.row([
            o.to_string(),
            host.clone(),
            short(used),
            short(avail),
            "0".into(),
            "0".into(),
            "0".into(),
            "0".into(),
            states.join(","),
        ]);

        v.push(json!({
            "id": o.0, "host name": host, "kb used": used, "kb available": avail, "write ops rate": 0,
            "write byte rate": 0, "read ops rate": 0, "read byte rate": 0, "state": states,
        }));
    }

    render(a, &json!({ "OSDs": v }), || {
        // The module pads each line with two blanks.
        t.to_string().lines().map(|x| format!("{x}  \n")).collect()
    })
}

fn pool_stats(mgr: &Manager, cluster: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let m = cluster.osdmap;
    let ids: Vec<PoolId> = match a.str("pool_name") {
        Some(n) => match m.pool_by_name(&n) {
            Some(id) => vec![id],
            None => return fail(Errno::ENOENT, format!("unrecognized pool '{n}'")),
        },
        None => m.pools.keys().copied().collect(),
    };

    let v = ids.iter().map(|id| pool_stats_json(&mgr.pgmap, m, *id)).collect();
    render(a, &Value::Array(v), || match ids.is_empty() {
        true => "there are no pools!\n".to_owned(),
        false => ids.iter().map(|id| pool_stats_text(&mgr.pgmap, m, *id)).collect(),
    })
}

fn pool_stats_text(pgmap: &PgMap, m: &OsdMap, id: PoolId) -> String {
    let r = pgmap.pool_rates(id);
    let mut lines = recovery_lines(&pgmap.pool_sum(id));
    lines.extend(recovery_rate(&r).map(|s| format!("recovery io {s}")));
    lines.extend(client_rate(&r).map(|s| format!("client io {s}")));
    if lines.is_empty() {
        lines.push("nothing is going on".into());
    }

    let lines: String = lines.into_iter().map(|l| format!("  {l}\n")).collect();
    format!("pool {} id {id}\n{lines}\n", m.pool_name(id).unwrap_or(""))
}

fn pool_stats_json(pgmap: &PgMap, m: &OsdMap, id: PoolId) -> Value {
    let mut recovery = json!({});
    recovery_json(&pgmap.pool_sum(id), &mut recovery);
    let mut rates = json!({});
    rates_json(&pgmap.pool_rates(id), &mut rates);

    let mut of_recovery = Map::new();
    let mut of_clients = Map::new();
    for (k, x) in rates.as_object().into_iter().flatten() {
        let part = if k.starts_with("recovering") { &mut of_recovery } else { &mut of_clients };
        part.insert(k.clone(), x.clone());
    }

    json!({
        "pool_name": m.pool_name(id).unwrap_or(""), "pool_id": id.0, "recovery": recovery,
        "recovery_rate": of_recovery, "client_io_rate": of_clients,
    })
}

fn blocked_by(mgr: &Manager, _: &Cluster<'_>, a: &CommandRequest) -> Answer {
    let mut n: BTreeMap<OsdId, u64> = BTreeMap::new();
    for s in mgr.pgmap.pgs.values() {
        s.blocked_by.iter().for_each(|o| *n.entry(*o).or_insert(0) += 1);
    }

    let list: Vec<Value> = n.iter().map(|(o, c)| json!({"id": o.0, "num_blocked": c})).collect();
    let v = json!({"pg_ready": true, "osd_blocked_by": {"osd_blocked_by_infos": list}});
    if a.format() == Format::Json {
        return text(compact(&v) + "\n");
    }

    render(a, &v, || {
        let l = Align::Left;
        let r = Align::Right;
        let mut t = TextTable::new().column("osd", l, r).column("num_blocked", l, r);
        n.iter().for_each(|(o, c)| t.row([o.to_string(), c.to_string()]));
        t.to_string()
    })
}
