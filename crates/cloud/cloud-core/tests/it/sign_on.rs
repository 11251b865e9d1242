//! Single sign-on with a scripted provider: which user a login is, and which groups it gets.

use crate::world::World;
use cloud_core::Options;
use cloud_core::identity::Provider;
use http_core::Answer;
use http_core::Method::{Get, Patch, Post};
use serde_json::{Value, json};
use std::time::Duration;

fn options(settings: &[(&str, &str)]) -> Options {
    let mut provider =
        Provider { issuer: "https://idp".into(), client_id: "cloud".into(), ..Provider::default() };
    for (key, value) in settings {
        provider.set(key, value).unwrap();
    }
    Options { openid: Some(provider), ..Options::default() }
}

fn with_provider(settings: &[(&str, &str)]) -> World {
    World::with(1, options(settings))
}

fn send_token(w: &mut World) -> Answer {
    let path = "/v3/OS-FEDERATION/identity_providers/sso/protocols/openid/auth";
    let request = w.request(Post, path, &[("authorization", "Bearer token")], &Value::Null);
    w.send(0, request).unwrap()
}

fn log_in(w: &mut World, claims: Value) -> Answer {
    w.provider_answer = Some(json!({"token": {"client_id": "cloud"}, "user": claims}));
    send_token(w)
}

fn claims(subject: &str, name: &str) -> Value {
    json!({"sub": subject, "preferred_username": name})
}

#[track_caller]
fn user_of(answer: Answer) -> Value {
    assert_eq!(answer.status, 201, "{}", answer.value());
    answer.value()["token"]["user"]["id"].take()
}

#[track_caller]
fn assert_refused(answer: Answer, status: u16, reason: &str) {
    let body = answer.value().to_string();
    assert_eq!(answer.status, status, "{body}");
    assert!(body.contains(reason), "{body}");
}

/// A user as Keystone shows a federated one. Returns its id.
fn federated_user(w: &mut World, name: &str, idp_id: &str, unique_id: &str) -> Value {
    let federated =
        json!([{"idp_id": idp_id, "protocols": [{"protocol_id": "oidc", "unique_id": unique_id}]}]);
    w.post("/v3/users", json!({"user": {"name": name, "federated": federated}}))["user"]["id"].take()
}

#[test]
fn a_federated_user_is_found_by_the_subject() {
    let w = &mut with_provider(&[]);
    let sue = federated_user(w, "sue", "sso", "auth0%7C7");

    assert_refused(log_in(w, claims("another", "sue")), 409, "Another user is called sue");
    assert_eq!(user_of(log_in(w, claims("auth0|7", "sue"))), sue);
    assert_eq!(user_of(log_in(w, claims("auth0|7", "susan"))), sue);
}

#[test]
fn a_user_of_another_provider_is_not_linked() {
    let w = &mut with_provider(&[]);
    federated_user(w, "sue", "partner", "7");

    assert_refused(log_in(w, claims("7", "sue")), 409, "partner");
}

#[test]
fn a_subject_of_another_issuer_is_not_linked() {
    let w = &mut with_provider(&[]);
    let link = json!({"idp_id": "sso", "issuer": "https://former", "protocols": [{"unique_id": "7"}]});
    let sue = w.post("/v3/users", json!({"user": {"name": "sue", "federated": [link]}}))["user"]["id"].take();

    assert_ne!(user_of(log_in(w, claims("7", "bob"))), sue);
}

#[test]
fn another_claim_links_only_the_first_login() {
    let w = &mut with_provider(&[("link_claim", "email")]);
    let sue = federated_user(w, "sue", "sso", "sue%40example.org");
    let with_email = |subject: &str, name: &str, is_verified: bool| json!({"sub": subject, "preferred_username": name, "email": "sue@example.org", "email_verified": is_verified});

    assert_refused(log_in(w, with_email("8", "bob", false)), 401, "not verified");
    assert_eq!(user_of(log_in(w, with_email("7", "sue", true))), sue);
    assert_ne!(user_of(log_in(w, with_email("8", "bob", true))), sue);
    assert_eq!(user_of(log_in(w, claims("7", "sue"))), sue);
}

#[test]
fn groups_that_the_provider_withholds_are_not_taken_away() {
    let w = &mut with_provider(&[("groups_claim", "groups")]);
    w.post("/v3/groups", json!({"group": {"name": "ops"}}));
    let with_claim = |name: &str, value: Value| json!({"sub": "7", "preferred_username": "sue", name: value});

    assert_refused(log_in(w, with_claim("groups", json!(["/ops"]))), 401, "/ops");
    let sue = user_of(log_in(w, with_claim("groups", json!(["ops"]))));
    assert_refused(log_in(w, with_claim("_claim_names", json!({"groups": "src1"}))), 401, "too many groups");
    assert_refused(log_in(w, with_claim("hasgroups", json!(true))), 401, "too many groups");

    let path = format!("/v3/users/{}/groups", sue.as_str().unwrap());
    assert_eq!(w.ok(&w.admin.clone(), Get, &path, Value::Null)["groups"][0]["name"], "ops");
}

#[test]
fn a_refused_access_token_names_the_audience_that_it_needs() {
    assert_refused(send_token(&mut with_provider(&[])), 401, "audience must include cloud");
}

#[test]
fn a_rule_with_an_unknown_method_is_kept_and_lets_nobody_in() {
    let mut w = World::new(1);
    let (user, _) = w.user("u", "member");
    let rules = json!([["password", "totp"], ["password", "custom-auth-method"]]);
    let options = json!({"multi_factor_auth_enabled": true, "multi_factor_auth_rules": rules});

    let shown =
        w.ok(&w.admin.clone(), Patch, &format!("/v3/users/{user}"), json!({"user": {"options": options}}));
    assert_eq!(shown["user"]["options"], options);
    assert_eq!(w.login(World::password("u", "pw"), Value::Null).status, 401);
}

/// What a user of single sign-on has made to act without the provider.
struct Delegations {
    credential: Value,
    trust: Value,
    token: String,
}

impl Delegations {
    fn of_sue(w: &mut World) -> Delegations {
        let signed_on = log_in(w, claims("7", "sue"));
        let unscoped = json!({"methods": ["token"], "token": {"id": signed_on.header("x-subject-token")}});
        let sue = user_of(signed_on);
        let sue = sue.as_str().unwrap();
        let (robot, project) = w.user("robot", "member");
        let role = w.role("member");
        w.put(&format!("/v3/projects/{project}/users/{sue}/roles/{role}"));

        let scoped = w.login(unscoped, json!({"project": {"id": project}}));
        let token = scoped.header("x-subject-token").unwrap().to_owned();
        let mut make = |path: &str, body: Value| w.ok(&token, Post, path, body);

        let path = format!("/v3/users/{sue}/application_credentials");
        let made = make(&path, json!({"application_credential": {"name": "ci"}}));
        let made = &made["application_credential"];
        let credential = json!({"id": made["id"], "secret": made["secret"]});

        let trust = json!({"trust": {
            "trustor_user_id": sue, "trustee_user_id": robot, "project_id": project,
            "impersonation": false, "roles": [{"id": role}],
        }});
        let trust = make("/v3/OS-TRUST/trusts", trust)["trust"]["id"].take();

        let blob = json!({"access": "a", "secret": "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"}).to_string();
        let key = json!({"user_id": sue, "project_id": project, "type": "ec2", "blob": blob});
        make("/v3/credentials", json!({"credential": key}));
        Delegations { credential, trust, token }
    }

    /// Whether the application credential, the trust and the EC2 key work.
    fn work(&self, w: &mut World) -> [bool; 3] {
        let identity =
            json!({"methods": ["application_credential"], "application_credential": self.credential});
        let by_credential = w.login(identity, Value::Null);
        let by_trust = w.login(World::password("robot", "pw"), json!({"OS-TRUST:trust": {"id": self.trust}}));

        // The example of S3's documentation.
        let text = "R0VUCgoKVHVlLCAyNyBNYXIgMjAwNyAxOTozNjo0MiArMDAwMAovam9obnNtaXRoL3Bob3Rvcy9wdXBweS5qcGc=";
        let signature = "bWq2s1WEIj+Ydj0vQ697zp+IXMU=";
        let request = json!({"credentials": {"access": "a", "token": text, "signature": signature}});
        let admin = w.token("admin", "secret", Some("admin"));
        let by_key = w.call(&admin, Post, "/v3/s3tokens", request);

        [by_credential, by_trust, by_key].map(|answer| answer.status < 300)
    }
}

fn wait_minutes(w: &mut World, minutes: u64) {
    w.now = w.now + Duration::from_secs(60 * minutes);
    w.tick();
}

#[test]
fn a_user_whom_the_provider_no_longer_logs_in_loses_all_access() {
    let w = &mut with_provider(&[("authorization_ttl", "30")]);
    let sues = Delegations::of_sue(w);

    wait_minutes(w, 20);
    user_of(log_in(w, claims("7", "sue")));
    wait_minutes(w, 20);
    assert_eq!(sues.work(w), [true; 3], "a login renews the time");
    assert_eq!(w.call(&sues.token, Get, "/v3/auth/projects", Value::Null).status, 200);

    wait_minutes(w, 10);
    assert_eq!(sues.work(w), [false; 3]);
    assert_eq!(w.call(&sues.token, Get, "/v3/auth/projects", Value::Null).status, 401);

    user_of(log_in(w, claims("7", "sue")));
    assert_eq!(sues.work(w), [true; 3], "she was only away");
    assert_eq!(w.call(&sues.token, Get, "/v3/auth/projects", Value::Null).status, 401);
}

#[test]
fn only_a_new_cloud_ends_access_by_default() {
    let never = [("authorization_ttl", "0")];
    for (mut w, stays) in [
        (World::strict(options(&[])), false),
        (World::strict(options(&never)), true),
        (with_provider(&[]), true),
    ] {
        let sues = Delegations::of_sue(&mut w);
        wait_minutes(&mut w, 13 * 24 * 60);
        assert_eq!(sues.work(&mut w), [true; 3]);

        wait_minutes(&mut w, 24 * 60);
        assert_eq!(sues.work(&mut w), [stays; 3]);
    }
}

#[test]
fn an_imported_user_who_never_logs_in_lapses_too() {
    let w = &mut with_provider(&[("authorization_ttl", "30")]);
    let sue = federated_user(w, "sue", "sso", "7");
    let is_active = |w: &World| w.members[0].state().identity.active_user(sue.as_str().unwrap()).is_some();

    wait_minutes(w, 60);
    wait_minutes(w, 29);
    assert!(is_active(w), "the time counts from the first tick");

    wait_minutes(w, 1);
    assert!(!is_active(w));
}
