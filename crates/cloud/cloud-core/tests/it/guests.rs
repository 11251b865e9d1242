//! What guests are given: names, user data, metadata, formatted disks. And the passwords that they post.

use cloud_core::compute::{DiskJob, FileSystem};
use cloud_core::fuzz::Scene;
use host_state::metadata::{self, ConfigDrive};
use host_state::{DesiredHostState, Server};
use serde_json::{Value, json};

const SERVERS: &str = "/compute/v2.1/servers";

#[track_caller]
fn ok(scene: &mut Scene, user: &str, line: &str) -> Value {
    let answer = scene.call(user, line);
    assert!(answer.status < 300, "{line}: {}", String::from_utf8_lossy(&answer.body));
    if answer.body.is_empty() { Value::Null } else { answer.value() }
}

fn create_request(minor: u16, fields: Value) -> String {
    let mut server = json!({"name": "a", "flavorRef": "$flavors", "imageRef": "$images", "networks": "none"});
    server.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    format!("POST@{minor} {SERVERS} {}", json!({"server": server}))
}

#[track_caller]
fn create(scene: &mut Scene, fields: Value) -> String {
    ok(scene, "member", &create_request(94, fields))["server"]["id"].as_str().unwrap().to_owned()
}

#[track_caller]
fn act(scene: &mut Scene, id: &str, action: Value) -> Value {
    let answer = ok(scene, "member", &format!("POST@94 {SERVERS}/{id}/action {action}"));
    // The host takes one step after each change.
    for _ in 0..2 {
        ok(scene, "admin", "POST /compute/agents/node/told {}");
    }
    answer
}

fn host_state(scene: &mut Scene) -> DesiredHostState {
    serde_json::from_value(ok(scene, "admin", "GET /compute/agents/node/state")).unwrap()
}

fn on_host(scene: &mut Scene, id: &str) -> Server {
    host_state(scene).servers.into_iter().find(|s| s.id == id).unwrap()
}

/// What the guest reads at this path of the metadata service.
fn served(scene: &mut Scene, id: &str, path: &str) -> String {
    String::from_utf8(metadata::get(&on_host(scene, id), path, &[0; 512]).unwrap().body).unwrap()
}

fn last_drive(scene: &Scene) -> &ConfigDrive {
    let mut drives = scene.disk_jobs.iter().filter_map(|job| match job {
        DiskJob::Config { content, .. } => content.as_deref(),
        _ => None,
    });
    drives.next_back().unwrap()
}

/// The formats and labels of the disks that were made since the last call.
fn formatted(scene: &mut Scene) -> Vec<(FileSystem, Option<String>)> {
    let made = scene.disk_jobs.drain(..).filter_map(|job| match job {
        DiskJob::Make(disks) => Some(disks),
        _ => None,
    });
    made.flatten().filter_map(|disk| disk.format).collect()
}

fn set_image_field(scene: &mut Scene, name: &str, value: Value) {
    let patch = json!([{"op": "add", "path": format!("/{name}"), "value": value}]);
    ok(scene, "member", &format!("PATCH /image/v2/images/$images {patch}"));
}

fn ephemeral(format: &str) -> Value {
    let disk = json!({"source_type": "blank", "destination_type": "local", "guest_format": format});
    json!({"block_device_mapping_v2": [disk]})
}

fn post_password(scene: &mut Scene, server: &str, password: &str) -> u16 {
    let body = json!({"server": server, "password": password});
    scene.call("admin", &format!("POST /compute/agents/node/password {body}")).status
}

#[test]
fn a_host_name_is_one_label_of_a_dns_name() {
    let mut scene = Scene::default();
    for (name, hostname) in [("Db_7 a.example.org", "db-7-a-example-org"), (".ü/x?-", "x")] {
        let id = create(&mut scene, json!({"name": name}));
        assert_eq!(on_host(&mut scene, &id).guest.hostname, hostname);
    }

    let id = create(&mut scene, json!({"name": "n".repeat(80), "max_count": 2}));
    assert_eq!(on_host(&mut scene, &id).guest.hostname, "n".repeat(61) + "-1");
    act(&mut scene, &id, json!({"rebuild": {"imageRef": "$images", "hostname": "new.example.org"}}));
    assert_eq!(on_host(&mut scene, &id).guest.hostname, "new.example.org");

    for (minor, fields) in [
        (90, json!({"hostname": "a.b"})),
        (94, json!({"hostname": "a\nb"})),
        (94, json!({"hostname": "-a"})),
        (94, json!({"hostname": "a", "max_count": 2})),
    ] {
        assert_eq!(scene.call("member", &create_request(minor, fields.clone())).status, 400, "{fields}");
    }
}

#[test]
fn user_data_may_be_broken_into_lines() {
    let mut scene = Scene::default();
    let id = create(&mut scene, json!({"user_data": "IyEvYmlu\r\nL3NoCg==\n"}));
    assert_eq!(served(&mut scene, &id, "openstack/latest/user_data"), "#!/bin/sh\n");
    assert_eq!(scene.call("member", &create_request(94, json!({"user_data": "#!/bin/sh"}))).status, 400);
}

/// A scene with the flavor `plain`, which has neither swap nor an ephemeral disk.
fn with_plain_flavor() -> Scene {
    let mut scene = Scene::default();
    let flavor = json!({"flavor": {"id": "plain", "name": "plain", "ram": 128, "vcpus": 2, "disk": 2}});
    assert_eq!(scene.call("admin", &format!("POST /compute/v2.1/flavors {flavor}")).status, 200);
    scene
}

#[test]
fn an_image_named_beside_a_boot_volume_adds_no_disk() {
    let mut scene = with_plain_flavor();
    let root = json!({
        "boot_index": 0, "source_type": "image", "destination_type": "volume", "uuid": "$images", "volume_size": 1,
    });
    let id = create(&mut scene, json!({"flavorRef": "plain", "block_device_mapping_v2": [root]}));
    let disks = on_host(&mut scene, &id).disks;
    assert!(matches!(&disks[..], [disk] if disk.image.starts_with("volumes/")), "{disks:?}");
}

#[test]
fn a_snapshot_inherits_from_the_image_as_it_was_at_boot() {
    let mut scene = Scene::default();
    for (name, value) in
        [("os_distro", json!("debian")), ("img_signature", json!("x")), ("min_ram", json!(32))]
    {
        set_image_field(&mut scene, name, value);
    }

    let id = create(&mut scene, json!({}));
    ok(&mut scene, "member", "DELETE /image/v2/images/$images");
    let made = act(&mut scene, &id, json!({"createImage": {"name": "b", "metadata": {"build": "7"}}}));
    let image =
        ok(&mut scene, "member", &format!("GET /image/v2/images/{}", made["image_id"].as_str().unwrap()));
    let fields = ["os_distro", "img_signature", "min_ram", "build"].map(|name| image[name].clone());
    assert_eq!(json!(fields), json!(["debian", null, 32, "7"]));
}

#[test]
fn blank_local_disks_are_formatted() {
    let mut scene = Scene::default();
    let with_swap = |format| [(format, Some("ephemeral0".to_owned())), (FileSystem::Swap, None)];
    create(&mut scene, json!({}));
    assert_eq!(formatted(&mut scene), with_swap(FileSystem::Ext4));
    create(&mut scene, ephemeral("xfs"));
    assert_eq!(formatted(&mut scene), with_swap(FileSystem::Xfs));
    set_image_field(&mut scene, "os_type", json!("windows"));
    create(&mut scene, json!({}));
    assert_eq!(formatted(&mut scene), with_swap(FileSystem::Ntfs));

    let huge =
        json!({"flavor": {"id": "huge", "name": "huge", "ram": 64, "vcpus": 1, "disk": 1, "swap": 17 << 20}});
    ok(&mut scene, "admin", &format!("POST /compute/v2.1/flavors {huge}"));
    assert_eq!(scene.call("member", &create_request(94, ephemeral("zfs"))).status, 400);
    let mut facts =
        json!({"address": "192.0.2.1", "vcpus": 64, "memory_mib": 65536, "hypervisor": "QEMU", "version": 1});
    facts["disk_gib"] = json!(1 << 20);
    ok(&mut scene, "admin", &format!("POST /compute/agents/node/told {}", json!({"host": facts})));
    let refusal = scene.call("member", &create_request(94, json!({"flavorRef": "huge"})));
    assert!(refusal.status == 400 && refusal.value().to_string().contains("at most 16 TiB"));
}

#[test]
fn local_disks_come_before_volumes() {
    let mut scene = Scene::default();
    let volume = json!({"source_type": "blank", "destination_type": "volume", "volume_size": 1});
    let id = create(&mut scene, json!({"block_device_mapping_v2": [volume]}));
    let roles = ["ephemeral0", "swap", "ebs0"];
    let devices =
        roles.map(|role| served(&mut scene, &id, &format!("latest/meta-data/block-device-mapping/{role}")));
    assert_eq!(devices, ["/dev/vdb", "/dev/vdc", "/dev/vdd"]);
}

#[test]
fn the_root_password_goes_to_the_config_drive_and_not_to_the_host() {
    let mut scene = Scene::default();
    let id = create(&mut scene, json!({"adminPass": "first secret", "config_drive": true}));
    assert_eq!(last_drive(&scene).admin_pass.as_deref(), Some("first secret"));
    assert!(!ok(&mut scene, "admin", "GET /compute/agents/node/state").to_string().contains("secret"));

    act(&mut scene, &id, json!({"rescue": {"adminPass": "second secret"}}));
    assert_eq!(last_drive(&scene).admin_pass.as_deref(), Some("second secret"));
    assert!(last_drive(&scene).server.disks[0].id.ends_with(".rescue"));
    act(&mut scene, &id, json!({"unrescue": null}));
    assert!(last_drive(&scene).server.disks[0].id.ends_with("_disk"));
}

#[test]
fn an_image_can_demand_a_config_drive() {
    let mut scene = Scene::default();
    let rebuilt = create(&mut scene, json!({}));
    set_image_field(&mut scene, "img_config_drive", json!("mandatory"));

    let made = create(&mut scene, json!({}));
    for id in [made, rebuilt] {
        act(&mut scene, &id, json!({"rebuild": {"imageRef": "$images"}}));
        assert_eq!(last_drive(&scene).server.id, id);
        assert_eq!(on_host(&mut scene, &id).disks.iter().filter(|d| d.cdrom).count(), 1);
    }
}

#[test]
fn uefi_is_made_to_enable_the_config_drives_ide_controller() {
    let mut scene = with_plain_flavor();
    for (firmware, expected) in [("bios", [Some(1), None]), ("uefi", [Some(1), Some(2)])] {
        set_image_field(&mut scene, "hw_firmware_type", json!(firmware));
        let id = create(&mut scene, json!({"flavorRef": "plain", "config_drive": true}));
        let boot_orders: Vec<_> =
            on_host(&mut scene, &id).disks.iter().map(|d| d.options.boot_order).collect();
        assert_eq!(boot_orders, expected, "{firmware}");
    }
}

#[test]
fn a_subnet_gives_its_routes_and_its_ipv6_mode() {
    let mut scene = Scene::default();
    let network =
        ok(&mut scene, "member", r#"POST /network/v2.0/networks {"network":{}}"#)["network"]["id"].take();
    let route = json!({"destination": "198.51.100.0/24", "nexthop": "10.7.0.9"});
    for mut subnet in [
        json!({"ip_version": 4, "cidr": "10.7.0.0/24", "enable_dhcp": false, "host_routes": [route]}),
        json!({"ip_version": 6, "cidr": "fd00:7::/64", "ipv6_address_mode": "slaac", "ipv6_ra_mode": "slaac"}),
    ] {
        subnet["network_id"] = network.clone();
        ok(&mut scene, "member", &format!("POST /network/v2.0/subnets {}", json!({"subnet": subnet})));
    }

    let id = create(&mut scene, json!({"networks": [{"uuid": network, "tag": "front"}]}));
    let data: Value =
        serde_json::from_str(&served(&mut scene, &id, "openstack/latest/network_data.json")).unwrap();
    assert_eq!(data["networks"][0]["routes"][1]["gateway"], "10.7.0.9");
    assert_eq!(data["networks"][1]["type"], "ipv6_slaac");
    assert!(served(&mut scene, &id, "openstack/latest/meta_data.json").contains(r#""tags":["front"]"#));
}

#[test]
fn the_host_learns_of_a_renamed_security_group() {
    let mut scene = Scene::default();
    let id = scene.names["$servers"].clone();
    let before = host_state(&mut scene).version;

    ok(
        &mut scene,
        "member",
        r#"PUT /network/v2.0/security-groups/$security-groups {"security_group":{"name":"web"}}"#,
    );
    assert_ne!(host_state(&mut scene).version, before);
    assert_eq!(served(&mut scene, &id, "latest/meta-data/security-groups"), "web");
}

#[test]
fn the_first_posted_password_stays_until_it_is_cleared() {
    let mut scene = Scene::default();
    let id = scene.names["$servers"].clone();
    let path = format!("{SERVERS}/{id}/os-server-password");
    let shown = |scene: &mut Scene| ok(scene, "reader", &format!("GET {path}"))["password"].take();
    assert_eq!(shown(&mut scene), "");
    assert_eq!(
        [&"x".repeat(1021), "", "one", "two"].map(|p| post_password(&mut scene, &id, p)),
        [400, 400, 204, 409]
    );
    assert_eq!(shown(&mut scene), "one");
    assert_eq!(served(&mut scene, &id, "openstack/2013-04-04/password"), "one");

    let before = host_state(&mut scene).version;
    ok(&mut scene, "member", &format!("DELETE {path}"));
    assert_ne!(host_state(&mut scene).version, before);
    assert_eq!(post_password(&mut scene, &id, "two"), 204);
    act(&mut scene, &id, json!({"rebuild": {"imageRef": "$images"}}));
    assert_eq!(shown(&mut scene), "");
    act(&mut scene, &id, json!({"shelve": null}));
    assert_eq!(post_password(&mut scene, &id, "from a host that has it no more"), 404);
}

#[test]
fn certificates_are_refused_and_an_unshelved_server_goes_to_the_named_host() {
    let mut scene = Scene::default();
    let id = create(&mut scene, json!({"trusted_image_certificates": null}));
    assert_eq!(
        scene.call("member", &create_request(94, json!({"trusted_image_certificates": ["a"]}))).status,
        501
    );
    let line = |action: Value| format!("POST@94 {SERVERS}/{id}/action {action}");
    let rebuild = json!({"rebuild": {"imageRef": "$images", "trusted_image_certificates": ["a"]}});
    assert_eq!(scene.call("member", &line(rebuild)).status, 501);

    act(&mut scene, &id, json!({"shelve": null}));
    ok(&mut scene, "admin", r#"POST /compute/agents {"agent": {"host": "silent"}}"#);
    let tries = [("member", "node"), ("admin", "nowhere"), ("admin", "silent"), ("admin", "node")];
    let statuses =
        tries.map(|(user, host)| scene.call(user, &line(json!({"unshelve": {"host": host}}))).status);
    assert_eq!(statuses, [403, 400, 409, 202]);
}

#[test]
fn a_guest_keeps_its_instance_id_through_an_upgrade() {
    let mut scene = Scene::at_first_level();
    let id = create(&mut scene, ephemeral("ext4"));
    assert_eq!(scene.call("member", &create_request(94, ephemeral("xfs"))).status, 409);
    assert_eq!(post_password(&mut scene, &id, "early"), 501);
    ok(&mut scene, "admin", "POST /compute/format-level/finalize");
    assert_eq!(post_password(&mut scene, &id, "late"), 204);
    assert_eq!(served(&mut scene, &id, "latest/meta-data/instance-id"), id);

    let newer = create(&mut scene, json!({}));
    act(&mut scene, &id, json!({"rebuild": {"imageRef": "$images"}}));
    for id in [newer, id] {
        let expected = format!("i-{:08x}", on_host(&mut scene, &id).number);
        assert_eq!(served(&mut scene, &id, "latest/meta-data/instance-id"), expected);
    }
}

#[test]
fn jobs_for_disks_are_stored_as_the_first_level_has_them() {
    let mut scene = Scene::default();
    create(&mut scene, json!({"config_drive": true}));
    let [make, config] = [0, 1].map(|n| json!(scene.disk_jobs[n]));
    let fields = |job: &Value| job.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    assert_eq!(fields(&make["Make"][1]), ["name", "from", "packing", "bytes", "anew"]);
    assert_eq!((fields(&config["Config"]).len(), &config["Config"]["bytes"]), (2, &json!([])));
}
