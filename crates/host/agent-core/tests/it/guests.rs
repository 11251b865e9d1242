//! Suspension, and images of servers, one scenario at a time.

use crate::evacuations::{runs_on, wait};
use crate::migrations::{act, boot, copies, site, until};
use crate::servers::{id_of, settle, status, volume_root};
use crate::world::World;
use agent_core::Agent;
use http_core::Method::{Delete, Get, Post};
use libvirt_core::State::{Off, Paused, Running};
use libvirt_core::{Observed, Outcome, Report, VirtCommand};
use serde_json::{Value, json};
use std::time::Duration;

const SERVERS: &str = "/compute/v2.1/servers";
const IMAGES: &str = "/image/v2/images";

/// An action that is accepted, and its end. Gives the response.
fn perform(w: &mut World, id: &str, action: Value, then: &str) -> Value {
    let (code, response) = act(w, id, "93", action);
    assert_eq!(code, 202, "{response}");
    settle(w, id, then);
    serde_json::from_str(&response).unwrap_or_default()
}

fn was_restored(w: &World, id: &str) -> bool {
    w.hosts[0].fake.was_restored(id.parse().unwrap())
}

fn volume_path(w: &mut World, id: &str) -> String {
    format!("{}/volumes/{id}", volume_root(w))
}

fn await_volume(w: &mut World, id: &str, status: &str) {
    let path = volume_path(w, id);
    until(w, |w| w.ok(Get, &path, Value::Null)["volume"]["status"] == status);
}

fn new_volume(w: &mut World, volume: Value) -> String {
    let root = volume_root(w);
    let id = id_of(&w.ok(Post, &format!("{root}/volumes"), json!({"volume": volume})));
    await_volume(w, &id, "available");
    id
}

fn attach(w: &mut World, id: &str, volume: &str) {
    w.ok(
        Post,
        &format!("{SERVERS}/{id}/os-volume_attachments"),
        json!({"volumeAttachment": {"volumeId": volume}}),
    );
}

fn create(w: &mut World, mut server: Value) -> String {
    (server["name"], server["flavorRef"], server["networks"]) = (json!("s"), json!("small"), json!("none"));
    let id = id_of(&w.ok(Post, SERVERS, json!({"server": server})));
    settle(w, &id, "ACTIVE");
    id
}

fn image_of(w: &mut World, id: &str) -> String {
    perform(w, id, json!({"createImage": {"name": "image"}}), "ACTIVE")["image_id"]
        .as_str()
        .unwrap()
        .to_owned()
}

/// A server that starts from a volume, and the image that this was made of.
fn on_volume(w: &mut World, network: &str) -> (String, String) {
    let first = boot(w, network, "small");
    let image = image_of(w, &first);
    let root = json!({
        "source_type": "image", "uuid": image, "destination_type": "volume", "volume_size": 1, "boot_index": 0,
    });
    (create(w, json!({"block_device_mapping_v2": [root]})), image)
}

fn names(w: &mut World, query: &str) -> Vec<Value> {
    let images = w.ok(Get, &format!("{IMAGES}?sort=name:asc&{query}"), Value::Null);
    images["images"].as_array().unwrap().iter().map(|image| image["name"].clone()).collect()
}

fn snapshots(w: &World) -> usize {
    w.state().unwrap().volume.snapshots.len()
}

#[test]
fn a_suspended_guest_outlasts_its_hosts_power_and_fence() {
    let (mut w, network) = site(1, 2);
    let [suspended, running] = [(); 2].map(|()| boot(&mut w, &network, "small"));
    perform(&mut w, &suspended, json!({"suspend": null}), "SUSPENDED");
    w.power_cut(0);
    until(&mut w, runs_on(&running, 1));
    w.revive(0);
    until(&mut w, |w| w.state().unwrap().compute.fences.iter().next().is_none());
    assert_eq!((status(&mut w, &suspended).as_str(), copies(&w, &suspended)), ("SUSPENDED", vec![(0, Off)]));

    perform(&mut w, &suspended, json!({"resume": null}), "ACTIVE");
    assert!(was_restored(&w, &suspended));
}

#[test]
fn a_suspended_server_that_leaves_its_fenced_host_leaves_no_domain() {
    let (mut w, network) = site(2, 2);
    let [suspended, running] = [(); 2].map(|()| boot(&mut w, &network, "small"));
    perform(&mut w, &suspended, json!({"suspend": null}), "SUSPENDED");
    w.power_cut(0);
    until(&mut w, runs_on(&running, 1));
    perform(&mut w, &suspended, json!({"reboot": {"type": "HARD"}}), "ACTIVE");
    w.revive(0);
    until(&mut w, |w| copies(w, &suspended) == [(1, Running)]);
}

#[test]
fn saved_memory_is_restored_only_by_a_resume_and_only_the_cloud_lets_it_run() {
    let (mut w, network) = site(3, 1);
    let id = boot(&mut w, &network, "small");
    perform(&mut w, &id, json!({"suspend": null}), "SUSPENDED");
    perform(&mut w, &id, json!({"reboot": {"type": "HARD"}}), "ACTIVE");
    assert!(!was_restored(&w, &id));

    perform(&mut w, &id, json!({"suspend": null}), "SUSPENDED");
    act(&mut w, &id, "93", json!({"resume": null}));
    until(&mut w, |w| w.hosts[0].desired.servers[0].power == host_state::Power::Paused);
    crate::evacuations::cut(&mut w, 0);
    wait(&mut w, 5);
    assert_eq!(copies(&w, &id), [(0, Paused)]);
    crate::evacuations::mend(&mut w, 0);
    settle(&mut w, &id, "ACTIVE");
    assert!(was_restored(&w, &id));
}

/// The cloud would drop the key of the saved memory if the agent reported that the guest is there.
#[test]
fn a_new_agent_does_not_take_a_guest_that_libvirt_still_starts_for_a_resumed_one() {
    const PAUSED_STARTING_UP: i32 = 11;

    let (mut w, network) = site(3, 1);
    let id = boot(&mut w, &network, "small");
    perform(&mut w, &id, json!({"suspend": null}), "SUSPENDED");
    act(&mut w, &id, "93", json!({"resume": null}));
    until(&mut w, |w| w.hosts[0].desired.servers[0].power == host_state::Power::Paused);

    let mut agent = Agent::new(crate::world::storage());
    agent.set_desired(w.now, w.hosts[0].desired.clone());
    let mut reports_after = |now, state, reason| {
        agent.tick(now);
        let mut commands = std::iter::from_fn(|| agent.poll_command());
        let (ticket, _) = commands.find(|(_, command)| matches!(command, VirtCommand::Observe)).unwrap();

        let domain = Observed { uuid: id.parse().unwrap(), name: String::new(), state, reason };
        agent.report(now, Report::Done(ticket, Ok(Outcome::Domains(vec![domain]))));
        Vec::from_iter(agent.poll_reports().iter().map(|report| (report.power, report.done)))
    };

    assert_eq!(reports_after(w.now, Paused, PAUSED_STARTING_UP), []);

    // The start has failed, since its stream ended with the earlier agent.
    assert_eq!(reports_after(w.now + Duration::from_secs(1), Off, 0), [(host_state::Power::Off, false)]);
}

#[test]
fn each_suspension_has_its_own_key_which_ends_with_it() {
    let (mut w, network) = site(3, 1);
    let id = boot(&mut w, &network, "small");
    let key = |w: &World| w.hosts[0].desired.servers[0].memory_key.clone();

    let mut keys = Vec::new();
    for end in [json!({"resume": null}), json!({"reboot": {"type": "HARD"}})] {
        perform(&mut w, &id, json!({"suspend": null}), "SUSPENDED");
        keys.push(key(&w).unwrap());
        perform(&mut w, &id, end, "ACTIVE");
        assert_eq!(key(&w), None);
    }
    assert_ne!(keys[0], keys[1]);

    perform(&mut w, &id, json!({"suspend": null}), "SUSPENDED");
    perform(&mut w, &id, json!({"forceDelete": null}), "gone");
    assert!(w.state().unwrap().compute.memory_keys.is_empty());
}

/// The saved memory names the volume, so nobody else may get it before the guest has let go.
#[test]
fn volumes_of_a_suspended_guest_come_and_go_when_it_resumes() {
    let (mut w, network) = site(4, 1);
    let id = boot(&mut w, &network, "small");
    let [old, new] = [(); 2].map(|()| new_volume(&mut w, json!({"size": 1})));
    attach(&mut w, &id, &old);
    await_volume(&mut w, &old, "in-use");
    perform(&mut w, &id, json!({"suspend": null}), "SUSPENDED");

    attach(&mut w, &id, &new);
    w.ok(Delete, &format!("{SERVERS}/{id}/os-volume_attachments/{old}"), Value::Null);
    wait(&mut w, 10);
    await_volume(&mut w, &old, "detaching");
    perform(&mut w, &id, json!({"resume": null}), "ACTIVE");
    await_volume(&mut w, &old, "available");
    await_volume(&mut w, &new, "in-use");

    let disks = Vec::from_iter(w.domains(0)[&id].disks.clone().into_keys());
    assert_eq!(disks, [format!("vms/{id}_disk"), format!("volumes/volume-{new}")]);
}

#[test]
fn at_format_level_1_a_suspended_guest_is_paused_and_shelving_makes_no_image() {
    let mut w = World::new(5, 1, libvirt_core::FaultProfile::GOOD);
    w.go_back_to_level_1();
    crate::servers::flavors(&mut w);
    w.run(10);

    let root =
        json!({"source_type": "blank", "destination_type": "local", "boot_index": 0, "volume_size": 1});
    let id = create(&mut w, json!({"block_device_mapping_v2": [root]}));
    let (code, why) =
        act(&mut w, &id, "93", json!({"createBackup": {"name": "b", "backup_type": "", "rotation": 1}}));
    assert!(code == 409 && why.contains("format level 2"), "{why}");

    perform(&mut w, &id, json!({"suspend": null}), "SUSPENDED");
    assert_eq!(copies(&w, &id), [(0, Paused)]);
    perform(&mut w, &id, json!({"resume": null}), "ACTIVE");
    perform(&mut w, &id, json!({"shelve": null}), "SHELVED_OFFLOADED");
    assert!(names(&mut w, "").is_empty());
}

#[test]
fn the_image_of_a_shelved_server_waits_for_the_guest_and_goes_with_the_shelving() {
    let (mut w, network) = site(6, 1);
    let id = boot(&mut w, &network, "small");
    w.kill_agent(0);
    act(&mut w, &id, "93", json!({"shelve": null}));
    wait(&mut w, 10);
    assert_eq!(names(&mut w, "status=saving"), ["s-shelved"]);

    w.revive(0);
    settle(&mut w, &id, "SHELVED_OFFLOADED");
    assert_eq!(names(&mut w, "status=active"), ["s-shelved"]);

    perform(&mut w, &id, json!({"unshelve": null}), "ACTIVE");
    assert!(names(&mut w, "").is_empty());
    perform(&mut w, &id, json!({"shelve": null}), "SHELVED_OFFLOADED");
    w.ok(Delete, &format!("{SERVERS}/{id}"), Value::Null);
    settle(&mut w, &id, "gone");
    assert!(names(&mut w, "").is_empty());
}

#[test]
fn backups_rotate_by_type_with_their_snapshots_and_only_behind_a_complete_one() {
    let (mut w, network) = site(7, 1);
    let (id, _) = on_volume(&mut w, &network);
    let backup = |name, backup_type| json!({"createBackup": {"name": name, "backup_type": backup_type, "rotation": 2}});
    for (name, backup_type) in [("a", "weekly"), ("b", "daily"), ("c", "daily"), ("d", "daily")] {
        assert_eq!(act(&mut w, &id, "93", backup(name, backup_type)).0, 202);
        w.kill_cloud();
        settle(&mut w, &id, "ACTIVE");
    }

    until(&mut w, |w| snapshots(w) == 3);
    assert_eq!(names(&mut w, "image_type=backup&status=active"), ["a", "c", "d"]);
    w.broken = true;
    assert_eq!(act(&mut w, &id, "93", backup("e", "daily")).0, 202);

    wait(&mut w, 5);
    w.broken = false;
    settle(&mut w, &id, "ACTIVE");
    assert_eq!(names(&mut w, "image_type=backup&status=active"), ["a", "c", "d"]);
}

#[test]
fn a_server_gets_the_volumes_that_its_image_lists() {
    let (mut w, network) = site(8, 1);
    let (id, _) = on_volume(&mut w, &network);
    let data = new_volume(&mut w, json!({"size": 2}));
    attach(&mut w, &id, &data);
    await_volume(&mut w, &data, "in-use");

    let image = image_of(&mut w, &id);
    let larger = json!({
        "source_type": "image", "uuid": image, "destination_type": "volume", "volume_size": 3, "boot_index": 0,
    });
    for (request, sizes) in
        [(json!({"imageRef": image}), [1, 2]), (json!({"block_device_mapping_v2": [larger]}), [3, 2])]
    {
        let copy = create(&mut w, request);
        let state = w.state().unwrap();
        let s = state.compute.servers.get(&copy).unwrap();
        let volumes = Vec::from_iter(s.volumes().map(|id| state.volume.volumes.get(id).unwrap()));
        assert_eq!(Vec::from_iter(volumes.iter().map(|v| v.size)), sizes);
        assert!(s.disks.len() == 2 && volumes.iter().all(|v| v.snapshot.is_some()));
    }
}

#[test]
fn a_root_volume_is_written_anew_from_version_2_93_on_and_only_while_its_guest_is_off() {
    let (mut w, network) = site(9, 1);
    let (id, first) = on_volume(&mut w, &network);
    let other = boot(&mut w, &network, "small");
    let second = image_of(&mut w, &other);
    let origin = |w: &World| {
        let state = w.state().unwrap();
        let root = state.compute.servers.get(&id).unwrap().volumes().next().unwrap();
        state.volume.volumes.get(root).unwrap().image_metadata["image_id"].clone()
    };
    assert_eq!(act(&mut w, &id, "92", json!({"rebuild": {"imageRef": second}})).0, 400);
    assert_eq!(act(&mut w, &id, "92", json!({"rebuild": {"imageRef": first}})).0, 202);
    settle(&mut w, &id, "ACTIVE");
    w.kill_agent(0);
    assert_eq!(act(&mut w, &id, "93", json!({"rebuild": {"imageRef": second}})).0, 202);
    wait(&mut w, 10);
    w.kill_cloud();
    assert_eq!(origin(&w), first);
    w.revive(0);
    settle(&mut w, &id, "ACTIVE");
    assert_eq!(origin(&w), second);

    // The image goes while the guest stops.
    assert_eq!(act(&mut w, &id, "93", json!({"rebuild": {"imageRef": first}})).0, 202);
    w.ok(Delete, &format!("{IMAGES}/{first}"), Value::Null);
    settle(&mut w, &id, "ERROR");
    perform(&mut w, &id, json!({"reboot": {"type": "HARD"}}), "ACTIVE");
}

#[test]
fn the_passphrase_of_a_volume_follows_its_guest_from_host_to_host() {
    let (mut w, network) = site(10, 2);
    let types = format!("{}/types", volume_root(&mut w));
    let luks = id_of(&w.ok(Post, &types, json!({"volume_type": {"name": "luks"}})));
    let encryption = json!({"provider": "luks", "control_location": "front-end"});
    w.ok(Post, &format!("{types}/{luks}/encryption"), json!({"encryption": encryption}));

    let id = boot(&mut w, &network, "small");
    let volume = new_volume(&mut w, json!({"size": 1, "volume_type": luks}));
    let has_passphrase = |w: &World, host: usize| {
        w.hosts[host].desired.servers.iter().flat_map(|s| &s.disks).any(|d| d.passphrase.is_some())
    };
    attach(&mut w, &id, &volume);
    await_volume(&mut w, &volume, "in-use");
    assert_eq!([0, 1].map(|host| has_passphrase(&w, host)), [true, false]);

    crate::migrations::migrate(&mut w, &id, 1);
    until(&mut w, |w| copies(w, &id) == [(1, Running)] && !has_passphrase(w, 0));
    w.power_cut(1);
    w.revive(1);
    until(&mut w, runs_on(&id, 1));
    assert!(w.hosts[1].fake.definition(id.parse().unwrap()).unwrap().contains("luks"));
}
