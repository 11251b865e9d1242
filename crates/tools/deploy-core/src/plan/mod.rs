//! The planner. `planner` has its state; each other file plans the commands of one subject.

mod apply;
mod cloud;
mod drift;
mod drives;
mod endpoints;
mod hosts;
mod last_copies;
mod line;
mod monitors;
mod nfs;
mod operator_tab;
mod osds;
mod planner;
mod proxy;
mod reboot;
mod replicas;
mod shutdown;
mod steward;
mod upgrade;

pub use monitors::Networks;
pub use planner::{Plan, Planner, Stage};
