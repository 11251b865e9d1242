//! Reads that fail or bring zeros, and are right when they are repeated.

use crate::common::{World, counted, noise, object, pg, small_config};
use bytes::Bytes;
use objstore::{CompressionMode, Fetch, ObjectStore, StoreError, Transaction, TxnOp};
use rng::Rng;
use store_core::simdev::ReadFault;
use store_core::{Dev, Store, StoreConfig};

const MIB: u64 = 1 << 20;
const LEN: u64 = 64 << 10;
const FAULTS: [ReadFault; 2] = [ReadFault::Error, ReadFault::Zeros];

fn write(off: u64, data: Bytes) -> Transaction {
    Transaction::from(vec![TxnOp::Write { coll: pg(0), oid: object(1), off, data }])
}

fn read(store: &Store) -> Result<Bytes, StoreError> {
    store.read(pg(0), &object(1), 0, LEN)
}

/// A store with one object, of which nothing is in memory. Also answers the object's bytes.
fn world(mode: CompressionMode, rng: &mut Rng) -> (World, Bytes) {
    let mut config = small_config();
    config.compression.mode = mode;
    let mut w = World::new(16 * MIB, MIB, config).raised(rng);

    let data = Bytes::from(noise(rng, 64).repeat(LEN as usize / 64));
    w.queue(write(0, data.clone())).unwrap();
    w.checkpoint(rng);
    w.dev.set_hit_rate(0);
    (w, data)
}

fn spoil_first_unit(w: &World, fault: ReadFault, reads: u32) {
    let off = w.store.locate(pg(0), &object(1)).unwrap().data[0];
    w.dev.spoil_reads(Dev::Data, off, fault, reads);
}

#[test]
fn a_read_gets_its_bytes_without_waiting_for_the_device() {
    let rng = &mut Rng::new(1);
    for mode in [CompressionMode::None, CompressionMode::Force] {
        for fault in FAULTS {
            for mut fetch in [Fetch::new(pg(0)), Fetch::uncached(pg(0))] {
                let (mut w, data) = world(mode, rng);
                spoil_first_unit(&w, fault, 2);

                let blocking_reads = w.store.counters().blocking_reads;
                let (result, _) = w.fetch(&mut fetch, rng, read);
                assert!(result.unwrap() == data, "{mode:?}, {fault:?}");
                assert_eq!(w.store.counters().blocking_reads, blocking_reads);
            }
        }
    }
}

#[test]
fn a_fault_that_lasts_is_an_error_after_a_few_reads() {
    let rng = &mut Rng::new(2);
    for fault in FAULTS {
        let (mut w, _) = world(CompressionMode::None, rng);
        spoil_first_unit(&w, fault, u32::MAX);

        let (result, rounds) = w.fetch(&mut Fetch::new(pg(0)), rng, read);
        assert_eq!(result, Err(StoreError::Corrupt { oid: object(1), offset: 0 }));
        assert!(rounds < 10, "{rounds}");
    }
}

#[test]
fn a_write_into_a_unit_keeps_the_rest_of_it() {
    let rng = &mut Rng::new(3);
    for mode in [CompressionMode::None, CompressionMode::Force] {
        for fault in FAULTS {
            let (mut w, _) = world(mode, rng);
            spoil_first_unit(&w, fault, 2);

            w.queue(write(100, noise(rng, 512))).unwrap();
            w.settle(rng);
            w.crash(rng);
        }
    }
}

#[test]
fn a_fault_of_both_copies_of_a_page_does_not_stop_the_store() {
    let rng = &mut Rng::new(4);
    for fault in FAULTS {
        let (w, data) = world(CompressionMode::None, rng);
        for off in w.store.locate(pg(0), &object(1)).unwrap().index {
            w.dev.spoil_reads(Dev::Data, off, fault, 1);
        }

        let store = Store::open(Box::new(w.dev.clone()), w.config.clone()).unwrap();
        assert!(read(&store).unwrap() == data);
    }
}

#[test]
fn a_mount_keeps_the_last_record_of_the_journal() {
    let rng = &mut Rng::new(5);
    for fault in FAULTS {
        let mut w = World::new(16 * MIB, MIB, StoreConfig::default());
        w.settle(rng);
        let last_record = w.store.counters().journal_used_bytes;
        w.queue(write(0, noise(rng, 100))).unwrap();
        w.settle(rng);

        w.dev.spoil_reads(Dev::Journal, last_record, fault, 1);
        let store = Store::open(Box::new(w.dev.clone()), w.config.clone()).unwrap();
        assert_eq!(counted(&store), w.durable, "{fault:?}");
    }
}
