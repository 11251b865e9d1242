//! Names and omap keys of which a page of the index holds only one or two.

use crate::common::{World, object, pg, small_config};
use bytes::Bytes;
use objstore::{StoreError, TxnOp};
use rng::Rng;
use types::HObject;

/// Such keys differ only at their ends.
fn long_key(number: u64, len: usize) -> Bytes {
    format!("{number:0len$}").into()
}

fn create(number: u64, len: usize) -> TxnOp {
    TxnOp::Touch { coll: pg(0), oid: HObject { name: long_key(number, len), ..object(number) } }
}

fn set_key(number: u64, len: usize) -> TxnOp {
    TxnOp::OmapSet { coll: pg(0), oid: object(0), pairs: vec![(long_key(number, len), Bytes::new())] }
}

#[test]
fn long_keys_in_any_order_keep_the_index_shallow() {
    for len in [1024, 2048, 9000] {
        let mut rng = Rng::new(1);
        let mut world = World::new(64 << 20, 2 << 20, small_config()).raised(&mut rng);
        for step in 0..40 {
            let ops = vec![create(step, len), set_key(1000 + step, len), set_key(999 - step, len)];
            world.queue(ops.into()).unwrap();
            world.checkpoint(&mut rng);
        }

        world.crash(&mut rng);
        world.now().check(&world.store, &mut rng);
    }
}

#[test]
fn a_store_that_long_keys_have_filled_still_writes_its_checkpoint() {
    for change in [create, set_key] {
        let mut rng = Rng::new(2);
        let mut world = World::new(6 << 20, 2 << 20, small_config()).raised(&mut rng);
        let refusal = (0..10_000).find_map(|number| world.queue(vec![change(number, 2048)].into()).err());
        assert_eq!(refusal, Some(StoreError::Full));

        world.checkpoint(&mut rng);
        assert_eq!(world.store.failure(), None);
        world.crash(&mut rng);
    }
}
