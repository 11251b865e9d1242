//! The OSD's part in scrubs: it takes the manager's requests, chooses the PG that goes next, and wakes PGs.

use crate::core::{OsdCore, Phase};
use crate::event::LogLevel;
use levels::StorageLevel;
use messages::MOsdScrub2;
use objstore::ObjectStore;
use pg::{PgEvent, ScrubEvent, ScrubKind};

impl OsdCore {
    pub(crate) fn on_scrub_request(&mut self, request: MOsdScrub2, store: &mut dyn ObjectStore) {
        if request.fsid != self.sb.cluster_fsid {
            return;
        }

        // Our manager refuses the command itself; stock's cannot know.
        if self.level < StorageLevel::V2 {
            let text = format!("cannot scrub: that needs format level 2, and level {} is in use", self.level);
            return self.cluster_log(LogLevel::Warn, text);
        }

        let kind = match request {
            MOsdScrub2 { repair: true, .. } => ScrubKind::Repair,
            MOsdScrub2 { deep: true, .. } => ScrubKind::Deep,
            _ => ScrubKind::Shallow,
        };

        for pgid in request.scrub_pgs {
            self.pg_event(self.shard_for(pgid.pg), PgEvent::Scrub(ScrubEvent::Request(kind)), store);
        }
    }

    /// Once a second.
    pub(crate) fn tick_scrubs(&mut self, store: &dyn ObjectStore) {
        self.scrubs.retain(|pgid| self.pgs.contains_key(pgid));
        self.scrubs.recovering = !self.reservations.is_empty();
        self.scrubs.reschedule = true;

        let pages = store.repairs().saturating_sub(self.store_repairs);
        if pages > 0 {
            self.store_repairs += pages;
            self.scrubs.shards_repaired += pages;
            self.stats_changed();
            let text = format!("osd.{} repaired {pages} damaged pages of its store's index", self.cfg.whoami);
            self.cluster_log(LogLevel::Warn, text);
        }
    }

    /// After each event: starts what is due, and wakes the scrubs whose time or turn has come.
    pub(crate) fn settle_scrubs(&mut self, store: &mut dyn ObjectStore) {
        if std::mem::take(&mut self.scrubs.reschedule)
            && self.phase == Phase::Active
            && self.scrubs.may_start()
        {
            let scrubs = &self.scrubs;
            let now = self.now;
            let mono = self.mono;
            let due =
                self.pgs.iter().filter_map(|(id, slot)| Some((slot.pg.scrub_due(scrubs, now, mono)?, *id)));
            if let Some((_, pgid)) = due.min() {
                self.pg_event(pgid, PgEvent::Scrub(ScrubEvent::Start), store);
                self.scrubs.reschedule = true;
            }
        }

        for pgid in self.scrubs.take_due(self.mono) {
            self.pg_event(pgid, PgEvent::Scrub(ScrubEvent::Wake), store);
        }
    }

    /// `clear_shards_repaired`.
    pub(crate) fn set_shards_repaired(&mut self, count: u64) {
        self.scrubs.shards_repaired = count;
        self.stats_changed();
    }
}
