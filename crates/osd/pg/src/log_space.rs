//! The space that a PG's log may take on an OSD that runs out of it.
//!
//! Nobody reserves space for log entries. Deletions must never wait, and even one that fails is logged: if it
//! were resent and ran again, it could remove what its client has written since. So each copy bounds its own
//! log by what its store has left, and gives up first what is least missed:
//!
//! 1. On a store that is four fifths full, all logs together take a fixed part of it. So logs alone never
//!    keep an OSD full.
//! 2. When records begin to use the store's reserve, a log keeps few entries. A replica that was away is then
//!    backfilled instead of recovered.
//! 3. When a quarter of the reserve is gone, a log remembers no more requests than it does already.
//!
//! On a disk of 100 GiB with 200 PGs only the second step changes anything.

use crate::api::PgCtx;
use crate::log::PgLog;
use crate::missing::Missing;
use crate::persist::{BATCH_ENTRIES, MetaDelta};
use crate::pg::Pg;
use types::EVersion;

/// What an entry takes of a store: its pages have mirrors, and a checkpoint writes them anew.
const ENTRY_BYTES: u64 = 2048;
/// The same for a dup in a batch.
const DUP_BYTES: u64 = 512;
/// The same for a dup with a key of its own, as peering stores it.
const SINGLE_DUP_BYTES: u64 = 1024;
/// The same for a missing object.
const MISSING_BYTES: u64 = 1024;
const ENTRIES_MIN: usize = 4;
const REQUESTS_MIN: usize = 32;

/// The bounds of one log on a store that is short of space.
struct LogLimits {
    entries: usize,
    /// Entries and dups together.
    requests: usize,
    /// In the third step: the requests that a log may remember even if it has fewer now.
    frozen_requests_min: Option<usize>,
}

fn count(bytes: u64, each: u64) -> usize {
    usize::try_from(bytes / each).unwrap_or(usize::MAX)
}

impl Pg {
    fn log_limits(&self, ctx: &PgCtx<'_>) -> Option<LogLimits> {
        let fs = ctx.store.statfs();
        if fs.available >= fs.total / 5 || planted!(self.cfg, LogsIgnoreSpace) {
            return None;
        }

        let spare = ctx.space.spare(&fs);
        let disk_share = fs.total / fs.collections.max(1);
        let reserve_share = fs.reserve / fs.collections.max(1);
        let entry_share = if spare < fs.reserve { reserve_share } else { disk_share };
        let is_frozen = spare < fs.reserve / 4 * 3;
        Some(LogLimits {
            entries: count(entry_share / 8, ENTRY_BYTES).max(ENTRIES_MIN),
            requests: count(disk_share / 4, DUP_BYTES).max(REQUESTS_MIN),
            frozen_requests_min: is_frozen.then(|| count(reserve_share / 8, DUP_BYTES).max(REQUESTS_MIN)),
        })
    }

    /// How far to trim for `keep` entries. Clients' writes wait for a trim, so it takes one batch of dups at
    /// a time. Only what all members have, up to `stable`, may go.
    pub(crate) fn trim_point(&self, keep: usize, stable: EVersion) -> EVersion {
        let surplus = self.log.len().saturating_sub(keep);
        if surplus < BATCH_ENTRIES.min(keep) {
            return self.log.tail();
        }
        self.log.entries().nth(surplus - 1).map_or(self.log.tail(), |entry| entry.version.min(stable))
    }

    /// How far this copy's lack of space demands a trim.
    pub(crate) fn trim_point_for_space(&self, ctx: &PgCtx<'_>, stable: EVersion) -> EVersion {
        self.log_limits(ctx).map_or(EVersion::ZERO, |limits| self.trim_point(limits.entries, stable))
    }

    /// The number of requests that the log may remember after a trim up to `to`.
    pub(crate) fn requests_to_keep(&mut self, ctx: &PgCtx<'_>, to: EVersion) -> usize {
        let limits = self.log_limits(ctx);
        let frozen_min = limits.as_ref().and_then(|limits| limits.frozen_requests_min);
        self.frozen_requests =
            frozen_min.map(|min| self.frozen_requests.unwrap_or(self.log.requests()).max(min));

        let Some(limits) = limits else { return self.cfg.dups_tracked };
        let bound = limits.requests.min(self.frozen_requests.unwrap_or(usize::MAX));

        // The entries that stay may all be in flight, and it is the answered requests that clients resend.
        let least = self.log.entries_after(to).count() + REQUESTS_MIN;
        bound.max(least).min(self.cfg.dups_tracked)
    }

    /// The bytes by which peering may let this log grow. All PGs of the OSD may peer at once.
    fn peering_allowance(&self, ctx: &PgCtx<'_>) -> u64 {
        if planted!(self.cfg, LogsIgnoreSpace) {
            return u64::MAX;
        }

        let fs = ctx.store.statfs();
        let share = ctx.space.spare(&fs) / 2 / fs.collections.max(1);
        let unpromised = ctx.space.free(fs.available).min(fs.available);
        share.max(unpromised / 4)
    }

    /// True when there is space for so many more entries, and for dups that peering stores.
    pub(crate) fn has_space_for_log(&self, ctx: &PgCtx<'_>, entries: usize, dups: usize) -> bool {
        entries as u64 * ENTRY_BYTES + dups as u64 * SINGLE_DUP_BYTES <= self.peering_allowance(ctx)
    }

    /// True when there is space for the objects that peering has added to the `stored` missing set. The
    /// alternative is a backfill, so beyond its share a PG may take all but half of the reserve.
    pub(crate) fn has_space_for_missing(&self, ctx: &PgCtx<'_>, stored: &Missing) -> bool {
        let added = self.missing.len().saturating_sub(stored.len());
        added == 0 || self.has_space_for_missing_objects(ctx, added)
    }

    /// True when there is space for the records of so many more missing objects.
    pub(crate) fn has_space_for_missing_objects(&self, ctx: &PgCtx<'_>, count: usize) -> bool {
        let fs = ctx.store.statfs();
        let above_half_reserve = ctx.space.spare(&fs).saturating_sub(fs.reserve / 2);
        count as u64 * MISSING_BYTES <= above_half_reserve.max(self.peering_allowance(ctx))
    }

    /// Peering has made the log out of `stored` and another copy's. This adds the difference to `meta`. If
    /// that does not fit, the log is trimmed first, up to `trim_max` at most.
    pub(crate) fn store_merged_log(
        &mut self,
        ctx: &PgCtx<'_>,
        stored: &PgLog,
        trim_max: EVersion,
        meta: &mut MetaDelta,
    ) {
        let has_same_dups = stored.dups().eq(self.log.dups());
        let new_entries = self.log.entries().filter(|entry| stored.get(entry.version).is_none()).count();
        let new_dups = if has_same_dups { 0 } else { self.log.dups().count() };
        if self.has_space_for_log(ctx, new_entries, new_dups) {
            return meta.log_diff(stored, &self.log);
        }

        // The answers to recent requests matter most, so most of the space goes to dups.
        let allowance = self.peering_allowance(ctx);
        let entries = count(allowance / 4, ENTRY_BYTES).max(ENTRIES_MIN);
        let requests = if has_same_dups {
            stored.requests().saturating_add(count(allowance / 4 * 3, DUP_BYTES))
        } else {
            count(allowance / 4 * 3, SINGLE_DUP_BYTES).max(stored.requests())
        };
        let requests = requests.max(REQUESTS_MIN).min(self.cfg.dups_tracked);
        let newest_gone = self.log.entries().rev().nth(entries).map(|entry| entry.version);
        let (gone, gone_dups) = self.log.trim(newest_gone.unwrap_or_default().min(trim_max), requests);

        if has_same_dups {
            meta.entries_diff(stored, &self.log);
            meta.trimmed(ctx.level(), &self.log, &gone, &gone_dups);
        } else {
            meta.log_diff(stored, &self.log);
        }
    }
}
