//! An OSD is one process. A second one comes from a copy of its disk, as after a virtual host was cloned.
//!
//! The monitors mark an OSD down when another process boots with its id, because they cannot tell a copy from
//! a restart. So a process that finds its id up at another address first pings that address. If it is
//! answered, it ends without a boot, and the cluster never sees its outdated data. Its store remembers that,
//! or it would take over while the original restarts.

use crate::config::planted;
use crate::core::{OsdCore, Phase};
use crate::duplicate_state::OtherProcess;
use crate::event::{LogLevel, Net, OsdEffect, SessionId};
use messages::{MOsdPing, Message, ping_op};
use objstore::ObjectStore;
use std::time::Duration;
use types::{AddrVec, Epoch};

/// A process that neither answers nor refuses for so long counts as gone.
const PATIENCE: Duration = Duration::from_secs(3);
const PING_INTERVAL: Duration = Duration::from_millis(500);
/// A duplicate ends after this time, in which its line reaches the cluster log. If both processes have asked
/// to boot at once, it may also turn out to be the one that is up.
const LINGER: Duration = Duration::from_secs(5);

impl OsdCore {
    /// True while this process must not boot, since another may be this OSD. Pings that one meanwhile.
    pub(crate) fn awaits_other_process(&mut self) -> bool {
        if self.duplicates.end.is_some() {
            return true;
        }

        let up_from = self.other_process_up_from();
        if self.duplicates.other.as_ref().map(|other| other.up_from) != up_from {
            self.forget_other_process();
            if let Some(up_from) = up_from {
                self.meet_other_process(up_from);
            }
        }

        let Some(other) = &self.duplicates.other else { return false };
        let patience = if other.is_gone { Duration::ZERO } else { PATIENCE };
        let must_wait = self.mono < other.seen_at + self.duplicates.backoff() + patience;
        if must_wait {
            self.ping_other_process();
        }
        must_wait
    }

    /// True if this store has proven to be a copy, and no operator has given up the original since.
    pub(crate) fn is_known_copy(&self) -> bool {
        let lost_at = self.map.info(self.cfg.whoami).map_or(Epoch(0), |info| info.lost_at);
        self.sb.duplicate_since > Epoch(0) && lost_at <= self.sb.duplicate_since
    }

    /// Called when the map has this process up, or no longer has the other one.
    pub(crate) fn forget_other_process(&mut self) {
        self.duplicates.end = None;
        let Some(other) = self.duplicates.other.take() else { return };
        for (net, addrs) in other.heartbeat_addrs {
            self.out.push(OsdEffect::MarkDown { net, addrs });
        }
    }

    fn other_process_up_from(&self) -> Option<Epoch> {
        let me = self.cfg.whoami;
        let is_ours = self.cfg.addrs.is_public(self.map.addrs(me)?);
        if is_ours || !self.map.is_up(me) || planted!(self.cfg, DisplacesLivingOsd) {
            return None;
        }

        Some(self.map.info(me)?.up_from)
    }

    fn meet_other_process(&mut self, up_from: Epoch) {
        let at = |all: &[AddrVec]| all.get(self.cfg.whoami.0 as usize).cloned().unwrap_or_default();
        let heartbeat_addrs =
            [(Net::HbBack, at(&self.map.hb_back_addrs)), (Net::HbFront, at(&self.map.hb_front_addrs))];

        // After a restart, this process usually listens where its predecessor did.
        let mut its_addrs = heartbeat_addrs.iter().flat_map(|(_, addrs)| &addrs.0);
        let is_gone = its_addrs.any(|addr| self.cfg.addrs.has_socket_of(addr));

        let now = self.mono;
        self.duplicates.count += 1;
        self.duplicates.other =
            Some(OtherProcess { up_from, heartbeat_addrs, seen_at: now, next_ping: now, is_gone });
    }

    fn ping_other_process(&mut self) {
        let ping = MOsdPing {
            fsid: self.map.fsid,
            map_epoch: self.map.epoch,
            op: ping_op::PING,
            ping_stamp: self.hb_now(),
            ..MOsdPing::default()
        };
        let Some(other) = &mut self.duplicates.other else { return };
        if other.is_gone || self.mono < other.next_ping {
            return;
        }

        other.next_ping = self.mono + PING_INTERVAL;
        for (net, addrs) in other.heartbeat_addrs.clone() {
            let msg = Message::new(&ping, Self::features());
            self.out.push(OsdEffect::SendOsd { osd: self.cfg.whoami, net, addrs, msg });
        }
    }

    /// A ping or a reply of another process with our id. It grants no lease.
    pub(crate) fn on_own_ping(&mut self, session: SessionId, m: MOsdPing) {
        // Only a process that is up answers, or two could end each other.
        let is_up = matches!(self.phase, Phase::Active | Phase::Stopping { .. });
        match m.op {
            ping_op::PING if is_up => {
                let reply = MOsdPing { op: ping_op::PING_REPLY, map_epoch: self.map.epoch, ..m };
                self.send(session, Message::new(&reply, Self::features()));
            }
            ping_op::PING_REPLY if self.duplicates.other.is_some() && self.duplicates.end.is_none() => {
                let me = self.cfg.whoami;
                let reason = format!(
                    "osd.{me} already runs at {}: the process at {} has a copy of its disk, and ends",
                    self.map.addrs(me).cloned().unwrap_or_default(),
                    self.cfg.addrs.public
                );
                self.cluster_log(LogLevel::Error, reason.clone());
                self.duplicates.end = Some((self.mono + LINGER, reason));
            }
            _ => {}
        }
    }

    /// Nobody listens at the address that the map has for our id.
    pub(crate) fn on_own_address_refused(&mut self, store: &mut dyn ObjectStore) {
        if let Some(other) = &mut self.duplicates.other {
            other.is_gone = true;
            self.maybe_boot(store);
        }
    }

    pub(crate) fn tick_duplicates(&mut self, store: &mut dyn ObjectStore) {
        if let Some(other) = &self.duplicates.other
            && self.duplicates.end.is_some()
            && self.sb.duplicate_since < other.up_from
        {
            self.sb.duplicate_since = other.up_from;
            self.save_superblock(store);
        }

        if let Some((_, reason)) = self.duplicates.end.take_if(|(at, _)| self.mono >= *at) {
            self.stop(reason, true);
        } else if self.duplicates.other.is_some() {
            self.maybe_boot(store);
        }
    }
}
