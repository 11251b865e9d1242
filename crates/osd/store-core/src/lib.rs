//! The OSD's object store as a machine without I/O: journal, extents and index over a device trait.
//!
//! [`Store`] implements [`objstore::ObjectStore`]. A shell runs the [`IoBatch`]es of [`Store::poll_io`], each
//! lane in order, and reports them by [`Store::handle_io_done`]. [`Store::poll_commit`] tells it which
//! transactions have become durable. Reads that must not wait leave by [`Store::poll_read`], and work for
//! other processors by [`Store::poll_compression`].
//!
//! The same code runs in `sim` on [`simdev::SimDevice`], which forgets and tears writes that were not synced.
//! `docs/design/formats/store.md` describes the format, and why a crash between any two writes is safe.
//!
//! Invariants:
//! - Data that the last durable checkpoint or a journal record behind it refers to is overwritten only when
//!   a durable record replaces it.
//! - Transactions become durable in the order in which they were queued, each as a whole.
//! - After a failed write or sync the store answers [`StoreError::Device`] to everything.
//!
//! Not here, on purpose: clocks and threads. A checkpoint starts when the journal or
//! the memory has filled up, or when the shell asks for it.

/// True when the named bug is planted. Never without the feature `testing`.
macro_rules! planted {
    ($config:expr, $bug:ident) => {{
        #[cfg(feature = "testing")]
        let is_planted = $config.planted == Some(crate::config::Planted::$bug);
        #[cfg(not(feature = "testing"))]
        let is_planted = false;
        is_planted
    }};
}

mod apply;
mod apply_colls;
mod bitmap;
mod blob;
mod blob_gc;
mod blob_read;
mod blob_refs;
mod checkpoint;
mod chunks;
mod codec;
mod coll;
mod compress;
mod compression_jobs;
mod config;
mod crc;
mod db;
mod defrag;
mod delta;
mod delta_log;
mod delta_plan;
mod device;
mod extent;
mod free_space;
mod fsck;
pub mod fuzz;
mod index_changes;
mod index_scrub;
mod journal;
mod keys;
mod list;
mod node;
mod nodes;
mod omap_key;
mod open;
mod overwrites;
mod page;
mod prepare;
mod raise;
mod read;
mod read_extent;
mod reader;
mod refs;
mod replay;
mod schedule;
mod sharing;
pub mod simdev;
mod space;
mod space_map;
mod state;
mod stretches;
mod superblock;
#[cfg(feature = "testing")]
pub mod synthetic;
mod tidy;
mod tree;
mod tree_write;
mod usage;
mod walk;
mod waste;

pub use compression_jobs::{CompressionDone, CompressionJob};
#[cfg(feature = "testing")]
pub use config::Planted;
pub use config::{BlobSizes, CompressionConfig, StoreConfig};
pub use device::{
    Dev, DeviceError, IoBatch, IoDone, IoStep, Lane, ReadDevice, ReadDone, ReadRequest, UNIT_BYTES, resolve,
};
pub use fsck::{Fault, Progress, fsck};
pub use journal::JournalError;
pub use open::{DATA_BYTES_MIN, JOURNAL_BYTES_MIN, OpenError, mkfs, mkfs_with_sequence};
pub use schedule::Urgency;
pub use tree::TreeError;

use bytes::Bytes;
use device::Dev::Journal;
use journal::{GROUP_BYTES_MAX, encode_record, record_len};
use levels::StorageLevel;
use objstore::{
    CollId, CommitToken, CompressionCounters, CompressionPolicy, ExtentRead, ExtentReadDone, Fetch,
    ObjectStat, ObjectStore, OmapEntry, PoolUsage, StoreError, StoreStatfs, Transaction,
};
use state::{InFlight, State};
use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use types::{Fsid, HObject, PoolId};

/// Items that are let go for each transaction, so that the next freeze finds none left.
const RETIRE_STEPS: usize = 40;

/// Numbers about a store's inside, for a shell to show.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StoreCounters {
    /// Bytes of transactions that wait for the journal.
    pub waiting_bytes: u64,
    /// Bytes of small writes in memory.
    pub deferred_bytes: u64,
    /// Bytes of the journal in use.
    pub journal_used_bytes: u64,
    /// Durable checkpoints since `mkfs`.
    pub checkpoints: u64,
    /// Objects in memory.
    pub cached_objects: u64,
    /// Bytes of index pages in memory.
    pub page_cache_bytes: u64,
    /// Bytes of memory for the changes of the index that its leaves do not have yet.
    pub delta_bytes: u64,
    /// Bytes of their log, which a mount reads.
    pub delta_log_bytes: u64,
    /// Bytes of the space map in memory.
    pub space_map_bytes: u64,
    /// True while a checkpoint runs.
    pub checkpointing: bool,
    /// Bytes that the next checkpoint frees.
    pub freed_bytes: u64,
    /// Reads since the mount for which the owner's thread waited.
    pub blocking_reads: u64,
    /// Reads since the mount that repeated one which had failed or brought wrong bytes.
    pub retried_reads: u64,
    /// Stretches of objects that wait to be tidied.
    pub untidy_stretches: u64,
    /// Bytes of the db device that the store has taken in.
    pub db_bytes: u64,
    /// Those of them that are in use.
    pub db_used_bytes: u64,
    pub compression: CompressionCounters,
}

/// Where an object lies, as byte offsets for [`resolve`]. Tests damage it there.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Location {
    /// Its data, as far as that is not in memory.
    pub data: Vec<u64>,
    /// Each copy of the index page that has its record, or would have it.
    pub index: Vec<u64>,
}

/// A mounted store.
pub struct Store {
    state: RefCell<State>,
}

impl Store {
    /// Mounts the store on these devices. Sync them before: else the store would take bytes for durable that
    /// are only in the system's cache.
    pub fn open(dev: Box<dyn ReadDevice>, config: StoreConfig) -> Result<Store, OpenError> {
        Ok(Store { state: RefCell::new(open::open(dev, config, open::Mode::Normal)?) })
    }

    /// Mounts a store that [`fsck`] has faults of. Space and references are counted anew, damaged copies of
    /// pages are replaced, and a damaged journal ends at the damage: transactions behind it are lost. All
    /// that is durable by one checkpoint, together with what is queued before the first [`Store::poll_io`].
    pub fn open_to_repair(dev: Box<dyn ReadDevice>, config: StoreConfig) -> Result<Store, OpenError> {
        Ok(Store { state: RefCell::new(open::open(dev, config, open::Mode::Repair)?) })
    }

    /// Name of the store.
    pub fn uuid(&self) -> Fsid {
        self.state.borrow().uuid
    }

    /// The next batch to run; to be asked until it answers `None` whenever transactions were queued or a
    /// batch ended.
    pub fn poll_io(&mut self) -> Option<IoBatch> {
        self.poll_record().or_else(|| self.poll_background())
    }

    /// The part of [`Store::poll_io`] that commits wait for: the journal's next record.
    pub fn poll_record(&mut self) -> Option<IoBatch> {
        let s = self.state.get_mut();
        if s.failed.is_some() {
            return None;
        }
        s.space.load_ahead(&mut s.io, s.config.space_cache_bytes);
        s.commit_batch().inspect(|batch| s.io.invalidate(&batch.steps))
    }

    /// Its other part, which takes the processor for some tens of microseconds. An owner may put it off as
    /// [`Store::urgency`] allows.
    pub fn poll_background(&mut self) -> Option<IoBatch> {
        let s = self.state.get_mut();
        s.step_index_scrub();
        s.step_tidy();
        s.step_blob_gc();
        if s.failed.is_some() {
            return None;
        }

        let transactions = std::mem::take(&mut s.committed_since_retire);
        s.retire(RETIRE_STEPS * transactions.clamp(1, 32));
        let batch = s.next_background_batch()?;
        s.io.invalidate(&batch.steps);
        Some(s.route(batch))
    }

    /// How soon [`Store::poll_background`] should be called.
    pub fn urgency(&self) -> Urgency {
        let s = self.state.borrow();
        if s.is_raising() { Urgency::Behind } else { s.checkpoint_urgency().unwrap_or(Urgency::Due) }
    }

    /// Takes the end of a batch.
    pub fn handle_io_done(&mut self, done: IoDone) {
        let s = self.state.get_mut();
        if let Err(e) = done.result {
            s.fail(e);
        }

        if s.failed.is_some() {
            return;
        }

        if s.commit.as_ref().is_some_and(|c| c.id == done.id) {
            let c = s.commit.take().expect("just seen");
            s.durable_seq = c.seq;
            for run in &c.runs {
                s.unwritten.remove(run);
            }
            s.committed_since_retire += c.tokens.len();

            // A hard disk's slices are long in any case.
            if let Some(checkpoint) = s.checkpoint.as_mut().filter(|_| !s.config.is_rotational) {
                checkpoint.committed(c.tokens.len());
            }
            s.commits.extend(c.tokens);
        } else if s.background == Some(done.id) {
            s.background = None;
            s.raise_done();
            s.space.discard_done();
            s.slice_done();
        }
    }

    /// The next read to start; to be asked until it answers `None`, after [`Store::poll_io`].
    pub fn poll_read(&mut self) -> Option<ReadRequest> {
        self.state.get_mut().io.requests.pop_front()
    }

    /// Takes the end of a read. [`Store::poll_fetched`] and [`Store::poll_io`] may have results then.
    pub fn handle_read_done(&mut self, done: ReadDone) {
        self.state.get_mut().io.read_done(done);
    }

    /// The next job to run on any thread; to be asked like [`Store::poll_read`].
    pub fn poll_compression(&mut self) -> Option<CompressionJob> {
        self.state.get_mut().compression_jobs.requests.pop_front()
    }

    /// Takes a job's result. [`Store::poll_fetched`] may have results then.
    pub fn handle_compression_done(&mut self, done: CompressionDone) {
        let s = self.state.get_mut();
        s.compression_jobs.finish(done, &mut s.io.woken);
    }

    /// The next collection of which a [`objstore::Fetch`] is no longer pending.
    pub fn poll_fetched(&mut self) -> Option<CollId> {
        self.state.get_mut().io.woken.pop_front()
    }

    /// The reads of [`ObjectStore::read_extent`] that have ended.
    pub fn take_extent_reads(&mut self) -> Vec<ExtentReadDone> {
        std::mem::take(&mut self.state.get_mut().io.extents.done)
    }

    /// To be called each second: it paces overwrites in place, tidying, and the scrub of the index.
    pub fn tick(&mut self) {
        let s = self.state.get_mut();
        s.overwrites.tick(s.config.in_place_units_per_sec);
        s.tidy.tick(s.overwrites.are_too_fast());
        s.waste.tick();
        s.tick_index_scrub();
    }

    /// Discards space that has been free since the call before this one.
    pub fn trim(&mut self) {
        self.state.get_mut().space.trim();
    }

    /// The data device has `bytes` now: the next checkpoint takes the new space in.
    pub fn grow(&mut self, bytes: u64) {
        self.state.get_mut().grow_device(bytes);
    }

    /// Changes the bounds. Caches shrink as they are used.
    pub fn set_config(&mut self, config: StoreConfig) {
        let s = self.state.get_mut();
        s.tree.cache.budget = config.page_cache_bytes;
        s.space.is_rotational = config.is_rotational;
        s.config = config;
    }

    /// The next transaction that has become durable, in queue order.
    pub fn poll_commit(&mut self) -> Option<CommitToken> {
        self.state.get_mut().commits.pop_front()
    }

    /// Asks for a checkpoint soon (before a shutdown, or when idle): the next mount then replays nothing.
    pub fn request_checkpoint(&mut self) {
        self.state.get_mut().want_checkpoint = true;
    }

    /// True when every queued transaction is durable, the level is, and no checkpoint runs.
    pub fn is_idle(&self) -> bool {
        let s = self.state.borrow();
        s.waiting.is_empty()
            && s.commit.is_none()
            && s.checkpoint.is_none()
            && !s.want_checkpoint
            && !s.is_raising()
            && s.background.is_none()
            && s.tree.cache.repairs.is_empty()
    }

    /// True when commits wait because changes come faster than checkpoints: the owner should take in less.
    pub fn is_congested(&self) -> bool {
        self.state.borrow().congested()
    }

    /// Why the store has stopped.
    pub fn failure(&self) -> Option<String> {
        self.state.borrow().failed.clone()
    }

    /// How the store is doing.
    pub fn counters(&self) -> StoreCounters {
        let s = self.state.borrow();
        StoreCounters {
            waiting_bytes: s.waiting_bytes,
            deferred_bytes: s.deferred_units * UNIT_BYTES,
            journal_used_bytes: s.ring.head - s.ring.tail,
            checkpoints: s.installed,
            cached_objects: s.nodes.len() as u64,
            page_cache_bytes: s.tree.cache.bytes() as u64,
            delta_bytes: s.tree.deltas.memory_bytes(),
            delta_log_bytes: s.tree.deltas.segments() * UNIT_BYTES,
            checkpointing: s.checkpoint.is_some(),
            blocking_reads: s.io.blocking_reads,
            retried_reads: s.io.retried_reads,
            space_map_bytes: s.space.loaded_bytes(),
            untidy_stretches: s.tidy.waiting() as u64,
            db_bytes: s.db.as_ref().map_or(0, |db| db.units() * UNIT_BYTES),
            db_used_bytes: s.db.as_ref().map_or(0, |db| (db.units() - db.free_now()) * UNIT_BYTES),
            compression: s.compression_counters,
            freed_bytes: s.space.pending_units() * UNIT_BYTES,
        }
    }

    /// Where an object lies.
    pub fn locate(&self, coll: CollId, oid: &HObject) -> Result<Location, StoreError> {
        self.read_state(coll, oid, |s, object_id| s.locate(object_id))
    }

    fn read_state<T>(
        &self,
        coll: CollId,
        oid: &HObject,
        f: impl FnOnce(&mut State, u64) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let s = &mut *self.state.borrow_mut();
        let object_id = s.find(coll, oid)?;
        let got = f(s, object_id);
        s.evict();
        got
    }
}

impl State {
    fn next_background_batch(&mut self) -> Option<IoBatch> {
        if self.background.is_some() {
            return None;
        }

        // A page that the last checkpoint has freed is not repaired: its units may be reused meanwhile.
        let has_released = self.db.iter().chain([&self.space]).all(|space| space.releasable_units() == 0);
        if !self.tree.cache.repairs.is_empty() && has_released {
            let repairs = std::mem::take(&mut self.tree.cache.repairs).into_iter();
            let writes = repairs.map(|(unit, bytes)| device::UnitWrite { unit, bytes, read_soon: false });
            let mut steps = checkpoint::write_steps(writes.collect());
            steps.push(IoStep::Sync { dev: Dev::Data });
            return Some(self.background_batch(steps));
        }

        if self.checkpoint.is_some() {
            return self.checkpoint_slice();
        }

        self.raise_batch().or_else(|| {
            // What is being discarded cannot be taken, so it must be a small part of the reserve.
            let most = (self.reserve_units() / 8) as u32;
            let steps = self.space.discard_steps(&mut self.io, most);

            // A batch without steps brings the shell back at once, for more blobs or for their checkpoint.
            let goes_on = std::mem::take(&mut self.waste.has_stepped);
            (goes_on || !steps.is_empty()).then(|| self.background_batch(steps))
        })
    }

    /// Groups what waits into one record, and starts a checkpoint when one is due.
    fn commit_batch(&mut self) -> Option<IoBatch> {
        if self.commit.is_some()
            || self.is_raising()
            || self.checkpoint.as_ref().is_some_and(|c| c.holds_commits())
        {
            return None;
        }
        if self.hold_journal {
            self.freeze();
            return None;
        }

        // Memory is bounded: behind twice the changes that start a checkpoint, commits wait for the one that
        // runs.
        if self.checkpoint.is_some() && self.congested() {
            return None;
        }

        let mut batch = None;
        if !self.waiting.is_empty() {
            // A freeze needs all that waits in the record before it.
            let is_freeze_next = self.checkpoint.is_none() && self.checkpoint_due();
            let group_max = if is_freeze_next { (self.ring.size / 4) as usize } else { GROUP_BYTES_MAX };

            let mut n = 0;
            let mut body = 0;
            for w in &self.waiting {
                if n > 0 && body + w.bytes.len() > group_max {
                    break;
                }
                body += w.bytes.len();
                n += 1;
            }

            let len = record_len(body);
            let skipped =
                if self.ring.pos + len <= self.ring.size { 0 } else { self.ring.size - self.ring.pos };
            if self.ring.head - self.ring.tail + skipped + len <= self.ring.size {
                batch = Some(self.build_commit(n, len, skipped));
            } else if self.checkpoint.is_none() {
                // No space, or never any for so large a transaction: what waits becomes durable by a
                // checkpoint.
                self.freeze();
                return None;
            }
        }

        if self.checkpoint.is_none() && self.waiting.is_empty() && self.checkpoint_due() {
            self.freeze();
        }

        batch
    }

    fn build_commit(&mut self, n: usize, len: u64, skipped: u64) -> IoBatch {
        let mut tokens = Vec::with_capacity(n);
        let mut txns = Vec::with_capacity(n);
        let mut data = Vec::new();
        for w in self.waiting.drain(..n) {
            tokens.push(w.token);
            self.waiting_bytes -=
                w.bytes.len() as u64 + w.data.iter().map(|d| d.bytes.len() as u64).sum::<u64>();
            data.extend(w.data);
            txns.push(w.bytes);
        }

        let runs = data.iter().map(|d| d.unit).collect();
        let fills_cache = data.iter().any(|d| d.read_soon);
        let freed =
            self.space.take_recently_freed().map(|(unit, n)| (unit * UNIT_BYTES, u64::from(n) * UNIT_BYTES));
        let replaced = freed.filter(|(_, len)| fills_cache && *len >= self.config.big_write_bytes).collect();
        let mut steps = Vec::with_capacity(2);
        if !data.is_empty() {
            steps = checkpoint::write_steps(data);
            steps.push(IoStep::Sync { dev: Dev::Data });
        }

        let ring = &mut self.ring;
        let (bufs, built) = encode_record(self.level, self.uuid, ring.seq, txns);
        assert_eq!(built, len);

        if ring.pos + len > ring.size {
            ring.pos = 0;
        }
        steps.push(IoStep::Write { dev: Journal, off: ring.pos, bufs, read_soon: false });
        steps.push(IoStep::Sync { dev: Journal });

        let id = self.next_id;
        self.next_id += 1;
        self.commit = Some(InFlight { id, seq: ring.seq, tokens, runs });
        ring.pos += len;
        ring.head += skipped + len;
        ring.seq += 1;
        IoBatch { id, lane: Lane::Commit, steps, replaced }
    }
}

impl ObjectStore for Store {
    fn level(&self) -> StorageLevel {
        self.state.borrow().level
    }

    fn raise_level(&mut self, level: StorageLevel) {
        let s = self.state.get_mut();
        s.level = s.level.max(level);
    }

    fn stat(&self, coll: CollId, oid: &HObject) -> Result<ObjectStat, StoreError> {
        self.read_state(coll, oid, |s, object_id| Ok(ObjectStat { size: s.node(object_id).rec.size }))
    }

    fn read(&self, coll: CollId, oid: &HObject, off: u64, len: u64) -> Result<Bytes, StoreError> {
        self.read_state(coll, oid, |s, object_id| s.read(object_id, off, len))
    }

    fn read_into(
        &self,
        coll: CollId,
        oid: &HObject,
        off: u64,
        len: u64,
        out: &mut Vec<u8>,
        seed: u32,
    ) -> Result<Option<u32>, StoreError> {
        self.read_state(coll, oid, |s, object_id| s.read_into(object_id, off, len, out, seed))
    }

    fn read_extent(&self, coll: CollId, oid: &HObject, range: Range<u64>) -> Option<ExtentRead> {
        self.read_state(coll, oid, |s, object_id| Ok(s.read_extent(object_id, range))).ok()?
    }

    fn extents(
        &self,
        coll: CollId,
        oid: &HObject,
        off: u64,
        len: u64,
    ) -> Result<Vec<(u64, u64)>, StoreError> {
        self.read_state(coll, oid, |s, object_id| s.extents(object_id, off, len))
    }

    fn getattr(&self, coll: CollId, oid: &HObject, name: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.read_state(coll, oid, |s, object_id| Ok(s.node(object_id).rec.attr(name).cloned()))
    }

    fn getattrs(&self, coll: CollId, oid: &HObject) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.read_state(coll, oid, |s, object_id| Ok(s.node(object_id).rec.attrs.clone()))
    }

    fn decoded(&self, coll: CollId, oid: &HObject) -> Option<Rc<dyn Any>> {
        self.state.borrow_mut().recent_node(coll, oid)?.decoded.clone()
    }

    fn keep_decoded(&self, coll: CollId, oid: &HObject, decoded: Rc<dyn Any>) {
        if let Some(node) = self.state.borrow_mut().recent_node(coll, oid) {
            node.decoded = Some(decoded);
        }
    }

    fn omap_header(&self, coll: CollId, oid: &HObject) -> Result<Bytes, StoreError> {
        self.read_state(coll, oid, |s, object_id| Ok(s.node(object_id).rec.header.clone()))
    }

    fn omap_get(&self, coll: CollId, oid: &HObject, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.read_state(coll, oid, |s, object_id| s.omap_get(object_id, key))
    }

    fn omap_list(
        &self,
        coll: CollId,
        oid: &HObject,
        after: Option<&[u8]>,
        max: usize,
    ) -> Result<Vec<OmapEntry>, StoreError> {
        self.read_state(coll, oid, |s, object_id| s.omap_list(object_id, after, max))
    }

    fn list(&self, coll: CollId, start: &HObject, max: usize) -> Result<Vec<HObject>, StoreError> {
        self.state.borrow_mut().list(coll, start, max)
    }

    fn begin_attempt(&self, fetch: &Fetch) {
        self.state.borrow_mut().io.begin_attempt(fetch);
    }

    fn end_attempt(&self, fetch: &mut Fetch) -> bool {
        self.state.borrow_mut().io.end_attempt(fetch)
    }

    fn prepare(&self, txn: &Transaction) {
        self.state.borrow_mut().prepare(txn);
    }

    fn scrub_index(&mut self) {
        self.state.get_mut().start_index_scrub();
    }

    fn repairs(&self) -> u64 {
        let s = self.state.borrow();
        let of_maps = s.db.iter().chain([&s.space]).map(|space| space.damaged + u64::from(space.rebuilt));
        s.tree.cache.repaired + of_maps.sum::<u64>()
    }

    fn collections(&self) -> Vec<CollId> {
        self.state.borrow().colls.keys().copied().collect()
    }

    fn statfs(&self) -> StoreStatfs {
        self.state.borrow().statfs()
    }

    fn reclaim_space(&mut self) {
        self.state.get_mut().reclaim_space();
    }

    fn set_compression(&mut self, policy: CompressionPolicy) {
        self.state.get_mut().compression = policy;
    }

    fn pool_usage(&self) -> BTreeMap<PoolId, PoolUsage> {
        let pools = usage::by_pool(self.state.borrow().colls.iter().map(|(id, coll)| (*id, coll.usage)));
        pools.into_iter().filter_map(|(pool, usage)| Some((pool?, usage.bytes()))).collect()
    }

    fn queue(&mut self, txn: Transaction, token: CommitToken) -> Result<(), StoreError> {
        self.state.get_mut().queue(txn, token)
    }
}
