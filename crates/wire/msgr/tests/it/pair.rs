//! Two sessions against each other: loss of the connection at every byte, races, resets, signatures, nonces.

use crate::common::*;
use msgr::Policy;
use std::time::Duration;
use types::{EntityName, EntityType};

const SHORT: Duration = Duration::from_secs(60);

#[test]
fn messages_arrive_in_order_in_all_modes_and_any_chunking() {
    for auth in [AuthKind::None, AuthKind::Crc, AuthKind::Secure] {
        for chunk in [1, 7, 1 << 20] {
            let mut p = Pair::osds(auth);
            p.chunk = chunk;
            let s = p.connect(0);
            for n in 0..20 {
                p.send(0, s, msg(n));
            }
            p.settle(SHORT);
            assert_eq!(p.tids(1), (0..20).collect::<Vec<_>>(), "{auth:?} {:?}", p.sides[0].log);

            for (n, m) in p.sides[1].msgs.iter().enumerate() {
                let want = msg(n as u64);
                assert_eq!(
                    (&m.front, &m.data, m.src),
                    (&want.front, &want.data, EntityName::new(EntityType::OSD, 0))
                );
            }

            assert_eq!(p.sides[0].log, ["connected"]);
            assert_eq!(p.sides[1].log, ["accepted"]);
            assert_eq!(p.sides[0].ep.session(s).unwrap().pending(), 0, "all acknowledged");
        }
    }
}

#[test]
fn a_server_that_is_not_ready_refuses_nobody() {
    let mut p = Pair::osds(AuthKind::Crc);
    p.is_busy = true;
    let s = p.connect(0);
    p.send(0, s, msg(1));
    p.settle(SHORT);
    assert_eq!((p.is_busy, p.tids(1)), (false, vec![1]));
}

/// Both sides send while the link is cut after every possible byte; each message must arrive once, in order.
fn cut_everywhere(auth: AuthKind, stride: usize) {
    let run = |cut: Option<usize>| {
        let mut p = Pair::osds(auth);
        p.chunk = 61;
        p.cut_after = cut;

        let s = p.connect(0);
        for n in 0..6 {
            p.send(0, s, msg(n));
        }

        for _ in 0..12 {
            p.step();
        }

        // The other side talks on the same session, found by address.
        let back = p.connect(1);
        for n in 0..6 {
            p.send(1, back, msg(100 + n));
            p.step();
        }

        for n in 6..9 {
            p.send(0, s, msg(n));
        }

        p.settle(Duration::from_secs(120));
        assert_eq!(
            p.tids(1),
            (0..9).collect::<Vec<_>>(),
            "cut {cut:?} {:?} {:?}",
            p.sides[0].log,
            p.sides[1].log
        );

        assert_eq!(
            p.tids(0),
            (100..106).collect::<Vec<_>>(),
            "cut {cut:?} {:?} {:?}",
            p.sides[0].log,
            p.sides[1].log
        );

        p.delivered
    };

    let total = run(None);
    for cut in (1..total).step_by(stride) {
        run(Some(cut));
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_cut_at_any_byte_loses_and_repeats_nothing_crc() {
    cut_everywhere(AuthKind::Crc, 1);
}

#[test]
fn a_cut_at_any_byte_loses_and_repeats_nothing_none() {
    cut_everywhere(AuthKind::None, 3);
}

#[test]
fn a_cut_at_any_byte_loses_and_repeats_nothing_secure() {
    cut_everywhere(AuthKind::Secure, 3);
}

#[test]
fn a_second_cut_during_the_reconnect_is_survived_as_well() {
    for first in (200..1500).step_by(97) {
        for second in (1..900).step_by(41) {
            let mut p = Pair::osds(AuthKind::Crc);
            p.chunk = 100;
            p.cut_after = Some(first);

            let s = p.connect(0);
            for n in 0..6 {
                p.send(0, s, msg(n));
            }

            while p.cut_after.is_some() && p.step() {}
            p.cut_after = Some(second);
            p.settle(Duration::from_secs(120));
            p.cut_after = None;
            p.send(0, s, msg(6));
            p.settle(Duration::from_secs(120));
            assert_eq!(p.tids(1), (0..7).collect::<Vec<_>>(), "{first} {second}");
        }
    }
}

#[test]
fn both_connecting_at_once_end_up_with_one_session() {
    for lead in 0..14 {
        for chunk in [20, 1 << 20] {
            let mut p = Pair::osds(AuthKind::Crc);
            p.chunk = chunk;
            let a = p.connect(0);
            p.send(0, a, msg(1));
            for _ in 0..lead {
                p.step();
            }

            let b = p.connect(1);
            p.send(1, b, msg(2));
            p.settle(Duration::from_secs(120));
            assert_eq!((p.tids(0), p.tids(1)), (vec![2], vec![1]), "lead {lead}");

            for side in &p.sides {
                assert_eq!(side.ep.session_ids().count(), 1, "lead {lead}");
                assert_eq!(side.ep.transport_count(), 1, "lead {lead}");
            }
        }
    }
}

#[test]
fn a_lossy_session_ends_with_its_transport() {
    let mut p = Pair::new(EntityName::client(5), EntityName::new(EntityType::OSD, 1), AuthKind::Crc);
    let s = p.connect(0);
    p.send(0, s, msg(1));
    p.settle(SHORT);
    assert_eq!(p.tids(1), [1]);

    p.cut(0);
    p.settle(SHORT);
    assert_eq!(p.sides[0].log, ["connected", "reset transport lost"]);
    assert_eq!(p.sides[1].log, ["accepted", "reset transport lost"]);
    assert!(p.sides.iter().all(|s| s.ep.session_ids().count() == 0 && s.ep.transport_count() == 0));
}

#[test]
fn a_new_lossy_session_from_the_same_address_replaces_the_old_one() {
    let mut p = Pair::new(EntityName::client(5), EntityName::new(EntityType::OSD, 1), AuthKind::Crc);
    p.connect(0);
    p.settle(SHORT);

    let s = p.connect(0);
    p.send(0, s, msg(3));
    p.settle(SHORT);
    assert_eq!(p.tids(1), [3]);
    assert_eq!(p.sides[1].log, ["accepted", "close replaced", "reset replaced", "accepted"]);
    assert_eq!(p.sides[1].ep.session_ids().count(), 1);
}

#[test]
fn a_client_may_have_several_sessions_with_a_monitor() {
    let mut p = Pair::new(EntityName::client(5), EntityName::new(EntityType::OSD, 1), AuthKind::Crc);
    p.sides[1].ep.cfg.default_policy = Policy::stateless_server();
    let first = p.connect(0);
    p.settle(SHORT);

    let second = p.connect(0);
    p.send(0, second, msg(3));
    p.settle(SHORT);
    p.send(0, first, msg(4));
    p.settle(SHORT);
    assert_eq!(p.tids(1), [3, 4]);
    assert_eq!(p.sides[1].log, ["accepted", "accepted"]);
    assert_eq!(p.sides[1].ep.session_ids().count(), 2);
}

#[test]
fn a_peer_that_restarted_is_noticed_when_asked_for() {
    let mut p = Pair::osds(AuthKind::Crc);
    for s in &mut p.sides {
        s.ep.cfg.policies.insert(EntityType::OSD, Policy::lossless_peer_reuse());
    }

    let s = p.connect(0);
    p.send(0, s, msg(1));
    p.settle(SHORT);

    // Side 1 loses everything but keeps its address.
    let fresh = Pair::osds(AuthKind::Crc);
    let [_, side] = fresh.sides;
    p.cut(0);
    p.sides[1] = side;
    p.sides[1].ep.cfg.policies.insert(EntityType::OSD, Policy::lossless_peer_reuse());
    p.send(0, s, msg(2));
    p.settle(SHORT);
    assert!(p.sides[0].log.contains(&"remote reset".to_owned()), "{:?}", p.sides[0].log);

    p.send(0, s, msg(3));
    p.settle(SHORT);
    assert_eq!(*p.tids(1).last().unwrap(), 3);
}

#[test]
fn an_idle_lossless_peer_stands_by_until_there_is_something_to_send() {
    let mut p = Pair::osds(AuthKind::Crc);
    let s = p.connect(0);
    p.send(0, s, msg(1));
    p.settle(SHORT);
    p.cut(0);
    p.settle(SHORT);
    assert_eq!(p.links.len(), 1, "nobody reconnects without need");

    p.send(0, s, msg(2));
    p.settle(SHORT);
    assert_eq!((p.links.len(), p.tids(1)), (2, vec![1, 2]));
}

#[test]
fn refused_connections_are_tried_again_with_growing_delay() {
    let mut p = Pair::osds(AuthKind::Crc);
    p.refuse_open = true;
    let s = p.connect(0);
    p.send(0, s, msg(1));
    p.settle(Duration::from_secs(20));

    let tries = p.sides[0].log.iter().filter(|l| *l == "refused").count();
    assert!((5..12).contains(&tries), "{tries}");
    p.refuse_open = false;
    p.settle(Duration::from_secs(30));
    assert_eq!(p.tids(1), [1]);
}

#[test]
fn a_silent_peer_does_not_hold_a_transport_for_ever() {
    let mut p = Pair::osds(AuthKind::Crc);
    let from = std::net::SocketAddr::from(([127, 0, 0, 1], 40000));
    p.sides[1].ep.accept(p.now, false, from);
    assert_eq!(p.sides[1].ep.transport_count(), 1);

    p.settle(SHORT);
    assert_eq!(p.sides[1].ep.transport_count(), 0);
    assert_eq!(p.sides[1].log, ["close timed out"]);
}

#[test]
fn a_changed_byte_anywhere_in_the_handshake_is_noticed() {
    let run = |flip: Option<(usize, usize)>| {
        let mut p = Pair::new(EntityName::client(5), EntityName::new(EntityType::OSD, 1), AuthKind::Crc);
        p.flip = flip;
        p.connect(0);
        p.settle(SHORT);
        p
    };

    let good = run(None);
    for dir in 0..2 {
        for at in 0..good.links[0].all[dir].len() {
            let p = run(Some((dir, at)));
            let client = &p.sides[0].log;
            let server = &p.sides[1].log;
            assert!(!client.contains(&"connected".to_owned()), "dir {dir} byte {at}");
            // The server cannot know that its own identification was spoilt on the way; anything earlier it
            // must see.
            if server.contains(&"accepted".to_owned()) {
                assert!(dir == 1 && at > good.links[0].all[1].len() - 160, "dir {dir} byte {at}");
            }
        }
    }
}

#[test]
fn nonces_never_repeat_across_reconnects_and_directions() {
    // Secure mode, several transports of one session: the first block of each direction is never the same,
    // because each transport has its own secret (CVE-2020-1759).
    let mut p = Pair::osds(AuthKind::Secure);
    let s = p.connect(0);

    for n in 0..4 {
        p.send(0, s, msg(n));
        p.settle(SHORT);
        let last = p.links.len() - 1;
        p.cut(last);
        p.settle(SHORT);
    }
    assert!(p.links.len() >= 4);

    let mut tails = std::collections::BTreeSet::new();
    for l in &p.links {
        for dir in &l.all {
            // The last 16 bytes are a GCM tag under that transport's key and nonce.
            assert!(tails.insert(dir[dir.len() - 16..].to_vec()));
        }
    }
}

#[test]
fn keepalives_come_back() {
    let mut p = Pair::osds(AuthKind::Secure);
    let s = p.connect(0);
    p.settle(SHORT);

    let now = p.now;
    p.sides[0].ep.keepalive(now, s);
    p.settle(SHORT);
    assert_eq!(p.sides[0].ep.session(s).unwrap().last_keepalive_ack, now);
}

#[test]
fn missing_features_are_told_and_end_the_attempt() {
    let mut p = Pair::new(EntityName::client(5), EntityName::new(EntityType::OSD, 1), AuthKind::Crc);
    p.sides[1].ep.cfg.features_required = 1 << 36;
    p.sides[0].ep.cfg.features_supported &= !(1 << 36);
    p.connect(0);
    p.settle(SHORT);
    assert_eq!(
        p.sides[0].log,
        ["close missing features 0x1000000000", "reset missing features 0x1000000000"]
    );
}

#[test]
fn marked_down_sessions_say_nothing_more() {
    let mut p = Pair::osds(AuthKind::None);
    let s = p.connect(0);
    p.send(0, s, msg(1));
    p.settle(SHORT);

    let sid = p.sides[1].got[0].0;
    p.send(0, s, msg(2));
    for _ in 0..1 {
        p.step();
    }

    p.sides[1].ep.mark_down(sid);
    p.sides[0].ep.mark_down(s);
    p.settle(SHORT);
    assert!(!p.sides[0].log.iter().any(|l| l.starts_with("reset")));
    assert!(p.sides.iter().all(|s| s.ep.transport_count() == 0));
}

fn v1(auth: AuthKind, flip: Option<(usize, usize)>, chunk: usize) -> Pair {
    let mut p = Pair::new(EntityName::client(5), EntityName::new(EntityType::OSD, 1), auth);
    (p.flip, p.chunk) = (flip, chunk);

    let s = p.connect_v1();
    (0..5).for_each(|n| p.send(0, s, msg(n)));
    p.settle(SHORT);
    if let Some(&(back, _)) = p.sides[1].got.first() {
        (10..15).for_each(|n| p.send(1, back, msg(n)));
        p.settle(SHORT);
    }

    p
}

#[test]
fn v1_sessions_carry_messages_with_challenge_and_signatures() {
    for auth in [AuthKind::None, AuthKind::Crc] {
        for chunk in [1, 50, 1 << 20] {
            let p = v1(auth, None, chunk);
            assert_eq!(p.tids(1), (0..5).collect::<Vec<_>>(), "{:?} {:?}", p.sides[0].log, p.sides[1].log);
            assert_eq!(p.tids(0), (10..15).collect::<Vec<_>>());
            assert_eq!(p.sides[1].log, ["accepted"]);
        }
    }
}

#[test]
fn v1_takes_no_message_with_a_changed_byte() {
    let good = v1(AuthKind::Crc, None, 1 << 20);
    let mut harmless = 0;
    for dir in 0..2 {
        let all = good.links[0].all[dir].len();
        // From the first message on: the last bytes of the streams are messages only.
        for at in all - 800..all {
            let p = v1(AuthKind::Crc, Some((dir, at)), 1 << 20);
            let (want, got): (Vec<u64>, _) =
                if dir == 0 { ((0..5).collect(), p.tids(1)) } else { ((10..15).collect(), p.tids(0)) };
            // A prefix arrives, then the session ends; only unused bits of a footer's flags change nothing.
            assert!(want.starts_with(&got), "dir {dir} at {at}: {got:?}");
            let ours = good.sides[1 - dir].msgs.iter().zip(&p.sides[1 - dir].msgs).all(|(a, b)| a == b);
            assert!(ours, "dir {dir} at {at}");
            harmless += usize::from(got == want);
        }
    }

    assert!(harmless <= 10, "one byte of flags in each message");
}

#[test]
fn v1_services_refuse_peers_without_authorizer() {
    let mut p = Pair::new(EntityName::client(5), EntityName::new(EntityType::OSD, 1), AuthKind::Crc);
    p.no_client_auth = true;
    let s = p.connect_v1();
    p.send(0, s, msg(1));
    p.settle(SHORT);
    assert!(p.tids(1).is_empty());
    assert!(p.sides[0].log.iter().any(|l| l.starts_with("reset")), "{:?}", p.sides[0].log);
}
