//! A store whose transactions become durable one by one, and are lost from the first undurable one on in a
//! crash.

use bytes::Bytes;
use levels::StorageLevel;
use objstore::*;
use osd_ops::testing::MemStore;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use types::{Epoch, HObject};

/// What one read of the device brings: an object's record, a piece of its data, or one value of its omap.
type Block = (HObject, Vec<u8>);

#[derive(Default)]
pub struct CrashStore {
    live: MemStore,
    durable: MemStore,
    pub queue: VecDeque<(CommitToken, Transaction)>,
    /// Objects whose data cannot be read (until they are replaced).
    pub bad: BTreeSet<HObject>,
    /// What `statfs` says, if not that there is plenty.
    pub space: Option<StoreStatfs>,
    /// Still at format level 1.
    pub old_format: bool,
    /// Inside an attempt, one read in so many misses, unless its block was fetched. 0: none.
    pub miss_every: u64,
    /// Bytes of data that transactions have written, and not cloned.
    pub written_bytes: u64,
    /// The same, of transactions that bring a hint for compression.
    pub hinted_bytes: u64,
    reads: Cell<u64>,
    /// Each running attempt's fetch, and the blocks that it has missed.
    attempts: RefCell<Vec<(Fetch, Vec<Block>)>>,
    /// Fetches that wait for the device.
    pub fetching: RefCell<Vec<Rc<FetchReads>>>,
}

impl CrashStore {
    /// Makes the oldest queued transaction durable.
    pub fn commit_one(&mut self) -> Option<CommitToken> {
        let (token, txn) = self.queue.pop_front()?;
        self.durable.apply(&txn);
        Some(token)
    }

    /// Another store with what is durable here now.
    pub fn snapshot(&self) -> CrashStore {
        CrashStore { live: self.durable.clone(), durable: self.durable.clone(), ..CrashStore::default() }
    }

    /// Forgets what was not durable.
    pub fn crash(&mut self) {
        self.queue.clear();
        self.fetching.get_mut().clear();
        self.live = self.durable.clone();
    }

    /// True while a client's write of the epoch `since` or later waits, which makes this version of the
    /// object.
    pub fn is_writing(&self, object: &HObject, user_version: u64, since: Epoch) -> bool {
        let writes = |op: &TxnOp| matches!(op, TxnOp::Write { oid, .. } if oid == object);
        let makes_version = |op: &TxnOp| match op {
            TxnOp::SetAttr { oid, name, value, .. } if oid == object && name == osd_ops::info::OI_ATTR => {
                let info: osd_ops::ObjectInfo = denc::from_bytes(value).unwrap();
                info.user_version == user_version && info.version.epoch >= since
            }
            _ => false,
        };
        self.queue.iter().any(|(_, txn)| txn.ops.iter().any(writes) && txn.ops.iter().any(makes_version))
    }

    fn cached(&self, oid: &HObject, part: &[u8]) -> Result<(), StoreError> {
        let mut attempts = self.attempts.borrow_mut();
        let Some((fetch, missed)) = attempts.last_mut().filter(|_| self.miss_every > 0) else {
            return Ok(());
        };

        self.reads.set(self.reads.get() + 1);
        let block: Block = (oid.clone(), part.to_vec());
        let held = fetch.reads().held.borrow().iter().any(|h| h.downcast_ref() == Some(&block));
        if held || !self.reads.get().is_multiple_of(self.miss_every) {
            return Ok(());
        }

        missed.push(block);
        Err(StoreError::NotCached)
    }

    fn check(&self, oid: &HObject) -> Result<(), StoreError> {
        if self.bad.contains(oid) { Err(StoreError::Corrupt { oid: oid.clone(), offset: 0 }) } else { Ok(()) }
    }
}

impl ObjectStore for CrashStore {
    fn stat(&self, c: CollId, o: &HObject) -> Result<ObjectStat, StoreError> {
        self.cached(o, b"")?;
        self.live.stat(c, o)
    }

    fn read(&self, c: CollId, o: &HObject, off: u64, len: u64) -> Result<Bytes, StoreError> {
        self.cached(o, &off.to_be_bytes())?;
        self.check(o)?;
        self.live.read(c, o, off, len)
    }

    fn extents(&self, c: CollId, o: &HObject, off: u64, len: u64) -> Result<Vec<(u64, u64)>, StoreError> {
        self.live.extents(c, o, off, len)
    }

    fn getattr(&self, c: CollId, o: &HObject, name: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.cached(o, b"")?;
        self.live.getattr(c, o, name)
    }

    fn getattrs(&self, c: CollId, o: &HObject) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.live.getattrs(c, o)
    }

    fn omap_header(&self, c: CollId, o: &HObject) -> Result<Bytes, StoreError> {
        self.live.omap_header(c, o)
    }

    fn omap_get(&self, c: CollId, o: &HObject, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.cached(o, key)?;
        self.live.omap_get(c, o, key)
    }

    fn omap_list(
        &self,
        c: CollId,
        o: &HObject,
        after: Option<&[u8]>,
        max: usize,
    ) -> Result<Vec<OmapEntry>, StoreError> {
        self.live.omap_list(c, o, after, max)
    }

    fn list(&self, c: CollId, start: &HObject, max: usize) -> Result<Vec<HObject>, StoreError> {
        self.live.list(c, start, max)
    }

    fn begin_attempt(&self, fetch: &Fetch) {
        self.attempts.borrow_mut().push((fetch.clone(), Vec::new()));
    }

    fn end_attempt(&self, fetch: &mut Fetch) -> bool {
        let (_, missed) = self.attempts.borrow_mut().pop().expect("an attempt has begun");
        for block in &missed {
            let reads = fetch.reads();
            reads.held.borrow_mut().push(Rc::new(block.clone()));
            reads.in_flight.set(reads.in_flight.get() + 1);
            self.fetching.borrow_mut().push(reads.clone());
        }

        missed.is_empty()
    }

    fn level(&self) -> StorageLevel {
        if self.old_format { StorageLevel::V1 } else { StorageLevel::V6 }
    }

    fn collections(&self) -> Vec<CollId> {
        self.live.collections()
    }

    fn statfs(&self) -> StoreStatfs {
        self.space.unwrap_or(StoreStatfs { total: 1 << 40, available: 1 << 39, ..StoreStatfs::default() })
    }

    fn queue(&mut self, txn: Transaction, token: CommitToken) -> Result<(), StoreError> {
        for op in &txn.ops {
            if let TxnOp::Remove { oid, .. } = op {
                self.bad.remove(oid);
            }
        }

        self.written_bytes += txn.data_bytes();
        if txn.compression_hint.is_some() {
            self.hinted_bytes += txn.data_bytes();
        }

        self.live.apply(&txn);
        self.queue.push_back((token, txn));
        Ok(())
    }
}
