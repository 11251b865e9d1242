//! Input that botocore's model lacks is used or refused, too: Swift's, and what clients put beside the model.

use crate::rig::{Rig, element, request, text};

const ACCOUNT: &str = "/swift/v1/AUTH_alice";

fn with_object() -> Rig {
    let rig = Rig::new();
    rig.ok(request("PUT /bucket"), "");
    rig.ok(request("PUT /bucket/key"), "payload");
    rig
}

#[test]
fn what_swift_would_switch_on_is_refused() {
    let rig = with_object();
    let account = ["x-account-meta-quota-bytes", "x-account-access-control"];
    let container = [
        "x-versions-enabled",
        "x-versions-location",
        "x-history-location",
        "x-container-read",
        "x-container-write",
        "x-container-sync-key",
        "x-storage-policy",
        "x-container-meta-quota-count",
        "x-container-meta-access-control-allow-origin",
        "x-container-meta-web-index",
        "x-object-meta-color",
    ];
    let object =
        ["x-delete-after", "x-copy-from", "x-object-manifest", "x-symlink-target", "x-detect-content-type"];

    for (method, path, names) in [
        ("POST", "", &account[..]),
        ("POST", "/bucket", &container),
        ("PUT", "/new", &container),
        ("PUT", "/bucket/key", &object),
        ("POST", "/bucket/key", &object),
        ("DELETE", "/bucket/key", &["if-match", "x-if-delete-at"]),
    ] {
        for name in names {
            let answer =
                rig.send("alice", request(&format!("{method} {ACCOUNT}{path}")).with(name, "true"), "");
            assert!(answer.status >= 400, "{method} {path} with {name}");
            assert!(text(&answer).contains(name), "{}", text(&answer));
        }
    }
    assert_eq!(text(&rig.ok(request("GET /bucket/key"), "")), "payload");
}

#[test]
fn a_listing_of_swift_is_as_it_was_asked_for() {
    let rig = with_object();
    let list = |target: &str, accept: &str| {
        rig.send("alice", request(&format!("GET {ACCOUNT}{target}")).with("accept", accept), "")
    };
    assert_eq!(text(&list("/bucket", "*/*")), "key\n");

    assert!(text(&list("/bucket", "application/json; charset=utf-8")).starts_with('['));
    assert!(text(&list("/bucket", "application/xml")).contains("<object><name>key</name>"));
    assert_eq!(list("/bucket", "image/png").status, 406);
    assert_eq!(list("/bucket?format=yaml", "*/*").status, 400);
    assert_eq!(list("/bucket?reverse=true", "*/*").status, 400);
    assert_eq!(list("?delimiter=u", "*/*").status, 501);
    assert_eq!(text(&list("/bucket/key?symlink=get", "*/*")), "payload");
}

#[test]
fn a_change_with_input_that_it_would_drop_is_refused() {
    let rig = with_object();
    for wrong in [
        request("PUT /bucket/key").with("content-range", "bytes 0-1/7"),
        request("PUT /bucket/key").with("if-unmodified-since", "Fri, 24 May 2013 00:00:00 GMT"),
        request("PUT /bucket/key").with("x-amz-object-lock-future", "on"),
        request("PUT /bucket/key").with("x-amz-tagging", "a=b").with("x-amz-tagging", "c=d"),
        request("PUT /bucket/key?x-amz-server-side-encryption=AES256"),
        request("PUT /bucket/key?versionId=null"),
        request("DELETE /bucket/key").with("if-none-match", "*"),
        request("DELETE /bucket/key?tagging&acl"),
    ] {
        assert!(rig.send("alice", wrong.clone(), "").status >= 400, "{wrong:?}");
    }

    assert_eq!(text(&rig.ok(request("GET /bucket/key?v=2&12345"), "")), "payload");
    rig.ok(request("PUT /bucket/other").with("x-amz-my-application", "on"), "");
}

#[test]
fn a_part_may_repeat_what_its_upload_began_with_but_not_change_it() {
    let rig = with_object();
    let begin = request("POST /bucket/key?uploads").with("x-amz-acl", "public-read").with("x-amz-meta-a", 1);
    let upload = element(&rig.ok(begin, ""), "UploadId");

    for (name, value, status) in [
        ("x-amz-acl", "public-read", 200),
        ("x-amz-meta-a", "1", 200),
        ("x-amz-acl", "private", 400),
        ("x-amz-meta-a", "2", 400),
        ("x-amz-server-side-encryption", "AES256", 400),
    ] {
        let part = request(&format!("PUT /bucket/key?uploadId={upload}&partNumber=1")).with(name, value);
        assert_eq!(rig.send("alice", part, "").status, status, "{name}: {value}");
    }
}

#[test]
fn s3cmd_can_begin_a_copy_in_parts() {
    with_object().ok(request("POST /bucket/copy?uploads").with("x-amz-metadata-directive", "COPY"), "");
}
