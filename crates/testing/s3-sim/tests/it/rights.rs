//! Each row of the tables of operations is asked by its owner, by others and by nobody. So a new operation
//! is tested by being added, and fails here until its owner's request works.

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
        "" => return String::new(),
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
    let query = if operation.selector == "uploadId" {
        format!("uploadId={upload}&partNumber=1")
    } else {
        operation.selector.to_owned()
    };
    let request = Request::new(operation.method, &format!("{path}?{query}"));
    match operation.name {
        _ if operation.is_copy() => request.with("x-amz-copy-source", "bucket/source"),
        "CreateBucket" => request.with("x-amz-bucket-object-lock-enabled", true),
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
    for setting in
        OPERATIONS.iter().filter(|op| op.method == "PUT" && !["", "uploadId", "acl"].contains(&op.selector))
    {
        rig.ok(sample(setting, "", ""), body(setting));
    }
    (rig, upload)
}

#[test]
fn strangers_are_refused_at_every_operation_that_its_owner_may_do() {
    for operation in OPERATIONS {
        let ((rig, upload), name) = (furnished(), operation.name);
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
            answer.status < 300 && !text(&answer).contains("<Error>"),
            "{name} by its owner: {}",
            text(&answer)
        );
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
        "DELETE /empty?website",
        "DELETE /empty?of-the-future",
        "PUT /bucket/object?renameObject",
        "GET /bucket?replication",
    ] {
        assert_eq!(element(&rig.send("alice", request(line), ""), "Code"), "NotImplemented", "{line}");
    }
    rig.ok(request("HEAD /empty"), "");
}
