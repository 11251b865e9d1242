//! A monitor stops when an OSD of its own cluster has maps that it lacks.

use crate::injected_monmap::one_of_three;
use messages::{MMonCommand, MOsdBeacon, MOsdBoot, Message, PaxosHeader};
use mon_core::testing::{FSID, World};
use mon_core::{MonEffect, MonEvent, QuorumInfo, Role, SessionId};
use types::Fsid;

const SET_NOOUT: &str = r#"{"prefix":"osd set","key":"noout"}"#;

fn epoch(w: &World) -> u64 {
    w.core.osdmap().epoch.0.into()
}

/// The process of osd.0 that the map has as up.
fn running_osd(w: &mut World) -> SessionId {
    w.open(Role::Mon, "osd.0", 7000, "allow *")
}

/// A new process of an OSD, whose store has the next map.
fn osd_that_is_ahead(w: &mut World, osd: i32) -> (SessionId, MOsdBoot) {
    let session = w.open(Role::Mon, &format!("osd.{osd}"), 7500, "allow *");
    w.subscribe(session, "osdmap", epoch(w) + 2);

    let mut boot = w.boot_message(osd, 7600);
    boot.superblock.newest_map = w.core.osdmap().epoch.next();
    (session, boot)
}

fn is_stale_after(w: &mut World, ticks: u32) -> bool {
    for _ in 0..ticks {
        w.advance(1);
    }
    w.core.staleness().is_some()
}

#[test]
fn an_osd_that_is_ahead_of_the_monitors_is_reported() {
    let mut w = World::new(1);
    let next = epoch(&w) + 1;
    let osd = running_osd(&mut w);
    for (start, is_reported) in [(next, false), (next + 1, true)] {
        w.subscribe(osd, "osdmap", start);
        assert_eq!(w.lines.iter().any(|l| l.contains("their store is older than the OSDs")), is_reported);
    }
}

#[test]
fn only_a_store_of_this_cluster_and_this_osd_stops_a_monitor() {
    type Harm = fn(&mut MOsdBoot);
    let harms: [(Harm, bool); 3] = [
        (|_| {}, true),
        (|boot| boot.superblock.cluster_fsid = Fsid([1; 16]), false),
        (|boot| boot.superblock.osd_fsid = Fsid([1; 16]), false),
    ];

    for (harm, is_stale) in harms {
        for mut w in [World::new(1), one_of_three()] {
            let before = epoch(&w);
            let (session, mut boot) = osd_that_is_ahead(&mut w, 0);
            harm(&mut boot);
            w.send(session, &boot);

            assert_eq!(epoch(&w), before, "the boot is not granted");
            assert_eq!(is_stale_after(&mut w, 10), is_stale);
        }
    }
}

#[test]
fn the_beacon_of_an_osd_that_has_booted_in_the_lost_epochs_stops_a_monitor() {
    let mut w = World::new(1);
    let (session, _) = osd_that_is_ahead(&mut w, 0);
    w.send(session, &MOsdBeacon { paxos: PaxosHeader::new(epoch(&w) + 1), ..MOsdBeacon::default() });
    assert!(w.core.staleness().is_some());
}

/// One of three monitors, which the running OSD has told of the next map.
fn told_of_the_next_map() -> World {
    let mut w = one_of_three();
    let session = running_osd(&mut w);
    w.subscribe(session, "osdmap", epoch(&w) + 2);
    w
}

#[test]
fn one_of_several_monitors_is_stale_when_it_serves_on_without_an_osds_map() {
    let mut w = told_of_the_next_map();
    assert!(!is_stale_after(&mut w, 1));

    w.event(MonEvent::Readable(false));
    assert!(!is_stale_after(&mut w, 4));

    w.event(MonEvent::Readable(true));
    assert!(is_stale_after(&mut w, 2));
}

#[test]
fn a_leader_does_not_close_the_gap_with_a_map_of_its_own() {
    let mut w = told_of_the_next_map();
    let before = epoch(&w);
    let admin = w.open(Role::Mon, "client.admin", 9000, "allow *");
    w.send(admin, &MMonCommand::new(FSID, SET_NOOUT, Default::default()));

    assert!(is_stale_after(&mut w, 3));
    assert_eq!(epoch(&w), before);
}

#[test]
fn a_monitor_that_catches_up_is_not_stale() {
    let mut w = told_of_the_next_map();
    assert!(!is_stale_after(&mut w, 1));

    // Another monitor has led meanwhile.
    let mut leader = World::open_disk(w.disk.clone());
    let admin = leader.open(Role::Mon, "client.admin", 9000, "allow *");
    let command = MMonCommand::new(FSID, SET_NOOUT, Default::default());
    let event = MonEvent::Message(admin, Message::new(&command, denc::Features::ALL));
    let effects = leader.core.handle(leader.now(), event);
    let Some(MonEffect::Propose(mut change)) =
        effects.into_iter().find(|e| matches!(e, MonEffect::Propose(_)))
    else {
        panic!("the leader proposes the next map");
    };

    change.version = w.core.version() + 1;
    let following = QuorumInfo { leads: false, leader: Some("b".into()), ..w.core.quorum().clone() };
    w.event(MonEvent::Quorum(following));
    w.event(MonEvent::Committed(change));
    assert!(!is_stale_after(&mut w, 10));
}

#[test]
fn osds_that_are_down_stop_a_quorum_only_as_a_majority() {
    let mut w = one_of_three();
    for osd in [1, 2] {
        w.boot(osd);
    }
    assert_eq!(w.command(Role::Mon, r#"{"prefix":"osd down","ids":["0","1","2"]}"#).0, 0);

    for (osd, is_stale) in [(0, false), (1, true)] {
        let (session, boot) = osd_that_is_ahead(&mut w, osd);
        w.send(session, &boot);
        assert_eq!(is_stale_after(&mut w, 4), is_stale);
    }
}
