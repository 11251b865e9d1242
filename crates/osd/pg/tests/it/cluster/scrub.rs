//! Scrubs of one PG on three OSDs, step by step, with damage put straight into their stores.

mod creation;
mod full;
mod gaps;
mod requests;

use crate::cluster::map::{Map, Osd};
use crate::cluster::store::CrashStore;
use bytes::Bytes;
use messages::{OpCode, OsdOp};
use objstore::{CollId, CommitToken, ObjectStore, TxnOp};
use osd_ops::inconsistent::{InconsistentObject, object_error, shard_error};
use pg::*;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use types::{EntityName, Epoch, HObject, OsdId, PgId, PoolId, ReqId, ShardId, SnapId, SpgId, Utime};

const PGID: SpgId = SpgId::replicated(PgId::new(1, 0));
const COLL: CollId = CollId::Pg(PGID);
const OBJECTS: u32 = 40;
const DAY: Duration = Duration::from_secs(86_400);

#[derive(Default)]
struct Node {
    pg: Option<Pg>,
    store: CrashStore,
    scrubs: Scrubs,
    tokens: u64,
}

/// OSD 0 leads at first.
struct Cluster {
    nodes: [Node; 3],
    reservations: [Reservations; 3],
    map: Map,
    clock: Duration,
    net: VecDeque<(usize, PgEvent)>,
    log: Vec<String>,
    replies: Vec<ClientReply>,
    /// The `pg_temp` that a primary has asked for.
    wanted_temp: Option<Vec<OsdId>>,
    /// The OSDs that have reported the PG as created.
    creation_reports: Vec<usize>,
    tid: u64,
    /// Who sends the next request, and with which snapshots.
    client: u64,
    snapc: types::SnapContext,
}

fn object(n: u32) -> HObject {
    let name = format!("o{n}").into();
    HObject { name, pool: PoolId(1), snap: SnapId::HEAD, hash: n.reverse_bits(), ..HObject::MIN }
}

fn contents() -> Bytes {
    vec![7; 10_000].into()
}

fn init(n: usize) -> PgInit {
    PgInit { pgid: PGID, whoami: OsdId(n as i32), config: PgConfig::default(), limits: Default::default() }
}

impl Cluster {
    fn new() -> Cluster {
        Cluster::unpeered(None).with_objects()
    }

    /// Each OSD has just created its copy.
    fn unpeered(erasure: Option<ErasurePool>) -> Cluster {
        let osd = || Osd { up: true, up_from: Epoch(1), up_thru: Epoch(99), lost_at: Epoch(0) };
        let map = Map {
            epoch: Epoch(1),
            osds: vec![osd(), osd(), osd()],
            crush: (0..3).map(OsdId).collect(),
            temp: Vec::new(),
            size: 3,
            min_size: 2,
            erasure,
            removed: Default::default(),
            flags: Default::default(),
        };

        let (nodes, net) = Default::default();
        let reservations = [1; 3].map(Reservations::new);
        let mut c = Cluster {
            nodes,
            reservations,
            map,
            clock: DAY,
            net,
            log: Vec::new(),
            replies: Vec::new(),
            wanted_temp: None,
            creation_reports: Vec::new(),
            tid: 0,
            client: 1,
            snapc: Default::default(),
        };

        for n in 0..3 {
            let first = Epoch(1);
            let map = Arc::new(c.map.clone());
            let history = PgHistory {
                epoch_created: first,
                same_interval_since: first,
                same_up_since: first,
                same_primary_since: first,
                ..PgHistory::default()
            };
            let init = PgInit { pgid: SpgId { shard: c.member(n).shard, ..PGID }, ..init(n) };
            c.with(n, |pg, ctx| *pg = Some(Pg::create(init, map, history, Vec::new(), ctx)));
            c.event(n, PgEvent::ActMap);
        }

        c
    }

    fn with_objects(mut self) -> Cluster {
        self.settle();
        (0..OBJECTS).for_each(|n| self.submit(object(n), op_flags::WRITE, OsdOp::write_full(contents())));
        self.settle();
        self
    }

    fn member(&self, n: usize) -> Member {
        let shard = self.map.erasure.map_or(PGID.shard, |_| ShardId(n as i8));
        Member { osd: OsdId(n as i32), shard }
    }

    fn with(&mut self, n: usize, f: impl FnOnce(&mut Option<Pg>, &mut PgCtx<'_>)) {
        let Node { pg, store, scrubs, tokens } = &mut self.nodes[n];
        let mut out = Vec::new();
        f(
            pg,
            &mut PgCtx {
                now: Utime::ZERO + self.clock,
                mono: self.clock,
                leases: &mut Leases::off(),
                space: &mut SpaceReservations::off(),
                budget: &mut Budget::default(),
                reservations: &mut self.reservations[n],
                scrubs,
                store,
                next_token: tokens,
                random: &mut || 4,
                out: &mut out,
            },
        );

        pg.iter().for_each(Pg::check_invariants);
        for effect in out {
            let (peers, epoch, msg) = match effect {
                PgEffect::SendToPeer { peer, epoch, msg } => (vec![peer], epoch, msg),
                PgEffect::SendToPeers { peers, epoch, msg } => (peers, epoch, msg),
                other => {
                    match other {
                        PgEffect::ClusterLog { text, .. } | PgEffect::ClusterDebug(text) => {
                            self.log.push(text)
                        }
                        PgEffect::ReplyClient(reply) => self.replies.push(reply),
                        PgEffect::RequestPgTemp { osds, .. } => self.wanted_temp = Some(osds),
                        PgEffect::Created(_) => self.creation_reports.push(n),
                        PgEffect::StoreFailed(why) => panic!("{why}"),
                        _ => {}
                    }

                    continue;
                }
            };

            if !self.map.osds[n].up {
                continue;
            }

            let from = self.member(n);
            let message = || PgEvent::Message { from, epoch, msg: msg.clone() };
            self.net.extend(peers.iter().map(|peer| (peer.osd.0 as usize, message())));
        }
    }

    fn event(&mut self, n: usize, event: PgEvent) {
        self.with(n, |pg, ctx| pg.as_mut().unwrap().handle(ctx, event));
    }

    /// Commits all, wakes what is due, and delivers one message. False when nothing is left to do.
    fn step(&mut self) -> bool {
        let mut busy = false;
        for n in 0..3 {
            while let Some(token) = self.nodes[n].store.commit_one() {
                self.event(n, PgEvent::Committed(token));
                busy = true;
            }

            while self.reservations[n].next_changed().is_some() {
                self.event(n, PgEvent::ReservationChanged);
                busy = true;
            }

            for _ in self.nodes[n].scrubs.take_due(self.clock) {
                self.event(n, PgEvent::Scrub(ScrubEvent::Wake));
                busy = true;
            }
        }

        self.net.pop_front().map(|(n, event)| self.event(n, event)).is_some() || busy
    }

    fn steps(&mut self, count: u32) {
        for _ in 0..count {
            self.step();
        }
    }

    fn settle(&mut self) {
        while self.step() {}
    }

    fn new_interval(&mut self, primary: usize) {
        self.map.crush.swap(0, primary);
        self.map.min_size = 3 - self.map.min_size;
        self.publish_map();
        self.settle();
    }

    fn publish_map(&mut self) {
        self.map.epoch = self.map.epoch.next();
        for n in 0..3 {
            self.event(n, PgEvent::AdvMap(Arc::new(self.map.clone())));
            self.event(n, PgEvent::ActMap);
        }
    }

    /// Publishes the map, and grants each request for a `pg_temp` until none comes.
    fn peer(&mut self) {
        for _ in 0..10 {
            self.publish_map();
            self.settle();
            let Some(osds) = self.wanted_temp.take() else { return };
            self.map.temp = osds;
        }

        panic!("the acting set does not settle: {:?}", self.log);
    }

    /// The OSD loses its memory, and loads its PG.
    fn restart(&mut self, osd: usize) {
        let loaded = Pg::load(init(osd), Arc::new(self.map.clone()), &self.nodes[osd].store).unwrap();
        self.nodes[osd].pg = Some(loaded);
    }

    fn primary(&self) -> usize {
        self.map.placement(PGID.pg).acting_primary.unwrap().0 as usize
    }

    fn submit(&mut self, oid: HObject, flags: u32, op: OsdOp) {
        self.tid += 1;
        let op = ClientOp {
            session: SessionId(1),
            tid: self.tid,
            reqid: ReqId { name: EntityName::client(self.client), tid: self.tid, inc: 0 },
            addr: Default::default(),
            features: u64::MAX,
            oid,
            epoch: self.map.epoch,
            flags,
            mtime: Utime::ZERO + self.clock,
            snapc: self.snapc.clone(),
            retry_attempt: 0,
            ops: vec![op],
        };
        self.event(self.primary(), PgEvent::ClientOp(Arc::new(op)));
    }

    fn start(&mut self, request: Option<ScrubKind>) {
        self.log.clear();
        request.into_iter().for_each(|kind| self.event(0, PgEvent::Scrub(ScrubEvent::Request(kind))));
        self.event(0, PgEvent::Scrub(ScrubEvent::Start));
    }

    /// The scrub's last line in the log.
    fn scrub(&mut self, request: Option<ScrubKind>) -> &str {
        self.start(request);
        self.settle();
        assert!(self.nodes.iter().all(|node| node.scrubs.holders().is_empty()), "{:?}", self.log);
        self.log.last().map_or("", String::as_str)
    }

    fn pg(&self, n: usize) -> &Pg {
        self.nodes[n].pg.as_ref().unwrap()
    }

    fn state(&self, n: usize) -> String {
        state::name(self.pg(n).state_bits())
    }

    /// One page of `list-inconsistent-obj`.
    fn list(&mut self, after: &str, max: u64) -> Vec<InconsistentObject> {
        let mut e = denc::Encoder::new(denc::Features::ALL);
        e.versioned(1, 1, |e| {
            e.u64(0);
            e.blob(after.as_bytes());
            e.blob(b"");
            e.put(&SnapId::HEAD);
            e.u64(max);
        });

        self.submit(
            meta_object(PGID),
            op_flags::READ | 0x400,
            OsdOp::new(OpCode::SCRUBLS).with_data(e.finish()),
        );

        let reply = self.replies.pop().unwrap();
        let mut d = denc::Decoder::new(&reply.outputs[0].1);
        let (_, page): (u32, Vec<Bytes>) = d.open("scrub_ls_result_t", 1).unwrap().1.get().unwrap();
        page.iter().map(|found| denc::from_bytes(found).unwrap()).collect()
    }

    fn rot(&mut self, n: u32, osds: &[usize]) {
        for osd in osds {
            self.nodes[*osd].store.bad.insert(object(n));
        }
    }

    /// Changes one copy behind the PG's back.
    fn tamper(&mut self, osd: usize, op: TxnOp) {
        self.nodes[osd].store.queue(vec![op].into(), CommitToken(0)).unwrap();
        self.nodes[osd].store.commit_one();
    }

    fn is_whole(&self, n: u32) -> bool {
        self.nodes.iter().all(|node| node.store.read(COLL, &object(n), 0, 1 << 20) == Ok(contents()))
    }

    fn repairs(&self) -> Vec<u64> {
        self.nodes.iter().map(|node| node.scrubs.shards_repaired).collect()
    }
}

fn overwrite(n: u32) -> TxnOp {
    TxnOp::Write { coll: COLL, oid: object(n), off: 9000, data: Bytes::from_static(b"x") }
}

#[test]
fn an_operators_deep_scrub_finds_damage_and_only_a_repair_replaces_it() {
    let mut c = Cluster::new();
    assert_eq!(c.scrub(Some(ScrubKind::Deep)), "1.0 deep-scrub ok");
    c.rot(3, &[0, 1]);
    c.tamper(0, overwrite(30));
    c.tamper(2, TxnOp::Remove { coll: COLL, oid: object(39) });
    assert_eq!(c.scrub(Some(ScrubKind::Shallow)), "1.0 scrub 1 errors");
    assert_eq!(c.scrub(Some(ScrubKind::Deep)), "1.0 deep-scrub 4 errors");
    assert_eq!(c.scrub(Some(ScrubKind::Shallow)), "1.0 scrub 1 errors");
    assert_eq!((c.state(0).as_str(), c.pg(0).scrub_record().errors()), ("active+clean+inconsistent", 4));
    let listed = [c.list("", 2), c.list("o30", 2)].concat();
    let errors: Vec<_> = listed.iter().map(|found| (found.errors, found.shard_errors())).collect();
    let expected =
        [(0, shard_error::READ_ERROR), (object_error::DATA_DIGEST_MISMATCH, 0), (0, shard_error::MISSING)];
    assert_eq!(errors, expected);

    assert_eq!(c.scrub(Some(ScrubKind::Repair)), "1.0 repair 4 errors, 4 fixed");
    assert!((0..OBJECTS).all(|n| c.is_whole(n)));
    assert_eq!((c.state(0).as_str(), c.repairs()), ("active+clean", vec![2, 1, 1]));
    assert_eq!(c.list("", 9), []);
}

#[test]
fn an_object_without_a_good_copy_stays_as_it_is_and_the_errors_outlive_the_primary() {
    let mut c = Cluster::new();
    c.rot(1, &[0, 1, 2]);
    c.rot(2, &[2]);
    c.tamper(1, overwrite(2));
    assert_eq!(c.scrub(Some(ScrubKind::Repair)), "1.0 repair 5 errors, 0 fixed");
    assert!(c.nodes.iter().all(|node| node.store.bad.contains(&object(1))));

    let reloaded = Pg::load(init(1), Arc::new(c.map.clone()), &c.nodes[1].store).unwrap();
    assert_eq!(reloaded.scrub_record(), c.pg(0).scrub_record());
    c.new_interval(1);
    assert_eq!(c.state(1), "active+clean+inconsistent+failed_repair");
}

#[test]
fn a_scheduled_scrub_repairs_what_is_certain_up_to_its_limit() {
    let mut c = Cluster::new();
    assert_eq!(c.scrub(None), "", "nothing is due");
    (0..6).for_each(|n| c.rot(n, &[2]));
    c.tamper(1, overwrite(9));
    c.clock += 7 * DAY;
    assert_eq!(c.scrub(None), "1.0 deep-scrub 7 errors, 5 fixed");

    c.clock += 2 * DAY;
    assert_eq!(c.scrub(None), "1.0 deep-scrub 2 errors, 1 fixed");
    assert_eq!((c.is_whole(5), c.is_whole(9), c.pg(2).scrub_record().objects_repaired), (true, false, 6));
}

#[test]
fn a_scrub_ends_under_constant_writes_and_counts_exactly() {
    let mut c = Cluster::new();
    c.replies.clear();
    c.start(Some(ScrubKind::Deep));

    let mut submitted = 0;
    while c.log.len() < 2 {
        for n in [2, 37, OBJECTS + submitted % 7] {
            c.submit(
                object(n),
                op_flags::WRITE,
                OsdOp::extent_op(OpCode::APPEND, 0, 1, Bytes::from_static(b"+")),
            );
        }

        submitted += 1;
        c.steps(14);
        assert!(submitted < 500, "the scrub starves");
    }

    c.settle();
    assert_eq!(c.log, ["1.0 deep-scrub starts", "1.0 deep-scrub ok"]);
    assert_eq!(c.replies.len(), 3 * submitted as usize);
}

#[test]
fn wrong_counters_are_corrected_at_all_members() {
    let mut c = Cluster::new();
    (0..3).for_each(|osd| c.tamper(osd, TxnOp::Remove { coll: COLL, oid: object(0) }));
    c.scrub(Some(ScrubKind::Shallow));
    assert!(c.log[1].contains("stat mismatch, got 39/40 objects"), "{:?}", c.log);
    assert!((0..3).all(|n| c.pg(n).info().counters.num_bytes == 390_000));
}

#[test]
fn a_new_interval_ends_a_scrub_at_any_step_and_an_operators_request_stays() {
    for steps in 0.. {
        let mut c = Cluster::new();
        c.rot(3, &[0, 1]);
        c.start(Some(ScrubKind::Repair));
        c.steps(steps);
        if c.log.last().is_some_and(|line| line.contains("fixed")) {
            return assert!(steps > 10);
        }

        c.new_interval(0);
        assert!(c.nodes.iter().all(|node| node.scrubs.holders().is_empty() && node.scrubs.may_start()));
        assert!(c.scrub(None).starts_with("1.0 repair"), "after {steps} steps: {:?}", c.log);
        assert!(c.is_whole(3) && c.state(0) == "active+clean", "after {steps} steps: {}", c.state(0));
    }
}

#[test]
fn a_read_that_meets_rot_is_answered_and_counted() {
    let mut c = Cluster::new();
    c.rot(3, &[0, 1]);
    c.submit(object(3), op_flags::READ, OsdOp::read(0, 0));
    c.settle();
    assert_eq!(c.replies.pop().unwrap().outputs[0].1, contents());
    assert_eq!((c.is_whole(3), c.state(0).as_str(), c.repairs()), (true, "active+clean", vec![1, 1, 0]));
}
