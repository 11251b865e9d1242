//! [`Session`]: the watchdog's own session with the monitors, for the time of a stall.

use cephx::{AuthName, CryptoKey, TicketStore};
use messages::{MOsdFailure, Message};
use monc::{LinkEvent, Modes, MonLink};
use msgr::auth::{ClientAuth, ServerAuth};
use net::{AcceptInfo, Connection, Dispatcher, Messenger, MessengerConfig, MsgHold};
use runtime::System;
use std::cell::{OnceCell, RefCell};
use std::rc::{Rc, Weak};
use tracing::subscriber::{DefaultGuard, NoSubscriber};
use types::{AddrVec, EntityName, EntityType, OsdId};

/// How the OSD logs in.
pub struct Login {
    pub osd: OsdId,
    pub key: CryptoKey,
    /// The connection modes that it offers.
    pub modes: Modes,
}

/// Sends one report again and again. It ends when it is dropped.
pub struct Session {
    messenger: Messenger,
    link: MonLink,
    report: RefCell<Option<MOsdFailure>>,
    /// The log may lie on the disk that hangs, so this thread writes nothing to it.
    _no_log: DefaultGuard,
}

impl Session {
    /// The first [`Session::send`] looks for one of `monitors`.
    pub fn new(login: &Login, monitors: Vec<AddrVec>) -> Rc<Session> {
        let _no_log = tracing::subscriber::set_default(NoSubscriber::default());
        let name = AuthName::new(EntityType::OSD, login.osd.to_string());
        let tickets = TicketStore::new(name, login.key.clone(), &[EntityType::MON]).shared();
        let callbacks = Rc::new(Callbacks::default());

        let config = MessengerConfig::new(EntityName::osd(login.osd), System::random_u64() as u32);
        let messenger = Messenger::new(config, callbacks.clone());
        let link = MonLink::new(messenger.clone(), tickets, Rc::new(System), monitors, false)
            .with_modes(login.modes.clone());
        let session = Rc::new(Session { messenger, link, report: RefCell::default(), _no_log });
        callbacks.0.get_or_init(|| Rc::downgrade(&session));
        session
    }

    /// Sends a report now, or as soon as a monitor has let us in. To be called each second.
    pub fn send(&self, report: MOsdFailure) {
        self.report.replace(Some(report));
        self.link.tick();
        self.send_last();
    }

    fn send_last(&self) {
        if let Some(report) = &*self.report.borrow() {
            self.link.send(Message::new(report, self.link.features()));
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.messenger.shutdown();
    }
}

#[derive(Default)]
struct Callbacks(OnceCell<Weak<Session>>);

impl Callbacks {
    fn session(&self) -> Option<Rc<Session>> {
        self.0.get()?.upgrade()
    }

    fn pass(&self, to_link: impl FnOnce(&MonLink) -> LinkEvent) {
        if let Some(session) = self.session()
            && to_link(&session.link) == LinkEvent::Opened
        {
            session.send_last();
        }
    }
}

impl Dispatcher for Callbacks {
    fn server_auth(&self, _info: &AcceptInfo) -> Option<Box<dyn ServerAuth>> {
        None
    }

    fn client_auth(&self, peer: EntityType, addrs: &AddrVec) -> Option<Box<dyn ClientAuth>> {
        self.session()?.link.client_auth(peer, addrs)
    }

    fn on_connect(&self, conn: &Connection) {
        self.pass(|link| link.on_connect(conn));
    }

    fn on_message(&self, conn: &Connection, msg: Message, _hold: MsgHold) {
        self.pass(|link| link.on_message(conn, &msg));
    }

    fn on_reset(&self, conn: &Connection) {
        self.pass(|link| link.on_reset(conn));
    }
}
