//! Messages of other copies that wait for this OSD's device.
//!
//! Invariant: a PG handles its messages in order, so all that arrive wait behind the first that missed. The
//! changes among them start their reads at once.

use crate::api::PgCtx;
use crate::map::Member;
use crate::msg::{PgMsg, RepOp};
use crate::persist::prepare_logged;
use crate::pg::Pg;
use crate::wait_state::Stalled;
use objstore::{Fetch, Transaction, attempt};
use types::Epoch;

/// So many waiting messages start their reads before their turn.
const PREFETCH_MESSAGES: usize = 64;

impl Pg {
    /// Handles a message of a map that we have, now or when its turn comes.
    pub(crate) fn handle_or_stall(&mut self, ctx: &mut PgCtx<'_>, from: Member, epoch: Epoch, msg: PgMsg) {
        let mut fetch = Fetch::new(self.coll);
        let left = match self.stalled.is_empty() {
            true => self.dispatch(ctx, from, epoch, msg, &mut fetch),
            false => Some(msg),
        };
        if let Some(msg) = left {
            self.stalled.push_back(Stalled { from, epoch, msg, fetch, prefetched: false });
            self.prefetch_stalled(ctx);
        }
    }

    /// Reads of the device have ended.
    pub(crate) fn resume_stalled(&mut self, ctx: &mut PgCtx<'_>) {
        if self.reset_due {
            return;
        }

        while self.stalled.front().is_some_and(|s| !s.fetch.is_pending()) {
            let mut first = self.stalled.pop_front().expect("just seen");
            if let Some(msg) = self.dispatch(ctx, first.from, first.epoch, first.msg, &mut first.fetch) {
                self.stalled.push_front(Stalled { msg, ..first });
                break;
            }
        }

        self.prefetch_stalled(ctx);
    }

    fn prefetch_stalled(&mut self, ctx: &PgCtx<'_>) {
        let mut stalled = std::mem::take(&mut self.stalled);
        for s in stalled.iter_mut().skip(1).take(PREFETCH_MESSAGES) {
            if let PgMsg::RepOp(r) = &s.msg
                && !s.prefetched
                && !s.fetch.is_pending()
            {
                s.prefetched = self.prepare_rep_op(ctx, r, &mut s.fetch);
            }
        }

        self.stalled = stalled;
    }

    /// False when a message that changes the log has to wait for the store.
    pub(crate) fn prepare_message(&self, ctx: &PgCtx<'_>, msg: &PgMsg, fetch: &mut Fetch) -> bool {
        match msg {
            PgMsg::RepOp(r) => self.prepare_rep_op(ctx, r, fetch),
            // Peering waits for no read, but a full store may need a checkpoint before it takes a log.
            PgMsg::Activate(_) | PgMsg::Log(_) => {
                attempt(&*ctx.store, fetch, || ctx.store.prepare(&Transaction::new())).is_some()
            }
            _ => true,
        }
    }

    /// True when the change can be applied without waiting for the device.
    fn prepare_rep_op(&self, ctx: &PgCtx<'_>, r: &RepOp, fetch: &mut Fetch) -> bool {
        let store = &*ctx.store;
        attempt(store, fetch, || prepare_logged(store, self.pgid, &r.txn, &r.entries)).is_some()
    }

    /// The interval or the copy ends: what waited is judged anew, with the messages that are held for a map.
    pub(crate) fn release_stalled(&mut self) {
        for s in std::mem::take(&mut self.stalled).into_iter().rev() {
            self.held.push_front((s.from, s.epoch, s.msg));
        }
    }
}
