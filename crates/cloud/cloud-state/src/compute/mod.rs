//! The compute service's records and jobs, and the leader's memory of hosts.

mod cpu;
mod crash;
mod disks;
mod fence;
mod fence_target;
pub mod hardware;
mod host;
mod host_fault;
mod host_probe;
mod hosts;
mod imported;
mod listed;
mod loads;
mod migration;
mod ordered_start;
mod rebalancing;
mod rows;
mod server;
mod tls;

pub use cpu::*;
pub use crash::*;
pub use disks::*;
pub use fence::*;
pub use fence_target::*;
pub use host::*;
pub use host_fault::*;
pub use host_probe::*;
pub use hosts::*;
pub use imported::*;
pub use loads::*;
pub use migration::*;
pub use ordered_start::*;
pub use rebalancing::*;
pub use rows::*;
pub use server::*;
pub use tls::{AcmeCertificate, OtherCas, TlsSettings};
