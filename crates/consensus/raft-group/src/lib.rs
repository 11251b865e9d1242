//! Runs a replicated state machine: the sessions between the members of a Raft group, their stores, and the
//! quorum's clock.
//!
//! Ring 3, the shell round [`replica::Member`]. A program brings a [`Machine`] and carries out what it wants
//! ([`Host`]); it opens the store ([`store`]), makes a [`RaftGroup`], tells it who the members are, hands it
//! what its messenger hears from them, and awaits [`RaftGroup::run`].
//!
//! All inputs go through one queue, in order, so that no machine is entered while it works. Not here, on
//! purpose: clients, and the meaning of the keys. `examples/counters.rs` is a whole program.

mod fence;
mod key;
mod links;
pub mod store;
mod view;

use crate::links::{Ended, Links};
use crate::store::{NeedsRepair, Reports, Snapshot, Writer, Written};
use crate::view::{View, ViewRead};
use anyhow::{Context, anyhow};
use messages::{Message, Payload};
use net::{Connection, Messenger};
use quorum::{Loaded, Moment};
use redb::ReadableDatabase;
use replica::wire::Retired;
use replica::{
    Event, Input, LogLevel, Machine, Member, MemberConfig, Now, Output, QuorumInfo, SessionId, StoreState,
    Write, message,
};
use runtime::Turns;
use runtime::perf::Average;
use std::cell::{Cell, OnceCell, Ref, RefCell, RefMut};
use std::path::Path;
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{MissedTickBehavior, interval, sleep, sleep_until};
use types::{AddrVec, Utime};

pub use key::{MemberKey, MembersOnly};

/// Pause between two pieces of a large envelope to another member.
const PIECE_PAUSE: Duration = Duration::from_millis(5);
/// So much of the log is kept for members that were away. A member that lacks more gets the whole state.
const LOG_BYTES: u64 = 16 << 20;

/// The program round a machine.
pub trait Host<M: Machine> {
    /// The wall clock.
    fn now(&self) -> Utime;

    /// Sends to a client.
    fn send(&self, client: SessionId, msg: Message);

    /// Ends a client's session, if it is still there; the machine knows.
    fn close(&self, client: SessionId);

    /// The machine wants this.
    fn carry_out(&self, effect: M::Effect);

    /// The quorum changed, or this member's part in it.
    fn quorum_changed(&self, _info: &QuorumInfo) {}
    /// Everything that had happened is done. Events may be given here, too, and are handled before the call
    /// returns.
    fn settled(&self) {}
}

/// How the quorum of this process's incarnation is set up. `nonce` is drawn at random for it.
pub fn quorum_config(nonce: u64) -> quorum::Config {
    let mut c = quorum::Config::new(nonce, nonce);
    c.limits.keep_bytes = LOG_BYTES;
    c
}

pub struct RaftGroup<M: Machine> {
    member: RefCell<Member<M>>,
    links: Links,
    host: OnceCell<Weak<dyn Host<M>>>,
    turns: Turns<Input<M::Client, M::Event>>,
    writer: RefCell<Option<Writer>>,
    reports: RefCell<Option<Reports>>,
    /// The index of the last entry that the machine has applied, and of the last that the store has.
    applied: Cell<u64>,
    stored: watch::Sender<u64>,
    /// The state as other members fetch it, while one needs it.
    view: RefCell<Option<View>>,
    viewed: mpsc::UnboundedSender<anyhow::Result<ViewRead>>,
    views: RefCell<Option<mpsc::UnboundedReceiver<anyhow::Result<ViewRead>>>>,
    started: Instant,
    /// [`RaftGroup::run`] sleeps until then; told when something comes earlier.
    armed: Cell<Option<Instant>>,
    wake: Notify,
    broken: RefCell<Option<String>>,
    /// The member has marked its store as damaged.
    is_condemned: Cell<bool>,
}

impl<M: Machine> RaftGroup<M> {
    /// From what the store holds; `machine` was made of the same keys. Starts the thread that writes.
    pub fn new(
        cfg: MemberConfig,
        machine: M,
        store: store::Store,
        loaded: &Loaded,
    ) -> anyhow::Result<RaftGroup<M>> {
        let now = Now { wall: Utime::ZERO, steady: Moment(0) };
        let member = Member::new(cfg, machine, loaded, now)?;
        let (writer, reports) = Writer::start(store)?;
        let (viewed, views) = mpsc::unbounded_channel();
        Ok(RaftGroup {
            links: Links::new(member.hello()),
            member: RefCell::new(member),
            host: OnceCell::new(),
            turns: Turns::default(),
            writer: RefCell::new(Some(writer)),
            reports: RefCell::new(Some(reports)),
            applied: Cell::new(0),
            stored: watch::Sender::new(0),
            view: RefCell::default(),
            viewed,
            views: RefCell::new(Some(views)),
            started: Instant::now(),
            armed: Cell::new(None),
            wake: Notify::new(),
            broken: RefCell::default(),
            is_condemned: Cell::new(false),
        })
    }

    /// Tells who carries out what the machine wants. Until then nothing is handled.
    pub fn set_host(&self, host: Weak<dyn Host<M>>) {
        let _ = self.host.set(host);
    }

    fn host(&self) -> Option<Rc<dyn Host<M>>> {
        self.host.get()?.upgrade()
    }

    /// The machine, as of now.
    pub fn machine(&self) -> Ref<'_, M> {
        Ref::map(self.member.borrow(), Member::machine)
    }

    /// The machine, for what is no event. The replicated state is not to be changed so.
    pub fn machine_mut(&self) -> RefMut<'_, M> {
        RefMut::map(self.member.borrow_mut(), Member::machine_mut)
    }

    /// Tells where this member listens, when that was not known before.
    pub fn set_addrs(&self, addrs: AddrVec) {
        self.member.borrow_mut().set_addrs(addrs);
        self.links.set_hello(self.member.borrow().hello());
    }

    /// Tells which messenger members are dialed with.
    pub fn set_messenger(&self, m: Messenger) {
        self.links.set_messenger(m);
    }

    /// These are the members, or should be. Until there is a leader, whoever else was found is kept.
    pub fn set_members(&self, members: Vec<(String, AddrVec)>) {
        let serves = self.member.borrow().info().leader.is_some();
        self.member.borrow_mut().expect(members.iter().map(|(n, _)| n.clone()).collect());
        for name in self.links.set_members(members, |_| !serves) {
            self.push(Input::Lost(name));
        }
    }

    /// Dials these members, and no longer those that are `gone`. Others that were found stay: the list of a
    /// member that lags may lack the leader.
    pub fn change_members(&self, members: Vec<(String, AddrVec)>, gone: &[String]) {
        for name in self.links.set_members(members, |name| !gone.iter().any(|g| g == name)) {
            self.push(Input::Lost(name));
        }
    }

    /// The quorum, as the machine was told.
    pub fn info(&self) -> Ref<'_, QuorumInfo> {
        Ref::map(self.member.borrow(), Member::info)
    }

    /// True while this member leads, and no other can have been elected.
    pub fn holds_lease(&self) -> bool {
        self.member.borrow().holds_lease(self.steady())
    }

    /// The stored state, with at least all that the machine has applied by now.
    pub async fn snapshot(&self) -> anyhow::Result<Snapshot> {
        let applied = self.applied.get();
        self.stored.subscribe().wait_for(|stored| *stored >= applied).await?;
        let db = self.writer.borrow().as_ref().map(Writer::db).context("the store is closed")?;
        Ok(Snapshot(db.begin_read()?))
    }

    /// Somebody may be there who knows the members.
    pub fn also_dial(&self, addrs: AddrVec) {
        self.links.dial(format!("@{addrs}"), addrs);
    }

    /// All is ready: this member begins to take part.
    pub fn start(&self) {
        self.push(Input::Start);
    }

    /// Something happened that the machine must know of: to its clients, or an event of its own.
    pub fn event(&self, event: Event<M::Client, M::Event>) {
        self.push(Input::Machine(event));
    }

    /// Verifies and compares the members' stores, if this member leads. [`Event::Scrubbed`] follows.
    pub fn scrub(&self) {
        self.push(Input::Scrub);
    }

    /// The store and the file system that it is on.
    pub fn store_state(&self, data: &Path) -> StoreState {
        self.writer.borrow().as_ref().map_or_else(StoreState::default, |w| w.state(data))
    }

    /// The entries of the log that the store was given since the start, and their bytes. It counts on.
    pub fn logged(&self) -> Average {
        self.writer.borrow().as_ref().map(|w| w.logged.clone()).unwrap_or_default()
    }

    /// Lets the store finish; this member is of no use any more.
    pub fn close(&self) {
        self.view.borrow_mut().take();
        self.writer.borrow_mut().take();
    }

    fn now(&self, host: &dyn Host<M>) -> Now {
        Now { wall: host.now(), steady: self.steady() }
    }

    fn steady(&self) -> Moment {
        Moment(self.started.elapsed().as_micros() as u64)
    }

    fn deadline(&self) -> Instant {
        self.started + Duration::from_micros(self.member.borrow().deadline(self.steady()).0)
    }

    fn push(&self, input: Input<M::Client, M::Event>) {
        let Some(host) = self.host() else { return self.turns.add(input) };
        if !self.turns.enter(input) {
            return;
        }

        while let Some(input) = self.turns.next() {
            let outputs = self.member.borrow_mut().handle(self.now(&*host), input);
            for o in outputs {
                self.carry_out(&*host, o);
            }
        }

        host.settled();
        let at = self.deadline();
        if self.armed.get().is_some_and(|armed| at < armed) {
            self.wake.notify_one();
        }
    }

    fn carry_out(&self, host: &dyn Host<M>, output: Output<M::Effect>) {
        match output {
            Output::Write(w) => {
                match &w {
                    Write::Apply(index, _) => self.applied.set(*index),
                    Write::MarkDamaged(_) => self.is_condemned.set(true),
                    _ => {}
                }
                if let Some(writer) = &*self.writer.borrow() {
                    writer.write(w);
                }
            }
            Output::OpenView(number) => self.open_view(number),
            Output::CloseView => drop(self.view.borrow_mut().take()),
            Output::SendPart(to, want) => {
                if let Some(view) = &*self.view.borrow() {
                    view.want(to, want);
                }
            }
            Output::Envelope(to, data) => self.links.send_envelope(&to, data),
            Output::Tell(to, msg) => self.links.send(&to, msg),
            Output::TellLeader(leader, msg) => self.links.send_or_wait(&leader, msg),
            Output::TellAll(msg) => self.links.send_all(&msg),
            Output::ForgetWaiting => self.links.forget_waiting(),
            Output::Hello(hello) => self.links.set_hello(hello),
            Output::Dial(name, addrs) => self.links.dial(name, addrs),
            Output::HangUp(session) => self.links.hang_up(session),
            Output::Reply(session, msg) => self.links.reply(session, msg),
            Output::Send(client, msg) => host.send(client, msg),
            Output::Close(client) => host.close(client),
            Output::Quorum(info) => host.quorum_changed(&info),
            Output::Own(effect) => host.carry_out(effect),
            Output::Log(LogLevel::Error, line) => tracing::warn!("{line}"),
            Output::Log(LogLevel::Info, line) => tracing::info!("{line}"),
            Output::Log(LogLevel::Debug, line) => tracing::debug!("{line}"),
            Output::Broken(why) => self.broken(why),
        }
    }

    fn broken(&self, why: String) {
        self.broken.borrow_mut().get_or_insert(why);
        self.wake.notify_one();
    }

    fn open_view(&self, number: u64) {
        let Some(db) = self.writer.borrow().as_ref().map(Writer::db) else { return };
        match View::open(db, number, self.viewed.clone()) {
            Ok(view) => drop(self.view.replace(Some(view))),
            Err(e) => self.broken(format!("no view of the store: {e}")),
        }
    }

    /// A session that we opened is ready.
    pub fn connected(&self, conn: &Connection) {
        if let Some(name) = self.links.connected(conn) {
            tracing::debug!("session with {name} is ready");
            self.push(Input::Reached(name));
        }
    }

    /// A holder of the members' key opened a session.
    pub fn accepted(&self, conn: &Connection) {
        self.links.accepted(conn);
    }

    /// A message came. Gives it back when its session is none that [`RaftGroup::accepted`] was told of.
    pub fn heard(&self, conn: &Connection, msg: Message) -> Option<Message> {
        if msg.header.kind == Retired::KIND
            && let (Some(by), Ok(notice)) = (self.links.name_of(conn), msg.decode())
        {
            self.push(Input::Retired(by, notice));
            return None;
        }
        if !self.links.is_heard(conn) {
            return Some(msg);
        }

        self.push(Input::Heard(conn.id(), msg));
        None
    }

    /// A session ended by itself. False when it was none between members.
    pub fn reset(&self, conn: &Connection) -> bool {
        match self.links.reset(conn) {
            Ended::Dialed(name) => self.push(Input::Lost(name)),
            Ended::Heard => self.push(Input::Left(conn.id())),
            Ended::Nothing => {}
            Ended::Other => return false,
        }

        true
    }

    /// Keeps the quorum's time, the store's reports and the sessions going. Ends when this member can take no
    /// part any more: then its process must end, by way of [`store::restart_if_damaged`]. To be called once.
    pub async fn run(&self) -> anyhow::Error {
        let error = self.run_until_failure().await;
        let damage = self.writer.borrow().as_ref().and_then(Writer::damage);
        if damage.is_none() && !self.is_condemned.get() {
            return error;
        }

        // The mark must be durable before the restart.
        self.close();
        damage.map_or(error, anyhow::Error::msg).context(NeedsRepair)
    }

    async fn run_until_failure(&self) -> anyhow::Error {
        let reports = self.reports.borrow_mut().take();
        let views = self.views.borrow_mut().take();
        let Some((mut reports, mut views)) = reports.zip(views) else {
            return anyhow!("this member runs already");
        };

        let mut links = interval(links::TICK);
        links.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let deadline = self.deadline();
            self.armed.set(Some(deadline));
            let pieces = self.links.send_pieces();
            tokio::select! {
                w = reports.recv() => match w {
                    Some(Ok(Written::Persisted(token))) => self.push(Input::Persisted(token)),
                    Some(Ok(Written::Applied(index))) => {
                        self.stored.send_replace(index);
                        self.push(Input::Applied(index));
                    }
                    Some(Ok(Written::Staged(transfer, sum))) => self.push(Input::Staged(transfer, sum)),
                    Some(Ok(Written::Restored(keys))) => self.push(Input::Restored(keys)),
                    Some(Ok(Written::Scrubbed(round, checked))) => self.push(Input::Scrubbed(round, checked)),
                    // What is on disk is unknown after a failed write: nothing may be promised any more.
                    Some(Err(e)) => return e.context("the store failed"),
                    None => return anyhow!("the store's thread is gone"),
                },
                Some(v) = views.recv() => match v {
                    Ok(ViewRead::Open(transfer, index, sum)) => {
                        self.push(Input::Viewed { transfer, index, sum });
                    }
                    Ok(ViewRead::Part(to, part)) => self.links.send(&to, message(&part)),
                    Err(e) => return e.context("the store cannot be read"),
                },
                () = sleep_until(deadline.into()) => self.push(Input::Tick),
                () = self.wake.notified() => {}
                () = sleep(PIECE_PAUSE), if pieces => {}
                _ = links.tick() => {
                    let Some(host) = self.host() else { return anyhow!("the program is gone") };
                    for name in self.links.tick(host.now()) {
                        self.push(Input::Lost(name));
                    }
                }
            }

            if let Some(why) = &*self.broken.borrow() {
                return anyhow!("this member takes no part any more: {why}");
            }
        }
    }
}

/// Access for tests of a program.
#[cfg(feature = "testing")]
impl<M: Machine> RaftGroup<M> {
    /// The quorum is taken to be like this; the machine is told.
    pub fn set_info(&self, info: QuorumInfo) {
        self.member.borrow_mut().set_info(info.clone());
        self.event(Event::Quorum(info));
    }

    /// The messages that wait for a member that cannot be reached.
    pub fn waiting_for(&self, name: &str) -> Vec<Message> {
        self.links.waiting_for(name)
    }

    /// As if it had been sent.
    pub fn forget_waiting(&self) {
        self.links.forget_waiting();
    }

    /// True when nothing is left to be handled.
    pub fn is_settled(&self) -> bool {
        self.turns.is_idle()
    }
}
