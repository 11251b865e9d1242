//! Undo records: how a copy takes back a change that has not reached all members.
//!
//! The transaction of a change first sets aside what it overwrites or removes, and stores the ops that put it
//! back. The record is an object with the hash of the changed one, so it follows that through a split. It goes
//! when the primary says that the change is stable.

use crate::api::{PgCtx, PgEffect};
use crate::info::record;
use crate::log::{EntryKind, LogEntry};
use crate::merge;
use crate::missing::MissingItem;
use crate::persist::{MetaDelta, PgError, objects_in_pool};
use crate::pg::Pg;
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use objstore::{CollId, Fetch, ObjectStore, Transaction, TxnOp, UNIT_BYTES, attempt};
use osd_ops::interval::IntervalSet;
use std::collections::{BTreeSet, VecDeque};
use types::{EVersion, HObject, PoolId, SnapId, SpgId};

/// The pool in the names of records. It lies between those of the snap index and those of recovery.
pub(crate) const POOL: PoolId = PoolId(-(1 << 61));
const RECORD_ATTR: &[u8] = b"undo";

record! {
    /// What is kept in memory of a record.
    UndoName, "undo name" {
        /// The log's head before the change.
        after: EVersion,
        /// The log's head with it.
        version: EVersion,
        /// The hash of its objects.
        hash: u32,
        /// Objects that were set aside whole.
        stashes: u64,
    }
}
record! {
    /// The xattr of a record's object, whose data is the overwritten ranges.
    UndoRecord, "undo record" {
        /// Its name.
        name: UndoName,
        /// The ops that take the change back, in whichever collection the record is by then.
        ops: Vec<TxnOp>,
    }
}

impl UndoName {
    /// The record's object, and from 1 on the objects that were set aside.
    fn object(&self, number: u64) -> HObject {
        let name = denc::to_bytes(&self.version, Features::ALL);
        HObject { name, pool: POOL, hash: self.hash, snap: SnapId(number), ..HObject::MIN }
    }
    fn removals(&self, coll: CollId) -> impl Iterator<Item = TxnOp> {
        (0..=self.stashes).map(move |number| TxnOp::Remove { coll, oid: self.object(number) })
    }
}

/// The records of a copy, oldest first.
#[derive(Default)]
pub(crate) struct UndoLog {
    names: VecDeque<UndoName>,
    /// The reads for the removal of stable ones.
    fetch: Option<Fetch>,
}

impl UndoLog {
    pub fn load(store: &dyn ObjectStore, pgid: SpgId) -> Result<UndoLog, PgError> {
        let mut names = Vec::new();
        for oid in objects_in_pool(store, pgid, POOL)?.iter().filter(|oid| oid.snap == SnapId(0)) {
            let attr = store.getattr(CollId::Pg(pgid), oid, RECORD_ATTR)?.ok_or(PgError::BadMeta(pgid))?;
            names.push(denc::from_bytes_exact::<UndoRecord>(&attr)?.name);
        }
        names.sort_by_key(|name| name.version);
        Ok(UndoLog { names: names.into(), fetch: None })
    }
    /// Those of the hashes that `owns` names.
    pub fn restrict(&self, owns: impl Fn(u32) -> bool) -> UndoLog {
        UndoLog { names: self.names.iter().filter(|name| owns(name.hash)).cloned().collect(), fetch: None }
    }
    /// Gives up the records whose versions `is_done` names.
    pub fn discard(&mut self, coll: CollId, is_done: impl Fn(EVersion) -> bool, txn: &mut Transaction) {
        for name in self.names.iter().filter(|name| is_done(name.version)) {
            txn.ops.extend(name.removals(coll));
        }
        self.names.retain(|name| !is_done(name.version));
    }
    /// The transaction that [`Pg::make_undoable`] gave was queued.
    pub fn queued(&mut self, undoable: Undoable) {
        if undoable.dropped > 0 {
            self.names.drain(..undoable.dropped);
            self.fetch = None;
        }
        self.names.extend(undoable.name);
    }
}

/// What a transaction does to the [`UndoLog`].
#[derive(Default)]
pub(crate) struct Undoable {
    name: Option<UndoName>,
    /// So many of the oldest records go.
    dropped: usize,
}

/// The object whose data or xattrs an op changes, and whether the op replaces it. Shards have no omap.
fn target(op: &TxnOp) -> Option<(&HObject, bool)> {
    match op {
        TxnOp::Remove { oid, .. } | TxnOp::Clone { dst: oid, .. } => Some((oid, true)),
        TxnOp::Touch { oid, .. }
        | TxnOp::Write { oid, .. }
        | TxnOp::Zero { oid, .. }
        | TxnOp::Truncate { oid, .. }
        | TxnOp::SetAttr { oid, .. }
        | TxnOp::RmAttr { oid, .. } => Some((oid, false)),
        _ => None,
    }
}

/// A transaction with its record, under construction.
struct Protection<'a> {
    store: &'a dyn ObjectStore,
    coll: CollId,
    ops: Vec<TxnOp>,
    record: UndoRecord,
    /// Bytes in the record's object.
    packed: u64,
}

impl Protection<'_> {
    /// Sets aside what `ops` are about to change of `oid`. The first of them changes it.
    fn set_aside(&mut self, oid: &HObject, ops: &[TxnOp]) {
        let coll = self.coll;
        let Ok(stat) = self.store.stat(coll, oid) else {
            return self.record.ops.push(TxnOp::Remove { coll, oid: oid.clone() });
        };
        let mut own = ops.iter().filter(|op| target(op).is_some_and(|(target, _)| target == oid));
        let Some(replaced_at) = own.clone().position(|op| target(op) == Some((oid, true))) else {
            return self.set_parts_aside(oid, stat.size, &mut own);
        };
        self.record.name.stashes += 1;
        let (src, dst) = (oid.clone(), self.record.name.object(self.record.name.stashes));
        self.record.ops.push(TxnOp::Rename { coll, src: dst.clone(), dst: src.clone() });
        // A rename takes no space, so a full OSD can delete.
        self.ops.push(match replaced_at {
            0 => TxnOp::Rename { coll, src, dst },
            _ => TxnOp::Clone { coll, src, dst },
        });
    }

    fn set_parts_aside(&mut self, oid: &HObject, size: u64, ops: &mut dyn Iterator<Item = &TxnOp>) {
        let coll = self.coll;
        let (mut ranges, mut names, mut resizes) = (IntervalSet::new(), BTreeSet::new(), false);
        for op in ops {
            let (start, end) = match op {
                TxnOp::Write { off, data, .. } => (*off, off + data.len() as u64),
                TxnOp::Zero { off, len, .. } => (*off, off + len),
                TxnOp::Truncate { size: new, .. } => (*new, size + 1),
                TxnOp::SetAttr { name, .. } | TxnOp::RmAttr { name, .. } => {
                    names.insert(name.clone());
                    continue;
                }
                _ => continue,
            };
            resizes |= end > size;
            if start < size {
                // The store shares whole units without reading them.
                let start = start - start % UNIT_BYTES;
                ranges.insert(start, end.next_multiple_of(UNIT_BYTES).min(size) - start);
            }
        }
        self.record.ops.extend(resizes.then(|| TxnOp::Truncate { coll, oid: oid.clone(), size }));
        for (off, len) in ranges.iter() {
            let (record, at) = (self.record.name.object(0), self.packed);
            let copy = |src: &HObject, src_off, dst: &HObject, dst_off| TxnOp::CloneRange {
                coll,
                src: src.clone(),
                dst: dst.clone(),
                src_off,
                len,
                dst_off,
            };
            self.ops.push(copy(oid, off, &record, at));
            self.record.ops.push(copy(&record, at, oid, off));
            self.packed += len.next_multiple_of(UNIT_BYTES);
        }
        for name in names {
            let oid = oid.clone();
            self.record.ops.push(match self.store.getattr(coll, &oid, &name) {
                Ok(Some(value)) => TxnOp::SetAttr { coll, oid, name, value },
                _ => TxnOp::RmAttr { coll, oid, name },
            });
        }
    }
}

/// Adds its record to the transaction of `entries`. `after` is the log's head; a mere prefetch has none.
pub(crate) fn protect(
    store: &dyn ObjectStore,
    coll: CollId,
    txn: Transaction,
    entries: &[LogEntry],
    after: Option<EVersion>,
) -> (Transaction, Option<UndoName>) {
    let Some(last) = entries.last().filter(|_| !txn.is_empty()) else { return (txn, None) };
    let name =
        UndoName { after: after.unwrap_or_default(), version: last.version, hash: last.oid.hash, stashes: 0 };
    let (ops, record) = (Vec::with_capacity(txn.ops.len() + 4), UndoRecord { name, ops: Vec::new() });
    let mut p = Protection { store, coll, ops, record, packed: 0 };
    let mut seen = BTreeSet::new();
    for (at, op) in txn.ops.iter().enumerate() {
        if let Some((oid, _)) = target(op).filter(|(oid, _)| seen.insert(*oid)) {
            p.set_aside(oid, &txn.ops[at..]);
        }
        p.ops.push(op.clone());
    }
    let value = after.map_or_else(Bytes::new, |_| denc::to_bytes(&p.record, Features::ALL));
    let (oid, name) = (p.record.name.object(0), Bytes::from_static(RECORD_ATTR));
    p.ops.push(TxnOp::SetAttr { coll, oid, name, value });
    (Transaction { ops: p.ops, ..txn }, Some(p.record.name))
}

impl Pg {
    /// The number of changes that this copy can still take back.
    pub fn undo_records(&self) -> usize {
        self.undo.names.len()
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
        let mut stable = self.stable_to.max(self.primary.told_stable);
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

    /// Takes back all changes above `to`. Each has its own transaction, which leaves a whole, shorter history.
    pub(crate) fn rewind(&mut self, ctx: &mut PgCtx<'_>, to: EVersion) {
        while self.log.head() > to {
            let newest = self.undo.names.back().map_or(to, |name| name.version);
            let name = if newest >= self.log.head() { self.undo.names.pop_back() } else { None };
            let entries = self.log.rewind_to(name.as_ref().map_or(newest, |name| name.after).max(to));
            let mut txn = Transaction { promised: true, ..Transaction::new() };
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
