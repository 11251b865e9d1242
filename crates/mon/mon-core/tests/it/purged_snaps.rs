//! The record of purged snapshots does not grow with a pool's age, and never names a live snapshot.

use crate::pg_model::Model;
use levels::StorageLevel;
use messages::mon::{MPoolOp, MPoolOpReply, pool_op};
use mon_core::Role;
use mon_core::testing::{FSID, World, new_disk_at};
use serde_json::json;
use types::interval_set::IntervalSet;
use types::{OsdId, PoolId, SnapId};

const POOL: PoolId = PoolId(1);
/// The pool's record below format level 5.
const OLD_KEY: &str = "osd/purged/1";

fn cluster(level: StorageLevel) -> Model {
    let disk = new_disk_at(level, &cephx::env::testing::TestEnv::new(1));
    let mut m = Model::on(World::open_disk(disk), 1, 4);
    m.create("p", 2, 0);
    m
}

fn pool_op(m: &mut Model, op: u32, snap: u64) -> MPoolOpReply {
    let id = m.world.open(Role::Mon, "client.admin", 9000, "allow *");
    m.world.send(id, &MPoolOp { fsid: FSID, pool: 1, op, snapid: SnapId(snap), ..MPoolOp::default() });
    let reply = m.world.take::<MPoolOpReply>(id).pop().unwrap();
    assert_eq!(reply.reply_code, 0);
    reply
}

fn create(m: &mut Model) -> u64 {
    let reply = pool_op(m, pool_op::CREATE_UNMANAGED_SNAP, 0);
    denc::from_bytes(&reply.response_data.unwrap()).unwrap()
}

/// True if the OSDs are told to trim the snapshot.
fn remove(m: &mut Model, snap: u64) -> bool {
    pool_op(m, pool_op::DELETE_UNMANAGED_SNAP, snap);
    queue(m).contains(snap)
}

fn queue(m: &Model) -> IntervalSet {
    m.world.core.osdmap().removed_snaps_queue.get(&POOL).cloned().unwrap_or_default()
}

/// All PGs report the whole queue as purged, and a second passes.
fn purge(m: &mut Model) {
    let mut stats: Vec<_> = m.pgs().into_iter().map(|pg| (pg, m.stat(pg))).collect();
    for (_, stat) in &mut stats {
        stat.purged_snaps = queue(m);
    }

    m.report(0, stats.into_iter().collect());
    m.world.advance(1);
}

fn record_keys(m: &Model) -> Vec<&str> {
    m.world.disk.keys().map(String::as_str).filter(|key| key.starts_with("osd/purged")).collect()
}

fn record_bytes(m: &Model) -> usize {
    record_keys(m).iter().map(|key| key.len() + m.world.disk[*key].len()).sum()
}

/// A cluster whose store has 50,000 ranges that never joined, as release 0.5 leaves them. The ids between
/// them are odd, and any of those may be a live snapshot. Also gives the first id behind them.
fn swollen(level: StorageLevel) -> (Model, u64) {
    let end = 100_002;
    let mut m = cluster(level);
    let mds = m.world.open(Role::Mon, "mds.a", 7500, "allow *");
    let snaps = [(1, vec![SnapId(end)])].into();
    m.world.send(mds, &messages::MRemoveSnaps { snaps, ..Default::default() });

    let record: IntervalSet = (2..end).step_by(2).map(|snap| (snap, 1)).collect();
    m.world.disk.insert(OLD_KEY.to_owned(), denc::to_bytes(&record, denc::Features::ALL));
    let mut world = m.world.restarted();
    world.entry_bytes_max = 400_000;

    let mut m = Model::on(world, 1, 4);
    m.objects.insert(POOL, 0);
    (m, end)
}

#[test]
fn ranges_join_across_the_ids_that_removals_use_up() {
    for level in [StorageLevel::V4, StorageLevel::V5] {
        let mut m = cluster(level);
        let live = create(&mut m);
        let mut sizes = Vec::new();
        for _ in 0..20 {
            let snap = create(&mut m);
            assert!(remove(&mut m, snap));
            purge(&mut m);
            assert!(!remove(&mut m, snap), "it is known to be purged");
            sizes.push(record_bytes(&m));
        }

        assert_eq!(sizes[19], sizes[0]);
        assert_eq!(record_keys(&m) == [OLD_KEY], level == StorageLevel::V4);
        assert!(remove(&mut m, live));
    }
}

#[test]
fn a_swollen_record_shrinks_and_spares_live_snapshots() {
    for level in [StorageLevel::V4, StorageLevel::V5] {
        let (mut m, end) = swollen(level);
        purge(&mut m);
        assert!(queue(&m).is_empty());
        assert!(record_bytes(&m) < 300_000);
        assert_eq!(record_keys(&m).contains(&OLD_KEY), level == StorageLevel::V4);

        assert!(!remove(&mut m, end - 2), "recent purges are remembered");
        for live in [3, end - 1] {
            assert!(remove(&mut m, live));
        }
    }
}

#[test]
fn the_record_goes_with_its_pool() {
    let mut m = cluster(StorageLevel::V5);
    let snap = create(&mut m);
    remove(&mut m, snap);
    purge(&mut m);
    assert_ne!(record_bytes(&m), 0);

    m.configure("mon", "mon_allow_pool_delete", true);
    m.run(json!({"prefix": "osd pool rm", "pool": "p", "pool2": "p", "yes_i_really_really_mean_it": true}));
    m.world.advance(1);
    assert_eq!(record_bytes(&m), 0);
}

#[test]
fn a_job_whose_change_is_too_large_is_named_and_stops_no_other() {
    let (mut m, _) = swollen(StorageLevel::V4);
    m.configure("mon", "mon_osd_down_out_interval", 10);
    let snap = create(&mut m);
    remove(&mut m, snap);

    m.world.entry_bytes_max = 20_000;
    m.stop(3);
    purge(&mut m);
    for _ in 0..12 {
        m.world.advance(1);
    }

    assert!(m.world.core.osdmap().is_out(OsdId(3)));
    let checks = m.world.core.checks();
    let detail = &checks["MON_CHANGE_TOO_LARGE"].detail;
    assert_eq!(detail.len(), 1);
    assert!(detail[0].contains(OLD_KEY), "{detail:?}");

    m.world.entry_bytes_max = usize::MAX;
    m.world.advance(60);
    assert!(queue(&m).is_empty());
    assert!(!m.world.core.checks().contains_key("MON_CHANGE_TOO_LARGE"));
}
