//! A restore holds its servers and volumes still, and lets them go whatever becomes of its client.

use cloud_core::fuzz::Scene;
use cloud_state::compute::{Hosts, VmState};
use cloud_state::jobs::{Job, JobOutcome, JobSpec};
use cloud_state::volume::{RestorePhase, Status};
use cloud_state::{Options, State};
use serde_json::{Value, json};
use std::time::Duration;

const SERVER: &str = "/compute/v2.1/servers/$servers";
const VOLUME: &str = "/volume/v3/$project/volumes/$os-volume_attachments";
const RESTORES: &str = "/compute/operator/restores";

fn act(scene: &mut Scene, action: &str) -> u16 {
    scene.call("admin", &format!("POST {SERVER}/action {action}")).status
}

fn stopped() -> Scene {
    let mut scene = Scene::default();
    assert_eq!(act(&mut scene, r#"{"os-stop":null}"#), 202);
    scene
}

fn request(dry_run: bool) -> String {
    let disks = ["$servers_disk", "$os-volume_attachments"];
    format!(
        "POST {RESTORES} {}",
        json!({"name": "k", "servers": ["$servers"], "disks": disks, "dry_run": dry_run})
    )
}

/// Gives the restore's id.
fn begin(scene: &mut Scene) -> String {
    let answer = scene.call("admin", &request(false));
    assert_eq!(answer.status, 200, "{}", answer.value());
    answer.value()["restore"]["id"].as_str().unwrap().to_owned()
}

/// The server's task state and the volume's status, as their owner sees them.
fn shown(scene: &mut Scene) -> Value {
    let server = scene.call("member", &format!("GET {SERVER}")).value();
    let volume = scene.call("member", &format!("GET {VOLUME}")).value();
    json!([server["server"]["OS-EXT-STS:task_state"], volume["volume"]["status"]])
}

#[test]
fn a_server_whose_guest_has_memory_or_work_is_refused() {
    let reset = r#"{"os-resetState":{"state":"error"}}"#;
    for actions in [
        &[][..],
        &[r#"{"pause":null}"#],
        &[r#"{"suspend":null}"#],
        &[r#"{"suspend":null}"#, reset],
        &[r#"{"rescue":{}}"#],
    ] {
        let mut scene = Scene::default();
        for action in actions {
            assert!(act(&mut scene, action) < 300, "{action}");
        }
        assert_eq!(scene.call("admin", &request(false)).status, 409, "{actions:?}");
        assert_eq!(shown(&mut scene)[1], "in-use");
    }

    let mut starting = stopped();
    starting.has_agent = false;
    act(&mut starting, r#"{"os-start":null}"#);
    assert_eq!(starting.call("admin", &request(false)).status, 409);
}

#[test]
fn a_volume_is_refused_unless_its_server_is_held_with_it() {
    let mut scene = stopped();
    for volume in ["^os-volume_attachments", "$held"] {
        let body = json!({"name": "k", "servers": ["$servers"], "disks": [volume]});
        assert_eq!(scene.call("admin", &format!("POST {RESTORES} {body}")).status, 409, "{volume}");
    }
    assert_eq!(shown(&mut scene), json!([null, "in-use"]));
}

#[test]
fn nothing_else_happens_until_the_staging_images_are_swapped_in() {
    let mut scene = stopped();
    assert_eq!(scene.call("admin", &request(true)).status, 200);
    assert_eq!(shown(&mut scene), json!([null, "in-use"]), "a dry run holds nothing");

    let id = begin(&mut scene);
    assert_eq!(shown(&mut scene), json!(["restoring_backup", "restoring-backup"]));
    for line in [
        format!(r#"POST {SERVER}/action {{"os-start":null}}"#),
        format!(r#"POST {SERVER}/action {{"reboot":{{"type":"HARD"}}}}"#),
        format!(r#"POST {SERVER}/action {{"os-resetState":{{"state":"active"}}}}"#),
        format!("DELETE {SERVER}"),
        format!("DELETE {SERVER}/os-volume_attachments/$os-volume_attachments"),
        format!(r#"POST {VOLUME}/action {{"os-extend":{{"new_size":2}}}}"#),
        format!(r#"POST {VOLUME}/action {{"os-reset_status":{{"status":"in-use"}}}}"#),
        r#"POST /volume/v3/$project/snapshots {"snapshot":{"volume_id":"$os-volume_attachments","force":true}}"#.into(),
        request(false),
    ] {
        assert!(matches!(scene.call("admin", &line).status, 400 | 409), "{line}");
    }

    assert_eq!(
        scene.call("admin", &format!(r#"POST {RESTORES}/{id}/swap {{"staging_ids":["a"]}}"#)).status,
        400
    );
    assert_eq!(
        scene.call("admin", &format!(r#"POST {RESTORES}/{id}/swap {{"staging_ids":["a","b"]}}"#)).status,
        200
    );
    assert_eq!(scene.call("admin", &format!("GET {RESTORES}/{id}")).value()["restore"]["status"], "done");
    assert_eq!(shown(&mut scene), json!([null, "in-use"]));
    assert_eq!(act(&mut scene, r#"{"os-start":null}"#), 202);
}

#[test]
fn a_free_volume_cannot_be_attached_or_deleted_until_its_restore_is_cancelled() {
    let mut scene = stopped();
    let answer =
        scene.call("admin", &format!(r#"POST {RESTORES} {{"name":"k","disks":["$volumes"]}}"#)).value();
    let restore = format!("{RESTORES}/{}", answer["restore"]["id"].as_str().unwrap());
    let attach =
        format!(r#"POST {SERVER}/os-volume_attachments {{"volumeAttachment":{{"volumeId":"$volumes"}}}}"#);

    assert_eq!(scene.call("member", &attach).status, 400);
    assert_eq!(
        scene.call("admin", "DELETE /volume/v3/$project/volumes/$volumes?cascade=1&force=1").status,
        400
    );

    assert_eq!(scene.call("admin", &format!("DELETE {restore}")).status, 200);
    assert_eq!(scene.call("admin", &format!(r#"POST {restore}/swap {{"staging_ids":["a"]}}"#)).status, 409);
    assert_eq!(scene.call("member", &attach).status, 200);
}

fn statuses(scene: &Scene, state: &State) -> (VmState, bool, Status) {
    let server = state.compute.servers.get(&scene.names["$servers"]).unwrap();
    let volume = state.volume.volumes.get(&scene.names["$os-volume_attachments"]).unwrap();
    (server.vm_state, server.task.is_some(), volume.status)
}

#[test]
fn a_silent_client_loses_its_hold_and_its_staging_images() {
    let mut scene = stopped();
    let id = begin(&mut scene);
    let mut state = scene.state().clone();
    let began = state.volume.restores.get(&id).unwrap().since.utime();
    let housekeeping = |state: &mut State, seconds: u64| {
        let now = began + Duration::from_secs(seconds);
        cloud_compute::housekeeping(state, &Hosts::default(), &Options::default(), now);
    };

    housekeeping(&mut state, 59);
    assert_eq!(statuses(&scene, &state), (VmState::Stopped, true, Status::Restoring));

    housekeeping(&mut state, 61);
    assert_eq!(statuses(&scene, &state), (VmState::Stopped, false, Status::InUse));
    let job = format!("{:?}", state.volume.restores.get(&id).unwrap().job());
    assert!(job.starts_with("Some(Delete"), "{job}");
    assert!(job.contains("_disk.loligo-restore-"), "{job}");
}

#[test]
fn a_swap_goes_on_through_failures_and_a_refusal_halfway_is_an_error() {
    let mut scene = stopped();
    let id = begin(&mut scene);
    let mut state = scene.state().clone();
    let mut restore = state.volume.restores.get(&id).unwrap().clone();
    restore.phase = RestorePhase::Swapping;
    for disk in &mut restore.disks {
        disk.staging_id = Some("a".into());
    }
    let now = restore.since.utime() + Duration::from_secs(86_400);
    state.volume.restores.put(restore);
    let finish = |state: &mut State, outcome: JobOutcome| {
        let job = JobSpec::Volume(state.volume.restores.get(&id).unwrap().job().unwrap());
        (cloud_compute::SERVICE.finished)(
            state,
            now,
            &Job { key: format!("restore/{id}"), spec: job },
            &outcome,
        );
    };

    finish(&mut state, JobOutcome::Failed { why: "Ceph is down".into(), again: true });
    cloud_compute::housekeeping(&mut state, &Hosts::default(), &Options::default(), now);
    assert_eq!(statuses(&scene, &state), (VmState::Stopped, true, Status::Restoring));

    finish(&mut state, JobOutcome::Done);
    finish(&mut state, JobOutcome::Failed { why: "it is in use".into(), again: false });
    assert_eq!(statuses(&scene, &state), (VmState::Error, false, Status::ErrorRestoring));
}

#[test]
fn a_restore_waits_for_its_format_level() {
    let refusal = Scene::at_first_level().call("admin", &request(false));
    assert!(refusal.value().to_string().contains("format level 4"), "{}", refusal.value());
}

#[test]
fn a_restore_for_a_member_stays_within_the_members_project() {
    let for_user = |project: &str, is_admin: bool, servers: &[&str], disk: &str| {
        let requester = json!({"user_id": "ann", "project_id": project, "is_admin": is_admin});
        let body = json!({"name": "k", "servers": servers, "disks": [disk], "requester": requester});
        format!("POST {RESTORES} {body}")
    };

    let mut scene = stopped();
    assert_eq!(scene.call("admin", &for_user("^project", false, &[], "$volumes")).status, 403);
    assert_eq!(scene.call("admin", &for_user("^project", false, &["$servers"], "$servers_disk")).status, 403);
    assert_eq!(scene.call("admin", &for_user("$project", false, &[], "$volumes")).status, 200);

    assert_eq!(act(&mut scene, r#"{"lock":null}"#), 202);
    assert_eq!(scene.call("admin", &for_user("$project", false, &["$servers"], "$servers_disk")).status, 409);
    assert_eq!(scene.call("admin", &for_user("^project", true, &["$servers"], "$servers_disk")).status, 200);

    let history = scene.call("member", &format!("GET {SERVER}/os-instance-actions")).value();
    let actions = history["instanceActions"].as_array().unwrap();
    let restore = actions.iter().find(|entry| entry["action"] == "restore_backup").unwrap();
    assert_eq!(restore["user_id"], "ann");
}
