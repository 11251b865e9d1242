//! The work of lifecycle rules and quotas follows what they are about, and not the size of the bucket.

use crate::rig::{Rig, request};
use s3_store::records::LifecycleRule;
use s3_store::{Store, Tuning};

const OBJECTS: u64 = 200;

/// The bucket has [`OBJECTS`] below `kept/`, and ten below each of `logs/` and `tmp/`.
fn furnished(tuning: Tuning) -> Rig {
    let mut rig = Rig::new();
    rig.store = Store::new(rig.store.io.clone(), s3_sim::INDEX_POOL, tuning);
    let rig = rig.another_gateway(s3_core::Vault::new(b"master"), Default::default());

    rig.ok(request("PUT /bucket"), "");
    for (folder, count) in [("kept", OBJECTS), ("logs", 10), ("tmp", 10)] {
        for n in 0..count {
            rig.ok(request(&format!("PUT /bucket/{folder}/{n}")), "x");
            // A split takes its time.
            rig.wait(1);
        }
    }
    rig
}

/// Gives the requests that the OSDs got.
fn expire(rig: &Rig, rules: Vec<LifecycleRule>) -> u64 {
    rig.edit_bucket("bucket", move |bucket| bucket.lifecycle.clone_from(&rules));
    let store = rig.store.clone();
    let before = rig.world.served.get();
    rig.world.block_on(async move { store.expire_all().await }).unwrap();
    rig.world.served.get() - before
}

/// The objects, the shards, and the milliseconds that counting them took.
fn count(rig: &Rig) -> (u64, u64, u64) {
    let store = rig.store.clone();
    rig.world.block_on(async move {
        let bucket = store.bucket("bucket").await.unwrap();
        let began = store.now();
        let usage = store.usage(&bucket).await.unwrap();
        (usage.objects, usage.shards, store.now() - began)
    })
}

#[test]
fn a_rule_reads_only_the_names_that_it_is_about() {
    let rig = furnished(Tuning { page_rows: 4, ..Tuning::default() });
    rig.world.jump(3 * 86_400);
    let enabled = LifecycleRule { is_enabled: true, ..LifecycleRule::default() };
    let after_a_day =
        |prefix: &str| LifecycleRule { prefix: Some(prefix.into()), days: Some(1), ..enabled.clone() };

    let pages = OBJECTS / 4;
    assert!(expire(&rig, vec![after_a_day("unused/")]) < pages / 2);
    assert!(expire(&rig, vec![LifecycleRule { upload_days: Some(1), ..enabled.clone() }]) < pages / 2);
    assert_eq!(count(&rig).0, OBJECTS + 20);

    expire(&rig, ["tmp/", "logs/1", "logs/"].map(after_a_day).into());
    assert_eq!(count(&rig).0, OBJECTS);
}

#[test]
fn the_shards_of_a_bucket_are_counted_side_by_side() {
    let rig = furnished(Tuning { shard_rows: 4, ..Tuning::default() });
    rig.wait(60);
    let (objects, shards, milliseconds) = count(&rig);
    assert_eq!(objects, OBJECTS + 20);
    assert!(shards > 25, "{shards}");

    let small = Rig::new();
    small.ok(request("PUT /bucket"), "");
    small.ok(request("PUT /bucket/key"), "x");
    let one_by_one: u64 = (0..shards).map(|_| count(&small).2).sum();
    assert!(
        2 * milliseconds < one_by_one,
        "{milliseconds} and {one_by_one} simulated ms for {shards} shards"
    );
}
