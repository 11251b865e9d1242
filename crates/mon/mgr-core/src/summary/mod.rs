//! The cluster in few words, as `ceph -s` shows it: PGs, traffic and recovery here, file systems in
//! [`files`], and backup stores in [`backups`].

pub mod backups;
pub mod files;

use crate::pgmap::{PgMap, Rates};
use command::print::{byte_u, si_u};
use serde_json::{Value, json};
use types::osdmap::OsdMap;
use types::pgstat::ObjectStatSum;

/// `3/9 objects degraded (33.333%)` and its kind.
pub fn recovery_lines(s: &ObjectStatSum) -> Vec<String> {
    let all = [
        (s.num_objects_degraded, s.num_object_copies, "degraded"),
        (s.num_objects_misplaced, s.num_object_copies, "misplaced"),
        (s.num_objects_unfound, s.num_objects, "unfound"),
    ];
    let some = all.into_iter().filter(|(n, of, _)| *n != 0 && *of > 0);
    some.map(|(n, of, what)| format!("{n}/{of} objects {what} ({:.3}%)", n as f64 * 100.0 / of as f64))
        .collect()
}

/// The same as JSON members.
pub fn recovery_json(s: &ObjectStatSum, v: &mut Value) {
    for (what, n, of) in [
        ("degraded", s.num_objects_degraded, s.num_object_copies),
        ("misplaced", s.num_objects_misplaced, s.num_object_copies),
        ("unfound", s.num_objects_unfound, s.num_objects),
    ] {
        if n != 0 && of > 0 {
            v[format!("{what}_objects")] = n.into();
            v[format!("{what}_total")] = of.into();
            v[format!("{what}_ratio")] = json!(n as f64 / of as f64);
        }
    }
}

/// Client traffic as text.
pub fn client_rate(r: &Rates) -> Option<String> {
    if !r.client_active() {
        return None;
    }

    let mut s = String::new();
    if r.rd_bytes > 0 {
        s.push_str(&format!("{}/s rd, ", byte_u(r.rd_bytes)));
    }

    if r.wr_bytes > 0 {
        s.push_str(&format!("{}/s wr, ", byte_u(r.wr_bytes)));
    }
    s.push_str(&format!("{} op/s rd, {} op/s wr", si_u(r.rd_ops), si_u(r.wr_ops)));
    Some(s)
}

/// Recovery traffic as text.
pub fn recovery_rate(r: &Rates) -> Option<String> {
    if !r.recovery_active() {
        return None;
    }

    let mut s = format!("{}/s", byte_u(r.rec_bytes));
    if r.rec_keys > 0 {
        s.push_str(&format!(", {} keys/s", si_u(r.rec_keys)));
    }

    if r.rec_objects > 0 {
        s.push_str(&format!(", {} objects/s", si_u(r.rec_objects)));
    }

    Some(s)
}

/// Client and recovery lines of the status.
pub fn rate_lines(pgmap: &PgMap) -> Vec<(&'static str, String)> {
    let r = pgmap.rates();
    let mut out = Vec::new();
    if let Some(s) = client_rate(&r) {
        out.push(("client", s));
    }

    if let Some(s) = recovery_rate(&r) {
        out.push(("recovery", s));
    }

    out
}

fn ratios(pgmap: &PgMap) -> (f32, f32) {
    let total = pgmap.num_pgs();
    let (unknown, active) = pgmap.unknown_and_active();
    let inactive = total.saturating_sub(unknown + active);
    let of = |n: usize| if total == 0 { 0.0 } else { n as f32 / total as f32 };
    (of(unknown), of(inactive))
}

/// The lines behind `pgs:` of the status.
pub fn pg_bars(pgmap: &PgMap) -> String {
    let mut lines = Vec::new();
    let (unknown, inactive) = ratios(pgmap);
    if unknown > 0.0 {
        lines.push(format!("{:.3}% pgs unknown", unknown * 100.0));
    }

    if inactive > 0.0 {
        lines.push(format!("{:.3}% pgs not active", inactive * 100.0));
    }

    lines.extend(recovery_lines(&pgmap.total()));
    let states = pgmap.states_by_count();
    let width = states.iter().map(|(n, _)| n.to_string().len()).max().unwrap_or(1);
    lines.extend(states.iter().map(|(n, s)| format!("{n:<width$} {s}")));
    if lines.is_empty() {
        return "\n".to_owned();
    }

    lines.join("\n             ") + "\n"
}

/// The `pgmap` object of the status.
pub fn pgmap_json(m: &PgMap, map: &OsdMap) -> Value {
    let sum = m.total();
    let space = m.osd_sum();
    let states: Vec<Value> =
        m.states_by_count().into_iter().map(|(n, s)| json!({"state_name": s, "count": n})).collect();
    let mut v = json!({
        "pgs_by_state": states, "num_pgs": m.num_pgs(), "num_pools": map.pools.len(),
        "num_objects": sum.num_objects, "data_bytes": sum.num_bytes, "bytes_used": space.used_raw(),
        "bytes_avail": space.available, "bytes_total": space.total,
    });

    let (unknown, inactive) = ratios(m);
    if unknown > 0.0 {
        v["unknown_pgs_ratio"] = json!(f64::from(unknown));
    }

    if inactive > 0.0 {
        v["inactive_pgs_ratio"] = json!(f64::from(inactive));
    }

    recovery_json(&sum, &mut v);
    let r = m.rates();
    rates_json(&r, &mut v);
    v
}

/// Rates as JSON members; only those that are not zero, as stock does.
pub fn rates_json(r: &Rates, v: &mut Value) {
    if r.recovery_active() {
        v["recovering_objects_per_sec"] = r.rec_objects.into();
        v["recovering_bytes_per_sec"] = r.rec_bytes.into();
        v["recovering_keys_per_sec"] = r.rec_keys.into();
    }

    if r.rd_bytes > 0 {
        v["read_bytes_sec"] = r.rd_bytes.into();
    }

    if r.wr_bytes > 0 {
        v["write_bytes_sec"] = r.wr_bytes.into();
    }

    if r.client_active() {
        v["read_op_per_sec"] = r.rd_ops.into();
        v["write_op_per_sec"] = r.wr_ops.into();
    }
}
