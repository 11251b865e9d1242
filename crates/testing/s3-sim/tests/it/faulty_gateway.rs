//! A second gateway whose commit runs twice, or whose clock is ahead.

use crate::rig::{Rig, element, request, text};
use rados_core::{Answer, Ask};
use s3_core::Vault;
use s3_sim::INDEX_POOL;
use s3_store::records::LifecycleRule;
use s3_store::{Io, LocalFuture, Store, Tuning};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;
use types::{Errno, PoolId, Utime};

const VERSIONING: &str = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

type Then = Box<dyn FnOnce(Answer)>;

struct FaultyHost {
    inner: Rc<dyn Io>,
    ahead: Cell<Duration>,
    /// The next commit runs, and its answer is lost.
    loses_answer: Cell<bool>,
    unanswered: Cell<Option<(Ask, Then)>>,
    resends: Cell<u64>,
}

impl FaultyHost {
    fn resend(&self) {
        let (request, then) = self.unanswered.take().expect("an answer was lost");
        self.resends.update(|count| count + 1);
        self.inner.send(request, then);
    }
}

impl Io for FaultyHost {
    fn send(&self, request: Ask, then: Then) {
        if request.ops[0].data.starts_with(b"s3commit") && self.loses_answer.take() {
            self.inner.send(request.clone(), Box::new(|answer| assert_eq!(answer.result, 0)));
            self.unanswered.set(Some((request, then)));
        } else {
            self.inner.send(request, then);
        }
    }

    fn resend_count(&self) -> u64 {
        self.resends.get()
    }

    fn is_full(&self, pool: PoolId) -> bool {
        self.inner.is_full(pool)
    }

    fn storage_level(&self) -> LocalFuture<'_, Result<u16, Errno>> {
        self.inner.storage_level()
    }

    fn time(&self) -> Utime {
        self.inner.time() + self.ahead.get()
    }

    fn draw(&self) -> u64 {
        self.inner.draw()
    }

    fn pause(&self, time: Duration) -> LocalFuture<'_, ()> {
        self.inner.pause(time)
    }

    fn start(&self, task: LocalFuture<'static, ()>) {
        self.inner.start(task);
    }
}

/// A sound gateway, and a faulty one with its host. The bucket has the object `first`.
fn gateways(shard_rows: u64) -> (Rig, Rig, Rc<FaultyHost>) {
    let mut rig = Rig::new();
    let inner = rig.store.io.clone();
    let tuning = Tuning { shard_rows, ..Tuning::default() };
    let host = Rc::new(FaultyHost {
        inner: inner.clone(),
        ahead: Cell::default(),
        loses_answer: Cell::default(),
        unanswered: Cell::default(),
        resends: Cell::default(),
    });

    let mut gateway_on = |io: Rc<dyn Io>| {
        rig.store = Store::new(io, INDEX_POOL, tuning.clone());
        rig.another_gateway(Vault::new(b"master"), Default::default())
    };
    let sound = gateway_on(inner);
    let faulty = gateway_on(host.clone());

    sound.ok(request("PUT /bucket"), "");
    sound.ok(request("PUT /bucket/first"), "");
    (sound, faulty, host)
}

/// Runs a request's commit, then `meanwhile`, and then the commit again. Gives the request's status.
fn run_twice(faulty: &Rig, host: &FaultyHost, line: &str, meanwhile: impl FnOnce()) -> u16 {
    host.loses_answer.set(true);
    let status = faulty.start_slowly(request(line), "");
    faulty.wait(10);
    assert_eq!(status.get(), 0);

    meanwhile();
    host.resend();
    faulty.wait(10);
    status.get()
}

fn has_key(rig: &Rig) -> bool {
    rig.send("alice", request("HEAD /bucket/key"), "").status == 200
}

fn shards(rig: &Rig) -> u64 {
    let store = rig.store.clone();
    rig.world.block_on(async move { store.usage(&*store.bucket("bucket").await?).await }).unwrap().shards
}

#[test]
fn a_resend_of_a_put_succeeds_beside_the_deletion_of_another_object() {
    let (sound, faulty, host) = gateways(100);
    let status = run_twice(&faulty, &host, "PUT /bucket/key", || {
        sound.ok(request("DELETE /bucket/first"), "");
    });
    assert_eq!(status, 200);
    assert!(has_key(&sound));
}

#[test]
fn a_resend_brings_no_deleted_object_back() {
    for is_replaced_first in [false, true] {
        let (sound, faulty, host) = gateways(100);
        let status = run_twice(&faulty, &host, "PUT /bucket/key", || {
            if is_replaced_first {
                sound.ok(request("PUT /bucket/key"), "other");
            }
            sound.ok(request("DELETE /bucket/key"), "");
        });
        assert!(!has_key(&sound));
        assert_eq!(status, 503);
    }
}

#[test]
fn a_resend_brings_no_object_back_that_was_deleted_in_another_shard() {
    for is_merged in [false, true] {
        let (sound, faulty, host) = gateways(3);
        run_twice(&faulty, &host, "PUT /bucket/key", || {
            sound.ok(request("PUT /bucket/a"), "");
            sound.ok(request("PUT /bucket/b"), "");
            sound.wait(5);
            assert_eq!(shards(&sound), 2);
            sound.ok(request("DELETE /bucket/key"), "");

            if is_merged {
                sound.ok(request("DELETE /bucket/first"), "");
                sound.wait(100);
                sound.admin("gc process", &[]);
                assert_eq!(shards(&sound), 1);
            }
        });
        assert!(!has_key(&sound));
    }
}

#[test]
fn a_resend_brings_no_removed_delete_marker_back() {
    let (sound, faulty, host) = gateways(100);
    sound.ok(request("PUT /bucket?versioning"), VERSIONING);
    let versions = || sound.ok(request("GET /bucket?versions&prefix=key"), "");

    run_twice(&faulty, &host, "DELETE /bucket/key", || {
        let marker = element(&versions(), "VersionId");
        sound.ok(request(&format!("DELETE /bucket/key?versionId={marker}")), "");
    });
    assert!(!text(&versions()).contains("<DeleteMarker>"));
}

#[test]
fn a_resend_brings_no_aborted_upload_back() {
    let (sound, faulty, host) = gateways(100);
    let upload = || element(&sound.ok(request("GET /bucket?uploads"), ""), "UploadId");

    run_twice(&faulty, &host, "POST /bucket/key?uploads", || {
        sound.ok(request(&format!("DELETE /bucket/key?uploadId={}", upload())), "");
    });
    assert_eq!(upload(), "");
}

#[test]
fn a_clock_that_is_ahead_expires_nothing_early() {
    let (sound, faulty, host) = gateways(100);
    sound.ok(request("PUT /bucket/key"), "");
    sound.ok(request("POST /bucket/key?uploads"), "");
    let rule =
        LifecycleRule { is_enabled: true, days: Some(30), upload_days: Some(30), ..LifecycleRule::default() };
    sound.edit_bucket("bucket", move |bucket| bucket.lifecycle = vec![rule.clone()]);

    host.ahead.set(Duration::from_hours(365 * 24));
    let store = faulty.store.clone();
    faulty.world.block_on(async move { store.expire_all().await }).unwrap();

    assert!(has_key(&sound));
    assert_eq!(element(&sound.ok(request("GET /bucket?uploads"), ""), "Key"), "key");
}

#[test]
fn a_clock_that_is_ahead_ends_no_retention_early() {
    let (sound, faulty, host) = gateways(100);
    sound.ok(request("PUT /locked").with("x-amz-bucket-object-lock-enabled", true), "");
    let put = request("PUT /locked/key")
        .with("x-amz-object-lock-mode", "COMPLIANCE")
        .with("x-amz-object-lock-retain-until-date", "2030-01-01T00:00:00Z");
    let version = sound.ok(put, "").header("x-amz-version-id").unwrap().to_owned();

    host.ahead.set(Duration::from_hours(10 * 365 * 24));
    let delete = request(&format!("DELETE /locked/key?versionId={version}"));
    assert_eq!(element(&faulty.send("alice", delete, ""), "Code"), "AccessDenied");

    let weaker =
        "<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>2100-01-01</RetainUntilDate></Retention>";
    let replace = faulty.send("alice", request("PUT /locked/key?retention"), weaker);
    assert_eq!(element(&replace, "Code"), "AccessDenied");
}
