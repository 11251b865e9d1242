//! [`Purged`] remembers the removed snapshots that have left the OSDMap's queue.
//!
//! The record only spares the OSDs a removal that is repeated. So it may forget a purged id, which would pass
//! through the queue once more. But it must never name a live snapshot, whose removal would then be ignored
//! and whose clones would stay. That is why gaps between ranges are never closed: nobody here knows which
//! self-managed snapshots live. The oldest ranges go instead.

use denc::Decoder;
use levels::StorageLevel;
use replica::{Batch, Stored, Table, encoded, num_key};
use std::collections::BTreeMap;
use types::PoolId;
use types::interval_set::IntervalSet;
use types::osdmap::OsdMap;

/// Behind it a pool; the value has all its ranges. Written below format level 5.
const RECORD: &str = "osd/purged/";
/// Behind it `pool/start`; the value is the range's length. Written from format level 5 on.
const RANGE: &str = "osd/purged_range/";
/// So many ranges of a pool are remembered.
const RANGES_MAX: usize = 4096;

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
        let Ok(pool) = pool.parse().map(PoolId) else { return };
        let Ok(start) = start.parse() else { return };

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

    pub(super) fn contains(&self, pool: PoolId, snap: u64) -> bool {
        let range = self.ranges.get(&pool).and_then(|ranges| ranges.range(..=snap).next_back());
        let is_in_range = range.is_some_and(|(start, len)| snap - start < *len);
        is_in_range || self.record(pool).is_some_and(|set| set.contains(snap))
    }

    /// A pool whose keys are due to change: it is gone, or its record is too long or of an earlier level.
    pub(super) fn outdated_pool(&self, map: &OsdMap, level: StorageLevel) -> Option<PoolId> {
        for (name, set) in self.records.iter() {
            let Ok(pool) = name.parse().map(PoolId) else { continue };
            if level >= StorageLevel::V5 || set.num_intervals() > RANGES_MAX || map.pool(pool).is_none() {
                return Some(pool);
            }
        }

        self.ranges.keys().copied().find(|pool| map.pool(*pool).is_none())
    }

    /// What is known of a pool together with `added`.
    pub(super) fn joined(&self, pool: PoolId, mut added: IntervalSet) -> IntervalSet {
        for (start, len) in self.record(pool).into_iter().flat_map(newest) {
            added.insert_range(start, len);
        }

        for (start, len) in self.ranges.get(&pool).into_iter().flatten() {
            added.insert_range(*start, *len);
        }

        added
    }

    /// Prepares the changes after which the store has the newest ranges of `snaps` for a pool.
    pub(super) fn encode(&self, batch: &mut Batch, level: StorageLevel, pool: PoolId, snaps: &IntervalSet) {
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
