//! Details on which real clients depend.
//! `tests/integration/s3/test_responses.py` compares more with other stores.

use crate::rig::{Rig, element, policy, request, text};
use s3_core::{Request, Settings, Vault};
use serde_json::json;

pub fn with_customer_key(request: Request) -> Request {
    request
        .with("x-amz-server-side-encryption-customer-algorithm", "AES256")
        .with("x-amz-server-side-encryption-customer-key", "A".repeat(43) + "=")
        .with("x-amz-server-side-encryption-customer-key-md5", "cLyPS3KoaSFGi/joRB3OUQ==")
}

fn with_bucket() -> Rig {
    let rig = Rig::new();
    rig.ok(request("PUT /bucket"), "");
    rig
}

fn lifecycle(action: &str) -> String {
    format!("<LifecycleConfiguration><Rule><Status>Enabled</Status>{action}</Rule></LifecycleConfiguration>")
}

#[test]
fn the_location_of_an_upload_is_its_url() {
    const FORM: &str = "--b\r\nContent-Disposition: form-data; name=key\r\n\r\na b\r\n\
        --b\r\nContent-Disposition: form-data; name=file\r\n\r\nx\r\n--b--";
    let settings = Settings { domains: vec!["s3.test".into()], ..Settings::default() };
    let rig = Rig::new().another_gateway(Vault::new(b"master"), settings);
    rig.ok(request("PUT /bucket").with("x-amz-acl", "public-read-write"), "");

    for (host, root) in [("s3.test:7480", "/bucket/"), ("bucket.s3.test", "/")] {
        let at = |method, rest: &str| Request::new(method, &format!("{root}{rest}")).with("host", host);

        let form = at("POST", "").with("content-type", "multipart/form-data; boundary=b");
        assert_eq!(rig.send("", form, FORM).header("location").unwrap(), format!("http://{host}{root}a%20b"));

        let upload =
            format!("a%20b?uploadId={}", element(&rig.ok(at("POST", "a%20b?uploads"), ""), "UploadId"));
        let part = rig.ok(at("PUT", &format!("{upload}&partNumber=1")), "x");
        let part =
            format!("<Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part>", part.header("etag").unwrap());
        let completion = Request { is_tls: true, ..at("POST", &upload) };
        let completed =
            rig.ok(completion, format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"));
        assert_eq!(element(&completed, "Location"), format!("https://{host}{root}a%20b"));
    }
}

#[test]
fn terraform_reads_back_what_it_has_written() {
    const MINIMUM: &str = "x-amz-transition-default-minimum-object-size";
    let rig = with_bucket();

    for minimum in ["varies_by_storage_class", "all_storage_classes_128K"] {
        let rule = lifecycle("<Expiration><Days>1</Days></Expiration>");
        rig.ok(request("PUT /bucket?lifecycle").with(MINIMUM, minimum), rule);
        assert_eq!(rig.ok(request("GET /bucket?lifecycle"), "").header(MINIMUM), Some(minimum));
    }

    for (blocked, status) in [("SSE-C", 403), ("NONE", 200)] {
        let rule = format!(
            "<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>\
             </ApplyServerSideEncryptionByDefault><BucketKeyEnabled>true</BucketKeyEnabled>\
             <BlockedEncryptionTypes><EncryptionType>{blocked}</EncryptionType></BlockedEncryptionTypes></Rule>"
        );
        let document =
            format!("<ServerSideEncryptionConfiguration>{rule}</ServerSideEncryptionConfiguration>");
        rig.ok(request("PUT /bucket?encryption"), document);

        assert!(text(&rig.ok(request("GET /bucket?encryption"), "")).contains(&rule));
        assert_eq!(rig.send("alice", with_customer_key(request("PUT /bucket/key")), "").status, status);
    }
}

#[test]
fn a_rule_can_keep_a_number_of_versions_of_any_age() {
    let rig = Rig::new();
    rig.ok(request("PUT /bucket").with("x-amz-bucket-object-lock-enabled", true), "");
    for size in 1..=5 {
        rig.ok(request("PUT /bucket/key"), vec![0; size]);
    }

    let kept = "<NewerNoncurrentVersions>2</NewerNoncurrentVersions>";
    let rule = lifecycle(&format!("<NoncurrentVersionExpiration>{kept}</NoncurrentVersionExpiration>"));
    rig.ok(request("PUT /bucket?lifecycle"), rule);
    rig.admin("lc process", &[]);

    assert_eq!(rig.admin("user stats", &[("uid", "alice")])["stats"]["size"], 5 + 4 + 3);
}

#[test]
fn a_writer_lists_and_aborts_only_its_own_uploads() {
    let allowed = json!({"Effect": "Allow", "Action": "s3:PutObject"});
    let denied = json!({"Effect": "Deny", "Action": "s3:AbortMultipartUpload"});
    let withdrawn = json!({"Effect": "Allow", "Action": "s3:GetObject"});

    for (initiator, statements, statuses) in [
        ("eve", vec![allowed.clone()], [200, 204]),
        ("alice", vec![allowed.clone()], [403, 403]),
        ("eve", vec![allowed.clone(), denied], [200, 403]),
        ("eve", vec![withdrawn], [403, 403]),
    ] {
        let rig = with_bucket();
        rig.ok(request("PUT /bucket?policy"), policy(std::slice::from_ref(&allowed)));
        let upload = element(&rig.send(initiator, request("POST /bucket/key?uploads"), ""), "UploadId");
        rig.ok(request("PUT /bucket?policy"), policy(&statements));

        let send =
            |method| rig.send("eve", Request::new(method, &format!("/bucket/key?uploadId={upload}")), "");
        assert_eq!(
            ["GET", "DELETE"].map(|method| send(method).status),
            statuses,
            "{initiator} {statements:?}"
        );
    }
}
