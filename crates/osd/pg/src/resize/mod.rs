//! Changes of a pool's `pg_num`. The OSD replaces the copies that a new map splits or merges by new [`Pg`]s.
//!
//! Invariants:
//! - One transaction changes the collections and records the new map's epoch. After a crash before it, the
//!   copies are at an older epoch, and meet the map again.
//! - The new copies begin a new interval, and know the intervals of the old ones. So they peer with the old
//!   members, and wait for their leases.
//! - Requests that the old copies have not answered are dropped. Every client sends them again.

mod merge;
mod split;

pub(crate) use merge::announced_merge;
pub use merge::{MergeReadiness, ReadyToMerge};

use crate::api::PgCtx;
use crate::log::PgLog;
use crate::map::ClusterMap;
use crate::missing::Missing;
use crate::msg::PgMessage;
use crate::persist::{self, MetaDelta};
use crate::pg::Pg;
use objstore::{CollId, StoreError, Transaction, TxnOp};
use osd_ops::pgls::split_bits;
use std::sync::Arc;
use types::pool::parent_seed;
use types::{OsdId, PgId, SpgId};

/// What a change of `pg_num` does to one PG.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resize {
    /// It hands a part of its objects to [`descendants`].
    Split,
    /// It is the source or the target of a merge into this PG.
    MergeInto(SpgId),
}

impl Resize {
    /// For `pgid`, which exists at the `old` number. `None` when it keeps its objects.
    pub fn of(pgid: SpgId, old: u32, new: u32) -> Option<Resize> {
        let seed = pgid.pg.seed;
        if old == new || (seed < new && split_bits(seed, old) == split_bits(seed, new)) {
            None
        } else if old < new {
            Some(Resize::Split)
        } else {
            Some(Resize::MergeInto(with_seed(pgid, seed_of(seed, new))))
        }
    }
}

/// The other PGs that hold objects of `pgid` when the pool has `more` PGs in place of `fewer`, ascending.
pub fn descendants(pgid: SpgId, fewer: u32, more: u32) -> impl DoubleEndedIterator<Item = SpgId> {
    (fewer..more).filter(move |s| seed_of(*s, fewer) == pgid.pg.seed).map(move |s| with_seed(pgid, s))
}

/// The PG of a hash, or the ancestor of a seed, among `pg_num` PGs (`ceph_stable_mod`).
fn seed_of(hash: u32, pg_num: u32) -> u32 {
    let seed = hash & (pg_num.next_power_of_two() - 1);
    if seed < pg_num { seed } else { parent_seed(seed) }
}

fn with_seed(pgid: SpgId, seed: u32) -> SpgId {
    SpgId { pg: PgId { seed, ..pgid.pg }, ..pgid }
}

/// The collection that `pgid` is one half of when it comes or goes, and the bits of a hash that name this half.
fn half_of(pgid: SpgId) -> (CollId, u8) {
    let seed = pgid.pg.seed;
    (CollId::Pg(with_seed(pgid, parent_seed(seed))), (u32::BITS - seed.leading_zeros()) as u8)
}

impl Pg {
    /// The pool's number of PGs in the copy's map. `None` without a pool.
    pub fn pg_num(&self) -> Option<u32> {
        self.pool.as_ref().map(|p| p.pg_num)
    }

    /// The messages that wait for a newer map. They outlive a split or merge.
    pub fn take_held(&mut self) -> Vec<(OsdId, PgMessage)> {
        let pgid = self.pgid;
        self.held.drain(..).map(|(from, epoch, body)| (from, PgMessage { pgid, epoch, body })).collect()
    }

    /// Leaves nothing in the collection that is tied to the PG's name, but the meta object.
    fn prepare_resize(&mut self, ctx: &mut PgCtx<'_>) -> Result<(), StoreError> {
        self.finish_snap_index(ctx)?;
        let pieces = persist::temp_objects(&*ctx.store, self.pgid)?;
        if pieces.is_empty() {
            return Ok(());
        }
        let ops: Vec<TxnOp> = pieces.into_iter().map(|oid| TxnOp::Remove { coll: self.coll, oid }).collect();
        self.try_queue(ctx, ops.into(), MetaDelta::default(), Vec::new())
    }

    /// Takes in the map that changes the PG's range of hashes.
    fn take_resizing_map(&mut self, map: Arc<dyn ClusterMap>) {
        self.take_map(map, true);
        // Requests from older maps are dropped by this, as after a change of the primary.
        self.info.history.same_primary_since = self.map.epoch();
        self.persisted_epoch = self.map.epoch();
    }

    /// Adds to `txn` a meta object in `coll` that says what the memory says.
    fn write_meta_object(&self, coll: CollId, txn: &mut Transaction) {
        let oid = persist::meta_object(self.pgid);
        txn.push(TxnOp::Remove { coll, oid });
        let mut meta = MetaDelta::default();
        meta.log_diff(&PgLog::default(), &self.log);
        meta.missing_diff(&Missing::default(), &self.missing);
        meta.past(&self.past);
        meta.info(self.map.epoch(), &self.info, &self.placement);
        let mut keys = Transaction::new();
        meta.into_txn(self.pgid, &mut keys);
        txn.ops.extend(keys.ops.into_iter().map(|op| match op {
            TxnOp::OmapSet { oid, pairs, .. } => TxnOp::OmapSet { coll, oid, pairs },
            other => unreachable!("a new meta object only gets keys: {other:?}"),
        }));
    }
}

#[cfg(test)]
mod tests;
