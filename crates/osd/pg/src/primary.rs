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
use crate::engine::{ExecCtx, OpClass, Outcome};
use crate::log::{EntryKind, LogEntry};
use crate::msg::{PgMsg, RepOp, RepOpAck};
use crate::persist::MetaDelta;
use crate::pg::{OnCommit, Pg, PgState};
use crate::primary_state::{Copying, InFlight, Then};
use crate::room::Cost;
use bytes::Bytes;
use messages::OpCode;
use objstore::{StoreError, Transaction, TxnOp};
use osd_ops::CopyResult;
use std::collections::BTreeSet;
use std::sync::Arc;
use types::{EVersion, Epoch, Errno, HObject, OsdId};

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

    fn do_op(&mut self, ctx: &mut PgCtx<'_>, op: Arc<ClientOp>) {
        let class = match self.engine.classify(&op) {
            Ok(c) => c,
            Err(e) => return self.refuse(ctx, &op, e),
        };
        if class.writes && !planted!(self.cfg, ForgetResends) && self.answer_resend(ctx, &op) {
            return;
        }
        if class.pg_op {
            return self.run(ctx, op, class);
        }
        let head = op.oid.head();
        // The read of another primary's copy may overtake: two objects copied to each other would wait
        // forever.
        let fetch = !class.writes && op.ops.iter().any(|o| o.code == OpCode::COPY_GET);
        let behind_copy = self.primary.copying.get(&head).is_some_and(|c| !Arc::ptr_eq(&c.op, &op));
        if behind_copy && !fetch {
            self.primary.waiting_for_object.entry(head).or_default().push_back(op);
            return;
        }
        // The removal of an object does not wait for its recovery: in a full cluster that may never come.
        let removes = class.frees_space && !self.is_in_recovery(&head) && !self.lacks_clones(&head);
        let blocked = self.missing.contains_family(&head)
            || (class.writes && !removes && self.is_degraded(&head))
            || (!fetch && self.primary.waiting_for_object.contains_key(&head));
        if blocked {
            self.primary.urgent.insert(head.clone());
            self.primary.waiting_for_object.entry(head.clone()).or_default().push_back(op);
            self.kick_recovery(ctx);
            return;
        }
        self.run(ctx, op, class);
    }

    /// A write that we know: attaches to it or answers as before.
    fn answer_resend(&mut self, ctx: &mut PgCtx<'_>, op: &Arc<ClientOp>) -> bool {
        if let Some(seq) = self.primary.by_reqid.get(&op.reqid).copied() {
            let f = self.in_flight(seq).expect("indexed");
            let Some(mut reply) = f.reply.clone() else { return false };
            reply.op = op.clone();
            f.then.push(Then::Reply(reply, None));
            return true;
        }
        let Some(a) = self.log.answer_of(&op.reqid) else { return false };
        assert!(a.version <= self.primary.committed_to, "an unanswered change of no op in flight");
        let mut reply = self.reply_of(op, a.return_code, a.op_returns);
        reply.outputs.resize(op.ops.len(), (0, Bytes::new()));
        (reply.version, reply.user_version) = (a.version, a.user_version);
        ctx.out.push(PgEffect::ReplyClient(reply));
        true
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
        f: impl FnOnce(&mut dyn crate::engine::OpEngine, &mut ExecCtx<'_>) -> R,
    ) -> R {
        let pool = self.pool.clone().unwrap_or_default();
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
        f(self.engine.as_mut(), &mut ex)
    }
    pub(crate) fn set_engine_active(&mut self, ctx: &mut PgCtx<'_>, active: bool) {
        self.with_exec(ctx, |engine, ex| engine.set_active(active, ex));
    }

    /// The contents that an op waited for are here: the op goes on, then those behind it.
    pub(crate) fn copied(&mut self, ctx: &mut PgCtx<'_>, op: Arc<ClientOp>, results: Vec<CopyResult>) {
        let head = op.oid.head();
        let Some(c) = self.primary.copying.get_mut(&head).filter(|c| Arc::ptr_eq(&c.op, &op)) else {
            return; // of an older interval
        };
        if results.is_empty() {
            self.primary.copying.remove(&head);
        } else {
            c.results = Some(results);
            self.primary.waiting_for_object.entry(head.clone()).or_default().push_front(op);
        }
        if self.is_degraded(&head) || self.missing.contains_family(&head) {
            self.primary.urgent.insert(head.clone());
            self.kick_recovery(ctx);
        }
        self.object_ready(ctx, &head);
    }
    fn take_copies(&mut self, op: &Arc<ClientOp>) -> Vec<CopyResult> {
        let head = op.oid.head();
        match self.primary.copying.get(&head) {
            Some(c) if Arc::ptr_eq(&c.op, op) => {
                self.primary.copying.remove(&head).and_then(|c| c.results).unwrap_or_default()
            }
            _ => Vec::new(),
        }
    }

    fn run(&mut self, ctx: &mut PgCtx<'_>, op: Arc<ClientOp>, class: OpClass) {
        let writes = class.writes;
        let copies = if self.primary.copying.is_empty() { Vec::new() } else { self.take_copies(&op) };
        let mut o = self.with_exec(ctx, |engine, ex| {
            ex.copies = copies;
            engine.execute(&op, ex)
        });
        if o.watches_end {
            self.expire_watches(ctx, &op.oid);
            return self.run(ctx, op, class);
        }
        if !o.copy_from.is_empty() {
            let requests = std::mem::take(&mut o.copy_from);
            self.primary.copying.insert(op.oid.head(), Copying { op: op.clone(), results: None });
            ctx.out.push(PgEffect::CopyFrom { op, requests });
            return;
        }
        if o.drop_silently {
            return;
        }
        if let Some(bad) = o.corrupt.take() {
            self.mark_corrupt(ctx, &bad);
            let head = op.oid.head();
            if self.missing.contains_family(&head) {
                self.primary.urgent.insert(head.clone());
                self.primary.waiting_for_object.entry(head).or_default().push_back(op);
                self.kick_recovery(ctx);
            } else {
                self.refuse(ctx, &op, Errno::EIO);
            }
            return;
        }
        let outputs = std::mem::take(&mut o.outputs);
        let mut reply = self.reply_of(&op, o.result, outputs);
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
            // The answer may rest on a change that is not durable yet.
            let after = if op.oid.name.is_empty() {
                self.primary.in_flight.back().map(|f| f.seq)
            } else {
                self.primary.last_change.get(&op.oid.head()).copied()
            };
            let after_commit = o.after_commit;
            let after = if planted!(self.cfg, ReadUndurable) { None } else { after };
            match after.and_then(|seq| self.in_flight(seq)) {
                Some(f) => f.then.push(Then::Reply(reply, after_commit)),
                None => self.answer(ctx, reply, after_commit),
            }
            return;
        }
        assert!(writes, "an op that was classified as a read changes {}", op.oid);
        if class.frees_space && self.is_lacking(&op.oid.head()) && !is_plain_removal(&o) {
            // It keeps a clone, say: then members need the object.
            o.after_commit.into_iter().for_each(|n| self.engine.dropped(n));
            let head = op.oid.head();
            self.primary.urgent.insert(head.clone());
            self.primary.waiting_for_object.entry(head).or_default().push_front(op);
            return self.kick_recovery(ctx);
        }
        let cost = if class.frees_space { Cost::default() } else { self.cost_of(&*ctx.store, &op, &o) };
        let after_commit = o.after_commit;
        let done = match self.has_room(ctx, cost, &o.entries) {
            true => self.submit(ctx, o, Some((op.clone(), reply)), cost, Vec::new()),
            false => Err(StoreError::Full),
        };
        match done {
            Ok(()) => {}
            Err(StoreError::Full) => {
                after_commit.into_iter().for_each(|n| self.engine.dropped(n));
                self.wait_for_room(ctx, op);
            }
            Err(e) => ctx.out.push(PgEffect::StoreFailed(format!("pg {}: {e}", self.pgid))),
        }
    }
    fn answer(&mut self, ctx: &mut PgCtx<'_>, reply: ClientReply, after_commit: Option<u64>) {
        ctx.out.push(PgEffect::ReplyClient(reply));
        if let Some(n) = after_commit {
            self.engine.committed(n, ctx.uptime(), ctx.out);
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

        // Ours first: when the store refuses, nothing has happened.
        let before = (self.info.clone(), self.log.head());
        let mut meta = MetaDelta::default();
        meta.add_entries(&o.entries);
        for e in &o.entries {
            self.log.push(e.clone());
        }
        self.info.last_update = version;
        self.info.last_user_version = self.info.last_user_version.max(o.user_version);
        self.info.counters.add(&o.delta);
        self.complete_to();
        let trim_to = self.trim_target();
        // Trimming is not undone: it takes part only in a transaction that surely fits.
        let undo = |pg: &mut Pg| {
            pg.log.rewind_to(before.1);
            pg.info = before.0;
        };
        let txn = Transaction { promised: true, ..o.txn.clone() };
        if let Err(e) = self.try_queue(ctx, txn, meta, vec![OnCommit::LocalOp(seq)]) {
            undo(self);
            return Err(e);
        }
        self.primary.next_seq = seq;
        self.scrub_note_change(&o.entries[0].oid, &o.delta);
        if trim_to > self.log.tail() {
            let mut meta = MetaDelta::default();
            self.trim_log(trim_to, &mut meta);
            // Rides with the next transaction of this PG: see below.
            self.queue(ctx, Transaction::new(), meta, Vec::new());
        }

        let heads: BTreeSet<HObject> = o.entries.iter().map(|e| e.oid.head()).collect();
        self.primary.told_stable = self.stable_for_members(ctx);
        // A backfill target may hold the removed object from an earlier time, and it may be full of such
        // ones.
        let removal = is_plain_removal(&o);
        let (whole, entries_only): (Vec<_>, Vec<_>) =
            self.primary.members.iter().copied().partition(|osd| removal || self.gets_data(*osd, &o.entries));
        for osd in &self.primary.members {
            self.primary.peer_info.get_mut(osd).expect("members were heard").last_update = version;
        }
        // A member that lacked the removed object lacks nothing of it any more.
        let mut fills_gaps = false;
        for e in o.entries.iter().filter(|e| e.is_delete()) {
            for osd in &whole {
                let gap = self.primary.peer_missing.get_mut(osd).and_then(|m| m.remove(&e.oid));
                fills_gaps |= gap.is_some();
            }
        }
        let mut rep = RepOp {
            seq,
            entries: o.entries,
            txn: Transaction::new(),
            trim_to,
            counters: self.info.counters.clone(),
            last_user_version: self.info.last_user_version,
            room: 0,
            stable_to: self.primary.told_stable,
        };
        if !entries_only.is_empty() {
            self.send_to_all(ctx, entries_only, PgMsg::RepOp(rep.clone()));
        }
        if !whole.is_empty() {
            whole.iter().for_each(|osd| ctx.rooms.sent(*osd, cost.bytes));
            (rep.txn, rep.room) = (o.txn, cost.bytes);
            self.send_to_all(ctx, whole, PgMsg::RepOp(rep));
        }
        for h in &heads {
            self.primary.last_change.insert(h.clone(), seq);
        }
        let mut waiting = self.primary.members.clone();
        waiting.insert(self.whoami);
        let (op, reply) = match request {
            Some((op, mut reply)) => {
                self.primary.by_reqid.insert(op.reqid, seq);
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

    /// How far the log may be trimmed now.
    fn trim_target(&self) -> EVersion {
        let keep = if self.primary.clean { self.cfg.min_log_entries } else { self.cfg.max_log_entries };
        let surplus = self.log.len().saturating_sub(keep);
        if surplus < 32.min(keep) {
            return self.log.tail(); // a few at a time, not one by one
        }
        let target = self.log.entries().nth(surplus - 1).map_or(self.log.tail(), |e| e.version);
        target.min(self.primary.committed_to)
    }

    pub(crate) fn on_rep_op_ack(&mut self, ctx: &mut PgCtx<'_>, from: OsdId, a: RepOpAck) {
        if let Some(i) = self.primary.peer_info.get_mut(&from) {
            i.last_complete = a.last_complete;
        }
        self.op_acked(ctx, from, a.seq);
        self.backfill_acked(ctx, from, a.seq);
    }
    pub(crate) fn op_acked(&mut self, ctx: &mut PgCtx<'_>, from: OsdId, seq: u64) {
        let early = planted!(self.cfg, AnswerBeforeAll);
        let Some(f) = self.in_flight(seq) else { return };
        f.waiting.remove(&from);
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
        if let Some(op) = &f.op {
            self.primary.by_reqid.remove(&op.reqid);
        }
        if let Some(reply) = f.reply {
            self.answer(ctx, reply, f.after_commit);
        } else if let Some(n) = f.after_commit {
            self.engine.committed(n, ctx.uptime(), ctx.out);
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

    /// An object became whole here, or everywhere: its waiting ops go on.
    pub(crate) fn object_ready(&mut self, ctx: &mut PgCtx<'_>, head: &HObject) {
        if self.missing.contains_family(head) {
            return;
        }
        let degraded = self.is_degraded(head);
        if !degraded {
            self.primary.urgent.remove(head);
        }
        if self.primary.waiting_for_object.contains_key(head) && !self.may_answer(ctx) {
            return self.run_with_lease(head);
        }
        let Some(mut ops) = self.primary.waiting_for_object.remove(head) else { return };
        while let Some(op) = ops.front() {
            // Reads need our copy only; the first write keeps its place and all behind it.
            if degraded && self.engine.classify(op).is_ok_and(|c| c.writes) {
                break;
            }
            let op = ops.pop_front().expect("just seen");
            self.do_op(ctx, op);
            if let Some(again) = self.primary.waiting_for_object.remove(head) {
                // It found the object wanting again.
                for op in again.into_iter().rev() {
                    ops.push_front(op);
                }
                break;
            }
        }
        if !ops.is_empty() {
            self.primary.waiting_for_object.insert(head.clone(), ops);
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
    fn expire_watches(&mut self, ctx: &mut PgCtx<'_>, oid: &HObject) {
        let head = oid.head();
        if self.missing.contains_family(&head) || self.is_degraded(&head) {
            return; // the registry says it again
        }
        if let Some(o) = self.with_exec(ctx, |engine, ex| engine.expire_watches(&head, ex))
            && !o.entries.is_empty()
            && let Err(e) = self.submit(ctx, o, None, Cost::default(), Vec::new())
        {
            ctx.out.push(PgEffect::ClusterLog { error: false, text: format!("pg {}: {e}", self.pgid) });
        }
    }
}
