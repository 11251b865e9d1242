//! The ports and routers that their hosts could not set up. Their owners see the status `ERROR`, and why.

use super::rows::Tables;
use crate::state::State;
use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// Characters of a reason.
const REASON_MAX: usize = 255;

/// A host's report about one port or router. It holds while that is on the host.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct HostFault {
    pub host: String,
    /// The port or router.
    pub id: String,
    pub reason: String,
}

impl Row for HostFault {
    const PREFIX: &'static str = "network/fault/";
    const SINCE: CloudLevel = CloudLevel::V2;
    fn key(&self) -> String {
        format!("{}/{}", self.host, self.id)
    }
}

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

/// Adds the fault, if there is one, to the JSON of a port or router.
pub fn show(all: &Tables, host: &str, id: &str, out: &mut Value) {
    if let Some(reason) = reason(all, host, id) {
        (out["status"], out["status_reason"]) = ("ERROR".into(), reason.into());
    }
}
