//! Health of the monitors.

use crate::state::View;
use types::servicemap::{HealthCheckMap, HealthStatus};

/// Monitors that are in the map and not in the quorum.
pub(crate) fn checks(v: &View, b: &mut HealthCheckMap) {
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
