//! What a commit, a tick and a page cost in a small cloud and in a larger one, counted in records read.

use crate::world::World;
use cloud_core::CloudEvent;
use cloud_core::jobs::{JobOutcome, JobSpec, JobTransition};
use host_state::sync::{Mirror, SyncResponse};
use http_core::Method::{Get, Post, Put};
use http_core::{Answer, Request};
use replica::Event;
use serde_json::{Value, json};

/// More than a search for a host reads.
const HOSTS: usize = 70;
const SERVERS_PER_NETWORK: usize = 10;

/// A host's agent, as far as the cloud sees it.
pub struct Agent {
    pub name: String,
    secret: String,
    pub mirror: Mirror,
    pub version: String,
}

impl Agent {
    pub fn join(w: &mut World, n: usize) -> Agent {
        let name = format!("host-{n}");
        let made = w.post("/compute/agents", json!({"agent": {"host": name}}));
        let secret = made["agent"]["secret"].as_str().unwrap().to_owned();
        let agent = Agent { name, secret, mirror: Mirror::default(), version: String::new() };

        let facts = json!({
            "address": format!("10.0.{}.{}", n / 256, n % 256), "vcpus": 8, "memory_mib": 9000, "disk_gib": 99,
            "hypervisor": "QEMU", "version": 1,
        });
        let request = agent.request(w, "told", &json!({"host": facts}));
        assert_eq!(w.send(0, request).unwrap().status, 204);
        agent
    }

    pub fn request(&self, w: &mut World, path: &str, body: &Value) -> Request {
        let level = <levels::CloudLevel as levels::Level>::NEWEST.to_string();
        let headers = [("x-auth-token", self.secret.as_str()), (levels::HEADER, &level)];
        w.request(Post, &format!("/compute/agents/{}/{path}", self.name), &headers, body)
    }

    /// `None`: the request waits.
    pub fn poll(&self, w: &mut World, member: usize) -> Option<Answer> {
        let request = self.request(w, "sync", &json!(self.mirror.request(&self.version, Vec::new())));
        w.send(member, request)
    }

    /// Takes the present state, and leaves a request waiting.
    pub fn catch_up(&mut self, w: &mut World, member: usize) {
        while let Some(answer) = self.poll(w, member) {
            let response: SyncResponse = serde_json::from_slice(&answer.body).unwrap();
            self.version = self.mirror.apply(response.update.unwrap()).unwrap().version;
        }
    }
}

/// All servers are of one project, and in one security group whose rules name no group.
pub struct Site {
    pub w: World,
    pub agents: Vec<Agent>,
    image: String,
    group: Value,
}

impl Site {
    pub fn new(members: usize, hosts: usize) -> Site {
        let mut w = World::new(members);
        let agents = (0..hosts).map(|n| Agent::join(&mut w, n)).collect();
        let admin = w.admin.clone();
        let image = crate::images::image(&mut w, &admin, json!({}));
        w.post(
            "/compute/v2.1/flavors",
            json!({"flavor": {"id": "f", "name": "f", "ram": 64, "vcpus": 1, "disk": 4}}),
        );

        let group = w.post("/network/v2.0/security-groups", json!({"security_group": {"name": "g"}}))["security_group"].take();
        let project = group["project_id"].as_str().unwrap();
        let limits = json!({"quota_set": {"instances": 9999, "cores": 9999, "ram": 999_999}});
        w.ok(&admin, Put, &format!("/compute/v2.1/os-quota-sets/{project}"), limits);
        w.ok(&admin, Put, &format!("/network/v2.0/quotas/{project}"), json!({"quota": {"port": 9999}}));
        Site { w, agents, image, group }
    }

    pub fn network(&mut self) -> Value {
        let id = self.w.post("/network/v2.0/networks", json!({"network": {}}))["network"]["id"].take();
        self.w.post(
            "/network/v2.0/subnets",
            json!({"subnet": {"network_id": id, "ip_version": 4, "cidr": "10.1.0.0/24"}}),
        );
        id
    }

    /// The id of the first.
    pub fn create(&mut self, network: &Value, count: usize) -> String {
        let server = json!({
            "name": "s", "flavorRef": "f", "imageRef": self.image, "networks": [{"uuid": network}],
            "security_groups": [{"name": self.group["name"]}], "max_count": count,
        });
        self.w.post("/compute/v2.1/servers", json!({"server": server}))["server"]["id"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    fn make_disks(&mut self) {
        while let Some((member, turn)) = self.w.turns.pop() {
            if let JobTransition::Begin(number, JobSpec::Disks(_)) = turn {
                self.w.event(member, Event::Own(CloudEvent::JobDone(number, JobOutcome::Done)));
            }
        }
    }

    fn count(&mut self, work: impl FnOnce(&mut Site)) -> u64 {
        let before = self.w.members[0].state().visits();
        work(self);
        self.w.members[0].state().visits() - before
    }

    /// A page, and the one behind it.
    fn pages(&mut self, path: &str, name: &str) {
        let admin = self.w.admin.clone();
        let mut marker = String::new();
        for _ in 0..2 {
            let page = self.w.ok(&admin, Get, &format!("{path}limit=20{marker}"), Value::Null);
            marker = format!("&marker={}", page[name][19]["id"].as_str().unwrap());
        }
    }
}

/// The costs in a cloud with as many servers as hosts, for a user who has roles in more and more projects.
fn costs(hosts: usize) -> Vec<(&'static str, u64)> {
    let mut site = Site::new(1, hosts);
    let mut network = Value::Null;
    let role = site.w.role("member");

    let token = site.w.admin.clone();
    let admin = site.w.ok(&token, Get, "/v3/users?name=admin", Value::Null)["users"][0]["id"].take();
    let admin = admin.as_str().unwrap();
    for _ in 0..hosts / SERVERS_PER_NETWORK {
        network = site.network();
        site.create(&network, SERVERS_PER_NETWORK);
        let project =
            site.w.post("/v3/projects", json!({"project": {"name": network}}))["project"]["id"].take();
        site.w.put(&format!("/v3/projects/{}/users/{admin}/roles/{role}", project.as_str().unwrap()));
    }

    let backlog = site.count(|site| drop(site.create(&network, 1)));
    site.make_disks();
    site.agents.iter_mut().for_each(|agent| agent.catch_up(&mut site.w, 0));

    let create = site.count(|site| drop(site.create(&network, 1)));
    let woken = std::iter::from_fn(|| site.w.late()).count();
    assert!(
        (2..=SERVERS_PER_NETWORK + 2).contains(&woken),
        "only the network's hosts hear of it, not {woken}"
    );

    let unrelated = site.count(|site| drop(site.network()));
    assert_eq!(site.w.late(), None, "a new network concerns no host");

    let heartbeat = site.count(|site| {
        let request = site.agents[0].request(&mut site.w, "told", &json!({}));
        assert_eq!(site.w.send(0, request).unwrap().status, 204);
    });
    vec![
        ("a create behind others' disks", backlog),
        ("a create, with its hosts' updates", create),
        ("a commit that concerns no host", unrelated),
        ("a heartbeat", heartbeat),
        ("a tick, besides one look at each host", site.count(|site| site.w.tick()) - hosts as u64),
        ("pages of servers", site.count(|site| site.pages("/compute/v2.1/servers/detail?", "servers"))),
        (
            "pages of all servers",
            site.count(|site| site.pages("/compute/v2.1/servers?all_tenants=1&", "servers")),
        ),
        (
            "lists of failed and of busy servers",
            site.count(|site| {
                for (query, length) in [("status=ERROR", 0), ("task_state=*&limit=1", 1)] {
                    let list = site.w.ok(&token, Get, &format!("/compute/v2.1/servers?{query}"), Value::Null);
                    assert_eq!(list["servers"].as_array().unwrap().len(), length, "{query}");
                }
            }),
        ),
        ("pages of ports", site.count(|site| site.pages("/network/v2.0/ports?", "ports"))),
    ]
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_cloud_of_four_times_the_size_reads_no_more() {
    for ((what, small), (_, large)) in costs(HOSTS).into_iter().zip(costs(4 * HOSTS)) {
        println!("{what}: {small}, {large}");
        // Hosts have different servers by chance. One read of each server would add 210.
        assert!(large <= small + small / 5, "{what} reads {small} records, and in the larger cloud {large}");
    }
}
