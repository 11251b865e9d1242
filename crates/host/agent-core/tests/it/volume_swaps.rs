//! A server's volume is swapped for another one. `contents.rs` watches the guest's writes.

use crate::evacuations::force_down;
use crate::migrations::{act, copies, until};
use crate::servers::{id_of, settle};
use crate::volume_moves::{Scene, retype};
use crate::world::World;
use host_state::disk_copy::Phase;
use http_core::Method::{Delete, Get, Post, Put};
use libvirt_core::State::{Paused, Running};
use serde_json::{Value, json};
use std::time::Duration;

/// The scene's volume is the old one.
struct Swap {
    s: Scene,
    new: String,
}

fn show(s: &mut Scene, volume: &str) -> Value {
    s.w.ok(Get, &format!("{}/volumes/{volume}", s.root), Value::Null)["volume"].take()
}

fn image(w: &World, volume: &str) -> String {
    w.state().unwrap().volume.location(volume).unwrap().to_string()
}

impl Swap {
    fn to(volume_type: &str, size: u64) -> Swap {
        let mut s = Scene::attached();
        let body = json!({"volume": {"size": size, "volume_type": volume_type}});
        let new = id_of(&s.w.ok(Post, &format!("{}/volumes", s.root), body));
        s.w.run(50);
        Swap { s, new }
    }

    fn begun() -> Swap {
        let mut swap = Swap::to("fast", 2);
        assert_eq!(swap.request().0, 202);
        swap
    }

    fn request(&mut self) -> (u16, String) {
        let path = format!("{}/{}", self.s.attachments(), self.s.volume);
        let body = json!({"volumeAttachment": {"volumeId": self.new, "delete_on_termination": true}});
        let answer = self.s.w.call(Put, &path, "compute", "85", &body);
        (answer.status, String::from_utf8_lossy(&answer.body).into_owned())
    }

    fn new_action(&mut self, body: Value) -> u16 {
        self.s.w.api_request(Post, &format!("{}/volumes/{}/action", self.s.root, self.new), body).status
    }

    fn statuses(&mut self) -> [Value; 2] {
        [self.s.show("status"), show(&mut self.s, &self.new)["status"].take()]
    }

    /// Each volume has one image and no other remains.
    fn await_end(&mut self) {
        until(&mut self.s.w, |w| w.state().is_some_and(|state| state.volume.swaps.is_empty()));
        self.s.w.run(100);

        let state = self.s.w.state().unwrap();
        let mut named: Vec<_> =
            state.volume.volumes.iter().map(|v| state.volume.location(&v.id).unwrap().image).collect();
        named.sort();
        assert_eq!(Vec::from_iter(self.s.w.volumes.keys().map(|id| format!("volume-{id}"))), named);
        assert_eq!(state.faults(), [""; 0]);
    }

    /// The server has just one of the two volumes, in its records and in its guest, and the history says so.
    fn ends(&mut self, is_swapped: bool) {
        self.await_end();
        let statuses = if is_swapped { ["available", "in-use"] } else { ["in-use", "available"] };
        assert_eq!(self.statuses(), statuses);

        let s = &mut self.s;
        let new = &self.new;
        let volume = if is_swapped { new.clone() } else { s.volume.clone() };
        let listed = s.w.ok(Get, &s.attachments(), Value::Null)["volumeAttachments"].take();
        let [attachment] = &listed.as_array().unwrap()[..] else { panic!("{listed}") };
        assert_eq!([&attachment["volumeId"], &attachment["device"]], [volume.as_str(), "/dev/vdb"]);
        assert_eq!(attachment["delete_on_termination"], true);
        assert_eq!(show(s, &volume)["attachments"][0]["device"], "/dev/vdb");

        let writers = s.w.hosts.iter().filter(|h| h.agent.is_some()).flat_map(|h| h.fake.writers());
        assert!(writers.into_iter().all(|writer| writer.disks.contains(&image(&s.w, &volume))));

        let actions = &s.w.state().unwrap().compute.actions;
        let last = actions.iter().filter(|a| a.action == "swap_volume").max_by_key(|a| a.begun).unwrap();
        assert_eq!((last.ended.is_some(), last.failed.is_none()), (true, is_swapped));
    }
}

#[test]
fn a_running_guest_gets_the_new_volume_with_its_size_and_the_old_one_keeps_its_image() {
    for (volume_type, size) in [("ceph", 2), ("fast", 3)] {
        let mut swap = Swap::to(volume_type, size);
        let boots = swap.s.w.boots;
        let old = image(&swap.s.w, &swap.s.volume);
        swap.s.w.ok(
            Post,
            &format!("{}/snapshots", swap.s.root),
            json!({"snapshot": {"volume_id": swap.s.volume}}),
        );

        assert_eq!(swap.request().0, 202);
        assert_eq!(swap.statuses(), ["detaching", "reserved"]);
        swap.ends(true);

        let s = &mut swap.s;
        assert_eq!((s.w.boots, copies(&s.w, &s.server)), (boots, vec![(0, Running)]));
        assert_eq!((image(&s.w, &s.volume), s.show("migration_status")), (old, Value::Null));
        assert_eq!((show(s, &swap.new)["size"].take(), s.used("gigabytes")), (json!(size), json!(4 + size)));

        let new = image(&s.w, &swap.new);
        assert_eq!(s.w.volumes[new.split_once("/volume-").unwrap().1], size);
        assert_eq!(s.w.domains(0)[&s.server].disks[&new], (size > 2).then_some(size << 30));
        s.server_action(json!({"reboot": {"type": "HARD"}}));
        swap.ends(true);
    }
}

#[test]
fn a_swap_follows_its_server_through_each_action() {
    for (action, then) in [
        (json!({"os-stop": null}), "SHUTOFF"),
        (json!({"reboot": {"type": "HARD"}}), "ACTIVE"),
        (json!({"pause": null}), "PAUSED"),
        (json!({"migrate": null}), "VERIFY_RESIZE"),
        (json!({"shelve": null}), "SHELVED_OFFLOADED"),
    ] {
        for phase in [Phase::Copy, Phase::Pivot] {
            let mut swap = Swap::begun();
            swap.s.until_phase(phase);
            swap.s.server_action(action.clone());
            settle(&mut swap.s.w, &swap.s.server, then);
            swap.ends(true);
        }
    }
}

#[test]
fn a_crash_of_cloud_or_agent_at_any_time_loses_no_write() {
    for steps in (0..).step_by(7) {
        let mut swap = Swap::begun();
        swap.s.w.run(steps);
        let is_over = swap.s.w.state().unwrap().volume.swaps.is_empty();
        swap.s.w.kill_agent(0);
        swap.s.w.kill_cloud();
        swap.s.w.revive(0);
        swap.ends(true);
        assert_eq!(copies(&swap.s.w, &swap.s.server), [(0, Running)]);

        if is_over {
            break;
        }
    }
}

#[test]
fn a_host_that_dies_after_the_pivot_leaves_the_server_its_old_volume_until_the_next_attempt() {
    for is_evacuated in [false, true] {
        let mut swap = Swap::begun();
        swap.s.until_pivot();
        swap.s.w.run(20);
        assert_eq!(copies(&swap.s.w, &swap.s.server), [(0, Paused)]);
        assert_eq!(swap.statuses(), ["detaching", "reserved"]);
        swap.s.w.power_cut(0);

        if is_evacuated {
            force_down(&mut swap.s.w, 0, true);
            swap.s.server_action(json!({"evacuate": {}}));
        } else {
            swap.s.w.hosts[0].cut_until = Duration::ZERO;
            swap.s.w.revive(0);
        }

        swap.ends(true);
    }
}

#[test]
fn the_new_volume_has_the_writes_of_a_server_that_is_deleted_before_the_cloud_hears_of_the_pivot() {
    for has_resumed in [false, true] {
        let mut swap = Swap::begun();
        let s = &mut swap.s;
        let kept = json!({"volumeAttachment": {"volumeId": s.volume, "delete_on_termination": false}});
        let path = format!("{}/{}", s.attachments(), s.volume);
        assert_eq!(s.w.call(Put, &path, "compute", "85", &kept).status, 202);

        let first_image = image(&s.w, &swap.new);
        if has_resumed {
            s.until_resumed_without_cloud();
            s.restart_cloud_without_storage();
        } else {
            s.until_pivot();
        }
        force_down(&mut s.w, 0, true);
        s.w.ok(Delete, &format!("/compute/v2.1/servers/{}", s.server), Value::Null);

        swap.await_end();
        assert_eq!(swap.statuses(), ["available"; 2]);
        assert_eq!(image(&swap.s.w, &swap.new) != first_image, has_resumed);
    }
}

#[test]
fn a_swap_that_fails_or_is_cancelled_leaves_both_volumes_as_they_were() {
    let mut swap = Swap::begun();
    while !swap.s.w.state().unwrap().volume.swaps.is_empty() {
        swap.s.w.hosts[0].fake.fail_copies();
        swap.s.w.run(1);
    }

    swap.ends(false);
    assert!(swap.s.message().contains("was not swapped"));
    assert_eq!(swap.request().0, 202);

    swap.s.until_phase(Phase::Copy);
    assert_eq!(swap.new_action(json!({"os-reset_status": {"migration_status": "none"}})), 202);
    swap.ends(false);
    assert_eq!(image(&swap.s.w, &swap.new), format!("fast/volume-{}", swap.new));
    assert_eq!(copies(&swap.s.w, &swap.s.server), [(0, Running)]);
}

#[test]
fn a_deleted_server_takes_its_old_volume_along_and_frees_the_new_one() {
    let mut swap = Swap::begun();
    swap.s.w.stalled = swap.s.w.now + Duration::from_secs(3);
    swap.s.w.ok(Delete, &format!("/compute/v2.1/servers/{}", swap.s.server), Value::Null);
    swap.await_end();
    assert_eq!(Vec::from_iter(swap.s.w.volumes.keys()), [&swap.new]);
    assert_eq!(show(&mut swap.s, &swap.new)["status"], "available");
}

#[test]
fn neither_volume_of_a_swap_takes_other_work() {
    let mut swap = Swap::begun();
    let s = &mut swap.s;
    let new = s.w.state().unwrap().volume.swaps.get(&s.volume).unwrap().attachment.clone();
    let mut requests = vec![(Delete, format!("{}/{}", s.attachments(), s.volume), Value::Null)];
    for volume in [&s.volume, &swap.new] {
        let detached = json!({"os-reset_status": {"attach_status": "detached"}});
        let actions =
            [json!({"os-extend": {"new_size": 3}}), json!({"os-force_detach": {}}), detached, retype("twin")];
        requests.extend(actions.map(|body| (Post, format!("{}/volumes/{volume}/action", s.root), body)));
    }

    for (method, path, body) in requests {
        let output = s.w.api_request(method, &path, body).value().to_string();
        assert!(output.contains("is being swapped"), "{path}: {output}");
    }
    assert_eq!(s.w.api_request(Delete, &format!("{}/attachments/{new}", s.root), Value::Null).status, 409);

    let live = json!({"os-migrateLive": {"host": null, "block_migration": "auto"}});
    assert!(act(&mut s.w, &s.server, "30", live).1.contains("is being swapped"));
    assert_eq!([swap.new_action(json!({"os-force_delete": {}})), swap.request().0], [400, 400]);
    swap.ends(true);
}

#[test]
fn a_swap_is_refused_with_its_reason() {
    for (reason, status) in [
        ("same size", 400),
        ("has snapshots", 400),
        ("read-only", 400),
        ("multiattach", 400),
        ("vm_state", 409),
    ] {
        let mut swap = Swap::to("ceph", if reason == "same size" { 1 } else { 2 });
        let s = &mut swap.s;
        match reason {
            "has snapshots" => drop(s.w.ok(
                Post,
                &format!("{}/snapshots", s.root),
                json!({"snapshot": {"volume_id": swap.new}}),
            )),
            "read-only" => {
                assert_eq!(swap.new_action(json!({"os-update_readonly_flag": {"readonly": true}})), 202)
            }
            "multiattach" => {
                let shared =
                    json!({"volume_type": {"name": "shared", "extra_specs": {"multiattach": "<is> True"}}});
                s.w.ok(Post, &format!("{}/types", s.root), shared);
                assert_eq!(swap.new_action(retype("shared")), 202);
            }
            "vm_state" => s.server_action(json!({"os-stop": null})),
            _ => {}
        }

        swap.s.w.run(100);
        let refusal = swap.request();
        assert!(refusal.0 == status && refusal.1.contains(reason), "{refusal:?}");
        assert_eq!(swap.statuses(), ["in-use", "available"]);
    }
}
