//! Damage in long records, a journal of another age than its data device, and an earlier store's records.

use crate::common::{World, noise, object, pg};
use objstore::{CommitToken, ObjectStore, Transaction, TxnOp};
use rng::Rng;
use store_core::simdev::SimDevice;
use store_core::{Dev, IoStep, JournalError, OpenError, ReadDevice, Store, StoreConfig};
use types::Fsid;

const MIB: u64 = 1 << 20;

/// A world whose journal of 12 MiB takes writes of any length.
fn journaling_all(rng: &mut Rng) -> World {
    let config = StoreConfig { big_write_bytes: u64::MAX, ..StoreConfig::default() };
    let mut w = World::new(128 * MIB, 12 * MIB, config);
    w.settle(rng);

    // Records go before the steps of a checkpoint.
    w.bias = 10;
    w
}

/// Commits one record with a write of `len` bytes.
fn commit(w: &mut World, len: u64, rng: &mut Rng) {
    let write = TxnOp::Write { coll: pg(0), oid: object(1), off: 0, data: noise(rng, len) };
    w.queue(Transaction::from(vec![write])).unwrap();

    while w.durable + 1 < w.models.len() as u64 {
        w.step(rng);
    }
}

fn copy_journal(from: &SimDevice, to: &SimDevice) {
    let bufs = vec![from.read_at(Dev::Journal, 0, from.size(Dev::Journal) as usize).unwrap()];
    to.step(&IoStep::Write { dev: Dev::Journal, off: 0, bufs, read_soon: false }).unwrap();
    to.step(&IoStep::Sync { dev: Dev::Journal }).unwrap();
}

/// Cuts the journal. The store must keep so many transactions, take another one, and mount again.
fn repair(w: &mut World, kept_txns: u64, rng: &mut Rng) {
    w.store = Store::open_to_repair(Box::new(w.dev.clone()), w.config.clone()).unwrap();
    w.models.truncate(kept_txns as usize + 1);
    w.durable = kept_txns;
    w.settle(rng);

    commit(w, 100, rng);
    w.crash(rng);
}

#[track_caller]
fn assert_loss_is_found(w: &World) {
    let error = Store::open(Box::new(w.dev.clone()), w.config.clone()).err();
    assert!(matches!(error, Some(OpenError::Journal(JournalError::Lost { .. }))), "{error:?}");
}

#[test]
fn damage_in_a_long_record_is_not_taken_for_the_end() {
    let rng = &mut Rng::new(1);
    let mut w = journaling_all(rng);
    commit(&mut w, 9 * MIB, rng);
    commit(&mut w, 100, rng);

    w.dev.flip_bit(Dev::Journal, MIB);
    assert_loss_is_found(&w);
}

#[test]
fn damage_in_a_record_that_skipped_the_end_of_the_ring_is_not_taken_for_the_end() {
    let rng = &mut Rng::new(2);
    let mut w = journaling_all(rng);
    commit(&mut w, 7 * MIB, rng);
    w.checkpoint(rng);
    commit(&mut w, 5 * MIB, rng);
    commit(&mut w, 100, rng);

    w.dev.flip_bit(Dev::Journal, MIB);
    assert_loss_is_found(&w);

    // Its header, too.
    w.dev.flip_bit(Dev::Journal, 0);
    assert_loss_is_found(&w);
}

#[test]
fn one_repair_cuts_a_journal_that_is_many_rounds_ahead_of_a_restored_data_device() {
    let rng = &mut Rng::new(3);
    let mut w = World::new(16 * MIB, MIB, StoreConfig::default()).raised(rng);
    commit(&mut w, 100, rng);
    w.checkpoint(rng);
    let restored = w.dev.crashed(rng);
    let restored_txns = w.durable;

    for _ in 0..600 {
        commit(&mut w, 100, rng);
    }
    w.settle(rng);

    copy_journal(&w.dev, &restored);
    w.dev = restored;
    assert_loss_is_found(&w);

    repair(&mut w, restored_txns, rng);
}

#[test]
fn an_old_copy_of_the_journal_is_refused_until_a_repair() {
    let rng = &mut Rng::new(4);
    let mut w = World::new(16 * MIB, MIB, StoreConfig::default()).raised(rng);
    let old = w.dev.crashed(rng);
    for _ in 0..300 {
        commit(&mut w, 100, rng);
    }
    w.checkpoint(rng);
    let checkpointed_txns = w.durable;
    commit(&mut w, 100, rng);

    copy_journal(&old, &w.dev);
    let error = Store::open(Box::new(w.dev.clone()), w.config.clone()).err();
    assert!(matches!(error, Some(OpenError::Journal(JournalError::Outdated))), "{error:?}");

    repair(&mut w, checkpointed_txns, rng);
}

#[test]
fn records_with_distant_sequences_are_not_the_stores_own() {
    let dev = SimDevice::new(16 * MIB, MIB);
    let open = || Store::open(Box::new(dev.clone()), StoreConfig::default()).unwrap();

    // Each store leaves records behind those of the next.
    for (first_seq, records) in [(1, 9), (1 << 62, 6), (1 << 40, 3)] {
        dev.run(&store_core::mkfs_with_sequence(Fsid([5; 16]), 16 * MIB, MIB, first_seq)).result.unwrap();

        let mut store = open();
        for n in 0..records {
            store.queue(Transaction::new(), CommitToken(n)).unwrap();
            let record = store.poll_record().unwrap();
            store.handle_io_done(dev.run(&record));
        }
        assert_eq!(open().counters().journal_used_bytes, records * 4096);
    }
}
