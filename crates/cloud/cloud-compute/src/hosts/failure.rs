//! When a host counts as failed: it is silent, or it alone has lost the storage. `fence` does the rest.
//!
//! Nothing here polls. Each check tells [`Hosts::check_at`] when something will be due, and so does each
//! event that could end a phase.

use super::{fence, reserved_volumes};
use crate::actions::tasks;
use crate::guests::start_order;
use crate::migration::evacuate;
use crate::other_services;
use cloud_state::compute::{
    Fence, FencePhase as Phase, HoldsBy, Host, HostFaultKind, Hosts, SUSPICION, ServersBy, Tables,
};
use cloud_state::{HostFailure, State, Timestamp};
use levels::CloudLevel;
use std::collections::BTreeSet;
use std::time::Duration;
use types::Utime;

/// Two heartbeats are missing. A host has as long to destroy a copy before an evacuation fences it.
const LATE: Duration = Duration::from_secs(10);
/// The probe begins so long before the timeout ends.
const PROBE_LEAD: Duration = Duration::from_secs(8);
/// An agent has lacked the storage for at least so long when it says so: two renewals have timed out.
const LOSS_UNNOTICED: Duration = Duration::from_secs(8);
/// An older verdict of a probe raises no fence.
const VERDICT_MAX: Duration = Duration::from_secs(10);
/// The pause while a fence waits for other hosts.
const RECHECK: Duration = Duration::from_secs(1);
/// An idle host that is down for so long is no part of a failure that begins now.
const LONG_DOWN: Duration = Duration::from_secs(600);

/// The hosts that have had an agent, as one pass over them finds them.
#[derive(Default)]
struct Census {
    /// Those whose heartbeat is overdue.
    late: Vec<Host>,
    /// How many are neither fenced nor out of use. The fields below count among these.
    in_use: usize,
    /// They have missed two heartbeats.
    silent: usize,
    /// This leader has had no heartbeat of them lately, if only because it is new.
    unheard: Vec<String>,
    without_storage: usize,
    /// When those that have just booted have said so.
    boots: Vec<Utime>,
}

impl Census {
    fn take(all: &Tables, hosts: &Hosts, now: Utime) -> Census {
        let mut census = Census::default();
        for host in all.hosts.iter().filter(|host| host.up || host.facts.is_some()) {
            let silence = hosts.silence(now, &host.name);
            if silence >= SUSPICION {
                census.late.push(host.clone());
            } else {
                hosts.check_at(now + (SUSPICION - silence));
            }

            let is_long_down = !host.up && Timestamp::from(now).since(host.since) > LONG_DOWN;
            if all.is_fencing(&host.name) || is_long_down && !fence::has_servers(all, &host.name) {
                continue;
            }

            census.in_use += 1;
            if host.forced_down {
                continue;
            }

            census.silent += usize::from(silence >= LATE);
            census.without_storage +=
                usize::from(all.host_fault(&host.name) == Some(HostFaultKind::NoStorage));
            census.boots.extend(hosts.recent_boot(now, &host.name));
            if !hosts.has_heartbeat_within(now, &host.name, SUSPICION) {
                census.unheard.push(host.name.clone());
            }
        }

        census
    }

    fn is_most(&self, count: usize) -> bool {
        2 * count > self.in_use
    }
}

/// The times that a host has left.
struct Countdown {
    to_probe: Duration,
    to_fence: Duration,
}

/// What one check knows about all hosts.
struct Check<'a> {
    hosts: &'a Hosts,
    options: HostFailure,
    now: Utime,
    /// Since most hosts were silent, which points to the network or to this member. When they come back one
    /// by one, the last ones get their full time.
    since_network_outage: Duration,
    /// The same for the storage.
    since_storage_outage: Duration,
    /// Else an outage may be beginning.
    hears_most: bool,
}

/// The leader calls this at each tick, and when [`Hosts::until_check`] is over.
pub fn check(state: &mut State, hosts: &Hosts, options: HostFailure, now: Utime) {
    hosts.tick(now);
    let census = Census::take(&state.compute, hosts, now);
    for host in census.late.iter().filter(|host| host.up && hosts.is_silent(now, &host.name)) {
        mark_down(state, host, options, now.into());
    }

    if state.level() < CloudLevel::V2 {
        return;
    }
    if state.level() >= CloudLevel::V5 {
        record_silences(&mut state.compute, &census, options, now.into());
        await_boots(&mut state.compute, hosts, &census, options, now);
    }

    let check = Check {
        hosts,
        options,
        now,
        since_network_outage: hosts.network_outage.update(now, census.is_most(census.silent)),
        since_storage_outage: hosts.storage_outage.update(now, census.is_most(census.without_storage)),
        hears_most: !census.is_most(census.unheard.len()),
    };

    let all = &state.compute;
    let concerned: BTreeSet<&String> = (census.late.iter().map(|host| &host.name))
        .chain(all.host_faults.iter().map(|fault| &fault.host))
        .chain(all.fences.iter().map(|fence| &fence.host))
        .chain(all.holds.iter().map(|hold| &hold.source))
        .collect();
    for host in concerned.into_iter().filter_map(|name| all.hosts.get(name)).cloned().collect::<Vec<_>>() {
        check.advance(state, &host);
    }

    evacuate::restart_all(state, now.into());
    start_order::advance(&mut state.compute, hosts, now);
}

fn mark_down(state: &mut State, host: &Host, options: HostFailure, now: Timestamp) {
    state.compute.hosts.put(Host { up: false, since: now, ..host.clone() });
    other_services::host_lives(state, &host.name, false);

    // Format level 1 has no fences.
    if state.level() < CloudLevel::V2 && options.enabled {
        cloud_network::fail_over(state, &host.name);
    }
    tasks::without(state, &host.name, now);
}

/// Commits which hosts are silent, so that the next leader need not count from zero.
fn record_silences(all: &mut Tables, census: &Census, options: HostFailure, now: Timestamp) {
    for host in &census.late {
        let boot = all.host_faults.get(&host.name).filter(|fault| fault.kind == HostFaultKind::Booting);
        if boot.is_none_or(|boot| now.since(boot.since) >= options.boot_timeout) {
            all.set_host_fault(&host.name, HostFaultKind::Silent, now);
        }
    }
}

/// Gives the missing hosts time to boot, if most hosts have just booted or are still missing: the site has
/// had a power cut.
fn await_boots(all: &mut Tables, hosts: &Hosts, census: &Census, options: HostFailure, now: Utime) {
    let Some(since_first) = census.boots.iter().min().map(|first| now.since(*first)) else { return };

    // A new leader has not heard the running hosts either.
    if hosts.listening_time(now) < SUSPICION || since_first >= options.boot_timeout {
        return;
    }

    // A host that has spoken since then has failed by itself.
    let is_missing = |host: &&String| !hosts.has_heartbeat_within(now, host, since_first + SUSPICION);
    let missing: Vec<&String> = census.unheard.iter().filter(is_missing).collect();
    if census.is_most(census.boots.len() + missing.len()) {
        for host in missing {
            all.set_host_fault(host, HostFaultKind::Booting, now.into());
        }
    }
}

/// True if a host's fence would bring a server, router or balancer back, or stop the guest of a deleted
/// server. Else it could only harm.
fn is_worthwhile(state: &State, host: &str) -> bool {
    let all = &state.compute;
    let may_have_guests = all.ceph_addresses.get(host).is_some_and(|row| !row.addresses.is_empty());
    let has_deleted_server = all.servers.by(ServersBy::Host(host)).any(|server| server.is_going())
        || all.leftovers.starting(&format!("{host}/")).any(|leftover| !leftover.is_inert);

    all.has_live_migrations(host)
        || may_have_guests && has_deleted_server
        || reserved_volumes::any_awaits(state, host)
        || cloud_network::can_fail_over(state, host)
        || evacuate::can_restart_any(state, host)
}

/// Withdraws the routers and balancers that another host can take. True until the host has confirmed all.
fn withdraw_appliances(state: &mut State, host: &str) -> bool {
    let [balancers, _] = cloud_network::drain_balancers(state, host);
    let [routers, _] = cloud_network::drain_routers(state, host);
    balancers + routers > 0
}

impl Check<'_> {
    fn recheck_in(&self, time: Duration) {
        if !time.is_zero() {
            self.hosts.check_at(self.now + time);
        }
    }

    /// Nothing for a host that is not fenced by itself, however long this lasts.
    fn countdown(&self, state: &State, host: &str) -> Option<Countdown> {
        if !self.options.enabled {
            return None;
        }

        let timeout = self.options.timeout_at(state.level());
        match state.compute.host_faults.get(host) {
            Some(fault) if fault.kind == HostFaultKind::Booting => None,
            // No earlier probe: if the storage itself is down, the other hosts get time to say so.
            Some(fault) if fault.kind == HostFaultKind::NoStorage => {
                let lost = Timestamp::from(self.now).since(fault.since) + LOSS_UNNOTICED;
                let left = timeout.saturating_sub(lost.min(self.since_storage_outage));
                Some(Countdown { to_probe: left, to_fence: left })
            }
            _ => {
                let alone = self.hosts.silence(self.now, host).min(self.since_network_outage);
                let left = timeout.saturating_sub(alone);
                Some(Countdown { to_probe: left.saturating_sub(PROBE_LEAD), to_fence: left })
            }
        }
    }

    /// True when the host's agent has had its time to make a fence needless.
    fn is_evacuation_overdue(&self, all: &Tables, host: &Host) -> bool {
        let waited = all.holds.by(HoldsBy::Source(&host.name)).map(|hold| hold.since).min();
        let left = waited.map(|since| LATE.saturating_sub(Timestamp::from(self.now).since(since)));
        self.recheck_in(left.unwrap_or_default());

        left == Some(Duration::ZERO) || !host.up && all.is_fence_awaited(&host.name)
    }

    /// Takes a host's fence as far as it goes now.
    fn advance(&self, state: &mut State, host: &Host) {
        let name = host.name.as_str();
        let now = Timestamp::from(self.now);
        let countdown = self.countdown(state, name);
        if let Some(countdown) = &countdown {
            self.recheck_in(countdown.to_probe);
            self.recheck_in(countdown.to_fence);
        }

        let is_suspect = countdown.as_ref().is_some_and(|countdown| countdown.to_probe.is_zero());
        let has_failed = countdown.is_some_and(|countdown| countdown.to_fence.is_zero());
        match state.compute.fences.get(name).cloned() {
            Some(mut fence) if fence.phase >= Phase::Raising => {
                fence.restarts |= has_failed && fence.target(&None).is_some();
                fence.restarts &= self.options.enabled;

                let is_heard = self.hosts.has_heartbeat_within(self.now, name, LATE);
                let is_back = is_heard && !host.forced_down && state.compute.host_fault(name).is_none();
                self.recheck_in(fence::follow(state, fence, is_back, now));
            }
            _ if self.delay_evacuation(state, host, is_suspect) => drop(state.compute.fences.remove(name)),
            _ if self.is_evacuation_overdue(&state.compute, host) => fence::request(state, host, now),
            _ if !is_suspect || !is_worthwhile(state, name) => drop(state.compute.fences.remove(name)),
            Some(fence) if fence.phase == Phase::Unreachable && has_failed => self.raise(state, fence),
            _ => fence::suspect(state, name, now),
        }
    }

    /// True while an evacuation's fence waits for the appliances of a host that may not have closed itself.
    fn delay_evacuation(&self, state: &mut State, host: &Host, is_suspect: bool) -> bool {
        let all = &state.compute;
        let is_due = self.is_evacuation_overdue(all, host) || is_suspect && all.is_fence_awaited(&host.name);
        let may_be_open = self.hosts.silence(self.now, &host.name) < self.options.timeout_at(state.level());
        if !is_due || host.forced_down || !may_be_open || !withdraw_appliances(state, &host.name) {
            return false;
        }

        evacuate::explain_wait(state, &host.name, "it still has routers or load balancers", self.now.into());
        self.recheck_in(RECHECK);
        true
    }

    /// Fences a host that has failed and was probed, unless something must come first.
    fn raise(&self, state: &mut State, fence: Fence) {
        let now = Timestamp::from(self.now);

        // The host may have come back during an election, and not have found this leader yet.
        let age = now.since(fence.since);
        if fence.since > now || age > VERDICT_MAX.min(self.hosts.listening_time(self.now)) {
            return fence::enter(state, fence, Phase::Suspected, now);
        }
        if !self.hears_most {
            return self.recheck_in(RECHECK);
        }

        // A host that hears the cloud does not close itself. So it must give up its appliances first.
        let has_lost_storage = state.compute.host_fault(&fence.host) == Some(HostFaultKind::NoStorage);
        if has_lost_storage && withdraw_appliances(state, &fence.host) {
            return self.recheck_in(RECHECK);
        }

        fence::raise(state, Fence { restarts: true, ..fence }, now);
    }
}
