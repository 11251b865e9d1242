//! [`Scene`]: a cloud in which two projects have one resource of each kind, and requests for all of its
//! routes. The fuzzer and the tests of rights begin there: a request for nothing ends at the first look-up.
//!
//! A request is a line: `METHOD[@minor version] path [body]`. In it `$name` is the id of a resource of the
//! first project or of the administrator, and `^name` that of the same resource of the second project.

use crate::compute::DiskJob;
use crate::identity::BootstrapOptions;
use crate::image::{self, Content, Flow};
use crate::jobs::{JobOutcome, JobSpec, JobTransition};
use crate::machine::{Cloud, CloudEffect, CloudEvent};
use crate::service::SERVICES;
use crate::volume;
use crate::wire::ClientResponse;
use cloud_state::service::May;
use cloud_state::{Ceph, Options, State, Work, WorkResult};
use host_state::{AgentReport, BalancerReport, DesiredHostState, ObservedServer};
use http_core::{Answer, Found, Method, Request, find};
use replica::{Batch, Effect, Event, Machine, QuorumInfo, Stored};
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use std::sync::LazyLock;
use std::time::Duration;
use types::Utime;

pub(super) const NOW: Utime = Utime { sec: 1_800_000_000, nsec: 0 };

fn serving(keys: Stored) -> Cloud {
    serving_with(keys, Options::default())
}

fn serving_with(keys: Stored, options: Options) -> Cloud {
    let mut c = Cloud::load(keys, crate::members::MemberId::first(), &[1; 32], options, [2; 32]);
    c.handle(NOW, Event::Quorum(QuorumInfo::alone("a", 1, NOW)));
    c.handle(NOW, Event::Readable(true));
    c.handle(NOW, Event::Own(CloudEvent::Ceph(Ceph::default())));
    c
}

/// A new cloud of one member that serves.
pub(super) fn cloud() -> Cloud {
    serving(first_keys())
}

fn first_keys() -> Stored {
    let first =
        BootstrapOptions { now: NOW, random: [5; 32], password: "p".into(), region: "RegionOne".into() };
    Cloud::first(&[1; 32], &first)
}

fn apply(batch: &Batch, keys: &mut Stored) {
    for (key, value) in &batch.changes {
        match value {
            Some(value) => keys.insert(key.clone(), value.clone()),
            None => keys.remove(key),
        };
    }
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|l| !l.starts_with('#'))
}

/// Requests that work for a member of the first project.
pub fn of_member() -> impl Iterator<Item = &'static str> {
    lines(include_str!("member.txt"))
}

/// Requests that work for an administrator alone.
pub fn of_admin() -> impl Iterator<Item = &'static str> {
    lines(include_str!("admin.txt"))
}

/// Method, minor version, path and body.
fn parts(line: &str) -> (Method, Option<&str>, &str, &str) {
    let mut words = line.splitn(3, ' ');
    let [call, target, body] = [(); 3].map(|()| words.next().unwrap_or_default());
    let (method, minor) = call.split_once('@').map_or((call, None), |(m, minor)| (m, Some(minor)));
    (Method::parse(method).unwrap_or(Method::Post), minor, target, body)
}

fn content() -> Content {
    Content {
        size: 1 << 20,
        virtual_size: 1 << 20,
        checksum: "0".repeat(32),
        sha512: "0".repeat(128),
        refusal: None,
    }
}

#[derive(Debug)]
pub struct Scene {
    cloud: Cloud,
    /// What is committed, in the scene that was furnished itself.
    keys: Option<Stored>,
    /// Ids by `$name` and `^name`. Tokens by the names of their users.
    pub names: BTreeMap<String, String>,
    /// The host reaches each desired state at once.
    pub has_agent: bool,
    /// Each job ends at once. Otherwise it goes on until [`Scene::end_job`].
    pub runs_jobs: bool,
    /// The jobs that have begun while `runs_jobs` was off, with their numbers.
    pub open_jobs: Vec<(u64, JobSpec)>,
    /// The jobs for servers' disks that were run.
    pub disk_jobs: Vec<DiskJob>,
    /// What the inspector says of each upload.
    pub refusal: Option<String>,
    count: u64,
}

/// The keys, names and count of a furnished scene. Furnishing takes longer than most tests, and a [`State`]
/// cannot leave its thread.
static FURNISHED: LazyLock<(Stored, BTreeMap<String, String>, u64)> = LazyLock::new(|| {
    let scene = Scene::furnish(first_keys()).with_namespace();
    (scene.keys.unwrap_or_default(), scene.names, scene.count)
});

impl Default for Scene {
    fn default() -> Scene {
        thread_local!(static LOADED: Cloud = serving(FURNISHED.0.clone()));
        Scene {
            cloud: serving(Stored::new()).with_state(LOADED.with(|cloud| cloud.state().clone())),
            keys: None,
            names: FURNISHED.1.clone(),
            has_agent: true,
            runs_jobs: true,
            open_jobs: Vec::new(),
            disk_jobs: Vec::new(),
            refusal: None,
            count: FURNISHED.2,
        }
    }
}

impl Scene {
    /// The same resources in a cloud at format level 1, whose upgrade is not finalized.
    pub fn at_first_level() -> Scene {
        let mut keys = first_keys();
        keys.remove(replica::level::KEY);
        Scene::furnish(keys)
    }

    /// Metadata definitions, which format level 1 cannot hold.
    fn with_namespace(mut self) -> Scene {
        let namespace = json!({
            "namespace": "k", "visibility": "public", "resource_type_associations": [{"name": "k", "prefix": "x:"}],
            "properties": {"k": {"title": "K", "type": "string"}}, "objects": [{"name": "k"}], "tags": [{"name": "k"}],
        });
        self.play("admin", &format!("POST /image/v2/metadefs/namespaces {namespace}"), "");
        self
    }

    /// The same resources after a restart with these options.
    pub fn with_options(self, options: Options) -> Scene {
        Scene { cloud: serving_with(Stored::new(), options).with_state(self.state().clone()), ..self }
    }

    /// The same resources after a change that no request makes, such as one that an older release allowed.
    pub fn with_change(self, change: impl FnOnce(&mut State)) -> Scene {
        let mut state = self.state().clone();
        change(&mut state);
        Scene { cloud: self.cloud.with_state(state), ..self }
    }

    /// Another cloud with the same resources, whose jobs begin anew.
    pub fn fork(&self) -> Scene {
        self.fork_with(Options::default())
    }

    /// The same with these options.
    pub fn fork_with(&self, options: Options) -> Scene {
        Scene {
            cloud: serving_with(Stored::new(), options).with_state(self.state().clone()),
            keys: None,
            names: self.names.clone(),
            open_jobs: Vec::new(),
            disk_jobs: Vec::new(),
            refusal: self.refusal.clone(),
            ..*self
        }
    }

    fn furnish(keys: Stored) -> Scene {
        let mut s = Scene {
            cloud: serving(keys.clone()),
            keys: Some(keys),
            names: BTreeMap::new(),
            has_agent: false,
            runs_jobs: true,
            open_jobs: Vec::new(),
            disk_jobs: Vec::new(),
            refusal: None,
            count: 0,
        };
        s.login("admin", "admin");
        s.play("admin", include_str!("common.txt"), "$");

        let is_finalized = s.state().level() >= levels::CloudLevel::V2;
        if is_finalized {
            s.play("admin", include_str!("volume_types.txt"), "$");
        }

        s.play(
            "admin",
            "GET /network/v2.0/default-security-group-rules => default-security-group-rules",
            "$",
        );

        s.has_agent = true;
        let grant =
            |user, role| format!("PUT /identity/v3/projects/$project/users/${user}/roles/$role-{role}");
        for (user, signs) in [("stranger", "$^"), ("member", "$")] {
            let project = json!({"project": {"name": user}});
            s.play("admin", &format!("POST /identity/v3/projects {project} => project"), signs);
            s.play("admin", &format!("GET /identity/v3/users/${user} => user"), signs);
            s.play("admin", &grant(user, "member"), signs);
            s.play("admin", r#"PUT /network/v2.0/quotas/$project {"quota":{"port":50}}"#, signs);
            s.login(user, user);
            s.play(user, include_str!("project.txt"), signs);

            if is_finalized {
                s.play("admin", include_str!("network_policies.txt"), signs);
                s.play(user, include_str!("volume_groups.txt"), signs);
                s.play(user, include_str!("balancers.txt"), signs);
                s.play(
                    "admin",
                    r#"PUT /volume/v3/default-types/$project {"default_type":{"volume_type":"__DEFAULT__"}}"#,
                    "",
                );
            }

            if s.state().level() >= levels::CloudLevel::V3 {
                s.play("admin", include_str!("network_vlans.txt"), signs);
            }

            if s.state().level() >= levels::CloudLevel::V4 {
                s.play(user, include_str!("secrets.txt"), signs);
                s.play("admin", r#"PUT /key-manager/v1/project-quotas/$project {"project_quotas":{}}"#, "");
            }
        }

        for user in ["reader", "admin"] {
            s.play("admin", &grant(user, user), "");
            s.login(user, "member");
        }

        s
    }

    /// From now on the user works for this project.
    pub fn login(&mut self, user: &str, project: &str) {
        let domain = json!({"id": "default"});
        let password = json!({"user": {"name": user, "domain": domain, "password": "p"}});
        let identity = json!({"methods": ["password"], "password": password});
        let scope = json!({"project": {"name": project, "domain": domain}});
        let body = json!({"auth": {"identity": identity, "scope": scope}});
        let answer = self.call("nobody", &format!("POST /identity/v3/auth/tokens {body}"));
        self.names.insert(user.into(), answer.header("x-subject-token").expect("a token").into());
    }

    /// Makes resources. `=> name` behind a line names the id in its answer, with each of the signs.
    pub fn play(&mut self, user: &str, script: &str, signs: &str) {
        for line in lines(script) {
            let (line, name) = line.split_once(" => ").unwrap_or((line, ""));
            let answer = self.call(user, line);
            assert!(answer.status < 300, "{line}: {}", String::from_utf8_lossy(&answer.body));
            if name.is_empty() {
                continue;
            }

            let mut whole = answer.value();
            // The key manager names a resource only by its URL.
            if let Some(url) = answer.header("location").filter(|_| line.contains(" /key-manager/")) {
                whole["id"] = url.rsplit('/').next().into();
            }
            let inner = whole.as_object().into_iter().flatten().map(|(_, v)| v.get(0).unwrap_or(v));
            let resources: Vec<&Value> = [&whole].into_iter().chain(inner).collect();
            for (name, key) in [(name, "id"), ("secret", "secret"), ("auth_key", "auth_key")] {
                let Some(id) = resources.iter().find_map(|t| t.get(key)) else { continue };
                let id = id.as_str().map_or_else(|| id.to_string(), str::to_owned);
                self.names.extend(signs.chars().map(|sign| (format!("{sign}{name}"), id.clone())));
            }
        }
    }

    /// The committed state.
    pub fn state(&self) -> &State {
        self.cloud.state()
    }

    /// A request without a body for each route that needs a token and has no line in a file. Identity has
    /// its own walk (`policy.txt`).
    pub fn of_other_routes(&self) -> Vec<String> {
        let mut all = Vec::new();
        for service in SERVICES.iter().filter(|s| s.kind != "identity") {
            let route_of = |line| {
                let (method, _, target, _) = parts(line);
                match find(service.routes, method, target.split('?').next()?.strip_prefix(service.prefix)?) {
                    Found::Route(route, _) => Some((route.method, route.path)),
                    _ => None,
                }
            };

            let written: Vec<_> = of_member().chain(of_admin()).filter_map(route_of).collect();
            let guarded = service.routes.iter().filter(|r| matches!(r.entry.may, May::Rule(..)));
            for route in guarded.filter(|r| !written.contains(&(r.method, r.path))) {
                let mut path = vec![service.prefix.to_owned()];
                for part in route.path.split('/').skip(1) {
                    let resource = format!("${}", path[path.len() - 1]);
                    path.push(match part {
                        "{project_id}" | "{target_id}" => "$project".into(),
                        "{kind}" => "networks".into(),
                        _ if !part.starts_with('{') => part.into(),
                        _ if self.names.contains_key(&resource) => resource,
                        _ => "k".into(),
                    });
                }

                all.push(format!("{} {}", route.method.name(), path.join("/")));
            }
        }

        all
    }

    /// Asks as `admin`, `member` or `reader` of the first project, as `stranger` of the second, or as
    /// `nobody`. All work that follows is done. A request that waits for a change is answered 304.
    pub fn call(&mut self, user: &str, line: &str) -> Answer {
        self.request_with(user, line, &[])
    }

    /// The same with further headers.
    pub fn request_with(&mut self, user: &str, line: &str, headers: &[(&str, &str)]) -> Answer {
        let mut request = self.request(user, line);
        request.headers.extend(headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        let is_read = request.method == Method::Get;
        let ClientResponse { answer, flow } = self.answer(request);
        if let Some(Flow::Store { ticket, .. }) = flow {
            self.answer(Flow::ended(&ticket, &Ok(Content { refusal: self.refusal.clone(), ..content() })));
        }

        if answer.status < 300 && !is_read && self.has_agent {
            self.run_agent();
        }

        answer
    }

    fn request(&self, user: &str, line: &str) -> Request {
        let mut line = line.to_owned();
        // (Backwards: `$spare` is the beginning of `$spare-port`.)
        let signs: Vec<char> = ['$', '^'].into_iter().filter(|sign| line.contains(*sign)).collect();
        for (name, id) in self.names.iter().rev().filter(|(name, _)| name.starts_with(&signs[..])) {
            if line.contains(name) {
                line = line.replace(name, id);
            }
        }

        let (method, minor, target, body) = parts(&line);
        let mut r = Request::new(method, target);
        let (version, newest) = match target.split('/').nth(1) {
            Some("volume") => ("volume 3", "70"),
            Some("placement") => ("placement 1", "36"),
            _ => ("compute 2", "87"),
        };

        let kind = match method {
            _ if image::takes_bytes(&r) => "application/octet-stream",
            Method::Put if target.starts_with("/key-manager") && body.starts_with('"') => "text/plain",
            Method::Patch if target.starts_with("/image") => "application/openstack-images-v2.1-json-patch",
            _ => "application/json",
        };

        r.headers = vec![
            ("openstack-api-version".into(), format!("{version}.{}", minor.unwrap_or(newest))),
            ("content-type".into(), kind.into()),
        ];

        let is_agent = user == "admin" && target.starts_with("/compute/agents/");
        r.headers.push((levels::HEADER.into(), Cloud::NEWEST_LEVEL.to_string()));
        if let Some(token) = self.names.get(if is_agent { "$secret" } else { user }) {
            r.headers.extend(["x-auth-token", "x-subject-token"].map(|name| (name.into(), token.clone())));
        }

        // A server's first action is named `k`, like all resources without an id of their own. Later ones
        // differ.
        let id = if target.ends_with("/servers") { "k".into() } else { format!("req-{}", self.count) };
        (r.id, r.port_of, r.body) = (id, "identity".into(), body.to_owned().into());
        r
    }

    /// The host says that all is as it is wished.
    fn run_agent(&mut self) {
        let answer = self.answer(self.request("admin", "GET /compute/agents/node/state")).answer;
        let Ok(desired) = serde_json::from_slice::<DesiredHostState>(&answer.body) else { return };
        let servers = desired.servers.iter().map(ObservedServer::as_desired).collect();
        let balancers =
            desired.network.balancers.iter().map(|b| (b.id.clone(), BalancerReport::as_desired(b)));
        let report = json!(AgentReport { servers, balancers: balancers.collect(), ..AgentReport::default() });
        self.answer(self.request("admin", &format!("POST /compute/agents/node/told {report}")));
    }

    /// Ends one of [`Scene::open_jobs`].
    pub fn end_job(&mut self, number: u64, outcome: JobOutcome) {
        self.handle(CloudEvent::JobDone(number, outcome));
    }

    /// The leader looks at all its records, as it does every few seconds.
    pub fn tick(&mut self) {
        self.handle(CloudEvent::Tick([9; 32]));
    }

    fn answer(&mut self, mut request: Request) -> ClientResponse {
        self.count += 1;
        request.random[..8].copy_from_slice(&self.count.to_le_bytes());
        self.handle(CloudEvent::Request(self.count, request))
    }

    /// Every password is right, and every job works.
    fn handle(&mut self, event: CloudEvent) -> ClientResponse {
        let now = NOW + Duration::from_millis(self.count);
        let mut events = VecDeque::from([Event::Own(event)]);
        let mut response = ClientResponse::from(Answer::empty(304));
        while let Some(event) = events.pop_front() {
            for effect in self.cloud.handle(now, event) {
                match effect {
                    Effect::Propose(p) => {
                        if let Some(keys) = &mut self.keys {
                            apply(&p.batch, keys);
                        }
                        events.push_back(Event::Committed(p));
                    }
                    Effect::Own(CloudEffect::Resume) => events.push_back(Event::Own(CloudEvent::Resume)),
                    Effect::Own(CloudEffect::Answer(number, answer)) if number == self.count => {
                        response = answer.into();
                    }
                    Effect::Own(CloudEffect::Flow(number, answer, flow)) if number == self.count => {
                        response = ClientResponse { answer, flow: Some(flow) };
                    }
                    Effect::Own(CloudEffect::Work(number, work)) => {
                        let done = match work {
                            Work::Hash { .. } => WorkResult::Hash("h".into()),
                            Work::Check { .. } => WorkResult::Check(true),
                            Work::OpenId(..) => WorkResult::OpenId(Ok(None)),
                            Work::Ldap(_) => WorkResult::Ldap(crate::identity::DirectoryVerdict::Refused),
                            Work::Directory(_) => WorkResult::Inventory(Ok(Vec::new())),
                            // Only the other pools have an image of every name.
                            Work::Inventory { pool, .. } if pool == self.state().storage().images.pool => {
                                WorkResult::Inventory(Ok(Vec::new()))
                            }
                            Work::Inventory { only, .. } => {
                                let name = only.unwrap_or_default();
                                let snapshots = vec![("s".into(), 1)];
                                WorkResult::Inventory(Ok(vec![volume::FoundImage {
                                    name,
                                    snapshots,
                                    ..Default::default()
                                }]))
                            }
                            Work::Tls(work) => super::tls_without_keys(&work),
                        };
                        events.push_back(Event::Own(CloudEvent::Done(number, done)));
                    }
                    Effect::Own(CloudEffect::Job(JobTransition::Begin(number, spec))) if self.runs_jobs => {
                        let outcome = match spec {
                            JobSpec::Volume(
                                volume::VolumeJob::Sweep | volume::VolumeJob::AwaitPivot { .. },
                            ) => continue,
                            JobSpec::Image(image::ImageJob::Disk { needs_checksums: false, .. }) => {
                                JobOutcome::Stored(Content {
                                    checksum: String::new(),
                                    sha512: String::new(),
                                    ..content()
                                })
                            }
                            JobSpec::Image(
                                image::ImageJob::Copy { .. }
                                | image::ImageJob::Disk { .. }
                                | image::ImageJob::Empty { .. }
                                | image::ImageJob::Download { .. },
                            ) => JobOutcome::Stored(content()),
                            JobSpec::Disks(spec) => {
                                self.disk_jobs.push(spec);
                                JobOutcome::Done
                            }
                            _ => JobOutcome::Done,
                        };
                        events.push_back(Event::Own(CloudEvent::JobDone(number, outcome)));
                    }
                    Effect::Own(CloudEffect::Job(JobTransition::Begin(number, spec))) => {
                        self.open_jobs.push((number, spec));
                    }
                    _ => {}
                }
            }
        }

        response
    }
}
