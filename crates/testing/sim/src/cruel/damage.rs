//! Disks that lie: one forgets writes that it has reported durable, or all acting copies of an object rot.

use super::Presence;
use crate::clock::{MS, SEC};
use crate::event::Ev;
use crate::world::World;
use bytes::Bytes;
use messages::OsdFlags;
use objstore::CollId;
use pg::state;
use rng::Rng;
use store_core::resolve;
use types::{HObject, ObjectLocator, PgId, SnapId, SpgId};

impl World {
    fn is_clean(&self, pg: PgId) -> bool {
        self.primary_of(pg).is_some_and(|(_, primary)| primary.state_bits() & state::CLEAN != 0)
    }

    /// All hosts lose power, and one disk comes back as it was a moment before.
    pub(super) fn disk_forgets(&mut self, osd: usize) -> bool {
        // A replica that may serve alone cannot learn what it has forgotten.
        let is_exposed = |w: &World| {
            let has_spare = w.osdmap().pools.values().all(|pool| pool.min_size >= 2);
            has_spare && w.runs(osd) && w.is_resized() && w.pgs().into_iter().all(|pg| w.is_clean(pg))
        };
        if self.rot.has_struck() || !is_exposed(self) || !self.calm_down() || !is_exposed(self) {
            self.end_calm();
            return false;
        }

        let epoch = self.osdmap().epoch;
        let before = self.osds[osd].dev.crashed(&mut Rng::new(self.cruelty.rng.next_u64()));
        self.work.paused = false;
        let lapse = self.cruelty.rng.range(100 * MS, 2 * SEC);
        self.wait(lapse);

        // Until shards have heard that a write is stable, nothing tells a forgotten one from one that was cut
        // short. Only a PG that hears all its shards can keep it then.
        self.work.paused = true;
        if self.redundancy.profile.is_some() {
            self.wait(4 * SEC);
        }

        let forgets = self.osdmap().epoch == epoch && is_exposed(self);
        if forgets {
            self.trace.line(self.now, || format!("the disk of osd.{osd} forgets its last writes"));
            let running: Vec<usize> = (0..self.osds.len()).filter(|other| self.runs(*other)).collect();
            for other in running {
                self.crash_osd(other, true);
                let wait = self.cruelty.rng.below(2 * SEC);
                self.after(wait, Ev::OsdStart(other));
            }
            self.osds[osd].dev = before;

            // Until its PGs have peered, the disk looks as if it had current copies.
            self.wait(3 * SEC);
            self.calm_down();
        }

        self.end_calm();
        forgets
    }

    /// Damages every acting copy of an object of which an absent OSD has a good one. A client then reads it,
    /// so that the cluster knows before that OSD returns.
    pub(super) fn rot_all_acting_copies(&mut self) -> bool {
        if self.cruelty.sound_objects.is_empty() || self.cruelty.absent.is_empty() {
            return false;
        }

        let has_rotted =
            self.calm_down() && (0..self.cruelty.sound_objects.len()).any(|n| self.rot_all_of(n));
        self.end_calm();
        has_rotted
    }

    fn rot_all_of(&mut self, sound_object: usize) -> bool {
        let (pool, name) = self.cruelty.sound_objects[sound_object].clone();
        let locator = ObjectLocator::pool(pool);
        let Some(raw) = self.osdmap().object_to_raw_pg(&locator, name.as_bytes()) else { return false };
        let Some(pg) = self.osdmap().object_to_pg(&locator, name.as_bytes()) else { return false };
        if !self.is_clean(pg) || !self.is_resized() || self.is_forfeited(pg) || !self.has_absent_copy(pg) {
            return false;
        }

        let oid = HObject {
            name: Bytes::from(name.clone()),
            pool,
            hash: raw.seed,
            snap: SnapId::HEAD,
            ..HObject::MIN
        };
        let mut units = Vec::new();
        for member in self.acting_members(self.osdmap(), pg) {
            let osd = member.osd.0 as usize;
            let store = self.osds[osd].run.as_ref().map(|run| &run.store.store);
            let location = store.and_then(|store| store.locate(CollId::Pg(SpgId::replicated(pg)), &oid).ok());
            let Some(unit) = location.and_then(|location| location.data.first().copied()) else {
                return false;
            };
            units.push((osd, resolve(unit)));
            self.rot.note_copy(&name, osd);
        }

        let flip =
            |w: &World| units.iter().for_each(|(osd, (dev, off))| w.osds[*osd].dev.flip_bit(*dev, *off));
        self.trace.line(self.now, || format!("all acting copies of {name} rot"));
        flip(self);
        self.cruelty.sound_objects.remove(sound_object);
        self.submit_read(0, pool, name, None, (0, 0), OsdFlags(0));

        // A cache may hide the damage. Nobody could save the object then, so the bits flip back.
        let is_unfound =
            |w: &mut World| w.primary_of(pg).is_some_and(|(_, pg)| pg.unfound().next().is_some());
        if !self.run_until(self.now + 2 * SEC, is_unfound) {
            flip(self);
        }
        true
    }

    fn has_absent_copy(&self, pg: PgId) -> bool {
        let pg_num = self.osdmap().pool(pg.pool).map(|pool| pool.pg_num);
        self.cruelty.absent.iter().any(|osd| {
            let copies = self.copies_on(*osd);
            let mut whole = copies.iter().filter(|copy| copy.is_whole && Some(copy.pg_num) == pg_num);
            let is_stopped = self.osds[*osd].presence == Presence::Away && self.osds[*osd].run.is_none();
            is_stopped && whole.any(|copy| copy.pgid.pg == pg && copy.activated.0 > 0)
        })
    }
}
