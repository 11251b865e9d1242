//! The world: nodes, a monitor, clients, a network, and dice.

mod clients;
mod cold;
mod erasure;
mod jobs;
mod lost;
mod peering;
mod steps;

use crate::cluster::check::{Before, Checker, ClientRequest, token};
use crate::cluster::map::{Map, Osd};
use crate::cluster::store::CrashStore;
use bytes::Bytes;
use messages::{Message, OpCode, OsdOp};
use objstore::{CollId, ObjectStore};
use pg::absent::{self, Absent};
use pg::*;
use rng::Rng;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use types::{
    EntityAddr, EntityName, Epoch, HObject, OsdId, PgId, PoolId, ReqId, SnapContext, SnapId, SpgId, Utime,
};

#[derive(Clone, Debug)]
pub struct Opts {
    pub osds: usize,
    pub size: u32,
    pub min_size: u32,
    /// Crashes and the like per 1000 steps.
    pub chaos: u64,
    pub log_max: usize,
    pub remap: bool,
    pub corrupt: bool,
    /// The test takes messages out of the network.
    pub loses_messages: bool,
    pub steps: u64,
    pub clients: usize,
    pub planted: Option<pg::Planted>,
    /// One read in so many needs the device. 0: none.
    pub miss_every: u64,
    /// Stores are at format level 1 for so many steps.
    pub old_format_steps: u64,
    pub erasure: Option<ErasurePool>,
    /// Changes the bounds of the PGs.
    pub bounds: fn(&mut PgConfig),
}

impl Default for Opts {
    fn default() -> Self {
        Opts {
            osds: 4,
            size: 3,
            min_size: 2,
            chaos: 4,
            log_max: 500,
            remap: false,
            corrupt: false,
            loses_messages: false,
            steps: 6000,
            clients: 3,
            planted: None,
            miss_every: 0,
            old_format_steps: 0,
            erasure: None,
            bounds: |_| {},
        }
    }
}

struct Packet {
    epoch: Epoch,
    msg: PgMsg,
    to_incarnation: Epoch,
}

struct Node {
    alive: bool,
    store: CrashStore,
    pg: Option<Pg>,
    /// Maps taken in.
    epoch: Epoch,
    /// Epoch in which this life came up; 0: not yet in the map.
    incarnation: Epoch,
    /// Boots before this epoch were of an earlier life.
    min_incarnation: Epoch,
    tokens: u64,
    held: VecDeque<(OsdId, Epoch, PgMsg)>,
    waiting_ops: VecDeque<Arc<ClientOp>>,
}

struct Client {
    epoch: Epoch,
    tid: u64,
    open: Vec<(Arc<ClientOp>, String, ClientRequest, Before)>,
    snapc: SnapContext,
}

pub struct Sim {
    o: Opts,
    rng: Rng,
    now: u64,
    maps: Vec<Arc<Map>>,
    pending: Map,
    nodes: Vec<Node>,
    net: BTreeMap<(i32, i32), VecDeque<Packet>>,
    to_osd: BTreeMap<(usize, i32), VecDeque<Arc<ClientOp>>>,
    replies: VecDeque<(usize, ClientReply)>,
    clients: Vec<Client>,
    check: Checker,
    next_token: u64,
    snap_seq: u64,
    issuing: bool,
    trace: bool,
    cluster_log: Vec<String>,
    jobs: jobs::Jobs,
}

const PGID: SpgId = SpgId::replicated(PgId::new(1, 0));
const COLL: CollId = CollId::Pg(PGID);

impl Sim {
    pub fn new(seed: u64, o: Opts) -> Sim {
        let osds = (0..o.osds)
            .map(|_| Osd { up: true, up_from: Epoch(1), up_thru: Epoch(0), lost_at: Epoch(0) })
            .collect();
        let first = Map {
            epoch: Epoch(1),
            osds,
            crush: (0..o.osds as i32).map(OsdId).collect(),
            temp: Vec::new(),
            size: o.size,
            min_size: o.min_size,
            erasure: o.erasure,
            removed: BTreeSet::new(),
            flags: BTreeSet::new(),
        };

        let nodes = (0..o.osds)
            .map(|_| Node {
                alive: true,
                store: CrashStore::default(),
                pg: None,
                epoch: Epoch(1),
                incarnation: Epoch(1),
                min_incarnation: Epoch(1),
                tokens: 0,
                held: VecDeque::new(),
                waiting_ops: VecDeque::new(),
            })
            .collect();

        let clients = (0..o.clients)
            .map(|_| Client { epoch: Epoch(1), tid: 0, open: Vec::new(), snapc: SnapContext::default() })
            .collect();
        Sim {
            rng: Rng::new(seed.wrapping_mul(77).wrapping_add(5)),
            now: 1000,
            maps: vec![Arc::new(first.clone())],
            pending: first,
            nodes,
            net: BTreeMap::new(),
            to_osd: BTreeMap::new(),
            replies: VecDeque::new(),
            clients,
            check: Checker::default(),
            next_token: 0,
            snap_seq: 0,
            cluster_log: Vec::new(),
            issuing: true,
            trace: std::env::var("PG_TRACE").is_ok(),
            jobs: jobs::Jobs::new(o.osds),
            o,
        }
    }

    fn map(&self, e: Epoch) -> Arc<Map> {
        self.maps[e.0 as usize - 1].clone()
    }

    fn member(&self, n: usize) -> Member {
        let shard = self.o.erasure.map_or(PGID.shard, |_| types::ShardId((n % self.o.size as usize) as i8));
        Member { osd: OsdId(n as i32), shard }
    }

    fn pgid(&self, n: usize) -> SpgId {
        SpgId { shard: self.member(n).shard, ..PGID }
    }

    fn newest(&self) -> Epoch {
        Epoch(self.maps.len() as u32)
    }

    fn config(&self) -> PgConfig {
        PgConfig {
            min_log_entries: self.o.log_max / 2,
            max_log_entries: self.o.log_max,
            dups_tracked: 200,
            removal_step: 3,
            backfill_scan_max: 3,
            listing_bytes_max: 200,
            planted: self.o.planted,
            ..PgConfig::default()
        }
    }

    fn init(&self, n: usize) -> PgInit {
        let whoami = OsdId(n as i32);
        let mut config = self.config();
        (self.o.bounds)(&mut config);
        PgInit { pgid: self.pgid(n), whoami, config, limits: Default::default() }
    }

    // ---- nodes ------------------------------------------------------------------------------------------

    fn with_ctx<R>(&mut self, n: usize, f: impl FnOnce(&mut Node, &mut PgCtx<'_>) -> R) -> R {
        let mut out = Vec::new();
        let mut node = std::mem::replace(
            &mut self.nodes[n],
            Node {
                alive: false,
                store: CrashStore::default(),
                pg: None,
                epoch: Epoch(0),
                incarnation: Epoch(0),
                min_incarnation: Epoch(0),
                tokens: 0,
                held: VecDeque::new(),
                waiting_ops: VecDeque::new(),
            },
        );

        let mut tokens = node.tokens;
        let mut store = std::mem::take(&mut node.store);
        let rng = &mut self.rng;
        let r = {
            let mut random = || rng.next_u64();
            let mut leases = Leases::off();
            let mut space = SpaceReservations::off();
            let mut ctx = PgCtx {
                now: Utime::from_nanos(self.now * 1_000_000),
                mono: std::time::Duration::from_millis(self.now),
                leases: &mut leases,
                space: &mut space,
                budget: &mut self.jobs.budgets[n],
                reservations: &mut self.jobs.reservations[n],
                scrubs: &mut Scrubs::default(),
                store: &mut store,
                next_token: &mut tokens,
                random: &mut random,
                out: &mut out,
            };
            f(&mut node, &mut ctx)
        };

        node.store = store;
        node.tokens = tokens;
        if let Some(pg) = &node.pg {
            pg.check_invariants();
        }

        self.nodes[n] = node;
        for e in out {
            self.effect(n, e);
        }

        r
    }

    fn event(&mut self, n: usize, ev: PgEvent) {
        self.with_ctx(n, |node, ctx| {
            if let Some(pg) = &mut node.pg {
                pg.handle(ctx, ev);
            }
        });
        self.wake_jobs(n);
    }

    fn effect(&mut self, n: usize, e: PgEffect) {
        let me = OsdId(n as i32);
        let pgid = self.pgid(n);
        match e {
            PgEffect::SendToPeer { peer: Member { osd, shard }, epoch, msg } => {
                let from = pgid.shard;
                let pgid = self.pgid(osd.0 as usize);
                assert_eq!(pgid.shard, shard);

                if self.trace {
                    eprintln!("  {} osd.{n} -> osd.{} e{epoch} {msg:?}", self.now, osd.0);
                }
                self.jobs.note_sent(self.now, osd, &msg);

                // Through bytes, as in life.
                let m =
                    Message::new(&PgMessage { pgid, from, epoch, body: msg.clone() }, denc::Features::ALL);
                let back: PgMessage = m.decode().unwrap();
                // Hints for the sender's own store do not travel.
                assert_eq!(Message::new(&back, denc::Features::ALL), m);

                let msg = back.body;
                let to_incarnation = self.map(self.nodes[n].epoch).up_from(osd);
                self.net.entry((n as i32, osd.0)).or_default().push_back(Packet {
                    epoch,
                    msg,
                    to_incarnation,
                });
            }
            PgEffect::SendToPeers { peers, epoch, msg } => {
                for peer in peers {
                    self.effect(n, PgEffect::SendToPeer { peer, epoch, msg: msg.clone() });
                }
            }
            PgEffect::ReplyClient(r) => {
                if r.version.version > 0 && !self.o.corrupt {
                    let members = self.nodes.iter().filter_map(|node| node.pg.as_ref());
                    for pg in
                        members.filter(|pg| pg.epoch() == r.epoch && pg.state() == pg::PgState::ReplicaActive)
                    {
                        assert!(
                            !pg.missing().contains(&r.op.oid),
                            "{} is acknowledged and lacks a copy",
                            r.op.oid
                        );
                    }
                }

                if let Some(pg) = self.nodes[n].pg.as_ref().filter(|_| !self.o.corrupt && r.result >= 0) {
                    let acting = members(pgid, &pg.placement().acting).count();
                    assert!(acting >= self.o.min_size as usize, "too few copies serve");
                    let since = pg.info().history.same_interval_since;
                    let undurable = self.nodes[n].store.is_writing(&r.op.oid, r.user_version, since);
                    assert!(!undurable, "{} is answered from a write that a crash would undo", r.op.oid);
                }

                self.replies.push_back((r.op.session.0 as usize, r));
            }
            PgEffect::RequestUpThru(e) => {
                let incarnation = self.nodes[n].incarnation;
                let o = &mut self.pending.osds[n];
                if o.up && o.up_from == incarnation && o.up_thru < e {
                    o.up_thru = e;
                }
            }
            PgEffect::RequestPgTemp { osds, .. } => {
                let m = self.map(self.newest());
                let osds: Vec<OsdId> = osds.into_iter().filter(|o| *o != OsdId::NONE).collect();

                // As the monitor does: only from the primary of its newest map, and with no OSD that is down.
                let leads = m.placement(PGID.pg).acting_primary == Some(me) && self.nodes[n].alive;
                if leads && osds.iter().all(|o| self.pending.osds[o.0 as usize].up) {
                    self.pending.temp = osds;
                }
            }
            PgEffect::NeedBudget(request) => self.jobs.budgets[n].enqueue(pgid, request),
            PgEffect::Gone(_) => {
                let held = self.nodes[n].pg.take().map(|mut pg| pg.take_held());
                for (from, m) in held.into_iter().flatten() {
                    self.deliver(from, n, m.epoch, m.body);
                }
            }
            PgEffect::Redirect(_) => unreachable!("each OSD has one shard"),
            PgEffect::LogHole(cause) => {
                assert!(self.o.loses_messages, "osd.{n}: {cause}");
                self.pending.osds[n].up = false;
            }
            PgEffect::StoreFailed(why) => panic!("osd.{n}: {why}"),
            PgEffect::ClusterLog { error, text } => {
                if self.trace {
                    eprintln!("  osd.{n} log {error} {text}");
                }
                assert!(!error || self.o.corrupt, "osd.{n}: {text}");
                self.cluster_log.push(text);
            }
            PgEffect::StatsDirty
            | PgEffect::Created(_)
            | PgEffect::ClusterDebug(_)
            | PgEffect::WatchNotify { .. }
            | PgEffect::NeedLease(_)
            | PgEffect::NeedSpace
            | PgEffect::CopyFrom { .. } => {}
        }
    }

    fn next_map(&mut self, n: usize) {
        let e = self.nodes[n].epoch;
        if !self.nodes[n].alive {
            return;
        }

        if e >= self.newest() {
            if self.nodes[n].incarnation == Epoch(0)
                && !self.pending.osds[n].up
                && !self.map(e).is_up(OsdId(n as i32))
            {
                self.boot(n);
            }
            return;
        }

        // One or several at once, then act.
        let upto = Epoch(e.0 + 1 + self.rng.below(u64::from(self.newest().0 - e.0)) as u32);
        for i in e.0 + 1..=upto.0 {
            let m = self.map(Epoch(i));
            self.nodes[n].epoch = Epoch(i);
            if m.is_up(OsdId(n as i32))
                && m.up_from(OsdId(n as i32)) == Epoch(i)
                && i >= self.nodes[n].min_incarnation.0
            {
                self.nodes[n].incarnation = Epoch(i);
            }
            self.event(n, PgEvent::AdvMap(m));
        }

        let m = self.map(self.nodes[n].epoch);
        let incarnation = self.nodes[n].incarnation;
        if incarnation != Epoch(0) && !m.is_up(OsdId(n as i32)) {
            // Marked down although alive: as an OSD does, it asks to come up again.
            self.nodes[n].incarnation = Epoch(0);
            self.nodes[n].min_incarnation = self.newest().next();
        }

        if self.nodes[n].incarnation != Epoch(0) {
            self.event(n, PgEvent::ActMap);
            for (from, epoch, msg) in std::mem::take(&mut self.nodes[n].held) {
                self.deliver(from, n, epoch, msg);
            }
            for op in std::mem::take(&mut self.nodes[n].waiting_ops) {
                self.client_op(n, op);
            }
        }
    }

    fn boot(&mut self, n: usize) {
        let e = self.pending.epoch.next();
        self.pending.osds[n].up = true;
        self.pending.osds[n].up_from = e.max(self.newest().next());
    }

    fn deliver(&mut self, from: OsdId, n: usize, epoch: Epoch, msg: PgMsg) {
        if self.trace {
            eprintln!("  {} osd.{n} <- osd.{} e{epoch} {}", self.now, from.0, msg.name());
        }

        let from = self.member(from.0 as usize);
        if self.nodes[n].pg.is_some() {
            return self.event(n, PgEvent::Message { from, epoch, msg });
        }

        let m = self.map(self.nodes[n].epoch);
        let no_leases = (&Leases::off(), std::time::Duration::ZERO);
        match absent::answer(self.pgid(n), OsdId(n as i32), from, epoch, &msg, m.as_ref(), no_leases) {
            Absent::Ignore => {}
            Absent::Hold => self.nodes[n].held.push_back((from.osd, epoch, msg)),
            Absent::Reply(msg) => {
                let epoch = self.nodes[n].epoch;
                self.effect(n, PgEffect::SendToPeer { peer: from, epoch, msg });
            }
            Absent::Create { history, past_intervals } => {
                self.create(n, history, past_intervals, epoch);
                self.event(n, PgEvent::Message { from, epoch, msg });
            }
        }
    }

    fn create(&mut self, n: usize, history: PgHistory, past: Vec<PastInterval>, from: Epoch) {
        let init = self.init(n);
        let map: Arc<dyn ClusterMap> = self.map(from);

        // An earlier copy's removal may not be durable yet.
        self.with_ctx(n, |node, ctx| {
            node.pg = Some(Pg::create(init, map, history, past, ctx));
        });

        for i in from.0 + 1..=self.nodes[n].epoch.0 {
            let m = self.map(Epoch(i));
            self.event(n, PgEvent::AdvMap(m));
        }

        self.event(n, PgEvent::ActMap);
    }

    fn crash(&mut self, n: usize) {
        self.compare_with_store(n);
        if self.trace {
            eprintln!("{} crash osd.{n}", self.now);
        }

        let some = self.rng.below(4);
        for _ in 0..some {
            self.commit_silently(n);
        }

        let node = &mut self.nodes[n];
        node.alive = false;
        node.pg = None;
        node.incarnation = Epoch(0);
        node.held.clear();
        node.waiting_ops.clear();
        node.store.crash();
        self.jobs.restart(n);

        for ((from, to), q) in &mut self.net {
            if *to == n as i32 {
                q.clear();
            } else if *from == n as i32 {
                let keep = self.rng.below(q.len() as u64 + 1) as usize;
                q.truncate(keep);
            }
        }

        for ((_, to), q) in &mut self.to_osd {
            if *to == n as i32 {
                q.clear();
            }
        }
    }

    /// Durable, but nobody hears of it any more.
    fn commit_silently(&mut self, n: usize) {
        self.nodes[n].store.commit_one();
    }

    fn restart(&mut self, n: usize) {
        if self.trace {
            eprintln!("{} restart osd.{n}", self.now);
        }

        let ours = self.nodes[n].store.collections().contains(&CollId::Pg(self.pgid(n)));
        if ours {
            let epoch = stored_epoch(&self.nodes[n].store, self.pgid(n)).unwrap();
            let pg = Pg::load(self.init(n), self.map(epoch), &self.nodes[n].store).unwrap();
            pg.check_invariants();
            self.nodes[n].pg = Some(pg);
            self.nodes[n].epoch = epoch;
            // Up to what the OSD had seen before; more comes from the monitor.
        }

        self.nodes[n].alive = true;
        self.nodes[n].incarnation = Epoch(0);
        self.nodes[n].min_incarnation = self.newest().next();
        if self.pending.osds[n].up {
            // Nobody noticed that it was away: booting makes the monitor mark it down first.
            self.pending.osds[n].up = false;
        }
    }

    fn publish_map(&mut self) {
        let newest = self.map(self.newest());
        let mut m = self.pending.clone();
        m.epoch = newest.epoch;
        if m == *newest {
            return;
        }

        m.epoch = newest.epoch.next();
        for o in &mut m.osds {
            if o.up && o.up_from > newest.epoch {
                o.up_from = m.epoch;
            }
        }

        m.temp.retain(|o| m.osds[o.0 as usize].up);
        if self.trace {
            eprintln!("{} map {m:?} {:?}", self.now, m.placement(PGID.pg));
        }
        self.pending = m.clone();
        self.maps.push(Arc::new(m));
    }

    // ---- the steps --------------------------------------------------------------------------------------

    fn step(&mut self) {
        self.now += 1;
        (0..self.nodes.len()).for_each(|n| self.wake_jobs(n));
        let old_format = self.now < 1000 + self.o.old_format_steps;
        for n in 0..self.nodes.len() {
            let store = &mut self.nodes[n].store;
            (store.old_format, store.miss_every) = (old_format, self.o.miss_every);
            self.end_a_read(n);
        }

        // Messages and commits are the most of what happens.
        for _ in 0..self.rng.below(8) {
            let roll = self.rng.below(73);
            self.act(roll);
        }

        let roll = self.rng.below(100);
        self.act(roll);
    }

    fn act(&mut self, roll: u64) {
        match roll {
            0..=39 => {
                let full: Vec<(i32, i32)> =
                    self.net.iter().filter(|(_, q)| !q.is_empty()).map(|(k, _)| *k).collect();
                if full.is_empty() {
                    return;
                }

                let k = full[self.rng.below(full.len() as u64) as usize];
                let p = self.net.get_mut(&k).unwrap().pop_front().unwrap();
                let n = k.1 as usize;

                // A process that has booted but not seen the map that says so has its address in that map
                // already.
                let node = &self.nodes[n];
                let booting = node.incarnation == Epoch(0) && p.to_incarnation >= node.min_incarnation;
                if node.alive && (node.incarnation == p.to_incarnation || booting) {
                    self.deliver(OsdId(k.0), n, p.epoch, p.msg);
                }
            }
            40..=64 => {
                let n = self.rng.below(self.nodes.len() as u64) as usize;
                if self.nodes[n].alive
                    && let Some(t) = self.nodes[n].store.commit_one()
                {
                    self.event(n, PgEvent::Committed(t));
                }
            }
            65..=72 => {
                let n = self.rng.below(self.nodes.len() as u64) as usize;
                self.next_map(n);
            }
            73..=76 => {
                let n = self.rng.below(self.nodes.len() as u64) as usize;
                if self.nodes[n].alive && self.nodes[n].incarnation != Epoch(0) {
                    self.event(n, PgEvent::Tick);
                }
            }
            77..=78 => self.publish_map(),
            79..=84 => {
                let c = self.rng.below(self.clients.len() as u64) as usize;
                self.issue(c);
            }
            85..=92 => {
                let full: Vec<(usize, i32)> =
                    self.to_osd.iter().filter(|(_, q)| !q.is_empty()).map(|(k, _)| *k).collect();
                if full.is_empty() {
                    return;
                }

                let k = full[self.rng.below(full.len() as u64) as usize];
                let op = self.to_osd.get_mut(&k).unwrap().pop_front().unwrap();
                let n = k.1 as usize;
                if self.nodes[n].alive && self.nodes[n].incarnation != Epoch(0) {
                    self.client_op(n, op);
                }
            }
            93..=97 => self.take_reply(),
            _ => {
                let c = self.rng.below(self.clients.len() as u64) as usize;
                self.client_map(c);
                if self.rng.chance(100)
                    && let Some((op, ..)) = self.clients[c].open.first().cloned()
                {
                    self.send_op(c, op); // impatience: the same request again
                }
            }
        }
    }

    fn chaos(&mut self) {
        if self.o.erasure.is_some() && !self.o.corrupt && self.rng.chance(200) {
            return self.cut_power();
        }

        let n = self.rng.below(self.nodes.len() as u64) as usize;
        match self.rng.below(10) {
            0..=2 => {
                if self.nodes[n].alive {
                    self.crash(n);
                    if self.rng.chance(700) {
                        self.pending.osds[n].up = false;
                    }
                }
            }
            3..=6 => {
                if !self.nodes[n].alive {
                    self.restart(n);
                }
            }
            7 => {
                // A dead one is noticed, or a live one wrongly accused.
                if self.pending.osds[n].up {
                    self.pending.osds[n].up = false;
                }
            }
            8 if self.o.remap => {
                let a = self.rng.below(self.o.osds as u64);
                let b = self.rng.below(self.o.osds as u64);
                self.pending.crush.swap(a as usize, b as usize);
            }
            9 if self.o.corrupt => {
                let live: Vec<HObject> = self.nodes[n]
                    .store
                    .list(CollId::Pg(self.pgid(n)), &HObject::MIN, 100)
                    .unwrap_or_default();
                let live: Vec<HObject> =
                    live.into_iter().filter(|o| o.pool == PoolId(1) && !o.name.is_empty()).collect();

                // One bad copy at a time, of an object that all have.
                if self.nodes.iter().all(|n| n.store.bad.is_empty()) && !live.is_empty() && self.is_clean() {
                    let o = live[self.rng.below(live.len() as u64) as usize].clone();
                    if self.trace {
                        eprintln!("{} osd.{n} damaged {o}", self.now);
                    }
                    self.nodes[n].store.bad.insert(o);
                }
            }
            _ => {
                if self.rng.chance(300) && self.snap_seq > 0 {
                    let s = SnapId(1 + self.rng.below(self.snap_seq));
                    self.pending.removed.insert(s);
                }
            }
        }
    }

    fn is_clean(&self) -> bool {
        let m = self.map(self.newest());
        let Some(p) = m.placement(PGID.pg).acting_primary else { return false };
        let node = &self.nodes[p.0 as usize];
        node.alive
            && node.epoch == self.newest()
            && node.pg.as_ref().is_some_and(|pg| pg.state_bits() & state::CLEAN != 0)
    }

    fn quiet(&self) -> bool {
        self.is_clean()
            && self.net.values().all(VecDeque::is_empty)
            && self.jobs_are_done()
            && self.clients.iter().all(|c| c.open.is_empty())
            && self.nodes.iter().all(|n| n.store.queue.is_empty() && n.epoch == self.newest())
            && self
                .nodes
                .iter()
                .flat_map(|n| &n.pg)
                .all(|pg| pg.state_bits() & (state::SNAPTRIM | state::SNAPTRIM_WAIT) == 0)
            && self.nodes.iter().flat_map(|n| &n.pg).all(|pg| pg.undo_records() == 0)
    }

    fn create_first_copy(&mut self) {
        let h = PgHistory {
            epoch_created: Epoch(1),
            same_interval_since: Epoch(1),
            same_up_since: Epoch(1),
            same_primary_since: Epoch(1),
            ..PgHistory::default()
        };
        self.create(0, h, Vec::new(), Epoch(1));
    }

    fn start(&mut self) {
        self.create_first_copy();
        let mut n = 0;
        while !(self.is_clean() && self.check.acked > 5) {
            self.step();
            n += 1;
            assert!(n < 20_000, "never became clean at first:\n{}", self.dump());
        }
    }

    pub fn run(mut self) -> Checker {
        self.start();
        for _ in 0..self.o.steps {
            self.step();
            if self.rng.chance(self.o.chaos) {
                self.chaos();
            }
        }

        self.heal();
        self.check
    }

    fn heal(&mut self) {
        if self.trace {
            eprintln!("{} heal", self.now);
        }

        self.issuing = false;
        for n in 0..self.nodes.len() {
            if !self.nodes[n].alive {
                self.restart(n);
            }
        }

        for i in 0..400_000 {
            self.step();
            if self.pending.osds.iter().all(|o| o.up) && i > 200 && self.quiet() {
                break;
            }
            if i == 399_999 {
                panic!("not clean after healing:\n{}", self.dump());
            }
        }

        // Everything acknowledged can be read, and all copies are alike.
        for i in 0..4 {
            self.issue_read(format!("a{i}"));
        }

        for i in 0..20 {
            self.issue_read(format!("w{i}"));
        }

        for i in 0.. {
            self.step();
            if self.quiet() {
                break;
            }
            assert!(i < 100_000, "reads hang after healing:\n{}", self.dump());
        }

        // A damaged copy that nobody read is scrub's business.
        self.nodes.iter_mut().for_each(|n| n.store.bad.clear());
        self.compare();
    }

    fn issue_read(&mut self, name: String) {
        self.issue_op(0, name, ClientRequest::Read);
    }

    fn compare(&self) {
        let m = self.map(self.newest());
        let acting = m.placement(PGID.pg).acting;
        let mut first: Option<BTreeMap<HObject, Contents>> = None;
        for o in &acting {
            let s = &self.nodes[o.0 as usize].store;
            let mut got = contents(s);
            if self.o.erasure.is_some() {
                got.values_mut().for_each(|(data, ..)| data.clear());
            }

            match &first {
                None => first = Some(got),
                Some(f) => {
                    for (k, v) in f {
                        assert_eq!(got.get(k), Some(v), "osd.{} against osd.{}: {k}", o.0, acting[0].0);
                    }
                    assert_eq!(got.len(), f.len(), "osd.{} has more objects", o.0);
                }
            }
        }

        for (n, node) in self.nodes.iter().enumerate() {
            if !acting.contains(&OsdId(n as i32)) {
                assert!(node.pg.is_none(), "osd.{n} keeps a copy that nobody needs:\n{}", self.dump());
            }
        }

        self.check_parity(&acting);
        let p = self.nodes[acting[0].0 as usize].pg.as_ref().unwrap();
        let f = first.unwrap();
        if p.info().counters.invalid {
            return;
        }
        assert_eq!(p.info().counters.num_objects, f.len() as i64, "object count");

        let clones = f.keys().filter(|o| !o.is_head()).count();
        assert_eq!(p.info().counters.num_clones, clones as i64, "clone count");
    }

    pub fn dump(&self) -> String {
        let mut s = format!("map {:?}\n", self.map(self.newest()));
        for (i, n) in self.nodes.iter().enumerate() {
            s += &format!(
                "osd.{i} alive {} epoch {} life {} queue {}",
                n.alive,
                n.epoch,
                n.incarnation,
                n.store.queue.len()
            );

            if let Some(pg) = &n.pg {
                s += &format!(
                    " {:?} {} missing {:?}\n{}",
                    pg.state(),
                    state::name(pg.state_bits()),
                    pg.missing(),
                    pg.query_json()
                );
            }

            s += "\n";
        }

        for ((a, b), q) in &self.net {
            s += &format!("net {a}->{b}: {}\n", q.len());
        }

        for (i, c) in self.clients.iter().enumerate() {
            for (op, name, request, _) in &c.open {
                s += &format!("client {i} e{} waits for {} {name} {request:?}\n", c.epoch, op.tid);
            }
        }

        s
    }
}

type Contents = (Bytes, Vec<(Bytes, Bytes)>, Vec<(Bytes, Bytes)>);

fn contents(s: &CrashStore) -> BTreeMap<HObject, Contents> {
    let coll = CollId::Pg(stored_pgs(s)[0]);
    let mut out = BTreeMap::new();
    for o in s.list(coll, &HObject::MIN, 100_000).unwrap() {
        if o.pool != PoolId(1) || o.name.is_empty() {
            assert!(!o.name.starts_with(b"recovering"), "a piece was left behind: {o}");
            continue;
        }

        let size = s.stat(coll, &o).unwrap().size;
        let c = (
            s.read(coll, &o, 0, size).unwrap(),
            s.getattrs(coll, &o).unwrap(),
            s.omap_list(coll, &o, None, 100_000).unwrap(),
        );
        out.insert(o, c);
    }

    out
}
