//! The changes that a checkpoint makes in the index, one [`Item`] at a time.
//!
//! An item that needs a page from the device fails before it has changed anything, or has noted how far it
//! came. So it can run again when the page has arrived.

use crate::bitmap::units_of;
use crate::delta::Delta;
use crate::delta_log::DeltaLog;
use crate::device::{UNIT_BYTES, UnitWrite};
use crate::keys::{self, KeySpace};
use crate::node::{CHUNK_UNITS, Chunk, MemUnit, OmapLayer, Rec, UnitLocation};
use crate::omap_key::OmapKey;
use crate::refs::Extents;
use crate::schedule::SLICE_MAX;
use crate::space::Purpose;
use crate::tree::{TreeError, bad_delta, get, load_range};
use crate::tree_write::{Ctx, TreeWriter, WriteError};
use bytes::Bytes;
use denc::Features;
use std::collections::VecDeque;
use std::ops::Bound;
use std::rc::Rc;
use types::HObject;

/// Segments of the delta log that one slice appends, or one item removes.
const STEP_SEGMENTS: u64 = 32;

/// A change of the index. `None` removes the key.
pub enum Item {
    Pair(Bytes, Option<Bytes>),
    /// Removes all keys from the first up to the second.
    Gone(Bytes, Bytes),
    Omap {
        object_id: u64,
        layer: Rc<OmapLayer>,
        /// The last key that is done.
        after: Option<OmapKey>,
    },
    Object {
        space: KeySpace,
        /// It is boxed: a freeze makes thousands of items, and most are chunks.
        oid: Box<HObject>,
        rec: Option<Rc<Rec>>,
        /// The record that the index has, if a delta may take it to `rec`.
        old: Option<Rc<Rec>>,
    },
    Chunk {
        object_id: u64,
        idx: u32,
        chunk: Option<Rc<Chunk>>,
        /// Its changed units go to the delta log.
        is_delta: bool,
        /// Its bytes are likely to be read here.
        read_soon: bool,
    },
    /// Folds up to so many deltas into their leaves.
    Fold(u64),
    /// The layout of the space map, if it has to change.
    Layout,
    Region(u64, Rc<Extents>),
    /// Removes dead segments of the delta log.
    TrimLog,
    /// Appends the segments that all other items have made.
    AppendLog,
}

impl Item {
    /// Entries of the index that it changes; a range counts as one.
    pub fn entries(&self, deltas: &DeltaLog) -> u64 {
        match self {
            Item::Omap { layer, .. } => layer.map.len() as u64,
            Item::Fold(most) => deltas.len().min(*most),
            Item::TrimLog | Item::AppendLog => 0,
            _ => 1,
        }
    }
}

/// A unit whose bytes a slice has written.
pub struct Homed {
    pub object_id: u64,
    pub idx: u32,
    pub i: usize,
    /// The bytes that were written; still the newest if the live chunk has the same buffer.
    pub bytes: Bytes,
    pub unit: u64,
    pub crc: u32,
    /// The chunk had the unit before.
    pub in_place: bool,
}

/// What is left to do, and what the slice in flight has done.
pub struct IndexChanges {
    pub items: VecDeque<Item>,
    pub writer: TreeWriter,
    pub homed: Vec<Homed>,
    /// The keys whose deltas this checkpoint has folded.
    pub folded: Vec<Bytes>,
    /// The key that was changed last, or is next.
    pub at: Bytes,
    /// The current slice ends at this much [`IndexChanges::work`].
    pub work_max: u64,
    /// Entries and bytes of the current slice.
    entries: u64,
    bytes: usize,
}

fn omap_behind<'l>(
    layer: &'l OmapLayer,
    after: Option<&OmapKey>,
) -> impl Iterator<Item = (&'l OmapKey, &'l Option<Bytes>)> + use<'l> {
    layer.map.range::<OmapKey, _>((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
}

fn record_delta(key: &[u8], old: Option<&Rec>, value: Option<&Bytes>) -> Option<Delta> {
    Delta::of_record(key, &old?.to_bytes(), value?)
}

impl IndexChanges {
    pub fn new(items: VecDeque<Item>, writer: TreeWriter) -> IndexChanges {
        IndexChanges {
            items,
            writer,
            homed: Vec::new(),
            folded: Vec::new(),
            at: Bytes::new(),
            work_max: SLICE_MAX,
            entries: 0,
            bytes: 0,
        }
    }

    /// Asks for the pages of a long slice all at once. To be called in an attempt, which notes the misses.
    pub fn prefetch(&self, cx: &mut Ctx<'_>, deltas: &DeltaLog) {
        let mut left = SLICE_MAX as usize;
        for item in &self.items {
            let keys = match item {
                Item::Pair(key, _) => vec![key.clone()],
                Item::Gone(first, end) => {
                    let _ = load_range(cx.io, cx.cache, cx.durable, first, end);
                    Vec::new()
                }
                Item::Omap { object_id, layer, after } => omap_behind(layer, after.as_ref())
                    .take(left)
                    .map(|(k, _)| keys::omap(*object_id, k.as_slice()))
                    .collect(),
                Item::Object { space, oid, rec, old } => {
                    let key = keys::object(*space, oid);
                    let value = rec.as_deref().map(Rec::to_bytes);
                    let is_delta = record_delta(&key, old.as_deref(), value.as_ref()).is_some();
                    if is_delta { Vec::new() } else { vec![key] }
                }
                Item::Chunk { is_delta: true, .. } | Item::Layout | Item::TrimLog => Vec::new(),
                Item::Chunk { object_id, idx, .. } => vec![keys::chunk(*object_id, *idx)],
                Item::Fold(most) => {
                    deltas.keys_to_fold().take(left.min(*most as usize)).map(Bytes::copy_from_slice).collect()
                }
                Item::AppendLog => deltas.next_segment_key().into_iter().collect(),
                Item::Region(region, _) => vec![keys::region(*region)],
            };

            keys.iter().for_each(|key| drop(get(cx.io, cx.cache, cx.durable, key)));
            left = left.saturating_sub(keys.len().max(1));
            if left == 0 {
                return;
            }
        }
    }

    /// Does the items of one slice, and appends the writes of their data.
    pub fn slice(
        &mut self,
        cx: &mut Ctx<'_>,
        deltas: &mut DeltaLog,
        writes: &mut Vec<UnitWrite>,
    ) -> Result<(), WriteError> {
        (self.entries, self.bytes) = (0, 0);
        while !self.is_full()
            && let Some(mut item) = self.items.pop_front()
        {
            let done = self.apply(cx, deltas, &mut item, writes);
            if done != Ok(true) {
                self.items.push_front(item);
            }
            done?;
        }

        Ok(())
    }

    /// What the current slice has done, as [`crate::schedule`] counts it.
    pub fn work(&self) -> u64 {
        self.entries + self.bytes as u64 / UNIT_BYTES
    }

    fn is_full(&self) -> bool {
        self.work() >= self.work_max
    }

    fn put(&mut self, cx: &mut Ctx<'_>, key: Bytes, value: Option<Bytes>) -> Result<(), TreeError> {
        let bytes = key.len() + value.as_ref().map_or(0, Bytes::len);
        self.at = key.clone();
        self.writer.put(cx, key, value)?;
        (self.entries, self.bytes) = (self.entries + 1, self.bytes + bytes);
        Ok(())
    }

    /// True when the item is done.
    fn apply(
        &mut self,
        cx: &mut Ctx<'_>,
        deltas: &mut DeltaLog,
        item: &mut Item,
        writes: &mut Vec<UnitWrite>,
    ) -> Result<bool, WriteError> {
        match item {
            Item::Pair(key, value) => self.put(cx, key.clone(), value.clone())?,
            Item::Gone(first, end) => {
                self.at = first.clone();
                load_range(cx.io, cx.cache, cx.durable, first, end)?;
                cx.io.begin_blocking();
                let done = self.writer.del_range(cx, first, end);
                cx.io.end_blocking();
                done?;
                deltas.end_range(first, end);
                self.entries += 1;
            }
            Item::Omap { object_id, layer, after } => {
                for (key, value) in omap_behind(layer, after.as_ref()) {
                    if self.is_full() {
                        return Ok(false);
                    }
                    self.put(cx, keys::omap(*object_id, key.as_slice()), value.clone())?;
                    *after = Some(key.clone());
                }
            }
            Item::Object { space, oid, rec, old } => {
                let key = keys::object(*space, oid);
                let value = rec.as_deref().map(Rec::to_bytes);
                match record_delta(&key, old.as_deref(), value.as_ref()) {
                    Some(delta) => self.log(deltas, delta),
                    None => self.replace(cx, deltas, key, value)?,
                }
            }
            Item::Chunk { object_id, idx, chunk, is_delta, read_soon } => {
                let key = keys::chunk(*object_id, *idx);
                let Some(chunk) = chunk.as_deref().filter(|c| !c.is_empty()) else {
                    self.replace(cx, deltas, key, None)?;
                    return Ok(true);
                };

                // Units are taken only when nothing can miss any more.
                if !*is_delta {
                    self.at = key.clone();
                    self.writer.reach(cx, &key)?;
                }

                let before = self.homed.len();
                self.home(cx, chunk, *object_id, *idx)?;
                let homed = &self.homed[before..];
                self.bytes += homed.len() * UNIT_BYTES as usize;
                for h in homed {
                    writes.push(UnitWrite { unit: h.unit, bytes: h.bytes.clone(), read_soon: *read_soon });
                }

                if *is_delta {
                    self.log(deltas, chunk_delta(&key, chunk, homed));
                } else {
                    self.replace(cx, deltas, key, Some(chunk_value(chunk, homed)))?;
                }
            }
            Item::Fold(left) => return Ok(self.fold(cx, deltas, left)?),
            Item::TrimLog => {
                let dead = deltas.trim(self.folded.len());
                let firsts: Vec<u64> = dead.clone().step_by(STEP_SEGMENTS as usize).collect();
                for first in firsts.into_iter().rev() {
                    let end = dead.end.min(first + STEP_SEGMENTS);
                    self.items.push_front(Item::Gone(keys::segment(first), keys::segment(end)));
                }
            }
            Item::AppendLog => return Ok(self.append_log(cx, deltas)?),
            Item::Layout => {
                if cx.space.extend_layout(cx.io).ok_or(WriteError::NoSpace)? {
                    *item = Item::Pair(keys::layout(), Some(denc::to_bytes(&cx.space.layout, Features::ALL)));
                    return Ok(false);
                }
            }
            Item::Region(region, extents) => {
                let value = (!extents.is_empty()).then(|| denc::to_bytes(&**extents, Features::ALL));
                self.put(cx, keys::region(*region), value)?;
            }
        }

        Ok(true)
    }

    /// Writes a record or a chunk to its leaf.
    fn replace(
        &mut self,
        cx: &mut Ctx<'_>,
        deltas: &mut DeltaLog,
        key: Bytes,
        value: Option<Bytes>,
    ) -> Result<(), TreeError> {
        self.put(cx, key.clone(), value)?;
        deltas.end(&key);
        Ok(())
    }

    fn log(&mut self, deltas: &mut DeltaLog, delta: Delta) {
        self.entries += 1;
        deltas.add(delta);
    }

    /// Goes on with the sweep. True when `left` is used up, or the sweep has ended.
    fn fold(&mut self, cx: &mut Ctx<'_>, deltas: &mut DeltaLog, left: &mut u64) -> Result<bool, TreeError> {
        loop {
            let Some(key) = deltas.keys_to_fold().next().map(Bytes::copy_from_slice) else {
                deltas.end_sweep();
                return Ok(true);
            };
            if *left == 0 || self.is_full() {
                return Ok(*left == 0);
            }

            self.at = key.clone();
            let value = self.writer.reach(cx, &key)?;
            let value = value.map(|value| deltas.apply(&key, &value)).transpose().map_err(bad_delta)?;
            self.put(cx, key.clone(), value)?;

            deltas.note_folded(key.clone());
            self.folded.push(key);
            *left -= 1;
        }
    }

    /// True when no segment is left.
    fn append_log(&mut self, cx: &mut Ctx<'_>, deltas: &mut DeltaLog) -> Result<bool, TreeError> {
        for _ in 0..STEP_SEGMENTS {
            let Some(key) = deltas.next_segment_key() else { return Ok(true) };
            self.writer.reach(cx, &key)?;
            self.put(cx, key, Some(deltas.take_segment()))?;
        }

        // The slice ends, and keeps no path open: all segments would gather in the last leaf.
        self.at = Bytes::new();
        self.work_max = 0;
        Ok(false)
    }

    /// Gives the units in memory of a frozen chunk a home: the one that they had, or a new one.
    fn home(&mut self, cx: &mut Ctx<'_>, chunk: &Chunk, object_id: u64, idx: u32) -> Result<(), WriteError> {
        let homeless = chunk.mem_units().iter().filter(|(i, _)| chunk.location(*i as usize).unit().is_none());
        let runs =
            cx.space.take(cx.io, homeless.count() as u32, Purpose::Checkpoint).ok_or(WriteError::NoSpace)?;
        let mut fresh = units_of(&runs);

        for (i, MemUnit { bytes, crc }) in chunk.mem_units() {
            let i = usize::from(*i);
            let old = chunk.location(i).unit();
            let unit = old.or_else(|| fresh.next()).expect("as many as were asked for");
            let in_place = old.is_some();
            self.homed.push(Homed { object_id, idx, i, bytes: bytes.clone(), unit, crc: *crc, in_place });
        }

        Ok(())
    }
}

/// The value of a frozen chunk whose units in memory have these homes.
fn chunk_value(chunk: &Chunk, homed: &[Homed]) -> Bytes {
    if homed.is_empty() {
        return denc::to_bytes(chunk, Features::ALL);
    }

    let mut stored = chunk.clone();
    for h in homed {
        stored.set_mem(h.i, None);
        stored.set_location(h.i, UnitLocation::Disk(h.unit, h.crc));
    }
    denc::to_bytes(&stored, Features::ALL)
}

/// The same as a delta.
fn chunk_delta(key: &[u8], chunk: &Chunk, homed: &[Homed]) -> Delta {
    let changed = homed.iter().fold(chunk.changed(), |bits, h| bits | (1 << h.i));
    let location = |i: usize| match homed.iter().find(|h| h.i == i) {
        Some(h) => UnitLocation::Disk(h.unit, h.crc),
        None => chunk.location(i),
    };
    Delta::of_chunk(key, (0..CHUNK_UNITS).filter(|i| changed & (1 << i) != 0).map(|i| (i, location(i))))
}
