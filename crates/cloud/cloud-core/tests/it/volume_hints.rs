//! Scheduler hints of volumes. cinder-csi sends them for a claim's `affinity` and `anti-affinity`.

use crate::backends::{add, backend, host, report};
use crate::volumes::{Client, world};
use crate::world::World;
use http_core::Method::{Get, Post};
use serde_json::{Value, json};

/// A cloud with the backends `ceph` and `big`, and a volume on `big`, which has more free space.
fn two_backends() -> (World, Client, String) {
    let mut w = world(1);
    let client = Client::new(&mut w, "c");
    add(&mut w, &[backend("big", "big")]);
    report(&mut w, "ceph", Some(9));
    report(&mut w, "big", Some(900));

    let volume = client.volume(&mut w, json!({"size": 1}));
    assert_eq!(host(&mut w, &volume), "loligo@big#big");
    (w, client, volume)
}

fn create(w: &mut World, client: &Client, hints: &Value) -> (u16, Value) {
    let path = format!("/volume/v3/{}/volumes", client.project);
    let body = json!({"volume": {"size": 1}, "OS-SCH-HNT:scheduler_hints": hints});
    let answer = w.call(&client.token, Post, &path, body);
    (answer.status, answer.value())
}

#[track_caller]
fn place(w: &mut World, client: &Client, hints: Value) -> String {
    let (status, body) = create(w, client, &hints);
    assert_eq!(status, 202, "{body}");
    body["volume"]["id"].as_str().unwrap().to_owned()
}

#[test]
fn hints_keep_a_volume_with_others_or_apart() {
    let (mut w, client, first) = two_backends();

    let apart = place(&mut w, &client, json!({"different_host": [first]}));
    assert_eq!(host(&mut w, &apart), "loligo@ceph#ceph");

    for (hints, expected) in [
        (json!({"same_host": [apart]}), "loligo@ceph#ceph"),
        (json!({"same_host": apart}), "loligo@ceph#ceph"),
        (json!({"same_host": [first, apart], "different_host": first}), "loligo@ceph#ceph"),
        (json!({"same_host": [], "query": "", "local_to_instance": null}), "loligo@big#big"),
        (Value::Null, "loligo@big#big"),
    ] {
        let volume = place(&mut w, &client, hints.clone());
        assert_eq!(host(&mut w, &volume), expected, "{hints}");
    }

    for key in ["scheduler_hints", "OS-SCH-HNT:scheduler_hints"] {
        let inside = client.volume(&mut w, json!({"size": 1, key: {"same_host": apart}}));
        assert_eq!(host(&mut w, &inside), "loligo@ceph#ceph", "{key}");
    }
}

#[test]
fn hints_that_cannot_be_followed_are_refused() {
    let (mut w, client, first) = two_backends();
    let stranger = Client::new(&mut w, "stranger");
    let foreign = stranger.volume(&mut w, json!({"size": 1}));

    for (hints, expected, cause) in [
        (json!({"same_host": [first], "different_host": [first]}), 400, "scheduler hints"),
        (json!({"different_host": [foreign]}), 404, foreign.as_str()),
        (json!({"same_host": [7]}), 400, "same_host"),
        (json!({"local_to_instance": first}), 501, "local_to_instance"),
        (json!("apart"), 400, "scheduler_hints"),
    ] {
        let (status, body) = create(&mut w, &client, &hints);
        assert_eq!(status, expected, "{hints}: {body}");
        assert!(body.to_string().contains(cause), "{hints}: {body}");
    }

    let listed = client.ok(&mut w, Get, "volumes", Value::Null);
    assert_eq!(listed["volumes"].as_array().unwrap().len(), 1);
}
