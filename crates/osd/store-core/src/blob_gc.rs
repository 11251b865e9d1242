//! Frees blobs of which most was overwritten.
//!
//! A blob keeps all its space while one of its units is in use. When a chunk uses fewer units than its share
//! of that space, these are decompressed, and stay in memory like those of a small write. So compressed data
//! ends up taking no more space than its original size.
//!
//! Nothing is journaled: until the next checkpoint is durable, the blob's space is not reused. Writes and
//! reads note the chunks in memory alone. A deep scrub reads everything, so it finds what a restart has
//! forgotten.

use crate::device::UNIT_BYTES;
use crate::node::{BlobUse, CHUNK_UNITS, Chunk, MemUnit, UnitLocation};
use crate::state::State;
use crate::waste::Note;
use objstore::{CollId, Fetch, StoreError};

/// Chunks of one step. Their blobs are read side by side.
const STEP_CHUNKS: usize = 4;

/// What became of a noted chunk.
enum Outcome {
    Done,
    /// A blob would be wasteful without its other owners.
    Shared,
}

impl State {
    pub fn note_waste(&mut self, object_id: u64, idx: u32) {
        let node = &self.nodes[object_id];
        self.waste.note((object_id, idx), node.coll, &node.oid);
    }

    fn can_afford_blob_gc(&self) -> bool {
        self.has_blob_gc_budget()
            && self.deferred_units * UNIT_BYTES <= self.config.deferred_bytes_max
            && self.available() > self.reserve_units()
    }

    /// The moved units take space before their blobs are free. That space may be promised to writes, so it
    /// must be a small part of the reserve.
    fn has_blob_gc_budget(&self) -> bool {
        self.waste.moved_units < self.reserve_units() / 8
    }

    pub fn step_blob_gc(&mut self) {
        if !self.waste.is_ready() || !self.can_afford_blob_gc() || self.failed.is_some() {
            return;
        }

        self.io.begin_attempt(&self.waste.fetch);
        for (key, note) in self.waste.take_batch(STEP_CHUNKS) {
            if !self.can_afford_blob_gc() {
                self.waste.batch.push((key, note));
                continue;
            }

            let outcome = self.collect_chunk(&note, key.1);
            // Our own changes have noted it again.
            self.waste.forget(key);
            match outcome {
                Ok(Outcome::Shared) => self.waste.postpone(key, note),
                Err(StoreError::NotCached) => self.waste.batch.push((key, note)),
                // Any other error has stopped the store.
                Ok(Outcome::Done) | Err(_) => {}
            }
        }
        if self.io.end_attempt(&mut self.waste.fetch) {
            self.waste.fetch = Fetch::new(CollId::Meta);
        }

        self.waste.has_stepped = true;
        self.want_checkpoint |= !self.has_blob_gc_budget();
        self.evict();
    }

    fn collect_chunk(&mut self, note: &Note, idx: u32) -> Result<Outcome, StoreError> {
        let Some(object_id) = self.lookup(note.coll, &note.oid)? else { return Ok(Outcome::Done) };
        let Some(chunk) = self.chunk(object_id, idx)? else { return Ok(Outcome::Done) };

        let mut outcome = Outcome::Done;
        for used in chunk.blobs().iter().filter(|used| used.is_wasteful(1)) {
            // All units have the same owners. Asking for each loads the references that the release needs.
            let mut owners = 1;
            for unit in used.blob.device_units() {
                owners = 1 + u64::from(self.sharers(unit)?);
            }

            if used.is_wasteful(owners) {
                self.collect_blob(object_id, idx, &chunk, used)?;
            } else {
                outcome = Outcome::Shared;
            }
        }
        Ok(outcome)
    }

    fn collect_blob(
        &mut self,
        object_id: u64,
        idx: u32,
        chunk: &Chunk,
        used: &BlobUse,
    ) -> Result<(), StoreError> {
        let mut units = Vec::new();
        for slot in 0..CHUNK_UNITS {
            if let UnitLocation::Compressed(id, position) = chunk.location(slot)
                && id == used.blob.id()
            {
                // A damaged blob is left to the scrub.
                let Some(bytes) = self.read_blob_unit(&used.blob, position)? else { return Ok(()) };
                units.push((u64::from(idx) * CHUNK_UNITS as u64 + slot as u64, bytes));
            }
        }

        self.waste.moved_units += units.len() as u64;
        self.compression_counters.collected += 1;

        // A miss must not leave the change half done.
        self.io.begin_blocking();
        let moved = units.into_iter().try_for_each(|(unit, bytes)| {
            self.set_unit(object_id, unit, UnitLocation::Hole, Some(MemUnit::new(bytes)))
        });
        self.io.end_blocking();
        moved
    }
}
