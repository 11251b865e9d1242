//! The ports and routers that their hosts could not set up. Their owners see the status `ERROR`, and why.

use cloud_state::State;
use cloud_state::network::{HostFault, Tables};
use cloud_state::table::Row;
use std::collections::BTreeMap;

/// Characters of a reason.
const REASON_MAX: usize = 255;

/// Replaces all of a host's faults: reasons by the ids of its ports and routers.
pub fn set_faults(state: &mut State, host: &str, faults: &BTreeMap<String, String>) {
    if state.level() < HostFault::SINCE {
        return;
    }

    let all = &mut state.network;
    let old = all.faults.starting(&format!("{host}/"));
    for key in old.filter(|f| !faults.contains_key(&f.id)).map(Row::key).collect::<Vec<_>>() {
        all.faults.remove(&key);
    }

    for (id, reason) in faults {
        let placed = all.ports.get(id).map(|p| &p.host).or(all.routers.get(id).map(|r| &r.host));
        let reason = reason.chars().take(REASON_MAX).collect();
        let fault = HostFault { host: host.to_owned(), id: id.clone(), reason };
        if placed.is_some_and(|h| h == host) && all.faults.get(&fault.key()) != Some(&fault) {
            all.faults.put(fault);
        }
    }
}

/// Why a port or router has failed on its host, if it has.
pub fn reason<'t>(all: &'t Tables, host: &str, id: &str) -> Option<&'t str> {
    all.faults.get(&format!("{host}/{id}")).map(|fault| fault.reason.as_str())
}
