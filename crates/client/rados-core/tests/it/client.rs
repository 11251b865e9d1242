//! The client's machine against a map of three OSDs: where requests go, and when they go again.

use bytes::Bytes;
use denc::Features;
use messages::ops::watch_op;
use messages::osd::{backoff_op, watch_event};
use messages::{
    MMonGetVersion, MMonGetVersionReply, MMonSubscribe, MOsdBackoff, MOsdMap, MOsdOp, MOsdOpReply,
    MWatchNotify, Message, OpCode, OsdFlags, OsdOp, Payload, Redirect,
};
use rados_core::{Answer, Ask, AskId, Client, Effect, Event, Object, SessionId};
use rng::Rng;
use std::sync::Arc;
use std::time::Duration;
use types::osdmap::{OsdMap, OsdMapIncremental, state};
use types::{
    AddrType, AddrVec, EntityAddr, Epoch, Errno, HObject, ObjectLocator, OsdId, PgId, PgPool, PoolId, SpgId,
    Utime, pool,
};

const FEATURES: Features = Features(types::features::SUPPORTED);
const POOL: PoolId = PoolId(1);

/// Pool 1 has one PG, whose primary is the first of these OSDs.
fn map(epoch: u32, acting: &[i32]) -> OsdMap {
    let mut m = OsdMap { epoch: Epoch(epoch), ..OsdMap::default() };
    m.set_max_osd(3);
    for osd in 0..3 {
        Arc::make_mut(&mut m.osd_state)[osd] = state::EXISTS | state::UP;
        let sock = format!("127.0.0.1:{}", 7000 + osd).parse().unwrap();
        Arc::make_mut(&mut m.client_addrs)[osd] = AddrVec(vec![EntityAddr::new(AddrType::Msgr2, sock, 1)]);
    }

    let pool = PgPool { pg_num: 1, pgp_num: 1, size: 2, min_size: 1, ..PgPool::default() };
    Arc::make_mut(&mut m.pools).insert(POOL, Arc::new(pool));
    let acting = acting.iter().map(|o| OsdId(*o)).collect();
    Arc::make_mut(&mut m.pg_temp).insert(PgId::new(POOL.0, 0), acting);
    m
}

/// A client, and what it wants done.
struct Test {
    client: Client,
    now: Utime,
    /// Sessions that it opened: with whom.
    sessions: Vec<(SessionId, OsdId)>,
    /// Requests that it sent: on which session, with which number.
    sent: Vec<(SessionId, u64, MOsdOp)>,
    other: Vec<Effect>,
}

impl Test {
    /// Knows this map.
    fn new(map: &OsdMap) -> Test {
        let client = Client::new(Rng::new(1));
        let now = Utime { sec: 1000, nsec: 0 };
        let mut t = Test { client, now, sessions: Vec::new(), sent: Vec::new(), other: Vec::new() };
        t.event(Event::MonOpened);

        let requested =
            t.other.drain(..).any(|e| matches!(e, Effect::Mon(m) if m.header.kind == MMonSubscribe::KIND));
        assert!(requested, "a client wants the map");
        t.map(map);
        t
    }

    fn event(&mut self, event: Event) {
        for effect in self.client.handle(self.now, event) {
            match effect {
                Effect::Connect(id, osd, _) => self.sessions.push((id, osd)),
                Effect::Osd(id, msg) if msg.header.kind == MOsdOp::KIND => {
                    self.sent.push((id, msg.header.tid, msg.decode().unwrap()));
                }
                other => self.other.push(other),
            }
        }
    }

    fn map(&mut self, map: &OsdMap) {
        let mut m = MOsdMap::default();
        m.maps.insert(map.epoch, map.to_bytes(FEATURES));
        self.event(Event::Mon(Message::new(&m, FEATURES)));
    }

    fn submit(&mut self, id: u64, flags: OsdFlags) {
        let request = Ask::new(Object::new(POOL, "o"), flags, vec![OsdOp::read(0, 0)]);
        self.event(Event::Ask(AskId(id), request));
    }

    /// The OSD to which the last request went.
    fn last(&self) -> OsdId {
        let (session, ..) = self.sent.last().expect("something was sent");
        self.sessions.iter().find(|(id, _)| id == session).expect("on an open session").1
    }

    fn reply(&mut self, change: impl FnOnce(&mut MOsdOpReply)) {
        let (session, tid, op) = self.sent.last().expect("something was sent").clone();
        let mut m = MOsdOpReply::to(&op, 0, Epoch(1));
        change(&mut m);
        self.event(Event::Osd(session, Message::new(&m, FEATURES).with_tid(tid)));
    }

    fn answers(&mut self) -> Vec<(u64, Answer)> {
        let answered = |e| match e {
            Effect::Answered(id, a) => Some((id.0, a)),
            _ => None,
        };
        self.other.drain(..).filter_map(answered).collect()
    }
}

#[test]
fn requests_to_an_erasure_coded_pool_follow_the_primarys_shard() {
    let coded = |epoch, acting: &[i32]| {
        let mut m = map(epoch, acting);
        let pool = Arc::make_mut(Arc::make_mut(&mut m.pools).get_mut(&POOL).unwrap());
        (pool.kind, pool.size) = (pool::PoolType::Erasure, 3);
        m
    };

    let mut t = Test::new(&coded(1, &[OsdId::NONE.0, 1, 2]));
    (1..=8).for_each(|id| t.submit(id, OsdFlags::READ | OsdFlags::BALANCE_READS));
    t.map(&coded(2, &[1, 0, 2]));

    let shards: Vec<String> = t.sent.iter().map(|(.., op)| op.pgid.to_string()).collect();
    assert_eq!(shards, [["1.0s1"; 8], ["1.0s0"; 8]].concat());
    assert!(t.sessions.iter().all(|(_, osd)| *osd == OsdId(1)), "{:?}", t.sessions);
}

#[test]
fn a_balanced_read_goes_to_a_temporary_primary_of_a_pg_without_osds() {
    let mut without_osds = map(1, &[]);
    Arc::make_mut(&mut without_osds.primary_temp).insert(PgId::new(POOL.0, 0), OsdId(2));

    let mut t = Test::new(&without_osds);
    t.submit(1, OsdFlags::READ | OsdFlags::BALANCE_READS);
    assert_eq!(t.last(), OsdId(2));
}

#[test]
fn requests_follow_the_primary_and_keep_their_number() {
    let mut t = Test::new(&map(1, &[0, 1]));
    t.submit(1, OsdFlags::WRITE);
    assert_eq!((t.last(), t.sent.len()), (OsdId(0), 1));

    // Another copy beside the same primary changes nothing for it.
    t.map(&map(2, &[0, 2]));
    assert_eq!(t.sent.len(), 2, "a map that skips nothing known is a jump: sent again");
    t.map(&map(3, &[1, 0]));
    assert_eq!((t.last(), t.sent.len()), (OsdId(1), 3));

    let first = &t.sent[0];
    let last = &t.sent[2];
    assert_eq!((first.1, first.2.retry_attempt, last.1, last.2.retry_attempt), (last.1, 0, first.1, 2));
    assert!(last.2.flags.has(OsdFlags::RETRY));

    // An answer to an earlier attempt does not count.
    t.reply(|m| m.retry_attempt = 0);
    assert!(t.answers().is_empty());
    t.reply(|m| m.retry_attempt = 2);
    assert_eq!(t.answers().len(), 1);
}

#[test]
fn a_broken_session_is_opened_again_and_a_silent_osd_only_at_the_next_tick() {
    let mut t = Test::new(&map(1, &[0, 1]));
    t.submit(1, OsdFlags::READ);
    t.event(Event::Closed(t.sessions[0].0));
    assert_eq!((t.sessions.len(), t.sent.len()), (1, 1), "nobody answered there");

    t.now.sec += 1;
    t.event(Event::Tick);
    assert_eq!((t.sessions.len(), t.sent.len()), (2, 2));

    t.reply(|_| ());
    t.submit(2, OsdFlags::READ);
    t.event(Event::Closed(t.sessions[1].0));
    assert_eq!((t.sessions.len(), t.sent.len()), (3, 4), "that one had answered before");
}

#[test]
fn writes_wait_while_the_pool_is_full_and_go_again_when_the_osd_dropped_them() {
    let full = |epoch| {
        let mut m = map(epoch, &[0, 1]);
        let pools = Arc::make_mut(&mut m.pools);
        Arc::make_mut(pools.get_mut(&POOL).unwrap()).flags |= pool::flag::FULL;
        m
    };

    let mut t = Test::new(&full(1));
    t.submit(1, OsdFlags::WRITE);
    t.submit(2, OsdFlags::READ);
    t.submit(3, OsdFlags::WRITE | OsdFlags::FULL_TRY);
    assert_eq!(t.sent.len(), 2, "reads go, and writes that want an error instead");
    t.map(&map(2, &[0, 1]));
    assert_eq!(t.sent.iter().filter(|(_, _, op)| op.flags.has(OsdFlags::WRITE)).count(), 3);
}

#[test]
fn a_backoff_holds_requests_until_it_ends() {
    let mut t = Test::new(&map(1, &[0, 1]));
    t.submit(1, OsdFlags::READ);

    let (session, ..) = t.sent[0].clone();
    let block = MOsdBackoff {
        pgid: SpgId::replicated(PgId::new(1, 0)),
        map_epoch: Epoch(1),
        op: backoff_op::BLOCK,
        id: 7,
        begin: HObject::MIN,
        end: HObject::MAX,
    };
    t.event(Event::Osd(session, Message::new(&block, FEATURES)));
    assert!(matches!(&t.other[..], [Effect::Osd(_, m)] if m.header.kind == MOsdBackoff::KIND), "it agrees");

    t.submit(2, OsdFlags::READ);
    t.now.sec += 1;
    t.event(Event::Tick);
    assert_eq!(t.sent.len(), 1);

    let unblock = MOsdBackoff { op: backoff_op::UNBLOCK, ..block };
    t.event(Event::Osd(session, Message::new(&unblock, FEATURES)));
    assert_eq!(t.sent.len(), 3);
}

#[test]
fn an_unknown_pool_is_an_error_only_when_the_newest_map_does_not_have_it() {
    let mut t = Test::new(&map(1, &[0, 1]));
    let request = Ask::new(Object::new(PoolId(9), "o"), OsdFlags::READ, vec![OsdOp::read(0, 0)]);
    t.event(Event::Ask(AskId(1), request));

    let Some(Effect::Mon(m)) = t.other.pop() else { panic!("it asks for the newest epoch") };
    let requested: MMonGetVersion = m.decode().unwrap();
    let reply = MMonGetVersionReply { handle: requested.handle, version: 2, oldest_version: 1 };
    t.event(Event::Mon(Message::new(&reply, FEATURES)));
    assert!(t.answers().is_empty());
    t.map(&map(2, &[0, 1]));
    assert_eq!(t.answers()[0].1.result, Errno::ENOENT.negated());
}

#[test]
fn a_request_ends_by_its_timeout_and_one_that_is_cancelled_in_silence() {
    let mut t = Test::new(&map(1, &[0, 1]));
    let mut request = Ask::new(Object::new(POOL, "o"), OsdFlags::READ, vec![OsdOp::read(0, 0)]);
    request.timeout = Some(Duration::from_secs(3));
    t.event(Event::Ask(AskId(1), request));
    t.submit(2, OsdFlags::READ);
    t.event(Event::Cancel(AskId(2)));
    t.now.sec += 4;
    t.event(Event::Tick);

    let answers = t.answers();
    assert_eq!((answers.len(), answers[0].0, answers[0].1.result), (1, 1, Errno::ETIMEDOUT.negated()));
    assert_eq!(t.client.requests().count(), 0);
}

#[test]
fn the_clients_timeout_ends_requests_watches_and_notifies_without_one_of_their_own() {
    let mut t = Test::new(&map(1, &[0, 1]));
    t.client.set_op_timeout(Some(Duration::from_secs(3)));
    let object = Object::new(POOL, "o");
    t.submit(1, OsdFlags::READ);
    t.event(Event::Watch(AskId(2), object.clone(), Duration::ZERO));
    t.event(Event::Notify(AskId(3), object.clone(), Bytes::new(), Duration::from_secs(60)));

    let mut longer = Ask::new(object, OsdFlags::READ, vec![OsdOp::read(0, 0)]);
    longer.timeout = Some(Duration::from_secs(60));
    t.event(Event::Ask(AskId(4), longer));
    t.now.sec += 4;
    t.event(Event::Tick);
    let ended: Vec<_> = t.answers().into_iter().map(|(id, answer)| (id, answer.result)).collect();
    assert_eq!(ended, [1, 2, 3].map(|id| (id, Errno::ETIMEDOUT.negated())));
}

#[test]
fn an_object_that_leads_on_in_a_circle_is_an_error() {
    let mut t = Test::new(&map(1, &[0, 1]));
    t.submit(1, OsdFlags::READ);
    let mut hops = 0;
    while t.client.requests().count() > 0 {
        hops += 1;
        assert!(hops < 100);
        let on = Redirect { locator: ObjectLocator::pool(POOL), object: "p".into(), legacy: Bytes::new() };
        t.reply(|m| m.redirect = Some(on));
    }

    assert_eq!(t.answers()[0].1.result, Errno::ELOOP.negated());
    assert!(t.sent[1].2.flags.has(OsdFlags::REDIRECTED) && t.sent[1].2.oid == "p");
}

#[test]
fn a_watch_is_taken_up_again_and_its_loss_is_reported() {
    let mut t = Test::new(&map(1, &[0, 1]));
    t.event(Event::Watch(AskId(5), Object::new(POOL, "o"), Duration::ZERO));
    t.reply(|_| ());
    assert_eq!(t.answers().len(), 1);
    t.map(&map(2, &[1, 0]));

    let (session, _, op) = t.sent.last().unwrap().clone();
    assert_eq!((t.last(), op.ops[0].code, op.ops[0].watch().generation), (OsdId(1), OpCode::WATCH, 2));
    t.reply(|_| ());

    let mut events =
        MWatchNotify { cookie: 5, notify_id: 3, opcode: watch_event::NOTIFY, ..MWatchNotify::default() };
    events.payload = "hi".into();
    t.event(Event::Osd(session, Message::new(&events, FEATURES)));
    assert!(matches!(&t.other[..], [Effect::Notified { watch: AskId(5), notify: 3, .. }]));

    // The ping finds that the OSD forgot it.
    t.now.sec += 6;
    t.event(Event::Tick);
    t.reply(|m| m.result = Errno::ENOTCONN.negated());
    assert!(t.other.iter().any(|e| matches!(e, Effect::WatchLost(AskId(5), _))));
}

#[test]
fn bytes_that_are_no_message_end_the_session_and_requests_go_again() {
    let mut t = Test::new(&map(1, &[0, 1]));
    t.submit(1, OsdFlags::READ);

    let (session, tid, _) = t.sent[0].clone();
    let mut bad = Message::new(&MOsdOpReply::to(&t.sent[0].2, 0, Epoch(1)), FEATURES).with_tid(tid);
    bad.front = bad.front.slice(..9);
    t.event(Event::Osd(session, bad));
    assert!(t.other.iter().any(|e| matches!(e, Effect::Malformed(_))));
    assert_eq!((t.sessions.len(), t.sent.len()), (2, 2));
}

#[test]
fn a_client_reports_what_it_has_under_way_and_what_it_did() {
    let mut t = Test::new(&map(1, &[0, 1]));
    t.event(Event::Watch(AskId(5), Object::new(POOL, "w"), Duration::ZERO));
    t.reply(|_| ());
    t.submit(1, OsdFlags::WRITE);
    t.now.sec += 11;

    let [pending] = &t.client.pending(t.now).collect::<Vec<_>>()[..] else { panic!("one has no answer") };
    let target = &pending.target;
    assert_eq!((target.osd, &target.object.name[..], target.is_held), (Some(OsdId(0)), &b"o"[..], false));
    assert_eq!((pending.attempts, pending.age.as_secs()), (1, 11));
    assert_eq!(t.client.late(t.now, Duration::from_secs(12)).count(), 0);
    assert_eq!(t.client.late(t.now, Duration::from_secs(10)).count(), 1);

    let lingering: Vec<_> = t.client.lingering().map(|(id, at, known)| (id, at.osd, known)).collect();
    assert_eq!(lingering, [(5, Some(OsdId(0)), true)]);

    // A full cluster holds writes back. The watch is begun again at the new primary.
    let mut full = map(2, &[1, 0]);
    full.flags |= types::osdmap::flag::FULL;
    t.map(&full);
    let target = t.client.pending(t.now).next().expect("it has no answer").target;
    assert_eq!((target.osd, target.is_held), (None, true));

    let counts = t.client.counts();
    assert_eq!((counts.writes, counts.reads, counts.watched, counts.answered), (3, 0, 2, 1));
    assert_eq!((counts.ops[&OpCode::WATCH], counts.ops[&OpCode::READ]), (2, 1));
    assert_eq!((counts.full_maps, t.client.session_count().1), (2, t.sessions.len() as u64));
}

/// Pool 1 with so many PGs, all on the same two OSDs.
fn resized(epoch: u32, pg_num: u32, pg_num_pending: u32) -> OsdMap {
    let mut m = map(epoch, &[0, 1]);
    let pool = PgPool { pg_num, pg_num_pending, ..m.pool(POOL).unwrap().clone() };
    Arc::make_mut(&mut m.pools).insert(POOL, Arc::new(pool));
    for seed in 0..pg_num {
        Arc::make_mut(&mut m.pg_temp).insert(PgId::new(POOL.0, seed), vec![OsdId(0), OsdId(1)]);
    }

    m
}

impl Test {
    /// One message whose increments give pool 1 these values of `pg_num` and `pg_num_pending`, in turn.
    fn resize(&mut self, steps: &[(u32, u32)]) {
        let mut m = MOsdMap::default();
        let mut map = OsdMap::clone(self.client.map());
        for (pg_num, pending) in steps {
            let mut inc = OsdMapIncremental::after(&map, self.now);
            let pool =
                PgPool { pg_num: *pg_num, pg_num_pending: *pending, ..map.pool(POOL).unwrap().clone() };
            inc.new_pools.insert(POOL, pool);
            map = map.with_incremental(&inc).unwrap();
            let mut e = denc::Encoder::new(FEATURES);
            e.put(&inc);
            m.incremental_maps.insert(map.epoch, e.finish());
        }

        self.sent.clear();
        self.event(Event::Mon(Message::new(&m, FEATURES)));
    }
}

#[test]
fn only_requests_of_pgs_that_split_or_merge_are_sent_again() {
    let mut t = Test::new(&resized(1, 4, 4));
    for hash in 0..4 {
        let request = Ask::new(Object::pg(POOL, hash), OsdFlags::READ, vec![OsdOp::read(0, 0)]);
        t.event(Event::Ask(AskId(hash.into()), request));
    }

    let mut resent = |steps: &[(u32, u32)]| {
        t.resize(steps);
        t.sent.iter().map(|(_, _, op)| (op.hash, op.pgid.pg.seed)).collect::<Vec<_>>()
    };
    assert_eq!(resent(&[(4, 3)]), [], "the OSD keeps them while it prepares");
    assert_eq!(resent(&[(3, 3)]), [(1, 1), (3, 1)]);
    assert_eq!(resent(&[(4, 4)]), [(1, 1), (3, 3)]);
    assert_eq!(resent(&[(4, 3), (3, 3), (4, 4)]), [(1, 1), (3, 3)]);
}

#[test]
fn a_watch_reconnects_in_each_new_interval_and_an_older_ping_does_not_lose_it() {
    let mut t = Test::new(&resized(1, 2, 2));
    t.event(Event::Watch(AskId(5), Object::new(POOL, "o"), Duration::ZERO));
    t.reply(|_| ());

    // A merge that is called off, one that happens, and a split.
    for steps in [&[(2, 1), (2, 2)][..], &[(2, 1), (1, 1)], &[(2, 2)]] {
        t.now.sec += 6;
        t.event(Event::Tick);
        let ping = t.sent.last().unwrap().clone();
        assert_eq!(ping.2.ops[0].watch().op, watch_op::PING);

        t.resize(steps);
        assert_eq!(t.sent.last().unwrap().2.ops[0].watch().op, watch_op::RECONNECT);
        t.reply(|_| ());
        t.sent.push(ping);
        t.reply(|m| (m.result, m.retry_attempt) = (Errno::ETIMEDOUT.negated(), -1));
        assert!(t.client.watch_age(t.now, AskId(5)).is_some());
    }
}

#[test]
fn a_backoff_ends_with_its_pg() {
    let mut t = Test::new(&resized(1, 2, 2));
    t.event(Event::Ask(AskId(1), Ask::new(Object::pg(POOL, 1), OsdFlags::READ, vec![OsdOp::read(0, 0)])));

    let (session, _, op) = t.sent[0].clone();
    let begin = op.hobject();
    let end = op.hobject();
    let block = MOsdBackoff { op: backoff_op::BLOCK, pgid: op.pgid, begin, end, ..MOsdBackoff::default() };
    t.event(Event::Osd(session, Message::new(&block, FEATURES)));
    t.resize(&[(2, 1)]);
    assert!(t.sent.is_empty());

    t.resize(&[(1, 1), (2, 2)]);
    assert_eq!(t.sent.len(), 1);
}

#[test]
fn a_map_that_would_misplace_objects_fails_requests_by_name_until_it_is_mended() {
    let mut t = Test::new(&map(1, &[0, 1]));
    t.submit(1, OsdFlags::READ);

    let mut later = map(2, &[0, 1]);
    let steps = vec![crush::Step { op: 17, arg1: 0, arg2: 0 }];
    let rule = crush::Rule { ruleset: 0, kind: 1, min_size: 1, max_size: 100, steps };
    Arc::make_mut(&mut later.crush).rules = vec![Some(rule)];
    t.map(&later);
    assert!(t.client.refusal().unwrap().contains("unknown step 17"));
    t.submit(2, OsdFlags::READ);

    let results: Vec<_> = t.answers().into_iter().map(|(id, answer)| (id, answer.result)).collect();
    assert_eq!(results, [1, 2].map(|id| (id, Errno::EOPNOTSUPP.negated())));
    t.map(&map(3, &[2, 1]));
    t.submit(3, OsdFlags::READ);
    assert_eq!(t.last(), OsdId(2));
}

#[test]
fn a_later_version_of_the_map_is_refused_not_read_in_part() {
    let mut t = Test::new(&map(1, &[0, 1]));
    t.submit(1, OsdFlags::READ);
    let mut bytes = map(2, &[0, 1]).to_bytes(FEATURES).to_vec();

    // The version of the clients' part follows the wrapper's head.
    bytes[6] = 11;
    let m = MOsdMap { maps: [(Epoch(2), bytes.into())].into(), ..MOsdMap::default() };
    t.event(Event::Mon(Message::new(&m, FEATURES)));
    assert!(t.client.refusal().unwrap().contains("OSDMap client part has version 11"));
    assert_eq!(t.answers()[0].1.result, Errno::EOPNOTSUPP.negated());
}
