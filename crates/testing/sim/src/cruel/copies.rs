//! Which disks have a PG's data. The run knows that of stopped OSDs too, and so knows more than any primary.

use super::state::{CopyFacts, Forfeit};
use crate::world::World;
use pg::{Member, Pg, PgState};
use std::collections::BTreeSet;
use types::osdmap::OsdMap;
use types::{Epoch, ObjectLocator, OsdId, PgId, PoolId};

/// The copies that have every acknowledged write of a PG.
pub(super) struct CurrentCopies {
    /// The last activation after which the PG could serve.
    pub since: Epoch,
    pub members: Vec<Member>,
}

/// Replicas count each, and shards only once for a position.
pub(super) fn distinct(members: impl Iterator<Item = Member>) -> usize {
    let key = |member: Member| if member.shard.0 < 0 { member.osd.0 } else { i32::from(member.shard.0) };
    members.map(key).collect::<BTreeSet<_>>().len()
}

impl World {
    pub(super) fn remember_copies(&mut self, osd: usize) {
        if self.opts.cruel {
            self.cruelty.stored_copies[osd] = self.copies_on(osd);
        }
    }

    pub(super) fn copies_on(&self, osd: usize) -> Vec<CopyFacts> {
        match &self.osds[osd].run {
            Some(run) => run.core.pgs().filter(|pg| pg.state() != PgState::Gone).map(CopyFacts::of).collect(),
            None if self.osds[osd].presence.has_disk() => self.cruelty.stored_copies[osd].clone(),
            None => Vec::new(),
        }
    }

    /// The copies that a read needs.
    pub(super) fn copies_to_read(&self) -> usize {
        self.redundancy.profile.map_or(1, |profile| profile.k)
    }

    pub(super) fn acting_members(&self, map: &OsdMap, pg: PgId) -> Vec<Member> {
        let acting = map.pg_to_up_acting_osds(pg).map(|placed| placed.acting).unwrap_or_default();
        pg::members(self.any_copy(pg), &acting).collect()
    }

    /// True if enough OSDs act for the PG in `map`.
    pub(super) fn could_serve(&self, map: &OsdMap, pg: PgId) -> bool {
        let min_size = map.pool(pg.pool).map_or(0, |pool| usize::from(pool.min_size));
        self.acting_members(map, pg).len() >= min_size
    }

    /// The copy that leads by the newest map, if its OSD runs and has that map.
    pub(super) fn primary_of(&self, pg: PgId) -> Option<(usize, &Pg)> {
        // To ask CRUSH would cost a third of a run whose pool has more shards than OSDs are in.
        let leads =
            |copy: &&Pg| copy.pgid().pg == pg && copy.is_primary() && copy.epoch() == self.osdmap().epoch;
        let mut running = (0..self.osds.len()).filter(|osd| self.runs(*osd));
        running.find_map(|osd| Some((osd, self.osds[osd].run.as_ref()?.core.pgs().find(leads)?)))
    }

    /// `None` while a split or merge hides them.
    pub(super) fn current_copies(&self, pg: PgId) -> Option<CurrentCopies> {
        let pool = self.osdmap().pool(pg.pool)?;
        let mut copies = Vec::new();
        let mut has_missed_resize = false;
        for osd in 0..self.osds.len() {
            for copy in self.copies_on(osd).into_iter().filter(|copy| copy.pgid.pg.pool == pg.pool) {
                has_missed_resize |= copy.pg_num != pool.pg_num;
                if copy.pgid.pg == pg && copy.pg_num == pool.pg_num {
                    copies.push((osd, copy));
                }
            }
        }

        let is_active = self.primary_of(pg).is_some_and(|(_, primary)| primary.state() == PgState::Active);
        if pool.pg_num_pending != pool.pg_num || (has_missed_resize && !is_active) {
            return None;
        }

        // The maps decide whether an activation counts, and not the code under test.
        let counts = |epoch: &Epoch| {
            let map = self.maps_since(*epoch).first();
            map.is_some_and(|map| map.pool(pg.pool).is_none_or(|then| then.pg_num != pool.pg_num))
                || map.is_some_and(|map| self.could_serve(map, pg))
        };
        let since = copies.iter().map(|(_, copy)| copy.activated).filter(counts).max()?;

        let mut members = Vec::new();
        for (osd, copy) in copies {
            if copy.is_whole && copy.activated >= since && !self.rot.has_struck_osd(osd) {
                members.push(Member { osd: OsdId(osd as i32), shard: copy.pgid.shard });
            }
        }
        Some(CurrentCopies { since, members })
    }

    /// True if the operator has declared the OSD lost, and it has not been up since.
    pub(super) fn is_declared_lost(&self, osd: OsdId) -> bool {
        let map = self.osdmap();
        !map.exists(osd) || map.info(osd).is_some_and(|info| info.lost_at > info.up_from)
    }

    /// True if the OSD's data may go. In a disaster, that gives up the PGs that have no other current copy.
    pub(super) fn may_lose(&mut self, osd: usize) -> bool {
        let mut hit = Vec::new();
        for pg in self.pgs() {
            let Some(current) = self.current_copies(pg) else { return false };
            let is_left = |member: &Member| member.osd.0 != osd as i32 && !self.is_declared_lost(member.osd);
            if distinct(current.members.into_iter().filter(is_left)) < self.copies_to_read() {
                hit.push(pg);
            }
        }

        // The remedies are for a PG, so they would also hit one that it has merged with.
        if !hit.is_empty() && (!self.cruelty.has_disasters || self.resizer.enabled) {
            return false;
        }

        for pg in hit {
            self.trace.line(self.now, || format!("DISASTER in pg {pg}"));
            self.count("pg forfeited");
            self.cruelty.forfeits.push(Forfeit { pg, map: self.osdmap().clone() });
        }
        true
    }

    pub(super) fn is_forfeited(&self, pg: PgId) -> bool {
        self.cruelty.forfeits.iter().any(|forfeit| forfeit.pg == pg)
    }

    /// True if a disaster has hit some PG.
    pub(crate) fn has_forfeits(&self) -> bool {
        !self.cruelty.forfeits.is_empty()
    }

    /// True if a disaster has hit the object's PG. Any answer about it is right then.
    pub(crate) fn is_object_forfeited(&self, pool: PoolId, name: &str) -> bool {
        let locator = ObjectLocator::pool(pool);
        let has_it =
            |forfeit: &Forfeit| forfeit.map.object_to_pg(&locator, name.as_bytes()) == Some(forfeit.pg);
        self.cruelty.forfeits.iter().any(has_it)
    }
}
