//! The format level in use, as a key of the replicated state. Members and their stores read it, too.

use crate::kv::{Batch, Stored};
use crate::table::encoded;
use bytes::Bytes;
use denc::Decoder;

/// Absent at the first level.
pub const KEY: &str = "format/level";

/// The level that a value of [`KEY`] names. A value that does not decode counts as newer than any program.
pub fn of_value(value: Option<&[u8]>) -> u16 {
    let Some(value) = value else { return levels::FIRST };
    Decoder::new(&Bytes::copy_from_slice(value)).u16().unwrap_or(u16::MAX)
}

/// The level of a whole state.
pub fn of_state(keys: &Stored) -> u16 {
    of_value(keys.get(KEY).map(|b| &b[..]))
}

/// The level that a batch sets, if it does.
pub fn of_batch(batch: &Batch) -> Option<u16> {
    batch.changes.get(KEY).map(|value| of_value(value.as_deref()))
}

/// Makes a batch set the level.
pub fn put(batch: &mut Batch, level: impl levels::Level) {
    match level.number() {
        levels::FIRST => batch.delete(KEY),
        number => batch.put(KEY, encoded(&number)),
    }
}
