//! Removed snapshots leave the OSDMap's queue when all PGs have purged them, and [`Purged`] remembers that.
//!
//! The record only spares the OSDs a removal that is repeated. So it may forget a purged id, which would pass
//! through the queue once more. But it must never name a live snapshot, whose removal would then be ignored
//! and whose clones would stay. That is why gaps between ranges are never closed: nobody here knows which
//! self-managed snapshots live. The oldest ranges go instead.

use super::state::Pending;
use crate::state::View;
use denc::Decoder;
use levels::StorageLevel;
use mgr_core::pgmap::PgMap;
use replica::{Batch, Stored, Table, encoded, num_key};
use std::collections::BTreeMap;
use std::sync::Arc;
use types::interval_set::IntervalSet;
use types::osdmap::OsdMap;
use types::{PoolId, SnapId};

/// Behind it a pool; the value has all its ranges. Written below format level 5.
const RECORD: &str = "osd/purged/";
/// Behind it `pool/start`; the value is the range's length. Written from format level 5 on.
const RANGE: &str = "osd/purged_range/";
/// So many ranges of a pool are remembered.
const RANGES_MAX: usize = 4096;
/// So many ranges leave the queue in one epoch.
const RANGES_PER_EPOCH: usize = 16_384;

/// Lengths by start.
type Ranges = BTreeMap<u64, u64>;

/// The ids that name no snapshot any more, by pool.
pub struct Purged {
    records: Table<IntervalSet>,
    ranges: BTreeMap<PoolId, Ranges>,
}

fn range_key(pool: PoolId, start: u64) -> String {
    num_key(&format!("{RANGE}{}/", pool.0), start)
}

/// The ranges of a set that are remembered.
fn newest(set: &IntervalSet) -> impl Iterator<Item = (u64, u64)> {
    set.iter().rev().take(RANGES_MAX)
}

/// Adds a pool's purged snapshots to a new store of the newest format level.
pub(crate) fn store(keys: &mut Stored, pool: PoolId, snaps: &IntervalSet) {
    for (start, len) in newest(snaps) {
        keys.insert(range_key(pool, start), encoded(&len));
    }
}

impl Purged {
    pub(super) fn load(stored: &mut Stored) -> Purged {
        let mut purged = Purged { records: Table::take(RECORD, stored), ranges: BTreeMap::new() };
        for (name, value) in replica::take(stored, RANGE) {
            purged.commit_range(&name, Some(&value));
        }

        purged
    }

    pub(super) fn commit(&mut self, batch: &Batch) {
        self.records.commit(batch);
        for (key, value) in batch.changes.range(RANGE.to_owned()..) {
            let Some(name) = key.strip_prefix(RANGE) else { break };
            self.commit_range(name, value.as_ref());
        }
    }

    fn commit_range(&mut self, name: &str, value: Option<&bytes::Bytes>) {
        let Some((pool, start)) = name.split_once('/') else { return };
        let (Ok(pool), Ok(start)) = (pool.parse().map(PoolId), start.parse()) else { return };

        let ranges = self.ranges.entry(pool).or_default();
        match value.and_then(|bytes| Decoder::new(bytes).u64().ok()) {
            Some(len) => ranges.insert(start, len),
            None => ranges.remove(&start),
        };

        if ranges.is_empty() {
            self.ranges.remove(&pool);
        }
    }

    fn record(&self, pool: PoolId) -> Option<&IntervalSet> {
        self.records.get(&pool.0.to_string())
    }

    fn contains(&self, pool: PoolId, snap: u64) -> bool {
        let range = self.ranges.get(&pool).and_then(|ranges| ranges.range(..=snap).next_back());
        let is_in_range = range.is_some_and(|(start, len)| snap - start < *len);
        is_in_range || self.record(pool).is_some_and(|set| set.contains(snap))
    }

    /// A pool whose keys are due to change: it is gone, or its record is too long or of an earlier level.
    fn outdated_pool(&self, map: &OsdMap, level: StorageLevel) -> Option<PoolId> {
        for (name, set) in self.records.iter() {
            let Ok(pool) = name.parse().map(PoolId) else { continue };
            if level >= StorageLevel::V5 || set.num_intervals() > RANGES_MAX || map.pool(pool).is_none() {
                return Some(pool);
            }
        }

        self.ranges.keys().copied().find(|pool| map.pool(*pool).is_none())
    }

    /// What is known of a pool together with `added`.
    fn joined(&self, pool: PoolId, mut added: IntervalSet) -> IntervalSet {
        for (start, len) in self.record(pool).into_iter().flat_map(newest) {
            added.insert_range(start, len);
        }

        for (start, len) in self.ranges.get(&pool).into_iter().flatten() {
            added.insert_range(*start, *len);
        }

        added
    }

    /// Prepares the changes after which the store has the newest ranges of `snaps` for a pool.
    fn encode(&self, batch: &mut Batch, level: StorageLevel, pool: PoolId, snaps: &IntervalSet) {
        let record_key = format!("{RECORD}{}", pool.0);
        if level < StorageLevel::V5 && !snaps.is_empty() {
            return batch.put(record_key, encoded(&newest(snaps).collect::<IntervalSet>()));
        }

        if self.record(pool).is_some() {
            batch.delete(record_key);
        }

        let mut unwritten: Ranges = newest(snaps).collect();
        for (start, len) in self.ranges.get(&pool).into_iter().flatten() {
            match unwritten.get(start) {
                None => batch.delete(range_key(pool, *start)),
                Some(new_len) if new_len == len => drop(unwritten.remove(start)),
                Some(_) => {}
            }
        }

        for (start, len) in unwritten {
            batch.put(range_key(pool, start), encoded(&len));
        }
    }
}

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
