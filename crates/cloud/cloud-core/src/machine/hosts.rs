//! The machine's part in failures of hosts: the timer of the leader's checks, the silences that outlast an
//! election, and a leader that gives way because its own host has failed.

use super::{Cloud, Out};
use crate::members::lacks_storage;
use cloud_compute as compute;
use cloud_state::compute::{HostFault, HostFaultKind};
use cloud_state::table::Row;
use replica::{Batch, Effect};
use std::time::Duration;
use types::Utime;

impl Cloud {
    /// The time until the leader needs a [`super::CloudEvent::Timer`]. Any event can shorten it. Each member
    /// needs one every second besides.
    pub fn next_timer(&self, now: Utime) -> Option<Duration> {
        (self.quorum.leads && self.can_serve()).then(|| self.local.hosts.until_check(now))
    }

    pub(super) fn timer(&mut self, now: Utime, steady: Duration, out: &mut Out) {
        self.local.hosts.check_clock(now, steady);

        let Some(wait) = self.next_timer(now) else { return };
        if wait.is_zero() {
            compute::check_hosts(&mut self.next, &self.local.hosts, self.local.options.host_failure, now);
        }

        // A member that lacks an open proposal could not win the election.
        if self.proposed.is_none() && self.must_resign() {
            out.push(Effect::Resign);
        }
    }

    /// True if this leader lacks the storage, and another member of the quorum has it.
    fn must_resign(&self) -> bool {
        let view = self.view();
        let lacks = |name: &String| {
            self.state.members.members.get(name).is_some_and(|member| lacks_storage(&self.state, member))
        };
        lacks(&view.own.name) && !view.in_quorum.iter().all(lacks)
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
