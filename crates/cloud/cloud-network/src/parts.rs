//! [`PlanParts`]: a host's plan in parts with generations, so that the host gets only those that it lacks.

use crate::plan;
use cloud_state::feed::{Topic, TopicId, digest};
use cloud_state::network::{GroupUse, PlanOutline};
use cloud_state::{LocalState, State};
use core::net::IpAddr;
use host_state::sync::{Has, Part};
use hostnet_core::plan::{Group, Network};
use std::rc::Rc;

/// The parts of one host's plan. Only their contents read records.
#[derive(Debug)]
pub struct PlanParts<'a> {
    local: &'a LocalState,
    state: &'a State,
    host: &'a str,
    outline: Rc<PlanOutline>,
    local_generation: u64,
}

impl<'a> PlanParts<'a> {
    /// `state` is the committed one, which the generations of `local` describe.
    pub fn new(local: &'a LocalState, state: &'a State, host: &'a str) -> PlanParts<'a> {
        let generation = |outline: &PlanOutline| local.generations.of(&outline.local_topics);
        let (local_generation, outline) =
            local
                .plans
                .outlines
                .get_with_generation(Topic::Host(host).id(), generation, || plan::outline(state, host));
        PlanParts { local, state, host, outline, local_generation }
    }

    /// All topics that a part depends on. The host's own comes first.
    pub fn topics(&self) -> Vec<TopicId> {
        [&[Topic::Host(self.host).id()], &self.outline.local_topics[..], &self.outline.remote_topics].concat()
    }

    /// The generation of all that it has of other hosts.
    pub fn remote_generation(&self) -> u64 {
        self.local.generations.of(&self.outline.remote_topics)
    }

    /// The generation of all that is on the host itself.
    pub fn local_generation(&self) -> u64 {
        self.local_generation
    }

    /// The tunnel addresses of all hosts.
    pub fn peers(&self, has: Has<'_>) -> Part<Vec<IpAddr>> {
        let generation = digest(&("peers", self.outline.is_known, self.generation(Topic::Peers)));
        Part::new(generation, has, || plan::peers(self.state, &self.outline))
    }

    pub fn networks(&self, has: Has<'_>) -> Vec<Part<Network>> {
        let bridges = self.state.network.hosts.get(self.host).map(|host| &host.bridges);
        let part = |(id, is_tunnelled): &(String, bool)| {
            let ports = Topic::NetworkPorts(id).id();
            let of_ports =
                if *is_tunnelled { self.local.generations.of(&[ports, Topic::Peers.id()]) } else { 0 };
            let generation = digest(&("network", id, self.generation(Topic::Network(id)), of_ports, bridges));
            Part::new(generation, has, || {
                let remotes =
                    self.local.plans.remotes.get(ports, |_| of_ports, || plan::remotes(self.state, id));
                plan::network(self.state, self.host, id, &remotes)
            })
        };
        self.outline.networks.iter().map(part).collect()
    }

    /// Its security groups.
    pub fn groups(&self, has: Has<'_>) -> Vec<Part<Group>> {
        let part = |group: &GroupUse| {
            let id = &group.id;
            let topic = Topic::GroupMembers(&group.id);
            let of_rules = group.needs_rules.then(|| self.generation(Topic::Group(id)));
            let of_members = group.needs_members.then(|| self.generation(topic));
            let members = || {
                let make = || plan::members(self.state, id);
                self.local.plans.members.get(topic.id(), |_| self.generation(topic), make).to_vec()
            };
            Part::new(digest(&("group", id, of_rules, of_members)), has, || {
                plan::group(self.state, group, members)
            })
        };
        self.outline.groups.iter().map(part).collect()
    }

    fn generation(&self, topic: Topic<'_>) -> u64 {
        self.local.generations.of(&[topic.id()])
    }
}
