//! A whole OSD as a pure machine: maps, joining the cluster, heartbeats, sessions and caps, placement groups,
//! reports.
//!
//! Ring 2. [`OsdCore::handle`] takes an [`OsdEvent`], borrows the store, and answers [`OsdEffect`]s. The
//! shell (program `osd`, or `sim`) owns sockets, tickets, devices and the clock. The decisions are those of
//! Ceph's `OSD.cc`.

mod admission;
mod backoff_state;
mod backoffs;
mod bench;
mod boot;
mod client_ops;
mod cluster_log;
mod commands;
pub mod compression;
pub mod config;
mod copies;
mod core;
mod counters;
mod duplicate;
mod duplicate_state;
pub mod event;
mod fair_queue;
mod fast_reads;
mod fullness;
pub mod heartbeat;
pub mod history;
pub mod import;
mod kept;
mod latency_meter;
mod level;
mod limping;
mod loads;
mod log_queue;
mod map_check;
pub mod map_repair;
mod maps;
pub mod mapstore;
mod pacing;
mod peers;
mod pg_create;
mod pgs;
mod pings;
mod reach;
mod reports;
mod resize;
mod scrubs;
mod session;
mod silence;
mod stall;
mod stall_backoff;
mod store_age;
pub mod superblock;
mod tracker;
pub mod unfound;
pub mod view;
mod watched;

pub use config::{OsdAddrs, OsdConfig};
pub use core::{OsdCore, Phase};
pub use event::{LogLevel, Net, OsdEffect, OsdEvent, Peer, SessionId};
pub use fair_queue::FairConfig;
pub use latency_meter::ThreadTimes;
pub use pg::HostSample;
pub use superblock::{LoadError, Superblock};
pub use tracker::{HistoryConfig, OpCounters};
