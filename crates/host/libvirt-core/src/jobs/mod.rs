//! [`Jobs`]: carries out commands over any connection.
//!
//! The connection's owner says when there is one ([`Jobs::connected`]), makes the calls that
//! [`Jobs::poll_call`] gives, and hands in answers, events and the time. A command whose connection breaks
//! begins anew on the next one: each of its steps first checks what is true already. Most steps of a
//! migration cannot, and end with [`Fault::Lost`].

mod block_copy;
mod context;
mod cpu;
mod devices;
mod emulation;
mod guest;
mod handshake;
mod migration;
mod power;
mod timeouts;

use crate::calls::{START_FORCE_BOOT, START_PAUSED};
use crate::command::{Fault, Outcome, Report, Stop, Ticket, VirtCommand};
use crate::event::Event;
use crate::frame::Request;
use crate::link::CallError;
use crate::migration::MigrationStep;
use bytes::Bytes;
use context::JobContext;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
pub use timeouts::JobTimeouts;

/// The caller ends a migration that takes too long, by [`MigrationStep::Abort`].
const PERFORM_MAX: Duration = Duration::from_secs(30 * 86_400);
/// The time for writing a guest's memory to the host's disk, or reading it.
const SAVE_MAX: Duration = Duration::from_secs(3600);

/// A call that a command makes. Its number never comes again.
pub type JobCall = u64;

type Steps = Pin<Box<dyn Future<Output = Result<Outcome, Fault>> + Send>>;

struct Job {
    /// `None` for the handshake, with which every connection begins.
    command: Option<(Ticket, VirtCommand)>,
    until: Duration,
    ctx: JobContext,
    /// `None` while there is no connection.
    steps: Option<Steps>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Connection {
    None,
    /// Login and registration for events.
    Greeting,
    Open,
}

pub struct Jobs {
    driver: String,
    timeouts: JobTimeouts,
    connection: Connection,
    jobs: BTreeMap<u64, Job>,
    /// For jobs and for calls.
    numbers: u64,
    /// Which job waits for a call.
    waiting_jobs: BTreeMap<JobCall, u64>,
    calls: VecDeque<(JobCall, Request, Duration)>,
    reports: VecDeque<Report>,
}

impl fmt::Debug for Jobs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let commands: Vec<_> = self.jobs.values().map(|j| &j.command).collect();
        f.debug_struct("Jobs").field("connection", &self.connection).field("orders", &commands).finish()
    }
}

impl Jobs {
    /// For a driver of libvirt, such as `qemu:///system`.
    pub fn new(driver: &str, timeouts: JobTimeouts) -> Jobs {
        Jobs {
            driver: driver.to_owned(),
            timeouts,
            connection: Connection::None,
            jobs: BTreeMap::new(),
            numbers: 0,
            waiting_jobs: BTreeMap::new(),
            calls: VecDeque::new(),
            reports: VecDeque::new(),
        }
    }

    /// True when calls are welcome.
    pub fn is_open(&self) -> bool {
        self.connection == Connection::Open
    }

    /// True when there is no connection, or the last one was of no use.
    pub fn is_away(&self) -> bool {
        self.connection == Connection::None
    }

    /// Takes a command.
    pub fn submit(&mut self, now: Duration, ticket: Ticket, command: VirtCommand) {
        if !self.is_open() && !is_repeatable(&command) {
            return self.reports.push_back(Report::Done(ticket, Err(Fault::Lost)));
        }

        let guest = match &command {
            VirtCommand::Detach(..) => self.timeouts.retry_interval * self.timeouts.max_attempts,
            VirtCommand::Stop(_, Stop::Guest(timeout)) => *timeout,
            VirtCommand::Migrate(_, MigrationStep::Perform { .. }) => PERFORM_MAX,
            VirtCommand::Save(_) | VirtCommand::Restore(_) => SAVE_MAX,
            VirtCommand::SaveTo { .. } | VirtCommand::RestoreFrom(..) => SAVE_MAX,
            _ => Duration::ZERO,
        };
        self.add(now, now + self.timeouts.command + guest, Some((ticket, command)));
    }

    fn add(&mut self, now: Duration, until: Duration, command: Option<(Ticket, VirtCommand)>) {
        self.numbers += 1;
        let is_greeting = command.is_none();
        self.jobs.insert(self.numbers, Job { command, until, ctx: JobContext::default(), steps: None });
        if is_greeting || self.is_open() {
            self.begin(now, self.numbers);
        }
    }

    /// There is a connection.
    pub fn connected(&mut self, now: Duration) {
        self.connection = Connection::Greeting;
        self.add(now, now + self.timeouts.command, None);
    }

    /// The connection broke, or could not be made.
    pub fn lost(&mut self, why: &str) {
        self.connection = Connection::None;
        self.waiting_jobs.clear();
        self.calls.clear();
        self.jobs.retain(|_, job| match &job.command {
            Some((ticket, command)) if !is_repeatable(command) => {
                self.reports.push_back(Report::Done(*ticket, Err(Fault::Lost)));
                false
            }
            command => command.is_some(),
        });

        for job in self.jobs.values_mut() {
            (job.steps, job.ctx) = (None, JobContext::default());
        }

        self.reports.push_back(Report::Lost(why.to_owned()));
    }

    /// A call was answered.
    pub fn answer(&mut self, now: Duration, call: JobCall, answer: Result<Bytes, CallError>) {
        // (Nobody waits for the answers of a command that has ended.)
        let Some(number) = self.waiting_jobs.remove(&call) else { return };
        if let Some(job) = self.jobs.get(&number) {
            job.ctx.state().answer = Some(answer);
            self.step(now, number);
        }
    }

    /// The daemon sent an event.
    pub fn event(&mut self, now: Duration, event: Event) {
        let about = |job: &Job| job.command.as_ref().and_then(|(_, command)| command.domain());
        let heard = |job: &Job| job.steps.is_some() && about(job) == Some(event.domain());
        let numbers: Vec<u64> = self.jobs.iter().filter(|(_, job)| heard(job)).map(|(n, _)| *n).collect();
        for number in numbers {
            if let Some(job) = self.jobs.get(&number) {
                job.ctx.push_event(&event);
                self.step(now, number);
            }
        }

        self.reports.push_back(Report::Event(event));
    }

    /// Lets time pass.
    pub fn tick(&mut self, now: Duration) {
        let due = |job: &Job| job.until <= now || job.ctx.state().wake_at.is_some_and(|at| at <= now);
        let numbers: Vec<u64> = self.jobs.iter().filter(|(_, job)| due(job)).map(|(n, _)| *n).collect();
        for number in numbers {
            let is_late = self.jobs.get(&number).is_some_and(|job| job.until <= now);
            if is_late {
                self.end(now, number, Err(if self.is_away() { Fault::Lost } else { Fault::Late }));
            } else {
                self.step(now, number);
            }
        }
    }

    /// When [`Jobs::tick`] has something to do next.
    pub fn wake_at(&self) -> Option<Duration> {
        let of = |job: &Job| job.ctx.state().wake_at.map_or(job.until, |at| at.min(job.until));
        self.jobs.values().map(of).min()
    }

    /// The next call to make, and until when its answer is of use.
    pub fn poll_call(&mut self) -> Option<(JobCall, Request, Duration)> {
        self.calls.pop_front()
    }

    /// The next thing to report.
    pub fn poll_report(&mut self) -> Option<Report> {
        self.reports.pop_front()
    }

    fn begin(&mut self, now: Duration, number: u64) {
        let Some(job) = self.jobs.get_mut(&number) else { return };
        job.ctx = JobContext::default();

        let ctx = job.ctx.clone();
        job.steps = Some(match &job.command {
            Some((_, command)) => steps(command.clone(), ctx, self.timeouts),
            None => Box::pin(handshake::handshake(ctx, self.driver.clone())),
        });
        self.step(now, number);
    }

    /// Lets a command go as far as it can.
    fn step(&mut self, now: Duration, number: u64) {
        let Some(job) = self.jobs.get_mut(&number) else { return };
        let Some(steps) = &mut job.steps else { return };
        job.ctx.state().now = now;
        if let Poll::Ready(result) = steps.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return self.end(now, number, result);
        }

        if let Some(request) = job.ctx.state().request.take() {
            self.numbers += 1;
            self.waiting_jobs.insert(self.numbers, number);
            self.calls.push_back((self.numbers, request, job.until));
        }
    }

    fn end(&mut self, now: Duration, number: u64, result: Result<Outcome, Fault>) {
        let Some(job) = self.jobs.remove(&number) else { return };
        match (job.command, result) {
            (Some((ticket, _)), result) => self.reports.push_back(Report::Done(ticket, result)),
            (None, Ok(outcome)) => {
                self.connection = Connection::Open;
                if let Outcome::Domains(domains) = outcome {
                    self.reports.push_back(Report::Connected(domains));
                }
                let waiting: Vec<u64> = self.jobs.keys().copied().collect();
                waiting.into_iter().for_each(|n| self.begin(now, n));
            }
            (None, Err(fault)) => self.lost(&fault.to_string()),
        }
    }
}

fn is_repeatable(command: &VirtCommand) -> bool {
    match command {
        VirtCommand::Migrate(_, step) => step.is_repeatable(),
        VirtCommand::SaveTo { .. } | VirtCommand::RestoreFrom(..) => false,
        // A client waits for these, and must not be surprised by them later.
        VirtCommand::Count(_)
        | VirtCommand::SetPassword(..)
        | VirtCommand::Nmi(_)
        | VirtCommand::Freeze(_, true) => false,
        _ => true,
    }
}

/// The steps of each command.
fn steps(command: VirtCommand, ctx: JobContext, timeouts: JobTimeouts) -> Steps {
    Box::pin(async move {
        match command {
            VirtCommand::Keep(secret) => handshake::keep(&ctx, secret).await?,
            VirtCommand::Forget(uuid) => handshake::forget(&ctx, uuid).await?,
            VirtCommand::Define(domain) => power::define(&ctx, &domain).await?,
            VirtCommand::Start(uuid) => power::start(&ctx, uuid, START_FORCE_BOOT).await?,
            VirtCommand::Restore(uuid) => power::start(&ctx, uuid, START_PAUSED).await?,
            VirtCommand::Save(uuid) => power::save(&ctx, uuid).await?,
            VirtCommand::SaveTo { uuid, path, may_resume } => {
                power::save_to(&ctx, uuid, path, may_resume).await?
            }
            VirtCommand::RestoreFrom(uuid, path) => power::restore_from(&ctx, uuid, path).await?,
            VirtCommand::Count(uuid) => return guest::count(&ctx, uuid).await.map(Outcome::Counters),
            VirtCommand::SetPassword(uuid, user, password) => {
                guest::set_password(&ctx, uuid, &user, &password).await?;
            }
            VirtCommand::Freeze(uuid, freezes) => {
                return guest::freeze(&ctx, uuid, freezes).await.map(Outcome::FileSystems);
            }
            VirtCommand::Nmi(uuid) => guest::interrupt(&ctx, uuid).await?,
            VirtCommand::Stop(uuid, Stop::Now) => power::cut(&ctx, uuid).await?,
            VirtCommand::Stop(uuid, Stop::Guest(timeout)) => {
                power::stop(&ctx, uuid, timeout, &timeouts).await?
            }
            VirtCommand::Pause(uuid) => power::pause(&ctx, uuid).await?,
            VirtCommand::Resume(uuid) => power::resume(&ctx, uuid).await?,
            VirtCommand::Reset(uuid) => power::reset(&ctx, uuid).await?,
            VirtCommand::Remove(uuid) => power::remove(&ctx, uuid).await?,
            VirtCommand::Attach(uuid, device) => devices::attach(&ctx, uuid, &device).await?,
            VirtCommand::FindDevice(uuid, device) => {
                return devices::is_attached(&ctx, uuid, &device).await.map(Outcome::HasDevice);
            }
            VirtCommand::Detach(uuid, name) => devices::detach(&ctx, uuid, &name, &timeouts).await?,
            VirtCommand::Grow(uuid, disk, bytes) => devices::grow(&ctx, uuid, disk, bytes).await?,
            VirtCommand::Enlarge(uuid, size) => devices::enlarge(&ctx, uuid, size).await?,
            VirtCommand::Copy(uuid, copy) => {
                return block_copy::step(&ctx, uuid, &copy).await.map(Outcome::Copy);
            }
            VirtCommand::Console(uuid) => return devices::console(&ctx, uuid).await,
            VirtCommand::Observe => return handshake::observe(&ctx).await,
            VirtCommand::Migrate(uuid, step) => return migration::step(&ctx, uuid, step).await,
            VirtCommand::CpuFeatures { accelerated } => return cpu::host_features(&ctx, accelerated).await,
            VirtCommand::Processor { accelerated } => return cpu::processor(&ctx, accelerated).await,
            VirtCommand::GuestCpu(uuid) => return cpu::guest_features(&ctx, uuid).await,
        }

        Ok(Outcome::Done)
    })
}
