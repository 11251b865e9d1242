//! Faults of hosts that last, and what a host's daemons and guests still reach under them.

use crate::members::SLOTS;
use crate::world::{STEP, World};
use http_core::Answer;
use std::collections::BTreeMap;
use std::time::Duration;

/// A fault of a host whose kernel runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// Its agent, its libvirt and its guests stand still. Its kernel answers, and keeps its balancers.
    Frozen,
    /// The same, and the agent's clock misses that time.
    FrozenWithClock,
    /// Neither its agent nor its guests reach the storage.
    NoStorage,
    /// No connection to it succeeds, as behind a firewall that drops port 9. Its own do.
    NoInbound,
    /// Its own connections fail, to the storage too. Its kernel answers those of others.
    NoOutbound,
    /// It reaches the other hosts and the storage, and no machine of a member.
    NoCloud,
    /// It and this other host lose only each other.
    Pair(usize),
    /// It loses so many packets that in every second or third second nothing gets through.
    Loss,
}

/// An agent turns to another member when its own has been mute for so long.
const AGENT_PATIENCE: Duration = Duration::from_secs(3);

/// The faults of one host.
#[derive(Default)]
pub struct Faults {
    ends: BTreeMap<Fault, Duration>,
    /// Under [`Fault::Loss`], nothing gets through now.
    is_dropping: bool,
    /// The time that its clock has missed.
    clock_lag: Duration,
    /// For how long its programs have answered nobody.
    mute_for: Duration,
}

impl Faults {
    pub fn has(&self, fault: Fault) -> bool {
        self.ends.contains_key(&fault)
    }

    pub fn is_frozen(&self) -> bool {
        self.has(Fault::Frozen) || self.has(Fault::FrozenWithClock)
    }

    /// The time of its agent.
    pub fn clock(&self, now: Duration) -> Duration {
        now - self.clock_lag
    }
}

impl World {
    /// Begins a fault. On a hyperconverged host it hits the member, too.
    pub fn inflict(&mut self, n: usize, fault: Fault, time: Duration) {
        self.hosts[n].faults.ends.insert(fault, self.now + time);
        if !self.is_hyperconverged {
            return;
        }

        let lost_members = match fault {
            Fault::Frozen | Fault::FrozenWithClock | Fault::NoOutbound | Fault::NoCloud => 0..SLOTS,
            Fault::Pair(other) => other..other + 1,
            Fault::NoStorage | Fault::NoInbound | Fault::Loss => 0..0,
        };
        for other in lost_members.filter(|other| *other != n) {
            self.members.cut(n, other, time);
            self.members.cut(other, n, time);
        }
    }

    /// One step of all faults.
    pub fn age_faults(&mut self) {
        for host in &mut self.hosts {
            host.faults.ends.retain(|_, end| *end > self.now);
            if host.faults.has(Fault::FrozenWithClock) {
                host.faults.clock_lag += STEP;
            }

            if self.now.subsec_nanos() == 0 {
                host.faults.is_dropping = host.faults.has(Fault::Loss) && self.rng.chance(400);
            }

            let is_mute = host.faults.is_frozen() || host.faults.has(Fault::NoOutbound);
            host.faults.mute_for = if is_mute { host.faults.mute_for + STEP } else { Duration::ZERO };
        }

        if self.is_hyperconverged {
            self.leave_mute_members();
        }
    }

    fn leave_mute_members(&mut self) {
        let mute: Vec<bool> = self.hosts.iter().map(|host| host.faults.mute_for >= AGENT_PATIENCE).collect();
        for host in self.hosts.iter_mut().filter(|host| !host.faults.is_frozen()) {
            let report = host.report_in_flight.as_ref().map(|(number, _)| *number);
            for number in report.into_iter().chain(host.waits) {
                if self.pending.get(&number).is_some_and(|member| mute.get(*member) == Some(&true)) {
                    self.pending.remove(&number);
                    self.answers.insert(number, Answer::empty(503));
                    host.is_heartbeat_due = true;
                }
            }
        }
    }

    /// True if a host's kernel answers the members' probes.
    pub fn machine_answers(&self, n: usize) -> bool {
        let host = &self.hosts[n];
        host.has_power
            && host.cut_until <= self.now
            && !host.faults.has(Fault::NoInbound)
            && !host.faults.is_dropping
    }

    fn can_dial(&self, n: usize) -> bool {
        let host = &self.hosts[n];
        host.cut_until <= self.now && !host.faults.has(Fault::NoOutbound) && !host.faults.is_dropping
    }

    pub fn reaches_cloud(&self, n: usize) -> bool {
        self.can_dial(n) && !self.hosts[n].faults.has(Fault::NoCloud)
    }

    /// A host that is only cut off from the cloud and the other hosts still does.
    pub fn reaches_storage(&self, n: usize) -> bool {
        let host = &self.hosts[n];
        let is_cut = host.faults.has(Fault::NoStorage) || host.faults.has(Fault::NoOutbound);
        host.has_power && !is_cut && !host.faults.is_dropping
    }

    /// True if one of the faults keeps a host from connecting to another.
    pub fn is_link_broken(&self, from: usize, to: usize) -> bool {
        let has = |n: usize, fault| self.hosts[n].faults.has(fault);
        let is_pair = has(from, Fault::Pair(to)) || has(to, Fault::Pair(from));
        let is_dropping = self.hosts[from].faults.is_dropping || self.hosts[to].faults.is_dropping;
        is_pair || is_dropping || has(from, Fault::NoOutbound) || has(to, Fault::NoInbound)
    }

    /// True if a host's probe of another one is answered.
    pub fn reaches_host(&self, from: usize, to: usize) -> bool {
        self.can_dial(from) && self.machine_answers(to) && !self.is_link_broken(from, to)
    }
}
