//! [`Isolation`]: a host that is cut off removes its routers and load balancers and closes its ports, before
//! the cloud gives them to other hosts. The cloud cannot do that from outside on a physical network.
//!
//! The cloud moves nothing within 15 s of a heartbeat. The host counts from the moment when it *sent* the
//! last heartbeat that was acknowledged, so a late answer cannot prolong that time. After [`CONTACT_MAX`] it
//! probes other machines, because a cloud that is merely down must not stop all traffic.
//!
//! A host that was cut off takes no desired state that may be older than a move. It takes one only if it has
//! asked for it after an acknowledged heartbeat, and that heartbeat is still recent when the state arrives.
//!
//! All of this needs a running agent. Times are those of any monotonic clock.

use core::net::IpAddr;
use host_state::DesiredHostState;
use std::time::Duration;

/// A heartbeat is recent for so long: its interval, and 3 s for the next one's round trip.
const CONTACT_MAX: Duration = Duration::from_secs(8);
/// Between two rounds of probes.
const PROBE_PAUSE: Duration = Duration::from_secs(1);
/// So many other hosts stand for all.
const PEERS_MAX: usize = 32;

/// The last acknowledged heartbeat at the time when a desired state was asked for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Contact(Duration);

/// Decides when a host closes itself, and when it opens again.
#[derive(Debug, Default)]
pub struct Isolation {
    /// The desired state in force.
    state: DesiredHostState,
    contact: Contact,
    last_probe: Duration,
    is_cut_off: bool,
    /// The host that is cut off has taken its closed state, whole.
    is_closed: bool,
}

/// The cloud moves nothing away from a majority of the hosts. Nor is a host cut off that reaches a majority
/// of the members' machines.
fn is_isolated(members: &[bool], peers: &[bool]) -> bool {
    let answering = |all: &[bool]| all.iter().filter(|answers| **answers).count();
    let reaches_most_members = 2 * answering(members) > members.len();
    // This host counts among the hosts.
    let is_with_most_hosts = 2 * (answering(peers) + 1) > peers.len() + 1;
    !reaches_most_members && !is_with_most_hosts
}

impl Isolation {
    /// The cloud has acknowledged a heartbeat or report that was sent at this time.
    pub fn acknowledged(&mut self, sent: Duration) {
        self.contact = Contact(sent.max(self.contact.0));
    }

    /// To be noted with each request for the desired state, for [`Isolation::admit`].
    pub fn contact(&self) -> Contact {
        self.contact
    }

    /// True if the host may apply a desired state that has come. If not, it asks for the whole state again.
    pub fn admit(&mut self, now: Duration, at_request: Contact, desired: &DesiredHostState) -> bool {
        if self.is_cut_off && now >= at_request.0 + CONTACT_MAX {
            return false;
        }

        self.is_cut_off = false;
        self.is_closed = false;
        self.state.clone_from(desired);
        true
    }

    /// The other hosts to probe, evenly chosen. None while probes could change nothing.
    pub fn peers(&self) -> Vec<IpAddr> {
        if self.is_cut_off {
            return Vec::new();
        }

        let plan = &self.state.network;
        let others =
            plan.hosts.iter().copied().filter(|host| Some(*host) != plan.address && !host.is_loopback());
        others.step_by(plan.hosts.len().div_ceil(PEERS_MAX).max(1)).collect()
    }

    /// When the members' machines and the peers are to be probed, at the latest.
    pub fn probe_at(&self) -> Duration {
        (self.contact.0 + CONTACT_MAX).max(self.last_probe + PROBE_PAUSE)
    }

    /// Takes whether each member's machine and each peer has answered. If the host is cut off, it gives the
    /// state that the host must take. The open request for a desired state must then be given up. Each
    /// round gives that state again, until [`Isolation::closed`] confirms it.
    pub fn probed(&mut self, now: Duration, members: &[bool], peers: &[bool]) -> Option<DesiredHostState> {
        self.last_probe = now;
        self.is_cut_off |= is_isolated(members, peers);
        if !self.is_cut_off || self.is_closed {
            return None;
        }

        let mut closed = self.state.clone();
        closed.network.routers.clear();
        closed.network.balancers.clear();
        closed.network.ports.iter_mut().for_each(|port| port.up = false);
        Some(closed)
    }

    /// The state that [`Isolation::probed`] gave is in force, without a fault.
    pub fn closed(&mut self) {
        self.is_closed = self.is_cut_off;
    }

    /// True from the probes that found the host cut off until it takes a desired state again.
    pub fn is_cut_off(&self) -> bool {
        self.is_cut_off
    }
}
