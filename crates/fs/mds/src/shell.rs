//! [`Shell`]: sockets and the clock round one [`Daemon`].
//!
//! One thread. The messengers' callbacks give the daemon each message at once, without a task or a queue.
//! What it sends is held until all sockets that were ready have been read. Then the journal is flushed, and
//! each socket is written once.
//!
//! There are two messengers with the same addresses, since a messenger has one name. Clients need the rank in
//! it. OSDs recognize a repeated request by name and number, so they need one that no other daemon ever has.

use crate::clock::Clock;
use crate::manager::Reporter;
use crate::options;
use anyhow::Context;
use cephx::caps::MdsCap;
use cephx::{AuthConfig, ServiceServerAuth, TicketStore};
use mds_core::ClientPeer;
use mds_core::daemon::{COMMANDS, Counter, Daemon, Effect, Event, Exit, Identity};
use messages::{MCommand, MCommandReply, MConfig, MMgrMap, MMonSubscribe, Message, SubItem, kinds};
use monc::{LinkEvent, Modes, MonLink};
use msgr::auth::{ClientAuth, ServerAuth};
use net::{AcceptInfo, Connection, Dispatcher, Messenger, MessengerConfig, MsgHold, Policy};
use rados_core::SessionId;
use rng::Rng;
use runtime::idle::IdleMemory;
use runtime::program::answer_tell;
use runtime::{Config, Process, System, listen};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::{Rc, Weak};
use std::time::Duration;
use tokio::sync::Notify;
use tracing::Level;
use types::mdsmap::{RANK_NONE, state};
use types::{AddrVec, EntityName, EntityType, Errno};

/// A client whose network is out for so long finds its connection as it was.
const CONNECTION_KEEP: Duration = Duration::from_secs(3600);
/// A connection to an OSD that takes no bytes for so long fails, by which the daemon learns that it is cut
/// off.
const UNDELIVERED_MAX: Duration = Duration::from_secs(30);
/// The longest that a client's acknowledgment or keepalive waits for its next request.
const ACK_READ_DELAY: Duration = Duration::from_millis(100);
/// Clients' messages that a paused daemon holds. Then it stops reading.
const HELD_BYTES_MAX: u64 = 64 << 20;
/// Messages that one client has not read or not acknowledged. Beyond that its connection ends. A message for
/// each of a million caps must fit.
const UNREAD_BYTES_MAX: u64 = 256 << 20;

/// Takes a command's answer to its caller.
type Reply = Box<dyn FnOnce(command::Answer)>;

/// One incarnation of the daemon, with its sockets.
pub struct Shell {
    process: Process,
    daemon: RefCell<Daemon>,
    clock: RefCell<Clock>,
    /// Empty between events; its allocation is reused.
    effects: Cell<Vec<Effect>>,
    /// Listens for clients.
    server: Messenger,
    /// Connects to monitors, the manager and OSDs.
    cluster: Messenger,
    link: MonLink,
    auth: Rc<AuthConfig>,
    monitor: RefCell<Option<Connection>>,
    reporter: RefCell<Reporter>,
    clients: RefCell<BTreeMap<u64, Connection>>,
    /// Each connection has its [`SessionId`] as its user's state.
    osds: RefCell<BTreeMap<SessionId, Connection>>,
    holds: RefCell<Vec<MsgHold>>,
    replies: RefCell<BTreeMap<u64, Reply>>,
    last_command: Cell<u64>,
    logs_details: Cell<bool>,
    idle: RefCell<IdleMemory>,
    idle_ticked: Cell<u64>,
    needs_flush: Cell<bool>,
    /// Wakes the loop, behind all tasks that are ready, for [`Shell::flush`].
    pub turn_end: Notify,
    /// How the daemon has ended.
    pub exit: RefCell<Option<Exit>>,
}

impl Shell {
    /// Listens, under a new nonce. The first [`Shell::tick`] looks for a monitor.
    pub fn start(process: &Process) -> anyhow::Result<Rc<Shell>> {
        let config = process.config.borrow().clone();
        let mons = monc::conf::monitors(&config)?;
        let (name, own) = runtime::auth::load_own_key(&config)?;
        runtime::auth::check_modes(&config)?;
        let services = [EntityType::MON, EntityType::MGR, EntityType::OSD, EntityType::MDS];
        let tickets = TicketStore::new(name, own.key, &services).shared();

        let server_side = Rc::new(ServerSide::default());
        let cluster_side = Rc::new(ClusterSide::default());
        let unnamed = MessengerConfig::new(mds_name(RANK_NONE.into()), System::random_u64() as u32);
        let mut listening = MessengerConfig { throttle_bytes_max: HELD_BYTES_MAX, ..unnamed.clone() };
        listening.policies.insert(EntityType::CLIENT, Policy::stateful_server().with_throttle());
        listening.out_bytes_max = UNREAD_BYTES_MAX;
        listening.ack_read_delay = ACK_READ_DELAY;
        listening.timeouts.session_keep = CONNECTION_KEEP;
        let server = Messenger::new(listening, server_side.clone());
        let addrs = bind(&server, &config, &mons)?;
        let mut connecting = unnamed;
        connecting.timeouts.undelivered = Some(UNDELIVERED_MAX);
        let cluster = Messenger::new(connecting, cluster_side.clone());
        cluster.set_my_addrs(addrs.clone());

        let identity =
            Identity { name: config.identity().id.clone(), addrs, metadata: runtime::host::metadata() };
        let modes = runtime::auth::modes(&config.str("ms_service_mode"));
        let shell = Rc::new(Shell {
            process: process.clone(),
            daemon: RefCell::new(Daemon::new(identity, Default::default(), Rng::new(System::random_u64()))),
            clock: RefCell::new(Clock::new(System::now(), System::mono())),
            effects: Cell::default(),
            link: MonLink::new(cluster.clone(), tickets, Rc::new(System), mons, true)
                .with_modes(Modes::of(&config)),
            server,
            cluster,
            auth: Rc::new(AuthConfig { modes, ..AuthConfig::default() }),
            monitor: RefCell::default(),
            reporter: RefCell::default(),
            clients: RefCell::default(),
            osds: RefCell::default(),
            holds: RefCell::default(),
            replies: RefCell::default(),
            last_command: Cell::new(0),
            logs_details: Cell::new(false),
            idle: RefCell::default(),
            idle_ticked: Cell::new(0),
            needs_flush: Cell::new(false),
            turn_end: Notify::new(),
            exit: RefCell::default(),
        });
        server_side.0.replace(Rc::downgrade(&shell));
        cluster_side.0.replace(Rc::downgrade(&shell));
        shell.follow_options();
        Ok(shell)
    }

    /// Gives the daemon the options that the process has now.
    pub fn follow_options(&self) {
        let config = self.process.config.borrow();
        let (options, refused) = options::read(&config);
        refused.iter().for_each(|(_, why)| tracing::warn!("configuration: {why}"));
        self.logs_details.set(config.debug_level("mds", 1) >= 5);
        self.daemon.borrow_mut().set_options(options);
    }

    pub fn counters(&self) -> Vec<Counter> {
        self.daemon.borrow().counters()
    }

    /// Gives the daemon an event, and carries out its effects. They leave with the next [`Shell::flush`].
    pub fn event(&self, event: Event) {
        if !self.needs_flush.replace(true) {
            self.server.hold();
            self.cluster.hold();
            self.turn_end.notify_one();
        }

        self.idle.borrow_mut().event();
        let mut effects = self.effects.take();
        let now = self.clock.borrow_mut().read(System::now(), System::mono());
        self.daemon.borrow_mut().handle(now, event, &mut effects);
        effects.drain(..).for_each(|effect| self.perform(effect));
        self.effects.set(effects);
    }

    /// Ends a batch of events.
    pub fn flush(&self) {
        if !self.needs_flush.get() {
            return;
        }

        self.event(Event::Flush);
        self.needs_flush.set(false);

        // Clients first: they go on by an unsafe reply while the journal is written.
        self.server.flush();
        self.cluster.flush();
    }

    /// Time passes. Answers whether there is a session with a monitor.
    pub fn tick(&self) -> bool {
        if self.link.tick() == LinkEvent::Closed {
            self.event(Event::MonClosed);
        }

        let state = self.daemon.borrow().state();
        if state == state::BOOT && self.link.is_denied() && !self.link.is_ready() {
            self.exit.replace(Some(Exit::Failed("the monitors refuse its key: see `ceph auth get`".into())));
        }

        self.event(Event::Tick);
        if !self.daemon.borrow().is_paused() {
            self.holds.take();
        }

        // Stock's manager ends the session of a daemon that is not in the map.
        if state != state::BOOT && self.reporter.borrow().is_due() {
            self.reporter.borrow_mut().report(&self.cluster, &self.process.config.borrow(), &self.counters());
        }

        let second = System::mono().as_secs();
        if self.idle_ticked.replace(second) != second {
            self.idle.borrow_mut().tick();
            self.event(Event::ClientsHungUp(self.hung_up_clients()));
        }

        self.link.is_ready()
    }

    fn hung_up_clients(&self) -> BTreeSet<u64> {
        let clients = self.clients.borrow();
        clients.values().filter(|connection| !connection.is_connected()).map(Connection::id).collect()
    }

    /// Runs one of [`COMMANDS`].
    pub fn command(&self, request: command::CommandRequest, reply: impl FnOnce(command::Answer) + 'static) {
        let id = self.last_command.get() + 1;
        self.last_command.set(id);
        self.replies.borrow_mut().insert(id, Box::new(reply));
        self.event(Event::Command(id, Box::new(request)));
    }

    /// Writes what is left, and closes all sockets.
    pub fn close(&self) {
        self.flush();
        self.server.shutdown();
        self.cluster.shutdown();
    }

    fn perform(&self, effect: Effect) {
        match effect {
            Effect::Client(id, msg) => {
                if let Some(connection) = self.clients.borrow().get(&id) {
                    connection.send(msg);
                }
            }
            Effect::Osd(session, msg) => {
                if let Some(connection) = self.osds.borrow().get(&session) {
                    connection.send(msg);
                }
            }
            Effect::Mon(msg) => self.link.send(msg),
            Effect::ReopenMon => {
                if let Some(connection) = self.monitor.take() {
                    self.link.on_reset(&connection);
                }
                self.event(Event::MonClosed);
            }
            Effect::ConnectOsd(session, _, addrs) => {
                let connection = self.cluster.connect(EntityType::OSD, &addrs);
                connection.set_user(Some(Rc::new(session)));
                self.osds.borrow_mut().insert(session, connection);
            }
            Effect::CloseOsd(session) => {
                self.osds.borrow_mut().remove(&session).iter().for_each(Connection::mark_down)
            }
            Effect::CloseClient(id) => {
                self.clients.borrow_mut().remove(&id).iter().for_each(Connection::mark_down)
            }
            Effect::Named(rank) => self.server.set_my_name(mds_name(rank.into())),
            Effect::CommandReply(id, answer) => {
                let reply = self.replies.borrow_mut().remove(&id);
                if let Some(reply) = reply {
                    reply(answer);
                }
            }
            Effect::Log(Level::ERROR, text) => tracing::error!("{text}"),
            Effect::Log(Level::WARN, text) => tracing::warn!("{text}"),
            Effect::Log(level, text) if level == Level::INFO || self.logs_details.get() => {
                tracing::info!("{text}")
            }
            Effect::Log(..) => {}
            Effect::Exit(exit) => drop(self.exit.replace(Some(exit))),
        }
    }

    /// `ceph tell`. As in stock, every command needs `allow *`.
    fn tell(&self, connection: &Connection, msg: &Message) {
        if connection.stats().messages_in == 1 {
            // No mount is behind it, so nothing need be kept when it breaks.
            connection.mark_disposable();
        }

        let to = connection.clone();
        let tid = msg.header.tid;
        let send = move |reply: MCommandReply| to.send(Message::new(&reply, to.features()).with_tid(tid));
        if !peer_of(connection).is_some_and(|peer| peer.rights.is_allow_all()) {
            return send(command_reply(command::fail(Errno::EACCES, "permission denied")));
        }

        let words = msg.decode::<MCommand>().map(|m| m.cmd).unwrap_or_default();
        let is_daemons =
            |prefix: &str| COMMANDS.iter().any(|(known, _)| command::signature::prefix(known) == prefix);
        match command::CommandRequest::parse(&words) {
            Ok(request) if is_daemons(&request.prefix) => {
                self.command(request, move |answer| send(command_reply(answer)))
            }
            Ok(_) => send(answer_tell(Some(&self.process), &words.concat())),
            Err(why) => send(command_reply(command::fail(Errno::EINVAL, why))),
        }
    }

    /// False for what is not about the session with the monitor.
    fn link_event(&self, connection: &Connection, event: LinkEvent) -> bool {
        match event {
            LinkEvent::Opened => {
                let global_id = self.link.tickets().borrow().global_id();
                self.cluster.set_my_name(mds_name(global_id as i64));
                self.monitor.replace(Some(connection.clone()));
                let what =
                    ["config", "mgrmap", "monmap"].map(|what| (what.to_owned(), SubItem::default())).into();

                // Before the daemon boots, so that it has its central options when it gets a rank.
                self.link.send(Message::new(
                    &MMonSubscribe { what, hostname: runtime::short_host() },
                    self.link.features(),
                ));
                self.event(Event::MonOpened { global_id });
            }
            LinkEvent::Closed => self.event(Event::MonClosed),
            LinkEvent::Nothing => {}
            LinkEvent::Pass => return false,
        }

        true
    }

    fn cluster_message(&self, connection: &Connection, msg: Message) -> Result<(), denc::DencError> {
        if let Some(session) = connection.user::<SessionId>() {
            self.event(Event::Osd(*session, msg));
            return Ok(());
        }
        if self.link_event(connection, self.link.on_message(connection, &msg)) {
            return Ok(());
        }

        match (connection.peer_type(), msg.header.kind) {
            (EntityType::MGR, kinds::MGR_CONFIGURE) => self.reporter.borrow_mut().configure(&msg)?,
            (EntityType::MON, kinds::MGR_MAP) => {
                self.reporter.borrow_mut().follow(msg.decode::<MMgrMap>()?.map)
            }
            (EntityType::MON, kinds::CONFIG) => {
                self.process.follow(&msg.decode::<MConfig>()?.config);
                self.follow_options();
                let unread = options::set_in_vain(&self.process.config.borrow()).join(", ");
                if !unread.is_empty() {
                    tracing::warn!("configuration: these options are set, and have no effect: {unread}");
                }
            }
            (EntityType::MON, _) => self.event(Event::Mon(msg)),
            _ => {}
        }

        Ok(())
    }
}

fn mds_name(number: i64) -> EntityName {
    EntityName::new(EntityType::MDS, number)
}

fn bind(messenger: &Messenger, config: &Config, mons: &[AddrVec]) -> anyhow::Result<AddrVec> {
    let ip = listen::await_public(config, mons)?;
    let bound = messenger.bind_within(&listen::any_port(config, ip), listen::ports(config, ip)?);
    bound.with_context(|| format!("cannot listen on {ip}"))
}

/// A capability that cannot be parsed grants nothing.
fn peer_of(connection: &Connection) -> Option<ClientPeer> {
    let authed = connection.peer()?;
    Some(ClientPeer {
        global_id: authed.global_id,
        addr: connection.peer_addrs().0.first().copied().unwrap_or_default(),
        features: connection.features().0,
        rights: MdsCap::parse(if authed.allow_all { "allow *" } else { &authed.caps }).unwrap_or_default(),
        entity: authed.entity,
    })
}

fn command_reply(answer: command::Answer) -> MCommandReply {
    match answer {
        Ok(output) => MCommandReply { r: output.ret, rs: output.outs, data: output.data.into() },
        Err((errno, rs)) => MCommandReply { r: errno.negated(), rs, data: Default::default() },
    }
}

/// What the clients' messenger calls.
#[derive(Default)]
struct ServerSide(RefCell<Weak<Shell>>);

impl Dispatcher for ServerSide {
    fn server_auth(&self, info: &AcceptInfo) -> Option<Box<dyn ServerAuth>> {
        let shell = self.0.borrow().upgrade().filter(|_| info.peer_type == EntityType::CLIENT)?;
        let secrets = shell.link.tickets().clone();
        Some(Box::new(ServiceServerAuth::new(EntityType::MDS, secrets, Rc::new(System), shell.auth.clone())))
    }

    fn client_auth(&self, _: EntityType, _: &AddrVec) -> Option<Box<dyn ClientAuth>> {
        None
    }

    fn on_accept(&self, connection: &Connection) {
        let (Some(shell), Some(peer)) = (self.0.borrow().upgrade(), peer_of(connection)) else {
            return connection.mark_down();
        };
        shell.clients.borrow_mut().insert(connection.id(), connection.clone());
        shell.event(Event::ClientOpened(connection.id(), Box::new(peer)));
    }

    fn on_message(&self, connection: &Connection, msg: Message, hold: MsgHold) {
        let Some(shell) = self.0.borrow().upgrade() else { return };
        if msg.header.kind == kinds::COMMAND {
            return shell.tell(connection, &msg);
        }

        shell.event(Event::Client(connection.id(), msg));
        if shell.daemon.borrow().is_paused() {
            shell.holds.borrow_mut().push(hold);
        }
    }

    /// The client has begun anew on the same address, and messages may be lost: that is another connection.
    fn on_remote_reset(&self, connection: &Connection) {
        self.on_reset(connection);
        self.on_accept(connection);
    }

    fn on_reset(&self, connection: &Connection) {
        let Some(shell) = self.0.borrow().upgrade() else { return };
        shell.clients.borrow_mut().remove(&connection.id());
        shell.event(Event::ClientClosed(connection.id()));
    }
}

/// What the other messenger calls.
#[derive(Default)]
struct ClusterSide(RefCell<Weak<Shell>>);

impl Dispatcher for ClusterSide {
    fn server_auth(&self, _: &AcceptInfo) -> Option<Box<dyn ServerAuth>> {
        None
    }

    fn client_auth(&self, peer: EntityType, addrs: &AddrVec) -> Option<Box<dyn ClientAuth>> {
        self.0.borrow().upgrade()?.link.client_auth(peer, addrs)
    }

    fn on_connect(&self, connection: &Connection) {
        if let Some(shell) = self.0.borrow().upgrade() {
            shell.link_event(connection, shell.link.on_connect(connection));
        }
    }

    fn on_message(&self, connection: &Connection, msg: Message, _: MsgHold) {
        let (Some(shell), kind) = (self.0.borrow().upgrade(), msg.header.kind) else { return };
        if let Err(e) = shell.cluster_message(connection, msg) {
            tracing::warn!("{} from {connection:?} cannot be understood: {e}", kinds::name(kind));
        }
    }

    fn on_reset(&self, connection: &Connection) {
        let Some(shell) = self.0.borrow().upgrade() else { return };
        if let Some(session) = connection.user::<SessionId>() {
            shell.osds.borrow_mut().remove(&session);
            shell.event(Event::OsdClosed(*session));
        } else {
            shell.link_event(connection, shell.link.on_reset(connection));
        }
    }
}
