//! Three members: any of them takes a change, and a change is made once, whoever goes away.

use crate::world::World;
use http_core::Method;
use replica::Event;
use serde_json::{Value, json};

fn names(w: &mut World, member: usize) -> Vec<String> {
    let headers = [("x-auth-token", w.admin.clone())];
    let headers = [(headers[0].0, headers[0].1.as_str())];
    let request = w.request(Method::Get, "/v3/users", &headers, &Value::Null);
    let users = w.send(member, request).unwrap().value();
    users["users"].as_array().unwrap().iter().map(|u| u["name"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn every_member_takes_changes_and_shows_them() {
    let mut w = World::new(3);
    let token = w.admin.clone();
    let body = json!({"user": {"name": "u", "password": "p"}});
    let request = w.request(Method::Post, "/v3/users", &[("x-auth-token", &token)], &body);
    assert_eq!(w.send(2, request).unwrap().status, 201);

    for member in 0..3 {
        assert!(names(&mut w, member).contains(&"u".to_owned()), "member {member}");
    }
}

#[test]
fn a_change_whose_answer_was_lost_with_the_leader_is_not_made_twice() {
    let mut w = World::new(3);
    let token = w.admin.clone();
    let body = json!({"project": {"name": "once"}});
    let request = w.request(Method::Post, "/v3/projects", &[("x-auth-token", &token)], &body);
    w.mute = true;
    assert!(w.send(1, request).is_none());
    w.mute = false;

    // (It was made. To make it again would be a conflict.)
    w.elect(2);
    let answer = w.late().expect("the next leader knows the answer");
    assert_eq!((answer.status, &answer.value()["project"]["name"]), (201, &json!("once")));
}

#[test]
fn a_client_that_names_its_request_may_ask_again() {
    let mut w = World::new(1);
    let token = w.admin.clone();
    let mut call = |key: &str, name: &str| {
        let headers = [("x-auth-token", token.as_str()), ("idempotency-key", key)];
        let request =
            w.request(Method::Post, "/v3/regions", &headers, &json!({"region": {"description": name}}));
        w.send(0, request).unwrap().value()["region"]["id"].as_str().unwrap().to_owned()
    };

    let first = call("1", "x");
    assert_eq!(call("1", "x"), first);
    assert!(call("2", "x") != first && call("1", "y") != first);
}

#[test]
fn without_a_majority_nothing_is_answered_and_later_everything() {
    let mut w = World::new(1);
    let token = w.admin.clone();
    w.event(0, Event::Readable(false));

    let request = w.request(Method::Get, "/v3/users", &[("x-auth-token", &token)], &Value::Null);
    assert!(w.send(0, request).is_none());
    w.event(0, Event::Readable(true));
    assert_eq!(w.late().unwrap().status, 200);
}
