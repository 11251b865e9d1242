//! Recovery into a new copy stops at `backfillfull_ratio`, as backfill does.
//!
//! While a PG's log reaches back to its creation, an empty copy is filled by recovery. Recovery may go up to
//! `full_ratio`, since a copy that was away must be able to catch up. But a new disk that it took that far
//! would stop the writes of all its pools. Only objects that clients wait for go beyond.

use crate::api::PgCtx;
use crate::fullness::Fullness;
use crate::map::Member;
use crate::pg::Pg;
use types::{EVersion, HObject};

impl Pg {
    /// Notes which copies have never been complete, and forgets those that have become so.
    pub(crate) fn track_new_copies(&mut self, ctx: &PgCtx<'_>) {
        // They are looked for once in an interval, because 0.5 also zeroes `last_complete` for a repair.
        let mut copies = self.primary.transfers.new_copies.take().unwrap_or_else(|| {
            let is_new =
                |copy: &Member| self.info_of(*copy).is_some_and(|i| i.last_complete == EVersion::ZERO);
            self.primary.members.iter().copied().chain([self.whoami]).filter(is_new).collect()
        });

        copies.retain(|copy| self.lacks(*copy, EVersion::ZERO));
        self.primary.transfers.new_copies = Some(copies);
        self.primary.transfers.filling_paused.retain(|_, until| *until > ctx.mono);
    }

    fn is_new_copy(&self, copy: Member) -> bool {
        self.primary.transfers.new_copies.as_ref().is_some_and(|copies| copies.contains(&copy))
    }

    /// True when a client waits for the object's family.
    pub(crate) fn is_urgent(&self, oid: &HObject) -> bool {
        self.primary.urgent.contains(&oid.head())
    }

    /// True when the recovery of `oid` only fills a new copy.
    pub(crate) fn only_fills(&self, copy: Member, oid: &HObject) -> bool {
        self.is_new_copy(copy) && !self.is_urgent(oid)
    }

    /// True when `copy` has space for recovery, as far as we know.
    pub(crate) fn takes_recovery(&self, copy: Member, urgent: bool) -> bool {
        if self.is_out_of_space(copy, false) {
            return false;
        }
        if urgent || !self.is_new_copy(copy) {
            return true;
        }

        let has_refused = self.primary.transfers.filling_paused.contains_key(&copy);
        !has_refused && self.map.fullness(copy.osd) < Fullness::Backfill
    }
}
