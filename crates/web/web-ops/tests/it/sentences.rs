//! Lines of the audit log as sentences.

use serde_json::{Value, json};
use web_ops::Sentence;

fn read(request: &str, mut line: Value) -> String {
    let mut words = request.split(' ');
    for key in ["method", "path", "action"] {
        line[key] = words.next().into();
    }
    let Sentence { text, name } = Sentence::of_request(&line);
    format!("{text} {name}").trim_end().to_owned()
}

#[test]
fn a_request_reads_as_a_sentence() {
    let volumes = format!("/volume/v3/{}/volumes", "0f".repeat(16));
    for (request, expected) in [
        ("POST /network/v2.0/networks", "created network N"),
        ("POST /network/v2.0/floatingips", "created floating IP N"),
        ("PUT /network/v2.0/qos/policies/1", "changed policy N"),
        ("DELETE /network/v2.0/security-groups/1", "deleted security group N"),
        ("PUT /network/v2.0/routers/1/add_router_interface", "connected a subnet to router N"),
        ("POST /compute/v2.1/servers/1/action os-stop", "stopped server N"),
        ("POST /compute/v2.1/servers/1/action os-stop,rebuild", "ran os-stop,rebuild on server N"),
        ("DELETE /compute/v2.1/servers/1/tags/file", "changed the tags of server N"),
        ("PUT /compute/v2.1/os-quota-sets/1", "changed the quotas of project N"),
        ("POST /backup/v1/restores", "began a restore of N"),
        ("POST /backup/v1/runs", "began a backup of N"),
        ("POST /compute/servers/1/clone", "cloned server N"),
        ("PUT /compute/servers/1/cds/sda", "changed a CD of server N"),
        ("POST /compute/hosts/1/drain", "drained host N"),
        ("PUT /image/v2/images/1/file", "uploaded image N"),
        (&format!("POST {volumes}/1/action os-extend"), "extended volume N"),
        ("PUT /v3/projects/1/users/2/roles/3", "changed the roles of project N"),
        ("POST /identity/v3/users/1/password", "changed the password of user N"),
    ] {
        assert_eq!(read(request, json!({"status": 202, "name": "N"})), expected);
    }
}

#[test]
fn a_change_of_the_cluster_reads_as_its_action() {
    let read = |action: &str, status: u16| {
        let path = "/dashboard/manage/stores/new-s3";
        Sentence::of_request(&json!({"method": "POST", "path": path, "action": action, "status": status}))
            .text
    };

    assert_eq!(read("add store", 200), "added store");
    assert_eq!(read("run schedule", 200), "ran schedule");
    assert_eq!(read("test alert target", 502), "tried to test alert target");
}

#[test]
fn a_change_without_success_was_only_tried_and_an_id_stands_for_a_missing_name() {
    let networks = "POST /network/v2.0/networks";
    assert_eq!(read(networks, json!({"status": 201, "id": "1"})), "created network 1");
    assert_eq!(read(networks, json!({"status": 409})), "tried to create network");
    assert_eq!(read("DELETE /image/v2/images/1", json!({"status": null})), "tried to delete image 1");
    assert_eq!(read("POST /", json!({"status": 404})), "tried to change the cloud");
}
