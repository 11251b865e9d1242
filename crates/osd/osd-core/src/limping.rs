//! The OSD reports how quick it is. The monitors compare it with its peers, and may ask it to step down.
//!
//! An OSD that steps down stops serving before it is marked down. So no PG waits for its leases, or for its
//! slow disk to store the map that says so.

use crate::core::{OsdCore, Phase, TokenOwner};
use crate::event::LogLevel;
use crate::latency_meter::{ThreadTimes, Totals};
use crate::superblock::full_map_oid;
use levels::StorageLevel;
use messages::limping::{LatencySample, MOsdLatency, MOsdLimping};
use objstore::{CollId, Fetch, ObjectStore, Transaction, attempt};
use types::Epoch;

/// The reads of an OSD that limps in each span, and their length.
const PROBE_READS: usize = 4;
const PROBE_BYTES: u64 = 4096;

impl OsdCore {
    pub(crate) fn on_thread_times(&mut self, times: ThreadTimes, store: &dyn ObjectStore) {
        self.meter.beat(self.mono, times, store.device_times().blocking_reads);
    }

    pub(crate) fn tick_latency(&mut self, store: &mut dyn ObjectStore) {
        if self.level < StorageLevel::V5 || !self.meter.is_due(self.mono) {
            return;
        }

        let totals = Totals {
            at: self.mono,
            device: store.device_times(),
            transactions: self.next_token,
            requests: self.tracker.counters.all().count,
        };
        let sample = self.meter.end_span(totals, !self.tokens.is_empty());

        // Until the map has this OSD down, its PGs wait for the monitors to hear of that.
        if sample.is_some() || self.has_stepped_down() {
            self.report_latency(sample.unwrap_or_default());
        }
        if sample.is_some() && self.meter.is_suspect(self.mono) {
            self.probe_journal(store);
            self.probe_reads(store);
        }
    }

    pub(crate) fn on_limping(&mut self, notice: MOsdLimping) {
        self.meter.suspect(self.mono);

        // In a newer map, the PGs may need this OSD.
        let is_current = self.sb.mounted <= notice.epoch && self.sb.newest_map <= notice.epoch;
        if !notice.must_step_down || !is_current || self.phase != Phase::Active || self.has_stepped_down() {
            return;
        }

        self.log(LogLevel::Warn, "stepping down: the monitors find that this OSD limps".to_owned());
        self.leases.close();
        self.report_latency(LatencySample::default());
    }

    /// The monitors hold a limping OSD down until another one fails. It must not wait long to ask again.
    pub(crate) fn boot_if_held(&mut self) {
        if self.meter.is_suspect(self.mono) && matches!(self.phase, Phase::Booting { .. }) {
            self.phase = Phase::Preboot;
        }
    }

    fn has_stepped_down(&self) -> bool {
        self.phase == Phase::Active && self.leases.is_closed()
    }

    fn report_latency(&mut self, sample: LatencySample) {
        let has_stepped_down = self.has_stepped_down();
        self.send_mon(&MOsdLatency {
            fsid: self.map.fsid,
            up_from: self.sb.mounted,
            has_stepped_down,
            sample,
        });
    }

    /// An OSD that is out gets no writes, and could never show that it is well again.
    fn probe_journal(&mut self, store: &mut dyn ObjectStore) {
        if store.statfs().available == 0 || self.awaits_checkpoint(store) {
            return;
        }

        let mut txn = Transaction::new();
        self.sb.save(&mut txn);
        self.queue(store, txn, TokenOwner::Nobody);
    }

    /// It gets no reads either, so it reads some of its maps past all caches. Only the device's time counts.
    fn probe_reads(&mut self, store: &dyn ObjectStore) {
        if self.probe_fetch.is_pending() {
            return;
        }

        self.probe_fetch = Fetch::uncached(CollId::Meta);
        let stored_maps = u64::from(self.sb.newest_map.0 - self.sb.oldest_map.0) + 1;
        for _ in 0..PROBE_READS {
            let epoch = Epoch(self.sb.oldest_map.0 + ((self.random)() % stored_maps) as u32);
            let read = || store.read(CollId::Meta, &full_map_oid(epoch), 0, PROBE_BYTES).is_ok();
            attempt(store, &mut self.probe_fetch, read);
        }
    }
}
