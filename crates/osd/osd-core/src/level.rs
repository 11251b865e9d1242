//! The format level in use. The monitors commit it, and the OSD's store follows.

use crate::core::OsdCore;
use crate::event::LogLevel;
use levels::{Level, StorageLevel};
use objstore::ObjectStore;
use types::Release;

impl OsdCore {
    /// The release that this OSD presents. Ceph's monitors have no format level, so their map counts, too.
    pub(crate) fn release(&self) -> Release {
        let is_map_later = self.map.require_osd_release > Release::PACIFIC.number;
        if is_map_later { Release::NEWEST } else { Release::at(self.level) }
    }

    /// A monitor or a peer says that this level is in use. The OSD stops when it does not read that level,
    /// and answers false then.
    pub(crate) fn follow_level(&mut self, number: u16, store: &mut dyn ObjectStore) -> bool {
        if number <= self.level.number() {
            return true;
        }

        match StorageLevel::from_number(number) {
            Ok(level) => {
                store.raise_level(level);
                self.level = level;
                self.apply_hb_config();
                self.log(LogLevel::Info, format!("format level {level} is in use"));
            }
            Err(e) => self.stop(e.to_string(), true),
        }

        !self.stopped
    }
}
