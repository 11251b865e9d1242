//! Requests in a [`Scene`] that must have a certain status.

use cloud_core::fuzz::Scene;
use serde_json::{Value, json};

/// Sends `METHOD[@minor] path` with a body, and returns the response's body.
#[track_caller]
pub fn call(scene: &mut Scene, user: &str, line: &str, body: Value, status: u16) -> Value {
    let answer = scene.call(user, &format!("{line} {body}"));
    assert_eq!(answer.status, status, "{line} {body}: {}", answer.value());
    answer.value()
}

#[track_caller]
pub fn get(scene: &mut Scene, path: &str) -> Value {
    call(scene, "admin", &format!("GET@96 {path}"), Value::Null, 200)
}

#[track_caller]
pub fn id_of(resource: &Value) -> String {
    resource["id"].as_str().unwrap().to_owned()
}

/// Creates a resource of the network service as the administrator, and returns it.
#[track_caller]
pub fn create(scene: &mut Scene, kind: &str, fields: Value, status: u16) -> Value {
    call(scene, "admin", &format!("POST /network/v2.0/{kind}s"), json!({kind: fields}), status)[kind].take()
}

/// Updates a resource of the network service as the administrator, and returns it.
#[track_caller]
pub fn update(scene: &mut Scene, kind: &str, id: &str, fields: Value, status: u16) -> Value {
    let line = format!("PUT /network/v2.0/{kind}s/{id}");
    call(scene, "admin", &line, json!({kind: fields}), status)[kind].take()
}

/// Requests a server as the member, with these fields in place of the usual ones.
#[track_caller]
pub fn request_server(scene: &mut Scene, minor: u16, fields: Value, status: u16) -> Value {
    let mut server = json!({"name": "a", "flavorRef": "$flavors", "imageRef": "$images", "networks": "none"});
    server.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    call(scene, "member", &format!("POST@{minor} /compute/v2.1/servers"), json!({"server": server}), status)
}

/// Creates a server, and returns its id.
#[track_caller]
pub fn create_server(scene: &mut Scene, fields: Value) -> String {
    id_of(&request_server(scene, 94, fields, 202)["server"])
}

/// Lets the host finish what its servers wait for. It takes one step after each change.
pub fn settle(scene: &mut Scene) {
    for _ in 0..3 {
        call(scene, "admin", "POST /compute/agents/node/told", json!({}), 204);
    }
}

#[track_caller]
pub fn act(scene: &mut Scene, server: &str, action: Value, status: u16) {
    call(scene, "admin", &format!("POST@94 /compute/v2.1/servers/{server}/action"), action, status);
    settle(scene);
}
