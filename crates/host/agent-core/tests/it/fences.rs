//! The hosts' Ceph addresses and identities, and the blocklist, as the [`World`] has them.

use crate::members::SLOTS;
use crate::records::is_probed;
use crate::world::World;
use agent_core::Agent;
use cloud_core::CloudEvent;
use cloud_core::compute::{FenceJob, FenceTarget, HostProbe};
use cloud_core::jobs::JobOutcome;
use cloud_state::Ceph;
use cloud_state::compute::FencePhase;
use cloud_state::storage::Location;
use host_state::identity::{HostIdentity, Identity, IdentityStage};
use http_core::Method::Post;
use libvirt_core::Writer;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

#[derive(Default)]
pub struct Fences {
    pub blocklist: BTreeSet<IpAddr>,
    /// That of a second cluster.
    pub other_blocklist: BTreeSet<IpAddr>,
    pub is_other_silent: bool,
    /// The monitors know identities of hosts.
    pub has_identities: bool,
    /// One of Ceph's own OSDs has joined, which ignores them.
    pub has_stock_osd: bool,
    /// The lines of the audit log.
    pub events: Vec<String>,
    /// A planted bug: agents report another address than their guests use.
    pub misreports: bool,
    /// A planted bug: an agent confirms a removal without doing it.
    pub confirms_blindly: bool,
    /// A planted bug: an agent calls its identity complete beside older guests.
    pub completes_early: bool,
}

/// How far an agent is with the report of its address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AddressReport {
    Due,
    Sent(u64),
    Answered,
}

pub fn address(host: usize) -> IpAddr {
    Ipv4Addr::new(192, 0, 2, 1 + u8::try_from(host).unwrap()).into()
}

impl World {
    /// True once the agent may take a desired state.
    pub fn report_address(&mut self, n: usize) -> bool {
        if self.hosts[n].address_report == AddressReport::Due {
            let host = &self.hosts[n];
            let address = if self.fences.misreports { address(100 + n) } else { host.address };
            let path = format!("/compute/agents/{}/ceph-addresses", host.name);
            let secret = host.secret.clone();
            self.hosts[n].address_report =
                AddressReport::Sent(self.send(Post, &path, &secret, "", &json!([address])));
        }

        if let AddressReport::Sent(number) = self.hosts[n].address_report
            && let Some(answer) = self.answers.remove(&number)
        {
            assert!(matches!(answer.status, 204 | 409 | 503), "{}", answer.value());
            self.hosts[n].address_report =
                if answer.status == 503 { AddressReport::Due } else { AddressReport::Answered };
        }

        self.hosts[n].address_report == AddressReport::Answered
    }

    /// True if a member runs on a host from which it can do nothing in the storage.
    pub fn lacks_storage(&self, member: usize) -> bool {
        let Some(host) = self.hosts.get(member).filter(|_| self.is_hyperconverged) else { return false };
        !self.reaches_storage(member) || self.fences.blocklist.contains(&host.address)
    }

    /// Tells the members where the monitors are. Only then do they offer identities.
    pub fn announce_storage(&mut self) {
        if self.fences.has_identities {
            let ceph = Ceph { fsid: "own".into(), monitors: vec![("127.0.0.1".into(), 6789)] };
            (0..SLOTS).for_each(|member| self.event(member, CloudEvent::Ceph(ceph.clone())));
        }
    }

    fn desired_identity(&self, n: usize) -> Option<Identity> {
        self.hosts[n].desired.storage.as_ref()?.identity
    }

    pub fn note_identity(&mut self, n: usize) {
        let accepted = self.desired_identity(n).and_then(|identity| identity.at(IdentityStage::Accepted));
        self.hosts[n].identity = accepted.or(self.hosts[n].identity);
    }

    /// As [`host_state::AgentReport::identity_stage`].
    pub fn identity_stage(&self, n: usize, agent: &Agent) -> Option<IdentityStage> {
        let is_complete = agent.is_identity_complete() || self.fences.completes_early;
        match self.desired_identity(n)?.stage {
            IdentityStage::Offered => Some(IdentityStage::Accepted),
            IdentityStage::Accepted if is_complete => Some(IdentityStage::Complete),
            IdentityStage::Accepted | IdentityStage::Complete => None,
        }
    }

    /// The entries of the blocklist that would hit a host's agent.
    pub fn entries(&self, n: usize) -> impl Iterator<Item = IpAddr> + use<> {
        self.hosts[n].identity.map(HostIdentity::address).into_iter().chain([self.hosts[n].address])
    }

    /// True if a guest can write to none of its disks. It goes by the logins that its QEMU really has.
    pub fn is_blocklisted(&self, n: usize, guest: &Writer) -> bool {
        let Fences { blocklist, has_stock_osd, .. } = &self.fences;
        let is_refused = |login: &String| {
            HostIdentity::of_login(login).is_some_and(|(_, host)| blocklist.contains(&host.address()))
        };

        let is_named = !has_stock_osd && !guest.logins.is_empty() && guest.logins.iter().all(is_refused);
        is_named || blocklist.contains(&self.hosts[n].address)
    }

    fn effective(&self, target: &FenceTarget) -> FenceTarget {
        FenceTarget { identity: target.identity.filter(|_| !self.fences.has_stock_osd), ..target.clone() }
    }

    /// Why addresses cannot be fenced, if that is so.
    fn obstacle(&self, target: &FenceTarget) -> Option<&'static str> {
        let leader = self.members.leader().filter(|_| self.is_hyperconverged).map(address);
        match &target.addresses {
            _ if target.identity.is_some() => None,
            None => Some("another host has its address"),
            Some(all) => leader.filter(|leader| all.contains(leader)).map(|_| "the leader has its address"),
        }
    }

    fn probe(&mut self, probe: &HostProbe) -> JobOutcome {
        let probe = &HostProbe { target: self.effective(&probe.target), ..probe.clone() };
        let signs = self.signs(probe);
        if let Some(why) = probe.objection(&signs).or(self.obstacle(&probe.target)) {
            return JobOutcome::Failed { why: why.into(), again: false };
        }

        // Only an agent could take the balancers out of a kernel that runs on.
        for host in self.hosts.iter_mut().filter(|host| is_probed(probe, host)) {
            let is_agent_gone = host.agent.is_none() || host.faults.is_frozen();
            host.balancers.is_excused |= is_agent_gone && !signs.watches.is_empty();
        }

        JobOutcome::Done
    }

    /// Blocklists the QEMUs that have these images open now. One that starts later is a new client.
    pub fn fence_clients(&mut self, images: &[Location]) {
        let images: Vec<String> = images.iter().map(ToString::to_string).collect();
        self.fenced.extend(images.clone());

        for n in 0..self.hosts.len() {
            let fence = self.state().and_then(|state| state.compute.fences.get(&self.hosts[n].name));
            let is_vouched_for = fence
                .is_some_and(|fence| fence.phase >= FencePhase::Raising && fence.target(&None).is_none());
            let fake = &self.hosts[n].fake;

            for guest in fake.writers() {
                if guest.disks.iter().any(|disk| images.contains(disk)) {
                    self.writers.fenced_qemus.insert((n, guest.process));
                }
            }

            // The operator has said that the host is off, since nothing can fence it.
            for (uuid, machine) in fake.machines() {
                if is_vouched_for && images.iter().any(|image| machine.disks.contains_key(image)) {
                    self.writers.vouched_for.insert((n, uuid));
                }
            }
        }
    }

    pub fn fence(&mut self, job: &FenceJob) -> JobOutcome {
        match job {
            FenceJob::Probe(probe) => return self.probe(probe),
            FenceJob::Raise(Some(_), _) | FenceJob::Lift(Some(_), _) if self.fences.is_other_silent => {
                return JobOutcome::Failed { why: "it does not answer".into(), again: true };
            }
            FenceJob::Raise(Some(_), target) => self.fences.other_blocklist.extend(target.entries()),
            FenceJob::Lift(Some(_), target) => {
                self.fences.other_blocklist.retain(|entry| !target.entries().contains(entry))
            }
            FenceJob::Raise(None, target) => match self.effective(target) {
                FenceTarget { identity: Some(identity), .. } => {
                    self.fences.blocklist.extend([identity.address()])
                }
                by_address => self.fences.blocklist.extend(by_address.entries()),
            },
            FenceJob::Lift(None, target) => {
                let lifted: BTreeSet<IpAddr> = &self.fences.blocklist & &target.entries();
                for (n, host) in self.hosts.iter().enumerate() {
                    let is_clean = !self.entries(n).any(|entry| lifted.contains(&entry))
                        || host.fake.writers().is_empty();
                    assert!(is_clean, "two writers: {} is let in again with its old guests", host.name);
                }
                self.fences.blocklist.retain(|entry| !lifted.contains(entry));
            }
        }

        JobOutcome::Done
    }
}
