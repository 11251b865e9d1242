//! The OSD joins the cluster and leaves it. This module sends `osd_boot`, subscriptions, `up_thru`, temporary
//! mappings, beacons and the goodbye.

use crate::core::{OsdCore, Phase};
use crate::event::{LogLevel, OsdEffect};
use levels::{Level, StorageLevel};
use messages::{
    MFormatLevel, MMonCommand, MMonGetVersion, MMonSubscribe, MOsdAlive, MOsdBeacon, MOsdBoot,
    MOsdMarkMeDead, MOsdMarkMeDown, MOsdPgTemp, PaxosHeader, SubItem,
};
use objstore::ObjectStore;
use std::collections::BTreeMap;
use std::time::Duration;
use types::Epoch;
use types::osdmap::{flag, state};
use types::superblock::OsdSuperblock;

/// `osd_boot` is said again when nothing came of it.
const BOOT_AGAIN: Duration = Duration::from_secs(10);
/// How long a stopping OSD waits to be marked down (`osd_mon_shutdown_timeout`).
const GOODBYE: Duration = Duration::from_secs(5);

impl OsdCore {
    /// A session with a monitor is there: subscribe, then join or go on.
    pub(crate) fn on_mon_opened(&mut self) {
        self.mon.open = true;
        self.mon.newest_known = None;

        let item = |start: u64| SubItem { start, flags: 0 };
        let next_map = u64::from(self.sb.newest_map.0) + 1;
        let what: BTreeMap<String, SubItem> = [
            ("config".to_owned(), item(0)),
            (MFormatLevel::SUBSCRIPTION.to_owned(), item(0)),
            ("monmap".to_owned(), item(0)),
            ("mgrmap".to_owned(), item(0)),
            ("osdmap".to_owned(), item(next_map)),
            ("osd_pg_creates".to_owned(), item(0)),
        ]
        .into();

        self.send_mon(&MMonSubscribe { what, ..Default::default() });
        self.send_mon(&MMonGetVersion { handle: 1, what: "osdmap".to_owned() });
        self.mon.must_claim_location = self.phase != Phase::Active;
        self.clog.reconnected();
        self.hb.forget_reports();
        self.told_silence.at = Duration::ZERO;
        self.report_silence();
        self.resend_up_thru();

        if self.phase == Phase::Preboot {
            self.send_mark_me_dead();
        }
    }

    /// Device class and place in the CRUSH map, as stock OSDs claim them before they boot. Repeated on each
    /// session: the monitors answer "no change" cheaply.
    fn claim_crush_location(&mut self) {
        let id = self.cfg.whoami.0;
        let is_due = std::mem::take(&mut self.mon.must_claim_location);
        if !is_due || self.cfg.crush_location.is_empty() {
            return;
        }

        if !self.cfg.device_class.is_empty() {
            self.mon_command(&serde_json::json!({
                "prefix": "osd crush set-device-class", "class": self.cfg.device_class, "ids": [id.to_string()],
            }));
        }

        let args: Vec<String> = self.cfg.crush_location.iter().map(|(k, v)| format!("{k}={v}")).collect();

        // Four decimals, as stock rounds it.
        let weight = (self.cfg.crush_weight * 10_000.0).round() / 10_000.0;
        self.mon_command(&serde_json::json!({
            "prefix": "osd crush create-or-move", "id": id, "weight": weight, "args": args,
        }));
    }

    fn mon_command(&mut self, cmd: &serde_json::Value) {
        let msg =
            MMonCommand { fsid: self.sb.cluster_fsid, cmd: vec![cmd.to_string()], ..MMonCommand::default() };
        self.send_mon(&msg);
    }

    /// The monitors said how far their maps go.
    pub(crate) fn on_newest_known(&mut self, newest: Epoch, store: &mut dyn ObjectStore) {
        self.mon.newest_known = Some(newest);

        // The beacon shows monitors whose store has gone back that they must stop.
        if self.phase == Phase::Active && newest < self.map.epoch {
            self.send_beacon();
        }

        self.maybe_boot(store);
    }

    /// Asks to be marked up, once all maps that the monitors have are here.
    pub(crate) fn maybe_boot(&mut self, _store: &mut dyn ObjectStore) {
        if self.phase != Phase::Preboot || !self.mon.open || self.rebinding {
            return;
        }

        let Some(newest) = self.mon.newest_known else { return };
        if self.map.epoch < newest || self.map.epoch == Epoch(0) {
            return;
        }

        // The operator's word holds for a process that has been up. A new process may be meant to return.
        let me = self.cfg.whoami;
        let has_been_up = self.mon.boot_epoch > Epoch(0);
        if self.map.state_of(me) & state::DESTROYED != 0 || (has_been_up && !self.map.exists(me)) {
            return self
                .stop(format!("e{} says that osd.{me} is destroyed or removed", self.map.epoch), true);
        }
        if has_been_up && self.map.state_of(me) & state::STOP != 0 {
            return self.stop(format!("e{} says that osd.{me} is to stop", self.map.epoch), false);
        }

        if let Some(uuid) = self.map.uuid(me)
            && self.map.exists(me)
            && !uuid.is_zero()
            && uuid != self.sb.osd_fsid
        {
            let own = self.sb.osd_fsid;
            return self.stop(format!("osd.{me} has the uuid {uuid}, but this store has {own}"), true);
        }
        if self.awaits_other_process() {
            return;
        }
        if self.is_known_copy() {
            let reason = format!(
                "this store is a copy of the disk of osd.{me}, which has run beside it. Remove the copy, or \
                 run `ceph osd lost {me}` if the original is gone for good"
            );
            return self.stop(reason, true);
        }

        // Only now: a former disk or a copy must not move the real OSD to its own host.
        self.claim_crush_location();
        if !self.map.has_flag(flag::NOUP) {
            self.send_boot();
        }
    }

    /// Leaves the cluster as of `epoch`, and asks to be marked up under a new address. Each PG with a copy
    /// here then begins a new interval.
    pub(crate) fn boot_again(&mut self, epoch: Epoch) {
        if self.phase != Phase::Active {
            return;
        }

        self.mon.boot_epoch = epoch;
        self.phase = Phase::Preboot;
        self.begin_reach();
        self.rebinding = true;
        self.out.push(OsdEffect::Rebind);
    }

    fn send_boot(&mut self) {
        if self.is_held_down() || !self.reaches_peers() || self.mon.other_history.is_some() {
            return;
        }

        self.phase = Phase::Booting { sent: self.now };
        let a = self.cfg.addrs.clone();
        let superblock = OsdSuperblock {
            cluster_fsid: self.sb.cluster_fsid,
            whoami: self.cfg.whoami,
            current_epoch: self.map.epoch,
            oldest_map: self.sb.oldest_map,
            newest_map: self.sb.newest_map,
            compat_features: OsdSuperblock::pacific_features(),
            mounted: self.sb.mounted,
            osd_fsid: self.sb.osd_fsid,
            clean_thru: self.sb.clean_thru,
            ..OsdSuperblock::default()
        };

        let mut metadata = self.release().shown_metadata(self.cfg.metadata.clone());
        metadata.insert(levels::METADATA_KEY.to_owned(), StorageLevel::NEWEST.to_string());

        let boot = MOsdBoot {
            paxos: PaxosHeader::new(self.map.epoch.0.into()),
            superblock,
            hb_back_addrs: a.hb_back,
            cluster_addrs: a.cluster,
            boot_epoch: self.mon.boot_epoch,
            hb_front_addrs: a.hb_front,
            metadata,
            osd_features: types::features::SUPPORTED,
        };

        self.log(LogLevel::Info, format!("asking to be marked up, on e{}", self.map.epoch));
        self.send_mon(&boot);
    }

    pub(crate) fn tick_boot(&mut self) {
        match self.phase {
            Phase::Booting { sent } if self.now.since(sent) >= BOOT_AGAIN => self.repeat_boot(),
            Phase::Stopping { since } if self.now.since(since) >= GOODBYE => {
                self.stop("not marked down in time; stopping anyway".to_owned(), false);
            }
            Phase::Active
                if self.mon.open && self.now.since(self.mon.last_beacon) >= self.cfg.beacon_interval =>
            {
                self.send_beacon();
            }
            _ => {}
        }
    }

    /// The monitors may be holding us out, and our peers' answers are old by now.
    fn repeat_boot(&mut self) {
        if let Some(reach) = &mut self.reach {
            reach.restart();
        }

        if self.reaches_peers() && !self.awaits_other_process() {
            self.send_boot();
        } else {
            self.phase = Phase::Preboot;
        }
    }

    fn send_beacon(&mut self) {
        self.mon.last_beacon = self.now;
        let led = || self.pgs.iter().filter(|(_, s)| s.pg.is_primary());
        let pgs = led().map(|(id, _)| id.pg).collect();

        // Monitors of 0.5 forget the beacon of an OSD that fails, and would then trim maps that its PGs need.
        // So until none can be left, a clean PG holds back the maps since it became clean.
        let last_clean = |pg: &pg::Pg| {
            if self.level >= StorageLevel::V5 {
                pg.effective_last_epoch_clean()
            } else {
                pg.info().history.last_epoch_clean
            }
        };
        let min_last_epoch_clean = led().map(|(_, s)| last_clean(&s.pg)).min().unwrap_or(self.map.epoch);

        let beacon = MOsdBeacon {
            paxos: PaxosHeader::new(self.map.epoch.0.into()),
            pgs,
            min_last_epoch_clean,
            osd_beacon_report_interval_secs: self.cfg.beacon_interval.as_secs() as i32,
            ..MOsdBeacon::default()
        };
        self.send_mon(&beacon);
    }

    /// A PG needs the monitors to record that we live in `epoch`.
    pub(crate) fn want_up_thru(&mut self, epoch: Epoch) {
        if epoch > self.mon.up_thru_wanted {
            self.mon.up_thru_wanted = epoch;
            self.send_alive();
        }
    }

    pub(crate) fn up_thru(&self) -> Epoch {
        self.map.info(self.cfg.whoami).map_or(Epoch(0), |i| i.up_thru)
    }

    fn send_alive(&mut self) {
        let paxos = PaxosHeader::new(self.map.epoch.0.into());
        self.send_mon(&MOsdAlive { paxos, want: self.mon.up_thru_wanted });
    }

    /// Asks for the acting sets that PGs have wished for in this event. No wish is kept here: one that
    /// outlived its interval would be repeated for ever. The PGs repeat theirs each second.
    pub(crate) fn settle_pg_temp(&mut self) {
        if self.mon.pg_temp_wanted.is_empty() {
            return;
        }

        let msg = MOsdPgTemp {
            paxos: PaxosHeader::new(self.map.epoch.0.into()),
            map_epoch: self.map.epoch,
            pg_temp: std::mem::take(&mut self.mon.pg_temp_wanted),
            forced: false,
        };
        self.send_mon(&msg);
    }

    /// Asks again for an `up_thru` that the newest map lacks. Called on a new map and on a new session.
    pub(crate) fn resend_up_thru(&mut self) {
        if self.phase == Phase::Active && self.mon.up_thru_wanted > self.up_thru() {
            self.send_alive();
        }
    }

    /// The map has this process down: its PGs have seen that and answer nobody, so that new primaries need
    /// not wait.
    pub(crate) fn send_mark_me_dead(&mut self) {
        let me = self.cfg.whoami;
        let dead = self.map.xinfo(me).map_or(Epoch(0), |x| x.dead_epoch);
        let up_from = self.map.info(me).map_or(Epoch(0), |i| i.up_from);
        // Only a process that was up itself can speak of its end: what came before it is known to be dead
        // from its boot on.
        let was_up_last = self.mon.boot_epoch > Epoch(0) && up_from <= self.sb.mounted;
        if !was_up_last || self.map.is_up(me) || dead >= up_from {
            return;
        }

        self.send_mon(&MOsdMarkMeDead {
            paxos: PaxosHeader::new(self.map.epoch.0.into()),
            fsid: self.map.fsid,
            target_osd: me,
            epoch: self.map.epoch,
        });
    }

    /// SIGTERM: let the monitors know, so that nobody waits for a heartbeat grace.
    pub(crate) fn on_shutdown(&mut self) {
        if self.phase != Phase::Active || !self.mon.open {
            return self.stop("asked to stop".to_owned(), false);
        }
        self.phase = Phase::Stopping { since: self.now };

        // The monitors will tell others that we are dead: from here on no client is answered.
        self.leases.close();

        let msg = MOsdMarkMeDown {
            paxos: PaxosHeader::new(self.map.epoch.0.into()),
            fsid: self.map.fsid,
            target_osd: self.cfg.whoami,
            target_addrs: self.map.addrs(self.cfg.whoami).cloned().unwrap_or_default(),
            epoch: self.map.epoch,
            request_ack: true,
            down_and_dead: true,
        };
        self.send_mon(&msg);
    }
}
