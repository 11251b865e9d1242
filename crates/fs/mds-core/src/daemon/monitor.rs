//! A daemon's side of its session with a monitor: beacons, the MDS map, and the rank's requests.

use super::event::{Effect, Exit};
use super::state::Daemon;
use crate::{Rank, RankEvent};
use bytes::Bytes;
use denc::{DencError, Features};
use messages::{
    MLog, MMdsBeacon, MMdsMap, MMonCommand, MMonCommandAck, MMonSubscribe, MdsHealth, Message, PaxosHeader,
    Payload, kinds,
};
use rados_core::AskId;
use std::sync::Arc;
use std::time::Duration;
use tracing::Level;
use types::compatset::{CompatSet, FeatureSet};
use types::fsmap::MDS_FEATURES;
use types::logentry::{AuthName, LogEntry, LogPrio};
use types::mdsmap::{MdsMap, RANK_NONE, state};
use types::{EntityAddr, EntityName, EntityType, Epoch};

const FEATURES: Features = Features(types::features::SUPPORTED);
/// A daemon that ends waits so long for the monitors to take it out of the map.
const LAST_BEACON_TIMEOUT: Duration = Duration::from_secs(2);
/// Between two tries of a blocklist entry that the monitors refused.
const BLOCKLIST_RETRY: Duration = Duration::from_secs(5);
/// Each line of the cluster log costs the monitors a commit. The others are in the daemon's own log alone.
const LOG_LINES_PER_SECOND: u32 = 10;

/// Stock's set. The monitors copy it into the file system's map, which so always names inline data.
fn compat() -> CompatSet {
    let features = [MDS_FEATURES, &[(7, "mds uses inline data")]].concat();
    CompatSet { incompat: FeatureSet::new(&features), ..CompatSet::default() }
}

/// Why this daemon cannot hold `rank` of a file system. Our monitors never ask it to, but stock's may.
fn refusal(map: &MdsMap, rank: i32) -> Option<String> {
    let known = compat();
    let sets = [(&map.compat.incompat, known.incompat), (&map.compat.ro_compat, known.ro_compat)];
    if let Some(unknown) = sets.iter().map(|(theirs, ours)| theirs.mask & !ours.mask).find(|mask| *mask != 0)
    {
        return Some(format!("its stored format has the unknown feature {}", unknown.trailing_zeros()));
    }

    let has_several = rank != 0 || map.in_ranks.len() > 1;
    has_several.then(|| "it has several ranks, and loligo's MDS serves one: set max_mds to 1".to_owned())
}

impl Daemon {
    pub(super) fn send_mon(&self, payload: &impl Payload, out: &mut Vec<Effect>) {
        if self.is_mon_open {
            out.push(Effect::Mon(Message::new(payload, FEATURES)));
        }
    }

    pub(super) fn mon_opened(&mut self, global_id: u64, out: &mut Vec<Effect>) {
        if self.global_id != 0 && self.global_id != global_id {
            return self.exit(Exit::Respawn("the monitors gave it another global id".into()), out);
        }

        (self.global_id, self.is_mon_open) = (global_id, true);
        self.beacons.session_ended();

        // First, since the monitors replace a daemon that stays away for a second.
        self.send_beacon(out);
        self.send_mon(&MMonSubscribe::one("mdsmap", 0, false), out);
        out.extend(self.snap_removals.iter().cloned().map(Effect::Mon));
    }

    pub(super) fn mon_closed(&mut self) {
        self.is_mon_open = false;
        self.beacons.session_ended();
    }

    /// Messages of other kinds are the RADOS client's.
    pub(super) fn mon_message(&mut self, msg: Message, out: &mut Vec<Effect>) -> Result<(), DencError> {
        match msg.header.kind {
            kinds::MDS_BEACON => self.beacons.answered(msg.decode::<MMdsBeacon>()?.seq),
            kinds::MDS_MAP => self.take_map(denc::from_bytes(&msg.decode::<MMdsMap>()?.encoded)?, out),
            kinds::REMOVE_SNAPS => {
                self.snap_removals.pop_front();
                self.tell_rank(RankEvent::SnapsRemoved(msg));
            }
            _ => self.tell_rados(rados_core::Event::Mon(msg), out),
        }

        Ok(())
    }

    fn is_blocklisted(&self) -> bool {
        self.identity.addrs.0.iter().any(|addr| self.rados.map().is_blocklisted(addr))
    }

    /// A daemon boots when it knows the cluster, and could write to it.
    pub(super) fn send_beacon(&mut self, out: &mut Vec<Effect>) {
        let boots = self.want_state == state::BOOT;
        if !self.is_mon_open || self.rados.map().epoch == Epoch(0) || (boots && self.is_blocklisted()) {
            return;
        }
        if self.is_giving_way && self.want_state != state::DNE {
            return;
        }
        let mut sys_info = if boots { self.identity.metadata.clone() } else { Default::default() };

        // By this our monitors know that it serves one rank, and is back at once when its session breaks.
        sys_info.insert("implementation".into(), "loligo".into());
        sys_info.insert("addr".into(), self.identity.addrs.to_string());

        let beacon = MMdsBeacon {
            paxos: PaxosHeader::new(self.map.epoch.0.into()),
            fsid: self.rados.map().fsid,
            global_id: self.global_id,
            state: self.want_state,
            seq: self.beacons.next(self.now),
            name: self.identity.name.clone(),
            compat: compat(),
            health: MdsHealth { metrics: self.rank.iter().flat_map(|rank| rank.health(self.now)).collect() },
            sys_info,
            mds_features: FEATURES.0,
            fs: self.options.join_fs.clone(),
        };
        self.send_mon(&beacon, out);
    }

    pub(super) fn want(&mut self, wanted: i32, out: &mut Vec<Effect>) {
        if self.ending.is_none() && self.want_state != wanted {
            self.want_state = wanted;
            self.send_beacon(out);
        }
    }

    /// Asks the monitors for a last state. The daemon ends when they have taken it out of the map.
    pub(super) fn leave(&mut self, wanted: i32, exit: Exit, out: &mut Vec<Effect>) {
        if self.state() == state::BOOT {
            return self.exit(exit, out);
        }
        self.want(wanted, out);
        let timeout = if wanted == state::DAMAGED { self.options.beacon_grace } else { LAST_BEACON_TIMEOUT };
        self.ending.get_or_insert((exit, self.now + timeout));
    }

    /// Gives the rank up unharmed, for a daemon of stock's to take.
    pub(super) fn refuse(&mut self, why: &str, out: &mut Vec<Effect>) {
        let text = format!("cannot serve the file system {}: {why}", self.map.fs_name);
        self.log(Level::ERROR, text.clone(), out);
        self.leave(state::DNE, Exit::Failed(text), out);
    }

    pub(super) fn report_damage(&mut self, why: &str, out: &mut Vec<Effect>) {
        if self.state() == state::CREATING {
            // The rank does not exist yet, so `mds repaired` could never name it.
            return self.refuse(why, out);
        }

        let text = format!("the file system {} is damaged: {why}", self.map.fs_name);
        self.log(Level::ERROR, text.clone(), out);

        // A follower may have read what the active daemon was just changing.
        let wanted = if self.state() == state::STANDBY_REPLAY { state::DNE } else { state::DAMAGED };
        self.leave(wanted, Exit::Respawn(text), out);
    }

    fn take_map(&mut self, map: MdsMap, out: &mut Vec<Effect>) {
        if map.epoch <= self.map.epoch {
            return;
        }

        let before = self.state();
        self.map = Arc::new(map);

        let Some(info) = self.info() else {
            if before != state::BOOT {
                let is_replaced = self.map.mds_info.values().any(|i| i.name == self.identity.name);
                let exit = match is_replaced {
                    true => Exit::Failed("another daemon has started under its name".into()),
                    false => Exit::Respawn("the monitors have removed it from the map".into()),
                };
                self.exit(exit, out);
            }
            return;
        };

        let rank = info.rank;
        let state = info.state;
        if state != before && self.ending.is_none() {
            self.want_state = state;
            let text = format!("{} in epoch {} of the MDS map", state::name(state), self.map.epoch);
            self.log(Level::INFO, text, out);
        }

        // The monitors ignore what a daemon wants until it has seen its newest map. And the answer to a first
        // beacon may have been lost, without which the daemon is laggy.
        if self.want_state != state || before == state::BOOT {
            self.send_beacon(out);
        }

        if rank == RANK_NONE || self.ending.is_some() {
            return;
        }

        match refusal(&self.map, rank) {
            Some(why) => self.refuse(&why, out),
            None => self.pass_map_on(out),
        }
    }

    pub(super) fn osdmap_changed(&mut self, is_first: bool, out: &mut Vec<Effect>) {
        if self.is_blocklisted() {
            if self.state() != state::BOOT {
                return self.fenced(out);
            }
            return self.log(
                Level::WARN,
                "its address is blocklisted: see `ceph osd blocklist ls`".into(),
                out,
            );
        }

        if is_first {
            self.send_beacon(out);
        }
        self.tell_rank(RankEvent::OsdMap(self.rados.map().clone()));
        self.pass_map_on(out);
    }

    pub(super) fn fenced(&mut self, out: &mut Vec<Effect>) {
        // If the operator has blocklisted it, the monitors still wait for its beacons.
        self.leave(state::DNE, Exit::Respawn("it is blocklisted".into()), out);
    }

    /// The rank gets a map only together with the OSD map that fences the rank's last daemon. Each request
    /// names that epoch then, so an OSD that answers it takes no more writes from there.
    fn pass_map_on(&mut self, out: &mut Vec<Effect>) {
        let Some(rank) = self.info().map(|info| info.rank).filter(|rank| *rank != RANK_NONE) else { return };
        let osdmap = self.rados.map().clone();
        let is_fenced = osdmap.epoch >= self.map.last_failure_osd_epoch;
        if !is_fenced || self.passed_on == self.map.epoch || self.ending.is_some() {
            return;
        }

        self.passed_on = self.map.epoch;
        if self.rank.is_some() {
            return self.tell_rank(RankEvent::MdsMap(self.map.clone()));
        }

        out.push(Effect::Named(rank));
        let map = self.map.clone();
        let settings = self.options.rank.clone();
        self.rank = Some(Rank::new(self.global_id, map, osdmap, settings, self.now, &mut self.rank_effects));
        for (connection, peer) in std::mem::take(&mut self.early_clients) {
            self.tell_rank(RankEvent::Connected(connection, peer));
        }
    }

    pub(super) fn remove_snaps(&mut self, msg: Message, out: &mut Vec<Effect>) {
        if !self.snap_removals.iter().any(|sent| sent.front == msg.front) {
            out.extend(self.is_mon_open.then(|| Effect::Mon(msg.clone())));
            self.snap_removals.push_back(msg);
        }
    }

    /// The RADOS client repeats the command until it is answered, and fetches every new OSD map.
    pub(super) fn blocklist(&mut self, addr: EntityAddr, out: &mut Vec<Effect>) {
        let json = serde_json::json!({
            "prefix": "osd blocklist",
            "blocklistop": "add",
            "addr": addr.to_string(),
            "expire": self.options.rank.fence_time.as_secs_f64(),
        });
        let command = MMonCommand::new(self.rados.map().fsid, json.to_string(), Bytes::new());
        self.last_mon_request += 1;

        let id = AskId(self.last_mon_request);
        self.blocklisting.insert(id, addr);
        self.tell_rados(rados_core::Event::MonRequest(id, Message::new(&command, FEATURES)), out);
    }

    pub(super) fn blocklist_answered(&mut self, id: AskId, msg: &Message, out: &mut Vec<Effect>) {
        let Some(addr) = self.blocklisting.remove(&id) else { return };
        let why = match msg.decode::<MMonCommandAck>() {
            Ok(ack) if ack.r == 0 => return,
            Ok(ack) => ack.rs,
            Err(e) => e.to_string(),
        };
        self.log(Level::WARN, format!("the monitors do not blocklist {addr}: {why}"), out);
        self.blocklist_retries.push((self.now + BLOCKLIST_RETRY, addr));
    }

    /// Without beacons, the monitors give the rank to a standby. If they have none, this daemon keeps its
    /// cache and its clients' unsafe changes.
    fn follow_osd_contact(&mut self, out: &mut Vec<Effect>) {
        let has_rank = self.rank.is_some() && self.state() != state::STANDBY_REPLAY;
        let was_giving_way = self.is_giving_way;
        self.is_giving_way = has_rank && self.osd_contact.is_lost(self.now);
        if self.is_giving_way && !was_giving_way {
            self.log(Level::WARN, "it reaches no OSD, and leaves its rank to a standby".into(), out);
        }
    }

    pub(super) fn tick_monitor(&mut self, out: &mut Vec<Effect>) {
        let now = self.now;
        self.follow_osd_contact(out);
        if self.beacons.is_monitor_silent(now, self.options.beacon_grace) {
            self.mon_closed();
            self.log(Level::WARN, "the monitor does not answer beacons: trying another one".into(), out);
            out.push(Effect::ReopenMon);
        }

        // With a short grace, stock's interval would leave no time for an answer.
        if self.beacons.is_due(now, self.options.beacon_interval.min(self.options.beacon_grace / 3)) {
            self.send_beacon(out);
        }

        for (_, addr) in self.blocklist_retries.extract_if(.., |(due, _)| *due <= now).collect::<Vec<_>>() {
            self.blocklist(addr, out);
        }
    }

    /// Warnings and errors go to the cluster log, too.
    pub(super) fn log(&mut self, level: Level, text: String, out: &mut Vec<Effect>) {
        if level <= Level::WARN {
            if self.log_window.0.sec != self.now.sec {
                self.log_window = (self.now, 0);
            }

            self.log_window.1 += 1;
            if self.log_window.1 <= LOG_LINES_PER_SECOND || level == Level::ERROR {
                self.log_seq += 1;
                let entry = LogEntry {
                    name: AuthName::new(EntityType::MDS, &self.identity.name),
                    rank: EntityName::new(EntityType::MDS, self.info().map_or(-1, |info| info.rank.into())),
                    addrs: self.identity.addrs.clone(),
                    stamp: self.now,
                    seq: self.log_seq,
                    prio: if level == Level::ERROR { LogPrio::ERROR } else { LogPrio::WARN },
                    msg: text.clone(),
                    channel: "cluster".into(),
                };

                self.send_mon(
                    &MLog { fsid: self.rados.map().fsid, entries: vec![entry], ..MLog::default() },
                    out,
                );
            }
        }

        out.push(Effect::Log(level, text));
    }
}
