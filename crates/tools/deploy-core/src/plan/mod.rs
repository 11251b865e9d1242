//! The planner. `draft` has its state; each other file plans the commands of one subject.

mod apply;
mod cloud;
mod draft;
mod hosts;
mod line;
mod monitors;
mod osds;
mod reboot;
mod steward;
mod upgrade;

pub use draft::{Plan, Planner, Stage};
pub use monitors::Networks;
