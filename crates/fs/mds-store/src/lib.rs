//! A CephFS namespace in RADOS, in stock's formats: the cache, the journal and the tables of one rank.
//!
//! Ring 2. [`Store`] is a pure machine: it puts out requests for RADOS ([`Store::poll`]) and takes their
//! answers ([`Store::answer`]). It knows no caps and no client message. `docs/design/formats/fs.md` describes
//! what it stores.
//!
//! A read answers from the cache, or starts a load and says [`Miss::Wait`]. A change is a [`Txn`]: it applies
//! to the cache at once and becomes one event, so the cache is ahead of the journal.
//!
//! Invariants:
//! - Nothing is written to RADOS before the events that it shows are durable.
//! - A segment leaves the journal only when all its changes are written back to their objects.
//! - Nothing is written before the whole journal has been read and found to be that of a single rank.
//! - Only [`Store::step`] evicts, so what a caller has found stays until then.
//!
//! Absent: several ranks, merging of fragments, and stock's table of open files. The journal keeps the files
//! that have writers instead.

#![forbid(unsafe_code)]

mod backtraces;
mod blob;
mod cache;
mod checkpoint;
mod config;
mod create;
mod damage;
mod directory;
mod evict;
mod files;
pub mod fuzz;
mod ino_map;
mod io;
mod journal;
mod load;
mod locate;
mod log;
mod lost_creates;
mod node;
mod open;
mod output;
mod overtaking;
mod probe;
mod purge;
mod read;
mod replay;
mod scrub;
mod snapshots;
mod split;
mod stale_fragments;
mod stale_tables;
mod state;
mod step;
mod tables;
pub mod testing;
mod txn;
mod write_order;

pub use config::{Config, Limits};
pub use damage::{Damage, DamageKind};
pub use directory::Entry;
pub use ino_map::{InoMap, PREFETCH_BATCH, Slot};
pub use node::{Node, Version};
pub use output::{Failure, Miss, Output, ProbeResult, Seq, Stats, Wait};
pub use overtaking::Overtaking;
pub use scrub::{ScrubOptions, ScrubStatus};
pub use snapshots::Edit;
pub use state::Store;
pub use txn::{Allocation, NewInode, Txn};
