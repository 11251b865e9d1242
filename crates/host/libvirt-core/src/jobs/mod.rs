//! [`Jobs`]: carries out orders over any connection.
//!
//! The connection's owner says when there is one ([`Jobs::connected`]), makes the calls that
//! [`Jobs::poll_call`] gives, and hands in answers, events and the time. An order whose connection breaks
//! begins anew on the next one: each of its steps first looks at what is true already. Most steps of a
//! migration cannot, and end with [`Fault::Lost`].

mod block_copy;
mod cpu;
mod devices;
mod greet;
mod guest;
mod hand;
mod manner;
mod migration;
mod power;

use crate::calls::{START_FORCE_BOOT, START_PAUSED};
use crate::event::Event;
use crate::frame::Request;
use crate::link::CallError;
use crate::migration::MigrationStep;
use crate::order::{Fault, Order, Outcome, Report, Stop, Ticket};
use bytes::Bytes;
use hand::Hand;
pub use manner::Manner;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// The caller ends a migration that takes too long, by [`MigrationStep::Abort`].
const PERFORM_MAX: Duration = Duration::from_secs(30 * 86_400);
/// The time for writing a guest's memory to the host's disk, or reading it.
const SAVE_MAX: Duration = Duration::from_secs(3600);

/// A call that an order makes. Its number never comes again.
pub type JobCall = u64;

type Steps = Pin<Box<dyn Future<Output = Result<Outcome, Fault>> + Send>>;

struct Job {
    /// `None` for the greeting, with which every connection begins.
    order: Option<(Ticket, Order)>,
    until: Duration,
    hand: Hand,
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

/// See the module's documentation.
pub struct Jobs {
    driver: String,
    manner: Manner,
    connection: Connection,
    jobs: BTreeMap<u64, Job>,
    /// For jobs and for calls.
    numbers: u64,
    /// Which job waits for a call.
    asked: BTreeMap<JobCall, u64>,
    calls: VecDeque<(JobCall, Request, Duration)>,
    reports: VecDeque<Report>,
}

impl fmt::Debug for Jobs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let orders: Vec<_> = self.jobs.values().map(|j| &j.order).collect();
        f.debug_struct("Jobs").field("connection", &self.connection).field("orders", &orders).finish()
    }
}

impl Jobs {
    /// For a driver of libvirt, such as `qemu:///system`.
    pub fn new(driver: &str, manner: Manner) -> Jobs {
        Jobs {
            driver: driver.to_owned(),
            manner,
            connection: Connection::None,
            jobs: BTreeMap::new(),
            numbers: 0,
            asked: BTreeMap::new(),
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

    /// Takes an order.
    pub fn ask(&mut self, now: Duration, ticket: Ticket, order: Order) {
        if !self.is_open() && !is_repeatable(&order) {
            return self.reports.push_back(Report::Done(ticket, Err(Fault::Lost)));
        }
        let guest = match &order {
            Order::Detach(..) => self.manner.ask_again * self.manner.asks,
            Order::Stop(_, Stop::Guest(patience)) => *patience,
            Order::Migrate(_, MigrationStep::Perform { .. }) => PERFORM_MAX,
            Order::Save(_) | Order::Restore(_) => SAVE_MAX,
            _ => Duration::ZERO,
        };
        self.add(now, now + self.manner.order + guest, Some((ticket, order)));
    }

    fn add(&mut self, now: Duration, until: Duration, order: Option<(Ticket, Order)>) {
        self.numbers += 1;
        let is_greeting = order.is_none();
        self.jobs.insert(self.numbers, Job { order, until, hand: Hand::default(), steps: None });
        if is_greeting || self.is_open() {
            self.begin(now, self.numbers);
        }
    }

    /// There is a connection.
    pub fn connected(&mut self, now: Duration) {
        self.connection = Connection::Greeting;
        self.add(now, now + self.manner.order, None);
    }

    /// The connection broke, or could not be made.
    pub fn lost(&mut self, why: &str) {
        self.connection = Connection::None;
        self.asked.clear();
        self.calls.clear();
        self.jobs.retain(|_, job| match &job.order {
            Some((ticket, order)) if !is_repeatable(order) => {
                self.reports.push_back(Report::Done(*ticket, Err(Fault::Lost)));
                false
            }
            order => order.is_some(),
        });
        for job in self.jobs.values_mut() {
            (job.steps, job.hand) = (None, Hand::default());
        }
        self.reports.push_back(Report::Lost(why.to_owned()));
    }

    /// A call was answered.
    pub fn answer(&mut self, now: Duration, call: JobCall, answer: Result<Bytes, CallError>) {
        // (Nobody waits for the answers of an order that has ended.)
        let Some(number) = self.asked.remove(&call) else { return };
        if let Some(job) = self.jobs.get(&number) {
            job.hand.desk().answer = Some(answer);
            self.step(now, number);
        }
    }

    /// The daemon told something.
    pub fn event(&mut self, now: Duration, event: Event) {
        let about = |job: &Job| job.order.as_ref().and_then(|(_, order)| order.domain());
        let heard = |job: &Job| job.steps.is_some() && about(job) == Some(event.domain());
        let numbers: Vec<u64> = self.jobs.iter().filter(|(_, job)| heard(job)).map(|(n, _)| *n).collect();
        for number in numbers {
            if let Some(job) = self.jobs.get(&number) {
                job.hand.tell(&event);
                self.step(now, number);
            }
        }
        self.reports.push_back(Report::News(event));
    }

    /// Lets time pass.
    pub fn tick(&mut self, now: Duration) {
        let due = |job: &Job| job.until <= now || job.hand.desk().wake_at.is_some_and(|at| at <= now);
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
        let of = |job: &Job| job.hand.desk().wake_at.map_or(job.until, |at| at.min(job.until));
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
        job.hand = Hand::default();
        let hand = job.hand.clone();
        job.steps = Some(match &job.order {
            Some((_, order)) => steps(order.clone(), hand, self.manner),
            None => Box::pin(greet::greet(hand, self.driver.clone())),
        });
        self.step(now, number);
    }

    /// Lets an order go as far as it can.
    fn step(&mut self, now: Duration, number: u64) {
        let Some(job) = self.jobs.get_mut(&number) else { return };
        let Some(steps) = &mut job.steps else { return };
        job.hand.desk().now = now;
        if let Poll::Ready(result) = steps.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return self.end(now, number, result);
        }
        if let Some(request) = job.hand.desk().request.take() {
            self.numbers += 1;
            self.asked.insert(self.numbers, number);
            self.calls.push_back((self.numbers, request, job.until));
        }
    }

    fn end(&mut self, now: Duration, number: u64, result: Result<Outcome, Fault>) {
        let Some(job) = self.jobs.remove(&number) else { return };
        match (job.order, result) {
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

fn is_repeatable(order: &Order) -> bool {
    match order {
        Order::Migrate(_, step) => step.is_repeatable(),
        // A client waits for these, and must not be surprised by them later.
        Order::Count(_) | Order::SetPassword(..) | Order::Nmi(_) | Order::Freeze(_, true) => false,
        _ => true,
    }
}

/// The steps of each order.
fn steps(order: Order, hand: Hand, manner: Manner) -> Steps {
    Box::pin(async move {
        match order {
            Order::Keep(secret) => greet::keep(&hand, secret).await?,
            Order::Forget(uuid) => greet::forget(&hand, uuid).await?,
            Order::Define(domain) => power::define(&hand, &domain).await?,
            Order::Start(uuid) => power::start(&hand, uuid, START_FORCE_BOOT).await?,
            Order::Restore(uuid) => power::start(&hand, uuid, START_PAUSED).await?,
            Order::Save(uuid) => power::save(&hand, uuid).await?,
            Order::Count(uuid) => return guest::count(&hand, uuid).await.map(Outcome::Counters),
            Order::SetPassword(uuid, user, password) => {
                guest::set_password(&hand, uuid, &user, &password).await?;
            }
            Order::Freeze(uuid, freezes) => {
                return guest::freeze(&hand, uuid, freezes).await.map(Outcome::FileSystems);
            }
            Order::Nmi(uuid) => guest::interrupt(&hand, uuid).await?,
            Order::Stop(uuid, Stop::Now) => power::cut(&hand, uuid).await?,
            Order::Stop(uuid, Stop::Guest(patience)) => power::stop(&hand, uuid, patience, &manner).await?,
            Order::Pause(uuid) => power::pause(&hand, uuid).await?,
            Order::Resume(uuid) => power::resume(&hand, uuid).await?,
            Order::Reset(uuid) => power::reset(&hand, uuid).await?,
            Order::Remove(uuid) => power::remove(&hand, uuid).await?,
            Order::Attach(uuid, device) => devices::attach(&hand, uuid, &device).await?,
            Order::Detach(uuid, name) => devices::detach(&hand, uuid, &name, &manner).await?,
            Order::Grow(uuid, disk, bytes) => devices::grow(&hand, uuid, disk, bytes).await?,
            Order::Copy(uuid, copy) => return block_copy::step(&hand, uuid, &copy).await.map(Outcome::Copy),
            Order::Console(uuid) => return devices::console(&hand, uuid).await,
            Order::Observe => return greet::observe(&hand).await,
            Order::Migrate(uuid, step) => return migration::step(&hand, uuid, step).await,
            Order::CpuFeatures { accelerated } => return cpu::host_features(&hand, accelerated).await,
            Order::Processor { accelerated } => return cpu::processor(&hand, accelerated).await,
            Order::GuestCpu(uuid) => return cpu::guest_features(&hand, uuid).await,
        }
        Ok(Outcome::Done)
    })
}
