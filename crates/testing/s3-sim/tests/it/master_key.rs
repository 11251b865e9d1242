//! The master key is replaced beside a running gateway.

use crate::iam::key::{Key, allow};
use crate::rig::{Rig, element, request, text};
use crate::webhook::{GUARDED, WORKING, Webhook, sns, subscribe};
use s3_core::admin::{Resealed, replace_master_key};
use s3_core::{KeySource, Settings, Vault};
use s3_store::LocalFuture;

const SSE: &str = "x-amz-server-side-encryption";

struct Monitors;

impl KeySource for Monitors {
    fn master_key<'a>(&'a self, fingerprint: &'a str) -> LocalFuture<'a, s3_core::Result<Vec<u8>>> {
        let mut keys = ["master", "second", "third"].map(str::as_bytes).into_iter();
        let key = keys.find(|key| Vault::new(key).fingerprint() == fingerprint).unwrap();
        Box::pin(async { Ok(key.to_vec()) })
    }
}

fn following(rig: &Rig) -> Rig {
    rig.another_gateway(Vault::new(b"master").with_source(Box::new(Monitors)), Settings::default())
}

/// A gateway that has this key, and none of those before it.
fn with_only(rig: &Rig, key: &str) -> Rig {
    rig.another_gateway(Vault::new(key.as_bytes()), Settings::default())
}

/// The command, in a process of its own.
fn replacement(rig: &Rig, key: &'static str) -> LocalFuture<'static, s3_core::Result<Resealed>> {
    let Rig { store, master, .. } = following(rig);
    Box::pin(async move {
        master.follow(&store).await?;
        replace_master_key(&store, &master, key.as_bytes()).await
    })
}

/// Alice has a locked former version, a current one and an upload, all with SSE-S3.
struct Sealed {
    version: String,
    upload: String,
}

impl Sealed {
    fn new(rig: &Rig) -> Sealed {
        rig.ok(request("PUT /bucket").with("x-amz-bucket-object-lock-enabled", true), "");
        let put = request("PUT /bucket/key").with(SSE, "AES256");
        let old = rig.ok(put.clone().with("x-amz-object-lock-legal-hold", "ON"), "old");
        rig.ok(put, "new");

        let begun = rig.ok(request("POST /bucket/key?uploads").with(SSE, "AES256"), "");
        Sealed {
            version: old.header("x-amz-version-id").unwrap().to_owned(),
            upload: element(&begun, "UploadId"),
        }
    }

    #[track_caller]
    fn assert_opens_at(&self, rig: &Rig) {
        let Sealed { version, upload } = self;
        assert_eq!(text(&rig.ok(request(&format!("GET /bucket/key?versionId={version}")), "")), "old");
        rig.ok(request(&format!("PUT /bucket/key?uploadId={upload}&partNumber=1")), "part");
        // This needs the link to the cloud, too.
        assert_eq!(text(&rig.ok(request("GET /swift/v1/AUTH_alice/bucket/key"), "")), "new");
    }
}

#[test]
fn the_new_key_alone_opens_everything() {
    let rig = following(&Rig::new());
    let sealed = Sealed::new(&rig);

    for key in ["second", "third"] {
        assert_eq!(rig.world.block_on(replacement(&rig, key)), Ok(Resealed { records: 3, objects: 3 }));
        sealed.assert_opens_at(&rig);
        sealed.assert_opens_at(&with_only(&rig, key));
    }

    assert_eq!(with_only(&rig, "master").send("alice", request("GET /"), "").status, 500);
    assert_eq!(rig.world.block_on(replacement(&rig, "third")), Ok(Resealed::default()));
    assert!(rig.world.block_on(replacement(&rig, "master")).is_err());
}

#[test]
fn a_replacement_that_stops_at_any_step_loses_nothing() {
    for steps in 1.. {
        let rig = following(&Rig::new());
        let sealed = Sealed::new(&rig);
        let has_ended = rig.stop_after(steps, replacement(&rig, "second"));
        rig.wait(1);
        sealed.assert_opens_at(&rig);

        rig.world.block_on(replacement(&rig, "second")).unwrap();
        sealed.assert_opens_at(&with_only(&rig, "second"));
        if has_ended {
            return assert!(steps > 10);
        }
    }
}

#[test]
fn an_upload_that_outlasts_the_replacement_stays_readable() {
    let rig = following(&Rig::new());
    rig.ok(request("PUT /bucket"), "");
    let status = rig.start_slowly(request("PUT /bucket/key").with(SSE, "AES256"), "late");
    rig.wait(1);
    rig.world.block_on(replacement(&rig, "second")).unwrap();
    assert_eq!(status.get(), 0);

    rig.wait(10);
    assert_eq!(text(&following(&rig).ok(request("GET /bucket/key"), "")), "late");
    assert_eq!(rig.world.block_on(replacement(&rig, "second")), Ok(Resealed { records: 0, objects: 1 }));
}

#[test]
fn the_keys_of_iam_and_swift_are_sealed_again_and_sessions_end() {
    let rig = following(&Rig::new());
    rig.ok(request("PUT /bucket"), "");
    let swift_keys = [("", "x-account-meta-temp-url-key"), ("/bucket", "x-container-meta-temp-url-key")];
    for (path, header) in swift_keys {
        rig.ok(request(&format!("POST /swift/v1/AUTH_alice{path}")).with(header, "secret"), "");
    }
    let alice = Key::of(&rig, "alice");
    let user = alice.new_user("app", allow("*", "*"));
    let session = alice.obtain("GetSessionToken", &[]);
    assert_eq!(session.status("GET /bucket"), 200);

    // The configuration, two users, the bucket, and alice's IAM.
    assert_eq!(rig.world.block_on(replacement(&rig, "second")).unwrap().records, 5);

    assert_eq!(user.call("ListUsers", &[]).status, 200);
    assert_eq!(element(&session.send(request("GET /bucket"), ""), "Code"), "InvalidToken");
    for (path, header) in swift_keys {
        let shown = with_only(&rig, "second").ok(request(&format!("HEAD /swift/v1/AUTH_alice{path}")), "");
        assert_eq!(shown.header(header), Some("secret"));
    }
}

#[test]
fn a_webhooks_login_is_sealed_and_follows_the_key() {
    for form in [None, Some(GUARDED.replace('=', "&AttributeValue="))] {
        let rig = following(&Rig::new());
        rig.admin("webhook allow", &[("network", "192.0.2.0/24")]);
        rig.ok(request("PUT /bucket"), "");
        let arn = subscribe(&rig, "alice", "bucket", if form.is_some() { WORKING } else { GUARDED });
        if let Some(form) = form {
            sns(&rig, "alice", &format!("SetTopicAttributes&TopicArn={arn}&AttributeName={form}"));
        }

        let store = rig.store.clone();
        let stored = format!("{:?}", rig.world.block_on(async move { store.topics(None).await }));
        assert!(stored.contains("guarded") && !stored.contains("password"), "{stored}");

        rig.world.block_on(replacement(&rig, "second")).unwrap();
        let rig = with_only(&rig, "second");
        let webhook = Webhook::start(&rig);
        rig.ok(request("PUT /bucket/key"), "");
        assert_eq!(webhook.events(&rig), ["ObjectCreated:Put key"]);
    }
}
