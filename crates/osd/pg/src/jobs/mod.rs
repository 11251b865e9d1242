//! Background jobs of a PG. Each has its own state, and takes its I/O from the OSD's [`crate::Budget`].

mod backfill;
mod backfill_target;
mod recovery;
mod removal;
mod reserve;
pub mod scrub;
mod snap_index;
mod snap_trim;
mod transfer;

pub(crate) use reserve::Reservation;
pub(crate) use snap_trim::SnapTrim;
pub(crate) use transfer::Transfers;

/// The state of jobs that is not a primary's for one interval.
#[derive(Default)]
pub(crate) struct Jobs {
    /// The state bits `FORCED_RECOVERY` and `FORCED_BACKFILL`. They last while this OSD leads.
    pub forced: u64,
    pub removal: Option<removal::Removal>,
    primary_request: Option<reserve::PrimaryRequest>,
}
