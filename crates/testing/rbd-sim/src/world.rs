//! [`World`]: the clock, the cluster, and the network between it and the clients.

use crate::client::{Client, Delivery, Request};
use crate::clock::{LATENCY_MAX, MS, SECOND};
use crate::faults::Faults;
use crate::monitor::Monitor;
use crate::osd::Osd;
use osd_ops::watch::WatchOut;
use rng::Rng;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;
use testkit::Agenda;
use types::{PoolId, SnapId, Utime};

const START_SECS: u32 = 1_798_000_000;

pub(crate) enum Event {
    ToCluster(Client, Request),
    ToClient(Client, Delivery),
    FaultEnds(Client),
    /// Nothing more will come of a client whose fault never ends.
    Vanishes(Client),
    /// The OSD drops what only this removed snapshot needs.
    Trim(SnapId),
    /// A watch or a notify may have timed out.
    OsdTick,
}

pub(crate) struct World {
    pub now: Cell<u64>,
    pub rng: RefCell<Rng>,
    pub osd: RefCell<Osd>,
    pub monitor: RefCell<Monitor>,
    pub faults: Faults,
    /// No request to this site is answered any more.
    pub lost_site: Cell<Option<PoolId>>,
    /// By global id.
    pub clients: RefCell<BTreeMap<u64, Client>>,
    pub counts: RefCell<BTreeMap<String, u64>>,
    pub violation: RefCell<Option<String>>,
    agenda: RefCell<Agenda<Event>>,
    /// Of the messages. With few, the other clients are quick while one waits.
    slow_permille: u64,
    is_traced: bool,
}

impl World {
    pub fn new(seed: u64, is_traced: bool) -> World {
        let mut rng = Rng::new(seed);
        let world = World {
            now: Cell::new(0),
            osd: RefCell::new(Osd::new(&mut rng)),
            monitor: RefCell::new(Monitor::new(&mut rng)),
            faults: Faults::new(&mut rng, seed),
            lost_site: Cell::new(None),
            slow_permille: *rng.pick(&[10, 60]),
            rng: RefCell::new(rng),
            clients: RefCell::default(),
            counts: RefCell::default(),
            violation: RefCell::default(),
            agenda: RefCell::default(),
            is_traced,
        };
        world.after(SECOND, Event::OsdTick);
        world
    }

    pub fn utime(&self) -> Utime {
        Utime::from_secs(START_SECS) + Duration::from_nanos(self.now.get())
    }

    pub fn draw<T>(&self, draw: impl FnOnce(&mut Rng) -> T) -> T {
        draw(&mut self.rng.borrow_mut())
    }

    /// Mostly short. The long ones let another client do a whole operation between two requests.
    pub fn latency(&self) -> u64 {
        self.draw(|rng| {
            let longest = if rng.chance(self.slow_permille) { LATENCY_MAX } else { MS };
            1 + rng.below(longest)
        })
    }

    pub fn after(&self, delay: u64, event: Event) {
        self.agenda.borrow_mut().add(self.now.get() + delay, event);
    }

    pub fn trace(&self, line: impl FnOnce() -> String) {
        if self.is_traced {
            println!("{:11.6} {}", self.now.get() as f64 / SECOND as f64, line());
        }
    }

    pub fn count(&self, what: &str) {
        *self.counts.borrow_mut().entry(what.to_owned()).or_default() += 1;
    }

    pub fn lose_site(&self, site: PoolId) {
        if self.lost_site.replace(Some(site)).is_none() {
            self.trace(|| format!("FAULT: site {site} is lost for ever"));
            self.count("faults: a lost site");
        }
    }

    pub fn is_lost(&self, site: PoolId) -> bool {
        self.lost_site.get() == Some(site)
    }

    /// The first violation ends the run.
    pub fn fail(&self, violation: String) {
        self.trace(|| format!("VIOLATION: {violation}"));
        self.violation.borrow_mut().get_or_insert(violation);
    }

    /// False if `end` or a violation comes first.
    pub fn run_until(&self, end: u64, is_done: impl Fn() -> bool) -> bool {
        while self.violation.borrow().is_none() {
            if is_done() {
                return true;
            }

            let Some((at, event)) = self.agenda.borrow_mut().next_until(end) else { break };
            self.now.set(at);
            self.happen(event);
        }
        false
    }

    fn happen(&self, event: Event) {
        match event {
            Event::ToCluster(client, Request::Op(ask, _)) if self.is_lost(ask.object.locator.pool) => {
                client.get_stuck();
            }
            Event::ToCluster(client, Request::Op(ask, slot)) => {
                let name = ask.object.name.clone();
                let answer = self.run_on_osd(&client, ask);
                client.deliver_in_order(name, Delivery::Answer(answer, slot));
            }
            Event::ToCluster(client, Request::Monitor(msg, slot)) => {
                let reply = self.run_on_monitor(&msg);
                self.after(self.latency(), Event::ToClient(client, Delivery::Monitor(reply, slot)));
            }
            Event::ToClient(client, delivery) => client.receive(delivery),
            Event::FaultEnds(client) => client.recover(),
            Event::Vanishes(client) => client.vanish(),
            Event::Trim(snap) => self.osd.borrow_mut().trim(snap, &self.monitor.borrow().removed_snaps),
            Event::OsdTick => {
                let effects = self.osd.borrow_mut().watches.tick(self.utime());
                self.carry_out(effects);
                self.after(SECOND, Event::OsdTick);
            }
        }
    }

    /// Does what the OSD's watches want.
    pub fn carry_out(&self, effects: Vec<WatchOut>) {
        for effect in effects {
            match effect {
                WatchOut::Send { session, msg } => {
                    let clients = self.clients.borrow();
                    if let Some(client) = clients.values().find(|client| client.session() == session) {
                        self.after(
                            self.latency(),
                            Event::ToClient(client.clone(), Delivery::Watch(session, msg)),
                        );
                    }
                }
                WatchOut::Expire { oid, key } => {
                    self.trace(|| format!("the watch of {} expires", key.1));
                    let effects = self.osd.borrow_mut().remove_watch(self.utime(), &oid, key);
                    self.carry_out(effects);
                }
            }
        }
    }

    /// Ends all processes. Until then, they and the world hold each other.
    pub fn shut_down(&self) {
        self.kill_all();
        drop(self.agenda.take());
    }

    pub fn kill_all(&self) {
        let clients: Vec<Client> = self.clients.borrow().values().cloned().collect();
        clients.iter().for_each(Client::kill);
    }
}
