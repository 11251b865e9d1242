//! [`Shell`]: the boring loop round the OSD core: sockets, store and clock in, effects out.
//!
//! One thread. Messages arrive through the messengers' callbacks, durable transactions and ended reads
//! through [`Shell::poll_store`], time through a timer. Events that come while another is being handled wait
//! in a queue: the core is never re-entered.

use crate::auth::Authenticator;
use crate::idle_poll::{IdlePoll, LONE_TRANSACTIONS};
use crate::mkfs::disk_options;
use crate::watchdog::Watchdog;
use bytes::Bytes;
use cephx::Env;
use disk::DiskStore;
use messages::{MMonMap, Message, Payload};
use monc::{LinkEvent, MonLink};
use msgr::auth::{ClientAuth, ServerAuth};
use net::{AcceptInfo, Connection, Dispatcher, Messenger, MsgHold};
use osd_core::{LogLevel, Net, OsdCore, OsdEffect, OsdEvent, Peer, SessionId};
use runtime::idle::IdleMemory;
use runtime::program::answer_tell;
use runtime::{Process, StepDetector, System, Turns};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::os::fd::OwnedFd;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::unix::AsyncFd;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::{Notify, oneshot};
use types::{AddrVec, EntityAddr, EntityType, OsdId};

const CHORES_INTERVAL: Duration = Duration::from_millis(90);
/// Freed memory stays for so long after a commit. Writes come in bursts, and each huge page that has to be
/// faulted in again stops the OSD for up to some milliseconds.
const KEEP_MEMORY: Duration = Duration::from_secs(30);
/// For so long after a commit of several writes, more are expected.
const LOAD_LASTS: Duration = Duration::from_millis(10);

/// An answer to an admin command: code, text, output.
pub type CommandReply = (i32, String, Bytes);

/// What the loop's owner waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stopped {
    /// Why.
    pub reason: String,
    /// It is an error.
    pub failed: bool,
}

/// The messengers, one for each network.
pub struct Messengers {
    /// Clients, monitors, managers.
    pub public: Messenger,
    /// Replication.
    pub cluster: Messenger,
    /// Heartbeats, cluster side.
    pub hb_back: Messenger,
    /// Heartbeats, public side.
    pub hb_front: Messenger,
}

impl Messengers {
    fn of(&self, net: Net) -> &Messenger {
        match net {
            Net::Public => &self.public,
            Net::Cluster => &self.cluster,
            Net::HbBack => &self.hb_back,
            Net::HbFront => &self.hb_front,
        }
    }

    pub fn all(&self) -> [&Messenger; 4] {
        [&self.public, &self.cluster, &self.hb_back, &self.hb_front]
    }
}

/// A session with another OSD that we opened.
struct OsdConn {
    addrs: AddrVec,
    conn: Connection,
}

pub struct Shell {
    nets: OnceCell<Messengers>,
    link: OnceCell<MonLink>,
    env: Rc<dyn Env>,
    authenticator: Authenticator,
    clock: RefCell<StepDetector>,
    core: OnceCell<RefCell<OsdCore>>,
    store: RefCell<DiskStore>,
    events: Turns<OsdEvent>,
    effects: RefCell<Vec<OsdEffect>>,
    sessions: RefCell<BTreeMap<SessionId, Connection>>,
    osd_conns: RefCell<BTreeMap<(OsdId, Net), OsdConn>>,
    mgr: RefCell<Option<(AddrVec, Connection)>>,
    holds: RefCell<BTreeMap<(SessionId, u64), MsgHold>>,
    replies: RefCell<BTreeMap<u64, oneshot::Sender<CommandReply>>>,
    next_command: Cell<u64>,
    wake_in: Cell<Duration>,
    next_chores: Cell<Duration>,
    stopped: RefCell<Option<Stopped>>,
    process: OnceCell<Process>,
    /// Commands by `tell` that the process answers: session, tid and text.
    tell_commands: Turns<(SessionId, u64, String)>,
    /// Wakes the loop when it has to stop or to tick sooner.
    pub changed: Notify,
    /// Wakes [`Shell::flush_turns`].
    flusher: Cell<Option<Waker>>,
    flush_wanted: Cell<bool>,
    loaded_until: Cell<Option<Duration>>,
    idle_poll: RefCell<IdlePoll>,
    watchdog: Watchdog,
    idle: RefCell<IdleMemory>,
    keep_memory_until: Cell<Duration>,
}

fn session_id(net: Net, conn: &Connection) -> SessionId {
    // Connection numbers are unique within a messenger only.
    SessionId(conn.id() << 2 | net as u64)
}

impl Shell {
    /// Round a mounted store; [`Shell::start`] completes it.
    pub fn new(
        store: DiskStore,
        env: Rc<dyn Env>,
        authenticator: Authenticator,
        watchdog: Watchdog,
    ) -> Rc<Shell> {
        Rc::new(Shell {
            nets: OnceCell::new(),
            link: OnceCell::new(),
            env,
            authenticator,
            clock: RefCell::default(),
            core: OnceCell::new(),
            store: RefCell::new(store),
            events: Turns::default(),
            effects: RefCell::new(Vec::new()),
            sessions: RefCell::new(BTreeMap::new()),
            osd_conns: RefCell::new(BTreeMap::new()),
            mgr: RefCell::new(None),
            holds: RefCell::new(BTreeMap::new()),
            replies: RefCell::new(BTreeMap::new()),
            next_command: Cell::new(1),
            wake_in: Cell::new(Duration::ZERO),
            next_chores: Cell::new(Duration::ZERO),
            stopped: RefCell::new(None),
            process: OnceCell::new(),
            tell_commands: Turns::default(),
            changed: Notify::new(),
            flusher: Cell::new(None),
            flush_wanted: Cell::new(false),
            loaded_until: Cell::new(None),
            idle_poll: RefCell::default(),
            watchdog,
            idle: RefCell::default(),
            keep_memory_until: Cell::new(Duration::ZERO),
        })
    }

    /// Gives the shell what needs the shell to be made: its messengers call it back.
    pub fn start(&self, core: OsdCore, nets: Messengers, link: MonLink) {
        let set = self.nets.set(nets).is_ok()
            && self.link.set(link).is_ok()
            && self.core.set(RefCell::new(core)).is_ok();
        assert!(set, "a shell is started once");
    }

    /// How soon the core wants its next tick.
    pub fn wake_in(&self) -> Duration {
        self.wake_in.get()
    }

    /// Why the OSD has to end, once it has.
    pub fn stopped(&self) -> Option<Stopped> {
        self.stopped.borrow().clone()
    }

    /// [`Shell::gather`] and [`Shell::flush`]: for events from outside the messengers.
    pub fn event(&self, event: OsdEvent) {
        self.gather(event);
        self.flush();
    }

    /// Asks for a flush behind all tasks that are ready now: what several sockets brought then leaves
    /// together.
    fn end_turn(&self) {
        self.flush_wanted.set(true);
        if let Some(flusher) = self.flusher.take() {
            flusher.wake();
        }
    }

    /// The task that flushes at the end of each turn.
    pub async fn flush_turns(shell: Weak<Shell>) {
        let turn_ended = |cx: &mut Context<'_>| match shell.upgrade() {
            Some(shell) if !shell.flush_wanted.get() => {
                shell.flusher.set(Some(cx.waker().clone()));
                Poll::Pending
            }
            shell => Poll::Ready(shell),
        };

        while let Some(shell) = poll_fn(turn_ended).await {
            if shell.is_loaded() {
                // The runtime polls its sockets once more. What they bring shares the sends and the record.
                tokio::task::yield_now().await;
            }

            shell.flush();
            if shell.idle_poll.borrow().is_on() {
                shell.poll_idle().await;
            }
        }
    }

    /// Keeps the thread awake until the next turn wants its flush, if [`IdlePoll`] expects that soon.
    async fn poll_idle(&self) {
        let Some(until) = self.idle_poll.borrow_mut().start(System::mono()) else { return };
        loop {
            // The runtime looks at its sockets and timers, and runs their tasks.
            tokio::task::yield_now().await;
            let now = System::mono();
            if self.flush_wanted.get() || now >= until {
                return;
            }
            // Whoever we wait for may need this processor.
            std::thread::yield_now();
            self.idle_poll.borrow_mut().yielded(now, System::mono());
        }
    }

    /// Writes what a batch of events sent and starts the journal on what it queued: one system call for each
    /// socket, one group commit.
    pub fn flush(&self) {
        let Some(nets) = self.nets.get() else { return };
        self.flush_wanted.set(false);
        self.send_and_kick(nets);

        // Behind the sends: what this waits for, replicas do meanwhile.
        if self.store.borrow_mut().write_due() {
            self.gather_from_store();
            if self.is_loaded() {
                // The answers leave with what has arrived during the write.
                self.end_turn();
            } else {
                self.send_and_kick(nets);
            }
        }

        self.store.borrow_mut().end_turn();
    }

    /// True while writes come side by side. Sharing system calls then helps them more than haste.
    fn is_loaded(&self) -> bool {
        self.loaded_until.get().is_some_and(|until| System::mono() < until)
    }

    fn send_and_kick(&self, nets: &Messengers) {
        self.store.borrow_mut().kick();
        for m in nets.all() {
            m.flush();
        }
    }

    /// Gives the core an event and carries out what it answers; events caused meanwhile follow.
    /// [`Shell::flush`] has to follow in the same turn.
    fn gather(&self, event: OsdEvent) {
        let Some(core) = self.core.get() else { return };
        self.idle.borrow_mut().event();
        if !self.events.begin() {
            return self.events.add(event);
        }

        // Any event can have any effect, since paced jobs go on at its end. That is too rare for a test.
        debug_assert!(self.are_tables_free(), "the caller holds a table that an effect may change");

        for m in self.nets().all() {
            m.hold();
        }

        self.handle(core, event);
        while let Some(event) = self.events.next() {
            self.handle(core, event);
        }

        while let Some((session, tid, command)) = self.tell_commands.next() {
            self.answer_tell(session, tid, &command);
        }
    }

    fn handle(&self, core: &RefCell<OsdCore>, event: OsdEvent) {
        // Only the outermost `gather` comes here.
        let mut effects = self.effects.borrow_mut();
        {
            let mut store = self.store.borrow_mut();
            let mut core = core.borrow_mut();
            let reads_before = core.op_counters().r.count;
            core.handle((self.env.now(), System::mono()), event, &mut *store, &mut effects);
            if core.wants_end() {
                core.handled(self.env.now());
            }
            if core.op_counters().r.count > reads_before {
                store.note_client_reads();
            }
        }

        for effect in effects.drain(..) {
            self.perform(effect);
        }
    }

    fn are_tables_free(&self) -> bool {
        self.sessions.try_borrow_mut().is_ok()
            && self.osd_conns.try_borrow_mut().is_ok()
            && self.mgr.try_borrow_mut().is_ok()
            && self.holds.try_borrow_mut().is_ok()
            && self.replies.try_borrow_mut().is_ok()
    }

    /// Names the process; what it is configured to is told to the manager from now on.
    pub fn set_process(&self, process: Process) {
        let _ = self.process.set(process);
        self.tell_config();
    }

    /// Tells the store, the watchdog and the core what the process is configured to.
    pub fn tell_config(&self) {
        let Some(p) = self.process.get() else { return };
        self.store.borrow_mut().reconfigure(&disk_options(&p.config.borrow()));
        let window = Duration::from_micros(p.config.borrow().uint("osd_idle_poll_us"));
        self.idle_poll.borrow_mut().set_window(window);
        self.watchdog.set_timeout(p.config.borrow().secs("osd_op_thread_timeout"));
        let values = p.config.borrow().show();
        self.gather(OsdEvent::Options(values));

        let mut e = denc::Encoder::new(denc::Features::ALL);
        e.put(&p.config.borrow().layers());
        // Nothing of the central configuration is ignored.
        e.put(&BTreeMap::<String, String>::new());
        self.gather(OsdEvent::Configured(e.finish()));
    }

    fn answer_tell(&self, session: SessionId, tid: u64, command: &str) {
        let Some(conn) = self.sessions.borrow().get(&session).cloned() else { return };
        let m = answer_tell(self.process.get(), command);
        self.holds.borrow_mut().remove(&(session, tid));
        conn.send(Message::new(&m, conn.features()).with_tid(tid));
    }

    fn perform(&self, effect: OsdEffect) {
        match effect {
            OsdEffect::Send { session, msg } => {
                self.holds.borrow_mut().remove(&(session, msg.header.tid));
                if let Some(c) = self.sessions.borrow().get(&session) {
                    c.send(msg);
                }
            }
            OsdEffect::Dropped { session, tid } => {
                self.holds.borrow_mut().remove(&(session, tid));
            }
            OsdEffect::SendOsd { osd, net, addrs, msg } => self.send_osd(osd, net, addrs, msg),
            OsdEffect::MarkDown { net, addrs } => {
                self.nets().of(net).mark_down_addrs(&addrs);
                self.osd_conns.borrow_mut().retain(|(_, n), c| *n != net || c.addrs != addrs);
            }
            OsdEffect::Rebind => self.rebind(),
            OsdEffect::SendMon(msg) => {
                if let Some(link) = self.link.get() {
                    link.send(msg);
                }
            }
            OsdEffect::ConnectMgr(addrs) => self.connect_mgr(addrs),
            OsdEffect::SendMgr(msg) => {
                if let Some((_, c)) = &*self.mgr.borrow() {
                    c.send(msg);
                }
            }
            OsdEffect::Close { session } => {
                if let Some(c) = self.sessions.borrow_mut().remove(&session) {
                    c.mark_down();
                }
                self.holds.borrow_mut().retain(|(s, _), _| *s != session);
            }
            OsdEffect::RequireFeatures(bits) => self.nets().public.set_features_required(bits),
            OsdEffect::WakeIn(after) => {
                if after < self.wake_in.get() {
                    self.wake_in.set(after);
                    self.changed.notify_one();
                }
            }
            OsdEffect::CommandReply { id, code, outs, outbl } => {
                if let Some(to) = self.replies.borrow_mut().remove(&id) {
                    // The requester may have gone.
                    let _ = to.send((code, outs, outbl));
                }
            }
            OsdEffect::Tell { session, tid, command } => {
                self.tell_commands.add((session, tid, command));
            }
            OsdEffect::Config(values) => {
                if let Some(p) = self.process.get() {
                    p.follow(&values);
                    self.tell_config();
                }
            }
            OsdEffect::Log { level, text } => match level {
                LogLevel::Error => tracing::error!("{text}"),
                LogLevel::Warn => tracing::warn!("{text}"),
                LogLevel::Info => tracing::info!("{text}"),
                LogLevel::Debug => tracing::debug!("{text}"),
            },
            OsdEffect::Stop { reason, failed } => {
                self.stopped.borrow_mut().get_or_insert(Stopped { reason, failed });
                self.changed.notify_one();
            }
        }
    }

    fn nets(&self) -> &Messengers {
        self.nets.get().expect("set before any event")
    }

    /// A new nonce on the cluster network: peers take us for another process there, and refuse what the old
    /// sessions say.
    fn rebind(&self) {
        let m = &self.nets().cluster;
        m.mark_down_all();
        self.osd_conns.borrow_mut().retain(|(_, net), _| *net != Net::Cluster);

        let mut addrs = m.my_addrs();
        for a in &mut addrs.0 {
            a.nonce = a.nonce.wrapping_add(1);
        }
        m.set_my_addrs(addrs.clone());
        self.event(OsdEvent::Rebound(addrs));
    }

    fn send_osd(&self, osd: OsdId, net: Net, addrs: AddrVec, msg: Message) {
        let mut conns = self.osd_conns.borrow_mut();
        let known = conns.get(&(osd, net)).filter(|c| c.addrs == addrs && !c.conn.is_closed());
        if let Some(c) = known {
            return c.conn.send(msg);
        }

        let conn = self.nets().of(net).connect(EntityType::OSD, &addrs);
        conn.send(msg);
        conns.insert((osd, net), OsdConn { addrs, conn });
    }

    fn connect_mgr(&self, addrs: Option<AddrVec>) {
        if let Some((_, old)) = self.mgr.borrow_mut().take() {
            old.mark_down();
        }

        if let Some(addrs) = addrs {
            let conn = self.nets().public.connect(EntityType::MGR, &addrs);
            *self.mgr.borrow_mut() = Some((addrs, conn));
        }
    }

    /// The task that the store wakes. To wake the main loop instead would cost two system calls.
    pub async fn watch_store(shell: Weak<Shell>, wake: Arc<Notify>) {
        loop {
            wake.notified().await;
            let Some(shell) = shell.upgrade() else { return };
            shell.poll_store();
        }
    }

    /// The task that watches the store's ring for ended reads.
    pub async fn watch_reads(shell: Weak<Shell>, ring: AsyncFd<OwnedFd>) {
        while let Ok(mut ready) = ring.readable().await {
            // First, so that a read which ends during the poll wakes us again.
            ready.clear_ready();
            let Some(shell) = shell.upgrade() else { return };
            shell.poll_store();
        }
    }

    /// The task that passes the watchdog's events on.
    pub async fn watch_stalls(shell: Weak<Shell>, mut events: UnboundedReceiver<OsdEvent>) {
        while let Some(event) = events.recv().await {
            let Some(shell) = shell.upgrade() else { return };
            shell.event(event);
        }
    }

    /// Takes the store's completions in a turn.
    pub fn poll_store(&self) {
        self.gather_from_store();
        self.end_turn();
    }

    /// Tells the core of transactions that became durable, and of reads that have arrived.
    fn gather_from_store(&self) {
        let mut tokens = Vec::new();
        let (extents, fetched, failure) = {
            let mut store = self.store.borrow_mut();
            store.poll_commits(&mut tokens);
            (store.take_extent_reads(), store.take_fetched(), store.failure())
        };

        if !tokens.is_empty() {
            let now = System::mono();
            self.loaded_until.set((tokens.len() > LONE_TRANSACTIONS).then(|| now + LOAD_LASTS));
            self.keep_memory_until.set(now + KEEP_MEMORY);
            self.idle_poll.borrow_mut().committed(now, tokens.len());
            self.gather(OsdEvent::Committed(tokens));
        }

        if !extents.is_empty() {
            self.gather(OsdEvent::ExtentsRead(extents));
        }

        if !fetched.is_empty() {
            self.gather(OsdEvent::Fetched(fetched));
        }

        if let Some(why) = failure {
            self.gather(OsdEvent::StoreFailed(why));
        }
    }

    fn note_delivered_pings(&self) {
        let Some(core) = self.core.get() else { return };
        let undelivered = core.borrow().undelivered_pings();
        for (osd, net) in undelivered {
            let is_delivered =
                self.osd_conns.borrow().get(&(osd, net)).is_some_and(|c| c.conn.is_delivered());
            if is_delivered {
                self.gather(OsdEvent::PingsDelivered { osd, net });
            }
        }
    }

    /// Time passes; answers how long the loop may sleep.
    pub fn tick(&self) -> Duration {
        self.wake_in.set(Duration::from_secs(1));

        // Only for the log: the core and the link cope by themselves.
        self.clock.borrow_mut().has_stepped(self.env.now(), System::mono());
        if let Some(link) = self.link.get()
            && link.tick() == LinkEvent::Closed
        {
            self.gather(OsdEvent::MonClosed);
        }

        // Paced jobs ask for hundreds of ticks a second, and the chores count theirs.
        let chores_due = System::mono() >= self.next_chores.get();
        if chores_due {
            self.next_chores.set(System::mono() + CHORES_INTERVAL);
            self.retry_mgr();
            // A read that hangs wakes nobody, and the watchdog must learn that it is still in flight.
            self.poll_store();
        }

        self.note_delivered_pings();
        if let Some(times) = crate::schedstat::thread_times() {
            self.gather(OsdEvent::ThreadTimes(times));
        }
        self.gather(OsdEvent::Tick);
        self.flush();
        if chores_due {
            if System::mono() >= self.keep_memory_until.get() {
                self.idle.borrow_mut().tick();
            }
            self.store.borrow_mut().tick();
        }

        self.wake_in.get()
    }

    /// The manager's session is lossy: open it again when it broke.
    fn retry_mgr(&self) {
        let again = self.mgr.borrow().as_ref().filter(|(_, c)| c.is_closed()).map(|(a, _)| a.clone());
        if let Some(addrs) = again {
            self.connect_mgr(Some(addrs));
        }
    }

    /// Runs an admin command.
    pub fn command(&self, cmd: serde_json::Value) -> oneshot::Receiver<CommandReply> {
        let id = self.next_command.get();
        self.next_command.set(id + 1);
        let (to, from) = oneshot::channel();
        self.replies.borrow_mut().insert(id, to);
        self.event(OsdEvent::Command { id, cmd: Box::new(cmd) });
        from
    }

    /// Ends all sessions and checkpoints the store, so that the next mount replays nothing.
    pub fn close(&self, at_most: Duration) {
        for m in self.nets().all() {
            m.shutdown();
        }
        self.store.borrow_mut().checkpoint(at_most);
    }

    fn is_mgr(&self, conn: &Connection) -> bool {
        self.mgr.borrow().as_ref().is_some_and(|(_, c)| c == conn)
    }

    fn link_event(&self, e: LinkEvent) -> bool {
        match e {
            LinkEvent::Opened => self.gather(OsdEvent::MonOpened),
            LinkEvent::Closed => self.gather(OsdEvent::MonClosed),
            LinkEvent::Nothing => {}
            LinkEvent::Pass => return false,
        }

        true
    }

    /// The OSD at the other end of a session, and its addresses there.
    fn osd_behind(&self, net: Net, conn: &Connection) -> Option<(OsdId, AddrVec)> {
        let opened = self.osd_conns.borrow();
        match opened.iter().find(|((_, on), c)| *on == net && c.conn == *conn) {
            Some(((osd, _), c)) => Some((*osd, c.addrs.clone())),
            // It was the other side that opened the session.
            None if conn.peer_type() == EntityType::OSD => {
                Some((OsdId(conn.peer_name().num as i32), conn.peer_addrs()))
            }
            None => None,
        }
    }

    fn opened(&self, net: Net, conn: &Connection) {
        let session = session_id(net, conn);
        let Some(authed) = conn.peer() else {
            // We opened it: the ticket proved who we are, the address names the other side.
            self.sessions.borrow_mut().insert(session, conn.clone());
            return;
        };

        let peer = Peer {
            name: conn.peer_name(),
            entity: authed.entity,
            addr: client_addr(conn),
            features: conn.features().0,
            allow_all: authed.allow_all,
            caps: authed.caps,
        };

        self.sessions.borrow_mut().insert(session, conn.clone());
        self.gather(OsdEvent::Opened { session, net, peer: Box::new(peer) });
    }

    fn closed(&self, net: Net, conn: &Connection) {
        let session = session_id(net, conn);
        self.sessions.borrow_mut().remove(&session);
        self.holds.borrow_mut().retain(|(s, _), _| *s != session);
        self.gather(OsdEvent::Closed { session });
    }
}

/// The address that a client is known by: what it announced, as stock's OSDs take it.
fn client_addr(conn: &Connection) -> EntityAddr {
    conn.peer_addrs().0.first().copied().unwrap_or_default()
}

/// One network's view of the shell: what its messenger calls.
pub struct Side {
    pub shell: Rc<Shell>,
    pub net: Net,
}

impl Dispatcher for Side {
    fn server_auth(&self, info: &AcceptInfo) -> Option<Box<dyn ServerAuth>> {
        Some(Box::new(self.shell.authenticator.accept(info)))
    }

    fn client_auth(&self, peer_type: EntityType, addrs: &AddrVec) -> Option<Box<dyn ClientAuth>> {
        self.shell.link.get()?.client_auth(peer_type, addrs)
    }

    fn on_connect(&self, conn: &Connection) {
        let s = &self.shell;
        if self.net == Net::Public {
            if s.link.get().is_some_and(|l| s.link_event(l.on_connect(conn))) {
                return;
            }
            if s.is_mgr(conn) {
                return s.gather(OsdEvent::MgrOpened);
            }
        }

        s.opened(self.net, conn);
    }

    fn on_accept(&self, conn: &Connection) {
        self.shell.opened(self.net, conn);
    }

    fn on_message(&self, conn: &Connection, msg: Message, hold: MsgHold) {
        let s = &self.shell;
        if self.net == Net::Public && conn.peer_type() == EntityType::MON {
            let taken = s.link.get().is_some_and(|l| s.link_event(l.on_message(conn, &msg)));
            if let Some(link) = s.link.get().filter(|_| msg.header.kind == MMonMap::KIND) {
                s.watchdog.set_monitors(link.monitors());
            }
            if !taken {
                s.gather(OsdEvent::MonMessage(msg));
            }
            return;
        }

        if self.net == Net::Public && s.is_mgr(conn) {
            return s.gather(OsdEvent::MgrMessage(msg));
        }

        let session = session_id(self.net, conn);
        if self.net == Net::Public && conn.with_peer(|peer| peer.is_some()) {
            // Until the op with this tid is answered, or sent again, or its session ends.
            s.holds.borrow_mut().insert((session, msg.header.tid), hold);
        }

        s.gather(OsdEvent::Message { session, net: self.net, msg });
    }

    fn on_batch_end(&self) {
        self.shell.end_turn();
    }

    fn on_reset(&self, conn: &Connection) {
        let s = &self.shell;
        if self.net == Net::Public {
            if s.link.get().is_some_and(|l| s.link_event(l.on_reset(conn))) {
                return;
            }
            if s.is_mgr(conn) {
                return s.gather(OsdEvent::MgrClosed);
            }
        }

        s.closed(self.net, conn);
    }

    fn on_remote_reset(&self, conn: &Connection) {
        // Messages may be lost in both directions. Between PGs that is healed by the next interval only, so
        // make one: the peer restarted, and its boot makes the monitors publish a map.
        self.shell.closed(self.net, conn);
        self.shell.opened(self.net, conn);
    }

    fn on_refused(&self, conn: &Connection) {
        if self.net == Net::Public {
            return;
        }

        let Some((osd, addrs)) = self.shell.osd_behind(self.net, conn) else { return };
        let core = self.shell.core.get().and_then(|core| core.try_borrow().ok());
        let is_current = core.is_some_and(|core| core.is_at(osd, self.net, &addrs));
        if is_current {
            self.shell.gather(OsdEvent::Refused { osd });
        }
    }
}
