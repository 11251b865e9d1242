//! An object in memory: its record ([`Rec`]), its extent chunks ([`Chunk`]) and its omap changes
//! ([`OmapLayer`]).
//!
//! All three sit behind `Rc`. So a checkpoint freezes them by taking a reference. The first change after that
//! copies one chunk or one record, not the object.

use crate::blob::Blob;
use crate::chunks::Chunks;
use crate::crc::unit_crc;
use crate::device::UNIT_BYTES;
use crate::keys::KeySpace;
use crate::omap_key::OmapKey;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use objstore::CollId;
use std::any::Any;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::rc::Rc;
use types::HObject;

/// Units of one extent chunk.
pub const CHUNK_UNITS: usize = 64;
/// Bytes of one extent chunk.
pub const CHUNK_BYTES: u64 = CHUNK_UNITS as u64 * UNIT_BYTES;

/// Where a unit of an object is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnitLocation {
    /// Nowhere: it reads as zeros.
    Hole,
    /// Lost: a part of it was overwritten while the rest could not be read. Reads fail until all of it is
    /// written.
    Bad,
    /// In this unit of the data device, with this CRC32C.
    Disk(u64, u32),
    /// In the blob with this id, at this position among its original units.
    Compressed(u64, u8),
}

impl UnitLocation {
    /// Its unit of the data device. A compressed unit has none of its own.
    pub fn unit(self) -> Option<u64> {
        if let UnitLocation::Disk(unit, _) = self { Some(unit) } else { None }
    }

    pub fn is_compressed(self) -> bool {
        matches!(self, UnitLocation::Compressed(..))
    }
}

/// [`UnitLocation`] in 12 bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Unit {
    lo: u32,
    hi: u32,
    crc: u32,
}

const HOLE: Unit = Unit { lo: 0, hi: 0, crc: 0 };
const BAD: Unit = Unit { lo: u32::MAX, hi: u32::MAX, crc: 0 };
/// Set in `hi` for a compressed unit, whose `crc` is its position.
const COMPRESSED: u32 = 1 << 31;

/// A blob that a chunk owns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlobUse {
    pub blob: Rc<Blob>,
    /// The chunk's units that lie in it.
    units: u8,
}

impl BlobUse {
    /// True if these units would take less space uncompressed than the chunk's share of the blob does.
    pub fn is_wasteful(&self, owners: u64) -> bool {
        u64::from(self.units) * owners < u64::from(self.blob.header.stored_units())
    }
}

/// The bytes of a unit that wait for a checkpoint. Their checksum is from the time when they came, so a bit
/// that flips in memory meanwhile is found like one on the device.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemUnit {
    pub bytes: Bytes,
    pub crc: u32,
}

impl MemUnit {
    pub fn new(bytes: Bytes) -> MemUnit {
        MemUnit { crc: unit_crc(&bytes), bytes }
    }

    /// In memory of its own, so that it keeps no larger buffer alive.
    pub fn copy_of(unit: &[u8]) -> MemUnit {
        MemUnit { crc: unit_crc(unit), bytes: Bytes::copy_from_slice(unit) }
    }
}

/// 64 neighbouring units of an object. A unit's newest bytes are in `mem` when they have not been written
/// home. If it has a location then, no clone shares that, and the next checkpoint overwrites it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chunk {
    units: [Unit; CHUNK_UNITS],
    mem: Vec<(u8, MemUnit)>,
    blobs: Vec<BlobUse>,
    /// A bit for each unit that was set since [`Chunk::forget_changes`].
    changed: u64,
}

impl Default for Chunk {
    fn default() -> Self {
        Chunk { units: [HOLE; CHUNK_UNITS], mem: Vec::new(), blobs: Vec::new(), changed: 0 }
    }
}

impl Chunk {
    /// The unit's home; what [`Chunk::mem`] has is newer.
    pub fn location(&self, i: usize) -> UnitLocation {
        match self.units[i] {
            HOLE => UnitLocation::Hole,
            BAD => UnitLocation::Bad,
            u if u.hi & COMPRESSED != 0 => {
                UnitLocation::Compressed(u64::from(u.hi ^ COMPRESSED) << 32 | u64::from(u.lo), u.crc as u8)
            }
            u => UnitLocation::Disk(u64::from(u.hi) << 32 | u64::from(u.lo), u.crc),
        }
    }

    /// Sets the unit's home; answers the old one. A blob must have been added before.
    pub fn set_location(&mut self, i: usize, location: UnitLocation) -> UnitLocation {
        let old = self.location(i);
        self.changed |= 1 << i;
        self.units[i] = match location {
            UnitLocation::Hole => HOLE,
            UnitLocation::Bad => BAD,
            UnitLocation::Disk(unit, crc) => Unit { lo: unit as u32, hi: (unit >> 32) as u32, crc },
            UnitLocation::Compressed(id, position) => {
                let index = self.blob_index(id);
                self.blobs[index].units += 1;
                Unit { lo: id as u32, hi: (id >> 32) as u32 | COMPRESSED, crc: position.into() }
            }
        };

        if let UnitLocation::Compressed(id, _) = old {
            let index = self.blob_index(id);
            self.blobs[index].units -= 1;
        }
        old
    }

    fn blob_index(&self, id: u64) -> usize {
        self.blobs.iter().position(|used| used.blob.id() == id).expect("a chunk has the blobs of its units")
    }

    /// The blob of one of its compressed units.
    pub fn blob(&self, id: u64) -> &Rc<Blob> {
        &self.blobs[self.blob_index(id)].blob
    }

    pub fn blobs(&self) -> &[BlobUse] {
        &self.blobs
    }

    /// False if it has the blob already.
    pub fn add_blob(&mut self, blob: &Rc<Blob>) -> bool {
        let is_new = self.blobs.iter().all(|used| used.blob.id() != blob.id());
        if is_new {
            self.blobs.push(BlobUse { blob: blob.clone(), units: 0 });
        }
        is_new
    }

    /// Removes a blob in which none of its units lies.
    pub fn take_unused_blob(&mut self) -> Option<Rc<Blob>> {
        let index = self.blobs.iter().position(|used| used.units == 0)?;
        Some(self.blobs.remove(index).blob)
    }

    /// True if a blob is wasteful, or would be without its other owners.
    pub fn has_wasteful_blob(&self) -> bool {
        self.blobs.iter().any(|used| used.is_wasteful(1))
    }

    /// Number of units that lie in blobs.
    pub fn compressed_units(&self) -> i64 {
        self.blobs.iter().map(|used| i64::from(used.units)).sum()
    }

    /// The units of the device that its blobs take.
    pub fn blob_units(&self) -> impl Iterator<Item = u64> {
        self.blobs.iter().flat_map(|used| used.blob.device_units())
    }

    /// The unit's bytes when they are not home yet.
    pub fn mem(&self, i: usize) -> Option<&Bytes> {
        self.mem_unit(i).map(|unit| &unit.bytes)
    }

    /// The same with their checksum.
    pub fn mem_unit(&self, i: usize) -> Option<&MemUnit> {
        let at = self.mem.binary_search_by_key(&(i as u8), |m| m.0).ok()?;
        Some(&self.mem[at].1)
    }

    /// Sets or takes away the unit's bytes in memory; answers the old ones.
    pub fn set_mem(&mut self, i: usize, data: Option<MemUnit>) -> Option<MemUnit> {
        self.changed |= 1 << i;
        match (self.mem.binary_search_by_key(&(i as u8), |m| m.0), data) {
            (Ok(at), Some(new)) => Some(std::mem::replace(&mut self.mem[at].1, new)),
            (Ok(at), None) => Some(self.mem.remove(at).1),
            (Err(at), Some(new)) => {
                self.mem.insert(at, (i as u8, new));
                None
            }
            (Err(_), None) => None,
        }
    }

    /// Units in memory, ascending.
    pub fn mem_units(&self) -> &[(u8, MemUnit)] {
        &self.mem
    }

    /// True when the unit has bytes or is bad.
    pub fn is_allocated(&self, i: usize) -> bool {
        self.units[i] != HOLE || self.mem(i).is_some()
    }

    /// Number of units that are not holes.
    pub fn allocated(&self) -> u64 {
        (0..CHUNK_UNITS).filter(|i| self.is_allocated(*i)).count() as u64
    }

    /// A bit for each unit that may differ from the last checkpoint's.
    pub fn changed(&self) -> u64 {
        self.changed
    }

    /// A checkpoint has the chunk as it is now.
    pub fn forget_changes(&mut self) {
        self.changed = 0;
    }

    /// True if the index has a value for it, and a delta can say each of its units.
    pub fn is_plain(&self) -> bool {
        self.blobs.is_empty() && !self.is_empty()
    }

    /// True when all is hole.
    pub fn is_empty(&self) -> bool {
        self.mem.is_empty() && self.units.iter().all(|u| *u == HOLE)
    }
}

impl Encode for Chunk {
    /// Runs of units: `start u8, count u8, kind u8` (1 = disk: `first unit u64, crc u32 * count`; 2 = bad;
    /// 3 = compressed: `blob u8, first position u8`). Version 2 has the blobs before them.
    /// All units must have a home on the device by now, none only bytes in memory.
    fn encode(&self, e: &mut Encoder) {
        assert!(self.mem.is_empty(), "a chunk goes to the index when all of it is home");
        if self.blobs.is_empty() {
            e.u8(1);
        } else {
            e.raw(&[2, self.blobs.len() as u8]);
            self.blobs.iter().for_each(|used| e.put(&*used.blob));
        }

        let mut i = 0;
        while i < CHUNK_UNITS {
            let start = i;
            i += 1;
            match self.location(start) {
                UnitLocation::Hole => {}
                UnitLocation::Bad => {
                    while i < CHUNK_UNITS && self.location(i) == UnitLocation::Bad {
                        i += 1;
                    }
                    e.raw(&[start as u8, (i - start) as u8, 2]);
                }
                UnitLocation::Compressed(id, position) => {
                    let next = |i: usize| UnitLocation::Compressed(id, position + (i - start) as u8);
                    while i < CHUNK_UNITS && self.location(i) == next(i) {
                        i += 1;
                    }
                    e.raw(&[start as u8, (i - start) as u8, 3, self.blob_index(id) as u8, position]);
                }
                UnitLocation::Disk(unit, _) => {
                    let next = |i: usize| matches!(self.location(i), UnitLocation::Disk(u, _) if u == unit + (i - start) as u64);
                    while i < CHUNK_UNITS && next(i) {
                        i += 1;
                    }
                    e.raw(&[start as u8, (i - start) as u8, 1]);
                    e.u64(unit);
                    for unit in &self.units[start..i] {
                        e.u32(unit.crc);
                    }
                }
            }
        }
    }
}

impl Decode for Chunk {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let bad = |value: u64| DencError::Invalid { what: "extent chunk", value };
        let blobs = match d.u8()? {
            1 => 0,
            2 => d.u8()?,
            version => return Err(bad(version.into())),
        };

        let mut c = Chunk::default();
        for _ in 0..blobs {
            let blob: Rc<Blob> = Rc::new(d.get()?);
            if !c.add_blob(&blob) {
                return Err(bad(blob.id()));
            }
        }

        let mut at = 0;
        while !d.is_empty() {
            let start = d.u8()? as usize;
            let n = d.u8()? as usize;
            let kind = d.u8()?;
            if start < at || n == 0 || start + n > CHUNK_UNITS {
                return Err(bad(start as u64));
            }

            at = start + n;
            match kind {
                1 => {
                    let unit = d.u64()?;
                    if unit == 0 || unit.checked_add(n as u64).is_none_or(|end| end >= u64::MAX >> 1) {
                        return Err(bad(unit));
                    }
                    for k in 0..n {
                        c.set_location(start + k, UnitLocation::Disk(unit + k as u64, d.u32()?));
                    }
                }
                2 => (start..at).for_each(|k| {
                    c.set_location(k, UnitLocation::Bad);
                }),
                3 => {
                    let index = d.u8()?;
                    let position = d.u8()?;
                    let blob = &c.blobs.get(usize::from(index)).ok_or(bad(index.into()))?.blob;
                    if usize::from(position) + n > usize::from(blob.header.original_units) {
                        return Err(bad(position.into()));
                    }

                    let id = blob.id();
                    for k in 0..n {
                        c.set_location(start + k, UnitLocation::Compressed(id, position + k as u8));
                    }
                }
                other => return Err(bad(other.into())),
            }
        }

        match c.take_unused_blob() {
            Some(unused) => Err(bad(unused.id())),
            None => Ok(c),
        }
    }
}

/// The record of an object: all but its extents and omap pairs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rec {
    /// The object's number.
    pub object_id: u64,
    /// Length in bytes.
    pub size: u64,
    /// Omap header.
    pub header: Bytes,
    /// Xattrs, ascending by name.
    pub attrs: Vec<(Bytes, Bytes)>,
}

impl Rec {
    /// One xattr.
    pub fn attr(&self, name: &[u8]) -> Option<&Bytes> {
        let at = self.attrs.binary_search_by(|a| a.0[..].cmp(name)).ok()?;
        Some(&self.attrs[at].1)
    }

    /// Sets one xattr.
    pub fn set_attr(&mut self, name: &[u8], value: Bytes) {
        match self.attrs.binary_search_by(|a| a.0[..].cmp(name)) {
            Ok(at) => self.attrs[at].1 = value,
            Err(at) => self.attrs.insert(at, (Bytes::copy_from_slice(name), value)),
        }
    }

    /// Removes one xattr.
    pub fn rm_attr(&mut self, name: &[u8]) {
        if let Ok(at) = self.attrs.binary_search_by(|a| a.0[..].cmp(name)) {
            self.attrs.remove(at);
        }
    }
}

impl Encode for Rec {
    fn encode(&self, e: &mut Encoder) {
        e.versioned(1, 1, |e| {
            e.u64(self.object_id);
            e.u64(self.size);
            e.blob(&self.header);
            e.count(self.attrs.len());
            for (name, value) in &self.attrs {
                e.blob(name);
                e.blob(value);
            }
        });
    }
}

impl Decode for Rec {
    fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
        let (_, mut d) = d.open("object record", 1)?;
        let object_id = d.u64()?;
        let size = d.u64()?;

        let header = d.blob()?;
        let n = d.count("xattrs", 8)?;
        let mut attrs: Vec<(Bytes, Bytes)> = Vec::with_capacity(n);
        for _ in 0..n {
            let pair = (d.blob()?, d.blob()?);
            if attrs.last().is_some_and(|last| last.0 >= pair.0) {
                return Err(DencError::Invalid { what: "order of xattrs", value: attrs.len() as u64 });
            }
            attrs.push(pair);
        }

        Ok(Rec { object_id, size, header, attrs })
    }
}

impl Rec {
    /// The record's bytes.
    pub fn to_bytes(&self) -> Bytes {
        denc::to_bytes(self, Features::ALL)
    }
}

/// Omap changes of one generation over those below it: removed ranges first, then single keys.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OmapLayer {
    /// `None` removes the key from what is below.
    pub map: BTreeMap<OmapKey, Option<Bytes>>,
    /// Ranges of keys (no end: all behind) removed from what is below; ascending, apart from each other.
    pub dels: Vec<(Bytes, Option<Bytes>)>,
}

impl OmapLayer {
    /// True without changes.
    pub fn is_empty(&self) -> bool {
        self.map.is_empty() && self.dels.is_empty()
    }

    /// True when what is below must not be seen for `key`.
    pub fn hides(&self, key: &[u8]) -> bool {
        let at = self.dels.partition_point(|d| &d.0[..] <= key);
        at > 0 && self.dels[at - 1].1.as_ref().is_none_or(|end| key < &end[..])
    }

    /// Removes `first..last` (no end: all behind).
    pub fn rm_range(&mut self, first: Bytes, last: Option<Bytes>) {
        if last.as_ref().is_some_and(|l| *l <= first) {
            return;
        }

        let from = OmapKey::new(&first);
        let end = last.as_deref().map(OmapKey::new);
        let range = (Bound::Included(&from), end.as_ref().map_or(Bound::Unbounded, Bound::Excluded));
        for key in self.map.range::<OmapKey, _>(range).map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.map.remove(&key);
        }

        // Joins with every range that overlaps or touches.
        let from = self.dels.partition_point(|d| d.1.as_ref().is_some_and(|e| *e < first));
        let to = match &last {
            Some(l) => self.dels.partition_point(|d| d.0 <= *l),
            None => self.dels.len(),
        };

        let mut first = first;
        let mut last = last;
        for (a, b) in self.dels.drain(from..to.max(from)) {
            first = first.min(a);
            last = match (last, b) {
                (Some(x), Some(y)) => Some(x.max(y)),
                _ => None,
            };
        }

        self.dels.insert(from, (first, last));
    }
}

/// An extent chunk in the cache.
#[derive(Debug, Clone)]
pub struct Slot {
    /// `None`: all hole.
    pub chunk: Option<Rc<Chunk>>,
    /// Generation of the last change.
    pub generation: u64,
    /// The newest checkpoint has a [plain](Chunk::is_plain) chunk here, so a delta can follow.
    pub was_plain: bool,
}

/// An object in the cache.
#[derive(Debug)]
pub struct Node {
    /// The collection in which it was looked up last.
    pub coll: CollId,
    /// The key space of its record.
    pub space: KeySpace,
    pub oid: HObject,
    pub rec: Rc<Rec>,
    /// Generation of the record's last change.
    pub rec_gen: u64,
    /// The record that the newest checkpoint has under this name, while `rec` differs from it.
    pub old_rec: Option<Rc<Rec>>,
    /// See [`objstore::ObjectStore::keep_decoded`].
    pub decoded: Option<Rc<dyn Any>>,
    /// Chunks that are known.
    pub chunks: Chunks,
    /// Omap changes of this generation.
    pub active: OmapLayer,
    /// Omap changes that the running checkpoint writes.
    pub frozen: Option<Rc<OmapLayer>>,
    /// Generation of the last change of anything.
    pub generation: u64,
    /// The index may have chunks or omap pairs of it.
    pub in_tree: bool,
    /// Used since the cache's hand went by.
    pub touched: bool,
    /// The data written last is likely to be read here.
    pub will_read: bool,
    /// What its record adds to [`crate::nodes::Nodes::record_bytes`].
    pub counted_bytes: u64,
}

impl Node {
    /// An object that was just created.
    pub fn new(coll: CollId, space: KeySpace, oid: HObject, object_id: u64) -> Self {
        let rec = Rc::new(Rec { object_id, ..Rec::default() });
        Node::loaded(coll, space, oid, rec, false)
    }

    /// An object with a record.
    pub fn loaded(coll: CollId, space: KeySpace, oid: HObject, rec: Rc<Rec>, in_tree: bool) -> Self {
        Node {
            coll,
            space,
            oid,
            rec,
            rec_gen: 0,
            old_rec: None,
            decoded: None,
            chunks: Chunks::default(),
            active: OmapLayer::default(),
            frozen: None,
            generation: 0,
            in_tree,
            touched: true,
            will_read: false,
            counted_bytes: 0,
        }
    }

    /// The record, to be changed in generation `cur`.
    pub fn rec_mut(&mut self, cur: u64) -> &mut Rec {
        if self.rec_gen != cur {
            self.rec_gen = cur;
            self.old_rec = Some(self.rec.clone());
        }

        self.decoded = None;
        Rc::make_mut(&mut self.rec)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_comes_back_from_its_bytes() {
        let mut c = Chunk::default();
        for i in [0, 1, 2, 5, 9, 10, 63] {
            c.set_location(i, UnitLocation::Disk(1000 + i as u64, i as u32 * 7));
        }

        c.set_location(20, UnitLocation::Bad);
        c.set_location(21, UnitLocation::Disk(1 << 40, 3));
        let b = denc::to_bytes(&c, Features::ALL);
        assert_eq!(denc::from_bytes_exact::<Chunk>(&b).unwrap(), c);

        for n in 1..b.len() {
            let _ = denc::from_bytes_exact::<Chunk>(&b.slice(..n));
        }
    }

    #[test]
    fn removed_ranges_join_and_hide() {
        let k = |n: u32| Bytes::from(format!("{n:04}"));
        let mut l = OmapLayer::default();
        for i in 0..50 {
            l.map.insert(OmapKey::new(&k(i)), Some(k(i)));
        }

        l.rm_range(k(0), Some(k(10)));
        l.rm_range(k(10), Some(k(20)));
        l.rm_range(k(30), Some(k(35)));
        assert_eq!(l.dels.len(), 2);
        assert!(l.hides(&k(0)) && l.hides(&k(19)) && !l.hides(&k(20)) && l.hides(&k(30)) && !l.hides(&k(35)));

        l.rm_range(k(5), Some(k(33)));
        assert_eq!(l.dels, vec![(k(0), Some(k(35)))]);
        l.rm_range(k(40), None);
        l.rm_range(k(20), Some(k(40)));
        assert_eq!(l.dels, vec![(k(0), None)]);
        assert!(l.map.is_empty());
    }
}
