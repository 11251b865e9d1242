//! The decisions of `loligo takeover`, which turns a running Ceph cluster into loligo.
//!
//! Ring 2: pure. `docs/design/takeover.md` gives the reasons.
//! - [`survey`] judges a cluster, and makes the [`Plan`]. [`images`] judges its RBD images, and orders them.
//! - [`Progress`] knows the next step, forward or back. [`names`] swaps the names of two pools.
//! - [`twins`] edits the CRUSH map, [`settings`] copies a pool's settings, and [`caps`] edits users' caps.
//! - [`options`] compares the options in force with those that loligo's daemons will have.
//! - [`objects`] copies a pool with its snapshots, and [`file_systems`] translates a file system's records.

#![forbid(unsafe_code)]

pub mod caps;
pub mod file_systems;
mod finding;
pub mod images;
pub mod names;
pub mod objects;
pub mod options;
mod plan;
mod progress;
mod room;
pub mod settings;
pub mod survey;
pub mod twins;

pub use finding::{Finding, Severity};
pub use plan::{FileSystemMove, NewOsd, Plan, PoolKind, PoolMove};
pub use progress::{Goal, OutOfOrder, Progress, Step};
