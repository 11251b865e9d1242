//! The facts that a replica knows about its copy of a PG: [`PgInfo`] (Ceph's `pg_info_t`), [`PgHistory`]
//! (`pg_history_t`), [`PastInterval`]s (`PastIntervals`) and counters of objects.
//!
//! The encodings are private to loligo. They are used on our disks and between our OSDs only.

use crate::map::Placement;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::BTreeSet;
use types::{EVersion, Epoch, HObject, OsdId, SnapId, SpgId, Utime};

/// Declares a struct with its encoding.
///
/// Fields that a later version adds follow in a block `since VERSION { name: Type = default, }`, in ascending
/// order. An older program skips them, and drops them when it rewrites the record. So the default must be
/// safe at any time, and the code may rely on such a field only from the format level that brings it. A
/// record is written in the oldest version that holds it: with defaults, its bytes stay as they were.
macro_rules! record {
    (
        $(#[$doc:meta])* $name:ident, $what:literal { $($(#[$fdoc:meta])* $field:ident: $ty:ty),* $(,)? }
        $(since $version:literal {
            $($(#[$ldoc:meta])* $later:ident: $lty:ty = $default:expr),* $(,)?
        })*
    ) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub struct $name {
            $($(#[$fdoc])* pub $field: $ty,)*
            $($($(#[$ldoc])* pub $later: $lty,)*)*
        }
        impl $name {
            const VERSION: u8 = $crate::info::last_version(&[1, $($version),*]);
        }
        impl Default for $name {
            fn default() -> Self {
                $name { $($field: Default::default(),)* $($($later: $default,)*)* }
            }
        }
        impl Encode for $name {
            fn encode(&self, e: &mut Encoder) {
                let needed: &[u8] = &[1, $($(if self.$later == $default { 1 } else { $version },)*)*];
                let version = needed.iter().copied().max().unwrap_or(1);
                e.versioned(version, 1, |e| {
                    $(e.put(&self.$field);)*
                    $(if version >= $version { $(e.put(&self.$later);)* })*
                });
            }
        }
        impl Decode for $name {
            const MIN_SIZE: usize = 6;
            fn decode(d: &mut Decoder<'_>) -> Result<Self, DencError> {
                let (_version, mut d) = d.open($what, Self::VERSION)?;
                Ok($name {
                    $($field: d.get()?,)*
                    $($($later: if _version >= $version { d.get()? } else { $default },)*)*
                })
            }
        }
    };
}

pub(crate) use record;

/// The last of a record's versions. The build fails unless they count up from 1.
pub(crate) const fn last_version(versions: &[u8]) -> u8 {
    let mut count = 0;
    while count < versions.len() {
        assert!(versions[count] as usize == count + 1, "the versions of a record count up from 1");
        count += 1;
    }
    versions[count - 1]
}

record! {
    /// Object counters of a PG (the part of `object_stat_sum_t` that is kept per PG), changed by op deltas.
    PgCounters, "pg counters" {
        /// Heads and clones.
        num_objects: i64,
        /// Clones among them.
        num_clones: i64,
        /// Heads that are whiteouts.
        num_whiteouts: i64,
        /// Bytes of all objects (sizes, clones with their overlap counted once).
        num_bytes: i64,
        /// Objects with omap.
        num_objects_omap: i64,
        /// Bytes in omap, as far as known.
        num_omap_bytes: i64,
        /// Keys in omap, as far as known.
        num_omap_keys: i64,
        /// Read ops.
        num_rd: i64,
        /// KiB read.
        num_rd_kb: i64,
        /// Write ops.
        num_wr: i64,
        /// KiB written.
        num_wr_kb: i64,
        /// Bytes recovered.
        num_bytes_recovered: i64,
        /// Objects recovered.
        num_objects_recovered: i64,
    }
    since 2 {
        /// They are estimates, since a split. A scrub counts anew.
        invalid: bool = false,
    }
}

impl PgCounters {
    /// Adds a delta.
    pub fn add(&mut self, o: &PgCounters) {
        self.num_objects += o.num_objects;
        self.num_clones += o.num_clones;
        self.num_whiteouts += o.num_whiteouts;
        self.num_bytes += o.num_bytes;
        self.num_objects_omap += o.num_objects_omap;
        self.num_omap_bytes += o.num_omap_bytes;

        self.num_omap_keys += o.num_omap_keys;
        self.num_rd += o.num_rd;
        self.num_rd_kb += o.num_rd_kb;
        self.num_wr += o.num_wr;
        self.num_wr_kb += o.num_wr_kb;
        self.num_bytes_recovered += o.num_bytes_recovered;
        self.num_objects_recovered += o.num_objects_recovered;
    }
}

record! {
    /// The history on which the PG's members agree (`pg_history_t`). Two are merged by taking the later of
    /// each value.
    PgHistory, "pg history" {
        /// The PG was created in this epoch.
        epoch_created: Epoch,
        /// All acting members had durably activated in an interval that this epoch is in.
        last_epoch_started: Epoch,
        /// Start of that interval.
        last_interval_started: Epoch,
        /// All members were complete in this epoch: no older interval matters.
        last_epoch_clean: Epoch,
        /// Start of that interval.
        last_interval_clean: Epoch,
        /// Start of the current interval.
        same_interval_since: Epoch,
        /// Since when `up` is what it is.
        same_up_since: Epoch,
        /// Since when the acting primary is who it is, and the PG was neither split nor merged.
        same_primary_since: Epoch,
    }
}

impl PgHistory {
    /// Takes over what `other` knows better; true when anything changed.
    pub fn merge(&mut self, other: &PgHistory) -> bool {
        let before = self.clone();
        if self.epoch_created < other.epoch_created {
            self.epoch_created = other.epoch_created;
        }

        self.last_epoch_started = self.last_epoch_started.max(other.last_epoch_started);
        self.last_interval_started = self.last_interval_started.max(other.last_interval_started);
        self.last_epoch_clean = self.last_epoch_clean.max(other.last_epoch_clean);
        self.last_interval_clean = self.last_interval_clean.max(other.last_interval_clean);
        before != *self
    }
}

record! {
    /// One replica's summary of its copy (`pg_info_t`).
    PgInfo, "pg info" {
        pgid: SpgId,
        /// Newest log entry (applied; objects may be missing).
        last_update: EVersion,
        /// Every object change up to here is really in the local copy.
        last_complete: EVersion,
        /// Log entries are kept for versions above this.
        log_tail: EVersion,
        /// Newest user-visible version.
        last_user_version: u64,
        /// Interval in which this replica last activated.
        last_epoch_started: Epoch,
        /// Start of that interval.
        last_interval_started: Epoch,
        /// Objects up to here are present; [`HObject::MAX`] when the copy is whole.
        last_backfill: HObject,
        /// Object counters.
        counters: PgCounters,
        /// Shared history.
        history: PgHistory,
        /// Trimmed snapshots that the monitors do not know of yet.
        purged_snaps: BTreeSet<SnapId>,
        /// The PG's creation, three times: its scrub stamps while it has no record of scrubs.
        scrub_stamps: Vec<Utime>,
    }
    since 2 {
        /// The OSD was started from an old copy of its disk, and this copy has not been activated since. It
        /// may have acknowledged writes that it no longer has.
        is_outdated: bool = false,
    }
}

impl PgInfo {
    /// A whole, empty copy.
    pub fn new(pgid: SpgId) -> PgInfo {
        PgInfo { pgid, last_backfill: HObject::MAX, ..PgInfo::default() }
    }

    /// "Does not exist": the answer of an OSD without a copy.
    pub fn dne(&self) -> bool {
        self.history.epoch_created == Epoch(0)
    }

    /// Backfill of this copy has not finished.
    pub fn is_incomplete(&self) -> bool {
        !self.last_backfill.max
    }

    /// No change was ever recorded.
    pub fn is_empty(&self) -> bool {
        self.last_update.version == 0
    }

    /// True if the copy has changes, and has had no part in the PG since that was `created` anew.
    pub(crate) fn predates(&self, created: Epoch) -> bool {
        !self.is_empty() && self.last_update.epoch.max(self.last_epoch_started) < created
    }

    /// True when the copy lacks objects that its log names.
    pub fn has_missing(&self) -> bool {
        self.last_complete != self.last_update
    }
}

record! {
    /// A stretch of epochs with the same up and acting sets (`PastIntervals::pg_interval_t`).
    PastInterval, "past interval" {
        /// First epoch.
        first: Epoch,
        /// Last epoch.
        last: Epoch,
        /// Up set.
        up: Vec<OsdId>,
        /// Acting set.
        acting: Vec<OsdId>,
        /// Acting primary, or -1.
        primary: OsdId,
        /// Up primary, or -1.
        up_primary: OsdId,
        /// Writes may have been acknowledged in it.
        maybe_went_rw: bool,
    }
}

impl PastInterval {
    /// An interval that took no writes.
    pub(crate) fn new(first: Epoch, last: Epoch, placement: &Placement) -> PastInterval {
        PastInterval {
            first,
            last,
            up: placement.up.clone(),
            acting: placement.acting.clone(),
            primary: placement.acting_primary.unwrap_or(OsdId(-1)),
            up_primary: placement.up_primary.unwrap_or(OsdId(-1)),
            maybe_went_rw: false,
        }
    }
}

/// True when a PG must peer again between two placements (`PastIntervals::is_new_interval`), for the same PG
/// id. Splits and merges are not seen here.
pub fn is_new_interval(
    old: &Placement,
    new: &Placement,
    old_pool: Option<&crate::map::PoolView>,
    new_pool: Option<&crate::map::PoolView>,
) -> bool {
    old.acting_primary != new.acting_primary
        || old.acting != new.acting
        || old.up_primary != new.up_primary
        || old.up != new.up
        || match (old_pool, new_pool) {
            (Some(a), Some(b)) => {
                a.min_size != b.min_size
                    || a.size != b.size
                    || a.last_force_op_resend != b.last_force_op_resend
            }
            (None, None) => false,
            _ => true,
        }
}

#[cfg(test)]
mod record_tests {
    use denc::{Decode, Decoder, DencError, Encode, Encoder, Features, from_bytes_exact, to_bytes};

    record! { Old, "sample" { a: u32 } }
    record! { Middle, "sample" { a: u32 } since 2 { b: u64 = 7 } }
    record! { New, "sample" { a: u32 } since 2 { b: u64 = 7 } since 3 { c: bool = true } }

    fn read_as<T: Decode>(record: &impl Encode) -> T {
        from_bytes_exact(&to_bytes(record, Features::ALL)).unwrap()
    }

    #[test]
    fn a_later_field_has_its_default_in_an_older_record_and_is_skipped_by_an_older_reader() {
        assert_eq!(read_as::<New>(&Old { a: 1 }), New { a: 1, b: 7, c: true });
        assert_eq!(read_as::<New>(&Middle { a: 1, b: 2 }), New { a: 1, b: 2, c: true });

        let new = New { a: 1, b: 2, c: false };
        assert_eq!(read_as::<New>(&new), new);
        assert_eq!((read_as(&new), read_as(&new)), (Middle { a: 1, b: 2 }, Old { a: 1 }));
        assert_eq!(to_bytes(&New::default(), Features::ALL), to_bytes(&Old::default(), Features::ALL));
        assert_eq!(New::default(), New { a: 0, b: 7, c: true });
    }
}
