//! The planner of `loligo deploy`: facts about hosts and a request go in, steps or a refusal come out.
//!
//! Ring 2. A [`Planner`] reads a [`World`] and writes a [`Plan`]. It plans only the steps that are missing,
//! so a command that was cut off is simply run again. ssh, disks and systemd are in the crate `deploy`.

pub mod acme;
pub mod backends;
pub mod conf;
pub mod cpu;
pub mod designate;
pub mod directories;
pub mod disks;
pub mod doubts;
pub mod erasure;
pub mod facts;
mod failure;
pub mod files;
pub mod initial;
pub mod layout;
pub mod marks;
mod nfs;
pub mod openid;
pub mod outlook;
mod overlaps;
pub mod path_info;
mod plan;
pub mod proxy;
pub mod reserved;
mod s3;
pub mod spec;
mod step;
pub mod takeover;
mod target;
mod text;
pub mod vlans;

pub use facts::World;
pub use failure::Failure;
pub use plan::{Networks, Plan, Planner, Stage};
pub use step::{Daemon, Layer, MdsProgram, Step};
pub use target::Target;
