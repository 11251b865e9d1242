//! Objects that exist in the index alone, to measure stores that are too large to write.

use crate::Store;
use crate::device::UNIT_BYTES;
use crate::node::UnitLocation;
use objstore::{CollId, StoreError};
use types::HObject;

/// Creates an object of zeros that has an extent for each of its `units`: every second unit from `first` on.
/// These must be free, and read as zeros. Nothing is journaled: it is durable with the next checkpoint.
pub fn add_scattered(
    store: &mut Store,
    coll: CollId,
    oid: &HObject,
    first: u64,
    units: u64,
) -> Result<(), StoreError> {
    let s = store.state.get_mut();
    let crc = crc32c::crc32c(&[0; UNIT_BYTES as usize]);
    let object_id = s.lookup_or_create(coll, oid)?;
    let cur = s.cur;

    for i in 0..units {
        let unit = first + 2 * i;
        if !s.space.claim(&mut s.io, (unit, 1)) {
            return Err(StoreError::Full);
        }
        s.set_unit(object_id, i, UnitLocation::Disk(unit, crc), None)?;
    }

    s.node_mut(object_id).rec_mut(cur).size = units * UNIT_BYTES;
    Ok(())
}
