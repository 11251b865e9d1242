//! Fuzz target: everything that monitors and OSDs can send to a client.

use crate::{Ask, AskId, Client, Effect, Event, Object, Op, SessionId, op};
use bytes::Bytes;
use denc::Features;
use messages::{
    MMonCommandAck, MMonGetVersionReply, MOsdBackoff, MOsdMap, MOsdOp, MOsdOpReply, MWatchNotify, Message,
    MsgHeader, Payload,
};
use rng::Rng;
use std::sync::Arc;
use std::time::Duration;
use types::osdmap::{OsdMap, state};
use types::{AddrType, AddrVec, EntityAddr, Epoch, OsdId, PgId, PgPool, PoolId, Utime};

const FEATURES: Features = Features(types::features::SUPPORTED);
const KINDS: [u16; 6] = [
    MOsdOpReply::KIND,
    MOsdMap::KIND,
    MWatchNotify::KIND,
    MOsdBackoff::KIND,
    MMonGetVersionReply::KIND,
    MMonCommandAck::KIND,
];

fn map() -> OsdMap {
    let mut m = OsdMap { epoch: Epoch(1), ..OsdMap::default() };
    m.set_max_osd(1);
    Arc::make_mut(&mut m.osd_state)[0] = state::EXISTS | state::UP;

    let addr = EntityAddr::new(AddrType::Msgr2, ([127, 0, 0, 1], 7000).into(), 1);
    Arc::make_mut(&mut m.client_addrs)[0] = AddrVec(vec![addr]);
    let pool = PgPool { pg_num: 1, pgp_num: 1, size: 1, min_size: 1, ..PgPool::default() };
    Arc::make_mut(&mut m.pools).insert(PoolId(1), Arc::new(pool));
    Arc::make_mut(&mut m.pg_temp).insert(PgId::new(1, 0), vec![OsdId(0)]);
    m
}

fn maps(map: &OsdMap) -> MOsdMap {
    let mut m = MOsdMap::default();
    m.maps.insert(map.epoch, map.to_bytes(FEATURES));
    m
}

/// A client with a read, a watch and a notify hears messages: for each one a byte for its type, one for its
/// number, one for who sends it, and its length.
pub fn fuzz_client(data: &[u8]) {
    let mut client = Client::new(Rng::new(1));
    let mut now = Utime { sec: 1000, nsec: 0 };
    client.handle(now, Event::MonOpened);
    client.handle(now, Event::Mon(Message::new(&maps(&map()), FEATURES)));

    let object = Object::new(PoolId(1), "o");
    let read = Op::read().read_at(0, 4).stat().omap_get(b"", b"", 9);
    let begin = [
        Event::Ask(AskId(1), Ask::new(object.clone(), read.flags, read.ops)),
        Event::Watch(AskId(2), object.clone(), Duration::ZERO),
        Event::Notify(AskId(3), object, Bytes::new(), Duration::from_secs(1)),
    ];

    for event in begin {
        client.handle(now, event);
    }

    let mut rest = data;
    while let [kind, tid, session, a, b, body @ ..] = rest {
        let len = usize::from(u16::from_le_bytes([*a, *b])).min(body.len());
        let kind = KINDS[usize::from(*kind) % KINDS.len()];
        let header = MsgHeader { kind, version: 8, compat: 1, tid: (*tid).into(), ..MsgHeader::default() };
        let msg = Message { header, front: Bytes::copy_from_slice(&body[..len]), ..Message::default() };
        rest = &body[len..];

        let event =
            if *session == 0 { Event::Mon(msg) } else { Event::Osd(SessionId((*session).into()), msg) };
        for effect in client.handle(now, event) {
            if let Effect::Answered(_, answer) = effect {
                decode_all(&answer.output(0));
            }
        }

        now.sec += 1;
        client.handle(now, Event::Tick);
    }
}

/// Reads an output in every form that one can have.
fn decode_all(output: &Bytes) {
    let _ = (op::stat(output), op::pairs(output), op::omap_pairs(output), op::omap_keys(output));
    let _ = (op::sparse(output), op::watchers(output), op::clones(output), op::listing(output));
    let _ = (crate::lock::info(output), denc::from_bytes::<crate::pool::Replies>(output));
}

/// Inputs to start from.
pub fn samples() -> Vec<Vec<u8>> {
    let op = MOsdOp::new(
        types::SpgId::replicated(PgId::new(1, 0)),
        0,
        Epoch(1),
        types::ObjectLocator::pool(PoolId(1)),
        "o".into(),
        Op::read().stat().ops,
    );

    let one = |kind: u8, session: u8, msg: Message| {
        (1u8..=3).map(move |tid| {
            let len = (msg.front.len() as u16).to_le_bytes();
            [&[kind, tid, session, len[0], len[1]], &msg.front[..]].concat()
        })
    };

    let mut newer = map();
    newer.epoch = Epoch(2);
    one(0, 1, Message::new(&MOsdOpReply::to(&op, 0, Epoch(1)), FEATURES))
        .chain(one(1, 0, Message::new(&maps(&newer), FEATURES)))
        .chain(one(2, 1, Message::new(&MWatchNotify { cookie: 2, ..MWatchNotify::default() }, FEATURES)))
        .collect()
}
