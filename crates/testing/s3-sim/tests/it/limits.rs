//! What the operator can bound: the space that a tenant takes, and how long it can lock that.

use crate::rig::{Rig, element, request, text};
use s3_core::{Code, Request};
use s3_sim::DATA_POOL;
use s3_store::records::Limits;

const UNTIL: &str = "x-amz-object-lock-retain-until-date";
const FAR: &str = "2100-01-01T00:00:00Z";

/// Alice has a bucket with versions and locks, and in it `key`.
fn furnished() -> Rig {
    let rig = Rig::new();
    rig.ok(request("PUT /bucket").with("x-amz-bucket-object-lock-enabled", true), "");
    rig.ok(request("PUT /bucket/key"), "");
    rig
}

fn set_default(rig: &Rig, scope: &str, limit: (&str, &str)) {
    rig.admin("global quota set", &[("quota-type", scope), limit]);
    rig.admin("global quota enable", &[("quota-type", scope)]);
}

fn stat(rig: &Rig, name: &str) -> u64 {
    rig.admin("user stats", &[("uid", "alice")])["stats"][name].as_u64().unwrap()
}

fn locked(line: &str, mode: &str, until: &str) -> Request {
    request(line).with("x-amz-object-lock-mode", mode).with(UNTIL, until)
}

#[test]
fn a_default_quota_holds_for_a_new_project_until_it_has_its_own() {
    for scope in ["user", "bucket"] {
        let rig = Rig::new();
        set_default(&rig, scope, ("max-objects", "1"));
        let put = |path| rig.send("new", request(&format!("PUT /swift/v1/AUTH_new/{path}")), "").status;
        assert_eq!(["box", "box/a", "box/b"].map(put), [201, 201, 403]);

        rig.admin("quota enable", &[("quota-type", scope), ("uid", "new")]);
        assert_eq!(put("box/b"), 201);
    }
}

#[test]
fn limits_wait_for_the_upgrade() {
    let rig = Rig::new();
    rig.world.storage_level.set(3);

    let result = rig.world.block_on(rig.admin_task("global quota enable", &[("quota-type", "user")]));
    assert_eq!(result.unwrap_err().code, Code::NotImplemented);
}

#[test]
fn a_quota_bounds_each_kind_of_row_without_bytes() {
    for kind in ["names", "metadata", "copies", "markers", "uploads", "parts", "tags", "Swift's metadata"] {
        let rig = furnished();
        let upload = element(&rig.ok(request("POST /bucket/key?uploads"), ""), "UploadId");
        for at in 0..20 {
            rig.ok(request(&format!("PUT /bucket/{at}")), "");
        }
        set_default(&rig, "user", ("max-size", "8K"));

        let long = "x".repeat(250);
        let tags =
            String::from_iter((0..4).map(|at| format!("<Tag><Key>{at}</Key><Value>{long}</Value></Tag>")));
        for at in 0..100 {
            let attempt = match kind {
                "names" => request(&format!("PUT /bucket/{long}{at}")),
                "metadata" => request("PUT /bucket/key").with("x-amz-meta-a", long.repeat(4)),
                "copies" => request("PUT /bucket/copy").with("x-amz-copy-source", "bucket/key"),
                "markers" => request(&format!("DELETE /bucket/{long}{at}")),
                "uploads" => request("POST /bucket/key?uploads"),
                "parts" => request(&format!("PUT /bucket/key?uploadId={upload}&partNumber={}", at + 1)),
                "tags" => request(&format!("PUT /bucket/{at}?tagging")),
                _ => request(&format!("POST /swift/v1/AUTH_alice/bucket/{at}"))
                    .with("x-object-meta-a", long.repeat(4)),
            };
            let body = (kind == "tags").then(|| format!("<Tagging><TagSet>{tags}</TagSet></Tagging>"));
            rig.send("alice", attempt, body.unwrap_or_default());
        }

        let index = stat(&rig, "size_index");
        assert!((7 << 10..12 << 10).contains(&index), "{kind}: {index}");
    }
}

#[test]
fn a_tenant_at_its_quota_can_hide_objects_but_add_no_other_marker() {
    let rig = furnished();
    set_default(&rig, "user", ("max-objects", "1"));

    for key in ["key", "key", "absent"] {
        rig.ok(request(&format!("DELETE /bucket/{key}")), "");
    }
    assert_eq!(rig.send("alice", request("GET /bucket/key"), "").status, 404);
    assert_eq!(stat(&rig, "num_objects"), 2);
}

#[test]
fn a_deletion_makes_room_at_once() {
    for scope in ["user", "bucket"] {
        for limit in [("max-objects", "1"), ("max-size", "30000")] {
            let rig = Rig::new();
            rig.ok(request("PUT /bucket"), "");
            set_default(&rig, scope, limit);
            let put = |line| rig.send("alice", request(line), vec![0; 20_000]).status;
            assert_eq!(["PUT /bucket/a", "PUT /bucket/b"].map(put), [200, 403]);

            // The second finds nothing, and frees nothing.
            rig.ok(request("DELETE /bucket/a"), "");
            rig.ok(request("DELETE /bucket/a"), "");
            assert_eq!(["PUT /bucket/b", "PUT /bucket/c"].map(put), [200, 403], "{scope} {limit:?}");
        }
    }
}

#[test]
fn a_deletion_makes_room_in_the_index_at_once() {
    let rig = Rig::new();
    rig.ok(request("PUT /bucket"), "");
    set_default(&rig, "bucket", ("max-size", "10000"));

    for _ in 0..5 {
        rig.ok(request("PUT /bucket/small"), vec![0; 6000]);
        rig.ok(request("DELETE /bucket/small"), "");
    }
}

#[test]
fn unfinished_uploads_together_stay_within_the_quota() {
    let rig = furnished();
    set_default(&rig, "user", ("max-size", "3M"));

    // Their bytes come after three seconds, and their ends after six.
    let statuses = [(); 4].map(|()| rig.start_slowly(request("PUT /bucket/key"), &"x".repeat(2 << 20)));
    rig.wait(5);
    let held = rig.world.objects(DATA_POOL).len() * rig.store.tuning.chunk_bytes;
    assert!((1 << 20..3 << 20).contains(&held), "{held}");

    rig.wait(10);
    assert_eq!(statuses.iter().filter(|status| status.get() == 200).count(), 1);
    rig.ok(request("PUT /bucket/rest"), vec![0; 1 << 20]);
}

#[test]
fn no_new_retention_is_longer_than_the_operator_allows() {
    let rule = |days: u32| {
        format!(
            "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>\
             <Mode>COMPLIANCE</Mode><Days>{days}</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
        )
    };
    let retention =
        format!("<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>{FAR}</RetainUntilDate></Retention>");
    let rig = furnished();
    rig.ok(locked("PUT /bucket/old", "COMPLIANCE", FAR), "");
    rig.ok(request("PUT /bucket?object-lock"), rule(1000));
    rig.set_limits(Limits { retention_days: Some(30), ..Limits::default() });

    let copy = locked("PUT /bucket/new", "COMPLIANCE", FAR).with("x-amz-copy-source", "bucket/key");
    for (attempt, body) in [
        (locked("PUT /bucket/new", "GOVERNANCE", FAR), String::new()),
        (locked("POST /bucket/new?uploads", "COMPLIANCE", FAR), String::new()),
        (copy, String::new()),
        (request("PUT /bucket/key?retention"), retention.clone()),
        (request("PUT /bucket?object-lock"), rule(31)),
    ] {
        let answer = rig.send("alice", attempt.clone(), body);
        assert_eq!(element(&answer, "Code"), "InvalidRetentionPeriod", "{attempt:?}");
    }

    rig.ok(request("PUT /bucket/old?retention"), retention);
    rig.ok(request("PUT /bucket/by-default"), "");
    let longest = rig.ok(request("HEAD /bucket/by-default"), "");
    rig.ok(locked("PUT /bucket/new", "COMPLIANCE", longest.header(UNTIL).unwrap()), "");
    rig.ok(request("PUT /bucket?object-lock"), rule(30));

    for (days, left) in [(29, 3), (2, 1)] {
        rig.world.jump(days * 86_400);
        rig.world
            .block_on(rig.admin_task("user rm", &[("uid", "alice"), ("purge-data", "true")]))
            .unwrap_err();
        assert_eq!(stat(&rig, "num_objects"), left);
    }
}

#[test]
fn a_purge_passes_only_the_locks_that_it_names() {
    const HOLD: &str = "x-amz-object-lock-legal-hold";
    let names = ["key", "governed", "held", "compliant"];

    for (flags, kept) in [
        (&[][..], [false, true, true, true]),
        (&["bypass-governance"], [false, false, true, true]),
        (&["bypass-legal-hold"], [false, true, false, true]),
        (&["bypass-governance", "bypass-legal-hold"], [false, false, false, true]),
    ] {
        let rig = furnished();
        rig.ok(locked("PUT /bucket/governed", "GOVERNANCE", FAR), "");
        rig.ok(request("PUT /bucket/held").with(HOLD, "ON"), "");
        rig.ok(locked("PUT /bucket/compliant", "COMPLIANCE", FAR).with(HOLD, "ON"), "");

        let mut parameters = vec![("bucket", "bucket"), ("purge-objects", "true")];
        parameters.extend(flags.iter().map(|flag| (*flag, "true")));
        let refusal = rig.world.block_on(rig.admin_task("bucket rm", &parameters)).unwrap_err();
        assert_eq!(refusal.code, Code::AccessDenied);

        let listing = text(&rig.ok(request("GET /bucket"), ""));
        assert_eq!(names.map(|name| listing.contains(&format!("<Key>{name}<"))), kept, "{flags:?}");
        assert_eq!(rig.ok(request("HEAD /bucket/compliant"), "").header(HOLD), Some("ON"));
    }
}
