//! Snap trimming: the primary removes the clones of snapshots that the map has queued for removal, one clone
//! at a time.

use crate::api::{PgCtx, PgEffect};
use crate::budget::Job;
use crate::persist::{MetaDelta, prepare_logged};
use crate::pg::{Pg, PgState};
use crate::primary_state::AfterCommit;
use crate::space::Cost;
use objstore::{Fetch, Transaction, attempt};
use types::SnapId;

/// Clones that are looked at for one that can be trimmed now.
const CANDIDATES: usize = 16;
/// The price of a clone's trimming, in bytes of the budget. Each member does the same work.
const CLONE_COST: u64 = 256 << 10;

enum Progress {
    Reading,
    Waiting,
    Purged,
}

impl Pg {
    pub(crate) fn queue_snap_trims(&mut self) {
        if self.is_primary() && matches!(self.state, PgState::Activating | PgState::Active) {
            self.primary.snap_trimq =
                self.removed_snaps.difference(&self.info.purged_snaps).copied().collect();
        }
    }

    /// Trims one clone; the next follows when that is durable.
    pub(crate) fn trim_snaps(&mut self, ctx: &mut PgCtx<'_>) {
        if self.primary.snap_trimming || !self.serves() || !self.primary.clean || self.map.no_snaptrim() {
            return;
        }
        if !self.snap_index_ready(ctx) || self.primary.snap_trim.fetch.as_ref().is_some_and(Fetch::is_pending)
        {
            return;
        }

        while let Some(snap) = self.primary.snap_trimq.first().copied() {
            let mut fetch = self.primary.snap_trim.fetch.take().unwrap_or_else(|| Fetch::new(self.coll));
            match self.trim_one(ctx, snap, &mut fetch) {
                Progress::Reading => {
                    self.primary.snap_trim.fetch = Some(fetch);
                    return;
                }
                Progress::Waiting => return,
                Progress::Purged => {}
            }

            self.primary.snap_trimq.remove(&snap);
            self.info.purged_snaps.insert(snap);
            self.queue(ctx, Transaction::new(), MetaDelta::default(), Vec::new());
            self.share_history(ctx, false);
            ctx.out.push(PgEffect::StatsDirty);
        }
    }

    fn trim_one(&mut self, ctx: &mut PgCtx<'_>, snap: SnapId, fetch: &mut Fetch) -> Progress {
        let store = &*ctx.store;
        let Some(clones) =
            attempt(store, fetch, || self.engine.clones_of(snap, CANDIDATES, store, self.coll))
        else {
            return Progress::Reading;
        };

        let mut progress = Progress::Purged;
        for clone in clones {
            // A trim rewrites the head's metadata, so a stale head would become the newest.
            self.mark_gaps_missing(ctx, &clone.head());
            if self.missing.contains_family(&clone) || self.is_degraded(&clone.head()) {
                progress = Progress::Waiting;
                continue;
            }
            if !self.primary.snap_trim.paid && !ctx.take_budget(Job::SnapTrim, CLONE_COST) {
                return Progress::Waiting;
            }

            self.primary.snap_trim.paid = true;
            let trimmed =
                self.with_exec(ctx, |engine, ex| attempt(ex.store, fetch, || engine.trim_snap(&clone, ex)));
            let Some(trimmed) = trimmed else { return Progress::Reading };
            let Some(change) = trimmed.filter(|change| !change.entries.is_empty()) else { continue };
            let store = &*ctx.store;
            if attempt(store, fetch, || prepare_logged(store, self.pgid, &change.txn, &change.entries))
                .is_none()
            {
                return Progress::Reading;
            }

            self.primary.snap_trim.paid = false;
            match self.submit(ctx, change, None, Cost::default(), vec![AfterCommit::SnapTrim]) {
                Ok(()) => self.primary.snap_trimming = true,
                Err(e) => ctx.out.push(PgEffect::ClusterLog {
                    error: true,
                    text: format!("pg {}: trimming {clone}: {e}", self.pgid),
                }),
            }

            return Progress::Waiting;
        }

        progress
    }
}
