//! A policy that is accepted has its effect, and gives no more than it names.

use crate::rig::{Rig, element, policy, request, text};
use serde_json::{Value, json};

fn with_bucket() -> Rig {
    let rig = Rig::new();
    rig.ok(request("PUT /bucket"), "");
    rig.ok(request("PUT /bucket/key").with("x-amz-tagging", "keep=yes"), "payload");
    rig
}

fn allow_eve(rig: &Rig, actions: Value) {
    let statement =
        json!({"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam:::user/eve"}, "Action": actions});
    rig.ok(request("PUT /bucket?policy"), policy(&[statement]));
}

fn denial(more: &Value) -> String {
    let mut statement = json!({"Effect": "Deny", "Action": "s3:DeleteObject"});
    statement.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    policy(&[statement])
}

#[test]
fn a_denial_that_could_never_apply_is_refused() {
    let rig = with_bucket();
    let principals = [
        "evee",
        "arn:aws:iam:::user/evee",
        "arn:aws:iam:::user:eve",
        "arn:aws:iam::eve:root",
        "arn:aws:iam:::user/*",
    ];
    let others = [
        json!({"Principal": {"AWS": []}}),
        json!({"Resource": "arn:aws:s3:::bucket"}),
        json!({"Action": ["s3:GetObject", "s3:ListBucket"]}),
        json!({"Action": "s3:PutObjectVersion"}),
        json!({"Action": "s3:CreateBucket", "Resource": "*"}),
        json!({"Action": "s3:PutObject", "Condition": {"StringEquals": {"s3:x-amz-alc": "public-read"}}}),
        json!({"Condition": {"StringEquals": {"s3:x-amz-acl": "public-read"}}}),
        json!({"Condition": {"StringLike": {"s3:prefix": "a*"}}}),
        json!({"Condition": {"StringEquals": {"aws:Referer": []}}}),
        json!({"Condition": {"StringEquals": {"aws:SourceIp": "127.0.0.0/8"}}}),
        json!({"Condition": {"StringEquals": {"aws:SourceIp": "127.*"}}}),
        json!({"Condition": {"StringEquals": {"aws:SecureTransport": "False"}}}),
        json!({"Action": "s3:PutObject", "Condition": {"StringEquals": {"s3:x-amz-acl": ["private", "public_read"]}}}),
        json!({"Action": "s3:PutObject", "Condition": {"StringLike": {"s3:x-amz-server-side-encryption": "aes*"}}}),
    ];
    let mut policies = Vec::from_iter(others.iter().map(denial));
    policies.extend(principals.map(|named| denial(&json!({"Principal": {"AWS": named}}))));
    policies.push(denial(&json!({})).replace(r#""Effect":"Deny""#, r#""Effect":"Deny","Effect":"Allow""#));

    for wrong in policies {
        let answer = rig.send("alice", request("PUT /bucket?policy"), wrong.clone());
        assert_eq!(element(&answer, "Code"), "MalformedPolicy", "{wrong}");
    }
}

#[test]
fn usual_denials_are_accepted() {
    let rig = with_bucket();
    rig.admin("user create", &[("uid", "tenant$bob"), ("display-name", "Bob")]);
    rig.send("project", request("GET /swift/v1/AUTH_project"), "");

    for usual in [
        json!({"Principal": {"AWS": ["eve", "tenant", "arn:aws:iam::tenant:user/bob", "arn:aws:iam::project:root"]}}),
        json!({"Action": "s3:*", "Condition": {"Bool": {"aws:SecureTransport": false}}}),
        json!({"Condition": {"IpAddress": {"aws:SourceIp": ["10.0.0.0/8", "::1"]}}}),
        json!({"Condition": {"StringEquals": {"aws:SourceIp": "10.0.0.1"}}}),
        json!({"Condition": {"StringLike": {"aws:SourceIp": "10.*"}}}),
        json!({"Action": "s3:PutObject", "Condition": {"Null": {"s3:x-amz-server-side-encryption": true}}}),
        json!({"Action": ["s3:PutObject", "s3:PutObjectAcl"], "Condition": {"StringLike": {"s3:x-amz-acl": "public*"}}}),
        json!({"Action": "s3:ListBucket", "Resource": "arn:aws:s3:::bucket", "Condition": {"StringLike": {"s3:prefix": "a*"}}}),
    ] {
        rig.ok(request("PUT /bucket?policy"), denial(&usual));
    }
}

#[test]
fn a_stored_policy_that_would_now_be_refused_stays_in_force() {
    let rig = Rig::new();
    let swift = |role: &str, line: &str| {
        let line = line.replace(" /", " /swift/v1/AUTH_project/");
        rig.send(&format!("project {role}"), request(&line), "").status
    };
    swift("admin", "PUT /bucket");
    swift("admin", "PUT /bucket/key");

    let stored = policy(&[
        json!({"Effect": "Allow", "Action": "s3:GetObject"}),
        json!({"Effect": "Deny", "Action": "s3:PutObjectVersion", "Condition": {"StringEquals": {"s3:x-amz-alc": "a"}}}),
        json!({"Effect": "Deny", "Action": "s3:DeleteObject", "Principal": {"AWS": "arn:aws:iam::project:user/member"}}),
    ]);
    rig.edit_bucket("bucket", move |bucket| bucket.policy = Some(stored.clone()));

    assert_eq!(rig.send("", request("GET /bucket/key"), "").status, 200);
    assert_eq!(["member", "admin"].map(|role| swift(role, "DELETE /bucket/key")), [403, 204]);
}

#[test]
fn a_denial_by_tag_spares_other_objects() {
    let rig = with_bucket();
    let condition = json!({"StringEquals": {"s3:ExistingObjectTag/keep": "yes"}});
    rig.ok(
        request("PUT /bucket?policy"),
        denial(&json!({"Action": ["s3:PutObject", "s3:DeleteObject"], "Condition": condition})),
    );

    for line in ["PUT /bucket/other", "PUT /bucket/other", "DELETE /bucket/other", "DELETE /bucket/other"] {
        rig.ok(request(line), "");
    }

    // An object that gets the tag during an upload is protected, too.
    rig.ok(request("PUT /bucket/late"), "old");
    let status = rig.start_slowly(request("PUT /bucket/late"), "new");
    rig.wait(1);
    let tags = "<Tagging><TagSet><Tag><Key>keep</Key><Value>yes</Value></Tag></TagSet></Tagging>";
    rig.ok(request("PUT /bucket/late?tagging"), tags);
    rig.wait(10);
    assert_eq!(status.get(), 412);
    assert_eq!(text(&rig.ok(request("GET /bucket/late"), "")), "old");
}

#[test]
fn the_manuals_policy_keeps_a_tagged_object() {
    let rig = with_bucket();
    let actions = ["s3:DeleteObject*", "s3:PutObject", "s3:PutObjectTagging", "s3:PutObjectVersionTagging"];
    let condition = json!({"StringEquals": {"s3:ExistingObjectTag/keep": "yes"}});
    rig.ok(request("PUT /bucket?policy"), denial(&json!({"Action": actions, "Condition": condition})));

    for version in ["", "&versionId=null"] {
        let tags = "<Tagging><TagSet></TagSet></Tagging>";
        for (method, body) in [("PUT", tags), ("DELETE", "")] {
            let line = format!("{method} /bucket/key?tagging{version}");
            assert_eq!(rig.send("alice", request(&line), body).status, 403, "{line}");
        }
    }
    for line in ["DELETE /bucket/key", "DELETE /bucket/key?versionId=null", "PUT /bucket/key"] {
        assert_eq!(rig.send("alice", request(line), "").status, 403, "{line}");
    }
    rig.ok(request("PUT /bucket/new").with("x-amz-tagging", "keep=yes"), "");
}

#[test]
fn parts_are_judged_with_what_their_upload_began_with() {
    for (key, header, value) in [
        ("s3:x-amz-server-side-encryption", "x-amz-server-side-encryption", "AES256"),
        ("s3:x-amz-storage-class", "x-amz-storage-class", "STANDARD"),
        ("s3:x-amz-acl", "x-amz-acl", "bucket-owner-full-control"),
        ("s3:RequestObjectTag/keep", "x-amz-tagging", "keep=yes"),
    ] {
        let wanted = value.trim_start_matches("keep=");
        for condition in [json!({"Null": {key: true}}), json!({"StringNotEquals": {key: wanted}})] {
            let rig = with_bucket();
            rig.ok(
                request("PUT /bucket?policy"),
                denial(&json!({"Action": "s3:PutObject", "Condition": condition})),
            );
            assert_eq!(rig.send("alice", request("POST /bucket/big?uploads"), "").status, 403);

            let id =
                element(&rig.ok(request("POST /bucket/big?uploads").with(header, value), ""), "UploadId");
            let part = || request(&format!("PUT /bucket/big?uploadId={id}&partNumber=1"));
            rig.ok(part(), "replaced");
            let etag = element(&rig.ok(part().with("x-amz-copy-source", "bucket/key"), ""), "ETag");
            let parts = format!(
                "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
            );
            rig.ok(request(&format!("POST /bucket/big?uploadId={id}")), parts);
            assert_eq!(text(&rig.ok(request("GET /bucket/big"), "")), "payload");
        }
    }
}

#[test]
fn a_plain_upload_does_not_go_on_once_encryption_is_demanded() {
    let rig = with_bucket();
    let id = element(&rig.ok(request("POST /bucket/big?uploads"), ""), "UploadId");

    let condition = json!({"Null": {"s3:x-amz-server-side-encryption": true}});
    rig.ok(request("PUT /bucket?policy"), denial(&json!({"Action": "s3:PutObject", "Condition": condition})));

    let part = request(&format!("PUT /bucket/big?uploadId={id}&partNumber=1"));
    assert_eq!(rig.send("alice", part, "plain").status, 403);
}

#[test]
fn a_denial_of_attributes_holds() {
    let rig = with_bucket();
    rig.ok(request("PUT /bucket?policy"), denial(&json!({"Action": "s3:GetObjectAttributes"})));
    let attributes = request("GET /bucket/key?attributes").with("x-amz-object-attributes", "ETag");
    assert_eq!(rig.send("alice", attributes, "").status, 403);
}

#[test]
fn the_right_to_write_is_no_right_to_publish_or_tag() {
    let rig = with_bucket();
    let eve =
        |line: &str, name: &str, value: &str| rig.send("eve", request(line).with(name, value), "").status;
    allow_eve(&rig, json!("s3:PutObject"));

    for line in ["PUT /bucket/new", "POST /bucket/new?uploads"] {
        assert_eq!(eve(line, "x-amz-acl", "public-read"), 403);
        assert_eq!(eve(line, "x-amz-tagging", "a=b"), 403);
        assert_eq!(eve(line, "x-amz-acl", "bucket-owner-full-control"), 200);
    }
    assert_eq!(eve("PUT /bucket/new?acl", "x-amz-acl", "public-read"), 403);
    assert_eq!(rig.send("eve", request("GET /bucket/new"), "").status, 200);

    rig.ok(request("DELETE /bucket?policy"), "");
    assert_eq!(rig.send("eve", request("GET /bucket/new"), "").status, 403);

    allow_eve(&rig, json!(["s3:PutObject", "s3:PutObjectAcl"]));
    assert_eq!(eve("PUT /bucket/new", "x-amz-acl", "public-read"), 200);
}

#[test]
fn a_copy_needs_the_rights_to_the_tags_that_it_stores() {
    let rig = with_bucket();
    rig.send("eve", request("PUT /eves"), "");
    let copy = |target: &str| request(&format!("PUT {target}")).with("x-amz-copy-source", "bucket/key");

    allow_eve(&rig, json!("s3:GetObject"));
    assert_eq!(rig.send("eve", copy("/eves/key"), "").status, 403);
    assert_eq!(rig.send("eve", copy("/eves/key").with("x-amz-tagging-directive", "REPLACE"), "").status, 200);

    allow_eve(&rig, json!(["s3:GetObject", "s3:GetObjectTagging"]));
    assert_eq!(rig.send("eve", copy("/eves/key"), "").status, 200);
    assert_eq!(element(&rig.send("eve", request("GET /eves/key?tagging"), ""), "Key"), "keep");

    let condition = json!({"StringEquals": {"s3:RequestObjectTag/keep": "yes"}});
    rig.ok(request("PUT /bucket?policy"), denial(&json!({"Action": "s3:PutObject", "Condition": condition})));
    assert_eq!(rig.send("alice", copy("/bucket/copy"), "").status, 403);
}

#[test]
fn a_denied_writer_cannot_read_its_uploads() {
    let rig = with_bucket();
    allow_eve(&rig, json!("s3:PutObject"));
    assert_eq!(rig.send("eve", request("PUT /bucket/hers"), "x").status, 200);

    let both = ["Allow", "Deny"].map(|effect| json!({"Effect": effect, "Action": "s3:PutObject"}));
    rig.ok(request("PUT /bucket?policy"), policy(&both));

    assert_eq!(rig.send("eve", request("GET /bucket/hers"), "").status, 403);
}
