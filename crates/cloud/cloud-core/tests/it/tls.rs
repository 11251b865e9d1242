//! The settings of TLS, and what agents get of them. Keys are stand-ins here; `test_tls.py` has real ones.

use crate::world::World;
use cloud_core::Options;
use http_core::Answer;
use http_core::Method::{self, Get, Put};
use levels::{CloudLevel, HEADER, Level};
use serde_json::{Value, json};
use tls_core::{Fingerprint, token};

fn update(w: &mut World, body: Value) -> Answer {
    w.call(&w.admin.clone(), Put, "/compute/tls", body)
}

fn admit(w: &mut World, host: &str) -> String {
    w.post("/compute/agents", json!({"agent": {"host": host}}))["agent"]["secret"].as_str().unwrap().into()
}

fn request_by(
    w: &mut World,
    scheme: &str,
    secret: &str,
    method: Method,
    target: &str,
    body: &Value,
) -> Answer {
    let level = CloudLevel::NEWEST.to_string();
    let mut request = w.request(method, target, &[("x-auth-token", secret), (HEADER, &level)], body);
    request.host = format!("{scheme}://cloud:5000");
    w.send(0, request).expect("an answer")
}

#[track_caller]
fn assert_refused(answer: &Answer, status: u16, cause: &str) {
    let output = answer.value().to_string();
    assert!(answer.status == status && output.contains(cause), "{} {output}", answer.status);
}

#[test]
fn tls_waits_for_the_format_level() {
    let mut w = World::on(1, Options::default(), |keys| drop(keys.remove(replica::level::KEY)));
    assert_refused(&update(&mut w, json!({"mode": "required"})), 409, "finalize");
}

#[test]
fn an_update_reaches_all_members_whole_or_not_at_all_and_shows_no_key() {
    let mut w = World::new(3);
    assert_refused(&update(&mut w, json!({"names": ["a"]})), 409, "no TLS yet");

    let first = update(&mut w, json!({"mode": "optional", "names": ["a"]})).value();
    assert!(first["ca"]["api"] == "api chain" && !first.to_string().contains("key"), "{first}");
    assert_refused(&update(&mut w, json!({"mode": "off"})), 400, "cannot be turned off");
    assert_refused(&update(&mut w, json!({"names": ["*"]})), 400, "no DNS name");
    assert_refused(&update(&mut w, json!({"names": vec!["a"; 33]})), 400, "at most");
    assert_refused(&update(&mut w, json!({"mood": "required"})), 400, "unknown field");

    let admin = w.admin.clone();
    let bad = json!({"names": [], "certificate": {"chain": "", "key": ""}});
    assert_refused(&request_by(&mut w, "http", &admin, Put, "/compute/tls", &bad), 400, "only over TLS");
    assert_refused(
        &request_by(&mut w, "https", &admin, Put, "/compute/tls", &bad),
        400,
        "it is no certificate",
    );

    let second = update(&mut w, json!({"mode": "required"})).value();
    assert_eq!((&second["ca"], &second["names"]), (&first["ca"], &json!(["a"])));
    assert!(w.members.iter().all(|m| json!(m.state().tls_roots()) == second["ca"]));
}

#[test]
fn a_certificate_from_acme_needs_its_level_and_a_service_of_the_cloud() {
    let acme = |service: &str| json!({"acme": {"service": service, "certificate": {"chain": "", "key": ""}}});
    let mut old = World::on(1, Options::default(), |keys| {
        keys.insert(replica::level::KEY.into(), 4_u16.to_le_bytes().to_vec().into());
    });
    update(&mut old, json!({"mode": "optional"}));
    assert_refused(&update(&mut old, acme("cloud")), 409, "finalize");

    let mut w = World::new(1);
    update(&mut w, json!({"mode": "optional"}));
    assert_refused(&update(&mut w, acme("s3")), 400, "keeps no certificate");
    assert_refused(&update(&mut w, acme("console.gone")), 400, "no compute host");
    assert_refused(&update(&mut w, acme("mail")), 400, "console.HOST");

    let admin = w.admin.clone();
    let mut put = |scheme| request_by(&mut w, scheme, &admin, Put, "/compute/tls", &acme("cloud"));
    assert_refused(&put("http"), 400, "only over TLS");
    assert_refused(&put("https"), 400, "it is no certificate");
}

#[test]
fn an_old_host_gets_a_proof_and_a_new_one_a_token_that_pins_the_ca() {
    let mut w = World::new(1);
    let ca = Fingerprint::of(b"api chain");
    let old = admit(&mut w, "old");
    update(&mut w, json!({"mode": "optional"}));
    let new = admit(&mut w, "new");
    assert_eq!((token::pinned(&old), token::pinned(&new)), (Ok(None), Ok(Some(ca.clone().into()))));

    for (host, is_its) in [("old", true), ("new", false), ("unknown", false)] {
        let proof = w.ok("", Get, &format!("/compute/agents/{host}/ca-proof"), Value::Null);
        assert_eq!(token::is_proven(&old, &ca, proof["proof"].as_str().unwrap()), is_its, "{host}");
    }

    let mut console = |scheme, address| {
        let target = format!("/compute/agents/new/console-certificate?address={address}");
        request_by(&mut w, scheme, &new, Get, &target, &Value::Null)
    };
    assert_eq!(console("https", "192.0.2.1").value()["chain"], "192.0.2.1 by console chain chain");
    assert_refused(&console("http", "192.0.2.1"), 400, "only over TLS");
    assert_refused(&console("https", "cloud.example"), 400, "no IP address");
}

#[test]
fn new_cas_are_used_only_when_each_agent_knows_them() {
    let mut w = World::new(1);
    let take = |w: &mut World, step: &str| {
        w.call(&w.admin.clone(), Method::Post, "/compute/tls/cas", json!({"step": step}))
    };
    assert_refused(&take(&mut w, "prepare"), 404, "no TLS");
    update(&mut w, json!({"mode": "optional"}));

    let secret = admit(&mut w, "h");
    assert_refused(&take(&mut w, "switch"), 400, "are prepared");
    assert_eq!(take(&mut w, "prepare").status, 204);
    assert_refused(&take(&mut w, "forget"), 400, "not in use yet");
    assert_refused(&take(&mut w, "switch"), 409, "agent of h");

    let level = CloudLevel::NEWEST.to_string();
    let pins = w.members[0].state().tls_roots().unwrap().pins().to_string();
    let headers = [("x-auth-token", &*secret), (HEADER, &level), (tls_core::OFFER_HEADER, &pins)];
    let request = w.request(Method::Post, "/compute/agents/h/told", &headers, &json!({}));
    assert!(w.send(0, request).unwrap().status < 300);
    assert_eq!(["switch", "switch", "forget", "forget"].map(|step| take(&mut w, step).status), [204; 4]);
    assert_eq!(w.members[0].state().tls_roots().unwrap().other_fingerprint, None);
}
