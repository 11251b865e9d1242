//! The OSD's side of heartbeats: it chooses its peers, answers their pings, asks for leases, and reports
//! failures. [`crate::heartbeat`] and [`crate::reach`] decide when.

use crate::core::{OsdCore, Phase};
use crate::event::{LogLevel, Net, OsdEffect, SessionId};
use crate::heartbeat::{HbAction, HbConfig, HbPeer, Place};
use crate::reach::Reach;
use crate::watched::{neighbours, share_of_hosts, up_osds_by_bucket};
use levels::StorageLevel;
use messages::{MOsdFailure, MOsdPing, Message, PaxosHeader, failure_flags, ping_op};
use objstore::ObjectStore;
use std::collections::BTreeMap;
use std::time::Duration;
use types::osdmap::OsdMap;
use types::{AddrVec, Epoch, OsdId, Utime};

/// An OSD whose lease is lacking is asked for it no more often than this, or thrice within a lease.
const LEASE_AGAIN: Duration = Duration::from_secs(1);
/// Ticks come so often while PGs wait for leases, or the OSD for its peers.
const POLL: Duration = Duration::from_millis(200);
/// A short lease is renewed for so long after its last use.
const LEASE_KEPT: Duration = Duration::from_secs(30);
/// A peer that has left a ping unanswered for so long may be the reason for which we are marked down.
const SUSPECT_AFTER: Duration = Duration::from_secs(1);

/// An OSD as a peer; `None` if it is down.
pub(crate) fn hb_peer(map: &OsdMap, osd: OsdId, place: Place) -> Option<HbPeer> {
    let up_from = map.info(osd).filter(|_| map.is_up(osd))?.up_from;
    let at = |all: &[AddrVec]| all.get(osd.0 as usize).cloned().unwrap_or_default();
    Some(HbPeer { up_from, addrs: [at(&map.hb_back_addrs), at(&map.hb_front_addrs)], place })
}

impl OsdCore {
    pub(crate) fn on_ping(
        &mut self,
        session: SessionId,
        net: Net,
        from: OsdId,
        m: MOsdPing,
        store: &mut dyn ObjectStore,
    ) {
        if m.fsid != self.map.fsid {
            return;
        }
        if from == self.cfg.whoami {
            return self.on_own_ping(session, m);
        }
        self.leases.heard(from, m.map_epoch);

        let Some(side) = net.heartbeat_side() else { return };
        match m.op {
            ping_op::PING if self.is_silent() => return,
            ping_op::PING => {
                self.hb.on_ping(self.hb_now(), from, side);

                // This answer grants it a read lease (see `pg::lease`). Stock has no use for the field in it.
                let lease = self.leases.grant(from, self.mono);
                let reply = MOsdPing {
                    fsid: self.map.fsid,
                    map_epoch: self.map.epoch,
                    op: ping_op::PING_REPLY,
                    up_from: self.sb.mounted,
                    delta_ub_ns: i64::try_from(lease.as_nanos()).ok(),
                    ..m.clone()
                };

                self.send(session, Message::new(&reply, Self::features()));
                if self.map.exists(from) && !self.map.is_up(from) && m.map_epoch >= self.down_at(from) {
                    let died = MOsdPing { op: ping_op::YOU_DIED, min_message_size: 0, ..reply };
                    self.send(session, Message::new(&died, Self::features()));
                }
            }
            ping_op::PING_REPLY => {
                let now = self.hb_now();
                let mut actions = Vec::new();
                let ours = self.hb.on_reply(now, from, side, m.ping_stamp, &mut actions);
                if let Some(reach) = &mut self.reach {
                    reach.on_reply(now, from, side, m.ping_stamp, &mut actions);
                }
                self.hb_actions(actions);
                self.maybe_boot(store);

                if ours && let Some(ns) = m.delta_ub_ns.and_then(|ns| u64::try_from(ns).ok()) {
                    let sent_at = Duration::from_nanos(m.ping_stamp.as_nanos());
                    let until = self.leases.usable_until(sent_at, Duration::from_nanos(ns));
                    self.lease_work.granted |= self.leases.granted(from, m.map_epoch, until);
                }
            }
            ping_op::YOU_DIED if m.map_epoch > self.map.epoch => self.subscribe_maps(),
            _ => {}
        }

        // A peer with newer maps than ours: ours are late, and the monitors know more.
        if m.map_epoch.0 > self.map.epoch.0 + 1 && self.arriving.is_empty() {
            self.subscribe_maps();
        } else if m.map_epoch < self.map.epoch
            && m.op == ping_op::PING
            && let Some(maps) = self.maps_since(m.map_epoch, self.session_features(session), store)
            && m.map_epoch > Epoch(0)
        {
            self.send(session, maps);
        }
    }

    fn down_at(&self, osd: OsdId) -> Epoch {
        self.map.info(osd).map_or(Epoch(0), |i| i.down_at)
    }

    /// Peers are the OSDs that share a PG with us, and [some others](crate::watched).
    pub(crate) fn update_hb_peers(&mut self) {
        self.lease_work.peers_due = false;
        let hosts: Vec<Vec<OsdId>> = self.map.up_osds_by_host().into_values().collect();
        self.has_other_hosts = hosts.len() > 1;
        self.apply_hb_config();

        let wanted = if self.phase == Phase::Active { self.wanted_peers(&hosts) } else { BTreeMap::new() };
        self.hb.set_peers(&wanted);
        self.leases.set_peers(&wanted.into_iter().map(|(osd, peer)| (osd, peer.up_from)).collect());

        if let Some(reach) = &mut self.reach {
            reach.follow(|osd| hb_peer(&self.map, osd, Place::OtherHost));
            self.tick_reach();
        }
    }

    fn wanted_peers(&self, hosts: &[Vec<OsdId>]) -> BTreeMap<OsdId, HbPeer> {
        let me = self.cfg.whoami;
        let map = &self.map;
        let watched = share_of_hosts(hosts, me);
        let place = |osd: OsdId| match map.host_of(osd) == map.host_of(me) {
            true => Place::ThisHost,
            false if watched.contains(&osd) => Place::Watched,
            false => Place::OtherHost,
        };

        let placements = self.pgs.values().map(|slot| slot.pg.placement());
        let members = placements.flat_map(|placement| placement.up.iter().chain(&placement.acting));
        let others = neighbours(map, me).chain(share_of_hosts(&up_osds_by_bucket(map), me));
        let mut wanted = BTreeMap::new();
        for osd in members.chain(&watched).copied().chain(others) {
            if osd != me && !wanted.contains_key(&osd) {
                wanted.extend(hb_peer(map, osd, place(osd)).map(|peer| (osd, peer)));
            }
        }

        wanted
    }

    /// The host grace holds only where the monitors go by it. Elsewhere short leases would gain nothing.
    pub(crate) fn apply_hb_config(&mut self) {
        let mut config = self.cfg.heartbeat;
        if self.level < StorageLevel::V5 || !self.has_other_hosts {
            config.host_grace = Duration::ZERO;
        }

        self.hb.set_config(config);
        self.leases.set_duration(self.lease_for(config));
    }

    fn lease_for(&self, config: HbConfig) -> Duration {
        #[cfg(feature = "planted")]
        if self.cfg.pg.planted == Some(pg::Planted::LeaseOutlastsDetector) {
            return HbConfig { host_grace: Duration::ZERO, ..config }.lease();
        }

        config.lease()
    }

    /// The clock of heartbeats: the monotonic one, in the form that pings carry.
    pub(crate) fn hb_now(&self) -> Utime {
        Utime::from_nanos(self.mono.as_nanos() as u64)
    }

    /// How soon pings or leases need the next tick.
    pub(crate) fn next_ping(&self) -> Duration {
        let is_waiting = !self.lease_work.waiting.is_empty() || self.reach.is_some();
        let poll = if is_waiting { POLL } else { Duration::MAX };
        if self.phase == Phase::Active { self.hb.next_round(self.hb_now()).min(poll) } else { poll }
    }

    /// Settles the leases after an event: asks for those that PGs lack, and tells waiting PGs of new ones.
    pub(crate) fn settle_leases(&mut self, store: &mut dyn ObjectStore) {
        if self.lease_work.peers_due {
            self.update_hb_peers();
        }

        if std::mem::take(&mut self.lease_work.granted) {
            for pgid in std::mem::take(&mut self.lease_work.waiting) {
                self.pg_event(pgid, pg::PgEvent::LeaseRenewed, store);
            }
        }

        if self.lease_work.wanted.is_empty() || self.phase != Phase::Active {
            return;
        }

        let again = LEASE_AGAIN.min(self.leases.duration() / 3);
        let mut actions = Vec::new();
        for osd in std::mem::take(&mut self.lease_work.wanted) {
            let pinged_at = self.lease_work.pinged_at.get(&osd);
            if pinged_at.is_none_or(|at| self.mono.saturating_sub(*at) >= again) {
                self.lease_work.pinged_at.insert(osd, self.mono);
                self.hb.ping(self.hb_now(), osd, &mut actions);
            }
        }

        self.hb_actions(actions);
    }

    pub(crate) fn tick_heartbeats(&mut self) {
        if self.phase == Phase::Active {
            let since = self.mono.saturating_sub(LEASE_KEPT);
            let mut actions = Vec::new();
            self.hb.on_tick(self.hb_now(), |osd| self.leases.was_used(osd, since), &mut actions);
            self.hb_actions(actions);
            self.lease_work.granted = true;
        }

        self.tick_reach();
        self.report_silence();
    }

    /// The map has this process down: it notes whom it must reach before it boots again.
    pub(crate) fn begin_reach(&mut self) {
        // Older monitors take no word of a dead suspect from an OSD that is down.
        let has_suspects = self.level >= StorageLevel::V5;
        let peers = self.hb.remote_peers(self.hb_now());
        let peers =
            peers.map(|(osd, who, waited)| (osd, who.clone(), has_suspects && waited >= SUSPECT_AFTER));
        self.reach = Some(Reach::new(peers));
    }

    pub(crate) fn reaches_peers(&self) -> bool {
        self.reach.as_ref().is_none_or(|reach| reach.suffices(|osd| !self.map.is_nodown(osd)))
    }

    fn tick_reach(&mut self) {
        let now = self.hb_now();
        let is_silent = self.is_silent();
        let Some(reach) = &mut self.reach else { return };
        if is_silent {
            // Pings that are not sent say nothing of the peers.
            return reach.restart();
        }

        let mut actions = Vec::new();
        reach.on_tick(now, &mut actions);
        self.hb_actions(actions);
    }

    /// The sessions of which the shell is to find out, before each tick, whether the peer's kernel has taken
    /// all that was sent ([`OsdEvent::PingsDelivered`](crate::OsdEvent::PingsDelivered)).
    pub fn undelivered_pings(&self) -> Vec<(OsdId, Net)> {
        self.hb.undelivered().into_iter().map(|(osd, net)| (osd, net.into())).collect()
    }

    pub(crate) fn on_pings_delivered(&mut self, osd: OsdId, net: Net) {
        if let Some(side) = net.heartbeat_side() {
            self.hb.on_delivered(osd, side);
        }
    }

    /// True when the map has the OSD at these addresses now: what is refused at those of an earlier
    /// incarnation says nothing.
    pub fn is_at(&self, osd: OsdId, net: Net, addrs: &AddrVec) -> bool {
        let at = match net {
            Net::Public => return self.map.addrs(osd) == Some(addrs),
            Net::Cluster => &self.map.cluster_addrs,
            Net::HbBack => &self.map.hb_back_addrs,
            Net::HbFront => &self.map.hb_front_addrs,
        };
        self.map.is_up(osd) && at.get(osd.0 as usize) == Some(addrs)
    }

    pub(crate) fn on_refused(&mut self, osd: OsdId) {
        let mut actions = Vec::new();
        self.hb.on_refused(self.hb_now(), osd, &mut actions);
        self.hb_actions(actions);
    }

    fn hb_actions(&mut self, actions: Vec<HbAction>) {
        // Its own pings would earn it leases, which the primaries after it had to wait for.
        if self.is_silent() {
            return;
        }

        for a in actions {
            match a {
                HbAction::Ping { osd, net, addrs, stamp, bytes } => {
                    let ping = MOsdPing {
                        fsid: self.map.fsid,
                        map_epoch: self.map.epoch,
                        op: ping_op::PING,
                        ping_stamp: stamp,
                        up_from: self.sb.mounted,
                        mono_ping_stamp_ns: stamp.as_nanos() as i64,
                        mono_send_stamp_ns: stamp.as_nanos() as i64,
                        delta_ub_ns: None,
                        min_message_size: bytes,
                    };
                    let msg = Message::new(&ping, Self::features());
                    self.out.push(OsdEffect::SendOsd { osd, net: net.into(), addrs, msg });
                }
                HbAction::Disconnect { net, addrs } => {
                    self.out.push(OsdEffect::MarkDown { net: net.into(), addrs });
                }
                HbAction::ReportFailed { osd, failed_for, immediate } => {
                    self.log(LogLevel::Warn, format!("osd.{osd} does not answer for {failed_for:?}"));
                    let immediate = if immediate { failure_flags::IMMEDIATE } else { 0 };
                    self.report(osd, failure_flags::FAILED | immediate, failed_for.as_secs() as i32);
                }
                HbAction::ReportAlive { osd } => self.report(osd, 0, 0),
            }
        }
    }

    fn report(&mut self, osd: OsdId, flags: u8, failed_for_secs: i32) {
        if !self.map.is_up(osd) {
            return;
        }

        let msg = MOsdFailure {
            paxos: PaxosHeader::new(self.map.epoch.0.into()),
            fsid: self.map.fsid,
            target_osd: osd,
            target_addrs: self.map.addrs(osd).cloned().unwrap_or_default(),
            epoch: self.map.epoch,
            flags,
            failed_for_secs,
        };
        self.send_mon(&msg);
    }
}
