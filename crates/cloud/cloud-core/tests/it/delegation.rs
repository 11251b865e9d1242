//! Trusts and EC2 keys give no more than was lent, and no longer.

use crate::world::World;
use http_core::Answer;
use http_core::Method::{Delete, Get, Patch, Post};
use serde_json::{Value, json};
use std::time::Duration;

const TRUSTS: &str = "/v3/OS-TRUST/trusts";

/// `alice` lends roles in her project to `bob`. `eve` is a stranger.
struct Rig {
    w: World,
    alice: String,
    bob: String,
    project: String,
    token: String,
}

impl Rig {
    fn new(members: usize) -> Rig {
        let mut w = World::new(members);
        let (alice, project) = w.user("alice", "member");
        let (bob, _) = w.user("bob", "member");
        w.user("eve", "member");
        let token = w.token("alice", "pw", Some("alice"));
        Rig { w, alice, bob, project, token }
    }

    fn body(&self, more: Value) -> Value {
        let mut trust = json!({
            "trustor_user_id": self.alice, "trustee_user_id": self.bob, "project_id": self.project,
            "impersonation": true, "roles": [{"name": "member"}],
        });
        trust.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        json!({"trust": trust})
    }

    fn trust(&mut self, more: Value) -> String {
        let body = self.body(more);
        self.w.ok(&self.token, Post, TRUSTS, body)["trust"]["id"].as_str().unwrap().to_owned()
    }

    /// At the last member, which leads only if it is alone.
    fn login(&mut self, user: &str, trust: &str) -> Answer {
        let auth =
            json!({"identity": World::password(user, "pw"), "scope": {"OS-TRUST:trust": {"id": trust}}});
        let request = self.w.request(Post, "/v3/auth/tokens", &[], &json!({"auth": auth}));
        self.w.send(self.w.members.len() - 1, request).unwrap()
    }

    fn token_of(&mut self, trust: &str) -> String {
        self.login("bob", trust).header("x-subject-token").unwrap().to_owned()
    }

    fn status(&mut self, token: &str) -> u16 {
        self.w.call(token, Get, "/image/v2/images", Value::Null).status
    }
}

#[test]
fn a_trusts_token_has_the_lent_roles_and_leads_nowhere_else() {
    let mut rig = Rig::new(1);
    for (impersonation, user) in [(true, rig.alice.clone()), (false, rig.bob.clone())] {
        let trust = rig.trust(json!({"impersonation": impersonation, "roles": [{"name": "reader"}]}));
        assert_eq!(["eve", "alice"].map(|user| rig.login(user, &trust).status), [403; 2]);

        let shown = rig.login("bob", &trust).value()["token"].take();
        assert_eq!((&shown["user"]["id"], &shown["project"]["id"]), (&json!(user), &json!(rig.project)));
        assert_eq!(
            (shown["roles"].as_array().unwrap().len(), &shown["OS-TRUST:trust"]["id"]),
            (1, &json!(trust))
        );

        let token = rig.token_of(&trust);
        assert_eq!(rig.status(&token), 200);

        for (path, body) in [
            ("/image/v2/images".to_owned(), json!({})),
            (TRUSTS.to_owned(), rig.body(json!({}))),
            (
                "/v3/auth/tokens".to_owned(),
                json!({"auth": {"identity": {"methods": ["token"], "token": {"id": token}}}}),
            ),
            (
                format!("/v3/users/{user}/application_credentials"),
                json!({"application_credential": {"name": "a"}}),
            ),
            (format!("/v3/users/{user}/credentials/OS-EC2"), json!({"tenant_id": rig.project})),
        ] {
            assert_eq!(rig.w.call(&token, Post, &path, body).status, 403, "{path}");
        }

        assert_eq!(rig.w.call(&token, Get, "/v3/credentials", Value::Null).status, 403);
    }
}

#[test]
fn nobody_lends_or_sees_what_is_not_theirs() {
    let mut rig = Rig::new(1);
    let trust = rig.trust(json!({}));
    let eve = rig.w.token("eve", "pw", Some("eve"));
    assert_eq!(rig.w.call(&eve, Post, TRUSTS, rig.body(json!({}))).status, 403);
    assert_eq!(
        rig.w.call(&rig.token, Post, TRUSTS, rig.body(json!({"roles": [{"name": "admin"}]}))).status,
        404
    );

    let role = rig.w.role("member");
    for (method, end) in [
        (Get, String::new()),
        (Get, "/roles".into()),
        (Get, format!("/roles/{role}")),
        (Delete, String::new()),
    ] {
        assert_eq!(rig.w.call(&eve, method, &format!("{TRUSTS}/{trust}{end}"), Value::Null).status, 403);
    }

    assert_eq!(rig.w.ok(&eve, Get, TRUSTS, Value::Null)["trusts"], json!([]));
    assert_eq!(
        rig.w.ok(&eve, Get, &format!("{TRUSTS}?trustor_user_id={}", rig.alice), Value::Null)["trusts"],
        json!([])
    );
}

#[test]
fn uses_are_counted_by_the_leader() {
    let mut rig = Rig::new(3);
    let trust = rig.trust(json!({"remaining_uses": 2}));
    assert_eq!(rig.login("eve", &trust).status, 403);

    let first = rig.token_of(&trust);
    rig.w.elect(1);
    assert_eq!([rig.login("bob", &trust).status, rig.login("bob", &trust).status], [201, 401]);
    assert_eq!(rig.status(&first), 200);
}

#[test]
fn a_trusts_tokens_end_with_its_time_its_roles_and_its_users() {
    for end in ["time", "role", "trust", "trustor", "trustee", "project"] {
        let mut rig = Rig::new(1);
        let expires = http_core::time::zulu(rig.w.now + Duration::from_secs(60));
        let trust = rig.trust(json!({"expires_at": expires, "impersonation": end != "trustor"}));
        let token = rig.token_of(&trust);
        let admin = rig.w.admin.clone();
        let role = rig.w.role("member");
        let alice = rig.alice.clone();
        let project = rig.project.clone();
        let off = json!({"user": {"enabled": false}});
        assert_eq!(rig.status(&token), 200);

        let (method, path, body) = match end {
            "time" => {
                rig.w.now = rig.w.now + Duration::from_secs(60);
                (Get, "/v3".to_owned(), Value::Null)
            }
            "role" => (Delete, format!("/v3/projects/{project}/users/{alice}/roles/{role}"), Value::Null),
            "trust" => (Delete, format!("{TRUSTS}/{trust}"), Value::Null),
            "trustor" => (Patch, format!("/v3/users/{alice}"), off),
            "trustee" => (Patch, format!("/v3/users/{}", rig.bob), off),
            _ => (Delete, format!("/v3/projects/{project}"), Value::Null),
        };
        rig.w.ok(&admin, method, &path, body);
        assert_eq!([rig.status(&token), rig.login("bob", &trust).status], [401; 2], "{end}");

        rig.w.now = rig.w.now + Duration::from_secs(3 * 86_400);
        rig.w.tick();
        assert!(rig.w.members[0].state().identity.trusts.is_empty(), "{end}");
    }
}

#[test]
fn ec2_keys_sign_for_their_user_and_nobody_else_reads_them() {
    let mut rig = Rig::new(1);
    let blob = json!({"access": "a", "secret": "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"}).to_string();
    let body =
        json!({"credential": {"user_id": rig.alice, "project_id": rig.project, "type": "ec2", "blob": blob}});
    let eve = rig.w.token("eve", "pw", Some("eve"));
    let admin = rig.w.admin.clone();
    assert_eq!(rig.w.call(&eve, Post, "/v3/credentials", body.clone()).status, 403);
    let id = rig.w.ok(&rig.token, Post, "/v3/credentials", body)["credential"]["id"].take();
    let path = format!("/v3/credentials/{}", id.as_str().unwrap());
    let keys = format!("/v3/users/{}/credentials/OS-EC2", rig.alice);
    for (method, path) in
        [(Get, &path), (Patch, &path), (Delete, &path), (Get, &keys), (Delete, &format!("{keys}/a"))]
    {
        assert_eq!(rig.w.call(&eve, method, path, json!({"credential": {}})).status, 403, "{path}");
    }
    assert_eq!(
        rig.w.ok(&eve, Get, &format!("/v3/credentials?user_id={}", rig.alice), Value::Null)["credentials"],
        json!([])
    );
    assert_eq!(rig.w.call(&rig.token, Patch, &path, json!({"credential": {"user_id": rig.bob}})).status, 400);

    let text = "R0VUCgoKVHVlLCAyNyBNYXIgMjAwNyAxOTozNjo0MiArMDAwMAovam9obnNtaXRoL3Bob3Rvcy9wdXBweS5qcGc=";
    let signed =
        |signature: &str| json!({"credentials": {"access": "a", "token": text, "signature": signature}});
    let right = signed("bWq2s1WEIj+Ydj0vQ697zp+IXMU=");
    assert_eq!(rig.w.post("/v3/s3tokens", right.clone())["token"]["user"]["id"], json!(rig.alice));
    assert_eq!(rig.w.call(&admin, Post, "/v3/s3tokens", signed("x")).status, 401);
    assert_eq!(rig.w.call(&eve, Post, "/v3/s3tokens", right.clone()).status, 403);

    // The day's key goes only with a right signature of version 4, and only to who asks for it.
    let text =
        "QVdTNC1ITUFDLVNIQTI1NgoyMDEzMDUyNFQwMDAwMDBaCjIwMTMwNTI0L3VzLWVhc3QtMS9zMy9hd3M0X3JlcXVlc3QKMA==";
    let signature = "67506908dfd24e42ad4753ad3e52e5e647c511145f1ac34e69bce741abd44726";
    let mut v4 = json!({"credentials": {"access": "a", "token": text, "signature": signature}});
    let key = "27iTrMAQlkkY8f1DOt2Hxw6LDba+MMH76v76Xsa6g3g=";
    assert_eq!(rig.w.post("/v3/s3tokens?signing_key", v4.clone())["token"]["signing_key"], key);
    assert_eq!(rig.w.post("/v3/s3tokens", v4.clone())["token"].get("signing_key"), None);
    assert_eq!(rig.w.post("/v3/s3tokens?signing_key", right.clone())["token"].get("signing_key"), None);
    v4["credentials"]["signature"] = json!("0");
    assert_eq!(rig.w.call(&admin, Post, "/v3/s3tokens?signing_key", v4).status, 401);

    rig.w.ok(&admin, Delete, &format!("/v3/users/{}", rig.alice), Value::Null);
    assert_eq!(rig.w.call(&admin, Post, "/v3/s3tokens", right).status, 404);
}

#[test]
fn only_an_administrator_makes_ec2_keys_for_a_project_in_which_their_user_has_no_role() {
    let mut rig = Rig::new(1);
    let (_, other) = rig.w.user("carol", "member");
    let admin = rig.w.admin.clone();
    let keys = format!("/v3/users/{}/credentials/OS-EC2", rig.alice);

    let blob = json!({"access": "a", "secret": "s"}).to_string();
    let of = |project: &str| json!({"credential": {"user_id": rig.alice, "project_id": project, "type": "ec2", "blob": blob}});
    let own = rig.w.ok(&rig.token, Post, "/v3/credentials", of(&rig.project))["credential"]["id"].take();
    for (method, path, body) in [
        (Post, keys.clone(), json!({"tenant_id": other})),
        (Post, "/v3/credentials".to_owned(), of(&other)),
        (
            Patch,
            format!("/v3/credentials/{}", own.as_str().unwrap()),
            json!({"credential": {"project_id": other}}),
        ),
    ] {
        assert_eq!(rig.w.call(&rig.token, method, &path, body).status, 403, "{path}");
    }

    assert_eq!(rig.w.call(&admin, Post, &keys, json!({"tenant_id": other})).status, 201);
}
