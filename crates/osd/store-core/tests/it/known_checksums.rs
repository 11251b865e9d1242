//! Writes whose checksum the messenger has verified already.

use crate::common::{World, noise, object, pg, small_config};
use objstore::{ObjectStore, Transaction, TxnOp};
use rng::Rng;
use types::known_crc;

#[test]
fn a_write_with_a_known_checksum_survives_a_replay_and_a_checkpoint() {
    let rng = &mut Rng::new(1);
    let mut w = World::new(64 << 20, 4 << 20, small_config()).raised(rng);

    // Only the first is one whole unit. The second has a unit's length, and lies in two.
    let writes = [(4096, 4096), (9000, 4096), (16_384, 8192), (32_768, 512)];
    for needs_replay in [true, false] {
        let written = writes.map(|(off, len)| (off, noise(rng, len)));
        for (off, data) in &written {
            let _loan = known_crc::lend(data, !crc32c::crc32c(data));
            let write = TxnOp::Write { coll: pg(0), oid: object(1), off: *off, data: data.clone() };
            w.queue(Transaction::from(vec![write])).unwrap();
        }

        w.settle(rng);
        if !needs_replay {
            w.checkpoint(rng);
        }
        w.crash(rng);

        for (off, data) in &written {
            assert_eq!(w.store.read(pg(0), &object(1), *off, data.len() as u64).unwrap(), data);
        }
    }
}
