//! The changes that a checkpoint makes in the index, one [`Item`] at a time.
//!
//! An item that needs a page from the device fails before it has changed anything, or has noted how far it
//! came. So it can run again when the page has arrived.

use crate::bitmap::units_of;
use crate::device::{UNIT_BYTES, UnitWrite};
use crate::keys::{self, KeySpace};
use crate::node::{Chunk, OmapLayer, Rec, UnitLocation};
use crate::omap_key::OmapKey;
use crate::refs::Extents;
use crate::schedule::SLICE_MAX;
use crate::space::Purpose;
use crate::tree::{TreeError, get, load_range};
use crate::tree_write::{Ctx, TreeWriter, WriteError};
use bytes::Bytes;
use denc::Features;
use std::collections::VecDeque;
use std::ops::Bound;
use std::rc::Rc;
use types::HObject;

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
    /// The name is boxed: a freeze makes thousands of items, and most are chunks.
    Object(KeySpace, Box<HObject>, Option<Rc<Rec>>),
    Chunk {
        object_id: u64,
        idx: u32,
        chunk: Option<Rc<Chunk>>,
        /// Its bytes are likely to be read here.
        read_soon: bool,
    },
    /// The layout of the space map, if it has to change.
    Layout,
    Region(u64, Rc<Extents>),
}

impl Item {
    /// Entries of the index that it changes; a range counts as one.
    pub fn entries(&self) -> u64 {
        if let Item::Omap { layer, .. } = self { layer.map.len() as u64 } else { 1 }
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

impl IndexChanges {
    pub fn new(items: VecDeque<Item>, writer: TreeWriter) -> IndexChanges {
        IndexChanges {
            items,
            writer,
            homed: Vec::new(),
            at: Bytes::new(),
            work_max: SLICE_MAX,
            entries: 0,
            bytes: 0,
        }
    }

    /// Asks for the pages of a long slice all at once. To be called in an attempt, which notes the misses.
    pub fn prefetch(&self, cx: &mut Ctx<'_>) {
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
                Item::Object(space, oid, _) => vec![keys::object(*space, oid)],
                Item::Chunk { object_id, idx, .. } => vec![keys::chunk(*object_id, *idx)],
                Item::Layout => Vec::new(),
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
    pub fn slice(&mut self, cx: &mut Ctx<'_>, writes: &mut Vec<UnitWrite>) -> Result<(), WriteError> {
        (self.entries, self.bytes) = (0, 0);
        while !self.is_full()
            && let Some(mut item) = self.items.pop_front()
        {
            let done = self.apply(cx, &mut item, writes);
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
            Item::Object(space, oid, rec) => {
                self.put(cx, keys::object(*space, oid), rec.as_ref().map(|r| r.to_bytes()))?;
            }
            Item::Chunk { object_id, idx, chunk, read_soon } => {
                self.at = keys::chunk(*object_id, *idx);
                let mut value = None;
                if let Some(chunk) = chunk.as_ref().filter(|c| !c.is_empty()) {
                    // Units are taken only when nothing can miss any more.
                    self.writer.reach(cx, &self.at)?;
                    let before = self.homed.len();
                    value = Some(self.home(cx, chunk, *object_id, *idx)?);

                    for h in &self.homed[before..] {
                        self.bytes += h.bytes.len();
                        writes.push(UnitWrite {
                            unit: h.unit,
                            bytes: h.bytes.clone(),
                            read_soon: *read_soon,
                        });
                    }
                }

                self.put(cx, self.at.clone(), value)?;
            }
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

    /// Gives the units in memory of a frozen chunk a home: the one that they had, or a new one. Answers the
    /// chunk's value.
    fn home(
        &mut self,
        cx: &mut Ctx<'_>,
        chunk: &Chunk,
        object_id: u64,
        idx: u32,
    ) -> Result<Bytes, WriteError> {
        if chunk.mem_units().is_empty() {
            return Ok(denc::to_bytes(chunk, Features::ALL));
        }

        let homeless = chunk.mem_units().iter().filter(|(i, _)| chunk.location(*i as usize).unit().is_none());
        let runs =
            cx.space.take(cx.io, homeless.count() as u32, Purpose::Checkpoint).ok_or(WriteError::NoSpace)?;
        let mut fresh = units_of(&runs);
        let mut stored = chunk.clone();
        for (i, bytes) in chunk.mem_units() {
            let i = usize::from(*i);
            let old = chunk.location(i).unit();
            let unit = old.or_else(|| fresh.next()).expect("as many as were asked for");
            let crc = crc32c::crc32c(bytes);
            stored.set_mem(i, None);
            stored.set_location(i, UnitLocation::Disk(unit, crc));

            self.homed.push(Homed {
                object_id,
                idx,
                i,
                bytes: bytes.clone(),
                unit,
                crc,
                in_place: old.is_some(),
            });
        }

        Ok(denc::to_bytes(&stored, Features::ALL))
    }
}
