//! `loligo s3` and `loligo radosgw-admin`: the S3 gateway, and the commands for its pools, users and buckets.
//!
//! Ring 4. `s3-core` and `s3-store` decide. Here are the command lines, the sockets and the threads.

mod access_log;
mod adapter;
mod args;
mod cloud;
mod cluster;
mod commands;
mod limits;
mod master_key;
mod oidc;
mod projects;
mod radosgw_admin;
mod saved;
mod serve;
mod session;
mod webhooks;

pub use adapter::respond_as;
pub use args::{Args, Cluster};
pub use cluster::GATEWAY_USER;
pub use commands::main;
pub use radosgw_admin::radosgw_admin;
pub use saved::SavedStore;
pub use session::{DEFAULT_POOL, Session};
