//! The flags that all commands of our own share: how they find their cluster, and `--json`.
//!
//! Ring 3. A command flattens one of [`ClusterDir`], [`CephArgs`] and [`OpenrcArgs`], and [`Output`] if it
//! reports something. `docs/reference/commands.md` states the conventions, and the tests of the crate
//! `loligo` hold every command to them.

mod ceph;
mod dir;
pub mod env_file;
mod output;
pub mod shell;

pub use ceph::CephArgs;
pub use dir::{ClusterDir, DIR_VARIABLE, OpenrcArgs, is_same_file};
pub use output::Output;
