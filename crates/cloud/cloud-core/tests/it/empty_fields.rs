//! Null, an empty value and an absent field each mean what they mean to stock.

use crate::world::World;
use cloud_core::fuzz::Scene;
use http_core::Answer;
use http_core::Method::{Get, Head, Post};
use serde_json::{Value, json};

/// A new application credential with these fields, in a cloud of its own.
fn credential(mut fields: Value) -> (World, Answer) {
    let mut w = World::new(1);
    let (user, _) = w.user("u", "member");
    let token = w.token("u", "pw", Some("u"));
    let path = format!("/v3/users/{user}/application_credentials");
    fields["name"] = "c".into();
    let made = w.call(&token, Post, &path, json!({"application_credential": fields}));
    (w, made)
}

fn login(w: &mut World, made: &Answer) -> String {
    let c = &made.value()["application_credential"];
    let secret = json!({"id": c["id"], "secret": c["secret"]});
    let answer = w
        .login(json!({"methods": ["application_credential"], "application_credential": secret}), Value::Null);
    answer.header("x-subject-token").unwrap_or_else(|| panic!("{c}: {}", answer.value())).to_owned()
}

#[test]
fn an_empty_field_of_an_application_credential_counts_as_absent() {
    for fields in
        [json!({"roles": []}), json!({"access_rules": []}), json!({"secret": ""}), json!({"expires_at": ""})]
    {
        let (mut w, made) = credential(fields.clone());
        let shown = made.value()["application_credential"].take();
        assert!(
            shown["secret"].as_str().unwrap().len() > 40 && shown.get("access_rules").is_none(),
            "{shown}"
        );
        let token = login(&mut w, &made);
        assert_eq!(w.call(&token, Post, "/image/v2/images", json!({})).status, 201, "{fields}");
    }
}

#[test]
fn an_access_rule_is_refused_unless_a_request_can_match_it() {
    let with = |field: &str, value: &str| {
        let mut rule = json!({"service": "identity", "method": "GET", "path": "/v3/auth/system"});
        rule[field] = value.into();
        credential(json!({"access_rules": [rule]}))
    };

    for (field, value) in
        [("method", "get"), ("path", "v2/images"), ("service", "the images"), ("verb", "GET")]
    {
        assert_eq!(with(field, value).1.status, 400, "{field}");
    }
    assert_eq!(with("path", &format!("/{}", "a".repeat(224))).1.status, 201);

    for (method, statuses) in [("GET", [200, 200]), ("HEAD", [200, 401])] {
        let (mut w, made) = with("method", method);
        let token = login(&mut w, &made);
        assert_eq!([Head, Get].map(|m| w.call(&token, m, "/v3/auth/system", Value::Null).status), statuses);
    }
}

#[test]
fn null_clears_a_description_and_an_absent_one_stays() {
    let mut scene = Scene::default();
    for (method, path, kind, cleared) in [
        ("PUT", "/volume/v3/volumes/$volumes", "volume", Value::Null),
        ("PUT", "/volume/v3/snapshots/$snapshots", "snapshot", Value::Null),
        ("PUT", "/volume/v3/backups/$backups", "backup", Value::Null),
        ("PATCH", "/identity/v3/projects/$project", "project", json!("")),
        ("PATCH", "/identity/v3/regions/RegionOne", "region", json!("")),
    ] {
        let mut update = |fields: Value| {
            assert_eq!(
                scene.call("admin", &format!("{method} {path} {}", json!({kind: fields}))).status,
                200,
                "{path}"
            );
            scene.call("admin", &format!("GET {path}")).value()[kind]["description"].take()
        };
        assert_eq!(update(json!({"description": "old"})), "old");
        assert_eq!(update(json!({"name": "member"})), "old");
        assert_eq!(update(json!({"description": null})), cleared, "{path}");
    }
}

#[test]
fn a_project_does_not_become_a_domain() {
    let line = r#"PATCH /identity/v3/projects/$project {"project":{"is_domain":true}}"#;
    assert_eq!(Scene::default().call("admin", line).status, 400);
}
