//! Resets of a server's state, and what a resize does to its disks, one scenario at a time.

use crate::ledger::{Ledger, Loss};
use crate::migrations::{act, boot, copies, host_of, site, until};
use crate::servers::{id_of, settle, status, volume_root};
use crate::world::World;
use cloud_state::compute::{DiskJob, Server, Step};
use http_core::Method::{Delete, Get, Post};
use libvirt_core::State::Running;
use serde_json::{Value, json};
use std::time::Duration;

/// A server on the first of three hosts, whose writes are counted.
fn running(seed: u64) -> (World, String) {
    let (mut w, network) = site(seed, 3);
    w.ledger = Some(Ledger::default());
    let id = boot(&mut w, &network, "small");
    (w, id)
}

fn ledger(w: &mut World) -> &mut Ledger {
    w.check_writers();
    w.ledger.as_mut().unwrap()
}

fn record<'w>(w: &'w World, id: &str) -> &'w Server {
    w.state().unwrap().compute.servers.get(id).unwrap()
}

fn begin(w: &mut World, id: &str, action: Value) {
    let (status, body) = act(w, id, "93", action.clone());
    assert!(status < 300, "{action}: {body}");
}

fn complete(w: &mut World, id: &str, action: Value, then: &str) {
    begin(w, id, action);
    settle(w, id, then);
}

fn reset(w: &mut World, id: &str, state: &str) {
    begin(w, id, json!({"os-resetState": {"state": state}}));
    ledger(w).close(id);
}

fn resize(flavor: &str) -> Value {
    json!({"resize": {"flavorRef": flavor}})
}

fn reboot() -> Value {
    json!({"reboot": {"type": "HARD"}})
}

/// A flavor with so many MiB of memory and of swap, and GiB of ephemeral disk.
fn flavor(w: &mut World, ram: u64, swap: u64, ephemeral: u64) -> String {
    let id = format!("{ram}-{swap}-{ephemeral}");
    let flavor = json!({
        "id": id, "name": id, "vcpus": 1, "ram": ram, "disk": 1, "swap": swap,
        "OS-FLV-EXT-DATA:ephemeral": ephemeral,
    });
    w.ok(Post, "/compute/v2.1/flavors", json!({"flavor": flavor}));
    id
}

fn new_volume(w: &mut World) -> String {
    let volumes = format!("{}/volumes", volume_root(w));
    let path = format!("{volumes}/{}", id_of(&w.ok(Post, &volumes, json!({"volume": {"size": 1}}))));
    w.run(15);
    path
}

/// One that needs 256 MiB of memory.
fn new_image(w: &mut World) -> String {
    let action = format!("{}/action", new_volume(w));
    w.ok(Post, &action, json!({"os-set_image_metadata": {"metadata": {"min_ram": "256"}}}));
    let made = w.ok(Post, &action, json!({"os-volume_upload_image": {"image_name": "i"}}));
    w.run(15);
    made["os-volume_upload_image"]["image_id"].as_str().unwrap().to_owned()
}

#[test]
fn a_revert_undoes_the_last_resize_and_no_earlier_move() {
    // Release 0.3 has handled nothing, only the reset, or the second resize, too.
    for handled in 0..3 {
        let (mut w, id) = running(1);
        ledger(&mut w).keeps_snapshots = handled > 0;
        complete(&mut w, &id, json!({"migrate": null}), "VERIFY_RESIZE");
        reset(&mut w, &id, "active");
        assert_eq!(record(&w, &id).hosts().count(), 1);
        w.run(15);
        ledger(&mut w).keeps_snapshots = handled > 1;

        let home = host_of(&mut w, &id);
        let writes = ledger(&mut w).writes;
        complete(&mut w, &id, resize("large"), "VERIFY_RESIZE");
        ledger(&mut w).permit(&id, Loss::Since(writes));
        complete(&mut w, &id, json!({"revertResize": null}), "ACTIVE");
        assert_eq!((w.rollbacks, host_of(&mut w, &id)), (u64::from(handled < 2), home));
        assert_eq!(record(&w, &id).hosts().count(), 1);
    }
}

#[test]
fn a_revert_keeps_the_writes_to_a_disk_that_has_not_grown() {
    let (mut w, id) = running(9);
    let more_memory = flavor(&mut w, 512, 0, 0);

    for action in [json!({"migrate": null}), resize(&more_memory)] {
        complete(&mut w, &id, action, "VERIFY_RESIZE");
        complete(&mut w, &id, json!({"revertResize": null}), "ACTIVE");
    }
    assert_eq!(w.rollbacks, 0);
}

#[test]
fn a_guest_does_not_start_on_half_a_rollback() {
    let (mut w, id) = running(2);
    complete(&mut w, &id, resize("large"), "VERIFY_RESIZE");
    ledger(&mut w).permit(&id, Loss::Since(0));
    w.stalled = w.now + Duration::from_secs(30);
    begin(&mut w, &id, json!({"revertResize": null}));
    until(&mut w, |w| matches!(record(w, &id).step(), Some(Step::Disks(DiskJob::GoBack { .. }))));
    reset(&mut w, &id, "error");
    assert_eq!(status(&mut w, &id), "ERROR");

    complete(&mut w, &id, reboot(), "ACTIVE");
    assert_eq!((w.rollbacks, record(&w, &id).size.flavor.as_str()), (1, "small"));
}

#[test]
fn a_resize_that_has_not_reached_the_disks_is_taken_back() {
    let (mut w, id) = running(3);
    let other = flavor(&mut w, 256, 16, 1);
    begin(&mut w, &id, resize(&other));
    reset(&mut w, &id, "active");
    complete(&mut w, &id, reboot(), "ACTIVE");
    let s = record(&w, &id);
    assert_eq!((s.size.flavor.as_str(), s.disks.len(), s.hosts().count()), ("small", 1, 1));
}

#[test]
fn a_reset_frees_a_server_whose_work_on_disks_fails_for_good() {
    let (mut w, id) = running(4);
    let other = flavor(&mut w, 256, 16, 0);
    begin(&mut w, &id, resize(&other));
    until(&mut w, |w| matches!(record(w, &id).step(), Some(Step::Disks(DiskJob::Make(_)))));
    w.broken = true;

    settle(&mut w, &id, "ERROR");
    reset(&mut w, &id, "error");
    w.broken = false;
    until(&mut w, |w| record(w, &id).task.is_none());
    assert_eq!(status(&mut w, &id), "ERROR");
    complete(&mut w, &id, reboot(), "ACTIVE");
    assert_eq!((record(&w, &id).disks.len(), w.disks.len()), (1, 1), "it runs without the swap disk");
}

#[test]
fn the_next_boot_after_a_reset_leaves_the_rescue_disk() {
    let (mut w, id) = running(5);
    let image = new_image(&mut w);
    let rescue = json!({"rescue": {"rescue_image_ref": image}});
    complete(&mut w, &id, rescue.clone(), "RESCUE");
    reset(&mut w, &id, "active");
    complete(&mut w, &id, rescue, "RESCUE");
    reset(&mut w, &id, "active");
    complete(&mut w, &id, reboot(), "ACTIVE");
    assert_eq!((w.domains(0)[&id].disks.len(), w.disks.len()), (1, 1));
}

#[test]
fn a_shelved_server_comes_back_after_a_reset() {
    let (mut w, id) = running(6);
    complete(&mut w, &id, json!({"shelve": null}), "SHELVED_OFFLOADED");
    reset(&mut w, &id, "active");
    assert!(act(&mut w, &id, "93", reboot()).1.contains("unshelve it"));
    assert_eq!(act(&mut w, &id, "93", json!({"unshelve": {"availability_zone": "nowhere"}})).0, 400);
    complete(&mut w, &id, json!({"unshelve": null}), "ACTIVE");
    assert!(matches!(copies(&w, &id)[..], [(_, Running)]));
}

#[test]
fn a_resize_keeps_to_the_image_and_gives_local_disks_their_sizes() {
    let (mut w, _) = site(7, 2);
    let image = new_image(&mut w);
    let [tiny, some, more, swapless] =
        [(64, 0, 0), (256, 16, 1), (256, 32, 2), (256, 0, 2)].map(|(ram, a, b)| flavor(&mut w, ram, a, b));
    let server = json!({"name": "s", "imageRef": image, "flavorRef": "small", "networks": "none"});
    let id = id_of(&w.ok(Post, "/compute/v2.1/servers", json!({"server": server})));
    settle(&mut w, &id, "ACTIVE");
    assert!(act(&mut w, &id, "93", resize(&tiny)).1.contains("memory is too small"));

    for (flavor, end, mib) in [
        (&some, "revertResize", &[1024][..]),
        (&some, "confirmResize", &[1024, 1024, 16]),
        (&more, "confirmResize", &[1024, 2048, 32]),
        (&swapless, "revertResize", &[1024, 2048, 32]),
        (&swapless, "confirmResize", &[1024, 2048]),
    ] {
        complete(&mut w, &id, resize(flavor), "VERIFY_RESIZE");
        complete(&mut w, &id, json!({end: null}), "ACTIVE");
        assert_eq!(w.disks.values().map(|(bytes, _)| bytes >> 20).collect::<Vec<_>>(), mib, "{flavor} {end}");
        assert_eq!(w.domains(copies(&w, &id)[0].0)[&id].disks.len(), mib.len());
    }

    assert!(act(&mut w, &id, "93", resize(&some)).1.contains("Unable to resize disk down"));
}

#[test]
fn a_reset_gives_nobody_a_volume_that_is_written_to() {
    let (mut w, id) = running(8);
    let image = new_image(&mut w);
    let path = new_volume(&mut w);
    let volume = path.rsplit('/').next().unwrap();
    let action = format!("{path}/action");
    let attachments = format!("/compute/v2.1/servers/{id}/os-volume_attachments");
    let attach = json!({"volumeAttachment": {"volumeId": volume}});
    let is = |w: &mut World, status: &str| w.ok(Get, &path, Value::Null)["volume"]["status"] == status;
    w.stalled = w.now + Duration::from_secs(20);
    w.ok(Post, &action, json!({"os-reimage": {"image_id": image}}));
    w.ok(Post, &action, json!({"os-reset_status": {"status": "available"}}));
    assert!(is(&mut w, "available"));
    until(&mut w, |w| w.api_request(Post, &attachments, attach.clone()).status == 200);
    assert!(w.now >= w.stalled, "the reimage has ended");
    until(&mut w, |w| is(w, "in-use"));
    for reset in [json!({"status": "available"}), json!({"attach_status": "detached"})] {
        assert_eq!(w.api_request(Post, &action, json!({"os-reset_status": reset})).status, 409);
    }

    w.ok(Delete, &format!("{attachments}/{volume}"), Value::Null);
    until(&mut w, |w| is(w, "available"));
    ledger(&mut w).permit(volume, Loss::Content);
    w.ok(Delete, &path, Value::Null);
    w.ok(Post, &action, json!({"os-reset_status": {"status": "available"}}));
    until(&mut w, |w| is(w, "error"));
}
