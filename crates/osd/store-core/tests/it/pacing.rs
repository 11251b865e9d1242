//! Checkpoints beside a steady load keep to their schedule.

use crate::common::{World, noise, object, pg};
use objstore::{CommitToken, ObjectStore, TxnOp};
use rng::Rng;
use store_core::{StoreConfig, Urgency};

/// One write at a time makes records of twice its size, so the journal fills before the memory does.
#[test]
fn a_journal_of_single_writes_never_hurries_its_checkpoints() {
    let mut rng = Rng::new(1);
    let World { dev, mut store, .. } =
        World::new(256 << 20, 16 << 20, StoreConfig::default()).raised(&mut rng);
    let mut checkpoints = 0;
    for n in 0..6000 {
        let oid = object(rng.below(16));
        let off = rng.below(1024) * 4096;
        let write = TxnOp::Write { coll: pg(0), oid, off, data: noise(&mut rng, 4096) };
        store.queue(vec![write].into(), CommitToken(n)).unwrap();
        let record = store.poll_record().expect("no commit waits for a checkpoint");
        store.handle_io_done(dev.run(&record));
        assert_eq!(store.poll_commit(), Some(CommitToken(n)));

        assert_ne!(store.urgency(), Urgency::Behind, "at write {n}");
        let was_checkpointing = store.counters().checkpointing;
        if store.urgency() == Urgency::Due
            && let Some(slice) = store.poll_background()
        {
            store.handle_io_done(dev.run(&slice));
        }
        while let Some(request) = store.poll_read() {
            store.handle_read_done(dev.read(&request));
        }
        checkpoints += u32::from(was_checkpointing && !store.counters().checkpointing);
    }

    assert!(checkpoints >= 4, "{checkpoints} checkpoints");
}
