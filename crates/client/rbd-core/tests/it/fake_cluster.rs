//! [`FakeCluster`]: a cluster in memory whose answers come late, and in any order that a seed gives.
//!
//! The OSDs' real operations run on it (`osd_ops::testing`). Requests on one object stay in order, as an OSD
//! keeps them. There are no notifies: one client is alone.

use bytes::Bytes;
use messages::osd_op::OpReply;
use messages::{MPoolOp, MPoolOpReply, Message, OpCode, OsdFlags};
use osd_ops::testing::Harness;
use rados_core::{Answer, Ask, AskId, Host, Object, Pool, Rados, WatchSender, Watched};
use rbd_core::sync::Slot;
use rng::Rng;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use types::osdmap::OsdMap;
use types::{Epoch, PoolId, SnapId, Utime};

type Task = Pin<Box<dyn Future<Output = ()>>>;

const OTHER_POOL: PoolId = PoolId(2);

pub struct Cluster {
    pub osd: Harness,
    pub snaps: u64,
    pub removed_snaps: Vec<SnapId>,
    pub writes: u32,
    /// No space is left even for changes of the trash.
    pub refuses_trash: bool,
    pub has_other_pool: bool,
}

/// A client's requests that bring an object its parent's bytes.
#[derive(Clone, Copy, Default)]
pub struct CopyUps {
    pub sent: usize,
    pub most_in_flight: usize,
}

fn is_copy_up(request: &Ask) -> bool {
    request.ops.iter().any(|op| op.code == OpCode::CALL && op.data.starts_with(b"rbdsparse_copyup"))
}

struct Inner {
    cluster: Rc<RefCell<Cluster>>,
    rng: RefCell<Rng>,
    pending: RefCell<VecDeque<(Ask, Slot<Answer>)>>,
    tasks: RefCell<Vec<Task>>,
    time: Cell<Utime>,
    options: RefCell<BTreeMap<String, String>>,
    /// Changes of data are answered when nothing else is asked.
    is_slow: Cell<bool>,
    watches: RefCell<Vec<WatchSender>>,
    copy_ups: Cell<CopyUps>,
}

/// A cluster in memory. Cloning clones the client's handle.
#[derive(Clone)]
pub struct FakeCluster(Rc<Inner>);

impl FakeCluster {
    pub fn new(seed: u64) -> FakeCluster {
        let cluster = Cluster {
            osd: Harness::new(),
            snaps: 0,
            removed_snaps: Vec::new(),
            writes: 0,
            refuses_trash: false,
            has_other_pool: true,
        };
        FakeCluster::client(Rc::new(RefCell::new(cluster)), seed)
    }

    fn client(cluster: Rc<RefCell<Cluster>>, seed: u64) -> FakeCluster {
        FakeCluster(Rc::new(Inner {
            cluster,
            rng: RefCell::new(Rng::new(seed)),
            pending: RefCell::default(),
            tasks: RefCell::default(),
            time: Cell::new(Utime::from_secs(1000)),
            options: RefCell::default(),
            is_slow: Cell::new(false),
            watches: RefCell::default(),
            copy_ups: Cell::default(),
        }))
    }

    /// A second client of the cluster. Its requests wait until it is run.
    pub fn another_client(&self) -> FakeCluster {
        FakeCluster::client(self.0.cluster.clone(), self.random())
    }

    /// The same in place of this one. What this one has not sent is lost.
    pub fn after_a_crash(&self) -> FakeCluster {
        self.0.tasks.take();
        self.0.pending.take();
        self.another_client()
    }

    pub fn pool(&self) -> Pool<FakeCluster> {
        Pool::new(self.clone(), PoolId(1))
    }

    pub fn other_pool(&self) -> Pool<FakeCluster> {
        Pool::new(self.clone(), OTHER_POOL)
    }

    /// A client of a copy of the cluster.
    pub fn fork(&self, seed: u64) -> FakeCluster {
        let cluster = self.0.cluster.borrow();
        let Harness { version, last_user_version, full, .. } = cluster.osd;
        let store = cluster.osd.store.clone();
        let osd = Harness { store, version, last_user_version, full, ..Harness::new() };
        let copy = Cluster { osd, removed_snaps: cluster.removed_snaps.clone(), ..*cluster };
        FakeCluster::client(Rc::new(RefCell::new(copy)), seed)
    }

    /// Runs a future until the cluster has seen so many more changes; `None` when it has not ended by then.
    pub fn run_for<T>(&self, writes: u32, work: impl Future<Output = T>) -> Option<T> {
        let end = self.writes() + writes;
        let death =
            std::future::poll_fn(|_| if self.writes() < end { Poll::Pending } else { Poll::Ready(()) });
        self.run(rbd_core::sync::within(death, work))
    }

    /// Drops the clones that only removed snapshots need.
    pub fn trim(&self) {
        let Cluster { osd, removed_snaps, .. } = &mut *self.0.cluster.borrow_mut();
        removed_snaps.iter().for_each(|snap| osd.trim(*snap, &|s| removed_snaps.contains(&s)));
    }

    /// From now on, changes of data wait for all other requests.
    pub fn slow_down(&self) {
        self.0.is_slow.set(true);
    }

    /// From now on, the pools refuse all that takes space.
    pub fn fill(&self) {
        self.0.cluster.borrow_mut().osd.full = osd_ops::PoolFull::Quota;
    }

    /// From now on, changes of the trash get ENOSPC.
    pub fn refuse_trash(&self) {
        self.0.cluster.borrow_mut().refuses_trash = true;
    }

    pub fn delete_other_pool(&self) {
        self.0.cluster.borrow_mut().has_other_pool = false;
    }

    /// Moves this client's clock forward.
    pub fn advance(&self, seconds: u32) {
        self.0.time.set(self.0.time.get() + Duration::from_secs(seconds.into()));
    }

    /// All open images of this client hear this. Their own notifies reach nobody.
    pub async fn deliver(&self, news: rbd_core::notify::News) {
        for watch in self.0.watches.borrow().iter() {
            watch.send(rados_core::WatchEvent::Notified { notify: 1, by: 1, payload: news.write() });
        }
        // Their tasks run while a request is under way.
        let _ = self.pool().stat("any").await;
    }

    /// Sets an option of the client.
    pub fn set_option(&self, name: &str, value: &str) {
        self.0.options.borrow_mut().insert(name.to_owned(), value.to_owned());
    }

    /// Names of all objects.
    pub fn objects(&self) -> Vec<String> {
        let all = self.0.cluster.borrow().osd.objects();
        all.iter().map(|o| String::from_utf8_lossy(&o.name).into_owned()).collect()
    }

    /// Requests that changed something.
    pub fn writes(&self) -> u32 {
        self.0.cluster.borrow().writes
    }

    pub fn copy_ups(&self) -> CopyUps {
        self.0.copy_ups.get()
    }

    fn count_copy_up(&self) {
        let others = self.0.pending.borrow().iter().filter(|(request, _)| is_copy_up(request)).count();
        let CopyUps { sent, most_in_flight } = self.copy_ups();
        self.0.copy_ups.set(CopyUps { sent: sent + 1, most_in_flight: most_in_flight.max(others + 1) });
    }

    /// Runs one future, with the tasks beside it, and answers requests now and then.
    pub fn run<T>(&self, work: impl Future<Output = T>) -> T {
        FakeCluster::run_all(&[self], work)
    }

    /// The same for one that asks another cluster, too.
    pub fn run_beside<T>(&self, other: &FakeCluster, work: impl Future<Output = T>) -> T {
        FakeCluster::run_all(&[self, other], work)
    }

    fn run_all<T>(clients: &[&FakeCluster], work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        let mut cx = Context::from_waker(Waker::noop());
        for _ in 0..1_000_000 {
            if let Poll::Ready(t) = work.as_mut().poll(&mut cx) {
                return t;
            }

            for cluster in clients {
                let tasks = cluster.0.tasks.take();
                let poll = |mut t: Task| t.as_mut().poll(&mut cx).is_pending().then_some(t);
                let still: Vec<Task> = tasks.into_iter().filter_map(poll).collect();
                cluster.0.tasks.borrow_mut().extend(still);
                cluster.answer_one();
            }
        }

        panic!("nothing moves any more");
    }

    fn answer_one(&self) {
        let (request, slot) = {
            let mut pending = self.0.pending.borrow_mut();
            if pending.is_empty() {
                return;
            }

            let is_slow = |(a, _): &(Ask, Slot<Answer>)| {
                a.flags.has(messages::OsdFlags::WRITE) && a.object.name.starts_with(b"rbd_data")
            };
            let quick = if self.0.is_slow.get() { pending.iter().position(|a| !is_slow(a)) } else { None };
            let any = quick.unwrap_or_else(|| self.0.rng.borrow_mut().index(pending.len()));

            // (The object's oldest request is first.)
            let first = pending.iter().position(|(a, _)| a.object == pending[any].0.object);
            pending.remove(first.unwrap_or(any)).expect("it is there")
        };
        slot.give(self.0.cluster.borrow_mut().answer(request));
    }
}

impl Cluster {
    /// The results of the class calls of a change, each without the calls before it. On stock's OSDs no call
    /// sees the keys that another call of the same request has written. On ours it does.
    fn lone_calls(&self, name: &str, request: &Ask) -> Vec<i32> {
        let is_call = |op: &messages::OsdOp| op.code == OpCode::CALL;
        let calls: Vec<usize> = (0..request.ops.len()).filter(|i| is_call(&request.ops[*i])).collect();
        if calls.len() < 2 || !request.flags.has(OsdFlags::WRITE) {
            return Vec::new();
        }

        let alone = |i: &usize| {
            let before = request.ops[..*i].iter().filter(|op| !is_call(op));
            let ops: Vec<_> = before.chain([&request.ops[*i]]).cloned().collect();
            let store = self.osd.store.clone();
            let snapc = request.snapc.clone();
            let version = self.osd.version;
            let flags = request.flags;
            Harness { store, snapc, version, flags, ..Harness::new() }.run_at(name, request.snap, &ops).result
        };
        calls.iter().map(alone).collect()
    }

    fn answer(&mut self, mut request: Ask) -> Answer {
        // Stock's OSDs order a ping as a write. They drop one that was sent before the pool became full, and
        // no client resends a read for that.
        let has_watch_op = request.ops.iter().any(|op| op.code == OpCode::WATCH);
        assert!(!has_watch_op || request.flags.has(OsdFlags::FULL_TRY), "stock's OSDs may drop this");

        // The OSD does not hear of watches here, so it could not answer their pings.
        request.ops.retain(|op| op.code != OpCode::WATCH);
        if request.ops.is_empty() {
            return Answer::default();
        }

        if request.object.locator.pool == OTHER_POOL && !self.has_other_pool {
            return Answer { result: types::Errno::ENOENT.negated(), ..Answer::default() };
        }

        let name = std::str::from_utf8(&request.object.name).expect("names of images are text");
        let name = &if request.object.locator.pool == OTHER_POOL {
            format!("other/{name}")
        } else {
            name.to_owned()
        };
        if self.refuses_trash && name == "rbd_trash" && request.flags.has(OsdFlags::WRITE) {
            return Answer { result: types::Errno::ENOSPC.negated(), ..Answer::default() };
        }

        let lone = self.lone_calls(name, &request);
        self.osd.snapc = request.snapc;
        self.osd.flags = request.flags;
        let done = self.osd.run_at(name, request.snap, &request.ops);
        if done.result >= 0 {
            assert!(lone.iter().all(|r| *r >= 0), "stock's OSDs refuse this: {lone:?} {:?}", request.ops);
        }
        self.writes += u32::from(done.write);
        let reply = |(op, out): (messages::OsdOp, osd_ops::OpResult)| OpReply {
            op: messages::OsdOp { data: out.out, ..op },
            rval: out.rval,
        };
        Answer {
            result: done.result,
            ops: request.ops.into_iter().zip(done.ops).map(reply).collect(),
            user_version: done.user_version,
            by_replica: false,
        }
    }
}

impl Rados for FakeCluster {
    async fn ask(&self, request: Ask) -> Answer {
        if is_copy_up(&request) {
            self.count_copy_up();
        }

        let slot = Slot::default();
        self.0.pending.borrow_mut().push_back((request, slot.clone()));
        slot.take().await
    }

    async fn ask_mon(&self, msg: Message) -> Message {
        let op: MPoolOp = msg.decode().expect("only snapshots are asked for");
        let mut cluster = self.0.cluster.borrow_mut();
        cluster.snaps += 1;
        if op.snapid != SnapId(0) {
            cluster.removed_snaps.push(op.snapid);
        }

        let data = Bytes::copy_from_slice(&cluster.snaps.to_le_bytes());
        let reply = MPoolOpReply { response_data: Some(data), ..MPoolOpReply::default() };
        Message::new(&reply, denc::Features::ALL)
    }

    fn map(&self) -> Arc<OsdMap> {
        let mut pools = BTreeMap::from([(PoolId(1), Arc::default())]);
        if self.0.cluster.borrow().has_other_pool {
            pools.insert(OTHER_POOL, Arc::default());
        }
        Arc::new(OsdMap { pools: Arc::new(pools), ..OsdMap::default() })
    }

    async fn await_map(&self, _: Option<Epoch>) {}

    async fn watch(&self, _: Object, _: Duration) -> Result<Watched, types::Errno> {
        let events = WatchSender::default();
        self.0.watches.borrow_mut().push(events.clone());
        Ok(events.watched(AskId(1)))
    }

    fn forget(&self, _: AskId) {}

    async fn notify(&self, _: Object, _: Bytes, _: Duration) -> Answer {
        Answer::default()
    }

    fn global_id(&self) -> u64 {
        4100
    }

    fn random(&self) -> u64 {
        self.0.rng.borrow_mut().next_u64()
    }

    fn now(&self) -> Utime {
        self.0.time.set(self.0.time.get() + Duration::from_millis(1));
        self.0.time.get()
    }

    /// Lets the other tasks run once.
    fn sleep(&self, _: Duration) -> impl Future<Output = ()> {
        let mut has_waited = false;
        poll_fn(
            move |_| if std::mem::replace(&mut has_waited, true) { Poll::Ready(()) } else { Poll::Pending },
        )
    }
}

impl Host for FakeCluster {
    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.0.tasks.borrow_mut().push(Box::pin(task));
    }

    fn option(&self, name: &str) -> String {
        let usual = || types::options::find(name).map_or_else(String::new, |o| o.default.to_owned());
        self.0.options.borrow().get(name).cloned().unwrap_or_else(usual)
    }
}
