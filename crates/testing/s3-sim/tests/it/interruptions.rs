//! Purges and Swift's POST are stopped after each of their steps. Requests that are under way still arrive.

use crate::rig::{Rig, advance, request, text};
use s3_sim::DATA_POOL;
use s3_store::{LocalFuture, Query};
use std::collections::BTreeSet;

const SWIFT_OBJECT: &str = "/swift/v1/AUTH_alice/first/large";
/// One lies in the index, and one has several chunks.
const OBJECTS: [(&str, usize); 2] = [("small", 10), ("large", 250_000)];
const BUCKETS: [(&str, &str); 3] = [("alice", "first"), ("alice", "second"), ("eve", "third")];
const VERSIONS: usize = 2 * OBJECTS.len();

fn content(size: usize) -> Vec<u8> {
    (0..size).map(|n| (n % 251) as u8).collect()
}

/// Each bucket has two versions of each object. The second is a copy from `first`, whose data it may share.
fn furnished() -> Rig {
    let rig = Rig::new();
    let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

    for (owner, bucket) in BUCKETS {
        assert_eq!(rig.send(owner, request(&format!("PUT /{bucket}")), "").status, 200);
        assert_eq!(rig.send(owner, request(&format!("PUT /{bucket}?versioning")), versioning).status, 200);

        for (key, size) in OBJECTS {
            let put = || request(&format!("PUT /{bucket}/{key}"));
            let upload = || put().with("x-amz-meta-old", 1).with("x-amz-acl", "public-read");
            assert_eq!(rig.send(owner, upload(), content(size)).status, 200);

            let second = if bucket == "first" {
                rig.send(owner, upload(), content(size))
            } else {
                rig.send(owner, put().with("x-amz-copy-source", format!("first/{key}")), "")
            };
            assert_eq!(second.status, 200, "{}", text(&second));
        }
    }
    rig
}

/// Lets the sweeper free all that nothing needs, and checks the store.
fn sweep_and_check(rig: &Rig) {
    rig.wait(5);
    for _ in 0..3 {
        rig.world.jump(86_400);
        let store = rig.store.clone();
        rig.world.block_on(async move { store.sweep(store.tuning.grace).await }).unwrap();
    }

    let store = rig.store.clone();
    let report = rig.world.block_on(async move { store.check(false, &|_| {}).await }).unwrap();
    assert!(report.damage.is_empty(), "{report:?}");
    assert!(report.orphans.is_empty(), "{report:?}");
}

/// Reads each version that a bucket lists, and gives their number. `None` if the bucket is gone.
fn whole_versions(rig: &Rig, (owner, bucket): (&str, &'static str)) -> Option<usize> {
    let store = rig.store.clone();
    let list = async move {
        store.registry.refresh().await?;
        let bucket = store.bucket(bucket).await?;
        store
            .list_versions(&bucket, Query { max: 100, ..Query::default() })
            .await
            .map(|page| page.entries.len())
    };
    let count = match rig.world.block_on(list) {
        Err(s3_store::Error::NoSuchBucket) => return None,
        count => count.unwrap(),
    };

    let mut read = 0;
    for (key, size) in OBJECTS {
        let listing = text(&rig.send(owner, request(&format!("GET /{bucket}?versions&prefix={key}")), ""));
        for rest in listing.split("<VersionId>").skip(1) {
            let (version, _) = rest.split_once('<').unwrap();
            let answer = rig.send(owner, request(&format!("GET /{bucket}/{key}?versionId={version}")), "");
            assert!(answer.body == content(size), "{bucket}/{key} is listed without its data");
            read += 1;
        }
    }
    assert_eq!(read, count);
    Some(count)
}

/// Stops a purge of the first `purged` buckets after each step, and repeats it.
fn interrupt_purge(command: &'static str, parameters: &[(&str, &str)], purged: usize) {
    let mut halfway = 0;
    for steps in 1.. {
        let rig = furnished();
        let is_done = rig.stop_after(steps, rig.admin_task(command, parameters));
        sweep_and_check(&rig);

        let left = BUCKETS.map(|bucket| whole_versions(&rig, bucket));
        assert!(left[purged..].iter().all(|versions| *versions == Some(VERSIONS)), "{left:?}");
        halfway += usize::from(left.iter().flatten().any(|versions| (1..VERSIONS).contains(versions)));

        // The last request may have arrived, and only its answer is lost.
        if let Err(error) = rig.world.block_on(rig.admin_task(command, parameters)) {
            assert_eq!(error.code.status(), 404, "after {steps} steps: {error:?}");
        }
        sweep_and_check(&rig);

        let left = BUCKETS.map(|bucket| whole_versions(&rig, bucket));
        assert!(left[..purged].iter().all(Option::is_none), "{left:?}");
        assert!(left[purged..].iter().all(|versions| *versions == Some(VERSIONS)), "{left:?}");

        if is_done {
            for (_, bucket) in &BUCKETS[purged..] {
                rig.admin("bucket rm", &[("bucket", bucket), ("purge-objects", "true")]);
            }
            sweep_and_check(&rig);
            assert!(rig.world.objects(DATA_POOL).is_empty());
            break;
        }
    }

    assert!(halfway > 0, "no purge was stopped between two versions");
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_purge_of_a_bucket_that_stops_at_any_step_leaves_only_whole_objects() {
    interrupt_purge("bucket rm", &[("bucket", "first"), ("purge-objects", "true")], 1);
}

#[test]
#[ignore = "slow: CI runs it"]
fn a_purge_of_a_user_that_stops_at_any_step_leaves_only_whole_objects() {
    interrupt_purge("user rm", &[("uid", "alice"), ("purge-data", "true")], 2);
}

fn post(rig: &Rig) -> LocalFuture<'static, u16> {
    let post = request(&format!("POST {SWIFT_OBJECT}")).with("x-auth-token", "alice");
    rig.request_task(post.with("x-object-meta-new", 2).with("content-length", 0))
}

#[test]
fn swifts_post_that_stops_at_any_step_leaves_the_old_metadata_or_the_new() {
    let mut outcomes = BTreeSet::new();
    for steps in 1.. {
        let rig = furnished();
        let is_done = rig.stop_after(steps, post(&rig));
        sweep_and_check(&rig);

        let answer = rig.ok(request("GET /first/large"), "");
        let has = |name: &str| answer.header(name).is_some();
        let is_new = has("x-amz-meta-new");
        assert_ne!(has("x-amz-meta-old"), is_new);
        assert_eq!(whole_versions(&rig, BUCKETS[0]), Some(VERSIONS));
        assert_eq!(rig.world.block_on(post(&rig)), 202);

        outcomes.insert((is_done, is_new));
        if is_done {
            break;
        }
    }

    assert_eq!(outcomes, [(false, false), (false, true), (true, true)].into());
}

#[test]
fn swifts_post_brings_no_object_back_that_is_deleted_at_any_of_its_steps() {
    for steps in 1.. {
        let rig = furnished();
        let purge = rig.admin_task("bucket rm", &[("bucket", "first"), ("purge-objects", "true")]);
        let mut post = post(&rig);
        let is_done = rig.world.block_on(async move {
            if advance(&mut post, steps).await {
                return true;
            }
            purge.await.unwrap();
            let status = post.await;
            assert!([202, 404].contains(&status), "{status}");
            false
        });
        if is_done {
            assert!(steps > 2);
            break;
        }

        sweep_and_check(&rig);
        assert_eq!(
            BUCKETS.map(|bucket| whole_versions(&rig, bucket)),
            [None, Some(VERSIONS), Some(VERSIONS)]
        );
    }
}
