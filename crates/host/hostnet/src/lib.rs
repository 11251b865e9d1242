//! Applies a [`Plan`] to a host's kernel, and answers its guests' requests.
//!
//! Ring 3. [`Kernel`] compares the kernel with the plan and changes what differs, by `ip`, `bridge` and
//! `nft`. It touches only what is its own: devices with its tag as their alias, namespaces and tables with
//! the tag in their names. [`Services`] answers guests: DHCP, router announcements, names, metadata. When
//! the process ends, everything in the kernel stays, and goes on. Not here, on purpose: where plans come
//! from, and what they mean (`hostnet-core`).

pub mod balancers;
pub mod claims;
pub mod connections;
mod devices;
mod firewall;
mod guard;
mod kernel;
mod links;
mod netfilter;
mod netns;
mod packet;
pub mod probe;
mod program;
pub mod resolver;
pub mod saved;
mod services;
mod tool;
pub mod virtual_ip;

pub use balancers::{Balancers, Reporter};
pub use firewall::Watch;
pub use guard::await_guards_end;
pub use hostnet_core::flows::subport_taps;
pub use hostnet_core::nat_bridge::NatBridge;
pub use hostnet_core::{Plan, flows::taps as tracked_taps};
pub use kernel::{Applied, Kernel};
pub use program::Failure;
pub use services::{Metadata, MetadataClient, Served, Services};
pub use tool::run;
pub use virtual_ip::{HeldIp, VirtualIp, VirtualIpError};
