//! A server's snapshots have all its disks, and a rollback leaves all old or all new.

use cloud_core::compute::DiskJob;
use cloud_core::fuzz::Scene;
use cloud_state::compute::{Hosts, Server, Step, VmState};
use cloud_state::feed::Changes;
use cloud_state::jobs::{Job, JobOutcome, JobUpdate};
use cloud_state::volume::SnapshotStage::{self, Apply, CleanUp, Prepare, Remove, Take, Undo};
use cloud_state::volume::{ServerSnapshotStatus, Status};
use cloud_state::{Options, Owned, State};
use serde_json::{Value, json};
use std::time::Duration;

const SERVER: &str = "/compute/v2.1/servers/$servers";
const SNAPSHOTS: &str = "/compute/servers/$servers/snapshots";
const VOLUME: &str = "/volume/v3/$project/volumes/$os-volume_attachments";
const ATTACHMENTS: &str = "/compute/v2.1/servers/$servers/os-volume_attachments";

#[track_caller]
fn ok(scene: &mut Scene, user: &str, line: &str) -> Value {
    let answer = scene.call(user, line);
    assert!(answer.status < 300, "{line}: {}", answer.value());
    answer.value()
}

/// Even an administrator gets this status, and a message with these words.
#[track_caller]
fn refused(scene: &mut Scene, line: &str, status: u16, words: &str) {
    let answer = scene.call("admin", line);
    assert_eq!(answer.status, status, "{line}: {}", answer.value());
    assert!(answer.value().to_string().contains(words), "{line}: {}", answer.value());
}

fn action(body: &str) -> String {
    format!("POST {SERVER}/action {body}")
}

/// Takes an action of several steps to its end. The host takes one step after each change.
#[track_caller]
fn complete(scene: &mut Scene, body: &str) {
    ok(scene, "member", &action(body));
    for _ in 0..2 {
        ok(scene, "member", &format!(r#"PUT {SERVER} {{"server":{{"name":"k"}}}}"#));
    }
}

fn creation(name: &str) -> String {
    format!("POST {SNAPSHOTS} {}", json!({"snapshot": {"name": name}}))
}

/// Gives the snapshot's path.
fn take(scene: &mut Scene, name: &str) -> String {
    let snapshot = ok(scene, "member", &creation(name));
    format!("{SNAPSHOTS}/{}", snapshot["snapshot"]["id"].as_str().unwrap())
}

fn rollback(snapshot: &str, body: Value) -> String {
    format!("POST {snapshot}/rollback {body}")
}

fn show(scene: &mut Scene, snapshot: &str) -> Value {
    ok(scene, "member", &format!("GET {snapshot}"))["snapshot"].take()
}

/// The server's status and task, and its volume's status.
fn shown(scene: &mut Scene) -> Value {
    let server = ok(scene, "admin", &format!("GET {SERVER}"))["server"].take();
    let volume = ok(scene, "admin", &format!("GET {VOLUME}"))["volume"].take();
    json!([server["status"], server["OS-EXT-STS:task_state"], volume["status"]])
}

/// The stages that have run since the last call, each with its number of images.
fn stages(scene: &mut Scene) -> Vec<(SnapshotStage, usize)> {
    let stage = |job| match job {
        DiskJob::Snapshot(job) => Some((job.stage, job.images.len())),
        _ => None,
    };
    scene.disk_jobs.drain(..).filter_map(stage).collect()
}

fn server<'s>(scene: &Scene, state: &'s State) -> &'s Server {
    state.compute.servers.get(&scene.names["$servers"]).unwrap()
}

/// The path of the volume's part of a snapshot.
fn volume_snapshot(scene: &mut Scene, snapshot: &str) -> String {
    let id = show(scene, snapshot)["disks"][3]["volume_snapshot_id"].take();
    format!("/volume/v3/$project/snapshots/{}", id.as_str().unwrap())
}

#[test]
fn a_snapshot_has_the_root_ephemeral_and_swap_disks_and_the_volume() {
    let mut scene = Scene::default();
    let first = take(&mut scene, "first");
    assert_eq!(stages(&mut scene), [(Take, 4)]);
    assert_eq!(show(&mut scene, &first)["status"], "available");
    assert_eq!(shown(&mut scene), json!(["ACTIVE", null, "in-use"]));
    let part = volume_snapshot(&mut scene, &first);
    assert_eq!(show(&mut scene, &part)["status"], "available");
    refused(&mut scene, &creation("first"), 409, "this name");

    let second = take(&mut scene, "second");
    refused(&mut scene, &rollback(&first, json!({})), 409, "Stop it first");
    stages(&mut scene);
    ok(&mut scene, "member", &rollback(&first, json!({"stop": true})));
    assert_eq!(stages(&mut scene), [(Prepare, 4), (Apply, 4), (CleanUp, 4)]);
    assert_eq!(shown(&mut scene), json!(["SHUTOFF", null, "in-use"]));

    ok(&mut scene, "member", &rollback(&second, json!({"start": true})));
    assert_eq!(shown(&mut scene), json!(["ACTIVE", null, "in-use"]));

    stages(&mut scene);
    ok(&mut scene, "member", &format!("DELETE {first}"));
    assert_eq!(stages(&mut scene), [(Remove, 3)]);
    refused(&mut scene, &format!("GET {first}"), 404, "");
    refused(&mut scene, &format!("GET {part}"), 404, "");

    let history = ok(&mut scene, "member", &format!("GET {SERVER}/os-instance-actions"));
    let newest = history["instanceActions"].as_array().unwrap()[..4].iter().map(|row| row["action"].clone());
    assert_eq!(
        newest.collect::<Value>(),
        json!(["delete_snapshot", "rollback", "rollback", "create_snapshot"])
    );
}

#[test]
fn only_members_of_its_project_reach_a_snapshot() {
    let mut scene = Scene::default();
    let snapshot = take(&mut scene, "k");
    let changes = [format!("DELETE {snapshot}"), rollback(&snapshot, json!({"stop": true}))];

    for line in changes.iter().chain([&format!("GET {snapshot}")]) {
        assert_eq!(scene.call("stranger", line).status, 404, "{line}");
        let by_own_server = line.replace("$servers", "^servers");
        assert_eq!(scene.call("stranger", &by_own_server).status, 404, "{by_own_server}");
    }

    ok(&mut scene, "member", &action(r#"{"lock":null}"#));
    for line in &changes {
        assert_eq!(scene.call("reader", line).status, 403, "{line}");
        assert_eq!(scene.call("member", line).status, 409, "{line}");
    }
}

#[test]
fn snapshots_have_limits_and_a_format_level() {
    refused(&mut Scene::at_first_level(), &creation("k"), 409, "format level 4");

    let mut scene = Scene::default();
    let quota = |limit: i64| {
        format!(
            "PUT /volume/v3/$project/os-quota-sets/$project {}",
            json!({"quota_set": {"snapshots": limit}})
        )
    };
    let used = scene.state().volume.used(&scene.names["$project"], "snapshots");
    ok(&mut scene, "admin", &quota(used.try_into().unwrap()));
    refused(&mut scene, &creation("k"), 403, "napshots");

    ok(&mut scene, "admin", &quota(-1));
    for n in 0..32 {
        take(&mut scene, &n.to_string());
    }
    refused(&mut scene, &creation("k"), 403, "at most 32");
}

#[test]
fn saved_memory_is_never_resumed_on_disks_that_were_rolled_back() {
    let mut scene = Scene::default();
    let snapshot = take(&mut scene, "k");
    ok(&mut scene, "member", &action(r#"{"suspend":null}"#));
    refused(&mut scene, &rollback(&snapshot, json!({})), 409, "suspended");
    ok(&mut scene, "admin", &action(r#"{"os-resetState":{"state":"error"}}"#));
    refused(&mut scene, &rollback(&snapshot, json!({})), 409, "Stop it first");
    assert!(server(&scene, scene.state()).desired.is_suspended);

    ok(&mut scene, "member", &rollback(&snapshot, json!({"stop": true})));
    assert!(!server(&scene, scene.state()).desired.is_suspended);
    refused(&mut scene, &action(r#"{"resume":null}"#), 409, "stopped");
}

#[test]
fn a_volume_that_has_left_must_be_excluded() {
    let detach = format!("DELETE {ATTACHMENTS}/$os-volume_attachments");
    let attach = r#"{"volumeAttachment":{"volumeId":"$os-volume_attachments"}}"#;
    let delete = format!("DELETE {VOLUME}?cascade=1&force=1");
    let make_read_only = format!(r#"POST {VOLUME}/action {{"os-update_readonly_flag":{{"readonly":true}}}}"#);
    let attach_again = format!("POST {ATTACHMENTS} {attach}");

    for (lines, obstacle) in [
        (vec![&detach], "it is no longer attached to this server"),
        (vec![&detach, &delete], "it was deleted"),
        (vec![&detach, &make_read_only, &attach_again], "it is read-only"),
    ] {
        let mut scene = Scene::default();
        let snapshot = take(&mut scene, "k");
        for line in lines {
            ok(&mut scene, "admin", line);
        }
        expect_exclusion(&mut scene, &snapshot, obstacle);
    }

    let mut scene = Scene::default();
    let snapshot = take(&mut scene, "k");
    ok(&mut scene, "member", &detach);
    ok(&mut scene, "member", &attach_again);
    ok(&mut scene, "member", &rollback(&snapshot, json!({"stop": true})));

    let part = volume_snapshot(&mut scene, &snapshot);
    ok(&mut scene, "admin", &format!(r#"POST {part}/action {{"os-force_delete":{{}}}}"#));
    expect_exclusion(&mut scene, &snapshot, "its volume snapshot was deleted, or is not available");
}

#[test]
fn a_disk_is_excluded_by_the_device_that_it_has_now() {
    let attach =
        |volume: &str| format!("POST {ATTACHMENTS} {}", json!({"volumeAttachment": {"volumeId": volume}}));
    let detach = |volume: &str| format!("DELETE {ATTACHMENTS}/{volume}");
    let devices = |scene: &mut Scene, snapshot: &str| {
        let disks = show(scene, snapshot)["disks"].take();
        json!([disks[3]["device"], disks[4]["device"]])
    };

    let mut scene = Scene::default();
    ok(&mut scene, "member", &attach("$volumes"));
    let snapshot = take(&mut scene, "k");
    assert_eq!(devices(&mut scene, &snapshot), json!(["vdd", "vde"]));

    // The second volume takes the first one's device, so the first goes by its id.
    for line in [detach("$os-volume_attachments"), detach("$volumes"), attach("$volumes")] {
        ok(&mut scene, "member", &line);
    }
    let first = scene.names["$os-volume_attachments"].clone();
    assert_eq!(devices(&mut scene, &snapshot), json!([first, "vdd"]));
    let without_vdd = rollback(&snapshot, json!({"stop": true, "exclude": ["vdd"]}));
    refused(&mut scene, &without_vdd, 409, &format!("Exclude {first}"));

    ok(&mut scene, "member", &attach("$os-volume_attachments"));
    assert_eq!(devices(&mut scene, &snapshot), json!(["vde", "vdd"]));
    ok(&mut scene, "member", &without_vdd);

    let Some(DiskJob::Snapshot(job)) = scene.disk_jobs.last() else { panic!("no rollback has run") };
    assert_eq!(job.images.len(), 4);
    assert_eq!(job.images[3].0.image, format!("volume-{first}"));
}

/// The snapshot's volume is refused for this reason, and the three local disks go back without it.
#[track_caller]
fn expect_exclusion(scene: &mut Scene, snapshot: &str, obstacle: &str) {
    let disk = show(scene, snapshot)["disks"][3].take();
    assert_eq!(disk["obstacle"], obstacle);
    refused(scene, &rollback(snapshot, json!({"stop": true})), 409, obstacle);
    refused(scene, &rollback(snapshot, json!({"stop": true, "exclude": ["vdz"]})), 400, "no disk vdz");

    stages(scene);
    ok(scene, "member", &rollback(snapshot, json!({"stop": true, "exclude": [disk["device"]]})));
    assert_eq!(stages(scene), [(Prepare, 3), (Apply, 3), (CleanUp, 3)]);
}

/// Makes a second server of the project, which has the first one's volume.
fn attach_to_another_server(scene: &mut Scene) -> String {
    let new =
        json!({"server": {"name": "b", "flavorRef": "$flavors", "imageRef": "$images", "networks": "none"}});
    let other = ok(scene, "member", &format!("POST /compute/v2.1/servers {new}"))["server"]["id"].take();
    let attachments = ATTACHMENTS.replace("$servers", other.as_str().unwrap());
    ok(
        scene,
        "member",
        &format!(r#"POST {attachments} {{"volumeAttachment":{{"volumeId":"$os-volume_attachments"}}}}"#),
    );
    attachments
}

#[test]
fn a_volume_that_another_server_has_is_never_rolled_back() {
    let mut scene = Scene::default();
    let snapshot = take(&mut scene, "k");
    ok(&mut scene, "member", &format!("DELETE {ATTACHMENTS}/$os-volume_attachments"));
    attach_to_another_server(&mut scene);
    expect_exclusion(&mut scene, &snapshot, "it is no longer attached to this server");

    let scene = Scene::default();
    let id = scene.names["$os-volume_attachments"].clone();
    let mut scene = scene.with_change(|state| {
        let mut volume = state.volume.volumes.get(&id).unwrap().for_cloud();
        volume.multiattach = true;
        state.volume.save(volume);
    });
    let attachments = attach_to_another_server(&mut scene);
    let snapshot = take(&mut scene, "k");
    expect_exclusion(&mut scene, &snapshot, "it is also attached elsewhere");

    ok(&mut scene, "member", &format!("DELETE {attachments}/$os-volume_attachments"));
    ok(&mut scene, "member", &rollback(&snapshot, json!({})));
}

#[test]
fn a_transferred_volume_takes_its_snapshot_along() {
    let mut scene = Scene::default();
    let snapshot = take(&mut scene, "k");
    let part = volume_snapshot(&mut scene, &snapshot).replace("$project", "^project");
    ok(&mut scene, "member", &format!("DELETE {ATTACHMENTS}/$os-volume_attachments"));

    let offer =
        r#"POST /volume/v3/$project/volume-transfers {"transfer":{"volume_id":"$os-volume_attachments"}}"#;
    let transfer = ok(&mut scene, "member", offer)["transfer"].take();
    let accept = json!({"accept": {"auth_key": transfer["auth_key"]}});
    let id = transfer["id"].as_str().unwrap();
    ok(&mut scene, "stranger", &format!("POST /volume/v3/^project/volume-transfers/{id}/accept {accept}"));

    expect_exclusion(&mut scene, &snapshot, "it belongs to another project now");
    ok(&mut scene, "member", &format!("DELETE {snapshot}"));
    assert_eq!(ok(&mut scene, "stranger", &format!("GET {part}"))["snapshot"]["status"], "available");
}

#[test]
fn snapshots_outlast_a_new_disk_a_resize_and_shelving_but_not_a_rebuild() {
    let mut scene = Scene::default();
    let snapshot = take(&mut scene, "k");
    ok(
        &mut scene,
        "member",
        &format!(r#"POST {ATTACHMENTS} {{"volumeAttachment":{{"volumeId":"$volumes"}}}}"#),
    );
    assert_eq!(show(&mut scene, &snapshot)["other_devices"], json!(["vde"]));

    // The larger flavor has no swap disk.
    complete(&mut scene, r#"{"resize":{"flavorRef":"$large"}}"#);
    refused(&mut scene, &rollback(&snapshot, json!({"stop": true})), 409, "resized");
    ok(&mut scene, "member", &action(r#"{"confirmResize":null}"#));

    complete(&mut scene, r#"{"shelve":null}"#);
    refused(&mut scene, &rollback(&snapshot, json!({"start": true})), 409, "Unshelve");
    stages(&mut scene);
    ok(&mut scene, "member", &rollback(&snapshot, json!({})));
    assert_eq!(stages(&mut scene), [(Prepare, 3), (Apply, 3), (CleanUp, 3)]);
    assert_eq!(shown(&mut scene), json!(["SHELVED_OFFLOADED", null, "in-use"]));
    ok(&mut scene, "member", &action(r#"{"unshelve":null}"#));

    let rebuild = action(r#"{"rebuild":{"imageRef":"$images"}}"#);
    refused(&mut scene, &rebuild, 409, "has snapshots");
    ok(&mut scene, "member", &format!("DELETE {snapshot}"));
    ok(&mut scene, "member", &rebuild);
}

#[test]
fn a_deleted_server_takes_its_snapshots_along_and_they_keep_no_volume() {
    for dies in [true, false] {
        let mut scene = Scene::default();
        let update = json!({"volumeAttachment": {"volumeId": "$os-volume_attachments", "delete_on_termination": dies}});
        ok(&mut scene, "member", &format!("PUT {ATTACHMENTS}/$os-volume_attachments {update}"));
        let snapshot = take(&mut scene, "k");
        let part = volume_snapshot(&mut scene, &snapshot);

        ok(&mut scene, "member", &format!("DELETE {SERVER}"));
        assert!(scene.state().volume.server_snapshots.is_empty());
        refused(&mut scene, &format!("GET {part}"), 404, "");
        assert_eq!(scene.call("member", &format!("GET {VOLUME}")).status, if dies { 404 } else { 200 });
    }
}

#[test]
fn a_rollback_that_waits_for_its_guest_holds_the_volume_and_can_be_called_off() {
    let mut scene = Scene::default();
    let snapshot = take(&mut scene, "k");
    scene.has_agent = false;
    ok(&mut scene, "member", &rollback(&snapshot, json!({"stop": true})));
    assert_eq!(shown(&mut scene), json!(["ACTIVE", "powering-off", "reverting"]));

    for line in [
        action(r#"{"reboot":{"type":"HARD"}}"#),
        format!("DELETE {snapshot}"),
        format!("DELETE {ATTACHMENTS}/$os-volume_attachments"),
        format!(r#"POST {VOLUME}/action {{"os-extend":{{"new_size":2}}}}"#),
        format!(r#"POST {VOLUME}/action {{"os-reset_status":{{"status":"in-use"}}}}"#),
    ] {
        assert!(matches!(scene.call("admin", &line).status, 400 | 409), "{line}");
    }

    ok(&mut scene, "admin", &action(r#"{"os-resetState":{"state":"active"}}"#));
    assert_eq!(shown(&mut scene), json!(["ACTIVE", null, "in-use"]));
    assert!(show(&mut scene, &snapshot)["reason"].as_str().unwrap().contains("called off"));
    assert_eq!(stages(&mut scene), [(Take, 4)]);
}

/// A rollback whose guest has stopped, in a state whose jobs end as the test says.
struct Stepped {
    scene: Scene,
    snapshot: String,
    state: State,
}

impl Stepped {
    fn begin() -> Stepped {
        let mut scene = Scene::default();
        let snapshot = take(&mut scene, "k");
        scene.has_agent = false;
        ok(&mut scene, "member", &rollback(&snapshot, json!({"stop": true, "start": true})));

        let mut state = scene.state().clone();
        let mut stopped = server(&scene, &state).for_cloud();
        stopped.power = host_state::Power::Off;
        stopped.task.as_mut().unwrap().steps.remove(0);
        state.compute.save(stopped);
        Stepped { scene, snapshot, state }
    }

    fn stage(&self) -> Option<SnapshotStage> {
        match server(&self.scene, &self.state).step()? {
            Step::Snapshot { stage, .. } => Some(*stage),
            _ => None,
        }
    }

    /// Ends the job that a new leader would find, so many seconds into its stage. Gives the next stage.
    fn finish(&mut self, seconds: u64, outcome: JobOutcome) -> Option<SnapshotStage> {
        let now = server(&self.scene, &self.state).task.as_ref().unwrap().since.utime()
            + Duration::from_secs(seconds);
        cloud_compute::housekeeping(&mut self.state, &Hosts::default(), &Options::default(), now);

        let mut changes = Changes::default();
        changes.is_all = true;
        let JobUpdate::All(jobs) = (cloud_compute::SERVICE.jobs)(&self.state, now, &changes) else {
            panic!()
        };
        let [job]: [Job; 1] = jobs.try_into().unwrap();
        (cloud_compute::SERVICE.finished)(&mut self.state, now, &job, &outcome);
        self.stage()
    }

    /// A scene with the present state, in which no job runs.
    fn serving(&self) -> Scene {
        let mut scene = Scene::default().with_change(|state| *state = self.state.clone());
        scene.has_agent = false;
        scene.runs_jobs = false;
        scene
    }

    fn assert_failed(&self) {
        let server = server(&self.scene, &self.state);
        assert_eq!((server.vm_state, &server.task), (VmState::Stopped, &None), "it is not started");

        let mut scene = self.serving();
        assert_eq!(shown(&mut scene)[2], "in-use");
        let snapshot = show(&mut scene, &self.snapshot);
        assert_eq!(snapshot["status"], "available");
        assert!(snapshot["reason"].as_str().unwrap().contains("stay as they were: no"));
        assert_eq!(snapshot["rolled_back_at"], Value::Null);

        let history = ok(&mut scene, "member", &format!("GET {SERVER}/os-instance-actions"));
        assert_eq!(history["instanceActions"][0]["message"], "Error");
    }
}

fn failed(again: bool) -> JobOutcome {
    JobOutcome::Failed { why: "no".into(), again }
}

#[test]
fn a_rollback_that_cannot_be_prepared_writes_nothing() {
    let mut rollback = Stepped::begin();
    assert_eq!(rollback.finish(59, failed(true)), Some(Prepare));
    assert_eq!(rollback.finish(61, failed(true)), Some(CleanUp));
    assert_eq!(rollback.finish(1, JobOutcome::Done), None);
    rollback.assert_failed();
}

#[test]
fn a_rollback_that_has_written_ends_on_all_disks_or_is_undone_on_all() {
    let mut rollback = Stepped::begin();
    assert_eq!(rollback.finish(1, JobOutcome::Done), Some(Apply));
    assert_eq!(rollback.finish(86_400, failed(true)), Some(Apply));

    let mut scene = rollback.serving();
    for line in [
        action(r#"{"os-start":null}"#),
        action(r#"{"reboot":{"type":"HARD"}}"#),
        action(r#"{"os-resetState":{"state":"active"}}"#),
        format!("DELETE {SERVER}"),
    ] {
        refused(&mut scene, &line, 409, "rolling_back");
    }
    assert_eq!(show(&mut scene, &rollback.snapshot)["reason"], "no");

    assert_eq!(rollback.finish(1, failed(false)), Some(Undo));
    assert_eq!(rollback.finish(86_400, failed(false)), Some(Undo));
    assert_eq!(rollback.finish(1, JobOutcome::Done), Some(CleanUp));
    assert_eq!(rollback.finish(1, JobOutcome::Done), None);
    rollback.assert_failed();
}

#[test]
fn a_server_whose_rollback_is_stuck_can_be_deleted_and_leaves_its_volume_in_error() {
    let mut rollback = Stepped::begin();
    rollback.finish(1, JobOutcome::Done);
    rollback.finish(1, failed(true));
    let mut stuck = server(&rollback.scene, &rollback.state).for_cloud();
    stuck.task.as_mut().unwrap().since = Default::default();
    rollback.state.compute.save(stuck);

    let part = volume_snapshot(&mut rollback.scene, &rollback.snapshot);
    let mut scene = rollback.serving();
    scene.has_agent = true;
    scene.runs_jobs = true;
    ok(&mut scene, "member", &format!("DELETE {SERVER}"));

    let volume = scene.state().volume.volumes.get(&scene.names["$os-volume_attachments"]).unwrap();
    assert_eq!(volume.status, Status::Error);
    assert_eq!(show(&mut scene, &part)["status"], "available");
}

/// Answers the host's one question, which must be this one.
#[track_caller]
fn answer(scene: &mut Scene, about: &str, result: Value) {
    let questions = ok(scene, "admin", "POST /compute/agents/node/questions []");
    assert_eq!(questions[0]["about"], about, "{questions}");
    let replies = json!([{"id": questions[0]["id"], "said": result}]);
    scene.call("admin", &format!("POST /compute/agents/node/questions {replies}"));
}

#[test]
fn a_guest_with_an_agent_is_frozen_while_its_snapshot_is_taken() {
    use ServerSnapshotStatus::{Available, Error};

    for (frozen, thawed, must_freeze, expected) in [
        (json!({"Ok": 2}), json!({"Ok": 2}), true, (Available, 2)),
        (json!({"Ok": 2}), json!({"Ok": 0}), false, (Available, 0)),
        (json!({"Err": "no agent"}), json!({"Err": "no agent"}), false, (Available, 0)),
        (json!({"Err": "no agent"}), json!({"Ok": 0}), true, (Error, 0)),
    ] {
        let scene = Scene::default();
        let mut with_agent = server(&scene, scene.state()).for_cloud();
        with_agent.hardware.profile.machine.guest_agent = true;
        with_agent.hardware.image.insert("os_require_quiesce".into(), must_freeze.to_string());
        let mut scene = scene.with_change(|state| state.compute.save(with_agent));

        take(&mut scene, "k");
        assert_eq!(stages(&mut scene), []);
        answer(&mut scene, "freeze", frozen);
        assert_eq!(stages(&mut scene), [(Take, 4)]);
        assert_eq!(shown(&mut scene)[1], "snapshotting");
        answer(&mut scene, "thaw", thawed);

        let snapshot = scene.state().volume.server_snapshots.iter().next().unwrap();
        assert_eq!((snapshot.status, snapshot.frozen), expected);
        assert_eq!(shown(&mut scene), json!(["ACTIVE", null, "in-use"]));
    }
}

fn with_guest_agent(must_freeze: bool, starts_from_volume: bool) -> Scene {
    let scene = Scene::default();
    let mut with_agent = server(&scene, scene.state()).for_cloud();
    with_agent.hardware.profile.machine.guest_agent = true;
    with_agent.hardware.image.insert("os_require_quiesce".into(), must_freeze.to_string());
    if starts_from_volume {
        with_agent.disks.retain(|disk| disk.volume().is_some());
    }
    scene.with_change(|state| state.compute.save(with_agent))
}

/// Gives the image's path.
fn begin_image(scene: &mut Scene) -> String {
    ok(scene, "member", &action(r#"{"createImage":{"name":"frozen"}}"#));
    let image = scene.state().image.images.iter().find(|image| image.name.as_deref() == Some("frozen"));
    format!("/image/v2/images/{}", image.unwrap().id)
}

fn image_status(scene: &mut Scene, image: &str) -> Value {
    scene.call("member", &format!("GET {image}")).value()["status"].take()
}

#[test]
fn a_guest_is_frozen_only_for_the_snapshot_that_its_image_is_copied_from() {
    for (thawed, must_freeze, expected) in
        [(2, true, json!("active")), (0, false, json!("active")), (0, true, Value::Null)]
    {
        let mut scene = with_guest_agent(must_freeze, false);
        let image = begin_image(&mut scene);
        assert_eq!(stages(&mut scene), []);

        answer(&mut scene, "freeze", json!({"Ok": 2}));
        assert_eq!(stages(&mut scene), [(Take, 1)]);
        assert_eq!(image_status(&mut scene, &image), "saving");

        answer(&mut scene, "thaw", json!({"Ok": thawed}));
        assert_eq!(stages(&mut scene), [(Remove, 1)]);
        assert_eq!(image_status(&mut scene, &image), expected);
        assert_eq!(shown(&mut scene), json!(["ACTIVE", null, "in-use"]));
    }
}

#[test]
fn the_volumes_of_an_image_get_their_snapshots_while_the_guest_is_frozen() {
    let statuses = |scene: &Scene| {
        let all = scene.state().volume.snapshots.iter();
        let own = all.filter(|snapshot| snapshot.name.as_deref() == Some("snapshot for frozen"));
        Vec::from_iter(own.map(|snapshot| snapshot.status.word()))
    };

    let mut scene = with_guest_agent(true, true);
    let image = begin_image(&mut scene);
    assert_eq!(statuses(&scene), ["creating"]);

    answer(&mut scene, "freeze", json!({"Ok": 1}));
    assert_eq!(statuses(&scene), ["available"]);
    assert_eq!(image_status(&mut scene, &image), "saving");

    answer(&mut scene, "thaw", json!({"Ok": 1}));
    assert_eq!(image_status(&mut scene, &image), "active");
}

#[test]
fn a_reset_during_a_freeze_gives_the_image_up_and_removes_its_snapshot() {
    let mut scene = with_guest_agent(false, false);
    let image = begin_image(&mut scene);
    answer(&mut scene, "freeze", json!({"Ok": 2}));

    ok(&mut scene, "admin", &action(r#"{"os-resetState":{"state":"active"}}"#));
    assert_eq!(stages(&mut scene), [(Take, 1), (Remove, 1)]);
    assert_eq!(image_status(&mut scene, &image), Value::Null);
}

#[test]
fn a_deletion_during_a_freeze_leaves_no_image_that_had_to_be_frozen() {
    let mut scene = with_guest_agent(true, true);
    let image = begin_image(&mut scene);

    ok(&mut scene, "member", &format!("DELETE {SERVER}"));
    assert_eq!(image_status(&mut scene, &image), Value::Null);
}
