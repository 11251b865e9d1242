//! [`Reach`]: an OSD that was marked down while it ran boots again only when it reaches its peers.
//!
//! Stock waits for a third of them, on both networks. We also wait for each one that was silent at the time,
//! since the monitors settle a broken link by marking one of its ends down.
//!
//! Pings grow in steps, and each waits for the answer to the one before. So we learn which size is lost.

use crate::heartbeat::{HbAction, HbNet, HbPeer, JUMBO_PING_BYTES};
use messages::silence::{Silence, SilentPeer};
use std::collections::BTreeMap;
use std::time::Duration;
use types::{OsdId, Utime};

/// The sizes of the pings. The second fits into a tunnel, and the third into no standard frame.
const STEPS: [u32; 5] = [0, 1000, 1500, 4000, JUMBO_PING_BYTES];
/// A ping is waited for so long, at first and at most. The time doubles with each failure.
const PATIENCE_MIN: Duration = Duration::from_millis(250);
const PATIENCE_MAX: Duration = Duration::from_secs(8);

/// The pings to one peer on one network.
#[derive(Debug, Clone, Default)]
struct Probe {
    /// The steps that have been answered in this attempt.
    step: usize,
    /// The stamp of the ping that waits for its answer.
    sent: Option<Utime>,
    failure: Option<Failure>,
}

#[derive(Debug, Clone, Copy)]
struct Failure {
    since: Utime,
    attempts: u32,
    step: usize,
    /// The attempt before failed at the same step. One late answer says nothing of sizes.
    is_repeated: bool,
}

impl Failure {
    fn silence(&self) -> Silence {
        if self.step == 0 || !self.is_repeated {
            return Silence::Unanswered;
        }
        Silence::LargePingsLost { passing_bytes: STEPS[self.step - 1], lost_bytes: STEPS[self.step] }
    }
}

impl Probe {
    fn has_passed(&self) -> bool {
        self.step == STEPS.len()
    }

    fn patience(&self) -> Duration {
        let attempts = self.failure.map_or(0, |failure| failure.attempts);
        PATIENCE_MIN.saturating_mul(2u32.saturating_pow(attempts)).min(PATIENCE_MAX)
    }

    fn give_up(&mut self, sent: Utime) {
        let failure = Failure {
            since: self.failure.map_or(sent, |last| last.since),
            attempts: self.failure.map_or(1, |last| last.attempts.saturating_add(1)),
            step: self.step,
            is_repeated: self.failure.is_some_and(|last| last.step == self.step),
        };
        *self = Probe { step: 0, sent: None, failure: Some(failure) };
    }
}

#[derive(Debug, Clone)]
struct Peer {
    who: HbPeer,
    /// It was silent when we were marked down.
    is_suspect: bool,
    probes: [Probe; 2],
}

impl Peer {
    fn is_reached(&self) -> bool {
        self.probes.iter().all(Probe::has_passed)
    }

    fn ping(&mut self, now: Utime, osd: OsdId, net: HbNet) -> HbAction {
        let probe = &mut self.probes[net as usize];
        probe.sent = Some(now);
        self.who.ping(now, osd, net, STEPS[probe.step])
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Reach {
    peers: BTreeMap<OsdId, Peer>,
}

impl Reach {
    /// Takes the peers on other hosts, each with whether it is a suspect.
    pub fn new(peers: impl Iterator<Item = (OsdId, HbPeer, bool)>) -> Reach {
        let peer = |(osd, who, is_suspect)| (osd, Peer { who, is_suspect, probes: Default::default() });
        Reach { peers: peers.map(peer).collect() }
    }

    /// Follows a new map. Nobody waits for a peer that is down.
    pub fn follow(&mut self, peer_in_map: impl Fn(OsdId) -> Option<HbPeer>) {
        self.peers.retain(|osd, peer| {
            let Some(who) = peer_in_map(*osd) else { return false };
            if !who.is_same_incarnation(&peer.who) {
                peer.who = who;
                peer.probes = Default::default();
            }
            true
        });
    }

    /// Forgets all answers and failures.
    pub fn restart(&mut self) {
        self.peers.values_mut().for_each(|peer| peer.probes = Default::default());
    }

    pub fn on_tick(&mut self, now: Utime, out: &mut Vec<HbAction>) {
        for (osd, peer) in &mut self.peers {
            for net in HbNet::BOTH {
                let probe = &mut peer.probes[net as usize];
                if let Some(sent) = probe.sent.filter(|sent| now.since(*sent) >= probe.patience()) {
                    probe.give_up(sent);
                    out.push(HbAction::Disconnect { net, addrs: peer.who.addrs[net as usize].clone() });
                }

                if probe.sent.is_none() && !probe.has_passed() {
                    out.push(peer.ping(now, *osd, net));
                }
            }
        }
    }

    pub fn on_reply(&mut self, now: Utime, osd: OsdId, net: HbNet, stamp: Utime, out: &mut Vec<HbAction>) {
        let Some(peer) = self.peers.get_mut(&osd) else { return };
        let probe = &mut peer.probes[net as usize];
        if probe.sent.take_if(|sent| *sent == stamp).is_none() {
            return;
        }

        probe.step += 1;
        if probe.has_passed() {
            probe.failure = None;
        } else {
            out.push(peer.ping(now, osd, net));
        }
    }

    /// True when the OSD may boot. A suspect that cannot be marked down could keep us waiting for good.
    pub fn suffices(&self, may_be_marked_down: impl Fn(OsdId) -> bool) -> bool {
        let reached = self.peers.values().filter(|peer| peer.is_reached()).count();
        let mut awaited = self.peers.iter().filter(|(_, peer)| peer.is_suspect && !peer.is_reached());
        reached * 3 >= self.peers.len() && !awaited.any(|(osd, _)| may_be_marked_down(*osd))
    }

    /// The peers at which an attempt has failed, and no later one has passed.
    pub fn unreached(&self, now: Utime) -> Vec<SilentPeer> {
        let mut unreached = Vec::new();
        for (osd, peer) in &self.peers {
            for net in HbNet::BOTH {
                let Some(failure) = peer.probes[net as usize].failure else { continue };
                let silent_for = now.since(failure.since);
                let silence = failure.silence();
                unreached.push(SilentPeer {
                    osd: *osd,
                    net,
                    silence,
                    silent_for,
                    is_heard: false,
                    has_answered: false,
                });
            }
        }

        unreached
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::heartbeat::Place;
    use types::Epoch;

    fn reach(suspects: [bool; 3]) -> Reach {
        let who = HbPeer { up_from: Epoch(1), addrs: Default::default(), place: Place::OtherHost };
        Reach::new((0..).zip(suspects).map(|(osd, is_suspect)| (OsdId(osd), who.clone(), is_suspect)))
    }

    /// Runs these seconds in a network that answers the pings that `passes`.
    fn run(reach: &mut Reach, seconds: std::ops::Range<u32>, passes: impl Fn(i32, HbNet, u32) -> bool) {
        for now in seconds.map(Utime::from_secs) {
            let mut actions = Vec::new();
            reach.on_tick(now, &mut actions);
            while let Some(action) = actions.pop() {
                if let HbAction::Ping { osd, net, stamp, bytes, .. } = action
                    && passes(osd.0, net, bytes)
                {
                    reach.on_reply(now, osd, net, stamp, &mut actions);
                }
            }
        }
    }

    #[test]
    fn a_third_of_the_peers_must_answer_on_both_networks() {
        let mut reach = reach([false; 3]);
        run(&mut reach, 0..60, |_, net, _| net == HbNet::Front);
        assert!(!reach.suffices(|_| true));

        run(&mut reach, 60..69, |osd, net, _| net == HbNet::Front || osd == 2);
        assert!(reach.suffices(|_| true));
    }

    #[test]
    fn a_suspect_is_waited_for_while_it_is_up() {
        let mut reach = reach([true, false, false]);
        run(&mut reach, 0..60, |osd, _, _| osd != 0);
        assert!(!reach.suffices(|_| true));
        assert!(reach.suffices(|_| false), "under nodown");

        let who = reach.peers[&OsdId(1)].who.clone();
        reach.follow(|osd| (osd.0 != 0).then(|| who.clone()));
        assert!(reach.suffices(|_| true));
    }

    #[test]
    fn the_size_that_is_lost_is_found() {
        let mut reach = reach([true; 3]);
        run(&mut reach, 0..5, |osd, net, bytes| osd != 1 || net == HbNet::Front || bytes < 1400);

        let [peer] = reach.unreached(Utime::from_secs(5))[..] else { panic!("{reach:?}") };
        assert_eq!((peer.osd, peer.net, peer.silent_for), (OsdId(1), HbNet::Back, Duration::from_secs(5)));
        assert_eq!(peer.silence, Silence::LargePingsLost { passing_bytes: 1000, lost_bytes: 1500 });

        run(&mut reach, 5..14, |_, _, _| true);
        assert!(reach.suffices(|_| true) && reach.unreached(Utime::from_secs(14)).is_empty());
    }
}
