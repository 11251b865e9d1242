//! Servers come and go while hosts fail, hang, die and come back. In the end every server is as its user
//! wants it, nothing is there twice or left behind, and the quota counts what is there.

use crate::world::World;
use http_core::Method::{Delete, Get, Post};
use libvirt_core::{State, Temper};
use serde_json::{Value, json};
use std::collections::BTreeMap;

fn flavors(w: &mut World) {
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
fn status(w: &mut World, id: &str) -> String {
    let answer = w.ask(Get, &format!("/compute/v2.1/servers/{id}"), Value::Null);
    if answer.status == 404 {
        return "gone".into();
    }
    let s = &answer.value()["server"];
    let doing = s["OS-EXT-STS:task_state"].as_str().unwrap_or_default();
    format!("{}{}{doing}", s["status"].as_str().unwrap(), if doing.is_empty() { "" } else { "/" })
}
pub fn settle(w: &mut World, id: &str, wanted: &str) {
    for _ in 0..600 {
        if status(w, id) == wanted {
            return;
        }
        w.run(1);
    }
    let s = w.ask(Get, &format!("/compute/v2.1/servers/{id}"), Value::Null).value();
    panic!("{id} is {} and not {wanted}: {}", status(w, id), s["server"]["fault"]);
}
fn act(w: &mut World, id: &str, action: Value) -> u16 {
    w.ask(Post, &format!("/compute/v2.1/servers/{id}/action"), action).status
}

#[test]
fn a_servers_life() {
    let mut w = World::new(1, 2, Temper::GOOD);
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
        let answer = w.ask(Post, &format!("/compute/v2.1/servers/{id}/action"), action.clone());
        assert!(answer.status < 300, "{action}: {}", answer.value());
        settle(&mut w, &id, then);
    }
    // Asked twice, deleted once.
    for _ in 0..2 {
        assert_eq!(w.ask(Delete, &format!("/compute/v2.1/servers/{id}"), Value::Null).status, 204);
    }
    settle(&mut w, &id, "gone");
    assert!(w.disks.is_empty(), "{:?}", w.disks);
    assert!((0..2).all(|n| w.domains(n).is_empty()));
}

fn id_of(made: &Value) -> String {
    made.as_object().and_then(|o| o.values().next()).and_then(|o| o["id"].as_str()).unwrap().to_owned()
}
/// Waits until a field of a thing has this value.
fn until(w: &mut World, path: &str, field: &str, wanted: &str) {
    let mut last = Value::Null;
    for _ in 0..600 {
        last = w.ok(Get, path, Value::Null);
        if last.pointer(field).and_then(Value::as_str) == Some(wanted) {
            return;
        }
        w.run(1);
    }
    panic!("{path}: {field} is not {wanted}: {last}");
}

#[test]
fn a_server_has_volumes_ports_and_images() {
    let mut w = World::new(3, 1, Temper::GOOD);
    flavors(&mut w);
    w.run(30);
    let project = w.ok(Get, "/identity/v3/projects?name=admin", Value::Null);
    let volumes = format!("/volume/v3/{}/volumes", project["projects"][0]["id"].as_str().unwrap());
    let net = id_of(&w.ok(Post, "/network/v2.0/networks", json!({"network": {"name": "n"}})));
    let subnet = json!({"network_id": net, "ip_version": 4, "cidr": "10.1.0.0/24"});
    w.ok(Post, "/network/v2.0/subnets", json!({"subnet": subnet}));
    let [root, more] = [1, 2].map(|size| {
        let id = id_of(&w.ok(Post, &volumes, json!({"volume": {"size": size}})));
        until(&mut w, &format!("{volumes}/{id}"), "/volume/status", "available");
        id
    });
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
}

#[test]
fn a_host_that_comes_back_runs_what_it_should() {
    let mut w = World::new(2, 1, Temper::GOOD);
    flavors(&mut w);
    w.run(10);
    let (runs, stays, goes) =
        (create(&mut w, "a", "small"), create(&mut w, "b", "small"), create(&mut w, "c", "small"));
    for id in [&runs, &stays, &goes] {
        settle(&mut w, id, "ACTIVE");
    }
    w.power_cut(0);
    act(&mut w, &stays, json!({"os-stop": null}));
    // After a minute the host is down. A server can be deleted without it.
    w.run(400);
    assert_eq!(w.ask(Delete, &format!("/compute/v2.1/servers/{goes}"), Value::Null).status, 204);
    settle(&mut w, &goes, "gone");
    let refused = create(&mut w, "d", "small");
    let s = w.ok(Get, &format!("/compute/v2.1/servers/{refused}"), Value::Null);
    assert_eq!(s["server"]["fault"]["message"], "No valid host was found. There are 1 hosts, 0 up.");
    w.revive(0);
    w.run(300);
    let domains = w.domains(0);
    assert_eq!(domains.get(&runs), Some(&State::Running));
    assert_eq!(domains.get(&stays), Some(&State::Off));
    assert_eq!(domains.get(&goes), None);
    assert_eq!((status(&mut w, &runs), status(&mut w, &stays)), ("ACTIVE".into(), "SHUTOFF".into()));
}

/// The user's wish for each server, after all that was accepted.
type Wishes = BTreeMap<String, &'static str>;

fn one_deed(w: &mut World, wishes: &mut Wishes, n: u64) {
    let ids: Vec<String> = wishes.keys().cloned().collect();
    if ids.is_empty() || ids.len() < 8 && w.dice.one_in(4) {
        let flavor = *w.dice.pick(&["small", "large"]);
        let id = create(w, &format!("s{n}"), flavor);
        // (While all hosts are down there is no place for it.)
        let then = if status(w, &id) == "ERROR" { "ERROR" } else { "ACTIVE" };
        wishes.insert(id, then);
        return;
    }
    let id = w.dice.pick(&ids).clone();
    if w.dice.one_in(6) {
        assert_eq!(w.ask(Delete, &format!("/compute/v2.1/servers/{id}"), Value::Null).status, 204);
        wishes.remove(&id);
        return;
    }
    let (action, then) = w
        .dice
        .pick(&[
            (json!({"os-stop": null}), "SHUTOFF"),
            (json!({"os-start": null}), "ACTIVE"),
            (json!({"reboot": {"type": "HARD"}}), "ACTIVE"),
            (json!({"pause": null}), "PAUSED"),
            (json!({"unpause": null}), "ACTIVE"),
            (json!({"migrate": null}), "VERIFY_RESIZE"),
            (json!({"resize": {"flavorRef": "large"}}), "VERIFY_RESIZE"),
            (json!({"confirmResize": null}), "ACTIVE"),
            (json!({"revertResize": null}), "ACTIVE"),
        ])
        .clone();
    match act(w, &id, action) {
        200..=299 => drop(wishes.insert(id, then)),
        // (It was not in the right state. That is an answer, too.)
        400 | 409 => {}
        other => panic!("{other}"),
    }
}

/// A server that never found a host has no disks.
fn with_disks(wishes: &Wishes) -> usize {
    wishes.values().filter(|w| **w != "ERROR").count()
}

fn check(w: &mut World, wishes: &Wishes, seed: u64) {
    let is = |w: &mut World, id: &str, wanted: &str| {
        let is = status(w, id);
        is == wanted.trim_end_matches('?') || wanted.ends_with('?') && is == "SHUTOFF"
    };
    for _ in 0..3000 {
        if wishes.iter().all(|(id, wanted)| is(w, id, wanted)) && w.disk_owners().len() == with_disks(wishes)
        {
            break;
        }
        w.run(1);
    }
    let mut there = BTreeMap::new();
    for n in 0..w.hosts.len() {
        for (id, state) in w.domains(n) {
            assert!(there.insert(id.clone(), state).is_none(), "seed {seed}: {id} is on two hosts");
        }
    }
    for (id, wanted) in wishes {
        let s = w.ok(Get, &format!("/compute/v2.1/servers/{id}"), Value::Null);
        assert!(is(w, id, wanted), "seed {seed}: {id} is {}, not {wanted}: {}", status(w, id), s["server"]);
        let runs = there.get(id).is_some_and(|s| s.is_active());
        assert_eq!(
            runs,
            status(w, id) != "SHUTOFF" && s["server"]["OS-EXT-STS:power_state"] != 4,
            "seed {seed}: {id}"
        );
    }
    let known = |id: &String| wishes.contains_key(id);
    assert!(there.keys().all(known), "seed {seed}: a domain was left behind");
    assert!(w.disk_owners().iter().all(known), "seed {seed}: disks were left behind: {:?}", w.disks.keys());
    let limits = w.ok(Get, "/compute/v2.1/limits", Value::Null)["limits"]["absolute"].clone();
    assert_eq!(limits["totalInstancesUsed"], json!(wishes.len()), "seed {seed}");
}

#[test]
fn whatever_fails_in_the_end_all_is_as_wanted() {
    let count = std::env::var("SEEDS").ok().and_then(|s| s.parse().ok()).unwrap_or(25);
    for seed in 1..=count {
        let mut w = World::new(seed, 3, Temper::BAD);
        flavors(&mut w);
        w.clumsy = 100;
        w.run(30);
        let mut wishes = Wishes::new();
        for n in 0..60 {
            one_deed(&mut w, &mut wishes, n);
            let host = w.dice.index(3);
            match w.dice.below(12) {
                0 => w.power_cut(host),
                1 => w.hosts[host].agent = None,
                2..=6 => w.revive(host),
                _ => {}
            }
            let steps = w.dice.below(60) as u32;
            w.run(steps);
        }
        (0..3).for_each(|n| w.revive(n));
        w.set_temper(Temper::GOOD);
        w.clumsy = 0;
        check(&mut w, &wishes, seed);
    }
}
