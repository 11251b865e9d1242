//! Which old OSDMaps may go, by the beacons of the OSDs.
//!
//! A copy of a PG that returns learns from the maps who may have taken writes while it was away. So every map
//! stays from the epoch on in which some PG was last known to be clean, however many that are.

use super::state::Pending;
use crate::state::View;
use replica::Batch;
use types::Epoch;

impl Pending<'_> {
    /// Neither a PG nor an OSD that is up needs a map before this epoch.
    fn min_last_epoch_clean(&self, v: &View) -> Epoch {
        if planted!(v, TrimWithoutPrimary) {
            return self.beacons.values().map(|b| b.min_last_epoch_clean).min().unwrap_or(Epoch(0));
        }

        // An earlier primary may have created the PG and taken writes, without anybody having heard of it.
        if !v.osd.creating.is_empty() {
            return Epoch(0);
        }

        let floor = self.last_epoch_clean.lower_bound(&v.osd.map);
        self.beacons.values().map(|b| b.epoch).fold(floor, Epoch::min)
    }

    /// Prepares one step of trimming, if any maps may go.
    pub(crate) fn trim_maps(&mut self, v: &View) {
        let settings = &v.cfg.settings;
        let epochs_min = (settings.num("mon_min_osdmap_epochs") as u32).max(1);
        let history = &v.osd.history;
        let floor = v.osd.map.epoch.0.saturating_sub(epochs_min);
        if floor <= history.first {
            return;
        }

        // As in stock, 0 means no limit.
        let step = match settings.num("paxos_service_trim_max") as u32 {
            0 => u32::MAX,
            step => step,
        };

        let floor = floor.min(self.min_last_epoch_clean(v).0);
        let mut batch = Batch::default();
        history.trim(&mut batch, floor, step, epochs_min);
        *self.trimmed = batch;
    }
}
