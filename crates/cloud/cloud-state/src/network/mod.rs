//! The network service's records and options.

#![allow(missing_docs, reason = "a stored field has a comment where its name does not say enough")]

mod mtu;
mod outline;
mod ranges;
mod rows;

pub use mtu::*;
pub use outline::*;
pub use ranges::*;
pub use rows::*;
