//! The cluster map of the tests: one pool, one PG, `up` by decree.

use pg::{ClusterMap, Placement, PoolView};
use std::borrow::Cow;
use std::collections::BTreeSet;
use types::interval_set::IntervalSet;
use types::{Epoch, OsdId, PgId, PoolId, SnapId};

#[derive(Clone, Debug, PartialEq)]
pub struct Osd {
    pub up: bool,
    pub up_from: Epoch,
    pub up_thru: Epoch,
    pub lost_at: Epoch,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Map {
    pub epoch: Epoch,
    pub osds: Vec<Osd>,
    /// Where CRUSH would put the PG if all were up.
    pub crush: Vec<OsdId>,
    pub temp: Vec<OsdId>,
    pub size: u32,
    pub min_size: u32,
    /// Each OSD has the shard that is its number modulo `size`.
    pub erasure: Option<pg::ErasurePool>,
    pub removed: BTreeSet<SnapId>,
    pub flags: BTreeSet<&'static str>,
}

impl ClusterMap for Map {
    fn epoch(&self) -> Epoch {
        self.epoch
    }

    fn pool(&self, _: PoolId) -> Option<PoolView> {
        Some(PoolView {
            size: self.size,
            min_size: self.min_size,
            pg_num: 1,
            erasure: self.erasure,
            ..PoolView::default()
        })
    }

    fn placement(&self, _: PgId) -> Placement {
        if self.erasure.is_some() {
            let at = |osds: &[OsdId]| -> Vec<OsdId> {
                let first = |shard| {
                    osds.iter()
                        .find(|o| **o != OsdId::NONE && self.is_up(**o) && o.0 % self.size as i32 == shard)
                };
                (0..self.size as i32).map(|shard| first(shard).copied().unwrap_or(OsdId::NONE)).collect()
            };

            let first = |osds: &[OsdId]| osds.iter().copied().find(|o| *o != OsdId::NONE);
            let up = at(&self.crush);
            let temp = at(&self.temp);
            let acting = if first(&temp).is_none() { up.clone() } else { temp };
            return Placement { up_primary: first(&up), up, acting_primary: first(&acting), acting };
        }

        // Like CRUSH: takes the first `size` that are up.
        let up: Vec<OsdId> =
            self.crush.iter().copied().filter(|o| self.is_up(*o)).take(self.size as usize).collect();
        let temp: Vec<OsdId> = self.temp.iter().copied().filter(|o| self.is_up(*o)).collect();
        let acting = if temp.is_empty() { up.clone() } else { temp };
        Placement { up_primary: up.first().copied(), up, acting_primary: acting.first().copied(), acting }
    }

    fn exists(&self, _: OsdId) -> bool {
        true
    }

    fn is_up(&self, o: OsdId) -> bool {
        self.osds[o.0 as usize].up
    }

    fn up_from(&self, o: OsdId) -> Epoch {
        self.osds[o.0 as usize].up_from
    }

    fn up_thru(&self, o: OsdId) -> Epoch {
        self.osds[o.0 as usize].up_thru
    }

    fn lost_at(&self, o: OsdId) -> Epoch {
        self.osds[o.0 as usize].lost_at
    }

    fn no_recover(&self) -> bool {
        self.flags.contains("norecover")
    }

    fn no_backfill(&self) -> bool {
        self.flags.contains("nobackfill")
    }

    fn no_rebalance(&self) -> bool {
        self.flags.contains("norebalance")
    }

    fn cluster_full(&self) -> bool {
        self.flags.contains("full")
    }

    fn removed_snaps(&self, _: PoolId) -> Cow<'_, IntervalSet> {
        Cow::Owned(self.removed.iter().map(|snap| (snap.0, 1)).collect())
    }
}
