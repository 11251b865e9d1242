//! Logging in: what it costs, what it gives, and when it ends.

use crate::world::World;
use cloud_core::{CloudEvent, Options};
use http_core::Method::{Delete, Get, Patch, Post, Put};
use replica::Event;
use serde_json::{Value, json};
use std::time::Duration;

fn status(w: &mut World, token: &str) -> u16 {
    w.call(token, Get, "/v3/auth/projects", Value::Null).status
}

#[test]
fn a_password_is_hashed_once_for_many_logins() {
    let mut w = World::new(1);
    let before = w.hashed;
    for _ in 0..10 {
        w.token("admin", "secret", Some("admin"));
    }
    assert_eq!(w.hashed, before, "it is known already");

    for _ in 0..2 {
        assert_eq!(w.login(World::password("admin", "wrong"), Value::Null).status, 401);
    }
    assert_eq!(w.hashed, before + 2, "a wrong one never is");
}

#[test]
fn a_full_queue_of_hashes_tells_no_guess_from_the_right_password() {
    let mut w = World::new(1);
    w.user("u", "member");
    w.token("u", "pw", None);
    w.is_hashing_stuck = true;

    let mut login = |name, password: &str| {
        let body = json!({"auth": {"identity": World::password(name, password)}});
        let request = w.request(Post, "/v3/auth/tokens", &[], &body);
        w.send(0, request).map(|answer| answer.status)
    };

    let first_answer = (0..1000).find_map(|n| login("u", &format!("guess {n}")));
    assert_eq!(first_answer, Some(503));
    assert_eq!(login("u", "pw"), Some(503));
    assert_eq!(login("admin", "secret"), Some(201), "other users go on");
}

/// The status of a login of `u`, unless it waits.
fn login_from(w: &mut World, address: &str, password: &str) -> Option<u16> {
    let body = json!({"auth": {"identity": World::password("u", password)}});
    let request = w.request(Post, "/v3/auth/tokens", &[(http_core::CLIENT_HEADER, address)], &body);
    w.send(0, request).map(|answer| answer.status)
}

#[test]
fn a_flood_of_wrong_passwords_keeps_out_only_its_own_address() {
    let w = &mut World::new(1);
    w.user("u", "member");
    assert_eq!(login_from(w, "192.0.2.1", "pw"), Some(201));

    w.is_hashing_stuck = true;
    let first_answer = (0..1000).find_map(|n| login_from(w, "203.0.113.9", &format!("guess {n}")));
    assert_eq!(first_answer, Some(503));
    assert_eq!(login_from(w, "203.0.113.9", "pw"), Some(503), "a right guess costs a hash, too");
    assert_eq!(login_from(w, "192.0.2.1", "pw"), Some(201));

    w.is_hashing_stuck = false;
    assert_eq!(login_from(w, "192.0.2.2", "pw"), Some(201), "also from a new address");
}

#[test]
fn strangers_share_a_lock_out_that_spares_the_users_own_addresses() {
    let mut options = Options::default();
    options.passwords.lockout_failure_attempts = Some(3);
    let w = &mut World::with(1, options);
    w.user("u", "member");
    assert_eq!(login_from(w, "192.0.2.1", "pw"), Some(201));

    for n in 1..=3 {
        assert_eq!(login_from(w, &format!("203.0.113.{n}"), "guess"), Some(401));
    }
    assert_eq!(login_from(w, "203.0.113.4", "pw"), Some(401));
    assert_eq!(login_from(w, "192.0.2.1", "pw"), Some(201));
    assert_eq!(login_from(w, "203.0.113.4", "pw"), Some(401), "the user's login gives no new guesses");

    for _ in 0..3 {
        assert_eq!(login_from(w, "192.0.2.1", "guess"), Some(401));
    }
    assert_eq!(login_from(w, "192.0.2.1", "pw"), Some(401), "its own address has as few tries");
}

#[test]
fn whatever_is_wrong_sounds_and_costs_the_same() {
    let mut options = Options::default();
    options.passwords.lockout_failure_attempts = Some(3);
    let mut w = World::with(1, options);
    let (user, _) = w.user("u", "member");
    w.user("off", "member");

    let off = w.ok(&w.admin.clone(), Get, "/v3/users?name=off", Value::Null)["users"][0]["id"].clone();
    w.ok(
        &w.admin.clone(),
        Patch,
        &format!("/v3/users/{}", off.as_str().unwrap()),
        json!({"user": {"enabled": false}}),
    );

    let mut output = Vec::new();
    let mut tries = vec![("nobody", "x"), ("off", "pw"), ("u", "1"), ("u", "2"), ("u", "3")];

    // Locked out: the right one is wrong, too (CVE-2021-38155 told the difference).
    tries.extend([("u", "pw"), ("u", "4")]);
    for (name, password) in tries {
        let before = w.hashed;
        let a = w.login(World::password(name, password), Value::Null);
        assert_eq!(w.hashed, before + 1, "{name} {password}");
        output.push((a.status, a.body));
    }

    output.dedup();
    assert_eq!((output.len(), output[0].0), (1, 401), "{output:?}");
    w.now = w.now + Duration::from_secs(1801);
    assert_eq!(w.login(World::password("u", "pw"), Value::Null).status, 201);
    assert!(!user.is_empty());
}

#[test]
fn a_token_ends_with_its_time_its_user_its_project_and_its_role() {
    let mut w = World::new(1);
    let (user, project) = w.user("u", "member");
    let admin = w.admin.clone();
    let role = w.role("member");
    let token = |w: &mut World| w.token("u", "pw", Some("u"));

    // A role that is taken away.
    let t = token(&mut w);
    let grant = format!("/v3/projects/{project}/users/{user}/roles/{role}");
    w.ok(&admin, Delete, &grant, Value::Null);
    assert_eq!(status(&mut w, &t), 401);
    w.ok(&admin, Put, &grant, Value::Null);

    // Tokens from before stay void when it is enabled again.
    for path in [format!("/v3/users/{user}"), format!("/v3/projects/{project}")] {
        let t = token(&mut w);
        assert_eq!(status(&mut w, &t), 200);
        let what = if path.contains("users") { "user" } else { "project" };
        for enabled in [false, true] {
            w.ok(&admin, Patch, &path, json!({what: {"enabled": enabled}}));
            assert_eq!(status(&mut w, &t), 401, "{path} {enabled}");
        }
    }

    // Its own password.
    let t = token(&mut w);
    let change = json!({"user": {"original_password": "pw", "password": "new"}});
    assert_eq!(w.call("", Post, &format!("/v3/users/{user}/password"), change).status, 204);
    assert_eq!(status(&mut w, &t), 401);
    assert_eq!(w.login(World::password("u", "pw"), Value::Null).status, 401);

    // Taken back, and nothing but it.
    let one = w.token("u", "new", None);
    let two = w.token("u", "new", None);
    let request = w.request(
        Delete,
        "/v3/auth/tokens",
        &[("x-auth-token", &two), ("x-subject-token", &one)],
        &Value::Null,
    );

    assert_eq!(w.send(0, request).unwrap().status, 204);
    assert_eq!((status(&mut w, &one), status(&mut w, &two)), (401, 200));
    w.now = w.now + Duration::from_secs(3600);
    assert_eq!(status(&mut w, &two), 401);

    // Nobody keeps a revocation longer than the token would have lived.
    w.event(0, Event::Own(CloudEvent::Tick([1; 32])));
}

#[test]
fn keys_change_and_tokens_live_on() {
    let mut w = World::new(1);
    let mut t = w.token("admin", "secret", Some("admin"));
    for day in 0..10 {
        w.now = w.now + Duration::from_secs(86_400 - 1800);
        t = w.token("admin", "secret", Some("admin"));
        w.now = w.now + Duration::from_secs(1800);
        w.event(0, Event::Own(CloudEvent::Tick([day; 32])));
        assert_eq!(status(&mut w, &t), 200, "day {day}");
    }

    assert_eq!(status(&mut w, &t), 200);
}

#[test]
fn a_token_is_checked_without_a_hash_by_any_member_alone() {
    let mut w = World::new(3);
    w.user("u", "member");
    let token = w.token("u", "pw", Some("u"));
    let before = w.hashed;

    // No answer of the leader would arrive.
    w.mute = true;
    let request = w.request(Get, "/v3/auth/system", &[("x-auth-token", &token)], &Value::Null);
    assert_eq!(w.send(1, request).map(|answer| answer.status), Some(200));
    assert_eq!(w.hashed, before);
}

/// Debian's `heat.conf` has `user_domain_name = default`.
#[test]
fn the_default_domain_is_found_by_its_name_in_lower_case() {
    let mut w = World::new(1);
    let mut status = |domain: &str| {
        let user = json!({"name": "admin", "domain": {"name": domain}, "password": "secret"});
        let scope = json!({"project": {"name": "admin", "domain": {"name": domain}}});
        w.login(json!({"methods": ["password"], "password": {"user": user}}), scope).status
    };
    assert_eq!(["Default", "default", "other"].map(&mut status), [201, 201, 401]);
}
