//! A pool's copy under a random client and random kills, judged by what each snapshot reads.

use crate::pools::{Lab, MemoryLedger, NEW, OLD, objects, run, run_for};
use bytes::Bytes;
use rados_core::op::Listed;
use std::collections::BTreeSet;
use takeover_core::objects::{CopyError, PoolCopy, Rules, Scope};
use types::PoolId;

const SEEDS: u64 = 15;

struct Except(&'static [u8]);

impl Rules for Except {
    fn scope(&self, object: &Listed) -> Scope {
        if object.name == self.0 { Scope::Ignored } else { Scope::Copied }
    }
}

const ALL: Except = Except(b"");

fn copy_of<'a>(lab: &Lab, ledger: &'a MemoryLedger, from: PoolId, to: PoolId) -> PoolCopy<'a, Lab> {
    ledger.is_reversed.set(to == OLD);
    PoolCopy { source: lab.pool(from), target: lab.pool(to), rules: &ALL, ledger, has_same_snaps: true }
}

fn act(lab: &Lab, pool: PoolId) {
    let mut state = lab.0.borrow_mut();
    for _ in 0..state.rng.below(30) {
        state.act(pool);
    }
}

async fn one_pass(copy: &PoolCopy<'_, Lab>) -> Result<(), CopyError> {
    copy.pass(&|| ()).await?;
    copy.reserve_snap_ids().await
}

/// Runs passes, and kills about half of them.
fn stumble(lab: &Lab, copy: &PoolCopy<'_, Lab>) {
    let turns = lab.0.borrow_mut().rng.below(150);
    run_for(turns, one_pass(copy)).transpose().unwrap();
}

fn finish(lab: &Lab, copy: &PoolCopy<'_, Lab>) {
    stumble(lab, copy);
    let is_settled = (0..4).any(|_| {
        let report = run(copy.pass(&|| ())).unwrap();
        if report.unsettled > 0 {
            lab.0.borrow_mut().trim();
        }
        report.unsettled == 0
    });
    assert!(is_settled);

    run(copy.reserve_snap_ids()).unwrap();
    run(copy.remove_other_pool_snaps()).unwrap();
}

/// `ahead` gathers the objects whose copy knows a later truncation.
/// Their originals stay behind on the way back.
fn assert_equal(lab: &Lab, from: PoolId, to: PoolId, ahead: &mut BTreeSet<Listed>) {
    let mut state = lab.0.borrow_mut();
    for snap in state.snaps_of(from) {
        for object in objects() {
            let original = state.view(from, &object, snap);
            let mut copy = state.view(to, &object, snap);
            if let (Some((original, _)), Some((copy, _))) = (&original, &mut copy) {
                // A whiteout keeps the last truncation of its object, and the source's may have been trimmed.
                let is_ahead = copy.truncate_seq > original.truncate_seq;
                if is_ahead || (to == OLD && ahead.contains(&object)) {
                    ahead.insert(object.clone());
                    copy.truncate_seq = original.truncate_seq;
                    copy.truncate_size = original.truncate_size;
                }
            }
            assert!(copy == original, "{object:?} differs in {snap:?}");
        }
    }

    let original = state.info(from);
    let copy = state.info(to);
    assert_eq!(copy.snaps, original.snaps);
    assert!(copy.snap_seq >= original.snap_seq);
}

fn there_and_back(seed: u64) {
    let lab = Lab::new(seed);
    let ledger = MemoryLedger::default();
    let copy = copy_of(&lab, &ledger, OLD, NEW);

    lab.0.borrow_mut().busy = Some(OLD);
    for _ in 0..5 {
        act(&lab, OLD);
        stumble(&lab, &copy);
    }
    lab.0.borrow_mut().busy = None;
    finish(&lab, &copy);
    let mut ahead = BTreeSet::new();
    assert_equal(&lab, OLD, NEW, &mut ahead);
    assert_eq!(lab.0.borrow_mut().writes(OLD), 0);
    assert!(run(copy.late_writes()).unwrap().is_empty());

    let writes = lab.0.borrow_mut().writes(NEW);
    assert_eq!(run(copy.pass(&|| ())).unwrap().changed, 0);
    assert_eq!(lab.0.borrow_mut().writes(NEW), writes);

    let back = copy_of(&lab, &ledger, NEW, OLD);
    assert_eq!(run(back.pass(&|| ())).unwrap().changed, 0);
    lab.0.borrow_mut().restart_client();
    act(&lab, NEW);
    finish(&lab, &back);
    assert_equal(&lab, NEW, OLD, &mut ahead);
}

#[test]
fn each_snapshot_reads_the_same_in_the_copy_and_after_the_way_back() {
    let fails = |seed: &u64| std::panic::catch_unwind(|| there_and_back(*seed)).is_err();
    let failed: Vec<u64> = testkit::seeds(0..SEEDS).into_iter().filter(fails).collect();
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
}

#[test]
fn only_the_blocks_that_differ_are_written() {
    let lab = Lab::new(0);
    let ledger = MemoryLedger::default();
    let copy = copy_of(&lab, &ledger, OLD, NEW);
    let written = || run(copy.pass(&|| ())).unwrap().written_bytes;

    run(copy.source.write("sparse", 5 << 20, Bytes::from(vec![1; 8192]))).unwrap();
    assert_eq!(written(), 8192);
    run(copy.source.write("sparse", 5 << 20, Bytes::from_static(b"x"))).unwrap();
    assert_eq!(written(), 4096);
}

#[test]
fn late_writes_are_named_and_ignored_objects_stay() {
    let lab = Lab::new(0);
    let ledger = MemoryLedger::default();
    let copy = PoolCopy { rules: &Except(b"image"), ..copy_of(&lab, &ledger, OLD, NEW) };
    for name in ["changed", "removed", "same"] {
        run(copy.source.write_full(name, Bytes::from_static(b"1"))).unwrap();
    }
    run(copy.target.write_full("image", Bytes::from_static(b"1"))).unwrap();
    run(copy.pass(&|| ())).unwrap();
    assert_eq!(run(copy.target.list_all()).unwrap().len(), 4);

    run(copy.source.write_full("changed", Bytes::from_static(b"2"))).unwrap();
    run(copy.source.remove("removed")).unwrap();
    let late = run(copy.late_writes()).unwrap();
    assert_eq!(late, ["the object changed was written", "1 of its objects were removed"]);
}
