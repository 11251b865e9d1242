//! What a request asks of a server is done or refused, also when the server exists already.

use crate::requests::{act, call, create, get, id_of, request_server};
use cloud_core::fuzz::Scene;
use serde_json::{Value, json};

const ATTACH: &str = "POST /compute/v2.1/servers/$servers/os-interface";

/// A network of the member's project, with a subnet.
fn network(scene: &mut Scene, mut fields: Value) -> String {
    fields["project_id"] = "$project".into();
    let id = id_of(&create(scene, "network", fields, 201));
    create(scene, "subnet", json!({"network_id": id, "ip_version": 4, "cidr": "10.7.0.0/24"}), 201);
    id
}

#[test]
fn security_groups_that_no_port_can_take_are_refused() {
    let scene = &mut Scene::default();
    let open = network(scene, json!({"port_security_enabled": false}));
    let with_group = |name: &str| json!({"networks": [{"uuid": open}], "security_groups": [{"name": name}]});

    request_server(scene, 94, with_group("$security-groups"), 400);
    request_server(scene, 94, with_group("default"), 202);
}

#[test]
fn a_server_gets_no_interface_in_a_vlan_that_its_host_lacks() {
    let scene = &mut Scene::default();
    let vlan = json!({"provider:network_type": "vlan", "provider:physical_network": "wire", "provider:segmentation_id": 7});
    let vlan = network(scene, vlan);

    let refusal = call(scene, "member", ATTACH, json!({"interfaceAttachment": {"net_id": vlan}}), 409);
    assert!(refusal.to_string().contains("physical network"), "{refusal}");
}

#[test]
fn a_misspelt_field_of_an_interface_or_a_group_is_refused() {
    let scene = &mut Scene::default();
    for fields in
        [json!({"network_id": "$spare"}), json!({"net_id": "$spare", "fixed_ips": [{"ip": "10.2.0.7"}]})]
    {
        let refusal = call(scene, "member", ATTACH, json!({"interfaceAttachment": fields}), 400);
        assert!(refusal.to_string().contains("was unexpected"), "{refusal}");
    }

    let group = json!({"name": "g", "policy": "anti-affinity", "rules": {"max_servers_per_host": 2}});
    call(scene, "member", "POST /compute/v2.1/os-server-groups", json!({"server_group": group}), 400);
}

#[test]
fn files_to_inject_are_refused_and_an_empty_list_is_taken() {
    for (files, status) in [(json!([]), 202), (json!([{"path": "/etc/motd", "contents": "eA=="}]), 501)] {
        let scene = &mut Scene::default();
        request_server(scene, 56, json!({"personality": files}), status);

        let rebuild = json!({"rebuild": {"imageRef": "$images", "personality": files}});
        call(scene, "member", "POST@56 /compute/v2.1/servers/$servers/action", rebuild, status);
    }
}

#[test]
fn a_quota_of_a_groups_members_is_obeyed() {
    let scene = &mut Scene::default();
    let quota = json!({"quota_set": {"server_group_members": 1}});
    call(scene, "admin", "PUT /compute/v2.1/os-quota-sets/$project", quota, 200);

    let body = json!({
        "server": {"name": "a", "flavorRef": "$flavors", "imageRef": "$images", "networks": "none"},
        "os:scheduler_hints": {"group": "$os-server-groups"},
    });
    for status in [202, 403] {
        call(scene, "member", "POST /compute/v2.1/servers", body.clone(), status);
    }
}

/// Checksums make the time of a copy depend on the disk's size instead of its data.
#[test]
fn a_shelved_server_does_not_wait_for_checksums() {
    let scene = &mut Scene::default();
    act(scene, "$servers", json!({"createImage": {"name": "snapshot"}}), 202);
    act(scene, "$servers", json!({"shelve": null}), 202);

    for (name, has_checksums) in [("snapshot", true), ("k-shelved", false)] {
        let image = get(scene, &format!("/image/v2/images?name={name}"))["images"][0].take();
        assert_eq!(image["status"], "active");
        for field in ["checksum", "os_hash_algo", "os_hash_value"] {
            assert_eq!(image[field].is_string(), has_checksums, "{field} of {name}");
        }

        let download = scene.call("admin", &format!("GET /image/v2/images/{}/file", id_of(&image)));
        assert_eq!(download.header("content-md5").is_some(), has_checksums);
    }
}

#[test]
fn a_lock_guards_metadata_and_is_in_the_history() {
    const SERVER: &str = "/compute/v2.1/servers/$servers";
    let scene = &mut Scene::default();
    let action = format!("POST@94 {SERVER}/action");
    let set_metadata = format!("POST {SERVER}/metadata");
    let metadata = json!({"metadata": {"colour": "red"}});

    call(scene, "member", &action, json!({"lock": {"locked_reason": "audit"}}), 202);
    call(scene, "member", &action, json!({"lock": null}), 202);
    assert_eq!(get(scene, SERVER)["server"]["locked_reason"], "audit");
    call(scene, "member", &set_metadata, metadata.clone(), 409);
    call(scene, "admin", &set_metadata, metadata.clone(), 200);

    call(scene, "member", &action, json!({"unlock": null}), 202);
    call(scene, "member", &set_metadata, metadata, 200);

    let history = get(scene, &format!("{SERVER}/os-instance-actions"));
    let actions = history["instanceActions"].as_array().unwrap();
    for name in ["lock", "unlock"] {
        assert_eq!(actions.iter().filter(|row| row["action"] == name).count(), 1, "{name}");
    }
}
