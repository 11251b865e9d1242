//! Background jobs of a PG. Each has its own state, and takes its I/O from the OSD's [`crate::Budget`].

mod backfill;
mod recovery;
mod snap_trim;

pub(crate) mod snap_index;
