//! Rebalancing: live migrations that even out the hosts' memory, and relieve hosts whose processors are busy.
//! `docs/design/rebalancing.md` has the reasons.
//!
//! - `eligibility`: the hosts and servers that take part. `loads`: how busy the guests are.
//! - `planner`: the moves, a pure function of records and loads. `model`: its picture of the hosts.
//! - `plan`: its result. `commands`: the operator's commands. `automatic`: the leader's own rounds.

mod automatic;
mod commands;
pub(crate) mod eligibility;
pub(crate) mod loads;
mod model;
mod plan;
mod planner;

pub use automatic::Rebalancer;
pub use commands::{MoveProgress, RebalanceCommand, RebalanceResponse, progress, settings};
pub use plan::{HostShares, MoveReason, Obstacle, PlannedMove, RebalancePlan, Shares};
pub use planner::Planner;
