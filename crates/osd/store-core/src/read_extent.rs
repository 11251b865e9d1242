//! The read of a short range that lies in one piece. Every other range, and every error, is left to
//! [`crate::read`].

use crate::device::{Dev, UNIT_BYTES};
use crate::extent::{EXTENT_UNITS_MAX, Extent};
use crate::node::{CHUNK_UNITS, Chunk, UnitLocation};
use crate::state::{State, split_unit};
use objstore::{ExtentRead, VerifiedData};
use std::ops::Range;

impl State {
    pub fn read_extent(&mut self, object_id: u64, range: Range<u64>) -> Option<ExtentRead> {
        if range.is_empty() || range.end > self.nodes[object_id].rec.size {
            return None;
        }

        let first_unit = range.start / UNIT_BYTES;
        let unit_count = (range.end.div_ceil(UNIT_BYTES) - first_unit) as usize;
        let (chunk_index, slot) = split_unit(first_unit);
        if unit_count > EXTENT_UNITS_MAX || slot + unit_count > CHUNK_UNITS {
            return None;
        }

        let skip = (range.start % UNIT_BYTES) as usize;
        let wanted = skip..skip + (range.end - range.start) as usize;
        let chunk = self.chunk(object_id, chunk_index).ok()??;
        self.note_use(object_id, range, false);

        if unit_count == 1
            && let Some(unit) = chunk.mem(slot)
        {
            return Some(ExtentRead::Cached(VerifiedData { bytes: unit.slice(wanted), crc32c: None }));
        }

        let extent = self.extent_on_device(&chunk, slot..slot + unit_count, wanted)?;
        self.read_from_device(extent)
    }

    /// The place of a chunk's units, if the device has their newest bytes side by side.
    fn extent_on_device(&self, chunk: &Chunk, slots: Range<usize>, wanted: Range<usize>) -> Option<Extent> {
        let UnitLocation::Disk(first, _) = chunk.location(slots.start) else { return None };
        let mut extent = Extent { units: first..first, crcs: [0; EXTENT_UNITS_MAX], wanted };

        for (slot, expected_crc) in slots.zip(&mut extent.crcs) {
            let UnitLocation::Disk(unit, crc) = chunk.location(slot) else { return None };
            let is_in_memory = chunk.mem(slot).is_some() || self.unwritten_unit(unit).is_some();
            if is_in_memory || unit != extent.units.end {
                return None;
            }

            *expected_crc = crc;
            extent.units.end += 1;
        }
        Some(extent)
    }

    fn read_from_device(&mut self, extent: Extent) -> Option<ExtentRead> {
        let len = extent.device_bytes();
        let mut bytes = Vec::new();
        let hit = self.io.dev.read_cached(Dev::Data, extent.device_offset(), len, &mut bytes, &mut |_| true);
        if hit.is_some() {
            return extent.verify(bytes.into()).map(ExtentRead::Cached);
        }

        // An extent read may be given up and repeated. On a hard disk that jump would cost more than all
        // that this path saves.
        if self.config.is_rotational || self.io.extents.is_full() {
            return None;
        }
        Some(ExtentRead::Started(self.io.request_extent(extent)))
    }
}
