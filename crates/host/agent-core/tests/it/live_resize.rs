//! Servers that grow while they run.

use crate::migrations::{act, copies, migrate};
use crate::rebalancing::{create, fill, hosts};
use crate::servers::{settle, status};
use crate::world::World;
use http_core::Method::{Get, Post};
use libvirt_core::{FaultProfile, Incident};
use serde_json::{Value, json};

/// A flavor with room for 8 vCPUs and 6144 MiB. Its id is its processors and memory.
fn flavor_with(w: &mut World, vcpus: u32, ram: u64, disk: u64, more_specs: Value) -> String {
    let id = format!("{vcpus}-{ram}");
    let flavor = json!({"id": id, "name": id, "vcpus": vcpus, "ram": ram, "disk": disk});
    w.ok(Post, "/compute/v2.1/flavors", json!({"flavor": flavor}));

    let mut specs = json!({"hw:hotplug_max_vcpus": "8", "hw:hotplug_max_memory_mb": "6144"});
    specs.as_object_mut().unwrap().extend(more_specs.as_object().unwrap().clone());
    w.ok(Post, &format!("/compute/v2.1/flavors/{id}/os-extra_specs"), json!({"extra_specs": specs}));
    id
}

fn flavor(w: &mut World, vcpus: u32, ram: u64) -> String {
    flavor_with(w, vcpus, ram, 1, json!({}))
}

/// Two hosts. The first runs a server with 1 vCPU and 512 MiB.
fn site(seed: u64) -> (World, String) {
    let mut w = hosts(seed, 2);
    let flavor = flavor(&mut w, 1, 512);
    let id = create(&mut w, json!({"flavorRef": flavor, "host": "node-0"}), json!({}));
    settle(&mut w, &id, "ACTIVE");
    (w, id)
}

fn resize(w: &mut World, id: &str, flavor: &str) -> (u16, String) {
    act(w, id, "79", json!({"resize": {"flavorRef": flavor}}))
}

fn begin_growth(w: &mut World, id: &str, vcpus: u32, ram: u64) {
    let flavor = flavor(w, vcpus, ram);
    assert_eq!(resize(w, id, &flavor), (202, String::new()));
}

fn grow(w: &mut World, id: &str, vcpus: u32, ram: u64) {
    begin_growth(w, id, vcpus, ram);
    settle(w, id, "VERIFY_RESIZE");
    assert_eq!(act(w, id, "79", json!({"confirmResize": null})).0, 204);
    settle(w, id, "ACTIVE");
}

/// The processors and the memory of the guest's only QEMU.
fn size(w: &World, id: &str) -> (u32, u64) {
    let [(host, _)] = copies(w, id)[..] else { panic!("{:?}", copies(w, id)) };
    let size = w.domains(host)[id].size.expect("the guest runs");
    (size.vcpus, size.memory_mib)
}

#[test]
fn a_guest_grows_migrates_and_grows_again_without_a_boot() {
    let (mut w, id) = site(1);
    let jobs = w.ordered;
    grow(&mut w, &id, 2, 1024);
    assert_eq!(size(&w, &id), (2, 1024));
    assert_eq!(w.ordered, jobs, "the disks are left alone");

    migrate(&mut w, &id, 1);
    settle(&mut w, &id, "ACTIVE");
    grow(&mut w, &id, 8, 6144);
    assert_eq!(size(&w, &id), (8, 6144));
    assert_eq!(w.boots, 1);
}

#[test]
fn the_new_size_outlasts_a_crash_and_a_suspension() {
    let (mut w, id) = site(2);
    grow(&mut w, &id, 2, 1024);
    for (action, then) in [("suspend", "SUSPENDED"), ("resume", "ACTIVE")] {
        act(&mut w, &id, "79", json!({action: null}));
        settle(&mut w, &id, then);
    }
    assert_eq!(size(&w, &id), (2, 1024));

    grow(&mut w, &id, 3, 2048);
    let boots = w.boots;
    w.hosts[0].fake.inflict(w.now, id.parse().unwrap(), Incident::Kill);
    w.run(100);
    assert_eq!(w.boots, boots + 1);
    assert_eq!(size(&w, &id), (3, 2048));
}

#[test]
fn a_revert_reboots_the_guest_and_rolls_no_disk_back() {
    let (mut w, id) = site(3);
    let jobs = w.ordered;
    begin_growth(&mut w, &id, 2, 1024);
    settle(&mut w, &id, "VERIFY_RESIZE");
    act(&mut w, &id, "79", json!({"revertResize": null}));
    settle(&mut w, &id, "ACTIVE");
    assert_eq!(size(&w, &id), (1, 512));
    assert_eq!(w.ordered, jobs);

    // An ordinary resize afterwards has its snapshot.
    resize(&mut w, &id, "large");
    settle(&mut w, &id, "VERIFY_RESIZE");
    assert!(w.disks[&format!("{id}_disk")].1);
}

#[test]
fn a_growth_that_would_need_a_reboot_is_refused_while_the_guest_runs() {
    let (mut w, id) = site(4);
    let larger_disk = flavor_with(&mut w, 2, 512, 2, json!({}));
    let cases = [
        (larger_disk.clone(), 400, "another root, ephemeral or swap disk"),
        (flavor(&mut w, 1, 600), 400, "multiple of 128 MiB"),
        (flavor_with(&mut w, 3, 512, 1, json!({"quota:cpu_shares": "200"})), 400, "other extra specs"),
        (flavor_with(&mut w, 4, 512, 1, json!({"hw:cpu_policy": "dedicated"})), 400, "hw:cpu_policy"),
        (flavor(&mut w, 9, 512), 400, "hw:hotplug_max_vcpus is less"),
        (flavor(&mut w, 1, 8192), 400, "hw:hotplug_max_memory_mb is less"),
        (flavor(&mut w, 1, 6144), 409, "its host cannot take"),
    ];

    fill(&mut w, &[3]);
    for (flavor, expected, words) in cases {
        let (status, text) = resize(&mut w, &id, &flavor);
        assert_eq!(status, expected, "{text}");
        assert!(text.contains(words), "{text}");
    }
    assert_eq!(status(&mut w, &id), "ACTIVE");

    act(&mut w, &id, "79", json!({"os-stop": null}));
    settle(&mut w, &id, "SHUTOFF");
    assert_eq!(resize(&mut w, &id, &larger_disk).0, 202);
    settle(&mut w, &id, "VERIFY_RESIZE");
}

#[test]
fn a_smaller_flavor_and_one_with_other_room_reboot_the_guest() {
    let (mut w, id) = site(5);
    grow(&mut w, &id, 1, 256);
    assert_eq!(w.boots, 2);

    let other_room = flavor_with(&mut w, 2, 512, 1, json!({"hw:hotplug_max_vcpus": "4"}));
    resize(&mut w, &id, &other_room);
    settle(&mut w, &id, "VERIFY_RESIZE");
    assert_eq!(w.boots, 3);
}

#[test]
fn a_guest_without_a_free_slot_is_in_error_until_its_reboot() {
    let (mut w, id) = site(6);
    for step in 1..=32 {
        grow(&mut w, &id, 1, 512 + 128 * step);
    }

    begin_growth(&mut w, &id, 1, 6144);
    settle(&mut w, &id, "ERROR");
    let shown = w.ok(Get, &format!("/compute/v2.1/servers/{id}"), Value::Null);
    assert!(shown["server"]["fault"]["message"].as_str().unwrap().contains("next hard reboot"), "{shown}");
    assert_eq!(w.boots, 1);

    assert_eq!(act(&mut w, &id, "79", json!({"reboot": {"type": "HARD"}})).0, 202);
    settle(&mut w, &id, "ACTIVE");
    assert_eq!(size(&w, &id), (1, 6144));
}

#[test]
fn whatever_is_killed_a_guest_gets_its_memory_once() {
    for seed in 0..24 {
        let (mut w, id) = site(seed);
        w.set_fault_profile(FaultProfile { call: 2 * crate::world::STEP, ..FaultProfile::GOOD });
        begin_growth(&mut w, &id, 4, 2048);
        w.run(seed as u32 / 3);

        match seed % 3 {
            0 => w.kill_agent(0),
            1 => w.hosts[0].fake.restart_daemon(w.now),
            _ => w.kill_cloud(),
        }
        w.revive(0);
        settle(&mut w, &id, "VERIFY_RESIZE");
        assert_eq!(size(&w, &id), (4, 2048), "seed {seed}");
        assert_eq!(w.boots, 1, "seed {seed}");
    }
}
