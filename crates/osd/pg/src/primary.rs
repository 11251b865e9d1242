//! A client's op at the primary (stock's `PrimaryLogPG::do_op`). [`Pg::client_op`] admits it,
//! [`crate::waiting`] orders it among the ops of its object, and [`Pg::run`] executes it. A read is then
//! answered, and a write goes on to [`crate::replication`].
//!
//! Invariants:
//! - A reply may depend on a change that is not durable yet: the reply to a read of it, or to a failed
//!   operation behind it. It leaves after that change.
//! - No object is changed while a member lacks it, except by a deletion that cannot wait for recovery.

use crate::api::{ClientOp, ClientReply, PgCtx, PgEffect, op_flags};
use crate::erasure::{self, Coder, ReadProgress, Waiter};
use crate::exec::{ExecCtx, Outcome, WatchEffects};
use crate::growth::{cost_of, cost_of_deletion};
use crate::log::{EntryKind, LogEntry, PastAnswer};
use crate::map::PoolView;
use crate::persist::{prepare_change, prepare_logged};
use crate::pg::{Pg, PgState};
use crate::primary_state::AfterCommit;
use crate::replication::is_plain_removal;
use crate::space::Cost;
use crate::wait_state::{Request, Wait};
use bytes::Bytes;
use objstore::{Fetch, StoreError, attempt};
use std::sync::Arc;
use types::{EVersion, EntityType, Epoch, Errno, HObject};

impl Pg {
    // ---- intake ------------------------------------------------------------------------------------------

    pub(crate) fn client_op(&mut self, ctx: &mut PgCtx<'_>, op: Arc<ClientOp>) {
        if !self.is_primary() {
            return self.op_at_member(ctx, &op);
        }

        if self.will_be_resent(&op) {
            return;
        }

        if !self.takes_ops() || !self.may_answer(ctx) {
            // The queue has no limit, since a client does not resend while the primary stays the same. The
            // OSD bounds it, by its throttle and by backoffs.
            self.waiting_for_active.push_back(op);
            return;
        }

        self.do_op(ctx, op);
    }

    /// The OSD has sent our map to this op's client. On its way there the client sees the primary change, or
    /// the signal to resend, and then sends the op again by itself.
    pub(crate) fn will_be_resent(&self, op: &ClientOp) -> bool {
        let force_resend_since = self.pool.as_ref().map_or(Epoch(0), |pool| pool.last_force_op_resend);
        op.epoch < self.info.history.same_primary_since || op.epoch < force_resend_since
    }

    /// True for a write that was sent before the pool became full. Every client resends such writes in order
    /// when there is space again. An MDS and writes with `FULL_TRY` or `FULL_FORCE` do not wait for that.
    fn was_sent_before_full(&self, op: &ClientOp) -> bool {
        let respects_full = op.flags & op_flags::WRITE != 0
            && op.flags & (op_flags::FULL_TRY | op_flags::FULL_FORCE) == 0
            && op.reqid.name.kind != EntityType::MDS;
        respects_full && op.epoch < self.last_epoch_marked_full
    }

    /// True if a new op need not wait for the PG. It never passes those that wait already.
    pub(crate) fn takes_ops(&self) -> bool {
        !self.reset_due && self.serves() && self.waiting_for_active.is_empty()
    }

    /// Runs what waited for the PG to serve. The caller has made sure that clients may be answered.
    pub(crate) fn requeue_waiting(&mut self, ctx: &mut PgCtx<'_>) {
        for op in std::mem::take(&mut self.waiting_for_active) {
            self.do_op(ctx, op);
        }
    }

    pub(crate) fn reply_of(
        &self,
        op: &Arc<ClientOp>,
        result: i32,
        outputs: Vec<(i32, Bytes)>,
    ) -> ClientReply {
        ClientReply {
            op: op.clone(),
            result,
            outputs,
            version: EVersion::ZERO,
            user_version: 0,
            epoch: self.map.epoch(),
            flags: op_flags::ACK | op_flags::ONDISK,
        }
    }

    pub(crate) fn refuse(&self, ctx: &mut PgCtx<'_>, op: &Arc<ClientOp>, e: Errno) {
        let outputs = vec![(0, Bytes::new()); op.ops.len()];
        let reply = self.reply_of(op, e.negated(), outputs);
        ctx.out.push(PgEffect::ReplyClient(reply));
    }

    // ---- execution --------------------------------------------------------------------------------------

    /// Answers a resent write with the result of its first run.
    fn answer_resend(&mut self, ctx: &mut PgCtx<'_>, op: &Arc<ClientOp>, past: PastAnswer) {
        // The first run may still be in flight. Then this reply waits for the same commits.
        let in_flight = &mut self.primary.in_flight;
        let index = in_flight.partition_point(|write| write.version < past.version);
        if let Some(write) = in_flight.get_mut(index)
            && write.version == past.version
            && let Some(reply) = write.reply.clone()
        {
            write.then.push(AfterCommit::Reply(ClientReply { op: op.clone(), ..reply }, None));
            return;
        }
        assert!(past.version <= self.primary.committed_to, "an unanswered change of no op in flight");

        // The log has outputs only if the client asked for them, but a reply has one for each op.
        let mut reply = self.reply_of(op, past.return_code, past.op_returns);
        reply.outputs.resize(op.ops.len(), (0, Bytes::new()));
        reply.version = past.version;
        reply.user_version = past.user_version;
        ctx.out.push(PgEffect::ReplyClient(reply));
    }

    /// A member or backfill target lacks the object, or it is being copied or scrubbed: not to be changed.
    pub(crate) fn is_degraded(&self, head: &HObject) -> bool {
        self.is_in_recovery(head) || self.is_lacking(head) || self.scrub_holds(head)
    }

    /// Recovery or backfill is copying the object right now.
    fn is_in_recovery(&self, head: &HObject) -> bool {
        if self.primary.recovering.keys().any(|oid| oid.head() == *head) {
            return true;
        }

        !planted!(self.cfg, ChangeWhileCopying)
            && self.primary.backfills.values().any(|target| target.is_copying(head))
    }

    /// A member lacks the object.
    fn is_lacking(&self, head: &HObject) -> bool {
        let mut missing_sets =
            self.primary.members.iter().filter_map(|peer| self.primary.peer_missing.get(peer));
        missing_sets.any(|missing| missing.contains_family(head))
    }

    /// True if a deletion may run although members lack the object.
    fn may_delete_unrecovered(&self, head: &HObject) -> bool {
        if self.is_in_recovery(head) || self.lacks_clones(head) {
            return false;
        }
        // A shard keeps what it deletes until all members have committed.
        if self.backend.striping().is_some() {
            return true;
        }

        // If we commit the deletion and fail, a member that lacks the object may go on without the deletion,
        // and then finds no copy. So only a full member is not waited for: its recovery may never come.
        self.primary.members.iter().all(|peer| {
            let missing = self.primary.peer_missing.get(peer);
            let lacks_object = missing.is_some_and(|missing| missing.contains_family(head));
            !lacks_object || self.is_out_of_space(*peer, false)
        })
    }

    /// A member lacks clones of the object.
    fn lacks_clones(&self, head: &HObject) -> bool {
        let missing_sets = self.primary.members.iter().filter_map(|peer| self.primary.peer_missing.get(peer));
        missing_sets.flat_map(|missing| missing.family(head)).any(|(oid, _)| oid != head)
    }

    fn next_version(&self) -> EVersion {
        EVersion { epoch: self.map.epoch(), version: self.info.last_update.version + 1 }
    }

    pub(crate) fn with_exec<R>(
        &mut self,
        ctx: &mut PgCtx<'_>,
        f: impl FnOnce(&mut crate::engine::Engine, &mut ExecCtx<'_>) -> R,
    ) -> R {
        let no_pool = PoolView::default();
        let pool = self.pool.as_ref().unwrap_or(&no_pool);
        let full = if pool.full_quota {
            Some(Errno::EDQUOT)
        } else if pool.full || self.map.cluster_full() {
            Some(Errno::ENOSPC)
        } else {
            None
        };

        let map = &self.map;
        let removed_snaps = map.removed_snaps(self.pgid.pg.pool);
        let mut ex = ExecCtx {
            cfg: &self.cfg,
            pgid: self.pgid,
            is_primary: self.is_primary(),
            coll: self.coll,
            store: &*ctx.store,
            now: ctx.now,
            uptime: ctx.uptime(),
            epoch: self.map.epoch(),
            at_version: self.next_version(),
            last_user_version: self.info.last_user_version,
            missing: &self.missing,
            log: &self.log,
            epoch_created: self.info.history.epoch_created,
            scrub_findings: self.scrub.findings.as_ref(),
            removed_snaps: &removed_snaps,
            pool,
            random: &mut *ctx.random,
            full,
            blocklisted: &|addr| map.is_blocklisted(addr),
            copies: Vec::new(),
        };
        f(&mut self.engine, &mut ex)
    }

    /// What the request would do now, and the space that it would take. It changes nothing. `None` means that
    /// a read has missed the cache: the store is fetching, and the request must run again.
    pub(crate) fn evaluate(&mut self, ctx: &mut PgCtx<'_>, request: &mut Request) -> Option<(Outcome, Cost)> {
        let Request { op, class, fetch, gather, copies, .. } = request;
        let striping = self.backend.striping().cloned();
        let erasure_pool = self.pool.as_ref().and_then(|pool| pool.erasure);
        let allows_overwrites = erasure_pool.is_some_and(|pool| pool.overwrites);
        let forgets_old_data = planted!(self.cfg, DeltaForgetsOldData);

        self.with_exec(ctx, |engine, exec| {
            // The sources of a copy-from are only lent, since a further run may need them.
            exec.copies = std::mem::take(copies);

            let evaluated = attempt(exec.store, fetch, || {
                if let Some(striping) = &striping {
                    let alignment = if allows_overwrites { 0 } else { striping.stripe_bytes() };
                    let coding = (Coder { striping, forgets_old_data }, alignment);
                    let gather = gather.get_or_insert_default();
                    return erasure::evaluate(coding, engine, (op, *class), exec, gather);
                }

                let outcome = engine.execute(op, exec, None);
                if class.writes {
                    // Queueing the transaction reads too, and there a miss would block the shard thread.
                    prepare_change(exec.store, exec.pgid, &outcome.txn);
                }

                let cost = if class.frees_space {
                    cost_of_deletion(&outcome)
                } else {
                    cost_of(exec.store, op, &outcome)
                };
                (outcome, cost)
            });

            *copies = std::mem::take(&mut exec.copies);
            evaluated
        })
    }

    /// Runs a request whose turn it is. Returns what it has to wait for, after which it runs again from here.
    pub(crate) fn run(&mut self, ctx: &mut PgCtx<'_>, head: &HObject, request: &mut Request) -> Option<Wait> {
        let class = request.class;
        self.mark_gaps_missing(ctx, head);

        // A resent write must not run twice: an append, say, would add its bytes again.
        if class.writes
            && !planted!(self.cfg, ForgetResends)
            && let Some(past) = self.log.answer_of(&request.op.reqid)
        {
            // After peering, a write may be in the log of every member, and its data at only one.
            if self.missing.contains_family(head) || self.is_lacking(head) {
                return Some(Wait::Recovery);
            }
            self.answer_resend(ctx, &request.op, past);
            return None;
        }

        // Even a write that needs no space is dropped. It may follow one that the full pool has dropped,
        // which would overwrite it when it is resent.
        if class.writes && self.was_sent_before_full(&request.op) {
            return None;
        }

        // A read needs our copy, and a write needs every member's.
        let skips_recovery = class.frees_space && self.may_delete_unrecovered(head);
        let needs_all_copies = class.writes && !skips_recovery;
        if self.missing.contains_family(head) || (needs_all_copies && self.is_degraded(head)) {
            return Some(Wait::Recovery);
        }

        if self.engine.has_expired(head) && !self.remove_expired(ctx, head, &mut request.fetch) {
            return Some(Wait::Device);
        }

        let Some((mut outcome, cost)) = self.evaluate(ctx, request) else { return Some(Wait::Device) };

        // The outcome does not count if the run lacked something: other shards, the object's stored watches,
        // or the source of a copy-from.
        if let Some(gather) = &request.gather
            && gather.borrow().has_missed()
        {
            return match self.read_shards(ctx, gather, &mut request.fetch, &Waiter::Client(head.clone())) {
                ReadProgress::Ready => self.run(ctx, head, request),
                ReadProgress::Pending => Some(Wait::Device),
                ReadProgress::Unavailable => Some(Wait::Recovery),
            };
        }
        if let Some(object_info) = outcome.unknown_watches {
            self.with_exec(ctx, |engine, exec| engine.load_watches(head, &object_info, exec));
            return self.run(ctx, head, request);
        }
        if !outcome.copy_from.is_empty() {
            ctx.out.push(PgEffect::CopyFrom { op: request.op.clone(), requests: outcome.copy_from });
            return Some(Wait::CopySource);
        }

        // The pool is full. The client resends the write when a map says that there is space.
        if outcome.drop_silently {
            return None;
        }

        // Our copy is damaged. If recovery can replace it, the client sees only a delay.
        if let Some(damaged) = outcome.corrupt.take() {
            self.mark_corrupt(ctx, &damaged);
            if self.missing.contains_family(head) {
                return Some(Wait::Recovery);
            }
            self.refuse(ctx, &request.op, Errno::EIO);
            return None;
        }

        self.conclude(ctx, head, request, outcome, cost)
    }

    /// Answers a request that changes nothing, or submits its change.
    fn conclude(
        &mut self,
        ctx: &mut PgCtx<'_>,
        head: &HObject,
        request: &Request,
        mut outcome: Outcome,
        cost: Cost,
    ) -> Option<Wait> {
        let Request { op, class, .. } = request;
        let notify_ids = outcome.notify_ids;

        let outputs = std::mem::take(&mut outcome.outputs);
        let mut reply = self.reply_of(op, outcome.result, outputs);
        reply.user_version = outcome.user_version;

        if outcome.entries.is_empty() {
            assert!(outcome.txn.is_empty(), "a change without a log entry");

            if !(class.writes && outcome.log_answer) {
                self.info.counters.add(&outcome.delta);
                self.engine.use_notify_ids(notify_ids);
                self.answer_when_durable(ctx, head, request, reply, outcome.after_commit);
                return None;
            }

            // A write that failed or changed nothing is logged too. If it were resent and ran again, it could
            // undo what its client has written since.
            outcome.entries.push(LogEntry {
                kind: EntryKind::Error,
                oid: op.oid.head(),
                version: self.next_version(),
                user_version: outcome.user_version,
                mtime: op.mtime,
                ..LogEntry::default()
            });
        }
        assert!(class.writes, "an op that was classified as a read changes {}", op.oid);

        // This deletion skipped recovery, but it keeps a clone, say. For that the replicas need the object.
        if class.frees_space && self.is_lacking(head) && !is_plain_removal(&outcome) {
            return Some(Wait::Recovery);
        }

        // No replica may refuse a write, so each must have reserved the space before it is sent.
        if !self.has_space(ctx, cost, &outcome.entries) {
            return self.wait_for_space(ctx, op);
        }

        match self.submit(ctx, outcome, Some((op.clone(), reply)), cost, Vec::new()) {
            Ok(()) => self.engine.use_notify_ids(notify_ids),
            Err(StoreError::Full) => return self.wait_for_space(ctx, op),
            Err(error) => ctx.out.push(PgEffect::StoreFailed(format!("pg {}: {error}", self.pgid))),
        }
        None
    }

    /// Sends a read's reply once every member has committed the writes that it may have seen. The local store
    /// shows a write as soon as it is queued, and a power loss could still take that back.
    fn answer_when_durable(
        &mut self,
        ctx: &mut PgCtx<'_>,
        head: &HObject,
        request: &Request,
        reply: ClientReply,
        after_commit: Option<Box<WatchEffects>>,
    ) {
        let newest_seen = if planted!(self.cfg, ReadUndurable) {
            None
        } else if request.class.pg_op {
            // A listing sees the writes of all objects.
            self.primary.in_flight.back().map(|write| write.seq)
        } else {
            self.primary.last_change.get(head).copied()
        };

        match newest_seen.and_then(|seq| self.in_flight(seq)) {
            Some(write) => write.then.push(AfterCommit::Reply(reply, after_commit)),
            None => self.answer(ctx, reply, after_commit),
        }
    }

    pub(crate) fn answer(
        &mut self,
        ctx: &mut PgCtx<'_>,
        reply: ClientReply,
        after_commit: Option<Box<WatchEffects>>,
    ) {
        ctx.out.push(PgEffect::ReplyClient(reply));
        if let Some(effects) = after_commit {
            self.engine.committed(*effects, ctx.uptime(), ctx.out);
        }
    }

    // ---- time and watches -------------------------------------------------------------------------------

    pub(crate) fn tick(&mut self, ctx: &mut PgCtx<'_>) {
        if !self.is_primary() || self.reset_due {
            return;
        }

        match self.state {
            PgState::WaitActingChange => self.request_pg_temp(ctx),
            PgState::WaitUpThru => ctx.out.push(PgEffect::RequestUpThru(self.interval())),
            PgState::Incomplete => self.resume_peering_with_space(ctx),
            PgState::Activating => self.retry_activations(ctx),
            PgState::Active => {
                self.yield_primary(ctx);
                self.request_pg_temp(ctx);
                self.purge_strays(ctx);
                self.forget_the_dead(ctx);
                self.resume(ctx);
                self.retry_for_space(ctx);
                self.tell_stable(ctx);

                // A watcher that cannot be answered is not late.
                if self.serves() && self.engine.has_timer_due(ctx.uptime()) && self.may_answer(ctx) {
                    for oid in self.engine.tick(ctx.uptime(), ctx.out) {
                        self.expire_watches(ctx, &oid);
                    }
                }

                self.kick_recovery(ctx);
                self.trim_snaps(ctx);
                self.stamp(ctx.now);
            }
            _ => {}
        }
    }

    /// The map is new: who is on its blocklist has no watches any more.
    pub(crate) fn expire_blocklisted(&mut self, ctx: &mut PgCtx<'_>) {
        if !self.serves() {
            return;
        }
        let expired = self.with_exec(ctx, |engine, ex| engine.expire_blocklisted(ex));

        // Without a lease the next tick does it.
        if !expired.is_empty() && self.may_answer(ctx) {
            for oid in expired {
                self.expire_watches(ctx, &oid);
            }
        }
    }

    /// After a miss the next tick tries again, or the next op on the object.
    fn expire_watches(&mut self, ctx: &mut PgCtx<'_>, oid: &HObject) {
        let head = oid.head();
        let mut fetch = self.primary.expiring.remove(&head).unwrap_or_else(|| Fetch::new(self.coll));
        if fetch.is_pending() || !self.remove_expired(ctx, &head, &mut fetch) {
            self.primary.expiring.insert(head, fetch);
        }
    }

    /// Takes expired watches off an object. False when that needs the device.
    fn remove_expired(&mut self, ctx: &mut PgCtx<'_>, head: &HObject, fetch: &mut Fetch) -> bool {
        self.mark_gaps_missing(ctx, head);
        if self.missing.contains_family(head) || self.is_degraded(head) {
            return true; // the engine says it again
        }

        let change = self.with_exec(ctx, |engine, ex| {
            attempt(ex.store, fetch, || {
                engine
                    .expire_watches(head, ex)
                    .inspect(|o| prepare_logged(ex.store, ex.pgid, &o.txn, &o.entries))
            })
        });

        let Some(change) = change else { return false };
        self.engine.forget_expired(head);
        self.primary.expiring.remove(head);

        if let Some(o) = change.filter(|o| !o.entries.is_empty())
            && let Err(e) = self.submit(ctx, o, None, Cost::default(), Vec::new())
        {
            ctx.out.push(PgEffect::ClusterLog { error: false, text: format!("pg {}: {e}", self.pgid) });
        }

        true
    }
}
