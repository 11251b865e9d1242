//! `POST /v3/ec2tokens`. keystoneclient has signed the requests of the versions 0 to 2 in
//! `golden/ec2_requests.json`, and botocore those of version 4, all 100 seconds before a [`World`] begins.

use crate::world::World;
use cloud_core::Options;
use http_core::Answer;
use http_core::Method::{Delete, Get, Post};
use serde_json::{Value, json};
use std::time::Duration;

const TIMED: [&str; 7] = ["0", "1", "2", "2 without a port", "2 that expires", "4", "4 in the query"];

fn signed(name: &str) -> Value {
    let mut all: Value = serde_json::from_str(include_str!("../golden/ec2_requests.json")).unwrap();
    all[name].take()
}

fn send(w: &mut World, token: &str, request: Value) -> Answer {
    w.call(token, Post, "/v3/ec2tokens", json!({"ec2Credentials": request}))
}

fn as_admin(w: &mut World, request: Value) -> Answer {
    send(w, &w.admin.clone(), request)
}

/// Gives the user the keys that have signed the requests, and returns their path.
fn add_keys(w: &mut World, (user, project): &(String, String), mut blob: Value) -> String {
    blob["access"] = "a".into();
    blob["secret"] = "s".into();

    let keys = json!({"user_id": user, "project_id": project, "type": "ec2", "blob": blob.to_string()});
    let made = w.post("/v3/credentials", json!({"credential": keys}));
    format!("/v3/credentials/{}", made["credential"]["id"].as_str().unwrap())
}

fn with_keys(mut w: World, role: &str) -> World {
    w.post("/v3/roles", json!({"role": {"name": "heat_stack_user"}}));
    let alice = w.user("alice", role);
    add_keys(&mut w, &alice, json!({}));
    w
}

fn role_names(answer: &Answer) -> Vec<String> {
    let roles = answer.value()["token"]["roles"].take();
    roles.as_array().unwrap().iter().map(|role| role["name"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn each_version_gets_a_token_until_its_time_is_stale() {
    let w = &mut with_keys(World::new(1), "member");
    for name in TIMED {
        let answer = as_admin(w, signed(name));
        assert_eq!(answer.status, 200, "{name}: {}", answer.value());
        assert_eq!(answer.value()["token"]["project"]["name"], "alice");

        let token = answer.header("x-subject-token").unwrap();
        assert_eq!(w.call(token, Get, "/image/v2/images", Value::Null).status, 200, "{name}");
    }

    w.now = w.now + Duration::from_secs(600);
    let statuses = TIMED.map(|name| as_admin(w, signed(name)).status);
    assert_eq!(statuses, [200, 200, 200, 200, 401, 200, 401], "two of them name an earlier end");

    w.now = w.now + Duration::from_secs(201);
    assert_eq!(TIMED.map(|name| as_admin(w, signed(name)).status), [401; 7]);
    assert_eq!(as_admin(w, signed("2 without a time")).status, 200);

    // Version 4 does not sign the parameters of a POST.
    let mut refreshed = signed("4");
    refreshed["params"]["Timestamp"] = "2027-01-15T08:15:00Z".into();
    assert_eq!(as_admin(w, refreshed).status, 401);
}

#[test]
fn the_operator_chooses_how_old_a_time_may_be() {
    let options = Options { auth_ttl: Duration::from_secs(60), ..Options::default() };
    let w = &mut with_keys(World::with(1, options), "member");
    assert_eq!(as_admin(w, signed("2")).value()["error"]["message"], "Credential is expired");
}

#[test]
fn a_changed_request_is_refused() {
    let w = &mut with_keys(World::new(1), "member");
    for (name, field, value) in [
        ("0", "/params/Action", "DeleteStack"),
        ("1", "/params/name", "other"),
        ("2", "/params/Timestamp", "2027-01-15T08:01:00Z"),
        ("2", "/params/SignatureVersion", "3"),
        ("2", "/path", "/v1/"),
        ("2", "/verb", "GET"),
        ("2", "/host", "other:8000"),
        ("2", "/signature", ""),
        ("4", "/body_hash", "0"),
        ("4", "/headers/Host", "other"),
        ("4", "/headers/Authorization", "AWS4-HMAC-SHA256 Credential=a"),
        ("4 in the query", "/params/X-Amz-Expires", "6000"),
    ] {
        let mut request = signed(name);
        *request.pointer_mut(field).unwrap() = value.into();
        assert_eq!(as_admin(w, request).status, 401, "{name}: {field}");
    }

    assert_eq!(as_admin(w, signed("4 for S3")).status, 401);
    assert_eq!(as_admin(w, json!({"access": "other"})).status, 404);
}

/// CVE-2025-65073.
#[test]
fn only_services_ask_but_for_the_keys_of_a_stack_user() {
    let w = &mut with_keys(World::new(1), "member");
    let member = w.token("alice", "pw", Some("alice"));
    assert_eq!(["", "x", &member].map(|token| send(w, token, signed("2")).status), [401, 401, 403]);

    let w = &mut with_keys(World::new(1), "heat_stack_user");
    let answer = send(w, "", signed("2"));
    assert_eq!(role_names(&answer), ["heat_stack_user"]);

    let token = answer.header("x-subject-token").unwrap();
    assert_eq!(w.call(token, Get, "/image/v2/images", Value::Null).status, 403);
    assert_eq!(w.call(token, Post, "/network/v2.0/networks", json!({"network": {}})).status, 403);
}

/// CVE-2026-80182.
#[test]
fn its_token_leads_to_no_other_login() {
    let w = &mut with_keys(World::new(1), "member");
    let answer = as_admin(w, signed("2"));
    let token = answer.header("x-subject-token").unwrap();
    assert_eq!(w.login(json!({"methods": ["token"], "token": {"id": token}}), Value::Null).status, 403);
    assert_eq!(w.call(token, Get, "/v3/credentials", Value::Null).status, 401);

    let before_upgrade = World::on(1, Options::default(), |keys| {
        keys.insert(replica::level::KEY.into(), 3_u16.to_le_bytes().to_vec().into());
    });
    assert_eq!(as_admin(&mut with_keys(before_upgrade, "member"), signed("2")).status, 409);
}

#[test]
fn a_delegated_key_has_only_the_roles_of_its_delegation_and_ends_with_it() {
    let w = &mut World::new(1);
    let admin = w.admin.clone();
    let alice = w.user("alice", "member");
    let bob = w.user("bob", "member");
    let token = w.token("alice", "pw", Some("alice"));

    let roles = json!([{"name": "reader"}]);
    let trust = json!({
        "trustor_user_id": alice.0, "trustee_user_id": bob.0, "project_id": alice.1, "impersonation": true,
        "roles": roles,
    });
    let credentials = format!("/v3/users/{}/application_credentials", alice.0);
    for (key, path, kind, fields) in [
        ("trust_id", "/v3/OS-TRUST/trusts", "trust", trust),
        ("app_cred_id", &credentials, "application_credential", json!({"name": "c", "roles": roles})),
    ] {
        let id = w.ok(&token, Post, path, json!({kind: fields}))[kind]["id"].take();

        let strangers = add_keys(w, &(bob.0.clone(), alice.1.clone()), json!({key: id}));
        assert_eq!(as_admin(w, signed("2")).status, 401, "{key}");
        w.ok(&admin, Delete, &strangers, Value::Null);

        let own = add_keys(w, &alice, json!({key: id}));
        assert_eq!(role_names(&as_admin(w, signed("2"))), ["reader"], "{key}");

        // "text", signed as by version 2 of S3.
        let to_s3 = json!({"access": "a", "token": "dGV4dA==", "signature": "SoWCLye6v3dVKdNS+hOIineXOrU="});
        let at_s3 = w.call(&admin, Post, "/v3/s3tokens", json!({"credentials": to_s3}));
        assert_eq!(role_names(&at_s3), ["reader"], "{key}");

        w.ok(&token, Delete, &format!("{path}/{}", id.as_str().unwrap()), Value::Null);
        assert_eq!(as_admin(w, signed("2")).status, 401, "{key}");
        w.ok(&admin, Delete, &own, Value::Null);
    }
}
