//! What Ceph's s3-tests cannot see: time, space, damage, and what lies in the pools.

use crate::rig::{Rig, SECRET, element, request, text};
use rados_core::{Ask, Object, Op};
use s3_sim::{DATA_POOL, INDEX_POOL};

const SSE: &str = "x-amz-server-side-encryption";

fn data(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    rng::Rng::new(1).fill(&mut bytes);
    bytes
}

fn with_bucket() -> Rig {
    let rig = Rig::new();
    rig.store.start_background();
    rig.ok(request("PUT /bucket"), "");
    rig
}

fn operate(rig: &Rig, object: Object, op: Op) -> bytes::Bytes {
    rig.world.serve(&Ask::new(object, op.flags, op.ops)).output(0)
}

#[test]
fn every_range_of_an_encrypted_object_is_right_and_a_changed_byte_is_refused() {
    let rig = with_bucket();
    let data = data(200_000);
    for length in [1, 16_368, 16_369, 65_536, 200_000] {
        rig.ok(request("PUT /bucket/key").with(SSE, "AES256"), data[..length].to_vec());
        let edges =
            || [0, 1, 65_535, 65_536, 99_984, 131_072, length - 1].into_iter().filter(|at| *at < length);
        for (first, last) in edges()
            .flat_map(|first| edges().filter(move |last| *last >= first).map(move |last| (first, last)))
        {
            let answer =
                rig.ok(request("GET /bucket/key").with("range", format!("bytes={first}-{last}")), "");
            assert!(answer.body == data[first..=last], "{first}-{last} of {length}");
        }
    }

    rig.wait(45);
    let chunk = |number: &str| {
        rig.world
            .objects(DATA_POOL)
            .into_iter()
            .find(|name| name.ends_with(number))
            .map(|name| Object::new(DATA_POOL, name))
    };

    assert!(
        !operate(&rig, chunk(".0").unwrap(), Op::read().read_at(0, 0))
            .windows(16)
            .any(|stored| stored == &data[..16])
    );

    operate(&rig, chunk(".1").unwrap(), Op::write().write_at(50_000, "xx".into()));
    assert_eq!(
        rig.finish(rig.begin("alice", request("GET /bucket/key"), "")).unwrap_err().code.name(),
        "InternalError"
    );
}

#[test]
fn the_registry_has_no_secret() {
    let registry =
        operate(&Rig::new(), Object::new(INDEX_POOL, "registry"), Op::read().omap_get(b"", b"", 100));
    let stored = String::from_utf8_lossy(&registry);
    assert!(stored.contains("alice") && !stored.contains(SECRET) && !stored.contains("password"));
}

#[test]
fn space_returns_within_a_minute_but_not_under_a_download() {
    let rig = with_bucket();
    let data = data(900_000);
    rig.ok(request("PUT /bucket/key"), data.clone());
    rig.ok(request("PUT /bucket/copy").with("x-amz-copy-source", "bucket/key"), "");
    rig.ok(request("DELETE /bucket/key"), "");

    let download = rig.begin("alice", request("GET /bucket/copy"), "");
    rig.ok(request("DELETE /bucket/copy"), "");
    rig.wait(1000);
    assert_eq!(rig.world.objects(DATA_POOL).len(), 9);
    assert!(rig.finish(download).unwrap().body == data);
    rig.wait(60);
    assert_eq!(rig.world.objects(DATA_POOL), [""; 0]);
}

#[test]
fn a_download_outlasts_an_hour_in_which_its_gateway_stands_still() {
    let rig = with_bucket();
    let data = data(900_000);
    rig.ok(request("PUT /bucket/key"), data.clone());
    let download = rig.begin("alice", request("GET /bucket/key"), "");
    rig.ok(request("PUT /bucket/key"), "replaced");

    rig.world.jump(3600);
    let other = rig.world.store(rig.store.tuning.clone());
    rig.world.block_on(async move { other.sweep(other.tuning.grace).await }).unwrap();
    assert!(rig.finish(download).unwrap().body == data);
}

#[test]
fn a_refused_upload_leaves_nothing() {
    let rig = with_bucket();
    let wrong = request("PUT /bucket/key").with("x-amz-checksum-crc32", "AAAAAA==");
    assert_eq!(element(&rig.send("alice", wrong, data(350_000)), "Code"), "BadDigest");
    assert_eq!(rig.send("alice", request("GET /bucket/key"), "").status, 404);
    rig.wait(60);
    assert_eq!(rig.world.objects(DATA_POOL), [""; 0]);
}

#[test]
fn a_full_cluster_refuses_writes_and_takes_deletions() {
    let rig = with_bucket();
    rig.ok(request("PUT /bucket/key"), "small");
    rig.world.is_full.set(true);
    assert_eq!(
        ["PUT /bucket/other", "POST /bucket/other?uploads"]
            .map(|line| rig.send("alice", request(line), "").status),
        [507; 2]
    );

    rig.ok(request("DELETE /bucket/key"), "");
}

#[test]
fn a_quota_counts_parts_and_frees_what_is_deleted() {
    let rig = with_bucket();
    rig.admin("quota set", &[("bucket", "bucket"), ("max-size", "1K"), ("enabled", "true")]);
    let upload = element(&rig.ok(request("POST /bucket/key?uploads"), ""), "UploadId");
    rig.ok(request(&format!("PUT /bucket/key?uploadId={upload}&partNumber=1")), data(1000));

    for _ in 0..2 {
        assert_eq!(
            element(&rig.send("alice", request("PUT /bucket/other"), data(25)), "Code"),
            "QuotaExceeded"
        );
        rig.wait(3);
    }

    rig.ok(request(&format!("DELETE /bucket/key?uploadId={upload}")), "");
    rig.ok(request("PUT /bucket/other"), data(1024));
}

#[test]
fn lifecycle_rules_remove_what_they_select_when_it_is_due() {
    let rig = with_bucket();
    rig.ok(
        request("PUT /bucket?versioning"),
        "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
    );

    let rules = "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><And><Prefix>log</Prefix>\
        <Tag><Key>a</Key><Value>b</Value></Tag></And></Filter><Expiration><Days>3</Days></Expiration></Rule>\
        <Rule><Status>Enabled</Status><Prefix>kept</Prefix><NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>\
        <NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>";
    rig.ok(request("PUT /bucket?lifecycle"), rules);
    assert!(
        rig.ok(request("PUT /bucket/log1").with("x-amz-tagging", "a=b"), "")
            .header("x-amz-expiration")
            .is_some()
    );

    ["log2", "kept", "kept", "kept", "kept", "kept"]
        .iter()
        .for_each(|key| _ = rig.ok(request(&format!("PUT /bucket/{key}")), ""));

    let after_two_days = || {
        rig.world.jump(2 * 86_400);
        rig.wait(400);
        let all = text(&rig.ok(request("GET /bucket?versions"), ""));
        [
            all.matches("<Key>kept").count(),
            all.matches("<DeleteMarker><Key>log1").count(),
            all.matches("<Key>log2").count(),
        ]
    };
    assert_eq!([after_two_days(), after_two_days()], [[3, 0, 1], [3, 1, 1]]);
}

#[test]
fn a_quota_counts_an_upload_that_takes_its_time() {
    let rig = with_bucket();
    rig.admin("quota set", &[("bucket", "bucket"), ("max-size", "1K"), ("enabled", "true")]);
    assert_eq!([1, 2].map(|pieces| rig.put_slowly("/bucket/key", pieces, 400).status), [200, 403]);
}

#[test]
fn a_repeated_attribute_comes_once_and_an_empty_part_number_is_none() {
    let rig = with_bucket();
    rig.ok(request("PUT /bucket/key"), "payload");
    let attributes = request("GET /bucket/key?attributes").with("x-amz-object-attributes", "ETag,ETag");
    assert_eq!(text(&rig.ok(attributes, "")).matches("<ETag>").count(), 1);
    assert_eq!(text(&rig.ok(request("GET /bucket/key?partNumber="), "")), "payload");
}

#[test]
fn a_gateway_that_has_not_heard_of_versioning_keeps_a_delete_marker() {
    let rig = with_bucket();
    let store = rig.store.clone();
    let stale_record = rig.world.block_on(async move { store.bucket("bucket").await }).unwrap();
    rig.edit_bucket("bucket", |bucket| bucket.versioning = Some(false));
    rig.ok(request("DELETE /bucket/key"), "");

    let store = rig.store.clone();
    rig.world.block_on(async move { store.delete(&stale_record, "key", &Default::default()).await }).unwrap();

    assert_eq!(text(&rig.ok(request("GET /bucket?versions"), "")).matches("<DeleteMarker>").count(), 1);
}
