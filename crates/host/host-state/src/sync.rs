//! The agent's long poll, `POST /agents/{host}/sync`: changes of its desired state, and questions.
//!
//! The state comes in parts, each named by a *generation*: a digest of its content, the same at all members.
//! The agent names the generations that it has, and gets the content of the others. So the cloud keeps no
//! session, and a lost response or another member needs no special case.

use crate::{ConsoleAccess, DesiredHostState, Question, Reply, Server, Storage};
use core::net::IpAddr;
use hostnet_core::Plan;
use hostnet_core::balancer::Balancer;
use hostnet_core::plan::{Group, Network};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Beside its poll, an agent reports at least this often that its host lives.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// Generations in one request, so that it stays within the cloud's limit for a body. The parts beyond are
/// sent again.
const GENERATIONS_MAX: usize = 5000;
/// The same beside replies, which take most of a body.
const GENERATIONS_WITH_REPLIES_MAX: usize = 500;

/// The agent's request. It waits while there is no other version, and no question.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(default)]
pub struct SyncRequest {
    /// The version that the host has applied; empty for none.
    pub version: String,
    /// The parts that it has.
    pub generations: BTreeSet<u64>,
    /// Replies to the last questions.
    pub replies: Vec<Reply>,
}

/// The cloud's response.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct SyncResponse {
    /// The desired state, if it has another version.
    pub update: Option<Update>,
    /// The questions that have no reply yet.
    pub questions: Vec<Question>,
}

/// True for the generations that the receiver has.
pub type Has<'a> = &'a dyn Fn(u64) -> bool;

/// A part of the desired state.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Part<T> {
    /// Names the content.
    pub generation: u64,
    /// Left out if the receiver has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content: Option<T>,
}

impl<T> Part<T> {
    /// Makes the content only if the receiver lacks it.
    pub fn new(generation: u64, has: Has<'_>, content: impl FnOnce() -> T) -> Part<T> {
        Part { generation, content: (!has(generation)).then(content) }
    }
}

/// All parts of a desired state. One that it does not list is gone.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Update {
    /// As [`DesiredHostState::version`].
    pub version: String,
    /// As [`DesiredHostState::storage`].
    pub storage: Option<Storage>,
    /// What is on the host itself.
    pub local: Part<Local>,
    /// The tunnel addresses of all hosts.
    pub peers: Part<Vec<IpAddr>>,
    /// The networks that it carries.
    pub networks: Vec<Part<Network>>,
    /// The security groups that it needs.
    pub groups: Vec<Part<Group>>,
    /// Its load balancers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub balancers: Vec<Part<Balancer>>,
}

/// What is on a host itself.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Local {
    /// As [`DesiredHostState::servers`].
    pub servers: Vec<Part<Server>>,
    /// As [`DesiredHostState::consoles`].
    pub consoles: Vec<ConsoleAccess>,
    /// The plan without peers, networks and groups.
    pub plan: Plan,
    /// As [`DesiredHostState::reports_cpus`].
    #[serde(default, skip_serializing_if = "crate::hardware::is_default")]
    pub reports_cpus: bool,
    /// As [`DesiredHostState::reports_crashes`].
    #[serde(default, skip_serializing_if = "crate::hardware::is_default")]
    pub reports_crashes: bool,
    /// As [`DesiredHostState::reports_uefi`].
    #[serde(default, skip_serializing_if = "crate::hardware::is_default")]
    pub reports_uefi: bool,
    /// As [`DesiredHostState::reports_load`].
    #[serde(default, skip_serializing_if = "crate::hardware::is_default")]
    pub reports_load: bool,
    /// As [`DesiredHostState::pci_claims`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pci_claims: Option<Vec<crate::pci::PciAssignment>>,
    /// As [`DesiredHostState::is_only_host`].
    #[serde(default, skip_serializing_if = "crate::hardware::is_default")]
    pub is_only_host: bool,
    /// As [`DesiredHostState::router_withdrawals`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub router_withdrawals: BTreeSet<u32>,
}

impl Update {
    /// The generations of its parts; those of servers last, and only if it has their list.
    pub fn generations(&self) -> impl Iterator<Item = u64> {
        let servers = self.local.content.iter().flat_map(|local| &local.servers);
        [self.local.generation, self.peers.generation]
            .into_iter()
            .chain(self.networks.iter().map(|part| part.generation))
            .chain(self.groups.iter().map(|part| part.generation))
            .chain(self.balancers.iter().map(|part| part.generation))
            .chain(servers.map(|part| part.generation))
    }

    /// Takes the contents that were left out from the update before.
    fn fill(&mut self, old: Update) {
        fn fill<'a, T: 'a>(
            new: impl IntoIterator<Item = &'a mut Part<T>>,
            old: impl IntoIterator<Item = Part<T>>,
        ) {
            let mut old: BTreeMap<u64, T> =
                old.into_iter().filter_map(|p| Some((p.generation, p.content?))).collect();
            for part in new.into_iter().filter(|part| part.content.is_none()) {
                part.content = old.remove(&part.generation);
            }
        }

        match &mut self.local.content {
            Some(local) => fill(&mut local.servers, old.local.content.into_iter().flat_map(|l| l.servers)),
            None => fill([&mut self.local], [old.local]),
        }

        fill([&mut self.peers], [old.peers]);
        fill(&mut self.networks, old.networks);
        fill(&mut self.groups, old.groups);
        fill(&mut self.balancers, old.balancers);
    }

    /// The whole state, if no content is missing.
    fn whole(&self) -> Option<DesiredHostState> {
        fn contents<T: Clone>(parts: &[Part<T>]) -> Option<Vec<T>> {
            parts.iter().map(|part| part.content.clone()).collect()
        }

        let local = self.local.content.as_ref()?;
        Some(DesiredHostState {
            version: self.version.clone(),
            servers: contents(&local.servers)?,
            consoles: local.consoles.clone(),
            storage: self.storage.clone(),
            network: Plan {
                hosts: self.peers.content.clone()?,
                networks: contents(&self.networks)?,
                groups: contents(&self.groups)?,
                balancers: contents(&self.balancers)?,
                ..local.plan.clone()
            },
            reports_cpus: local.reports_cpus,
            reports_crashes: local.reports_crashes,
            reports_uefi: local.reports_uefi,
            reports_load: local.reports_load,
            pci_claims: local.pci_claims.clone(),
            is_only_host: local.is_only_host,
            router_withdrawals: local.router_withdrawals.clone(),
        })
    }
}

/// The agent's copy of its desired state.
#[derive(Clone, Debug, Default)]
pub struct Mirror(Option<Update>);

impl Mirror {
    /// The next request of a host that has applied `version`.
    pub fn request(&self, version: &str, replies: Vec<Reply>) -> SyncRequest {
        let max = if replies.is_empty() { GENERATIONS_MAX } else { GENERATIONS_WITH_REPLIES_MAX };
        let generations = self.0.iter().flat_map(Update::generations).take(max).collect();
        SyncRequest { version: version.to_owned(), generations, replies }
    }

    /// The whole state after an update. `None` if that leaves out a part which the mirror lacks: the mirror
    /// is empty then, so the next request gets everything.
    pub fn apply(&mut self, mut update: Update) -> Option<DesiredHostState> {
        if let Some(old) = self.0.take() {
            update.fill(old);
        }
        let desired = update.whole()?;
        self.0 = Some(update);
        Some(desired)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn update(groups: &[u64], has: &BTreeSet<u64>) -> Update {
        let has = &|generation| has.contains(&generation);
        let group =
            |n: &u64| Part::new(*n, has, || Group { id: n.to_string(), rules: vec![], members: vec![] });
        Update {
            version: String::new(),
            storage: None,
            local: Part::new(1, has, || Local {
                servers: vec![],
                consoles: vec![],
                plan: Plan::default(),
                reports_cpus: false,
                reports_crashes: false,
                reports_uefi: false,
                reports_load: false,
                pci_claims: None,
                is_only_host: false,
                router_withdrawals: BTreeSet::new(),
            }),
            peers: Part::new(2, has, Vec::new),
            networks: Vec::new(),
            groups: groups.iter().map(group).collect(),
            balancers: Vec::new(),
        }
    }

    #[test]
    fn a_mirror_completes_an_update_or_starts_again() {
        let mut mirror = Mirror::default();
        let generations = |mirror: &Mirror| mirror.request("", Vec::new()).generations;
        mirror.apply(update(&[10, 11], &[].into())).unwrap();

        let delta = update(&[11, 12], &generations(&mirror));
        assert_eq!(delta.groups.iter().filter(|g| g.content.is_some()).count(), 1);
        assert_eq!(mirror.apply(delta), update(&[11, 12], &[].into()).whole());
        assert_eq!(generations(&mirror), [1, 2, 11, 12].into());
        assert_eq!(mirror.apply(update(&[10], &[10].into())), None);
        assert!(generations(&mirror).is_empty());
    }

    #[test]
    fn the_request_of_a_large_host_fits_into_a_body() {
        let mut mirror = Mirror::default();
        mirror.apply(update(&Vec::from_iter(u64::MAX - 9000..u64::MAX), &[].into())).unwrap();
        let console = Reply { id: 1, result: Ok("x".repeat(100 << 10).into()) };
        for replies in [vec![], vec![console]] {
            assert!(
                serde_json::to_vec(&mirror.request("0123456789abcdef", replies)).unwrap().len() < 114_688
            );
        }
    }
}
