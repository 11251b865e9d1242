//! Each option of `[security_compliance]` takes effect, and each option of a user lifts its rule.

use crate::world::World;
use cloud_core::Options;
use http_core::Method::{Get, Patch, Post};
use serde_json::{Value, json};
use std::time::Duration;

/// A cloud with the user `u`, whose password is `pw`.
struct Rig {
    w: World,
    path: String,
}

impl Rig {
    fn new(rules: &[(&str, &str)]) -> Rig {
        let mut options = Options::default();
        rules.iter().for_each(|(key, value)| options.passwords.set(key, value).unwrap());
        let mut w = World::with(1, options);
        let path = format!("/v3/users/{}", w.user("u", "member").0);
        Rig { w, path }
    }

    fn login(&mut self, password: &str) -> u16 {
        self.w.login(World::password("u", password), Value::Null).status
    }

    fn change(&mut self, old: &str, new: &str) -> u16 {
        let body = json!({"user": {"original_password": old, "password": new}});
        self.w.call("", Post, &format!("{}/password", self.path), body).status
    }

    fn update(&mut self, user: Value) -> u16 {
        let admin = self.w.token("admin", "secret", Some("admin"));
        self.w.call(&admin, Patch, &self.path, json!({"user": user})).status
    }

    fn pass_days(&mut self, days: u64) {
        self.w.now = self.w.now + Duration::from_secs(days * 86_400);
    }
}

#[test]
fn only_wrong_passwords_in_a_row_lock_a_user_out_until_an_administrator_lifts_it() {
    let mut rig = Rig::new(&[("lockout_failure_attempts", "2")]);
    assert_eq!(["pw", "x", "pw", "x", "pw"].map(|p| rig.login(p)), [201, 401, 201, 401, 201]);
    assert_eq!(["x", "x", "pw"].map(|p| rig.login(p)), [401; 3]);

    rig.update(json!({"enabled": true}));
    assert_eq!(["x", "pw", "x", "x", "pw"].map(|p| rig.login(p)), [401, 201, 401, 401, 401]);
    rig.update(json!({"options": {"ignore_lockout_failure_attempts": true}}));
    assert_eq!(["x", "x", "pw"].map(|p| rig.login(p)), [401, 401, 201]);
}

#[test]
fn a_password_expires_and_can_then_only_be_changed() {
    let mut rig = Rig::new(&[("password_expires_days", "10")]);
    let expiring = rig.w.ok(
        &rig.w.admin.clone(),
        Get,
        "/v3/users?password_expires_at=lt:2030-01-01T00:00:00Z",
        Value::Null,
    );
    assert_eq!(expiring["users"].as_array().unwrap().len(), 1);

    rig.pass_days(9);
    assert_eq!(rig.login("pw"), 201);
    rig.pass_days(1);
    assert_eq!([rig.login("pw"), rig.change("pw", "new"), rig.login("new")], [401, 204, 201]);

    rig.pass_days(10);
    for (option, status) in [(json!(true), 201), (Value::Null, 401)] {
        rig.update(json!({"options": {"ignore_password_expiry": option}}));
        assert_eq!(rig.login("new"), status);
    }
}

#[test]
fn an_administrators_password_is_changed_at_its_first_use() {
    let mut rig = Rig::new(&[("change_password_upon_first_use", "true"), ("minimum_password_age", "1")]);
    assert_eq!(
        [rig.login("pw"), rig.change("pw", "a"), rig.login("a"), rig.change("a", "b")],
        [401, 204, 201, 400]
    );

    rig.pass_days(1);
    assert_eq!([rig.change("a", "b"), rig.update(json!({"password": "c"})), rig.login("c")], [204, 200, 401]);
    rig.update(json!({"password": "d", "options": {"ignore_change_password_upon_first_use": true}}));
    assert_eq!(rig.login("d"), 201);
}

#[test]
fn a_user_repeats_no_recent_password_and_nobody_sets_a_weak_one() {
    let rules =
        [("unique_last_password_count", "2"), ("password_regex", "..+"), ("lockout_failure_attempts", "1")];
    let mut rig = Rig::new(&rules);
    let changes = [("pw", "pw"), ("pw", "a"), ("pw", "aa"), ("aa", "pw"), ("aa", "bb"), ("bb", "pw")];
    assert_eq!(changes.map(|(old, new)| rig.change(old, new)), [400, 400, 204, 400, 204, 204]);
    assert_eq!(["a", "pw"].map(|password| rig.update(json!({"password": password}))), [400, 200]);
    rig.update(json!({"options": {"lock_password": true}}));
    assert_eq!(rig.change("pw", "cc"), 400);
}

#[test]
fn format_level_1_refuses_what_it_cannot_hold() {
    let mut options = Options::default();
    options.passwords.password_expires_days = Some(1);

    let mut w = World::on(1, options, |keys| drop(keys.remove(replica::level::KEY)));
    let admin = w.admin.clone();
    let id = w.post("/v3/users", json!({"user": {"name": "u"}}))["user"]["id"].take();
    for (path, body) in [
        ("/v3/users", json!({"user": {"name": "v", "password": "pw"}})),
        ("/v3/users", json!({"user": {"name": "v", "options": {"lock_password": true}}})),
        ("/v3/credentials", json!({"credential": {"user_id": id, "type": "cert", "blob": ""}})),
        (
            "/v3/OS-TRUST/trusts",
            json!({"trust": {"trustor_user_id": id, "trustee_user_id": id, "impersonation": true}}),
        ),
        ("/v3/registered_limits", json!({"registered_limits": []})),
        ("/image/v2/metadefs/namespaces", json!({"namespace": "n"})),
    ] {
        assert_eq!(w.call(&admin, Post, path, body).status, 409, "{path}");
    }
}
