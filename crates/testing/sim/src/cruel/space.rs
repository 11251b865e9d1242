//! The space that a settled cluster takes: no stray is left, and a recovered copy is as small as the others.

use super::load::{IMAGE, IMAGE_BLOCKS};
use crate::clock::SEC;
use crate::world::World;
use objstore::{CollId, ObjectStore};
use pg::{Member, state};
use std::collections::BTreeSet;
use types::{HObject, ObjectLocator, OsdId, PgId, SpgId};

impl World {
    pub(crate) fn check_space(&mut self) {
        if !self.run_until(self.now + 30 * SEC, |w| w.needless_copy().is_none())
            && let Some((osd, pgid)) = self.needless_copy()
        {
            let state = self.describe();
            return self.fail(format!("osd.{osd} keeps its stray copy of pg {pgid}\n{state}"));
        }

        let locator = ObjectLocator::pool(self.work.pools[0]);
        let Some(pg) = self.osdmap().object_to_pg(&locator, IMAGE.as_bytes()) else { return };

        // A hard disk moves scattered units through memory, where a client's next clone copies them.
        let mut members = self.acting_members(self.osdmap(), pg);
        members.retain(|member| !self.has_hard_disk(member.osd.0 as usize));
        let units: Vec<usize> = members.into_iter().map(|member| self.units_of_image(pg, member)).collect();

        // A copy that was never recovered has the image once, and a unit for each later write.
        let unshared = IMAGE_BLOCKS as usize / self.copies_to_read() + 1 + self.cruelty.image_writes;
        if units.iter().any(|count| *count > unshared * 3 / 2) && !self.is_forfeited(pg) {
            self.fail(format!("the copies of the image and its clones take {units:?} units, not {unshared}"));
        }
    }

    /// A stray of a PG that is not known to be damaged.
    fn needless_copy(&self) -> Option<(usize, SpgId)> {
        for osd in 0..self.osds.len() {
            for copy in self.copies_on(osd) {
                let member = Member { osd: OsdId(osd as i32), shard: copy.pgid.shard };
                let primary = self.primary_of(copy.pgid.pg);
                let is_damaged = primary.is_some_and(|(_, pg)| pg.state_bits() & state::INCONSISTENT != 0);
                if !is_damaged && !self.acting_members(self.osdmap(), copy.pgid.pg).contains(&member) {
                    return Some((osd, copy.pgid));
                }
            }
        }
        None
    }

    fn units_of_image(&self, pg: PgId, member: Member) -> usize {
        let Some(run) = &self.osds[member.osd.0 as usize].run else { return 0 };
        let store = &run.store.store;
        let coll = CollId::Pg(SpgId { pg, shard: member.shard });

        let objects = store.list(coll, &HObject::MIN, 100_000).expect("the copy is there");
        let family = objects.iter().filter(|oid| oid.pool == pg.pool && oid.name == IMAGE);
        let units = family.flat_map(|oid| store.locate(coll, oid).expect("the object is there").data);
        units.collect::<BTreeSet<_>>().len()
    }
}
