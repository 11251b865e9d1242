//! Requests that could cost a server its disks, or make a copy of them useless.

use cloud_core::compute::DiskJob;
use cloud_core::fuzz::Scene;
use cloud_state::Owned;
use cloud_state::jobs::{JobOutcome, JobSpec};
use cloud_state::volume::{SnapshotStage, VolumeJob};
use serde_json::{Value, json};

const SERVER: &str = "/compute/v2.1/servers/$servers";
const ATTACHMENTS: &str = "/compute/v2.1/servers/$servers/os-volume_attachments";
const VOLUME: &str = "/volume/v3/volumes/$os-volume_attachments";
const SNAPSHOTS: &str = "/volume/v3/snapshots";

#[track_caller]
fn ok(scene: &mut Scene, user: &str, line: &str) -> Value {
    let answer = scene.call(user, line);
    assert!(answer.status < 300, "{line}: {}", answer.value());
    answer.value()
}

#[track_caller]
fn refused(scene: &mut Scene, line: &str, words: &str) {
    let answer = scene.call("admin", line);
    assert_eq!(answer.status, 400, "{line}: {}", answer.value());
    assert!(answer.value().to_string().contains(words), "{line}: {}", answer.value());
}

fn act(scene: &mut Scene, body: &str) -> Value {
    ok(scene, "member", &format!("POST {SERVER}/action {body}"))
}

/// The scene's server has only its volume.
fn volume_backed() -> Scene {
    let scene = Scene::default();
    let mut server = scene.state().compute.servers.get(&scene.names["$servers"]).unwrap().for_cloud();
    server.disks.retain(|disk| disk.volume().is_some());
    scene.with_change(|state| state.compute.save(server))
}

/// Makes an image of the server. Gives its id, and those of its snapshots.
fn create_image(scene: &mut Scene) -> (String, Vec<String>) {
    act(scene, r#"{"createImage":{"name":"golden"}}"#);
    let image = scene.state().image.images.iter().find(|image| image.name.as_deref() == Some("golden"));
    image.map(|image| (image.id.clone(), image.snapshots())).unwrap()
}

/// Uploads an image that names a snapshot, and gives its id.
fn upload_image_of(scene: &mut Scene, user: &str, snapshot: &str) -> String {
    let mapping = json!([{"source_type": "snapshot", "destination_type": "volume", "snapshot_id": snapshot}]);
    let body = json!({
        "disk_format": "raw", "container_format": "bare", "bdm_v2": "True", "block_device_mapping": mapping.to_string(),
    });
    let id = ok(scene, user, &format!("POST /image/v2/images {body}"))["id"].as_str().unwrap().to_owned();
    ok(scene, user, &format!("PUT /image/v2/images/{id}/file x"));
    id
}

fn has_snapshot(scene: &Scene, id: &str) -> bool {
    scene.state().volume.snapshots.get(id).is_some()
}

#[test]
fn the_snapshot_of_an_image_goes_only_with_that_image() {
    let mut scene = volume_backed();
    let (image, snapshots) = create_image(&mut scene);
    let snapshot = &snapshots[0];

    let name = format!("image 'golden' ({image})");
    refused(&mut scene, &format!("DELETE {SNAPSHOTS}/{snapshot}"), &name);
    refused(&mut scene, &format!(r#"POST {SNAPSHOTS}/{snapshot}/action {{"os-unmanage":{{}}}}"#), &name);
    ok(&mut scene, "member", &format!("DELETE {SERVER}"));
    refused(&mut scene, &format!("DELETE {VOLUME}?cascade=1"), &name);

    ok(&mut scene, "member", &format!("DELETE /image/v2/images/{image}"));
    assert!(!has_snapshot(&scene, snapshot));
    ok(&mut scene, "member", &format!("DELETE {VOLUME}"));
}

#[test]
fn an_image_takes_along_only_the_snapshots_that_were_taken_for_it_alone() {
    let mut scene = volume_backed();
    let (image, snapshots) = create_image(&mut scene);
    let snapshot = &snapshots[0];
    let copy = upload_image_of(&mut scene, "member", snapshot);

    for id in [image, copy] {
        ok(&mut scene, "member", &format!("DELETE /image/v2/images/{id}"));
        assert!(has_snapshot(&scene, snapshot));
    }

    // Another project's image has no hold on it.
    upload_image_of(&mut scene, "stranger", snapshot);
    ok(&mut scene, "member", &format!("DELETE {SNAPSHOTS}/{snapshot}"));
}

#[test]
fn a_part_of_a_servers_snapshot_cannot_be_deleted() {
    let mut scene = Scene::default();
    let whole =
        ok(&mut scene, "member", r#"POST /compute/servers/$servers/snapshots {"snapshot":{"name":"k"}}"#);
    let part = whole["snapshot"]["disks"][3]["volume_snapshot_id"].as_str().unwrap();

    refused(&mut scene, &format!("DELETE {SNAPSHOTS}/{part}"), "snapshot 'k' of server");
}

#[test]
fn a_volume_that_outlives_its_server_says_why() {
    let mut scene = volume_backed();
    let update =
        json!({"volumeAttachment": {"volumeId": "$os-volume_attachments", "delete_on_termination": true}});
    ok(&mut scene, "member", &format!("PUT {ATTACHMENTS}/$os-volume_attachments {update}"));
    create_image(&mut scene);
    ok(&mut scene, "member", &format!("DELETE {SERVER}"));

    let message = ok(&mut scene, "member", "GET /volume/v3/messages/$os-volume_attachments");
    assert!(
        message.to_string().contains("not deleted with its server, because it has snapshots"),
        "{message}"
    );
}

/// Runs a request, and expects one job that takes two snapshots.
#[track_caller]
fn expect_one_instant(scene: &mut Scene, line: &str) {
    scene.runs_jobs = false;
    ok(scene, "member", line);

    let jobs = std::mem::take(&mut scene.open_jobs);
    let [(number, JobSpec::Disks(DiskJob::Snapshot(job)))] = &jobs[..] else { panic!("{jobs:?}") };
    assert_eq!((job.stage, job.images.len()), (SnapshotStage::Take, 2));

    scene.runs_jobs = true;
    scene.end_job(*number, JobOutcome::Done);
    for (_, id) in &job.images {
        assert_eq!(ok(scene, "member", &format!("GET {SNAPSHOTS}/{id}"))["snapshot"]["status"], "available");
    }
}

#[test]
fn the_volumes_of_an_image_or_a_backup_are_taken_at_one_instant() {
    for action in
        [r#"{"createImage":{"name":"k"}}"#, r#"{"createBackup":{"name":"k","backup_type":"d","rotation":1}}"#]
    {
        let mut scene = volume_backed();
        ok(
            &mut scene,
            "member",
            &format!(r#"POST {ATTACHMENTS} {{"volumeAttachment":{{"volumeId":"$volumes"}}}}"#),
        );

        expect_one_instant(&mut scene, &format!("POST {SERVER}/action {action}"));
        assert_eq!(ok(&mut scene, "member", "GET /image/v2/images?name=k")["images"][0]["status"], "active");
    }
}

#[test]
fn the_volumes_of_a_group_are_taken_at_one_instant() {
    let mut scene = Scene::default();
    ok(&mut scene, "member", r#"PUT /volume/v3/groups/$full-group {"group":{"add_volumes":"$volumes"}}"#);

    let line = r#"POST /volume/v3/group_snapshots {"group_snapshot":{"group_id":"$full-group","name":"k"}}"#;
    expect_one_instant(&mut scene, line);
    assert!(scene.state().volume.group_snapshots.iter().all(|whole| !whole.is_busy));
}

#[test]
fn a_start_without_a_disk_fails_with_a_fault() {
    let mut scene = Scene::default();
    act(&mut scene, r#"{"os-stop":null}"#);
    scene.runs_jobs = false;
    act(&mut scene, r#"{"os-start":null}"#);

    let (number, job) = scene.open_jobs.pop().expect("the disks are checked");
    assert!(matches!(job, JobSpec::Disks(DiskJob::Verify { images }) if images.len() >= 4));
    scene.end_job(number, JobOutcome::Failed { why: "image x is not there".into(), again: false });

    let server = ok(&mut scene, "member", &format!("GET {SERVER}"))["server"].take();
    assert_eq!([&server["status"], &server["fault"]["message"]], ["ERROR", "image x is not there"]);

    act(&mut scene, r#"{"os-stop":null}"#);
    assert_eq!(ok(&mut scene, "member", &format!("GET {SERVER}"))["server"]["status"], "SHUTOFF");
}

#[test]
fn a_managed_image_keeps_its_name() {
    let mut scene = Scene::default();
    scene.runs_jobs = false;
    ok(
        &mut scene,
        "admin",
        r#"POST /volume/v3/manageable_volumes {"volume":{"host":"loligo@ceph","ref":"vm-1"}}"#,
    );

    let (_, job) = scene.open_jobs.pop().unwrap();
    assert!(matches!(job, JobSpec::Volume(VolumeJob::Manage { volume, .. }) if volume.image == "vm-1"));
}
