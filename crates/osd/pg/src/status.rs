//! [`PgStatus`]: what a PG reports of itself; osd-core turns it into `pg_stat_t`.

use crate::info::PgCounters;
use std::collections::BTreeSet;
pub use types::pgstat::pg_state as state;
use types::{EVersion, Epoch, OsdId, SnapId, SpgId, Utime};

/// A primary's report on its PG.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PgStatus {
    pub pgid: SpgId,
    /// [`state`] bits.
    pub state: u64,
    /// Newest version.
    pub version: EVersion,
    /// Counts reports up.
    pub reported_seq: u64,
    /// Map epoch of the report.
    pub reported_epoch: Epoch,
    /// Up set.
    pub up: Vec<OsdId>,
    /// Acting set.
    pub acting: Vec<OsdId>,
    /// First of up.
    pub up_primary: Option<OsdId>,
    /// The OSD that leads.
    pub acting_primary: Option<OsdId>,
    /// Object counters.
    pub counters: PgCounters,
    /// Object copies that should be somewhere and are not.
    pub objects_degraded: u64,
    /// Copies at the wrong place.
    pub objects_misplaced: u64,
    /// Objects that no copy is known of.
    pub objects_unfound: u64,
    /// Sum over members of what they miss.
    pub objects_missing: u64,
    /// Entries in the log.
    pub log_size: u64,
    /// Log tail.
    pub log_start: EVersion,
    /// OSDs that peering waits for.
    pub blocked_by: Vec<OsdId>,
    /// Epoch of creation.
    pub created: Epoch,
    /// Newest epoch in which the PG was clean.
    pub last_epoch_clean: Epoch,
    /// Start of the interval.
    pub mapping_epoch: Epoch,
    /// Trimmed snapshots for the monitors to record.
    pub purged_snaps: BTreeSet<SnapId>,
    /// Snapshots that are queued for trimming.
    pub snaptrimq_len: u64,
    /// The members of a degraded PG that lack no object.
    pub complete_members: Vec<crate::Member>,
    pub backfill_targets: Vec<crate::Member>,
    /// The results of its scrubs.
    pub scrub: crate::scrub_msg::ScrubRecord,
    /// When it was last active, clean, changed, ... (`last_*` of `pg_stat_t`).
    pub stamps: PgStamps,
}

/// Times of a [`PgStatus`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PgStamps {
    /// Last report.
    pub last_fresh: Utime,
    /// Last change of state.
    pub last_change: Utime,
    /// Last time active.
    pub last_active: Utime,
    /// Last time peered.
    pub last_peered: Utime,
    /// Last time clean.
    pub last_clean: Utime,
    /// Last time not stale.
    pub last_unstale: Utime,
    /// Last time not degraded.
    pub last_undegraded: Utime,
    /// Last time with the full number of copies.
    pub last_fullsized: Utime,
    /// When it last became active.
    pub last_became_active: Utime,
}
