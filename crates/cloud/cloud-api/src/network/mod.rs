//! The bodies of the network service (Neutron's API v2.0).

mod envelope;
pub mod forwarding;
pub mod ports;
pub mod qos;
pub mod rbac;
pub mod topology;

pub use envelope::{One, Page, Resource};
