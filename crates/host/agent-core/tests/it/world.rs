//! [`World`]: the cloud's members, hosts with agents and fake hypervisors, and the disks of a cluster, on
//! one clock that nobody waits for.

use crate::balancers::Namespaces;
use crate::contents::Contents;
use crate::faults::Faults;
use crate::fences::{self, AddressReport, Fences};
use crate::ledger::Ledger;
use crate::marks::Marks;
use crate::members::{self, MemberEvent, Members};
use crate::peers::{Delivery, Peers};
use crate::records::{self, Record};
use crate::writers::Writers;
use agent_core::{Agent, RunRecord, Storage};
use cloud_core::compute::{DiskJob, FenceJob};
use cloud_core::identity::BootstrapOptions;
use cloud_core::jobs::{JobOutcome, JobSpec as Job, JobTransition};
use cloud_core::members::{Command, Member, Response};
use cloud_core::{Cloud, CloudEffect, CloudEvent, Work, WorkResult, image, volume};
use cloud_state::volume::SnapshotStage;
use host_state::identity::HostIdentity;
use host_state::migration::{Endpoint, PeerResponse, Phase, Role};
use host_state::sequence::Sequence;
use host_state::sync::{Mirror, SyncResponse};
use host_state::{AgentReport, DesiredHostState, Facts, ObservedServer};
use http_core::{Answer, Method, Request};
use libvirt_core::{
    CopyState, Fake, FaultProfile, Hypervisor, JobTimeouts, Report, Secret, SecretKind, VirtCommand, Writer,
};
use replica::Machine;
use rng::Rng;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use types::Utime;
use uuid::Uuid;

pub const STEP: Duration = Duration::from_millis(200);
/// The wall clock when [`World::now`] is zero.
pub const START: Utime = Utime::from_secs(1_800_000_000);
const TICK: u32 = 25;
const SECRET: Uuid = Uuid::from_u128(7);
/// A ticket that no agent uses.
const OWN_TICKET: u64 = u64::MAX;

pub struct Host {
    pub name: String,
    pub secret: String,
    /// Its guests reach Ceph from here, also while it is cut off from the cloud.
    pub address: IpAddr,
    pub address_report: AddressReport,
    /// Its agent has been told where the monitors are.
    knows_monitors: bool,
    /// The last one that it was told to use.
    pub identity: Option<HostIdentity>,
    pub has_power: bool,
    /// As [`AgentReport::has_booted`].
    has_booted: bool,
    /// It stays so until the cloud is in reach, as TCP repeats a lost packet.
    pub is_heartbeat_due: bool,
    pub faults: Faults,
    pub record: Record,
    pub fake: Fake,
    /// `None` while it is dead.
    pub agent: Option<Agent>,
    /// What its last agent has saved since the host has booted.
    run_records: BTreeMap<String, RunRecord>,
    /// How often its agent was started.
    pub starts: u64,
    /// Its agent does not reach the cloud before this time.
    pub cut_until: Duration,
    /// The last desired state that it got. After a restart its version is empty.
    pub desired: DesiredHostState,
    /// Every second host has none, and polls as an agent of release adac8ea does.
    mirror: Option<Mirror>,
    /// The request that waits for another state.
    pub waits: Option<u64>,
    /// The request that has no response yet, and the report in it.
    pub report_in_flight: Option<(u64, AgentReport)>,
    sequence: Sequence,
    pub facts: Facts,
    pub facts_reported: bool,
    /// Reports that the cloud has not received, by server.
    unreported: BTreeMap<String, ObservedServer>,
    pub balancers: Namespaces,
}

impl Host {
    /// True while a guest may be coming here by a live migration.
    pub fn is_target(&self) -> bool {
        self.desired.servers.iter().filter_map(|s| s.migration.as_ref()).any(|m| m.role == Role::Target)
    }
}

/// A storage job that a member has started.
struct Running {
    ends: Duration,
    member: usize,
    number: u64,
    job: Job,
    /// A later leader has blocklisted its client.
    is_fenced: bool,
}

pub struct World {
    pub members: Members,
    /// Each host also runs the member of its number, which shares its faults.
    pub is_hyperconverged: bool,
    /// The images of volumes by the UUIDs in their names, each with its GiB.
    pub volumes: BTreeMap<String, u64>,
    /// Those without an exclusive lock.
    pub lockless: std::collections::BTreeSet<String>,
    /// Images that a client outside the cloud has open, with their pools.
    pub opened_outside: std::collections::BTreeSet<String>,
    /// Images whose clients were blocklisted, with their pools.
    pub fenced: std::collections::BTreeSet<String>,
    /// The storage answers nothing before this time.
    pub stalled: Duration,
    /// The storage refuses every job for good.
    pub broken: bool,
    /// Jobs that the storage was given.
    pub ordered: u64,

    pub now: Duration,
    steps: u32,
    pub rng: Rng,
    pub hosts: Vec<Host>,
    pub peers: Peers,
    pub fences: Fences,
    pub targets: crate::iscsi::Targets,
    pub writers: Writers,
    pub contents: Contents,
    pub marks: Marks,
    /// Only for tests that tell it what owners ask for.
    pub ledger: Option<Ledger>,
    /// How often an agent has given the command to start a guest.
    pub boots: u64,
    /// How often the ledger has seen a server's disk go back to its snapshot.
    pub rollbacks: u64,
    /// Of a thousand reports so many arrive up to a minute after their agent has given them up.
    pub delayed: u64,
    /// Those reports, each with its arrival and its host.
    delayed_reports: Vec<(Duration, usize, Value)>,
    /// A planted bug: a source whose agent has restarted is not told of its migration.
    pub forgets_role: bool,
    /// Images of the pool `vms`, each with its size and whether it has the snapshot of a resize.
    pub disks: BTreeMap<String, (u64, bool)>,
    /// Of a thousand disk jobs so many fail.
    pub clumsy: u64,
    jobs: Vec<Running>,
    /// The term of the last leader that has started a job.
    jobs_term: u64,
    /// Requests without an answer, each with its member.
    pub pending: BTreeMap<u64, usize>,
    pub answers: BTreeMap<u64, Answer>,
    last: u64,
    pub admin: String,
}

pub fn storage() -> Storage {
    Storage {
        user: "cinder".into(),
        secret: SECRET,
        monitors: vec![("127.0.0.1".into(), 6789)],
        identity: None,
        accelerated: false,
        consoles: "/tmp".into(),
        client_lib: None,
    }
}

impl World {
    pub fn new(seed: u64, hosts: usize, fault_profile: FaultProfile) -> World {
        let first = BootstrapOptions {
            now: START,
            random: [5; 32],
            password: "hash".into(),
            region: "RegionOne".into(),
        };

        let keys = Cloud::first(&members::SECRET, &first);
        let now = Duration::from_secs(100);
        let mut w = World {
            members: Members::new(seed, START, now, keys),
            is_hyperconverged: false,
            volumes: BTreeMap::new(),
            lockless: Default::default(),
            opened_outside: Default::default(),
            fenced: Default::default(),
            stalled: Duration::ZERO,
            broken: false,
            ordered: 0,
            now,
            steps: 0,
            rng: Rng::new(seed),
            hosts: Vec::new(),
            peers: Peers::new(seed),
            fences: Fences::default(),
            targets: Default::default(),
            writers: Writers::default(),
            contents: Contents::default(),
            marks: Marks::default(),
            ledger: None,
            boots: 0,
            rollbacks: 0,
            delayed: 0,
            delayed_reports: Vec::new(),
            forgets_role: false,
            disks: BTreeMap::new(),
            clumsy: 0,
            jobs: Vec::new(),
            jobs_term: 0,
            pending: BTreeMap::new(),
            answers: BTreeMap::new(),
            last: 0,
            admin: String::new(),
        };
        w.login();
        for n in 0..hosts {
            let name = format!("node-{n}");
            let made = w.ok(Method::Post, "/compute/agents", json!({"agent": {"host": name}}));
            let secret = made["agent"]["secret"].as_str().unwrap().to_owned();
            let mut fake = Fake::new(seed + n as u64, fault_profile, JobTimeouts::default());
            keep_secret(&mut fake, w.now);

            let agent = Some(Agent::new(storage()));
            w.hosts.push(Host {
                name,
                secret,
                address: fences::address(n),
                address_report: AddressReport::Due,
                knows_monitors: false,
                identity: None,
                has_power: true,
                has_booted: false,
                is_heartbeat_due: false,
                faults: Faults::default(),
                record: Record::default(),
                fake,
                agent,
                run_records: BTreeMap::new(),
                starts: 0,
                cut_until: Duration::ZERO,
                desired: DesiredHostState::default(),
                mirror: (n % 2 == 0).then(Mirror::default),
                waits: None,
                report_in_flight: None,
                sequence: Sequence::default(),
                facts: Facts {
                    address: fences::address(n).to_string(),
                    vcpus: 4,
                    memory_mib: 8192,
                    disk_gib: 100,
                    hypervisor: "QEMU".into(),
                    version: 7_002_022,
                    migration: Some(Endpoint { address: n.to_string(), certificate: "0".into() }),
                    ..Facts::default()
                },
                facts_reported: false,
                unreported: BTreeMap::new(),
                balancers: Namespaces::default(),
            });
        }
        w
    }

    /// The first member's process is killed, and starts again. Its jobs may have been carried out.
    pub fn kill_cloud(&mut self) {
        self.members.kill(0, Duration::ZERO);
        self.members.advance(self.now);
        self.follow_members();
    }

    /// A cloud with these keys and a new log takes the place of the only member.
    pub fn replace_cloud(&mut self, keys: replica::Stored) {
        self.members.found_anew(keys);
        self.follow_members();

        self.jobs_term = 0;
        self.kill_cloud();
    }

    /// As a cloud that an earlier release has made. Nothing may need level 2 yet.
    pub fn go_back_to_level_1(&mut self) {
        self.members.keys(0).remove(replica::level::KEY);
        self.kill_cloud();
    }

    /// An operator's command, which is made of the record of the member that takes it.
    pub fn command(&mut self, make: impl Fn(Member) -> Command) -> Option<Response> {
        let mut random = [0; 32];
        self.rng.fill(&mut random);

        let answer = self.until_answered(|w, slot| {
            let node = w.members.get(slot).map(|m| m.machine().view().own.node);
            make(Member { node, ..members::record(slot) }).request(random)
        });
        assert!(matches!(answer.status, 200 | 404 | 409), "{}", answer.value());
        Response::of(&answer).ok()
    }

    pub fn event(&mut self, member: usize, event: CloudEvent) {
        self.members.event(member, event);
        self.follow_members();
    }

    fn refuse_pending(&mut self, member: usize) {
        self.answers.extend(
            self.pending.iter().filter(|(_, m)| **m == member).map(|(n, _)| (*n, Answer::empty(503))),
        );
        self.pending.retain(|_, m| *m != member);
    }

    /// Ends a member's jobs half way: each may have done its work.
    fn break_off_jobs(&mut self, of: impl Fn(usize) -> bool) {
        for n in 0..self.jobs.len() {
            if of(self.jobs[n].member)
                && !std::mem::replace(&mut self.jobs[n].is_fenced, true)
                && self.rng.one_in(2)
            {
                self.execute(&self.jobs[n].job.clone());
            }
        }
    }

    /// Does what the members' programs do.
    fn follow_members(&mut self) {
        while let Some(event) = self.members.events.pop_front() {
            match event {
                MemberEvent::Effect(_, _, CloudEffect::Answer(number, answer)) => {
                    self.answers.extend(self.pending.remove(&number).map(|_| (number, answer)));
                }
                MemberEvent::Effect(member, _, CloudEffect::Work(number, Work::Check { .. })) => {
                    self.members.event(member, CloudEvent::Done(number, WorkResult::Check(true)));
                }
                MemberEvent::Effect(member, _, CloudEffect::Work(number, Work::Hash { .. })) => {
                    self.members.event(member, CloudEvent::Done(number, WorkResult::Hash("x".into())));
                }
                MemberEvent::Effect(member, _, CloudEffect::Work(number, Work::Tls(work))) => {
                    let done = cloud_core::fuzz::tls_without_keys(&work);
                    self.members.event(member, CloudEvent::Done(number, done));
                }
                MemberEvent::Effect(member, _, CloudEffect::Resume) => {
                    self.members.event(member, CloudEvent::Resume)
                }
                MemberEvent::Effect(member, term, CloudEffect::Job(JobTransition::Begin(number, job))) => {
                    let is_fenced = term < self.jobs_term;
                    if term > self.jobs_term {
                        self.jobs_term = term;
                        self.break_off_jobs(|other| other != member);
                    }

                    if let Job::Volume(volume::VolumeJob::Copy { from, to, with_data: true, .. }) = &job {
                        self.contents.begin_copy(&from.to_string(), to.to_string());
                    }

                    let ends = match &job {
                        Job::Fence(FenceJob::Probe(_)) => self.now + records::PROBE_TIME,
                        _ => self.now + self.rng.up_to(Duration::from_secs(2)),
                    };
                    self.jobs.push(Running { ends, member, number, job, is_fenced });
                    self.ordered += 1;
                }
                // (A job that has begun ends in its own time.)
                MemberEvent::Effect(
                    _,
                    _,
                    CloudEffect::Job(JobTransition::End(_)) | CloudEffect::Membership(_),
                ) => {}
                MemberEvent::Effect(_, _, CloudEffect::Audit(line)) => self.fences.events.push(line),
                MemberEvent::Effect(..) => panic!("nobody expects {event:?}"),
                MemberEvent::CutOff(member) => self.refuse_pending(member),
                MemberEvent::Died(member) => {
                    self.refuse_pending(member);
                    self.break_off_jobs(|other| other == member);
                    self.jobs.retain(|job| job.member != member);
                }
            }
        }
    }

    /// Sends a request to any member; the answer may come later. Its number is the result.
    fn send_with(&mut self, make: impl FnOnce(&mut World, usize) -> Request) -> u64 {
        let serving = self.members.serving();
        let member = serving.get(self.rng.index(serving.len())).copied();
        let request = member.map(|member| make(self, member));
        self.last += 1;

        let number = self.last;
        match member.zip(request) {
            Some((member, request)) => {
                self.pending.insert(number, member);
                self.event(member, CloudEvent::Request(number, request));
            }
            None => drop(self.answers.insert(number, Answer::empty(503))),
        }

        number
    }

    pub fn send(&mut self, method: Method, target: &str, token: &str, version: &str, body: &Value) -> u64 {
        self.send_with(|w, _| w.request(method, target, token, version, body))
    }

    /// Asks again after each 503, while time passes: members may be killed or cut off.
    fn until_answered(&mut self, make: impl Fn(&mut World, usize) -> Request) -> Answer {
        let mut number = self.send_with(&make);
        for round in 0..5000 {
            // Nobody else would bring the members' hosts back.
            if self.is_hyperconverged && round == 500 {
                (0..self.hosts.len()).for_each(|n| self.revive(n));
            }

            match self.answers.remove(&number) {
                Some(answer) if answer.status != 503 => return answer,
                refusal => {
                    self.run(1);
                    if refusal.is_some() {
                        number = self.send_with(&make);
                    }
                }
            }
        }

        panic!("the cloud does not answer")
    }

    fn request(&mut self, method: Method, target: &str, token: &str, version: &str, body: &Value) -> Request {
        self.last += 1;
        let mut r = Request::new(method, target);
        r.id = format!("req-{}", self.last);
        r.random[..8].copy_from_slice(&self.last.to_le_bytes());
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
    pub fn api_request(&mut self, method: Method, target: &str, body: Value) -> Answer {
        let version = if target.starts_with("/volume") { "volume 3.70" } else { "compute 2.79" };
        self.api_request_at(version, method, target, body)
    }

    /// The same with this header of a microversion.
    pub fn api_request_at(&mut self, version: &str, method: Method, target: &str, body: Value) -> Answer {
        let token = self.admin.clone();
        let key = self.last.to_string();
        self.until_answered(|w, _| {
            let mut request = w.request(method, target, &token, version, &body);
            request.headers.push(("idempotency-key".into(), key.clone()));
            request
        })
    }

    /// The same with a microversion: its second number.
    pub fn call(&mut self, method: Method, target: &str, service: &str, minor: &str, body: &Value) -> Answer {
        let token = self.admin.clone();
        let major = if service == "compute" { 2 } else { 1 };
        let number = self.send(method, target, &token, &format!("{service} {major}.{minor}"), body);
        self.answers.remove(&number).unwrap_or_else(|| panic!("no answer to {target}"))
    }

    pub fn ok(&mut self, method: Method, target: &str, body: Value) -> Value {
        let answer = self.api_request(method, target, body);
        assert!(answer.status < 300, "{method:?} {target}: {}", String::from_utf8_lossy(&answer.body));
        answer.value()
    }

    pub fn login(&mut self) {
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
        self.hosts[n].has_power = false;
        self.kill_agent(n);
        self.hosts[n].run_records.clear();
        if self.is_hyperconverged {
            self.members.kill(n, Duration::from_secs(86_400));
            self.follow_members();
        }
    }

    /// The host forgets all domains, as one with `--fake` does when its agent ends.
    pub fn wipe(&mut self, n: usize, fault_profile: FaultProfile) {
        self.hosts[n].fake = Fake::new(self.rng.next_u64(), fault_profile, JobTimeouts::default());
        self.writers.forget(n);
        self.kill_agent(n);
    }

    pub fn kill_agent(&mut self, n: usize) {
        self.hosts[n].fake.hang_up(self.now, JobTimeouts::default());
        self.hosts[n].record.renewals = None;
        if let Some(agent) = self.hosts[n].agent.take() {
            self.hosts[n].run_records = agent.run_records();
        }
    }

    pub fn revive(&mut self, n: usize) {
        if self.is_hyperconverged {
            self.members.restart(n);
        }

        let host = &mut self.hosts[n];
        if host.agent.is_none() {
            host.has_booted = !host.has_power;
            let seed = (host.starts + 1) << 32;
            host.agent = Some(Agent::new(storage()).with_records(host.run_records.clone(), seed));
            (host.has_power, host.address_report) = (true, AddressReport::Due);
            host.knows_monitors = false;
            host.unreported.clear();
            host.balancers.restart_agent();
            host.report_in_flight = None;

            // (Its request at the cloud waits for nobody any more.)
            (host.desired.version, host.waits, host.facts_reported) = (String::new(), None, false);
            (host.starts, host.sequence) = (host.starts + 1, Sequence::default());
            host.facts
                .migration
                .iter_mut()
                .for_each(|endpoint| endpoint.certificate = host.starts.to_string());
            host.mirror.iter_mut().for_each(|mirror| *mirror = Mirror::default());
        }
    }

    pub fn set_fault_profile(&mut self, fault_profile: FaultProfile) {
        self.hosts.iter_mut().for_each(|h| h.fake.set_fault_profile(fault_profile));
    }

    /// The committed state at the leader, if there is one.
    pub fn state(&self) -> Option<&cloud_core::State> {
        Some(self.members.get(self.members.leader()?)?.machine().state())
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
            self.age_faults();
            self.members.advance(self.now);

            let is_tick = self.steps.is_multiple_of(TICK);
            (0..members::SLOTS).for_each(|member| self.members.run_timer(member, is_tick));
            self.follow_members();
            if is_tick {
                self.announce_storage();
                self.hosts.iter_mut().for_each(|host| host.is_heartbeat_due = true);
                let mut random = [0; 32];
                self.rng.fill(&mut random);
                (0..members::SLOTS).for_each(|member| self.event(member, CloudEvent::Tick(random)));
            }

            self.work_on_disks();
            let now = self.now;
            for (_, n, report) in self.delayed_reports.extract_if(.., |r| r.0 <= now).collect::<Vec<_>>() {
                self.send_report(n, &report);
            }
            let will_change = self.hosts.iter().any(|h| h.fake.wake_at().is_some_and(|at| at <= now));
            (0..self.hosts.len()).for_each(|n| self.host(n));
            self.renew_records();
            self.run_balancers();
            if will_change || self.state().is_some_and(|state| state.volume.moves.iter().next().is_some()) {
                self.check_writers();
            }
        }
    }

    /// True for a disk that was fenced, and then deleted with its server. A silent host may still start a
    /// guest with it. The fake hypervisor opens it, but no QEMU opens an image in the trash.
    fn is_deleted_with_server(&self, disk: &str) -> bool {
        let exists = match disk.strip_prefix("vms/") {
            Some(name) => self.disks.contains_key(name),
            None => self.contents.exists(disk),
        };
        !exists && self.fenced.contains(disk)
    }

    /// The guests write, unless they are fenced. Gives the images that they have written to.
    pub fn check_writers(&mut self) -> Vec<String> {
        for (from, to) in self.hosts.iter_mut().flat_map(|h| h.fake.take_pivots()) {
            self.contents.pivot(&from, &to);
        }

        let hosts = self.hosts.iter().enumerate();
        let guests = hosts.flat_map(|(n, h)| h.fake.writers().into_iter().map(move |w| (n, w)));
        let mut running: Vec<(usize, Writer)> =
            guests.filter(|(n, guest)| !self.is_blocklisted(*n, guest)).collect();
        for (_, guest) in &mut running {
            guest.disks.retain(|disk| !self.is_deleted_with_server(disk));
        }

        running.retain(|(n, guest)| !guest.disks.is_empty() && !self.writers.is_fenced(*n, guest));
        self.writers.check(running.iter().cloned());

        let images: Vec<String> = running.iter().flat_map(|(_, w)| w.disks.iter().cloned()).collect();
        for image in &images {
            self.contents.write(image);
            if let Some(ledger) = &mut self.ledger {
                ledger.write(self.contents.first_image(image).unwrap_or(image));
            }
        }

        self.state().into_iter().for_each(|state| self.contents.check(state, &self.marks));
        images
    }

    /// Work in Ceph takes its time, and fails now and then.
    fn work_on_disks(&mut self) {
        while let Some(due) = self.jobs.iter().position(|job| self.stalled.max(job.ends) <= self.now) {
            let Running { member, number, job, is_fenced, .. } = self.jobs.remove(due);
            let is_fenced = is_fenced || self.lacks_storage(member);
            let fails = is_fenced || self.broken || self.rng.chance(self.clumsy);

            // (A job that fails may have done its work.)
            let done = if !fails || !is_fenced && self.rng.one_in(2) {
                self.execute(&job)
            } else {
                JobOutcome::Done
            };

            if self.members.is_verbose {
                println!("{:?} member {member} ends {job:?}, fails: {fails}", self.now);
            }

            let why = "the seed wants it so".to_owned();
            let outcome = if fails { JobOutcome::Failed { why, again: !self.broken } } else { done };
            self.event(member, CloudEvent::JobDone(number, outcome));
        }
    }

    fn execute(&mut self, job: &Job) -> JobOutcome {
        self.check_job(job);
        match job {
            Job::Disks(DiskJob::AwaitClosed { images, .. })
                if images.iter().any(|at| self.opened_outside.contains(&at.to_string())) =>
            {
                return JobOutcome::Failed { why: "it is open".into(), again: true };
            }
            Job::Volume(
                volume::VolumeJob::AwaitPivot { volume: image, .. }
                | volume::VolumeJob::RefusePivot { volume: image, .. }
                | volume::VolumeJob::Copy { to: image, .. },
            ) if image.cluster().is_some() && self.fences.is_other_silent => {
                return JobOutcome::Failed { why: "its cluster does not answer".into(), again: true };
            }
            Job::Disks(job) => self.work_on(job),
            Job::Fence(job) => return self.fence(job),
            Job::Volume(volume::VolumeJob::Sweep) => return JobOutcome::Later(Duration::from_secs(300)),
            Job::Image(
                image::ImageJob::Disk { .. } | image::ImageJob::Copy { .. } | image::ImageJob::Empty { .. },
            ) => {
                let checksum = "0".repeat(32);
                let sha512 = "0".repeat(128);
                return JobOutcome::Stored(image::Content {
                    size: 1 << 30,
                    virtual_size: 1 << 30,
                    checksum,
                    sha512,
                    refusal: None,
                });
            }
            Job::Volume(volume::VolumeJob::Create { volume, size, .. }) => {
                self.volumes.insert(volume_id(volume).to_owned(), *size);
                self.contents.create(volume.to_string());
            }
            Job::Volume(volume::VolumeJob::Copy { from, to, .. }) => {
                let Some(size) = self.volumes.get(volume_id(from)).copied() else {
                    return JobOutcome::Failed { why: format!("{from} is not there"), again: false };
                };
                self.volumes.insert(volume_id(to).to_owned(), size);
                self.contents.end_copy(to.to_string());
            }
            Job::Volume(volume::VolumeJob::AwaitPivot { volume, to }) => {
                return self.marks.look(&volume.to_string(), to);
            }
            Job::Volume(volume::VolumeJob::RefusePivot { to, .. }) => return self.marks.refuse(to),
            Job::Volume(volume::VolumeJob::Extend { volume, size, .. }) => {
                let Some(gib) = self.volumes.get_mut(volume_id(volume)) else {
                    return JobOutcome::Failed { why: format!("{volume} is not there"), again: false };
                };
                *gib = *size;
            }
            Job::Volume(volume::VolumeJob::Share { volume, shared: true }) => {
                self.lockless.insert(volume_id(volume).to_owned());
            }
            Job::Volume(volume::VolumeJob::Share { volume, shared: false }) => {
                self.lockless.remove(volume_id(volume));
            }
            Job::Volume(volume::VolumeJob::Delete { volume }) => {
                self.volumes.remove(volume_id(volume));
                self.contents.delete(&volume.to_string());
            }
            Job::Volume(volume::VolumeJob::Export { volume, logins, .. }) => {
                return self.targets.apply(volume, logins);
            }
            Job::Volume(_) | Job::Image(_) | Job::Dns(_) => {}
        }

        JobOutcome::Done
    }

    fn work_on(&mut self, job: &DiskJob) {
        match job {
            DiskJob::Make(all) => {
                for d in all {
                    if d.anew {
                        self.disks.remove(&d.name);
                    }
                    self.disks.entry(d.name.clone()).or_insert((d.bytes, false));
                }
            }
            DiskJob::Config { name, content, .. } => {
                let bytes = host_state::drive::image(&content.as_ref().unwrap().files(&[0; 512]));
                self.disks.insert(name.clone(), (bytes.len() as u64, false));
            }
            DiskJob::Grow { name, bytes } => {
                let disk = self.disks.get_mut(name).unwrap_or_else(|| panic!("{name}: no such disk"));
                *disk = (disk.0.max(*bytes), true);
            }
            DiskJob::GoBack { name, .. } | DiskJob::Forget { name } => {
                self.disks.get_mut(name).unwrap_or_else(|| panic!("{name}: no such disk")).1 = false;
            }
            DiskJob::Retire { name } => drop(self.disks.remove(name)),
            DiskJob::AwaitClosed { .. } | DiskJob::Verify { .. } => {}
            DiskJob::Snapshot(snapshot) => {
                let is_for_clone = matches!(snapshot.stage, SnapshotStage::Take | SnapshotStage::Remove);
                assert!(is_for_clone, "no server here is rolled back: {job:?}");
                for (disk, _) in &snapshot.images {
                    let is_volume = disk.image.starts_with("volume-");
                    assert!(is_volume || self.disks.contains_key(&disk.image), "{disk}: no such disk");
                }
            }
            DiskJob::Fence(images) => self.fence_clients(images),
            DiskJob::Remove(names) => self.disks.retain(|name, _| !names.contains(name)),
        }
    }

    fn host(&mut self, n: usize) {
        if self.hosts[n].faults.is_frozen() {
            return;
        }

        let now = self.now;
        let agents_now = self.hosts[n].faults.clock(now);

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

        let is_pivot =
            |r: &Report| matches!(r, Report::Done(_, Ok(libvirt_core::Outcome::Copy(CopyState::Pivoted))));
        if self.contents.resumes_early && reports.iter().any(is_pivot) {
            let Host { fake, desired, .. } = &mut self.hosts[n];
            for s in desired.servers.iter().filter(|s| s.disks.iter().any(|d| d.copy.is_some())) {
                fake.submit(now, OWN_TICKET, VirtCommand::Resume(s.id.parse().unwrap()));
            }
        }

        let Some(mut agent) = self.hosts[n].agent.take() else { return self.store_marks(n, None) };
        reports.into_iter().for_each(|r| agent.report(agents_now, r));
        let is_connected = self.reaches_cloud(n);
        let is_listening = is_connected && !self.hosts[n].has_booted;
        if is_listening && self.report_address(n) && !self.hosts[n].balancers.is_busy() {
            self.listen(n, &mut agent);
        }

        self.exchange(n, &mut agent);
        self.store_marks(n, Some(&mut agent));
        while let Some((ticket, command)) = agent.poll_command() {
            self.boots += u64::from(matches!(command, VirtCommand::Start(_)));
            self.hosts[n].fake.submit(now, ticket, command);
        }

        self.hosts[n]
            .unreported
            .extend(agent.poll_reports().into_iter().map(|observed| (observed.id.clone(), observed)));

        if is_connected && self.report(n, &agent) {
            self.report(n, &agent);
        }

        self.hosts[n].agent = Some(agent);
    }

    /// The messages between this agent and others.
    fn exchange(&mut self, n: usize, agent: &mut Agent) {
        let now = self.now;
        let agents_now = self.hosts[n].faults.clock(now);
        let process = (n, self.hosts[n].starts);
        for delivery in self.peers.deliver(now, process) {
            let mut parts = self.hosts[n].desired.servers.iter().filter_map(|s| s.migration.as_ref());
            match delivery {
                Delivery::Request(token, secret, request) if parts.any(|part| part.secret == secret) => {
                    agent.peer_request(agents_now, token, request);
                }
                Delivery::Request(token, ..) => self.peers.respond(now, token, PeerResponse::Unknown),
                Delivery::Response(ticket, response) => agent.peer_response(agents_now, ticket, response),
            }
        }

        agent.tick(agents_now);
        while let Some((ticket, part, request)) = agent.poll_peer_request() {
            let is_lost = self.is_link_broken(n, part.peer.address.parse().unwrap());
            self.peers.request(now, process, ticket, part, request, is_lost);
        }

        while let Some((token, response)) = agent.poll_peer_response() {
            self.peers.respond(now, token, response);
        }
    }

    fn send_report(&mut self, n: usize, report: &Value) -> u64 {
        let path = format!("/compute/agents/{}/told", self.hosts[n].name);
        let secret = self.hosts[n].secret.clone();
        self.send(Method::Post, &path, &secret, "", report)
    }

    /// Sends a report or a heartbeat. True if the cloud wants it again, in a new session.
    fn report(&mut self, n: usize, agent: &Agent) -> bool {
        let identity_stage = self.identity_stage(n, agent);
        let host = &mut self.hosts[n];
        let has_changes = !host.unreported.is_empty()
            || !host.balancers.unreported.is_empty()
            || !host.facts_reported
            || identity_stage.is_some()
            || !host.desired.router_withdrawals.is_empty();
        if (has_changes || host.is_heartbeat_due) && host.report_in_flight.is_none() {
            host.is_heartbeat_due = false;
            let may_report_fence = agent.may_report_fence();
            let renewals = host.record.renewals.as_ref();
            let has_lost_storage = renewals.is_some_and(|renewals| renewals.reports_loss(may_report_fence));
            let changes = AgentReport {
                sequence: (has_changes || has_lost_storage).then(|| host.sequence.advance()),
                has_lost_storage,
                has_booted: host.has_booted,
                identity_stage,
                router_withdrawals: host.desired.router_withdrawals.clone(),
                host: (!host.facts_reported).then(|| host.facts.clone()),
                servers: host.unreported.values().cloned().collect(),
                balancers: host.balancers.unreported.clone(),
                ..AgentReport::default()
            };

            let report = json!(changes);
            if has_changes && self.rng.chance(self.delayed) {
                self.delayed_reports.push((self.now + self.rng.up_to(Duration::from_secs(60)), n, report));
                return false;
            }
            self.hosts[n].balancers.reported_at = self.hosts[n].faults.clock(self.now);
            self.hosts[n].report_in_flight = Some((self.send_report(n, &report), changes));
        }

        let host = &mut self.hosts[n];
        if let Some(answer) =
            host.report_in_flight.as_ref().and_then(|(number, _)| self.answers.remove(number))
            && let Some((_, report)) = host.report_in_flight.take().filter(|_| answer.status != 503)
        {
            assert!(answer.status < 300, "{}", answer.value());
            host.balancers.isolation.acknowledged(host.balancers.reported_at);
            if !host.sequence.acknowledge(&answer.body) {
                return true;
            }
            host.facts_reported = true;
            host.has_booted = false;
            host.unreported.retain(|_, observed| !report.servers.contains(observed));
            host.balancers.acknowledge(&report);
        }

        false
    }

    /// The long request for another state.
    fn listen(&mut self, n: usize, agent: &mut Agent) {
        let number = match self.hosts[n].waits {
            Some(number) => number,
            None => {
                self.hosts[n].balancers.note_poll();
                let h = &self.hosts[n];
                let (method, path, body) = match &h.mirror {
                    Some(mirror) => (
                        Method::Post,
                        "sync".to_owned(),
                        json!(mirror.request(&h.desired.version, Vec::new())),
                    ),
                    None => (Method::Get, format!("state?version={}", h.desired.version), Value::Null),
                };

                let path = format!("/compute/agents/{}/{path}", h.name);
                let secret = h.secret.clone();
                self.send(method, &path, &secret, "", &body)
            }
        };
        self.hosts[n].waits = Some(number);

        let Some(answer) = self.answers.remove(&number) else { return };
        self.hosts[n].waits = None;
        if matches!(answer.status, 304 | 503) {
            return;
        }
        assert_eq!(answer.status, 200, "{}", answer.value());

        let mut desired: DesiredHostState = match &mut self.hosts[n].mirror {
            Some(mirror) => {
                let response: SyncResponse = serde_json::from_slice(&answer.body).unwrap();
                mirror.apply(response.update.expect("nobody asks questions here")).unwrap()
            }
            None => serde_json::from_slice(&answer.body).unwrap(),
        };

        let agents_now = self.hosts[n].faults.clock(self.now);
        self.hosts[n].record.renewals.get_or_insert_default();
        if !self.hosts[n].balancers.admit(agents_now, &desired) {
            return;
        }

        if self.forgets_role && self.hosts[n].desired.version.is_empty() {
            for s in &mut desired.servers {
                s.migration.take_if(|m| m.role == Role::Source && m.phase != Phase::Preparing);
            }
        }

        if self.fences.confirms_blindly {
            let removals = desired.servers.extract_if(.., |s| s.revision == u64::MAX);
            self.hosts[n].unreported.extend(removals.map(|s| (s.id.clone(), ObservedServer::as_desired(&s))));
        }

        let takes =
            if desired.network.balancers.is_empty() { Duration::ZERO } else { self.rng.up_to(3 * STEP) };
        self.hosts[n].balancers.desire(self.now + takes, &desired.network.balancers);
        self.hosts[n].desired.clone_from(&desired);
        self.note_identity(n);

        // As the daemon, it takes no servers before it knows the monitors, and with them its identity. Only a
        // world with identities names them.
        self.hosts[n].knows_monitors |= desired.storage.is_some();
        if self.hosts[n].knows_monitors || !self.fences.has_identities {
            agent.set_desired(agents_now, desired);
        }
    }
}

/// The id in an image's name.
fn volume_id(volume: &cloud_core::storage::Location) -> &str {
    volume.image.trim_start_matches("volume-")
}

fn keep_secret(fake: &mut Fake, now: Duration) {
    let value = libvirt_core::Hidden::new(b"key".to_vec());
    let secret = Secret { uuid: SECRET, kind: SecretKind::Ceph, usage: "ceph".into(), value, on_disk: true };
    fake.submit(now, OWN_TICKET, VirtCommand::Keep(secret));
}
