//! A file system on one thread, from one seed: real MDS daemons with their RADOS client, the real monitor,
//! and clients that cache as stock's do, under faults. A model of the tree judges all that the clients see.
//!
//! The OSD is a stand-in: one store in memory, on which the real OSD's code runs each operation. It delays,
//! reorders and loses requests, applies some twice, and honours the blocklist. Each pool can stall alone,
//! and objects can go back to older versions. Peering and disks are in the crate `sim`.

mod audit;
mod client;
mod clock;
mod daemons;
mod data;
mod faults;
mod lasting;
pub mod model;
mod monitor;
mod mounts;
mod net;
mod oracle;
mod osd;
mod quiesce;
mod reverts;
mod run;
mod workload;
mod world;
mod written;

pub use run::{Report, run};
pub use world::{Options, PLANTED};
