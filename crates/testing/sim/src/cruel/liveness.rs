//! Liveness while faults last. The passing faults end, but absent OSDs stay absent, and the operator waits.

use super::copies::distinct;
use crate::clock::{MS, SEC};
use crate::world::World;
use osd_core::Phase;
use pg::{Member, PgState, state};
use types::osdmap::{OsdMap, flag};
use types::{ObjectLocator, OsdId, PgId, PoolId};

/// How long the cluster may take to serve what it can.
const DEADLINE: u64 = 120 * SEC;
/// A cluster is at rest when it makes no map for so long.
const REST: u64 = 2 * SEC;

impl World {
    pub(super) fn check_liveness(&mut self) {
        if self.calm_down() {
            self.check_rest();
        }
        self.end_calm();
    }

    /// Ends the passing faults and the load. False unless the cluster then serves all that it can.
    pub(super) fn calm_down(&mut self) -> bool {
        self.trace.line(self.now, || "CALM".to_owned());
        self.nemesis.paused = true;
        self.work.paused = true;
        self.heal_passing_faults();

        let is_live = self.run_until(self.now + DEADLINE, |w| w.complaint().is_none());
        if !is_live && let Some(complaint) = self.complaint() {
            let state = self.describe();
            self.fail(format!("no progress while faults last: {complaint}\n{state}"));
        }
        is_live
    }

    pub(super) fn end_calm(&mut self) {
        self.nemesis.paused = false;
        self.work.paused = false;
    }

    /// Maps must come to an end.
    pub(crate) fn check_rest(&mut self) {
        let deadline = self.now + DEADLINE;
        let first = self.osdmap().epoch;
        while self.now < deadline && self.osdmap().epoch.0 < first.0 + 2000 && self.violation.is_none() {
            let epoch = self.osdmap().epoch;
            if !self.run_until(self.now + REST, |w| w.osdmap().epoch > epoch) {
                return;
            }
            self.wait(100 * MS);
        }

        let state = self.describe();
        self.fail(format!("a cluster at rest makes maps without end, since e{first}\n{state}"));
    }

    /// True if the map is right about all OSDs, and still something waits. The next step could hide that.
    pub(super) fn seems_stuck(&self) -> bool {
        (0..self.osds.len()).all(|osd| self.agrees_with_map(osd)) && self.complaint().is_some()
    }

    /// Something that the cluster has yet to do.
    fn complaint(&self) -> Option<String> {
        if self.mon.core().is_none() || self.mon.pending_command.is_some() || !self.mon.commands.is_empty() {
            return Some("the monitor has not answered".to_owned());
        }
        if let Some(complaint) = self.monitors_complaint() {
            return Some(complaint);
        }

        for osd in 0..self.osds.len() {
            if !self.agrees_with_map(osd) {
                return Some(format!("osd.{osd} and the newest map do not agree"));
            }
        }

        for pg in self.pgs() {
            let bits = self.primary_of(pg).map_or(0, |(_, primary)| primary.state_bits());
            if bits & (state::PEERING | state::ACTIVATING) != 0 {
                return Some(format!("pg {pg} does not end its peering"));
            }
            if !self.serves(pg) && self.must_serve(pg) {
                return Some(format!("pg {pg} has enough current copies, and does not serve"));
            }
        }

        for op in self.clients.iter().flat_map(|client| client.ops.values()) {
            let source = self.cruelty.template.as_ref().filter(|_| self.oracle.has_open_copy(&op.name));
            let has_source = source.is_none_or(|source| self.is_available(source.pool, &source.name));
            if has_source && self.is_available(op.pool, &op.name) {
                return Some(format!(
                    "the PG of {} serves, and does not answer request {}",
                    op.name, op.request_id
                ));
            }
        }
        None
    }

    /// True if the object's PG serves, and has nothing unfound.
    fn is_available(&self, pool: PoolId, name: &str) -> bool {
        let Some(pg) = self.osdmap().object_to_pg(&ObjectLocator::pool(pool), name.as_bytes()) else {
            return false;
        };
        let has_all = self.primary_of(pg).is_some_and(|(_, primary)| primary.unfound().next().is_none());
        has_all && self.serves(pg)
    }

    /// True if the OSD is up exactly when it runs, and then has the newest map.
    fn agrees_with_map(&self, osd: usize) -> bool {
        let is_up = self.osdmap().is_up(OsdId(osd as i32));
        match &self.osds[osd].run {
            Some(run) if self.runs(osd) => {
                is_up && run.core.phase() == Phase::Active && run.core.map().epoch == self.osdmap().epoch
            }
            _ => !is_up && self.osds[osd].presence != super::Presence::Present,
        }
    }

    fn serves(&self, pg: PgId) -> bool {
        self.primary_of(pg).is_some_and(|(_, primary)| {
            primary.state() == PgState::Active && primary.state_bits() & state::ACTIVE != 0
        })
    }

    /// True if the running OSDs have all of the PG's writes, can know that, and can reach `min_size`.
    fn must_serve(&self, pg: PgId) -> bool {
        let map = self.osdmap();
        let Some(current) = self.current_copies(pg).filter(|_| !self.is_forfeited(pg)) else { return false };
        let Some(pool) = map.pool(pg.pool) else { return false };
        let Some(placed) = map.pg_to_up_acting_osds(pg) else { return false };

        let running = distinct(current.members.into_iter().filter(|member| self.runs(member.osd.0 as usize)));
        let up = pg::members(self.any_copy(pg), &placed.up).count();
        let min_size = usize::from(pool.min_size);
        let may_backfill = !map.has_flag(flag::NOBACKFILL) && !map.has_flag(flag::NORECOVER);
        let reaches_min_size = running >= min_size || (may_backfill && up >= min_size);
        if running < self.copies_to_read() || up == 0 || !reaches_min_size {
            return false;
        }

        let is_same_pg = |then: &OsdMap| then.pool(pg.pool).is_some_and(|then| then.pg_num == pool.pg_num);
        self.maps_since(current.since).iter().all(|then| is_same_pg(then) && self.has_witnesses(then, pg))
    }

    /// True if enough of the OSDs that acted in `map` can tell whether the PG took writes then.
    fn has_witnesses(&self, map: &OsdMap, pg: PgId) -> bool {
        let is_witness = |member: &&Member| {
            let osd = member.osd.0 as usize;
            let copies = self.copies_on(osd);
            let copy = copies.iter().find(|copy| copy.pgid.pg == pg && copy.pgid.shard == member.shard);
            self.runs(osd) && copy.is_some_and(|copy| copy.is_whole && copy.activated.0 > 0)
        };

        let acting = self.acting_members(map, pg);
        let is_heard =
            |member: &Member| self.runs(member.osd.0 as usize) || self.is_declared_lost(member.osd);
        !self.could_serve(map, pg)
            || acting.iter().all(is_heard)
            || acting.iter().filter(is_witness).count() >= self.copies_to_read()
    }
}
