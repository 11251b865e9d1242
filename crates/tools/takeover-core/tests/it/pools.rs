//! [`Lab`]: two pools on the OSD's own engine, with the monitors' part in snapshots, and a client that writes
//! between the requests of a copy.

use bytes::Bytes;
use denc::Features;
use messages::mon::pool_op;
use messages::osd_op::OpReply;
use messages::{Extent, MPoolOp, MPoolOpReply, MRemoveSnaps, Message, OpCode, OsdFlags, OsdOp, Payload};
use osd_ops::copy::{CopyCursor, CopyData};
use osd_ops::pgls::{PgOpEnv, execute_pg_ops, pg_bounds};
use osd_ops::testing::Harness;
use osd_ops::{Limits, OpResult};
use rados_core::op::Listed;
use rados_core::{Answer, Ask, AskId, Object, Op, Pool, Rados, Watched};
use rng::Rng;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use takeover_core::objects::{Ledger, LedgerError, Match};
use types::osdmap::OsdMap;
use types::pool::{PgPool, PoolSnapInfo, flag};
use types::{Epoch, Errno, HObject, IntervalSet, PgId, PoolId, SnapContext, SnapId, Utime};

pub const OLD: PoolId = PoolId(1);
pub const NEW: PoolId = PoolId(2);

#[derive(Default)]
struct LabPool {
    osd: Harness,
    info: PgPool,
    /// Removed snapshots that are not trimmed yet.
    queue: IntervalSet,
    writes: u64,
}

pub struct State {
    pools: BTreeMap<PoolId, LabPool>,
    pub rng: Rng,
    /// Self-managed snapshots that exist.
    snaps: BTreeSet<SnapId>,
    /// Each snap context that there has been. A client may be late to learn of a new one.
    contexts: Vec<SnapContext>,
    /// The last truncation of each object's file, as CephFS numbers them.
    truncations: BTreeMap<Listed, Extent>,
    has_pool_snaps: bool,
    /// As in Ceph 16, the removal of a pool snapshot takes an id.
    removal_takes_id: bool,
    /// The pool to which the client writes between other requests.
    pub busy: Option<PoolId>,
}

#[derive(Clone)]
pub struct Lab(pub Rc<RefCell<State>>);

pub fn objects() -> Vec<Listed> {
    let names = [("", "a", ""), ("", "b", ""), ("", "c", ""), ("space", "a", ""), ("", "a", "locator")];
    names
        .map(|(nspace, name, key)| Listed { nspace: nspace.into(), name: name.into(), key: key.into() })
        .into()
}

fn hobject(object: &Listed, snap: SnapId) -> HObject {
    let Listed { nspace, name, key } = object.clone();
    let hash = PgPool::default().hash_key(if key.is_empty() { &name } else { &key }, &nspace);
    HObject { nspace, name, key, hash, snap, pool: PoolId(1), max: false }
}

impl LabPool {
    fn pool_context(&self) -> SnapContext {
        SnapContext { seq: self.info.snap_seq, snaps: self.info.snaps.keys().rev().copied().collect() }
    }

    fn run(&mut self, oid: &HObject, ops: &[OsdOp], snapc: SnapContext, mtime: Utime) -> osd_ops::OpOutcome {
        if self.queue.contains(oid.snap.0) {
            return osd_ops::OpOutcome { result: Errno::ENOENT.negated(), ..Default::default() };
        }
        self.osd.snapc = snapc;
        self.osd.snapc.snaps.retain(|snap| !self.queue.contains(snap.0));
        self.osd.now = mtime;
        self.osd.run_on(oid, ops)
    }

    fn list(&self, nspace: Bytes, ops: &[OsdOp]) -> (i32, Vec<OpResult>) {
        let (pg_begin, pg_end) = pg_bounds(PgId::new(1, 0), 1);
        let env = PgOpEnv {
            store: &self.osd.store,
            coll: self.osd.coll,
            pg_begin,
            pg_end,
            nspace,
            limits: &Limits { pgls_max: 2, ..Limits::default() },
            missing_from: &|_| None,
            deleted: &|_| false,
            scrub: None,
        };
        execute_pg_ops(&env, ops)
    }

    fn trim(&mut self) {
        let queue = std::mem::take(&mut self.queue);
        for snap in queue.iter().flat_map(|(start, len)| start..start + len) {
            self.osd.trim(SnapId(snap), &|snap| queue.contains(snap.0));
        }
    }

    fn take_id(&mut self) -> SnapId {
        self.info.snap_seq.0 += 1;
        self.info.snap_seq
    }

    fn create_snap(&mut self, name: String) {
        assert!(self.info.snaps.values().all(|snap| snap.name != name));
        let snap = self.take_id();
        self.info.flags |= flag::POOL_SNAPS;
        self.info.snaps.insert(snap, PoolSnapInfo { snap, stamp: Utime::ZERO, name });
    }

    fn remove_snap(&mut self, name: &str, takes_id: bool) {
        let id = self.info.snaps.values().find(|snap| snap.name == name).unwrap().snap;
        self.info.snaps.remove(&id);
        self.queue.insert(id.0);
        self.info.snap_seq.0 += u64::from(takes_id);
    }
}

impl State {
    fn pool(&mut self, id: PoolId) -> &mut LabPool {
        self.pools.get_mut(&id).unwrap()
    }

    fn bytes(&mut self, max: u64) -> Bytes {
        let byte = self.rng.below(4) as u8;
        vec![byte; self.rng.below(max) as usize].into()
    }

    fn change_snapshots(&mut self, id: PoolId) {
        let removes = self.rng.percent(40);
        if self.has_pool_snaps {
            let name = format!("snap{}", self.rng.below(4));
            let takes_id = self.removal_takes_id;
            let pool = self.pool(id);
            if pool.info.snaps.values().any(|snap| snap.name == name) {
                pool.remove_snap(&name, takes_id);
            } else {
                pool.create_snap(name);
            }
            return;
        }

        let seq = self.pool(id).take_id();
        let snaps: Vec<SnapId> = self.snaps.iter().copied().collect();
        if removes && !snaps.is_empty() {
            let removed = *self.rng.pick(&snaps);
            self.snaps.remove(&removed);
            self.pool(id).queue.insert(removed.0);
        } else {
            self.snaps.insert(seq);
        }
        self.contexts.push(SnapContext { seq, snaps: self.snaps.iter().rev().copied().collect() });
    }

    fn random_write(&mut self, object: &Listed) -> Op {
        // Few writes lie beyond the first chunk of a copy.
        let offset = self.rng.below(20_000) + if self.rng.one_in(300) { (2 << 20) - 10_000 } else { 0 };
        let key = self.bytes(2);
        let truncation = self.truncations.get(object).copied().unwrap_or_default();
        match self.rng.below(14) {
            0 | 1 => Op::write().remove(),
            2 => Op::write().write_full(self.bytes(9000)),
            3 => Op::write().zero(offset, self.rng.below(9000)),
            4 => Op::write().truncate(offset),
            5 => Op::write().set_xattr(&[b"x", &key[..]].concat(), &self.bytes(9)),
            6 => Op::write().remove_xattr(&[b"x", &key[..]].concat()),
            7 => Op::write().omap_set(&[(key, self.bytes(9))].into()),
            8 => Op::write().omap_remove(&[key].into()),
            9 => Op::write().omap_set_header(self.bytes(3)),
            10 => {
                let truncate_seq = truncation.truncate_seq + 1;
                let truncation = Extent { truncate_seq, truncate_size: offset, ..Extent::default() };
                self.truncations.insert(object.clone(), truncation);
                let mut op = OsdOp::new(OpCode::TRIMTRUNC);
                op.set_extent(truncation);
                Op::write().with(op)
            }
            _ => {
                let data = self.bytes(9000);
                let length = data.len() as u64;
                let mut op = OsdOp::write(offset, data);
                op.set_extent(Extent { offset, length, ..truncation });
                Op::write().with(op)
            }
        }
    }

    /// One thing that a client or an OSD does.
    pub fn act(&mut self, id: PoolId) {
        if self.rng.one_in(6) {
            return self.change_snapshots(id);
        }
        if self.rng.one_in(12) {
            let trimmed = *self.rng.pick(&[OLD, NEW]);
            return self.pool(trimmed).trim();
        }

        let object = self.rng.pick(&objects()).clone();
        let op = self.random_write(&object);
        let lag = if self.rng.one_in(5) { self.rng.index(3) } else { 0 };
        let snapc = match self.has_pool_snaps {
            true => self.pool(id).pool_context(),
            false => self.contexts[self.contexts.len().saturating_sub(1 + lag)].clone(),
        };

        // CephFS gives many writes the same time.
        let mtime = Utime::from_secs(1 + self.rng.below(2) as u32);
        self.pool(id).run(&hobject(&object, SnapId::HEAD), &op.ops, snapc, mtime);
    }

    /// A client that starts knows the newest snap context.
    pub fn restart_client(&mut self) {
        self.contexts.drain(..self.contexts.len() - 1);
    }

    pub fn trim(&mut self) {
        self.pools.values_mut().for_each(LabPool::trim);
    }

    /// The writes that came through [`Rados`].
    pub fn writes(&mut self, id: PoolId) -> u64 {
        self.pool(id).writes
    }

    pub fn info(&mut self, id: PoolId) -> PgPool {
        self.pool(id).info.clone()
    }

    /// The head and each snapshot that exists, of the pool that the client has used last.
    pub fn snaps_of(&mut self, id: PoolId) -> Vec<SnapId> {
        let of_pool = self.pool(id).pool_context().snaps;
        self.snaps.iter().copied().chain(of_pool).chain([SnapId::HEAD]).collect()
    }

    /// All that a client can read of an object.
    pub fn view(&mut self, id: PoolId, object: &Listed, snap: SnapId) -> Option<(CopyData, Bytes)> {
        let all = denc::to_bytes(&(CopyCursor::default(), u64::MAX), Features::ALL);
        let op = Op::read().with(OsdOp::new(OpCode::COPY_GET).with_data(all));
        let op = op.omap_get_by_keys(&[Bytes::new()].into());
        let outcome = self.pool(id).run(&hobject(object, snap), &op.ops, SnapContext::default(), Utime::ZERO);
        if outcome.result == Errno::ENOENT.negated() {
            return None;
        }

        let data: CopyData = denc::from_bytes(&outcome.ops[0].out).unwrap();
        let data = CopyData { snaps: Vec::new(), cursor: CopyCursor::default(), ..data };
        Some((data, outcome.ops[1].out.clone()))
    }

    fn answer(&mut self, request: Ask) -> Answer {
        let Ask { object: Object { locator, name }, ops, flags, snap, snapc, mtime, .. } = request;
        let pool = self.pool(locator.pool);
        let (result, outputs, user_version) = if ops[0].code == OpCode::PGNLS {
            let (result, outputs) = pool.list(locator.nspace, &ops);
            (result, outputs, 0)
        } else {
            pool.writes += u64::from(flags.has(OsdFlags::WRITE));
            let goes_by_pool = pool.info.is_pool_snaps_mode() && !flags.has(OsdFlags::ENFORCE_SNAPC);
            let snapc = if goes_by_pool { pool.pool_context() } else { snapc };
            let object = Listed { nspace: locator.nspace, name, key: locator.key };
            let outcome =
                pool.run(&hobject(&object, snap), &ops, snapc, mtime.unwrap_or(Utime::from_secs(9)));
            (outcome.result, outcome.ops, outcome.user_version)
        };

        let replies = ops
            .into_iter()
            .zip(outputs)
            .map(|(op, out)| OpReply { op: op.with_data(out.out), rval: out.rval });
        Answer { result, ops: replies.collect(), user_version, by_replica: false }
    }

    fn pool_op(&mut self, request: MPoolOp) -> Message {
        let takes_id = self.removal_takes_id;
        let pool = self.pool(PoolId(request.pool.into()));
        let mut reply = MPoolOpReply::default();
        match request.op {
            pool_op::CREATE_SNAP => pool.create_snap(request.name),
            pool_op::DELETE_SNAP => pool.remove_snap(&request.name, takes_id),
            pool_op::CREATE_UNMANAGED_SNAP => {
                reply.response_data = Some(denc::to_bytes(&pool.take_id(), Features::ALL));
            }
            other => panic!("pool operation {other}"),
        }
        Message::new(&reply, Features::ALL)
    }

    fn remove_snaps(&mut self, request: MRemoveSnaps) {
        for (id, snaps) in request.snaps {
            assert!(snaps.iter().all(|snap| !self.snaps.contains(snap)), "one of {snaps:?} is in use");
            let pool = self.pool(PoolId(id.into()));
            pool.info.snap_epoch.0 += 1;
            for snap in snaps {
                pool.queue.insert(snap.0);
                pool.info.snap_seq = pool.info.snap_seq.max(snap);
            }
        }
    }
}

impl Lab {
    pub fn new(seed: u64) -> Lab {
        let mut rng = Rng::stream(seed, 0);
        Lab(Rc::new(RefCell::new(State {
            pools: [OLD, NEW].map(|id| (id, LabPool::default())).into(),
            snaps: BTreeSet::new(),
            contexts: vec![SnapContext::default()],
            truncations: BTreeMap::new(),
            has_pool_snaps: rng.one_in(3),
            removal_takes_id: rng.one_in(2),
            busy: None,
            rng,
        })))
    }

    pub fn pool(&self, id: PoolId) -> Pool<Lab> {
        Pool::new(self.clone(), id)
    }

    /// Lets other requests go first, and the client too.
    async fn delay(&self) {
        let mut turns = self.0.borrow_mut().rng.range(1, 3);
        poll_fn(|cx| {
            cx.waker().wake_by_ref();
            turns = turns.saturating_sub(1);
            if turns == 0 { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;

        let mut state = self.0.borrow_mut();
        if let Some(pool) = state.busy
            && state.rng.one_in(12)
        {
            state.act(pool);
        }
    }
}

/// Runs work for at most so many turns. `None` stands for a kill.
pub fn run_for<T>(turns: u64, work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    let mut cx = Context::from_waker(Waker::noop());
    (0..turns).find_map(|_| match work.as_mut().poll(&mut cx) {
        Poll::Ready(done) => Some(done),
        Poll::Pending => None,
    })
}

pub fn run<T>(work: impl Future<Output = T>) -> T {
    run_for(1_000_000, work).expect("the work ends")
}

impl Rados for Lab {
    async fn ask(&self, request: Ask) -> Answer {
        self.delay().await;
        let answer = self.0.borrow_mut().answer(request);
        self.delay().await;
        answer
    }

    async fn ask_mon(&self, message: Message) -> Message {
        self.delay().await;
        if message.header.kind == MRemoveSnaps::KIND {
            self.0.borrow_mut().remove_snaps(message.decode().unwrap());
            return std::future::pending().await;
        }
        self.0.borrow_mut().pool_op(message.decode().unwrap())
    }

    fn map(&self) -> Arc<OsdMap> {
        let pools = &self.0.borrow().pools;
        let mut map = OsdMap::default();
        map.pools = Arc::new(pools.iter().map(|(id, pool)| (*id, Arc::new(pool.info.clone()))).collect());
        map.removed_snaps_queue =
            Arc::new(pools.iter().map(|(id, pool)| (*id, pool.queue.clone())).collect());
        Arc::new(map)
    }

    async fn await_map(&self, _epoch: Option<Epoch>) {}

    async fn watch(&self, _object: Object, _timeout: Duration) -> Result<Watched, Errno> {
        Err(Errno::EOPNOTSUPP)
    }

    fn forget(&self, _watch: AskId) {}

    async fn notify(&self, _object: Object, _payload: Bytes, _timeout: Duration) -> Answer {
        Answer { result: Errno::EOPNOTSUPP.negated(), ..Answer::default() }
    }

    fn global_id(&self) -> u64 {
        4100
    }

    fn random(&self) -> u64 {
        self.0.borrow_mut().rng.next_u64()
    }

    fn now(&self) -> Utime {
        Utime::ZERO
    }

    async fn sleep(&self, _time: Duration) {
        self.delay().await;
    }
}

#[derive(Default)]
pub struct MemoryLedger {
    matches: RefCell<BTreeMap<Listed, Match>>,
    removed: RefCell<BTreeSet<SnapId>>,
    pub is_reversed: Cell<bool>,
}

impl MemoryLedger {
    fn turned(&self, entry: Match) -> Match {
        if !self.is_reversed.get() {
            return entry;
        }
        Match { source_version: entry.target_version, target_version: entry.source_version, ..entry }
    }
}

impl Ledger for MemoryLedger {
    fn get(&self, object: &Listed) -> Result<Option<Match>, LedgerError> {
        Ok(self.matches.borrow().get(object).map(|entry| self.turned(*entry)))
    }

    fn count(&self) -> Result<u64, LedgerError> {
        Ok(self.matches.borrow().len() as u64)
    }

    fn update(&self, objects: &[(Listed, Option<Match>)]) -> Result<(), LedgerError> {
        let mut matches = self.matches.borrow_mut();
        for (object, entry) in objects {
            match entry {
                Some(entry) => matches.insert(object.clone(), self.turned(*entry)),
                None => matches.remove(object),
            };
        }
        Ok(())
    }

    fn removed_snaps(&self) -> Result<BTreeSet<SnapId>, LedgerError> {
        Ok(self.removed.borrow().clone())
    }

    fn add_removed_snaps(&self, snaps: &BTreeSet<SnapId>) -> Result<(), LedgerError> {
        self.removed.borrow_mut().extend(snaps);
        Ok(())
    }
}
