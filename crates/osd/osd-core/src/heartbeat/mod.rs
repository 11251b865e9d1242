//! Heartbeats between OSDs. This module chooses the moment of each ping, decides when a peer counts as
//! failed, and says what the monitors must be told.
//!
//! It follows Ceph's `OSD::heartbeat*`. Every peer is pinged on its back and its front address, with stock's
//! own message `osd_ping`. A peer is late when either side has left a ping unanswered for longer than the
//! grace. A refused connection is reported at once (`osd_fast_fail_on_connection_refused`).
//!
//! With a host grace, a few watched peers on other hosts are pinged eight times within it. Whether a ping has
//! arrived is learnt from TCP, so the peer's kernel answers for it. That tells a dead host from a busy OSD.
//!
//! Times are of the host's monotonic clock, which never steps. A peer sends our stamp back, so we know when
//! we asked. An answer is also a lease (`pg::lease`).
//!
//! Not here, on purpose: the message's bytes (crate `messages`), the choice of peers (`watched`), and what
//! follows from a silence, which the monitors decide.

pub use messages::silence::HbNet;
use messages::silence::{Silence, SilentPeer};
use std::collections::BTreeMap;
use std::time::Duration;
use types::{AddrVec, Epoch, OsdId, Utime};

/// `osd_heartbeat_min_size`: pings are larger than a standard frame.
const PING_BYTES: u32 = 2000;
/// A ping that fills a jumbo frame.
pub(crate) const JUMBO_PING_BYTES: u32 = 9216;
/// Pings without an answer that are remembered for one peer and side; older ones are merged into the oldest.
const PINGS_IN_FLIGHT_MAX: usize = 64;
/// A watched peer gets so many pings within the host grace.
const PINGS_PER_HOST_GRACE: u32 = 8;
/// Each so many of them fills a jumbo frame. All links of a port that loses those must jam before the
/// monitors judge the first, or they could blame its sound end.
const JUMBO_EVERY: u64 = 3;
/// Ticks come each second at least. After a longer gap we were the ones who stood still.
const TICK_GAP_MAX: Duration = Duration::from_millis(1500);

/// Where a peer is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    ThisHost,
    OtherHost,
    /// On another host, and we are among the few who look after it closely.
    Watched,
}

/// One incarnation of a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HbPeer {
    pub up_from: Epoch,
    /// By [`HbNet`].
    pub addrs: [AddrVec; 2],
    pub place: Place,
}

impl HbPeer {
    pub(crate) fn is_same_incarnation(&self, other: &HbPeer) -> bool {
        self.up_from == other.up_from && self.addrs == other.addrs
    }

    pub(crate) fn ping(&self, now: Utime, osd: OsdId, net: HbNet, bytes: u32) -> HbAction {
        HbAction::Ping { osd, net, addrs: self.addrs[net as usize].clone(), stamp: now, bytes }
    }
}

#[derive(Debug, Clone, Default)]
struct Side {
    last_tx: Option<Utime>,
    last_rx: Option<Utime>,
    /// Send times of pings not answered yet, oldest first.
    unanswered: Vec<Utime>,
    /// Send time of the oldest ping that is not known to have reached the peer's host.
    undelivered: Option<Utime>,
    /// When a ping of the peer's own came last.
    heard_at: Option<Utime>,
    /// Its last two pings came within half the host grace, as those for a lease do.
    expects_pings: bool,
}

impl Side {
    /// Further padding would fill the buffer of a process that hangs, and its host would then seem dead.
    fn is_backlogged(&self) -> bool {
        self.unanswered.len() >= PINGS_PER_HOST_GRACE as usize
    }
}

#[derive(Debug, Clone)]
struct Peer {
    who: HbPeer,
    first_tx: Option<Utime>,
    sides: [Side; 2],
    reported: Option<Utime>,
}

impl Peer {
    fn ping(&mut self, now: Utime, osd: OsdId, net: HbNet, bytes: u32) -> HbAction {
        self.first_tx.get_or_insert(now);

        let side = &mut self.sides[net as usize];
        if side.unanswered.len() == PINGS_IN_FLIGHT_MAX {
            side.unanswered.remove(1);
        }
        side.unanswered.push(now);
        side.undelivered.get_or_insert(now);
        side.last_tx = Some(now);

        self.who.ping(now, osd, net, bytes)
    }
}

/// An effect of the heartbeat machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HbAction {
    /// Send a ping with this stamp.
    Ping {
        /// To whom.
        osd: OsdId,
        /// On which network.
        net: HbNet,
        /// Its address there.
        addrs: AddrVec,
        /// Send time, echoed in the reply.
        stamp: Utime,
        /// It is padded to this size.
        bytes: u32,
    },
    /// End the session with this address, in which a lost ping holds up all later ones.
    Disconnect { net: HbNet, addrs: AddrVec },
    /// Tell the monitor that the peer does not answer.
    ReportFailed {
        /// The OSD that failed.
        osd: OsdId,
        /// For how long it has been silent.
        failed_for: Duration,
        /// Connection refused: no doubt.
        immediate: bool,
    },
    /// Tell the monitor that the earlier report is void.
    ReportAlive {
        /// The OSD that lives.
        osd: OsdId,
    },
}

/// Limits, in stock's option names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HbConfig {
    /// `osd_heartbeat_interval`.
    pub interval: Duration,
    /// `osd_heartbeat_grace`.
    pub grace: Duration,
    /// `osd_heartbeat_host_grace`; zero for none.
    pub host_grace: Duration,
    /// No lease is longer, whatever the grace. A process that starts assumes this of the one before it.
    pub lease_max: Duration,
    /// How often a standing failure is reported again (`osd_mon_report_interval`).
    pub report_again: Duration,
}

impl Default for HbConfig {
    fn default() -> Self {
        HbConfig {
            interval: Duration::from_secs(6),
            grace: Duration::from_secs(20),
            host_grace: Duration::from_secs(2),
            lease_max: Duration::from_secs(16),
            report_again: Duration::from_secs(5),
        }
    }
}

impl HbConfig {
    /// How long a lease lasts: less than it takes to find that its holder has failed.
    pub fn lease(&self) -> Duration {
        let grace = if self.host_grace.is_zero() { self.grace } else { self.host_grace.min(self.grace) };
        pg::Leases::duration_for(grace).min(self.lease_max)
    }

    /// How long a lease of the process before this one may last. Releases up to 0.5 knew no `lease_max`.
    pub(crate) fn longest_lease(&self) -> Duration {
        pg::Leases::duration_for(self.grace).max(self.lease_max)
    }

    /// The time between two pings of every peer.
    fn round(&self) -> Duration {
        let long_lease = HbConfig { host_grace: Duration::ZERO, ..*self }.lease();
        self.interval.min(long_lease / 3)
    }

    /// The time between two pings of a watched peer.
    fn quick_round(&self) -> Option<Duration> {
        Some(self.host_grace / PINGS_PER_HOST_GRACE).filter(|round| !round.is_zero())
    }
}

/// The machine.
#[derive(Debug, Clone)]
pub struct Heartbeats {
    config: HbConfig,
    peers: BTreeMap<OsdId, Peer>,
    last_round: Option<Utime>,
    last_quick_round: Option<Utime>,
    quick_rounds: u64,
    last_tick: Option<Utime>,
    /// Since then this process has not stood still. No quick judgement counts the time before.
    awake_since: Utime,
}

impl Heartbeats {
    /// Without peers.
    pub fn new(config: HbConfig) -> Self {
        Heartbeats {
            config,
            peers: BTreeMap::new(),
            last_round: None,
            last_quick_round: None,
            quick_rounds: 0,
            last_tick: None,
            awake_since: Utime::ZERO,
        }
    }

    /// The limits in force.
    pub fn config(&self) -> &HbConfig {
        &self.config
    }

    /// Changes the limits from now on.
    pub fn set_config(&mut self, config: HbConfig) {
        self.config = config;
    }

    /// The peers, ascending.
    pub fn peers(&self) -> impl Iterator<Item = OsdId> + '_ {
        self.peers.keys().copied()
    }

    /// Replaces the peer set. A peer that came up anew starts with a clean history.
    pub fn set_peers(&mut self, wanted: &BTreeMap<OsdId, HbPeer>) {
        self.peers.retain(|osd, peer| wanted.get(osd).is_some_and(|who| who.is_same_incarnation(&peer.who)));

        for (osd, who) in wanted {
            let new = || Peer { who: who.clone(), first_tx: None, sides: Default::default(), reported: None };
            self.peers.entry(*osd).or_insert_with(new).who.place = who.place;
        }
    }

    /// The peers on other hosts, each with the time for which a ping has waited for its answer.
    pub fn remote_peers(&self, now: Utime) -> impl Iterator<Item = (OsdId, &HbPeer, Duration)> {
        let remote = self.peers.iter().filter(|(_, peer)| peer.who.place != Place::ThisHost);
        remote.map(move |(osd, peer)| {
            let oldest = peer.sides.iter().filter_map(|side| side.unanswered.first()).min();
            (*osd, &peer.who, oldest.map_or(Duration::ZERO, |sent| now.since(*sent)))
        })
    }

    /// How soon the next pings are due.
    pub fn next_round(&self, now: Utime) -> Duration {
        let left = |last: Option<Utime>, round: Duration| {
            last.map_or(Duration::ZERO, |at| round.saturating_sub(now.since(at)))
        };

        let quick =
            self.config.quick_round().map_or(Duration::MAX, |round| left(self.last_quick_round, round));
        quick.min(left(self.last_round, self.config.round()))
    }

    /// Pings one peer now.
    pub fn ping(&mut self, now: Utime, osd: OsdId, out: &mut Vec<HbAction>) {
        if let Some(peer) = self.peers.get_mut(&osd) {
            out.extend(HbNet::BOTH.map(|net| peer.ping(now, osd, net, 0)));
        }
    }

    /// Pings whoever is due, then judges. `has_lease_in_use` names the peers whose short leases are renewed.
    pub fn on_tick(&mut self, now: Utime, has_lease_in_use: impl Fn(OsdId) -> bool, out: &mut Vec<HbAction>) {
        let is_late = self.last_tick.replace(now).is_some_and(|last| now.since(last) > TICK_GAP_MAX);
        if is_late {
            self.awake_since = now;
        }

        if self.last_round.is_none_or(|last| now.since(last) >= self.config.round()) {
            self.last_round = Some(now);
            self.ping_all(now, out);
        }

        if let Some(round) = self.config.quick_round()
            && self.last_quick_round.is_none_or(|last| now.since(last) >= round)
        {
            self.last_quick_round = Some(now);
            self.ping_quickly(now, round, has_lease_in_use, out);
        }

        // The answers may lie unread in our sockets.
        if !is_late {
            self.judge(now, out);
        }
    }

    fn ping_all(&mut self, now: Utime, out: &mut Vec<HbAction>) {
        let is_quick = self.config.quick_round().is_some();
        for (osd, peer) in &mut self.peers {
            for net in HbNet::BOTH {
                let bytes = if is_quick && peer.sides[net as usize].is_backlogged() { 0 } else { PING_BYTES };
                out.push(peer.ping(now, *osd, net, bytes));
            }
        }
    }

    fn ping_quickly(
        &mut self,
        now: Utime,
        round: Duration,
        has_lease_in_use: impl Fn(OsdId) -> bool,
        out: &mut Vec<HbAction>,
    ) {
        self.quick_rounds += 1;
        let is_jumbo = self.quick_rounds.is_multiple_of(JUMBO_EVERY);

        let pause_max = self.config.host_grace / 2;
        for (osd, peer) in &mut self.peers {
            for net in HbNet::BOTH {
                let side = &mut peer.sides[net as usize];
                let has_paused =
                    side.expects_pings && side.heard_at.is_some_and(|at| now.since(at) >= pause_max);
                side.expects_pings &= !has_paused;

                let (rounds, bytes) = match peer.who.place {
                    Place::Watched if side.is_backlogged() => (4, 0),
                    Place::Watched if is_jumbo => (0, JUMBO_PING_BYTES),
                    Place::Watched => (1, PING_BYTES),
                    _ if net == HbNet::Back && !side.is_backlogged() && has_lease_in_use(*osd) => (2, 0),
                    // The ping may have been lost with its connection, which the next one opens again.
                    Place::OtherHost if side.undelivered.is_some() => {
                        (if side.is_backlogged() { 4 } else { 2 }, 0)
                    }
                    // A link counts as broken when both ends say so.
                    Place::OtherHost if has_paused => (1, 0),
                    _ => continue,
                };

                // Half a round early, since other pings leave between the rounds.
                if side.last_tx.is_none_or(|last| now.since(last) + round / 2 >= round * rounds) {
                    out.push(peer.ping(now, *osd, net, bytes));
                }
            }
        }
    }

    /// The sessions with a ping of which we do not know whether it has reached its host.
    pub fn undelivered(&self) -> Vec<(OsdId, HbNet)> {
        if self.config.quick_round().is_none() {
            return Vec::new();
        }

        let sides = self.remote_sides().filter(|(_, _, side)| side.undelivered.is_some());
        sides.map(|(osd, net, _)| (osd, net)).collect()
    }

    /// The peer's kernel has acknowledged all pings on this network.
    pub fn on_delivered(&mut self, osd: OsdId, net: HbNet) {
        if let Some(peer) = self.peers.get_mut(&osd) {
            peer.sides[net as usize].undelivered = None;
        }
    }

    /// A ping of the peer has arrived.
    pub fn on_ping(&mut self, now: Utime, osd: OsdId, net: HbNet) {
        if let Some(peer) = self.peers.get_mut(&osd) {
            let side = &mut peer.sides[net as usize];
            let last = side.heard_at.replace(now);
            side.expects_pings = last.is_some_and(|last| now.since(last) < self.config.host_grace / 2);
        }
    }

    fn remote_sides(&self) -> impl Iterator<Item = (OsdId, HbNet, &Side)> {
        let remote = self.peers.iter().filter(|(_, peer)| peer.who.place != Place::ThisHost);
        remote.flat_map(|(osd, peer)| HbNet::BOTH.map(|net| (*osd, net, &peer.sides[net as usize])))
    }

    /// The peers on other hosts that have been silent for the host grace.
    pub fn silent_peers(&self, now: Utime) -> Vec<SilentPeer> {
        let Some(round) = self.config.quick_round() else { return Vec::new() };
        let grace = self.config.host_grace;

        // The last sign of life is up to a round older than the first ping that failed.
        let lasts = |first_ping: Option<Utime>| {
            let silent_for = now.since(first_ping?.max(self.awake_since)) + round;
            (silent_for >= grace).then_some(silent_for)
        };

        let silent_peer = |(osd, net, side): (OsdId, HbNet, &Side)| {
            let (silence, silent_for) = match lasts(side.undelivered) {
                Some(silent_for) => (Silence::Unreachable, silent_for),
                None => (Silence::Unanswered, lasts(side.unanswered.first().copied())?),
            };
            let is_heard = side.heard_at.is_some_and(|at| now.since(at) < grace / 2);
            Some(SilentPeer { osd, net, silence, silent_for, is_heard, has_answered: side.last_rx.is_some() })
        };
        self.remote_sides().filter_map(silent_peer).collect()
    }

    fn judge(&mut self, now: Utime, out: &mut Vec<HbAction>) {
        let HbConfig { grace, report_again, .. } = self.config;
        for (osd, peer) in &mut self.peers {
            let oldest = peer.sides.iter().filter_map(|s| s.unanswered.first()).min().copied();
            let Some(oldest) = oldest.filter(|t| now.since(*t) > grace) else { continue };
            if peer.reported.is_some_and(|t| now.since(t) < report_again) {
                continue;
            }

            peer.reported = Some(now);
            let last_heard = peer.sides.iter().filter_map(|s| s.last_rx).min().unwrap_or(oldest);
            out.push(HbAction::ReportFailed {
                osd: *osd,
                failed_for: now.since(last_heard),
                immediate: false,
            });
        }
    }

    /// A reply arrived; `stamp` is the ping's. True when it is the first to a ping that was sent.
    pub fn on_reply(
        &mut self,
        now: Utime,
        osd: OsdId,
        net: HbNet,
        stamp: Utime,
        out: &mut Vec<HbAction>,
    ) -> bool {
        let grace = self.config.grace;
        let Some(peer) = self.peers.get_mut(&osd) else { return false };
        let side = &mut peer.sides[net as usize];
        side.last_rx = Some(now);

        let ours = side.unanswered.contains(&stamp);
        side.unanswered.retain(|sent| *sent > stamp);
        if side.undelivered.is_some_and(|sent| sent <= stamp) {
            side.undelivered = side.unanswered.first().copied();
        }

        let healthy =
            peer.sides.iter().all(|s| s.unanswered.first().is_none_or(|sent| now.since(*sent) <= grace));
        if healthy && peer.reported.take().is_some() {
            out.push(HbAction::ReportAlive { osd });
        }

        ours
    }

    /// The peer's port answered "refused": the process is gone.
    pub fn on_refused(&mut self, now: Utime, osd: OsdId, out: &mut Vec<HbAction>) {
        let again = self.config.report_again;
        let Some(peer) = self.peers.get_mut(&osd) else { return };
        if peer.reported.is_some_and(|t| now.since(t) < again) {
            return;
        }

        peer.reported = Some(now);
        let since = peer.sides.iter().filter_map(|s| s.last_rx).max().or(peer.first_tx).unwrap_or(now);
        out.push(HbAction::ReportFailed { osd, failed_for: now.since(since), immediate: true });
    }

    /// Forgets the pings that have no answer: each peer has its whole grace again.
    pub fn forget_pings(&mut self) {
        for side in self.peers.values_mut().flat_map(|p| &mut p.sides) {
            side.unanswered.clear();
            side.undelivered = None;
        }
    }

    /// Forgets that failures were reported, so that the next judgement repeats them (the monitor session is
    /// new).
    pub fn forget_reports(&mut self) {
        for p in self.peers.values_mut() {
            p.reported = None;
        }
    }
}

#[cfg(test)]
mod tests;
