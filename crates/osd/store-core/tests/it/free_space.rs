//! Small disks that fill up: data that fits is taken, deletion always works, and no crash leaves a store that
//! cannot go on.

use crate::common::{World, noise, object, pg, small_config};
use bytes::Bytes;
use objstore::{Fetch, ObjectStore, StoreError, Transaction, TxnOp, attempt};
use rng::Rng;

const MIB: u64 = 1 << 20;
const OBJECTS: u64 = 120;

/// A write of up to `most` bytes, in one of the sizes that clients use.
fn growth(rng: &mut Rng, most: u64) -> Option<Transaction> {
    let len = [200, 4096, 30_000, 100_000, 500_000, 2_000_000][rng.below(6) as usize];
    let off = if rng.one_in(3) { rng.below(3) * 4096 } else { rng.below(9000) };

    // Bytes that begin and end inside of units take one more.
    if len + 2 * 4096 > most {
        return None;
    }

    let coll = pg(0);
    let oid = object(rng.below(OBJECTS));
    let mut ops = vec![TxnOp::Write { coll, oid: oid.clone(), off, data: noise(rng, len) }];

    // With it goes a record, as PGs have them.
    let key = Bytes::from(format!("{:08}", rng.below(3000)));
    ops.push(TxnOp::OmapSet { coll, oid: object(9999), pairs: vec![(key, noise(rng, 250))] });
    ops.push(TxnOp::SetAttr { coll, oid, name: Bytes::from_static(b"_"), value: noise(rng, 300) });
    Some(ops.into())
}

fn step(w: &mut World, rng: &mut Rng) {
    for _ in 0..rng.below(12) {
        w.step(rng);
    }
    assert_eq!(w.store.failure(), None);
}

#[test]
fn data_that_fits_is_taken_deletion_always_is_and_every_mount_goes_on() {
    for seed in testkit::seeds(0..2) {
        let mut rng = Rng::new(seed * 31 + 5);
        let size = [12, 20, 32, 48][seed as usize % 4] * MIB;
        let mut w = World::new(size, 2 * MIB, small_config()).at_level_of(seed + seed / 4, &mut rng);
        w.bias = [5, 1, 9, 0][seed as usize / 4 % 4];
        w.settle(&mut rng);

        let mut most_at_first = 0;
        for round in 0..3 {
            // Up to the brim, however the writes fall.
            let mut refusals = 0;
            let mut taken = 0;
            let mut writes = 0;
            while refusals < 12 {
                let remaining = w.store.statfs().available;
                match growth(&mut rng, remaining) {
                    Some(t) => {
                        taken += t
                            .ops
                            .iter()
                            .map(|o| if let TxnOp::Write { data, .. } = o { data.len() as u64 } else { 0 })
                            .sum::<u64>();
                        writes += 1;
                        w.queue(t).unwrap_or_else(|e| {
                            panic!("seed {seed}, round {round}: {e}, with space for {remaining}")
                        });
                    }
                    None => {
                        refusals += 1;
                        w.store.reclaim_space();
                        w.settle(&mut rng);
                    }
                }

                step(&mut w, &mut rng);
                if rng.one_in(300) {
                    w.crash(&mut rng);
                }
            }
            assert!(writes > 5, "seed {seed}, round {round}: {writes} writes of {taken} bytes in all");

            let left = w.store.statfs();
            assert!(left.available < left.total / 8, "seed {seed}, round {round}: {left:?}");
            if rng.one_in(2) {
                w.crash(&mut rng);
            }

            // Small records go on for a while, as peering writes them.
            for i in 0..100u64 {
                let key = Bytes::from(format!("{:08}", rng.below(3000)));
                let pairs = vec![(key, noise(&mut rng, 250))];
                let t = vec![TxnOp::OmapSet { coll: pg(0), oid: object(9999), pairs }];
                w.queue(t.into()).unwrap_or_else(|e| panic!("seed {seed}, round {round}, record {i}: {e}"));
                step(&mut w, &mut rng);
            }

            // Deletion helps, at once and from any state.
            for i in 0..OBJECTS {
                let t = vec![TxnOp::Remove { coll: pg(0), oid: object(i) }];
                w.queue(t.into()).unwrap_or_else(|e| panic!("seed {seed}, round {round}, removal {i}: {e}"));
                step(&mut w, &mut rng);
                if rng.one_in(400) {
                    w.crash(&mut rng);
                }
            }

            w.store.reclaim_space();
            w.settle(&mut rng);
            let now = w.store.statfs().available;
            if round == 0 {
                most_at_first = now;
            }
            assert!(now >= most_at_first / 10 * 9, "seed {seed}, round {round}: {now} of {most_at_first}");
        }

        w.now().clone().check(&w.store, &mut rng);
    }
}

#[test]
fn a_careless_writer_is_refused_before_anything_was_applied() {
    for seed in 0..8 {
        let mut rng = Rng::new(seed + 900);
        let mut w = World::new(12 * MIB, MIB, small_config()).at_level_of(seed, &mut rng);
        let mut refused = 0;
        for n in 0..3000 {
            let oid = object(rng.below(OBJECTS));
            let len = 1 + rng.below(150_000);
            let t = vec![TxnOp::Write { coll: pg(0), oid, off: rng.below(9000), data: noise(&mut rng, len) }];
            match w.queue(t.into()) {
                Ok(()) => {}
                Err(StoreError::Full) => refused += 1,
                Err(e) => panic!("{e}"),
            }

            step(&mut w, &mut rng);
            if n % 700 == 699 {
                w.crash(&mut rng);
            }

            if refused > 200 {
                break;
            }
        }

        assert!(refused > 200);
        w.settle(&mut rng);
        w.now().clone().check(&w.store, &mut rng);
        w.crash(&mut rng);
    }
}

/// Space that was reserved stays good, although small records used a part of it since.
#[test]
fn data_with_a_reservation_is_taken_from_the_reserve() {
    for seed in 0..6 {
        let mut rng = Rng::new(seed + 70);
        let mut w = World::new(12 * MIB, MIB, small_config()).at_level_of(seed, &mut rng);
        while let Some(t) = growth(&mut rng, w.store.statfs().available) {
            w.queue(t).unwrap();
            step(&mut w, &mut rng);
        }

        w.settle(&mut rng);
        let remaining = w.store.statfs().available;
        for _ in 0..60 {
            let key = Bytes::from(format!("{:08}", rng.below(3000)));
            let pairs = vec![(key, noise(&mut rng, 250))];
            w.queue(vec![TxnOp::OmapSet { coll: pg(0), oid: object(9999), pairs }].into()).unwrap();
        }

        let data = noise(&mut rng, remaining.saturating_sub(8192).max(4096));
        let write = TxnOp::Write { coll: pg(0), oid: object(1), off: 0, data };
        w.queue(Transaction { space_reserved: true, ..vec![write].into() }).unwrap();
        w.settle(&mut rng);
        w.crash(&mut rng);
        w.queue(vec![TxnOp::Remove { coll: pg(0), oid: object(1) }].into()).unwrap();
        w.settle(&mut rng);
    }
}

/// The pages that a running checkpoint has taken are no longer owed to it.
#[test]
fn a_full_store_deletes_while_it_writes_a_long_log_down() {
    for entries in [1050, 1110, 1170] {
        let mut rng = Rng::new(170);
        let mut w = World::new(12 * MIB, 2 * MIB, small_config());
        while let Some(t) = growth(&mut rng, w.store.statfs().available) {
            w.queue(t).unwrap();
            w.store.reclaim_space();
            w.settle(&mut rng);
        }

        let pairs = (0..entries).map(|i| (Bytes::from(format!("log{i:05}")), noise(&mut rng, 250))).collect();
        w.queue(vec![TxnOp::OmapSet { coll: pg(0), oid: object(9999), pairs }].into()).unwrap();
        for at in 0..200 {
            w.step(&mut rng);
            let removal = vec![TxnOp::Remove { coll: pg(0), oid: object(OBJECTS) }];
            w.queue(removal.into()).unwrap_or_else(|e| panic!("{entries} entries, step {at}: {e}"));
        }
    }
}

/// Each record replaces an older one, so all fit. But the store has to assume that each one is new.
#[test]
fn a_burst_of_records_waits_for_checkpoints_and_is_never_refused() {
    let mut rng = Rng::new(301);
    let mut w = World::new(12 * MIB, 2 * MIB, small_config()).raised(&mut rng);
    while let Some(t) = growth(&mut rng, w.store.statfs().available) {
        w.queue(t).unwrap();
        w.store.reclaim_space();
        w.settle(&mut rng);
    }

    let mut waits = 0;
    for n in 0..150 {
        let pairs = (0..20).map(|key| (Bytes::from(format!("log{key}")), noise(&mut rng, 1000))).collect();
        let txn = Transaction::from(vec![TxnOp::OmapSet { coll: pg(0), oid: object(9999), pairs }]);
        let mut fetch = Fetch::new(pg(0));
        while attempt(&w.store, &mut fetch, || w.store.prepare(&txn)).is_none() {
            waits += 1;
            w.settle(&mut rng);
            assert!(!fetch.is_pending(), "record {n} still waits");
        }
        w.queue(txn).unwrap_or_else(|e| panic!("record {n}: {e}"));
    }
    assert!(waits > 0);
}
