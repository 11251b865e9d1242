//! Between the core and the world: sessions to events, effects to messages, logins over the core's auth
//! database.
//!
//! The core runs inside a [`RaftGroup`], which speaks to the other monitors and keeps the store; here is
//! what clients and the process see of it. The manager's workers have threads of their own ([`mgr::Worker`]).

mod login;

use crate::counters::Counters;
use anyhow::Context;
use cephx::keyserver::{AuthConfig, MonAuthDb};
use cephx::proto::{AuthName, is_stock_rotating_request};
use cephx::{Env, MonAuthenticator, MonSecrets, ServiceClientAuth, ServiceServerAuth, V1MonLogin};
use login::{Db, Login};
use messages::{MAuth, MAuthReply, Message, kinds};
use mgr::{Report, VolumeWorker, Worker};
use mgr_core::rbd::WorkerRequest;
use mgr_core::volumes;
use mon_core::{
    LogLevel, MonCore, MonEffect, MonEvent, Peer, QuorumInfo, Role, SessionId, VOLUMES_WORKER, WORKER,
};
use msgr::auth::{AuthedPeer, ClientAuth, MODE_CRC, ServerAuth, SessionKeys};
use net::{AcceptInfo, Connection, Dispatcher, Messenger, MsgHold};
use rados::Conf;
use raft_group::{Host, RaftGroup};
use replica::Event;
use runtime::auth::connect_modes;
use runtime::program::answer_tell;
use runtime::{Process, Source, Turns};
use std::cell::{Cell, OnceCell, Ref, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use tokio::sync::mpsc;
use types::{AddrVec, EntityType, Errno, Utime};

/// So much is gathered for the end of a batch of callbacks; more is written at once.
const UNWRITTEN_MAX: usize = 1 << 20;

/// With so many bytes available, a running monitor does not stop at `mon_data_avail_crit`.
const AVAILABLE_MIN: u64 = 256 << 20;

/// An answer of a local command: code, status text, output.
pub type LocalAnswer = (i32, String, bytes::Bytes);

/// The shell. Callbacks of the messengers come in through [`Side`].
pub struct Shell {
    raft_group: RaftGroup<MonCore>,
    /// A login found no global id left; asking for more is due.
    needs_global_ids: Cell<bool>,
    env: Rc<dyn Env>,
    auth_config: Rc<AuthConfig>,
    authenticator: OnceCell<Rc<MonAuthenticator>>,
    mon: OnceCell<Messenger>,
    conns: RefCell<BTreeMap<SessionId, Connection>>,
    v1_logins: RefCell<BTreeMap<SessionId, V1MonLogin>>,
    answers: RefCell<BTreeMap<u64, LocalAnswer>>,
    /// Commands by `tell` that the process answers: session, tid and text.
    tell_commands: Turns<(SessionId, u64, String)>,
    process: OnceCell<Process>,
    next_token: Cell<u64>,
    counters: Counters,
    /// Bytes sent since the messenger was last asked to write.
    unwritten: Cell<usize>,
    worker: RefCell<Option<Worker>>,
    volume_worker: RefCell<Option<VolumeWorker>>,
    /// For the workers' reports.
    reports: mpsc::UnboundedSender<Report>,
}

impl Host<MonCore> for Shell {
    fn now(&self) -> Utime {
        self.env.now()
    }

    fn send(&self, id: SessionId, msg: Message) {
        let bytes = self.unwritten.get() + msg.len();
        if let Some(c) = self.conns.borrow().get(&id) {
            c.send(msg);
        }

        // A new map for a thousand OSDs need not lie encrypted in our memory for all of them at once.
        let write = bytes > UNWRITTEN_MAX;
        self.unwritten.set(if write { 0 } else { bytes });
        if let Some(m) = self.mon.get().filter(|_| write) {
            m.flush();
        }
    }

    fn close(&self, id: SessionId) {
        let conn = self.conns.borrow_mut().remove(&id);
        if let Some(c) = conn {
            self.counters.closed(self.conns.borrow().len(), true);
            c.mark_down();
        }
        self.v1_logins.borrow_mut().remove(&id);
    }

    fn carry_out(&self, effect: MonEffect) {
        match effect {
            MonEffect::Log(LogLevel::Error, t) => tracing::warn!("{t}"),
            MonEffect::Log(LogLevel::Info, t) => tracing::info!("{t}"),
            MonEffect::Log(LogLevel::Debug, t) => tracing::debug!("{t}"),
            MonEffect::LocalReply { token, ret, outs, data } => {
                self.answers.borrow_mut().insert(token, (ret, outs, data));
            }
            // Logins read the core's tables each time: nothing is cached.
            MonEffect::AuthChanged => {}
            MonEffect::RequireFeatures(bits) => {
                if let Some(m) = self.mon.get() {
                    m.set_features_required(bits);
                }
            }
            MonEffect::MonmapChanged => self.monmap_changed(),
            // (The core obeys by itself.)
            MonEffect::Central(values) => {
                if let Some(p) = self.process.get() {
                    p.follow(&values);
                }
            }
            MonEffect::Scrub => self.raft_group.scrub(),
            MonEffect::Work(request) => self.work(request),
            MonEffect::Tell { session, tid, command } => {
                self.tell_commands.add((session, tid, command));
            }
            MonEffect::Send(..)
            | MonEffect::Close(_)
            | MonEffect::Propose(_)
            | MonEffect::Derived(_)
            | MonEffect::Forward(..)
            | MonEffect::TellLeader(_)
            | MonEffect::Probe(..)
            | MonEffect::ProbeReply(..)
            | MonEffect::Admit { .. }
            | MonEffect::TakePart(_)
            | MonEffect::Expel(_) => unreachable!("the Raft group takes these"),
        }
    }

    fn quorum_changed(&self, info: &QuorumInfo) {
        self.counters.quorum(info);
    }

    /// Commands by `tell` are answered when nothing else is being handled: they may change something here
    /// themselves.
    fn settled(&self) {
        while let Some((id, tid, command)) = self.tell_commands.next() {
            self.answer_tell(id, tid, &command);
        }
    }
}

impl Shell {
    /// Around a core that was loaded, with its part in the quorum. `reports` are for [`Shell::reported`].
    pub fn new(
        raft_group: RaftGroup<MonCore>,
        env: Rc<dyn Env>,
        auth: AuthConfig,
        reports: mpsc::UnboundedSender<Report>,
    ) -> Rc<Shell> {
        let logged = raft_group.logged();
        let shell = Rc::new(Shell {
            raft_group,
            needs_global_ids: Cell::new(false),
            env: env.clone(),
            auth_config: Rc::new(auth),
            authenticator: OnceCell::new(),
            mon: OnceCell::new(),
            conns: RefCell::default(),
            v1_logins: RefCell::default(),
            answers: RefCell::default(),
            tell_commands: Turns::default(),
            process: OnceCell::new(),
            next_token: Cell::new(1),
            counters: Counters::new(&logged),
            unwritten: Cell::new(0),
            worker: RefCell::default(),
            volume_worker: RefCell::default(),
            reports,
        });
        let host: Weak<Shell> = Rc::downgrade(&shell);
        shell.raft_group.set_host(host);

        let db: Rc<dyn MonAuthDb> = Rc::new(Db(Rc::downgrade(&shell)));
        let a = MonAuthenticator::new(db, env, shell.auth_config.clone());
        let _ = shell.authenticator.set(a);
        shell
    }

    /// This monitor's part in the quorum.
    pub fn raft_group(&self) -> &RaftGroup<MonCore> {
        &self.raft_group
    }

    fn core(&self) -> Ref<'_, MonCore> {
        self.raft_group.machine()
    }

    /// Tells which messenger serves as the monitor's.
    pub fn set_messenger(&self, m: Messenger) {
        m.set_features_required(self.core().required_features());
        self.raft_group.set_messenger(m.clone());
        let _ = self.mon.set(m);
        self.monmap_changed();
    }

    /// Dials the monitors at these addresses too, which the map may not know.
    pub fn also_dial(&self, hosts: Vec<AddrVec>) {
        let known = self.core().monmap().addrs();
        let is_new =
            |h: &AddrVec| !known.iter().any(|k| k.0.iter().any(|a| h.0.iter().any(|b| a.sock == b.sock)));
        for h in hosts.into_iter().filter(is_new) {
            self.raft_group.also_dial(h);
        }
    }

    fn monmap_changed(&self) {
        let mons =
            self.core().monmap().mons.iter().map(|(n, i)| (n.clone(), i.public_addrs.clone())).collect();
        self.raft_group.set_members(mons);
        if let Some(m) = self.mon.get() {
            m.set_my_name(types::EntityName::mon(self.core().rank() as i64));
        }
    }

    /// Feeds one event to the core and does what follows from it.
    pub fn event(&self, event: MonEvent) {
        self.raft_group.event(Event::Own(event));
    }

    /// Gives the worker a request. One that has ended makes room for another.
    fn work(&self, request: WorkerRequest) {
        let request = match request {
            WorkerRequest::Stop => return drop((self.worker.take(), self.volume_worker.take())),
            WorkerRequest::Volumes(request) => return self.work_on_volume(request),
            request => request,
        };

        let left = match &*self.worker.borrow() {
            Some(worker) => worker.submit(request).err(),
            None => Some(request),
        };
        let Some(request) = left else { return };

        let started =
            self.worker_conf(WORKER).and_then(|conf| Ok(Worker::start(conf, self.reports.clone())?));
        match started {
            Ok(worker) => {
                // (It has just begun.)
                let _ = worker.submit(request);
                self.worker.replace(Some(worker));
            }
            Err(e) => {
                tracing::warn!("no worker for the manager: {e}");
                if let WorkerRequest::Begin(id, _) = request {
                    let _ = self.reports.send(Report::Ended(id, Err(Errno::EAGAIN)));
                }
            }
        }
    }

    /// The same for the worker that has the volumes.
    fn work_on_volume(&self, request: Box<volumes::VolumeRequest>) {
        let left = match &*self.volume_worker.borrow() {
            Some(worker) => worker.submit(request).err(),
            None => Some(request),
        };
        let Some(request) = left else { return };
        let start = |conf| Ok(VolumeWorker::start(conf, request.clone(), self.reports.clone())?);
        match self.worker_conf(VOLUMES_WORKER).and_then(start) {
            Ok(worker) => drop(self.volume_worker.replace(Some(worker))),
            Err(e) => {
                let why = format!("no worker for the manager: {e}");
                tracing::warn!("{why}");
                let _ = self.reports.send(Report::Volumes(request.refuse(Errno::EAGAIN, &why)));
            }
        }
    }

    /// A worker logs in at these monitors, with its own key.
    fn worker_conf(&self, user: &str) -> anyhow::Result<Conf> {
        let core = self.core();
        let process = self.process.get().context("the process has just begun")?;
        let name = AuthName::parse(user).context("its name")?;
        let key = core.auth().entity(&name).context("it has no key")?.key;
        let mons: Vec<String> = core.monmap().addrs().iter().map(ToString::to_string).collect();
        let mut config = process.config.borrow().clone();
        config.set(Source::Override, "mon_host", &mons.join(","))?;
        config.set(Source::Override, "key", &key.to_base64())?;
        Ok(Conf::of(name, config))
    }

    /// The worker has something to say.
    pub fn reported(&self, report: Report) {
        self.event(match report {
            Report::At(addrs) => MonEvent::WorkerAt(addrs),
            Report::Ended(id, result) => MonEvent::Worked(id, result),
            Report::Advanced(id, part) => MonEvent::Advanced(id, part),
            Report::Volumes(report) => MonEvent::Volumes(report),
        });
    }

    /// The page for Prometheus.
    pub fn metrics(&self) -> String {
        self.core().metrics()
    }

    /// Where the page for Prometheus is to be had, by the central configuration; nowhere while this monitor
    /// does not lead.
    pub fn metrics_at(&self) -> Option<std::net::SocketAddr> {
        self.core().metrics_at()
    }

    pub fn staleness(&self) -> Option<String> {
        self.core().staleness().map(str::to_owned)
    }

    pub fn min_mon_release(&self) -> u8 {
        self.core().monmap().min_mon_release
    }

    /// What is counted, as of now.
    pub fn counters(&self) -> runtime::PerfCounters {
        self.counters.refresh(&self.core());
        self.counters.registry.clone()
    }

    /// Names the process: from now on it does what the central configuration says to it, and answers what is
    /// told to it.
    pub fn set_process(&self, process: Process) {
        let _ = self.process.set(process);
        let central = self.core().central().clone();
        self.carry_out(MonEffect::Central(central));
    }

    fn answer_tell(&self, id: SessionId, tid: u64, command: &str) {
        let Some(conn) = self.conns.borrow().get(&id).cloned() else { return };
        let m = answer_tell(self.process.get(), command);
        conn.send(Message::new(&m, conn.features()).with_tid(tid));
    }

    /// A command of the admin socket. One that changes something is not durable when this returns: that is no
    /// success.
    pub fn local(&self, command: String) -> LocalAnswer {
        let token = self.next_token.get();
        self.next_token.set(token + 1);
        self.event(MonEvent::LocalCommand { token, command });
        let not_durable =
            || (types::Errno::EAGAIN.negated(), "not durable yet".to_owned(), bytes::Bytes::new());
        self.answers.borrow_mut().remove(&token).unwrap_or_else(not_durable)
    }

    /// Looks at the store and its file system, and tells the core. Fails if the monitor lacks the space to
    /// start, or to go on.
    pub fn check_store_usage(&self, mon_data: &std::path::Path, is_starting: bool) -> anyhow::Result<()> {
        let store = self.raft_group.store_state(mon_data);

        // Equal hosts fill alike, so a percentage alone would stop a whole quorum that has gigabytes left.
        let is_nearly_full = store.avail_bytes < AVAILABLE_MIN.max(2 * store.store_bytes);
        if (is_starting || is_nearly_full)
            && let Some(why) = self.core().lack_of_space(&store)
        {
            anyhow::bail!(why);
        }

        self.event(MonEvent::Store(store));
        Ok(())
    }

    fn peer_of(role: Role, conn: &Connection, who: Option<&AuthedPeer>) -> Peer {
        Peer {
            role,
            entity: who.map_or_else(String::new, |p| login::user_of(p).to_owned()),
            global_id: who.map_or(0, |p| p.global_id),
            name: conn.peer_name(),
            addrs: conn.peer_addrs(),
            features: conn.features().0,
            caps: who.map_or_else(String::new, |p| p.caps.clone()),
            allow_all: who.is_some_and(|p| p.allow_all),
            authenticated: who.is_some(),
        }
    }

    fn is_serving(&self) -> bool {
        self.core().is_serving(self.env.now())
    }

    /// An `auth` message: the login of a v1 session, or a renewal inside any session.
    fn auth_message(&self, id: SessionId, conn: &Connection, msg: &Message) {
        let m = match msg.decode::<MAuth>() {
            Ok(m) => m,
            Err(e) => {
                tracing::warn!("closing the session of {}: bad auth message: {e}", conn.peer_addrs());
                self.close(id);
                return self.raft_group.event(Event::Closed(id));
            }
        };

        let Some(a) = self.authenticator.get() else { return };
        if !self.is_serving() {
            // Another monitor may know better who may log in.
            self.close(id);
            return self.raft_group.event(Event::Closed(id));
        }

        if let Some(peer) = conn.peer().filter(|_| is_stock_rotating_request(&m.payload)) {
            self.event(MonEvent::StockDaemon(peer.entity.clone()));
            if !self.core().view().has_secrets_for_stock(&peer.entity) {
                // It asks again by itself.
                return;
            }
        }

        let mut reply = MAuthReply::default();
        let mut logged_in = None;
        if conn.is_v1() {
            let mut logins = self.v1_logins.borrow_mut();
            let login = logins.entry(id).or_insert_with(|| a.v1_login());
            let r = login.handle(m.protocol, &m.payload);
            reply.protocol = r.protocol;
            reply.result = r.result;
            reply.global_id = r.global_id;
            reply.payload = r.payload;
            logged_in = r.authenticated;
        } else if let Some(peer) = conn.peer() {
            let r = a.handle_message(&peer, &m.payload);
            reply.protocol = msgr::auth::METHOD_CEPHX;
            reply.result = r.result;
            reply.global_id = peer.global_id;
            reply.payload = r.payload;
        } else {
            return;
        }

        if self.login_result(reply.result) == Errno::EAGAIN.negated() {
            // We are behind, or lack a global id. A client would take any answer for a refusal of its key.
            self.close(id);
            return self.raft_group.event(Event::Closed(id));
        }

        conn.send(Message::new(&reply, conn.features()).with_tid(msg.header.tid));
        if let Some(peer) = logged_in {
            conn.set_authed(peer.clone(), SessionKeys::default());
            self.event(MonEvent::LoggedIn(id, Self::peer_of(Role::Mon, conn, Some(&peer))));
            self.push_rotating_secrets(conn);
        }
    }
}

/// One listener's callbacks.
pub struct Side {
    pub shell: Rc<Shell>,
    /// Which listener.
    pub role: Role,
}

impl Side {
    fn id(&self, conn: &Connection) -> SessionId {
        conn.id() * 2 + u64::from(self.role == Role::Mgr)
    }

    /// A monitor that proved the shared key. (A client that logs in as `mon.` has no such ticket.)
    fn is_monitor(&self, conn: &Connection) -> bool {
        self.role == Role::Mon
            && conn.peer_type() == EntityType::MON
            && conn.with_peer(|p| p.is_some_and(|p| p.allow_all && p.entity == "mon."))
    }
}

impl Dispatcher for Side {
    fn server_auth(&self, info: &AcceptInfo) -> Option<Box<dyn ServerAuth>> {
        let a = self.shell.authenticator.get()?;
        if info.peer_type != EntityType::MON && !self.shell.is_serving() {
            return None;
        }

        Some(match self.role {
            Role::Mgr => {
                let db: Rc<dyn MonAuthDb> = Rc::new(Db(Rc::downgrade(&self.shell)));
                let secrets = Rc::new(MonSecrets(db));
                let env = self.shell.env.clone();
                let cfg = self.shell.auth_config.clone();
                Box::new(ServiceServerAuth::new(EntityType::MGR, secrets, env, cfg))
            }
            _ if info.peer_type == EntityType::MON => Box::new(a.server_auth()),
            _ => Box::new(Login { shell: Rc::downgrade(&self.shell), auth: a.server_auth() }),
        })
    }

    fn client_auth(&self, peer_type: EntityType, _peer: &AddrVec) -> Option<Box<dyn ClientAuth>> {
        if peer_type != EntityType::MON {
            return None;
        }

        let env = self.shell.env.clone();
        if self.shell.auth_config.cluster_methods.contains(&msgr::auth::METHOD_CEPHX) {
            let key = self.shell.core().auth().entity(&AuthName::new(EntityType::MON, ""))?.key;
            let modes = connect_modes(&self.shell.process.get()?.config.borrow(), peer_type);
            return match ServiceClientAuth::mon_peer(&key, env, &modes) {
                Ok(auth) => Some(Box::new(auth)),
                Err(e) => {
                    tracing::warn!("no ticket for another monitor: {e}");
                    None
                }
            };
        }

        let store = cephx::TicketStore::none(AuthName::new(EntityType::MON, "")).shared();
        ServiceClientAuth::new(&store, EntityType::MON, env, &[MODE_CRC])
            .ok()
            .map(|a| Box::new(a) as Box<dyn ClientAuth>)
    }

    fn on_connect(&self, conn: &Connection) {
        self.shell.raft_group.connected(conn);
    }

    fn on_accept(&self, conn: &Connection) {
        if self.is_monitor(conn) {
            return self.shell.raft_group.accepted(conn);
        }

        let id = self.id(conn);
        let peer = Shell::peer_of(self.role, conn, conn.peer().as_ref());
        tracing::debug!("session {id} with {} ({}) {}", peer.entity, peer.name, peer.addrs);
        self.shell.conns.borrow_mut().insert(id, conn.clone());
        self.shell.counters.opened(self.shell.conns.borrow().len());
        self.shell.raft_group.event(Event::Opened(id, peer));

        if self.role == Role::Mon {
            self.shell.push_rotating_secrets(conn);
        }
    }

    fn on_message(&self, conn: &Connection, msg: Message, _hold: MsgHold) {
        let msg = match self.role {
            Role::Mon => self.shell.raft_group.heard(conn, msg),
            _ => Some(msg),
        };
        let Some(msg) = msg else { return };
        let id = self.id(conn);
        tracing::debug!("session {id}: {} tid {}", kinds::name(msg.header.kind), msg.header.tid);

        if msg.header.kind == kinds::AUTH && self.role == Role::Mon {
            return self.shell.auth_message(id, conn, &msg);
        }

        self.shell.raft_group.event(Event::Message(id, msg));
    }

    fn on_reset(&self, conn: &Connection) {
        if self.role == Role::Mon && self.shell.raft_group.reset(conn) {
            return;
        }

        let id = self.id(conn);
        if self.shell.conns.borrow_mut().remove(&id).is_none() {
            return;
        }

        self.shell.counters.closed(self.shell.conns.borrow().len(), false);
        self.shell.v1_logins.borrow_mut().remove(&id);
        self.shell.raft_group.event(Event::Closed(id));
    }
}

#[cfg(test)]
mod tests;
