//! [`Margin`]: whether the PGs can do without some OSDs.

use mgr_core::pgmap::PgMap;
use types::osdmap::OsdMap;
use types::pgstat::pg_state;
use types::{Epoch, OsdId, PgId};

struct ActingSet {
    osds: Vec<OsdId>,
    size: usize,
    min_size: usize,
}

impl ActingSet {
    fn count(&self, is_up: impl Fn(OsdId) -> bool) -> usize {
        self.osds.iter().filter(|osd| is_up(**osd)).count()
    }

    /// True if its pool can do without one of its copies.
    fn has_spare(&self) -> bool {
        self.min_size < self.size
    }
}

/// The acting sets of one epoch, computed when they are first asked for.
#[derive(Default)]
pub(super) struct Margin {
    epoch: Epoch,
    sets: Vec<ActingSet>,
}

impl Margin {
    /// True when each PG that serves with the OSDs that are up in `pending` also does without `osds`.
    ///
    /// A pool without a spare copy stands still at any failure, so it keeps no other pool waiting. With
    /// `has_reserve`, a PG that lacks a member gets one back when `osds` are down.
    pub fn can_spare(&mut self, map: &OsdMap, pending: &OsdMap, osds: &[OsdId], has_reserve: bool) -> bool {
        let is_up = |osd: OsdId| pending.is_up(osd);
        let stays_up = |osd: OsdId| is_up(osd) && !osds.contains(&osd);
        let sets = self.sets(map);

        let any_has_spare = sets.iter().any(ActingSet::has_spare);
        let mut counted = sets.iter().filter(|set| set.has_spare() || !any_has_spare);
        counted.all(|set| {
            let members = set.count(is_up);
            let returning = usize::from(has_reserve && members < set.size);
            members < set.min_size || set.count(stays_up) + returning >= set.min_size
        })
    }

    /// True when a PG has too few members to serve.
    pub fn is_exhausted(&mut self, map: &OsdMap) -> bool {
        self.sets(map).iter().any(|set| set.count(|osd| map.is_up(osd)) < set.min_size)
    }

    fn sets(&mut self, map: &OsdMap) -> &[ActingSet] {
        if self.epoch != map.epoch {
            self.epoch = map.epoch;
            self.sets = acting_sets(map);
        }
        &self.sets
    }
}

/// True when a PG has enough members, perhaps, but not its newest data.
pub(super) fn lacks_data(pgs: &PgMap) -> bool {
    let is_stuck = |state: &u64| state & (pg_state::DOWN | pg_state::INCOMPLETE) != 0;
    pgs.total().num_objects_unfound > 0 || pgs.by_state().keys().any(is_stuck)
}

fn acting_sets(map: &OsdMap) -> Vec<ActingSet> {
    let mut sets = Vec::new();
    for (id, pool) in map.pools.iter() {
        let pgs = (0..pool.pg_num).map(|seed| PgId { pool: *id, seed });
        let placements = pgs.filter_map(|pg| map.pg_to_up_acting_osds(pg));
        let size = pool.size.into();
        let min_size = pool.min_size.into();
        sets.extend(placements.map(|placed| ActingSet { osds: placed.acting, size, min_size }));
    }

    sets
}
