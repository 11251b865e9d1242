//! A larger index: three levels, splits, joins, whole subtrees removed; compared with the model and counted
//! at each mount.

use crate::common::{World, noise, object, pg, small_config};
use bytes::Bytes;
use objstore::{ObjectStore, Transaction, TxnOp};
use rng::Rng;

fn key(n: u64) -> Bytes {
    Bytes::from(format!("{n:08}-{}", "k".repeat((n % 90) as usize)))
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_deep_index_grows_shrinks_and_is_whole_at_every_mount() {
    let mut rng = Rng::new(21);
    let mut w = World::new(64 << 20, 2 << 20, small_config());
    for round in 0..24u64 {
        let grow = round < 12;
        if round == 6 {
            w = w.raised(&mut rng);
        }

        for part in 0..6 {
            let coll = pg((part % 2) as u32);
            let oid = object(part);
            let mut t = Transaction::new();
            if grow {
                let pairs = (0..500)
                    .map(|_| {
                        let n = rng.below(90);
                        (key(rng.below(30_000)), noise(&mut rng, n))
                    })
                    .collect();
                t.push(TxnOp::OmapSet { coll, oid, pairs });

                for _ in 0..60 {
                    let oid = object(100 + rng.below(3000));
                    let value = noise(&mut rng, 150);
                    t.push(TxnOp::SetAttr { coll, oid, name: Bytes::from_static(b"_"), value });
                }
            } else {
                let first = rng.below(30_000);
                let last = key(first + rng.below(6000));
                t.push(TxnOp::OmapRmRange { coll, oid: oid.clone(), first: key(first), last });

                let keys = (0..200).map(|_| key(rng.below(30_000))).collect();
                t.push(TxnOp::OmapRm { coll, oid: oid.clone(), keys });
                if round == 20 && part == 3 {
                    t.push(TxnOp::Remove { coll, oid });
                }

                for _ in 0..150 {
                    t.push(TxnOp::Remove { coll, oid: object(100 + rng.below(3000)) });
                }
            }

            w.queue(t).unwrap();
        }

        w.settle(&mut rng);
        if round % 3 == 2 {
            for _ in 0..2 {
                w.store.request_checkpoint();
                w.settle(&mut rng);
            }
            w.now().clone().check(&w.store, &mut rng);
            let before = w.store.statfs();
            w.crash(&mut rng);
            assert_eq!(w.store.statfs(), before, "round {round}");
        }
    }

    // All gone: the index shrinks to next to nothing.
    let all = [0, 1].map(|p| TxnOp::RemoveColl { coll: pg(p) });
    w.queue(all.to_vec().into()).unwrap();
    for _ in 0..2 {
        w.store.request_checkpoint();
        w.settle(&mut rng);
    }

    let left = w.store.statfs();
    assert!(left.omap_allocated < 100 && left.internal_metadata < (2 << 20) + 120_000, "{left:?}");
    w.crash(&mut rng);
}

#[test]
fn decoded_xattrs_are_kept_until_these_or_the_name_change() {
    let mut w = World::new(64 << 20, 2 << 20, small_config());
    let coll = pg(0);
    let oid = object(1);
    let name = Bytes::from_static(b"_");
    let mut survives = |op: TxnOp| {
        let touch = TxnOp::Touch { coll, oid: oid.clone() };
        w.queue(Transaction { ops: vec![touch.clone()], ..Transaction::new() }).unwrap();
        w.store.keep_decoded(coll, &oid, std::rc::Rc::new(7));
        w.queue(Transaction { ops: vec![op, touch], ..Transaction::new() }).unwrap();
        w.store.decoded(coll, &oid).is_some()
    };

    assert!(survives(TxnOp::Touch { coll, oid: object(2) }));
    assert!(!survives(TxnOp::SetAttr { coll, oid: oid.clone(), name: name.clone(), value: "new".into() }));
    assert!(!survives(TxnOp::RmAttr { coll, oid: oid.clone(), name }));
    assert!(!survives(TxnOp::Clone { coll, src: object(2), dst: oid.clone() }));
    assert!(!survives(TxnOp::Rename { coll, src: object(2), dst: oid.clone() }));
    assert!(!survives(TxnOp::Remove { coll, oid: oid.clone() }));
}
