//! Two PGs merge (`PG::merge_from`).
//!
//! Their logs cannot be joined, so all members must first agree on the contents:
//! 1. The map announces the merge. Both PGs peer and recover, but change nothing (`premerge`). They never
//!    count as clean then, so no copy is removed, and no past interval is forgotten.
//! 2. Their common primary tells the monitors the two versions that every member has durably.
//! 3. The map that merges them names these versions. Where an OSD has both PGs at them, it has the merged PG,
//!    whole. Any other copy is kept, and is of use only to backfill.

use crate::api::PgCtx;
use crate::hash_range::{descendants, half_of};
use crate::info::{PgHistory, PgInfo};
use crate::log::{LogDup, PgLog, dups_of};
use crate::map::ClusterMap;
use crate::persist::{self, MetaDelta};
use crate::pg::{Pg, PgInit, PgState};
use objstore::{CollId, StoreError, Transaction, TxnOp};
use std::sync::Arc;
use std::time::Duration;
use types::pool::PgMergeMeta;
use types::{EVersion, Epoch, HObject, SpgId};

/// What a primary says of its PG's part in an announced merge.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MergeReadiness {
    /// It peers or recovers.
    Soon,
    /// It would keep clients waiting for long: the merge should be called off.
    Refused,
    /// Every member is whole.
    Ready(ReadyToMerge),
}

/// The state that all members of a PG have durably, and keep until the merge or its cancellation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReadyToMerge {
    /// The newest change.
    pub version: EVersion,
    /// When these members activated.
    pub last_epoch_started: Epoch,
    /// When the PG was last clean.
    pub last_epoch_clean: Epoch,
}

impl Pg {
    /// The map announces a merge of this PG.
    pub(crate) fn is_premerge(&self) -> bool {
        self.pool.as_ref().is_some_and(|p| p.announces_merge_of(self.pgid.pg))
    }

    /// For the primary of a PG whose merge is announced.
    pub fn merge_readiness(&self, mono: Duration) -> MergeReadiness {
        let p = &self.primary;
        match self.state {
            _ if self.reset_due || !self.is_premerge() => return MergeReadiness::Soon,
            PgState::Active => {}
            PgState::Down | PgState::Incomplete | PgState::WaitActingChange => {
                return MergeReadiness::Refused;
            }
            _ => return MergeReadiness::Soon,
        }

        let moves = !p.backfill_targets.is_empty() || p.wanted_acting.is_some();
        if moves || self.acting().count() < self.size() {
            return MergeReadiness::Refused;
        }

        let older_may_serve = p.serving.waiting && mono < p.serving.wait_until;
        if older_may_serve || self.any_missing() || !self.pending.is_empty() {
            return MergeReadiness::Soon;
        }

        MergeReadiness::Ready(ReadyToMerge {
            version: self.info.last_update,
            last_epoch_started: self.info.history.last_epoch_started,
            last_epoch_clean: self.info.history.last_epoch_clean,
        })
    }

    /// Merges `parts` as `map`, their next one, requires. They are all copies here of the PG of `init` and of
    /// its [`descendants`], at least one; the others must have no collections. `last_merge` is the pool's in
    /// `map`. Newer maps and `ActMap` must follow.
    pub fn merge(
        mut parts: Vec<Pg>,
        init: PgInit,
        map: &Arc<dyn ClusterMap>,
        last_merge: &PgMergeMeta,
        ctx: &mut PgCtx<'_>,
    ) -> Result<Pg, StoreError> {
        let pgid = init.pgid;
        let before = parts.iter().filter_map(Pg::pg_num).max().unwrap_or(1);
        let after = map.pool(pgid.pg.pool).map_or(1, |p| p.pg_num);
        let sources: Vec<SpgId> = descendants(pgid, after, before).collect();
        // After a gap in the maps there may be several sources, and the pool remembers only its last merge.
        let agreed = matches!(sources[..], [source] if source.pg == last_merge.source_pgid);
        let is_ready = |p: &Pg| {
            let version = if p.pgid == pgid { last_merge.target_version } else { last_merge.source_version };
            !p.info.is_incomplete() && (p.info.last_update == version || planted!(p.cfg, MergeTrustsOldCopy))
        };
        let whole = agreed && parts.len() == 2 && parts.iter().all(is_ready);

        let mut txn = Transaction::new();
        for part in &mut parts {
            part.prepare_resize(ctx)?;
            part.take_resizing_map(map.clone());
            part.undo.discard(part.coll, |_| true, &mut txn);
            txn.push(TxnOp::Remove { coll: part.coll, oid: persist::meta_object(part.pgid) });
        }
        for absent in sources.iter().chain([&pgid]).filter(|id| parts.iter().all(|p| p.pgid != **id)) {
            txn.push(TxnOp::CreateColl { coll: CollId::Pg(*absent) });
        }
        for source in sources.iter().rev() {
            let (target, bits) = half_of(*source);
            txn.push(TxnOp::MergeColl { coll: CollId::Pg(*source), target, bits });
        }

        let mut info = PgInfo::new(pgid);
        info.history = merged_history(&parts, map.epoch(), agreed.then_some(last_merge));
        info.is_outdated = parts.iter().any(|p| p.info.is_outdated);
        let mut pg = Pg::assemble(init, map.clone(), map.placement(pgid.pg), info);
        pg.past = parts.iter().flat_map(|p| p.past.iter().cloned()).collect();
        pg.past.sort_by(|a, b| (a.last, a.first, &a.acting).cmp(&(b.last, b.first, &b.acting)));
        pg.past.dedup();
        pg.scrub = crate::jobs::scrub::Scrub::merge(parts.iter().map(|p| &p.scrub));
        (pg.stamps, pg.reported_seq) = (parts[0].stamps, parts[0].reported_seq);
        match &parts[..] {
            [a, b] if whole => pg.take_contents(a, b, last_merge),
            _ => pg.info.last_backfill = HObject::MIN,
        }
        pg.write_meta_object(pg.coll, &mut txn);
        pg.try_queue(ctx, txn, MetaDelta::default(), Vec::new())?;
        Ok(pg)
    }

    fn take_contents(&mut self, a: &Pg, b: &Pg, merge: &PgMergeMeta) {
        // Above all versions of both, so that no copy from before the merge can be recovered from this log.
        let version = merge.source_version.version.max(merge.target_version.version) + 1;
        let head = EVersion { epoch: merge.last_epoch_started, version };
        let remembered = if planted!(self.cfg, MergeForgetsRequests) { 0 } else { self.cfg.dups_tracked };
        let mut dups = [requests(&a.log, remembered), requests(&b.log, remembered)].concat();
        dups.sort_by_key(|d| (d.version, d.reqid));
        dups.dedup_by_key(|d| (d.version, d.reqid));
        self.log = PgLog::from_parts(head, Vec::new(), dups);

        // Objects that were found damaged since the PGs were ready.
        for (oid, item) in a.missing.iter().chain(b.missing.iter()) {
            self.missing.set(oid.clone(), item.clone());
        }

        let info = &mut self.info;
        let a = &a.info;
        let b = &b.info;
        (info.last_update, info.log_tail) = (head, head);
        info.last_user_version = a.last_user_version.max(b.last_user_version);
        info.last_epoch_started = info.history.last_epoch_started;

        info.last_interval_started = info.history.last_interval_started;
        info.counters = a.counters.clone();
        info.counters.add(&b.counters);
        info.counters.invalid |= b.counters.invalid;
        info.purged_snaps = a.purged_snaps.intersection(&b.purged_snaps).copied().collect();
        info.scrub_stamps = a.scrub_stamps.iter().zip(&b.scrub_stamps).map(|(a, b)| *a.min(b)).collect();
        self.complete_to();
    }
}

/// The newest `max` requests that a log remembers.
fn requests(log: &PgLog, max: usize) -> Vec<LogDup> {
    let mut all: Vec<LogDup> = log.dups().cloned().chain(log.entries().flat_map(dups_of)).collect();
    all.split_off(all.len().saturating_sub(max))
}

fn merged_history(parts: &[Pg], now: Epoch, merge: Option<&PgMergeMeta>) -> PgHistory {
    let oldest = |of: fn(&PgHistory) -> Epoch| parts.iter().map(|p| of(&p.info.history)).min().unwrap_or(now);
    // Members that came after the PGs were ready may have only one of them: peering must ask those of then.
    let started = merge.map_or(oldest(|h| h.last_epoch_started), |m| m.last_epoch_started);
    PgHistory {
        last_epoch_started: started,
        last_interval_started: oldest(|h| h.last_interval_started).min(started),
        last_epoch_clean: oldest(|h| h.last_epoch_clean),
        last_interval_clean: oldest(|h| h.last_interval_clean),
        same_interval_since: now,
        same_up_since: now,
        same_primary_since: now,
        ..parts[0].info.history.clone()
    }
}
