//! [`Scrub`]: a PG's state of scrubs and repairs, as a primary and as a member.

use super::findings::{Repair, ScrubFindings};
use super::messages::{ScrubMap, ScrubRecord, ScrubReserve, ScrubScan};
use super::scan::Scanner;
use super::schedule::ScrubKind;
use crate::map::Member;
use crate::missing::Missing;
use crate::persist::{PgError, meta_object};
use crate::status::state;
use bytes::Bytes;
use objstore::{CollId, Fetch, ObjectStore, TxnOp};
use osd_ops::inconsistent::Findings;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{EVersion, Epoch, HObject, SpgId};

/// The xattr of the meta object that holds the [`ScrubRecord`]. The info is written far more often.
const RECORD_ATTR: &[u8] = b"scrub";

/// A PG's state of scrubs and repairs.
#[derive(Default)]
pub(crate) struct Scrub {
    pub record: ScrubRecord,
    /// What the last scrub of this interval found.
    pub findings: Option<Findings>,
    pub(super) interval: Epoch,
    /// The members have been sent the record in this interval.
    pub(super) shared: bool,
    pub(super) request: Option<ScrubKind>,
    /// No scrub starts before then, after one that could not go on.
    pub(super) not_before: Duration,
    pub(super) last_id: u64,
    pub(super) run: Option<Box<Run>>,
    pub(super) member: Option<Box<Follower>>,
    /// Damaged copies that recovery is to replace.
    pub(super) damaged: BTreeSet<(HObject, Member)>,
    /// By head: objects that a scrub found absent or stale at any member, and left so.
    pub(super) gaps: BTreeMap<HObject, Vec<Repair>>,
    /// Those of the primary's `gaps` that this copy lacks. The store has them among the missing objects
    /// already, and the memory follows when the interval ends.
    pub(super) deferred_missing: Missing,
}

/// A member's part in a scrub.
pub(super) struct Follower {
    pub primary: Member,
    pub reserve: ScrubReserve,
    pub granted: bool,
    pub scanner: Option<Scanner>,
}

impl Scrub {
    pub fn load(store: &dyn ObjectStore, pgid: SpgId) -> Result<Scrub, PgError> {
        let stored = store.getattr(CollId::Pg(pgid), &meta_object(pgid), RECORD_ATTR)?;
        let record = stored.map(|bytes| denc::from_bytes_exact(&bytes)).transpose()?;
        Ok(Scrub { record: record.unwrap_or_default(), ..Scrub::default() })
    }

    /// For a part of a split PG. Any part may hold the bad objects, so each inherits the errors.
    pub fn split(&self, is_parent: bool) -> Scrub {
        let mut record = self.record.clone();
        if !is_parent {
            (record.objects_repaired, record.large_omap_objects) = (0, 0);
        }
        Scrub { record, request: self.request, ..Scrub::default() }
    }

    /// For a merged PG: the oldest stamps, and all errors.
    pub fn merge<'a>(parts: impl Iterator<Item = &'a Scrub> + Clone) -> Scrub {
        let request = parts.clone().filter_map(|part| part.request).max();
        let records = parts.map(|part| part.record.clone()).filter(|record| record.serial != EVersion::ZERO);
        Scrub { record: records.reduce(ScrubRecord::merge).unwrap_or_default(), request, ..Scrub::default() }
    }

    /// The change that stores the record, if there is one.
    pub fn save(&self, coll: CollId, pgid: SpgId) -> Option<TxnOp> {
        let name = Bytes::from_static(RECORD_ATTR);
        let value = denc::to_bytes(&self.record, denc::Features::ALL);
        (self.record.serial != EVersion::ZERO).then(|| TxnOp::SetAttr {
            coll,
            oid: meta_object(pgid),
            name,
            value,
        })
    }

    /// Its part of the PG's state.
    pub fn state_bits(&self) -> u64 {
        let kind = self.run.as_ref().filter(|run| run.has_begun()).map(|run| run.kind);
        let bits = [
            (kind.is_some(), state::SCRUBBING),
            (kind.is_some_and(ScrubKind::is_deep), state::DEEP_SCRUB),
            (kind == Some(ScrubKind::Repair) || !self.damaged.is_empty(), state::REPAIR),
            (self.record.errors() > 0, state::INCONSISTENT),
            (self.record.failed_repair, state::FAILED_REPAIR),
        ];
        bits.into_iter().filter(|(is_set, _)| *is_set).fold(0, |all, (_, bit)| all | bit)
    }

    pub fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

/// One scrub.
pub(super) struct Run {
    pub kind: ScrubKind,
    pub reserve: ScrubReserve,
    pub phase: Phase,
    /// All families up to this head have been judged.
    pub after: HObject,
    pub chunk: Option<Chunk>,
    /// The last chunk met writes, so the next is small.
    pub contended: bool,
    pub findings: ScrubFindings,
}

pub(super) enum Phase {
    /// Slots are lacking at these members. The first one is next, and may have been asked.
    Reserving {
        lacking: BTreeSet<Member>,
        requested: bool,
    },
    Sleeping {
        until: Duration,
    },
    /// Looks for the end of the next chunk.
    Listing(Fetch),
    /// The next round waits until no member lacks an object.
    Settling {
        since: Duration,
    },
    Scanning(Box<Round>),
}

pub(super) struct Chunk {
    pub end: HObject,
    /// Heads that need another round; `None` until the first has ended.
    pub pending: Option<BTreeSet<HObject>>,
    pub rounds: u64,
}

pub(super) struct Round {
    pub scan: ScrubScan,
    pub local: Scanner,
    pub maps: BTreeMap<Member, ScrubMap>,
    /// Heads that were changed or found damaged since it began.
    pub changed: BTreeSet<HObject>,
}

impl Run {
    pub fn has_begun(&self) -> bool {
        !matches!(self.phase, Phase::Reserving { .. })
    }

    /// The operator's request that it serves.
    pub fn request(&self) -> Option<ScrubKind> {
        self.reserve.requested.then_some(self.kind)
    }

    pub fn is_judged(&self, head: &HObject) -> bool {
        let in_chunk = |c: &Chunk| *head <= c.end && c.pending.as_ref().is_some_and(|p| !p.contains(head));
        *head <= self.after || self.chunk.as_ref().is_some_and(in_chunk)
    }
}
