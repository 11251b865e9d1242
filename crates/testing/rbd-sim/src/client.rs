//! [`Client`]: one process with its way to the cluster. It keeps its watches alive as `rados-core` does.

use crate::faults::{Fault, Outage};
use crate::tasks::Tasks;
use crate::world::{Event, World};
use bytes::Bytes;
use denc::{Encoder, Features};
use messages::ops::{Watch as WatchArgs, watch_op};
use messages::osd::watch_event;
use messages::osd_op::OpReply;
use messages::{MWatchNotify, Message, OpCode, OsdFlags, OsdOp};
use osd_ops::SessionId;
use rados_core::{Answer, Ask, AskId, Host, Object, Pool, Rados, WatchEvent, WatchSender, Watched};
use rbd_core::sync::Slot;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use types::osdmap::OsdMap;
use types::{AddrType, EntityAddr, EntityName, Epoch, Errno, PoolId, Utime};

const PING_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) enum Request {
    Op(Ask, Slot<Answer>),
    Monitor(Message, Slot<Message>),
}

pub(crate) enum Delivery {
    Answer(Answer, Slot<Answer>),
    Monitor(Message, Slot<Message>),
    Watch(SessionId, MWatchNotify),
    Timer(Slot<()>),
}

struct Process {
    world: Rc<World>,
    global_id: u64,
    tasks: Tasks,
    fault: Cell<Option<Fault>>,
    /// It has asked a lost site.
    is_stuck: Cell<bool>,
    /// Sessions with the OSD that have ended.
    closed_sessions: Cell<u64>,
    must_reconnect: Cell<bool>,
    /// What waits for the end of a fault.
    outbox: RefCell<VecDeque<Request>>,
    inbox: RefCell<VecDeque<Delivery>>,
    /// When each object's last request arrives, and its last answer. Neither overtakes another.
    last_request: RefCell<BTreeMap<Bytes, u64>>,
    last_answer: RefCell<BTreeMap<Bytes, u64>>,
    last_cookie: Cell<u64>,
    watches: RefCell<BTreeMap<u64, (Object, WatchSender)>>,
    notifies: RefCell<BTreeMap<u64, (Ask, Slot<Answer>)>>,
}

/// Cloning clones the handle.
#[derive(Clone)]
pub(crate) struct Client(Rc<Process>);

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name().fmt(f)
    }
}

impl Client {
    /// Starts a process that runs `main`.
    pub fn start<F>(world: &Rc<World>, global_id: u64, main: impl FnOnce(Client) -> F) -> Client
    where
        F: Future<Output = ()> + 'static,
    {
        let client = Client(Rc::new(Process {
            world: world.clone(),
            global_id,
            tasks: Tasks::default(),
            fault: Cell::new(None),
            is_stuck: Cell::new(false),
            closed_sessions: Cell::new(0),
            must_reconnect: Cell::new(false),
            outbox: RefCell::default(),
            inbox: RefCell::default(),
            last_request: RefCell::default(),
            last_answer: RefCell::default(),
            last_cookie: Cell::new(0),
            watches: RefCell::default(),
            notifies: RefCell::default(),
        }));

        world.clients.borrow_mut().insert(global_id, client.clone());
        client.spawn(main(client.clone()));
        client.run();
        client
    }

    pub fn world(&self) -> &Rc<World> {
        &self.0.world
    }

    pub fn pool(&self, site: PoolId) -> Pool<Client> {
        Pool::new(self.clone(), site)
    }

    pub fn name(&self) -> EntityName {
        EntityName::client(self.0.global_id)
    }

    pub fn addr(&self) -> EntityAddr {
        EntityAddr::new(AddrType::Any, SocketAddr::from(([127, 0, 0, 1], 0)), self.0.global_id as u32)
    }

    pub fn session(&self) -> SessionId {
        SessionId(self.0.global_id << 16 | self.0.closed_sessions.get())
    }

    pub fn is_dead(&self) -> bool {
        self.0.fault.get() == Some(Fault::Death)
    }

    pub fn is_stuck(&self) -> bool {
        self.0.is_stuck.get()
    }

    pub fn get_stuck(&self) {
        self.0.is_stuck.set(true);
    }

    fn run(&self) {
        self.0.tasks.run();
        if self.is_dead() {
            self.kill();
        }
    }

    // ---- the network --------------------------------------------------------------------------------------

    fn send(&self, request: Request) {
        let world = self.world();
        match self.0.fault.get() {
            None => {}
            Some(Fault::Death) => return,
            // A frozen process ends the step that it is in. One that is cut off goes on until it must wait.
            Some(Fault::Freeze) => return self.transmit(request),
            Some(Fault::CutOff) => return self.0.outbox.borrow_mut().push_back(request),
        }

        match world.draw(|rng| world.faults.draw(rng)) {
            None => self.transmit(request),
            Some(outage) => {
                self.suffer(&outage);
                self.send(request);
            }
        }
    }

    fn transmit(&self, request: Request) {
        let delay = match &request {
            Request::Op(ask, _) => self.delay_in_order(&self.0.last_request, ask.object.name.clone()),
            Request::Monitor(..) => self.world().latency(),
        };
        self.world().after(delay, Event::ToCluster(self.clone(), request));
    }

    pub fn deliver_in_order(&self, object: Bytes, delivery: Delivery) {
        let delay = self.delay_in_order(&self.0.last_answer, object);
        self.world().after(delay, Event::ToClient(self.clone(), delivery));
    }

    fn delay_in_order(&self, arrivals: &RefCell<BTreeMap<Bytes, u64>>, object: Bytes) -> u64 {
        let now = self.world().now.get();
        let mut arrivals = arrivals.borrow_mut();
        let arrival = arrivals.entry(object).or_default();

        *arrival = (now + self.world().latency()).max(*arrival);
        *arrival - now
    }

    pub fn receive(&self, delivery: Delivery) {
        match self.0.fault.get() {
            Some(Fault::Death) => return,
            Some(Fault::CutOff) if matches!(delivery, Delivery::Timer(_)) => {}
            Some(_) => return self.0.inbox.borrow_mut().push_back(delivery),
            None => {}
        }

        match delivery {
            Delivery::Answer(answer, slot) => slot.give(answer),
            Delivery::Monitor(reply, slot) => slot.give(reply),
            Delivery::Watch(session, msg) if session == self.session() => self.on_watch_event(msg),
            Delivery::Watch(..) => {}
            Delivery::Timer(slot) => slot.give(()),
        }
        self.run();
    }

    // ---- faults -------------------------------------------------------------------------------------------

    fn suffer(&self, outage: &Outage) {
        let world = self.world();
        let Outage { fault, duration, ends_session, is_endless } = outage;
        world.trace(|| format!("FAULT {self}: {fault:?} for {duration} ns, session ends: {ends_session}"));
        world.count(&format!("faults: {fault:?}"));

        self.0.fault.set(Some(*fault));
        if *is_endless && *fault != Fault::Death {
            world.count("faults: endless");
            world.after(*duration, Event::Vanishes(self.clone()));
        } else {
            world.after(*duration, Event::FaultEnds(self.clone()));
        }

        if *ends_session {
            self.close_session();
            self.0.must_reconnect.set(true);
        }
    }

    fn close_session(&self) {
        let world = self.world();
        world.osd.borrow_mut().watches.session_closed(world.utime(), self.session());
        self.0.closed_sessions.set(self.0.closed_sessions.get() + 1);
    }

    /// The fault has passed.
    pub fn recover(&self) {
        let world = self.world();

        if self.is_dead() {
            return self.kill();
        }

        let has_data = |request: &Request| matches!(request, Request::Op(ask, _) if changes_data(ask));
        if self.0.outbox.borrow().iter().any(has_data) {
            world.keep_fence_for_backlog(&self.addr());
        }

        world.trace(|| format!("{self} is back"));
        self.0.fault.set(None);
        for request in self.0.outbox.take() {
            self.transmit(request);
        }
        if self.0.must_reconnect.take() {
            self.reconnect();
        }

        for delivery in self.0.inbox.take() {
            self.receive(delivery);
        }
        self.run();
    }

    pub fn kill(&self) {
        if self.world().clients.borrow().contains_key(&self.0.global_id) {
            self.close_session();
        }
        self.vanish();
    }

    /// Ends the process, unknown to the OSD.
    pub fn vanish(&self) {
        self.0.fault.set(Some(Fault::Death));
        self.world().clients.borrow_mut().remove(&self.0.global_id);

        self.0.tasks.drop_all();
        self.0.outbox.take();
        self.0.inbox.take();
    }

    // ---- watches and notifies -----------------------------------------------------------------------------

    fn next_cookie(&self) -> u64 {
        self.0.last_cookie.set(self.0.last_cookie.get() + 1);
        self.0.last_cookie.get()
    }

    /// Sends at once, so that requests keep the order of the calls.
    fn submit(&self, ask: Ask) -> Slot<Answer> {
        let slot = Slot::default();
        self.send(Request::Op(ask, slot.clone()));
        slot
    }

    fn submit_watch_op(&self, object: &Object, cookie: u64, op: u8) -> Slot<Answer> {
        let mut request = OsdOp::new(OpCode::WATCH);
        request.set_watch(WatchArgs { cookie, op, ..WatchArgs::default() });

        let flags = if op == watch_op::PING { OsdFlags::READ } else { OsdFlags::WRITE };
        self.submit(Ask::new(object.clone(), flags, vec![request]))
    }

    async fn ping(self, object: Object, cookie: u64) {
        loop {
            self.sleep(PING_INTERVAL).await;
            if !self.0.watches.borrow().contains_key(&cookie) {
                return;
            }

            // Without a session, the OSD cannot know the watch.
            let session = (!self.0.must_reconnect.get()).then(|| self.session());
            let answer = self.submit_watch_op(&object, cookie, watch_op::PING).take().await;
            if session == Some(self.session()) {
                self.check_watch(cookie, &answer);
            }
        }
    }

    fn reconnect(&self) {
        let watches = self.0.watches.borrow().clone();
        for (cookie, (object, _)) in watches {
            let slot = self.submit_watch_op(&object, cookie, watch_op::RECONNECT);
            let client = self.clone();
            self.spawn(async move { client.check_watch(cookie, &slot.take().await) });
        }

        let cookies: Vec<u64> = self.0.notifies.borrow().keys().copied().collect();
        cookies.into_iter().for_each(|cookie| self.send_notify(cookie));
    }

    fn check_watch(&self, cookie: u64, answer: &Answer) {
        if answer.result < 0 {
            self.lose_watch(cookie, Errno::new(-answer.result));
        }
    }

    fn lose_watch(&self, cookie: u64, cause: Errno) {
        if let Some((_, events)) = self.0.watches.borrow_mut().remove(&cookie) {
            events.send(WatchEvent::Lost(cause));
            events.end();
        }
    }

    fn send_notify(&self, cookie: u64) {
        let ask = self.0.notifies.borrow()[&cookie].0.clone();
        let slot = self.submit(ask);

        let client = self.clone();
        self.spawn(async move {
            let answer = slot.take().await;
            if answer.result < 0 {
                client.end_notify(cookie, answer);
            }
        });
    }

    fn end_notify(&self, cookie: u64, answer: Answer) {
        if let Some((_, slot)) = self.0.notifies.borrow_mut().remove(&cookie) {
            slot.give(answer);
        }
    }

    fn on_watch_event(&self, msg: MWatchNotify) {
        match msg.opcode {
            watch_event::NOTIFY => {
                if let Some((_, events)) = self.0.watches.borrow().get(&msg.cookie) {
                    let notify = msg.notify_id;
                    events.send(WatchEvent::Notified { notify, by: msg.notifier_gid, payload: msg.payload });
                }
            }
            watch_event::NOTIFY_COMPLETE => {
                let reply =
                    OpReply { op: OsdOp::new(OpCode::NOTIFY).with_data(msg.data), rval: msg.return_code };
                self.end_notify(
                    msg.cookie,
                    Answer { result: msg.return_code, ops: vec![reply], ..Answer::default() },
                );
            }
            _ => self.lose_watch(msg.cookie, Errno::ENOTCONN),
        }
    }
}

fn changes_data(ask: &Ask) -> bool {
    ask.flags.has(OsdFlags::WRITE) && !ask.object.name.starts_with(b"rbd_header.")
}

impl Rados for Client {
    async fn ask(&self, request: Ask) -> Answer {
        self.submit(request).take().await
    }

    async fn ask_mon(&self, msg: Message) -> Message {
        let slot = Slot::default();
        self.send(Request::Monitor(msg, slot.clone()));
        slot.take().await
    }

    fn map(&self) -> Arc<OsdMap> {
        self.world().monitor.borrow().map.clone()
    }

    // The only OSD shares the monitor's state, so no map can be late.
    async fn await_map(&self, _: Option<Epoch>) {}

    async fn watch(&self, object: Object, _: Duration) -> Result<Watched, Errno> {
        let cookie = self.next_cookie();
        let events = WatchSender::default();
        let slot = self.submit_watch_op(&object, cookie, watch_op::WATCH);
        self.0.watches.borrow_mut().insert(cookie, (object.clone(), events.clone()));

        slot.take().await.checked().inspect_err(|_| self.forget(AskId(cookie)))?;
        self.spawn(self.clone().ping(object, cookie));
        Ok(events.watched(AskId(cookie)))
    }

    fn forget(&self, watch: AskId) {
        if let Some((_, events)) = self.0.watches.borrow_mut().remove(&watch.0) {
            events.end();
        }
    }

    async fn notify(&self, object: Object, payload: Bytes, timeout: Duration) -> Answer {
        let mut input = Encoder::new(Features::ALL);
        input.u32(1);
        input.u32(timeout.as_secs() as u32);
        input.blob(&payload);

        let cookie = self.next_cookie();
        let mut op = OsdOp::new(OpCode::NOTIFY).with_data(input.finish());
        op.set_notify_cookie(cookie);

        let slot = Slot::default();
        self.0
            .notifies
            .borrow_mut()
            .insert(cookie, (Ask::new(object, OsdFlags::READ, vec![op]), slot.clone()));
        self.send_notify(cookie);
        slot.take().await
    }

    fn global_id(&self) -> u64 {
        self.0.global_id
    }

    fn random(&self) -> u64 {
        self.world().draw(rng::Rng::next_u64)
    }

    fn now(&self) -> Utime {
        self.world().utime()
    }

    async fn sleep(&self, time: Duration) {
        let slot = Slot::default();
        self.world()
            .after(time.as_nanos() as u64, Event::ToClient(self.clone(), Delivery::Timer(slot.clone())));
        slot.take().await;
    }
}

impl Host for Client {
    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.0.tasks.spawn(Box::pin(task));
    }

    fn ask_then(&self, request: Ask, then: impl FnOnce(Answer) + 'static) {
        let slot = self.submit(request);
        self.spawn(async move { then(slot.take().await) });
    }
}
