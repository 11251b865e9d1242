//! Keeps the owners and the usage of blobs, as units of objects come to lie in them and leave them.

use crate::blob::Blob;
use crate::node::UnitLocation;
use crate::state::{State, split_unit};
use crate::usage::{BlobUsage, Usage};
use objstore::{CollId, StoreError};
use std::rc::Rc;

/// What one more owner of a blob adds, or with `owners` = -1, what one less takes away.
fn usage_of(blob: &Blob, owners: i64, has_other_owner: bool) -> Usage {
    let units = owners * i64::from(blob.header.stored_units());
    let bytes = owners * i64::from(blob.header.compressed_bytes);
    let shared = if has_other_owner { units } else { 0 };
    Usage { shared, blobs: BlobUsage { original: 0, units, shared, bytes }, ..Usage::default() }
}

impl State {
    /// Puts a new blob into an object, from unit `first` on.
    pub fn write_blob(&mut self, object_id: u64, first: u64, blob: &Rc<Blob>) -> Result<(), StoreError> {
        self.attach_blob(object_id, split_unit(first).0, blob)?;
        self.count(object_id, usage_of(blob, 1, false));

        for position in 0..blob.header.original_units {
            self.set_blob_unit(object_id, first + u64::from(position), blob, position)?;
        }
        Ok(())
    }

    /// Replaces a unit of an object by a unit of a blob that has an owner.
    pub fn set_blob_unit(
        &mut self,
        object_id: u64,
        unit: u64,
        blob: &Rc<Blob>,
        position: u8,
    ) -> Result<(), StoreError> {
        if self.attach_blob(object_id, split_unit(unit).0, blob)? {
            self.share_blob(self.nodes[object_id].coll, blob)?;
        }
        self.set_unit(object_id, unit, UnitLocation::Compressed(blob.id(), position), None)
    }

    /// False if the chunk has the blob already.
    fn attach_blob(&mut self, object_id: u64, idx: u32, blob: &Rc<Blob>) -> Result<bool, StoreError> {
        let is_new = self.chunk_mut(object_id, idx)?.add_blob(blob);
        if is_new {
            self.cached_blobs += 1;
            // The estimate for a changed chunk covers one run of each blob.
            self.grew(0, 9 * (blob.runs.len() as u64 - 1));
        }
        Ok(is_new)
    }

    /// A unit of the chunk has left a blob. With the last one, the chunk ceases to be an owner.
    pub fn unit_left_blob(&mut self, object_id: u64, idx: u32) -> Result<(), StoreError> {
        let chunk = self.chunk_mut(object_id, idx)?;
        let unused = chunk.take_unused_blob();
        if chunk.has_wasteful_blob() {
            self.note_waste(object_id, idx);
        } else {
            self.waste.forget((object_id, idx));
        }

        let Some(blob) = unused else { return Ok(()) };
        self.cached_blobs -= 1;
        self.release_blob(self.nodes[object_id].coll, &blob)
    }

    /// One more owner.
    pub fn share_blob(&mut self, coll: CollId, blob: &Blob) -> Result<(), StoreError> {
        blob.device_units().try_for_each(|unit| self.share(unit))?;
        self.count_in(coll, usage_of(blob, 1, true));
        Ok(())
    }

    /// One owner less; the last one frees the blob.
    pub fn release_blob(&mut self, coll: CollId, blob: &Blob) -> Result<(), StoreError> {
        let mut has_other_owner = false;
        for unit in blob.device_units() {
            has_other_owner = self.unshare(unit)?;
        }

        if !has_other_owner {
            // Another blob may get its id.
            self.decompressed.retain(|(id, _)| *id != blob.id());
        }
        self.count_in(coll, usage_of(blob, -1, has_other_owner));
        Ok(())
    }
}
