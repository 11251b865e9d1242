//! Reads of objects and omap. Every answer is the durable index with the newer layers in
//! memory over it.

use crate::blob::Blob;
use crate::blob_read::BlobError;
use crate::crc::{RunCrc, unit_crcs};
use crate::device::UNIT_BYTES;
use crate::keys;
use crate::node::{CHUNK_UNITS, Chunk, UnitLocation};
use crate::reader::{READ_UNITS_MAX, ReadError, Source, with_retries};
use crate::state::{State, chunk_of, split_unit};
use bytes::Bytes;
use objstore::{StoreError, StoreStatfs};
use std::collections::VecDeque;
use std::ops::Bound;
use std::rc::Rc;

/// Pairs read from the index at a time while layers are merged.
const BATCH: usize = 128;

/// Shorter reads are checksummed again by whoever needs that: it takes less than to put the sum together and
/// to hand it on.
const KNOWN_CRC_BYTES_MIN: usize = 64 << 10;

/// A read that is not empty, in units.
struct Range {
    first: u64,
    last: u64,
    /// Bytes of the first unit that are not wanted.
    skip: usize,
    want: usize,
}

impl Range {
    fn unit_bytes(&self) -> usize {
        ((self.last + 1 - self.first) * UNIT_BYTES) as usize
    }
}

/// A piece of a read.
enum Piece {
    Zeros(u64),
    Mem(Bytes),
    /// Neighbouring units of the device: first one, checksums.
    Disk(u64, Vec<u32>),
    /// Neighbouring original units of a blob.
    Compressed(Rc<Blob>, std::ops::Range<u8>),
}

impl Piece {
    /// Adds the checksums of its units, which were read as `bytes`.
    fn add_crcs(&self, bytes: &[u8], sum: &mut RunCrc) {
        match self {
            Piece::Zeros(count) => {
                let of_zeros = crc32c::crc32c(&bytes[..UNIT_BYTES as usize]);
                (0..*count).for_each(|_| sum.push(of_zeros));
            }
            Piece::Disk(_, crcs) => crcs.iter().for_each(|crc| sum.push(*crc)),
            Piece::Mem(_) | Piece::Compressed(..) => {
                unit_crcs(bytes).for_each(|crc| sum.push(crc));
            }
        }
    }
}

impl State {
    /// Bytes of an object. Those that come from the device are verified by their checksums.
    pub fn read(&mut self, object_id: u64, off: u64, len: u64) -> Result<Bytes, StoreError> {
        let Some(range) = self.clip(object_id, off, len) else { return Ok(Bytes::new()) };
        let pieces = self.pieces(object_id, &range)?;
        let wanted = range.skip..range.skip + range.want;

        // One unit in memory is shared, and not copied.
        if let [Piece::Mem(unit)] = &pieces[..] {
            return Ok(unit.slice(wanted));
        }

        // A checksum covers a whole unit, so whole units are read.
        let mut out = Vec::with_capacity(range.unit_bytes());
        self.gather(object_id, &range, pieces, &mut out, None)?;
        Ok(Bytes::from(out).slice(wanted))
    }

    /// The same behind what `out` has; answers the checksum of a long piece of whole units.
    pub fn read_into(
        &mut self,
        object_id: u64,
        off: u64,
        len: u64,
        out: &mut Vec<u8>,
        seed: u32,
    ) -> Result<Option<u32>, StoreError> {
        let Some(range) = self.clip(object_id, off, len) else { return Ok(None) };
        let pieces = self.pieces(object_id, &range)?;
        let start = out.len();
        out.reserve_exact(range.unit_bytes());

        let whole = range.skip == 0 && range.want == range.unit_bytes();
        let mut crc = (whole && range.want >= KNOWN_CRC_BYTES_MIN).then_some(RunCrc::behind(seed));
        self.gather(object_id, &range, pieces, out, crc.as_mut())?;
        if range.skip > 0 {
            out.drain(start..start + range.skip);
        }

        out.truncate(start + range.want);
        Ok(crc.map(RunCrc::get))
    }

    /// The units that a read touches; `None` when it is empty.
    fn clip(&mut self, object_id: u64, off: u64, len: u64) -> Option<Range> {
        let end = off.saturating_add(len).min(self.node(object_id).rec.size);
        (off < end).then(|| Range {
            first: off / UNIT_BYTES,
            last: (end - 1) / UNIT_BYTES,
            skip: (off % UNIT_BYTES) as usize,
            want: (end - off) as usize,
        })
    }

    /// Where the units are. Neighbours on the device become one piece, and so one read.
    fn pieces(&mut self, object_id: u64, range: &Range) -> Result<Vec<Piece>, StoreError> {
        let mut pieces: Vec<Piece> = Vec::new();
        let mut loaded_index = None;
        let mut chunk: Option<Rc<Chunk>> = None;

        for unit in range.first..=range.last {
            let (chunk_index, slot) = split_unit(unit);
            if loaded_index != Some(chunk_index) {
                chunk = self.chunk(object_id, chunk_index)?;
                loaded_index = Some(chunk_index);
                if chunk.as_ref().is_some_and(|chunk| chunk.has_wasteful_blob()) {
                    self.note_waste(object_id, chunk_index);
                }
            }

            // Memory is newer than the device: small writes wait there for a checkpoint, and big ones until
            // their extents are written.
            if let Some(bytes) = chunk.as_ref().and_then(|chunk| chunk.mem(slot)) {
                pieces.push(Piece::Mem(bytes.clone()));
                continue;
            }
            let location = chunk.as_ref().map_or(UnitLocation::Hole, |chunk| chunk.location(slot));
            if let UnitLocation::Disk(device_unit, _) = location
                && let Some(bytes) = self.unwritten_unit(device_unit)
            {
                pieces.push(Piece::Mem(bytes));
                continue;
            }

            match (location, pieces.last_mut()) {
                (UnitLocation::Bad, _) => return Err(self.corrupt(object_id, unit)),
                (UnitLocation::Hole, Some(Piece::Zeros(count))) => *count += 1,
                (UnitLocation::Hole, _) => pieces.push(Piece::Zeros(1)),
                (UnitLocation::Disk(device_unit, crc), Some(Piece::Disk(start, crcs)))
                    if *start + crcs.len() as u64 == device_unit && crcs.len() < READ_UNITS_MAX as usize =>
                {
                    crcs.push(crc);
                }
                (UnitLocation::Disk(device_unit, crc), _) => pieces.push(Piece::Disk(device_unit, vec![crc])),
                (UnitLocation::Compressed(id, position), Some(Piece::Compressed(blob, units)))
                    if blob.id() == id && units.end == position =>
                {
                    units.end += 1;
                }
                (UnitLocation::Compressed(id, position), _) => {
                    let blob = chunk.as_ref().expect("a location other than a hole has a chunk").blob(id);
                    pieces.push(Piece::Compressed(blob.clone(), position..position + 1));
                }
            }
        }
        Ok(pieces)
    }

    /// Appends the pieces' bytes to `out`, and adds their checksums to `crc`. A failure appends nothing.
    fn gather(
        &mut self,
        object_id: u64,
        range: &Range,
        pieces: Vec<Piece>,
        out: &mut Vec<u8>,
        mut crc: Option<&mut RunCrc>,
    ) -> Result<(), StoreError> {
        let start = out.len();
        let device_reads = pieces.iter().filter(|piece| matches!(piece, Piece::Disk(..))).count();
        self.note_use(object_id, range.first * UNIT_BYTES..(range.last + 1) * UNIT_BYTES, device_reads > 2);

        for (index, piece) in pieces.iter().enumerate() {
            let from = out.len();
            let unit = range.first + (from - start) as u64 / UNIT_BYTES;
            if let Err(error) = self.read_piece(object_id, unit, piece, out) {
                out.truncate(start);
                // The op will run again. All the rest is fetched now, so that it waits only once.
                if error == StoreError::NotCached {
                    self.request_all(&pieces[index..]);
                }
                return Err(error);
            }

            if let Some(sum) = &mut crc {
                piece.add_crcs(&out[from..], sum);
            }
        }

        let moved = if self.config.is_rotational && device_reads > 2 {
            self.tidy_after_read(object_id, range.first, &out[start..])
        } else if device_reads > crate::defrag::READS_MAX {
            self.defragment(object_id, range.first, &out[start..])
        } else {
            Ok(())
        };
        moved.inspect_err(|_| out.truncate(start))
    }

    /// Appends a piece to `out`. `unit` is the number of its first unit in the object.
    fn read_piece(
        &mut self,
        object_id: u64,
        unit: u64,
        piece: &Piece,
        out: &mut Vec<u8>,
    ) -> Result<(), StoreError> {
        match piece {
            Piece::Zeros(count) => out.resize(out.len() + (count * UNIT_BYTES) as usize, 0),
            Piece::Mem(bytes) => out.extend_from_slice(bytes),
            Piece::Disk(device_unit, crcs) => {
                let start = out.len();
                let first = self.io.data_source();
                let read = |source| {
                    out.truncate(start);
                    self.read_units(object_id, unit, *device_unit, crcs, source, out)
                };
                with_retries(first, read, |read| matches!(read, Err(StoreError::Corrupt { .. })))?;
            }
            Piece::Compressed(blob, units) => {
                self.read_blob(blob, units.clone(), self.io.data_source(), out).map_err(
                    |error| match error {
                        BlobError::NotCached => StoreError::NotCached,
                        BlobError::Damaged => self.corrupt(object_id, unit),
                    },
                )?;
            }
        }
        Ok(())
    }

    fn request_all(&mut self, pieces: &[Piece]) {
        let mut runs = Vec::new();
        for piece in pieces {
            match piece {
                Piece::Disk(device_unit, crcs) => runs.push((*device_unit, crcs.len() as u32)),
                Piece::Compressed(blob, _) => runs.extend(self.runs_to_fetch(blob)),
                Piece::Zeros(_) | Piece::Mem(_) => {}
            }
        }

        self.io.request(runs, self.io.data_source());
    }

    /// Reads neighbouring units, and verifies each. `unit` is the first one's number in its object.
    fn read_units(
        &mut self,
        object_id: u64,
        unit: u64,
        device_unit: u64,
        crcs: &[u32],
        source: Source,
        out: &mut Vec<u8>,
    ) -> Result<(), StoreError> {
        let mut verified_units = 0;
        let mut verify = |offset: usize, bytes: &[u8]| {
            let first = offset / UNIT_BYTES as usize;
            let units = unit_crcs(bytes).zip(&crcs[first..]);
            let good_units = units.take_while(|(found, stored)| found == *stored).count();
            verified_units = first + good_units;
            good_units * UNIT_BYTES as usize == bytes.len()
        };

        let run = (device_unit, crcs.len() as u32);
        match self.io.read(run, source, out, &mut verify) {
            Ok(true) if verified_units == crcs.len() => Ok(()),
            Ok(_) => Err(self.corrupt(object_id, unit + verified_units as u64)),
            // An unreadable sector costs one object, which the PG can recover. It does not stop the store.
            Err(ReadError::Device(_)) => Err(self.corrupt(object_id, unit)),
            Err(ReadError::NotCached) => Err(StoreError::NotCached),
        }
    }

    fn corrupt(&mut self, object_id: u64, unit: u64) -> StoreError {
        StoreError::Corrupt { oid: self.node(object_id).oid.clone(), offset: unit * UNIT_BYTES }
    }

    /// Allocated ranges.
    pub fn extents(&mut self, object_id: u64, off: u64, len: u64) -> Result<Vec<(u64, u64)>, StoreError> {
        let size = self.node(object_id).rec.size;
        let end = off.saturating_add(len).min(size);
        let mut out: Vec<(u64, u64)> = Vec::new();
        if off >= end {
            return Ok(out);
        }

        self.load_chunks(object_id, chunk_of(off), chunk_of(end - 1))?;
        let range = chunk_of(off)..=chunk_of(end - 1);
        for (idx, slot) in self.node(object_id).chunks.range(range) {
            let Some(chunk) = &slot.chunk else { continue };
            for i in (0..CHUNK_UNITS).filter(|i| chunk.is_allocated(*i)) {
                let start = (u64::from(*idx) * CHUNK_UNITS as u64 + i as u64) * UNIT_BYTES;
                let a = start.max(off);
                let b = (start + UNIT_BYTES).min(end);
                match out.last_mut() {
                    _ if a >= b => {}
                    Some(last) if last.0 + last.1 == a => last.1 += b - a,
                    _ => out.push((a, b - a)),
                }
            }
        }

        Ok(out)
    }

    pub fn locate(&mut self, object_id: u64) -> Result<crate::Location, StoreError> {
        self.load_chunks(object_id, 0, u32::MAX)?;
        let node = &self.nodes[object_id];
        let chunks = node.chunks.values().filter_map(|slot| slot.chunk.as_deref());
        let units = chunks.flat_map(|c| {
            (0..CHUNK_UNITS)
                .filter(|i| c.mem(*i).is_none())
                .filter_map(|i| c.location(i).unit())
                .chain(c.blob_units())
        });
        let data =
            units.filter(|unit| self.unwritten_unit(*unit).is_none()).map(|unit| unit * UNIT_BYTES).collect();

        let key = keys::object(node.space, &node.oid);
        let leaf = self.path_to(&key).map_err(|e| self.index_error(e))?.0.pop();
        let index =
            leaf.iter().flat_map(|page| page.copies().map(|copy| page.runs_of(copy)[0].0 * UNIT_BYTES));
        Ok(crate::Location { data, index: index.collect() })
    }

    /// One omap value.
    pub fn omap_get(&mut self, object_id: u64, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let node = self.node(object_id);
        for layer in [Some(&node.active), node.frozen.as_deref()].into_iter().flatten() {
            if let Some(v) = layer.map.get(key) {
                return Ok(v.clone());
            }
            if layer.hides(key) {
                return Ok(None);
            }
        }

        if !node.in_tree {
            return Ok(None);
        }

        self.index_get(&keys::omap(object_id, key))
    }

    /// Omap pairs behind `after`, ascending: a merge of both layers and the index.
    pub fn omap_list(
        &mut self,
        object_id: u64,
        after: Option<&[u8]>,
        max: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let node = &self.nodes[object_id];
        let frozen = node.frozen.clone();
        let end = keys::object_range(keys::OMAP, object_id).1;
        let mut from = match after {
            None => keys::object_range(keys::OMAP, object_id).0,
            Some(k) => keys::successor(keys::omap(object_id, k)),
        };

        let mut tree: VecDeque<(Bytes, Bytes)> = VecDeque::new();
        let mut tree_ended = !node.in_tree;
        let bound = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut a = node.active.map.range::<[u8], _>((bound, Bound::Unbounded)).peekable();
        let mut f = frozen.iter().flat_map(|l| l.map.range::<[u8], _>((bound, Bound::Unbounded))).peekable();

        let mut out = Vec::new();
        while out.len() < max {
            if tree.is_empty() && !tree_ended {
                let batch = (max - out.len()).clamp(8, BATCH);
                let some = match self.tree.scan(&mut self.io, &from, &end, batch) {
                    Ok(some) => some,
                    Err(e) => {
                        drop((a, f));
                        return Err(self.index_error(e));
                    }
                };

                tree_ended = some.len() < batch;
                if let Some((k, _)) = some.last() {
                    from = keys::successor(k.clone());
                }
                tree.extend(some.into_iter().map(|(k, v)| (k.slice(9..), v)));
            }

            let layered = [a.peek(), f.peek()].into_iter().flatten().map(|x| x.0.as_slice()).min();
            let key = match (layered, tree.front()) {
                (Some(key), first) if first.is_none_or(|x| key < &x.0[..]) => Bytes::copy_from_slice(key),
                (_, Some((key, _))) => key.clone(),
                (_, None) => break,
            };

            let of_tree = if tree.front().is_some_and(|x| x.0 == key) { tree.pop_front() } else { None };
            let of_tree = of_tree.map(|x| x.1);
            let of_frozen = f.next_if(|x| x.0.as_slice() == key).map(|x| x.1.clone());
            let of_active = a.next_if(|x| x.0.as_slice() == key).map(|x| x.1.clone());
            let value = match of_active {
                Some(v) => v,
                None if node.active.hides(&key) => None,
                None => match of_frozen {
                    Some(v) => v,
                    None if frozen.as_ref().is_some_and(|l| l.hides(&key)) => None,
                    None => of_tree,
                },
            };

            if let Some(v) = value {
                out.push((key, v));
            }
        }

        Ok(out)
    }

    /// Space and usage.
    pub fn statfs(&self) -> StoreStatfs {
        StoreStatfs {
            total: self.space.units() * UNIT_BYTES,
            available: self.available() * UNIT_BYTES,
            reserve: self.reserve_units() * UNIT_BYTES,
            spare: self.spare() * UNIT_BYTES,
            collections: self.colls.len() as u64,
            allocated: self
                .data_units
                .saturating_add_signed(-self.saved_units)
                .saturating_sub(self.shared_units)
                * UNIT_BYTES,
            data_stored: self.data_units * UNIT_BYTES,
            omap_allocated: self.omap_bytes,
            internal_metadata: ((self.index_units + self.space.layout.units()) * UNIT_BYTES)
                .saturating_sub(self.omap_bytes)
                + self.ring.size,
        }
    }
}
