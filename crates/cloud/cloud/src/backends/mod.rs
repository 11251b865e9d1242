//! The operator's settings of storage on their way into the cloud's records.
//!
//! [`ini`] reads stock's sections as [`Definitions`]. Whoever has the files that they name adds monitors and
//! keys (`definitions`). A member asks the clusters, and proposes the change (`resolve`).

mod definitions;
pub mod ini;
mod resolve;

pub use definitions::Definitions;
pub use resolve::{Summary, apply_cloud_conf, check, define, summaries};
