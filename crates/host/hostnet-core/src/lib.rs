//! One host's part of the cloud's networks, as values, and all that follows from it.
//!
//! Ring 2. [`Plan`] is what the cloud computes for a host. Of it come the kernel's objects
//! ([`kernel_objects`]), the filters of guests ([`rules`]) and of routers ([`nat`]), and the answers to a
//! guest's DHCP ([`dhcp`]). Crate `hostnet` makes the kernel equal to that. Not here, on purpose: sockets,
//! programs, files, and how the plan came about.

pub mod announce;
pub mod balancer;
pub mod bandwidth;
pub mod changes;
pub mod claims;
pub mod connections;
pub mod delta;
pub mod dhcp;
pub mod dhcp6;
pub mod dhcp_options;
pub mod dns;
pub mod faults;
pub mod filters;
pub mod flows;
pub mod guard;
pub mod isolation;
pub mod kernel_objects;
pub mod mac;
pub mod marks;
pub mod names;
pub mod nat;
pub mod nat_bridge;
pub mod netlink;
pub mod notices;
pub mod observed;
pub mod plan;
pub mod quarantine;
pub mod rules;
pub mod table;
pub mod tunnels;
pub mod uplinks;

pub use plan::Plan;
