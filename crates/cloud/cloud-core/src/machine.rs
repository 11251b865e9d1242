//! [`Cloud`]: the machine that each member runs. A request comes in, its answer goes out; in between it may
//! wait for a majority, for the leader, or for work that takes long.
//!
//! Invariants:
//! - Readers see the committed state alone. Only changes see the leader's next one (`next`).
//! - A change is answered when it is durable at a majority, and its answer is committed with it. A member
//!   that loses the leader asks the next one the same again; whoever leads then finds the answer, or makes
//!   the change for the first time.

use crate::jobs::{self, JobTransition, Jobs};
use crate::limits::{self, RateLimiter};
use crate::members::{self, MemberId, Membership, Secrets};
use crate::waiters::Waiters;
use crate::waiting::{Checks, InFlightRequest, RequestOrigin};
use crate::wire::{Edge, ForwardedRequest, ForwardedResponse, packed};
use crate::{audit, conditions, service};
use bytes::Bytes;
use cloud_compute as compute;
use cloud_identity as identity;
use cloud_route::openapi;
use cloud_state::feed::{Changes, TopicId};
use cloud_state::identity::Caller;
use cloud_state::members::View;
use cloud_state::rights::{Grant, Target};
use cloud_state::service::{May, Run};
use cloud_state::storage::Health;
use cloud_state::vault::{Vault, mac};
use cloud_state::{Ceph, Ctx, Halt, LocalState, Options, Service, State, Work, WorkResult, rights};
use cloud_volume as volume;
use http_core::{Answer, Fault, Form, Found, Method, Params, Request, find};
use levels::{CloudLevel, Level};
use messages::Payload;
use replica::{
    Answers, Batch, Deferred, Effect, Event, Machine, Proposal, Proposals, QuorumInfo, SessionId, Stored,
    Unproposed, message,
};
use std::cell::Cell;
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
    answer: Answer,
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
    /// Since the services were last asked for their jobs.
    changes: Changes,
    quorum: QuorumInfo,
    readable: bool,
    commits: u64,
}

/// The end of one step of a request.
enum Outcome {
    Answer(Answer),
    /// An answer, once the change is durable.
    Changed(replica::RequestId, Answer),
    Forward,
    Work(Work),
    Wait(Vec<TopicId>),
    /// Its changes so far are kept, and it waits for a job.
    Pending(TopicId),
    /// The same request waits already; its answer goes to who asked last.
    Waits,
}

/// A request as the leader remembers it. Its random bytes are unique; a client that wants to retry by
/// itself names it (`Idempotency-Key`), and gets the same response to the same request.
fn request_id_of(request: &Request, user: Option<&str>) -> replica::RequestId {
    let name = match (request.header("idempotency-key"), user) {
        (Some(key), Some(user)) => {
            let what = [user, key, request.method.name(), &request.path, &request.query];
            let what = what.map(str::as_bytes);
            mac(b"asked again", &[what[0], what[1], what[2], what[3], what[4], &request.body])
        }
        _ => mac(b"asked", &[&request.random]),
    };

    let number = |b: &[u8]| b.iter().fold(0, |n, b| n << 8 | u64::from(*b)) | 1;
    replica::RequestId { client: number(&name[..8]), kind: ForwardedRequest::KIND, tid: number(&name[8..16]) }
}

/// The caller, if the token is good for this call, and its user is within the rate limit.
fn admit(
    ctx: &Ctx<'_>,
    state: &State,
    rates: &mut RateLimiter,
    in_flight: &InFlightRequest,
    (service, path): (&Service, &str),
) -> Result<Caller, Halt> {
    let caller = identity::authenticate(ctx, state)?;
    if !caller.may_call(state, service.kind, ctx.request.method, path) {
        return Err(Fault::unauthorized().into());
    }

    // A stock service asks on behalf of all its users.
    let is_exempt = [Grant::Admin, Grant::Service].iter().any(|g| g.allows(&caller, &Target::default()));
    if !is_exempt && !in_flight.is_admitted.replace(true) {
        rates.admit(ctx.now, &caller.token.user, ctx.local.options.rate_limit_per_user)?;
    }

    Ok(caller)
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
            changes: Changes::default(),
            quorum: QuorumInfo::default(),
            readable: false,
            commits: 0,
        }
    }

    /// The keys of a new cloud's store.
    pub fn first(secret: &[u8; 32], first: &identity::BootstrapOptions) -> Stored {
        Cloud::first_with_tls(secret, first, None)
    }

    /// The same for a cloud that may have TLS from its first request on.
    pub fn first_with_tls(
        secret: &[u8; 32],
        first: &identity::BootstrapOptions,
        tls: Option<compute::TlsSettings>,
    ) -> Stored {
        let mut state = State::default();
        if let Some(tls) = tls {
            state.compute.tls.put(tls);
        }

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
        self.commits += 1;
        self.changes.is_all = true;
        self.waiters.wake_all();
    }

    /// What the metrics are read from.
    pub fn metrics(&self) -> cloud_state::metrics::Snapshot {
        cloud_state::metrics::Snapshot { state: self.state.clone(), backends: self.local.backends.clone() }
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

    fn respond(&self, origin: RequestOrigin, answer: Answer, out: &mut Out) {
        out.push(match origin {
            RequestOrigin::Local(number) => Effect::Own(CloudEffect::Answer(number, answer)),
            RequestOrigin::Member(session, tid) => {
                Effect::Send(session, message(&ForwardedResponse(answer)).with_tid(tid))
            }
        });
    }

    fn refuse(&self, in_flight: &InFlightRequest, fault: &Fault, out: &mut Out) {
        self.respond(in_flight.origin, service::refusal(&in_flight.request, fault), out);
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

    fn remembered(&self, request_id: &replica::RequestId) -> Option<Answer> {
        let sealed = &self.answers.answer(request_id)?.front;
        let open = self.vault.open(ANSWER, sealed)?;
        denc::from_bytes_exact(&Bytes::copy_from_slice(&open)).ok()
    }

    /// Takes a request as far as it goes.
    fn run(&mut self, now: Utime, in_flight: InFlightRequest, out: &mut Out) {
        // The member that forwarded it has gone, or asks again.
        if matches!(in_flight.origin, RequestOrigin::Member(session, _) if !self.sessions.contains(&session))
        {
            return;
        }

        let next = self.proposals.waiting_for_next();
        let bytes: usize = next.iter().map(|w| w.in_flight.request.len_bytes() + w.answer.body.len()).sum();
        let is_full = self.quorum.leads && (next.len() >= SHARE_MAX || bytes >= SHARE_BYTES_MAX);
        if !self.can_serve() || is_full {
            return self.park(in_flight, out);
        }

        match self.outcome(now, &in_flight) {
            Outcome::Answer(answer) => self.respond(in_flight.origin, answer, out),
            Outcome::Changed(request_id, answer) => {
                self.proposals.wait(Waiting { in_flight, request_id, answer })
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
                self.respond(in_flight.origin, Answer::empty(304), out)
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

    fn outcome(&mut self, now: Utime, in_flight: &InFlightRequest) -> Outcome {
        let request = &in_flight.request;
        let Some((service, path, root)) = service::find(request) else {
            let message = Fault::not_found("No service of this cloud is there.");
            return Outcome::Answer(service::refusal(request, &message));
        };

        let named = |answer| service::with_request_id(service, request, answer);
        match self.handle(now, in_flight, service, path, root) {
            Ok(Outcome::Answer(answer)) => Outcome::Answer(named(answer)),
            Ok(Outcome::Changed(request_id, answer)) => Outcome::Changed(request_id, named(answer)),
            Ok(outcome) => outcome,
            Err(Halt::Work(work)) => Outcome::Work(work),
            Err(Halt::Wait(topics)) => Outcome::Wait(topics),
            Err(Halt::Pending(topic)) => Outcome::Pending(topic),
            Err(Halt::Fault(fault)) => Outcome::Answer(named(service::refusal(request, &fault))),
        }
    }

    fn handle(
        &mut self,
        now: Utime,
        in_flight: &InFlightRequest,
        service: &'static Service,
        path: &str,
        root: String,
    ) -> Result<Outcome, Halt> {
        let request = &in_flight.request;
        let alias = if service.kind == compute::SERVICE.kind { compute::Alias::of(path) } else { None };
        let path = alias.as_ref().map_or(path, |alias| &alias.path);

        // `cinder` asks for the list of versions with the newest one that it knows.
        let lists_versions = service.form == Form::Keyed && matches!(path, "" | "/");
        let version = service
            .microversions
            .map(|m| m.of(request).or_else(|e| lists_versions.then_some(m.min).ok_or(e)));
        let version = version.transpose()?;
        let version = alias.as_ref().and_then(|alias| alias.version).or(version);

        // (Only Keystone and Neutron answer HEAD where there is a GET.)
        let has_head = !matches!(service.form, Form::Keyed | Form::Image);

        // (To them, a path that ends in a slash names a resource without an id.)
        if !has_head && path.ends_with('/') && path.trim_matches('/').contains('/') {
            let message = "The resource could not be found.";
            if service.form == Form::Image {
                return Err(Fault::not_found(message).into());
            }
            // (Their router answers, in a form of its own.)
            let body = serde_json::json!({"message": message, "code": "404 Not Found", "title": "Not Found"});
            return Ok(Outcome::Answer(Answer::json(404, &body)));
        }

        // Access rules see the path as it came.
        let completed = if service.kind == volume::SERVICE.kind { volume::with_project(path) } else { None };
        let routed = completed.as_deref().unwrap_or(path);
        let found = find(service.routes, request.method, routed);
        let mut ctx = Ctx {
            now,
            request,
            is_new: in_flight.since == now,
            params: Params::default(),
            root,
            version,
            local: &self.local,
            caller: None,
            done: &in_flight.done,
            draws: Cell::new(0),
        };

        if request.method == Method::Get && path == openapi::PATH {
            admit(&ctx, &self.state, &mut self.rates, in_flight, (service, path))?;
            return Ok(Outcome::Answer(Answer::json(200, &openapi::document(service, &ctx.root, version))));
        }

        if !matches!(found, Found::Route(..))
            && let Some(fault) = service::absent(service, routed)
        {
            admit(&ctx, &self.state, &mut self.rates, in_flight, (service, path))?;
            return Err(fault.into());
        }

        let (route, params) = match found {
            Found::Route(..) if request.method == Method::Head && !has_head => {
                let status = if service.form == Form::Image { 405 } else { 404 };
                return Err(Fault::new(status, "The resource has no such method.").into());
            }
            Found::Route(route, params) => (route, params),
            // (Cinder and Nova know a path only together with its method.)
            Found::OtherMethod(_) if service.form == Form::Keyed => {
                return Err(Fault::not_found("The resource could not be found.").into());
            }
            Found::OtherMethod(methods) => {
                let allow: Vec<&str> = methods.into_iter().map(Method::name).collect();
                let message = Fault::new(405, "The method is not allowed for the requested URL.");
                return Err(message.with("allow", allow.join(", ")).into());
            }
            Found::Nothing => return Err(Fault::not_found("The resource could not be found.").into()),
        };
        ctx.params = params;
        if !cloud_secret::takes_bytes(route) {
            limits::check_depth(&request.body)?;
        }

        let run = route.entry.run.chosen(&ctx, &self.state);
        let is_change = matches!(run, Run::Change(_) | Run::Report(..));
        if is_change
            && self.quorum.leads
            && let Some(answer) = self.remembered(&request_id_of(request, None))
        {
            return Ok(Outcome::Answer(answer));
        }

        if let May::Rule(rule, target) = route.entry.may {
            ctx.caller = Some(admit(&ctx, &self.state, &mut self.rates, in_flight, (service, path))?);
            alias.iter().try_for_each(|alias| alias.check(ctx.caller().project()))?;
            let mut target = target(&ctx, &self.state);
            if completed.is_some() {
                target.project = ctx.caller().project().map(str::to_owned);
            }

            // (At identity a reader changes resources of his own: password, tokens, credentials.)
            let is_barred = service.kind != identity::SERVICE.kind
                && ctx.local.options.roles.bars(ctx.caller(), is_change);
            if is_barred || !rights::allows(service.rules, rule, ctx.caller(), &target) {
                let message = format!(
                    "You are not authorized to perform the requested action: {}:{rule}.",
                    service.kind
                );
                return Err(Fault::forbidden(message).into());
            }
        }

        request.check_query()?;
        let mark = |answer: Answer| match service.microversions.zip(version) {
            Some((all, one)) => all.mark(one, answer),
            None => answer,
        };
        if let Run::Report(unchanged, _) = run
            && self.quorum.leads
            && let Some(answer) = unchanged(&ctx, &self.next)
        {
            return Ok(Outcome::Answer(mark(conditions::check(&ctx, service, &self.next, answer)?)));
        }

        match run {
            Run::Change(_) | Run::Leader(_) | Run::Report(..) if !self.quorum.leads => Ok(Outcome::Forward),
            Run::Read(read) | Run::Leader(read) | Run::MostlyRead(read, _) => {
                let answer = conditions::check(&ctx, service, &self.state, read(&ctx, &self.state)?)?;
                Ok(Outcome::Answer(mark(answer)))
            }
            Run::Change(change) | Run::Report(_, change) => {
                // (The same user may ask the same for another project, or with fewer rights.)
                let of = |Caller { token, .. }: &Caller| {
                    let trust = token.trust.as_deref().unwrap_or_default();
                    format!("{} {:?} {:?}{trust}", token.user, token.scope, token.credential)
                };
                let request_id = request_id_of(request, ctx.caller.as_ref().map(of).as_deref());
                if let Some(answer) = self.remembered(&request_id) {
                    return Ok(Outcome::Answer(answer));
                }

                if let Some(w) = self.proposals.waiting().find(|w| w.request_id == request_id) {
                    w.in_flight.origin = in_flight.origin;
                    return Ok(Outcome::Waits);
                }

                let mut next = self.next.clone();
                let reply = change(&ctx, &mut next);
                if ctx.caller.is_some() && service.kind != cloud_import::SERVICE.kind && reply.is_ok() {
                    cloud_import::check_change(&self.next, &next)?;
                }

                if let Err(Halt::Pending(topic)) = reply {
                    conditions::check(&ctx, service, &self.next, Answer::empty(202))?;
                    self.next = next;
                    return Ok(Outcome::Pending(topic));
                }

                let answer = mark(conditions::check(&ctx, service, &self.next, reply?)?);
                self.next = next;
                Ok(Outcome::Changed(request_id, answer))
            }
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
            if is_somebodys {
                self.local.logins.checked(&self.local.options.passwords, now, who, password, hash, *right);
            }
        }

        for in_flight in waiting {
            self.run(now, in_flight, out);
        }
    }

    /// Proposes the pending changes. A request that changed nothing is answered at once, if nothing before it
    /// waits.
    fn flush(&mut self, out: &mut Out) {
        if self.proposals.is_in_flight() || !self.quorum.leads {
            return;
        }

        self.jobs.proposed();
        if !self.next.is_changed() {
            self.jobs.committed();
            for w in self.proposals.take_next() {
                self.respond(w.in_flight.origin, w.answer, out);
            }
            return;
        }

        compute::follow_logins(&mut self.next);
        volume::exports::follow(&mut self.next.volume);
        volume::follow_groups(&mut self.next);
        cloud_secret::follow_projects(&mut self.next);
        let mut batch = Batch::default();
        self.next.stage(&self.vault, &mut batch);

        let answer = |w: &Waiting| {
            let front = self.vault.seal(ANSWER, &packed(&w.answer));
            (
                w.request_id,
                replica::Answer {
                    kind: ForwardedResponse::KIND,
                    version: 1,
                    compat: 1,
                    front,
                    data: Bytes::new(),
                },
            )
        };
        let answers: Vec<_> = self.proposals.waiting_for_next().iter().map(answer).collect();
        self.answers.remember(answers, &mut batch);

        let proposal = self.proposals.propose(batch);
        self.proposed = Some((proposal.batch.clone(), self.next.clone()));
        out.push(Effect::Propose(proposal));
    }

    /// Takes a committed batch into the state, and tells those whom it concerns.
    fn apply(&mut self, batch: &Batch) {
        self.commits += 1;
        let old = self.state.generations(Some(batch));
        match self.proposed.take() {
            Some((proposed, state)) if proposed == *batch => self.state = state,
            _ => self.state.commit(&self.vault, batch),
        }

        for topic in self.local.generations.replace(&old, self.state.generations(Some(batch))) {
            self.local.plans.forget(topic);
            self.waiters.wake(topic);
        }

        if batch.changes.contains_key(replica::level::KEY) {
            self.changes.is_all = true;
            self.waiters.wake_all();
        }

        if self.quorum.leads {
            self.changes.add(batch);
        }
    }

    fn committed(&mut self, now: Utime, p: &Proposal, out: &mut Out) {
        let before = (self.quorum.leads && audit::has_events(&p.batch)).then(|| self.state.clone());
        self.apply(&p.batch);

        let events = before.map(|before| audit::events(now, &p.batch, &before, &self.state));
        out.extend(events.into_iter().flatten().map(|line| Effect::Own(CloudEffect::Audit(line))));
        self.answers.commit(&p.batch);
        for w in self.proposals.committed(p) {
            self.respond(w.in_flight.origin, w.answer, out);
        }

        if !self.quorum.leads {
            self.next = self.state.clone();
        }
        self.jobs.committed();
        self.run_deferred(now, out);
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
            self.changes.ended_jobs.insert(job.key);
        }
    }

    /// Drops what the leader has accepted but not committed.
    fn discard_next(&mut self, out: &mut Out) {
        (self.next, self.proposed) = (self.state.clone(), None);
        out.extend(self.jobs.begin_anew().into_iter().map(job));
        self.changes.is_all = true;
    }

    /// The next state is void. Its requests begin anew, here or at the next leader; those of other members
    /// are asked again by these.
    fn begin_anew(&mut self, out: &mut Out) {
        self.discard_next(out);
        for w in self.proposals.give_up() {
            if matches!(w.in_flight.origin, RequestOrigin::Local(_)) {
                self.park(w.in_flight, out);
            }
        }
    }

    fn refused(&mut self, why: Unproposed, out: &mut Out) {
        match why {
            Unproposed::NotNow(_) => self.begin_anew(out),
            Unproposed::TooLarge { .. } => {
                self.discard_next(out);
                for w in self.proposals.give_up() {
                    self.refuse(&w.in_flight, &Fault::new(413, "The change is too large."), out);
                }
            }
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
            members::secret::housekeeping(&mut self.next, now);
            cloud_network::external_dns::housekeeping(&mut self.next, self.local.options.designate.as_ref());
            cloud_secret::housekeeping(&mut self.next, now);
            compute::follow_cloud_conf(&mut self.next, self.local.options.cpu.as_ref());
            compute::housekeeping(&mut self.next, &self.local.hosts, self.local.options.host_failure, now);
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
                self.respond(in_flight.origin, Answer::empty(304), out);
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
                if let (Some(in_flight), Ok(ForwardedResponse(answer))) =
                    (self.forwarded.remove(&msg.header.tid), msg.decode())
                {
                    self.respond(in_flight.origin, answer, &mut out);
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
                    && members::admit(&self.state.members, &mut self.next.members, &name, node)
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
            Event::MemberRefused { .. } | Event::Expelled => {}
        }

        if concerns_members {
            self.follow_members(&mut out);
        }

        if self.quorum.leads && self.can_serve() {
            compute::follow_guests(&mut self.next, &self.local.hosts, now);
        }

        self.flush(&mut out);
        self.schedule_jobs(now, &mut out);
        self.resume_later(&mut out);
        out
    }
}
