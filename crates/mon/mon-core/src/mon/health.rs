//! Health of the monitors.

use crate::state::View;
use types::servicemap::{HealthCheckMap, HealthStatus};

/// The key in a monitor's metadata for the number of damaged stores that it keeps. It is absent with none.
pub const DAMAGED_STORES_KEY: &str = "damaged_stores";

pub(crate) fn checks(v: &View, b: &mut HealthCheckMap) {
    check_quorum(v, b);
    check_replaced_stores(v, b);
}

/// Monitors that have repaired themselves, on disks that may go on rotting.
fn check_replaced_stores(v: &View, b: &mut HealthCheckMap) {
    let line = |name: &String| {
        let count = v.mon.metadata.get(name)?.get(DAMAGED_STORES_KEY)?;
        Some(format!("mon.{name} keeps {count} damaged store(s) as store.db.damaged-N"))
    };

    let detail = Vec::from_iter(v.monmap().ranks.iter().filter_map(line));
    if !detail.is_empty() {
        let summary = format!("{} monitor(s) have replaced a damaged store", detail.len());
        b.add("MON_STORE_REPLACED", HealthStatus::Warn, summary, detail.len(), detail);
    }
}

/// Monitors that are in the map and not in the quorum.
fn check_quorum(v: &View, b: &mut HealthCheckMap) {
    let m = v.monmap();
    let quorum = v.quorum_names();
    if v.quorum.leader.is_none() || quorum.len() >= m.mons.len() {
        return;
    }

    let down = m.ranks.iter().enumerate().filter(|(_, n)| !quorum.contains(n));
    let detail: Vec<String> = down
        .filter_map(|(rank, n)| {
            let addrs = &m.mons.get(n)?.public_addrs;
            Some(format!("mon.{n} (rank {rank}) addr {addrs} is down (out of quorum)"))
        })
        .collect();
    let summary = format!("{}/{} mons down, quorum {}", detail.len(), m.mons.len(), quorum.join(","));
    b.add("MON_DOWN", HealthStatus::Warn, summary, detail.len(), detail);
}
