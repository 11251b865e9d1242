//! This module applies transactions to the state. `queue` uses it, and also writes them down for the journal.
//! Replay uses it, too.
//!
//! Both run the same code on the same kind of state: a checkpoint with all transactions behind it. So replay
//! needs only the operations, and the units of which they changed a part. At format level 1 it reads those
//! from the device, where nothing is overwritten. From level 2 on they are in the record.

use crate::bitmap::{Run, units_of};
use crate::blob::Blob;
use crate::codec::StoredPart;
use crate::device::{UNIT_BYTES, UnitWrite, whole_units};
use crate::journal::{JournalOp, Seg, TxnWriter};
use crate::keys;
use crate::node::{CHUNK_UNITS, Chunk, MemUnit, Node, UnitLocation};
use crate::omap_key::OmapKey;
use crate::state::{Bases, Name, State, UnitData, Waiting, chunk_of, split_unit};
use crate::usage::Usage;
use bytes::{Bytes, BytesMut};
use levels::StorageLevel;
use objstore::{CollId, CommitToken, StoreError, Transaction, TxnOp};
use std::rc::Rc;
use types::HObject;

/// A copy in memory of its own: transactions share the buffers of the messages that brought them, and what
/// the state keeps must not keep those.
fn own(b: &Bytes) -> Bytes {
    if b.is_empty() { Bytes::new() } else { Bytes::copy_from_slice(b) }
}

impl State {
    /// Applies a transaction in memory, where reads see it at once, and queues it for the journal. `token` is
    /// reported when it is durable.
    pub fn queue(&mut self, txn: Transaction, token: CommitToken) -> Result<(), StoreError> {
        // A refusal must come before the first op is applied, since nothing is rolled back.
        self.check_alive()?;
        self.admit(&txn)?;

        if self.level >= StorageLevel::V2 {
            self.bases = Bases::Record(Vec::new());
        }

        // For the same reason a read that misses must block here. Callers avoid that by `prepare`.
        self.io.begin_blocking();
        let queued = self.apply_and_encode(txn, token);
        self.io.end_blocking();

        self.evict();
        queued
    }

    fn apply_and_encode(&mut self, txn: Transaction, token: CommitToken) -> Result<(), StoreError> {
        let mut record = TxnWriter::default();
        let mut extent_writes = Vec::new();
        let read_soon = txn.will_read;
        let mut compressed = self.compress_writes(&txn);

        // Clones share only units that have a place on the device. Those in memory are copied.
        let big_write_bytes = if txn.will_clone { UNIT_BYTES } else { self.config.big_write_bytes };

        for (index, op) in txn.ops.into_iter().enumerate() {
            match op {
                TxnOp::Write { coll, oid, off, data } => {
                    let parts = compressed.remove(&index);
                    let segments =
                        self.place_write(off, &data, parts, big_write_bytes, read_soon, &mut extent_writes);
                    record.write(coll, &oid, off, &segments);
                    self.write(coll, &oid, off, segments, read_soon)?;
                }
                op => {
                    record.op(&op);
                    self.apply(op)?;
                }
            }
        }

        // Replay cannot read partly changed units from the device: they may be overwritten by then.
        if let Bases::Record(bases) = std::mem::take(&mut self.bases)
            && !bases.is_empty()
        {
            record.bases(&bases);
        }

        let bytes = record.finish();
        let extent_bytes: u64 = extent_writes.iter().map(|write| write.bytes.len() as u64).sum();
        self.waiting_bytes += bytes.len() as u64 + extent_bytes;
        self.waiting.push_back(Waiting { token, bytes, data: extent_writes });
        Ok(())
    }

    /// Applies a transaction of the journal.
    pub fn replay(&mut self, mut ops: Vec<JournalOp>) -> Result<(), StoreError> {
        if let Some(JournalOp::Bases(bases)) = ops.last_mut() {
            self.bases = Bases::Replay(std::mem::take(bases).into_iter());
        }

        for op in ops {
            match op {
                JournalOp::Op(op) => self.apply(op)?,
                JournalOp::Write { coll, oid, off, segs } => self.write(coll, &oid, off, segs, false)?,
                JournalOp::Bases(_) => {}
            }
        }

        self.bases = Bases::Off;
        Ok(())
    }

    /// Decides where a write's bytes go. A small write lies in the journal's record, and a checkpoint writes
    /// it again. The whole units of a big or compressed one are written only once, to fresh extents that the
    /// record names.
    fn place_write(
        &mut self,
        offset: u64,
        data: &Bytes,
        compressed: Option<Vec<StoredPart>>,
        big_write_bytes: u64,
        read_soon: bool,
        extent_writes: &mut Vec<UnitWrite>,
    ) -> Vec<Seg> {
        let inline = || vec![Seg::Inline(data.clone())];
        let Some(body) = whole_units(offset, data.len()) else { return inline() };
        let parts = match compressed {
            Some(parts) => parts,
            None if (body.len() as u64) < big_write_bytes => return inline(),
            None => vec![StoredPart { header: None, bytes: data.slice(body.clone()) }],
        };

        let Some(mut segments) = self.place_parts(&parts, read_soon, extent_writes) else { return inline() };
        if body.start > 0 {
            segments.insert(0, Seg::Inline(data.slice(..body.start)));
        }
        if body.end < data.len() {
            segments.push(Seg::Inline(data.slice(body.end..)));
        }
        segments
    }

    fn write(
        &mut self,
        coll: CollId,
        oid: &HObject,
        off: u64,
        segs: Vec<Seg>,
        will_read: bool,
    ) -> Result<(), StoreError> {
        let object_id = self.lookup_or_create(coll, oid)?;
        self.resizing(object_id, |s| s.write_segs(object_id, off, segs, will_read))
    }

    fn write_segs(
        &mut self,
        object_id: u64,
        off: u64,
        segs: Vec<Seg>,
        will_read: bool,
    ) -> Result<(), StoreError> {
        // A client that writes parts of units also reads the rest.
        let end = off + segs.iter().map(Seg::len).sum::<u64>();
        let node = self.node(object_id);
        node.will_read = will_read || !(off | end).is_multiple_of(UNIT_BYTES);
        let is_part = off > 0 || end < node.rec.size;

        let mut at = off;
        for seg in segs {
            let len = seg.len();
            match seg {
                Seg::Inline(bytes) => self.write_bytes(object_id, at, bytes)?,
                Seg::Extent { runs, crcs } => self.write_units(object_id, at / UNIT_BYTES, &runs, &crcs)?,
                Seg::Blob(blob) => self.write_blob(object_id, at / UNIT_BYTES, &blob)?,
            }
            at += len;
        }

        self.note_use(object_id, off..at, is_part);
        self.grow(object_id, at);
        Ok(())
    }

    fn grow(&mut self, object_id: u64, size: u64) {
        let cur = self.cur;
        if self.node(object_id).rec.size < size {
            self.node_mut(object_id).rec_mut(cur).size = size;
        }
    }

    fn write_units(
        &mut self,
        object_id: u64,
        first: u64,
        runs: &[Run],
        crcs: &[u32],
    ) -> Result<(), StoreError> {
        for (i, (at, crc)) in units_of(runs).zip(crcs).enumerate() {
            self.set_unit(object_id, first + i as u64, UnitLocation::Disk(at, *crc), None)?;
        }
        Ok(())
    }

    fn write_bytes(&mut self, object_id: u64, off: u64, data: Bytes) -> Result<(), StoreError> {
        let mut done = 0;
        while done < data.len() {
            let at = off + done as u64;
            let unit = at / UNIT_BYTES;
            let skip = (at % UNIT_BYTES) as usize;
            let n = (UNIT_BYTES as usize - skip).min(data.len() - done);

            let piece = &data[done..done + n];
            if n == UNIT_BYTES as usize {
                self.set_unit(object_id, unit, UnitLocation::Hole, Some(MemUnit::copy_of(piece)))?;
            } else {
                self.patch_unit(object_id, unit, skip, piece)?;
            }

            done += n;
        }

        Ok(())
    }

    /// Overwrites a part of a unit. One that cannot be read stays bad until all of it is written.
    fn patch_unit(&mut self, object_id: u64, unit: u64, skip: usize, piece: &[u8]) -> Result<(), StoreError> {
        let size = self.node(object_id).rec.size;
        let unit_end = unit * UNIT_BYTES + (skip + piece.len()) as u64;
        let all_of_it = skip == 0 && unit_end >= size;
        let base = if all_of_it { UnitData::Hole } else { self.unit_data(object_id, unit)? };
        let mut new = match base {
            UnitData::Bad => return self.set_unit(object_id, unit, UnitLocation::Bad, None),
            UnitData::Hole => BytesMut::zeroed(UNIT_BYTES as usize),
            UnitData::Bytes(b) => BytesMut::from(&b[..]),
        };

        new[skip..skip + piece.len()].copy_from_slice(piece);
        self.set_unit(object_id, unit, UnitLocation::Hole, Some(MemUnit::new(new.freeze())))
    }

    /// Makes a range a hole; the object's size stays.
    fn punch(&mut self, object_id: u64, off: u64, end: u64) -> Result<(), StoreError> {
        static ZEROS: [u8; UNIT_BYTES as usize] = [0; UNIT_BYTES as usize];
        let end = end.min(self.node(object_id).rec.size);
        if off >= end {
            return Ok(());
        }

        self.load_chunks(object_id, chunk_of(off), chunk_of(end - 1))?;
        let indices: Vec<u32> = self
            .node(object_id)
            .chunks
            .range(chunk_of(off)..=chunk_of(end - 1))
            .iter()
            .map(|(i, _)| *i)
            .collect();
        let size = self.node(object_id).rec.size;
        for idx in indices {
            let Some(chunk) = self.chunk(object_id, idx)? else { continue };
            let first = u64::from(idx) * CHUNK_UNITS as u64;
            for i in 0..CHUNK_UNITS {
                if !chunk.is_allocated(i) {
                    continue;
                }

                let start = (first + i as u64) * UNIT_BYTES;
                let stop = start + UNIT_BYTES;
                if stop <= off || start >= end {
                    continue;
                }

                // Behind the object's end a unit is zeros, so the last one goes as a whole too.
                if off <= start && (stop <= end || end == size) {
                    self.set_unit(object_id, first + i as u64, UnitLocation::Hole, None)?;
                } else {
                    let a = off.max(start) - start;
                    let b = end.min(stop) - start;
                    self.patch_unit(object_id, first + i as u64, a as usize, &ZEROS[..(b - a) as usize])?;
                }
            }
        }

        Ok(())
    }

    fn apply(&mut self, op: TxnOp) -> Result<(), StoreError> {
        let cur = self.cur;
        if let TxnOp::RemoveColl { coll } | TxnOp::SplitColl { coll, .. } | TxnOp::MergeColl { coll, .. } = op
        {
            self.tidy.forget(coll);
        }

        match op {
            TxnOp::CreateColl { coll } => self.create_coll(coll),
            TxnOp::RemoveColl { coll } => self.remove_coll(coll)?,
            TxnOp::SplitColl { coll, child, bits } => self.split_coll(coll, child, bits),
            TxnOp::MergeColl { coll, target, bits } => self.merge_coll(coll, target, bits),
            TxnOp::Touch { coll, oid } => {
                self.lookup_or_create(coll, &oid)?;
            }
            TxnOp::Write { coll, oid, off, data } => {
                self.write(coll, &oid, off, vec![Seg::Inline(data)], false)?;
            }
            TxnOp::Zero { coll, oid, off, len } => {
                let object_id = self.lookup_or_create(coll, &oid)?;
                let end = off.checked_add(len).expect("a range ends below 2^64");
                self.resizing(object_id, |s| {
                    s.punch(object_id, off, end)?;
                    s.grow(object_id, end);
                    Ok(())
                })?;
            }
            TxnOp::Truncate { coll, oid, size } => {
                let object_id = self.lookup_or_create(coll, &oid)?;
                self.resizing(object_id, |s| {
                    s.punch(object_id, size, u64::MAX)?;
                    s.node_mut(object_id).rec_mut(cur).size = size;
                    Ok(())
                })?;
            }
            TxnOp::Remove { coll, oid } => self.remove(coll, &oid)?,
            TxnOp::SetAttr { coll, oid, name, value } => {
                let object_id = self.lookup_or_create(coll, &oid)?;
                self.grew(0, value.len() as u64);
                self.node_mut(object_id).rec_mut(cur).set_attr(&name, own(&value));
            }
            TxnOp::RmAttr { coll, oid, name } => {
                let object_id = self.lookup_or_create(coll, &oid)?;
                self.node_mut(object_id).rec_mut(cur).rm_attr(&name);
            }
            TxnOp::Clone { coll, src, dst } => self.clone_object(coll, &src, &dst)?,
            TxnOp::CloneRange { coll, src, dst, src_off, len, dst_off } => {
                self.clone_range(coll, &src, &dst, src_off, len, dst_off)?;
            }
            TxnOp::OmapSet { coll, oid, pairs } => {
                let object_id = self.lookup_or_create(coll, &oid)?;
                let bytes = pairs.iter().map(|(k, v)| keys::weight(k.len()) + v.len() as u64 + 96).sum();
                self.grew(pairs.len() as u64, bytes);
                let node = self.node_mut(object_id);
                node.active.map.extend(pairs.iter().map(|(k, v)| (OmapKey::new(k), Some(own(v)))));
            }
            TxnOp::OmapRm { coll, oid, keys } => {
                let object_id = self.lookup_or_create(coll, &oid)?;
                self.dirty_cost += keys.iter().map(|k| k.len() as u64 + 96).sum::<u64>();
                self.dirty_keys += keys.len() as u64;
                let node = self.node_mut(object_id);

                // Below this layer there is nothing to hide when the object is new and nothing is frozen.
                let hide = node.in_tree || node.frozen.is_some();
                for k in keys {
                    if hide && !node.active.hides(&k) {
                        node.active.map.insert(OmapKey::new(&k), None);
                    } else {
                        node.active.map.remove(&k[..]);
                    }
                }
            }
            TxnOp::OmapRmRange { coll, oid, first, last } => {
                let object_id = self.lookup_or_create(coll, &oid)?;
                self.dirty_cost += 128;
                self.dirty_keys += 2;
                self.node_mut(object_id).active.rm_range(own(&first), Some(own(&last)));
            }
            TxnOp::OmapClear { coll, oid } => {
                let object_id = self.lookup_or_create(coll, &oid)?;
                let node = self.node_mut(object_id);
                node.active.rm_range(Bytes::new(), None);
                node.rec_mut(cur).header = Bytes::new();
            }
            TxnOp::OmapSetHeader { coll, oid, header } => {
                let object_id = self.lookup_or_create(coll, &oid)?;
                self.node_mut(object_id).rec_mut(cur).header = own(&header);
            }
            TxnOp::Rename { coll, src, dst } => self.rename(coll, &src, &dst)?,
        }

        Ok(())
    }

    fn forget_name(&mut self, coll: CollId, oid: &HObject) {
        let oid = oid.owned();
        let space = self.coll_mut(coll).space_of(oid.hash);
        self.names.entry(space).or_default().insert(oid.clone(), Name::Gone(self.cur));
        self.dirty_names.push((space, oid));
        self.dirty_cost += 256;
        self.dirty_keys += 3;
    }

    fn remove(&mut self, coll: CollId, oid: &HObject) -> Result<(), StoreError> {
        let Some(object_id) = self.lookup(coll, oid)? else { return Ok(()) };
        self.load_chunks(object_id, 0, u32::MAX)?;
        let slack = self.slack(object_id)?;
        let node = self.nodes.remove(object_id).expect("looked up");
        self.slots -= node.chunks.len() as u64;

        let mut change = Usage { slack: -slack, ..Usage::default() };
        for chunk in node.chunks.values().filter_map(|slot| slot.chunk.as_ref()) {
            self.deferred_units -= chunk.mem_units().len() as u64;
            change.units -= chunk.allocated() as i64;
            for at in (0..CHUNK_UNITS).filter_map(|i| chunk.location(i).unit()) {
                change.shared -= i64::from(self.unshare(at)?);
            }

            change.blobs.original -= chunk.compressed_units();
            self.cached_blobs -= chunk.blobs().len() as u64;
            for used in chunk.blobs() {
                self.release_blob(coll, &used.blob)?;
            }
        }

        self.count_in(coll, change);
        if node.in_tree {
            self.killed.push(object_id);
        }
        self.forget_name(coll, oid);
        Ok(())
    }

    fn remove_coll(&mut self, coll: CollId) -> Result<(), StoreError> {
        assert!(self.colls.contains_key(&coll), "collection {coll:?} is absent");
        let mut start = HObject::MIN;
        loop {
            let some = self.list(coll, &start, 256)?;
            for oid in &some {
                self.remove(coll, oid)?;
            }
            match some.into_iter().next_back() {
                Some(oid) => start = oid,
                None => break,
            }
        }

        self.drop_coll(coll);
        Ok(())
    }

    fn rename(&mut self, coll: CollId, src: &HObject, dst: &HObject) -> Result<(), StoreError> {
        let object_id = self.lookup(coll, src)?;
        let object_id = object_id.unwrap_or_else(|| panic!("rename of absent object {src}"));
        if src == dst {
            return Ok(());
        }

        self.remove(coll, dst)?;
        self.forget_name(coll, src);
        let dst = &dst.owned();
        let space = self.coll_mut(coll).space_of(dst.hash);
        self.names.entry(space).or_default().insert(dst.clone(), Name::Node(object_id));

        let cur = self.cur;
        let node = self.node_mut(object_id);
        (node.space, node.oid) = (space, dst.clone());
        (node.rec_gen, node.decoded) = (cur, None);
        node.old_rec = None;
        Ok(())
    }

    fn clone_object(&mut self, coll: CollId, src: &HObject, dst: &HObject) -> Result<(), StoreError> {
        let from = self.lookup(coll, src)?;
        let from = from.unwrap_or_else(|| panic!("clone of absent object {src}"));
        if src == dst {
            return Ok(());
        }

        self.load_chunks(from, 0, u32::MAX)?;
        let pairs = self.omap_list(from, None, usize::MAX)?;
        self.remove(coll, dst)?;

        let to = self.lookup_or_create(coll, dst)?;
        let cur = self.cur;
        let mut new = Usage { slack: self.slack(from)?, ..Usage::default() };

        let source = self.node(from);
        let rec = source.rec.clone();
        let mut chunks = source.chunks.clone();
        for (idx, chunk) in chunks.iter_mut().filter_map(|(idx, slot)| Some((idx, slot.chunk.as_mut()?))) {
            self.deferred_units += chunk.mem_units().len() as u64;
            new.units += chunk.allocated() as i64;
            for i in 0..CHUNK_UNITS {
                let location = self.clone_location(from, idx, chunk, i)?;
                new.shared += i64::from(location.unit().is_some());
                if location != chunk.location(i) {
                    Rc::make_mut(chunk).set_location(i, location);
                }
            }

            new.blobs.original += chunk.compressed_units();
            self.cached_blobs += chunk.blobs().len() as u64;
            for used in chunk.blobs() {
                self.share_blob(coll, &used.blob)?;
            }
        }

        self.count(to, new);
        self.slots += chunks.len() as u64;
        self.grew(chunks.len() as u64, chunks.len() as u64 * 1024);

        let node: &mut Node = self.node_mut(to);
        let mut own = (*rec).clone();
        own.object_id = to;
        node.rec = Rc::new(own);
        node.rec_gen = cur;
        for slot in chunks.values_mut() {
            slot.generation = cur;
            slot.was_plain = false;
        }
        node.chunks = chunks;
        node.active.map.extend(pairs.into_iter().map(|(k, v)| (OmapKey::new(&k), Some(v))));
        Ok(())
    }

    fn clone_range(
        &mut self,
        coll: CollId,
        src: &HObject,
        dst: &HObject,
        src_off: u64,
        len: u64,
        dst_off: u64,
    ) -> Result<(), StoreError> {
        let from = self.lookup(coll, src)?;
        let from = from.unwrap_or_else(|| panic!("clone of a range of absent object {src}"));
        let to = self.lookup_or_create(coll, dst)?;

        // The source must be in memory before anything of an overlapping target changes.
        let end = (src_off.saturating_add(len)).min(self.node(from).rec.size);
        let len = end.saturating_sub(src_off);
        let mut at = 0;
        let mut parts: Vec<(u64, Part)> = Vec::new();
        while at < len {
            let s = src_off + at;
            let d = dst_off + at;
            let aligned =
                s.is_multiple_of(UNIT_BYTES) && d.is_multiple_of(UNIT_BYTES) && len - at >= UNIT_BYTES;
            // Never beyond one unit of either side.
            let n = (UNIT_BYTES - s % UNIT_BYTES).min(UNIT_BYTES - d % UNIT_BYTES).min(len - at);
            let part =
                if aligned { self.share_unit(from, s / UNIT_BYTES)? } else { self.copy_part(from, s, n)? };
            parts.push((d, part));
            at += n;
        }

        // An overlapping target may drop a blob before it takes other units of it. So the copy itself is an
        // owner while it lasts.
        let mut pinned: Vec<Rc<Blob>> = parts.iter().filter_map(|(_, part)| part.blob().cloned()).collect();
        pinned.dedup_by_key(|blob| blob.id());
        pinned.iter().try_for_each(|blob| self.share_blob(coll, blob))?;

        self.resizing(to, |s| {
            for (d, part) in parts {
                match part {
                    Part::Unit(location, mem) => s.set_unit(to, d / UNIT_BYTES, location, mem)?,
                    Part::Compressed(blob, position) => {
                        s.set_blob_unit(to, d / UNIT_BYTES, &blob, position)?
                    }
                    Part::Bytes(b) => {
                        s.patch_unit(to, d / UNIT_BYTES, (d % UNIT_BYTES) as usize, &b)?;
                    }
                    Part::Bad => s.set_unit(to, d / UNIT_BYTES, UnitLocation::Bad, None)?,
                }
            }

            s.grow(to, dst_off + len);
            Ok(())
        })?;

        pinned.iter().try_for_each(|blob| self.release_blob(coll, blob))
    }

    /// A whole unit with one more reference to it, unless it is compressed.
    fn share_unit(&mut self, object_id: u64, unit: u64) -> Result<Part, StoreError> {
        let (idx, i) = split_unit(unit);
        let Some(chunk) = self.chunk(object_id, idx)? else {
            return Ok(Part::Unit(UnitLocation::Hole, None));
        };
        if let UnitLocation::Compressed(id, position) = chunk.location(i) {
            return Ok(Part::Compressed(chunk.blob(id).clone(), position));
        }

        let location = self.clone_location(object_id, idx, &chunk, i)?;
        self.count(object_id, Usage { shared: location.unit().is_some().into(), ..Usage::default() });
        Ok(Part::Unit(location, chunk.mem_unit(i).cloned()))
    }

    /// The location of a unit's copy: the same, shared, or none yet if its bytes are in memory.
    fn clone_location(
        &mut self,
        object_id: u64,
        idx: u32,
        chunk: &Chunk,
        i: usize,
    ) -> Result<UnitLocation, StoreError> {
        if chunk.mem(i).is_some() {
            if let Some(checkpoint) = &mut self.checkpoint {
                checkpoint.cloned.insert((object_id, idx));
            }
            return Ok(UnitLocation::Hole);
        }

        if let Some(at) = chunk.location(i).unit() {
            self.share(at)?;
        }

        Ok(chunk.location(i))
    }

    fn copy_part(&mut self, object_id: u64, off: u64, n: u64) -> Result<Part, StoreError> {
        let skip = (off % UNIT_BYTES) as usize;
        Ok(match self.unit_data(object_id, off / UNIT_BYTES)? {
            UnitData::Hole => Part::Bytes(Bytes::from(vec![0; n as usize])),
            UnitData::Bad => Part::Bad,
            UnitData::Bytes(b) => Part::Bytes(b.slice(skip..skip + n as usize)),
        })
    }
}

enum Part {
    Unit(UnitLocation, Option<MemUnit>),
    Compressed(Rc<Blob>, u8),
    Bytes(Bytes),
    Bad,
}

impl Part {
    fn blob(&self) -> Option<&Rc<Blob>> {
        if let Part::Compressed(blob, _) = self { Some(blob) } else { None }
    }
}
