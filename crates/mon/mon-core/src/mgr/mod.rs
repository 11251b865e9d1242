//! The manager's role as the monitors keep it: the MgrMap, external managers and their reports, and their
//! subscriptions.
//!
//! Built in, the leading monitor is the active manager and the others of the quorum are its standbys; crate
//! `mgr-core` does its work. Where the operator wants it otherwise (option `mon_mgr_builtin`), the role
//! belongs to external managers. Which of both it is now is kept with the map.

mod beacon;
pub(crate) mod commands;
pub(crate) mod prometheus;
mod report;
mod state;
pub(crate) mod subs;

pub(crate) use beacon::{BEACON_MAX, is_manager, mgr_down};
pub(crate) use report::{REPORT_MAX, checks};
pub use state::{Pending, State, Work};
