//! A write's replication, at the primary (stock's `ReplicatedBackend` and `RepGather`): [`Pg::submit`] queues
//! it in the local store and sends it to all replicas at once, and the last commit releases the reply.
//!
//! Invariant: `in_flight` holds writes in the order of their versions, and is answered only from its front.
//! So replies keep the PG's order.

use crate::api::{ClientOp, ClientReply, PgCtx};
use crate::backend::Backend;
use crate::erasure;
use crate::exec::Outcome;
use crate::log::EntryKind;
use crate::map::Member;
use crate::msg::{PgMsg, RepOp, RepOpAck};
use crate::persist::MetaDelta;
use crate::pg::{OnCommit, Pg};
use crate::primary_state::{AfterCommit, InFlight};
use crate::space::Cost;
use objstore::{StoreError, Transaction, TxnOp};
use std::collections::btree_map::Entry;
use std::sync::Arc;
use types::{EVersion, HObject, SpgId};

/// True for a change that takes objects away and needs nothing of them.
pub(crate) fn is_plain_removal(outcome: &Outcome) -> bool {
    outcome.txn.ops.iter().all(|op| matches!(op, TxnOp::Remove { .. }))
        && outcome.entries.iter().all(|entry| entry.is_delete() || entry.kind == EntryKind::Error)
}

impl Pg {
    /// Makes a change here and at every replica. `request` is the client's op, with the reply that leaves
    /// when all have committed. After an error nothing was changed or sent.
    pub(crate) fn submit(
        &mut self,
        ctx: &mut PgCtx<'_>,
        mut outcome: Outcome,
        request: Option<(Arc<ClientOp>, ClientReply)>,
        cost: Cost,
        then: Vec<AfterCommit>,
    ) -> Result<(), StoreError> {
        let last_entry = outcome.entries.last_mut().expect("a change has log entries");
        let version = last_entry.version;

        // The log remembers the result, so that any later primary can answer a resent op without running it.
        if let Some((op, reply)) = &request {
            last_entry.reqid = op.reqid;
            last_entry.return_code = reply.result;
            last_entry.op_returns = self.engine.logged_outputs(op, &reply.outputs);
        }
        assert!(outcome.entries[0].version > self.info.last_update, "a change behind the head");

        let seq = self.primary.next_seq + 1;
        self.primary.sent_stable = self.stable_for_members(ctx);

        // The local store comes first, because it may refuse, and a replica may not.
        self.queue_locally(ctx, &outcome, seq, version)?;
        self.primary.next_seq = seq;
        self.scrub_note_change(&outcome.entries[0].oid, &outcome.delta);
        self.forget_deferred_missing(&outcome.entries);
        for entry in &outcome.entries {
            self.log.push(entry.clone());
        }

        let trim_to = self.trim_target(ctx);
        if trim_to > self.log.tail() {
            // Trimming cannot be undone, so it has a transaction of its own. The reserve has space for it.
            let mut meta = MetaDelta::default();
            self.trim_log(ctx, trim_to, &mut meta);
            self.queue(ctx, Transaction::new(), meta, Vec::new());
        }

        let mut heads: Vec<HObject> = outcome.entries.iter().map(|entry| entry.oid.head()).collect();
        heads.dedup();

        let fills_gaps = self.send_to_replicas(ctx, &mut outcome, seq, trim_to, cost);

        // The local store shows the change already. Replies to reads of these objects must wait for it.
        for head in &heads {
            self.primary.last_change.insert(head.clone(), seq);
        }

        let (op, mut reply) = request.unzip();
        if let Some(reply) = &mut reply {
            reply.version = version;
            reply.user_version = outcome.user_version;
        }
        self.primary.in_flight.push_back(InFlight {
            seq,
            version,
            waiting: self.primary.members.iter().copied().chain([self.whoami]).collect(),
            heads,
            op,
            reply,
            after_commit: outcome.after_commit,
            fills_gaps,
            then,
        });
        Ok(())
    }

    /// Queues a change with its log entries as one transaction, so that no crash can separate them.
    fn queue_locally(
        &mut self,
        ctx: &mut PgCtx<'_>,
        outcome: &Outcome,
        seq: u64,
        version: EVersion,
    ) -> Result<(), StoreError> {
        // The transaction stores the new info. So that is updated first, and restored if the store refuses.
        let old_last_update = self.info.last_update;
        let old_last_complete = self.info.last_complete;
        let old_last_user_version = self.info.last_user_version;
        let old_counters = self.info.counters.clone();

        self.info.last_update = version;
        self.info.last_user_version = old_last_user_version.max(outcome.user_version);
        self.info.counters.add(&outcome.delta);
        self.complete_to();

        let was_complete = old_last_update == old_last_complete;
        let mut meta = MetaDelta::default();
        self.store_entries(ctx, &outcome.entries, was_complete, &mut meta);

        let txn = Transaction { space_reserved: true, ..self.transaction_of(outcome, self.whoami) };
        let (txn, undoable) = self.make_undoable(&*ctx.store, txn, &outcome.entries);
        if let Err(error) = self.try_queue(ctx, txn, meta, vec![OnCommit::LocalOp(seq)]) {
            self.info.last_update = old_last_update;
            self.info.last_complete = old_last_complete;
            self.info.last_user_version = old_last_user_version;
            self.info.counters = old_counters;
            return Err(error);
        }

        self.undo.queued(undoable);
        Ok(())
    }

    /// Sends the change that was just queued, and takes its entries out of `outcome`. Returns true if it
    /// deletes an object that a replica was missing.
    fn send_to_replicas(
        &mut self,
        ctx: &mut PgCtx<'_>,
        outcome: &mut Outcome,
        seq: u64,
        trim_to: EVersion,
        cost: Cost,
    ) -> bool {
        // Where backfill has not reached the object yet, its target gets only the log entries. A removal goes
        // to all: the target may hold the object from an earlier time, and may be full of such objects.
        let is_removal = is_plain_removal(outcome);
        let gets_transaction =
            |peer: &Member| !outcome.log_only && (is_removal || self.gets_data(*peer, &outcome.entries));
        let (data_peers, log_only_peers): (Vec<Member>, Vec<Member>) =
            self.primary.members.iter().copied().partition(gets_transaction);

        for peer in &self.primary.members {
            let peer_info = self.primary.peer_info.get_mut(peer).expect("members were heard");
            peer_info.last_update = self.info.last_update;
        }

        // A deleted object needs no recovery any more.
        let mut fills_gaps = false;
        for entry in outcome.entries.iter().filter(|entry| entry.is_delete()) {
            for peer in &data_peers {
                if let Some(missing) = self.primary.peer_missing.get_mut(peer) {
                    fills_gaps |= missing.remove(&entry.oid).is_some();
                }
            }
        }

        let mut rep_op = RepOp {
            seq,
            entries: std::mem::take(&mut outcome.entries),
            txn: Transaction::new(),
            trim_to,
            counters: self.info.counters.clone(),
            last_user_version: self.info.last_user_version,
            reserved_bytes: 0,
            stable_to: self.primary.sent_stable,
        };
        for peer in log_only_peers {
            self.send(ctx, peer, PgMsg::RepOp(rep_op.clone()));
        }

        // The data uses up some of the space that each receiver has reserved for us.
        for peer in &data_peers {
            ctx.space.sent(peer.osd, cost.bytes);
        }
        rep_op.reserved_bytes = cost.bytes;

        match self.backend {
            Backend::Replicated if data_peers.is_empty() => {}
            Backend::Replicated => {
                rep_op.txn = std::mem::take(&mut outcome.txn);
                self.send_to_all(ctx, data_peers, PgMsg::RepOp(rep_op));
            }
            Backend::Erasure(_) => {
                for peer in data_peers {
                    let txn = self.transaction_of(outcome, peer);
                    self.send(ctx, peer, PgMsg::RepOp(RepOp { txn, ..rep_op.clone() }));
                }
            }
        }
        fills_gaps
    }

    /// A member's part of a change.
    fn transaction_of(&self, outcome: &Outcome, member: Member) -> Transaction {
        match self.backend {
            Backend::Replicated => {
                // The op that stores the log entry follows, and shall not cost a second allocation.
                let mut ops = Vec::with_capacity(outcome.txn.ops.len() + 1);
                ops.extend_from_slice(&outcome.txn.ops);
                Transaction { ops, ..outcome.txn }
            }
            Backend::Erasure(_) => {
                erasure::shard_transaction(outcome, SpgId { shard: member.shard, ..self.pgid })
            }
        }
    }

    /// How far the log may be trimmed now.
    fn trim_target(&self, ctx: &PgCtx<'_>) -> EVersion {
        // A PG that is not clean keeps more, so that an OSD that returns needs no backfill.
        let min_entries = self.cfg.min_log_entries.max(1);
        let keep = if self.primary.clean { min_entries } else { self.cfg.max_log_entries.max(min_entries) };

        let committed_to = self.primary.committed_to;
        self.trim_point(keep, committed_to).max(self.trim_point_for_space(ctx, committed_to))
    }

    pub(crate) fn in_flight(&mut self, seq: u64) -> Option<&mut InFlight> {
        let index = self.primary.in_flight.partition_point(|write| write.seq < seq);
        self.primary.in_flight.get_mut(index).filter(|write| write.seq == seq)
    }

    pub(crate) fn on_rep_op_ack(&mut self, ctx: &mut PgCtx<'_>, from: Member, ack: RepOpAck) {
        if let Some(peer_info) = self.primary.peer_info.get_mut(&from) {
            peer_info.last_complete = ack.last_complete;
        }

        self.op_acked(ctx, from, ack.seq);
        self.backfill_acked(ctx, from, ack.seq);
    }

    /// One member, a replica or we ourselves, has committed the write `seq`.
    pub(crate) fn op_acked(&mut self, ctx: &mut PgCtx<'_>, from: Member, seq: u64) {
        let skips_last_member = planted!(self.cfg, AnswerBeforeAll);
        let Some(write) = self.in_flight(seq) else { return };
        write.waiting.retain(|peer| *peer != from);
        if skips_last_member && write.waiting.len() == 1 {
            write.waiting.clear();
        }

        while self.primary.in_flight.front().is_some_and(|oldest| oldest.waiting.is_empty()) {
            let oldest = self.primary.in_flight.pop_front().expect("just seen");
            self.durable(ctx, oldest);
        }
    }

    /// Every member has committed the write: its reply leaves, and then those that waited for it.
    fn durable(&mut self, ctx: &mut PgCtx<'_>, write: InFlight) {
        self.primary.committed_to = self.primary.committed_to.max(write.version);

        // If a newer write of the object is in flight, reads go on waiting for that one.
        for head in write.heads {
            if let Entry::Occupied(newest) = self.primary.last_change.entry(head)
                && *newest.get() == write.seq
            {
                newest.remove();
            }
        }

        if let Some(reply) = write.reply {
            self.answer(ctx, reply, write.after_commit);
        } else if let Some(effects) = write.after_commit {
            self.engine.committed(*effects, ctx.uptime(), ctx.out);
        }

        for waiter in write.then {
            match waiter {
                AfterCommit::Reply(reply, after_commit) => self.answer(ctx, reply, after_commit),
                AfterCommit::SnapTrim => {
                    self.primary.snap_trimming = false;
                    self.trim_snaps(ctx);
                }
            }
        }

        if !self.primary.backfills.is_empty() || write.fills_gaps {
            self.kick_recovery(ctx);
        }
    }
}
