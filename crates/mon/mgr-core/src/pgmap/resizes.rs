//! What splits, merges and changes of `pgp_num` do to the reports that the [`PgMap`] has.

use super::PgMap;
use types::osdmap::OsdMap;
use types::pgstat::{PgStat, pg_state};
use types::pool::{PgPool, parent_seed};
use types::{Epoch, PgId, PoolId};

impl PgMap {
    /// A PG's report, unless it is stale or from before the PG's last split, merge or new placement.
    pub(crate) fn current(&self, pg: PgId) -> Option<&PgStat> {
        let stat = self.pgs.get(&pg).filter(|s| s.state & pg_state::STALE == 0)?;
        (!self.outdated.contains_key(&pg)).then_some(&**stat)
    }

    /// Follows a change of the map, ahead of [`PgMap::sync_pools`]. Only PGs that begin a new interval become
    /// outdated: stock's OSDs need not report any other again.
    pub(crate) fn follow_resizes(&mut self, old: &OsdMap, new: &OsdMap) {
        let upmaps_differ = old.pg_upmap != new.pg_upmap
            || old.pg_upmap_items != new.pg_upmap_items
            || old.pg_upmap_primaries != new.pg_upmap_primaries;
        for (id, is) in new.pools.iter() {
            let Some(was) = old.pool(*id) else { continue };
            let mut changed: Vec<u32> = Vec::new();
            for child in was.pg_num..is.pg_num {
                changed.extend([child, is.ancestor_of(child, was.pg_num)]);
            }

            for source in (is.pg_num..was.pg_num).rev() {
                self.merge_report(*id, source);
                changed.push(parent_seed(source));
            }

            if was.pending_merge() != is.pending_merge() {
                let pairs = [was.pending_merge(), is.pending_merge()].into_iter().flatten();
                changed.extend(pairs.flat_map(<[u32; 2]>::from));
            }

            if was.pgp_num != is.pgp_num || upmaps_differ {
                changed.extend(
                    (0..is.pg_num)
                        .filter(|seed| has_moved(old, was, new, is, PgId { pool: *id, seed: *seed })),
                );
            }

            let pgs =
                changed.into_iter().filter(|seed| *seed < is.pg_num).map(|seed| PgId { pool: *id, seed });
            self.outdated.extend(pgs.map(|pg| (pg, new.epoch)));
        }
    }

    /// A new manager may still be sent a report from before a pool's last merge.
    pub(crate) fn distrust_unmerged_reports(&mut self, map: &OsdMap) {
        for (id, pool) in map.pools.iter().filter(|(_, p)| p.last_pg_merge_meta.ready_epoch > Epoch(0)) {
            let merge = &pool.last_pg_merge_meta;
            self.outdated
                .insert(PgId { pool: *id, seed: parent_seed(merge.source_pgid.seed) }, merge.ready_epoch);
        }
    }

    /// Until the merged PG reports, its objects still count, and a snapshot is purged only if it was in both.
    fn merge_report(&mut self, pool: PoolId, seed: u32) {
        let Some(source) = self.pgs.remove(&PgId { pool, seed }) else { return };
        let Some(target) = self.pgs.get_mut(&PgId { pool, seed: parent_seed(seed) }) else { return };
        target.stats.sum.add(&source.stats.sum);
        let mut only_in_target = target.purged_snaps.clone();
        only_in_target.subtract(&source.purged_snaps);
        target.purged_snaps.subtract(&only_in_target);
    }
}

/// True if `pgp_num` or an upmap has put the PG on other OSDs.
fn has_moved(old: &OsdMap, was: &PgPool, new: &OsdMap, is: &PgPool, pg: PgId) -> bool {
    let may_have = was.raw_pg_to_pps(pg) != is.raw_pg_to_pps(pg)
        || old.pg_upmap.get(&pg) != new.pg_upmap.get(&pg)
        || old.pg_upmap_items.get(&pg) != new.pg_upmap_items.get(&pg)
        || old.pg_upmap_primaries.get(&pg) != new.pg_upmap_primaries.get(&pg);
    may_have && old.pg_to_up_acting_osds(pg) != new.pg_to_up_acting_osds(pg)
}
