//! [`World`]: members that agree at once, and clients that ask them. Hashing a password is done on the spot,
//! by a hash that is none.

use bytes::Bytes;
use cloud_core::identity::BootstrapOptions;
use cloud_core::image::Flow;
use cloud_core::jobs::JobTransition;
use cloud_core::members::MemberId;
use cloud_core::{Cloud, CloudEffect, CloudEvent, Edge, Options, Work, WorkResult};
use http_core::{Answer, Method, Request};
use replica::{Effect, Event, Machine, QuorumInfo};
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use types::Utime;

/// Sessions at the leader that stand for the others begin here.
const PROXY: u64 = 1 << 62;
const NAMES: [&str; 3] = ["a", "b", "c"];

pub struct World {
    pub members: Vec<Cloud>,
    pub leader: usize,
    pub now: Utime,
    /// Hashes that were computed.
    pub hashed: u32,
    /// No hash is ever done.
    pub is_hashing_stuck: bool,
    /// What the identity provider answers to each login. `None` is a refusal.
    pub provider_answer: Option<Value>,
    /// The leader's answers to other members are lost.
    pub mute: bool,
    /// Jobs of the records, each with the member that gave it (`store`).
    pub turns: Vec<(usize, JobTransition)>,
    /// The members that the leader wants in the log (`+b`), or out of it (`-b`).
    pub log_changes: Vec<String>,
    /// The flow that came with the last answer.
    pub flow: Option<Flow>,
    answers: BTreeMap<u64, Answer>,
    queue: VecDeque<(usize, Event<Edge, CloudEvent>)>,
    last: u64,
    /// The token of `admin`, for the project `admin`.
    pub admin: String,
}

fn start() -> Utime {
    Utime { sec: 1_800_000_000, nsec: 0 }
}

fn bootstrap_options() -> BootstrapOptions {
    BootstrapOptions {
        now: start(),
        random: [5; 32],
        password: "hash:secret".into(),
        region: "RegionOne".into(),
    }
}

fn worked(work: &Work) -> WorkResult {
    let text = |p: &cloud_core::Password| format!("hash:{}", String::from_utf8_lossy(p.as_bytes()));
    match work {
        Work::Hash { password, .. } => WorkResult::Hash(text(password)),
        Work::Inventory { .. } | Work::Directory(_) => WorkResult::Inventory(Ok(Vec::new())),
        Work::OpenId(..) => WorkResult::OpenId(Ok(None)),
        Work::Ldap(_) => WorkResult::Ldap(cloud_core::identity::DirectoryVerdict::Unavailable),
        Work::Tls(work) => cloud_core::fuzz::tls_without_keys(work),
        Work::Check { password, hash, .. } => WorkResult::Check(text(password) == *hash),
    }
}

impl World {
    pub fn new(members: usize) -> World {
        World::with(members, Options::default())
    }

    pub fn with(members: usize, options: Options) -> World {
        World::on(members, options, |_| {})
    }

    /// One member of a cloud as this release makes it. The others have the defaults of an upgraded one.
    pub fn strict(options: Options) -> World {
        World::on(1, options, |keys| *keys = Cloud::first_strict(&[1; 32], &bootstrap_options(), None))
    }

    /// Members on a store that `edit` has changed.
    pub fn on(members: usize, options: Options, edit: impl FnOnce(&mut replica::Stored)) -> World {
        let mut keys = Cloud::first(&[1; 32], &bootstrap_options());
        edit(&mut keys);

        let id = |n: usize| MemberId { name: NAMES[n].to_owned(), node: n as u64 + 1 };
        let member = |n| Cloud::load(keys.clone(), id(n), &[1; 32], options.clone(), [n as u8; 32]);
        let mut w = World {
            members: (0..members).map(member).collect(),
            leader: 0,
            now: start() + std::time::Duration::from_secs(100),
            hashed: 0,
            is_hashing_stuck: false,
            provider_answer: None,
            mute: false,
            turns: Vec::new(),
            log_changes: Vec::new(),
            flow: None,
            answers: BTreeMap::new(),
            queue: VecDeque::new(),
            last: 0,
            admin: String::new(),
        };

        let names: Vec<String> = NAMES[..members].iter().map(|n| (*n).to_owned()).collect();
        (0..members).for_each(|n| w.event(n, Event::Members(names.clone())));
        w.elect(0);
        w.admin = w.token("admin", "secret", Some("admin"));
        w
    }

    /// This member leads from now on.
    pub fn elect(&mut self, leader: usize) {
        self.leader = leader;
        for n in 0..self.members.len() {
            let info = QuorumInfo {
                leads: n == leader,
                leader: Some(NAMES[leader].to_owned()),
                quorum: NAMES[..self.members.len()].iter().map(|n| (*n).to_owned()).collect(),
                ..QuorumInfo::default()
            };
            self.queue.push_back((n, Event::Quorum(info)));
            self.queue.push_back((n, Event::Readable(true)));
        }

        self.settle();
    }

    pub fn event(&mut self, member: usize, event: Event<Edge, CloudEvent>) {
        self.queue.push_back((member, event));
        self.settle();
    }

    /// Time is looked at, by all members.
    pub fn tick(&mut self) {
        (0..self.members.len()).for_each(|m| self.event(m, Event::Own(CloudEvent::Tick([9; 32]))));
    }

    fn settle(&mut self) {
        while let Some((n, event)) = self.queue.pop_front() {
            for effect in self.members[n].handle(self.now, event) {
                self.effect(n, effect);
            }
        }
    }

    fn effect(&mut self, n: usize, effect: Effect<Edge, CloudEffect>) {
        match effect {
            Effect::Propose(p) => {
                for m in 0..self.members.len() {
                    self.queue.push_back((m, Event::Committed(p.clone())));
                }
            }
            Effect::Own(CloudEffect::Answer(number, answer)) => {
                self.answers.insert(number, answer);
                self.flow = None;
            }
            Effect::Own(CloudEffect::Flow(number, answer, flow)) => {
                self.answers.insert(number, answer);
                self.flow = Some(flow);
            }
            Effect::Own(CloudEffect::Work(..)) if self.is_hashing_stuck => {}
            Effect::Own(CloudEffect::Work(number, Work::OpenId(..))) => {
                let done = WorkResult::OpenId(Ok(self.provider_answer.clone()));
                self.queue.push_back((n, Event::Own(CloudEvent::Done(number, done))));
            }
            Effect::Own(CloudEffect::Work(number, work)) => {
                self.hashed += 1;
                self.queue.push_back((n, Event::Own(CloudEvent::Done(number, worked(&work)))));
            }
            Effect::Own(CloudEffect::Resume) => self.queue.push_back((n, Event::Own(CloudEvent::Resume))),
            Effect::Own(CloudEffect::Job(turn)) => self.turns.push((n, turn)),
            Effect::Forward(_, edge, msg) => {
                let session = PROXY + n as u64;
                self.queue.push_back((self.leader, Event::Opened(session, edge)));
                self.queue.push_back((self.leader, Event::Message(session, msg)));
            }
            Effect::Send(session, msg) if !self.mute => {
                self.queue.push_back(((session - PROXY) as usize, Event::Routed(1, msg)));
            }
            Effect::Send(..) | Effect::Own(CloudEffect::Membership(_)) => {}
            Effect::Admit { name, .. } => self.log_changes.push(format!("+{name}")),
            Effect::Expel(name) => self.log_changes.push(format!("-{name}")),
            other => panic!("nobody expects {other:?}"),
        }
    }

    /// A request with ids of its own, as the server makes it.
    pub fn request(
        &mut self,
        method: Method,
        target: &str,
        headers: &[(&str, &str)],
        body: &Value,
    ) -> Request {
        self.last += 1;
        let mut r = Request::new(method, target);
        r.id = format!("req-{}", self.last);
        r.random[..8].copy_from_slice(&self.last.to_le_bytes());
        r.headers = headers.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        r.body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
        r.host = "http://cloud:5000".into();
        r.port_of = "identity".into();
        r
    }

    /// Asks a member; `None` while there is no answer.
    pub fn send(&mut self, member: usize, request: Request) -> Option<Answer> {
        self.last += 1;
        let number = self.last;
        self.event(member, Event::Own(CloudEvent::Request(number, request)));
        self.answers.remove(&number)
    }

    /// An answer that came later than [`World::send`]: the oldest.
    pub fn late(&mut self) -> Option<Answer> {
        self.answers.pop_first().map(|(_, a)| a)
    }

    /// Asks the first member, with a token.
    pub fn call(&mut self, token: &str, method: Method, target: &str, body: Value) -> Answer {
        let headers = [("x-auth-token", token)];
        let headers = if token.is_empty() { &headers[..0] } else { &headers[..] };
        let request = self.request(method, target, headers, &body);
        // (Time goes on: tokens and their ends differ by microseconds.)
        self.now = self.now + std::time::Duration::from_micros(10);
        self.send(0, request).unwrap_or_else(|| panic!("no answer to {target}"))
    }

    /// The same, and it must go well.
    pub fn ok(&mut self, token: &str, method: Method, target: &str, body: Value) -> Value {
        let answer = self.call(token, method, target, body);
        assert!(answer.status < 300, "{method:?} {target}: {}", String::from_utf8_lossy(&answer.body));
        answer.value()
    }

    pub fn post(&mut self, target: &str, body: Value) -> Value {
        let admin = self.admin.clone();
        self.ok(&admin, Method::Post, target, body)
    }

    pub fn put(&mut self, target: &str) {
        let admin = self.admin.clone();
        self.ok(&admin, Method::Put, target, Value::Null);
    }

    /// Logs in; the answer.
    pub fn login(&mut self, identity: Value, scope: Value) -> Answer {
        let mut auth = json!({"identity": identity});
        if !scope.is_null() {
            auth["scope"] = scope;
        }
        self.call("", Method::Post, "/v3/auth/tokens", json!({"auth": auth}))
    }

    pub fn password(user: &str, password: &str) -> Value {
        let user = json!({"name": user, "domain": {"id": "default"}, "password": password});
        json!({"methods": ["password"], "password": {"user": user}})
    }

    /// A token of a user of the default domain, for one of its projects.
    pub fn token(&mut self, user: &str, password: &str, project: Option<&str>) -> String {
        let scope =
            project.map_or(Value::Null, |p| json!({"project": {"name": p, "domain": {"id": "default"}}}));
        let answer = self.login(World::password(user, password), scope);
        assert_eq!(answer.status, 201, "{}", String::from_utf8_lossy(&answer.body));
        answer.header("x-subject-token").unwrap().to_owned()
    }

    /// A user with the role in a new project, which have the same name; his id and the project's.
    pub fn user(&mut self, name: &str, role: &str) -> (String, String) {
        let id = |v: &Value, what: &str| v[what]["id"].as_str().unwrap().to_owned();
        let user = self.post("/v3/users", json!({"user": {"name": name, "password": "pw"}}));
        let project = self.post("/v3/projects", json!({"project": {"name": name}}));
        let user = id(&user, "user");
        let project = id(&project, "project");
        let role = self.role(role);
        self.put(&format!("/v3/projects/{project}/users/{user}/roles/{role}"));
        (user, project)
    }

    pub fn role(&mut self, name: &str) -> String {
        let admin = self.admin.clone();
        let roles = self.ok(&admin, Method::Get, &format!("/v3/roles?name={name}"), Value::Null);
        roles["roles"][0]["id"].as_str().unwrap().to_owned()
    }
}
