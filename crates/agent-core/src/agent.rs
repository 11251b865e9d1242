//! [`Agent`]: all servers of a host. It never blocks: the shell brings wishes and reports, and carries out
//! orders and news.
//!
//! Invariants:
//! - A domain has one order at a time for itself, and one for a device.
//! - Only domains that the cloud names are touched. Others on the same host are none of its business.
//! - An order that fails is given again, more and more seldom, and the cloud is told why.

use crate::describe::{Storage, id};
use crate::next::{Known, Next, is_done, next, told};
use host_state::{Power, Seen, Server, Wanted};
use libvirt_core::xml::DeviceName;
use libvirt_core::{Event, Fault, Lifecycle, Observed, Order, Outcome, Report, State, Ticket};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use uuid::Uuid;

/// Behind a failure an order waits so long, and twice as long behind the next one.
const WAIT: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(60);
/// All domains are looked at this often, whatever events say.
const LOOK: Duration = Duration::from_secs(60);

/// A try that did not work.
#[derive(Clone, Debug)]
struct Trouble {
    why: String,
    tries: u32,
    again: Duration,
}

/// One server.
#[derive(Debug)]
struct Place {
    wanted: Server,
    known: Known,
    /// Orders that are being carried out.
    busy: bool,
    busy_device: bool,
    trouble: Option<Trouble>,
    /// Devices that did not come or go, until they are tried again.
    stubborn: BTreeMap<String, Trouble>,
    /// The last news of it for the cloud.
    told: Option<Seen>,
}

/// The purpose of an order.
#[derive(Debug)]
enum Purpose {
    Look,
    Power(Uuid, PowerOrder, u64, u64),
    Device(Uuid, String, Option<DeviceName>),
}
/// The effect of a power order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PowerOrder {
    Define,
    Start,
    Stop,
    Remove,
    Pause,
    Resume,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Agent {
    storage: Storage,
    places: BTreeMap<Uuid, Place>,
    /// Domains that there are; nothing is known before the first look.
    domains: Option<BTreeMap<Uuid, Observed>>,
    tickets: BTreeMap<Ticket, Purpose>,
    last: Ticket,
    orders: VecDeque<(Ticket, Order)>,
    looked: Duration,
    is_looking: bool,
}

impl Agent {
    /// An agent that knows nothing yet.
    pub fn new(storage: Storage) -> Agent {
        Agent {
            storage,
            places: BTreeMap::new(),
            domains: None,
            tickets: BTreeMap::new(),
            last: 0,
            orders: VecDeque::new(),
            looked: Duration::ZERO,
            is_looking: false,
        }
    }

    /// The way to the disks has changed. Domains learn it when they start next.
    pub fn set_storage(&mut self, storage: Storage) {
        self.storage = storage;
    }

    /// The cloud says all that there should be.
    pub fn wanted(&mut self, now: Duration, wanted: Wanted) {
        let mut named = BTreeSet::new();
        for s in wanted.servers {
            let uuid = id(&s.id);
            named.insert(uuid);
            let state = self.domains.as_ref().and_then(|d| d.get(&uuid)).map(|o| o.state);
            match self.places.get_mut(&uuid) {
                Some(place) => {
                    if place.wanted.wish != s.wish {
                        // (A new wish is tried at once.)
                        (place.trouble, place.stubborn) = (None, BTreeMap::new());
                    }
                    place.wanted = s;
                }
                None => {
                    let started = if state.is_some_and(State::is_active) { s.started } else { 0 };
                    let known = Known { state, started, ..Known::default() };
                    let place = Place {
                        wanted: s,
                        known,
                        busy: false,
                        busy_device: false,
                        trouble: None,
                        stubborn: BTreeMap::new(),
                        told: None,
                    };
                    self.places.insert(uuid, place);
                }
            }
        }
        // (The cloud names a server until the host has said that it is gone.)
        self.places.retain(|uuid, place| named.contains(uuid) || place.busy || place.busy_device);
        self.tick(now);
    }

    /// The hypervisor says something.
    pub fn report(&mut self, now: Duration, report: Report) {
        match report {
            Report::Connected(domains) => self.saw(domains),
            Report::Lost(_) => {}
            Report::News(Event::Lifecycle(domain, what)) => self.lived(domain.uuid, what),
            Report::News(_) => {}
            Report::Done(ticket, result) => self.done(now, ticket, result),
        }
        self.tick(now);
    }

    fn saw(&mut self, domains: Vec<Observed>) {
        let domains: BTreeMap<Uuid, Observed> = domains.into_iter().map(|d| (d.uuid, d)).collect();
        let is_first = self.domains.is_none();
        for (uuid, place) in &mut self.places {
            // (The result of an order is newer than a look from before it.)
            if place.busy {
                continue;
            }
            let state = domains.get(uuid).map(|o| o.state);
            if is_first && state.is_some_and(State::is_active) {
                place.known.started = place.wanted.started;
            }
            place.known.set(state);
        }
        self.domains = Some(domains);
    }

    fn lived(&mut self, uuid: Uuid, what: Lifecycle) {
        let Some(place) = self.places.get_mut(&uuid) else { return };
        let known = &mut place.known;
        match what {
            Lifecycle::Stopped | Lifecycle::Crashed if !place.busy => {
                // (Nobody asked for it: the guest shut down.)
                if known.state.is_some_and(State::is_active) {
                    known.ended_at = Some(place.wanted.wish);
                }
                known.set(Some(State::Off));
            }
            Lifecycle::Suspended if !place.busy => known.set(Some(State::Paused)),
            Lifecycle::Resumed if !place.busy => known.set(Some(State::Running)),
            Lifecycle::Undefined if !place.busy && !known.state.is_some_and(State::is_active) => {
                known.set(None)
            }
            _ => {}
        }
    }

    fn done(&mut self, now: Duration, ticket: Ticket, result: Result<Outcome, Fault>) {
        match self.tickets.remove(&ticket) {
            Some(Purpose::Look) => {
                self.is_looking = false;
                if let Ok(Outcome::Domains(domains)) = result {
                    self.looked = now;
                    self.saw(domains);
                }
            }
            Some(Purpose::Power(uuid, what, wish, start)) => {
                let Some(place) = self.places.get_mut(&uuid) else { return };
                place.busy = false;
                match result {
                    Ok(_) => {
                        place.trouble = None;
                        place.did(what, wish, start);
                    }
                    Err(fault) => {
                        // (It may have worked all the same: a look tells.)
                        place.trouble = Some(Trouble::after(place.trouble.as_ref(), now, &fault));
                        self.looked = Duration::ZERO;
                    }
                }
            }
            Some(Purpose::Device(uuid, device, name)) => {
                let Some(place) = self.places.get_mut(&uuid) else { return };
                place.busy_device = false;
                match (result, name) {
                    (Ok(_), Some(name)) => drop(place.known.devices.insert(device, name)),
                    (Ok(_), None) => drop(place.known.devices.remove(&device)),
                    (Err(fault), _) => {
                        let trouble = Trouble::after(place.stubborn.get(&device), now, &fault);
                        place.stubborn.insert(device, trouble);
                    }
                }
            }
            None => {}
        }
    }

    fn order(&mut self, purpose: Purpose, order: Order) {
        self.last += 1;
        self.tickets.insert(self.last, purpose);
        self.orders.push_back((self.last, order));
    }

    /// Time passes.
    pub fn tick(&mut self, now: Duration) {
        let is_due = self.looked.is_zero() || now >= self.looked + LOOK;
        if is_due && !self.is_looking {
            self.is_looking = true;
            self.order(Purpose::Look, Order::Observe);
        }
        // (Before the first look, a domain that runs would be started again.)
        if self.domains.is_none() {
            return;
        }
        let mut all = Vec::new();
        for (uuid, place) in &mut self.places {
            let waits = place.trouble.as_ref().is_some_and(|t| now < t.again);
            if place.busy || waits {
                continue;
            }
            let stubborn = &place.stubborn;
            let skip = |device: &str| stubborn.get(device).is_some_and(|t| now < t.again);
            match next(&self.storage, &place.wanted, &place.known, &skip) {
                Next::Nothing => {}
                Next::Power(order) => {
                    place.busy = true;
                    let what = PowerOrder::of(&order);
                    all.push((Purpose::Power(*uuid, what, place.wanted.wish, place.wanted.start), order));
                }
                Next::Device(..) if place.busy_device => {}
                Next::Device(device, name, order) => {
                    place.busy_device = true;
                    all.push((Purpose::Device(*uuid, device, name), order));
                }
            }
        }
        all.into_iter().for_each(|(purpose, order)| self.order(purpose, order));
    }

    /// An order for the hypervisor.
    pub fn poll_order(&mut self) -> Option<(Ticket, Order)> {
        self.orders.pop_front()
    }

    /// News for the cloud: servers that are not as it was told last. [`Agent::untold`] says that they did
    /// not get there.
    pub fn poll_news(&mut self) -> Vec<Seen> {
        if self.domains.is_none() {
            return Vec::new();
        }
        let mut news = Vec::new();
        for place in self.places.values_mut() {
            let seen = place.seen();
            if place.told.as_ref() != Some(&seen) {
                place.told = Some(seen.clone());
                news.push(seen);
            }
        }
        news
    }
    /// The cloud was not reached: it is told everything again.
    pub fn untold(&mut self) {
        self.places.values_mut().for_each(|p| p.told = None);
    }

    /// When [`Agent::tick`] is wanted next, if no report comes before.
    pub fn wake_at(&self, now: Duration) -> Duration {
        let tries = self.places.values().flat_map(|p| p.trouble.iter().chain(p.stubborn.values()));
        let times = tries.map(|t| t.again).chain([self.looked + LOOK]).filter(|at| *at > now);
        times.min().unwrap_or(now + LOOK)
    }
}

impl Trouble {
    fn after(before: Option<&Trouble>, now: Duration, fault: &Fault) -> Trouble {
        let tries = before.map_or(0, |t| t.tries) + 1;
        let wait = (WAIT * 2u32.saturating_pow((tries - 1).min(8))).min(WAIT_MAX);
        Trouble { why: fault.to_string(), tries, again: now + wait }
    }
}

impl PowerOrder {
    fn of(order: &Order) -> PowerOrder {
        match order {
            Order::Define(_) => PowerOrder::Define,
            Order::Start(_) => PowerOrder::Start,
            Order::Remove(_) => PowerOrder::Remove,
            Order::Pause(_) => PowerOrder::Pause,
            Order::Resume(_) => PowerOrder::Resume,
            _ => PowerOrder::Stop,
        }
    }
}

impl Known {
    /// A guest that does not run has no devices of its own.
    fn set(&mut self, state: Option<State>) {
        if !state.is_some_and(State::is_active) {
            self.devices.clear();
        }
        if state.is_none() {
            self.defined = 0;
        }
        self.state = state;
    }
}

impl Place {
    /// An order was carried out that was given for this wish and start.
    fn did(&mut self, what: PowerOrder, wish: u64, start: u64) {
        let known = &mut self.known;
        match what {
            PowerOrder::Define => {
                if known.state.is_none() {
                    known.state = Some(State::Off);
                }
                known.defined = wish;
            }
            PowerOrder::Start => {
                known.set(Some(State::Running));
                (known.started, known.ended_at) = (start, None);
                // (It started with all that its definition has.)
                let disks = self.wanted.disks.iter().filter(|d| !d.leaves);
                let disks = disks.map(|d| (d.id.clone(), DeviceName::Disk(d.target.clone())));
                let ports = self.wanted.ports.iter().filter(|p| !p.leaves);
                let ports = ports.map(|p| (p.id.clone(), DeviceName::Interface(p.mac.clone())));
                if known.defined == self.wanted.wish {
                    known.devices = disks.chain(ports).collect();
                }
            }
            PowerOrder::Stop => known.set(Some(State::Off)),
            PowerOrder::Remove => known.set(None),
            PowerOrder::Pause => known.state = Some(State::Paused),
            PowerOrder::Resume => known.state = Some(State::Running),
        }
    }

    fn seen(&self) -> Seen {
        let (w, k) = (&self.wanted, &self.known);
        let power = told(k.state);
        // (A domain that does not run has the devices that it will start with.)
        let devices = match power {
            Power::Off | Power::Gone => {
                let disks = w.disks.iter().filter(|d| !d.leaves).map(|d| d.id.clone());
                disks.chain(w.ports.iter().filter(|p| !p.leaves).map(|p| p.id.clone())).collect()
            }
            _ => k.devices.keys().cloned().collect(),
        };
        Seen {
            id: w.id.clone(),
            wish: w.wish,
            done: is_done(w, k),
            power,
            started: k.started,
            ended: k.ended_at == Some(w.wish) && power == Power::Off,
            devices: if power == Power::Gone { Vec::new() } else { devices },
            trouble: self.trouble.as_ref().or(self.stubborn.values().next()).map(|t| t.why.clone()),
            tries: self.trouble.as_ref().map_or(0, |t| t.tries),
        }
    }
}
