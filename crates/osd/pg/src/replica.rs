//! A copy that does not lead: it answers its primary's questions, activates, and applies replicated changes.

use crate::api::{PgCtx, PgEffect};
use crate::info::PgInfo;
use crate::log::{LogEntry, PgLog};
use crate::map::Member;
use crate::merge;
use crate::missing::Missing;
use crate::msg::*;
use crate::persist::MetaDelta;
use crate::pg::{OnCommit, Pg, PgState};
use levels::StorageLevel;
use objstore::{Transaction, TxnOp};
use types::{EVersion, Epoch, HObject};

/// The whole info is stored with one change in so many, for facts that have no transaction of their own.
const INFO_EVERY: u64 = 256;

impl Pg {
    /// The answer waits for our queued transactions, since the primary must not count on what a crash undoes.
    pub(crate) fn on_query_info(&mut self, ctx: &mut PgCtx<'_>, from: Member, query: QueryInfo) {
        self.info.history.merge(&query.history);

        let notify = self.notify(ctx);
        self.after_commit(ctx, OnCommit::Send(from, Box::new(notify)));
    }

    pub(crate) fn on_query_log(&mut self, ctx: &mut PgCtx<'_>, from: Member, query: QueryLog) {
        self.info.history.merge(&query.history);

        let since = if self.log.knows(query.since) { query.since } else { self.log.tail() };
        let reply = LogReply {
            info: self.info.clone(),
            since,
            entries: self.log.entries_after(since).cloned().collect(),
            dups: self.log.dups().cloned().collect(),
            missing: self.missing.clone(),
        };
        self.after_commit(ctx, OnCommit::Send(from, Box::new(PgMsg::Log(reply))));
    }

    /// Takes over the authoritative log, and acknowledges that when it is durable.
    pub(crate) fn on_activate(&mut self, ctx: &mut PgCtx<'_>, from: Member, activate: Activate) {
        let Activate {
            info: primary_info,
            since,
            entries,
            dups,
            past_intervals,
            reset,
            last_backfill,
            rests: remaining,
        } = activate;
        self.learn_older(ctx, &remaining);
        if reset {
            self.keep_former_copy(ctx, primary_info.history.epoch_created);
        }

        // Only the differences from these are stored.
        let old_log = self.log.clone();
        let old_missing = self.missing.clone();

        let mut txn = Transaction::new();
        if reset {
            // Backfill will compare, replace or remove the objects that are here.
            self.log = PgLog::from_parts(since, entries, dups);
            self.missing = Missing::default();
            self.info.last_backfill = HObject::MIN;
        } else {
            let merged = merge::merge_log(&mut self.log, &mut self.missing, &last_backfill, since, &entries);
            let Some(merged) = merged else {
                // The primary worked from what we told it in this interval, so this cannot be.
                return self
                    .leave_interval(ctx, format!("the activation by osd.{from} does not meet our log"));
            };

            if ctx.level() >= StorageLevel::V4 && !self.has_space_for_missing(ctx, &old_missing) {
                self.log = old_log;
                self.missing = old_missing;
                return self.refuse_activation(ctx, from, primary_info.last_epoch_started);
            }

            for oid in &merged.remove {
                self.remove_object(ctx, oid, &mut txn);
            }
            self.info.last_backfill = last_backfill;
            self.info.last_complete = self.info.last_complete.min(merged.common);
        }

        let mut meta = MetaDelta::default();
        self.store_merged_log(ctx, &old_log, self.log.head(), &mut meta);
        self.undo.discard(self.coll, |version| reset || self.log.get(version).is_none(), &mut txn);

        // Facts about the PG come from the primary. Those about this copy stay ours.
        let our_interval = self.interval();
        self.info = PgInfo {
            pgid: self.pgid,
            last_update: self.log.head(),
            last_complete: self.info.last_complete,
            log_tail: self.log.tail(),
            last_user_version: primary_info.last_user_version,
            last_epoch_started: primary_info.last_epoch_started,
            last_interval_started: primary_info.last_interval_started,
            last_backfill: self.info.last_backfill.clone(),
            counters: primary_info.counters,
            history: self.info.history.clone(),
            purged_snaps: primary_info.purged_snaps,
            scrub_stamps: primary_info.scrub_stamps,
            is_outdated: false,
        };
        self.info.history.merge(&primary_info.history);
        self.info.history.same_interval_since = our_interval;
        assert_eq!(self.info.last_update, primary_info.last_update, "activated to the primary's head");
        self.complete_to();

        // A new copy needs the past intervals in case it becomes the primary.
        if self.past.is_empty() && !past_intervals.is_empty() {
            self.past = past_intervals;
            self.past_dirty = true;
        }
        meta.missing_diff(&old_missing, &self.missing);

        self.state = PgState::ReplicaActive;
        let activated = primary_info.last_epoch_started;
        let ack = ActivateAck { activated, info: self.info.clone(), ..ActivateAck::default() };
        let send_ack = OnCommit::Send(from, Box::new(PgMsg::ActivateAck(ack)));
        self.queue(ctx, txn, meta, vec![send_ack, OnCommit::ReplicaActivated]);
    }

    /// Has the monitors record that this OSD took part in the interval. Nothing waits for that: it only lets
    /// the OSD notice when it is started from an older copy of its disk.
    pub(crate) fn request_replica_up_thru(&self, ctx: &mut PgCtx<'_>) {
        if self.acts(self.whoami) && self.map.up_thru(self.whoami.osd) < self.interval() {
            ctx.out.push(PgEffect::RequestUpThru(self.interval()));
        }
    }

    /// The primary answers with an activation that makes this copy a backfill target.
    fn refuse_activation(&mut self, ctx: &mut PgCtx<'_>, primary: Member, activated: Epoch) {
        let refusal = ActivateAck { activated, info: self.info.clone(), lease_ms: 0, lacks_space: true };
        self.send(ctx, primary, PgMsg::ActivateAck(refusal));
    }

    pub(crate) fn on_share(&mut self, ctx: &mut PgCtx<'_>, s: Share) {
        if self.state != PgState::ReplicaActive {
            return;
        }

        self.stable_to = self.stable_to.max(s.stable_to);
        let mut has_changed = self.info.history.merge(&s.history) || s.clean;
        has_changed |= self.info.purged_snaps != s.purged_snaps;
        if !has_changed {
            return;
        }

        self.info.purged_snaps = s.purged_snaps;
        if s.clean {
            self.past.clear();
            self.past_dirty = true;
        }

        self.queue(ctx, Transaction::new(), MetaDelta::default(), Vec::new());
    }

    /// Applies a write that the primary has executed. The acknowledgement leaves when it is durable here.
    pub(crate) fn on_rep_op(&mut self, ctx: &mut PgCtx<'_>, from: Member, mut rep_op: RepOp) {
        if self.state != PgState::ReplicaActive {
            return;
        }

        // With a hole, our log would look current at the next peering, and the objects that the lost entries
        // changed would never be recovered.
        let head = self.info.last_update;
        if let Some(first) = rep_op.entries.first()
            && first.version.version > head.version + 1
            && !planted!(self.cfg, DropsHeldMessages)
        {
            return self.leave_interval(ctx, format!("osd.{from} replicates {} after {head}", first.version));
        }
        self.stable_to = self.stable_to.max(rep_op.stable_to);

        self.check_shard_change(ctx, from, &mut rep_op);
        let has_changes = !rep_op.txn.is_empty();
        if has_changes {
            self.unindex_lost_clones(ctx, &mut rep_op);
        }
        let (mut txn, undoable) = self.make_undoable(&*ctx.store, rep_op.txn, &rep_op.entries);

        let mut meta = MetaDelta::default();
        let was_complete = self.missing.is_empty();
        for entry in &rep_op.entries {
            if entry.version <= self.info.last_update {
                ctx.out.push(PgEffect::StoreFailed(format!(
                    "pg {}: osd.{from} replicates {} behind our head {}",
                    self.pgid, entry.version, self.info.last_update
                )));
                return;
            }

            // The primary recovers an object before it writes to it, unless the write needs nothing of it.
            if has_changes && self.missing.remove(&entry.oid).is_some() {
                let is_replaced = entry.is_delete() || self.backend.striping().is_some();
                assert!(is_replaced, "a replicated change of missing {}", entry.oid);
                meta.missing_gone(&entry.oid);
            }
            self.info.last_update = entry.version;
        }
        if !has_changes {
            self.follow_entries(ctx, &rep_op.entries, &mut txn, &mut meta);
        }

        self.info.last_user_version = rep_op.last_user_version;
        self.info.counters = rep_op.counters;
        self.complete_to();

        self.store_entries(ctx, &rep_op.entries, was_complete, &mut meta);
        self.forget_deferred_missing(&rep_op.entries);
        for entry in rep_op.entries {
            self.log.push(entry);
        }

        // Our store may be fuller than the primary's, so we may have to trim further than it does.
        let trim_to = rep_op.trim_to.max(self.trim_point_for_space(ctx, self.stable_to));
        self.trim_log(ctx, trim_to, &mut meta);

        let ack = RepOpAck { seq: rep_op.seq, last_complete: self.info.last_complete };
        let txn = Transaction { space_reserved: true, ..txn };
        self.queue(ctx, txn, meta, vec![OnCommit::Ack(from, ack)]);
        self.undo.queued(undoable);
    }

    /// A primary that gives up a clone which it never had cannot know our entries in the index of clones.
    fn unindex_lost_clones(&self, ctx: &PgCtx<'_>, rep_op: &mut RepOp) {
        for entry in rep_op.entries.iter().filter(|entry| entry.is_delete() && !entry.oid.is_head()) {
            let clone = &entry.oid;
            let is_entry = |oid: &HObject| oid.pool != clone.pool && oid.snap == clone.snap;
            let removes_entry = |op: &TxnOp| matches!(op, TxnOp::Remove { oid, .. } if is_entry(oid));
            if !rep_op.txn.ops.iter().any(removes_entry) {
                self.engine.recovered(&*ctx.store, self.coll, clone, &[], &mut rep_op.txn);
            }
        }
    }

    /// Our log cannot follow the primary's. Nothing more is applied or acknowledged in this interval, and the
    /// OSD brings about the next one, whose peering compares the logs.
    fn leave_interval(&mut self, ctx: &mut PgCtx<'_>, cause: String) {
        self.state = PgState::Stray;
        ctx.out.push(PgEffect::LogHole(format!("pg {}: {cause}", self.pgid)));
    }

    /// Adds the entries of a change, which the info shows already, to `meta`.
    pub(crate) fn store_entries(
        &self,
        ctx: &PgCtx<'_>,
        entries: &[LogEntry],
        was_complete: bool,
        meta: &mut MetaDelta,
    ) {
        self.unstore_deferred_missing(entries, meta);

        // A usual write sets one key: when the PG loads, its info is derived from the newest entry. That
        // works only while the info has changed in nothing that the entry lacks.
        let implies_info = ctx.level() >= StorageLevel::V2
            && was_complete
            && self.missing.is_empty()
            && self.persisted_epoch == self.map.epoch()
            && !self.past_dirty
            && !self.info.last_update.version.is_multiple_of(INFO_EVERY);
        if implies_info {
            meta.add_entries_with_progress(entries, &self.info);
        } else {
            meta.add_entries(entries);
        }
    }

    /// Drops log entries up to `to`.
    pub(crate) fn trim_log(&mut self, ctx: &PgCtx<'_>, to: EVersion, meta: &mut MetaDelta) {
        if to <= self.log.tail() {
            return;
        }

        let requests = self.requests_to_keep(ctx, to);
        let (gone, gone_dups) = self.log.trim(to.min(self.info.last_update), requests);
        meta.trimmed(ctx.level(), &self.log, &gone, &gone_dups);
        self.info.log_tail = self.log.tail();
    }

    /// The primary is clean in this very interval, or its message would have been dropped as stale.
    pub(crate) fn on_remove(&mut self, ctx: &mut PgCtx<'_>, remove: &Remove) {
        if self.state == PgState::Stray && !self.placement.names(self.pgid, self.whoami) {
            self.keep_former_copy(ctx, remove.history.epoch_created);
            self.remove_stray(ctx);
        }
    }
}
