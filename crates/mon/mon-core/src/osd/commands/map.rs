//! `osd` commands that read the map or set something of the whole map.

use crate::health::status::{osd_summary, osd_summary_json};
use crate::mon::commands::osd_versions_map;
use crate::osd;
use crate::osd::commands::dump::{map_json, map_text, osd_json, osd_line};
use crate::run::Run::{self, Across, Osd, Read, Report};
use crate::state::View;
use crate::volatile::VolatileState;
use command::print::{Align, TextTable, addrvec, fmt_g, osd_list};
use command::{
    Answer, CommandRequest, Output, as_json, done, fail, need, need_float, need_int, render, text,
};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use types::osdmap::{OsdMap, flag, release};
use types::{Errno, ObjectLocator, OsdId, PgId, PoolId};

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("osd last-stat-seq", Report(last_stat_seq)),
    ("osd stat", Read(stat)),
    ("osd dump", Read(dump)),
    ("osd info", Read(info)),
    ("osd ls", Read(ls)),
    ("osd ls-tree", Read(ls_tree)),
    ("osd getmaxosd", Read(getmaxosd)),
    ("osd setmaxosd", Osd(setmaxosd)),
    ("osd getmap", Read(getmap)),
    ("osd versions", Read(versions)),
    ("osd count-metadata", Read(count_metadata)),
    ("osd metadata", Read(metadata)),
    ("osd find", Read(find)),
    ("osd map", Read(map)),
    ("pg map", Read(pg_map)),
    ("osd utilization", Read(utilization)),
    ("osd numa-status", Read(numa)),
    ("osd set", Osd(set)),
    ("osd unset", Osd(unset)),
    ("osd pause", Osd(pause)),
    ("osd unpause", Osd(unpause)),
    ("osd set-full-ratio", Osd(set_ratio)),
    ("osd set-nearfull-ratio", Osd(set_ratio)),
    ("osd set-backfillfull-ratio", Osd(set_ratio)),
    ("osd set-require-min-compat-client", Across(osd::releases::require_min_compat_client)),
    ("osd get-require-min-compat-client", Read(get_compat)),
    ("osd require-osd-release", Across(osd::releases::require_osd_release)),
];

fn stat(v: &View, a: &CommandRequest) -> Answer {
    let out = osd_summary_json(v);
    render(a, &out, || osd_summary(v, true, "").trim_end_matches('\n').to_owned() + "\n")
}

/// The map of `epoch`, or the newest.
fn map_at(v: &View, a: &CommandRequest) -> Result<OsdMap, (Errno, String)> {
    match a.int("epoch") {
        None => Ok(v.osd.map.clone()),
        Some(e) => {
            let m = u32::try_from(e).ok().filter(|e| *e > 0).and_then(|e| v.osd.full_at(e));
            m.ok_or_else(|| (Errno::ENOENT, format!("there is no map for epoch {e}")))
        }
    }
}

fn dump(v: &View, a: &CommandRequest) -> Answer {
    let m = map_at(v, a)?;
    render(a, &map_json(&m), || map_text(&m))
}

fn info(v: &View, a: &CommandRequest) -> Answer {
    let m = &v.osd.map;
    if let Some(id) = a.int("id") {
        let o = OsdId(id as i32);
        if !m.exists(o) {
            return fail(Errno::EINVAL, format!("osd.{id} does not exist"));
        }
        return render(a, &osd_json(m, o), || osd_line(m, o));
    }

    let out: Vec<Value> = m.osds().map(|o| osd_json(m, o)).collect();
    render(a, &Value::Array(out), || m.osds().map(|o| osd_line(m, o)).collect())
}

fn ls(v: &View, a: &CommandRequest) -> Answer {
    let m = map_at(v, a)?;
    let ids: Vec<i32> = m.osds().map(|o| o.0).collect();
    render(a, &json!(ids), || ids.iter().map(|i| format!("{i}\n")).collect())
}

fn ls_tree(v: &View, a: &CommandRequest) -> Answer {
    let name = need(a, "name")?;
    let c = &v.osd.map.crush;
    let Some(id) = c.item_id(&name) else { return fail(Errno::ENOENT, format!("\"{name}\" does not exist")) };
    let mut ids = c.devices_under(id);
    ids.sort_unstable();
    render(a, &json!(ids), || ids.iter().map(|i| format!("{i}\n")).collect())
}

fn getmaxosd(v: &View, a: &CommandRequest) -> Answer {
    let m = &v.osd.map;
    render(a, &json!({"epoch": m.epoch.0, "max_osd": m.max_osd}), || {
        format!("max_osd = {} in epoch {}\n", m.max_osd, m.epoch)
    })
}

fn setmaxosd(v: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let n = need_int(a, "newmax")?;
    if n < 0 {
        return fail(Errno::EINVAL, "");
    }

    if n > v.cfg.settings.num("mon_max_osd") as i64 {
        return fail(
            Errno::ERANGE,
            format!(
                "cannot set max_osd to {n} which is > conf.mon_max_osd ({})",
                v.cfg.settings.text("mon_max_osd")
            ),
        );
    }

    let n = n as i32;
    if let Some(o) = osd.peek().osds().find(|o| o.0 >= n) {
        return fail(
            Errno::EBUSY,
            format!("cannot shrink max_osd to {n} because osd.{o} (and possibly others) still in use"),
        );
    }

    osd.next().set_max_osd(n);
    done(format!("set new max_osd = {n}"))
}

fn getmap(v: &View, a: &CommandRequest) -> Answer {
    let m = map_at(v, a)?;
    Ok(Output {
        outs: format!("got osdmap epoch {}", m.epoch),
        data: m.to_bytes(v.release().map_features(&m)).to_vec(),
        ret: 0,
    })
}

fn versions(v: &View, a: &CommandRequest) -> Answer {
    as_json(a, &json!(osd_versions_map(v)))
}

fn count_metadata(v: &View, a: &CommandRequest) -> Answer {
    let p = need(a, "property")?;
    let mut m: BTreeMap<String, u64> = BTreeMap::new();
    for o in v.osd.map.osds() {
        *m.entry(v.osd.meta(o, &p).unwrap_or("unknown").to_owned()).or_insert(0) += 1;
    }
    as_json(a, &json!(m))
}

fn metadata(v: &View, a: &CommandRequest) -> Answer {
    let one = |o: OsdId| {
        let mut out = Map::new();
        out.insert("id".into(), o.0.into());
        // (A manager of stock's that is told another kind of "id" dies of it.)
        let metadata = v.osd.metadata.get(&o.0.to_string()).into_iter().flatten();
        out.extend(metadata.filter(|(k, _)| *k != "id").map(|(k, x)| (k.clone(), x.clone().into())));
        out
    };

    if a.has("id") {
        let o = osd_id(a, "id")?;
        if !v.osd.map.exists(o) {
            return fail(Errno::ENOENT, format!("osd.{o} does not exist"));
        }
        return as_json(a, &Value::Object(one(o)));
    }

    let all: Vec<Value> = v.osd.map.osds().map(|o| Value::Object(one(o))).collect();
    as_json(a, &Value::Array(all))
}

/// An OSD id given as number, text, or `osd.N`.
pub(crate) fn osd_id(a: &CommandRequest, name: &str) -> Result<OsdId, (Errno, String)> {
    let t = need(a, name)?;
    let t = t.strip_prefix("osd.").unwrap_or(&t);
    t.parse().map(OsdId).map_err(|_| (Errno::EINVAL, format!("bad or missing field '{name}'")))
}

fn find(v: &View, a: &CommandRequest) -> Answer {
    let o = osd_id(a, "id")?;
    let m = &v.osd.map;
    if !m.exists(o) {
        return fail(Errno::ENOENT, format!("osd.{o} does not exist"));
    }

    let mut out = json!({"osd": o.0, "addrs": addrvec(m.addrs(o).unwrap_or(&Default::default())), "osd_fsid": m.uuid(o).unwrap_or_default().to_string()});
    for (key, from) in [
        ("host", "hostname"),
        ("pod_name", "pod_name"),
        ("pod_namespace", "pod_namespace"),
        ("container_name", "container_name"),
    ] {
        if let Some(x) = v.osd.meta(o, from) {
            out[key] = x.into();
        }
    }

    out["crush_location"] = json!(m.crush.location(o.0));
    as_json(a, &out)
}

fn map(v: &View, a: &CommandRequest) -> Answer {
    let pool = need(a, "pool")?;
    let object = need(a, "object")?;
    let nspace = a.text("nspace");
    let m = &v.osd.map;
    let Some(id) = m.pool_by_name(&pool) else {
        return fail(Errno::ENOENT, format!("pool {pool} does not exist"));
    };
    let mut loc = ObjectLocator::pool(id);
    loc.nspace = nspace.clone().into();

    let (Some(raw), Some(pg)) =
        (m.object_to_raw_pg(&loc, object.as_bytes()), m.object_to_pg(&loc, object.as_bytes()))
    else {
        return fail(Errno::ENOENT, format!("pool {pool} does not exist"));
    };

    let w = m.pg_to_up_acting_osds(pg).unwrap_or_default();
    let nums = |l: &[OsdId]| -> Vec<i32> { l.iter().map(|o| o.0).collect() };
    let full = if nspace.is_empty() { object.clone() } else { format!("{nspace}/{object}") };

    let p = |o: Option<OsdId>| o.map_or(-1, |o| o.0);
    let up = p(w.up_primary);
    let acting = p(w.acting_primary);
    let out = json!({
        "epoch": m.epoch.0, "pool": pool, "pool_id": id.0, "objname": full, "raw_pgid": raw.to_string(), "pgid": pg.to_string(),
        "up": nums(&w.up), "up_primary": up, "acting": nums(&w.acting), "acting_primary": acting,
    });

    let list = mgr_core::shards::osd_list;
    render(a, &out, || {
        format!(
            "osdmap e{} pool '{pool}' ({id}) object '{full}' -> pg {raw} ({pg}) -> up ({}, p{up}) acting ({}, p{acting})\n",
            m.epoch,
            list(&w.up),
            list(&w.acting)
        )
    })
}

fn pg_map(v: &View, a: &CommandRequest) -> Answer {
    let m = &v.osd.map;
    let given = need(a, "pgid")?;
    let raw: PgId = given.parse().map_err(|()| (Errno::EINVAL, format!("invalid pgid '{given}'")))?;
    if m.pool(raw.pool).is_none() {
        return fail(Errno::ENOENT, format!("pg '{given}' does not exist"));
    }
    let Some(pg) = m.raw_pg_to_pg(raw).filter(|p| m.pg_exists(*p)) else {
        return fail(Errno::ENOENT, format!("pg '{raw}' does not exist"));
    };

    let w = m.pg_to_up_acting_osds(pg).unwrap_or_default();
    let nums = |l: &[OsdId]| -> Vec<i32> { l.iter().map(|o| o.0).collect() };
    let up = osd_list(&w.up);
    let acting = osd_list(&w.acting);
    let out = json!({
        "epoch": m.epoch.0, "raw_pgid": raw.to_string(), "pgid": pg.to_string(), "up": nums(&w.up), "acting": nums(&w.acting),
    });
    render(a, &out, || format!("osdmap e{} pg {raw} ({pg}) -> up {up} acting {acting}", m.epoch))
}

fn utilization(v: &View, a: &CommandRequest) -> Answer {
    let m = &v.osd.map;
    let mut by: BTreeMap<OsdId, u64> = m.osds().filter(|o| m.is_in(*o)).map(|o| (o, 0)).collect();
    let mut total = 0u64;
    for (id, p) in m.pools.iter() {
        for seed in 0..p.pg_num {
            for o in m.pg_to_up_acting_osds(PgId { pool: *id, seed }).unwrap_or_default().up {
                if let Some(n) = by.get_mut(&o) {
                    *n += 1;
                    total += 1;
                }
            }
        }
    }

    let n = by.len().max(1) as f64;
    let avg = total as f64 / n;
    let dev = (by.values().map(|x| (*x as f64 - avg).powi(2)).sum::<f64>() / n).sqrt();

    let expected = (avg * (1.0 - 1.0 / n)).sqrt();
    let min = by.iter().min_by_key(|(o, x)| (**x, **o)).map(|(o, x)| (o.0, *x)).unwrap_or((-1, 0));
    let max = by.iter().max_by_key(|(o, x)| (**x, -o.0)).map(|(o, x)| (o.0, *x)).unwrap_or((-1, 0));
    let out = json!({
        "avg_pgs": avg as u64, "std_dev": dev, "expected_baseline_std_dev": expected, "min_osd": min.0, "min_osd_pgs": min.1,
        "max_osd": max.0, "max_osd_pgs": max.1,
    });

    let over = |x: u64| if avg > 0.0 { fmt_g(x as f64 / avg, 6) } else { "0".into() };
    render(a, &out, || {
        format!(
            "avg {}\nstddev {} (expected baseline {})\nmin osd.{} with {} pgs ({} * mean)\nmax osd.{} with {} pgs ({} * mean)\n",
            avg as u64,
            fmt_g(dev, 6),
            fmt_g(expected, 6),
            min.0,
            min.1,
            over(min.1),
            max.0,
            max.1,
            over(max.1)
        )
    })
}

fn numa(v: &View, a: &CommandRequest) -> Answer {
    let l = Align::Left;
    let r = Align::Right;
    let mut t = TextTable::new();
    for (h, al) in [("OSD", r), ("HOST", l), ("NETWORK", r), ("STORAGE", r), ("AFFINITY", r), ("CPUS", l)] {
        t.define(h, l, al);
    }

    let mut out = Vec::new();
    for o in v.osd.map.osds() {
        let host = v.osd.meta(o, "hostname").unwrap_or("").to_owned();
        out.push(json!({"osd": o.0, "host": host}));
        t.row([o.to_string(), host, "-".into(), "-".into(), "-".into(), "-".into()]);
    }

    render(a, &Value::Array(out), || t.to_string())
}

const SETTABLE: &[(&str, u32)] = &[
    ("pause", flag::PAUSERD | flag::PAUSEWR),
    ("noup", flag::NOUP),
    ("nodown", flag::NODOWN),
    ("noout", flag::NOOUT),
    ("noin", flag::NOIN),
    ("nobackfill", flag::NOBACKFILL),
    ("norebalance", flag::NOREBALANCE),
    ("norecover", flag::NORECOVER),
    ("noscrub", flag::NOSCRUB),
    ("nodeep-scrub", flag::NODEEP_SCRUB),
    ("notieragent", flag::NOTIERAGENT),
    ("nosnaptrim", flag::NOSNAPTRIM),
    ("pglog_hardlimit", flag::PGLOG_HARDLIMIT),
];

fn flag_bits(key: &str, setting: bool) -> Result<u32, (Errno, String)> {
    let bad = || (Errno::EINVAL, format!("unrecognized flag '{key}'"));
    let f = SETTABLE.iter().find(|(n, _)| *n == key).map(|(_, f)| *f).ok_or_else(bad)?;
    if !setting && f == flag::PGLOG_HARDLIMIT { Err(bad()) } else { Ok(f) }
}

fn set_flags(osd: &mut osd::Pending<'_>, bits: u32, on: bool) -> Answer {
    let m = osd.next();
    if on {
        m.flags |= bits
    } else {
        m.flags &= !bits
    }

    done(format!("{} is {}", flag::names(bits), if on { "set" } else { "unset" }))
}

fn set(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let bits = flag_bits(&need(a, "key")?, true)?;
    set_flags(osd, bits, true)
}

fn unset(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let bits = flag_bits(&need(a, "key")?, false)?;
    set_flags(osd, bits, false)
}

fn pause(_: &View, osd: &mut osd::Pending<'_>, _: &CommandRequest) -> Answer {
    set_flags(osd, flag::PAUSERD | flag::PAUSEWR, true)
}

fn unpause(_: &View, osd: &mut osd::Pending<'_>, _: &CommandRequest) -> Answer {
    set_flags(osd, flag::PAUSERD | flag::PAUSEWR, false)
}

fn set_ratio(_: &View, osd: &mut osd::Pending<'_>, a: &CommandRequest) -> Answer {
    let r = need_float(a, "ratio")?;
    if !(0.0..=100.0).contains(&r) {
        return fail(Errno::EINVAL, "bad or missing field 'ratio'");
    }

    let m = osd.next();
    match a.prefix.as_str() {
        "osd set-full-ratio" => m.full_ratio = r as f32,
        "osd set-nearfull-ratio" => m.nearfull_ratio = r as f32,
        _ => m.backfillfull_ratio = r as f32,
    }

    done(format!("{} {}", a.prefix, fmt_g(r, 6)))
}

/// (In every format.)
fn get_compat(v: &View, _: &CommandRequest) -> Answer {
    text(release::name(v.osd.map.require_min_compat_client).to_owned() + "\n")
}

/// Pool id and name of a pool that exists in the map to come.
pub(crate) fn pool_arg(
    osd: &osd::Pending<'_>,
    a: &CommandRequest,
) -> Result<(PoolId, String), (Errno, String)> {
    let n = need(a, "pool")?;
    match osd.peek().pool_by_name(&n) {
        Some(id) => Ok((id, n)),
        None => Err((Errno::ENOENT, format!("unrecognized pool '{n}'"))),
    }
}

fn last_stat_seq(_: &View, volatile: &VolatileState, a: &CommandRequest) -> Answer {
    let o = OsdId(need_int(a, "id")? as i32);
    let seq = volatile.manager.pgmap.last_seq(o);
    render(a, &json!({"osd": o.0, "last_stat_seq": seq}), || format!("{seq}\n"))
}
