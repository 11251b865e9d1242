//! Load balancers on the simulated hosts. Their namespaces outlive the agent, but not the power. No address
//! ever has two holders, unless an administrator has vouched for a host that lived, or a host was cut off
//! while its agent was dead: such a host cannot close itself.

use crate::servers::id_of;
use crate::world::World;
use host_state::Told;
use hostnet_core::balancer::{Balancer, Report};
use http_core::Method::{Delete, Get, Post, Put};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

const BALANCERS: &str = "/load-balancer/v2/lbaas/loadbalancers";
/// The connection of an agent that is cut off breaks after so long, so it never gets that poll's answer.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// It has closed its host after so long: 5 s of search for a member and 2 s of probes follow.
const ISOLATION: Duration = Duration::from_secs(10);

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
    pub news: BTreeMap<String, Report>,
    cut_since: Option<Duration>,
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

    pub fn is_busy(&self) -> bool {
        self.coming.is_some()
    }

    pub fn acknowledge(&mut self, told: &Told) {
        self.news.retain(|id, report| told.balancers.get(id) != Some(report));
    }

    fn apply(&mut self, balancers: &[Balancer]) {
        let is_kept =
            |b: &&Balancer| !b.is_withdrawn() || self.confirms_early && self.held.contains_key(&b.id);
        self.held = balancers.iter().filter(is_kept).map(|b| (b.id.clone(), b.address)).collect();
        let applied: BTreeMap<_, _> =
            balancers.iter().map(|b| (b.id.clone(), Report::as_desired(b))).collect();
        self.news.extend(applied.clone().into_iter().filter(|(id, new)| self.applied.get(id) != Some(new)));
        self.applied = applied;
    }
}

impl World {
    pub fn use_balancers(&mut self) {
        self.hosts.iter_mut().for_each(|host| host.balancers.is_in_use = true);
    }

    /// One step of all hosts' balancers.
    pub fn run_balancers(&mut self) {
        let (now, mut holders) = (self.now, BTreeMap::new());
        let hosts = self.state().map(|state| state.balancer.placements.clone());
        let fenced = self.state().map(|state| state.compute.fences.clone());
        for host in &mut self.hosts {
            let (own, is_cut) = (&mut host.balancers, host.cut_until > now);
            own.cut_since = is_cut.then(|| own.cut_since.unwrap_or(now));
            if own.is_in_use && own.cut_since.is_some_and(|since| now - since >= SILENCE_MAX) {
                host.waits = None;
            }
            if host.agent.is_none() {
                (own.coming, own.applied, own.news) = Default::default();
                own.is_excused |= is_cut;
            } else if let Some((_, balancers)) = own.coming.take_if(|(done, _)| *done <= now) {
                own.apply(&balancers);
            } else if own.cut_since.is_some_and(|since| now - since >= ISOLATION) && !own.held.is_empty() {
                own.apply(&[]);
                host.wanted.version.clear();
            }
            if !host.has_power {
                own.held.clear();
            }
            let is_own = |id: &String| {
                hosts.as_ref().is_some_and(|all| all.get(id).is_some_and(|p| p.host == host.name))
            };
            let is_fenced = fenced.as_ref().is_none_or(|all| all.get(&host.name).is_some());
            own.is_excused &=
                is_cut || is_fenced || host.agent.is_none() || own.is_busy() || !own.held.keys().all(is_own);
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

    /// A balancer is made, changed, moved or deleted. No address is used twice, as in a subnet with room.
    pub fn balancer_deed(&mut self, network: &str, number: u8) {
        let all = self.balancers();
        let path =
            all.get(self.dice.index(all.len())).map(|b| format!("{BALANCERS}/{}", b["id"].as_str().unwrap()));
        match (self.dice.below(8), path) {
            (0..=2, Some(path)) => drop(self.ok(Put, &format!("{path}/failover"), Value::Null)),
            (3, Some(path)) => {
                drop(self.ok(Put, &path, json!({"loadbalancer": {"name": number.to_string()}})))
            }
            (4, Some(path)) => drop(self.ok(Delete, &path, Value::Null)),
            _ if all.len() < 4 => {
                let new =
                    json!({"vip_network_id": network, "vip_address": format!("10.1.0.{}", 100 + number)});
                let status = self.ask(Post, BALANCERS, json!({"loadbalancer": new})).status;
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
    let mut w = World::new(1, 2, libvirt_core::Temper::GOOD);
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
