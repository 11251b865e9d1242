//! The messages of a scrub, and the [`ScrubRecord`] that each copy stores.

use crate::info::{PgCounters, record};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder};
use std::collections::{BTreeMap, BTreeSet};
use types::{EVersion, HObject, Utime};

record! {
    /// The results of a PG's scrubs. Of two records, the one with the higher `serial` holds.
    ScrubRecord, "scrub record" {
        /// Map epoch and number of its last change; zero for none.
        serial: EVersion,
        /// End of the last scrub. Before the first, the time since which the PG can be scrubbed.
        stamp: Utime,
        /// The same for deep scrubs.
        deep_stamp: Utime,
        /// The same for scrubs that left no error.
        clean_stamp: Utime,
        /// The PG's version at `stamp`.
        version: EVersion,
        /// The PG's version at `deep_stamp`.
        deep_version: EVersion,
        /// Errors that any scrub sees.
        shallow_errors: u32,
        /// Errors that only a deep scrub sees.
        deep_errors: u32,
        /// The last repair left errors.
        failed_repair: bool,
        /// Objects with too large an omap.
        large_omap_objects: u32,
        /// Damaged copies that were replaced, after a scrub or a read.
        objects_repaired: u64,
    }
}

impl ScrubRecord {
    /// All errors that are known.
    pub fn errors(&self) -> u32 {
        self.shallow_errors.saturating_add(self.deep_errors)
    }

    pub(super) fn merge(self, other: ScrubRecord) -> ScrubRecord {
        ScrubRecord {
            serial: self.serial.max(other.serial),
            stamp: self.stamp.min(other.stamp),
            deep_stamp: self.deep_stamp.min(other.deep_stamp),
            clean_stamp: self.clean_stamp.min(other.clean_stamp),
            version: self.version.min(other.version),
            deep_version: self.deep_version.min(other.deep_version),
            shallow_errors: self.shallow_errors.saturating_add(other.shallow_errors),
            deep_errors: self.deep_errors.saturating_add(other.deep_errors),
            failed_repair: self.failed_repair || other.failed_repair,
            large_omap_objects: self.large_omap_objects.saturating_add(other.large_omap_objects),
            objects_repaired: self.objects_repaired + other.objects_repaired,
        }
    }
}

record! {
    /// The primary asks for one of the member's `osd_max_scrubs` slots.
    ScrubReserve, "scrub reserve" {
        /// Number of the scrub.
        id: u64,
        /// It reads all data.
        deep: bool,
        /// An operator asked for it.
        requested: bool,
    }
}
record! {
    /// The answer to [`ScrubReserve`]. It waits until a slot is free.
    ScrubGrant, "scrub grant" {
        /// Number of the scrub.
        id: u64,
        /// False when the member takes no scrub now.
        granted: bool,
    }
}
record! {
    /// The scrub is over.
    ScrubRelease, "scrub release" {
        /// Number of the scrub.
        id: u64,
    }
}
record! {
    /// The primary asks for a [`ScrubMap`] of some heads and their clones.
    ScrubScan, "scrub scan" {
        /// Number of the round.
        id: u64,
        /// Heads behind this one...
        after: HObject,
        /// ... up to and including this one.
        end: HObject,
        /// Only these of them; all when empty.
        heads: BTreeSet<HObject>,
        /// Digests are wanted.
        deep: bool,
        /// Writes wait for the scan, so it does not wait for the I/O budget.
        holds_writes: bool,
    }
    since 2 {
        /// Digests of shards are wanted, with the weights that this seed gives.
        parity_seed: Option<u32> = None,
    }
}

impl ScrubScan {
    pub(crate) fn covers(&self, head: &HObject) -> bool {
        *head > self.after && *head <= self.end && (self.heads.is_empty() || self.heads.contains(head))
    }
}

record! {
    /// One copy of an object, as a scan saw it.
    ScrubObject, "scrub object" {
        oid: HObject,
        /// Its size in the store.
        size: u64,
        /// All its xattrs.
        attrs: BTreeMap<Bytes, Bytes>,
        /// Size or xattrs could not be read.
        stat_error: bool,
        /// Data or omap could not be read, or failed its checksum.
        read_error: bool,
        /// CRC-32C of the data, from a deep scan.
        data_digest: Option<u32>,
        /// CRC-32C of the omap's header and pairs, from a deep scan.
        omap_digest: Option<u32>,
        /// Keys in the omap.
        omap_keys: u64,
        /// Bytes of its values.
        omap_bytes: u64,
    }
    since 2 {
        /// The digest of a shard, for the check of parity.
        parity_digest: Option<Bytes> = None,
    }
}
record! {
    /// The answer to [`ScrubScan`].
    ScrubMap, "scrub map" {
        /// Number of the round.
        id: u64,
        /// The objects, ascending.
        objects: Vec<ScrubObject>,
        /// The objects could not be listed: an absent one proves nothing.
        failed: bool,
    }
}
record! {
    /// The member's copy of an object is bad: it counts as missing until recovery has replaced it.
    ScrubDamaged, "scrub damaged" {
        oid: HObject,
        /// The version of the good copies.
        need: EVersion,
    }
    since 2 {
        /// It counts as missing only from the next interval on. From level 4 on.
        is_deferred: bool = false,
    }
}
record! {
    /// The sender's record. A member that has a newer one answers with that.
    ScrubShare, "scrub share" {
        record: ScrubRecord,
        /// Copies of the receiver that have just been repaired.
        repaired: u32,
        /// Corrected counters, and the version at which they hold.
        counters: Option<(EVersion, PgCounters)>,
    }
}
