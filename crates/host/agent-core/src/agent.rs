//! [`Agent`]: all servers of a host. It never blocks: the shell brings desired states and reports, and
//! executes commands and sends reports.
//!
//! Invariants:
//! - A domain has one command at a time for itself, and one for a device.
//! - Only domains that the cloud names are touched. Others on the same host are none of its business.
//! - A command that fails is given again, with a growing backoff, and the cloud is told why.
//! - A command that has not ended, or has failed, may have worked. Until a listing of the domains has shown
//!   it, the cloud hears neither that a desired state is reached nor that a disk is free.
//! - A guest that a live migration holds, or whose disk may have switched to its copy, is neither started
//!   nor resumed. Only the stored mark of that switch lets it resume.

use crate::describe::{Storage, id, secrets};
use crate::disk_copy::{Copies, PivotMark};
use crate::migration::{Migration, Side};
use crate::next::{Known, Next, Plugged, is_done, next, power_state};
use crate::secrets::Secrets;
use crate::supervision::{Omen, RestartTimes, RunRecord, Supervision};
use crate::transfer::{Action, Lane, View};
use host_state::hardware::GuestSize;
use host_state::identity::{HostIdentity, IdentityStage};
use host_state::migration::{self as wire, PeerRequest, PeerResponse};
use host_state::source::DiskSource;
use host_state::{DesiredHostState, ObservedServer, Power, Server};

use libvirt_core::{
    Event, Fault, Lifecycle, Observed, Outcome, Report, ShutoffReason, State, Ticket, VirtCommand,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use uuid::Uuid;

/// After a failure a command waits so long, and twice as long after the next one.
const WAIT: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(60);
/// All domains are looked at this often, whatever events say.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);

/// A try that did not work.
#[derive(Clone, Debug)]
struct Backoff {
    why: String,
    tries: u32,
    again: Duration,
}

#[derive(Debug)]
struct ServerState {
    desired: Server,
    known: Known,
    /// The domain may not be as it is known. It gets no command before the next listing.
    is_unsure: bool,
    /// Looks up to this ticket are older than the knowledge.
    known_at: Ticket,
    /// Commands that are being carried out.
    busy: bool,
    busy_device: bool,
    /// The guest was asked to shut down. It may do that long after the command has failed.
    was_stopped: bool,
    backoff: Option<Backoff>,
    /// Devices that did not come or go, until they are tried again.
    device_backoffs: BTreeMap<String, Backoff>,
    /// The last report about it to the cloud.
    last_report: Option<ObservedServer>,
    migration: Option<Migration>,
    copies: Copies,
    supervision: Supervision,
    /// Its QEMU, or its saved memory, may be older than the host's identity.
    may_lack_identity: bool,
}

/// The purpose of a command.
#[derive(Debug)]
enum Purpose {
    ListDomains,
    Secret(Uuid),
    Power(Uuid, PowerAction, u64),
    Device(Uuid, String, Plugged),
    /// With the new image.
    Copy(Uuid, String),
    /// Likewise.
    Mark(Uuid, String),
    /// With the migration's id. A request to the target has the main lane.
    Migration(Uuid, String, Lane),
}

/// The effect of a power action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PowerAction {
    Define,
    Start,
    Restore,
    Stop,
    Remove,
    Pause,
    Resume,
    Enlarge(GuestSize),
}

#[derive(Debug)]
pub struct Agent {
    storage: Storage,
    servers: BTreeMap<Uuid, ServerState>,
    secrets: Secrets,
    tickets: BTreeMap<Ticket, Purpose>,
    last: Ticket,
    commands: VecDeque<(Ticket, VirtCommand)>,
    marks: VecDeque<(Ticket, PivotMark)>,
    peer_requests: VecDeque<(Ticket, wire::Migration, PeerRequest)>,
    peer_responses: VecDeque<(u64, PeerResponse)>,
    /// The time of the next listing of the domains.
    resync_at: Duration,
    is_listing: bool,
    /// Guests that the cloud has stopped naming while they may run, as after a restore of its records.
    strays: BTreeSet<Uuid>,
    /// As [`DesiredHostState::reports_crashes`].
    reports_crashes: bool,
    restart_times: RestartTimes,
    /// The records of the last agent, until the first desired state names their servers.
    inherited: BTreeMap<String, RunRecord>,
    /// Counts on from a random number, so that no crash of a server has the id of an earlier one.
    crash_id: u64,
}

impl Agent {
    /// An agent that knows nothing yet.
    pub fn new(storage: Storage) -> Agent {
        Agent {
            storage,
            servers: BTreeMap::new(),
            secrets: Secrets::default(),
            tickets: BTreeMap::new(),
            last: 0,
            commands: VecDeque::new(),
            marks: VecDeque::new(),
            peer_requests: VecDeque::new(),
            peer_responses: VecDeque::new(),
            resync_at: Duration::ZERO,
            is_listing: false,
            strays: BTreeSet::new(),
            reports_crashes: false,
            restart_times: RestartTimes::default(),
            inherited: BTreeMap::new(),
            crash_id: 0,
        }
    }

    /// Goes on from the [`Agent::run_records`] of the last agent since the host's boot. `seed` is random.
    pub fn with_records(self, inherited: BTreeMap<String, RunRecord>, seed: u64) -> Agent {
        Agent { inherited, crash_id: seed, ..self }
    }

    pub fn with_restart_times(self, restart_times: RestartTimes) -> Agent {
        Agent { restart_times, ..self }
    }

    /// What the next agent must know, by the servers' ids. The caller saves it before it passes commands on.
    pub fn run_records(&self) -> BTreeMap<String, RunRecord> {
        let mut records = self.inherited.clone();
        records.extend(self.strays.iter().map(|uuid| (uuid.to_string(), RunRecord::default())));
        for server in self.servers.values() {
            records.insert(server.desired.id.clone(), server.supervision.record());
        }

        records
    }

    /// True if the next start of this guest follows a crash.
    pub fn is_restarting(&self, uuid: Uuid) -> bool {
        self.servers.get(&uuid).is_some_and(|server| server.supervision.is_restarting())
    }

    /// The storage's connection settings have changed. Domains learn them when they start next.
    pub fn set_storage(&mut self, storage: Storage) {
        self.storage = Storage { identity: self.storage.identity, ..storage };
    }

    /// True when the host may report [`IdentityStage::Complete`].
    pub fn is_identity_complete(&self) -> bool {
        self.storage.identity.is_some() && !self.servers.values().any(|server| server.may_lack_identity)
    }

    /// True if a fence of this host counts as a loss of the storage.
    ///
    /// A cloud that wants a guest here does not know the fence, and must raise it again. Nor may it lift a
    /// fence that stops a guest which it does not know.
    pub fn may_report_fence(&self) -> bool {
        let should_run =
            |server: &ServerState| matches!(server.desired.power, Power::Running | Power::Paused);
        !self.strays.is_empty() || self.servers.values().any(should_run)
    }

    fn set_identity(&mut self, identity: Option<HostIdentity>) {
        if identity != self.storage.identity {
            self.storage.identity = identity;
            self.servers.values_mut().for_each(|server| server.may_lack_identity = true);
        }
    }

    /// The cloud says all that there should be.
    pub fn set_desired(&mut self, now: Duration, desired: DesiredHostState) {
        self.reports_crashes = desired.reports_crashes;
        if let Some(storage) = &desired.storage {
            self.set_identity(storage.identity.and_then(|identity| identity.at(IdentityStage::Accepted)));
        }

        let mut inherited = std::mem::take(&mut self.inherited);

        let mut named = BTreeSet::new();
        for s in desired.servers {
            let uuid = id(&s.id);
            named.insert(uuid);

            match self.servers.get_mut(&uuid) {
                Some(server) => {
                    if server.desired.revision != s.revision {
                        // (A new desired state is tried at once.)
                        (server.backoff, server.device_backoffs) = (None, BTreeMap::new());
                    }

                    // A restored cloud gives its revisions out again, with other disks in them.
                    if s.revision < server.desired.revision {
                        server.known.defined = 0;
                    }

                    // The cloud may want a removal confirmed again: for a fence, or it has not listened.
                    // A restored cloud holds a guest back until it hears where that runs.
                    server.last_report.take_if(|_| s.revision == u64::MAX || s.awaits_turn);
                    let has = |id: &String| devices(&s).any(|(other, _)| other == id);
                    server.known.devices.retain(|id, _| has(id));
                    server.device_backoffs.retain(|id, _| has(id));
                    server.desired = s;
                }
                None => {
                    self.resync_at = now;
                    let known = Known { started: s.started, ..Known::default() };
                    let record = inherited.remove(&s.id).unwrap_or_default();
                    let server = ServerState {
                        desired: s,
                        known,
                        is_unsure: true,
                        known_at: self.last,
                        busy: false,
                        busy_device: false,
                        was_stopped: false,
                        backoff: None,
                        device_backoffs: BTreeMap::new(),
                        last_report: None,
                        migration: None,
                        copies: Copies::default(),
                        supervision: Supervision::new(now, record),
                        may_lack_identity: true,
                    };
                    self.servers.insert(uuid, server);
                }
            }
        }

        // The cloud names a server until the host has said that it is gone, unless it has lost the record.
        let may_run =
            |server: &ServerState| server.is_unsure || server.known.state.is_some_and(State::is_active);
        self.strays.extend(self.servers.iter().filter(|(_, server)| may_run(server)).map(|(uuid, _)| *uuid));
        self.strays.extend(inherited.keys().filter_map(|server| server.parse::<Uuid>().ok()));
        self.strays.retain(|uuid| !named.contains(uuid));

        self.servers.retain(|uuid, server| named.contains(uuid) || server.busy || server.busy_device);
        self.secrets.update(self.servers.values().flat_map(|server| secrets(&self.storage, &server.desired)));
        self.tick(now);
    }

    /// The hypervisor says something.
    pub fn report(&mut self, now: Duration, report: Report) {
        match report {
            Report::Connected(_) => {
                self.resync_at = now;
                self.secrets.reconnected();
            }
            Report::Lost(_) => {}
            Report::Event(Event::Lifecycle(domain, what)) => self.handle_lifecycle(now, domain.uuid, what),
            Report::Event(Event::WatchdogPoweroff(domain)) => {
                if let Some(server) = self.servers.get_mut(&domain.uuid) {
                    server.supervision.note(Omen::WatchdogPoweroff);
                }
            }
            Report::Event(Event::BlockJob(domain, ..)) => {
                self.servers.get_mut(&domain.uuid).into_iter().for_each(|server| server.copies.wake());
            }
            Report::Event(_) => {}
            Report::Done(ticket, result) => self.done(now, ticket, result),
        }

        self.tick(now);
    }

    fn handle_domains(&mut self, now: Duration, list_ticket: Ticket, domains: &[Observed]) {
        let domains: BTreeMap<Uuid, &Observed> = domains.iter().map(|d| (d.uuid, d)).collect();
        self.strays.retain(|uuid| domains.get(uuid).is_some_and(|domain| domain.state.is_active()));

        let crash_id = self.new_crash_id();
        for (uuid, server) in self.servers.iter_mut().filter(|(_, p)| !p.busy) {
            if list_ticket <= server.known_at {
                if server.is_unsure {
                    self.resync_at = now;
                }
                continue;
            }

            // An earlier agent began this resume, and has closed its stream. If it counted as done, the
            // saved memory would be deleted.
            let domain = domains.get(uuid);
            if server.desired.is_suspended && domain.is_some_and(|domain| domain.is_starting()) {
                server.is_unsure = true;
                self.resync_at = self.resync_at.min(now + WAIT);
                continue;
            }

            let reason = match domain.map_or(Some(ShutoffReason::Other), |d| d.shutoff_reason()) {
                // Unwitnessed, that may have been a step of our own whose answer was lost.
                Some(ShutoffReason::Destroyed) => Some(ShutoffReason::Other),
                reason => reason,
            };
            if let Some(reason) = reason {
                server.supervision.stopped(now, &server.desired, reason, &self.restart_times, crash_id);
            }

            server.known.set(domain.map(|d| d.state));
            server.is_unsure = false;
            if is_done(&server.desired, &server.known) {
                server.backoff = None;
            }
        }
    }

    fn new_crash_id(&mut self) -> u64 {
        self.crash_id = self.crash_id.wrapping_add(1);
        self.crash_id
    }

    fn handle_lifecycle(&mut self, now: Duration, uuid: Uuid, what: Lifecycle) {
        let crash_id = self.new_crash_id();
        let is_enlarging = (self.tickets.values())
            .any(|purpose| matches!(purpose, Purpose::Power(of, PowerAction::Enlarge(_), _) if *of == uuid));
        let Some(server) = self.servers.get_mut(&uuid) else { return };
        server.known_at = self.last;
        let known = &mut server.known;
        match what {
            Lifecycle::Panicked => server.supervision.note(Omen::Panic),
            Lifecycle::Terminated => server.supervision.note(Omen::Signal),
            Lifecycle::Stopped(reason) if !server.busy => {
                server.supervision.stopped(now, &server.desired, reason, &self.restart_times, crash_id);
                known.set(Some(State::Off));
            }
            // The command in flight may still succeed, and the guest would then count as running.
            Lifecycle::Stopped(ShutoffReason::Crashed) => server.is_unsure = true,
            Lifecycle::Stopped(_) if is_enlarging => server.is_unsure = true,
            Lifecycle::Suspended if !server.busy => known.set(Some(State::Paused)),
            Lifecycle::Resumed if !server.busy => known.set(Some(State::Running)),
            Lifecycle::Undefined if !server.busy && !known.state.is_some_and(State::is_active) => {
                known.set(None)
            }
            _ => {}
        }
    }

    fn done(&mut self, now: Duration, ticket: Ticket, result: Result<Outcome, Fault>) {
        match self.tickets.remove(&ticket) {
            Some(Purpose::ListDomains) => {
                self.is_listing = false;
                match result {
                    Ok(Outcome::Domains(domains)) => self.handle_domains(now, ticket, &domains),
                    _ => self.resync_at = now + WAIT,
                }
            }
            Some(Purpose::Secret(uuid)) => self.secrets.done(now, uuid, result.is_ok()),
            Some(Purpose::Power(uuid, what, revision)) => {
                let Some(server) = self.servers.get_mut(&uuid) else { return };
                (server.busy, server.known_at) = (false, self.last);
                match result {
                    Ok(_) => {
                        server.backoff = None;
                        server.record_done(now, what, revision);
                        if server.is_unsure {
                            self.resync_at = now;
                        }
                    }
                    Err(fault) => {
                        // (It may have worked all the same: the next listing shows it.)
                        server.backoff = Some(Backoff::after(server.backoff.as_ref(), now, &fault));
                        (server.is_unsure, self.resync_at) = (true, now);
                    }
                }
            }
            Some(Purpose::Device(uuid, device, then)) => {
                let Some(server) = self.servers.get_mut(&uuid) else { return };
                server.busy_device = false;

                // (The command changes the definition, too.)
                server.known.defined = 0;
                match result {
                    Ok(outcome) => {
                        let then = if outcome == Outcome::HasDevice(false) { Plugged::Out } else { then };
                        server.device_backoffs.remove(&device);
                        server.known.devices.insert(device, then);
                    }
                    Err(fault) => {
                        let backoff = Backoff::after(server.device_backoffs.get(&device), now, &fault);
                        server.device_backoffs.insert(device, backoff);
                    }
                }
            }
            Some(Purpose::Copy(uuid, image)) => {
                let Some(server) = self.servers.get_mut(&uuid) else { return };
                if server.copies.done(now, &image, result) {
                    // libvirt writes a pivot into the definition, and the cloud may still want the old image.
                    server.known.defined = 0;
                    (server.is_unsure, server.known_at, self.resync_at) = (true, self.last, now);
                }
            }
            Some(Purpose::Migration(uuid, id, lane)) => {
                let Some(server) = self.servers.get_mut(&uuid) else { return };
                if let Some(migration) = server.migration.as_mut().filter(|m| m.id == id) {
                    migration.done(now, lane, result);
                }
                if lane == Lane::Main {
                    (server.is_unsure, server.known_at, self.resync_at) = (true, self.last, now);
                }
            }
            Some(Purpose::Mark(..)) | None => {}
        }
    }

    /// The result of [`Agent::poll_mark`]. In doubt, the mark is not stored.
    pub fn mark_done(&mut self, now: Duration, ticket: Ticket, is_stored: bool) {
        if let Some(Purpose::Mark(uuid, image)) = self.tickets.remove(&ticket)
            && let Some(server) = self.servers.get_mut(&uuid)
        {
            server.copies.mark_done(now, &image, is_stored);
        }

        self.tick(now);
    }

    /// A request of a migration's source. The shell has checked its secret. The response has the same token.
    pub fn peer_request(&mut self, now: Duration, token: u64, request: PeerRequest) {
        let mut migrations = self.servers.values_mut().filter_map(|server| server.migration.as_mut());
        match migrations.find(|m| m.id == request.migration).map(|m| &mut m.side) {
            Some(Side::Target(target)) => target.request(token, request.step),
            _ => self.peer_responses.push_back((token, PeerResponse::Unknown)),
        }
        self.tick(now);
    }

    /// The target's response to a request, or the reason why there is none.
    pub fn peer_response(&mut self, now: Duration, ticket: Ticket, response: Result<PeerResponse, String>) {
        if let Some(Purpose::Migration(uuid, id, _)) = self.tickets.remove(&ticket)
            && let Some(migration) = self.servers.get_mut(&uuid).and_then(|server| server.migration.as_mut())
            && migration.id == id
            && let Side::Source(source) = &mut migration.side
        {
            source.response(now, response);
        }

        self.tick(now);
    }

    /// Takes each migration as far as it goes.
    fn migrate(&mut self, now: Duration) {
        let lacks_secrets = self.secrets.are_pending();
        for (uuid, server) in &mut self.servers {
            while let Some((id, action)) = server.poll_migration(now, &self.storage, lacks_secrets) {
                let mut ticket = |lane| {
                    self.last += 1;
                    self.tickets.insert(self.last, Purpose::Migration(*uuid, id.clone(), lane));
                    self.last
                };

                match action {
                    Action::Command(lane, command) => self.commands.push_back((ticket(lane), command)),
                    Action::Request(step) => {
                        let part =
                            server.desired.migration.clone().expect("a side asks only while it has a part");
                        let ticket = ticket(Lane::Main);
                        self.peer_requests.push_back((ticket, part, PeerRequest { migration: id, step }));
                    }
                    Action::Respond(token, response) => self.peer_responses.push_back((token, response)),
                }
            }
        }
    }

    fn enqueue(&mut self, purpose: Purpose, command: VirtCommand) {
        self.last += 1;
        self.tickets.insert(self.last, purpose);
        self.commands.push_back((self.last, command));
    }

    pub fn tick(&mut self, now: Duration) {
        // First, so that no listing delays a step within the guest's pause.
        self.migrate(now);
        if now >= self.resync_at && !self.is_listing {
            (self.is_listing, self.resync_at) = (true, now + RESYNC_INTERVAL);
            self.enqueue(Purpose::ListDomains, VirtCommand::Observe);
        }

        let secrets = self.secrets.poll(now).into_iter();
        let mut all: Vec<_> = secrets.map(|(uuid, command)| (Purpose::Secret(uuid), command)).collect();
        let lacks_secrets = self.secrets.are_pending();
        for (uuid, server) in &mut self.servers {
            server.copies.follow(&server.desired, &server.known);
            server.supervise();
            if self.storage.identity.is_some() {
                server.adopt_identity();
            }

            let waits = server.backoff.as_ref().is_some_and(|t| now < t.again);
            if server.busy
                || server.is_unsure
                || waits
                || server.migration.as_ref().is_some_and(Migration::holds)
            {
                continue;
            }

            let device_backoffs = &server.device_backoffs;
            let skip = |device: &str| device_backoffs.get(device).is_some_and(|t| now < t.again);
            match next(&self.storage, &server.desired, &server.known, &skip) {
                Next::Nothing => {}
                Next::Power(command) | Next::Device(_, _, command)
                    if !server.copies.allows(&command, &server.known) => {}
                Next::Power(VirtCommand::Start(_) | VirtCommand::Restore(_))
                | Next::Device(_, _, VirtCommand::Attach(..))
                    if lacks_secrets => {}
                Next::Power(VirtCommand::Start(_) | VirtCommand::Restore(_))
                    if !server.supervision.allows_start(now, server.desired.revision) => {}
                // (A command for a device would change the new definition, or miss the saved guest.)
                Next::Power(
                    VirtCommand::Define(_)
                    | VirtCommand::Start(_)
                    | VirtCommand::Save(_)
                    | VirtCommand::Restore(_),
                ) if server.busy_device => {}
                Next::Power(command) => {
                    server.busy = true;
                    let what = PowerAction::of(&command);
                    match what {
                        PowerAction::Stop => {
                            server.was_stopped = true;
                            server.supervision.expect_end();
                        }
                        PowerAction::Remove => {
                            server.supervision = Supervision::new(now, RunRecord::default())
                        }
                        // (Any guest that runs from now on is a new one.)
                        PowerAction::Start | PowerAction::Restore => {
                            (server.known.started, server.was_stopped) = (server.desired.start, false)
                        }
                        _ => {}
                    }

                    all.push((Purpose::Power(*uuid, what, server.desired.revision), command));
                }
                Next::Device(..) if server.busy_device => {}
                Next::Device(device, then, command) => {
                    server.busy_device = true;
                    server.known.devices.remove(&device);
                    all.push((Purpose::Device(*uuid, device, then), command));
                }
            }
        }
        // After the other commands: a disk must have grown before it is copied.
        for (uuid, server) in &mut self.servers {
            let is_idle = !server.is_unsure && !server.busy && !server.busy_device && !lacks_secrets;
            let idle = is_idle.then_some(&server.known);
            while let Some((image, copy)) = server.copies.poll(now, &self.storage, &server.desired, idle) {
                all.push((Purpose::Copy(*uuid, image), VirtCommand::Copy(*uuid, Box::new(copy))));
            }

            while let Some(mark) = server.copies.poll_mark(now) {
                self.last += 1;
                self.tickets.insert(self.last, Purpose::Mark(*uuid, mark.to.clone()));
                self.marks.push_back((self.last, mark));
            }
        }
        all.into_iter().for_each(|(purpose, command)| self.enqueue(purpose, command));
    }

    /// A command for the hypervisor.
    pub fn poll_command(&mut self) -> Option<(Ticket, VirtCommand)> {
        self.commands.pop_front()
    }

    /// A mark for the storage. [`Agent::mark_done`] must follow, at worst after a timeout.
    pub fn poll_mark(&mut self) -> Option<(Ticket, PivotMark)> {
        self.marks.pop_front()
    }

    /// A request for the target of this migration. [`Agent::peer_response`] must follow, at worst with a
    /// timeout.
    pub fn poll_peer_request(&mut self) -> Option<(Ticket, wire::Migration, PeerRequest)> {
        self.peer_requests.pop_front()
    }

    /// A response for a source, with the token of its request. Not each request gets one.
    pub fn poll_peer_response(&mut self) -> Option<(u64, PeerResponse)> {
        self.peer_responses.pop_front()
    }

    /// Reports for the cloud: servers that have changed since their last report. The caller keeps them until
    /// the cloud has received them.
    pub fn poll_reports(&mut self) -> Vec<ObservedServer> {
        let mut reports = Vec::new();
        for server in self.servers.values_mut() {
            let migration = server.migration.as_ref().and_then(Migration::report);
            let crash = server.supervision.record().last_crash.filter(|_| self.reports_crashes);
            let observed = match &server.last_report {
                _ if !server.is_unsure => ObservedServer { migration, crash, ..server.observed() },
                // The other host must not wait for a libvirt that is away.
                Some(last_report) if last_report.migration != migration => {
                    ObservedServer { migration, ..last_report.clone() }
                }
                _ => continue,
            };

            if server.last_report.as_ref() != Some(&observed) {
                server.last_report = Some(observed.clone());
                reports.push(observed);
            }
        }

        reports
    }

    /// When [`Agent::tick`] is due next, if no report comes before.
    pub fn wake_at(&self, now: Duration) -> Duration {
        let tries = self.servers.values().flat_map(|p| p.backoff.iter().chain(p.device_backoffs.values()));
        let migrations = self.servers.values().filter_map(|p| p.migration.as_ref()).map(Migration::due);
        let copies = self.servers.values().flat_map(|p| p.copies.due());
        let restarts = self.servers.values().filter_map(|p| p.supervision.due());
        let times = tries
            .map(|t| t.again)
            .chain(migrations)
            .chain(copies)
            .chain(restarts)
            .chain(self.secrets.retries())
            .chain([self.resync_at]);
        times.filter(|at| *at > now).min().unwrap_or(now + RESYNC_INTERVAL)
    }
}

/// The ids of a server's devices, each with true if it shall go. Of a drive, only the CD counts.
fn devices(s: &Server) -> impl Iterator<Item = (&String, bool)> {
    let disks = s.disks.iter().map(|d| (&d.id, d.leaves || d.options.is_empty));
    disks.chain(s.ports.iter().map(|p| (&p.id, p.leaves)))
}

impl Backoff {
    fn after(before: Option<&Backoff>, now: Duration, fault: &Fault) -> Backoff {
        let tries = before.map_or(0, |t| t.tries) + 1;
        let wait = (WAIT * 2u32.saturating_pow((tries - 1).min(8))).min(WAIT_MAX);
        Backoff { why: fault.to_string(), tries, again: now + wait }
    }
}

impl PowerAction {
    fn of(command: &VirtCommand) -> PowerAction {
        match command {
            VirtCommand::Define(_) => PowerAction::Define,
            VirtCommand::Start(_) => PowerAction::Start,
            VirtCommand::Restore(_) => PowerAction::Restore,
            VirtCommand::Remove(_) => PowerAction::Remove,
            VirtCommand::Pause(_) => PowerAction::Pause,
            VirtCommand::Resume(_) => PowerAction::Resume,
            VirtCommand::Enlarge(_, size) => PowerAction::Enlarge(*size),
            _ => PowerAction::Stop,
        }
    }
}

impl Known {
    /// A guest that does not run has no devices of its own.
    fn set(&mut self, state: Option<State>) {
        if !state.is_some_and(State::is_active) {
            self.devices.clear();
            self.size = None;
        }

        if state.is_none() {
            self.defined = 0;
        }

        self.state = state;
    }
}

impl ServerState {
    /// The next action of its migration, with the migration's id. One is over before the next begins.
    fn poll_migration(
        &mut self,
        now: Duration,
        storage: &Storage,
        lacks_secrets: bool,
    ) -> Option<(String, Action)> {
        loop {
            let desired = self.desired.migration.as_ref();
            if self.migration.is_none() {
                self.migration = Some(Migration::new(desired?));
            }

            let migration = self.migration.as_mut()?;
            let part = desired.filter(|part| part.id == migration.id);
            if part.is_some_and(|part| part.role == wire::Role::Target) {
                // The source lets only a guest go that has its last start.
                self.known.started = self.desired.start;
            }

            // A target is not ready before libvirt has the keys of the guest's disks, and they work.
            let lacks_logins = !self.desired.disk_sources().all(DiskSource::is_ready);
            let is_early = (lacks_secrets || lacks_logins) && matches!(migration.side, Side::Target(_));
            let known =
                (!self.is_unsure && !self.busy && !self.busy_device && !is_early).then_some(&self.known);
            if let Some(action) = migration.poll(now, &View { storage, server: &self.desired, part, known }) {
                return Some((migration.id.clone(), action));
            }
            if part.is_some() || !migration.is_over() {
                return None;
            }

            self.migration = None;
        }
    }

    /// Notes when nothing is left of a guest from before the host's identity. Its next start has a new
    /// definition.
    fn adopt_identity(&mut self) {
        let is_idle = !self.is_unsure && !self.busy && !self.busy_device && self.migration.is_none();
        let has_memory = self.known.state.is_some_and(State::is_active) || self.desired.is_suspended;
        if self.may_lack_identity && is_idle && !has_memory {
            self.may_lack_identity = false;
            self.known.defined = 0;
        }
    }

    /// Tells the supervision how the guest is, so that it can judge an end that comes next.
    fn supervise(&mut self) {
        let has_guest = self.migration.as_ref().is_none_or(Migration::has_guest);
        if self.was_stopped || !has_guest {
            return self.supervision.expect_end();
        }

        // A guest that is just shutting down is judged by how it was before.
        let has_qemu = self.known.state.is_some_and(|state| state.is_active() && state != State::Stopping);
        if has_qemu && !self.is_unsure && !self.busy {
            let fulfils = is_done(&self.desired, &self.known).then_some(self.desired.revision);
            self.supervision.seen_running(fulfils);
        }
    }

    /// A command was carried out that was given for this revision.
    fn record_done(&mut self, now: Duration, what: PowerAction, revision: u64) {
        let known = &mut self.known;
        match what {
            PowerAction::Define => {
                if known.state.is_none() {
                    known.state = Some(State::Off);
                }
                known.defined = revision;
            }
            PowerAction::Start => {
                known.set(Some(State::Running));
                self.supervision.started(now, revision);
                // (It started with all that its definition has.)
                if known.defined == self.desired.revision {
                    known.size = Some(self.desired.size());
                    let state = |leaves| if leaves { Plugged::Out } else { Plugged::In };
                    known.devices =
                        devices(&self.desired).map(|(id, leaves)| (id.clone(), state(leaves))).collect();
                }
            }
            // It has the devices that it was saved with, which nobody knows any more.
            PowerAction::Restore => {
                known.state = Some(State::Paused);
                self.supervision.started(now, revision);
            }
            PowerAction::Stop => known.set(Some(State::Off)),
            PowerAction::Remove => known.set(None),
            PowerAction::Pause => known.state = Some(State::Paused),
            PowerAction::Resume => known.state = Some(State::Running),
            PowerAction::Enlarge(size) => known.size = Some(size),
        }
    }

    fn observed(&self) -> ObservedServer {
        let w = &self.desired;
        let k = &self.known;
        let power = power_state(k.state);
        let is_off = !k.state.is_some_and(State::is_active) && !self.busy && !self.busy_device;
        let has = |(id, leaves): &(&String, bool)| match k.devices.get(*id) {
            // (A domain that does not run has the devices that it will start with, unless it is saved.)
            _ if is_off && !w.is_suspended => !leaves && power != Power::Gone,
            Some(plugged) => *plugged != Plugged::Out,
            // (In doubt a device has neither come nor gone.)
            None => *leaves,
        };

        ObservedServer {
            id: w.id.clone(),
            revision: w.revision,
            done: is_done(w, k) && !self.busy && (is_off || w.power != Power::Gone),
            power,
            started: k.started,
            ended: self.supervision.has_ended(w.revision) && power == Power::Off,
            devices: devices(w).filter(has).map(|(id, _)| id.clone()).collect(),
            last_error: self.backoff.as_ref().or(self.device_backoffs.values().next()).map(|t| t.why.clone()),
            tries: self.backoff.as_ref().map_or(0, |t| t.tries),
            migration: None,
            copies: self.copies.reports(),
            crash: None,
        }
    }
}
