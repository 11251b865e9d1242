//! Snap trimming: the primary removes the clones of snapshots that the map has queued for removal, one clone
//! at a time.
//!
//! A snapshot without further clones is *purged*. The PG's info lists these until the monitors have taken
//! them off the queue. That list is stored and sent whole, so it grows by the batch.

use crate::api::{PgCtx, PgEffect};
use crate::budget::{BudgetRequest, Job};
use crate::persist::{MetaDelta, prepare_logged};
use crate::pg::{OnCommit, Pg, PgState};
use crate::primary_state::AfterCommit;
use crate::space::Cost;
use crate::status::state;
use objstore::{Fetch, Transaction, attempt};
use std::time::Duration;
use types::{Errno, HObject, SnapId};

/// Clones that are looked at for one that can be trimmed now.
const CANDIDATES: usize = 16;
/// The price of a clone's trimming, in bytes of the budget. Each member does the same work.
const CLONE_COST: u64 = 256 << 10;
/// The price of the search for a snapshot's clones.
const SNAP_COST: u64 = 1 << 10;
/// Snapshots that could not be trimmed are tried again after this.
const FAILED_RETRY: Duration = Duration::from_secs(300);

enum Progress {
    Reading,
    Waiting,
    /// A clone was found that cannot be trimmed. The search goes on without it.
    Skipped,
    /// No clone is left that could be trimmed.
    Done,
}

impl Pg {
    /// Takes the next batch of snapshots from the map, once the last one is done.
    pub(crate) fn queue_snap_trims(&mut self) {
        if !self.is_primary() || !matches!(self.state, PgState::Activating | PgState::Active) {
            return;
        }

        let removed = self.map.removed_snaps(self.pgid.pg.pool);
        let queue = &mut self.primary.snap_trimq;
        let trim = &mut self.primary.snap_trim;
        if queue.first().is_some_and(|snap| !removed.contains(snap.0)) {
            trim.skipped.clear();
        }
        queue.retain(|snap| removed.contains(snap.0));
        if !queue.is_empty() {
            return;
        }

        // All PGs work on the same window of the queue, since the monitors drop only what all have purged.
        let all = removed.iter().flat_map(|(first, count)| first..first + count).map(SnapId);
        let window = all.take(self.cfg.snap_trim_window);
        let is_due = |snap: &SnapId| {
            !self.info.purged_snaps.contains(snap)
                && !trim.purged.contains(snap)
                && !trim.failed.contains(snap)
        };
        queue.extend(window.filter(is_due).take(self.cfg.snap_trim_batch));
    }

    /// The [`state`] bits of snap trimming.
    pub(crate) fn snap_trim_state(&self) -> u64 {
        let trim = &self.primary.snap_trim;
        let error = if trim.failed.is_empty() { 0 } else { state::SNAPTRIM_ERROR };
        if self.primary.snap_trimming {
            error | state::SNAPTRIM
        } else if !self.primary.snap_trimq.is_empty() || !trim.purged.is_empty() {
            error | state::SNAPTRIM_WAIT
        } else {
            error
        }
    }

    /// The number of removed snapshots that this PG has not purged.
    pub(crate) fn snap_trim_backlog(&self) -> u64 {
        if self.snap_trim_state() == 0 {
            return 0;
        }

        let removed = self.map.removed_snaps(self.pgid.pg.pool);
        let purged = self.info.purged_snaps.iter().filter(|snap| removed.contains(snap.0)).count();
        removed.len() - purged as u64
    }

    /// Trims one clone, or stores one batch of purged snapshots. The next step follows when that is durable.
    pub(crate) fn trim_snaps(&mut self, ctx: &mut PgCtx<'_>) {
        if self.primary.snap_trimming || !self.serves() || !self.primary.clean || self.map.no_snaptrim() {
            return;
        }
        if !self.snap_index_ready(ctx) || self.primary.snap_trim.fetch.as_ref().is_some_and(Fetch::is_pending)
        {
            return;
        }

        let trim = &mut self.primary.snap_trim;
        if !trim.failed.is_empty() && ctx.mono >= trim.retry_at {
            trim.failed.clear();
            trim.skipped.clear();
            self.queue_snap_trims();
        }

        while !self.is_batch_full()
            && let Some(snap) = self.primary.snap_trimq.first().copied()
        {
            let mut fetch = self.primary.snap_trim.fetch.take().unwrap_or_else(|| Fetch::new(self.coll));
            match self.trim_one(ctx, snap, &mut fetch) {
                Progress::Reading => {
                    self.primary.snap_trim.fetch = Some(fetch);
                    return;
                }
                Progress::Waiting => return,
                Progress::Skipped => continue,
                Progress::Done => {}
            }

            self.primary.snap_trimq.remove(&snap);
            let trim = &mut self.primary.snap_trim;
            trim.skipped.clear();
            if !trim.failed.contains(&snap) {
                trim.purged.insert(snap);
            }
        }

        self.store_purged_snaps(ctx);
    }

    /// Clones count too, so that a large snapshot does not hold back the news of those before it.
    fn is_batch_full(&self) -> bool {
        let trim = &self.primary.snap_trim;
        !trim.purged.is_empty() && trim.purged.len() + trim.clones_trimmed >= self.cfg.snap_trim_batch
    }

    fn store_purged_snaps(&mut self, ctx: &mut PgCtx<'_>) {
        let count = self.primary.snap_trim.purged.len() as u64;
        if count == 0 {
            // All snapshots of a batch may have failed.
            if std::mem::take(&mut self.primary.snap_trim.has_new_failure) {
                self.queue_snap_trims();
            }
            return;
        }

        let request = BudgetRequest { job: Job::SnapTrim, begins_item: false, not_before: Duration::ZERO };
        if !ctx.request_budget(request, count * SNAP_COST) {
            return;
        }

        // Only one map says that the monitors have dropped a snapshot, and we may have skipped that map.
        let removed = self.map.removed_snaps(self.pgid.pg.pool);
        self.info.purged_snaps.append(&mut self.primary.snap_trim.purged);
        self.info.purged_snaps.retain(|snap| removed.contains(snap.0));

        self.primary.snap_trim.clones_trimmed = 0;
        self.primary.snap_trimming = true;
        self.queue(ctx, Transaction::new(), MetaDelta::default(), vec![OnCommit::PurgedSnaps]);
        self.share_history(ctx, false);
        ctx.out.push(PgEffect::StatsDirty);
    }

    pub(crate) fn purged_snaps_committed(&mut self, ctx: &mut PgCtx<'_>) {
        self.primary.snap_trimming = false;
        self.queue_snap_trims();
        self.trim_snaps(ctx);
    }

    fn trim_one(&mut self, ctx: &mut PgCtx<'_>, snap: SnapId, fetch: &mut Fetch) -> Progress {
        let store = &*ctx.store;
        let max = CANDIDATES + self.primary.snap_trim.skipped.len();
        let mut clones = match attempt(store, fetch, || self.engine.clones_of(snap, max, store, self.coll)) {
            None => return Progress::Reading,
            Some(Ok(clones)) => clones,
            Some(Err(errno)) => {
                self.fail_snap(ctx, snap, &format!("its clones cannot be listed: {errno}"));
                return Progress::Done;
            }
        };
        clones.retain(|clone| !self.primary.snap_trim.skipped.contains(clone));

        let is_done = clones.is_empty();
        for clone in clones {
            // A trim rewrites the head's metadata, so a stale head would become the newest.
            self.mark_gaps_missing(ctx, &clone.head());
            if !self.missing.contains_family(&clone) && !self.is_degraded(&clone.head()) {
                return self.trim_clone(ctx, snap, clone, fetch);
            }
        }

        if is_done { Progress::Done } else { Progress::Waiting }
    }

    fn trim_clone(
        &mut self,
        ctx: &mut PgCtx<'_>,
        snap: SnapId,
        clone: HObject,
        fetch: &mut Fetch,
    ) -> Progress {
        if !self.primary.snap_trim.paid && !ctx.take_budget(Job::SnapTrim, CLONE_COST) {
            return Progress::Waiting;
        }
        self.primary.snap_trim.paid = true;

        let trimmed = self.with_exec(ctx, |engine, exec| {
            attempt(exec.store, fetch, || {
                // A clone that only we have lost fails below. The replicas would keep theirs for good.
                if osd_ops::snap::is_only_in_index(exec.store, exec.coll, &clone)? {
                    return Ok(None);
                }

                let change = engine.trim_snap(&clone, exec)?;
                prepare_logged(exec.store, exec.pgid, &change.txn, &change.entries);
                Ok::<_, Errno>(Some(change))
            })
        });
        let Some(trimmed) = trimmed else { return Progress::Reading };
        self.primary.snap_trim.paid = false;

        match trimmed {
            Ok(Some(change)) => {
                match self.submit(ctx, change, None, Cost::default(), vec![AfterCommit::SnapTrim]) {
                    Ok(()) => {
                        self.primary.snap_trimming = true;
                        self.primary.snap_trim.clones_trimmed += 1;
                    }
                    Err(e) => {
                        let text = format!("pg {}: trimming {clone}: {e}", self.pgid);
                        ctx.out.push(PgEffect::ClusterLog { error: true, text });
                    }
                }
                return Progress::Waiting;
            }
            // Only the index names this clone, so it holds no space.
            Ok(None) => {}
            Err(errno) => self.fail_snap(ctx, snap, &format!("the metadata of {clone} is damaged: {errno}")),
        }

        self.primary.snap_trim.skipped.insert(clone);
        Progress::Skipped
    }

    /// The snapshot stays in the map's queue. If it counted as purged, its clones would never be removed.
    fn fail_snap(&mut self, ctx: &mut PgCtx<'_>, snap: SnapId, cause: &str) {
        let trim = &mut self.primary.snap_trim;
        trim.retry_at = ctx.mono + FAILED_RETRY;
        trim.has_new_failure = true;

        if trim.failed.insert(snap) {
            let text = format!("pg {}: cannot trim snapshot {}, since {cause}", self.pgid, snap.0);
            ctx.out.push(PgEffect::ClusterLog { error: true, text });
        }
    }
}
