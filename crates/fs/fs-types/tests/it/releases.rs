//! The forms that older and newer clients use, made from those that 16.2.15 sent.

use crate::golden::messages;
use bytes::Bytes;
use denc::{Encoder, Features};
use fs_types::client::*;
use fs_types::{Ino, Inode, InodeRecord};
use messages::{Message, MsgHeader};
use types::mdsmap::FeatureBits;
use types::{SnapId, Utime};

fn with(msg: &Message, version: u16, front: &[&[u8]]) -> Message {
    Message { header: MsgHeader { version, ..msg.header }, front: front.concat().into(), ..msg.clone() }
}

#[test]
fn every_head_of_a_request_gives_the_same_request() {
    for (msg, request) in messages::<MClientRequest>() {
        // After the head's version: 40 bytes of fields, 48 of arguments, 8 more of those, and 8 of counters.
        let head = &msg.front[2..98];
        let counters = &msg.front[98..106];
        let rest = &msg.front[106..];
        let of_14_2 = with(&msg, 4, &[&[1, 0], head, rest]);
        assert_eq!(of_14_2.decode(), Ok(request.clone()));
        // From 18.2 on: the head's length, the owner, and whatever a later release adds.
        for (tail, owner) in [(vec![118, u32::MAX, u32::MAX], None), (vec![122, 1, 2, 3], Some((1, 2)))] {
            let tail: Vec<u8> = tail.into_iter().flat_map(u32::to_le_bytes).collect();
            let newer = with(&msg, 6, &[&[3, 0], head, counters, &tail, rest, &[0; 8]]);
            let expected = MClientRequest { owner, ..request.clone() };
            assert_eq!(newer.decode(), Ok(expected.clone()));
            assert_eq!(Message::new(&expected, Features::ALL).decode(), Ok(expected));
        }

        let mut old = MClientRequest { caller_gids: Vec::new(), ..request };
        match &mut old.op {
            Op::Setattr(args) => args.btime = Utime::ZERO,
            Op::Setxattr(args) => args.osdmap_epoch = Default::default(),
            _ => {}
        }
        assert_eq!(with(&msg, 2, &[&head[..88], rest]).decode(), Ok(old), "Linux before 5.11");
    }
}

#[test]
fn caps_and_sessions_of_other_releases_are_read() {
    for (msg, caps) in messages::<MClientCaps>() {
        let of_linux = with(&msg, 10, &[&msg.front[..msg.front.len() - 16]]);
        assert_eq!(of_linux.decode(), Ok(MClientCaps { dir_entries: None, ..caps.clone() }));
        assert_eq!(with(&msg, 12, &[&msg.front, &[0; 8]]).decode(), Ok(caps));
    }

    let (msg, open) =
        messages::<MClientSession>().into_iter().find(|(_, m)| m.op == SessionOp::RequestOpen).unwrap();
    let newer = with(&msg, 7, &[&msg.front, &[0; 4], &9u64.to_le_bytes()]);
    assert_eq!(newer.decode(), Ok(MClientSession { oldest_client_tid: 9, ..open }));
}

#[test]
fn a_reconnect_without_a_count_of_realms_is_read() {
    let (msg, reconnect) = messages::<MClientReconnect>().remove(0);
    let mut e = Encoder::new(Features::ALL);
    e.put(&reconnect.caps);
    reconnect.realms.iter().for_each(|realm| e.put(&(realm.ino, (realm.seq, realm.parent))));
    assert_eq!(Message { data: e.finish(), ..with(&msg, 3, &[]) }.decode(), Ok(reconnect));
}

#[test]
fn a_session_without_versioned_replies_gets_the_bare_fields() {
    let old = FeatureBits::default();
    let record = InodeRecord::default();
    let stat = InodeStat::new(&record, &record.inode, SnapId::HEAD);
    let versioned = denc::to_bytes(&stat, reply_features(&feature::offered(), Features(0)));

    // It lacks the version, and the 25 bytes from the pin on.
    let bare = denc::to_bytes(&stat, reply_features(&old, Features::ALL));
    assert_eq!(bare, versioned[6..versioned.len() - 25]);
    assert_eq!(denc::to_bytes(&Lease::default(), reply_features(&old, Features::ALL)).len(), 10);

    let created = Created { ino: Ino(7), ..Created::default() };
    assert_eq!(created.encode_for(&old, Features::ALL), Bytes::from_static(&[7, 0, 0, 0, 0, 0, 0, 0]));
}

#[test]
fn an_inode_keeps_the_flags_that_ceph_19_put_beside_its_distributed_pin() {
    let mut stored = denc::to_bytes(&Inode::default(), Features::ALL).to_vec();
    let flags = stored.len() - 2;
    stored[flags] = 2;

    let inode: Inode = denc::from_bytes(&stored.clone().into()).unwrap();
    assert!(!inode.rare.distributed_pin);
    assert_eq!(denc::to_bytes(&inode, Features::ALL), stored);
}
