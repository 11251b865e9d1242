//! A cloud whose records are older than its storage and its hosts, as after a restore.

use crate::evacuations::{cut, mend, runs_on, time, wait};
use crate::members::SECRET;
use crate::migrations::{act, boot, copies, host_of, migrate, site, until};
use crate::servers::{id_of, settle, status, volume_root};
use crate::volume_moves::{add_backends, retype};
use crate::world::{START, World};
use cloud_core::members::{reincarnate, state_of};
use cloud_state::Owned;
use cloud_state::compute::Step;
use cloud_state::vault::Vault;
use cloud_state::volume::SnapshotStage::{self, Apply, CleanUp, Prepare, Undo};
use cloud_state::volume::{ServerSnapshotStatus, Task};
use http_core::Method::{Delete, Get, Post, Put};
use libvirt_core::State::Running;
use replica::{Batch, Stored};
use serde_json::{Value, json};
use std::time::Duration;

fn backup(w: &mut World) -> Stored {
    w.members.keys(0).clone()
}

fn reincarnated(w: &World, mut keys: Stored) -> Stored {
    reincarnate(&SECRET, &mut keys, START + w.now, [7; 32]).unwrap();
    keys
}

fn restore(w: &mut World, keys: Stored) {
    let keys = reincarnated(w, keys);
    w.replace_cloud(keys);
    w.run(100);
}

fn begin(w: &mut World, server: &str, action: Value) -> Value {
    let (status, body) = act(w, server, "79", action);
    assert!(status < 300, "{body}");
    serde_json::from_str(&body).unwrap_or_default()
}

fn until_status(w: &mut World, path: &str, kind: &str, status: &str) {
    until(w, |w| w.ok(Get, path, Value::Null)[kind]["status"] == status);
}

/// Gives a free volume's id and path.
fn create_volume(w: &mut World) -> (String, String) {
    add_backends(w);
    let volumes = format!("{}/volumes", volume_root(w));
    let id = id_of(&w.ok(Post, &volumes, json!({"volume": {"size": 1, "volume_type": "ceph"}})));
    let path = format!("{volumes}/{id}");

    until_status(w, &path, "volume", "available");
    (id, path)
}

#[test]
fn a_move_that_has_ended_since_keeps_its_image() {
    let (mut w, _) = site(1, 1);
    let (id, path) = create_volume(&mut w);
    w.ok(Post, &format!("{path}/action"), retype("fast"));
    let keys = backup(&mut w);

    w.run(50);
    let image = w.state().unwrap().volume.location(&id).unwrap();
    assert_eq!(image.pool.name, "fast");

    restore(&mut w, keys);
    assert!(w.contents.exists(&image.to_string()), "the volume's only image is deleted");

    let why = w.state().unwrap().volume.volumes.get(&id).unwrap().why.clone().unwrap();
    assert!(why.contains(&image.to_string()), "{why}");
    assert_eq!(w.state().unwrap().faults(), [""; 0]);
}

#[test]
fn a_volume_is_not_reverted_again() {
    let (mut w, _) = site(1, 1);
    let (id, path) = create_volume(&mut w);
    let snapshots = format!("{}/snapshots", volume_root(&mut w));
    let snapshot = id_of(&w.ok(Post, &snapshots, json!({"snapshot": {"volume_id": id}})));
    until_status(&mut w, &format!("{snapshots}/{snapshot}"), "snapshot", "available");

    w.ok(Post, &format!("{path}/action"), json!({"revert": {"snapshot_id": snapshot}}));
    let keys = backup(&mut w);

    let state = state_of(&SECRET, reincarnated(&w, keys.clone()));
    assert_eq!(state.volume.volumes.get(&id).unwrap().task, Some(Task::Extend(1)));

    restore(&mut w, keys);
    let volume = w.state().unwrap().volume.volumes.get(&id).unwrap();
    assert_eq!(volume.task, None);
    assert!(volume.why.as_ref().unwrap().contains("restored"), "{:?}", volume.why);
}

#[test]
fn a_server_is_not_rebuilt_again() {
    let (mut w, network) = site(1, 1);
    let id = boot(&mut w, &network, "small");
    let image = begin(&mut w, &id, json!({"createImage": {"name": "i"}}))["image_id"].take();
    settle(&mut w, &id, "ACTIVE");

    begin(&mut w, &id, json!({"rebuild": {"imageRef": image}}));
    let keys = backup(&mut w);
    settle(&mut w, &id, "ACTIVE");

    // A new disk would not have this size.
    let root = format!("{id}_disk");
    w.disks.get_mut(&root).unwrap().0 = 7;

    restore(&mut w, keys);
    assert_eq!(w.disks[&root].0, 7, "what the guest has written since is gone");
    assert_eq!(status(&mut w, &id), "ERROR");

    begin(&mut w, &id, json!({"reboot": {"type": "HARD"}}));
    settle(&mut w, &id, "ACTIVE");
}

/// The keys after a server's task has passed so many steps.
fn after_steps(mut keys: Stored, server: &str, count: usize) -> Stored {
    let mut state = state_of(&SECRET, keys.clone());
    let mut server = state.compute.servers.get(server).map(Owned::for_cloud).unwrap();
    server.task.as_mut().unwrap().steps.drain(..count);
    state.compute.save(server);

    let mut batch = Batch::default();
    state.stage(&Vault::new(&SECRET), &mut batch);
    keys.extend(batch.changes.into_iter().map(|(key, value)| (key, value.unwrap())));
    keys
}

fn stages(keys: Stored, server: &str) -> Vec<SnapshotStage> {
    let state = state_of(&SECRET, keys);
    let task = &state.compute.servers.get(server).unwrap().task;
    let stage = |(_, step): &(_, Step)| match step {
        Step::Snapshot { stage, .. } => Some(*stage),
        _ => None,
    };
    task.iter().flat_map(|task| &task.steps).filter_map(stage).collect()
}

#[test]
fn a_servers_snapshot_is_neither_taken_nor_rolled_back_to_again() {
    let (mut w, network) = site(1, 1);
    let id = boot(&mut w, &network, "small");
    let snapshots = format!("/compute/servers/{id}/snapshots");
    let snapshot = id_of(&w.ok(Post, &snapshots, json!({"snapshot": {"name": "k"}})));
    let taking = backup(&mut w);
    settle(&mut w, &id, "ACTIVE");

    w.ok(Post, &format!("{snapshots}/{snapshot}/rollback"), json!({"stop": true}));
    let stopping = backup(&mut w);
    assert_eq!(stages(stopping.clone(), &id), [Prepare, Apply, CleanUp]);

    for (passed, expected) in [(0, vec![]), (1, vec![CleanUp]), (2, vec![Undo, CleanUp])] {
        let keys = after_steps(stopping.clone(), &id, passed);
        assert_eq!(stages(reincarnated(&w, keys), &id), expected, "after {passed} steps");
    }

    restore(&mut w, taking);
    let status = w.state().unwrap().volume.server_snapshots.get(&snapshot).unwrap().status;
    assert_eq!(status, ServerSnapshotStatus::Error);
}

#[test]
fn a_server_that_has_moved_since_starts_only_when_its_other_guest_has_ended() {
    let (mut w, network) = site(1, 2);
    let moved = boot(&mut w, &network, "small");
    let unmoved = boot(&mut w, &network, "small");
    let keys = backup(&mut w);

    migrate(&mut w, &moved, 1);
    until(&mut w, |w| host_of(w, &moved) == "node-1");
    settle(&mut w, &moved, "ACTIVE");
    w.run(25);

    w.opened_outside.extend([&moved, &unmoved].map(|id| format!("vms/{id}_disk")));
    restore(&mut w, keys);
    assert!(!copies(&w, &moved).contains(&(0, Running)));

    // Its own host has vouched for this guest, so its next start waits for nothing.
    begin(&mut w, &unmoved, json!({"reboot": {"type": "HARD"}}));
    settle(&mut w, &unmoved, "ACTIVE");

    w.power_cut(1);
    w.opened_outside.clear();
    until(&mut w, |w| copies(w, &moved).contains(&(0, Running)));
}

#[test]
fn a_machine_that_takes_a_hosts_name_starts_no_guest_that_still_runs_on_the_former() {
    let (mut w, network) = site(1, 1);
    let id = boot(&mut w, &network, "small");
    w.opened_outside.insert(format!("vms/{id}_disk"));

    w.wipe(0, libvirt_core::FaultProfile::GOOD);
    let admitted = w.ok(Post, "/compute/agents", json!({"agent": {"host": "node-0"}}));
    w.hosts[0].secret = admitted["agent"]["secret"].as_str().unwrap().to_owned();
    w.revive(0);
    w.run(100);
    assert!(!copies(&w, &id).contains(&(0, Running)), "two guests have the disk open");

    w.opened_outside.clear();
    until(&mut w, |w| copies(w, &id) == [(0, Running)]);
}

#[test]
fn a_guest_that_was_rebooted_since_can_be_rebooted() {
    let (mut w, network) = site(1, 1);
    let id = boot(&mut w, &network, "small");
    let reboot = |w: &mut World| {
        begin(w, &id, json!({"reboot": {"type": "HARD"}}));
        settle(w, &id, "ACTIVE");
    };

    let keys = backup(&mut w);
    reboot(&mut w);
    restore(&mut w, keys);

    let boots = w.boots;
    reboot(&mut w);
    assert_eq!(w.boots, boots + 1);
}

#[test]
fn a_host_gets_the_state_of_a_restored_cloud_that_has_counted_as_many_changes() {
    for changes in 1..=3 {
        let (mut w, network) = site(1, 1);
        let id = boot(&mut w, &network, "small");
        let keys = backup(&mut w);

        let rename = |w: &mut World, name: &str| {
            w.ok(Put, &format!("/compute/v2.1/servers/{id}"), json!({"server": {"name": name}}));
        };
        for n in 0..changes {
            rename(&mut w, &format!("former-{n}"));
        }
        w.run(25);

        w.hosts[0].cut_until = Duration::MAX;
        let keys = reincarnated(&w, keys);
        w.replace_cloud(keys);
        rename(&mut w, "restored");
        w.hosts[0].cut_until = Duration::ZERO;
        w.run(25);

        assert_eq!(w.hosts[0].desired.servers[0].guest.name, "restored", "after {changes} changes");
    }
}

fn attachments(server: &str) -> String {
    format!("/compute/v2.1/servers/{server}/os-volume_attachments")
}

fn attach(w: &mut World, server: &str, volume: &str) -> u16 {
    w.api_request(Post, &attachments(server), json!({"volumeAttachment": {"volumeId": volume}})).status
}

fn detach(w: &mut World, server: &str, volume: &str) {
    w.ok(Delete, &format!("{}/{volume}", attachments(server)), Value::Null);
}

/// The servers whose guests have a volume open.
fn writers(w: &World, volume: &str) -> Vec<String> {
    let guests = w.hosts.iter().flat_map(|host| host.fake.writers());
    let writers = guests.filter(|guest| guest.disks.iter().any(|image| image.contains(volume)));
    writers.map(|guest| guest.uuid.to_string()).collect()
}

/// Two servers, and a volume that the first has.
fn two_servers_and_a_volume() -> (World, [String; 3]) {
    let (mut w, network) = site(1, 1);
    let first = boot(&mut w, &network, "small");
    let second = boot(&mut w, &network, "small");
    let (volume, path) = create_volume(&mut w);

    assert_eq!(attach(&mut w, &first, &volume), 200);
    until_status(&mut w, &path, "volume", "in-use");
    (w, [first, second, volume])
}

/// Gives a volume that is being detached to a server.
fn pass_on(w: &mut World, volume: &str, server: &str) {
    until(w, |w| attach(w, server, volume) == 200);
    until(w, |w| writers(w, volume) == [server]);
    w.run(25);
    w.opened_outside.insert(format!("volumes/volume-{volume}"));
}

#[test]
fn a_running_guest_gets_its_volume_back_only_when_no_other_has_it() {
    let (mut w, [first, second, volume]) = two_servers_and_a_volume();
    let keys = backup(&mut w);
    detach(&mut w, &first, &volume);
    pass_on(&mut w, &volume, &second);

    restore(&mut w, keys);
    assert_eq!(writers(&w, &volume), [second.as_str()]);

    begin(&mut w, &second, json!({"reboot": {"type": "HARD"}}));
    settle(&mut w, &second, "ACTIVE");
    w.opened_outside.clear();
    until(&mut w, |w| writers(w, &volume) == [first.as_str()]);
}

#[test]
fn a_guest_does_not_start_with_the_former_clouds_definition_of_the_same_revision() {
    let (mut w, [first, second, volume]) = two_servers_and_a_volume();
    let keys = backup(&mut w);
    detach(&mut w, &first, &volume);
    pass_on(&mut w, &volume, &second);
    begin(&mut w, &second, json!({"reboot": {"type": "HARD"}}));
    settle(&mut w, &second, "ACTIVE");

    restore(&mut w, keys);
    for (action, status) in [("os-stop", "SHUTOFF"), ("os-start", "ACTIVE")] {
        begin(&mut w, &second, json!({action: null}));
        settle(&mut w, &second, status);
    }
    assert!(!writers(&w, &volume).contains(&second));
}

#[test]
fn a_new_agent_vouches_for_the_volumes_that_its_guests_have() {
    let (mut w, [first, _, volume]) = two_servers_and_a_volume();
    w.opened_outside.extend([format!("volumes/volume-{volume}"), format!("vms/{first}_disk")]);

    let keys = backup(&mut w);
    let keys = reincarnated(&w, keys);
    w.replace_cloud(keys);
    w.kill_agent(0);
    w.revive(0);
    w.run(100);

    assert!(w.state().unwrap().compute.unchecked.is_empty());
    assert_eq!(writers(&w, &volume), [first]);
}

#[test]
fn a_volume_that_leaves_its_server_of_the_backup_is_not_free_while_another_guest_has_it() {
    for case in ["detached before", "detached afterwards", "server deleted"] {
        let (mut w, [first, second, volume]) = two_servers_and_a_volume();
        let mut keys = backup(&mut w);
        detach(&mut w, &first, &volume);
        if case == "detached before" {
            keys = backup(&mut w);
        }
        pass_on(&mut w, &volume, &second);

        restore(&mut w, keys);
        if case == "detached afterwards" {
            detach(&mut w, &first, &volume);
        } else if case == "server deleted" {
            w.ok(Delete, &format!("/compute/v2.1/servers/{first}"), Value::Null);
        }

        let path = format!("{}/volumes/{volume}", volume_root(&mut w));
        until_status(&mut w, &path, "volume", "available");
        assert_eq!(attach(&mut w, &second, &volume), 409, "{case}");
    }
}

#[test]
fn a_volume_that_was_being_made_is_not_free_while_a_guest_has_it() {
    let (mut w, network) = site(1, 1);
    let server = boot(&mut w, &network, "small");
    let volumes = format!("{}/volumes", volume_root(&mut w));
    let volume = id_of(&w.ok(Post, &volumes, json!({"volume": {"size": 1}})));
    let keys = backup(&mut w);

    w.opened_outside.insert(format!("volumes/volume-{volume}"));
    restore(&mut w, keys);
    assert_eq!(attach(&mut w, &server, &volume), 409);
}

fn image_status(w: &mut World, image: &str) -> Value {
    w.ok(Get, &format!("/image/v2/images/{image}"), Value::Null)["status"].take()
}

#[test]
fn a_servers_image_is_not_made_again_and_pushes_no_older_one_out() {
    let (mut w, network) = site(1, 1);
    let id = boot(&mut w, &network, "small");
    let metadata = json!({"image_type": "backup", "backup_type": "daily"});
    let older = begin(&mut w, &id, json!({"createImage": {"name": "i", "metadata": metadata}}));
    settle(&mut w, &id, "ACTIVE");

    let action = json!({"createBackup": {"name": "b", "backup_type": "daily", "rotation": 0}});
    let image = begin(&mut w, &id, action);
    let keys = backup(&mut w);
    restore(&mut w, keys);

    assert_eq!(image_status(&mut w, older["image_id"].as_str().unwrap()), "active");
    assert_eq!(image_status(&mut w, image["image_id"].as_str().unwrap()), "queued");
    settle(&mut w, &id, "ACTIVE");
}

#[test]
fn a_volumes_image_is_not_made_again() {
    let (mut w, _) = site(1, 1);
    let (_, path) = create_volume(&mut w);
    let upload =
        w.ok(Post, &format!("{path}/action"), json!({"os-volume_upload_image": {"image_name": "i"}}));
    let image = upload["os-volume_upload_image"]["image_id"].as_str().unwrap();

    let keys = backup(&mut w);
    restore(&mut w, keys);

    assert_eq!(image_status(&mut w, image), "queued");
    until_status(&mut w, &path, "volume", "available");
    assert_eq!(w.state().unwrap().faults(), [""; 0]);
}

/// Fences host 0 after a backup. It returns with its old guests, at once or when the restored cloud has
/// fenced it, too.
fn restore_behind_a_fence(w: &mut World, id: &str, keys: Stored, returns_at_once: bool) {
    cut(w, 0);
    time(w, runs_on(id, 1));
    assert!(!w.fences.blocklist.is_empty());

    let keys = reincarnated(w, keys);
    w.replace_cloud(keys);
    if !returns_at_once {
        until(w, |w| w.state().is_some_and(|state| state.compute.is_fenced("node-0")));
    }
    mend(w, 0);
}

#[test]
fn a_fence_that_was_raised_since_is_taken_over_and_lifted() {
    let (mut w, network) = site(1, 2);
    let id = boot(&mut w, &network, "small");
    let keys = backup(&mut w);
    restore_behind_a_fence(&mut w, &id, keys, true);

    until(&mut w, |w| w.fences.blocklist.is_empty());
    assert_eq!(host_of(&mut w, &id), "node-1");
    assert_eq!(copies(&w, &id), [(1, Running)]);
    w.check_writers();
}

#[test]
fn such_a_fence_stays_while_its_host_has_a_guest_that_the_records_lack() {
    for returns_at_once in [true, false] {
        let (mut w, network) = site(1, 2);
        let id = boot(&mut w, &network, "small");
        let keys = backup(&mut w);
        let newer = boot(&mut w, &network, "small");
        restore_behind_a_fence(&mut w, &id, keys, returns_at_once);

        wait(&mut w, 200);
        w.kill_agent(0);
        w.revive(0);
        wait(&mut w, 200);
        assert!(copies(&w, &newer).contains(&(0, Running)));
        assert!(!w.fences.blocklist.is_empty());

        w.power_cut(0);
        w.revive(0);
        until(&mut w, |w| w.fences.blocklist.is_empty());
    }
}
