//! The network service's records and options.

mod attributes;
mod default_rules;
mod external_dns;
mod former_address;
mod forwarding;
mod meta;
mod mtu;
mod outline;
mod qos;
mod ranges;
mod rbac;
mod retired;
mod rows;
mod topology;
mod vlans;
mod withdrawn;

pub use attributes::*;
pub use default_rules::*;
pub use external_dns::*;
pub use former_address::*;
pub use forwarding::*;
pub use meta::*;
pub use mtu::*;
pub use outline::*;
pub use qos::*;
pub use ranges::*;
pub use rbac::*;
pub use retired::*;
pub use rows::*;
pub use topology::*;
pub use vlans::*;
pub use withdrawn::*;
