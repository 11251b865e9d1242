//! An OSD returns on an old copy of its disk, as after a snapshot of its host was restored.

use super::Presence;
use crate::world::World;
use types::OsdId;

impl World {
    /// The disk is copied, and after some further steps the copy takes its place for good.
    pub(super) fn disk_goes_back(&mut self, osd: usize) -> bool {
        // Those runs restart OSDs by themselves, and an old store may have another format level.
        if self.resizer.enabled || self.upgrade.enabled || !self.runs(osd) {
            return false;
        }

        let old_disk = self.copy_disk(osd);
        let copied_in = self.osdmap().epoch;
        let uuid = self.osds[osd].uuid;
        for _ in 0..self.cruelty.rng.range(2, 6) {
            let other = self.draw_osd();
            self.take_any_step(other);
        }

        // The maps reveal an old disk only if the OSD has been activated since.
        let up_thru = self.osdmap().info(OsdId(osd as i32)).map(|info| info.up_thru);
        let is_revealed = self.osds[osd].uuid == uuid && up_thru > Some(copied_in);
        let has_gone_back = is_revealed && self.give_up_newer_disk(osd);
        if has_gone_back {
            self.trace.line(self.now, || format!("osd.{osd} gets its disk of e{copied_in} back"));
            self.osds[osd].dev = old_disk;
            self.end_absence(osd);

            // Until the OSD is up, the disk looks as if it had current copies.
            self.calm_down();
        }

        self.end_calm();
        has_gone_back
    }

    /// Stops the OSD, and declares it lost. False unless other disks have all its data.
    fn give_up_newer_disk(&mut self, osd: usize) -> bool {
        if self.osds[osd].presence == Presence::Present {
            self.crash_for_long(osd);
        }

        let is_stopped = self.osds[osd].presence == Presence::Away && self.osds[osd].run.is_none();
        is_stopped && self.calm_down() && self.may_lose(osd) && self.order_final("osd lost", osd)
    }
}
