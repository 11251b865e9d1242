//! When an OSD that is down is also known to be dead: new primaries need not wait for its read leases then.

use messages::{MOsdFailure, MOsdFull, MOsdMarkMeDead, MOsdMarkMeDown, failure_flags};
use mon_core::testing::World;
use mon_core::{MonEffect, MonEvent, Role, SessionId};
use types::osdmap::state;
use types::{Epoch, OsdId};

const ONE: OsdId = OsdId(1);

fn cluster() -> (World, Vec<SessionId>) {
    let mut w = World::new(0);
    let sessions = (0..3).map(|o| w.boot(o)).collect();
    (w, sessions)
}

fn failure(w: &World, flags: u8) -> MOsdFailure {
    let map = w.core.osdmap();
    MOsdFailure {
        fsid: map.fsid,
        target_osd: ONE,
        target_addrs: map.addrs(ONE).cloned().unwrap_or_default(),
        epoch: map.epoch,
        flags: failure_flags::FAILED | flags,
        failed_for_secs: 100,
        ..MOsdFailure::default()
    }
}

/// Down, and known to be dead in its last incarnation.
fn down_and_dead(w: &World) -> (bool, bool) {
    let map = w.core.osdmap();
    let up_from = map.info(ONE).map_or(Epoch(0), |i| i.up_from);
    (!map.is_up(ONE), map.xinfo(ONE).is_some_and(|x| x.dead_epoch >= up_from))
}

#[test]
fn an_osd_whose_port_is_closed_is_dead() {
    let (mut w, s) = cluster();
    let m = failure(&w, failure_flags::IMMEDIATE);
    w.send(s[0], &m);
    assert_eq!(down_and_dead(&w), (true, true));
}

#[test]
fn an_osd_that_is_silent_is_only_down() {
    let (mut w, s) = cluster();
    let m = failure(&w, 0);
    w.send(s[0], &m);
    w.send(s[2], &m);
    w.advance(30);
    assert_eq!(down_and_dead(&w), (true, false));
}

#[test]
fn an_osd_that_says_goodbye_is_dead() {
    let (mut w, s) = cluster();
    let map = w.core.osdmap().clone();
    let m = MOsdMarkMeDown {
        fsid: map.fsid,
        target_osd: ONE,
        target_addrs: map.addrs(ONE).cloned().unwrap_or_default(),
        epoch: map.epoch,
        request_ack: true,
        down_and_dead: true,
        ..MOsdMarkMeDown::default()
    };
    w.send(s[1], &m);
    assert_eq!(down_and_dead(&w), (true, true));
}

#[test]
fn an_osd_that_an_operator_marks_down_is_dead_when_it_says_so_itself() {
    let (mut w, s) = cluster();
    let (code, ..) = w.command(Role::Mon, r#"{"prefix":"osd down","ids":["1"]}"#);
    assert_eq!((code, down_and_dead(&w)), (0, (true, false)));

    let map = w.core.osdmap().clone();
    let output =
        |epoch| MOsdMarkMeDead { fsid: map.fsid, target_osd: ONE, epoch, ..MOsdMarkMeDead::default() };
    w.send(s[0], &output(map.epoch));
    assert_eq!(down_and_dead(&w), (true, false), "nobody else can say it");

    w.send(s[1], &output(Epoch(map.epoch.0 + 1000)));
    assert_eq!(down_and_dead(&w), (true, true));
    assert!(w.core.osdmap().xinfo(ONE).is_some_and(|x| x.dead_epoch <= map.epoch), "no epoch to come");
}

#[test]
fn a_report_from_before_an_osds_boot_is_ignored() {
    let (mut w, s) = cluster();
    let late = failure(&w, failure_flags::IMMEDIATE);
    w.command(Role::Mon, r#"{"prefix":"osd down","ids":["1"]}"#);
    w.boot(1);

    w.send(s[0], &late);
    assert_eq!(down_and_dead(&w), (false, false));
}

#[test]
fn two_reports_that_wait_for_the_same_map_are_both_used_up() {
    let (mut w, s) = cluster();
    let nearfull = MOsdFull { state: state::NEARFULL, ..Default::default() };
    let message = messages::Message::new(&nearfull, denc::Features(w.peer_features));
    let effects = w.core.handle(w.now(), MonEvent::Message(s[0], message));
    let in_flight = effects.into_iter().find_map(|effect| match effect {
        MonEffect::Propose(proposal) => Some(proposal),
        _ => None,
    });

    let m = failure(&w, failure_flags::IMMEDIATE);
    w.send(s[0], &m);
    w.send(s[2], &m);
    w.event(MonEvent::Committed(in_flight.expect("a proposal")));
    assert_eq!(down_and_dead(&w), (true, true));

    let epoch = w.core.osdmap().epoch;
    for _ in 0..10 {
        w.advance(1);
    }
    assert_eq!(w.core.osdmap().epoch, epoch);
}

#[test]
fn a_report_of_a_former_process_is_ignored() {
    let (mut w, _) = cluster();
    let former = w.open(Role::Mon, "osd.0", 7900, "allow *");
    let m = failure(&w, failure_flags::IMMEDIATE);
    w.send(former, &m);
    assert_eq!(down_and_dead(&w), (false, false));
}

#[test]
fn an_operator_can_declare_an_osd_dead_that_is_down_already() {
    let (mut w, _) = cluster();
    w.command(Role::Mon, r#"{"prefix":"osd down","ids":["1"]}"#);
    w.command(Role::Mon, r#"{"prefix":"osd down","ids":["1"],"definitely_dead":true}"#);
    assert_eq!(down_and_dead(&w), (true, true));
}

#[test]
fn the_ratio_of_osds_that_are_up_counts_before_a_failure() {
    let mut w = World::new(5);
    w.command(Role::Mon, r#"{"prefix":"osd down","ids":["2","3","4"]}"#);
    let reporter = w.open(Role::Mon, "osd.0", 7000, "allow *");
    let m = failure(&w, failure_flags::IMMEDIATE);
    w.send(reporter, &m);
    assert_eq!(down_and_dead(&w), (true, true));
}

#[test]
fn a_report_that_is_neither_repeated_nor_taken_back_expires() {
    let (mut w, s) = cluster();
    let m = failure(&w, 0);
    w.send(s[0], &m);
    w.advance(700);

    w.send(s[2], &m);
    assert_eq!(down_and_dead(&w), (false, false));
}

#[test]
fn an_osd_with_rare_beacons_may_miss_one() {
    let (mut w, s) = cluster();
    for id in s {
        w.send(id, &messages::MOsdBeacon { osd_beacon_report_interval_secs: 1000, ..Default::default() });
    }

    w.advance(1500);
    assert_eq!(w.core.osdmap().num_up(), 3);
    w.advance(501);
    assert_eq!(w.core.osdmap().num_up(), 1);
}
