//! What the beacons of the OSDs have said.

use messages::MOsdBeacon;
use std::collections::BTreeMap;
use std::time::Duration;
use types::osdmap::OsdMap;
use types::{Epoch, PoolId, Utime};

/// The last beacon of an OSD that is up.
#[derive(Clone, Copy)]
pub struct Beacon {
    /// When it came.
    pub at: Utime,
    /// How often the OSD sends one.
    pub interval: Duration,
    /// The OSD's map.
    pub epoch: Epoch,
    /// Each PG that the OSD leads was clean in this epoch, or later.
    pub min_last_epoch_clean: Epoch,
}

impl Beacon {
    /// Stands for an OSD's first beacon, which is awaited from `now` on.
    pub fn awaited(now: Utime) -> Beacon {
        Beacon { at: now, interval: Duration::ZERO, epoch: Epoch(0), min_last_epoch_clean: Epoch(0) }
    }
}

/// The newest epoch in which each PG is known to have been clean, by pool and seed. Epoch 0 means never.
///
/// A report outlives its sender: a PG whose copies are all down must keep its maps, or a stale copy that
/// returns first would not learn of the newer ones, and would win.
#[derive(Default)]
pub struct LastEpochClean {
    by_pool: BTreeMap<PoolId, Vec<Epoch>>,
}

impl LastEpochClean {
    /// Takes over what a beacon says of the PGs that `map` has.
    pub fn report(&mut self, map: &OsdMap, beacon: &MOsdBeacon) {
        let clean = beacon.min_last_epoch_clean.min(map.epoch);
        for pg in &beacon.pgs {
            let Some(pool) = map.pool(pg.pool) else { continue };
            let epochs = self.by_pool.entry(pg.pool).or_default();
            epochs.resize(pool.pg_num as usize, Epoch(0));

            if let Some(epoch) = epochs.get_mut(pg.seed as usize) {
                *epoch = clean.max(*epoch);
            }
        }
    }

    /// Forgets pools that are gone from `map`, and both PGs of each merge.
    pub fn follow(&mut self, map: &OsdMap) {
        self.by_pool.retain(|id, epochs| {
            let Some(pool) = map.pool(*id) else { return false };
            while epochs.len() > pool.pg_num as usize {
                epochs.pop();

                // The target has the source's objects now, of which its own reports said nothing.
                let source = epochs.len();
                if let Some(bit) = source.checked_ilog2() {
                    epochs[source - (1 << bit)] = Epoch(0);
                }
            }

            true
        });
    }

    /// Each PG of `map` was clean in this epoch, or later.
    pub(super) fn lower_bound(&self, map: &OsdMap) -> Epoch {
        let mut floor = map.epoch;
        for (id, pool) in map.pools.iter() {
            let epochs = self.by_pool.get(id).map_or(&[][..], Vec::as_slice);
            if epochs.len() < pool.pg_num as usize {
                return Epoch(0);
            }
            floor = epochs.iter().copied().fold(floor, Epoch::min);
        }

        floor
    }
}
