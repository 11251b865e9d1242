//! Settings on their way from the API to a host's domain.

use crate::servers::{flavors, settle, status};
use crate::world::World;
use http_core::Answer;
use http_core::Method::{Delete, Get, Post};
use libvirt_core::FaultProfile;
use serde_json::{Value, json};

const SERVERS: &str = "/compute/v2.1/servers";

fn world() -> World {
    let mut w = World::new(1, 1, FaultProfile::GOOD);
    flavors(&mut w);
    w.run(10);
    w
}

fn id(made: &Value) -> String {
    made["id"].as_str().unwrap().to_owned()
}

fn set_specs(w: &mut World, flavor: &str, specs: Value) {
    w.ok(Post, &format!("/compute/v2.1/flavors/{flavor}/os-extra_specs"), json!({"extra_specs": specs}));
}

fn volume(w: &mut World, kind: Option<&str>) -> String {
    let made = w.ok(Post, "/volume/v3/any/volumes", json!({"volume": {"size": 1, "volume_type": kind}}));
    w.run(30);
    id(&made["volume"])
}

fn volume_action(w: &mut World, volume: &str, action: Value) -> Value {
    w.ok(Post, &format!("/volume/v3/any/volumes/{volume}/action"), action)
}

fn volume_type(w: &mut World, name: &str, specs: Value) -> String {
    let made =
        w.ok(Post, "/volume/v3/any/types", json!({"volume_type": {"name": name, "extra_specs": specs}}));
    id(&made["volume_type"])
}

fn boot_volume(w: &mut World, properties: Value) -> String {
    let volume = volume(w, None);
    volume_action(w, &volume, json!({"os-set_image_metadata": {"metadata": properties}}));
    volume_action(w, &volume, json!({"os-set_bootable": {"bootable": true}}));
    volume
}

fn image(w: &mut World, properties: Value) -> String {
    let volume = boot_volume(w, properties);
    let made = volume_action(w, &volume, json!({"os-volume_upload_image": {"image_name": "image"}}));
    w.run(30);
    made["os-volume_upload_image"]["image_id"].as_str().unwrap().to_owned()
}

fn request(w: &mut World, mut server: Value) -> Answer {
    (server["name"], server["flavorRef"], server["networks"]) = ("s".into(), "small".into(), "none".into());
    w.api_request(Post, SERVERS, json!({"server": server}))
}

fn server(w: &mut World, fields: Value) -> String {
    let answer = request(w, fields);
    assert_eq!(answer.status, 202, "{}", answer.value());
    let id = id(&answer.value()["server"]);
    settle(w, &id, "ACTIVE");
    id
}

fn server_of(w: &mut World, properties: Value) -> String {
    let image = image(w, properties);
    server(w, json!({"imageRef": image, "config_drive": true}))
}

fn act(w: &mut World, id: &str, action: Value, then: &str) {
    w.ok(Post, &format!("{SERVERS}/{id}/action"), action);
    settle(w, id, then);
}

fn attach(w: &mut World, server: &str, volume: &str, minor: &str) -> Answer {
    let path = format!("{SERVERS}/{server}/os-volume_attachments");
    let body = json!({"volumeId": volume});
    let answer = w.call(Post, &path, "compute", minor, &json!({"volumeAttachment": body}));
    w.run(30);
    answer
}

fn xml(w: &World, id: &str) -> String {
    w.hosts[0].fake.definition(id.parse().unwrap()).unwrap()
}

/// Each disk as `target:bus`, with `:cdrom` and `:ORDER` where they apply.
fn disks(w: &World, id: &str) -> Vec<String> {
    let observed = libvirt_core::xml::ObservedDomain::read(&xml(w, id)).unwrap();
    let short = |e: &libvirt_core::xml::Element| {
        let cdrom = e.attribute("device").filter(|d| *d == "cdrom");
        let parts = [e.inside("target", "dev"), e.inside("target", "bus"), cdrom, e.inside("boot", "order")];
        parts.into_iter().flatten().collect::<Vec<_>>().join(":")
    };
    observed.devices.iter().map(|d| short(&d.element)).collect()
}

#[track_caller]
fn has(w: &World, id: &str, parts: &[&str]) {
    let xml = xml(w, id);
    for part in parts {
        let is_right =
            part.strip_prefix('!').map_or_else(|| xml.contains(part), |absent| !xml.contains(absent));
        assert!(is_right, "{part} in {xml}");
    }
}

#[track_caller]
fn refused(answer: &Answer, status: u16, naming: &str) {
    assert!(answer.status == status && answer.value().to_string().contains(naming), "{}", answer.value());
}

fn modern() -> Value {
    json!({"hw_machine_type": "q35", "hw_firmware_type": "uefi", "hw_disk_bus": "scsi", "hw_qemu_guest_agent": "yes"})
}

#[test]
fn hardware_changes_with_a_rebuild_or_resize_and_with_nothing_else() {
    let mut w = world();
    set_specs(&mut w, "small", json!({"quota:disk_total_iops_sec": "70"}));
    set_specs(&mut w, "large", json!({"hw:cpu_cores": "2"}));
    let id = server_of(&mut w, modern());
    has(&w, &id, &["machine='q35'", "firmware='efi'", "virtio-scsi", "guest_agent", "sse4.2", "_sec>70<"]);
    assert_eq!(disks(&w, &id), ["sda:scsi:1", "sdb:sata:cdrom"]);
    let first = xml(&w, &id);

    set_specs(&mut w, "small", json!({"quota:disk_total_iops_sec": "5", "hw:cpu_policy": "dedicated"}));
    w.kill_cloud();
    act(&mut w, &id, json!({"reboot": {"type": "HARD"}}), "ACTIVE");
    act(&mut w, &id, json!({"shelve": null}), "SHELVED_OFFLOADED");
    act(&mut w, &id, json!({"unshelve": null}), "ACTIVE");
    assert_eq!(xml(&w, &id), first);

    act(&mut w, &id, json!({"resize": {"flavorRef": "large"}}), "VERIFY_RESIZE");
    has(&w, &id, &["machine='q35'", "sockets='1' cores='2'", "!iotune"]);
    act(&mut w, &id, json!({"revertResize": null}), "ACTIVE");
    assert_eq!(xml(&w, &id), first);

    let plain = image(&mut w, json!({"os_distro": "debian"}));
    act(&mut w, &id, json!({"rescue": {"rescue_image_ref": plain}}), "RESCUE");
    has(&w, &id, &["machine='pc'", "!efi", "virtio-scsi"]);
    assert_eq!(disks(&w, &id), ["vda:virtio:1", "sda:scsi", "sdb:sata:cdrom"]);
    act(&mut w, &id, json!({"unrescue": null}), "ACTIVE");
    assert_eq!(xml(&w, &id), first);

    let data = volume(&mut w, None);
    assert_eq!(attach(&mut w, &id, &data, "79").value()["volumeAttachment"]["device"], "/dev/sdc");
    act(&mut w, &id, json!({"rebuild": {"imageRef": plain}}), "ACTIVE");
    has(&w, &id, &["machine='pc'", "!efi", "!scsi", "_sec>70<"]);
    assert_eq!(disks(&w, &id), ["vda:virtio:1", "hda:ide:cdrom", "vdb:virtio"]);
    let shown = w.ok(Get, &format!("/volume/v3/any/volumes/{data}"), Value::Null);
    assert_eq!(shown["volume"]["attachments"][0]["device"], "/dev/vdb");
}

#[test]
fn a_server_of_level_1_keeps_its_hardware_until_it_is_rebuilt() {
    let mut w = world();
    w.go_back_to_level_1();
    set_specs(&mut w, "small", json!({"quota:disk_total_iops_sec": "70", "hw:cpu_policy": "dedicated"}));
    let image = image(&mut w, modern());
    let id = server(&mut w, json!({"imageRef": image, "config_drive": true}));
    let locked = volume(&mut w, None);
    let kind = volume_type(&mut w, "shared", json!({"multiattach": "<is> True"}));
    volume_action(&mut w, &locked, json!({"os-update_readonly_flag": {"readonly": true}}));
    assert_eq!(attach(&mut w, &id, &locked, "79").status, 200);
    let shared = volume(&mut w, Some(&kind));
    act(&mut w, &id, json!({"reboot": {"type": "HARD"}}), "ACTIVE");
    has(&w, &id, &["machine='pc'", "<cpu><topology", "<boot dev='hd'/>", "!efi", "!iotune"]);
    assert_eq!(disks(&w, &id), ["vda:virtio", "hda:ide:cdrom", "vdb:virtio"]);
    let first = xml(&w, &id);
    assert!(w.lockless.is_empty());

    w.ok(Post, "/compute/format-level/finalize", Value::Null);
    act(&mut w, &id, json!({"reboot": {"type": "HARD"}}), "ACTIVE");
    act(&mut w, &id, json!({"resize": {"flavorRef": "large"}}), "VERIFY_RESIZE");
    has(&w, &id, &["machine='pc'", "<cpu><topology"]);
    act(&mut w, &id, json!({"revertResize": null}), "ACTIVE");
    assert_eq!(xml(&w, &id), first);
    assert_eq!(w.lockless, [shared].into());

    act(&mut w, &id, json!({"rebuild": {"imageRef": image}}), "ACTIVE");
    has(&w, &id, &["machine='q35'", "sse4.2", "_sec>70<"]);
}

#[test]
fn an_image_in_a_cd_drive_comes_with_a_blank_disk_and_goes_with_a_rebuild() {
    let mut w = world();
    let image = image(&mut w, json!({"os_distro": "debian"}));
    let cd = json!({"source_type": "image", "uuid": image, "boot_index": 0, "device_type": "cdrom"});
    let id = server(&mut w, json!({"block_device_mapping_v2": [cd], "config_drive": true}));
    assert_eq!(disks(&w, &id), ["vda:virtio:1", "hda:ide:cdrom:2", "hdb:ide:cdrom"]);
    assert!(w.disks.contains_key(&format!("{id}_disk.iso")));

    act(&mut w, &id, json!({"rebuild": {"imageRef": image}}), "ACTIVE");
    assert_eq!((disks(&w, &id), w.disks.len()), (vec!["vda:virtio:1".into(), "hdb:ide:cdrom".into()], 2));
    w.ok(Delete, &format!("{SERVERS}/{id}"), Value::Null);
    settle(&mut w, &id, "gone");
    assert!(w.disks.is_empty());
}

#[test]
fn a_boot_volume_brings_its_image_metadata_and_mappings_choose_buses() {
    let mut w = world();
    let root =
        boot_volume(&mut w, json!({"disk_format": "iso", "hw_machine_type": "q35", "hw_disk_bus": "sata"}));
    let blank = |bus: &str| json!({"source_type": "blank", "destination_type": "volume", "volume_size": 1, "disk_bus": bus});
    let root = json!({"source_type": "volume", "uuid": root, "boot_index": 0});
    for (bus, naming) in [("ide", "hw_machine_type=pc"), ("xen", "disk_bus=xen")] {
        refused(&request(&mut w, json!({"block_device_mapping_v2": [root, blank(bus)]})), 400, naming);
    }
    let id = server(&mut w, json!({"block_device_mapping_v2": [root, blank("scsi"), blank("virtio")]}));
    assert_eq!(disks(&w, &id), ["sda:sata:cdrom:1", "sdb:scsi", "vda:virtio"]);
    has(&w, &id, &["virtio-scsi"]);

    let data = volume(&mut w, None);
    refused(&attach(&mut w, &id, &data, "79"), 409, "bus sata");
    act(&mut w, &id, json!({"os-stop": null}), "SHUTOFF");
    assert_eq!(attach(&mut w, &id, &data, "79").status, 200);
}

#[test]
fn what_would_not_be_obeyed_is_refused_by_name() {
    let mut w = world();
    let id = server_of(&mut w, json!({"os_require_quiesce": "yes"}));
    let tpm = image(&mut w, json!({"hw_tpm_version": "1.2"}));
    let action = format!("{SERVERS}/{id}/action");
    set_specs(&mut w, "large", json!({"hw:mem_page_size": "large"}));
    refused(&request(&mut w, json!({"imageRef": tpm})), 400, "hw_tpm_version");

    for (body, status, naming) in [
        (json!({"rebuild": {"imageRef": tpm}}), 400, "hw_tpm_version"),
        (json!({"rescue": {"rescue_image_ref": tpm}}), 400, "hw_tpm_version"),
        (json!({"resize": {"flavorRef": "large"}}), 400, "hw:mem_page_size"),
        (json!({"createImage": {"name": "copy"}}), 409, "os_require_quiesce"),
    ] {
        refused(&w.api_request(Post, &action, body), status, naming);
    }
}

#[test]
fn volumes_are_read_only_shared_or_limited_as_their_records_say() {
    let mut w = world();
    let id = server_of(&mut w, json!({"os_distro": "debian"}));
    let of = |w: &World, volume: &str| {
        xml(w, &id)
            .split("<disk ")
            .find(|d| d.contains(volume))
            .unwrap()
            .split("</disk>")
            .next()
            .unwrap()
            .to_owned()
    };
    let locked = volume(&mut w, None);
    volume_action(&mut w, &locked, json!({"os-update_readonly_flag": {"readonly": true}}));
    attach(&mut w, &id, &locked, "79");
    assert!(of(&w, &locked).contains("<readonly/>"));

    let kind = volume_type(&mut w, "shared", json!({"multiattach": "<is> True"}));
    let shared = volume(&mut w, None);
    volume_action(&mut w, &shared, json!({"os-retype": {"new_type": kind}}));
    refused(&attach(&mut w, &id, &shared, "59"), 400, "2.60");
    assert_eq!(attach(&mut w, &id, &shared, "60").status, 200);
    refused(&attach(&mut w, &id, &shared, "60"), 400, "already attached");
    assert!(["cache='none'", "<shareable/>"].iter().all(|part| of(&w, &shared).contains(part)));

    let kind = volume_type(&mut w, "slow", json!({}));
    let limited = volume(&mut w, Some("shared"));
    assert_eq!(w.lockless, [shared.clone(), limited.clone()].into());
    volume_action(&mut w, &limited, json!({"os-retype": {"new_type": kind}}));
    let specs = json!({"name": "q", "consumer": "both", "read_iops_sec_per_gb": "50", "minIOPS": "1"});
    let qos = self::id(&w.ok(Post, "/volume/v3/any/qos-specs", json!({"qos_specs": specs}))["qos_specs"]);
    w.ok(Get, &format!("/volume/v3/any/qos-specs/{qos}/associate?vol_type_id={kind}"), Value::Null);
    refused(&attach(&mut w, &id, &limited, "79"), 400, "minIOPS");
    w.ok(
        http_core::Method::Put,
        &format!("/volume/v3/any/qos-specs/{qos}/delete_keys"),
        json!({"keys": ["minIOPS"]}),
    );
    attach(&mut w, &id, &limited, "79");
    assert!(of(&w, &limited).contains("<iotune><read_iops_sec>50<"));
    assert_eq!(w.lockless, [shared].into());
}

#[test]
fn a_retype_that_overtakes_the_last_one_leaves_the_right_features() {
    let mut w = world();
    volume_type(&mut w, "shared", json!({"multiattach": "<is> True"}));
    let id = volume(&mut w, Some("shared"));
    for kinds in [&["__DEFAULT__", "shared"][..], &["__DEFAULT__"], &["shared", "__DEFAULT__"]] {
        for kind in kinds {
            volume_action(&mut w, &id, json!({"os-retype": {"new_type": kind}}));
        }
        w.run(60);
        assert_eq!(w.lockless.contains(&id), kinds.last() == Some(&"shared"), "{kinds:?}");
    }
}

#[test]
fn a_guest_has_as_long_to_shut_down_as_its_image_says() {
    let mut w = world();
    let id = server_of(&mut w, json!({"os_shutdown_timeout": "400"}));
    w.set_fault_profile(FaultProfile { deaf: 1000, ..FaultProfile::GOOD });
    w.ok(Post, &format!("{SERVERS}/{id}/action"), json!({"os-stop": null}));

    // Five steps make a second.
    w.run(390 * 5);
    assert_eq!(status(&mut w, &id), "ACTIVE/powering-off");
    settle(&mut w, &id, "SHUTOFF");
}

#[test]
fn a_scsi_bus_has_disks_behind_sdz_and_virtio_has_not() {
    let mut w = world();
    let project = w.state().unwrap().identity.projects.iter().find(|p| p.name == "admin").unwrap().id.clone();
    let quota = json!({"quota_set": {"volumes": 40}});
    w.ok(http_core::Method::Put, &format!("/volume/v3/any/os-quota-sets/{project}"), quota);

    let blank = json!({"source_type": "blank", "destination_type": "volume", "volume_size": 1});
    let [virtio, scsi] = ["virtio", "scsi"].map(|bus| {
        let image = image(&mut w, json!({"hw_disk_bus": bus}));
        json!({"imageRef": image, "block_device_mapping_v2": vec![&blank; 26]})
    });
    let refusal = request(&mut w, virtio);
    assert!(refusal.status == 403 && refusal.value().to_string().contains("on the bus virtio: 26."));

    let id = server(&mut w, scsi);
    let more = volume(&mut w, None);
    let body = json!({"volumeAttachment": {"volumeId": more, "device": "/dev/sdab"}});
    let attached = w.ok(Post, &format!("{SERVERS}/{id}/os-volume_attachments"), body);
    assert_eq!(attached["volumeAttachment"]["device"], "/dev/sdab");
    w.run(30);

    let observed = libvirt_core::xml::ObservedDomain::read(&xml(&w, &id)).unwrap();
    let units =
        observed.devices.iter().filter_map(|d| d.element.inside("address", "unit")?.parse::<u32>().ok());
    assert_eq!(Vec::from_iter(units), Vec::from_iter((0..7).chain(8..29)));
    assert_eq!(disks(&w, &id)[25..], ["sdz:scsi", "sdaa:scsi", "sdab:scsi"]);
}
