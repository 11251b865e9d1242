//! Compute hosts.
//!
//! - `desired`: what a host should have. `agents`: what it reports. `logins`: its iSCSI logins.
//! - `failure`: when a host counts as failed. `fence`: what happens to it then. `identity`: the name of its
//!   guests in a fence. `reserved_volumes`: the volumes of a server that is deleted on a silent host.
//! - `hypervisors`, `aggregates`: hosts as administrators see and group them.
//! - `scheduler`: the host for a server. `aggregate_specs`: which aggregates a flavor asks for.
//! - `failover_room`: whether a host's servers would fit on the others. `overcommit`: whether its memory
//!   really lasts.

pub mod agents;
pub mod aggregate_specs;
pub mod aggregates;
pub mod desired;
pub mod failover_room;
pub mod failure;
pub mod fence;
pub mod hypervisors;
pub mod identity;
pub mod logins;
pub mod overcommit;
pub mod reserved_volumes;
pub mod scheduler;
