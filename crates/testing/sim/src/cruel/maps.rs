//! The maps of a run, and the rule that an OSD reads each one that the monitor still has.

use crate::world::World;
use objstore::{CollId, ObjectStore};
use osd_core::superblock::full_map_oid;
use types::Epoch;
use types::osdmap::OsdMap;

impl World {
    /// The newest map, also while the monitor is down.
    pub(super) fn osdmap(&self) -> &OsdMap {
        self.cruelty.maps.last().expect("the monitor has committed a map")
    }

    pub(super) fn maps_since(&self, epoch: Epoch) -> &[OsdMap] {
        let maps = &self.cruelty.maps;
        &maps[maps.partition_point(|map| map.epoch < epoch)..]
    }

    /// To be called when the monitor may have a new map.
    pub(crate) fn note_osdmap(&mut self) {
        if !self.opts.cruel || self.cruelty.has_old_monitor {
            return;
        }
        let Some(core) = &self.mon.lone else { return };
        let map = core.osdmap();

        self.cruelty.oldest_kept = Epoch(core.view().osd.history.first);
        if self.cruelty.maps.last().is_none_or(|last| last.epoch < map.epoch) {
            self.cruelty.maps.push(map.clone());
        }
    }

    /// To be called when one of three monitors has changed its state.
    pub(crate) fn note_members_osdmap(&mut self, rank: usize) {
        let Some(core) = self.mon.three.nodes[rank].core() else { return };
        let map = core.osdmap();

        self.cruelty.oldest_kept = self.cruelty.oldest_kept.max(Epoch(core.view().osd.history.first));
        if self.cruelty.maps.last().is_none_or(|last| last.epoch < map.epoch) {
            self.cruelty.maps.push(map.clone());
        } else if !self.is_in_history(map) {
            self.fail(format!("mon.{} has a second map e{}", core.name(), map.epoch));
        }
    }

    /// True if this is the map that the monitors first made for its epoch.
    fn is_in_history(&self, map: &OsdMap) -> bool {
        let Some(first) = self.maps_since(map.epoch).first() else { return false };

        // Encoding is dear, but not every map knows its checksum.
        (first.crc.is_some() && first.crc == map.crc) || first.stored_bytes() == map.stored_bytes()
    }

    /// To be called after each event of an OSD, with its epoch before it. Whatever history it has had, it may
    /// act on no map that differs from the monitor's.
    pub(crate) fn check_map_is_the_monitors(&mut self, osd: usize, before: Epoch) {
        let Some(run) = &self.osds[osd].run else { return };
        let own = run.core.map();
        if own.epoch == before {
            return;
        }

        let differs = match &self.mon.lone {
            Some(mon) if self.cruelty.has_old_monitor => {
                let monitors = mon.view().osd.full_at(own.epoch.0);
                monitors.is_some_and(|monitors| own.stored_bytes() != monitors.stored_bytes())
            }
            _ => self.mon.are_three() && !self.is_in_history(own),
        };
        if differs {
            self.fail(format!("osd.{osd} acts on a map e{} that is not the monitor's", own.epoch));
        }
    }

    /// To be called after each event of an OSD, with its epoch before it. A map that the monitor has kept may
    /// name the only copies of a write, so only a new disk may skip one.
    pub(crate) fn check_no_map_skipped(&mut self, osd: usize, before: Epoch) {
        let Some(run) = self.osds[osd].run.as_ref() else { return };
        let after = run.core.map().epoch;
        let needed = before.next().max(self.cruelty.oldest_kept);
        if !self.opts.cruel || before == Epoch(0) || needed >= after {
            return;
        }

        // A full OSD drops maps as soon as it has read them, but the oldest first.
        let has_map = |epoch: Epoch| run.store.stat(CollId::Meta, &full_map_oid(epoch)).is_ok();
        if has_map(before) && !has_map(needed) {
            self.fail(format!(
                "osd.{osd} jumps from e{before} to e{after}, though the monitor has e{needed}"
            ));
        }
    }
}
