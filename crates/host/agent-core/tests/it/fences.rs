//! The hosts' Ceph addresses, and the blocklist, as the [`World`] has them.

use crate::world::World;
use cloud_core::compute::{FenceJob, HostProbe};
use cloud_core::jobs::JobOutcome;
use http_core::Method::Post;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

#[derive(Default)]
pub struct Fences {
    pub blocklist: BTreeSet<IpAddr>,
    /// That of a second cluster.
    pub other_blocklist: BTreeSet<IpAddr>,
    pub is_other_silent: bool,
    /// The lines of the audit log.
    pub events: Vec<String>,
    /// A planted bug: agents report another address than their guests use.
    pub misreports: bool,
    /// A planted bug: an agent confirms a removal without doing it.
    pub confirms_blindly: bool,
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

    fn probe(&mut self, probe: &HostProbe) -> JobOutcome {
        let signs = self.signs(probe);
        let leader = self.members.leader().filter(|_| self.is_hyperconverged);
        let is_leaders = leader.is_some_and(|leader| probe.addresses.contains(&address(leader)));
        if let Some(why) = probe.objection(&signs).or(is_leaders.then_some("the leader has its address")) {
            return JobOutcome::Failed { why: why.into(), again: false };
        }

        // Only an agent could take the balancers out of a kernel that runs on.
        for host in self.hosts.iter_mut().filter(|host| probe.addresses.contains(&host.address)) {
            let is_agent_gone = host.agent.is_none() || host.faults.is_frozen();
            host.balancers.is_excused |= is_agent_gone && !signs.watches.is_empty();
        }

        JobOutcome::Done
    }

    pub fn fence(&mut self, job: &FenceJob) -> JobOutcome {
        match job {
            FenceJob::Probe(probe) => return self.probe(probe),
            FenceJob::Raise(Some(_), _) | FenceJob::Lift(Some(_), _) if self.fences.is_other_silent => {
                return JobOutcome::Failed { why: "it does not answer".into(), again: true };
            }
            FenceJob::Raise(Some(_), addresses) => self.fences.other_blocklist.extend(addresses),
            FenceJob::Lift(Some(_), addresses) => {
                self.fences.other_blocklist.retain(|a| !addresses.contains(a))
            }
            FenceJob::Raise(None, addresses) => self.fences.blocklist.extend(addresses),
            FenceJob::Lift(None, addresses) => {
                for host in self.hosts.iter().filter(|h| addresses.contains(&h.address)) {
                    let is_listed = self.fences.blocklist.contains(&host.address);
                    let is_clean = !is_listed || host.fake.writers().is_empty();
                    assert!(is_clean, "two writers: {} is let in again with its old guests", host.name);
                }
                self.fences.blocklist.retain(|address| !addresses.contains(address));
            }
        }

        JobOutcome::Done
    }
}
