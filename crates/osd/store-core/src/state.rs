//! The store's state and its cache of objects: this module finds, loads, marks as changed, and forgets them.
//!
//! Invariants:
//! - `nodes` and `names` lie over the durable index. All changes since the last durable checkpoint are in
//!   them. Only unchanged objects may be forgotten.
//! - A unit's bytes in memory are newer than its home on the device.
//! - Once `failed` is set, nothing is answered and nothing is written any more.

use crate::StoreConfig;
use crate::checkpoint::{Checkpoint, Retired};
use crate::coll::Coll;
use crate::compression_jobs::CompressionJobs;
use crate::device::{UNIT_BYTES, UnitWrite};
use crate::journal::TxnBytes;
use crate::keys::{self, KeySpace};
use crate::node::{CHUNK_BYTES, CHUNK_UNITS, Chunk, MemUnit, Node, Rec, Slot, UnitLocation};
use crate::nodes::Nodes;
use crate::overwrites::Overwrites;
use crate::reader::Reader;
use crate::refs::Refs;
use crate::space::Space;
use crate::stretches::Stretches;
use crate::superblock::Superblock;
use crate::tree::{Tree, TreeError, load_range};
use crate::usage::{BlobUsage, Usage};
use crate::waste::Waste;
use bytes::Bytes;
use denc::DencError;
use levels::StorageLevel;
use objstore::{CollId, CommitToken, CompressionCounters, CompressionPolicy, Fetch, StoreError};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use types::{Fsid, HObject};

/// The state of a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Name {
    /// An object that is in `nodes`.
    Node(u64),
    /// Removed in this generation; the durable index may still have it.
    Gone(u64),
}

/// A transaction on its way to the journal.
#[derive(Debug)]
pub struct Waiting {
    pub token: CommitToken,
    pub bytes: TxnBytes,
    /// To be written before the record.
    pub data: Vec<UnitWrite>,
}

/// Ring of the journal.
#[derive(Debug)]
pub struct Ring {
    pub size: u64,
    /// Where the next record goes.
    pub pos: u64,
    pub seq: u64,
    /// Bytes ever written or skipped, and the same at the start of what must be kept.
    pub head: u64,
    pub tail: u64,
}

/// A group on the commit lane.
#[derive(Debug)]
pub struct InFlight {
    pub id: u64,
    pub seq: u64,
    pub tokens: Vec<CommitToken>,
    /// First units of the runs in [`State::unwritten`] that it writes.
    pub runs: Vec<u64>,
}

/// A scrub of the index under way.
pub struct IndexScrub {
    /// A key of the next leaf.
    pub at: Bytes,
    pub fetch: Fetch,
    /// Leaves that may be checked before the next tick.
    pub quota: u64,
}

/// All of the store.
pub struct State {
    pub io: Reader,
    pub config: StoreConfig,
    pub uuid: Fsid,
    /// The newest durable superblock.
    pub superblock: Superblock,
    /// The format level of what is queued from now on.
    pub level: StorageLevel,
    /// No whole superblock on the device has a lower level.
    pub durable_level: StorageLevel,
    /// The second of the two superblocks that a raise of the level is writing.
    pub raising: Option<Superblock>,
    pub space: Space,
    /// That of the db device, once a checkpoint has taken it in.
    pub db: Option<Space>,
    pub is_db_unsynced: bool,
    pub tree: Tree,
    pub refs: Refs,
    /// Now, and as the newest checkpoint has them.
    pub colls: BTreeMap<CollId, Coll>,
    pub colls_written: BTreeMap<CollId, Bytes>,
    pub names: BTreeMap<KeySpace, BTreeMap<HObject, Name>>,
    pub nodes: Nodes,
    pub next_object_id: u64,

    /// Generation that changes belong to; the newest durable one is below it.
    pub cur: u64,
    pub installed: u64,
    pub dirty_objects: Vec<u64>,
    pub dirty_names: Vec<(KeySpace, HObject)>,
    pub killed: Vec<u64>,
    pub dirty_cost: u64,
    /// Keys of the index that change with the next checkpoint, and bytes that it gets. Both at most.
    pub dirty_keys: u64,
    pub grown_bytes: u64,
    /// Units that the checkpoint under way may take for pages.
    pub frozen_need: u64,

    /// Units in memory, not home.
    pub deferred_units: u64,
    /// Units of objects, home or not.
    pub data_units: u64,
    /// References to units beyond their first.
    pub shared_units: u64,
    /// See [`BlobUsage::saved_units`].
    pub saved_units: i64,
    pub omap_bytes: u64,
    pub index_units: u64,
    pub mirror_units: u64,
    /// The units that the transaction being applied has read, or is to find at its replay.
    pub bases: Bases,
    pub overwrites: Overwrites,
    pub tidy: Stretches,
    /// A unit that was written since the freeze has kept its home.
    pub has_kept_homes: bool,
    /// Units that the next checkpoint must not overwrite, since a replay would share them with a clone.
    pub keep_intact: BTreeSet<u64>,
    /// Extents of transactions that are queued but not written yet, by first unit: reads must see them.
    pub unwritten: BTreeMap<u64, Bytes>,
    pub slots: u64,
    /// Records of blobs in the chunks of those slots.
    pub cached_blobs: u64,

    pub compression: CompressionPolicy,
    pub compression_jobs: CompressionJobs,
    pub compression_counters: CompressionCounters,
    /// The original bytes of the blobs that were read last, by their ids. The newest is first.
    pub decompressed: VecDeque<(u64, Vec<u8>)>,
    pub waste: Waste,

    pub ring: Ring,
    pub waiting: VecDeque<Waiting>,
    pub waiting_bytes: u64,
    pub commit: Option<InFlight>,
    /// Highest sequence that is durable in the journal.
    pub durable_seq: u64,
    pub commits: VecDeque<CommitToken>,
    pub checkpoint: Option<Box<Checkpoint>>,
    pub retired: Retired,
    /// Transactions that became durable since `retired` was last worked on.
    pub committed_since_retire: usize,
    pub background: Option<u64>,
    pub want_checkpoint: bool,
    /// The next checkpoint holds back the journal until it is durable: no record may precede it.
    pub hold_journal: bool,
    /// Units of the data device from the next checkpoint on.
    pub grow_to: Option<u64>,
    pub index_scrub: Option<IndexScrub>,
    pub next_id: u64,
    pub failed: Option<String>,
}

/// See [`crate::journal::JournalOp::Bases`].
#[derive(Default)]
pub enum Bases {
    #[default]
    Off,
    Record(Vec<Option<Bytes>>),
    Replay(std::vec::IntoIter<Option<Bytes>>),
}

/// A unit's bytes.
pub enum UnitData {
    Hole,
    Bad,
    Bytes(Bytes),
}

impl State {
    /// Stops the store.
    pub fn fail(&mut self, why: impl std::fmt::Display) -> StoreError {
        let text = self.failed.get_or_insert_with(|| why.to_string());
        StoreError::Device(text.clone())
    }

    pub fn check_alive(&self) -> Result<(), StoreError> {
        match &self.failed {
            Some(text) => Err(StoreError::Device(text.clone())),
            None => Ok(()),
        }
    }

    /// An index that cannot be read stops the store.
    pub fn index_error(&mut self, e: TreeError) -> StoreError {
        if e == TreeError::NotCached { StoreError::NotCached } else { self.fail(e) }
    }

    pub fn index_get(&mut self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.tree.get(&mut self.io, key).map_err(|e| self.index_error(e))
    }

    /// Brings the pages of a range of keys into memory.
    pub fn index_load(&mut self, from: &[u8], end: &[u8]) -> Result<(), StoreError> {
        let Tree { root, cache, .. } = &mut self.tree;
        load_range(&mut self.io, cache, root.as_ref(), from, end).map_err(|e| self.index_error(e))
    }

    pub fn index_scan(
        &mut self,
        from: &[u8],
        end: &[u8],
        max: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.tree.scan(&mut self.io, from, end, max).map_err(|e| self.index_error(e))
    }

    pub fn decode<T: denc::Decode>(&mut self, bytes: &Bytes) -> Result<T, StoreError> {
        let got: Result<T, DencError> = denc::from_bytes_exact(bytes);
        got.map_err(|source| self.fail(TreeError::Format { unit: 0, source }))
    }

    /// The object's number, when it exists. Loads its record.
    pub fn lookup(&mut self, coll: CollId, oid: &HObject) -> Result<Option<u64>, StoreError> {
        if let Some(object_id) = self.nodes.find_recent(coll, oid) {
            return Ok(Some(object_id));
        }
        let Some(space) = self.colls.get(&coll).map(|c| c.space_of(oid.hash)) else { return Ok(None) };
        let object_id = match self.names.get(&space).and_then(|c| c.get(oid)) {
            Some(Name::Node(object_id)) => *object_id,
            Some(Name::Gone(_)) => return Ok(None),
            None => {
                let Some(bytes) = self.index_get(&keys::object(space, oid))? else { return Ok(None) };
                // A copy, or the record would keep its whole page in memory.
                let rec: Rec = self.decode(&Bytes::copy_from_slice(&bytes))?;
                let object_id = rec.object_id;
                let oid = oid.owned();
                let node = Node::loaded(coll, space, oid.clone(), Rc::new(rec), true);
                self.nodes.insert(object_id, node);
                self.names.entry(space).or_default().insert(oid, Name::Node(object_id));
                object_id
            }
        };

        self.nodes.note_lookup(coll, object_id);
        Ok(Some(object_id))
    }

    /// The object, if it was looked up a short while ago. It reads nothing.
    pub fn recent_node(&mut self, coll: CollId, oid: &HObject) -> Option<&mut Node> {
        let object_id = self.nodes.find_recent(coll, oid).filter(|_| self.failed.is_none())?;
        Some(self.node(object_id))
    }

    /// As [`State::lookup`], for readers.
    pub fn find(&mut self, coll: CollId, oid: &HObject) -> Result<u64, StoreError> {
        self.check_alive()?;
        if let Some(object_id) = self.lookup(coll, oid)? {
            return Ok(object_id);
        }
        if !self.colls.contains_key(&coll) {
            return Err(StoreError::NoColl(coll));
        }

        Err(StoreError::NoObject(oid.clone()))
    }

    /// An object that is in memory.
    pub fn node(&mut self, object_id: u64) -> &mut Node {
        self.nodes.get_mut(object_id).expect("looked up")
    }

    /// The same, about to be changed.
    pub fn node_mut(&mut self, object_id: u64) -> &mut Node {
        let cur = self.cur;
        let node = self.nodes.get_mut(object_id).expect("looked up");
        if node.generation != cur {
            node.generation = cur;
            self.dirty_objects.push(object_id);

            let key_bytes = node.oid.nspace.len() + node.oid.effective_key().len() + node.oid.name.len();
            let bytes = keys::weight(key_bytes).max(512);
            self.dirty_cost += bytes;
            self.dirty_keys += 1;
            self.grown_bytes += bytes;
        }

        node
    }

    /// So many keys of the index change, and it may have this much more.
    pub fn grew(&mut self, keys: u64, bytes: u64) {
        self.dirty_cost += bytes;
        self.dirty_keys += keys;
        self.grown_bytes += bytes;
    }

    /// The object's number; creates the object when it is absent.
    pub fn lookup_or_create(&mut self, coll: CollId, oid: &HObject) -> Result<u64, StoreError> {
        if let Some(object_id) = self.lookup(coll, oid)? {
            return Ok(object_id);
        }
        assert!(!oid.max, "HObject::MAX is no object");

        let space = self.coll_mut(coll).space_of(oid.hash);
        let object_id = self.next_object_id;
        self.next_object_id += 1;

        let oid = oid.owned();
        self.nodes.insert(object_id, Node::new(coll, space, oid.clone(), object_id));
        self.names.entry(space).or_default().insert(oid, Name::Node(object_id));
        self.nodes.note_lookup(coll, object_id);

        let cur = self.cur;
        self.node_mut(object_id).rec_gen = cur;
        Ok(object_id)
    }

    /// Makes sure that the chunk's slot is known.
    fn load_slot(&mut self, object_id: u64, idx: u32) -> Result<(), StoreError> {
        let node = self.node(object_id);
        if node.chunks.contains(idx) {
            return Ok(());
        }
        let bytes = if node.in_tree { self.index_get(&keys::chunk(object_id, idx))? } else { None };
        self.add_slot(object_id, idx, bytes)
    }

    fn add_slot(&mut self, object_id: u64, idx: u32, bytes: Option<Bytes>) -> Result<(), StoreError> {
        let chunk = match bytes {
            Some(b) => Some(Rc::new(self.decode::<Chunk>(&b)?)),
            None => None,
        };
        self.slots += 1;
        self.cached_blobs += chunk.as_ref().map_or(0, |chunk| chunk.blobs().len() as u64);
        let was_plain = chunk.as_ref().is_some_and(|chunk| chunk.is_plain());
        self.node(object_id).chunks.insert(idx, Slot { chunk, generation: 0, was_plain });
        Ok(())
    }

    /// A chunk for reading; `None` is all hole.
    pub fn chunk(&mut self, object_id: u64, idx: u32) -> Result<Option<Rc<Chunk>>, StoreError> {
        if let Some(slot) = self.nodes[object_id].chunks.get(idx) {
            return Ok(slot.chunk.clone());
        }
        self.load_slot(object_id, idx)?;
        Ok(self.node(object_id).chunks.get(idx).expect("slot was just loaded").chunk.clone())
    }

    /// A chunk for changing.
    pub fn chunk_mut(&mut self, object_id: u64, idx: u32) -> Result<&mut Chunk, StoreError> {
        self.load_slot(object_id, idx)?;
        let cur = self.cur;
        self.node_mut(object_id);

        let slot =
            self.nodes.get_mut(object_id).and_then(|n| n.chunks.get_mut(idx)).expect("slot was just loaded");
        let chunk = Rc::make_mut(slot.chunk.get_or_insert_with(Rc::default));
        if slot.generation != cur {
            slot.generation = cur;
            chunk.forget_changes();
            self.dirty_cost += 1024;
            self.dirty_keys += 1;
            self.grown_bytes += 1024;
        }

        Ok(chunk)
    }

    /// Loads all chunks of `first..=last` that the index has.
    pub fn load_chunks(&mut self, object_id: u64, first: u32, last: u32) -> Result<(), StoreError> {
        let node = self.node(object_id);
        if !node.in_tree {
            return Ok(());
        }
        if first == last {
            return self.load_slot(object_id, first);
        }
        if node.chunks.range(first..=last).len() as u64 > u64::from(last - first) {
            return Ok(());
        }

        let from = keys::chunk(object_id, first);
        let end = keys::behind(&keys::chunk(object_id, last));
        for (key, value) in self.index_scan(&from, &end, usize::MAX)? {
            let idx = keys::parse_object_id(keys::CHUNK, &key).and_then(|(_, rest)| rest.try_into().ok());
            let Some(idx) = idx.map(u32::from_be_bytes) else {
                return Err(self.fail("index: extent chunk key"));
            };
            if !self.node(object_id).chunks.contains(idx) {
                self.add_slot(object_id, idx, Some(value))?;
            }
        }

        Ok(())
    }

    /// Reads one unit, checked. While a transaction is applied, the journal gets or gives its bytes.
    pub fn unit_data(&mut self, object_id: u64, unit: u64) -> Result<UnitData, StoreError> {
        let (idx, i) = split_unit(unit);
        let Some(chunk) = self.chunk(object_id, idx)?.filter(|c| c.is_allocated(i)) else {
            return Ok(UnitData::Hole);
        };

        let journaled = if let Bases::Replay(bases) = &mut self.bases { bases.next() } else { None };
        let bytes = match (journaled, chunk.mem(i), chunk.location(i)) {
            (Some(base), ..) => base.map(|b| {
                let mut whole = b.to_vec();
                whole.resize(UNIT_BYTES as usize, 0);
                whole.into()
            }),
            (None, Some(bytes), _) => Some(bytes.clone()),
            (None, None, UnitLocation::Disk(at, crc)) => self.read_unit(at, crc)?,
            (None, None, UnitLocation::Compressed(id, position)) => {
                self.read_blob_unit(chunk.blob(id), position)?
            }
            (None, None, UnitLocation::Bad | UnitLocation::Hole) => None,
        };

        if let Bases::Record(bases) = &mut self.bases {
            bases.push(bytes.clone());
        }

        Ok(bytes.map_or(UnitData::Bad, UnitData::Bytes))
    }

    fn read_unit(&mut self, unit: u64, crc: u32) -> Result<Option<Bytes>, StoreError> {
        if let Some(bytes) = self.unwritten_unit(unit) {
            return Ok(Some(bytes));
        }

        // A unit that cannot be read is as bad as one that reads wrong: a replica has it.
        Ok(self.io.read_verified(&[(unit, 1)], crc)?.map(Bytes::from))
    }

    /// A unit of the device whose write has not ended yet.
    pub fn unwritten_unit(&self, unit: u64) -> Option<Bytes> {
        let (start, bytes) = self.unwritten.range(..=unit).next_back()?;
        let at = usize::try_from((unit - start) * UNIT_BYTES).ok()?;
        (at < bytes.len()).then(|| bytes.slice(at..at + UNIT_BYTES as usize))
    }

    /// Replaces a unit. New bytes in memory keep its home if no clone shares that: so an object that is
    /// overwritten stays in one piece.
    pub fn set_unit(
        &mut self,
        object_id: u64,
        unit: u64,
        location: UnitLocation,
        mem: Option<MemUnit>,
    ) -> Result<(), StoreError> {
        let (idx, i) = split_unit(unit);
        let now = mem.is_some() || location != UnitLocation::Hole;
        let new_mem = mem.is_some();

        let chunk = self.chunk_mut(object_id, idx)?;
        let old_mem = chunk.set_mem(i, mem).is_some();
        let old = chunk.location(i);
        let in_place = match old.unit() {
            Some(at) if new_mem && self.space.is_stored() => {
                let is_own = old_mem || self.sharers(at)? == 0 || planted!(self.config, OverwriteSharedUnit);
                is_own && (old_mem || self.may_stay_in_place(object_id, at))
            }
            _ => false,
        };

        self.has_kept_homes |= in_place;
        let mut shared = false;
        if !in_place && old != location {
            self.chunk_mut(object_id, idx)?.set_location(i, location);
        }

        if let Some(at) = old.unit().filter(|_| !in_place) {
            shared = self.unshare(at)?;
        }
        if old.is_compressed() {
            self.unit_left_blob(object_id, idx)?;
        }

        self.deferred_units = self.deferred_units + u64::from(new_mem) - u64::from(old_mem);
        let units = i64::from(now) - i64::from(old_mem || old != UnitLocation::Hole);
        let original = i64::from(location.is_compressed()) - i64::from(old.is_compressed());
        let blobs = BlobUsage { original, ..BlobUsage::default() };
        self.count(object_id, Usage { units, shared: -i64::from(shared), slack: 0, blobs });
        Ok(())
    }

    /// Counts an overwrite of `home`.
    fn may_stay_in_place(&mut self, object_id: u64, home: u64) -> bool {
        let credit = if self.nodes[object_id].will_read { self.config.in_place_credit() } else { 0 };
        self.overwrites.count(home, self.config.in_place_units_max, credit)
    }

    /// Forgets some unchanged objects when the cache is over its budget. Only between operations: inside one,
    /// numbers that were looked up must stay.
    #[inline]
    pub fn evict(&mut self) {
        if self.is_cache_full() {
            self.evict_some();
        }
    }

    fn is_cache_full(&self) -> bool {
        let of_objects = self.nodes.len() as u64 * 768 + self.nodes.record_bytes();
        of_objects + self.slots * 900 + self.cached_blobs * 112 > self.config.object_cache_bytes
    }

    fn evict_some(&mut self) {
        let mut steps = 64;
        while steps > 0 && self.is_cache_full() {
            steps -= 1;
            let may_go =
                |node: &mut Node| node.generation <= self.installed && !std::mem::take(&mut node.touched);
            let Some(node) = self.nodes.evict_one(may_go) else { continue };
            debug_assert!(node.active.is_empty());
            self.slots -= node.chunks.len() as u64;
            let chunks = node.chunks.values().filter_map(|slot| slot.chunk.as_ref());
            self.cached_blobs -= chunks.map(|chunk| chunk.blobs().len() as u64).sum::<u64>();

            if let Some(names) = self.names.get_mut(&node.space) {
                names.remove(&node.oid);
                if names.is_empty() {
                    self.names.remove(&node.space);
                }
            }
        }
    }
}

/// Chunk and position in it of an object's unit.
pub fn split_unit(unit: u64) -> (u32, usize) {
    let idx = u32::try_from(unit / CHUNK_UNITS as u64).expect("objects are shorter than 1 PiB");
    (idx, (unit % CHUNK_UNITS as u64) as usize)
}

/// Index of the chunk that holds a byte.
pub fn chunk_of(off: u64) -> u32 {
    u32::try_from(off / CHUNK_BYTES).expect("objects are shorter than 1 PiB")
}
