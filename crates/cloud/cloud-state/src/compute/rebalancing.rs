//! The records of rebalancing: the operator's settings, and the servers that must stay.

use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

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
