//! A copy keeps an [undo record](super::undo) with each change, drops those that are stable, and goes back by
//! the others when the primary asks.

use super::undo::{RECORD_ATTR, UndoName, UndoRecord, Undoable, protect};
use crate::api::{PgCtx, PgEffect};
use crate::log::{EntryKind, LogEntry};
use crate::merge;
use crate::missing::MissingItem;
use crate::persist::MetaDelta;
use crate::pg::Pg;
use objstore::{Fetch, ObjectStore, Transaction, TxnOp, attempt};
use types::EVersion;

impl Pg {
    /// The number of changes that this copy can still take back.
    pub fn undo_records(&self) -> usize {
        self.undo.names.len()
    }

    /// The oldest version to which this shard can go back without giving up an object. Zero for a replica.
    pub(crate) fn undo_limit(&self) -> EVersion {
        if self.backend.striping().is_none() {
            return EVersion::ZERO;
        }

        let has_record = |version: EVersion| {
            let next = self.undo.names.partition_point(|name| name.version < version);
            self.undo.names.get(next).is_some_and(|name| name.after < version)
        };
        let is_final = |entry: &&LogEntry| {
            entry.changes_object() && !self.missing.contains(&entry.oid) && !has_record(entry.version)
        };
        self.log.entries().rev().find(is_final).map_or(self.log.tail(), |entry| entry.version)
    }

    /// True when the entry's object is here as the entry found it.
    pub(super) fn has_prior(&self, store: &dyn ObjectStore, e: &LogEntry) -> bool {
        let stored = || self.engine.object_version(store, self.coll, &e.oid);
        !e.changes_object() || (self.holds(&e.oid) && (e.creates() || stored() == Some(e.prior_version)))
    }

    /// Makes the transaction of `entries` one that can be undone, and adds the removal of stable records.
    /// Where this copy lacks an object, undoing the change only makes that missing again.
    pub(crate) fn make_undoable(
        &mut self,
        store: &dyn ObjectStore,
        txn: Transaction,
        entries: &[LogEntry],
    ) -> (Transaction, Undoable) {
        if self.backend.striping().is_none() {
            return (txn, Undoable::default());
        }

        let (mut txn, name) = match entries.iter().all(|e| self.has_prior(store, e)) {
            true if !planted!(self.cfg, NoUndo) => {
                protect(store, self.coll, txn, entries, Some(self.log.head()))
            }
            _ => (txn, None),
        };
        let dropped = self.remove_stable(store, &mut txn);
        (txn, Undoable { name, dropped })
    }

    /// Adds the removal of stable records to `txn`, unless that waits for the device. Answers their number.
    fn remove_stable(&mut self, store: &dyn ObjectStore, txn: &mut Transaction) -> usize {
        let mut stable = self.stable_to.max(self.primary.sent_stable);
        if planted!(self.cfg, UndoDroppedEarly) {
            stable = self.log.head();
        }

        let count = self.undo.names.partition_point(|name| name.version <= stable);
        if count == 0 || self.undo.fetch.as_ref().is_some_and(Fetch::is_pending) {
            return 0;
        }

        let names = self.undo.names.iter().take(count);
        let removals = Transaction::from(names.flat_map(|name| name.removals(self.coll)).collect::<Vec<_>>());
        let mut fetch = self.undo.fetch.take().unwrap_or_else(|| Fetch::new(self.coll));
        let is_prepared = attempt(store, &mut fetch, || self.prepare_change(store, &removals)).is_some();

        // What was fetched must stay until the transaction is queued.
        self.undo.fetch = Some(fetch);
        if !is_prepared {
            return 0;
        }

        txn.append(removals);
        count
    }

    /// Removes stable records while no change does that.
    pub(crate) fn drop_stable_undo(&mut self, ctx: &mut PgCtx<'_>) {
        if self.undo.names.is_empty() || self.reset_due {
            return;
        }

        let mut txn = Transaction::new();
        let dropped = self.remove_stable(&*ctx.store, &mut txn);
        if dropped > 0 {
            self.queue(ctx, txn, MetaDelta::default(), Vec::new());
            self.undo.queued(Undoable { name: None, dropped });
        }
    }

    /// Takes back all changes above `to`. Each has its own transaction, which leaves a whole, shorter
    /// history.
    pub(crate) fn rewind(&mut self, ctx: &mut PgCtx<'_>, to: EVersion) {
        while self.log.head() > to {
            let newest = self.undo.names.back().map_or(to, |name| name.version);
            let name = if newest >= self.log.head() { self.undo.names.pop_back() } else { None };
            let entries = self.log.rewind_to(name.as_ref().map_or(newest, |name| name.after).max(to));
            let mut txn = Transaction { space_reserved: true, ..Transaction::new() };
            match name.as_ref().and_then(|name| self.undo_ops(ctx, name, &entries)) {
                Some(ops) => {
                    txn.ops = ops;
                    entries.iter().rev().for_each(|e| self.undo_missing(e));
                }
                None => {
                    let last_backfill = &self.info.last_backfill;
                    for oid in merge::undo_divergent(&entries, &|_| false, last_backfill, &mut self.missing) {
                        self.remove_object(ctx, &oid, &mut txn);
                    }
                }
            }

            txn.ops.extend(name.iter().flat_map(|name| name.removals(self.coll)));
            let mut meta = MetaDelta::default();
            meta.remove_entries(&entries);
            for e in entries.iter().filter(|e| e.changes_object()) {
                match self.missing.get(&e.oid) {
                    Some(item) => meta.missing_set(&e.oid, item),
                    None => meta.missing_gone(&e.oid),
                }
            }

            self.info.last_update = self.log.head();
            self.info.last_complete = self.info.last_complete.min(self.info.last_update);
            self.complete_to();
            self.queue(ctx, txn, meta, Vec::new());
        }
    }

    /// The ops of a record, if the objects are as its change left them. Recovery may have replaced them.
    fn undo_ops(&self, ctx: &mut PgCtx<'_>, name: &UndoName, entries: &[LogEntry]) -> Option<Vec<TxnOp>> {
        let is_intact = |e: &LogEntry| {
            self.engine.object_version(&*ctx.store, self.coll, &e.oid)
                == (!e.is_delete()).then_some(e.version)
        };
        if entries.last()?.version != name.version || !entries.iter().all(is_intact) {
            return None;
        }

        let attr = ctx.store.getattr(self.coll, &name.object(0), RECORD_ATTR).ok().flatten();
        let Some(record) = attr.and_then(|attr| denc::from_bytes_exact::<UndoRecord>(&attr).ok()) else {
            let text = format!("pg {}: the undo record of {} is damaged", self.pgid, name.version);
            ctx.out.push(PgEffect::ClusterLog { error: true, text });
            return None;
        };

        let is_kept =
            |op: &TxnOp| !planted!(self.cfg, UndoForgetsData) || !matches!(op, TxnOp::CloneRange { .. });
        Some(record.ops.into_iter().filter(is_kept).map(|op| op.in_coll(self.coll)).collect())
    }

    /// An object that was found damaged after its change is so before it, too.
    fn undo_missing(&mut self, e: &LogEntry) {
        let Some(item) = self.missing.remove(&e.oid).filter(|_| !e.creates()) else { return };
        let have = if item.have == e.version { e.prior_version } else { EVersion::ZERO };
        self.missing.set(e.oid.clone(), MissingItem { need: e.prior_version, have });
    }
}

impl LogEntry {
    fn creates(&self) -> bool {
        self.kind == EntryKind::Clone || self.prior_version == EVersion::ZERO
    }
}
