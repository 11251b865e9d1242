//! The OSD tells the monitors which peers on other hosts it does not reach, and its clients who has failed.

use crate::core::{OsdCore, Phase, ToldSilence};
use crate::event::{LogLevel, SessionId};
use levels::StorageLevel;
use messages::Message;
use messages::silence::{MOsdSilence, SilentPeer};
use objstore::ObjectStore;
use std::collections::BTreeMap;
use std::time::Duration;
use types::osdmap::OsdMap;
use types::{EntityType, Epoch};

/// A silence is reported so often within the host grace. The monitors go only by fresh reports.
const REPORTS_PER_HOST_GRACE: u32 = 4;
/// And so often in its first two graces, since the verdict waits for the report that shows it long enough.
const EARLY_REPORTS_PER_HOST_GRACE: u32 = 10;
/// A client that lacks more maps asks a monitor for the older ones.
const PUSHED_MAPS_MAX: u32 = 8;

impl OsdCore {
    pub(crate) fn report_silence(&mut self) {
        if !self.mon.open {
            return;
        }

        let peers = self.silent_peers();
        let timeless = |peer: &SilentPeer| SilentPeer { silent_for: Duration::ZERO, ..*peer };
        let has_changed = !peers.iter().map(timeless).eq(self.told_silence.peers.iter().copied());
        let waited = self.mono.saturating_sub(self.told_silence.at);
        if !has_changed && self.silence_interval(&peers).is_none_or(|interval| waited < interval) {
            return;
        }

        self.told_silence = ToldSilence { peers: peers.iter().map(timeless).collect(), at: self.mono };
        if has_changed
            && self.reach.is_some()
            && let Some(SilentPeer { osd, net, .. }) = peers.first()
        {
            self.log(LogLevel::Warn, format!("waiting to boot: osd.{osd} does not answer on the {net}"));
        }

        if self.level >= StorageLevel::V5 {
            self.send_mon(&MOsdSilence { fsid: self.map.fsid, epoch: self.map.epoch, peers });
        }
    }

    fn silent_peers(&self) -> Vec<SilentPeer> {
        match &self.reach {
            _ if self.is_silent() => Vec::new(),
            Some(reach) => reach.unreached(self.hb_now()),
            None => self.hb.silent_peers(self.hb_now()),
        }
    }

    /// How often an unchanged report is repeated, if at all.
    fn silence_interval(&self, peers: &[SilentPeer]) -> Option<Duration> {
        let config = self.hb.config();
        let is_active = self.phase == Phase::Active;
        if let Some(shortest) = peers.iter().map(|peer| peer.silent_for).min() {
            let is_early = shortest < 2 * config.host_grace;
            let reports = if is_early { EARLY_REPORTS_PER_HOST_GRACE } else { REPORTS_PER_HOST_GRACE };
            return Some(if is_active { config.host_grace / reports } else { config.report_again });
        }

        // An OSD that is down may say that we are dead, and no host that is up may be left to contradict it.
        if is_active && self.map.num_up() < self.map.num_osds() { Some(config.report_again) } else { None }
    }

    /// Sends all clients the map in which an OSD has gone down. One that waits for that OSD sends us nothing
    /// to which we could attach it, and its monitor may have failed with the same host.
    pub(crate) fn push_failure(&mut self, old: &OsdMap, store: &dyn ObjectStore) {
        let has_failure = old.osds().any(|osd| old.is_up(osd) && !self.map.is_up(osd));
        if !has_failure {
            return;
        }

        let newest = self.map.epoch;
        let floor = Epoch(newest.0.saturating_sub(PUSHED_MAPS_MAX));
        let clients = self.sessions.iter().filter(|(_, session)| session.peer.name.kind != EntityType::OSD);
        let last_maps = clients.map(|(id, session)| (*id, session.last_map));
        let lagging: Vec<(SessionId, Epoch)> =
            last_maps.filter(|(_, have)| Epoch(0) < *have && *have < newest).collect();

        let mut messages: BTreeMap<(Epoch, u64), Option<Message>> = BTreeMap::new();
        for (id, have) in lagging {
            let since = have.max(floor);
            let features = self.session_features(id);
            let encode = || self.maps_since(since, features, store);
            let Some(maps) = messages.entry((since, features.0)).or_insert_with(encode).clone() else {
                continue;
            };
            self.send(id, maps);

            if let Some(session) = self.sessions.get_mut(&id).filter(|_| since == have) {
                session.last_map = newest;
            }
        }
    }
}
