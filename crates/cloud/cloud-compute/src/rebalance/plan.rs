//! [`RebalancePlan`]: the moves that the planner proposes, and what they do to the hosts.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct RebalancePlan {
    /// The hosts that take part, by their names.
    pub hosts: Vec<HostShares>,
    /// Why each of the other hosts does not.
    pub hosts_left_out: BTreeMap<String, String>,
    /// In order: a move may need the room that an earlier one frees.
    pub moves: Vec<PlannedMove>,
    /// How many servers stay for each reason, on the hosts that remain too full or too busy.
    pub staying: BTreeMap<Obstacle, usize>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct HostShares {
    pub host: String,
    pub before: Shares,
    pub after: Shares,
}

/// How much of a host is in use.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shares {
    pub servers: usize,
    /// Of the memory that it offers, by the servers' flavors.
    pub memory_percent: u64,
    /// Of the processors that it has not reserved, as measured.
    pub cpu_percent: u64,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct PlannedMove {
    pub server: String,
    pub name: String,
    pub source: String,
    pub target: String,
    pub reason: MoveReason,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum MoveReason {
    /// The source's processors are busy.
    Cpu,
    /// The source is fuller than the target.
    Memory,
}

/// Why a server stays on its host.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
pub enum Obstacle {
    NotActive,
    Locked,
    OptedOut,
    Hinted,
    Resting,
    NoTarget,
}

impl Obstacle {
    pub fn as_str(self) -> &'static str {
        match self {
            Obstacle::NotActive => "not running, or busy with an action",
            Obstacle::Locked => "locked",
            Obstacle::OptedOut => "has the property optimize=false",
            Obstacle::Hinted => "placed by the hint same_host or different_host",
            Obstacle::Resting => "migrated within the last six hours",
            Obstacle::NoTarget => "no host that may take it would be better",
        }
    }
}
