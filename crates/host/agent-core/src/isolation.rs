//! [`Isolation`]: a host that is cut off removes its routers and load balancers and closes its ports, before
//! the cloud gives them to other hosts. The cloud cannot do that from outside on a physical network.
//!
//! The cloud moves nothing within 15 s of a heartbeat. The host counts from the moment when it *sent* the
//! last heartbeat that was acknowledged, so a late answer cannot prolong that time. After [`CONTACT_MAX`] it
//! probes other machines, because a cloud that is merely down must not stop all traffic.
//!
//! A desired state that arrives late may be older than a move. So a host opens again, or starts a router or
//! a balancer, only if its heartbeats were recent from the state's request to its arrival.
//!
//! All of this needs a running agent. One that has restarted has no desired state, but knows the peers of
//! its predecessor. Times are those of any monotonic clock.

use crate::renewals::Renewals;
use core::net::IpAddr;
use host_state::DesiredHostState;
use std::collections::BTreeSet;
use std::time::Duration;

/// A heartbeat is recent for so long: its interval, and 3 s for the next one's round trip.
const CONTACT_MAX: Duration = Duration::from_secs(8);
/// Between two rounds of probes.
const PROBE_PAUSE: Duration = Duration::from_secs(1);
/// So many other hosts stand for all.
const PEERS_MAX: usize = 32;

/// When the last acknowledged heartbeat was sent. There is none while an agent starts.
#[derive(Clone, Copy, Debug, Default)]
pub struct Contact(Option<Duration>);

impl Contact {
    fn is_recent(self, now: Duration) -> bool {
        self.0.is_some_and(|sent| now < sent + CONTACT_MAX)
    }
}

/// What a host that is cut off must do.
#[derive(Debug, PartialEq, Eq)]
pub enum Closing {
    /// It takes this state, which has no routers, no balancers and no open ports.
    State(Box<DesiredHostState>),
    /// It has had no desired state, and removes the routers and balancers that an earlier agent has left.
    Leftovers,
}

/// Decides when a host closes itself, and when it opens again.
#[derive(Debug, Default)]
pub struct Isolation {
    /// The desired state in force.
    state: Option<DesiredHostState>,
    peers: Vec<IpAddr>,
    contact: Contact,
    /// From this heartbeat on, each was sent while the one before was recent.
    unbroken_since: Contact,
    last_probe: Option<Duration>,
    /// The host's record in the storage no longer keeps the cloud from fencing it.
    has_lost_storage: bool,
    /// See [`Renewals::shows_no_fence`].
    sees_no_fence: bool,
    is_cut_off: bool,
    /// The host that is cut off has taken its closed state, whole.
    is_closed: bool,
}

/// The cloud moves nothing away from a majority of the hosts, unless one has lost the storage, too. Nor is a
/// host cut off that reaches a majority of the members' machines.
fn is_isolated(members: &[bool], peers: &[bool], has_lost_storage: bool) -> bool {
    let answering = |all: &[bool]| all.iter().filter(|answers| **answers).count();
    let reaches_most_members = 2 * answering(members) > members.len();
    if reaches_most_members || peers.is_empty() {
        return false;
    }

    // This host counts among the hosts.
    let is_with_most_hosts = 2 * (answering(peers) + 1) > peers.len() + 1;
    has_lost_storage || !is_with_most_hosts
}

/// The other hosts of a desired state, evenly chosen.
fn peers_of(desired: &DesiredHostState) -> Vec<IpAddr> {
    let plan = &desired.network;
    let others = plan.hosts.iter().copied().filter(|host| Some(*host) != plan.address && !host.is_loopback());
    others.step_by(plan.hosts.len().div_ceil(PEERS_MAX).max(1)).collect()
}

/// The ids of the routers and balancers that run under a desired state.
fn appliances(desired: &DesiredHostState) -> BTreeSet<&str> {
    let plan = &desired.network;
    let routers = plan.routers.iter().map(|router| router.id.as_str());
    let balancers = plan.balancers.iter().filter(|balancer| !balancer.is_withdrawn());
    routers.chain(balancers.map(|balancer| balancer.id.as_str())).collect()
}

impl Isolation {
    /// `peers` are the [`Isolation::known_peers`] of the host's previous agent.
    pub fn new(peers: Vec<IpAddr>) -> Isolation {
        Isolation { peers, ..Isolation::default() }
    }

    /// The cloud has acknowledged a heartbeat or report that was sent at this time.
    pub fn acknowledged(&mut self, sent: Duration) {
        if !self.contact.is_recent(sent) {
            self.unbroken_since = Contact(Some(sent));
        }
        self.contact = Contact(self.contact.0.max(Some(sent)));
    }

    /// To be noted with each request for the desired state, for [`Isolation::admit`].
    pub fn contact(&self) -> Contact {
        self.contact
    }

    /// True if the host may apply a desired state that has come. If not, it asks for the whole state again.
    pub fn admit(&mut self, now: Duration, at_request: Contact, desired: &DesiredHostState) -> bool {
        let running = self.state.as_ref().map(appliances).unwrap_or_default();
        let is_current = self.contact.is_recent(now) && at_request.0 >= self.unbroken_since.0;
        let is_safe = if self.is_cut_off {
            at_request.is_recent(now)
        } else {
            is_current || appliances(desired).is_subset(&running)
        };
        if !is_safe {
            return false;
        }

        // Fenced hosts leave the list, but can return and take over. So the last host left keeps its peers,
        // until the cloud has deleted them.
        let peers = peers_of(desired);
        if !peers.is_empty() || desired.is_only_host {
            self.peers = peers;
        }

        self.is_cut_off = false;
        self.is_closed = false;
        self.state = Some(desired.clone());
        true
    }

    /// What the agent must keep for its successor, before it applies a state that was admitted.
    pub fn known_peers(&self) -> &[IpAddr] {
        &self.peers
    }

    /// The other hosts to probe. None while probes could change nothing.
    pub fn peers(&self) -> &[IpAddr] {
        if self.is_cut_off { &[] } else { &self.peers }
    }

    /// When the members' machines and the peers are to be probed, at the latest. An agent that starts probes
    /// at once, since it cannot know how long the host has been silent.
    pub fn probe_at(&self) -> Duration {
        let contact_ends = self.contact.0.map(|sent| sent + CONTACT_MAX);
        let pause_ends = self.last_probe.map(|probed| probed + PROBE_PAUSE);
        contact_ends.max(pause_ends).unwrap_or_default()
    }

    /// Takes the outcome of a renewal. A host that finds itself fenced, and has no cloud to say more, is cut
    /// off whomever it reaches. The next round of probes closes it.
    pub fn renewed(&mut self, now: Duration, renewals: &Renewals) {
        self.has_lost_storage = renewals.has_lost_storage();
        self.sees_no_fence = renewals.shows_no_fence();
        self.is_cut_off |= renewals.is_fenced() && !self.contact.is_recent(now);
    }

    /// Takes whether each member's machine and each peer has answered. If the host is cut off, it says how
    /// the host must close. The open request for a desired state must then be given up. Each round says so
    /// again, until [`Isolation::closed`] confirms it.
    pub fn probed(&mut self, now: Duration, members: &[bool], peers: &[bool]) -> Option<Closing> {
        self.last_probe = Some(now);

        // Closing the last host would stop everything. If another one takes over, the fence shows.
        let is_last_host = self.state.as_ref().is_some_and(|state| peers_of(state).is_empty());
        let stays_open = is_last_host && self.sees_no_fence;
        self.is_cut_off |= !stays_open && is_isolated(members, peers, self.has_lost_storage);
        if !self.is_cut_off || self.is_closed {
            return None;
        }

        let Some(mut closed) = self.state.clone() else { return Some(Closing::Leftovers) };
        closed.network.routers.clear();
        closed.network.balancers.clear();
        closed.network.ports.iter_mut().for_each(|port| port.up = false);
        Some(Closing::State(Box::new(closed)))
    }

    /// The [`Closing`] that [`Isolation::probed`] gave is done, without a fault.
    pub fn closed(&mut self) {
        self.is_closed = self.is_cut_off;
    }

    /// True if the host's routers and balancers may silence their copies elsewhere. After a gap in its
    /// heartbeats the host first gives the cloud time to tell it what has moved.
    pub fn may_claim(&self, now: Duration) -> bool {
        let is_settled = self.unbroken_since.0.is_some_and(|since| now >= since + CONTACT_MAX);
        is_settled && self.contact.is_recent(now) && !self.is_cut_off
    }

    /// True from the probes that found the host cut off until it takes a desired state again.
    pub fn is_cut_off(&self) -> bool {
        self.is_cut_off
    }
}
