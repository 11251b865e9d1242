//! File systems in few words: `mds stat`, and the lines and JSON of `ceph -s`.

use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::fmt::Write;
use types::fsmap::{FSCID_NONE, Filesystem, FsMap};
use types::mdsmap::{MdsInfo, state};

fn state_text(i: &MdsInfo) -> String {
    format!("{}{}", state::name(i.state), if i.is_laggy() { "(laggy or crashed)" } else { "" })
}

/// Up to so many file systems and ranks are named one by one.
const FS_NAMED_MAX: usize = 3;
const RANKS_NAMED_MAX: usize = 4;

fn ranks(f: &Filesystem) -> String {
    let m = &f.mds_map;
    if m.is_degraded() {
        format!("{}:{}/{}", m.fs_name, m.up.len(), m.in_ranks.len())
    } else {
        format!("{}:{}", m.fs_name, m.in_ranks.len())
    }
}

/// `cephfs:1 {0=a=up:active} 1 up:standby`: `mds stat`.
pub fn summary(m: &FsMap) -> String {
    let mut s = String::new();
    let n = m.filesystems.len();
    if n <= FS_NAMED_MAX {
        s.push_str(&m.filesystems.values().map(ranks).collect::<Vec<_>>().join(" "));
    } else {
        let _ = write!(s, "{n} fs");
        let degraded: Vec<&Filesystem> = m.filesystems.values().filter(|f| f.mds_map.is_degraded()).collect();
        match degraded.len() {
            0 => {}
            n if n <= FS_NAMED_MAX => {
                let _ = write!(s, " (degraded: {})", degraded.into_iter().map(ranks).collect::<String>());
            }
            n => {
                let _ = write!(s, " (degraded: {n} fs)");
            }
        }
    }

    let mut by_state: BTreeMap<i32, usize> = BTreeMap::new();
    let mut by_rank: BTreeMap<(i32, i32), (i32, String)> = BTreeMap::new();
    for (gid, fscid) in &m.mds_roles {
        let Some(i) = m.info(*gid) else { continue };
        *by_state.entry(i.state).or_insert(0) += 1;
        if *fscid != FSCID_NONE && n <= FS_NAMED_MAX && i.state != state::STANDBY_REPLAY {
            by_rank.insert((*fscid, i.rank), (i.state, format!("{}={}", i.name, state_text(i))));
        }
    }

    if (1..=RANKS_NAMED_MAX).contains(&by_rank.len()) {
        let mut named: BTreeMap<String, String> = BTreeMap::new();
        for ((fscid, rank), (st, text)) in by_rank {
            let fs = m.filesystems.get(&fscid).map_or("", |f| f.mds_map.fs_name.as_str());
            let key = if n > 1 { format!("{fs}:{rank}") } else { rank.to_string() };
            named.insert(key, text);
            if let Some(n) = by_state.get_mut(&st) {
                *n -= 1;
            }
        }

        let list: Vec<String> = named.into_iter().map(|(k, v)| format!("{k}={v}")).collect();
        let _ = write!(s, " {{{}}}", list.join(","));
    }

    for (st, n) in by_state.into_iter().filter(|(_, n)| *n > 0) {
        let _ = write!(s, " {n} {}", state::name(st));
    }

    for (n, what) in lost_ranks(m) {
        let _ = write!(s, ", {n} {what}");
    }

    s
}

/// How many ranks have failed and how many are damaged, those that are.
fn lost_ranks(m: &FsMap) -> Vec<(usize, &'static str)> {
    let sum = |f: &dyn Fn(&Filesystem) -> usize| m.filesystems.values().map(f).sum::<usize>();
    let both = [(sum(&|f| f.mds_map.failed.len()), "failed"), (sum(&|f| f.mds_map.damaged.len()), "damaged")];
    both.into_iter().filter(|(n, _)| *n > 0).collect()
}

/// The `fsmap` object of `status`.
pub fn summary_json(m: &FsMap) -> Value {
    let mut v = Map::new();
    v.insert("epoch".into(), m.epoch.0.into());
    for f in m.filesystems.values() {
        v.insert("id".into(), f.fscid.into());
        v.insert("up".into(), f.mds_map.up.len().into());
        v.insert("in".into(), f.mds_map.in_ranks.len().into());
        v.insert("max".into(), f.mds_map.max_mds.into());
    }

    let by_rank: Vec<Value> = m
        .mds_roles
        .iter()
        .filter(|(_, fscid)| **fscid != FSCID_NONE)
        .filter_map(|(gid, fscid)| Some((gid, fscid, m.info(*gid)?)))
        .map(|(gid, fscid, i)| {
            json!({"filesystem_id": fscid, "rank": i.rank, "name": i.name, "status": state_text(i), "gid": gid})
        })
        .collect();

    v.insert("by_rank".into(), by_rank.into());
    v.insert("up:standby".into(), m.standby_daemons.len().into());
    for (n, what) in lost_ranks(m) {
        v.insert(what.into(), n.into());
    }

    Value::Object(v)
}

/// `1/1 daemons up, 1 standby`, where there are file systems.
pub fn daemons_line(m: &FsMap) -> Option<String> {
    if m.filesystems.is_empty() {
        return None;
    }

    let sum = |f: &dyn Fn(&Filesystem) -> usize| m.filesystems.values().map(f).sum::<usize>();
    let mut s = format!("{}/{} daemons up", sum(&|f| f.mds_map.up.len()), sum(&|f| f.mds_map.in_ranks.len()));
    let failed = sum(&|f| f.mds_map.failed.len());
    if failed > 0 {
        let _ = write!(s, " ({failed} failed)");
    }

    if !m.standby_daemons.is_empty() {
        let _ = write!(s, ", {} standby", m.standby_daemons.len());
    }

    let hot = sum(&|f| f.mds_map.num_in_state(state::STANDBY_REPLAY));
    if hot > 0 {
        let _ = write!(s, ", {hot} hot standby");
    }

    Some(s)
}

/// `    volumes: 1/1 healthy`, or nothing without file systems.
pub fn volumes_line(m: &FsMap) -> String {
    if m.filesystems.is_empty() {
        return String::new();
    }

    let mut healthy = 0;
    let mut recovering = 0;
    let mut failed = 0;
    let mut stopped = 0;
    let mut damaged = 0;
    for f in m.filesystems.values() {
        let m = &f.mds_map;
        damaged += usize::from(!m.damaged.is_empty());
        if !m.failed.is_empty() {
            failed += 1;
        } else if m.is_degraded() {
            recovering += 1;
        } else if m.max_mds == 0 {
            stopped += 1;
        } else {
            healthy += 1;
        }
    }

    let mut s = format!("    volumes: {healthy}/{} healthy", m.filesystems.len());
    for (n, what) in [(recovering, "recovering"), (failed, "failed"), (stopped, "stopped")] {
        if n > 0 {
            let _ = write!(s, ", {n} {what}");
        }
    }

    if damaged > 0 {
        let _ = write!(s, "; {damaged} damaged");
    }

    s + "\n"
}
