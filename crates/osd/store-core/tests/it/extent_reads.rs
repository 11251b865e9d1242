//! Reads of one extent, while the store changes under them.

use crate::common::{World, noise, object, pg, random_txn, small_config};
use bytes::Bytes;
use objstore::{ExtentRead, ObjectStore, Transaction, TxnOp, VerifiedData};
use rng::Rng;
use std::collections::BTreeMap;
use store_core::Dev;

fn check(data: &VerifiedData, expected: &[u8], seed: u64) {
    assert!(data.bytes == expected, "seed {seed}");
    assert!(data.crc32c.is_none_or(|crc| crc == crc32c::crc32c(expected)), "seed {seed}");
}

#[test]
fn a_read_brings_the_bytes_of_its_start_or_none() {
    let mut cached = 0;
    let mut cold = 0;
    for seed in testkit::seeds(0..2) {
        let rng = &mut Rng::new(seed);
        let mut w = World::new(256 << 20, 4 << 20, small_config()).raised(rng);
        let mut started = BTreeMap::new();

        for _ in 0..150 {
            w.queue(random_txn(rng, w.now())).unwrap();
            for (oid, stored) in w.now().0.get(&pg(0)).into_iter().flatten() {
                let grain = *rng.pick(&[1, 4096]);
                let start = rng.below(stored.data.len() as u64 + 1) / grain * grain;
                let end = start + rng.range(1, 12_000).next_multiple_of(grain);
                let Some(read) = w.store.read_extent(pg(0), oid, start..end) else { continue };

                let expected = &stored.data[start as usize..end as usize];
                match read {
                    ExtentRead::Cached(data) => {
                        check(&data, expected, seed);
                        cached += 1;
                    }
                    ExtentRead::Started(id) => drop(started.insert(id, expected.to_vec())),
                }
            }
            for _ in 0..rng.below(20) {
                w.step(rng);
            }
        }

        w.settle(rng);
        for done in w.store.take_extent_reads() {
            let expected = started.remove(&done.id).expect("a read ends once");
            if let Some(data) = done.data {
                check(&data, &expected, seed);
                cold += 1;
            }
        }
        assert!(started.is_empty(), "seed {seed}: each read ends");
    }
    assert!(cached > 20, "{cached}");
    assert!(cold > 20, "{cold}");
}

fn write_and_checkpoint(w: &mut World, data: Bytes, rng: &mut Rng) {
    let mut txn = Transaction::new();
    txn.push(TxnOp::Write { coll: pg(0), oid: object(1), off: 0, data });
    w.queue(txn).unwrap();
    w.checkpoint(rng);
}

/// True if a cold read of a unit brings data, when `meanwhile` runs before the device answers.
fn brings_data(meanwhile: impl FnOnce(&mut World, Bytes, u64)) -> bool {
    let rng = &mut Rng::new(1);
    let mut w = World::new(256 << 20, 4 << 20, small_config()).raised(rng);
    let data = noise(rng, 4096);
    write_and_checkpoint(&mut w, data.clone(), rng);

    w.dev.set_hit_rate(0);
    assert!(matches!(w.store.read_extent(pg(0), &object(1), 0..4096), Some(ExtentRead::Started(_))));
    let request = w.store.poll_read().unwrap();

    meanwhile(&mut w, data, request.off);
    w.store.handle_read_done(w.dev.read(&request));
    w.store.take_extent_reads().pop().unwrap().data.is_some()
}

#[test]
fn a_write_of_its_unit_voids_a_read_although_the_checksum_matches() {
    assert!(brings_data(|_, _, _| {}));
    assert!(!brings_data(|w, same_bytes, place| {
        w.store.tick();
        write_and_checkpoint(w, same_bytes, &mut Rng::new(2));
        assert_eq!(w.store.locate(pg(0), &object(1)).unwrap().data, [place], "it was written in place");
    }));
}

#[test]
fn a_damaged_unit_brings_no_data() {
    assert!(!brings_data(|w, _, place| w.dev.flip_bit(Dev::Data, place + 7)));
    assert!(!brings_data(|w, _, place| w.dev.make_unreadable(place, 4096)));
}
