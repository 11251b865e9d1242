//! [`World`]: tasks, a clock, and an OSD for each pool behind a network that keeps no order.

use crate::changes::{ChangeLog, ObjectChange};
use crate::faults::{Faults, Lasting};
use bytes::Bytes;
use messages::osd_op::OpReply;
use messages::{OpCode, OsdFlags, OsdOp};
use osd_ops::testing::Harness;
use rados_core::{Answer, Ask};
use rng::Rng;
use s3_store::records::{Config, FORMAT, STANDARD};
use s3_store::registry::{Update, key};
use s3_store::{Io, LocalFuture, Store, Tuning};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::{Rc, Weak};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use testkit::Agenda;
use types::{Errno, HObject, PoolId, Utime};

/// Of the registry and the indexes.
pub const INDEX_POOL: PoolId = PoolId(1);
/// Of blobs.
pub const DATA_POOL: PoolId = PoolId(2);
pub(crate) const MS: u64 = 1_000_000;
pub(crate) const SECOND: u64 = 1000 * MS;
/// The longest delay of a request, and the longest usual stall. It outlasts a lease.
pub(crate) const DELAY_MAX: u64 = 60;
const START: u64 = 1_798_000_000 * SECOND;

struct Ready(u64, Arc<Mutex<VecDeque<u64>>>);

impl Wake for Ready {
    fn wake(self: Arc<Self>) {
        self.1.lock().expect("one thread").push_back(self.0);
    }
}

/// An event, and the process that must be there for it.
type Event = (Option<Rc<Process>>, Box<dyn FnOnce()>);

/// One incarnation of a gateway.
pub(crate) struct Process {
    world: Weak<World>,
    id: u64,
    /// Its clock is ahead by so many nanoseconds.
    pub skew: Cell<i64>,
    resends: Cell<u64>,
    is_dead: Cell<bool>,
    pub stalled_until: Cell<u64>,
}

/// A client's operation, which learns when one of its requests has met a stalled object.
#[derive(Default)]
struct Caller {
    is_stalled: Cell<bool>,
    waker: Cell<Option<Waker>>,
}

/// A request on its way.
struct Flight {
    process: Rc<Process>,
    caller: Option<Rc<Caller>>,
    request: Ask,
    then: Box<dyn FnOnce(Answer)>,
}

pub struct World {
    now: Cell<u64>,
    /// Clocks have jumped by so much.
    jumped: Cell<u64>,
    pub(crate) rng: RefCell<Rng>,
    pub(crate) has_faults: Cell<bool>,
    pub(crate) faults: Cell<Faults>,
    /// The lasting faults that have begun.
    pub(crate) lasting: Cell<Lasting>,
    /// Requests that wait for the end of those.
    stalled: RefCell<Vec<Flight>>,
    /// The operation that is being polled.
    caller: RefCell<Option<Rc<Caller>>>,
    /// Requests to each pool wait until then.
    pub(crate) inactive_until: [Cell<u64>; 2],
    /// Requests that an OSD has still to run.
    pub(crate) in_flight: Cell<u64>,
    /// Writes that an OSD has run a second time.
    pub(crate) replays: Cell<u64>,
    /// Requests that the OSDs have run.
    pub served: Cell<u64>,
    /// Every pool says that it is full.
    pub is_full: Cell<bool>,
    /// The format level in use.
    pub storage_level: Cell<u16>,
    pub(crate) changes: RefCell<ChangeLog>,
    /// The last change whose answer was lost, until a client takes it as its target.
    pub(crate) unanswered: Cell<Option<ObjectChange>>,
    /// Blobs that a collector has begun to release.
    released: RefCell<BTreeSet<String>>,
    agenda: RefCell<Agenda<Event>>,
    /// With their processes.
    tasks: RefCell<BTreeMap<u64, (u64, LocalFuture<'static, ()>)>>,
    ready: Arc<Mutex<VecDeque<u64>>>,
    ids: Cell<u64>,
    pools: RefCell<[Harness; 2]>,
}

impl World {
    /// With a prepared store, and without faults.
    pub fn new(seed: u64) -> Rc<World> {
        let (now, jumped, has_faults, is_full, agenda, tasks, ready, ids, pools) = Default::default();
        let world = Rc::new(World {
            now,
            jumped,
            rng: Rng::new(seed).into(),
            has_faults,
            faults: Cell::default(),
            lasting: Cell::default(),
            stalled: RefCell::default(),
            caller: RefCell::default(),
            inactive_until: Default::default(),
            in_flight: Cell::default(),
            replays: Cell::default(),
            served: Cell::default(),
            is_full,
            storage_level: 4.into(),
            changes: RefCell::default(),
            unanswered: Cell::default(),
            released: RefCell::default(),
            agenda,
            tasks,
            ready,
            ids,
            pools,
        });

        let store = world.store(Tuning::default());
        world.block_on(async move {
            let config = Config {
                format: FORMAT,
                classes: [(STANDARD.to_owned(), DATA_POOL.0)].into(),
                ..Config::default()
            };

            let prepare = async |update: &mut Update<'_>| {
                update.put(key::CONFIG, &config);
                Ok::<_, s3_store::Error>(())
            };
            store.registry.update(prepare).await.expect("an empty pool takes it");
        });
        world
    }

    fn next_id(&self) -> u64 {
        self.ids.replace(self.ids.get() + 1)
    }

    /// Counts events, so that no two have one time.
    pub(crate) fn tick(&self) -> u64 {
        self.next_id()
    }

    pub(crate) fn now(&self) -> u64 {
        self.now.get()
    }

    pub(crate) fn below(&self, limit: u64) -> u64 {
        self.rng.borrow_mut().below(limit)
    }

    pub(crate) fn process(self: &Rc<Self>, skew: i64) -> Rc<Process> {
        Rc::new(Process {
            world: Rc::downgrade(self),
            id: self.next_id(),
            skew: skew.into(),
            resends: 0.into(),
            is_dead: false.into(),
            stalled_until: 0.into(),
        })
    }

    /// The store of a new gateway that never fails.
    pub fn store(self: &Rc<Self>, tuning: Tuning) -> Store {
        Store::new(Rc::new(Handle(self.process(0))), INDEX_POOL, tuning)
    }

    /// Its requests that are under way still arrive.
    pub(crate) fn kill(&self, process: &Process) {
        process.is_dead.set(true);
        let (dead, alive): (BTreeMap<_, _>, _) =
            self.tasks.take().into_iter().partition(|(_, (owner, _))| *owner == process.id);
        self.tasks.replace(alive);
        drop(dead);
    }

    /// Drops all tasks and events, which hold the world in turn.
    pub(crate) fn end(&self) {
        while !self.tasks.borrow().is_empty() {
            drop(self.tasks.take());
        }
        drop(self.agenda.take());
        drop(self.stalled.take());
    }

    pub(crate) fn end_lasting_faults(&self) {
        self.lasting.take();
        for flight in self.stalled.take() {
            self.after(self.delay(), None, move || flight.arrive());
        }
    }

    /// Runs an operation. `None` if it needs a stalled object: its client then hangs up.
    pub(crate) async fn unless_stalled<T>(&self, operation: impl Future<Output = T>) -> Option<T> {
        let caller = Rc::new(Caller::default());
        let mut operation = std::pin::pin!(operation);
        std::future::poll_fn(|cx| {
            if caller.is_stalled.get() {
                return Poll::Ready(None);
            }
            caller.waker.set(Some(cx.waker().clone()));

            self.caller.replace(Some(caller.clone()));
            let result = operation.as_mut().poll(cx);
            self.caller.take();
            result.map(Some)
        })
        .await
    }

    /// Sets all clocks ahead.
    pub fn jump(&self, seconds: u64) {
        self.jumped.set(self.jumped.get() + seconds * SECOND);
    }

    fn clock(&self, skew: i64) -> Utime {
        Utime::from_nanos((START + self.jumped.get() + self.now.get()).saturating_add_signed(skew))
    }

    fn delay(&self) -> u64 {
        match self.below(if self.has_faults.get() { 1000 } else { 900 }) {
            998.. => self.below(DELAY_MAX * SECOND),
            950.. => self.below(100 * MS),
            _ => self.below(2 * MS),
        }
    }

    fn after(&self, delay: u64, process: Option<Rc<Process>>, event: impl FnOnce() + 'static) {
        self.agenda.borrow_mut().add(self.now.get() + delay, (process, Box::new(event)));
    }

    /// The names of a pool's objects.
    pub fn objects(&self, pool: PoolId) -> Vec<String> {
        self.pools.borrow()[pool.0 as usize - 1]
            .objects()
            .iter()
            .map(|object| String::from_utf8_lossy(&object.name).into_owned())
            .collect()
    }

    /// Runs a request at once.
    pub fn serve(&self, request: &Ask) -> Answer {
        self.served.set(self.served.get() + 1);
        let pool = request.object.locator.pool;
        if request.ops.first().is_some_and(|op| op.code == OpCode::PGNLS) {
            let mut e = denc::Encoder::new(denc::Features::ALL);
            let listed: Vec<_> = self.objects(pool).into_iter().map(|name| ("", (name, ""))).collect();
            e.versioned(1, 1, |e| e.put(&(HObject::MAX, listed)));
            return Answer {
                ops: vec![OpReply { op: OsdOp::new(OpCode::PGNLS).with_data(e.finish()), rval: 0 }],
                ..Answer::default()
            };
        }

        let harness = &mut self.pools.borrow_mut()[pool.0 as usize - 1];
        let skew = if pool == DATA_POOL { self.faults.get().data_skew } else { 0 };
        harness.now = self.clock(skew * SECOND as i64);
        harness.flags = request.flags;

        let outcome = harness.run(&String::from_utf8_lossy(&request.object.name), &request.ops);
        if outcome.result >= 0 {
            self.changes.borrow_mut().record(request);
        }
        if pool == DATA_POOL && self.has_faults.get() {
            self.check_not_released(request, outcome.result);
        }

        let reply =
            |(op, (rval, data)): (&OsdOp, (i32, Bytes))| OpReply { op: op.clone().with_data(data), rval };
        let ops =
            request.ops.iter().zip(outcome.ops.into_iter().map(|op| (op.rval, op.out))).map(reply).collect();
        Answer { result: outcome.result, ops, user_version: outcome.user_version, by_replica: false }
    }

    /// No chunk may be written behind a collector, which would leave it as an orphan or remove it later.
    fn check_not_released(&self, request: &Ask, result: i32) {
        let name = String::from_utf8_lossy(&request.object.name);
        let Some((blob, _)) = name.rsplit_once('.') else { return };

        for op in &request.ops {
            if op.code == OpCode::CALL && op.data.starts_with(b"s3release") {
                self.released.borrow_mut().insert(blob.to_owned());
            } else if op.code == OpCode::WRITEFULL && result >= 0 {
                assert!(!self.released.borrow().contains(blob), "{name} is written behind its collector");
            }
        }
    }

    fn spawn(&self, owner: u64, task: LocalFuture<'static, ()>) {
        let id = self.next_id();
        self.tasks.borrow_mut().insert(id, (owner, task));
        self.ready.lock().expect("one thread").push_back(id);
    }

    fn poll_ready(&self) {
        let next = || self.ready.lock().expect("one thread").pop_front();
        while let Some(id) = next() {
            let Some((owner, mut task)) = self.tasks.borrow_mut().remove(&id) else { continue };
            let waker = Waker::from(Arc::new(Ready(id, self.ready.clone())));
            if task.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() {
                self.tasks.borrow_mut().insert(id, (owner, task));
            }
        }
    }

    /// Runs until a task has ended. It panics if that takes three simulated hours.
    pub fn block_on<T: 'static>(&self, task: impl Future<Output = T> + 'static) -> T {
        let result = Rc::new(Cell::new(None));
        let end = self.now.get() + 3 * 3600 * SECOND;
        let slot = result.clone();
        self.spawn(u64::MAX, Box::pin(async move { slot.set(Some(task.await)) }));

        loop {
            self.poll_ready();
            if let Some(result) = result.take() {
                return result;
            }

            let (at, (process, event)) = self.agenda.borrow_mut().next_until(end).expect("the task ends");
            self.now.set(at);
            match process {
                Some(process) if process.is_dead.get() => {}
                Some(process) if process.stalled_until.get() > at => {
                    self.after(process.stalled_until.get() - at, Some(process), event)
                }
                _ => event(),
            }
        }
    }
}

impl Process {
    fn world(&self) -> Rc<World> {
        self.world.upgrade().expect("only the world runs tasks")
    }
}

impl Flight {
    fn send(self) {
        let world = self.process.world();
        world.in_flight.update(|count| count + 1);
        world.after(world.delay(), None, move || self.arrive());
    }

    /// It reaches its pool.
    fn arrive(self) {
        let world = self.process.world();
        if world.lasting.get().is_stalled(&self.request.object) {
            return self.stall();
        }

        let inactive_until = world.inactive_until[self.request.object.locator.pool.0 as usize - 1].get();
        if inactive_until > world.now() {
            let wait = inactive_until - world.now() + world.delay();
            return world.after(wait, None, move || self.arrive());
        }
        world.in_flight.update(|count| count - 1);

        let may_be_lost =
            world.has_faults.get() && world.faults.get().resends && self.request.flags.has(OsdFlags::WRITE);
        if may_be_lost && world.below(25) == 0 {
            return self.lose_session();
        }

        let Flight { process, request, then, .. } = self;
        let answer = world.serve(&request);
        world.after(world.delay(), Some(process), move || then(answer));
    }

    fn stall(self) {
        if let Some(caller) = &self.caller {
            caller.is_stalled.set(true);
            if let Some(waker) = caller.waker.take() {
                waker.wake();
            }
        }

        let world = self.process.world();
        world.stalled.borrow_mut().push(self);
    }

    /// The request or its answer is lost. By the time of the resend, the OSD has forgotten it.
    fn lose_session(self) {
        let world = self.process.world();
        let has_run = world.below(4) > 0 && world.serve(&self.request).result >= 0;
        if has_run && let Some((_, change)) = ObjectChange::of(&self.request) {
            world.unanswered.set(Some(change));
        }

        let longest = if world.below(10) == 0 { DELAY_MAX * SECOND } else { SECOND };
        world.after(world.below(longest), Some(self.process.clone()), move || {
            self.process.world().replays.update(|count| count + u64::from(has_run));
            self.process.resends.update(|count| count + 1);
            self.send();
        });
    }
}

/// A process as a store's host.
pub(crate) struct Handle(pub Rc<Process>);

impl Handle {
    fn world(&self) -> Rc<World> {
        self.0.world()
    }

    /// Gives `then` the answer, or ETIMEDOUT if that does not come in time.
    fn with_timeout(&self, timeout: Duration, then: Box<dyn FnOnce(Answer)>) -> Box<dyn FnOnce(Answer)> {
        let slot = Rc::new(Cell::new(Some(then)));
        let finish = move |answer: Answer| {
            if let Some(then) = slot.take() {
                then(answer);
            }
        };

        let give_up = finish.clone();
        self.world().after(timeout.as_nanos() as u64, Some(self.0.clone()), move || {
            give_up(Answer { result: Errno::ETIMEDOUT.negated(), ..Answer::default() });
        });
        Box::new(finish)
    }
}

impl Io for Handle {
    fn send(&self, request: Ask, mut then: Box<dyn FnOnce(Answer)>) {
        if let Some(timeout) = request.timeout {
            then = self.with_timeout(timeout, then);
        }

        let caller = self.world().caller.borrow().clone();
        Flight { process: self.0.clone(), caller, request, then }.send();
    }

    fn resend_count(&self) -> u64 {
        self.0.resends.get()
    }

    fn is_full(&self, _: PoolId) -> bool {
        self.world().is_full.get()
    }

    fn storage_level(&self) -> LocalFuture<'_, Result<u16, Errno>> {
        Box::pin(std::future::ready(Ok(self.world().storage_level.get())))
    }

    fn time(&self) -> Utime {
        self.world().clock(self.0.skew.get())
    }

    fn draw(&self) -> u64 {
        self.world().rng.borrow_mut().next_u64()
    }

    fn pause(&self, time: Duration) -> LocalFuture<'_, ()> {
        let is_over = Rc::new(Cell::new(false));
        let mut is_set = false;
        Box::pin(std::future::poll_fn(move |cx| {
            if !std::mem::replace(&mut is_set, true) {
                let is_over = is_over.clone();
                let waker = cx.waker().clone();
                self.world().after(time.as_nanos() as u64, Some(self.0.clone()), move || {
                    is_over.set(true);
                    waker.wake();
                });
            }
            if is_over.get() { Poll::Ready(()) } else { Poll::Pending }
        }))
    }

    fn start(&self, task: LocalFuture<'static, ()>) {
        if let Some(world) = self.0.world.upgrade().filter(|_| !self.0.is_dead.get()) {
            world.spawn(self.0.id, task);
        }
    }
}
