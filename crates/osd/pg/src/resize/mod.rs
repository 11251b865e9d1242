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

pub use merge::{MergeReadiness, ReadyToMerge};

use crate::api::PgCtx;
use crate::log::PgLog;
use crate::map::ClusterMap;
use crate::missing::Missing;
use crate::msg::PgMessage;
use crate::persist::{self, MetaDelta};
use crate::pg::Pg;
use objstore::{CollId, StoreError, Transaction, TxnOp};
use std::sync::Arc;
use types::OsdId;

impl Pg {
    /// The pool's number of PGs in the copy's map. `None` without a pool.
    pub fn pg_num(&self) -> Option<u32> {
        self.pool.as_ref().map(|p| p.pg_num)
    }

    /// The messages that wait for a newer map. They outlive a split, a merge and the copy's removal.
    pub fn take_held(&mut self) -> Vec<(OsdId, PgMessage)> {
        let pgid = self.pgid;
        self.release_stalled();
        self.held
            .drain(..)
            .map(|(from, epoch, body)| (from.osd, PgMessage { pgid, from: from.shard, epoch, body }))
            .collect()
    }

    /// Leaves nothing in the collection that is tied to the PG's name, but the meta object.
    fn prepare_resize(&mut self, ctx: &mut PgCtx<'_>) -> Result<(), StoreError> {
        self.reset_scrub(ctx);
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
        txn.ops.extend(self.scrub.save(coll, self.pgid));
    }
}

#[cfg(test)]
mod tests;
