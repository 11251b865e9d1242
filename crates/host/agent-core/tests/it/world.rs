//! [`World`]: one member of the cloud, hosts with agents and fake hypervisors, and the disks of a cluster, on
//! one clock that nobody waits for.

use agent_core::{Agent, Storage};
use cloud_core::compute::{BEFORE_RESIZE, DiskOrder};
use cloud_core::identity::First;
use cloud_core::jobs::{Order as Job, Outcome, Turn};
use cloud_core::{Cloud, CloudEffect, CloudEvent, Done, Edge, Options, Work, image, volume};
use dice::Dice;
use host_state::{Facts, Seen, Told, Wanted};
use http_core::{Answer, Method, Request};
use libvirt_core::{Fake, Hypervisor, Manner, Order, Report, Secret, Temper};
use replica::{Effect, Event, Machine, QuorumInfo, Stored};
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use types::Utime;
use uuid::Uuid;

const STEP: Duration = Duration::from_millis(200);
const TICK: u32 = 25;
const SECRET: Uuid = Uuid::from_u128(7);
/// A ticket that no agent uses.
const OWN_TICKET: u64 = u64::MAX;

pub struct Host {
    pub name: String,
    secret: String,
    pub fake: Fake,
    /// `None` while it is dead.
    pub agent: Option<Agent>,
    version: String,
    /// The request that waits for another state.
    waits: Option<u64>,
    facts_told: bool,
    /// News that the cloud has not heard, by the server.
    news: BTreeMap<String, Seen>,
}

pub struct World {
    cloud: Cloud,
    /// The keys that outlive the cloud's process.
    durable: Stored,
    /// Of a thousand proposals so many are the last deed of the cloud's process.
    pub mortal: u64,
    /// Images of the pool `volumes`, each with its GiB.
    pub volumes: BTreeMap<String, u64>,
    /// Those without an exclusive lock.
    pub lockless: std::collections::BTreeSet<String>,
    /// Images whose clients were shut out, with their pools.
    pub fenced: std::collections::BTreeSet<String>,
    /// The storage answers nothing before this time.
    pub stalled: Duration,
    /// The storage refuses every order for good.
    pub broken: bool,
    /// Orders that the storage was given.
    pub ordered: u64,

    start: Utime,
    pub now: Duration,
    steps: u32,
    pub dice: Dice,
    pub hosts: Vec<Host>,
    /// Images of the pool `vms`, each with its size and whether it has the snapshot of a resize.
    pub disks: BTreeMap<String, (u64, bool)>,
    /// Of a thousand orders for disks so many fail.
    pub clumsy: u64,
    jobs: Vec<(Duration, u64, Job)>,
    answers: BTreeMap<u64, Answer>,
    last: u64,
    pub admin: String,
}

fn storage() -> Storage {
    Storage {
        user: "cinder".into(),
        secret: SECRET,
        monitors: vec![("127.0.0.1".into(), 6789)],
        accelerated: false,
        consoles: "/tmp".into(),
        client_lib: None,
    }
}

fn load(keys: &Stored) -> Cloud {
    let options = Options { expiration: 10_000_000, ..Options::default() };
    Cloud::load(keys.clone(), ["a".to_owned()].into(), &[1; 32], options, [2; 32])
}

impl World {
    pub fn new(seed: u64, hosts: usize, temper: Temper) -> World {
        let start = Utime::from_secs(1_800_000_000);
        let first = First { now: start, dice: [5; 32], password: "hash".into(), region: "RegionOne".into() };

        let keys = Cloud::first(&[1; 32], &first);
        let mut w = World {
            cloud: load(&keys),
            durable: keys,
            mortal: 0,
            volumes: BTreeMap::new(),
            lockless: Default::default(),
            fenced: Default::default(),
            stalled: Duration::ZERO,
            broken: false,
            ordered: 0,
            start,
            now: Duration::from_secs(100),
            steps: 0,
            dice: Dice::new(seed),
            hosts: Vec::new(),
            disks: BTreeMap::new(),
            clumsy: 0,
            jobs: Vec::new(),
            answers: BTreeMap::new(),
            last: 0,
            admin: String::new(),
        };
        w.elect();
        w.login();
        for n in 0..hosts {
            let name = format!("node-{n}");
            let made = w.ok(Method::Post, "/compute/agents", json!({"agent": {"host": name}}));
            let secret = made["agent"]["secret"].as_str().unwrap().to_owned();
            let mut fake = Fake::new(seed + n as u64, temper, Manner::default());
            keep_secret(&mut fake, w.now);
            let agent = Some(Agent::new(storage()));
            w.hosts.push(Host {
                name,
                secret,
                fake,
                agent,
                version: String::new(),
                waits: None,
                facts_told: false,
                news: BTreeMap::new(),
            });
        }
        w
    }

    fn elect(&mut self) {
        self.event(Event::Quorum(QuorumInfo::alone("a", 1, self.start)));
        self.event(Event::Readable(true));
    }

    /// The cloud's process is killed, and starts again. Its orders may have been carried out.
    pub fn kill_cloud(&mut self) {
        for (_, _, order) in std::mem::take(&mut self.jobs) {
            if self.dice.one_in(2) {
                self.carry_out(&order);
            }
        }
        self.answers.clear();
        self.hosts.iter_mut().for_each(|h| h.waits = None);
        self.cloud = load(&self.durable);
        self.elect();
    }

    /// As a cloud that an earlier release has made. Nothing may need level 2 yet.
    pub fn go_back_to_level_1(&mut self) {
        self.durable.remove(replica::level::KEY);
        self.kill_cloud();
    }

    fn time(&self) -> Utime {
        self.start + self.now
    }

    fn event(&mut self, event: Event<Edge, CloudEvent>) {
        let mut queue = VecDeque::from([event]);
        while let Some(event) = queue.pop_front() {
            for effect in self.cloud.handle(self.time(), event) {
                match effect {
                    Effect::Propose(p) => {
                        let dies = self.dice.chance(self.mortal);
                        if !dies || self.dice.one_in(2) {
                            for (key, value) in p.batch.changes.clone() {
                                match value {
                                    Some(value) => self.durable.insert(key, value),
                                    None => self.durable.remove(&key),
                                };
                            }
                        }
                        if dies {
                            return self.kill_cloud();
                        }
                        queue.push_back(Event::Committed(p));
                    }
                    Effect::Own(CloudEffect::Answer(number, answer)) => {
                        drop(self.answers.insert(number, answer))
                    }
                    Effect::Own(CloudEffect::Work(number, Work::Check { .. })) => {
                        queue.push_back(Event::Own(CloudEvent::Done(number, Done::Check(true))));
                    }
                    Effect::Own(CloudEffect::Job(Turn::Begin(number, order))) => {
                        let at = self.now + self.dice.up_to(Duration::from_secs(2));
                        self.jobs.push((at, number, order));
                        self.ordered += 1;
                    }
                    // (An order that has begun ends in its own time.)
                    Effect::Own(CloudEffect::Job(Turn::End(_))) => {}
                    other => panic!("nobody expects {other:?}"),
                }
            }
        }
    }

    /// Sends a request; the answer may come later.
    fn send(&mut self, method: Method, target: &str, token: &str, version: &str, body: &Value) -> u64 {
        let request = self.request(method, target, token, version, body);
        self.event(Event::Own(CloudEvent::Request(self.last, request)));
        self.last
    }
    fn request(&mut self, method: Method, target: &str, token: &str, version: &str, body: &Value) -> Request {
        self.last += 1;
        let mut r = Request::new(method, target);
        r.id = format!("req-{}", self.last);
        r.dice[..8].copy_from_slice(&self.last.to_le_bytes());
        r.headers = vec![
            ("x-auth-token".into(), token.into()),
            (levels::HEADER.into(), Cloud::NEWEST_LEVEL.to_string()),
        ];
        if !version.is_empty() {
            r.headers.push(("openstack-api-version".into(), version.into()));
        }
        r.host = "http://cloud".into();
        r.body = if body.is_null() { String::new().into() } else { body.to_string().into() };
        r
    }
    /// Asks until there is an answer: the cloud may be killed before it gives one.
    pub fn ask(&mut self, method: Method, target: &str, body: Value) -> Answer {
        let (token, key) = (self.admin.clone(), self.last.to_string());
        let version = if target.starts_with("/volume") { "volume 3.70" } else { "compute 2.79" };
        for _ in 0..20 {
            let mut request = self.request(method, target, &token, version, &body);
            request.headers.push(("idempotency-key".into(), key.clone()));
            self.event(Event::Own(CloudEvent::Request(self.last, request)));
            if let Some(answer) = self.answers.remove(&self.last) {
                return answer;
            }
        }
        panic!("no answer to {target}")
    }
    /// The same with a microversion: its second number.
    pub fn call(&mut self, method: Method, target: &str, service: &str, minor: &str, body: &Value) -> Answer {
        let (token, major) = (self.admin.clone(), if service == "compute" { 2 } else { 1 });
        let number = self.send(method, target, &token, &format!("{service} {major}.{minor}"), body);
        self.answers.remove(&number).unwrap_or_else(|| panic!("no answer to {target}"))
    }
    pub fn ok(&mut self, method: Method, target: &str, body: Value) -> Value {
        let answer = self.ask(method, target, body);
        assert!(answer.status < 300, "{method:?} {target}: {}", String::from_utf8_lossy(&answer.body));
        answer.value()
    }
    fn login(&mut self) {
        let user = json!({"name": "admin", "domain": {"id": "default"}, "password": "x"});
        let body = json!({"auth": {
            "identity": {"methods": ["password"], "password": {"user": user}},
            "scope": {"project": {"name": "admin", "domain": {"id": "default"}}},
        }});
        let number = self.send(Method::Post, "/identity/v3/auth/tokens", "", "", &body);
        let answer = self.answers.remove(&number).unwrap();
        self.admin = answer.header("x-subject-token").unwrap().to_owned();
    }

    /// The host loses its power, and its agent with it.
    pub fn power_cut(&mut self, n: usize) {
        self.hosts[n].fake.power_cut(self.now);
        self.kill_agent(n);
    }
    /// The host forgets all domains, as one with `--fake` does when its agent ends.
    pub fn wipe(&mut self, n: usize, temper: Temper) {
        self.hosts[n].fake = Fake::new(self.dice.roll(), temper, Manner::default());
        self.kill_agent(n);
    }
    pub fn kill_agent(&mut self, n: usize) {
        self.hosts[n].fake.hang_up(self.now, Manner::default());
        self.hosts[n].agent = None;
    }
    pub fn revive(&mut self, n: usize) {
        let host = &mut self.hosts[n];
        if host.agent.is_none() {
            host.agent = Some(Agent::new(storage()));
            host.news.clear();
            // (Its request at the cloud waits for nobody any more.)
            (host.version, host.waits, host.facts_told) = (String::new(), None, false);
        }
    }
    pub fn set_temper(&mut self, temper: Temper) {
        self.hosts.iter_mut().for_each(|h| h.fake.set_temper(temper));
    }

    /// The state of a host's domains.
    pub fn domains(&self, n: usize) -> BTreeMap<String, libvirt_core::Machine> {
        self.hosts[n].fake.machines().into_iter().map(|(id, m)| (id.to_string(), m)).collect()
    }

    /// Some time passes.
    pub fn run(&mut self, steps: u32) {
        for _ in 0..steps {
            self.now += STEP;
            self.steps += 1;
            if self.steps.is_multiple_of(TICK) {
                let mut dice = [0; 32];
                self.dice.fill(&mut dice);
                self.event(Event::Own(CloudEvent::Tick(dice)));
            }

            self.work_on_disks();
            (0..self.hosts.len()).for_each(|n| self.host(n));
        }
    }

    /// Work in Ceph takes its time, and fails now and then.
    fn work_on_disks(&mut self) {
        while let Some(due) = self.jobs.iter().position(|(at, ..)| self.stalled.max(*at) <= self.now) {
            let (_, number, order) = self.jobs.remove(due);
            let fails = self.broken || self.dice.chance(self.clumsy);
            // (An order that fails may have done its work.)
            let done = if !fails || self.dice.one_in(2) { self.carry_out(&order) } else { Outcome::Done };
            let why = "the seed wants it so".to_owned();
            let outcome = if fails { Outcome::Failed { why, again: !self.broken } } else { done };
            self.event(Event::Own(CloudEvent::JobDone(number, outcome)));
        }
    }
    fn carry_out(&mut self, order: &Job) -> Outcome {
        match order {
            Job::Disks(order) => self.work_on(order),
            Job::Volume(volume::Order::Sweep) => return Outcome::Later(Duration::from_secs(300)),
            Job::Image(image::Order::Disk { .. } | image::Order::Copy { .. }) => {
                let (checksum, sha512) = ("0".repeat(32), "0".repeat(128));
                return Outcome::Stored(image::Content {
                    size: 1 << 30,
                    virtual_size: 1 << 30,
                    checksum,
                    sha512,
                });
            }
            Job::Volume(volume::Order::Create { volume, size, .. }) => {
                self.volumes.insert(volume.clone(), *size);
            }
            Job::Volume(volume::Order::Extend { volume, size }) => {
                *self.volumes.get_mut(volume).unwrap() = *size
            }
            Job::Volume(volume::Order::Share { volume, shared: true }) => {
                self.lockless.insert(volume.clone());
            }
            Job::Volume(volume::Order::Share { volume, shared: false }) => {
                self.lockless.remove(volume);
            }
            Job::Volume(volume::Order::Delete { volume }) => {
                self.volumes.remove(volume);
            }
            Job::Volume(_) | Job::Image(_) => {}
        }
        Outcome::Done
    }
    fn work_on(&mut self, order: &DiskOrder) {
        match order {
            DiskOrder::Make(all) => {
                for d in all {
                    self.disks.entry(d.name.clone()).or_insert((d.bytes, false));
                }
            }
            DiskOrder::Config { name, content, .. } => {
                let bytes = host_state::drive::image(&content.as_ref().unwrap().files(&[0; 512]));
                self.disks.insert(name.clone(), (bytes.len() as u64, false));
            }
            DiskOrder::Grow { name, bytes } => {
                let disk = self.disks.get_mut(name).unwrap_or_else(|| panic!("{name}: no such disk"));
                *disk = (disk.0.max(*bytes), true);
            }
            DiskOrder::GoBack { name } | DiskOrder::Forget { name } => {
                self.disks.get_mut(name).unwrap_or_else(|| panic!("{BEFORE_RESIZE} of {name}")).1 = false;
            }
            DiskOrder::Fence(images) => self.fenced.extend(images.clone()),
            DiskOrder::Remove(names) => self.disks.retain(|name, _| !names.contains(name)),
        }
    }

    fn host(&mut self, n: usize) {
        let now = self.now;
        // (The hypervisor goes on while its agent is dead; nobody hears it.)
        let mut reports = Vec::new();
        while let Some(report) = self.hosts[n].fake.poll(now) {
            reports.push(report);
        }
        // (The key has to be there again after each new connection, as the agent's shell does it.)
        let is_lost = |r: &Report| matches!(r, Report::Connected(_) | Report::Done(OWN_TICKET, Err(_)));
        if reports.iter().any(is_lost) {
            keep_secret(&mut self.hosts[n].fake, now);
        }
        let Some(mut agent) = self.hosts[n].agent.take() else { return };
        reports.into_iter().for_each(|r| agent.report(now, r));
        self.listen(n, &mut agent);
        agent.tick(now);
        while let Some((ticket, order)) = agent.poll_order() {
            self.hosts[n].fake.ask(now, ticket, order);
        }
        self.hosts[n].news.extend(agent.poll_news().into_iter().map(|seen| (seen.id.clone(), seen)));
        let servers: Vec<Seen> = self.hosts[n].news.values().cloned().collect();
        let is_time = self.steps.is_multiple_of(TICK);
        if !servers.is_empty() || is_time || !self.hosts[n].facts_told {
            let facts = Facts {
                address: "127.0.0.1".into(),
                vcpus: 4,
                memory_mib: 8192,
                disk_gib: 100,
                hypervisor: "QEMU".into(),
                version: 7_002_022,
                ..Facts::default()
            };
            let host = (!self.hosts[n].facts_told).then_some(facts);
            let told = serde_json::to_value(Told { host, servers, ..Told::default() }).unwrap();
            let (path, secret) =
                (format!("/compute/agents/{}/told", self.hosts[n].name), self.hosts[n].secret.clone());
            let number = self.send(Method::Post, &path, &secret, "", &told);
            if let Some(answer) = self.answers.remove(&number) {
                assert_eq!(answer.status, 204, "{}", answer.value());
                self.hosts[n].facts_told = true;
                self.hosts[n].news.clear();
            }
        }
        self.hosts[n].agent = Some(agent);
    }

    /// The long request for another state.
    fn listen(&mut self, n: usize, agent: &mut Agent) {
        let number = match self.hosts[n].waits {
            Some(number) => number,
            None => {
                let h = &self.hosts[n];
                let path = format!("/compute/agents/{}/state?version={}", h.name, h.version);
                let secret = h.secret.clone();
                self.send(Method::Get, &path, &secret, "", &Value::Null)
            }
        };
        self.hosts[n].waits = Some(number);
        let Some(answer) = self.answers.remove(&number) else { return };
        self.hosts[n].waits = None;
        if answer.status == 304 {
            return;
        }
        assert_eq!(answer.status, 200, "{}", answer.value());
        let wanted: Wanted = serde_json::from_slice(&answer.body).unwrap();
        self.hosts[n].version.clone_from(&wanted.version);
        agent.wanted(self.now, wanted);
    }
}

fn keep_secret(fake: &mut Fake, now: Duration) {
    let value = libvirt_core::Hidden::new(b"key".to_vec());
    let secret = Secret { uuid: SECRET, usage: "ceph".into(), value, on_disk: true };
    fake.ask(now, OWN_TICKET, Order::Keep(secret));
}
