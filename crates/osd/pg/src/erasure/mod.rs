//! The backend of erasure coded pools. Each copy of a PG holds one shard of every object, and all its xattrs.
//!
//! Operations run as in a replicated pool, on whole objects. Their reads are served from shards that the
//! primary has [gathered](gather), and their transaction is [encoded](encode) into one for each shard.
//!
//! Invariants:
//! - Shards are combined only at one version of their object.
//! - A copy can [undo] each change until all members have it durably. So peering takes the shortest log of
//!   the last interval that served, and finds k shards of all that this log names.

mod encode;
mod gather;
pub(crate) mod parity;
mod peering;
mod reads;
mod rebuild;
mod rewind;
mod striping;
pub(crate) mod undo;
mod write;

pub(crate) use encode::Coder;
pub(crate) use gather::{ShardReads, SharedGather, Waiter};
pub(crate) use reads::ReadProgress;
pub use striping::ErasurePool;
pub(crate) use striping::Striping;
pub(crate) use write::{evaluate, shard_transaction};
