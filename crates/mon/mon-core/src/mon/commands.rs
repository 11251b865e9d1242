//! `mon *`, `quorum_status`, `versions`, `features`, `node ls`, `log`, `fsid` and their like.

use crate::event::Role;
use crate::log::{line, parse_level};
use crate::run::Run::{self, Log, Mon, Read, Report};
use crate::state::View;
use crate::volatile::VolatileState;
use crate::{log, mon};
use command::print::{addrvec, compact, legacy, pretty};
use command::{Answer, CommandRequest, Format, as_json, done, fail, need, render, text, text_outs};
use core::net::{IpAddr, SocketAddr};
use mgr_core::services::is_own;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use types::logentry::{AuthName, LogEntry, LogPrio};
use types::monmap::MonMap;
use types::{AddrType, AddrVec, EntityAddr, Errno};

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("fsid", Read(fsid)),
    ("quorum_status", Read(quorum_status)),
    ("mon_status", Report(mon_status)),
    ("mon stat", Read(mon_stat)),
    ("mon dump", Read(mon_dump)),
    ("mon getmap", Read(mon_getmap)),
    ("mon metadata", Read(mon_metadata)),
    ("mon count-metadata", Read(count_metadata)),
    ("mon versions", Read(mon_versions)),
    ("mon feature ls", Read(mon_feature_ls)),
    ("versions", Report(versions)),
    ("version", Read(version)),
    ("features", Report(peer_features)),
    ("node ls", Read(node_ls)),
    ("time-sync-status", Report(time_sync)),
    ("log", Log(log)),
    ("log last", Read(log_last)),
    ("sessions", Report(sessions)),
    ("mon ok-to-stop", Read(mon_ok)),
    ("mon ok-to-add-offline", Read(ok_to_add)),
    ("mon ok-to-rm", Read(ok_to_rm)),
    ("mon enable-msgr2", Read(enable_msgr2)),
    ("mon add", Mon(mon_add)),
    ("mon set-addrs", Mon(mon_set_addrs)),
    ("mon rm", Mon(mon_rm)),
    ("mon remove", Mon(mon_rm)),
    ("mon feature set", Read(mon_feature_set)),
    ("mon set election_strategy", Read(mon_strategy)),
    ("mon add disallowed_leader", Read(mon_disallow)),
    ("mon rm disallowed_leader", Read(mon_disallow)),
];

/// A time as the monitor map prints it.
fn gmtime_z(t: types::Utime) -> String {
    t.to_string().replace("+0000", "Z")
}

pub(crate) fn monmap_json(m: &MonMap) -> Value {
    let mons: Vec<Value> = m
        .ranks
        .iter()
        .enumerate()
        .filter_map(|(rank, name)| {
            let i = m.mons.get(name)?;
            let addr = legacy(&i.public_addrs);
            Some(json!({
                "rank": rank, "name": name, "public_addrs": addrvec(&i.public_addrs), "addr": addr, "public_addr": addr,
                "priority": i.priority, "weight": i.weight, "crush_location": "{}",
            }))
        })
        .collect();

    json!({
        "epoch": m.epoch.0, "fsid": m.fsid.to_string(), "modified": gmtime_z(m.last_changed), "created": gmtime_z(m.created),
        "min_mon_release": m.min_mon_release, "min_mon_release_name": types::osdmap::release::name(m.min_mon_release),
        "election_strategy": m.strategy, "disallowed_leaders: ": "", "stretch_mode": m.stretch_mode_enabled,
        "tiebreaker_mon": m.tiebreaker_mon, "removed_ranks: ": "",
        "features": {"persistent": m.persistent_features.names(), "optional": []},
        "mons": mons,
    })
}

fn fsid(v: &View, a: &CommandRequest) -> Answer {
    let id = v.fsid().to_string();
    render(a, &json!({"fsid": id}), || format!("{id}\n"))
}

fn age(v: &View) -> u64 {
    v.now.since(v.quorum.since).as_secs()
}

fn leader_name(v: &View) -> String {
    v.quorum.leader.clone().unwrap_or_default()
}

fn quorum_status(v: &View, a: &CommandRequest) -> Answer {
    let out = json!({
        "election_epoch": v.quorum.election_epoch, "quorum": v.quorum_ranks(), "quorum_names": v.quorum_names(),
        "quorum_leader_name": leader_name(v),
        "quorum_age": age(v),
        "features": {"quorum_con": v.release().features.to_string(), "quorum_mon": v.release().mon_features.names()},
        "monmap": monmap_json(v.monmap()),
    });

    match a.format() {
        command::Format::Plain => text(command::print::compact(&out) + "\n"),
        _ => as_json(a, &out),
    }
}

/// What `mon_status` answers.
pub(crate) fn mon_status_json(v: &View, volatile: &VolatileState) -> Value {
    // Before it is asked in, a monitor does not know who else is outside.
    let outside: Vec<&String> = match v.quorum.leader {
        Some(_) => v.monmap().ranks.iter().filter(|n| !v.quorum.quorum.contains(n)).collect(),
        None => vec![],
    };

    let rank = v.monmap().rank_of(&v.cfg.name).map_or(-1, |r| r as i64);
    json!({
        "name": v.cfg.name, "rank": rank, "state": v.quorum.state.as_str(),
        "election_epoch": v.quorum.election_epoch, "quorum": v.quorum_ranks(),
        "quorum_age": age(v),
        "features": {
            "required_con": v.osd.map.required_features().to_string(), "required_mon": v.release().mon_features.names(),
            "quorum_con": v.release().features.to_string(), "quorum_mon": v.release().mon_features.names(),
        },
        "outside_quorum": outside, "extra_probe_peers": [], "sync_provider": [],
        "monmap": monmap_json(v.monmap()),
        "feature_map": feature_map(v, volatile),
        "stretch_mode": false,
    })
}

fn mon_status(v: &View, volatile: &VolatileState, a: &CommandRequest) -> Answer {
    as_json(a, &mon_status_json(v, volatile))
}

fn mon_stat(v: &View, a: &CommandRequest) -> Answer {
    let m = v.monmap();
    let name = leader_name(v);
    let ranks = v.quorum_ranks();
    let rank = m.rank_of(&name).unwrap_or(0);
    let quorum: Vec<Value> = ranks.iter().map(|r| json!({"rank": r, "name": m.ranks.get(*r)})).collect();
    let out = json!({
        "epoch": m.epoch.0, "min_mon_release_name": types::osdmap::release::name(m.min_mon_release), "num_mons": m.mons.len(),
        "leader": name, "quorum": quorum,
    });

    let list: Vec<String> = m.mons.iter().map(|(n, i)| format!("{n}={}", i.public_addrs)).collect();
    let plain = format!(
        "e{}: {} mons at {{{}}} removed_ranks: {{{}}}, election epoch {}, leader {rank} {name}, quorum {} {}\n",
        m.epoch,
        m.mons.len(),
        list.join(","),
        m.removed_ranks.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
        v.quorum.election_epoch,
        ranks.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
        v.quorum_names().join(","),
    );
    render(a, &out, || plain)
}

fn mon_dump(v: &View, a: &CommandRequest) -> Answer {
    let m = v.monmap();
    if let Some(e) = a.int("epoch")
        && e != i64::from(m.epoch.0)
    {
        return fail(Errno::ENOENT, format!("there is no map for epoch {e}"));
    }

    let outs = format!("dumped monmap epoch {}", m.epoch);
    let mut out = monmap_json(m);
    out["quorum"] = json!(v.quorum_ranks());

    let mut plain = format!(
        "epoch {}\nfsid {}\nlast_changed {}\ncreated {}\nmin_mon_release {} ({})\nelection_strategy: {}\n",
        m.epoch,
        m.fsid,
        m.last_changed,
        m.created,
        m.min_mon_release,
        types::osdmap::release::name(m.min_mon_release),
        m.strategy
    );

    for (rank, name) in m.ranks.iter().enumerate() {
        if let Some(i) = m.mons.get(name) {
            plain.push_str(&format!("{rank}: {} mon.{name}\n", i.public_addrs));
        }
    }

    if v.mon.level >= levels::StorageLevel::V5 {
        let cipher = v.service_cipher();
        out["auth_service_cipher"] = json!({"name": cipher.name(), "value": cipher.code()});
        plain.push_str(&format!("auth_service_cipher {}\n", cipher.name()));
    }

    let mut o = render(a, &out, || plain)?;
    o.outs = outs;
    Ok(o)
}

fn mon_getmap(v: &View, a: &CommandRequest) -> Answer {
    if let Some(e) = a.int("epoch").filter(|e| *e > 0 && *e != i64::from(v.monmap().epoch.0)) {
        return fail(Errno::ENOENT, format!("there is no map for epoch {e}"));
    }
    let b = denc::to_bytes(v.monmap(), denc::Features::ALL);
    Ok(command::Output { outs: format!("got monmap epoch {}", v.monmap().epoch), data: b.to_vec(), ret: 0 })
}

fn mon_meta(v: &View, name: &str) -> Map<String, Value> {
    let mut m = Map::new();
    let addrs = v.monmap().mons.get(name).map(|i| i.public_addrs.to_string()).unwrap_or_default();
    m.insert("addrs".into(), addrs.into());
    for (k, v) in v.mon.metadata.get(name).into_iter().flatten() {
        m.insert(k.clone(), v.clone().into());
    }

    m
}

fn count_metadata(v: &View, a: &CommandRequest) -> Answer {
    let key = need(a, "property")?;
    let mut n: BTreeMap<&str, u64> = BTreeMap::new();
    for (_, m) in v.mon.metadata.iter() {
        *n.entry(m.get(&key).map_or("unknown", String::as_str)).or_insert(0) += 1;
    }
    as_json(a, &json!(n))
}

fn mon_metadata(v: &View, a: &CommandRequest) -> Answer {
    if let Some(id) = a.str("id") {
        if !v.monmap().mons.contains_key(&id) {
            return fail(Errno::ENOENT, "requested mon not found");
        }
        return as_json(a, &Value::Object(mon_meta(v, &id)));
    }

    let all: Vec<Value> = v
        .monmap()
        .ranks
        .iter()
        .map(|n| {
            let mut m = Map::new();
            m.insert("name".into(), n.clone().into());
            m.extend(mon_meta(v, n));
            Value::Object(m)
        })
        .collect();
    as_json(a, &Value::Array(all))
}

fn count_versions<'a>(list: impl Iterator<Item = &'a str>) -> BTreeMap<String, u64> {
    let mut m = BTreeMap::new();
    for v in list {
        *m.entry(v.to_owned()).or_insert(0) += 1;
    }
    m
}

/// Versions of the OSDs that reported theirs.
pub(crate) fn osd_versions_map(v: &View) -> BTreeMap<String, u64> {
    let up = v.osd.map.osds().filter(|o| v.osd.map.is_up(*o));
    count_versions(up.filter_map(|o| v.osd.meta(o, "ceph_version")))
}

/// Versions of the monitors in the quorum, as they reported them.
fn mon_versions_map(v: &View) -> BTreeMap<String, u64> {
    let version_of =
        |n: &String| v.mon.metadata.get(n).and_then(|m| m.get("ceph_version")).map(String::as_str);
    let names = v.quorum_names();
    count_versions(names.iter().map(|n| match version_of(n) {
        Some(v) => v,
        None if *n == v.cfg.name => v.banner(),
        None => "unknown",
    }))
}

fn mon_versions(v: &View, a: &CommandRequest) -> Answer {
    as_json(a, &json!(mon_versions_map(v)))
}

fn versions(v: &View, volatile: &VolatileState, a: &CommandRequest) -> Answer {
    let mon = mon_versions_map(v);

    // Each monitor is a manager too where that is so: the active one, and those that stand by.
    let mgr = match v.mgr.external {
        true => crate::mgr::commands::count(v, "ceph_version"),
        false if v.mgr.map.available => mon.clone(),
        false => BTreeMap::new(),
    };

    let osd = osd_versions_map(v);
    let mds = crate::mds::commands::mds::count_by(v, "ceph_version");
    let mut all: Vec<(String, BTreeMap<String, u64>)> =
        vec![("mon".into(), mon), ("mgr".into(), mgr), ("osd".into(), osd), ("mds".into(), mds)];

    for (name, s) in volatile.service_map(v).services.iter().filter(|(n, _)| !is_own(n)) {
        let versions =
            s.daemons.values().map(|d| d.metadata.get("ceph_version").map_or("unknown", String::as_str));
        all.push((name.clone(), count_versions(versions.map(|banner| v.release().shown_banner(banner)))));
    }

    let mut overall = BTreeMap::new();
    for (k, n) in all.iter().flat_map(|(_, m)| m) {
        *overall.entry(k.clone()).or_insert(0) += n;
    }
    all.push(("overall".into(), overall));
    as_json(a, &all.into_iter().map(|(k, m)| (k, json!(m))).collect())
}

fn version(v: &View, a: &CommandRequest) -> Answer {
    let out = v.banner().to_owned();
    if !a.is_tell {
        // `ceph version`: Rook takes the release from this text.
        return match a.format() {
            Format::Plain => text(out + "\n"),
            Format::Json => text(compact(&json!({ "version": out })) + "\n"),
            _ => as_json(a, &json!({ "version": out })),
        };
    }

    let release = v.release();
    let out = json!({
        "version": release.version, "release": release.name(), "release_type": "stable", "loligo": out,
    });
    as_json(a, &out)
}

fn feature_map(v: &View, volatile: &VolatileState) -> Value {
    let mut all: BTreeMap<&str, BTreeMap<u64, u64>> = BTreeMap::new();
    all.entry("mon").or_default().insert(v.release().features, 1);
    for p in volatile.sessions.values().map(|s| &s.peer).filter(|p| p.authenticated && p.role == Role::Mon) {
        let kind = p.entity.split_once('.').map_or("client", |(k, _)| k);
        let kind =
            ["mon", "mds", "osd", "client", "mgr"].into_iter().find(|k| *k == kind).unwrap_or("client");
        *all.entry(kind).or_default().entry(p.features).or_insert(0) += 1;
    }

    let mut out = Map::new();
    for kind in ["mon", "mds", "osd", "client", "mgr"] {
        if let Some(m) = all.get(kind) {
            let list: Vec<Value> = m
                .iter()
                .map(|(f, n)| json!({"features": format!("0x{f:x}"), "release": release_of(*f), "num": n}))
                .collect();
            out.insert(kind.into(), list.into());
        }
    }

    Value::Object(out)
}

/// What `ceph features` calls a set of bits.
fn release_of(features: u64) -> &'static str {
    types::osdmap::release::name(crate::osd::releases::client_release(features))
}

fn peer_features(v: &View, volatile: &VolatileState, a: &CommandRequest) -> Answer {
    as_json(a, &feature_map(v, volatile))
}

fn node_ls(v: &View, a: &CommandRequest) -> Answer {
    let host =
        |m: Option<&BTreeMap<String, String>>| m.and_then(|m| m.get("hostname")).cloned().unwrap_or_default();
    let mut mon: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for n in &v.monmap().ranks {
        mon.entry(host(v.mon.metadata.get(n))).or_default().push(n.clone().into());
    }

    let mut osd: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for o in v.osd.map.osds() {
        if let Some(m) = v.osd.metadata.get(&o.0.to_string()) {
            osd.entry(host(Some(m))).or_default().push(o.0.into());
        }
    }

    let mut mgr: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for (n, m) in crate::mgr::commands::managers(v) {
        mgr.entry(host(Some(&m))).or_default().push(n.into());
    }

    let out = match a.str("type").as_deref() {
        Some("mds") if crate::mds::commands::mds::by_host(v).is_empty() => return text(""),
        Some("mon") => json!(mon),
        Some("osd") => json!(osd),
        Some("mgr") => json!(mgr),
        Some("mds") => json!(crate::mds::commands::mds::by_host(v)),
        Some(t) if t != "all" => return text(""),
        _ => match crate::mds::commands::mds::by_host(v) {
            // Without any, stock does not mention them.
            none if none.is_empty() => json!({"mon": mon, "osd": osd, "mgr": mgr}),
            mds => json!({"mon": mon, "osd": osd, "mds": mds, "mgr": mgr}),
        },
    };
    as_json(a, &out)
}

fn time_sync(v: &View, volatile: &VolatileState, a: &CommandRequest) -> Answer {
    as_json(a, &volatile.probes.status(v))
}

fn log(v: &View, log: &mut log::Pending<'_>, a: &CommandRequest) -> Answer {
    let words = a.list("logtext");
    if words.is_empty() {
        need(a, "logtext")?;
    }

    let prio = parse_level(&a.str("level").unwrap_or_else(|| "info".into())).unwrap_or(LogPrio::INFO);
    let name =
        AuthName::parse(&a.entity).unwrap_or_else(|| AuthName::new(types::EntityType::CLIENT, "admin"));
    let e = LogEntry {
        rank: types::EntityName::new(name.kind, -1),
        name,
        stamp: v.now,
        prio,
        msg: words.join(" "),
        channel: "cluster".into(),
        ..LogEntry::default()
    };

    log.add(e);
    done("")
}

fn log_last(v: &View, a: &CommandRequest) -> Answer {
    let num = a.int("num").unwrap_or(20).clamp(1, 10_000) as usize;
    let level = match a.str("level") {
        Some(l) => parse_level(&l).ok_or_else(|| (Errno::EINVAL, format!("Invalid severity '{l}'")))?,
        None => LogPrio::INFO,
    };

    let channel = a.str("channel").unwrap_or_else(|| "cluster".into());
    let list = v.log.last(num, level, &channel);
    let out: Vec<Value> = list
        .iter()
        .map(|e| {
            json!({
                "name": e.name.to_string(), "rank": e.rank.to_string(), "addrs": addrvec(&e.addrs), "stamp": e.stamp.to_string(), "seq": e.seq,
                "channel": e.channel, "priority": e.prio.tag(), "message": e.msg,
            })
        })
        .collect();
    render(a, &Value::Array(out), || list.iter().map(|e| line(e)).collect())
}

fn sessions(_: &View, volatile: &VolatileState, _: &CommandRequest) -> Answer {
    let out: Vec<Value> = volatile.sessions
        .values()
        // Those with the manager are none of the monitor's.
        .filter(|s| s.peer.role == Role::Mon)
        .map(|s| {
            json!({
                "name": s.peer.name.to_string(), "entity_name": s.peer.entity, "addrs": addrvec(&s.peer.addrs),
                "con_features_hex": format!("{:x}", s.peer.features), "open": true, "caps": {"text": s.peer.caps},
                "authenticated": s.peer.authenticated, "global_id": s.peer.global_id, "osd_epoch": s.osd_epoch,
                "remote_host": s.hostname,
            })
        })
        .collect();
    text(pretty(&Value::Array(out)))
}

fn mon_ok(v: &View, a: &CommandRequest) -> Answer {
    let ids = a.list("ids");
    if ids.is_empty() {
        return fail(Errno::EINVAL, "");
    }

    let left: Vec<String> = v.quorum_names().into_iter().filter(|n| !ids.contains(n)).collect();
    let enough = left.len() > v.monmap().mons.len() / 2;
    let left = left.join(",");
    let ids = ids.join(",");
    if enough {
        return text_outs("", format!("quorum should be preserved ({left}) after stopping [{ids}]"));
    }

    fail(Errno::EBUSY, format!("not enough monitors would be available ({left}) after stopping mons [{ids}]"))
}

/// True when the monitors that are in the quorum now would be one, had the map `mons` members.
fn would_be_quorum(v: &View, without: Option<&String>, mons: usize) -> bool {
    v.quorum_names().iter().filter(|n| Some(*n) != without).count() > mons / 2
}

fn ok_to_add(v: &View, _: &CommandRequest) -> Answer {
    if would_be_quorum(v, None, v.monmap().mons.len() + 1) {
        return text_outs("", "");
    }
    fail(Errno::EBUSY, "adding a monitor may break quorum (until that monitor starts)")
}

fn ok_to_rm(v: &View, a: &CommandRequest) -> Answer {
    let id = need(a, "id")?;
    let mons = v.monmap().mons.len();
    if !v.monmap().mons.contains_key(&id) {
        return text_outs("", format!("mon.{id} does not exist"));
    }
    if mons > 1 && would_be_quorum(v, Some(&id), mons - 1) {
        return text_outs("", "");
    }

    fail(Errno::EBUSY, format!("removing mon.{id} would break quorum"))
}

/// Monitors here listen for both protocols from the beginning; one that was given a v1 address only is told
/// by `mon set-addrs`.
fn enable_msgr2(v: &View, _: &CommandRequest) -> Answer {
    let v2 = |a: &AddrVec| a.0.iter().any(|a| a.kind == AddrType::Msgr2);
    let without: Vec<&String> =
        v.monmap().mons.iter().filter(|(_, m)| !v2(&m.public_addrs)).map(|(n, _)| n).collect();
    if without.is_empty() {
        return text_outs("", "");
    }

    let why = format!(
        "{without:?} have no v2 address in the map: give them one with 'ceph mon set-addrs', and start them anew"
    );
    fail(Errno::EOPNOTSUPP, why)
}

/// Reads `10.0.0.1`, `10.0.0.1:6789`, `v2:10.0.0.1:3300` or `[v2:…,v1:…]`; ports that are missing are the
/// usual ones.
fn parse_mon_addrs(text: &str) -> Option<AddrVec> {
    const V1_PORT: u16 = 6789;
    let one = |text: &str| -> Option<EntityAddr> {
        let (kind, rest) = match text.split_at_checked(3) {
            Some(("v1:", rest)) => (Some(AddrType::Legacy), rest),
            Some(("v2:", rest)) => (Some(AddrType::Msgr2), rest),
            _ => (None, text),
        };
        let s: SocketAddr = rest.split('/').next()?.parse().ok()?;
        let by_port = if s.port() == V1_PORT { AddrType::Legacy } else { AddrType::Msgr2 };
        (s.port() != 0).then(|| EntityAddr::new(kind.unwrap_or(by_port), s, 0))
    };

    let text = text.trim();
    if let Ok(ip) = text.parse::<IpAddr>() {
        let at = |kind, port| EntityAddr::new(kind, SocketAddr::new(ip, port), 0);
        return Some(AddrVec(vec![at(AddrType::Msgr2, 3300), at(AddrType::Legacy, V1_PORT)]));
    }

    let list = match text.strip_prefix('[') {
        Some(t) if t.contains("v1:") || t.contains("v2:") => t.strip_suffix(']')?,
        _ => text,
    };
    list.split(',').map(|t| one(t.trim())).collect::<Option<Vec<_>>>().map(AddrVec)
}

fn mon_add(v: &View, mon: &mut mon::Pending<'_>, a: &CommandRequest) -> Answer {
    let name = need(a, "name")?;
    let addr = need(a, "addr")?;
    let Some(addrs) = parse_mon_addrs(&addr) else {
        return fail(Errno::EINVAL, format!("addr {addr} is no address of a monitor"));
    };

    if name.is_empty()
        || name.len() > 200
        || name.chars().any(|c| c.is_control() || c.is_whitespace() || c == '/')
    {
        return fail(Errno::EINVAL, format!("'{name}' is no name of a monitor"));
    }

    let map = mon.peek();
    if let Some(i) = map.mons.get(&name) {
        if i.public_addrs == addrs {
            return done(format!("mon.{name} at {addrs} already exists"));
        }
        return fail(Errno::EEXIST, format!("mon.{name} already exists at address {}", i.public_addrs));
    }

    let taken = map.mons.values().find(|i| i.public_addrs.0.iter().any(|x| addrs.0.contains(x)));
    if let Some(i) = taken {
        return fail(Errno::EEXIST, format!("mon.{} already exists at address {addrs}", i.name));
    }

    let now = v.now;
    mon.set(&name, addrs.clone(), now);
    done(format!("adding mon.{name} at {addrs}"))
}

fn mon_set_addrs(v: &View, mon: &mut mon::Pending<'_>, a: &CommandRequest) -> Answer {
    let name = need(a, "name")?;
    let text = need(a, "addrs")?;
    if !mon.peek().mons.contains_key(&name) {
        return fail(Errno::ENOENT, format!("mon.{name} does not exist"));
    }
    let Some(addrs) = parse_mon_addrs(&text) else {
        return fail(Errno::EINVAL, format!("failed to parse addrs '{text}'"));
    };

    let now = v.now;
    mon.set(&name, addrs, now);
    done("")
}

fn mon_rm(_: &View, mon: &mut mon::Pending<'_>, a: &CommandRequest) -> Answer {
    let name = need(a, "name")?;
    let map = mon.peek();
    let Some(i) = map.mons.get(&name) else {
        return done(format!("mon.{name} does not exist or has already been removed"));
    };
    if map.mons.len() == 1 {
        return fail(Errno::EINVAL, format!("error: refusing removal of last monitor {name}"));
    }

    let text =
        format!("removing mon.{name} at {}, there will be {} monitors", i.public_addrs, map.mons.len() - 1);
    mon.expel(&name);
    done(text)
}

fn mon_feature_ls(v: &View, a: &CommandRequest) -> Answer {
    let valued = a.text("with_value") == "--with-value";
    let name = |(bit, f): (usize, &&str)| if valued { format!("{f}({})", 1 << bit) } else { (*f).to_owned() };
    let all: Vec<String> = v.release().mon_features.names().iter().enumerate().map(name).collect();
    let out = json!({
        "all": {"supported": all, "persistent": all},
        "monmap": {"persistent": all, "optional": [], "required": all},
    });

    let list = format!("[{}]", all.join(","));
    let epoch = v.monmap().epoch;
    render(a, &out, || {
        format!(
            "all features\n\tsupported: {list}\n\tpersistent: {list}\non current monmap (epoch {epoch})\n\tpersistent: {list}\n\trequired: {list}\n"
        )
    })
}

/// The format level sets all features: there is none to add.
fn mon_feature_set(v: &View, a: &CommandRequest) -> Answer {
    let name = need(a, "feature_name")?;
    if !v.release().mon_features.names().contains(&name.as_str()) {
        return fail(Errno::ENOENT, format!("unknown feature '{name}'"));
    }

    let shown = format!("mon_feature_t([{name}])");
    if !a.flag("yes_i_really_mean_it") {
        return fail(
            Errno::EPERM,
            format!(
                "please specify '--yes-i-really-mean-it' if you really, **really** want to set feature '{shown}' in the monmap."
            ),
        );
    }

    text_outs("", format!("setting feature '{shown}'"))
}

fn mon_strategy(_: &View, a: &CommandRequest) -> Answer {
    match need(a, "strategy")?.as_str() {
        "classic" => text_outs("", ""),
        s @ ("disallow" | "connectivity") => fail(
            Errno::EOPNOTSUPP,
            format!("election strategy {s} is not there: any monitor of the quorum may lead"),
        ),
        _ => fail(Errno::EINVAL, ""),
    }
}

/// (The strategy is always the classic one.)
fn mon_disallow(_: &View, _: &CommandRequest) -> Answer {
    fail(Errno::EINVAL, "You cannot disallow monitors in your current election mode")
}
