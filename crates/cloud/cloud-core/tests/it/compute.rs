//! Compute's older forms (proxies, paths, headers), and its answers that need no host.

use cloud_core::compute::DiskJob;
use cloud_core::fuzz::Scene;
use serde_json::{Value, json};

const V2_1: &str = "/compute/v2.1";

/// A member's request below `/v2.1`, which must get this status.
#[track_caller]
fn call(scene: &mut Scene, method: &str, rest: &str, status: u16) -> Value {
    let answer = scene.call("member", &format!("{method} {V2_1}/{rest}"));
    assert_eq!(answer.status, status, "{method} {rest}: {}", String::from_utf8_lossy(&answer.body));
    answer.value()
}

/// Lets the host take the steps of a task.
fn settle(scene: &mut Scene) {
    for _ in 0..5 {
        scene.call("admin", "POST /compute/agents/node/told {}");
    }
}

#[track_caller]
fn act(scene: &mut Scene, method: &str, server: &str, action: Value, status: u16) {
    call(scene, method, &format!("servers/{server}/action {action}"), status);
    settle(scene);
}

fn from_volume(volume: &str) -> String {
    let disk = json!({"source_type": "volume", "uuid": volume, "boot_index": 0});
    let server =
        json!({"name": "a", "flavorRef": "$large", "networks": "none", "block_device_mapping_v2": [disk]});
    format!("servers {}", json!({"server": server}))
}

#[test]
fn the_proxies_end_with_their_microversion() {
    let mut scene = Scene::default();
    for (path, last) in [("os-floating-ips", 35), ("images", 35), ("images/$images/metadata", 38)] {
        call(&mut scene, &format!("GET@{last}"), path, 200);
        call(&mut scene, &format!("GET@{}", last + 1), path, 404);
    }
}

#[test]
fn an_id_cannot_lead_a_proxy_to_another_route() {
    let mut scene = Scene::default();
    for path in ["os-volumes/summary", "images/$images%2Fmembers", "os-networks/$networks%3Ffields=id"] {
        call(&mut scene, "GET@1", path, 404);
    }
}

#[test]
fn an_images_metadata_are_its_properties_and_nothing_else() {
    let mut scene = Scene::default();
    let replaced = call(&mut scene, "PUT@1", r#"images/$queued/metadata {"metadata":{"a":"b"}}"#, 200);
    assert_eq!(replaced, json!({"metadata": {"a": "b"}}));

    let image = scene.call("member", "GET /image/v2/images/$queued").value();
    assert_eq!((&image["a"], &image["k"]), (&json!("b"), &Value::Null));
    call(&mut scene, "POST@1", r#"images/$queued/metadata {"metadata":{"visibility":"community"}}"#, 400);
    call(&mut scene, "POST@1", r#"images/$public/metadata {"metadata":{"a":"b"}}"#, 403);
    call(&mut scene, "DELETE@1", "images/$public", 403);
}

#[test]
fn a_proxy_keeps_to_the_quota_of_its_service() {
    let mut scene = Scene::default();
    scene.call("admin", r#"PUT /network/v2.0/quotas/$project {"quota":{"floatingip":1}}"#);
    call(&mut scene, "POST@1", r#"os-floating-ips {"pool":"$external"}"#, 403);
    call(&mut scene, "POST@1", r#"os-volumes {"volume":{"size":100000}}"#, 403);
}

#[test]
fn a_floating_address_comes_to_a_server_and_goes() {
    let mut scene = Scene::default();
    let show =
        |scene: &mut Scene| call(scene, "GET@1", "os-floating-ips/$floatingips", 200)["floating_ip"].take();
    let own = json!({"address": show(&mut scene)["ip"]});
    let foreign = scene.call("stranger", "GET /network/v2.0/floatingips/^floatingips").value();
    let foreign = json!({"address": foreign["floatingip"]["floating_ip_address"]});
    act(&mut scene, "POST@1", "$servers", json!({"addFloatingIp": foreign}), 404);
    act(&mut scene, "POST@1", "$servers", json!({"addFloatingIp": own}), 202);
    assert_eq!(show(&mut scene)["instance_id"], scene.names["$servers"]);

    act(&mut scene, "POST@1", "$servers", json!({"removeFloatingIp": own}), 202);
    assert_eq!(show(&mut scene)["fixed_ip"], Value::Null);
    act(&mut scene, "POST@1", "$servers", json!({"removeFloatingIp": own}), 409);
}

#[test]
fn a_fixed_address_comes_to_a_server_and_goes() {
    let mut scene = Scene::default();
    let addresses = |scene: &mut Scene| call(scene, "GET", "servers/$servers/ips/k", 200)["k"].take();
    let before = addresses(&mut scene);
    act(&mut scene, "POST@1", "$servers", json!({"addFixedIp": {"networkId": "$networks"}}), 202);

    let both = addresses(&mut scene);
    let new = both.as_array().unwrap().iter().find(|address| **address != before[0]).unwrap();
    act(&mut scene, "POST@1", "$servers", json!({"removeFixedIp": {"address": new["addr"]}}), 202);
    assert_eq!(addresses(&mut scene), before);
}

#[test]
fn older_paths_lead_to_the_same_calls() {
    let mut scene = Scene::default();
    let versions = scene.call("nobody", "GET /compute").value();
    assert_eq!([&versions["versions"][0]["id"], &versions["versions"][1]["id"]], ["v2.0", "v2.1"]);

    for (path, status, has_tags) in [
        ("v2.1/$project", 200, true),
        ("v2", 200, false),
        ("v2/$project", 200, false),
        ("v2/^project", 400, false),
    ] {
        let answer = scene.call("member", &format!("GET /compute/{path}/servers/$servers"));
        assert_eq!(
            (answer.status, answer.value()["server"]["tags"].is_array()),
            (status, has_tags),
            "{path}"
        );
    }
}

#[test]
fn a_response_names_its_request_as_the_history_does() {
    let mut scene = Scene::default();
    assert!(
        scene.call("member", &format!("GET {V2_1}/servers/none")).header("x-compute-request-id").is_some()
    );

    let answer = scene.call("member", &format!("DELETE {V2_1}/servers/$servers"));
    settle(&mut scene);
    call(&mut scene, "GET", "servers/$servers", 404);

    let path =
        format!("servers/$servers/os-instance-actions/{}", answer.header("x-compute-request-id").unwrap());
    assert_eq!(call(&mut scene, "GET@21", &path, 200)["instanceAction"]["action"], "delete");
    call(&mut scene, "GET@20", &path, 404);
    assert_eq!(scene.call("stranger", &format!("GET {V2_1}/{path}")).status, 404);
}

#[test]
fn only_a_bootable_volume_starts_a_server() {
    let mut scene = Scene::default();
    call(&mut scene, "POST", &from_volume("$os-volumes"), 400);
    call(&mut scene, "POST", &from_volume("$volumes"), 202);
}

#[test]
fn a_server_on_a_volume_is_rescued_and_leaves_no_disk() {
    let mut scene = Scene::default();
    let id =
        call(&mut scene, "POST", &from_volume("$volumes"), 202)["server"]["id"].as_str().unwrap().to_owned();
    settle(&mut scene);
    act(&mut scene, "POST@86", &id, json!({"rescue": {}}), 400);
    act(&mut scene, "POST@87", &id, json!({"rescue": {}}), 200);
    assert_eq!(call(&mut scene, "GET", &format!("servers/{id}"), 200)["server"]["status"], "RESCUE");

    call(&mut scene, "DELETE", &format!("servers/{id}"), 204);
    settle(&mut scene);
    let rescue = format!("{id}_disk.rescue");
    assert!(scene.disk_jobs.iter().any(|job| matches!(job, DiskJob::Remove(all) if all.contains(&rescue))));
}

#[test]
fn a_resize_takes_the_disk_config() {
    let mut scene = Scene::default();
    act(
        &mut scene,
        "POST",
        "$servers",
        json!({"resize": {"flavorRef": "$large", "OS-DCF:diskConfig": "AUTO"}}),
        202,
    );
    assert_eq!(call(&mut scene, "GET", "servers/$servers", 200)["server"]["OS-DCF:diskConfig"], "AUTO");
}

#[test]
fn a_volume_of_a_shelved_server_is_in_use() {
    let mut scene = Scene::default();
    act(&mut scene, "POST", "$servers", json!({"shelve": null}), 202);
    let attach = r#"servers/$servers/os-volume_attachments {"volumeAttachment":{"volumeId":"$os-volumes"}}"#;
    call(&mut scene, "POST", attach, 200);

    let volume = call(&mut scene, "GET@1", "os-volumes/$os-volumes", 200)["volume"].take();
    assert_eq!(volume["status"], "in-use");
    assert_eq!(volume["attachments"][0]["serverId"], scene.names["$servers"]);
}

#[test]
fn a_request_may_name_the_type_of_its_image() {
    let mut scene = Scene::default();
    let action = r#"servers/$servers/action {"createImage":{"name":"i","metadata":{"image_type":"test"}}}"#;
    let id = call(&mut scene, "POST", action, 202)["image_id"].as_str().unwrap().to_owned();
    let image = call(&mut scene, "GET@1", &format!("images/{id}/metadata"), 200);
    assert_eq!(image["metadata"]["image_type"], "test");
}
