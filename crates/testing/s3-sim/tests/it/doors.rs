//! Rights, locks and quotas hold at every door: each way to write, change or delete an object.

use crate::rig::{Rig, SECRET, advance, element, policy, request, text};
use crate::webhook::{WORKING, Webhook, subscribe};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http_core::Answer;
use s3_store::LocalFuture;
use serde_json::json;

const SWIFT_OBJECT: &str = "/swift/v1/AUTH_alice/bucket/key";
const WRAPPED_KEY: &str = "x-amz-meta-wrapped-key";

/// Its name, and alice's attempt on `bucket/key`. True if the gateway reports success.
type Door = (&'static str, fn(&Rig) -> bool);

fn succeeds(answer: &Answer) -> bool {
    answer.status < 300 && !text(answer).contains("<Error>")
}

fn send(rig: &Rig, line: &str, body: &'static str) -> bool {
    succeeds(&rig.send("alice", request(line), body))
}

fn post_form(rig: &Rig) -> bool {
    let policy =
        json!({"expiration": "2100-01-01T00:00:00Z", "conditions": [{"bucket": "bucket"}, {"key": "key"}]});
    let policy = STANDARD.encode(policy.to_string());
    let key = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, SECRET.as_bytes());
    let signature = STANDARD.encode(aws_lc_rs::hmac::sign(&key, policy.as_bytes()));

    let fields = [
        ("key", "key"),
        ("AWSAccessKeyId", "alice"),
        ("policy", &policy),
        ("signature", &signature),
        ("file", "new"),
    ];
    let parts = fields.map(|(name, value)| {
        format!("--b\r\nContent-Disposition: form-data; name={name}\r\n\r\n{value}\r\n")
    });
    let form = request("POST /bucket").with("content-type", "multipart/form-data; boundary=b");
    succeeds(&rig.send("", form, parts.concat() + "--b--"))
}

/// Completes the upload that `furnished` has begun, before any rule was set.
fn complete_upload(rig: &Rig) -> bool {
    let upload = element(&rig.send("alice", request("GET /bucket?uploads"), ""), "UploadId");
    let part = "<Part><PartNumber>1</PartNumber><ETag>22af645d1859cb5ca6da0c484f1f37ea</ETag></Part>";
    let completion = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
    succeeds(&rig.send("alice", request(&format!("POST /bucket/key?uploadId={upload}")), completion))
}

fn latest_version(rig: &Rig) -> String {
    element(&rig.send("alice", request("GET /bucket?versions&prefix=key"), ""), "VersionId")
}

const WRITES: &[Door] = &[
    ("PUT", |rig| send(rig, "PUT /bucket/key", "new")),
    ("a form", post_form),
    ("a copy", |rig| {
        succeeds(&rig.send("alice", request("PUT /bucket/key").with("x-amz-copy-source", "other/source"), ""))
    }),
    ("an upload in parts", complete_upload),
    ("Swift's PUT", |rig| send(rig, &format!("PUT {SWIFT_OBJECT}"), "new")),
    ("Swift's COPY", |rig| {
        let copy = request("COPY /swift/v1/AUTH_alice/other/source").with("destination", "bucket/key");
        succeeds(&rig.send("alice", copy, ""))
    }),
    ("a static manifest", |rig| {
        send(rig, &format!("PUT {SWIFT_OBJECT}?multipart-manifest=put"), r#"[{"path": "other/source"}]"#)
    }),
    ("a temporary URL", |rig| {
        rig.ok(request("POST /swift/v1/AUTH_alice").with("x-account-meta-temp-url-key", "key"), "");
        succeeds(&rig.send("", crate::swift::temp_url(rig, "PUT", SWIFT_OBJECT, "key"), "new"))
    }),
    ("the page's upload", |rig| {
        succeeds(&rig.send_vouched("alice", request(&format!("PUT {SWIFT_OBJECT}")), "new"))
    }),
];

const METADATA: &[Door] = &[("Swift's POST", |rig| {
    succeeds(&rig.send("alice", request(&format!("POST {SWIFT_OBJECT}")).with("x-object-meta-other", 2), ""))
})];

const DELETIONS: &[Door] = &[
    ("DELETE", |rig| send(rig, "DELETE /bucket/key", "")),
    ("DELETE of a version", |rig| {
        send(rig, &format!("DELETE /bucket/key?versionId={}", latest_version(rig)), "")
    }),
    ("DeleteObjects", |rig| {
        send(rig, "POST /bucket?delete", "<Delete><Object><Key>key</Key></Object></Delete>")
    }),
    ("Swift's DELETE", |rig| send(rig, &format!("DELETE {SWIFT_OBJECT}"), "")),
    ("a bulk deletion", |rig| {
        let report = rig.send("alice", request("POST /swift/v1/AUTH_alice?bulk-delete"), "bucket/key");
        text(&report).starts_with("Number Deleted: 1\n")
    }),
    ("the deletion of a large object's segment", |rig| {
        let large = "/swift/v1/AUTH_alice/other/large?multipart-manifest";
        send(rig, &format!("PUT {large}=put"), r#"[{"path": "bucket/key"}]"#)
            && send(rig, &format!("DELETE {large}=delete"), "")
    }),
    ("the page's deletion", |rig| {
        succeeds(&rig.send_vouched("alice", request(&format!("DELETE {SWIFT_OBJECT}")), ""))
    }),
];

/// These act with the operator's or the gateway's own rights, so only locks stop them.
const PURGES: &[Door] = &[
    ("the admin API", |rig| {
        rig.admin("caps add", &[("uid", "eve"), ("user-caps", "buckets=*")]);
        succeeds(&rig.send("eve", request("DELETE /admin/bucket?bucket=bucket&purge-objects=true"), ""))
    }),
    ("lifecycle", |rig| {
        let rule = "<LifecycleConfiguration><Rule><Status>Enabled</Status><Expiration><Days>1</Days></Expiration>\
            <NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration></Rule>\
            </LifecycleConfiguration>";
        rig.ok(request("PUT /bucket?lifecycle"), rule);
        for _ in 0..2 {
            rig.world.jump(3 * 86_400);
            rig.admin("lc process", &[]);
        }
        true
    }),
];

/// Alice has `bucket/key` with a tag and metadata, and an upload for it. Gives the object's version, too.
fn furnished(has_lock: bool, headers: &[(&str, &str)]) -> (Rig, String) {
    let rig = Rig::new();
    rig.ok(request("PUT /other"), "");
    rig.ok(request("PUT /other/source"), "new");
    rig.ok(request("PUT /bucket").with("x-amz-bucket-object-lock-enabled", has_lock), "");

    let put = request("PUT /bucket/key").with(WRAPPED_KEY, 1).with("x-amz-tagging", "keep=yes");
    let put = headers.iter().fold(put, |put, (name, value)| put.with(name, value));
    let version = rig.ok(put, "old").header("x-amz-version-id").unwrap_or("null").to_owned();

    let upload = element(&rig.ok(request("POST /bucket/key?uploads"), ""), "UploadId");
    rig.ok(request(&format!("PUT /bucket/key?uploadId={upload}&partNumber=1")), "new");
    (rig, version)
}

fn is_intact(rig: &Rig, user: &str, version: &str) -> bool {
    let answer = rig.send(user, request(&format!("GET /bucket/key?versionId={version}")), "");
    text(&answer) == "old" && answer.header(WRAPPED_KEY) == Some("1")
}

fn doors(lists: &[&'static [Door]]) -> impl Iterator<Item = &'static Door> {
    lists.iter().copied().flatten()
}

/// Without this, the other tests could pass by requests that never work.
#[test]
fn each_door_replaces_or_removes_an_object_that_nothing_guards() {
    for (name, attempt) in doors(&[WRITES, METADATA, DELETIONS, PURGES]) {
        let (rig, version) = furnished(false, &[]);
        assert!(attempt(&rig), "{name}");
        assert!(!is_intact(&rig, "alice", &version), "{name}");
    }
}

#[test]
fn each_door_is_notified() {
    for (list, usual) in [
        (WRITES, "ObjectCreated:Put"),
        (METADATA, "ObjectMetadata:Put"),
        (DELETIONS, "ObjectRemoved:Delete"),
        (PURGES, "ObjectRemoved:Delete"),
    ] {
        for (name, attempt) in list {
            let (rig, _) = furnished(false, &[]);
            let webhook = Webhook::start(&rig);
            subscribe(&rig, "alice", "bucket", WORKING);
            assert!(attempt(&rig), "{name}");

            let expected = match *name {
                "a form" => "ObjectCreated:Post",
                "an upload in parts" => "ObjectCreated:CompleteMultipartUpload",
                "lifecycle" => "LifecycleExpiration:Delete",
                _ if name.to_lowercase().contains("copy") => "ObjectCreated:Copy",
                _ => usual,
            };
            assert_eq!(webhook.events(&rig), [format!("{expected} key")], "{name}");
        }
    }
}

#[test]
fn no_door_changes_a_locked_version() {
    let until = ("x-amz-object-lock-retain-until-date", "2100-01-01T00:00:00Z");
    for lock in [
        &[("x-amz-object-lock-mode", "COMPLIANCE"), until][..],
        &[("x-amz-object-lock-mode", "GOVERNANCE"), until],
        &[("x-amz-object-lock-legal-hold", "ON")],
    ] {
        for (name, attempt) in doors(&[WRITES, METADATA, DELETIONS, PURGES]) {
            let (rig, version) = furnished(true, lock);
            attempt(&rig);
            assert!(is_intact(&rig, "alice", &version), "{name}, with {lock:?}");
        }
    }
}

#[test]
fn no_door_passes_a_denial() {
    let denial =
        json!({"Effect": "Deny", "Action": ["s3:PutObject", "s3:DeleteObject", "s3:DeleteObjectVersion"]});
    let mut by_tag = denial.clone();
    by_tag["Condition"] = json!({"StringEquals": {"s3:ExistingObjectTag/keep": "yes"}});

    for statement in [denial, by_tag] {
        for (name, attempt) in doors(&[WRITES, METADATA, DELETIONS]) {
            let (rig, version) = furnished(false, &[]);
            rig.ok(request("PUT /bucket?policy"), policy(std::slice::from_ref(&statement)));
            assert!(!attempt(&rig), "{name}, with {statement}");
            assert!(is_intact(&rig, "alice", &version), "{name}, with {statement}");
        }
    }
}

#[test]
fn no_door_destroys_a_version_that_may_not_be_deleted() {
    for (name, attempt) in doors(&[WRITES, METADATA, DELETIONS]) {
        let (rig, version) = furnished(true, &[]);
        rig.ok(
            request("PUT /bucket?policy"),
            policy(&[json!({"Effect": "Deny", "Action": "s3:DeleteObjectVersion"})]),
        );
        attempt(&rig);
        assert!(is_intact(&rig, "alice", &version), "{name}");
    }
}

#[test]
fn no_door_passes_a_quota() {
    for (name, attempt) in WRITES {
        let (rig, _) = furnished(true, &[]);
        rig.admin("quota set", &[("bucket", "bucket"), ("max-objects", "1"), ("enabled", "true")]);
        assert!(!attempt(&rig), "{name}");
    }
}

#[test]
fn no_door_is_open_to_a_former_owner() {
    for (name, attempt) in doors(&[WRITES, METADATA, DELETIONS]) {
        let (rig, version) = furnished(false, &[]);
        rig.admin("bucket link", &[("bucket", "bucket"), ("uid", "eve")]);
        assert!(!attempt(&rig), "{name}");
        assert!(is_intact(&rig, "eve", &version), "{name}");
    }
}

#[test]
fn a_bucket_changes_hands_with_its_versions_and_uploads() {
    for command in ["bucket link", "bucket chown"] {
        let (rig, version) =
            furnished(true, &[("x-amz-acl", "public-read"), ("x-amz-object-lock-legal-hold", "ON")]);
        rig.ok(request("PUT /bucket/key").with("x-amz-grant-read", "id=alice"), "newer");
        rig.admin(command, &[("bucket", "bucket"), ("uid", "eve")]);

        assert_eq!(["", "alice", "eve"].map(|user| is_intact(&rig, user, &version)), [false, false, true]);
        assert_eq!(rig.send("alice", request("GET /bucket/key"), "").status, 403);
        let uploads = text(&rig.send("eve", request("GET /bucket?uploads"), ""));
        assert!(uploads.contains("<Owner><ID>eve<"), "{uploads}");

        let publish = || request("PUT /bucket/key?acl").with("x-amz-acl", "public-read");
        assert_eq!(["alice", "eve"].map(|user| rig.send(user, publish(), "").status), [403, 200]);
    }
}

#[test]
fn a_transfer_that_stops_at_any_step_leaves_the_objects_to_its_owner_alone() {
    let mut interrupted = 0;
    for polls in 1.. {
        let (rig, version) = furnished(true, &[("x-amz-acl", "public-read")]);
        let store = rig.store.clone();
        let transfer = async move {
            let bucket = store.bucket("bucket").await.unwrap();
            let mut transfer: LocalFuture<'_, _> = Box::pin(store.transfer_bucket(&bucket, "eve", "bucket"));
            advance(&mut transfer, polls).await
        };
        let is_done = rig.world.block_on(transfer);
        rig.wait(5);

        if rig.admin("bucket stats", &[("bucket", "bucket")])["owner"] == "eve" {
            assert_eq!(
                ["", "alice", "eve"].map(|user| is_intact(&rig, user, &version)),
                [false, false, true]
            );
            interrupted += u32::from(!is_done);

            rig.admin("bucket chown", &[("bucket", "bucket"), ("uid", "eve")]);
            rig.send("eve", request("DELETE /bucket?ownershipControls"), "");
            assert_eq!(
                ["", "alice", "eve"].map(|user| is_intact(&rig, user, &version)),
                [false, false, true]
            );
        } else {
            assert!(is_intact(&rig, "alice", &version));
        }
        if is_done {
            break;
        }
    }

    assert!(interrupted > 2);
}

#[test]
fn a_request_that_outlasts_a_transfer_is_refused() {
    let open_policy = policy(&[json!({"Effect": "Allow", "Action": "s3:*"})]);
    let acl = "<AccessControlPolicy><AccessControlList><Grant><Grantee><ID>alice</ID></Grantee>\
        <Permission>FULL_CONTROL</Permission></Grant></AccessControlList></AccessControlPolicy>";
    for (line, body) in
        [("PUT /bucket/key", "new"), ("PUT /bucket?policy", &open_policy), ("PUT /bucket?acl", acl)]
    {
        let (rig, _) = furnished(false, &[]);
        let status = rig.start_slowly(request(line), body);
        rig.wait(1);
        rig.admin("bucket link", &[("bucket", "bucket"), ("uid", "eve")]);
        rig.wait(10);
        assert_eq!(status.get(), 403, "{line}");
    }
}

#[test]
fn a_transfer_removes_the_acls_of_the_new_owners_uploads() {
    let (rig, _) = furnished(false, &[]);
    rig.ok(request("PUT /bucket?acl").with("x-amz-grant-write", "id=eve"), "");
    let upload = request("PUT /bucket/hers").with("x-amz-acl", "bucket-owner-full-control");
    assert_eq!(rig.send("eve", upload, "x").status, 200);

    rig.admin("bucket link", &[("bucket", "bucket"), ("uid", "eve")]);

    assert_eq!(rig.send("alice", request("GET /bucket/hers"), "").status, 403);
}
