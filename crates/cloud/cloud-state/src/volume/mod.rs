//! The volume service's records and jobs, and the counters and statuses that follow from them.

mod encryption;
mod exports;
mod found;
mod groups;
mod job;
mod listed;
mod moves;
mod restores;
mod rows;
mod server_snapshots;
pub mod status;
mod usage;

pub use encryption::*;
pub use exports::*;
pub use found::*;
pub use groups::*;
pub use job::*;
pub use moves::*;
pub use restores::*;
pub use rows::*;
pub use server_snapshots::*;
pub use usage::*;
