//! The border between a PG and the local object store. [`Transaction`] describes changes. [`ObjectStore`]
//! reads, and queues changes.
//!
//! Ring 1: plain data and one trait. So `pg`, `osd-ops` and `cls` do not know the store, and `store-core`
//! does not know PGs. The meaning is that of Ceph's `ObjectStore::Transaction`. The encoding is private to
//! loligo: it is used in our journal and between our OSDs.

mod compression;
mod extent_read;
mod fetch;
mod read;
mod times;
mod txn;

pub use compression::{
    Algorithm, CompressedUsage, CompressionCounters, CompressionHint, CompressionMode, CompressionPolicy,
    PoolCompression,
};
pub use extent_read::{ExtentRead, ExtentReadDone, ReadId, VerifiedData};
pub use fetch::{Fetch, FetchReads, attempt};
pub use read::{
    CommitToken, ObjectStat, ObjectStore, OmapEntry, PoolUsage, StoreError, StoreStatfs, UNIT_BYTES,
};
pub use times::{DeviceTimes, Times};
pub use txn::{CollId, Transaction, TxnOp, name_bytes};
