//! The primary at work: it takes clients' operations in order, sends each change to all members at once, and
//! replies when all have committed.
//!
//! Invariants:
//! - `in_flight` holds changes in the order of versions, and is answered only from its front. So replies keep
//!   the PG's order.
//! - A reply may depend on a change that is not durable yet: the reply to a read of it, or to a failed
//!   operation behind it. It leaves after that change.
//! - No object is changed while a member lacks it.

use crate::api::{ClientOp, ClientReply, PgCtx, PgEffect, op_flags};
use crate::backend::Backend;
use crate::erasure::{self, Coder, ReadProgress, Waiter};
use crate::exec::{ExecCtx, Outcome, WatchEffects};
use crate::growth::{cost_of, cost_of_deletion};
use crate::log::{EntryKind, LogEntry, PastAnswer};
use crate::map::Member;
use crate::map::PoolView;
use crate::msg::{PgMsg, RepOp, RepOpAck};
use crate::persist::{MetaDelta, prepare_change, prepare_logged};
use crate::pg::{OnCommit, Pg, PgState};
use crate::primary_state::{InFlight, Then};
use crate::room::Cost;
use crate::wait_state::{Request, Wait};
use bytes::Bytes;
use objstore::{Fetch, StoreError, Transaction, TxnOp, attempt};
use std::sync::Arc;
use types::{EVersion, Epoch, Errno, HObject, SpgId};

/// True for a change that takes objects away and needs nothing of them.
fn is_plain_removal(o: &Outcome) -> bool {
    o.txn.ops.iter().all(|op| matches!(op, TxnOp::Remove { .. }))
        && o.entries.iter().all(|e| e.is_delete() || e.kind == EntryKind::Error)
}

impl Pg {
    // ---- intake ------------------------------------------------------------------------------------------

    pub(crate) fn client_op(&mut self, ctx: &mut PgCtx<'_>, op: Arc<ClientOp>) {
        if !self.is_primary() {
            return self.op_at_member(ctx, &op);
        }
        // No answer is needed to what every client sends again by itself: it has an older map than we, was
        // given ours when it asked, and finds in it another primary than the one it had, or the order to send
        // everything again.
        let resend = self.pool.as_ref().map_or(Epoch(0), |p| p.last_force_op_resend);
        if op.epoch < self.info.history.same_primary_since || op.epoch < resend {
            return;
        }
        let waits = self.reset_due || !self.serves() || !self.waiting_for_active.is_empty();
        if waits || !self.may_answer(ctx) {
            // However much: the shell stops reading from clients when too much of theirs is not answered. A
            // client does not send again before another OSD leads, so nothing may be dropped here.
            self.waiting_for_active.push_back(op);
            return;
        }
        self.do_op(ctx, op);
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

    /// A write that we know: attaches to it or answers as before.
    fn answer_resend(&mut self, ctx: &mut PgCtx<'_>, op: &Arc<ClientOp>, a: PastAnswer) {
        let in_flight = &mut self.primary.in_flight;
        let at = in_flight.partition_point(|f| f.version < a.version);
        if let Some(f) = in_flight.get_mut(at).filter(|f| f.version == a.version)
            && let Some(reply) = f.reply.clone()
        {
            return f.then.push(Then::Reply(ClientReply { op: op.clone(), ..reply }, None));
        }
        assert!(a.version <= self.primary.committed_to, "an unanswered change of no op in flight");
        let mut reply = self.reply_of(op, a.return_code, a.op_returns);
        reply.outputs.resize(op.ops.len(), (0, Bytes::new()));
        (reply.version, reply.user_version) = (a.version, a.user_version);
        ctx.out.push(PgEffect::ReplyClient(reply));
    }
    fn in_flight(&mut self, seq: u64) -> Option<&mut InFlight> {
        let i = self.primary.in_flight.partition_point(|f| f.seq < seq);
        self.primary.in_flight.get_mut(i).filter(|f| f.seq == seq)
    }

    /// A member or backfill target lacks the object, or it is being copied or scrubbed: not to be changed.
    pub(crate) fn is_degraded(&self, head: &HObject) -> bool {
        self.is_in_recovery(head) || self.is_lacking(head) || self.scrub_holds(head)
    }
    /// The object is just being copied.
    fn is_in_recovery(&self, head: &HObject) -> bool {
        self.primary.recovering.keys().any(|o| o.head() == *head)
            || (!planted!(self.cfg, ChangeWhileCopying)
                && self.primary.backfills.values().any(|t| t.is_copying(head)))
    }
    /// A member lacks the object.
    fn is_lacking(&self, head: &HObject) -> bool {
        let lacks = |o| self.primary.peer_missing.get(o).is_some_and(|m| m.contains_family(head));
        self.primary.members.iter().any(lacks)
    }

    /// A member lacks clones of the object.
    fn lacks_clones(&self, head: &HObject) -> bool {
        let missing = self.primary.members.iter().filter_map(|o| self.primary.peer_missing.get(o));
        missing.flat_map(|m| m.family(head)).any(|(o, _)| o != head)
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
        let mut ex = ExecCtx {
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
            scrub_findings: self.scrub.findings.as_ref(),
            removed_snaps: &self.removed_snaps,
            pool_snaps: &pool.pool_snaps,
            pool_snap_seq: pool.snap_seq,
            pg_num: pool.pg_num,
            random: &mut *ctx.random,
            full,
            blocklisted: &|addr| map.is_blocklisted(addr),
            copies: Vec::new(),
        };
        f(&mut self.engine, &mut ex)
    }

    /// What the request would do now, and the room that it would take. `None` when that needs the device.
    pub(crate) fn evaluate(&mut self, ctx: &mut PgCtx<'_>, request: &mut Request) -> Option<(Outcome, Cost)> {
        let Request { op, class, fetch, gather, copies, .. } = request;
        let striping = self.backend.striping().cloned();
        let overwrites = self.pool.as_ref().and_then(|pool| pool.erasure).is_some_and(|e| e.overwrites);
        let forgets_old_data = planted!(self.cfg, DeltaForgetsOldData);
        self.with_exec(ctx, |engine, ex| {
            ex.copies = std::mem::take(copies);
            let evaluated = attempt(ex.store, fetch, || {
                if let Some(striping) = &striping {
                    let alignment = if overwrites { 0 } else { striping.stripe_bytes() };
                    let coding = (Coder { striping, forgets_old_data }, alignment);
                    return erasure::evaluate(
                        coding,
                        engine,
                        (op, *class),
                        ex,
                        gather.get_or_insert_default(),
                    );
                }
                let o = engine.execute(op, ex, None);
                if class.writes {
                    prepare_change(ex.store, ex.pgid, &o.txn);
                }
                let cost = if class.frees_space { cost_of_deletion(&o) } else { cost_of(ex.store, op, &o) };
                (o, cost)
            });
            *copies = std::mem::take(&mut ex.copies);
            evaluated
        })
    }

    /// Runs a request whose turn it is, and says what it has to wait for.
    pub(crate) fn run(&mut self, ctx: &mut PgCtx<'_>, head: &HObject, request: &mut Request) -> Option<Wait> {
        let class = request.class;
        self.mark_gaps_missing(ctx, head);
        let is_checked = class.writes && !planted!(self.cfg, ForgetResends);
        if is_checked && let Some(answer) = self.log.answer_of(&request.op.reqid) {
            // After peering, a write may be in the log of every member, and its data at only one.
            if self.missing.contains_family(head) || self.is_lacking(head) {
                return Some(Wait::Recovery);
            }
            self.answer_resend(ctx, &request.op, answer);
            return None;
        }
        // The removal of an object does not wait for its recovery: in a full cluster that may never come.
        let removes = class.frees_space && !self.is_in_recovery(head) && !self.lacks_clones(head);
        if self.missing.contains_family(head) || (class.writes && !removes && self.is_degraded(head)) {
            return Some(Wait::Recovery);
        }
        if self.engine.has_expired(head) && !self.remove_expired(ctx, head, &mut request.fetch) {
            return Some(Wait::Device);
        }
        let Some((mut o, cost)) = self.evaluate(ctx, request) else { return Some(Wait::Device) };
        if let Some(gather) = request.gather.as_ref().filter(|gather| gather.borrow().has_missed()) {
            return match self.read_shards(ctx, gather, &mut request.fetch, &Waiter::Client(head.clone())) {
                ReadProgress::Ready => self.run(ctx, head, request),
                ReadProgress::Pending => Some(Wait::Device),
                ReadProgress::Unavailable => Some(Wait::Recovery),
            };
        }
        if let Some(info) = o.unknown_watches {
            self.with_exec(ctx, |engine, ex| engine.load_watches(head, &info, ex));
            return self.run(ctx, head, request);
        }
        let op = &request.op;
        if !o.copy_from.is_empty() {
            ctx.out.push(PgEffect::CopyFrom { op: op.clone(), requests: o.copy_from });
            return Some(Wait::CopySource);
        }
        if o.drop_silently {
            return None;
        }
        if let Some(bad) = o.corrupt.take() {
            self.mark_corrupt(ctx, &bad);
            if self.missing.contains_family(head) {
                return Some(Wait::Recovery);
            }
            self.refuse(ctx, op, Errno::EIO);
            return None;
        }
        self.conclude(ctx, head, request, o, cost)
    }

    /// Answers a request that changes nothing, or submits its change.
    fn conclude(
        &mut self,
        ctx: &mut PgCtx<'_>,
        head: &HObject,
        request: &Request,
        mut o: Outcome,
        cost: Cost,
    ) -> Option<Wait> {
        let (op, writes, notify_ids) = (&request.op, request.class.writes, o.notify_ids);
        let outputs = std::mem::take(&mut o.outputs);
        let mut reply = self.reply_of(op, o.result, outputs);
        reply.user_version = o.user_version;
        if o.entries.is_empty() && o.log_answer && writes {
            assert!(o.txn.is_empty(), "a change without a log entry");
            o.entries.push(LogEntry {
                kind: EntryKind::Error,
                oid: op.oid.head(),
                version: self.next_version(),
                user_version: o.user_version,
                mtime: op.mtime,
                ..LogEntry::default()
            });
        }
        if o.entries.is_empty() {
            assert!(o.txn.is_empty(), "a change without a log entry");
            self.info.counters.add(&o.delta);
            self.engine.use_notify_ids(notify_ids);
            // The answer may rest on a change that is not durable yet.
            let after = if request.class.pg_op {
                self.primary.in_flight.back().map(|f| f.seq)
            } else {
                self.primary.last_change.get(head).copied()
            };
            let after_commit = o.after_commit;
            let after = if planted!(self.cfg, ReadUndurable) { None } else { after };
            match after.and_then(|seq| self.in_flight(seq)) {
                Some(f) => f.then.push(Then::Reply(reply, after_commit)),
                None => self.answer(ctx, reply, after_commit),
            }
            return None;
        }
        assert!(writes, "an op that was classified as a read changes {}", op.oid);
        if request.class.frees_space && self.is_lacking(head) && !is_plain_removal(&o) {
            // It keeps a clone, say: then members need the object.
            return Some(Wait::Recovery);
        }
        let done = match self.has_room(ctx, cost, &o.entries) {
            true => self.submit(ctx, o, Some((op.clone(), reply)), cost, Vec::new()),
            false => Err(StoreError::Full),
        };
        match done {
            Ok(()) => self.engine.use_notify_ids(notify_ids),
            Err(StoreError::Full) => return self.wait_for_room(ctx, op),
            Err(e) => ctx.out.push(PgEffect::StoreFailed(format!("pg {}: {e}", self.pgid))),
        }
        None
    }
    fn answer(&mut self, ctx: &mut PgCtx<'_>, reply: ClientReply, after_commit: Option<Box<WatchEffects>>) {
        ctx.out.push(PgEffect::ReplyClient(reply));
        if let Some(effects) = after_commit {
            self.engine.committed(*effects, ctx.uptime(), ctx.out);
        }
    }

    /// Makes a change: here and at every member, at once.
    pub(crate) fn submit(
        &mut self,
        ctx: &mut PgCtx<'_>,
        mut o: Outcome,
        request: Option<(Arc<ClientOp>, ClientReply)>,
        cost: Cost,
        then: Vec<Then>,
    ) -> Result<(), StoreError> {
        let last = o.entries.last_mut().expect("a change has log entries");
        let version = last.version;
        if let Some((op, reply)) = &request {
            last.reqid = op.reqid;
            last.return_code = reply.result;
            if op.flags & op_flags::RETURNVEC != 0 {
                last.op_returns = reply.outputs.clone();
            }
        }
        assert!(o.entries[0].version > self.info.last_update, "a change behind the head");
        let seq = self.primary.next_seq + 1;

        self.primary.told_stable = self.stable_for_members(ctx);

        // Ours first: when the store refuses, nothing has happened.
        let info = &mut self.info;
        let before = (info.last_update, info.last_complete, info.last_user_version, info.counters.clone());
        info.last_update = version;
        info.last_user_version = info.last_user_version.max(o.user_version);
        info.counters.add(&o.delta);
        self.complete_to();
        let mut meta = MetaDelta::default();
        self.store_entries(ctx, &o.entries, before.0 == before.1, &mut meta);
        let txn = Transaction { promised: true, ..self.transaction_of(&o, self.whoami) };
        let (txn, undoable) = self.make_undoable(&*ctx.store, txn, &o.entries);
        if let Err(e) = self.try_queue(ctx, txn, meta, vec![OnCommit::LocalOp(seq)]) {
            let info = &mut self.info;
            (info.last_update, info.last_complete, info.last_user_version, info.counters) = before;
            return Err(e);
        }
        self.undo.queued(undoable);
        self.primary.next_seq = seq;
        self.scrub_note_change(&o.entries[0].oid, &o.delta);
        self.forget_deferred_missing(&o.entries);
        o.entries.iter().for_each(|e| self.log.push(e.clone()));
        let trim_to = self.trim_target(ctx);
        if trim_to > self.log.tail() {
            // Trimming cannot be undone, so it has a transaction of its own. The reserve has room for it.
            let mut meta = MetaDelta::default();
            self.trim_log(ctx, trim_to, &mut meta);
            self.queue(ctx, Transaction::new(), meta, Vec::new());
        }

        let mut heads: Vec<HObject> = o.entries.iter().map(|e| e.oid.head()).collect();
        heads.dedup();
        // A backfill target may hold the removed object from an earlier time, and it may be full of such
        // ones.
        let removal = is_plain_removal(&o);
        let (whole, entries_only): (Vec<_>, Vec<_>) = self
            .primary
            .members
            .iter()
            .copied()
            .partition(|peer| !o.log_only && (removal || self.gets_data(*peer, &o.entries)));
        for peer in &self.primary.members {
            self.primary.peer_info.get_mut(peer).expect("members were heard").last_update = version;
        }
        // A member that lacked the removed object lacks nothing of it any more.
        let mut fills_gaps = false;
        for e in o.entries.iter().filter(|e| e.is_delete()) {
            for peer in &whole {
                let gap = self.primary.peer_missing.get_mut(peer).and_then(|m| m.remove(&e.oid));
                fills_gaps |= gap.is_some();
            }
        }
        let mut rep = RepOp {
            seq,
            entries: std::mem::take(&mut o.entries),
            txn: Transaction::new(),
            trim_to,
            counters: self.info.counters.clone(),
            last_user_version: self.info.last_user_version,
            room: 0,
            stable_to: self.primary.told_stable,
        };
        for peer in entries_only {
            self.send(ctx, peer, PgMsg::RepOp(rep.clone()));
        }
        whole.iter().for_each(|peer| ctx.rooms.sent(peer.osd, cost.bytes));
        rep.room = cost.bytes;
        match self.backend {
            Backend::Replicated if whole.is_empty() => {}
            Backend::Replicated => self.send_to_all(ctx, whole, PgMsg::RepOp(RepOp { txn: o.txn, ..rep })),
            Backend::Erasure(_) => {
                for peer in whole {
                    self.send(
                        ctx,
                        peer,
                        PgMsg::RepOp(RepOp { txn: self.transaction_of(&o, peer), ..rep.clone() }),
                    );
                }
            }
        }
        for h in &heads {
            self.primary.last_change.insert(h.clone(), seq);
        }
        let waiting = self.primary.members.iter().copied().chain([self.whoami]).collect();
        let (op, reply) = match request {
            Some((op, mut reply)) => {
                (reply.version, reply.user_version) = (version, o.user_version);
                (Some(op), Some(reply))
            }
            None => (None, None),
        };
        self.primary.in_flight.push_back(InFlight {
            seq,
            version,
            waiting,
            heads,
            op,
            reply,
            after_commit: o.after_commit,
            fills_gaps,
            then,
        });
        Ok(())
    }

    /// A member's part of a change, with room for the op that stores the log.
    fn transaction_of(&self, o: &Outcome, member: Member) -> Transaction {
        match self.backend {
            Backend::Replicated => {
                let mut ops = Vec::with_capacity(o.txn.ops.len() + 1);
                ops.extend_from_slice(&o.txn.ops);
                Transaction { ops, ..o.txn }
            }
            Backend::Erasure(_) => erasure::shard_transaction(o, SpgId { shard: member.shard, ..self.pgid }),
        }
    }

    /// How far the log may be trimmed now.
    fn trim_target(&self, ctx: &PgCtx<'_>) -> EVersion {
        let least = self.cfg.min_log_entries.max(1);
        let keep = if self.primary.clean { least } else { self.cfg.max_log_entries.max(least) };
        let stable = self.primary.committed_to;
        self.trim_point(keep, stable).max(self.trim_point_for_space(ctx, stable))
    }

    pub(crate) fn on_rep_op_ack(&mut self, ctx: &mut PgCtx<'_>, from: Member, a: RepOpAck) {
        if let Some(i) = self.primary.peer_info.get_mut(&from) {
            i.last_complete = a.last_complete;
        }
        self.op_acked(ctx, from, a.seq);
        self.backfill_acked(ctx, from, a.seq);
    }
    pub(crate) fn op_acked(&mut self, ctx: &mut PgCtx<'_>, from: Member, seq: u64) {
        let early = planted!(self.cfg, AnswerBeforeAll);
        let Some(f) = self.in_flight(seq) else { return };
        f.waiting.retain(|peer| *peer != from);
        if early && f.waiting.len() == 1 {
            f.waiting.clear();
        }
        while self.primary.in_flight.front().is_some_and(|f| f.waiting.is_empty()) {
            let f = self.primary.in_flight.pop_front().expect("just seen");
            self.durable(ctx, f);
        }
    }
    /// Every member has it.
    fn durable(&mut self, ctx: &mut PgCtx<'_>, f: InFlight) {
        self.primary.committed_to = self.primary.committed_to.max(f.version);
        for h in &f.heads {
            if self.primary.last_change.get(h) == Some(&f.seq) {
                self.primary.last_change.remove(h);
            }
        }
        if let Some(reply) = f.reply {
            self.answer(ctx, reply, f.after_commit);
        } else if let Some(effects) = f.after_commit {
            self.engine.committed(*effects, ctx.uptime(), ctx.out);
        }
        for t in f.then {
            match t {
                Then::Reply(r, after_commit) => self.answer(ctx, r, after_commit),
                Then::SnapTrim => {
                    self.primary.snap_trimming = false;
                    self.trim_snaps(ctx);
                }
            }
        }
        if !self.primary.backfills.is_empty() || f.fills_gaps {
            self.kick_recovery(ctx);
        }
    }

    // ---- time and watches -------------------------------------------------------------------------------

    pub(crate) fn tick(&mut self, ctx: &mut PgCtx<'_>) {
        if !self.is_primary() || self.reset_due {
            return;
        }
        match self.state {
            PgState::WaitActingChange => self.ask_pg_temp(ctx),
            PgState::WaitUpThru => ctx.out.push(PgEffect::RequestUpThru(self.interval())),
            PgState::Active => {
                self.give_way(ctx);
                self.ask_pg_temp(ctx);
                self.forget_the_dead(ctx);
                self.resume(ctx);
                self.retry_for_room(ctx);
                self.tell_stable(ctx);
                // A watcher that cannot be answered is not late.
                if self.serves() && self.may_answer(ctx) {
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
