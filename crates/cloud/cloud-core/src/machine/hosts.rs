//! The machine's part in failures of hosts: the timer of the leader's checks, the silences that outlast an
//! election, and a leader that gives way because its own host has failed.

use super::{Cloud, Out};
use cloud_compute as compute;
use cloud_state::State;
use cloud_state::compute::{FencePhase, HostFault, HostFaultKind};
use cloud_state::members::Member;
use cloud_state::table::Row;
use replica::{Batch, Effect};
use std::time::Duration;
use types::Utime;

/// A leader that resigns stays out of the quorum for so long. The others need less to elect one of them.
const RESIGNATION: Duration = Duration::from_secs(10);

/// True if a member runs on a host that is fenced, or is about to be because it has lost the storage. It can
/// do no job there, and so neither raise that fence nor lift it.
fn lacks_storage(state: &State, member: &Member) -> bool {
    let all = &state.compute;
    let own = [member.api.ip(), member.peer.ip()];

    all.fences.iter().any(|fence| {
        let has_lost_storage = all.host_fault(&fence.host) == Some(HostFaultKind::NoStorage);
        let is_shut_out = has_lost_storage || fence.phase >= FencePhase::Raising;
        let Some(addresses) = fence.addresses.as_ref().filter(|all| is_shut_out && !all.is_empty()) else {
            return false;
        };

        // The cloud and the storage may have different networks.
        let facts = all.hosts.get(&fence.host).and_then(|host| host.facts.as_ref());
        let towards_cloud = facts.and_then(|facts| facts.address.parse().ok());
        own.iter().any(|address| addresses.contains(address) || towards_cloud == Some(*address))
    })
}

impl Cloud {
    /// The time until the leader needs a [`super::CloudEvent::Timer`]. Any event can shorten it. Each member
    /// needs one every second besides.
    pub fn next_timer(&self, now: Utime) -> Option<Duration> {
        (self.quorum.leads && self.can_serve()).then(|| self.local.hosts.until_check(now))
    }

    pub(super) fn timer(&mut self, now: Utime, steady: Duration, out: &mut Out) {
        self.local.hosts.check_clock(now, steady);
        if self.resigned_until.take_if(|until| *until <= steady).is_some() {
            out.push(Effect::TakePart(true));
        }

        let Some(wait) = self.next_timer(now) else { return };
        if wait.is_zero() {
            compute::check_hosts(&mut self.next, &self.local.hosts, self.local.options.host_failure, now);
        }

        if self.resigned_until.is_none() && self.must_resign() {
            self.resigned_until = Some(steady + RESIGNATION);
            out.push(Effect::TakePart(false));
        }
    }

    /// True if this leader lacks the storage, and the others can elect one that has it.
    fn must_resign(&self) -> bool {
        let view = self.view();
        let lacks = |name: &String| {
            self.state.members.members.get(name).is_some_and(|member| lacks_storage(&self.state, member))
        };
        if !lacks(&view.own.name) {
            return false;
        }

        let others: Vec<&String> = view.in_quorum.iter().filter(|name| **name != view.own.name).collect();
        2 * others.len() > view.in_log.len() && !others.into_iter().all(lacks)
    }

    /// Notes when a commit begins or ends a host's silence, by this member's own clock.
    pub(super) fn record_host_faults(&self, now: Utime, batch: &Batch) {
        for host in batch.changes.keys().filter_map(|key| key.strip_prefix(HostFault::PREFIX)) {
            let is_silent = self.state.compute.host_fault(host) == Some(HostFaultKind::Silent);
            self.local.hosts.record_fault(now, host, is_silent);
        }
    }

    /// True while the next leader might find a fault of this host. Its heartbeat must then wait for a commit.
    pub(super) fn may_have_fault(&self, host: &str) -> bool {
        let proposed = self.proposed.iter().map(|(_, state)| state);
        proposed.chain([&self.state, &self.next]).any(|state| state.compute.host_fault(host).is_some())
    }
}
