//! Fullness: this module tells the monitors how full the OSD is, and carries the messages by which OSDs
//! reserve space for each other.
//!
//! In the map, the OSD's state follows its store (`osd_full`). Clients and other OSDs go by the map. So the
//! OSD repeats its state each second until the map shows it.

use crate::core::{OsdCore, Phase};
use crate::event::LogLevel;
use messages::{MOsdFull, Message, PaxosHeader};
use objstore::ObjectStore;
use pg::{ClusterMap, Fullness, PgEvent, SpaceMessage};
use std::time::Duration;
use types::OsdId;
use types::osdmap::state;

/// A state that the map does not show is said again after this.
const RESEND_INTERVAL: Duration = Duration::from_secs(1);

impl OsdCore {
    pub(crate) fn on_space_message(&mut self, from: OsdId, note: SpaceMessage, store: &mut dyn ObjectStore) {
        if self.space.on_message(from, note) {
            for pgid in std::mem::take(&mut self.space_work.waiting) {
                self.pg_event(pgid, PgEvent::SpaceReserved, store);
            }
        }
    }

    /// Settles space reservations after an event: asks OSDs whose space PGs lack, and answers those that
    /// asked.
    pub(crate) fn settle_space(&mut self, store: &mut dyn ObjectStore) {
        for (osd, note) in self.space.questions() {
            self.send_cluster(osd, Message::new(&note, Self::features()));
        }

        if self.space.is_quiet() {
            return;
        }

        let available = store.statfs().available;
        for osd in self.space.requesters() {
            self.reserve_space(osd, available);
        }

        if self.space.is_short(available) {
            store.reclaim_space();
            self.report_fullness(store);
        }
    }

    /// Tells `osd` how much more it may write here, if that has changed.
    pub(crate) fn reserve_space(&mut self, osd: OsdId, available: u64) {
        if let Some(note) = self.space.reserve(osd, available) {
            self.send_cluster(osd, Message::new(&note, Self::features()));
        }
    }

    /// How full this OSD is. One without space for a change that waits, or for an object that it lacks, is
    /// full, whatever the ratios say.
    fn fullness(&mut self, store: &dyn ObjectStore) -> Fullness {
        let fs = store.statfs();
        let lacks = self.space.refused();
        if self.space.is_short(fs.available) || lacks > self.space.free(fs.available) {
            return Fullness::Full;
        }

        let ratios = crate::view::MapView(self.map.clone()).ratios();
        if ratios.level(&fs, lacks) == Fullness::Full { Fullness::Full } else { ratios.level(&fs, 0) }
    }

    /// Once a second. An OSD with little space wants freed space soon, also when nothing writes to it any
    /// more: its PGs may have moved away, and without a write the store has no reason of its own for the
    /// checkpoint that frees their space.
    pub(crate) fn tick_fullness(&mut self, store: &mut dyn ObjectStore) {
        if self.fullness(store) != Fullness::Free {
            store.reclaim_space();
        }
        self.report_fullness(store);
    }

    /// Tells the monitors when the map shows another state than the store's.
    fn report_fullness(&mut self, store: &dyn ObjectStore) {
        if self.phase != Phase::Active || !self.mon.open {
            return;
        }

        let now = self.fullness(store);
        let shown = crate::view::MapView(self.map.clone()).fullness(self.cfg.whoami);
        let reported =
            self.space_work.reported.is_some_and(|(f, at)| f == now && self.mono < at + RESEND_INTERVAL);
        if now == shown || reported {
            return;
        }

        self.space_work.reported = Some((now, self.mono));
        let (state, text) = match now {
            Fullness::Free => (0, "not full"),
            Fullness::Near => (state::NEARFULL, "nearly full"),
            Fullness::Backfill => (state::BACKFILLFULL, "too full for backfill"),
            Fullness::Full => (state::FULL, "full"),
        };

        let fs = store.statfs();
        let level = if now == Fullness::Free { LogLevel::Info } else { LogLevel::Warn };
        self.log(level, format!("the store has {} of {} bytes available: {text}", fs.available, fs.total));
        let epoch = self.map.epoch;
        self.send_mon(&MOsdFull { paxos: PaxosHeader::new(epoch.0.into()), map_epoch: epoch, state });
    }
}
