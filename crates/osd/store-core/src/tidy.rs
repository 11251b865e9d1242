//! Keeps the objects on a hard disk readable in order.
//!
//! Writes and reads note the *stretches* of 4 MiB that may be scattered. While clients leave the disk alone,
//! each one that costs a reader more than one jump of the head is read, and the next checkpoint writes it in
//! one piece ([`crate::defrag`]). A disk that is never idle does one in a few seconds.
//!
//! A long read has paid for the jumps already, so what it has fetched is moved at once, also on a busy disk.
//!
//! The notes are in memory alone. A deep scrub reads everything, so it finds what a restart has forgotten.

use crate::device::UNIT_BYTES;
use crate::node::CHUNK_UNITS;
use crate::state::{State, split_unit};
use crate::stretches::STRETCH_UNITS;
use objstore::{CollId, Fetch, StoreError};
use std::ops::Range;
use types::HObject;

const STRETCH_BYTES: u64 = STRETCH_UNITS as u64 * UNIT_BYTES;
/// What a shorter read has fetched would only become another fragment.
const LONG_READ_BYTES: usize = 1 << 20;
/// The head passes so many units in the time of a jump: 8 ms at 200 MB a second.
const JUMP_UNITS: u64 = 400;
/// Notes that one step looks at.
const STEP_NOTES: usize = 16;

/// What reading these units costs beyond their own bytes, in units.
fn detour(mut units: Vec<u64>) -> u64 {
    units.sort_unstable();
    units.windows(2).map(|pair| (pair[1] - pair[0]).saturating_sub(1).min(JUMP_UNITS)).sum()
}

impl State {
    /// These bytes of an object were read or written.
    pub fn note_use(&mut self, object_id: u64, bytes: Range<u64>, may_be_scattered: bool) {
        let Some(node) = self.config.is_rotational.then(|| &self.nodes[object_id]) else { return };
        // The OSD stores its maps all the time.
        if node.coll == CollId::Meta || bytes.is_empty() {
            return;
        }

        self.tidy.calm_seconds = 0;
        if may_be_scattered {
            for stretch in bytes.start / STRETCH_BYTES..=(bytes.end - 1) / STRETCH_BYTES {
                self.tidy.note((object_id, stretch as u32), node.coll, &node.oid);
            }
        }
    }

    /// Goes on as far as reads and pace allow.
    pub fn step_tidy(&mut self) {
        for _ in 0..STEP_NOTES {
            let tidy = &mut self.tidy;

            // A checkpoint under way would give its share of a stretch a location of its own.
            if !tidy.has_time()
                || tidy.fetch.is_pending()
                || self.checkpoint.is_some()
                || self.want_checkpoint
            {
                return;
            }

            let Some((&key, note)) = tidy.notes.range(tidy.at..).chain(&tidy.notes).next() else {
                self.want_checkpoint = tidy.has_moved && tidy.is_idle();
                return;
            };
            let (coll, oid) = note.clone();
            let calm_seconds = tidy.calm_seconds;
            tidy.at = key;

            if !self.can_afford_to_move(STRETCH_UNITS) {
                return;
            }
            self.io.begin_attempt(&self.tidy.fetch);
            let moved = self.tidy_stretch(coll, &oid, key.1);

            // Our own read is no client's.
            self.tidy.calm_seconds = calm_seconds;
            if !self.io.end_attempt(&mut self.tidy.fetch) {
                return;
            }

            self.tidy.fetch = Fetch::uncached(CollId::Meta);
            self.tidy.notes.remove(&key);
            self.evict();

            // What cannot be read is left to the scrub.
            if moved == Ok(true) {
                self.tidy.charge();
            }
        }
    }

    /// `bytes` are the object's units from `first` on, as they were just read.
    pub fn tidy_after_read(&mut self, object_id: u64, first: u64, bytes: &[u8]) -> Result<(), StoreError> {
        // Fast overwrites would only scatter them again.
        if bytes.len() < LONG_READ_BYTES || self.overwrites.are_too_fast() {
            return Ok(());
        }

        let firsts = (first..).step_by(STRETCH_UNITS as usize);
        for (first, bytes) in firsts.zip(bytes.chunks(STRETCH_BYTES as usize)) {
            if self.can_afford_to_move(STRETCH_UNITS) {
                self.move_if_scattered(object_id, first, bytes)?;
            }
        }
        Ok(())
    }

    /// True when the stretch was scattered.
    fn tidy_stretch(&mut self, coll: CollId, oid: &HObject, stretch: u32) -> Result<bool, StoreError> {
        let Some(object_id) = self.lookup(coll, oid)? else { return Ok(false) };
        let first = u64::from(stretch) * u64::from(STRETCH_UNITS);
        if self.scattered_units(object_id, first..first + u64::from(STRETCH_UNITS))?.is_empty() {
            return Ok(false);
        }

        let mut bytes = Vec::new();
        self.read_into(object_id, first * UNIT_BYTES, STRETCH_BYTES, &mut bytes, 0)?;
        bytes.resize(bytes.len().next_multiple_of(UNIT_BYTES as usize), 0);

        // The read itself may have moved it.
        self.move_if_scattered(object_id, first, &bytes)?;
        Ok(true)
    }

    fn move_if_scattered(&mut self, object_id: u64, first: u64, bytes: &[u8]) -> Result<(), StoreError> {
        for unit in self.scattered_units(object_id, first..first + bytes.len() as u64 / UNIT_BYTES)? {
            let (idx, i) = split_unit(unit);
            let at = ((unit - first) * UNIT_BYTES) as usize;
            self.leave_home(object_id, idx, i, &bytes[at..][..UNIT_BYTES as usize])?;
            self.tidy.has_moved = true;
        }
        Ok(())
    }

    /// Those of an object's `units` that are worth moving together. Blobs, and units that a clone shares,
    /// stay where they are.
    fn scattered_units(&mut self, object_id: u64, units: Range<u64>) -> Result<Vec<u64>, StoreError> {
        let indices = split_unit(units.start).0..=split_unit(units.end - 1).0;
        self.load_chunks(object_id, *indices.start(), *indices.end())?;
        let slots = self.nodes[object_id].chunks.range(indices);
        let chunks: Vec<_> =
            slots.iter().filter_map(|(idx, slot)| Some((*idx, slot.chunk.clone()?))).collect();

        let mut movable = Vec::new();
        let mut homes = Vec::new();
        let mut has_homeless = false;
        for (idx, chunk) in &chunks {
            // A checkpoint under way would give its share of them a location of its own.
            if self.checkpoint.is_some() && !chunk.mem_units().is_empty() {
                return Ok(Vec::new());
            }

            let first = u64::from(*idx) * CHUNK_UNITS as u64;
            for (i, unit) in (0..CHUNK_UNITS).zip(first..).filter(|(_, unit)| units.contains(unit)) {
                match chunk.location(i).unit() {
                    Some(home) if self.sharers(home)? == 0 => {
                        movable.push(unit);
                        homes.push(home);
                    }
                    Some(_) => {}
                    None => has_homeless |= chunk.mem(i).is_some(),
                }
            }
        }

        // A gap that the object's own blobs fill is no detour.
        let blob_units = chunks.iter().flat_map(|(_, chunk)| chunk.blob_units());
        let with_blobs = homes.iter().copied().chain(blob_units).collect();
        let cost = detour(homes).min(detour(with_blobs)) + JUMP_UNITS * u64::from(has_homeless);
        Ok(if cost > JUMP_UNITS { movable } else { Vec::new() })
    }
}
