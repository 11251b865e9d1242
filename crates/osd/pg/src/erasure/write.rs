//! Clients' operations on shards: the primary's run of one, and a member's part in its change.

use super::SharedGather;
use super::encode::{Coder, DataChange};
use super::gather::{Gather, Shards};
use crate::api::{ClientOp, PgCtx, PgEffect};
use crate::engine::Engine;
use crate::exec::{ExecCtx, OpClass, Outcome};
use crate::growth::{cost_of, cost_of_deletion, cost_of_shards};
use crate::log::LogEntry;
use crate::map::{Member, position};
use crate::msg::{PgMsg, PullMiss, RepOp};
use crate::persist::{prepare_change, prepare_logged};
use crate::pg::Pg;
use crate::space::Cost;
use objstore::{CollId, ObjectStore, StoreError, Transaction, TxnOp};
use osd_ops::{ErasureEnv, ObjectInfo};
use types::{HObject, SpgId};

/// Parity is read again only by small writes, so only they leave it in the page cache.
const CACHED_PARITY_BYTES: u64 = 64 << 10;

/// The gathered shards of a stored object. An absent one has no bytes.
fn shards_of<'g>(
    gather: &'g mut Gather,
    (store, coll): (&dyn ObjectStore, CollId),
    oid: &HObject,
) -> Result<&'g mut Shards, StoreError> {
    let info = match store.getattr(coll, oid, osd_ops::info::OI_ATTR) {
        Ok(Some(attr)) => {
            denc::from_bytes(&attr).map_err(|_| StoreError::Corrupt { oid: oid.clone(), offset: 0 })?
        }
        Ok(None) | Err(StoreError::NoObject(_)) => ObjectInfo::new(oid.clone()),
        Err(e) => return Err(e),
    };

    let shards = gather.object(oid, info.version);
    shards.size = info.size;
    Ok(shards)
}

/// Inside an attempt: what a request would do, and the space that it would take. The outcome is void when
/// `gather` has missed. `alignment` is that of appends, or 0 with overwrites.
pub(crate) fn evaluate(
    (coder, alignment): (Coder<'_>, u64),
    engine: &Engine,
    (op, class): (&ClientOp, OpClass),
    ex: &mut ExecCtx<'_>,
    gather: &SharedGather,
) -> (Outcome, Cost) {
    let stored = (ex.store, ex.coll);
    gather.borrow_mut().begin_run();

    let read = |oid: &HObject, offset: u64, len: u64, out: &mut Vec<u8>| {
        let mut gather = gather.borrow_mut();
        let is_whole = shards_of(&mut gather, stored, oid)?.read(coder.striping, offset..offset + len, out);
        if is_whole { Ok(()) } else { Err(StoreError::NotCached) }
    };

    let mut o = engine.execute(op, ex, Some(ErasureEnv { read: &read, alignment }));
    let mut gather = gather.borrow_mut();
    if o.log_answer {
        prepare_change(ex.store, ex.pgid, &o.txn);
    }

    if o.entries.is_empty() || gather.has_missed() {
        return (o, Cost::default());
    }

    if let Some(change) = DataChange::take(&mut o.txn.ops) {
        let mut absent = Shards::default();
        let old = change.base.as_ref().map_or(Ok(&mut absent), |base| shards_of(&mut gather, stored, base));
        // Unless a read has missed, it is the base's info that is damaged.
        let Some(shard_ops) = old.ok().and_then(|old| change.encode(coder, old)) else {
            return (Outcome { corrupt: change.base, ..o }, Cost::default());
        };
        o.shard_ops = shard_ops;
    }

    prepare_logged(ex.store, ex.pgid, &shard_transaction(&o, ex.pgid), &o.entries);
    let common = if class.frees_space { cost_of_deletion(&o) } else { cost_of(ex.store, op, &o) };
    let cost = cost_of_shards(common, &o, class.frees_space);
    (o, cost)
}

/// The part of a change that the copy `pgid` makes.
pub(crate) fn shard_transaction(o: &Outcome, pgid: SpgId) -> Transaction {
    let own = usize::try_from(pgid.shard.0).ok().and_then(|position| o.shard_ops.get(position));
    let ops = o.txn.ops.iter().chain(own.into_iter().flatten());
    let ops: Vec<TxnOp> = ops.map(|op| op.clone().in_coll(CollId::Pg(pgid))).collect();
    Transaction { will_read: o.txn.will_read, ..ops.into() }
}

impl Pg {
    /// A member's transaction, if the change can be made here. A shard that is not at the version which the
    /// change builds on would get wrong bytes: it becomes missing instead, and the primary hears of that.
    pub(crate) fn check_shard_change(&mut self, ctx: &mut PgCtx<'_>, primary: Member, r: &mut RepOp) {
        let Some(striping) = self.backend.striping() else { return };
        r.txn.will_read = position(self.whoami) < striping.k || r.txn.data_bytes() < CACHED_PARITY_BYTES;

        let clones = r.txn.ops.iter().any(|op| matches!(op, TxnOp::Clone { .. }));
        let is_removed = |e: &LogEntry| {
            !clones && r.txn.ops.iter().any(|op| matches!(op, TxnOp::Remove { oid, .. } if *oid == e.oid))
        };
        if r.txn.is_empty() || r.entries.iter().all(|e| is_removed(e) || self.has_prior(&*ctx.store, e)) {
            return;
        }

        r.txn = Transaction::new();
        for LogEntry { oid, version, .. } in r.entries.iter().filter(|e| !e.is_delete()) {
            let text = format!("pg {}: osd.{} lacks its shard of {oid}", self.pgid, self.whoami.osd);
            ctx.out.push(PgEffect::ClusterLog { error: true, text });
            let miss = PullMiss { oid: oid.clone(), version: *version, corrupt: false };
            self.send(ctx, primary, PgMsg::PullMiss(miss));
        }
    }
}
