//! [`Cloud`]: the machine that each member runs. A request comes in, its answer goes out; in between it may
//! wait for a majority, for the leader, or for work that takes long.
//!
//! Invariants:
//! - Readers see the committed state alone. Only changes see the leader's next one (`next`).
//! - A change is answered when it is durable at a majority, and its answer is committed with it. A member
//!   that loses the leader asks the next one the same again; whoever leads then finds the answer, or makes
//!   the change for the first time.

mod commits;
mod dispatch;
mod hosts;

use crate::jobs::{self, JobTransition, Jobs};
use crate::limits::RateLimiter;
use crate::members::{self, MemberId, Membership, Secrets};
use crate::service;
use crate::waiters::Waiters;
use crate::waiting::{Checks, InFlightRequest, RequestOrigin};
use crate::wire::{ClientResponse, Edge, ForwardedRequest, ForwardedResponse};
use cloud_compute as compute;
use cloud_compute::rebalance::Rebalancer;
use cloud_identity as identity;
use cloud_state::feed::Changes;
use cloud_state::identity::{StrictDefaults, client_of};
use cloud_state::image::Flow;
use cloud_state::members::View;
use cloud_state::storage::Health;
use cloud_state::vault::{Vault, mac};
use cloud_state::{Ceph, LocalState, Options, State, Work, WorkResult};
use cloud_volume as volume;
use dispatch::Outcome;
use http_core::{Answer, Fault, Request};
use levels::{CloudLevel, Level};
use replica::{
    Answers, Batch, Deferred, Effect, Event, Machine, Proposals, QuorumInfo, SessionId, Stored, message,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::Utime;

/// The session by which a member forwards to the leader. All requests share it; their numbers differ.
const GATE: SessionId = 1;
/// Changes that share one entry of the log.
const SHARE_MAX: usize = 500;
/// They share it while their requests and answers have no more bytes. The log takes 32 MiB.
const SHARE_BYTES_MAX: usize = 8 << 20;
/// A request that waits for a majority or the leader is given up after so long.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Requests that wait for a change: agents of hosts, above all.
const WAITERS_MAX: usize = 20_000;
/// Woken requests that one [`CloudEvent::Resume`] answers. A change that concerns thousands of hosts must not
/// hold up its own response, other clients or the quorum.
const WAKES_MAX: usize = 8;
/// The store key that remembered answers are sealed for.
const ANSWER: &str = "answer";

/// Events of the cloud's own program.
#[derive(Clone, Debug)]
pub enum CloudEvent {
    /// A client asks; the number is for its answer.
    Request(u64, Request),
    /// Work that was requested by [`CloudEffect::Work`] is done.
    Done(u64, WorkResult),
    /// A job of [`CloudEffect::Job`] was run, or failed.
    JobDone(u64, jobs::JobOutcome),
    /// The status of the cloud's own Ceph cluster.
    Ceph(Ceph),
    /// The status of the backend with this name.
    Backend(String, Health),
    /// What is wrong with the LDAP directory of the domain with this id, if anything.
    Directory(String, Option<String>),
    /// Time passes; with random bytes. Needed every few seconds.
    Tick([u8; 32]),
    /// The time of [`Cloud::next_timer`] is over; with the time by a monotonic clock. One also comes before
    /// each tick.
    Timer(Duration),
    /// As [`CloudEffect::Resume`] has asked.
    Resume,
    /// This member has had no leader for long. Requests that wait for one are refused, and never run.
    CutOff,
}

/// Effects for the cloud's own program.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "an effect is carried out at once")]
pub enum CloudEffect {
    /// Answer a client.
    Answer(u64, Answer),
    /// Answer a client, and transfer an image's file from it or to it.
    Flow(u64, Answer, Flow),
    /// Do this elsewhere; [`CloudEvent::Done`] brings the result.
    Work(u64, Work),
    /// Begin or end work outside of the state; [`CloudEvent::JobDone`] brings the result.
    Job(JobTransition),
    /// Send [`CloudEvent::Resume`] when other work has had its turn.
    Resume,
    /// The members, or their shared address, have changed.
    Membership(Membership),
    /// Write this line into the audit log.
    Audit(String),
}

type Out = Vec<Effect<Edge, CloudEffect>>;

/// An answer that waits for the change that it speaks of.
#[derive(Debug)]
struct Waiting {
    in_flight: InFlightRequest,
    request_id: replica::RequestId,
    response: ClientResponse,
}

#[derive(Debug)]
pub struct Cloud {
    /// As the program was last told.
    membership: Membership,
    vault: Vault,
    local: LocalState,
    state: State,
    /// The state after all changes that the leader has accepted.
    next: State,
    /// The proposal in flight, with the state behind it. Taking that over shares all records with `next`.
    proposed: Option<(Batch, State)>,
    answers: Answers,
    proposals: Proposals<Waiting>,
    /// Requests that the leader was handed, by their numbers.
    forwarded: BTreeMap<u64, InFlightRequest>,
    last_forwarded: u64,
    /// At the leader: the sessions by which other members forward.
    sessions: BTreeSet<SessionId>,
    checks: Checks,
    rates: RateLimiter,
    deferred: Deferred<InFlightRequest>,
    /// Requests that wait for a change.
    waiters: Waiters<InFlightRequest>,
    /// A [`CloudEvent::Resume`] is on its way.
    is_resuming: bool,
    jobs: Jobs,
    rebalancer: Rebalancer,
    /// Since the services were last asked for their jobs.
    changes: Changes,
    quorum: QuorumInfo,
    readable: bool,
    commits: u64,
}

impl Cloud {
    /// Of what the store holds. `secret` is the cloud's, the same at all members; `key` is random for each
    /// start.
    pub fn load(
        mut keys: Stored,
        own: MemberId,
        secret: impl Into<Secrets>,
        options: Options,
        key: [u8; 32],
    ) -> Cloud {
        let secrets = secret.into();
        let state = State::take(&Vault::new(&secrets), &mut keys);
        let secrets = members::secret::newer(&state.members, &secrets).cloned().unwrap_or(secrets);
        let vault = Vault::new(&secrets);
        let mut local = LocalState::new(own, secrets, options, key);
        local.generations = state.generations(None);

        Cloud {
            membership: Membership::of(&state.members),
            local,
            next: state.clone(),
            state,
            vault,
            answers: Answers::take(&mut keys),
            proposals: Proposals::load(&keys),
            forwarded: BTreeMap::new(),
            // A late answer to this member's last process must fit no request of this one.
            last_forwarded: mac(&key, &[b"handed"])[..7].iter().fold(0, |n, b| n << 8 | u64::from(*b)),
            sessions: BTreeSet::new(),
            checks: Checks::default(),
            rates: RateLimiter::default(),
            deferred: Deferred::default(),
            waiters: Waiters::default(),
            is_resuming: false,
            proposed: None,
            jobs: Jobs::default(),
            rebalancer: Rebalancer::default(),
            changes: Changes::default(),
            quorum: QuorumInfo::default(),
            readable: false,
            commits: 0,
        }
    }

    /// The keys of a new cloud's store. It may have TLS from its first request on.
    pub fn first_strict(
        secret: &[u8; 32],
        first: &identity::BootstrapOptions,
        tls: Option<compute::TlsSettings>,
    ) -> Stored {
        let mut state = State::default();
        state.identity.strict_defaults.put(StrictDefaults {});
        if let Some(tls) = tls {
            state.compute.tls.put(tls);
        }

        Cloud::bootstrap(state, secret, first)
    }

    /// The same without TLS, and with the defaults that a cloud keeps when it is upgraded from 0.5.
    pub fn first(secret: &[u8; 32], first: &identity::BootstrapOptions) -> Stored {
        Cloud::bootstrap(State::default(), secret, first)
    }

    fn bootstrap(mut state: State, secret: &[u8; 32], first: &identity::BootstrapOptions) -> Stored {
        state.members.incarnation.put(members::Incarnation::first(mac(&first.random, &[b"incarnation"])));
        identity::begin(&mut state.identity, first, service::SERVICES);
        volume::begin(&mut state.volume, first.now.into(), &first.random);

        let mut batch = Batch::default();
        state.stage(&Vault::new(secret), &mut batch);
        batch.changes.into_iter().filter_map(|(k, v)| Some((k, v?))).collect()
    }

    /// The same member with these tables. The fuzzer has no time to read them from keys.
    pub(crate) fn with_state(mut self, state: State) -> Cloud {
        self.install(state);
        self
    }

    fn install(&mut self, state: State) {
        (self.local.generations, self.local.plans) = (state.generations(None), Default::default());
        (self.next, self.state, self.proposed) = (state.clone(), state, None);
        self.local.hosts.forget_faults();
        self.commits += 1;
        self.changes.is_all = true;
        self.waiters.wake_all();
    }

    /// What the metrics are read from. Only the leader knows the `usage`.
    pub fn metrics(&self, usage: cloud_state::compute::MeasuredUsage) -> cloud_state::metrics::Snapshot {
        let backends = self.local.backends.clone();
        cloud_state::metrics::Snapshot { state: self.state.clone(), backends, usage }
    }

    /// The committed state.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// How often the committed state has changed since this member started.
    pub fn commits(&self) -> u64 {
        self.commits
    }

    /// What this member knows for itself.
    pub fn local(&self) -> &LocalState {
        &self.local
    }

    /// The members' records, as committed.
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// This member's view of the others.
    pub fn view(&self) -> &View {
        &self.local.members
    }

    fn can_serve(&self) -> bool {
        self.readable && self.quorum.leader.is_some()
    }

    fn respond(&self, origin: RequestOrigin, response: ClientResponse, out: &mut Out) {
        out.push(match origin {
            RequestOrigin::Local(number) => Effect::Own(match response.flow {
                Some(flow) => CloudEffect::Flow(number, response.answer, flow),
                None => CloudEffect::Answer(number, response.answer),
            }),
            RequestOrigin::Member(session, tid) => {
                Effect::Send(session, message(&ForwardedResponse(response)).with_tid(tid))
            }
        });
    }

    fn refuse(&self, in_flight: &InFlightRequest, fault: &Fault, out: &mut Out) {
        self.respond(in_flight.origin, service::refusal(&in_flight.request, fault).into(), out);
    }

    fn busy(&self, in_flight: &InFlightRequest, out: &mut Out) {
        self.refuse(in_flight, &Fault::busy("The cloud is busy, or has no majority. Ask again later."), out);
    }

    /// An agent gives up on a report, and sends newer ones to another member. So none waits for an election.
    fn may_be_overtaken(&self, in_flight: &InFlightRequest) -> bool {
        self.view().in_log.len() > 1 && in_flight.request.path.ends_with("/told")
    }

    fn park(&mut self, in_flight: InFlightRequest, out: &mut Out) {
        if self.quorum.leader.is_none() && self.may_be_overtaken(&in_flight) {
            self.busy(&in_flight, out);
        } else if let Err(in_flight) = self.deferred.push(in_flight) {
            self.busy(&in_flight, out);
        }
    }

    /// Takes a request as far as it goes.
    fn run(&mut self, now: Utime, in_flight: InFlightRequest, out: &mut Out) {
        // The member that forwarded it has gone, or asks again.
        if matches!(in_flight.origin, RequestOrigin::Member(session, _) if !self.sessions.contains(&session))
        {
            return;
        }

        let next = self.proposals.waiting_for_next();
        let bytes: usize =
            next.iter().map(|w| w.in_flight.request.len_bytes() + w.response.answer.body.len()).sum();
        let is_full = self.quorum.leads && (next.len() >= SHARE_MAX || bytes >= SHARE_BYTES_MAX);
        if !self.can_serve() || is_full {
            return self.park(in_flight, out);
        }

        match self.outcome(now, &in_flight) {
            Outcome::Answer(response) => self.respond(in_flight.origin, response, out),
            Outcome::Changed(request_id, response) => {
                self.proposals.wait(Waiting { in_flight, request_id, response })
            }
            Outcome::Waits => {}
            Outcome::Pending(_) if has_waited(&in_flight, now) || self.waiters.len() >= WAITERS_MAX => {
                self.refuse(
                    &in_flight,
                    &Fault::busy("The change is under way, but not complete. Ask again later."),
                    out,
                );
            }
            Outcome::Pending(topic) => {
                self.waiters.add(InFlightRequest { is_pending: true, ..in_flight }, vec![topic])
            }
            Outcome::Wait(_) if has_waited(&in_flight, now) => {
                self.respond(in_flight.origin, Answer::empty(304).into(), out)
            }
            Outcome::Wait(_) if self.waiters.len() >= WAITERS_MAX => self.busy(&in_flight, out),
            Outcome::Wait(topics) => self.waiters.add(in_flight, topics),
            Outcome::Forward if matches!(in_flight.origin, RequestOrigin::Member(..)) => {}
            Outcome::Forward => {
                self.last_forwarded += 1;
                let msg = message(&ForwardedRequest(in_flight.request.clone())).with_tid(self.last_forwarded);
                self.forwarded.insert(self.last_forwarded, in_flight);
                out.push(Effect::Forward(GATE, Edge, msg));
            }
            Outcome::Work(work) => match self.checks.add(in_flight, &work) {
                Ok(Some(number)) => out.push(Effect::Own(CloudEffect::Work(number, work))),
                Ok(None) => {}
                Err(in_flight) => {
                    if let Work::Check { who, .. } = &work {
                        self.local.logins.forget(who);
                    }
                    self.busy(&in_flight, out);
                }
            },
        }
    }

    fn run_deferred(&mut self, now: Utime, out: &mut Out) {
        for _ in 0..self.deferred.len() {
            let Some(in_flight) = self.deferred.pop() else { return };
            if now.since(in_flight.since) > REQUEST_TIMEOUT {
                self.busy(&in_flight, out);
            } else {
                self.run(now, in_flight, out);
            }
        }
    }

    fn work_done(&mut self, now: Utime, number: u64, done: WorkResult, out: &mut Out) {
        let Some((work, waiting)) = self.checks.done(number, done.clone()) else { return };
        if let (Work::Check { who, password, hash }, WorkResult::Check(right)) = (&work, &done) {
            // (A lock-out ends although somebody goes on guessing. Invented users are not remembered.)
            let is_somebodys = *hash != identity::nobodys(&self.local.options);
            if is_somebodys && *right {
                self.local.logins.was_right(who, client_of(&waiting[0].request), password, hash);
            } else if is_somebodys {
                self.local.logins.was_wrong(&self.local.options.passwords, now, who);
            }
        }

        for in_flight in waiting {
            self.run(now, in_flight, out);
        }
    }

    fn wake_for_topics(&mut self) {
        self.local.hosts.take_changed_topics().into_iter().for_each(|topic| self.waiters.wake(topic));
    }

    fn run_woken(&mut self, now: Utime, out: &mut Out) {
        self.is_resuming = false;
        for _ in 0..WAKES_MAX {
            self.wake_for_topics();
            let Some(in_flight) = self.waiters.next_woken() else { return };
            self.run(now, in_flight, out);
        }
    }

    fn resume_later(&mut self, out: &mut Out) {
        self.wake_for_topics();
        if self.waiters.has_woken() && !std::mem::replace(&mut self.is_resuming, true) {
            out.push(Effect::Own(CloudEffect::Resume));
        }
    }

    /// The leader has the work done that the committed records want.
    fn schedule_jobs(&mut self, now: Utime, out: &mut Out) {
        if !self.quorum.leads || !self.can_serve() {
            return;
        }

        if !self.changes.is_empty() {
            let changes = std::mem::take(&mut self.changes);
            for (n, service) in service::SERVICES.iter().enumerate() {
                out.extend(
                    self.jobs.update(n, (service.jobs)(&self.state, now, &changes)).into_iter().map(job),
                );
            }
        }

        out.extend(self.jobs.start(now).into_iter().map(job));
    }

    fn job_done(&mut self, now: Utime, number: u64, outcome: &jobs::JobOutcome) {
        if let Some(job) = self.jobs.done(now, number, outcome) {
            // (Each knows its own jobs.)
            service::SERVICES.iter().for_each(|s| (s.finished)(&mut self.next, now, &job, outcome));
            if matches!(job.spec, jobs::JobSpec::Fence(_)) {
                self.local.hosts.check_at(now);
            }
            self.changes.ended_jobs.insert(job.key);
        }
    }

    /// The leader may never have got what it was handed.
    fn leader_lost(&mut self, out: &mut Out) {
        for in_flight in std::mem::take(&mut self.forwarded).into_values() {
            if self.may_be_overtaken(&in_flight) {
                self.busy(&in_flight, out)
            } else {
                self.park(in_flight, out)
            }
        }
    }

    fn quorum_changed(&mut self, info: QuorumInfo, out: &mut Out) {
        let before = std::mem::replace(&mut self.quorum, info);
        self.local.members.in_quorum.clone_from(&self.quorum.quorum);
        if before.leads != self.quorum.leads {
            self.local.announced.forget_agents();
            // Some wait at the leader only.
            self.waiters.wake_all();
            self.local.hosts.restart_timeouts();
            self.rebalancer = Rebalancer::default();
            self.begin_anew(out);
        }

        if (before.leader, before.election_epoch) != (self.quorum.leader.clone(), self.quorum.election_epoch)
        {
            self.leader_lost(out);
        }
    }

    /// The program and, at the leader, the log follow the members' records.
    fn follow_members(&mut self, out: &mut Out) {
        if let Some(secrets) = members::secret::newer(&self.state.members, &self.local.secrets) {
            (self.vault, self.local.secrets) = (Vault::new(secrets), secrets.clone());
        }

        let membership = Membership::of(&self.state.members);
        if membership != self.membership {
            self.membership = membership.clone();
            out.push(Effect::Own(CloudEffect::Membership(membership)));
        }

        if self.quorum.leads {
            let leaving =
                members::reconcile(&self.local.members, &self.state.members, &mut self.next.members);
            out.extend(leaving.into_iter().map(Effect::Expel));
            members::secret::advance(&self.local.members, &self.state.members, &mut self.next);
        }
    }

    fn tick(&mut self, now: Utime, random: [u8; 32], out: &mut Out) {
        if self.quorum.leads && self.can_serve() {
            identity::housekeeping(&mut self.next.identity, &self.local.options, now, random);
            identity::leavers::housekeeping(&mut self.next, &self.local.options, now);
            members::secret::housekeeping(&mut self.next, now);
            cloud_network::external_dns::housekeeping(&mut self.next, self.local.options.designate.as_ref());
            cloud_secret::housekeeping(&mut self.next, now);
            cloud_image::housekeeping(&mut self.next, now);
            compute::follow_cloud_conf(&mut self.next, self.local.options.cpu.as_ref());
            compute::housekeeping(&mut self.next, &self.local.hosts, &self.local.options, now);
            self.rebalancer.tick(&mut self.next, &self.local, now, &random);
        }

        self.changes.is_all = true;
        self.local.members.expire_uploads(now);
        self.rates.expire(now);
        self.forwarded.retain(|_, in_flight| now.since(in_flight.since) <= 2 * REQUEST_TIMEOUT);
        self.run_deferred(now, out);

        // The sender of a question that is overdue gets an error, not 304.
        self.wake_for_topics();
        for in_flight in self.waiters.expire(|in_flight| has_waited(in_flight, now)) {
            if in_flight.is_pending {
                self.run(now, in_flight, out);
            } else {
                self.respond(in_flight.origin, Answer::empty(304).into(), out);
            }
        }
    }
}

/// True when a request has waited long enough for a change.
fn has_waited(in_flight: &InFlightRequest, now: Utime) -> bool {
    now.since(in_flight.since) > REQUEST_TIMEOUT / 2
}

fn job(turn: JobTransition) -> Effect<Edge, CloudEffect> {
    Effect::Own(CloudEffect::Job(turn))
}

impl Machine for Cloud {
    type Client = Edge;
    type Event = CloudEvent;
    type Effect = CloudEffect;

    const NEWEST_LEVEL: u16 = CloudLevel::NEWEST as u16;
    const SCRUB_LEVEL: u16 = CloudLevel::V6 as u16;

    fn level(&self) -> u16 {
        self.state.level().number()
    }

    fn is_retired(&self, node: u64) -> bool {
        self.state.members.is_retired(node)
    }

    fn handle(&mut self, now: Utime, event: Event<Edge, CloudEvent>) -> Out {
        let mut out = Vec::new();
        let concerns_members = match &event {
            Event::Committed(p) => p.batch.changes.keys().any(|key| key.starts_with("members/")),
            Event::Installed(_) | Event::Members(_) | Event::Quorum(_) | Event::Own(CloudEvent::Tick(_)) => {
                true
            }
            _ => false,
        };

        match event {
            Event::Own(CloudEvent::Request(number, request)) => {
                let in_flight = InFlightRequest::new(RequestOrigin::Local(number), request, now);
                self.run(now, in_flight, &mut out);
            }
            Event::Own(CloudEvent::Done(number, done)) => self.work_done(now, number, done, &mut out),
            Event::Own(CloudEvent::JobDone(number, outcome)) => self.job_done(now, number, &outcome),
            Event::Own(CloudEvent::Ceph(ceph)) => {
                if self.local.ceph.as_ref() != Some(&ceph) {
                    self.waiters.wake_all();
                }
                self.local.ceph = Some(ceph);
            }
            Event::Own(CloudEvent::Backend(name, health)) => {
                self.local.backends.insert(name, health);
                self.local.backends.retain(|name, _| self.state.storage().backends.contains_key(name));
            }
            Event::Own(CloudEvent::Directory(domain, fault)) => {
                self.local.directory_faults.remove(&domain);
                self.local.directory_faults.extend(fault.map(|fault| (domain, fault)));
            }
            Event::Own(CloudEvent::Resume) => self.run_woken(now, &mut out),
            Event::Own(CloudEvent::Tick(random)) => self.tick(now, random, &mut out),
            Event::Own(CloudEvent::Timer(steady)) => self.timer(now, steady, &mut out),
            Event::Own(CloudEvent::CutOff) => {
                while let Some(in_flight) = self.deferred.pop() {
                    self.busy(&in_flight, &mut out);
                }
            }
            Event::Message(session, msg) => match msg.decode::<ForwardedRequest>() {
                Ok(ForwardedRequest(request)) => {
                    let origin = RequestOrigin::Member(session, msg.header.tid);
                    self.run(now, InFlightRequest::new(origin, request, now), &mut out);
                }
                Err(_) => out.push(Effect::Close(session)),
            },
            Event::Routed(_, msg) => {
                if let (Some(in_flight), Ok(ForwardedResponse(response))) =
                    (self.forwarded.remove(&msg.header.tid), msg.decode())
                {
                    self.respond(in_flight.origin, response, &mut out);
                }
            }
            Event::Committed(p) => self.committed(now, &p, &mut out),
            Event::Refused { why, .. } => self.refused(why, &mut out),
            Event::Installed(mut keys) => {
                self.install(State::take(&self.vault, &mut keys));
                self.answers = Answers::take(&mut keys);
                self.proposals = Proposals::load(&keys);
            }
            Event::Quorum(info) => {
                self.quorum_changed(info, &mut out);
                self.run_deferred(now, &mut out);
            }
            Event::Readable(yes) => {
                self.readable = yes;
                self.run_deferred(now, &mut out);
            }
            Event::LeaderLost => {
                self.leader_lost(&mut out);
                self.run_deferred(now, &mut out);
            }
            Event::JoinRequested { name, node, .. } => {
                if self.quorum.leads
                    && members::admit(
                        &self.local.members,
                        &self.state.members,
                        &mut self.next.members,
                        &name,
                        node,
                    )
                {
                    out.push(Effect::Admit { name, node });
                }
            }
            Event::Announced { name, reads } => {
                // A new session of the leader: its answers on the last one may be lost.
                if self.quorum.leader.as_ref() == Some(&name) {
                    self.leader_lost(&mut out);
                    self.run_deferred(now, &mut out);
                }
                self.local.members.levels.insert(name, reads);
            }
            Event::Members(names) => self.local.members.in_log = names,
            // The leader leads no more. To ask it again at once would multiply its refusals.
            Event::Closed(GATE) => self.leader_lost(&mut out),
            Event::Opened(session, Edge) => drop(self.sessions.insert(session)),
            Event::Closed(session) => drop(self.sessions.remove(&session)),
            // With a majority, the faulty members replace their stores.
            Event::Scrubbed(report) if report.has_majority => self.local.members.damaged.clear(),
            Event::Scrubbed(report) => self.local.members.damaged = report.faulty,
            Event::MemberRefused { .. } | Event::Expelled => {}
        }

        if concerns_members {
            self.follow_members(&mut out);
        }

        if self.quorum.leads && self.can_serve() {
            self.local.hosts.lead(now);
            compute::follow_guests(&mut self.next, &self.local.hosts, now);
        }
        if self.quorum.leads {
            compute::follow_reserved_volumes(&mut self.next, now.into());
        }

        self.flush(&mut out);
        self.schedule_jobs(now, &mut out);
        self.resume_later(&mut out);
        out
    }
}
