//! Snap trimming: the primary removes the clones of snapshots that the map has queued for removal.

use crate::api::{PgCtx, PgEffect};
use crate::persist::MetaDelta;
use crate::pg::{Pg, PgState};
use crate::primary_state::Then;
use crate::room::Cost;
use objstore::Transaction;

impl Pg {
    pub(crate) fn queue_snap_trims(&mut self) {
        if self.is_primary() && matches!(self.state, PgState::Activating | PgState::Active) {
            self.primary.snap_trimq =
                self.removed_snaps.difference(&self.info.purged_snaps).copied().collect();
        }
    }
    /// Trims one clone at a time; the next follows when it is durable.
    pub(crate) fn trim_snaps(&mut self, ctx: &mut PgCtx<'_>) {
        if self.primary.snap_trimming || !self.serves() || !self.primary.clean || self.map.no_snaptrim() {
            return;
        }
        if !self.snap_index_ready(ctx) {
            return;
        }
        while let Some(snap) = self.primary.snap_trimq.first().copied() {
            let clones =
                self.engine.clones_of(snap, self.cfg.snap_trim_per_tick.max(1), &*ctx.store, self.coll);
            let mut started = false;
            for clone in clones {
                if self.missing.contains_family(&clone) || self.is_degraded(&clone.head()) {
                    continue;
                }
                let Some(o) = self.with_exec(ctx, |engine, ex| engine.trim_snap(&clone, ex)) else {
                    continue;
                };
                if o.entries.is_empty() {
                    continue;
                }
                match self.submit(ctx, o, None, Cost::default(), vec![Then::SnapTrim]) {
                    Ok(()) => started = true,
                    Err(e) => ctx.out.push(PgEffect::ClusterLog {
                        error: true,
                        text: format!("pg {}: trimming {clone}: {e}", self.pgid),
                    }),
                }
                break;
            }
            if started {
                self.primary.snap_trimming = true;
                return;
            }
            // Nothing (left) for this one: done, as far as this PG goes.
            self.primary.snap_trimq.remove(&snap);
            self.info.purged_snaps.insert(snap);
            self.queue(ctx, Transaction::new(), MetaDelta::default(), Vec::new());
            self.share_history(ctx, false);
            ctx.out.push(PgEffect::StatsDirty);
        }
    }
}
