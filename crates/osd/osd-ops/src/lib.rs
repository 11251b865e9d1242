//! The operations of an `MOSDOp`, and their effect on an object. In Ceph this is the part of `PrimaryLogPG`
//! that runs operations.
//!
//! Ring 2, pure. The operations and the object's state go in; a transaction, replies and effects come out.
//! Nothing here waits, sends or stores: the PG does that.
//!
//! Invariants:
//! - The operations of a request happen all or not at all. Each one sees the changes of those before it.
//! - The class table says whether a class call reads or writes. The client's flags do not count.
//! - The object's info and snap set in the store always equal those of the last [`ObjectContext`] handed out.
//!
//! Not here, on purpose: cache tiers, manifests (deduplication), hit sets, and `tmap` except the answer
//! "no such key".

pub mod api;
pub mod copy;
pub mod fuzz;
pub mod inconsistent;
pub mod info;
pub mod interval;
#[cfg(any(test, feature = "testing"))]
pub mod requests;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod watch;

mod classify;
mod cls_ctx;
mod context;
mod exec;
mod execute;
mod ops;
pub mod pgls;
mod plain_read;
pub mod snap;
mod snap_mapper;
mod work;

pub use api::*;
pub use classify::{admit, classify, moves_image_to_trash};
pub use context::{filter_snapc, head_context, load_object_context, resolve_snap};
pub use exec::rollback_target;
pub use execute::{execute, needs_copy, remove_watches};
pub use info::{ObjectInfo, SnapSet, WatchInfo, WatchKey};
pub use messages::{OpCode, OpFlags, OsdFlags, OsdOp};
pub use plain_read::PlainRead;

#[cfg(test)]
mod tests;
