//! Undo records: how a copy takes back a change that has not reached all members.
//!
//! The transaction of a change first sets aside what it overwrites or removes, and stores the ops that put it
//! back. The record is an object with the hash of the changed one, so it follows that through a split. It
//! goes when the primary says that the change is stable.

use crate::info::record;
use crate::log::LogEntry;
use crate::persist::{PgError, objects_in_pool};
use bytes::Bytes;
use denc::{Decode, Decoder, DencError, Encode, Encoder, Features};
use objstore::{CollId, Fetch, ObjectStore, Transaction, TxnOp, UNIT_BYTES};
use osd_ops::interval::IntervalSet;
use std::collections::{BTreeSet, VecDeque};
use types::{EVersion, HObject, PoolId, SnapId, SpgId};

/// The pool in the names of records. It lies between those of the snap index and those of recovery.
pub(crate) const POOL: PoolId = PoolId(-(1 << 61));
pub(super) const RECORD_ATTR: &[u8] = b"undo";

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
        name: UndoName,
        /// The ops that take the change back, in whichever collection the record is by then.
        ops: Vec<TxnOp>,
    }
}

impl UndoName {
    /// The record's object, and from 1 on the objects that were set aside.
    pub(super) fn object(&self, number: u64) -> HObject {
        let name = denc::to_bytes(&self.version, Features::ALL);
        HObject { name, pool: POOL, hash: self.hash, snap: SnapId(number), ..HObject::MIN }
    }

    pub(super) fn removals(&self, coll: CollId) -> impl Iterator<Item = TxnOp> {
        (0..=self.stashes).map(move |number| TxnOp::Remove { coll, oid: self.object(number) })
    }
}

/// The records of a copy, oldest first.
#[derive(Default)]
pub(crate) struct UndoLog {
    pub(super) names: VecDeque<UndoName>,
    /// The reads for the removal of stable ones.
    pub(super) fetch: Option<Fetch>,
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

    /// The transaction that `Pg::make_undoable` gave was queued.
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
    pub(super) name: Option<UndoName>,
    /// So many of the oldest records go.
    pub(super) dropped: usize,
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
        let src = oid.clone();
        let dst = self.record.name.object(self.record.name.stashes);
        self.record.ops.push(TxnOp::Rename { coll, src: dst.clone(), dst: src.clone() });

        // A rename takes no space, so a full OSD can delete.
        self.ops.push(match replaced_at {
            0 => TxnOp::Rename { coll, src, dst },
            _ => TxnOp::Clone { coll, src, dst },
        });
    }

    fn set_parts_aside(&mut self, oid: &HObject, size: u64, ops: &mut dyn Iterator<Item = &TxnOp>) {
        let coll = self.coll;
        let mut ranges = IntervalSet::new();
        let mut names = BTreeSet::new();
        let mut resizes = false;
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
            let record = self.record.name.object(0);
            let at = self.packed;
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
    let ops = Vec::with_capacity(txn.ops.len() + 4);
    let record = UndoRecord { name, ops: Vec::new() };
    let mut p = Protection { store, coll, ops, record, packed: 0 };

    let mut seen = BTreeSet::new();
    for (at, op) in txn.ops.iter().enumerate() {
        if let Some((oid, _)) = target(op).filter(|(oid, _)| seen.insert(*oid)) {
            p.set_aside(oid, &txn.ops[at..]);
        }
        p.ops.push(op.clone());
    }

    let value = after.map_or_else(Bytes::new, |_| denc::to_bytes(&p.record, Features::ALL));
    let oid = p.record.name.object(0);
    let name = Bytes::from_static(RECORD_ATTR);
    p.ops.push(TxnOp::SetAttr { coll, oid, name, value });
    (Transaction { ops: p.ops, ..txn }, Some(p.record.name))
}
