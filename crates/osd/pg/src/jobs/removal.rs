//! The removal of a copy, a few objects at a time.
//!
//! The first transaction sets `last_backfill` back to the start. From then on the copy is a stray that was
//! never filled, which no primary takes for data. So the removal needs no record of its own: a restart or a
//! new interval ends it, and the next primary that is clean requests it again. If the copy is wanted again
//! instead, it is backfilled, and keeps the objects that are left.
//!
//! The copy of a deleted pool needs no such mark. The stored maps tell every start to go on.

use crate::api::{PgCtx, PgEffect};
use crate::budget::Job;
use crate::fullness::Fullness;
use crate::jobs::state::{Removal, RemovalStep};
use crate::map::Placement;
use crate::persist::{MetaDelta, is_user_object};
use crate::pg::{OnCommit, Pending, Pg, PgState};
use crate::primary_state::Primary;
use objstore::{CommitToken, Fetch, Transaction, TxnOp, attempt};
use types::HObject;

/// The price of an object's removal, in bytes of the budget.
const OBJECT_COST: u64 = 16 << 10;

impl Pg {
    /// True while the copy is being removed.
    pub fn is_being_removed(&self) -> bool {
        self.jobs.removal.is_some()
    }

    /// The primary does not need this copy.
    pub(crate) fn remove_stray(&mut self, ctx: &mut PgCtx<'_>) {
        if self.is_being_removed() {
            return;
        }

        let mut meta = MetaDelta::default();
        meta.missing_diff(&std::mem::take(&mut self.missing), &self.missing);
        self.info.last_backfill = HObject::MIN;
        self.complete_to();
        self.queue(ctx, Transaction::new(), meta, Vec::new());
        self.begin_removal(ctx);
    }

    /// The pool is gone.
    pub(crate) fn remove_with_pool(&mut self, ctx: &mut PgCtx<'_>) {
        self.retire(ctx);
        self.placement = Placement::default();
        self.begin_removal(ctx);
    }

    fn begin_removal(&mut self, ctx: &mut PgCtx<'_>) {
        self.jobs.removal = Some(Removal { next: self.first_user_object(), step: RemovalStep::Unpaid });
        self.removal_step(ctx);
    }

    pub(crate) fn removal_committed(&mut self, ctx: &mut PgCtx<'_>) {
        if let Some(removal) =
            self.jobs.removal.as_mut().filter(|r| matches!(r.step, RemovalStep::Committing))
        {
            removal.step = RemovalStep::Unpaid;
        }
        self.removal_step(ctx);
    }

    pub(crate) fn removal_step(&mut self, ctx: &mut PgCtx<'_>) {
        if self.reset_due && self.state != PgState::Gone {
            return;
        }
        let Some(removal) = &self.jobs.removal else { return };
        let max = self.cfg.removal_step;

        // Where space is short, clients gain more by the removal than they lose.
        let needs_space = self.map.fullness(self.whoami.osd) != Fullness::Free;
        let mut fetch = match &removal.step {
            RemovalStep::Reading(fetch) if !fetch.is_pending() => fetch.clone(),
            RemovalStep::Unpaid if needs_space || ctx.take_budget(Job::Removal, OBJECT_COST * max as u64) => {
                Fetch::new(self.coll)
            }
            _ => return,
        };

        let from = removal.next.clone();
        let planned = attempt(&*ctx.store, &mut fetch, || {
            let mut txn = Transaction::new();
            let mut page = ctx.store.list(self.coll, &from, max + 1).unwrap_or_default();
            let next = if page.len() > max { page.pop() } else { None };
            match next {
                Some(_) => {
                    let objects = page.iter().filter(|oid| is_user_object(self.pgid, oid));
                    objects.for_each(|oid| self.remove_object(ctx, oid, &mut txn));
                }
                None => txn.push(TxnOp::RemoveColl { coll: self.coll }),
            }

            ctx.store.prepare(&txn);
            (txn, next)
        });

        match planned {
            None => self.jobs.removal = Some(Removal { next: from, step: RemovalStep::Reading(fetch) }),
            Some((txn, Some(next))) => {
                self.jobs.removal = Some(Removal { next, step: RemovalStep::Committing });
                self.queue_removal(ctx, txn, OnCommit::RemovalStep);
            }
            Some((txn, None)) => {
                self.jobs.removal = None;
                self.retire(ctx);
                self.queue_removal(ctx, txn, OnCommit::Removed);
            }
        }
    }

    /// The copy takes part in nothing any more. Messages that wait stay for [`Pg::take_held`]: a primary
    /// that has queried this copy waits until somebody answers.
    fn retire(&mut self, ctx: &mut PgCtx<'_>) {
        self.primary = Primary::default();
        self.waiting_for_active.clear();
        self.jobs.aside.clear();
        self.engine.forget_watches();
        self.drop_reservations(ctx);
        self.state = PgState::Gone;
    }

    /// Without the info: it must keep the epoch of a map that has the pool.
    fn queue_removal(&mut self, ctx: &mut PgCtx<'_>, txn: Transaction, action: OnCommit) {
        *ctx.next_token += 1;
        let token = CommitToken(*ctx.next_token);
        if let Err(e) = ctx.store.queue(txn, token) {
            ctx.out.push(PgEffect::StoreFailed(format!("pg {}: {e}", self.pgid)));
        }
        self.pending.push_back(Pending { token, interval: self.interval(), actions: vec![action] });
    }
}
