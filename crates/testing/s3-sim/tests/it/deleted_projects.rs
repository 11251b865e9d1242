//! A deleted project's buckets are closed at once, and deleted only as the operator has decided.

use crate::rig::{Rig, request};
use s3_core::deleted_projects::{Projects, purge, review};
use s3_core::{Code, Error};
use s3_store::LocalFuture;
use s3_store::records::{LifecycleRule, Limits};

/// What it says about each project.
#[derive(Clone, Copy, PartialEq)]
enum Cloud {
    Exists,
    Deleted,
    Silent,
}

impl Projects for Cloud {
    fn name<'a>(&'a self, id: &'a str) -> LocalFuture<'a, s3_core::Result<Option<String>>> {
        Box::pin(std::future::ready(match self {
            Cloud::Exists => Ok(Some(id.to_owned())),
            Cloud::Deleted => Ok(None),
            Cloud::Silent => Err(Error::new(Code::ServiceUnavailable, "")),
        }))
    }
}

/// The project `shop` has a public object.
fn furnished(deleted_project_days: Option<u32>) -> Rig {
    let rig = Rig::new();
    rig.set_limits(Limits { deleted_project_days, ..Limits::default() });
    rig.send("shop", request("HEAD /swift/v1/AUTH_shop"), "");
    rig.admin("key create", &[("uid", "shop"), ("access-key", "shop"), ("secret-key", crate::rig::SECRET)]);
    rig.send("shop", request("PUT /bucket").with("x-amz-bucket-object-lock-enabled", true), "");
    rig.send("shop", request("PUT /bucket/key").with("x-amz-acl", "public-read"), "payload");
    rig
}

/// Runs the gateways' jobs so many days later, and gives the status of an anonymous read then.
fn after(rig: &Rig, days: u64, cloud: Cloud) -> u16 {
    rig.world.jump(days * 86_400);
    let store = rig.store.clone();
    let master = rig.master.clone();
    rig.world.block_on(async move {
        // The purge comes first, since it must not rely on an earlier review.
        _ = purge(&store, &master, &cloud).await;
        assert_eq!(review(&store, &cloud).await.is_err(), cloud == Cloud::Silent);
    });
    rig.send("", request("GET /bucket/key"), "").status
}

#[test]
fn by_default_buckets_are_closed_and_kept() {
    let rig = furnished(None);
    assert_eq!(after(&rig, 0, Cloud::Silent), 200);
    assert_eq!(after(&rig, 0, Cloud::Deleted), 403);
    assert_eq!(after(&rig, 1000, Cloud::Deleted), 403);

    rig.admin("bucket link", &[("bucket", "bucket"), ("uid", "alice")]);
    rig.ok(request("GET /bucket/key"), "");
}

#[test]
fn buckets_go_after_their_time_and_only_on_the_clouds_word() {
    let rig = furnished(Some(7));
    assert_eq!(after(&rig, 100, Cloud::Deleted), 403);
    assert_eq!(after(&rig, 8, Cloud::Silent), 403);
    assert_eq!(after(&rig, 0, Cloud::Exists), 200);

    assert_eq!([0, 6, 1].map(|days| after(&rig, days, Cloud::Deleted)), [403, 403, 404]);
    assert_eq!(rig.admin("user list", &[]), serde_json::json!(["alice", "eve"]));
}

#[test]
fn the_operators_word_comes_first() {
    let rig = furnished(Some(7));
    after(&rig, 0, Cloud::Deleted);
    rig.admin("user enable", &[("uid", "shop")]);
    assert_eq!(after(&rig, 100, Cloud::Deleted), 200);

    after(&rig, 0, Cloud::Exists);
    rig.admin("user suspend", &[("uid", "shop")]);
    assert_eq!([Cloud::Deleted, Cloud::Exists].map(|cloud| after(&rig, 0, cloud)), [403, 403]);
}

#[test]
fn a_bucket_that_comes_later_gets_the_whole_time() {
    let rig = furnished(Some(7));
    after(&rig, 0, Cloud::Deleted);
    rig.ok(request("PUT /later"), "");
    rig.admin("bucket link", &[("bucket", "later"), ("uid", "shop")]);

    assert_eq!([8, 6, 1].map(|days| after(&rig, days, Cloud::Deleted)), [403, 403, 404]);
}

#[test]
fn a_locked_version_outlasts_its_project() {
    let rig = furnished(Some(7));
    rig.send("shop", request("PUT /bucket/held").with("x-amz-object-lock-legal-hold", "ON"), "");
    assert_eq!([0, 8].map(|days| after(&rig, days, Cloud::Deleted)), [403, 403]);

    let left = rig.admin("bucket list", &[("bucket", "bucket")]);
    assert_eq!(Vec::from_iter(left.as_array().unwrap().iter().map(|entry| &entry["name"])), ["held"]);
}

#[test]
fn lifecycle_rules_rest_while_a_bucket_is_closed() {
    let rig = furnished(None);
    rig.edit_bucket("bucket", |bucket| {
        bucket.lifecycle =
            vec![LifecycleRule { is_enabled: true, days: Some(1), ..LifecycleRule::default() }];
    });
    after(&rig, 0, Cloud::Deleted);
    rig.world.jump(3 * 86_400);

    for expected in [200, 404] {
        let store = rig.store.clone();
        rig.world.block_on(async move { store.expire_all().await }).unwrap();

        rig.admin("user enable", &[("uid", "shop")]);
        assert_eq!(rig.send("shop", request("GET /bucket/key"), "").status, expected);
    }
}
