//! Load balancers on the simulated hosts. Their namespaces outlive the agent, but not the power. No address
//! ever has two holders, unless an administrator has vouched for a host that lived, or a host's agent was
//! dead or frozen while the host was cut off or lost its guests: such a host cannot close itself.
//!
//! The agent's own [`Isolation`] decides when a host closes. No connection breaks in a cut, so the answers
//! that were on their way arrive when it ends.

use crate::faults::Fault;
use crate::servers::id_of;
use crate::world::World;
use agent_core::{Closing, Contact, Isolation};
use host_state::{AgentReport, DesiredHostState};
use hostnet_core::balancer::{Balancer, Report};
use http_core::Method::{Delete, Get, Post, Put};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

const BALANCERS: &str = "/load-balancer/v2/lbaas/loadbalancers";
/// A probe of a machine that does not answer takes so long.
const PROBE_TIME: Duration = Duration::from_secs(2);

/// A round of probes that is under way.
struct Probes {
    ends: Duration,
    do_members_answer: bool,
    peers: Vec<bool>,
}

/// One host's balancers.
#[derive(Default)]
pub struct Namespaces {
    /// The simulation makes balancers.
    pub is_in_use: bool,
    /// The addresses that the kernel has, by the balancers' ids.
    held: BTreeMap<String, IpAddr>,
    /// The desired state, while the agent works on it.
    coming: Option<(Duration, Vec<Balancer>)>,
    applied: BTreeMap<String, Report>,
    pub unreported: BTreeMap<String, Report>,
    pub isolation: Isolation,
    /// When the open report was sent.
    pub reported_at: Duration,
    /// As it was when the open poll was sent.
    contact: Contact,
    probes: Option<Probes>,
    /// It may hold what has moved away, until it next hears of the cloud.
    pub is_excused: bool,
    /// An administrator says that it is down.
    pub is_vouched_for: bool,
    /// A planted bug: it confirms a withdrawal, and removes the balancer only with its next state.
    pub confirms_early: bool,
}

impl Namespaces {
    /// The agent has got a desired state. It takes no next one before it is done.
    pub fn desire(&mut self, done: Duration, balancers: &[Balancer]) {
        self.coming = Some((done, balancers.to_vec()));
    }

    pub fn restart_agent(&mut self) {
        self.isolation = Isolation::new(self.isolation.known_peers().to_vec());
        self.probes = None;
    }

    pub fn note_poll(&mut self) {
        self.contact = self.isolation.contact();
    }

    pub fn admit(&mut self, now: Duration, desired: &DesiredHostState) -> bool {
        self.isolation.admit(now, self.contact, desired)
    }

    /// Probes when that is due. Says how a host that finds itself cut off must close.
    fn watch(&mut self, now: Duration, do_members_answer: bool, reachable: &[IpAddr]) -> Option<Closing> {
        if self.probes.is_none() && self.isolation.probe_at() <= now {
            let peers = self.isolation.peers().iter().map(|peer| reachable.contains(peer)).collect();
            self.probes = Some(Probes { ends: now + PROBE_TIME, do_members_answer, peers });
        }

        let probes = self.probes.take_if(|probes| probes.ends <= now)?;
        self.isolation.probed(now, &[probes.do_members_answer], &probes.peers)
    }

    pub fn is_busy(&self) -> bool {
        self.coming.is_some()
    }

    pub fn acknowledge(&mut self, agent_report: &AgentReport) {
        self.unreported.retain(|id, report| agent_report.balancers.get(id) != Some(report));
    }

    fn apply(&mut self, balancers: &[Balancer]) {
        let is_kept =
            |b: &&Balancer| !b.is_withdrawn() || self.confirms_early && self.held.contains_key(&b.id);
        self.held = balancers.iter().filter(is_kept).map(|b| (b.id.clone(), b.address)).collect();

        let applied: BTreeMap<_, _> =
            balancers.iter().map(|b| (b.id.clone(), Report::as_desired(b))).collect();
        self.unreported
            .extend(applied.clone().into_iter().filter(|(id, new)| self.applied.get(id) != Some(new)));
        self.applied = applied;
    }
}

impl World {
    pub fn use_balancers(&mut self) {
        self.hosts.iter_mut().for_each(|host| host.balancers.is_in_use = true);
    }

    /// One step of all hosts' balancers.
    pub fn run_balancers(&mut self) {
        let now = self.now;
        let mut holders = BTreeMap::new();
        let hosts = self.state().map(|state| state.balancer.placements.clone());

        let fenced = self.state().map(|state| state.compute.fences.clone());
        for n in 0..self.hosts.len() {
            let is_cut = !self.reaches_cloud(n);
            let others = (0..self.hosts.len()).filter(|other| self.reaches_host(n, *other));
            let reachable: Vec<IpAddr> = others.map(|other| self.hosts[other].address).collect();

            let host = &mut self.hosts[n];
            let own = &mut host.balancers;
            if host.agent.is_none() {
                (own.coming, own.applied, own.unreported) = Default::default();
                own.is_excused |= is_cut || host.faults.has(Fault::NoInbound);
            } else if host.faults.is_frozen() {
                own.is_excused |= is_cut || host.faults.has(Fault::NoInbound);
            } else if let Some((_, balancers)) = own.coming.take_if(|(done, _)| *done <= now) {
                own.apply(&balancers);
            } else if !own.is_busy()
                && let Some(closing) = own.watch(host.faults.clock(now), !is_cut, &reachable)
            {
                match closing {
                    Closing::State(closed) => own.apply(&closed.network.balancers),
                    Closing::Leftovers => own.apply(&[]),
                }
                own.isolation.closed();
                host.waits = None;
                host.desired.version.clear();
            }

            if !host.has_power {
                own.held.clear();
            }

            let is_own = |id: &String| {
                hosts.as_ref().is_some_and(|all| all.get(id).is_some_and(|p| p.host == host.name))
            };
            let is_fenced = fenced.as_ref().is_none_or(|all| all.get(&host.name).is_some());
            let is_agent_gone = host.agent.is_none() || host.faults.is_frozen();
            own.is_excused &=
                is_cut || is_fenced || is_agent_gone || own.is_busy() || !own.held.keys().all(is_own);
            own.is_excused |= own.is_vouched_for;

            for held in own.held.iter().filter(|_| !own.is_excused) {
                let other = holders.insert(held.1.to_owned(), host.name.clone());
                assert!(other.is_none(), "{held:?} has two holders at {now:?}: {} and {other:?}", host.name);
            }
        }
    }

    fn balancers(&mut self) -> Vec<Value> {
        serde_json::from_value(self.ok(Get, BALANCERS, Value::Null)["loadbalancers"].take()).unwrap()
    }

    /// A balancer is made, changed, moved or deleted. Few addresses are used, so each is used again soon.
    pub fn balancer_deed(&mut self, network: &str, number: u8) {
        let all = self.balancers();
        let path =
            all.get(self.rng.index(all.len())).map(|b| format!("{BALANCERS}/{}", b["id"].as_str().unwrap()));
        match (self.rng.below(8), path) {
            (0..=2, Some(path)) => drop(self.ok(Put, &format!("{path}/failover"), Value::Null)),
            (3, Some(path)) => {
                drop(self.ok(Put, &path, json!({"loadbalancer": {"name": number.to_string()}})))
            }
            (4, Some(path)) => drop(self.ok(Delete, &path, Value::Null)),
            _ if all.len() < 4 => {
                let new =
                    json!({"vip_network_id": network, "vip_address": format!("10.1.0.{}", 100 + number % 5)});
                let status = self.api_request(Post, BALANCERS, json!({"loadbalancer": new})).status;
                assert!(matches!(status, 201 | 409), "{status}");
            }
            _ => {}
        }
    }

    /// Each balancer is active, and on its host alone.
    pub fn check_balancers(&mut self) -> Result<(), String> {
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let shown =
            self.balancers().into_iter().map(|b| [&b["id"], &b["host"], &b["provisioning_status"]].map(text));
        let mut shown: Vec<_> = shown.collect();

        let held = self
            .hosts
            .iter()
            .flat_map(|h| h.balancers.held.keys().map(|id| [id, &h.name, "ACTIVE"].map(str::to_owned)));
        let mut held: Vec<_> = held.collect();
        shown.sort();
        held.sort();

        if shown == held {
            Ok(())
        } else {
            Err(format!("the balancers are {shown:?}, and the hosts have {held:?}"))
        }
    }
}

#[test]
fn a_balancer_is_in_error_without_a_host_and_leaves_one_that_fails() {
    let mut w = World::new(1, 2, libvirt_core::FaultProfile::GOOD);
    let network = id_of(&w.ok(Post, "/network/v2.0/networks", json!({"network": {}})));
    w.ok(
        Post,
        "/network/v2.0/subnets",
        json!({"subnet": {"network_id": network, "ip_version": 4, "cidr": "10.1.0.0/24"}}),
    );

    let mut made = w.ok(Post, BALANCERS, json!({"loadbalancer": {"vip_network_id": network}}));
    assert_eq!(made["loadbalancer"]["provisioning_status"].take(), "ERROR");
    w.run(25);
    w.check_balancers().unwrap();
    assert_eq!(w.balancers()[0]["host"], "node-0");

    w.kill_agent(0);
    w.run(5 * 40);
    assert_eq!(w.balancers()[0]["host"], "node-0", "its machine answers");

    w.power_cut(0);
    w.run(5 * 60);
    w.check_balancers().unwrap();
    assert_eq!(w.balancers()[0]["host"], "node-1");
}

/// Two hosts that are up, and a network.
fn world_with_network() -> (World, String) {
    let mut w = World::new(1, 2, libvirt_core::FaultProfile::GOOD);
    w.use_balancers();
    let network = id_of(&w.ok(Post, "/network/v2.0/networks", json!({"network": {}})));
    let subnet = json!({"network_id": network, "ip_version": 4, "cidr": "10.1.0.0/24"});
    w.ok(Post, "/network/v2.0/subnets", json!({"subnet": subnet}));
    w.run(50);
    (w, network)
}

#[test]
fn a_late_desired_state_does_not_start_a_balancer_that_has_moved() {
    let (mut w, network) = world_with_network();
    w.hosts[0].cut_until = w.now + Duration::from_secs(60);
    w.ok(Post, BALANCERS, json!({"loadbalancer": {"vip_network_id": network}}));
    assert_eq!(w.balancers()[0]["host"], "node-0");

    w.run(5 * 90);
    w.check_balancers().unwrap();
    assert_eq!(w.balancers()[0]["host"], "node-1");
}

#[test]
fn a_cut_of_any_length_leaves_one_holder() {
    for seconds in (8..30).step_by(2) {
        let (mut w, network) = world_with_network();
        w.ok(Post, BALANCERS, json!({"loadbalancer": {"vip_network_id": network}}));
        w.run(10);

        w.hosts[0].cut_until = w.now + Duration::from_secs(seconds);
        w.run(5 * 50);
        w.check_balancers().unwrap();
    }
}

#[test]
fn an_agent_that_restarts_while_its_host_is_cut_off_removes_the_balancer() {
    let (mut w, network) = world_with_network();
    w.ok(Post, BALANCERS, json!({"loadbalancer": {"vip_network_id": network}}));
    w.run(10);
    assert_eq!(w.balancers()[0]["host"], "node-0");

    w.hosts[0].cut_until = w.now + Duration::from_secs(60);
    w.kill_agent(0);
    w.revive(0);
    w.run(5 * 50);
    w.check_balancers().unwrap();
    assert_eq!(w.balancers()[0]["host"], "node-1");
}

#[test]
fn a_deleted_balancers_address_is_taken_until_its_host_confirms_or_is_forced_down() {
    let force_down = |w: &mut World, host| crate::evacuations::force_down(w, host, true);
    for ending in [World::revive, force_down] {
        let (mut w, network) = world_with_network();
        let new = json!({"loadbalancer": {"vip_network_id": network, "vip_address": "10.1.0.9"}});
        let id = id_of(&w.ok(Post, BALANCERS, new.clone()));
        w.run(10);

        w.kill_agent(0);
        w.ok(Delete, &format!("{BALANCERS}/{id}"), Value::Null);
        w.run(5 * 30);
        assert_eq!(w.api_request(Post, BALANCERS, new.clone()).status, 409);

        ending(&mut w, 0);
        w.run(5 * 10);
        assert_eq!(w.api_request(Post, BALANCERS, new).status, 201);
    }
}
