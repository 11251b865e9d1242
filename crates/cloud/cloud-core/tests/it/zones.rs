//! Availability zones and aggregates: what placed a server still holds after they change.

use crate::requests::{act, call, create_server, get, settle};
use cloud_core::fuzz::Scene;
use serde_json::{Value, json};

const AGGREGATE: &str = "/compute/v2.1/os-aggregates/$os-aggregates";

#[track_caller]
fn change(scene: &mut Scene, action: Value, status: u16) {
    call(scene, "admin", &format!("POST {AGGREGATE}/action"), action, status);
}

#[track_caller]
fn set_metadata(scene: &mut Scene, metadata: Value, status: u16) {
    change(scene, json!({"set_metadata": {"metadata": metadata}}), status);
}

/// The only host is in the zone `east`.
fn with_zone() -> Scene {
    let mut scene = Scene::default();
    set_metadata(&mut scene, json!({"availability_zone": "east"}), 200);
    change(&mut scene, json!({"add_host": {"host": "node"}}), 200);
    scene
}

fn show(scene: &mut Scene, server: &str) -> Value {
    get(scene, &format!("/compute/v2.1/servers/{server}"))["server"].take()
}

#[test]
fn a_null_zone_at_unshelve_unpins_the_server() {
    let scene = &mut with_zone();
    let server = create_server(scene, json!({"availability_zone": "east"}));

    for (arguments, pinned) in
        [(Value::Null, json!("east")), (json!({"availability_zone": null}), Value::Null)]
    {
        act(scene, &server, json!({"shelve": null}), 202);
        act(scene, &server, json!({"unshelve": arguments}), 202);
        assert_eq!(show(scene, &server)["pinned_availability_zone"], pinned);
    }
}

#[test]
fn a_zone_with_servers_keeps_its_name() {
    let scene = &mut with_zone();
    let rename = |zone: Value| json!({"aggregate": {"availability_zone": zone}});

    for zone in [json!("west"), Value::Null] {
        call(scene, "admin", &format!("PUT {AGGREGATE}"), rename(zone.clone()), 400);
        set_metadata(scene, json!({"availability_zone": zone}), 400);
    }
    call(scene, "admin", &format!("PUT {AGGREGATE}"), rename(json!("east")), 200);

    change(scene, json!({"remove_host": {"host": "node"}}), 200);
    call(scene, "admin", &format!("PUT {AGGREGATE}"), rename(json!("west")), 200);
}

/// Release 0.4 allowed the renaming, after which no host was in the zone of the pinned servers.
#[test]
fn a_zone_that_was_renamed_under_its_servers_gets_its_name_back() {
    let mut scene = with_zone();
    let server = create_server(&mut scene, json!({"availability_zone": "east"}));
    let scene = &mut scene.with_change(|state| {
        let mut aggregate =
            state.compute.aggregates.iter().find(|a| a.zone() == Some("east")).unwrap().clone();
        aggregate.metadata.insert("availability_zone".into(), "west".into());
        state.compute.aggregates.put(aggregate);
    });
    let rename = |zone: &str| json!({"aggregate": {"availability_zone": zone}});

    call(scene, "admin", &format!("PUT {AGGREGATE}"), rename("north"), 400);
    call(scene, "admin", &format!("PUT {AGGREGATE}"), rename("east"), 200);
    call(scene, "admin", &format!("PUT {AGGREGATE}"), rename("west"), 400);

    act(scene, &server, json!({"shelve": null}), 202);
    act(scene, &server, json!({"unshelve": null}), 202);
    assert_eq!(show(scene, &server)["status"], "ACTIVE");
}

#[test]
fn metadata_cannot_give_a_zone_a_name_that_creation_refuses() {
    let scene = &mut Scene::default();
    for zone in ["", " ", "a:b"] {
        set_metadata(scene, json!({"availability_zone": zone}), 400);
    }
}

#[test]
fn a_host_stays_in_the_zone_that_its_servers_are_pinned_to() {
    let scene = &mut with_zone();
    let remove_host = json!({"remove_host": {"host": "node"}});
    let server = create_server(scene, json!({"availability_zone": "east"}));
    change(scene, remove_host.clone(), 409);

    call(scene, "member", &format!("DELETE /compute/v2.1/servers/{server}"), Value::Null, 204);
    settle(scene);
    change(scene, remove_host, 200);

    create_server(scene, json!({"availability_zone": "nova"}));
    change(scene, json!({"add_host": {"host": "node"}}), 409);
}

#[test]
fn a_flavors_specs_match_lists_and_have_operators() {
    for (key, requirement, status) in [
        ("disk", "nvme", "ACTIVE"),
        ("disk", "ssd, nvme", "ACTIVE"),
        ("disk", "hdd", "ERROR"),
        ("speed", ">= 5", "ACTIVE"),
        ("speed", ">= 25", "ERROR"),
        ("speed", "<or> 25 <or> 10", "ACTIVE"),
    ] {
        let scene = &mut Scene::default();
        set_metadata(scene, json!({"disk": "ssd, nvme", "speed": "10"}), 200);
        change(scene, json!({"add_host": {"host": "node"}}), 200);
        let specs = json!({"extra_specs": {format!("aggregate_instance_extra_specs:{key}"): requirement}});
        call(scene, "admin", "POST /compute/v2.1/flavors/$flavors/os-extra_specs", specs, 200);

        let server = create_server(scene, json!({}));
        let shown = show(scene, &server);
        assert_eq!(shown["status"], status, "{key}={requirement}");
    }
}
