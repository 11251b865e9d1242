//! What a request asks of a server is done or refused, also when the server exists already.

use crate::requests::{act, call, create, create_server, get, id_of, request_server, settle};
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

fn set_minimum(scene: &mut Scene, image: &str, name: &str, value: u64) {
    let patch = json!([{"op": "replace", "path": format!("/{name}"), "value": value}]);
    call(scene, "admin", &format!("PATCH /image/v2/images/{image}"), patch, 200);
}

/// The fields of a server whose root disk is a new volume of an image.
fn on_new_volume(image: &str, gib: u64) -> Value {
    let root = json!({
        "source_type": "image", "uuid": image, "destination_type": "volume", "volume_size": gib, "boot_index": 0,
    });
    json!({"imageRef": "", "block_device_mapping_v2": [root]})
}

#[test]
fn an_images_minimums_hold_for_a_new_root_volume() {
    let scene = &mut Scene::default();
    let server = create_server(scene, on_new_volume("$images", 1));
    settle(scene);
    act(scene, &server, json!({"createImage": {"name": "of-volumes"}}), 202);
    let of_volumes = id_of(&get(scene, "/image/v2/images?name=of-volumes")["images"][0]);

    set_minimum(scene, &of_volumes, "min_disk", 2);
    let line = format!("PATCH /image/v2/images/{of_volumes}");
    call(scene, "admin", &line, json!([{"op": "replace", "path": "/visibility", "value": "public"}]), 200);
    let refusal = request_server(scene, 94, json!({"imageRef": of_volumes}), 400);
    assert!(refusal.to_string().contains("min_disk is 2"), "{refusal}");
    request_server(scene, 94, on_new_volume(&of_volumes, 2), 202);

    set_minimum(scene, "$images", "min_ram", 65);
    let refusal = request_server(scene, 94, on_new_volume("$images", 1), 400);
    assert!(refusal.to_string().contains("memory is too small"), "{refusal}");
}

#[test]
fn a_wrong_network_is_named_before_a_quota_or_the_lack_of_a_host() {
    let scene = &mut Scene::default();
    let foreign = json!([{"port": "^os-interface"}]);
    let huge = json!({"flavor": {"id": "huge", "name": "huge", "ram": 64, "vcpus": 1, "disk": 1_000_000}});
    call(scene, "admin", "POST /compute/v2.1/flavors", huge, 200);
    request_server(scene, 94, json!({"flavorRef": "huge", "networks": foreign}), 400);

    let quota = json!({"quota_set": {"instances": 0, "force": true}});
    call(scene, "admin", "PUT /compute/v2.1/os-quota-sets/$project", quota, 200);
    request_server(scene, 94, json!({"networks": foreign}), 400);
    request_server(scene, 94, json!({}), 403);
}

#[test]
fn a_quota_needs_a_project_and_leaves_the_defaults_alone() {
    const CLASS: &str = "/compute/v2.1/os-quota-class-sets/default";
    let scene = &mut Scene::default();
    call(scene, "admin", &format!("PUT {CLASS}"), json!({"quota_class_set": {"instances": 7}}), 200);

    for project in ["member", "default"] {
        let path = format!("/compute/v2.1/os-quota-sets/{project}");
        call(scene, "admin", &format!("PUT {path}"), json!({"quota_set": {"instances": 3}}), 400);
        call(scene, "admin", &format!("DELETE {path}"), Value::Null, 202);
    }
    assert_eq!(get(scene, CLASS)["quota_class_set"]["instances"], 7);
}

#[test]
fn a_users_quota_of_groups_counts_only_that_users() {
    const GROUPS: &str = "POST /compute/v2.1/os-server-groups";
    let scene = &mut Scene::default();
    let group = json!({"server_group": {"name": "g", "policy": "affinity"}});
    call(scene, "admin", GROUPS, group.clone(), 200);

    let quota = json!({"quota_set": {"server_groups": 2}});
    call(scene, "admin", "PUT /compute/v2.1/os-quota-sets/$project?user_id=$user", quota, 200);
    for status in [200, 403] {
        call(scene, "member", GROUPS, group.clone(), status);
    }
}

#[test]
fn a_servers_owner_cannot_detach_or_delete_another_projects_volume() {
    const SERVER: &str = "/compute/v2.1/servers/$servers";
    let scene = &mut Scene::default();
    let mut attachment = json!({"volumeAttachment": {"volumeId": "^os-volumes"}});
    call(scene, "admin", &format!("POST {SERVER}/os-volume_attachments"), attachment.clone(), 200);

    let path = format!("{SERVER}/os-volume_attachments/^os-volumes");
    call(scene, "member", &format!("DELETE {path}"), Value::Null, 404);
    attachment["volumeAttachment"]["delete_on_termination"] = true.into();
    call(scene, "member", &format!("PUT {path}"), attachment, 202);
    call(scene, "member", &format!("DELETE {SERVER}"), Value::Null, 204);
    settle(scene);

    let volume = call(scene, "stranger", "GET /volume/v3/^project/volumes/^os-volumes", Value::Null, 200);
    assert_eq!(volume["volume"]["status"], "available");
}

/// Nova makes the image private. Here it keeps what its owner has granted, so no call may add to that.
#[test]
fn metadata_of_an_image_gives_another_project_nothing() {
    const IMAGE: &str = "/image/v2/images/$images";
    const METADATA: &str = "/compute/v2.1/images/$images/metadata";
    let scene = &mut Scene::default();
    call(scene, "member", &format!("POST {IMAGE}/members"), json!({"member": "^project"}), 200);

    for (visibility, status) in [("shared", 403), ("community", 403), ("private", 404)] {
        let patch = json!([{"op": "replace", "path": "/visibility", "value": visibility}]);
        call(scene, "member", &format!("PATCH {IMAGE}"), patch, 200);
        call(scene, "member", &format!("POST@35 {METADATA}"), json!({"metadata": {"k": "v"}}), 200);
        for key in ["visibility", "owner"] {
            call(scene, "member", &format!("POST@35 {METADATA}"), json!({"metadata": {key: "public"}}), 400);
        }
        assert_eq!(get(scene, IMAGE)["visibility"], visibility);

        for (line, body) in [
            (format!("POST@35 {METADATA}"), json!({"metadata": {}})),
            (format!("PUT@35 {METADATA}"), json!({"metadata": {"k": "v"}})),
            (format!("PUT@35 {METADATA}/k"), json!({"meta": {"k": "w"}})),
            (format!("DELETE@35 {METADATA}/k"), Value::Null),
        ] {
            call(scene, "stranger", &line, body, status);
        }
    }
}

#[test]
fn an_image_without_bytes_has_the_size_0() {
    let image =
        call(&mut Scene::default(), "member", "GET@35 /compute/v2.1/images/$queued", Value::Null, 200);
    assert_eq!(image["image"]["OS-EXT-IMG-SIZE:size"], 0);
}

#[test]
fn an_image_of_an_encrypted_volume_replaces_no_root_disk() {
    let scene = &mut Scene::default();
    let key = "6d0e3b0a-5f0b-4c57-9d5e-0c1f6a2b7e11";
    let patch = json!([{"op": "add", "path": "/cinder_encryption_key_id", "value": key}]);
    call(scene, "member", "PATCH /image/v2/images/$images", patch, 200);

    act(scene, "$servers", json!({"rebuild": {"imageRef": "$images"}}), 400);
    request_server(scene, 94, json!({}), 400);
}
