//! `mds *`: what daemons there are, and what is done to one of them.

use crate::mds;
use crate::mds::commands::json::{compat, compat_text, fsmap};
use crate::mds::{erase, human};
use crate::run::Run::{self, Across, Mds, Read};
use crate::state::{PendingState, View};
use crate::volatile::VolatileState;
use command::{Answer, CommandRequest, as_json, done, fail, need, need_int, render, text_outs};
use mgr_core::summary::files::summary;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use types::fsmap::{FSCID_NONE, FsMap};
use types::logentry::LogPrio;
use types::mdsmap::{MDS_FROZEN, state};
use types::{Epoch, Errno};

pub(crate) const COMMANDS: &[(&str, Run)] = &[
    ("mds stat", Read(stat)),
    ("mds metadata", Read(metadata)),
    ("mds count-metadata", Read(count_metadata)),
    ("mds versions", Read(versions)),
    ("mds ok-to-stop", Read(ok_to_stop)),
    ("mds fail", Across(mds_fail)),
    ("mds rm", Mds(rm)),
    ("mds rmfailed", Mds(rmfailed)),
    ("mds repaired", Mds(repaired)),
    ("mds freeze", Mds(freeze)),
    ("mds set_state", Mds(set_state)),
    ("mds compat show", Read(compat_show)),
];

/// Parses `RANK` of the default file system, `FS:RANK` or `FSCID:RANK`: file system and rank.
fn parse_role(m: &FsMap, role: &str) -> Result<(i32, i32), (Errno, String)> {
    let (fs, rank) = match role.split_once(':') {
        None => match m.legacy_client_fscid {
            FSCID_NONE => return Err((Errno::ENOENT, "No filesystem selected".into())),
            id => (m.filesystems.get(&id), role),
        },
        Some((fs, rank)) => {
            let by_id = fs.parse().ok().and_then(|id: i32| m.filesystems.get(&id));
            (m.fs_by_name(fs).or(by_id), rank)
        }
    };

    let fs = fs.ok_or((Errno::ENOENT, "Invalid filesystem".to_owned()))?;
    let n = rank.parse::<i32>().ok().filter(|n| *n >= 0);
    let n = n.ok_or_else(|| (Errno::EINVAL, format!("Invalid rank '{rank}'")))?;
    if !fs.mds_map.in_ranks.contains(&n) {
        return Err((Errno::ENOENT, format!("Rank '{n}' not found")));
    }

    Ok((fs.fscid, n))
}

/// The daemon that a role, a global id or a name means; else the text of the refusal, which may be none.
fn gid_of(m: &FsMap, who: &str) -> Result<u64, String> {
    if let Ok((fscid, rank)) = parse_role(m, who)
        && let Some(i) = m.filesystems.get(&fscid).and_then(|f| f.mds_map.info_of_rank(rank))
    {
        return Ok(i.global_id);
    }

    match who.parse::<u64>() {
        Ok(gid) if m.mds_roles.contains_key(&gid) => Ok(gid),
        Ok(_) => Err(String::new()),
        Err(_) => m
            .by_name(who)
            .map(|i| i.global_id)
            .ok_or_else(|| format!("MDS named '{who}' does not exist, or is not up")),
    }
}

fn stat(v: &View, a: &CommandRequest) -> Answer {
    let m = crate::mds::commands::fs::visible_map(v, a);
    let out = json!({"fsmap": fsmap(&m), "mdsmap_first_committed": v.mds.first, "mdsmap_last_committed": m.epoch.0});
    render(a, &out, || match summary(&m) {
        s if s.is_empty() => s,
        s => s + "\n",
    })
}

/// What a daemon said of itself, behind its name.
fn metadata_of(v: &View, gid: u64, name: bool) -> Option<Value> {
    let mut out = Map::new();
    if name {
        out.insert("name".into(), v.mds.map.info(gid)?.name.clone().into());
    }

    for (k, x) in v.mds.metadata.get(&gid.to_string())?.iter().filter(|(k, _)| *k != "name") {
        out.insert(k.clone(), x.clone().into());
    }

    Some(Value::Object(out))
}

fn metadata(v: &View, a: &CommandRequest) -> Answer {
    if let Some(who) = a.str("who") {
        return match gid_of(&v.mds.map, &who) {
            Err(text) => fail(Errno::EINVAL, text),
            Ok(gid) => match metadata_of(v, gid, false) {
                Some(v) => as_json(a, &v),
                None => fail(Errno::ENOENT, ""),
            },
        };
    }

    let gids: Vec<u64> = v.mds.map.mds_roles.keys().copied().collect();
    let all: Vec<Value> = gids.into_iter().filter_map(|g| metadata_of(v, g, true)).collect();
    as_json(a, &Value::Array(all))
}

/// Number of daemons by the value of one of their properties.
pub(crate) fn count_by(v: &View, property: &str) -> BTreeMap<String, u64> {
    let mut out = BTreeMap::new();
    for gid in v.mds.map.mds_roles.keys() {
        let m = v.mds.metadata.get(&gid.to_string());
        let all = m.and_then(|m| m.get(property)).cloned().unwrap_or_else(|| "unknown".to_owned());
        *out.entry(all).or_insert(0) += 1;
    }

    out
}

/// Names of daemons by their host.
pub(crate) fn by_host(v: &View) -> BTreeMap<String, Vec<String>> {
    let mut out: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let m = &v.mds.map;
    for i in m.mds_roles.keys().filter_map(|gid| m.info(*gid)) {
        let host = v.mds.metadata.get(&i.global_id.to_string()).and_then(|m| m.get("hostname"));
        if let Some(h) = host {
            out.entry(h.clone()).or_default().push(i.name.clone());
        }
    }

    out
}

fn count_metadata(v: &View, a: &CommandRequest) -> Answer {
    let property = need(a, "property")?;
    as_json(a, &json!(count_by(v, &property)))
}

fn versions(v: &View, a: &CommandRequest) -> Answer {
    as_json(a, &json!(count_by(v, "ceph_version")))
}

fn gids(l: &BTreeSet<u64>) -> String {
    l.iter().map(u64::to_string).collect::<Vec<_>>().join(",")
}

fn ok_to_stop(v: &View, a: &CommandRequest) -> Answer {
    let ids = a.list("ids");
    if ids.is_empty() {
        return fail(Errno::EINVAL, "must specify mds id");
    }

    let m = &v.mds.map;
    if m.filesystems.values().any(|f| f.mds_map.is_degraded()) {
        return fail(Errno::EBUSY, "one or more filesystems is currently degraded");
    }

    // Who is not there cannot be missed.
    let stopping: BTreeSet<u64> = ids.iter().filter_map(|i| gid_of(m, i).ok()).collect();
    let (active, standby): (BTreeSet<u64>, BTreeSet<u64>) = stopping
        .iter()
        .partition(|g| m.info(**g).is_some_and(|i| i.rank >= 0 && i.state != state::STANDBY_REPLAY));

    // Followers count as standbys.
    let followers: usize =
        m.filesystems.values().map(|f| f.mds_map.num_in_state(state::STANDBY_REPLAY)).sum();
    let left = (m.standby_daemons.len() + followers) as i64 - standby.len() as i64;
    if left < active.len() as i64 {
        return fail(
            Errno::EBUSY,
            format!(
                "insufficent standby MDS daemons to stop active gids {} and/or standby gids {}",
                gids(&active),
                gids(&standby)
            ),
        );
    }

    text_outs("", format!("should be safe to stop [{}]", ids.join(",")))
}

fn mds_fail(v: &View, _: &VolatileState, d: &mut PendingState<'_>, a: &CommandRequest) -> Answer {
    let who = need(a, "role_or_gid")?;
    let gid = match gid_of(d.mds.peek(), &who) {
        Ok(g) => g,
        Err(first) => {
            let text = "does not exist, is not up or you lack the permission to see.";
            return text_outs("", format!("{first}MDS named '{who}' {text}"));
        }
    };

    let name = d.mds.peek().info(gid).map(human).unwrap_or_default();
    d.mds.fail(v, &mut d.osd, gid);
    v.clog(LogPrio::INFO, format!("{name} marked failed by {}", a.entity));

    // Who waits takes the rank at once.
    d.mds.fill_all(v);
    done(format!("failed mds gid {gid}"))
}

fn rm(_: &View, mds: &mut mds::Pending<'_>, a: &CommandRequest) -> Answer {
    let gid = need_int(a, "gid")?.max(0) as u64;
    let Some(i) = mds.peek().info(gid).cloned() else {
        return text_outs("", format!("mds gid {gid} does not exist"));
    };
    if i.state > 0 {
        return fail(Errno::EBUSY, format!("cannot remove active mds.{} rank {}", i.name, i.rank));
    }

    erase(mds.next(), gid, Epoch(0));
    done(format!("removed mds gid {gid}"))
}

fn rmfailed(_: &View, mds: &mut mds::Pending<'_>, a: &CommandRequest) -> Answer {
    if !a.flag("yes_i_really_mean_it") {
        return fail(
            Errno::EPERM,
            "WARNING: this can make your filesystem inaccessible! Add --yes-i-really-mean-it if you are sure you wish to continue.",
        );
    }

    let who = need(a, "role")?;
    let (fscid, rank) = parse_role(mds.peek(), &who)
        .map_err(|(_, text)| (Errno::EINVAL, format!("{text}invalid role '{who}'")))?;
    if let Some(f) = mds.next().filesystems.get_mut(&fscid) {
        // It stays in: a daemon that were to create it anew would write over what is there.
        f.mds_map.failed.remove(&rank);
    }

    done(format!("removed failed mds.{fscid}:{rank}"))
}

fn repaired(_: &View, mds: &mut mds::Pending<'_>, a: &CommandRequest) -> Answer {
    let (fscid, rank) = parse_role(mds.peek(), &need(a, "role")?)?;
    let damaged = mds.peek().filesystems.get(&fscid).is_some_and(|f| f.mds_map.damaged.contains(&rank));
    if !damaged {
        return text_outs("", "nothing to do: rank is not damaged");
    }

    if let Some(f) = mds.next().filesystems.get_mut(&fscid) {
        f.mds_map.damaged.remove(&rank);
        f.mds_map.failed.insert(rank);
    }

    done(format!("repaired: restoring rank {fscid}:{rank}"))
}

fn freeze(_: &View, mds: &mut mds::Pending<'_>, a: &CommandRequest) -> Answer {
    let who = need(a, "role_or_gid")?;
    let on = crate::mds::commands::fs::parse_bool(&need(a, "val")?)?;
    let gid = gid_of(mds.peek(), &who).map_err(|text| (Errno::EINVAL, text))?;
    if let Some(i) = mds.next().info_mut(gid) {
        i.flags = if on { i.flags | MDS_FROZEN } else { i.flags & !MDS_FROZEN };
    }

    done(format!("{} mds.{gid}", if on { "freezing" } else { "unfreezing" }))
}

fn set_state(_: &View, mds: &mut mds::Pending<'_>, a: &CommandRequest) -> Answer {
    let gid = need_int(a, "gid")?.max(0) as u64;
    let want = need_int(a, "state")? as i32;
    let Some(i) = mds.peek().info(gid) else { return text_outs("", "") };
    if state::name(want) == "???" || !(0..=state::STOPPING).contains(&want) {
        return fail(Errno::EINVAL, format!("error parsing 'state' string value '{}'", a.text("state")));
    }

    if i.rank < 0 {
        // A daemon that waits has no state of its own to set.
        return text_outs("", "");
    }

    if let Some(i) = mds.next().info_mut(gid) {
        i.state = want;
    }

    done(format!("set mds gid {gid} to state {want} {}", state::name(want)))
}

fn compat_show(v: &View, a: &CommandRequest) -> Answer {
    let c = &v.mds.map.default_compat;
    render(a, &compat(c), || compat_text(c) + "\n")
}
