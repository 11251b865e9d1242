//! Reads at a copy that does not lead, for clients that accept any copy (`balance_reads`, `localize_reads`).
//!
//! Invariants:
//! - An answer shows only changes that every member has durably, as the primary has said. So nothing that it
//!   shows can be taken back, and no other copy shows less.
//! - An answer is given only while all other members have granted us a read lease. So no newer interval has
//!   answered anything else.
//!
//! In all other cases the client is sent to the primary (`EAGAIN`), as in stock Ceph.
//! (`docs/design/osd.md`)

use crate::api::{ClientOp, PgCtx, PgEffect, op_flags};
use crate::exec::Outcome;
use crate::pg::{Pg, PgState};
use messages::OpCode;
use objstore::{Fetch, attempt};
use std::sync::Arc;
use types::{EVersion, Errno, HObject, OsdId};

impl Pg {
    /// A client asks us, and we do not lead.
    pub(crate) fn op_at_member(&mut self, ctx: &mut PgCtx<'_>, op: &Arc<ClientOp>) {
        if self.placement.acting_primary == Some(self.whoami.osd) {
            ctx.out.push(PgEffect::Redirect(op.clone()));
        } else if op.accepts_any_copy() {
            self.read_locally(ctx, op, Fetch::new(self.coll));
        } else if op.epoch >= self.map.epoch() {
            // The client has our map and takes us for the primary all the same: no newer map will tell it
            // better.
            self.refuse(ctx, op, Errno::ENXIO);
        }
        // Else it sends again by itself: on its way to our map it sees another primary than us (every client
        // does that).
    }

    /// Answers a read, sends its client to the primary, or waits for the device.
    fn read_locally(&mut self, ctx: &mut PgCtx<'_>, op: &Arc<ClientOp>, mut fetch: Fetch) {
        if !self.may_read_locally(ctx, op) {
            return self.refuse(ctx, op, Errno::EAGAIN);
        }

        let attempted = self.with_exec(ctx, |engine, exec| {
            attempt(exec.store, &mut fetch, || engine.execute(op, exec, None))
        });
        let Some(outcome) = attempted else {
            self.member_reads.push((op.clone(), fetch));
            return;
        };

        // Only the primary knows whether this copy's absence is one of the errors that a scrub found.
        let may_be_lost = outcome.result == Errno::ENOENT.negated() && self.scrub.record.errors() > 0;
        if may_be_lost || !is_answer(&outcome) {
            return self.refuse(ctx, op, Errno::EAGAIN);
        }

        let mut reply = self.reply_of(op, outcome.result, outcome.outputs);
        reply.user_version = outcome.user_version;
        ctx.out.push(PgEffect::ReplyClient(reply));
    }

    /// Reads of the device have ended. A client's read that waited for them meets all conditions anew.
    pub(crate) fn resume_member_reads(&mut self, ctx: &mut PgCtx<'_>) {
        let ready: Vec<_> = self.member_reads.extract_if(.., |(_, fetch)| !fetch.is_pending()).collect();
        for (op, fetch) in ready {
            self.read_locally(ctx, &op, fetch);
        }
    }

    fn may_read_locally(&self, ctx: &mut PgCtx<'_>, op: &ClientOp) -> bool {
        let Ok(class) = self.engine.classify(op) else { return false };

        // Only the primary has the watches, and the order between reads and writes.
        if class.writes || class.pg_op || op.flags & op_flags::RWORDERED != 0 {
            return false;
        }
        let needs_primary = |code| matches!(code, OpCode::NOTIFY | OpCode::LIST_WATCHERS | OpCode::COPY_GET);
        if op.ops.iter().any(|sub_op| needs_primary(sub_op.code)) {
            return false;
        }

        // The leases come last, since that check may send requests for them.
        let head = op.oid.head();
        self.serves_reads()
            && !self.missing.contains_family(&head)
            && !self.has_gap(&head)
            && self.is_stable(&head)
            && self.has_leases(ctx)
    }

    /// We are an active, whole replica, and the primary has said that it serves.
    fn serves_reads(&self) -> bool {
        self.state == PgState::ReplicaActive
            && self.backend.striping().is_none()
            && !self.reset_due
            && !self.info.is_incomplete()
            && self.stable_to != EVersion::ZERO
            && self.acts(self.whoami)
            && self.acting().count() >= self.min_size()
    }

    /// Every member has all changes of the object and its clones that we have.
    fn is_stable(&self, head: &HObject) -> bool {
        planted!(self.cfg, ReplicaShowsUncommitted)
            || !self.log.entries_after(self.stable_to).any(|e| e.changes_object() && e.oid.head() == *head)
    }

    /// All other members have granted us a read lease. Requests those that are missing: the next read may
    /// find them.
    fn has_leases(&self, ctx: &mut PgCtx<'_>) -> bool {
        if ctx.leases.is_closed() {
            return false;
        }
        if ctx.leases.is_off() || planted!(self.cfg, ReplicaWithoutLease) {
            return true;
        }

        for osd in self.other_acting_osds() {
            ctx.leases.note_use(osd, ctx.mono);
        }

        let interval = self.interval();
        let has_expired = |osd: &OsdId| ctx.leases.lease_of(*osd, interval).unwrap_or_default() <= ctx.mono;
        let expired: Vec<OsdId> = self.other_acting_osds().filter(has_expired).collect();
        if expired.is_empty() {
            return true;
        }

        ctx.out.push(PgEffect::NeedLease(expired));
        false
    }

    // ---- what the primary says --------------------------------------------------------------------------

    /// Changes up to here are at every member, and clients may be told of them; zero while they may not be
    /// told anything.
    pub(crate) fn stable_for_members(&mut self, ctx: &PgCtx<'_>) -> EVersion {
        if self.serves() && !self.waits_for_old(ctx) { self.primary.committed_to } else { EVersion::ZERO }
    }

    /// Members have not heard of the last changes' end, and no further change is on its way that would tell
    /// them.
    pub(crate) fn tell_stable(&mut self, ctx: &mut PgCtx<'_>) {
        let stable = self.stable_for_members(ctx);
        if self.primary.in_flight.is_empty() && self.primary.sent_stable < stable {
            self.share_history(ctx, false);
        }
    }
}

/// False for an outcome by which the engine asks its PG for something first: only the primary can do that.
fn is_answer(o: &Outcome) -> bool {
    let needs_primary = o.corrupt.is_some() || o.drop_silently;
    !needs_primary && o.entries.is_empty() && o.copy_from.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::LogEntry;

    #[test]
    fn what_the_engine_wants_done_first_is_no_answer_to_a_client() {
        assert!(is_answer(&Outcome { result: -2, ..Outcome::default() }));
        for o in [
            Outcome { corrupt: Some(HObject::MIN), ..Outcome::default() },
            Outcome { drop_silently: true, ..Outcome::default() },
            Outcome { entries: vec![LogEntry::default()], ..Outcome::default() },
        ] {
            assert!(!is_answer(&o), "{o:?}");
        }
    }
}
