//! A map that is injected into a stopped monitor's store holds from its start on, and is committed once.

use mon_core::testing::{Disk, World};
use mon_core::{InjectError, MonEvent, Role, StoredMonMap};
use replica::Machine;
use types::monmap::MonMap;

/// mon.a, whose map also has b and c.
fn one_of_three() -> World {
    let mut w = World::new(1);
    for (name, port) in [("b", 3301), ("c", 3302)] {
        let add = format!(r#"{{"prefix":"mon add","name":"{name}","addr":"127.0.0.1:{port}"}}"#);
        assert_eq!(w.command(Role::Mon, &add).0, 0);
    }
    w
}

fn disk_of_three() -> Disk {
    one_of_three().disk
}

fn only(map: &MonMap, name: &str) -> MonMap {
    let mut map = map.clone();
    map.mons.retain(|other, _| other == name);
    map
}

#[test]
fn the_leader_commits_an_injected_map_and_leaves_global_ids_out() {
    let mut disk = disk_of_three();
    let id_before = World::open_disk(disk.clone()).core.new_global_id().unwrap();
    let stored = StoredMonMap::load(disk.clone(), &[]).unwrap();
    let batch = stored.inject(only(stored.map(), "a"), &[77], stored.map().last_changed);
    disk.extend(batch.changes.into_iter().map(|(key, value)| (key, value.unwrap())));
    assert_eq!(StoredMonMap::load(disk.clone(), &[]).unwrap().map().ranks, ["a"], "as it is extracted");

    let mut w = World::open_disk(disk);
    let epoch = stored.map().epoch.next();
    assert_eq!((w.core.monmap().epoch, &w.core.monmap().ranks[..]), (epoch, &["a".to_owned()][..]));
    assert!(w.core.new_global_id().unwrap() > id_before + 1_000_000);

    assert_eq!(w.command(Role::Mon, r#"{"prefix":"mon add","name":"d","addr":"127.0.0.1:3303"}"#).0, 0);
    let w = w.restarted();
    assert_eq!((w.core.monmap().epoch, w.core.monmap().ranks.len()), (epoch.next(), 2));
    assert!(w.core.is_retired(77) && !w.core.is_retired(78));
}

#[test]
fn a_map_that_cannot_be_this_monitors_is_refused() {
    let stored = StoredMonMap::load(disk_of_three(), &[]).unwrap();
    assert_eq!(stored.check("a", &only(stored.map(), "b")), Err(InjectError::Missing("a".into())));

    let foreign = MonMap { fsid: types::Fsid([1; 16]), ..stored.map().clone() };
    assert!(matches!(stored.check("a", &foreign), Err(InjectError::Fsid { .. })));

    let mut blank = stored.map().clone();
    blank.mons.get_mut("c").unwrap().public_addrs.0.clear();
    assert_eq!(stored.check("a", &blank), Err(InjectError::NoAddress("c".into())));
}

#[test]
fn an_osd_that_is_ahead_of_the_monitors_is_reported() {
    let mut w = World::new(1);
    let next = u64::from(w.core.osdmap().epoch.0) + 1;
    let osd = w.open(Role::Mon, "osd.0", 7000, "allow *");
    for (start, is_reported) in [(next, false), (next + 1, true)] {
        w.subscribe(osd, "osdmap", start);
        assert_eq!(w.lines.iter().any(|l| l.contains("their store is older than the OSDs")), is_reported);
    }
}

/// One of three monitors, which this OSD has told of the next map. Only osd.0 is up.
fn told_of_the_next_map_by(osd: &str) -> World {
    let mut w = one_of_three();
    let session = w.open(Role::Mon, osd, 7000, "allow *");
    w.subscribe(session, "osdmap", u64::from(w.core.osdmap().epoch.0) + 2);
    w
}

fn is_stale_after(w: &mut World, ticks: u32) -> bool {
    for _ in 0..ticks {
        w.advance(1);
    }
    w.core.staleness().is_some()
}

#[test]
fn one_of_several_monitors_is_stale_when_it_serves_on_without_an_osds_map() {
    let mut w = told_of_the_next_map_by("osd.0");
    assert!(!is_stale_after(&mut w, 1));

    w.event(MonEvent::Readable(false));
    assert!(!is_stale_after(&mut w, 4));

    w.event(MonEvent::Readable(true));
    assert!(is_stale_after(&mut w, 2));
}

#[test]
fn a_monitor_that_catches_up_is_not_stale() {
    let mut w = told_of_the_next_map_by("osd.0");
    assert!(!is_stale_after(&mut w, 1));

    assert_eq!(w.command(Role::Mon, r#"{"prefix":"osd set","key":"noout"}"#).0, 0);
    assert!(!is_stale_after(&mut w, 10));
}

#[test]
fn an_osd_that_is_not_up_stops_no_quorum() {
    assert!(!is_stale_after(&mut told_of_the_next_map_by("osd.7"), 10));
}
