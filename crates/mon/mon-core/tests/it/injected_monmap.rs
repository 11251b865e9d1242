//! A map that is injected into a stopped monitor's store holds from its start on, and is committed once.

use mon_core::testing::{Disk, World};
use mon_core::{InjectError, Role, StoredMonMap};
use replica::Machine;
use types::monmap::MonMap;

/// mon.a, whose map also has b and c.
pub fn one_of_three() -> World {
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
