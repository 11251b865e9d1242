//! A store that goes on with the OSDMap of other monitors.

use cephx::env::testing::TestEnv;
use mon_core::testing::{FSID, World, new_disk};
use mon_core::{AdoptError, Role, adopt};
use std::sync::Arc;
use types::{Fsid, OsdId, Utime};

const NOW: Utime = Utime { sec: 1_700_000_000, nsec: 0 };

fn run(w: &mut World, json: &str) {
    let (ret, text, _) = w.command(Role::Mon, json);
    assert_eq!(ret, 0, "{json}: {text}");
}

#[test]
fn a_cluster_goes_on_with_its_pools_and_osds_at_the_next_epoch() {
    let mut old = World::new(3);
    run(&mut old, r#"{"prefix":"osd pool create","pool":"p","pg_num":4}"#);
    run(&mut old, r#"{"prefix":"osd down","ids":["0","1","2"]}"#);

    let map = old.core.osdmap().clone();
    let epoch = map.epoch;
    let mut keys = new_disk(&TestEnv::new(7));
    adopt(&mut keys, map.clone(), FSID, NOW).expect("no OSD is up in it");

    let mut w = World::open_disk(keys);
    assert_eq!(w.core.osdmap().epoch, epoch);
    assert_eq!(w.core.osdmap().pools, map.pools);
    assert_eq!(w.core.osdmap().crush, map.crush);
    w.boot(1);
    assert!(w.core.osdmap().is_up(OsdId(1)));

    let booted = w.core.osdmap().epoch;
    assert!(booted > epoch);
    run(&mut w, r#"{"prefix":"osd pool set","pool":"p","var":"size","val":"2"}"#);
    let w = w.restarted();
    assert!(w.core.osdmap().epoch > booted);
}

#[test]
fn a_map_that_others_could_go_on_with_is_refused() {
    let mut old = World::new(2);
    run(&mut old, r#"{"prefix":"osd down","ids":["0"]}"#);
    let map = old.core.osdmap().clone();
    let before = new_disk(&TestEnv::new(7));
    let mut keys = before.clone();
    let epoch = map.epoch.0;
    assert_eq!(adopt(&mut keys, map.clone(), FSID, NOW), Err(AdoptError::OsdUp { osd: OsdId(1), epoch }));

    let other = Fsid([1; 16]);
    assert_eq!(
        adopt(&mut keys, map, other, NOW),
        Err(AdoptError::OtherCluster { osdmap: FSID, monmap: other })
    );
    assert_eq!(keys, before, "nothing was changed");
}

#[test]
fn a_map_of_a_later_release_is_refused_by_name() {
    let mut old = World::new(1);
    run(&mut old, r#"{"prefix":"osd down","ids":["0"]}"#);

    let refusal = |change: fn(&mut types::osdmap::OsdMap)| {
        let mut map = old.core.osdmap().clone();
        change(&mut map);
        adopt(&mut new_disk(&TestEnv::new(7)), map, FSID, NOW).err().map(|e| e.to_string())
    };
    assert_eq!(refusal(|map| map.require_osd_release = 20), None);
    assert!(refusal(|map| map.require_osd_release = 21).unwrap().contains("requires umbrella (Ceph 21)"));

    let output = refusal(|map| {
        let pool = types::PgPool { flags: types::pool::flag::EC_OPTIMIZATIONS, ..Default::default() };
        map.pools = Arc::new([(types::PoolId(1), pool.into())].into());
    });
    assert!(output.unwrap().contains("has ec_optimizations"));
}

#[test]
fn a_takeover_begins_at_the_lowest_level_that_knows_the_map() {
    let mut old = World::new(1);
    run(&mut old, r#"{"prefix":"osd down","ids":["0"]}"#);

    for (required, has_primaries, presented) in
        [(16, false, 16), (18, false, 16), (18, true, 20), (19, false, 20)]
    {
        let mut map = old.core.osdmap().clone();
        map.require_osd_release = required;
        if has_primaries {
            map.pg_upmap_primaries = Arc::new([(types::PgId::new(1, 3), OsdId(0))].into());
        }

        let mut keys = new_disk(&TestEnv::new(7));
        adopt(&mut keys, map.clone(), FSID, NOW).unwrap();
        let w = World::open_disk(keys);
        assert_eq!(w.core.view().release().number, presented);
        assert_eq!(w.core.view().monmap().min_mon_release, presented);
        assert_eq!(w.core.osdmap().pg_upmap_primaries, map.pg_upmap_primaries);
    }
}

#[test]
fn the_autoscaler_leaves_the_pools_of_a_later_release_alone() {
    let mut old = World::new(3);
    run(&mut old, r#"{"prefix":"osd pool create","pool":"p","pg_num":4}"#);
    run(&mut old, r#"{"prefix":"osd pool set","pool":"p","var":"pg_autoscale_mode","val":"on"}"#);
    run(&mut old, r#"{"prefix":"osd down","ids":["0","1","2"]}"#);

    let mut map = old.core.osdmap().clone();
    map.require_osd_release = 19;
    let key = mgr_core::autoscaler::unconfirmed_key(*map.pools.keys().next().unwrap());
    let mut keys = new_disk(&TestEnv::new(7));
    adopt(&mut keys, map, FSID, NOW).unwrap();
    assert!(World::open_disk(keys).core.view().config_key.get(&key).is_some());
}
