//! An incremental does not lead to the map that it promises. The OSD asks the monitors why.
//!
//! It first fetches their copy of its own newest map. If that is the same epoch of the same history, only the
//! encodings differ, and the next map is fetched whole. Otherwise the monitors' store has gone back and has
//! used epochs again. Their maps may then lack pools, snapshots, fences and the intervals in which PGs took
//! writes. To follow them could delete data, so the OSD stops.

use crate::core::{OsdCore, Phase};
use crate::event::LogLevel;
use messages::{MMonGetOsdMap, MOsdMap};
use objstore::ObjectStore;
use std::time::Duration;
use types::Epoch;
use types::osdmap::OsdMap;

/// An OSD that is not up ends after this time, in which its reason reaches the cluster log.
const LINGER: Duration = Duration::from_secs(5);

/// True for two copies of one epoch of one history, even if different programs have computed them.
fn is_same_epoch(ours: &OsdMap, theirs: &OsdMap) -> bool {
    ours.modified == theirs.modified && ours.pools.keys().eq(theirs.pools.keys())
}

impl OsdCore {
    /// Called after each message with maps, with the epoch at which it has failed the check.
    pub(crate) fn follow_mismatch(&mut self, mismatch: Option<Epoch>) {
        let newest = self.sb.newest_map;
        if let Some(epoch) = mismatch {
            let text = format!("incremental {epoch} does not lead to its checksum: asking for full maps");
            self.log(LogLevel::Warn, text);
            self.mon.mismatch = Some(epoch);
            self.request_full_map(newest.max(Epoch(1)));
        } else if self.mon.mismatch.take_if(|epoch| *epoch <= newest).is_some() {
            // The incrementals behind it were dropped.
            self.subscribe_maps();
        }
    }

    /// Looks at a message of the monitors before its maps are taken, and stops the OSD if they are not its
    /// own.
    pub(crate) fn check_history(&mut self, msg: &MOsdMap, store: &dyn ObjectStore) {
        let cluster = self.sb.cluster_fsid;
        if msg.fsid != cluster {
            return self.stop(format!("the store belongs to cluster {cluster}, not to {}", msg.fsid), true);
        }

        let newest = self.sb.newest_map;
        if self.mon.mismatch != Some(newest.next()) || self.mon.other_history.is_some() {
            return;
        }
        let Some(bytes) = msg.maps.get(&newest) else { return };
        let (ours, theirs) = match (self.maps.get(store, newest), denc::from_bytes::<OsdMap>(bytes)) {
            (Ok(Some(ours)), Ok(theirs)) => (ours, theirs),
            (_, Err(e)) => {
                return self.stop(format!("the monitors' osdmap {newest} is malformed: {e}"), true);
            }
            (Err(e), _) => return self.stop(format!("osdmap {newest}: {e}"), true),
            (Ok(None), _) => return self.stop(format!("osdmap {newest} is not in the store"), true),
        };

        if is_same_epoch(&ours, &theirs) {
            return self.request_full_map(newest.next());
        }

        self.leave_other_history(&format!(
            "this OSD's OSDMap e{newest} is of {}, but the monitors' is of {}",
            ours.modified, theirs.modified
        ));
    }

    /// Stops the OSD, since `cause` shows that the monitors' maps do not follow from its own.
    pub(crate) fn leave_other_history(&mut self, cause: &str) {
        let reason = format!(
            "{cause}: they have different histories. If the monitors' store has gone back, stop them, and \
             use a newer store or `loligo mon rebuild`"
        );
        if self.phase == Phase::Active {
            return self.stop(reason, true);
        }

        // This is the only sign that the monitors get of their fault.
        self.cluster_log(LogLevel::Error, format!("osd.{} stops: {reason}", self.cfg.whoami));
        self.mon.other_history = Some((self.mono + LINGER, reason));
    }

    pub(crate) fn tick_map_check(&mut self) {
        if let Some((_, reason)) = self.mon.other_history.take_if(|(at, _)| self.mono >= *at) {
            self.stop(reason, true);
        }
    }

    /// The incremental comes along, so that it can be shared with clients.
    fn request_full_map(&mut self, epoch: Epoch) {
        self.send_mon(&MMonGetOsdMap {
            full_first: epoch,
            full_last: epoch,
            inc_first: epoch,
            inc_last: epoch,
            ..MMonGetOsdMap::default()
        });
    }
}
