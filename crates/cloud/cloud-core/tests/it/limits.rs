//! The limits of rate and nesting, as each service words them.

use crate::world::World;
use cloud_core::Options;
use cloud_core::fuzz::Scene;
use http_core::Method;
use serde_json::{Value, json};
use std::time::Duration;

#[test]
fn a_user_who_asks_too_often_must_wait_and_others_need_not() {
    let mut w = World::with(1, Options { rate_limit_per_user: 2, ..Options::default() });
    let call = |w: &mut World, token: &str, method, path: &str, body: Value| {
        let request = w.request(method, path, &[("x-auth-token", token)], &body);
        w.send(0, request).unwrap()
    };

    let admin = w.admin.clone();
    let [eager, calm] = ["eager", "calm"].map(|name| {
        call(&mut w, &admin, Method::Post, "/v3/users", json!({"user": {"name": name, "password": "p"}}));
        w.token(name, "p", None)
    });

    let admitted = |w: &mut World, token: &str| {
        (0..100)
            .filter(|_| call(w, token, Method::Get, "/v3/auth/projects", Value::Null).status == 200)
            .count()
    };
    assert_eq!([admitted(&mut w, &eager), admitted(&mut w, &calm), admitted(&mut w, &admin)], [20, 20, 100]);

    for (path, key) in [("/compute/v2.1/servers", "overLimit"), ("/network/v2.0/ports", "NeutronError")] {
        let answer = call(&mut w, &eager, Method::Get, path, Value::Null);
        assert_eq!((answer.status, answer.header("retry-after")), (429, Some("1")));
        assert!(answer.value()[key]["message"].as_str().unwrap().contains("2 requests a second"));
    }

    w.now = w.now + Duration::from_secs(1);
    assert_eq!(admitted(&mut w, &eager), 2);
}

#[test]
fn a_body_that_nests_too_deeply_is_refused() {
    let mut scene = Scene::default();
    let mut create = |depth: usize| {
        let extra = format!("{}{}", "[".repeat(depth - 2), "]".repeat(depth - 2));
        scene.call(
            "admin",
            &format!(r#"POST /identity/v3/users {{"user":{{"name":"u{depth}","extra":{extra}}}}}"#),
        )
    };
    assert_eq!(create(32).status, 201);

    for depth in [33, 50_000] {
        let error = create(depth).value()["error"].take();
        assert_eq!(error["message"], "The request's body is nested more than 32 levels deep.");
    }
}
