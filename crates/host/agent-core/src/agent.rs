//! [`Agent`]: all servers of a host. It never blocks: the shell brings wishes and reports, and carries out
//! orders and news.
//!
//! Invariants:
//! - A domain has one order at a time for itself, and one for a device.
//! - Only domains that the cloud names are touched. Others on the same host are none of its business.
//! - An order that fails is given again, more and more seldom, and the cloud is told why.
//! - An order that has not ended, or has failed, may have worked. Until a look has shown it, the cloud hears
//!   neither that a wish is true nor that a disk is free.
//! - A guest that a live migration holds, or whose disk may have switched to its copy, is neither started
//!   nor resumed.

use crate::describe::{Storage, id, secrets};
use crate::disk_copy::Copies;
use crate::migration::{Migration, Side};
use crate::next::{Known, Next, Plugged, is_done, next, told};
use crate::secrets::Secrets;
use crate::transfer::{Action, Lane, View};
use host_state::migration::{self as wire, PeerRequest, PeerResponse};
use host_state::source::DiskSource;
use host_state::{Power, Seen, Server, Wanted};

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
    /// The domain may not be as it is known. It gets no order before the next look.
    is_unsure: bool,
    /// Looks up to this ticket are older than the knowledge.
    known_at: Ticket,
    /// Orders that are being carried out.
    busy: bool,
    busy_device: bool,
    /// The guest was asked to shut down. It may do that long after the order has failed.
    was_stopped: bool,
    trouble: Option<Trouble>,
    /// Devices that did not come or go, until they are tried again.
    stubborn: BTreeMap<String, Trouble>,
    /// The last news of it for the cloud.
    told: Option<Seen>,
    migration: Option<Migration>,
    copies: Copies,
}

/// The purpose of an order.
#[derive(Debug)]
enum Purpose {
    Look,
    Secret(Uuid),
    Power(Uuid, PowerOrder, u64),
    Device(Uuid, String, Plugged),
    /// With the new image.
    Copy(Uuid, String),
    /// With the migration's id. A request to the target has the main lane.
    Migration(Uuid, String, Lane),
}
/// The effect of a power order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PowerOrder {
    Define,
    Start,
    Restore,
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
    secrets: Secrets,
    tickets: BTreeMap<Ticket, Purpose>,
    last: Ticket,
    orders: VecDeque<(Ticket, Order)>,
    peer_requests: VecDeque<(Ticket, wire::Migration, PeerRequest)>,
    peer_responses: VecDeque<(u64, PeerResponse)>,
    /// The time of the next look.
    look_at: Duration,
    is_looking: bool,
}

impl Agent {
    /// An agent that knows nothing yet.
    pub fn new(storage: Storage) -> Agent {
        Agent {
            storage,
            places: BTreeMap::new(),
            secrets: Secrets::default(),
            tickets: BTreeMap::new(),
            last: 0,
            orders: VecDeque::new(),
            peer_requests: VecDeque::new(),
            peer_responses: VecDeque::new(),
            look_at: Duration::ZERO,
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

            match self.places.get_mut(&uuid) {
                Some(place) => {
                    if place.wanted.wish != s.wish {
                        // (A new wish is tried at once.)
                        (place.trouble, place.stubborn) = (None, BTreeMap::new());
                    }
                    // The cloud may want a removal confirmed again: for a fence, or it has not listened.
                    place.told.take_if(|_| s.wish == u64::MAX);
                    let has = |id: &String| devices(&s).any(|(other, _)| other == id);
                    place.known.devices.retain(|id, _| has(id));
                    place.stubborn.retain(|id, _| has(id));
                    place.wanted = s;
                }
                None => {
                    self.look_at = now;
                    let known = Known { started: s.started, ..Known::default() };
                    let place = Place {
                        wanted: s,
                        known,
                        is_unsure: true,
                        known_at: self.last,
                        busy: false,
                        busy_device: false,
                        was_stopped: false,
                        trouble: None,
                        stubborn: BTreeMap::new(),
                        told: None,
                        migration: None,
                        copies: Copies::default(),
                    };
                    self.places.insert(uuid, place);
                }
            }
        }
        // (The cloud names a server until the host has said that it is gone.)
        self.places.retain(|uuid, place| named.contains(uuid) || place.busy || place.busy_device);
        self.secrets.update(self.places.values().flat_map(|place| secrets(&self.storage, &place.wanted)));
        self.tick(now);
    }

    /// The hypervisor says something.
    pub fn report(&mut self, now: Duration, report: Report) {
        match report {
            Report::Connected(_) => {
                self.look_at = now;
                self.secrets.reconnected();
            }
            Report::Lost(_) => {}
            Report::News(Event::Lifecycle(domain, what)) => self.lived(domain.uuid, what),
            Report::News(Event::BlockJob(domain, ..)) => {
                self.places.get_mut(&domain.uuid).into_iter().for_each(|place| place.copies.wake());
            }
            Report::News(_) => {}
            Report::Done(ticket, result) => self.done(now, ticket, result),
        }
        self.tick(now);
    }

    fn saw(&mut self, now: Duration, look: Ticket, domains: &[Observed]) {
        let states: BTreeMap<Uuid, State> = domains.iter().map(|d| (d.uuid, d.state)).collect();
        for (uuid, place) in self.places.iter_mut().filter(|(_, p)| !p.busy) {
            if look <= place.known_at {
                if place.is_unsure {
                    self.look_at = now;
                }
                continue;
            }
            place.known.set(states.get(uuid).copied());
            place.is_unsure = false;
            if is_done(&place.wanted, &place.known) {
                place.trouble = None;
            }
        }
    }

    fn lived(&mut self, uuid: Uuid, what: Lifecycle) {
        let Some(place) = self.places.get_mut(&uuid) else { return };
        place.known_at = self.last;
        let known = &mut place.known;
        match what {
            Lifecycle::Stopped | Lifecycle::Crashed if !place.busy => {
                // (Nobody asked for it: the guest shut down.)
                if known.state.is_some_and(State::is_active)
                    && is_done(&place.wanted, known)
                    && !place.was_stopped
                    && place.migration.as_ref().is_none_or(Migration::has_guest)
                {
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
                match result {
                    Ok(Outcome::Domains(domains)) => self.saw(now, ticket, &domains),
                    _ => self.look_at = now + WAIT,
                }
            }
            Some(Purpose::Secret(uuid)) => self.secrets.done(now, uuid, result.is_ok()),
            Some(Purpose::Power(uuid, what, wish)) => {
                let Some(place) = self.places.get_mut(&uuid) else { return };
                (place.busy, place.known_at) = (false, self.last);
                match result {
                    Ok(_) => {
                        place.trouble = None;
                        place.did(what, wish);
                    }
                    Err(fault) => {
                        // (It may have worked all the same: a look tells.)
                        place.trouble = Some(Trouble::after(place.trouble.as_ref(), now, &fault));
                        (place.is_unsure, self.look_at) = (true, now);
                    }
                }
            }
            Some(Purpose::Device(uuid, device, then)) => {
                let Some(place) = self.places.get_mut(&uuid) else { return };
                place.busy_device = false;
                // (The order changes the definition, too.)
                place.known.defined = 0;
                match result {
                    Ok(_) => {
                        place.stubborn.remove(&device);
                        place.known.devices.insert(device, then);
                    }
                    Err(fault) => {
                        let trouble = Trouble::after(place.stubborn.get(&device), now, &fault);
                        place.stubborn.insert(device, trouble);
                    }
                }
            }
            Some(Purpose::Copy(uuid, image)) => {
                let Some(place) = self.places.get_mut(&uuid) else { return };
                if place.copies.done(now, &image, result) {
                    // libvirt writes a pivot into the definition, and the cloud may still want the old image.
                    place.known.defined = 0;
                    (place.is_unsure, place.known_at, self.look_at) = (true, self.last, now);
                }
            }
            Some(Purpose::Migration(uuid, id, lane)) => {
                let Some(place) = self.places.get_mut(&uuid) else { return };
                if let Some(migration) = place.migration.as_mut().filter(|m| m.id == id) {
                    migration.done(now, lane, result);
                }
                if lane == Lane::Main {
                    (place.is_unsure, place.known_at, self.look_at) = (true, self.last, now);
                }
            }
            None => {}
        }
    }

    /// A request of a migration's source. The shell has checked its secret. The response has the same token.
    pub fn peer_request(&mut self, now: Duration, token: u64, request: PeerRequest) {
        let mut migrations = self.places.values_mut().filter_map(|place| place.migration.as_mut());
        match migrations.find(|m| m.id == request.migration).map(|m| &mut m.side) {
            Some(Side::Target(target)) => target.request(token, request.step),
            _ => self.peer_responses.push_back((token, PeerResponse::Unknown)),
        }
        self.tick(now);
    }

    /// The target's response to a request, or the reason why there is none.
    pub fn peer_response(&mut self, now: Duration, ticket: Ticket, response: Result<PeerResponse, String>) {
        if let Some(Purpose::Migration(uuid, id, _)) = self.tickets.remove(&ticket)
            && let Some(migration) = self.places.get_mut(&uuid).and_then(|place| place.migration.as_mut())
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
        for (uuid, place) in &mut self.places {
            while let Some((id, action)) = place.poll_migration(now, &self.storage, lacks_secrets) {
                let mut ticket = |lane| {
                    self.last += 1;
                    self.tickets.insert(self.last, Purpose::Migration(*uuid, id.clone(), lane));
                    self.last
                };
                match action {
                    Action::Order(lane, order) => self.orders.push_back((ticket(lane), order)),
                    Action::Request(step) => {
                        let part =
                            place.wanted.migration.clone().expect("a side asks only while it has a part");
                        let ticket = ticket(Lane::Main);
                        self.peer_requests.push_back((ticket, part, PeerRequest { migration: id, step }));
                    }
                    Action::Respond(token, response) => self.peer_responses.push_back((token, response)),
                }
            }
        }
    }

    fn order(&mut self, purpose: Purpose, order: Order) {
        self.last += 1;
        self.tickets.insert(self.last, purpose);
        self.orders.push_back((self.last, order));
    }

    /// Time passes.
    pub fn tick(&mut self, now: Duration) {
        // First, so that no look delays a step within the guest's pause.
        self.migrate(now);
        if now >= self.look_at && !self.is_looking {
            (self.is_looking, self.look_at) = (true, now + LOOK);
            self.order(Purpose::Look, Order::Observe);
        }

        let secrets = self.secrets.poll(now).into_iter();
        let mut all: Vec<_> = secrets.map(|(uuid, order)| (Purpose::Secret(uuid), order)).collect();
        let lacks_secrets = self.secrets.are_pending();
        for (uuid, place) in &mut self.places {
            place.copies.follow(&place.wanted, &place.known);
            let waits = place.trouble.as_ref().is_some_and(|t| now < t.again);
            if place.busy
                || place.is_unsure
                || waits
                || place.migration.as_ref().is_some_and(Migration::holds)
            {
                continue;
            }
            let stubborn = &place.stubborn;
            let skip = |device: &str| stubborn.get(device).is_some_and(|t| now < t.again);
            match next(&self.storage, &place.wanted, &place.known, &skip) {
                Next::Nothing => {}
                Next::Power(order) | Next::Device(_, _, order)
                    if !place.copies.allows(&order, &place.known) => {}
                Next::Power(Order::Start(_) | Order::Restore(_)) | Next::Device(_, _, Order::Attach(..))
                    if lacks_secrets => {}
                // (An order for a device would change the new definition, or miss the saved guest.)
                Next::Power(Order::Define(_) | Order::Start(_) | Order::Save(_) | Order::Restore(_))
                    if place.busy_device => {}
                Next::Power(order) => {
                    place.busy = true;
                    let what = PowerOrder::of(&order);
                    match what {
                        PowerOrder::Stop => place.was_stopped = true,
                        // (Any guest that runs from now on is a new one.)
                        PowerOrder::Start | PowerOrder::Restore => {
                            (place.known.started, place.was_stopped) = (place.wanted.start, false)
                        }
                        _ => {}
                    }
                    all.push((Purpose::Power(*uuid, what, place.wanted.wish), order));
                }
                Next::Device(..) if place.busy_device => {}
                Next::Device(device, then, order) => {
                    place.busy_device = true;
                    place.known.devices.remove(&device);
                    all.push((Purpose::Device(*uuid, device, then), order));
                }
            }
        }
        // Behind the other orders: a disk must have grown before it is copied.
        for (uuid, place) in &mut self.places {
            let is_idle = !place.is_unsure && !place.busy && !place.busy_device && !lacks_secrets;
            let idle = is_idle.then_some(&place.known);
            while let Some((image, copy)) = place.copies.poll(now, &self.storage, &place.wanted, idle) {
                all.push((Purpose::Copy(*uuid, image), Order::Copy(*uuid, Box::new(copy))));
            }
        }
        all.into_iter().for_each(|(purpose, order)| self.order(purpose, order));
    }

    /// An order for the hypervisor.
    pub fn poll_order(&mut self) -> Option<(Ticket, Order)> {
        self.orders.pop_front()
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

    /// News for the cloud: servers that are not as it was told last. The caller keeps them until the cloud
    /// has heard them.
    pub fn poll_news(&mut self) -> Vec<Seen> {
        let mut news = Vec::new();
        for place in self.places.values_mut() {
            let migration = place.migration.as_ref().and_then(Migration::report);
            let seen = match &place.told {
                _ if !place.is_unsure => Seen { migration, ..place.seen() },
                // The other host must not wait for a libvirt that is away.
                Some(told) if told.migration != migration => Seen { migration, ..told.clone() },
                _ => continue,
            };
            if place.told.as_ref() != Some(&seen) {
                place.told = Some(seen.clone());
                news.push(seen);
            }
        }
        news
    }

    /// When [`Agent::tick`] is wanted next, if no report comes before.
    pub fn wake_at(&self, now: Duration) -> Duration {
        let tries = self.places.values().flat_map(|p| p.trouble.iter().chain(p.stubborn.values()));
        let migrations = self.places.values().filter_map(|p| p.migration.as_ref()).map(Migration::due);
        let copies = self.places.values().flat_map(|p| p.copies.due());
        let times = tries
            .map(|t| t.again)
            .chain(migrations)
            .chain(copies)
            .chain(self.secrets.retries())
            .chain([self.look_at]);
        times.filter(|at| *at > now).min().unwrap_or(now + LOOK)
    }
}

/// The ids of a server's devices, each with true if it shall go.
fn devices(s: &Server) -> impl Iterator<Item = (&String, bool)> {
    s.disks.iter().map(|d| (&d.id, d.leaves)).chain(s.ports.iter().map(|p| (&p.id, p.leaves)))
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
            Order::Restore(_) => PowerOrder::Restore,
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
    /// The next action of its migration, with the migration's id. One is over before the next begins.
    fn poll_migration(
        &mut self,
        now: Duration,
        storage: &Storage,
        lacks_secrets: bool,
    ) -> Option<(String, Action)> {
        loop {
            let wanted = self.wanted.migration.as_ref();
            if self.migration.is_none() {
                self.migration = Some(Migration::new(wanted?));
            }
            let migration = self.migration.as_mut()?;
            let part = wanted.filter(|part| part.id == migration.id);
            if part.is_some_and(|part| part.role == wire::Role::Target) {
                // The source lets only a guest go that has its last start.
                self.known.started = self.wanted.start;
            }
            // A target is not ready before libvirt has the keys of the guest's disks, and they work.
            let lacks_logins = !self.wanted.disk_sources().all(DiskSource::is_ready);
            let is_early = (lacks_secrets || lacks_logins) && matches!(migration.side, Side::Target(_));
            let known =
                (!self.is_unsure && !self.busy && !self.busy_device && !is_early).then_some(&self.known);
            if let Some(action) = migration.poll(now, &View { storage, server: &self.wanted, part, known }) {
                return Some((migration.id.clone(), action));
            }
            if part.is_some() || !migration.is_over() {
                return None;
            }
            self.migration = None;
        }
    }

    /// An order was carried out that was given for this wish.
    fn did(&mut self, what: PowerOrder, wish: u64) {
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
                known.ended_at = None;
                // (It started with all that its definition has.)
                if known.defined == self.wanted.wish {
                    let state = |leaves| if leaves { Plugged::Out } else { Plugged::In };
                    known.devices =
                        devices(&self.wanted).map(|(id, leaves)| (id.clone(), state(leaves))).collect();
                }
            }
            // It has the devices that it was saved with, which nobody knows any more.
            PowerOrder::Restore => (known.state, known.ended_at) = (Some(State::Paused), None),
            PowerOrder::Stop => known.set(Some(State::Off)),
            PowerOrder::Remove => known.set(None),
            PowerOrder::Pause => known.state = Some(State::Paused),
            PowerOrder::Resume => known.state = Some(State::Running),
        }
    }

    fn seen(&self) -> Seen {
        let (w, k) = (&self.wanted, &self.known);
        let power = told(k.state);
        let is_off = !k.state.is_some_and(State::is_active) && !self.busy && !self.busy_device;
        let has = |(id, leaves): &(&String, bool)| match k.devices.get(*id) {
            // (A domain that does not run has the devices that it will start with, unless it is saved.)
            _ if is_off && !w.is_suspended => !leaves && power != Power::Gone,
            Some(plugged) => *plugged != Plugged::Out,
            // (In doubt a device has neither come nor gone.)
            None => *leaves,
        };
        Seen {
            id: w.id.clone(),
            wish: w.wish,
            done: is_done(w, k) && !self.busy && (is_off || w.power != Power::Gone),
            power,
            started: k.started,
            ended: k.ended_at == Some(w.wish) && power == Power::Off,
            devices: devices(w).filter(has).map(|(id, _)| id.clone()).collect(),
            trouble: self.trouble.as_ref().or(self.stubborn.values().next()).map(|t| t.why.clone()),
            tries: self.trouble.as_ref().map_or(0, |t| t.tries),
            migration: None,
            copies: self.copies.reports(),
        }
    }
}
