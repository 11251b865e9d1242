//! Puts scattered chunks together again, when a read has their bytes at hand.
//!
//! Three things scatter a chunk: first writes in random order, overwrites while a clone shares it, and
//! overwrites that come too fast to be done in place. A deep scrub reads everything, so it finds them all.
//! A hard disk needs longer runs than a chunk, so there it is left to [`crate::tidy`]. Blobs never move.
//!
//! The bytes stay in memory like those of a small write, and the next checkpoint gives them one run. Nothing
//! is journaled: until that checkpoint is durable, the old units are not reused.

use crate::bitmap::Run;
use crate::device::UNIT_BYTES;
use crate::node::{CHUNK_UNITS, Chunk, MemUnit, UnitLocation};
use crate::reader::neighbours;
use crate::state::State;
use objstore::StoreError;

/// A chunk may take so many requests to read.
pub const READS_MAX: usize = 6;

fn reads(chunk: &Chunk) -> usize {
    let mut units: Vec<Run> = (0..CHUNK_UNITS).filter_map(|i| Some((chunk.location(i).unit()?, 1))).collect();
    units.sort_unstable();
    neighbours(&units).count()
}

impl State {
    /// `bytes` are the object's units from `first` on, as they were just read.
    pub fn defragment(&mut self, object_id: u64, first: u64, bytes: &[u8]) -> Result<(), StoreError> {
        let end = first + bytes.len() as u64 / UNIT_BYTES;
        let reaches_end = end * UNIT_BYTES >= self.node(object_id).rec.size;
        let chunk_units = CHUNK_UNITS as u64;
        let behind = if reaches_end { end.div_ceil(chunk_units) } else { end / chunk_units };

        for idx in first.div_ceil(chunk_units)..behind {
            if !self.can_afford_to_move(CHUNK_UNITS as u32) {
                break;
            }
            let Some(chunk) = self.chunk(object_id, idx as u32)? else { continue };
            if reads(&chunk) <= READS_MAX || !chunk.mem_units().is_empty() || !self.owns_all(&chunk)? {
                continue;
            }

            for i in 0..CHUNK_UNITS {
                let at = ((idx * chunk_units + i as u64 - first) * UNIT_BYTES) as usize;
                if chunk.location(i).unit().is_some() {
                    self.leave_home(object_id, idx as u32, i, &bytes[at..at + UNIT_BYTES as usize])?;
                }
            }
        }

        Ok(())
    }

    /// Clients' writes come first, in memory and on the device.
    pub fn can_afford_to_move(&self, units: u32) -> bool {
        self.space.is_stored()
            && self.deferred_units * UNIT_BYTES <= self.config.deferred_bytes_max
            && self.available() > self.space.units() / 16 + u64::from(units)
            && self.space.may_have_run(units)
    }

    /// Frees the home of a unit that no clone shares, and keeps its bytes for the next checkpoint.
    pub fn leave_home(&mut self, object_id: u64, idx: u32, i: usize, bytes: &[u8]) -> Result<(), StoreError> {
        let chunk = self.chunk_mut(object_id, idx)?;
        let was_home = chunk.set_mem(i, Some(MemUnit::copy_of(bytes))).is_none();
        let home = chunk.set_location(i, UnitLocation::Hole).unit().expect("it has a home");
        self.space.free(home);
        self.deferred_units += u64::from(was_home);
        Ok(())
    }

    /// A unit that a clone shares would take space twice.
    fn owns_all(&mut self, chunk: &Chunk) -> Result<bool, StoreError> {
        for unit in (0..CHUNK_UNITS).filter_map(|i| chunk.location(i).unit()) {
            if self.sharers(unit)? > 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
