//! Upmapped primaries (`pg_upmap_primaries`), and the read balancer that chooses them.
//!
//! The primary serves a PG's reads. Making another replica the primary moves no data. In each replicated
//! pool, an OSD's share of the primaries follows from its number of PGs and its primary affinity.

use std::collections::BTreeMap;
use std::sync::Arc;
use types::osdmap::OsdMap;
use types::{OsdId, PgId, PoolId};

/// The new primary of each PG that changes; `None` gives the choice back to CRUSH.
pub type Changes = BTreeMap<PgId, Option<OsdId>>;

/// The map without its upmapped primaries.
pub fn without(map: &OsdMap) -> OsdMap {
    OsdMap { pg_upmap_primaries: Arc::default(), ..map.clone() }
}

/// Removes the entries that have no effect: the PG is gone, or the OSD is not among its later replicas.
pub fn prune(map: &mut OsdMap) {
    let plain = without(map);
    let holds = |pg: PgId, osd: OsdId| {
        plain.pg_exists(pg) && plain.pg_to_raw_upmap(pg).iter().skip(1).any(|o| *o == osd)
    };
    let void = map.pg_upmap_primaries.iter().filter(|(pg, osd)| !holds(**pg, **osd));
    let changes = void.map(|(pg, _)| (*pg, None)).collect();
    apply(map, &changes);
}

pub fn apply(map: &mut OsdMap, changes: &Changes) {
    for (pg, primary) in changes {
        let all = Arc::make_mut(&mut map.pg_upmap_primaries);
        match primary {
            Some(osd) => all.insert(*pg, *osd),
            None => all.remove(pg),
        };
    }
}

#[derive(Clone, Copy, Default)]
struct OsdLoad {
    primaries: f64,
    share: f64,
}

/// The primaries of one pool.
struct Load {
    /// The OSDs of each PG that may get another primary. The present one is the first.
    movable: BTreeMap<PgId, Vec<OsdId>>,
    osds: BTreeMap<OsdId, OsdLoad>,
}

impl Load {
    /// `None` for an erasure coded pool, whose OSDs cannot change places, and if no OSD wants to lead.
    fn of(map: &OsdMap, id: PoolId) -> Option<Load> {
        let pool = map.pool(id).filter(|pool| !pool.is_erasure())?;
        let mut load = Load { movable: BTreeMap::new(), osds: BTreeMap::new() };
        for pg in (0..pool.pg_num).map(|seed| PgId { pool: id, seed }) {
            let osds = map.pg_to_up_acting_osds(pg)?;
            let Some(primary) = osds.up_primary else { continue };
            load.osds.entry(primary).or_default().primaries += 1.0;
            for osd in &osds.up {
                load.osds.entry(*osd).or_default().share += f64::from(map.primary_affinity(*osd));
            }

            if osds.acting == osds.up && osds.acting_primary == osds.up_primary {
                load.movable.insert(pg, osds.up);
            }
        }

        let primaries: f64 = load.osds.values().map(|osd| osd.primaries).sum();
        let shares: f64 = load.osds.values().map(|osd| osd.share).sum();
        if shares <= 0.0 {
            return None;
        }

        for osd in load.osds.values_mut() {
            osd.share *= primaries / shares;
        }
        Some(load)
    }

    fn excess(&self, osd: OsdId) -> f64 {
        self.osds.get(&osd).map_or(0.0, |osd| osd.primaries - osd.share)
    }

    /// The changes of a primary that would bring two OSDs nearer to their shares, the best first.
    fn improvements(&self) -> Vec<(PgId, OsdId, OsdId)> {
        let mut all = Vec::new();
        for (pg, osds) in &self.movable {
            all.extend(
                osds[1..].iter().filter(|to| self.improves(osds[0], **to)).map(|to| (*pg, osds[0], *to)),
            );
        }

        let gap = |(_, from, to): &(PgId, OsdId, OsdId)| self.excess(*from) - self.excess(*to);
        all.sort_by(|a, b| gap(b).total_cmp(&gap(a)));
        all
    }

    /// At a difference of one, the two would only trade places, in every round.
    fn improves(&self, from: OsdId, to: OsdId) -> bool {
        self.excess(from) - self.excess(to) > 1.001
    }
}

/// The primaries of the busiest OSD over its share, in the worst of these pools. 1 is perfect.
pub fn score(map: &OsdMap, pools: &[PoolId]) -> f64 {
    let osds = pools.iter().filter_map(|pool| Load::of(map, *pool)).flat_map(|load| load.osds.into_values());
    // A pool of few PGs gives shares below one, which no choice could meet.
    osds.map(|osd| osd.primaries / osd.share.max(1.0)).fold(1.0, f64::max)
}

/// At most `limit` changes that spread the primaries of these pools more evenly.
pub fn optimize(map: &OsdMap, pools: &[PoolId], limit: usize) -> Changes {
    let mut changes = Changes::new();
    let mut scratch = without(map);
    for mut load in pools.iter().filter_map(|pool| Load::of(map, *pool)) {
        for (pg, from, to) in load.improvements() {
            if changes.len() >= limit {
                return changes;
            }
            if changes.contains_key(&pg) || !load.improves(from, to) {
                continue;
            }

            // A low primary affinity overrules an entry, so try what works.
            let makes_it_lead = |entry: &Option<OsdId>| {
                scratch.pg_upmap_primaries = Arc::new(entry.iter().map(|osd| (pg, *osd)).collect());
                scratch.acting_primary(pg) == Some(to)
            };
            let Some(entry) = [None, Some(to)].into_iter().find(makes_it_lead) else { continue };

            changes.insert(pg, entry);
            load.osds.entry(from).or_default().primaries -= 1.0;
            load.osds.entry(to).or_default().primaries += 1.0;
        }
    }

    changes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{POOL, map};
    use types::osdmap::AFFINITY_MAX;

    fn balance(map: &mut OsdMap) {
        for _ in 0..30 {
            let changes = optimize(map, &[POOL], 10);
            if changes.is_empty() {
                return;
            }

            assert!(changes.len() <= 10);
            apply(map, &changes);
            prune(map);
        }
        panic!("the balancer does not come to rest");
    }

    #[test]
    fn primaries_reach_their_shares_and_no_data_moves() {
        let before = map(6, 2, 256, "host");
        let mut after = before.clone();
        balance(&mut after);
        assert!(score(&before, &[POOL]) > 1.15);
        assert!(score(&after, &[POOL]) < 1.05);

        for pg in after.pg_upmap_primaries.keys() {
            let [was, is] = [&before, &after].map(|map| map.pg_to_raw_upmap(*pg));
            assert!(is.iter().all(|osd| was.contains(osd)));
        }
    }

    #[test]
    fn a_low_affinity_lowers_the_share() {
        let mut map = map(4, 1, 128, "host");
        map.osd_primary_affinity = Some(Arc::new(vec![0, AFFINITY_MAX / 2, AFFINITY_MAX, AFFINITY_MAX]));
        balance(&mut map);

        let load = Load::of(&map, POOL).unwrap();
        assert!(load.osds[&OsdId(0)].primaries < 1.0);
        assert!(load.osds[&OsdId(1)].primaries < 0.6 * load.osds[&OsdId(2)].primaries);
    }
}
