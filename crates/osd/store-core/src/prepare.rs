//! Reads ahead what applying a transaction will read, so that applying it does not wait for the device.
//!
//! It looks at the state before the transaction. What an earlier op of the same transaction makes is in
//! memory anyway.

use crate::device::UNIT_BYTES;
use crate::keys;
use crate::node::{CHUNK_BYTES, CHUNK_UNITS, UnitLocation};
use crate::state::{State, UnitData, chunk_of, split_unit};
use objstore::{CollId, StoreError, Transaction, TxnOp};
use types::HObject;

/// Reports the first error, after all have had their turn: their reads then run side by side.
fn all(results: impl IntoIterator<Item = Result<(), StoreError>>) -> Result<(), StoreError> {
    let mut first = Ok(());
    for result in results {
        first = first.and(result);
    }
    first
}

impl State {
    /// Misses are noted by the attempt, and other errors come again when the transaction is queued.
    pub fn prepare(&mut self, txn: &Transaction) {
        let _ = self.check_alive().and_then(|()| all(txn.ops.iter().map(|op| self.prepare_op(op))));
        self.protect_reserve();
        self.prepare_compression(txn);
    }

    pub fn prepare_op(&mut self, op: &TxnOp) -> Result<(), StoreError> {
        match op {
            TxnOp::Write { coll, oid, off, data } => self.prepare_range(*coll, oid, *off, data.len() as u64),
            TxnOp::Zero { coll, oid, off, len } => self.prepare_range(*coll, oid, *off, *len),
            TxnOp::Truncate { coll, oid, size } => self.prepare_range(*coll, oid, *size, u64::MAX),
            TxnOp::Remove { coll, oid } => self.prepare_whole(*coll, oid),
            TxnOp::Rename { coll, src, dst } => {
                all([self.lookup(*coll, src).map(drop), self.prepare_whole(*coll, dst)])
            }
            TxnOp::Clone { coll, src, dst } => all([
                self.prepare_whole(*coll, src),
                self.prepare_whole(*coll, dst),
                self.prepare_omap(*coll, src),
            ]),
            TxnOp::CloneRange { coll, src, dst, src_off, len, dst_off } => all([
                self.prepare_range(*coll, src, *src_off, *len),
                self.prepare_range(*coll, dst, *dst_off, *len),
            ]),
            TxnOp::RemoveColl { coll } => {
                let objects = self.list(*coll, &HObject::MIN, usize::MAX)?;
                all(objects.iter().map(|oid| self.prepare_whole(*coll, oid)))
            }
            TxnOp::Touch { coll, oid }
            | TxnOp::SetAttr { coll, oid, .. }
            | TxnOp::RmAttr { coll, oid, .. }
            | TxnOp::OmapSet { coll, oid, .. }
            | TxnOp::OmapRm { coll, oid, .. }
            | TxnOp::OmapRmRange { coll, oid, .. }
            | TxnOp::OmapClear { coll, oid }
            | TxnOp::OmapSetHeader { coll, oid, .. } => self.lookup(*coll, oid).map(drop),
            TxnOp::CreateColl { .. } | TxnOp::SplitColl { .. } | TxnOp::MergeColl { .. } => Ok(()),
        }
    }

    fn prepare_whole(&mut self, coll: CollId, oid: &HObject) -> Result<(), StoreError> {
        self.prepare_range(coll, oid, 0, u64::MAX)
    }

    fn prepare_omap(&mut self, coll: CollId, oid: &HObject) -> Result<(), StoreError> {
        let Some(object_id) = self.lookup(coll, oid)? else { return Ok(()) };
        let (first, end) = keys::object_range(keys::OMAP, object_id);
        self.index_load(&first, &end)
    }

    /// The extents of a range, their references, and the units that it covers only in part.
    pub fn prepare_range(
        &mut self,
        coll: CollId,
        oid: &HObject,
        off: u64,
        len: u64,
    ) -> Result<(), StoreError> {
        let Some(object_id) = self.lookup(coll, oid)? else { return Ok(()) };
        let size = self.node(object_id).rec.size;
        let end = off.saturating_add(len);

        // Beyond the size there is nothing but the rest of the last unit.
        let stored_end = end.min(size.next_multiple_of(UNIT_BYTES));
        let slack = self.slack(object_id).map(drop);
        if len == u64::MAX && off == 0 {
            self.load_chunks(object_id, 0, u32::MAX)?;
        }

        if off >= stored_end {
            return slack;
        }

        self.load_chunks(object_id, chunk_of(off), chunk_of(stored_end - 1))?;
        if (off | end).is_multiple_of(UNIT_BYTES) && self.shared_units == 0 {
            return slack;
        }

        let partial = [off, end].into_iter().filter(|at| at % UNIT_BYTES != 0 && *at <= stored_end);
        let bases = all(partial.map(|at| self.prepare_unit(object_id, at / UNIT_BYTES)));
        all([slack, bases, self.prepare_refs(object_id, off, stored_end)])
    }

    fn prepare_unit(&mut self, object_id: u64, unit: u64) -> Result<(), StoreError> {
        let (idx, i) = split_unit(unit);
        let Some(chunk) = self.chunk(object_id, idx)?.filter(|c| c.mem(i).is_none()) else { return Ok(()) };
        if chunk.location(i).is_compressed() {
            // Its blob stays decompressed for a while.
            return self.unit_data(object_id, unit).map(drop);
        }

        if let UnitLocation::Disk(at, _) = chunk.location(i)
            && self.unwritten_unit(at).is_none()
            && let UnitData::Bytes(bytes) = self.unit_data(object_id, unit)?
        {
            self.io.keep(at, bytes);
        }

        Ok(())
    }

    fn prepare_refs(&mut self, object_id: u64, off: u64, end: u64) -> Result<(), StoreError> {
        if self.shared_units == 0 {
            return Ok(());
        }

        let mut units = Vec::new();
        for (idx, slot) in self.nodes[object_id].chunks.range(chunk_of(off)..=chunk_of(end - 1)) {
            let (Some(chunk), base) = (&slot.chunk, u64::from(*idx) * CHUNK_BYTES) else { continue };
            let first = (off.saturating_sub(base) / UNIT_BYTES) as usize;
            let last = CHUNK_UNITS.min((end - base).div_ceil(UNIT_BYTES) as usize);
            units.extend((first..last).filter_map(|i| chunk.location(i).unit()));
            units.extend(chunk.blob_units());
        }

        units.dedup_by_key(|unit| *unit / crate::refs::REGION_UNITS);
        all(units.into_iter().map(|unit| self.sharers(unit).map(drop)))
    }
}
