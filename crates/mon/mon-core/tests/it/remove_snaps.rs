//! An MDS has the snapshots of its file system removed from the data pools.

use messages::MRemoveSnaps;
use messages::mon::pool_op;
use mon_core::Role;
use mon_core::testing::World;
use std::collections::BTreeMap;
use types::{PoolId, SnapId};

const POOL: i32 = 1;

fn world() -> World {
    let mut w = World::new(3);
    assert_eq!(w.command(Role::Mon, r#"{"prefix":"osd pool create","pool":"p","pg_num":8}"#).0, 0);
    w
}

/// The ids that were acknowledged, by pool; `None` without an answer.
fn remove(w: &mut World, caps: &str, pool: i32, ids: &[u64]) -> Option<BTreeMap<i32, Vec<u64>>> {
    let session = w.open(Role::Mon, "mds.a", 7500, caps);
    let snaps = [(pool, ids.iter().copied().map(SnapId).collect())].into();
    w.send(session, &MRemoveSnaps { snaps, ..MRemoveSnaps::default() });
    let answer = w.take::<MRemoveSnaps>(session).pop()?;
    Some(answer.snaps.into_iter().map(|(pool, ids)| (pool, ids.iter().map(|id| id.0).collect())).collect())
}

fn queue(w: &World) -> Vec<(u64, u64)> {
    w.core.osdmap().removed_snaps_queue.values().flat_map(|set| set.iter()).collect()
}

#[test]
fn removals_are_queued_for_the_osds_and_acknowledged_also_when_repeated() {
    let mut w = world();
    let epoch = w.core.osdmap().epoch;
    for _ in 0..2 {
        let acknowledged = remove(&mut w, "allow profile mds", POOL, &[2, 7, 0, u64::MAX]);
        assert_eq!(acknowledged, Some([(POOL, vec![2, 7])].into()));
        assert_eq!((queue(&w), w.core.osdmap().epoch), (vec![(2, 1), (7, 1)], epoch.next()));
    }

    let pool = w.core.osdmap().pool(PoolId(POOL.into())).unwrap();
    assert!(pool.snap_seq == SnapId(7) && pool.is_unmanaged_snaps_mode());
    assert_eq!(remove(&mut w, "allow profile mds", 99, &[3]), Some([(99, vec![3])].into()), "a deleted pool");
}

#[test]
fn it_takes_the_right_to_remove_snapshots() {
    let mut w = world();
    for caps in ["allow r", "profile rbd"] {
        assert_eq!((remove(&mut w, caps, POOL, &[2]), queue(&w)), (None, vec![]), "{caps}");
    }
}

#[test]
fn a_pool_snapshot_with_the_same_id_is_spared() {
    let mut w = world();
    assert_eq!(w.command(Role::Mon, r#"{"prefix":"osd pool mksnap","pool":"p","snap":"s"}"#).0, 0);
    assert_eq!(remove(&mut w, "allow profile mds", POOL, &[1]), Some(BTreeMap::new()));
    assert_eq!(queue(&w), []);
}

/// The removal of a pool snapshot would trim the clones of the file system's snapshot with the same id.
#[test]
fn a_file_systems_pool_takes_no_other_snapshots() {
    let mut w = world();
    assert_eq!(w.command(Role::Mon, r#"{"prefix":"osd pool create","pool":"meta","pg_num":8}"#).0, 0);
    assert_eq!(
        w.command(Role::Mon, r#"{"prefix":"fs new","fs_name":"a","metadata":"meta","data":"p"}"#).0,
        0
    );

    let refusal = types::Errno::EOPNOTSUPP.negated();
    assert_eq!(w.command(Role::Mon, r#"{"prefix":"osd pool mksnap","pool":"p","snap":"s"}"#).0, refusal);

    let id = w.open(Role::Mon, "client.admin", 9000, "allow *");
    let fsid = w.core.fsid();
    for op in [pool_op::CREATE_SNAP, pool_op::CREATE_UNMANAGED_SNAP] {
        w.send(id, &messages::MPoolOp { fsid, pool: 1, op, name: "s".to_owned(), ..Default::default() });
        assert_eq!(w.take::<messages::MPoolOpReply>(id)[0].reply_code, refusal);
    }
}
