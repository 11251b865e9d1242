//! An OSD notices that it runs on an old copy of its disk, as after a snapshot of its host was restored.
//!
//! An OSD asks for an `up_thru` in each interval in which it acts, and only on a map that it has stored. So
//! an `up_thru` beyond the store's newest map was asked for from a later state of this disk. A store that has
//! [met its original](crate::duplicate) is old, too. The copies of PGs here may then lack acknowledged
//! writes, and peering must hear other OSDs instead.

use crate::core::OsdCore;
use crate::event::LogLevel;
use objstore::ObjectStore;
use pg::PgEvent;
use types::{Epoch, SpgId};

impl OsdCore {
    /// Acts once, on the maps that first show this process up. No PG has spoken by then, and the `up_thru`
    /// is that of earlier processes.
    pub(crate) fn check_store_age(&mut self, store: &mut dyn ObjectStore) {
        let pending_since = self.sb.resumed_from.max(self.sb.duplicate_since);
        let has_come_up = self.sb.mounted > pending_since;
        if pending_since == Epoch(0) || !has_come_up {
            return;
        }

        if self.sb.duplicate_since > Epoch(0) || self.up_thru() > self.sb.resumed_from {
            let text = format!(
                "osd.{} runs on an old copy of its disk: its PGs take the later writes from other OSDs",
                self.cfg.whoami
            );
            self.cluster_log(LogLevel::Warn, text);

            let pgids: Vec<SpgId> = self.pgs.keys().copied().collect();
            for pgid in pgids {
                self.pg_event(pgid, PgEvent::StoreOutdated, store);
            }
        }

        // The store commits in order, so a crash before the last PG's mark repeats the check.
        self.sb.resumed_from = Epoch(0);
        self.sb.duplicate_since = Epoch(0);
        self.save_superblock(store);
    }
}
