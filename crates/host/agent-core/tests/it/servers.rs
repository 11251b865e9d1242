//! Servers with their hosts, one scenario at a time.

use crate::world::World;
use http_core::Method::{Delete, Get, Post};
use libvirt_core::{FaultProfile, State};
use serde_json::{Value, json};

pub fn flavors(w: &mut World) {
    for (id, vcpus, ram) in [("small", 1, 256), ("large", 2, 512)] {
        let flavor = json!({"id": id, "name": id, "vcpus": vcpus, "ram": ram, "disk": vcpus});
        w.ok(Post, "/compute/v2.1/flavors", json!({"flavor": flavor}));
    }
}

/// An empty disk is enough: nothing has to boot.
fn create(w: &mut World, name: &str, flavor: &str) -> String {
    let disk =
        json!({"source_type": "blank", "destination_type": "local", "boot_index": 0, "volume_size": 1});
    let server = json!({
        "name": name, "flavorRef": flavor, "networks": "none", "block_device_mapping_v2": [disk],
        "config_drive": name.ends_with('0'),
    });
    let made = w.ok(Post, "/compute/v2.1/servers", json!({"server": server}));
    made["server"]["id"].as_str().unwrap().to_owned()
}

pub fn status(w: &mut World, id: &str) -> String {
    let answer = w.api_request(Get, &format!("/compute/v2.1/servers/{id}"), Value::Null);
    if answer.status == 404 {
        return "gone".into();
    }

    let s = &answer.value()["server"];
    let task_state = s["OS-EXT-STS:task_state"].as_str().unwrap_or_default();
    format!("{}{}{task_state}", s["status"].as_str().unwrap(), if task_state.is_empty() { "" } else { "/" })
}

pub fn settle(w: &mut World, id: &str, expected: &str) {
    for _ in 0..600 {
        if status(w, id) == expected {
            return;
        }
        w.run(1);
    }

    let s = w.api_request(Get, &format!("/compute/v2.1/servers/{id}"), Value::Null).value();
    panic!("{id} is {} and not {expected}: {}", status(w, id), s["server"]["fault"]);
}

fn act(w: &mut World, id: &str, action: Value) -> u16 {
    w.api_request(Post, &format!("/compute/v2.1/servers/{id}/action"), action).status
}

#[test]
fn a_servers_lifecycle() {
    let mut w = World::new(1, 2, FaultProfile::GOOD);
    flavors(&mut w);
    w.run(10);

    let id = create(&mut w, "s0", "small");
    settle(&mut w, &id, "ACTIVE");
    assert_eq!(w.disks.len(), 2, "{:?}", w.disks);

    for (action, then) in [
        (json!({"os-stop": null}), "SHUTOFF"),
        (json!({"os-start": null}), "ACTIVE"),
        (json!({"pause": null}), "PAUSED"),
        (json!({"unpause": null}), "ACTIVE"),
        (json!({"suspend": null}), "SUSPENDED"),
        (json!({"resume": null}), "ACTIVE"),
        (json!({"reboot": {"type": "SOFT"}}), "ACTIVE"),
        (json!({"reboot": {"type": "HARD"}}), "ACTIVE"),
        (json!({"resize": {"flavorRef": "large"}}), "VERIFY_RESIZE"),
        (json!({"revertResize": null}), "ACTIVE"),
        (json!({"migrate": null}), "VERIFY_RESIZE"),
        (json!({"confirmResize": null}), "ACTIVE"),
        (json!({"shelve": null}), "SHELVED_OFFLOADED"),
        (json!({"unshelve": null}), "ACTIVE"),
    ] {
        let answer = w.api_request(Post, &format!("/compute/v2.1/servers/{id}/action"), action.clone());
        assert!(answer.status < 300, "{action}: {}", answer.value());
        settle(&mut w, &id, then);
    }

    // Asked twice, deleted once.
    for _ in 0..2 {
        assert_eq!(w.api_request(Delete, &format!("/compute/v2.1/servers/{id}"), Value::Null).status, 204);
    }

    settle(&mut w, &id, "gone");
    assert!(w.disks.is_empty(), "{:?}", w.disks);
    assert!((0..2).all(|n| w.domains(n).is_empty()));
}

pub fn id_of(made: &Value) -> String {
    made.as_object().and_then(|o| o.values().next()).and_then(|o| o["id"].as_str()).unwrap().to_owned()
}

/// Waits until a field of a resource has this value.
fn until(w: &mut World, path: &str, field: &str, expected: &str) {
    let mut last = Value::Null;
    for _ in 0..600 {
        last = w.ok(Get, path, Value::Null);
        if last.pointer(field).and_then(Value::as_str) == Some(expected) {
            return;
        }
        w.run(1);
    }

    panic!("{path}: {field} is not {expected}: {last}");
}

#[test]
fn a_server_has_volumes_ports_and_images() {
    let mut w = World::new(3, 1, FaultProfile::GOOD);
    flavors(&mut w);
    w.run(30);
    let volumes = format!("{}/volumes", volume_root(&mut w));
    let net = id_of(&w.ok(Post, "/network/v2.0/networks", json!({"network": {"name": "n"}})));
    let subnet = json!({"network_id": net, "ip_version": 4, "cidr": "10.1.0.0/24"});
    w.ok(Post, "/network/v2.0/subnets", json!({"subnet": subnet}));
    let [root, more] = [1, 2].map(|size| {
        let id = id_of(&w.ok(Post, &volumes, json!({"volume": {"size": size}})));
        until(&mut w, &format!("{volumes}/{id}"), "/volume/status", "available");
        id
    });
    w.ok(Post, &format!("{volumes}/{root}/action"), json!({"os-set_bootable": {"bootable": true}}));
    let disk =
        json!({"uuid": root, "source_type": "volume", "destination_type": "volume", "boot_index": "0"});
    let server = json!({
        "name": "s", "flavorRef": "small", "networks": [{"uuid": net}], "block_device_mapping_v2": [disk],
    });
    let id = id_of(&w.ok(Post, "/compute/v2.1/servers", json!({"server": server})));
    settle(&mut w, &id, "ACTIVE");
    let path = format!("/compute/v2.1/servers/{id}");
    let s = w.ok(Get, &path, Value::Null);
    assert_eq!(s["server"]["addresses"]["n"][0]["version"], 4, "{s}");
    until(&mut w, &format!("{volumes}/{root}"), "/volume/status", "in-use");
    w.ok(Post, "/network/v2.0/security-groups", json!({"security_group": {"name": "web"}}));
    assert_eq!(act(&mut w, &id, json!({"addSecurityGroup": {"name": "web"}})), 202);
    assert_eq!(act(&mut w, &id, json!({"removeSecurityGroup": {"name": "default"}})), 202);
    assert_eq!(act(&mut w, &id, json!({"removeSecurityGroup": {"name": "default"}})), 404);
    assert_eq!(w.ok(Get, &path, Value::Null)["server"]["security_groups"], json!([{"name": "web"}]));
    let attach = json!({"volumeAttachment": {"volumeId": more}});
    w.ok(Post, &format!("{path}/os-volume_attachments"), attach);
    until(&mut w, &format!("{volumes}/{more}"), "/volume/status", "in-use");
    w.ok(Delete, &format!("{path}/os-volume_attachments/{more}"), Value::Null);
    until(&mut w, &format!("{volumes}/{more}"), "/volume/status", "available");
    w.ok(Delete, &path, Value::Null);
    settle(&mut w, &id, "gone");
    until(&mut w, &format!("{volumes}/{root}"), "/volume/status", "available");
    let ports = w.ok(Get, &format!("/network/v2.0/ports?device_id={id}"), Value::Null);
    assert_eq!(ports["ports"], json!([]));

    let id = create(&mut w, "t", "small");
    settle(&mut w, &id, "ACTIVE");
    let action = json!({"createImage": {"name": "copy", "metadata": {"k": "v"}}});
    let made = w.ok(Post, &format!("/compute/v2.1/servers/{id}/action"), action);
    until(&mut w, &format!("/image/v2/images/{}", made["image_id"].as_str().unwrap()), "/status", "active");
    settle(&mut w, &id, "ACTIVE");

    // No rescue begins while a volume leaves.
    let attachments = format!("/compute/v2.1/servers/{id}/os-volume_attachments");
    let rescue = json!({"rescue": {"rescue_image_ref": made["image_id"]}});
    w.ok(Post, &attachments, json!({"volumeAttachment": {"volumeId": more}}));
    until(&mut w, &format!("{volumes}/{more}"), "/volume/status", "in-use");
    w.ok(Delete, &format!("{attachments}/{more}"), Value::Null);
    assert_eq!(act(&mut w, &id, rescue.clone()), 409);
    until(&mut w, &format!("{volumes}/{more}"), "/volume/status", "available");
    assert_eq!(act(&mut w, &id, rescue), 200);
}

#[test]
fn a_host_that_comes_back_runs_what_it_should() {
    let mut w = World::new(2, 1, FaultProfile::GOOD);
    flavors(&mut w);
    w.run(10);

    let runs = create(&mut w, "a", "small");
    let stays = create(&mut w, "b", "small");
    let goes = create(&mut w, "c", "small");
    for id in [&runs, &stays, &goes] {
        settle(&mut w, id, "ACTIVE");
    }

    w.power_cut(0);
    act(&mut w, &stays, json!({"os-stop": null}));

    // After a minute the host is down. A server can be deleted without it.
    w.run(400);
    assert_eq!(w.api_request(Delete, &format!("/compute/v2.1/servers/{goes}"), Value::Null).status, 204);
    settle(&mut w, &goes, "gone");

    let refused = create(&mut w, "d", "small");
    let s = w.ok(Get, &format!("/compute/v2.1/servers/{refused}"), Value::Null);
    assert_eq!(s["server"]["fault"]["message"], "No valid host was found. There are 1 hosts, 0 up.");
    w.revive(0);
    w.run(300);

    let domains = w.domains(0);
    assert_eq!(domains[&runs].state, State::Running);
    assert_eq!(domains[&stays].state, State::Off);
    assert_eq!(domains.get(&goes), None);
    assert_eq!((status(&mut w, &runs), status(&mut w, &stays)), ("ACTIVE".into(), "SHUTOFF".into()));
}

pub fn volume_root(w: &mut World) -> String {
    let project = w.ok(Get, "/identity/v3/projects?name=admin", Value::Null);
    format!("/volume/v3/{}", project["projects"][0]["id"].as_str().unwrap())
}

/// A server that runs with a volume: its id, the volume's path, and the attachment's.
fn with_volume() -> (World, String, String, String) {
    let mut w = World::new(4, 1, FaultProfile::GOOD);
    flavors(&mut w);
    w.run(1);

    let id = create(&mut w, "s", "small");
    let volumes = format!("{}/volumes", volume_root(&mut w));
    let volume = id_of(&w.ok(Post, &volumes, json!({"volume": {"size": 1}})));
    let path = format!("{volumes}/{volume}");
    settle(&mut w, &id, "ACTIVE");
    until(&mut w, &path, "/volume/status", "available");

    let attachments = format!("/compute/v2.1/servers/{id}/os-volume_attachments");
    w.ok(Post, &attachments, json!({"volumeAttachment": {"volumeId": volume}}));
    until(&mut w, &path, "/volume/status", "in-use");
    (w, id, path, format!("{attachments}/{volume}"))
}

#[test]
fn servers_run_again_after_down_and_up_with_or_without_their_domains() {
    let (mut w, id, ..) = with_volume();
    let before = w.domains(0);
    for forgets in [false, true] {
        if forgets {
            w.wipe(0, FaultProfile::GOOD)
        } else {
            w.power_cut(0)
        }

        w.kill_cloud();
        assert_ne!(w.domains(0), before);
        w.revive(0);
        w.run(25);
        assert_eq!((w.domains(0), status(&mut w, &id)), (before.clone(), "ACTIVE".into()));
    }
}

/// CVE-2023-2088: a volume was free for others while a guest had it open.
#[test]
fn a_volume_is_not_free_before_its_guest_lets_go_though_the_agent_is_new() {
    let (mut w, id, volume, attachment) = with_volume();
    w.kill_agent(0);
    w.ok(Delete, &attachment, Value::Null);
    w.revive(0);
    until(&mut w, &volume, "/volume/status", "available");
    assert_eq!(w.domains(0)[&id].disks.len(), 1);
}

#[test]
fn the_volume_of_a_server_that_is_deleted_on_a_silent_host_is_reserved_until_the_host_confirms() {
    for (is_silent, wait) in [(false, 0), (true, 0), (true, 400)] {
        let (mut w, id, volume, _) = with_volume();
        if is_silent {
            w.kill_agent(0);
        }

        w.run(wait);
        w.stalled = w.now + std::time::Duration::from_secs(100);
        w.ok(Delete, &format!("/compute/v2.1/servers/{id}"), Value::Null);
        w.run(400);
        w.kill_cloud();
        settle(&mut w, &id, "gone");
        w.run(100);
        until(&mut w, &volume, "/volume/status", if is_silent { "reserved" } else { "available" });

        let all =
            [format!("vms/{id}_disk"), format!("volumes/volume-{}", volume.rsplit('/').next().unwrap())];
        assert_eq!(w.fenced, if is_silent { all.into() } else { [].into() });
        assert_eq!(w.domains(0).contains_key(&id), is_silent);

        if is_silent {
            assert_eq!(w.api_request(Delete, &volume, Value::Null).status, 400);
            w.revive(0);
            until(&mut w, &volume, "/volume/status", "available");
            assert!(w.domains(0).is_empty());
        }
    }
}

/// CVE-2020-17376: a guest began anew from an old description, and got a disk that was no longer its own.
#[test]
fn a_guest_never_starts_from_an_old_description() {
    let (mut w, id, volume, attachment) = with_volume();
    act(&mut w, &id, json!({"os-stop": null}));
    settle(&mut w, &id, "SHUTOFF");
    w.ok(Delete, &attachment, Value::Null);
    until(&mut w, &volume, "/volume/status", "available");
    act(&mut w, &id, json!({"os-start": null}));
    settle(&mut w, &id, "ACTIVE");
    assert_eq!(w.domains(0)[&id].disks.len(), 1);
}

#[test]
fn a_guest_learns_that_its_volume_has_grown_while_the_agent_was_away() {
    let (mut w, id, volume, _) = with_volume();
    w.kill_agent(0);
    w.ok(Post, &format!("{volume}/action"), json!({"os-extend": {"new_size": 3}}));
    until(&mut w, &volume, "/volume/status", "in-use");
    w.revive(0);
    w.run(25);
    assert_eq!(w.domains(0)[&id].disks.values().flatten().collect::<Vec<_>>(), [&(3 << 30)]);
}

#[test]
fn a_job_that_fails_for_good_is_not_given_without_a_pause() {
    let (mut w, ..) = with_volume();
    (w.broken, w.ordered) = (true, 0);
    let id = create(&mut w, "t", "small");
    w.run(600);
    assert_eq!(status(&mut w, &id), "ERROR");
    assert!(w.ordered < 10, "{} jobs in two minutes", w.ordered);
}

#[test]
fn a_shelved_server_takes_its_root_volume_along() {
    let mut w = World::new(4, 1, FaultProfile::GOOD);
    flavors(&mut w);
    w.run(1);

    let disk = json!({
        "source_type": "blank", "destination_type": "volume", "boot_index": 0, "volume_size": 1,
        "delete_on_termination": true,
    });
    let server =
        json!({"name": "s", "flavorRef": "small", "networks": "none", "block_device_mapping_v2": [disk]});
    let id = id_of(&w.ok(Post, "/compute/v2.1/servers", json!({"server": server})));
    settle(&mut w, &id, "ACTIVE");
    assert_eq!(act(&mut w, &id, json!({"shelve": null})), 202);
    settle(&mut w, &id, "SHELVED_OFFLOADED");
    assert_eq!(w.volumes.len(), 1);

    w.ok(Delete, &format!("/compute/v2.1/servers/{id}"), Value::Null);
    w.run(50);
    assert_eq!(w.volumes.len(), 0);
}

#[test]
fn a_restored_cloud_attaches_no_volume_that_an_unknown_guest_has_open() {
    let mut w = World::new(4, 1, FaultProfile::GOOD);
    flavors(&mut w);
    w.run(1);

    let server = create(&mut w, "s", "small");
    let volumes = format!("{}/volumes", volume_root(&mut w));
    let [free, open] = [(); 2].map(|()| id_of(&w.ok(Post, &volumes, json!({"volume": {"size": 1}}))));
    settle(&mut w, &server, "ACTIVE");
    w.run(25);

    w.opened_outside.insert(format!("volumes/volume-{open}"));
    let now = crate::world::START + w.now;
    cloud_core::members::reincarnate(&crate::members::SECRET, w.members.keys(0), now, [7; 32]).unwrap();
    w.kill_cloud();
    w.run(100);

    let path = format!("/compute/v2.1/servers/{server}/os-volume_attachments");
    let attach =
        |w: &mut World, id| w.api_request(Post, &path, json!({"volumeAttachment": {"volumeId": id}}));
    assert_eq!(attach(&mut w, &free).status, 200);
    let refusal = attach(&mut w, &open).value().to_string();
    assert!(refusal.contains("the restored cloud does not know"), "{refusal}");

    w.opened_outside.clear();
    w.run(400);
    assert_eq!(attach(&mut w, &open).status, 200);
}
