//! Each row of the tables of operations is asked by its owner, by others and by nobody. So a new operation
//! is tested by being added, and fails here until its owner's request works.

use crate::iam::key::{Key, allow};
use crate::rig::{Rig, SECRET, element, request, text};
use s3_core::admin::ROUTES;
use s3_core::{Level, OPERATIONS, Operation, Request};

const PART: &str = "<Part><PartNumber>1</PartNumber><ETag>321c3cf486ed509164edec1e1981fec8</ETag></Part>";
const POLICY: &str =
    r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"nobody"},"Action":"*","Resource":"*"}}"#;
const FORM: &str = "--b\r\nContent-Disposition: form-data; name=key\r\n\r\nobject\r\n--b\r\nContent-Disposition: form-data; name=file\r\n\r\nx\r\n--b--";

fn body(operation: &Operation) -> String {
    let root = operation.document.trim_end_matches('?');
    let inside = match root {
        _ if operation.name == "PutBucketPolicy" => return POLICY.into(),
        _ if operation.name == "PostObject" => return FORM.into(),
        _ if operation.name == "SwiftPutManifest" => return r#"[{"path": "bucket/source"}]"#.into(),
        _ if operation.selector == "bulk-delete" => return "bucket/source".into(),
        "" => return String::new(),
        "WebsiteConfiguration" => "<IndexDocument><Suffix>index.html</Suffix></IndexDocument>",
        "Delete" => "<Object><Key>object</Key></Object>",
        "Tagging" => "<TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet>",
        "Retention" => "<Mode>GOVERNANCE</Mode><RetainUntilDate>2100-01-01</RetainUntilDate>",
        "LegalHold" => "<Status>ON</Status>",
        "CompleteMultipartUpload" => PART,
        "VersioningConfiguration" => "<Status>Enabled</Status>",
        "OwnershipControls" => "<Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>",
        "ServerSideEncryptionConfiguration" => {
            "<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>"
        }
        "CORSConfiguration" => {
            "<CORSRule><AllowedOrigin>friend</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule>"
        }
        "LifecycleConfiguration" => {
            "<Rule><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule>"
        }
        "ObjectLockConfiguration" => "<ObjectLockEnabled>Enabled</ObjectLockEnabled>",
        _ => "",
    };
    format!("<{root}>{inside}</{root}>")
}

/// `account` is that of Swift.
fn sample(operation: &Operation, account: &str, upload: &str) -> Request {
    let bucket = if operation.name.starts_with("DeleteBucket") && operation.selector.is_empty()
        || operation.name == "SwiftDeleteContainer"
        // `bucket` has object lock, and so takes no manifest.
        || operation.name == "SwiftPutManifest"
    {
        "empty"
    } else {
        "bucket"
    };

    let root = if operation.is_swift() { format!("/swift/v1/AUTH_{account}") } else { String::new() };
    let path = match operation.level {
        Level::Service => format!("{root}/"),
        Level::Bucket => format!("{root}/{bucket}"),
        Level::Object => format!("{root}/{bucket}/object"),
    };

    let query = match (operation.selector, operation.method) {
        ("uploadId", "PUT") => format!("uploadId={upload}&partNumber=1"),
        ("uploadId", _) => format!("uploadId={upload}"),
        ("multipart-manifest", method) => format!("multipart-manifest={}", method.to_lowercase()),
        (selector, _) => selector.to_owned(),
    };

    let request = Request::new(operation.method, &format!("{path}?{query}"));
    match operation.name {
        _ if operation.is_copy() => request.with("x-amz-copy-source", "bucket/source"),
        "CreateBucket" => request.with("x-amz-bucket-object-lock-enabled", true),
        "SwiftCopyObject" => request.with("destination", "bucket/copy"),
        "PostObject" => request.with("content-type", "multipart/form-data; boundary=b"),
        "PreflightObject" | "PreflightBucket" => request.with("access-control-request-method", "GET"),
        _ => request,
    }
}

/// Alice's bucket with every setting, an object and an upload, whose id it gives.
fn furnished() -> (Rig, String) {
    let rig = Rig::new();
    rig.ok(request("PUT /empty"), "");
    rig.ok(request("PUT /bucket").with("x-amz-bucket-object-lock-enabled", true), "");
    for key in ["object", "source"] {
        rig.ok(request(&format!("PUT /bucket/{key}")), "payload");
    }

    let upload = element(&rig.ok(request("POST /bucket/object?uploads"), ""), "UploadId");
    rig.ok(request(&format!("PUT /bucket/object?uploadId={upload}&partNumber=1")), "payload");
    for setting in OPERATIONS
        .iter()
        .filter(|op| op.method == "PUT" && !op.is_swift() && !["", "uploadId", "acl"].contains(&op.selector))
    {
        rig.ok(sample(setting, "", ""), body(setting));
    }

    (rig, upload)
}

#[test]
#[ignore = "slow: CI runs it"]
fn strangers_are_refused_at_every_operation_that_its_owner_may_do() {
    for operation in OPERATIONS {
        let (rig, upload) = furnished();
        let name = operation.name;
        rig.admin(
            "user create",
            &[
                ("uid", "other$alice"),
                ("display-name", "Alice"),
                ("access-key", "namesake"),
                ("secret-key", SECRET),
            ],
        );

        let strangers = if operation.is_swift() {
            [("", "alice"), ("eve", "alice"), ("eve", "eve")]
        } else {
            [("", ""), ("eve", ""), ("namesake", "")]
        };

        for (user, account) in strangers {
            let mut request = sample(operation, account, &upload).with("origin", "stranger");
            if user == "namesake" && operation.level != Level::Service {
                request.path.insert(1, ':');
            }

            let answer = rig.send(user, request, body(operation));
            let is_refused = match name {
                _ if operation.selector == "bulk-delete" && account == "eve" => {
                    text(&answer).starts_with("Number Deleted: 0\nNumber Not Found: 1\n")
                }
                // These are about whoever asks.
                _ if operation.level == Level::Service && answer.status < 300 => {
                    (!user.is_empty() || operation.selector.is_empty())
                        && account != "alice"
                        && !text(&answer).contains("bucket")
                        && name != "SwiftPostAccount"
                        || account == "eve"
                }
                "CreateBucket" | "SwiftPutContainer" if !user.is_empty() => {
                    [400, 403, 409].contains(&answer.status)
                }
                // Her own account has no such container.
                _ if account == "eve" => answer.status == 404,
                "DeleteObjects" => {
                    element(&answer, "Code") == "AccessDenied" && !text(&answer).contains("<Deleted>")
                }
                _ => answer.status == if operation.is_swift() && user.is_empty() { 401 } else { 403 },
            };
            assert!(is_refused, "{name} by {user:?}: {} {}", answer.status, text(&answer));
        }

        if operation.is_swift() && !["GET", "HEAD"].contains(&operation.method) {
            assert_eq!(
                rig.send("alice reader", sample(operation, "alice", &upload), "").status,
                403,
                "{name} by a reader"
            );
        }

        if name == "PostObject" {
            // Here the form is anonymous, so the bucket must allow it.
            rig.ok(request("PUT /bucket?acl").with("x-amz-acl", "public-read-write"), "");
        }

        let answer =
            rig.send("alice", sample(operation, "alice", &upload).with("origin", "friend"), body(operation));
        assert!(
            (answer.status < 300 && !text(&answer).contains("<Error>"))
                || element(&answer, "Code") == "ReplicationConfigurationNotFoundError",
            "{name} by its owner: {}",
            text(&answer)
        );
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn limited_and_expired_keys_are_refused_at_every_operation() {
    // A browser's preflight has no key.
    for operation in OPERATIONS.iter().filter(|operation| operation.method != "OPTIONS") {
        let (rig, upload) = furnished();
        let name = operation.name;
        let status = |key: &Key<'_>| {
            let answer = match name {
                "PostObject" => key.post_form("object"),
                _ => key.send(sample(operation, "alice", &upload), &body(operation)),
            };
            // `DeleteObjects` has its refusals in its body.
            if element(&answer, "Code") == "AccessDenied" { 403 } else { answer.status }
        };

        let alice = Key::of(&rig, "alice");
        let unlimited = alice.new_user("unlimited", allow("*", "*"));
        if operation.is_swift() {
            assert_eq!(status(&unlimited), status(&Key::of(&rig, "")), "{name} takes no key");
            continue;
        }

        for (who, key, refusal) in alice.powerless_keys() {
            assert_eq!(status(&key), refusal, "{name} by {who}");
        }

        let reader = alice.new_user("reader", [allow("s3:Get*", "*"), allow("s3:List*", "*")].into());
        assert_eq!(
            status(&reader) == 403,
            !["GET", "HEAD"].contains(&operation.method),
            "{name} by a reader"
        );
        let allowed = if name == "GetBucketReplication" { 404..405 } else { 200..300 };
        assert!(allowed.contains(&status(&unlimited)), "{name} by a user that may do everything");
    }
}

#[test]
fn a_copy_needs_the_right_to_its_source() {
    let (rig, _) = furnished();
    assert_eq!(rig.send("eve", request("PUT /eves"), "").status, 200);

    let upload = element(&rig.send("eve", request("POST /eves/key?uploads"), ""), "UploadId");
    for (query, source) in [
        (String::new(), "object"),
        (format!("uploadId={upload}&partNumber=1"), "object"),
        (String::new(), "absent"),
    ] {
        let copy =
            request(&format!("PUT /eves/key?{query}")).with("x-amz-copy-source", format!("bucket/{source}"));
        assert_eq!(rig.send("eve", copy, "").status, 403);
    }
}

#[test]
fn each_route_of_the_admin_api_needs_its_cap() {
    let rig = Rig::new();
    for (method, path, selector, cap, _) in ROUTES {
        let status = |user| {
            rig.send(user, Request::new(method, &format!("/admin/{path}?{selector}&uid=absent")), "").status
        };
        let needed = format!("{cap}={}", if *method == "GET" { "read" } else { "write" });
        let caps = |command, caps: &str| rig.admin(command, &[("uid", "alice"), ("user-caps", caps)]);
        caps("caps add", "users=*; buckets=*; metadata=*; usage=*");
        assert!(![403, 501].contains(&status("alice")), "{method} {path}");
        caps("caps rm", &needed);
        assert_eq!(["", "eve", "alice"].map(status), [403; 3], "{method} {path}");
    }
}

#[test]
fn an_unknown_subresource_changes_nothing() {
    let (rig, _) = furnished();
    for line in [
        "DELETE /empty?replication",
        "DELETE /empty?of-the-future",
        "PUT /bucket/object?renameObject",
        "GET /bucket?inventory",
    ] {
        assert_eq!(element(&rig.send("alice", request(line), ""), "Code"), "NotImplemented", "{line}");
    }

    rig.ok(request("HEAD /empty"), "");
}

fn put_policy(rig: &Rig, statement: serde_json::Value) {
    let mut whole = serde_json::json!({"Principal": "*", "Resource": "*"});
    whole.as_object_mut().unwrap().extend(statement.as_object().unwrap().clone());
    rig.ok(request("PUT /bucket?policy"), serde_json::json!({"Statement": whole}).to_string());
}

#[test]
fn a_copys_source_in_a_query_never_empties_its_target() {
    let (rig, _) = furnished();
    let copy = request("PUT /bucket/object?x-amz-copy-source=bucket%2Fsource");
    assert_eq!(rig.send("alice", copy, "").status, 400);
    assert_eq!(text(&rig.ok(request("GET /bucket/object"), "")), "payload");
}

#[test]
fn a_denial_holds_for_what_comes_with_a_new_object() {
    let (rig, _) = furnished();
    put_policy(
        &rig,
        serde_json::json!({"Effect": "Deny", "Action": ["s3:PutObjectAcl", "s3:PutObjectTagging"]}),
    );

    for (name, value, status) in
        [("x-amz-acl", "public-read", 403), ("x-amz-tagging", "a=b", 403), ("x-amz-acl", "private", 200)]
    {
        assert_eq!(
            rig.send("alice", request("PUT /bucket/new").with(name, value), "").status,
            status,
            "{value}"
        );
    }
}

#[test]
fn a_condition_on_a_version_holds_wherever_a_request_names_it() {
    let (rig, _) = furnished();
    let id = rig.ok(request("PUT /bucket/kept"), "").header("x-amz-version-id").unwrap().to_owned();
    let condition = serde_json::json!({"StringEquals": {"s3:VersionId": id}});
    put_policy(
        &rig,
        serde_json::json!({"Effect": "Deny", "Action": "s3:*ObjectVersion", "Condition": condition}),
    );

    let copy = request("PUT /bucket/copy").with("x-amz-copy-source", format!("bucket/kept?versionId={id}"));
    assert_eq!(rig.send("alice", copy, "").status, 403);

    let deletion = format!("<Delete><Object><Key>kept</Key><VersionId>{id}</VersionId></Object></Delete>");
    assert_eq!(element(&rig.ok(request("POST /bucket?delete"), deletion), "Code"), "AccessDenied");
}

#[test]
fn a_policy_that_would_match_for_minutes_denies() {
    let (rig, _) = furnished();
    let condition = serde_json::json!({"StringLike": {"aws:Referer": format!("*{}b", "a".repeat(2000))}});
    put_policy(
        &rig,
        serde_json::json!({"Effect": "Allow", "Action": "s3:GetObject", "Condition": condition}),
    );

    let get = |bytes| rig.send("alice", request("GET /bucket/object").with("referer", "a".repeat(bytes)), "");
    assert_eq!([100, 200_000].map(|bytes| get(bytes).status), [200, 403]);
}

#[test]
fn a_bucket_that_changes_hands_loses_its_policy() {
    let (rig, _) = furnished();
    put_policy(&rig, serde_json::json!({"Effect": "Allow", "Action": "*"}));
    rig.admin("bucket link", &[("bucket", "bucket"), ("uid", "eve")]);
    assert_eq!(["alice", "eve"].map(|user| rig.send(user, request("GET /bucket"), "").status), [403, 200]);
}

#[test]
fn the_admin_api_does_no_more_than_was_asked() {
    let rig = Rig::new();
    rig.admin("caps add", &[("uid", "alice"), ("user-caps", "users=*; usage=*")]);
    for line in ["DELETE /admin/user?subuser&uid=eve", "DELETE /admin/usage?tenant=t"] {
        assert!(rig.send("alice", request(line), "").status >= 400, "{line}");
    }
    rig.ok(request("GET /admin/user?uid=eve"), "");
}
