//! `loligo deploy`, also called `ceph-deploy`: a cluster on several hosts, over ssh.
//!
//! Ring 4. `deploy-core` plans. Here are the command line (`args`, `plan_request`), the working folder
//! (`folder`, `check`), one ssh session a host (`link`, `fleet`), and the other end of that session (`host`).
//! That end is this same program, so a host needs no Python and no repository. It also makes itself a package
//! (`package`).

mod args;
mod blocking;
mod check;
pub mod client_lib;
pub mod cloud_needs;
pub mod daemons;
pub mod data_pools;
mod fleet;
mod folder;
pub mod host;
pub mod initial;
mod link;
pub mod manual;
pub mod operator_user;
pub mod package;
pub mod plan_request;
mod report;
mod run;
mod session;
mod show;
pub mod tls_command;
mod vlans;
pub mod volume;
mod wire;

pub use args::Args;
pub use folder::is_working_folder;
pub use run::{main, status};
pub use session::Session;
