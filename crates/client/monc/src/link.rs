//! [`MonLink`]: keeps one session with some monitor, and the process's tickets fresh.
//!
//! The owner's `Dispatcher` passes its callbacks on: `client_auth`, `on_connect`, `on_message`, `on_reset`;
//! its loop calls [`MonLink::tick`] once a second at least. Nothing here knows what the other messages mean.
//!
//! A silent monitor is left as soon as another one answers, and not before.
//!
//! With messenger v2 the connection logs in. With v1, which old clusters have alone, two `auth` messages do.

use crate::hunt::{ATTEMPT_MAX, Hunt, Pulse};
use bytes::Bytes;
use cephx::{Env, MonClientAuth, ServiceClientAuth, TicketStore};
use denc::Features;
use messages::{MAuth, MAuthReply, MMonMap, Message, Payload};
use msgr::auth::{AuthError, AuthRequest, ClientAuth, METHOD_NONE, MODE_CRC, MODE_SECURE, SessionKeys};
use net::{Connection, Messenger};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;
use types::monmap::MonMap;
use types::{AddrType, AddrVec, EntityType, Utime};

/// Protocol number of cephx in `auth` messages.
const CEPHX: u32 = 2;

/// What the owner hears.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkEvent {
    /// The session is ready: (re)subscribe. For daemons, the rotating keys are there.
    Opened,
    /// Nothing that concerns the owner.
    Nothing,
    /// The session broke; another monitor is being tried.
    Closed,
    /// The message was not for us: the owner handles it.
    Pass,
}

/// The connection modes that a process offers, the preferred one first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Modes {
    /// To monitors and managers.
    monitors: Vec<u32>,
    /// To other daemons.
    services: Vec<u32>,
}

impl Modes {
    /// By `ms_mon_client_mode`, and `ms_client_mode` or a daemon's `ms_cluster_mode`.
    pub fn of(config: &runtime::Config) -> Modes {
        let modes = |peer| runtime::auth::connect_modes(config, peer);
        Modes { monitors: modes(EntityType::MON), services: modes(EntityType::OSD) }
    }
}

impl Default for Modes {
    /// Stock prefers secure mode towards monitors and the manager, and crc towards OSDs.
    fn default() -> Modes {
        Modes { monitors: vec![MODE_SECURE, MODE_CRC], services: vec![MODE_CRC, MODE_SECURE] }
    }
}

/// How far a login by messages is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Login {
    /// There is none, or it is over.
    Done,
    /// We said our name.
    Named,
    /// We answered the monitor's challenge.
    Proven,
}

pub struct MonLink {
    messenger: Messenger,
    tickets: Rc<RefCell<TicketStore>>,
    env: Rc<dyn Env>,
    mons: RefCell<Vec<AddrVec>>,
    hunt: RefCell<Hunt>,
    pulse: RefCell<Pulse>,
    /// The monitor that has greeted us.
    conn: RefCell<Option<Connection>>,
    ready: Cell<bool>,
    /// The owner has not heard that its session was given up for another.
    owes_closed: Cell<bool>,
    is_hurried: Cell<bool>,
    login: Cell<Login>,
    wants_rotating: bool,
    modes: Modes,
    chosen_at: Cell<Utime>,
    renewal_sent: Cell<Utime>,
    denied: Rc<Cell<bool>>,
    /// A service has refused our ticket since the last renewal.
    ticket_refused: Rc<Cell<bool>>,
}

/// Remembers that the peer refused us, which its session only shows as an end.
struct Noting {
    inner: Box<dyn ClientAuth>,
    denied: Rc<Cell<bool>>,
}

impl ClientAuth for Noting {
    fn start(&mut self) -> Result<AuthRequest, AuthError> {
        self.inner.start()
    }

    fn handle_bad_method(
        &mut self,
        method: u32,
        result: i32,
        allowed_methods: &[u32],
        allowed_modes: &[u32],
    ) -> Result<AuthRequest, AuthError> {
        let next = self.inner.handle_bad_method(method, result, allowed_methods, allowed_modes);
        self.denied.set(next.is_err());
        next
    }

    fn handle_reply_more(&mut self, payload: Bytes) -> Result<Bytes, AuthError> {
        self.inner.handle_reply_more(payload)
    }

    fn handle_done(&mut self, global_id: u64, mode: u32, payload: Bytes) -> Result<SessionKeys, AuthError> {
        self.inner.handle_done(global_id, mode, payload)
    }
}

impl MonLink {
    /// Over `messenger`, to one of `mons`. `wants_rotating`: a daemon that must open its clients' tickets.
    pub fn new(
        messenger: Messenger,
        tickets: Rc<RefCell<TicketStore>>,
        env: Rc<dyn Env>,
        mons: Vec<AddrVec>,
        wants_rotating: bool,
    ) -> MonLink {
        let mut b = [0u8; 4];
        env.random(&mut b);
        MonLink {
            messenger,
            tickets,
            mons: RefCell::new(mons),
            hunt: RefCell::new(Hunt::new(u32::from_le_bytes(b) as usize)),
            pulse: RefCell::default(),
            conn: RefCell::new(None),
            ready: Cell::new(false),
            owes_closed: Cell::new(false),
            is_hurried: Cell::new(false),
            login: Cell::new(Login::Done),
            wants_rotating,
            modes: Modes::default(),
            chosen_at: Cell::new(Utime::ZERO),
            renewal_sent: Cell::new(Utime::ZERO),
            denied: Rc::default(),
            ticket_refused: Rc::default(),
            env,
        }
    }

    /// The same with other modes than stock's defaults.
    pub fn with_modes(self, modes: Modes) -> MonLink {
        MonLink { modes, ..self }
    }

    /// The process's tickets.
    pub fn tickets(&self) -> &Rc<RefCell<TicketStore>> {
        &self.tickets
    }

    /// True when the session is ready.
    pub fn is_ready(&self) -> bool {
        self.ready.get()
    }

    /// True when the last monitor that we tried refused our name or key.
    pub fn is_denied(&self) -> bool {
        self.denied.get()
    }

    /// Sends to the monitor; dropped while there is no ready session.
    pub fn send(&self, msg: Message) {
        if self.ready.get()
            && let Some(c) = &*self.conn.borrow()
        {
            c.send(msg);
        }
    }

    /// Features shared with the monitor; all of ours while there is no session.
    pub fn features(&self) -> Features {
        self.conn.borrow().as_ref().map_or(Features(types::features::SUPPORTED), Connection::features)
    }

    /// Addresses of the monitor of the ready session.
    pub fn monitor(&self) -> Option<AddrVec> {
        self.conn.borrow().as_ref().filter(|_| self.ready.get()).map(Connection::peer_addrs)
    }

    /// Addresses of all monitors, by the newest map.
    pub fn monitors(&self) -> Vec<AddrVec> {
        self.mons.borrow().clone()
    }

    /// For the dispatcher: authentication towards a monitor or a service.
    pub fn client_auth(&self, peer: EntityType, addrs: &AddrVec) -> Option<Box<dyn ClientAuth>> {
        match peer {
            EntityType::MON => {
                self.on_greeted(addrs);

                let modes = &self.modes.monitors;
                let inner = Box::new(MonClientAuth::new(self.tickets.clone(), self.env.clone(), modes));
                Some(Box::new(Noting { inner, denied: self.denied.clone() }))
            }
            EntityType::MGR => self.service_auth(peer, &self.modes.monitors),
            _ => self.service_auth(peer, &self.modes.services),
        }
    }

    fn service_auth(&self, peer: EntityType, modes: &[u32]) -> Option<Box<dyn ClientAuth>> {
        match ServiceClientAuth::new(&self.tickets, peer, self.env.clone(), modes) {
            Ok(auth) => Some(Box::new(Noting { inner: Box::new(auth), denied: self.ticket_refused.clone() })),
            Err(e) => {
                tracing::debug!(%peer, error = %e, "no authorizer yet");
                None
            }
        }
    }

    fn is_ours(&self, conn: &Connection) -> bool {
        self.conn.borrow().as_ref() == Some(conn)
    }

    /// Looks for a monitor other than the present one.
    fn advance_hunt(&self, now: Utime) {
        let present = self.monitor();
        let mons = self.mons.borrow();
        let is_other = |addrs: &&AddrVec| present.as_ref().is_none_or(|ours| !is_same_monitor(ours, addrs));
        let others: Vec<&AddrVec> = mons.iter().filter(is_other).collect();
        self.hunt.borrow_mut().advance(now, &self.messenger, &others);
    }

    /// A monitor's process has answered. Only one login runs at a time, since it changes the tickets.
    fn on_greeted(&self, addrs: &AddrVec) {
        let now = self.env.now();
        let has_answered_since =
            |conn: &Connection| !self.pulse.borrow().is_suspect(now, conn.last_keepalive_ack());
        if self.conn.borrow().as_ref().is_some_and(has_answered_since) {
            return self.hunt.borrow_mut().call_off();
        }

        let Some(chosen) = self.hunt.borrow_mut().choose(addrs) else { return };
        if let Some(silent) = self.conn.replace(Some(chosen)) {
            tracing::info!("the monitor at {} is silent: moving to {addrs}", silent.peer_addrs());
            silent.mark_down();
            self.pulse.borrow_mut().moved();
            self.owes_closed.set(self.ready.replace(false));
        }

        self.chosen_at.set(now);
        self.pulse.borrow_mut().opened(now);
    }

    /// From the dispatcher's `on_connect`.
    pub fn on_connect(&self, conn: &Connection) -> LinkEvent {
        // Protocol v1 connects without a login.
        let dialled = self.hunt.borrow().dialled(conn);
        if let Some(addrs) = dialled {
            self.on_greeted(&addrs);
        }

        if !self.is_ours(conn) {
            return LinkEvent::Pass;
        }

        self.hunt.borrow_mut().succeeded();
        if conn.is_v1() {
            self.login.set(Login::Named);
            let payload = self.tickets.borrow().v1_start();
            let m = MAuth { payload, ..MAuth::default() };
            conn.send(Message::new(&m, conn.features()));
            return LinkEvent::Nothing;
        }

        self.logged_in(conn)
    }

    fn logged_in(&self, conn: &Connection) -> LinkEvent {
        self.login.set(Login::Done);
        if self.wants_rotating && self.tickets.borrow().need_rotating(self.env.now()) {
            let payload = self.tickets.borrow().rotating_request();
            conn.send(auth_message(payload, conn.features()));
            return LinkEvent::Nothing;
        }

        self.become_ready()
    }

    fn become_ready(&self) -> LinkEvent {
        self.ready.set(true);
        self.owes_closed.set(false);
        LinkEvent::Opened
    }

    /// From the dispatcher's `on_message`: takes `auth_reply`, looks into `mon_map`, passes the rest.
    pub fn on_message(&self, conn: &Connection, msg: &Message) -> LinkEvent {
        if !self.is_ours(conn) {
            return LinkEvent::Pass;
        }

        match msg.header.kind {
            MAuthReply::KIND => self.on_auth_reply(conn, msg),
            MMonMap::KIND => {
                let map = msg.decode::<MMonMap>().and_then(|m| denc::from_bytes::<MonMap>(&m.monmap));
                match map {
                    Ok(map) => {
                        let addrs: Vec<AddrVec> = map.mons.values().map(|m| m.public_addrs.clone()).collect();
                        let has_v2 = addrs.iter().flat_map(|a| &a.0).any(|a| a.kind == AddrType::Msgr2);
                        if !addrs.is_empty() {
                            *self.mons.borrow_mut() = addrs;
                        }

                        // Monitors take a daemon's addresses from its session, and v1 tells only one of them.
                        if self.wants_rotating && conn.is_v1() && has_v2 {
                            self.drop_session();
                            return LinkEvent::Closed;
                        }
                    }
                    Err(e) => tracing::warn!(error = %e, "malformed monmap from {:?}", msg.src),
                }

                LinkEvent::Pass
            }
            _ => LinkEvent::Pass,
        }
    }

    /// An answer to a login by messages.
    fn on_login_reply(&self, conn: &Connection, reply: &MAuthReply) -> LinkEvent {
        let mut tickets = self.tickets.borrow_mut();
        let now = self.env.now();
        let next = if reply.result != 0 {
            Err(format!("errno {}", -reply.result))
        } else if tickets.method() == METHOD_NONE {
            tickets.v1_unproven(reply.global_id);
            Ok(None)
        } else if self.login.get() == Login::Named {
            let proof = tickets.v1_challenge(reply.global_id, &reply.payload, &*self.env);
            proof.map(Some).map_err(|e| e.to_string())
        } else {
            tickets.handle_reply(&reply.payload, now).map(|()| None).map_err(|e| e.to_string())
        };

        match next {
            Ok(Some(proof)) => {
                self.login.set(Login::Proven);
                conn.send(auth_message(proof, conn.features()));
                LinkEvent::Nothing
            }
            Ok(None) => {
                drop(tickets);
                self.logged_in(conn)
            }
            Err(why) => {
                tracing::debug!(why, "the monitor does not let us in");
                self.denied.set(reply.result != 0);
                // Perhaps only the old identity is refused: the next login is a new one.
                tickets.forget();
                drop(tickets);
                self.drop_session();
                LinkEvent::Nothing
            }
        }
    }

    fn on_auth_reply(&self, conn: &Connection, msg: &Message) -> LinkEvent {
        let reply = match msg.decode::<MAuthReply>() {
            Ok(r) => r,
            Err(e) => {
                tracing::warn!(error = %e, "malformed auth_reply");
                return LinkEvent::Nothing;
            }
        };

        if self.login.get() != Login::Done {
            return self.on_login_reply(conn, &reply);
        }
        if reply.result != 0 {
            tracing::warn!(result = reply.result, message = reply.message, "the monitor refuses tickets");
            self.drop_session();
            return LinkEvent::Closed;
        }

        if let Err(e) = self.tickets.borrow_mut().handle_reply(&reply.payload, self.env.now()) {
            tracing::warn!(error = %e, "unusable auth_reply");
            return LinkEvent::Nothing;
        }
        if !self.ready.get() {
            return self.become_ready();
        }

        LinkEvent::Nothing
    }

    fn drop_session(&self) {
        self.login.set(Login::Done);
        if let Some(c) = self.conn.borrow_mut().take() {
            c.mark_down();
        }

        self.ready.set(false);
        self.hunt.borrow_mut().failed(self.env.now());
    }

    /// From the dispatcher's `on_reset`.
    pub fn on_reset(&self, conn: &Connection) -> LinkEvent {
        if self.hunt.borrow_mut().on_reset(self.env.now(), conn) {
            return LinkEvent::Nothing;
        }
        if !self.is_ours(conn) {
            return LinkEvent::Pass;
        }

        let was_ready = self.ready.get();
        self.drop_session();
        if was_ready { LinkEvent::Closed } else { LinkEvent::Nothing }
    }

    /// Work waits that a new map may help: the next tick asks whether the monitor lives. Daemons always do.
    pub fn hurry(&self) {
        self.is_hurried.set(true);
    }

    /// Time passes: opens, pings, gives up, renews. Answers `Closed` when a silent monitor was given up.
    pub fn tick(&self) -> LinkEvent {
        let now = self.env.now();

        // After the clock was set back, these would lie in the future and stall all of the below.
        for past in [&self.chosen_at, &self.renewal_sent] {
            past.set(past.get().min(now));
        }

        let conn = self.conn.borrow().clone();
        match conn {
            None => self.advance_hunt(now),
            Some(conn) if self.ready.get() => return self.tick_session(&conn, now),
            Some(_) if now.since(self.chosen_at.get()) > ATTEMPT_MAX => self.drop_session(),
            Some(_) => {}
        }

        if self.owes_closed.take() { LinkEvent::Closed } else { LinkEvent::Nothing }
    }

    fn tick_session(&self, conn: &Connection, now: Utime) -> LinkEvent {
        let acked = conn.last_keepalive_ack();
        let is_needed = self.is_hurried.take() || self.wants_rotating;
        let is_urgent = is_needed && self.mons.borrow().len() > 1;
        if self.pulse.borrow_mut().take_ping(now, acked, is_urgent) {
            conn.keepalive();
        }

        if self.pulse.borrow().is_lost(now, acked) {
            self.drop_session();
            return LinkEvent::Closed;
        }

        if self.pulse.borrow().is_suspect(now, acked) {
            self.advance_hunt(now);
        } else {
            self.hunt.borrow_mut().call_off();
        }

        self.renew(conn, now);
        LinkEvent::Nothing
    }

    fn renew(&self, conn: &Connection, now: Utime) {
        if now.since(self.renewal_sent.get()) < Duration::from_secs(2) {
            return;
        }

        if self.ticket_refused.take() {
            self.tickets.borrow_mut().renew_service_tickets();
        }

        let request = self.tickets.borrow_mut().renewal_request(&*self.env);
        match request {
            Ok(Some(payload)) => {
                self.renewal_sent.set(now);
                conn.send(auth_message(payload, conn.features()));
            }
            Ok(None) => {}
            Err(e) => {
                // Only a new login helps.
                tracing::warn!(error = %e, "tickets cannot be renewed");
                self.tickets.borrow_mut().forget();
                self.drop_session();
                return;
            }
        }

        if self.wants_rotating && self.tickets.borrow().need_rotating(now) {
            self.renewal_sent.set(now);
            let payload = self.tickets.borrow().rotating_request();
            conn.send(auth_message(payload, conn.features()));
        }
    }
}

/// A session shows only some of its monitor's addresses.
fn is_same_monitor(a: &AddrVec, b: &AddrVec) -> bool {
    a.0.iter().any(|x| b.0.iter().any(|y| x.sock == y.sock))
}

fn auth_message(payload: Bytes, features: Features) -> Message {
    Message::new(&MAuth { protocol: CEPHX, payload, ..MAuth::default() }, features)
}
