//! The bodies of the network service (Neutron's API v2.0).

pub mod about;
mod common;
mod envelope;
pub mod floating;
pub mod forwarding;
pub mod groups;
pub mod networks;
pub mod pools;
pub mod ports;
pub mod qos;
pub mod quotas;
pub mod rbac;
pub mod routers;
pub mod segment_ranges;
pub mod subnets;
pub mod topology;
pub mod trunks;

pub use common::{Address, Naming, Number, Owner, Prefix, Route, RouteSetting, SetTags, Standard, Tags};
pub use envelope::{Body, Create, Made, Neighbour, One, Page, PageLink, Resource, Update};
