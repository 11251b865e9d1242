//! Removed snapshots leave the OSDMap's queue when all PGs have purged them.

use super::state::Pending;
use crate::state::View;
use levels::StorageLevel;
use mgr_core::pgmap::PgMap;
use replica::Batch;
use std::sync::Arc;
use types::interval_set::IntervalSet;
use types::{PoolId, SnapId};

/// So many ranges leave the queue in one epoch.
const RANGES_PER_EPOCH: usize = 16_384;

impl Pending<'_> {
    /// True when the snapshot's objects are known to be gone from every PG.
    pub(super) fn was_purged(&self, pool: PoolId, snap: SnapId) -> bool {
        let is_pending = self.new_purged.get(&pool).is_some_and(|set| set.contains(snap.0));
        is_pending || self.is.purged.contains(pool, snap.0)
    }

    /// Notes the id that a removal has just used up. No snapshot has it, and ranges would never join without
    /// it.
    pub(crate) fn note_unused_snap_id(&mut self, pool: PoolId) {
        if let Some(id) = self.peek().pool(pool).map(|p| p.snap_seq) {
            self.new_purged.entry(pool).or_default().insert(id.0);
        }
    }

    /// Snapshots that every PG of their pool reports as purged leave the queue.
    pub(crate) fn purge_snaps(&mut self, v: &View, pgs: &PgMap) {
        let mut room = RANGES_PER_EPOCH;
        for (pool, queue) in v.osd.map.removed_snaps_queue.iter() {
            let purged = match v.osd.map.pool(*pool) {
                Some(p) => pgs.purged_everywhere(*pool, p.pg_num, queue),
                None => queue.clone(),
            };

            let purged: IntervalSet = purged.iter().take(room).collect();
            if purged.is_empty() {
                continue;
            }

            room -= purged.num_intervals();
            self.new_purged.entry(*pool).or_default().union_with(&purged);
            Arc::make_mut(&mut self.next().new_purged_snaps).insert(*pool, purged);
        }

        // One pool at a time keeps the batch small.
        if let Some(pool) = v.osd.purged.outdated_pool(&v.osd.map, v.mon.level) {
            self.new_purged.entry(pool).or_default();
        }
    }

    /// Moves the pending changes of the record into `batch`.
    pub(super) fn encode_purged(&mut self, batch: &mut Batch, level: StorageLevel) {
        for (pool, added) in std::mem::take(self.new_purged) {
            let snaps = match self.peek().pool(pool) {
                Some(_) => self.is.purged.joined(pool, added),
                None => IntervalSet::new(),
            };
            self.is.purged.encode(batch, level, pool, &snaps);
        }
    }
}
