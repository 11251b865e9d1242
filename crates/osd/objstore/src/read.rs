//! The reading half. [`ObjectStore`] answers from all transactions that have been applied, synced or not.

use crate::compression::{CompressedUsage, CompressionPolicy};
use crate::{CollId, DeviceTimes, ExtentRead, Fetch, Transaction};
use bytes::Bytes;
use levels::{Level, StorageLevel};
use std::any::Any;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use thiserror::Error;
use types::{HObject, PoolId};

/// Bytes of a unit, the least that a store gives out: the grain of allocation, checksums and journal records.
pub const UNIT_BYTES: u64 = 4096;

/// Why the store could not answer.
#[derive(Debug, Error, Clone, PartialEq, Eq)]
pub enum StoreError {
    /// No such collection.
    #[error("no collection {0:?}")]
    NoColl(CollId),
    /// No such object.
    #[error("no object {0}")]
    NoObject(HObject),
    /// Stored bytes do not match their checksum: the unit is bad and must come from a replica.
    #[error("checksum mismatch in {oid} at {offset}")]
    Corrupt {
        oid: HObject,
        /// First bad byte's offset in the object.
        offset: u64,
    },
    /// Inside an [`attempt`](crate::attempt): the answer needs a read of the device.
    #[error("not in memory yet")]
    NotCached,
    /// No space for the transaction.
    #[error("no space left in the store")]
    Full,
    /// The device failed. The store stops serving.
    #[error("device error: {0}")]
    Device(String),
}

/// Size of an object as the store keeps it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObjectStat {
    /// Length in bytes.
    pub size: u64,
}

/// One omap pair.
pub type OmapEntry = (Bytes, Bytes);

/// Reads of the local store. Every answer reflects all transactions queued so far (a PG orders its own reads
/// behind its own uncommitted writes where durability matters). All reads are verified against their
/// checksums.
pub trait ObjectStore {
    /// Length of an object.
    fn stat(&self, coll: CollId, oid: &HObject) -> Result<ObjectStat, StoreError>;

    /// Up to `len` bytes at `off`; short at the end of the object; holes read as zeros.
    fn read(&self, coll: CollId, oid: &HObject, off: u64, len: u64) -> Result<Bytes, StoreError>;

    /// The same, appended to `out`. Answers the CRC-32C `seed`, continued over the appended bytes, if the
    /// store knows it without another pass: it has just compared each unit with its checksum.
    fn read_into(
        &self,
        coll: CollId,
        oid: &HObject,
        off: u64,
        len: u64,
        out: &mut Vec<u8>,
        _seed: u32,
    ) -> Result<Option<u32>, StoreError> {
        out.extend_from_slice(&self.read(coll, oid, off, len)?);
        Ok(None)
    }

    /// Reads a short range that lies in one piece, without waiting for the device. `None` for any other
    /// range, and in the place of any error.
    fn read_extent(&self, _coll: CollId, _oid: &HObject, _range: Range<u64>) -> Option<ExtentRead> {
        None
    }

    /// Allocated ranges (offset, length) inside `off..off+len`, ascending, clipped to the object's size.
    fn extents(&self, coll: CollId, oid: &HObject, off: u64, len: u64)
    -> Result<Vec<(u64, u64)>, StoreError>;

    /// One xattr; `Ok(None)` when the object has no such xattr.
    fn getattr(&self, coll: CollId, oid: &HObject, name: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// All xattrs, ascending by name.
    fn getattrs(&self, coll: CollId, oid: &HObject) -> Result<Vec<(Bytes, Bytes)>, StoreError>;

    /// What [`ObjectStore::keep_decoded`] was given for the object, if the store still has it.
    fn decoded(&self, _coll: CollId, _oid: &HObject) -> Option<Rc<dyn Any>> {
        None
    }

    /// Offers what the caller has decoded from the object's xattrs. The store drops it when these or the
    /// object's name change, or earlier.
    fn keep_decoded(&self, _coll: CollId, _oid: &HObject, _decoded: Rc<dyn Any>) {}

    /// The omap header (empty when never set).
    fn omap_header(&self, coll: CollId, oid: &HObject) -> Result<Bytes, StoreError>;

    /// One omap value.
    fn omap_get(&self, coll: CollId, oid: &HObject, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// Up to `max` pairs with key strictly greater than `after` (`None`: from the first), ascending.
    fn omap_list(
        &self,
        coll: CollId,
        oid: &HObject,
        after: Option<&[u8]>,
        max: usize,
    ) -> Result<Vec<OmapEntry>, StoreError>;

    /// Up to `max` objects `>= start` of a collection in [`HObject`] order.
    fn list(&self, coll: CollId, start: &HObject, max: usize) -> Result<Vec<HObject>, StoreError>;

    /// Until [`ObjectStore::end_attempt`], reads do not wait for the device. [`attempt`](crate::attempt)
    /// calls both. Attempts nest, and a miss counts for the innermost alone.
    fn begin_attempt(&self, _fetch: &Fetch) {}

    /// True when no read has missed. Otherwise `fetch` is pending.
    fn end_attempt(&self, _fetch: &mut Fetch) -> bool {
        true
    }

    /// Reads all that [`ObjectStore::queue`] will read for `txn`. After an attempt in which this did not
    /// miss, `queue` does not wait for the device. It also misses while a full store needs its next
    /// checkpoint before it can take more, and while a worker compresses the data.
    fn prepare(&self, _txn: &Transaction) {}
    /// Starts a paced check of all pages of the index, unless one is under way. Bad pages are repaired.
    fn scrub_index(&mut self) {}

    /// Pages of its own records that the store has repaired since it was mounted.
    fn repairs(&self) -> u64 {
        0
    }

    /// All collections.
    fn collections(&self) -> Vec<CollId>;

    /// Space and usage.
    fn statfs(&self) -> StoreStatfs;

    /// Somebody waits for space: what was freed should become writable soon.
    fn reclaim_space(&mut self) {}

    /// The space that the objects of each pool take. Empty when the store does not count.
    fn pool_usage(&self) -> BTreeMap<PoolId, PoolUsage> {
        BTreeMap::new()
    }

    /// Says which writes to compress from now on. Stored data stays as it is.
    fn set_compression(&mut self, _policy: CompressionPolicy) {}

    /// How long its devices' writes have taken; nothing when it has none.
    fn device_times(&self) -> DeviceTimes {
        DeviceTimes::default()
    }

    /// The format level in use: nothing of a newer one may be queued. A store that outlives its process
    /// must keep it; one in memory is always at the newest.
    fn level(&self) -> StorageLevel {
        StorageLevel::NEWEST
    }

    /// Raises the level, at once for [`ObjectStore::level`]. No transaction that is queued later reaches the
    /// device before older programs refuse the store. A lower level changes nothing.
    fn raise_level(&mut self, _level: StorageLevel) {}

    /// Applies `txn` to what reads see, at once, and starts making it durable; when it is, the owner hears of
    /// `token` (transactions commit in queue order). It waits for no write, and for no read that
    /// [`ObjectStore::prepare`] has done.
    ///
    /// Errors: [`StoreError::Full`] when there is no space; nothing was applied then. Data that fits
    /// [`StoreStatfs::available`] always has space, and deletions and small records have a reserve of their
    /// own. [`StoreError::Device`] when the store has stopped.
    ///
    /// Panics when a transaction names an absent collection or clones an absent object: a bug of the caller.
    fn queue(&mut self, txn: Transaction, token: CommitToken) -> Result<(), StoreError>;
}

/// The caller's name for a queued transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CommitToken(pub u64);

/// Space of a store (`store_statfs_t`), in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StoreStatfs {
    /// Size of the data device.
    pub total: u64,
    /// Data may take this much at once: the reserve, and all that the store needs for itself, is taken off,
    /// and space that was freed counts when it can be written.
    pub available: u64,
    /// Size of the reserve, which is for deletions and small records alone.
    pub reserve: u64,
    /// What is left for anything, the reserve included, once freed space has come back.
    pub spare: u64,
    /// Number of collections, which share the reserve.
    pub collections: u64,
    /// Allocated for object data.
    pub allocated: u64,
    /// Stored by users: sum of object sizes minus holes.
    pub data_stored: u64,
    /// Bytes of omap.
    pub omap_allocated: u64,
    /// Bytes of other metadata.
    pub internal_metadata: u64,
}

/// The space that the objects of a pool take, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PoolUsage {
    /// Allocated: whole units; what clones share counts once.
    pub allocated: u64,
    /// Stored by users: sizes minus holes, of clones, too.
    pub stored: u64,
    /// The part of both that is compressed.
    pub compressed: CompressedUsage,
}
