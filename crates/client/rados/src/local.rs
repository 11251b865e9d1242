//! [`Local`]: a client on the thread that it was made on. Sockets and time go in, requests and answers out.
//!
//! The machine is never entered again while it is at work: what its answers cause waits for its turn.

use crate::admin::Admin;
use crate::conf::{Conf, ConfError};
use crate::show::message;
use bytes::Bytes;
use cephx::TicketStore;
use messages::{MConfig, MFsMap, MMonSubscribe, MOsdMap, Message, Payload, SubItem};
use monc::{LinkEvent, Modes, MonLink};
use msgr::auth::{ClientAuth, ServerAuth};
use net::{AcceptInfo, Connection, Dispatcher, Messenger, MessengerConfig, MsgHold, Policy};
use rados_core::{
    Answer, Ask, AskId, Client, Effect, Event, Follower, Host, Note, Object, Rados, SessionId, WatchEvent,
    WatchSender, Watched,
};
use rng::Rng;
use runtime::{AdminSocket, Log, PerfCounters, System, Turns};
use std::any::Any;
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use thiserror::Error;
use tokio::sync::{Notify, mpsc, oneshot};
use types::osdmap::OsdMap;
use types::{AddrVec, EntityName, EntityType, Epoch, Errno, OsdId, Utime};

/// While a monitor is looked for.
const HUNT: Duration = Duration::from_millis(20);
/// While a request is late.
const HURRY: Duration = Duration::from_millis(200);
const TICK: Duration = Duration::from_secs(1);

/// Why there is no connection.
#[derive(Debug, Error)]
pub enum ConnectError {
    /// The configuration does not lead to a cluster.
    #[error(transparent)]
    Conf(#[from] ConfError),
    /// It names no monitors, or those of a cluster that this client cannot use.
    #[error(transparent)]
    Monitors(#[from] monc::conf::ConfError),
    /// The monitors know no such user, or the key is another one.
    #[error("permission denied: {0}")]
    Denied(String),
    /// No monitor answered.
    #[error("no monitor answered within {0:?}")]
    TimedOut(Duration),
    /// The client's thread cannot be started.
    #[error("no thread for the client: {0}")]
    Thread(std::io::Error),
}

impl ConnectError {
    /// The number that stock's library answers.
    pub fn errno(&self) -> Errno {
        match self {
            ConnectError::Monitors(monc::conf::ConfError::Unsupported(_)) => Errno::EOPNOTSUPP,
            ConnectError::Conf(_) | ConnectError::Monitors(_) => Errno::ENOENT,
            ConnectError::Denied(_) => Errno::EACCES,
            ConnectError::TimedOut(_) => Errno::ETIMEDOUT,
            ConnectError::Thread(_) => Errno::EAGAIN,
        }
    }
}

/// Facts that other threads may look at.
#[derive(Default)]
pub(crate) struct Facts {
    map: Mutex<Arc<OsdMap>>,
    global_id: AtomicU64,
    next_request_id: AtomicU64,
    addrs: Mutex<AddrVec>,
    mon_timeout: Mutex<Option<Duration>>,
}

impl Facts {
    pub fn mon_timeout(&self) -> Option<Duration> {
        *self.mon_timeout.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn map(&self) -> Arc<OsdMap> {
        self.map.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub fn global_id(&self) -> u64 {
        self.global_id.load(Ordering::Relaxed)
    }

    pub fn addrs(&self) -> AddrVec {
        self.addrs.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// A number for a request that nobody else has.
    pub fn ask_id(&self) -> AskId {
        AskId(self.next_request_id.fetch_add(1, Ordering::Relaxed) + 1)
    }
}

/// What a client that also uses file systems hears of them.
#[derive(Debug)]
pub enum FsEvent {
    /// A new FSMap: an `MFsMap`.
    Map(Message),
    /// A message on the connection with this id.
    Message(u64, Message),
    /// That connection has ended, or its MDS has forgotten it.
    Reset(u64),
}

/// Gets an answer.
type Then<T> = Box<dyn FnOnce(T)>;

pub(crate) struct Shell {
    pub core: RefCell<Client>,
    pub admin: Admin,
    turns: Turns<Event>,
    messenger: OnceCell<Messenger>,
    link: OnceCell<MonLink>,
    /// Sessions by the machine's numbers, and the numbers by those of the connections.
    osds: RefCell<BTreeMap<SessionId, (OsdId, Connection)>>,
    numbers: RefCell<BTreeMap<u64, SessionId>>,
    pending: RefCell<BTreeMap<AskId, Then<Answer>>>,
    pending_mon: RefCell<BTreeMap<AskId, Then<Message>>>,
    watches: RefCell<BTreeMap<AskId, WatchSender>>,
    /// Work that waits for the last message of all sockets that were ready together.
    after: RefCell<Vec<Box<dyn FnOnce()>>>,
    /// Wakes the task that does it.
    turn_end: Rc<Notify>,
    /// Values that belong to this thread, for [`crate::Resident`].
    residents: RefCell<BTreeMap<u64, Rc<dyn Any>>>,
    facts: Arc<Facts>,
    /// A monitor answered, or refused us.
    settled: Notify,
    /// Where the events of file systems go, if the client uses any.
    fs_events: Option<mpsc::UnboundedSender<FsEvent>>,
}

impl Shell {
    /// Gives the machine an event, and does what it wants done. Events that this causes follow.
    fn event(&self, event: Event) {
        if !self.turns.enter(event) {
            return;
        }

        while let Some(event) = self.turns.next() {
            let has_maps =
                matches!(&event, Event::Mon(m) | Event::Osd(_, m) if m.header.kind == MOsdMap::KIND);
            let mut effects = self.core.borrow_mut().handle(System::now(), event);
            if has_maps {
                self.publish_map();
            }

            for effect in effects.drain(..) {
                self.perform(effect);
            }
            self.core.borrow_mut().recycle(effects);
        }
    }

    /// Takes over the time limits that the configuration has now.
    pub fn apply_timeouts(&self) {
        let config = self.admin.conf().config();
        self.core.borrow_mut().set_op_timeout(config.timeout("rados_osd_op_timeout"));
        let mut mon_timeout = self.facts.mon_timeout.lock().unwrap_or_else(PoisonError::into_inner);
        *mon_timeout = config.timeout("rados_mon_op_timeout");
    }

    fn publish_map(&self) {
        let core = self.core.borrow();
        let mut known = self.facts.map.lock().unwrap_or_else(PoisonError::into_inner);
        if !Arc::ptr_eq(&known, core.map()) {
            known.clone_from(core.map());
            drop(known);
            self.admin.on_map(&core, &self.facts.addrs());
        }
    }

    fn perform(&self, effect: Effect) {
        match effect {
            Effect::Osd(id, msg) => {
                if let Some((osd, c)) = self.osds.borrow().get(&id) {
                    tracing::info!(target: "messages", "--> osd.{osd} {}", message(&msg));
                    c.send(msg);
                }
            }
            Effect::Answered(id, answer) => {
                let then = self.pending.borrow_mut().remove(&id);
                if let Some(then) = then {
                    then(answer);
                }
            }
            Effect::Mon(msg) => {
                if let Some(link) = self.link.get() {
                    tracing::info!(target: "messages", "--> mon {}", message(&msg));
                    link.send(msg);
                }
            }
            Effect::MonAnswered(id, msg) => {
                let then = self.pending_mon.borrow_mut().remove(&id);
                if let Some(then) = then {
                    then(msg);
                }
            }
            Effect::Connect(id, osd, addrs) => {
                let Some(messenger) = self.messenger.get() else { return };
                tracing::debug!(target: "objecter", "osd.{osd}: a session with {addrs}");
                let conn = messenger.connect(EntityType::OSD, &addrs);
                self.numbers.borrow_mut().insert(conn.id(), id);
                self.osds.borrow_mut().insert(id, (osd, conn));
            }
            Effect::Close(id) => {
                if let Some((osd, c)) = self.osds.borrow_mut().remove(&id) {
                    tracing::debug!(target: "objecter", "osd.{osd}: the session is closed");
                    self.numbers.borrow_mut().remove(&c.id());
                    c.mark_down();
                }
            }
            Effect::Notified { watch, notify, by, payload } => {
                if let Some(to) = self.watches.borrow().get(&watch) {
                    to.send(WatchEvent::Notified { notify, by, payload });
                }
            }
            Effect::WatchLost(id, why) => {
                if let Some(to) = self.watches.borrow_mut().remove(&id) {
                    tracing::info!(target: "objecter", "watch {} is lost: errno {why}", id.0);
                    to.send(WatchEvent::Lost(Errno::new(why.abs().max(1))));
                    to.end();
                }
            }
            Effect::Malformed(what) => {
                tracing::warn!(target: "rados", "a message cannot be understood: {what}")
            }
        }
    }

    /// The task for [`Local::after_turn`]. A task that is woken runs behind all that are ready.
    async fn end_turns(shell: Weak<Shell>, turn_end: Rc<Notify>) {
        loop {
            turn_end.notified().await;
            let Some(shell) = shell.upgrade() else { return };
            shell.after.take().into_iter().for_each(|f| f());
        }
    }

    fn fs_event(&self, event: FsEvent) {
        if let Some(events) = &self.fs_events {
            // The listener may end before the client does.
            let _ = events.send(event);
        }
    }

    fn tell_if_denied(&self) {
        if self.link.get().is_some_and(|l| l.is_denied() && !l.is_ready()) {
            self.settled.notify_one();
        }
    }

    fn opened(&self) {
        if let (Some(link), Some(messenger)) = (self.link.get(), self.messenger.get()) {
            let global_id = link.tickets().borrow().global_id();
            self.facts.global_id.store(global_id, Ordering::Relaxed);

            // Stock's OSDs tell clients apart by this name: whose a lock is, and which request came twice.
            messenger.set_my_name(EntityName::client(global_id));
            *self.facts.addrs.lock().unwrap_or_else(PoisonError::into_inner) = messenger.my_addrs();

            // Monitors that come later are known then, should this one go.
            let maps = ["config", "monmap"].into_iter().chain(self.fs_events.as_ref().map(|_| "fsmap"));
            let what = maps.map(|w| (w.to_owned(), SubItem::default())).collect();
            let m = MMonSubscribe { what, hostname: runtime::short_host() };
            link.send(Message::new(&m, link.features()));
            let monitor = link.monitor().map(|m| m.to_string()).unwrap_or_default();
            tracing::info!(target: "rados", "client.{global_id} has a session with the monitor at {monitor}");
        }

        self.event(Event::MonOpened);
        self.settled.notify_one();
    }

    fn closed(&self) {
        tracing::info!(target: "rados", "the session with the monitor is lost");
        self.event(Event::MonClosed);
    }

    /// Time passes; answers how long until the next time.
    fn tick(&self) -> Duration {
        let Some(link) = self.link.get() else { return HUNT };
        self.event(Event::Tick);
        self.admin.report_slow_requests(&self.core.borrow());

        let is_late = self.core.borrow().has_late_requests();
        if is_late {
            link.hurry();
        }
        if link.tick() == LinkEvent::Closed {
            self.closed();
        }

        match (link.is_ready(), is_late) {
            (false, _) => HUNT,
            (true, true) => HURRY,
            (true, false) => TICK,
        }
    }
}

impl Dispatcher for Shell {
    fn server_auth(&self, _info: &AcceptInfo) -> Option<Box<dyn ServerAuth>> {
        None
    }

    fn client_auth(&self, peer: EntityType, addrs: &AddrVec) -> Option<Box<dyn ClientAuth>> {
        self.link.get()?.client_auth(peer, addrs)
    }

    fn on_connect(&self, conn: &Connection) {
        if self.link.get().is_some_and(|l| l.on_connect(conn) == LinkEvent::Opened) {
            self.opened();
        }
    }

    fn on_message(&self, conn: &Connection, msg: Message, _hold: MsgHold) {
        tracing::info!(target: "messages", "<== {:?} {}", msg.src, message(&msg));
        let session = self.numbers.borrow().get(&conn.id()).copied();
        if let Some(id) = session {
            return self.event(Event::Osd(id, msg));
        }
        if conn.peer_type() == EntityType::MDS {
            return self.fs_event(FsEvent::Message(conn.id(), msg));
        }

        match self.link.get().map(|l| l.on_message(conn, &msg)) {
            Some(LinkEvent::Pass) if msg.header.kind == MFsMap::KIND => self.fs_event(FsEvent::Map(msg)),
            Some(LinkEvent::Pass) if msg.header.kind == MConfig::KIND => {
                self.admin.central(&msg);
                self.apply_timeouts();
            }
            Some(LinkEvent::Pass) => self.event(Event::Mon(msg)),
            Some(LinkEvent::Opened) => self.opened(),
            Some(LinkEvent::Closed) => self.closed(),
            Some(LinkEvent::Nothing) | None => {}
        }

        // (A login by messages may have been refused.)
        self.tell_if_denied();
    }

    fn on_remote_reset(&self, conn: &Connection) {
        if conn.peer_type() == EntityType::MDS {
            self.fs_event(FsEvent::Reset(conn.id()));
        }
    }

    fn on_reset(&self, conn: &Connection) {
        if conn.peer_type() == EntityType::MDS {
            return self.fs_event(FsEvent::Reset(conn.id()));
        }

        let session = self.numbers.borrow_mut().remove(&conn.id());
        if let Some(id) = session {
            if let Some((osd, _)) = self.osds.borrow_mut().remove(&id) {
                tracing::info!(target: "objecter", "osd.{osd}: the session is lost");
            }
            return self.event(Event::Closed(id));
        }
        let Some(link) = self.link.get() else { return };
        if link.on_reset(conn) == LinkEvent::Closed {
            self.closed();
        }

        self.tell_if_denied();
    }
}

/// Ends the client's tasks with its last handle.
struct Owned {
    shell: Rc<Shell>,
    tasks: [tokio::task::JoinHandle<()>; 2],
}

impl Drop for Owned {
    fn drop(&mut self) {
        self.tasks.iter().for_each(|task| task.abort());
        self.shell.admin.close();
        if let Some(m) = self.shell.messenger.get() {
            m.shutdown();
        }
    }
}

/// A client on the thread that created it. Cloning clones the handle. Lives inside a tokio `LocalSet`.
#[derive(Clone)]
pub struct Local(Rc<Owned>);

impl Local {
    /// Logs in, and waits for the cluster's map.
    pub async fn connect(conf: &Conf) -> Result<Local, ConnectError> {
        Local::connect_with(conf, Arc::default(), None).await
    }

    /// The same with a log that is the client's alone.
    pub(crate) async fn connect_with(
        conf: &Conf,
        facts: Arc<Facts>,
        log: Option<Log>,
    ) -> Result<Local, ConnectError> {
        Local::start(conf, facts, log, None).await
    }

    /// Logs in for file systems too. Their daemons and the OSDs then know the client by one name and one
    /// address, so that one entry in the blocklist fences it from both.
    pub async fn connect_for_files(
        conf: &Conf,
    ) -> Result<(Local, mpsc::UnboundedReceiver<FsEvent>), ConnectError> {
        let (sender, events) = mpsc::unbounded_channel();
        Ok((Local::start(conf, Arc::default(), None, Some(sender)).await?, events))
    }

    /// A lossless connection with an MDS, for a client of [`Local::connect_for_files`].
    pub fn connect_mds(&self, addrs: &AddrVec) -> Connection {
        let messenger = self.0.shell.messenger.get().expect("a client that has started has a messenger");
        messenger.connect_with(EntityType::MDS, addrs, Policy::lossless_client())
    }

    async fn start(
        conf: &Conf,
        facts: Arc<Facts>,
        log: Option<Log>,
        fs_events: Option<mpsc::UnboundedSender<FsEvent>>,
    ) -> Result<Local, ConnectError> {
        let mons = monc::conf::monitors(&conf.config())?;
        let mut services = vec![EntityType::MON, EntityType::MGR, EntityType::OSD];
        services.extend(fs_events.as_ref().map(|_| EntityType::MDS));

        let (key, missing_keyring) = conf.login_key()?;
        let tickets = match key {
            Some(key) => TicketStore::new(conf.name.clone(), key, &services),
            None => TicketStore::none(conf.name.clone()),
        };

        let shell = Rc::new(Shell {
            core: RefCell::new(Client::new(Rng::new(System::random_u64()))),
            admin: Admin::new(conf.clone(), log),
            turns: Turns::default(),
            messenger: OnceCell::new(),
            link: OnceCell::new(),
            osds: RefCell::default(),
            numbers: RefCell::default(),
            pending: RefCell::default(),
            pending_mon: RefCell::default(),
            watches: RefCell::default(),
            after: RefCell::default(),
            turn_end: Rc::default(),
            residents: RefCell::default(),
            facts,
            settled: Notify::new(),
            fs_events,
        });

        let mut nonce = [0; 4];
        System::random(&mut nonce);

        let name = EntityName::new(conf.name.kind, -1);
        let messenger = Messenger::new(MessengerConfig::new(name, u32::from_le_bytes(nonce)), shell.clone());
        let link = MonLink::new(messenger.clone(), tickets.shared(), Rc::new(System), mons, false);
        let link = link.with_modes(Modes::of(&conf.config()));
        shell.apply_timeouts();
        let set = shell.messenger.set(messenger).is_ok() && shell.link.set(link).is_ok();
        assert!(set, "a client is started once");

        let ticking = Rc::downgrade(&shell);
        let ticker = tokio::task::spawn_local(async move {
            while let Some(wait) = ticking.upgrade().map(|s| s.tick()) {
                tokio::time::sleep(wait).await;
            }
        });

        let ender = tokio::task::spawn_local(Shell::end_turns(Rc::downgrade(&shell), shell.turn_end.clone()));
        let local = Local(Rc::new(Owned { shell, tasks: [ticker, ender] }));
        let limit = conf.config().timeout("client_mount_timeout").unwrap_or(Duration::MAX);
        match tokio::time::timeout(limit, local.ready()).await {
            Ok(true) => {
                let refusal = local.0.shell.core.borrow().refusal().map(str::to_owned);
                refusal.map_or(Ok(local), |why| Err(monc::conf::ConfError::Unsupported(why).into()))
            }
            Ok(false) => Err(missing_keyring.map_or(ConnectError::Denied(conf.name.to_string()), Into::into)),
            Err(_) => Err(ConnectError::TimedOut(limit)),
        }
    }

    /// Waits for a monitor and the map. False when the monitors refuse us.
    async fn ready(&self) -> bool {
        let shell = &self.0.shell;
        shell.settled.notified().await;
        if shell.link.get().is_some_and(|l| !l.is_ready() && l.is_denied()) {
            return false;
        }

        self.await_map(Some(Epoch(1))).await;
        true
    }

    pub(crate) fn facts(&self) -> &Arc<Facts> {
        &self.0.shell.facts
    }

    /// Sends a request on an object; `then` gets the answer, on this thread.
    pub fn ask_then(&self, id: AskId, request: Ask, then: impl FnOnce(Answer) + 'static) {
        self.answered_event(id, Event::Ask(id, request), then);
    }

    fn answered_event(&self, id: AskId, event: Event, then: impl FnOnce(Answer) + 'static) {
        self.0.shell.pending.borrow_mut().insert(id, Box::new(then));
        self.0.shell.event(event);
    }

    /// Nobody waits for this answer any more.
    pub fn cancel(&self, id: AskId) {
        let shell = &self.0.shell;
        let was = shell.pending.borrow_mut().remove(&id).is_some();
        if was || shell.pending_mon.borrow_mut().remove(&id).is_some() {
            shell.event(Event::Cancel(id));
        }
    }

    /// A number for a request that nobody else has.
    pub fn ask_id(&self) -> AskId {
        self.facts().ask_id()
    }

    /// From here to [`Local::flush`], which must follow soon, what is sent is gathered.
    pub(crate) fn hold(&self) {
        if let Some(m) = self.0.shell.messenger.get() {
            m.hold();
        }
    }

    pub(crate) fn flush(&self) {
        if let Some(m) = self.0.shell.messenger.get() {
            m.flush();
        }
    }

    /// Does something once all answers that are there now have been delivered, from whichever OSD.
    pub fn after_turn(&self, f: impl FnOnce() + 'static) {
        self.0.shell.after.borrow_mut().push(Box::new(f));
        self.0.shell.turn_end.notify_one();
    }

    /// Keeps a value that must not leave this thread.
    pub(crate) fn settle<T: 'static>(&self, id: u64, value: T) {
        self.0.shell.residents.borrow_mut().insert(id, Rc::new(value));
    }

    pub(crate) fn resident<T: 'static>(&self, id: u64) -> Option<Rc<T>> {
        let value = self.0.shell.residents.borrow().get(&id).cloned()?;
        value.downcast().ok()
    }

    pub(crate) fn unsettle(&self, id: u64) {
        let gone = self.0.shell.residents.borrow_mut().remove(&id);
        // (Its end may need the list.)
        drop(gone);
    }

    /// Opens the admin socket, if the configuration names one.
    pub fn open_admin(&self) {
        Admin::open(&self.0.shell);
    }

    /// Closes it. (That happens with the client's end, too.)
    pub fn close_admin(&self) {
        self.0.shell.admin.close();
    }

    /// The admin socket while it is open, and the counters that it shows. Whoever lives on this thread may
    /// add its own.
    pub fn admin(&self) -> Option<(AdminSocket, PerfCounters)> {
        self.0.shell.admin.socket()
    }

    /// The program gave options other values.
    pub fn options_changed(&self, names: &[String]) {
        self.0.shell.apply_timeouts();
        self.0.shell.admin.changed(names);
    }

    /// The requests on objects that have no answer yet.
    pub fn pending(&self) -> Vec<rados_core::Pending> {
        self.0.shell.core.borrow().pending(System::now()).collect()
    }

    /// Our addresses, as the cluster sees them.
    pub fn addrs(&self) -> AddrVec {
        self.facts().addrs()
    }

    /// Time since a watch was surely held; `None` when it is lost or was ended.
    pub fn watch_age(&self, watch: AskId) -> Option<Duration> {
        self.0.shell.core.borrow().watch_age(System::now(), watch)
    }

    /// The answer to an event. The request ends when the future is dropped.
    async fn answer(&self, event: impl FnOnce(AskId) -> Event) -> Answer {
        let (to, from) = oneshot::channel();
        let waiting = Waiting { local: self, id: self.ask_id() };
        // (The caller may have gone.)
        self.answered_event(waiting.id, event(waiting.id), move |answer| drop(to.send(answer)));
        from.await.unwrap_or_else(|_| ended())
    }

    pub(crate) async fn watch_as(
        &self,
        id: AskId,
        object: Object,
        timeout: Duration,
    ) -> Result<Watched, Errno> {
        let (to, from) = oneshot::channel();
        let sender = WatchSender::default();
        self.0.shell.watches.borrow_mut().insert(id, sender.clone());

        let then = move |answer: Answer| drop(to.send(answer));
        self.answered_event(id, Event::Watch(id, object, timeout), then);
        match from.await.unwrap_or_else(|_| ended()).checked() {
            Ok(_) => Ok(sender.watched(id)),
            Err(e) => {
                self.0.shell.watches.borrow_mut().remove(&id);
                Err(e)
            }
        }
    }
}

/// The answer when the client ends.
pub(crate) fn ended() -> Answer {
    Answer { result: Errno::ESHUTDOWN.negated(), ..Answer::default() }
}

/// A request whose answer somebody waits for.
struct Waiting<'a> {
    local: &'a Local,
    id: AskId,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.local.cancel(self.id);
    }
}

impl Rados for Local {
    async fn ask(&self, request: Ask) -> Answer {
        self.answer(|id| Event::Ask(id, request)).await
    }

    async fn ask_mon(&self, msg: Message) -> Message {
        let (to, from) = oneshot::channel();
        let waiting = Waiting { local: self, id: self.ask_id() };
        let then = move |msg: Message| drop(to.send(msg));
        self.0.shell.pending_mon.borrow_mut().insert(waiting.id, Box::new(then));
        self.0.shell.event(Event::MonRequest(waiting.id, msg));

        // (Without one, the client has ended, and no message is understood as an answer.)
        from.await.unwrap_or_default()
    }

    fn mon_timeout(&self) -> Option<Duration> {
        self.facts().mon_timeout()
    }

    fn map(&self) -> Arc<OsdMap> {
        self.0.shell.core.borrow().map().clone()
    }

    async fn await_map(&self, epoch: Option<Epoch>) {
        self.answer(|id| Event::AwaitMap(id, epoch)).await;
    }

    async fn watch(&self, object: Object, timeout: Duration) -> Result<Watched, Errno> {
        self.watch_as(self.ask_id(), object, timeout).await
    }

    fn forget(&self, watch: AskId) {
        if let Some(to) = self.0.shell.watches.borrow_mut().remove(&watch) {
            to.end();
        }
        self.0.shell.event(Event::Unwatch(watch));
    }

    async fn notify(&self, object: Object, payload: Bytes, timeout: Duration) -> Answer {
        self.answer(|id| Event::Notify(id, object, payload, timeout)).await
    }

    fn global_id(&self) -> u64 {
        self.facts().global_id()
    }

    fn random(&self) -> u64 {
        System::random_u64()
    }

    fn now(&self) -> Utime {
        System::now()
    }

    async fn sleep(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }
}

impl Host for Local {
    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        tokio::task::spawn_local(task);
    }

    fn ask_then(&self, request: Ask, then: impl FnOnce(Answer) + 'static) {
        Local::ask_then(self, self.ask_id(), request, then);
    }

    fn resends(&self) -> u64 {
        self.0.shell.core.borrow().counts().resent
    }

    fn option(&self, name: &str) -> String {
        self.0.shell.admin.conf().get(name).unwrap_or_default()
    }

    fn follow_options(&self, who: Weak<dyn Follower>) {
        self.0.shell.admin.follow(who);
    }

    fn note(&self, note: Note, what: impl FnOnce() -> String) {
        match note {
            Note::Error => tracing::error!(target: "rbd", "{}", what()),
            Note::Event => tracing::info!(target: "rbd", "{}", what()),
            Note::Detail => tracing::debug!(target: "rbd", "{}", what()),
        }
    }
}
