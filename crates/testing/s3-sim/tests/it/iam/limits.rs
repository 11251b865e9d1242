//! A limited key can do what its policies name, and no more by any other way.

use super::key::{Key, allow, code, with_objects};
use crate::rig::{element, policy, request, text};
use serde_json::json;

#[test]
fn a_key_for_a_prefix_stays_there_at_every_door() {
    let rig = with_objects();
    let mut listing = allow("s3:ListBucket", "arn:aws:s3:::bucket");
    listing["Condition"] = json!({"StringLike": {"s3:prefix": "a/*"}});
    let user = Key::of(&rig, "alice")
        .new_user("app", json!([allow("s3:*Object", "arn:aws:s3:::bucket/a/*"), listing]));

    for app in [user.obtain("GetSessionToken", &[]), user] {
        let upload = element(&app.send(request("POST /bucket/a/new?uploads"), ""), "UploadId");
        let attempts = |folder: &str| {
            let copy = |to: &str, from: &str| {
                let put = request(&format!("PUT /bucket/{to}"));
                app.send(put.with("x-amz-copy-source", format!("bucket/{from}/key")), "").status
            };
            [
                app.status(&format!("GET /bucket/{folder}/key")),
                app.status(&format!("GET /bucket?prefix={folder}/")),
                app.status(&format!("PUT /bucket/{folder}/new")),
                copy("a/new", folder),
                copy(&format!("a/new?uploadId={upload}&partNumber=1"), folder),
                copy(&format!("{folder}/new"), "a"),
                app.post_form(&format!("{folder}/new")).status,
                app.status(&format!("GET /bucket/{folder}/absent")),
            ]
        };
        assert_eq!(attempts("a"), [200, 200, 200, 200, 200, 200, 204, 404]);
        assert_eq!(attempts("b"), [403; 8]);

        let both = "<Delete><Object><Key>a/new</Key></Object><Object><Key>b/key</Key></Object></Delete>";
        assert_eq!(text(&app.send(request("POST /bucket?delete"), both)).matches("<Deleted>").count(), 1);
        rig.ok(request("GET /bucket/b/key"), "");
        assert_eq!(app.send(request("PUT /bucket/a/new").with("x-amz-acl", "public-read"), "").status, 403);
    }
}

#[test]
fn no_key_inherits_the_caps_of_its_account() {
    let rig = with_objects();
    rig.admin("caps add", &[("uid", "alice"), ("user-caps", "users=*; buckets=*; metadata=*; usage=*")]);
    let alice = Key::of(&rig, "alice");

    for key in [alice.new_user("app", allow("*", "*")), alice.obtain("GetSessionToken", &[])] {
        for (method, path, selector, ..) in s3_core::admin::ROUTES {
            assert_eq!(
                key.status(&format!("{method} /admin/{path}?{selector}&uid=alice")),
                403,
                "{method} {path}"
            );
        }
    }
}

#[test]
fn a_new_bucket_is_public_or_locked_only_with_that_right() {
    let rig = with_objects();
    let app = Key::of(&rig, "alice").new_user("app", allow("s3:CreateBucket", "arn:aws:s3:::app-*"));

    for (name, value) in [("x-amz-acl", "public-read"), ("x-amz-bucket-object-lock-enabled", "true")] {
        assert_eq!(app.send(request("PUT /app-one").with(name, value), "").status, 403, "{name}");
    }
    assert_eq!(["PUT /other", "PUT /app-one"].map(|line| app.status(line)), [403, 200]);
    rig.ok(request("DELETE /app-one"), "");
}

#[test]
fn a_keys_own_denial_by_tag_guards_changes() {
    let rig = with_objects();
    rig.ok(request("PUT /bucket/kept").with("x-amz-tagging", "keep=yes"), "");
    let condition = json!({"StringEquals": {"s3:ExistingObjectTag/keep": "yes"}});
    let denial = json!({"Effect": "Deny", "Action": "s3:*Object", "Resource": "*", "Condition": condition});
    let app = Key::of(&rig, "alice").new_user("app", json!([allow("s3:*", "*"), denial]));

    let lines = ["PUT /bucket/kept", "DELETE /bucket/kept", "DELETE /bucket/a/key"];
    assert_eq!(lines.map(|line| app.status(line)), [403, 403, 204]);
}

#[test]
fn a_header_that_a_keys_policy_demands_counts_for_the_parts() {
    let rig = with_objects();
    let mut encrypted = allow("s3:PutObject", "*");
    encrypted["Condition"] = json!({"StringEquals": {"s3:x-amz-server-side-encryption": "AES256"}});
    let app = Key::of(&rig, "alice").new_user("app", encrypted);

    assert_eq!(app.status("POST /bucket/new?uploads"), 403);
    let begun =
        app.send(request("POST /bucket/new?uploads").with("x-amz-server-side-encryption", "AES256"), "");
    assert_eq!(
        app.status(&format!("PUT /bucket/new?partNumber=1&uploadId={}", element(&begun, "UploadId"))),
        200
    );
}

#[test]
fn a_writer_lists_and_aborts_only_its_own_uploads() {
    let rig = with_objects();
    let writers = json!({"Effect": "Allow", "Principal": {"AWS": "eve"}, "Action": "s3:PutObject"});
    rig.ok(request("PUT /bucket?policy"), policy(&[writers]));
    let eve = Key::of(&rig, "eve");

    for (initiator, expected) in [("alice", [403, 403]), ("eve", [200, 204])] {
        let id = element(&rig.send(initiator, request("POST /bucket/new?uploads"), ""), "UploadId");
        assert_eq!(
            ["GET", "DELETE"].map(|method| eve.status(&format!("{method} /bucket/new?uploadId={id}"))),
            expected
        );
    }
}

#[test]
fn a_policy_can_ask_how_a_request_was_signed() {
    let rig = with_objects();
    let alice = Key::of(&rig, "alice");

    for condition in [
        json!({"StringEquals": {"s3:authType": "POST"}}),
        json!({"StringEquals": {"s3:signatureversion": "AWS"}}),
        json!({"NumericGreaterThan": {"s3:signatureAge": 60_000}}),
    ] {
        rig.ok(
            request("PUT /bucket?policy"),
            policy(&[json!({"Effect": "Deny", "Action": "s3:*", "Condition": condition})]),
        );
        assert_eq!(code(&alice.post_form("new")), "AccessDenied", "{condition}");
        assert_eq!(alice.status("PUT /bucket/new"), 200, "{condition}");
    }

    let old = s3_core::sign(request("GET /bucket/new"), "alice", &alice.secret, rig.store.now() - 61_000);
    assert_eq!(rig.send("", old.unwrap(), "").status, 403);
}

#[test]
fn a_policy_can_bound_retentions() {
    let rig = with_objects();
    rig.ok(request("PUT /locked").with("x-amz-bucket-object-lock-enabled", true), "");
    let mut bounded = allow("s3:Put*", "*");
    bounded["Condition"] = json!({"NumericLessThan": {"s3:object-lock-remaining-retention-days": 36_500}});
    let app = Key::of(&rig, "alice").new_user("app", bounded);

    let put = request("PUT /locked/key").with("x-amz-object-lock-mode", "GOVERNANCE");
    let lock = |until| app.send(put.clone().with("x-amz-object-lock-retain-until-date", until), "").status;
    assert_eq!(["2060-01-01", "2200-01-01"].map(lock), [200, 403]);
}

#[test]
fn a_large_object_of_swift_shows_no_segment_beside_the_prefix() {
    let rig = with_objects();
    let statements = json!([allow("s3:*", "arn:aws:s3:::bucket/a/*"), allow("s3:ListBucket", "*")]);
    let app = Key::of(&rig, "alice").new_user("app", statements);

    for (segment, expected) in [("bucket/a/key", 200), ("bucket/b/key", 403)] {
        rig.ok(request(&format!("PUT /{segment}")), "payload");
        rig.ok(request("PUT /swift/v1/AUTH_alice/bucket/a/large").with("x-object-manifest", segment), "");
        let copy = request("PUT /bucket/a/copy").with("x-amz-copy-source", "bucket/a/large");

        assert_eq!(app.status("GET /bucket/a/large"), expected);
        assert_eq!(app.send(copy, "").status, expected);
    }
}
