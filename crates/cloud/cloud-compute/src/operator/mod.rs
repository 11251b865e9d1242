//! loligo's own calls for operators and the steward.
//!
//! - `pages`, `steward`: what the operator's web pages and the steward need.
//! - `saved`: what a backup keeps of a server beside Nova's response.
//! - `restore_checks`: whether the cloud would take a restored server or volume.
//! - `level`: the format level. `metrics`: those of servers and hosts.
//! - `measured`: what servers and hosts really use.
//! - `tls`: the settings of TLS, and what agents need of them.

pub mod level;
pub mod measured;
pub mod metrics;
mod pages;
pub mod restore_checks;
pub mod saved;
pub mod steward;
pub mod tls;

pub use pages::{admit, admit_backup, drain, images, remove_member};
