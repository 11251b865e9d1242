//! What rebalancing knows: the operator's settings, the servers that must stay, and the guests' loads.

use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;
use types::Utime;

/// A load counts for so long. That bridges the time in which the next host of a guest measures it.
const LOAD_AGE_MAX: Duration = Duration::from_secs(300);

/// The operator's settings. There is at most one such record.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct RebalanceSettings {
    /// The leader moves servers by itself.
    pub is_automatic: bool,
    /// Hosts are even if their shares of used memory differ by no more percentage points.
    pub threshold: u8,
}

impl RebalanceSettings {
    pub const KEY: &'static str = "settings";
}

impl Default for RebalanceSettings {
    fn default() -> RebalanceSettings {
        RebalanceSettings { is_automatic: false, threshold: 10 }
    }
}

impl Row for RebalanceSettings {
    const PREFIX: &'static str = "compute/rebalance/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        RebalanceSettings::KEY.to_owned()
    }
}

/// A server on either side of a hint `same_host` or `different_host`. Rebalancing leaves it where it is.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct HintedServer {
    pub server: String,
}

impl Row for HintedServer {
    const PREFIX: &'static str = "compute/hinted/";
    const SINCE: CloudLevel = CloudLevel::V5;

    fn key(&self) -> String {
        self.server.clone()
    }
}

/// The leader's memory of how busy guests are. It goes by server, so a load follows a guest that moves.
#[derive(Debug, Default)]
pub struct GuestLoads {
    /// Millicores, and when they were reported.
    by_server: RefCell<BTreeMap<String, (u32, Utime)>>,
    swept: Cell<Utime>,
}

fn is_recent(now: Utime, then: Utime) -> bool {
    now.since(then).max(then.since(now)) < LOAD_AGE_MAX
}

impl GuestLoads {
    pub fn record(&self, now: Utime, server: String, millicores: u32) {
        let mut all = self.by_server.borrow_mut();
        if !is_recent(now, self.swept.get()) {
            all.retain(|_, (_, reported)| is_recent(now, *reported));
            self.swept.set(now);
        }

        all.insert(server, (millicores, now));
    }

    /// The loads that still count.
    pub fn recent(&self, now: Utime) -> host_state::usage::CpuLoads {
        let all = self.by_server.borrow();
        let recent = all.iter().filter(|(_, (_, reported))| is_recent(now, *reported));
        recent.map(|(server, (millicores, _))| (server.clone(), *millicores)).collect()
    }
}
