//! A server's chosen hardware, its CDs, its history with names, and its clones.

use cloud_core::compute::DiskJob;
use cloud_core::fuzz::Scene;
use cloud_state::compute::{TpmState, UefiVariables};
use cloud_state::jobs::{JobOutcome, JobSpec};
use host_state::source::Credential;
use serde_json::{Value, json};

const SERVERS: &str = "/compute/v2.1/servers";

#[track_caller]
fn ok(scene: &mut Scene, line: &str) -> Value {
    let answer = scene.call("member", line);
    assert!(answer.status < 300, "{line}: {}", answer.value());
    answer.value()
}

#[track_caller]
fn refused(scene: &mut Scene, user: &str, line: &str, status: u16, words: &str) {
    let answer = scene.call(user, line);
    assert_eq!(answer.status, status, "{line}: {}", answer.value());
    assert!(answer.value().to_string().contains(words), "{line}: {}", answer.value());
}

/// The host takes one step after each change.
fn settle(scene: &mut Scene) {
    for _ in 0..3 {
        ok(scene, r#"PUT /network/v2.0/networks/$networks {"network":{"name":"k"}}"#);
    }
}

fn add_iso(scene: &mut Scene, user: &str, name: &str, mut fields: Value) {
    fields["name"] = name.into();
    fields["disk_format"] = "iso".into();
    fields["container_format"] = "bare".into();
    scene.play(
        user,
        &format!("POST /image/v2/images {fields} => {name}\nPUT /image/v2/images/${name}/file"),
        "$",
    );
}

fn creation(mut fields: Value) -> String {
    fields["name"] = "office".into();
    fields["flavorRef"] = "$flavors".into();
    fields["networks"] = json!([{"uuid": "$networks"}]);
    format!("POST {SERVERS} {}", json!({"server": fields}))
}

/// `$office` has secure boot, a TPM, a blank root volume, the CD `$setup` and an empty drive.
fn office() -> Scene {
    let mut scene = Scene::default();
    add_iso(&mut scene, "member", "setup", json!({"hw_machine_type": "q35", "hw_firmware_type": "uefi"}));
    add_iso(&mut scene, "member", "drivers", json!({}));

    let root =
        json!({"source_type": "blank", "destination_type": "volume", "boot_index": 0, "volume_size": 1});
    let fields = json!({
        "block_device_mapping_v2": [root], "loligo:cds": [{"image_id": "$setup"}, {"image_id": null}],
        "loligo:hardware": {"os_secure_boot": "required", "hw_tpm_version": "2.0"},
    });
    scene.play("member", &format!("{} => office", creation(fields)), "$");
    settle(&mut scene);
    scene.disk_jobs.clear();
    scene
}

fn hardware(scene: &mut Scene, server: &str) -> Value {
    ok(scene, &format!("GET /compute/servers/{server}/hardware"))["hardware"].take()
}

/// Each drive's device and CD.
fn cds(scene: &mut Scene, server: &str) -> Value {
    let hardware = hardware(scene, server);
    let drives = hardware["disks"].as_array().unwrap().iter().filter(|disk| disk["kind"] == "cd");
    drives.map(|drive| json!([drive["device"], drive["medium"]])).collect()
}

fn state(scene: &mut Scene, server: &str) -> Value {
    let server = ok(scene, &format!("GET {SERVERS}/{server}"))["server"].take();
    json!([server["status"], server["OS-EXT-STS:task_state"]])
}

fn change(device: &str, image: Option<&str>) -> String {
    format!("PUT /compute/servers/$office/cds/{device} {}", json!({"cd": {"image_id": image}}))
}

fn cloning(source: &str, mut fields: Value) -> String {
    fields["name"] = "twin".into();
    format!("POST /compute/servers/{source}/clone {}", json!({"clone": fields}))
}

fn begin_clone(scene: &mut Scene, source: &str, fields: Value) -> String {
    ok(scene, &cloning(source, fields))["server_id"].as_str().unwrap().to_owned()
}

fn snapshots(scene: &mut Scene) -> Value {
    ok(scene, "GET /compute/servers/$servers/snapshots")["snapshots"].take()
}

#[test]
fn a_request_chooses_hardware_beside_that_of_its_installer() {
    let mut scene = office();
    let shown = hardware(&mut scene, "$office");
    assert_eq!(json!([shown["firmware"], shown["has_tpm"]]), json!(["secure_uefi", true]));
    assert_eq!(cds(&mut scene, "$office"), json!([["sda", "setup"], ["sdb", null]]));
    assert_eq!(state(&mut scene, "$office"), json!(["ACTIVE", null]));

    // An image of the server has them, too.
    let root = shown["disks"][0]["volume_id"].as_str().unwrap();
    let volume = ok(&mut scene, &format!("GET /volume/v3/$project/volumes/{root}"))["volume"].take();
    assert_eq!(volume["bootable"], "true");
    assert_eq!(volume["volume_image_metadata"]["hw_tpm_version"], "2.0");
    assert_eq!(volume["volume_image_metadata"]["disk_format"], Value::Null);
}

#[test]
fn hardware_and_cds_that_cannot_be_had_are_refused() {
    let mut scene = Scene::default();
    add_iso(&mut scene, "stranger", "foreign", json!({}));

    for (field, value, words) in [
        ("loligo:hardware", json!({"disk_format": "iso"}), "no setting of hardware"),
        ("loligo:hardware", json!({"hw_firmware_type": "coreboot"}), "It can be bios, uefi"),
        ("loligo:hardware", json!({"os_secure_boot": "required"}), "hw_firmware_type=uefi"),
        ("loligo:cds", json!([{"image_id": "$images"}]), "is no CD"),
        ("loligo:cds", json!([{"image_id": "$foreign"}]), "unable to access"),
        ("loligo:cds", json!([{}, {}, {}, {}, {}]), "loligo:cds"),
    ] {
        refused(&mut scene, "member", &creation(json!({"imageRef": "$images", field: value})), 400, words);
    }

    let mut old = Scene::at_first_level();
    let with_drive = creation(json!({"imageRef": "$images", "loligo:cds": [{}]}));
    refused(&mut old, "member", &with_drive, 409, "format level 5");
    refused(&mut old, "member", &cloning("$servers", json!({})), 409, "format level 5");
}

#[test]
fn a_cd_is_replaced_only_when_its_host_has_let_it_go() {
    let mut scene = office();
    scene.has_agent = false;
    ok(&mut scene, &change("sda", Some("$drivers")));
    assert_eq!(state(&mut scene, "$office"), json!(["ACTIVE", "changing_cd"]));
    assert_eq!(scene.disk_jobs, []);
    refused(&mut scene, "member", &change("sda", None), 409, "changing_cd");

    scene.has_agent = true;
    settle(&mut scene);
    let [DiskJob::Make(made)] = &scene.disk_jobs[..] else { panic!("{:?}", scene.disk_jobs) };
    assert_eq!(made[0].from.as_ref(), scene.names.get("$drivers"));
    assert_eq!(cds(&mut scene, "$office"), json!([["sda", "drivers"], ["sdb", null]]));

    ok(&mut scene, &change("sda", None));
    assert!(matches!(scene.disk_jobs.last(), Some(DiskJob::Remove(_))));
    assert_eq!(state(&mut scene, "$office"), json!(["ACTIVE", null]));

    let history = ok(&mut scene, "GET /compute/servers/$office/history")["history"].take();
    let entries =
        history.as_array().unwrap().iter().map(|entry| json!([entry["action"], entry["user_name"]]));
    assert_eq!(
        entries.collect::<Value>(),
        json!([["eject_cd", "member"], ["change_cd", "member"], ["create", "member"]])
    );
}

#[test]
fn a_change_that_fails_leaves_a_running_server_with_an_empty_drive() {
    let mut scene = office();
    scene.runs_jobs = false;
    ok(&mut scene, &change("sda", Some("$drivers")));

    let (number, _) = scene.open_jobs.iter().rfind(|(_, job)| matches!(job, JobSpec::Disks(_))).unwrap();
    scene.end_job(*number, JobOutcome::Failed { why: "the image is gone".into(), again: false });
    assert_eq!(state(&mut scene, "$office"), json!(["ACTIVE", null]));
    assert_eq!(cds(&mut scene, "$office"), json!([["sda", null], ["sdb", null]]));
    assert_eq!(
        ok(&mut scene, "GET /compute/servers/$office/history")["history"][0]["failure"],
        "the image is gone"
    );
}

#[test]
fn only_a_member_changes_a_cd_and_only_a_stopped_server_gets_a_drive() {
    let mut scene = office();
    refused(&mut scene, "stranger", &change("sda", None), 404, "could not be found");
    refused(&mut scene, "reader", &change("sda", None), 403, "");
    refused(&mut scene, "member", &change("vda", None), 404, "no CD drive vda");

    let addition = r#"POST /compute/servers/$office/cds {"cd":{"image_id":"$drivers"}}"#;
    refused(&mut scene, "member", addition, 409, "Stop it first");
    ok(&mut scene, &format!(r#"POST {SERVERS}/$office/action {{"os-stop":null}}"#));
    for _ in 0..2 {
        ok(&mut scene, addition);
        settle(&mut scene);
    }
    assert_eq!(cds(&mut scene, "$office")[3], json!(["sdd", "drivers"]));
    assert_eq!(state(&mut scene, "$office"), json!(["SHUTOFF", null]));
    refused(&mut scene, "member", addition, 403, "at most 4");
}

#[test]
fn a_volume_that_is_ejected_stays_its_owners() {
    let mut scene = Scene::default();
    add_iso(&mut scene, "member", "setup", json!({}));
    let cd = json!({
        "source_type": "volume", "uuid": "$volumes", "device_type": "cdrom", "delete_on_termination": true,
    });
    let line = creation(json!({"imageRef": "$images", "block_device_mapping_v2": [cd]}));
    scene.play("member", &format!("{line} => office"), "$");

    ok(&mut scene, &change("hda", Some("$setup")));
    settle(&mut scene);
    assert_eq!(cds(&mut scene, "$office"), json!([["hda", "setup"]]));

    ok(&mut scene, &format!("DELETE {SERVERS}/$office"));
    let Some(DiskJob::Remove(removed)) = scene.disk_jobs.last() else { panic!("{:?}", scene.disk_jobs) };
    assert!(removed.iter().any(|name| name.ends_with(".cd0")));
    assert_eq!(ok(&mut scene, "GET /volume/v3/$project/volumes/$volumes")["volume"]["status"], "available");
}

#[test]
fn a_clone_has_copies_of_all_disks_and_addresses_of_its_own() {
    let mut scene = Scene::default();
    let twin = begin_clone(&mut scene, "$servers", json!({}));
    settle(&mut scene);
    assert_eq!(state(&mut scene, &twin), json!(["SHUTOFF", null]));
    assert_eq!(state(&mut scene, "$servers"), json!(["ACTIVE", null]));
    assert_eq!(snapshots(&mut scene), json!([]));

    let is_copy = |job: &DiskJob| match job {
        DiskJob::Make(disks) => disks.iter().filter(|disk| disk.copy_of.is_some()).count() == 3,
        _ => false,
    };
    assert!(scene.disk_jobs.iter().any(is_copy));
    let [source, clone] = ["$servers", &twin].map(|id| hardware(&mut scene, id)["disks"].take());
    for (of_source, of_clone) in source.as_array().unwrap().iter().zip(clone.as_array().unwrap()) {
        assert_eq!((&of_source["device"], &of_source["kind"]), (&of_clone["device"], &of_clone["kind"]));
        assert!(of_source["volume_id"].is_null() || of_source["volume_id"] != of_clone["volume_id"]);
    }

    let [source, clone] = ["$servers", &twin]
        .map(|id| ok(&mut scene, &format!("GET /network/v2.0/ports?device_id={id}"))["ports"][0].take());
    assert_eq!(
        (&source["network_id"], &source["security_groups"]),
        (&clone["network_id"], &clone["security_groups"])
    );
    assert_ne!(source["mac_address"], clone["mac_address"]);
    assert_ne!(source["fixed_ips"][0]["ip_address"], clone["fixed_ips"][0]["ip_address"]);
}

/// The first port of a new clone of `$servers`.
fn port_of_clone(scene: &mut Scene) -> Value {
    let twin = begin_clone(scene, "$servers", json!({}));
    settle(scene);
    ok(scene, &format!("GET /network/v2.0/ports?device_id={twin}"))["ports"][0].take()
}

#[test]
fn a_clone_of_a_filtered_port_is_filtered_in_an_open_network() {
    let mut scene = Scene::default();
    ok(&mut scene, r#"PUT /network/v2.0/networks/$networks {"network":{"port_security_enabled":false}}"#);

    let port = port_of_clone(&mut scene);
    assert_eq!(port["port_security_enabled"], true);
    assert_eq!(port["security_groups"], json!([scene.names["$security-groups"]]));
}

#[test]
fn a_clone_of_a_disabled_port_is_disabled() {
    let mut scene = Scene::default();
    ok(&mut scene, r#"PUT /network/v2.0/ports/$os-interface {"port":{"admin_state_up":false}}"#);
    assert_eq!(port_of_clone(&mut scene)["admin_state_up"], false);
}

#[test]
fn a_clone_joins_no_security_group_of_another_project() {
    let mut scene = Scene::default();
    let groups = json!({"port": {"security_groups": ["$security-groups", "^security-groups"]}});
    scene.play("admin", &format!("PUT /network/v2.0/ports/$os-interface {groups}"), "");
    assert_eq!(port_of_clone(&mut scene)["security_groups"], json!([scene.names["$security-groups"]]));
}

#[test]
fn a_clone_gets_reserved_hosts_only_while_its_project_may_use_the_flavor() {
    let scene = Scene::default();
    let script = r#"POST /compute/v2.1/os-aggregates/$os-aggregates/action {"add_host":{"host":"node"}}
POST /compute/v2.1/os-aggregates/$os-aggregates/action {"set_metadata":{"metadata":{"fast":"true"}}}
POST /compute/v2.1/servers/$servers/action {"resize":{"flavorRef":"$hidden-flavor"}}"#;
    let spec = json!({"extra_specs": {"aggregate_instance_extra_specs:fast": "true"}});
    let reserve = format!("POST /compute/v2.1/flavors/$hidden-flavor/os-extra_specs {spec}");

    // The private flavors of imported servers are only sizes.
    for is_reserved in [false, true] {
        let mut scene = scene.fork();
        if is_reserved {
            scene.play("admin", &reserve, "");
        }
        scene.play("admin", script, "");
        settle(&mut scene);
        ok(&mut scene, &format!(r#"POST {SERVERS}/$servers/action {{"confirmResize":null}}"#));

        if is_reserved {
            refused(&mut scene, "member", &cloning("$servers", json!({})), 403, "flavor hidden");
            let access = json!({"addTenantAccess": {"tenant": "$project"}});
            scene.play("admin", &format!("POST /compute/v2.1/flavors/$hidden-flavor/action {access}"), "");
        }
        begin_clone(&mut scene, "$servers", json!({}));
    }
}

#[test]
fn a_clone_of_an_encrypted_volume_is_encrypted() {
    let mut scene = Scene::default();
    let script = r#"POST /volume/v3/$project/volumes {"volume":{"size":1,"volume_type":"luks"}} => locked
POST /compute/v2.1/servers/$servers/os-volume_attachments {"volumeAttachment":{"volumeId":"$locked"}}"#;
    scene.play("member", script, "$");
    let twin = begin_clone(&mut scene, "$servers", json!({}));
    settle(&mut scene);

    let last = hardware(&mut scene, &twin)["disks"].as_array().unwrap().last().unwrap().clone();
    let copy = scene.state().volume.volumes.get(last["volume_id"].as_str().unwrap()).unwrap();
    assert_ne!(copy.id, scene.names["$locked"]);
    assert!(copy.encryption.is_some());
}

#[test]
fn a_clone_has_its_sources_tpm_only_on_request() {
    let scene = office();
    let server = scene.names["$office"].clone();
    let mut scene = scene.with_change(|state| {
        state.compute.tpms.put(TpmState { server: server.clone(), state: Credential("keys".into()) });
        state.compute.uefi_variables.put(UefiVariables { server, variables: Credential("entries".into()) });
    });

    for copy_tpm in [false, true] {
        let twin = begin_clone(&mut scene, "$office", json!({"copy_tpm": copy_tpm, "start": true}));
        settle(&mut scene);
        assert_eq!(scene.state().compute.tpms.get(&twin).is_some(), copy_tpm);
        assert!(scene.state().compute.uefi_variables.get(&twin).is_some());
        assert_eq!(cds(&mut scene, &twin), json!([["sda", "setup"], ["sdb", null]]));
        assert_eq!(state(&mut scene, &twin), json!(["ACTIVE", null]));
    }
}

fn report_guest_state(scene: &mut Scene, text: &str) {
    for (path, field) in [("tpm", "state"), ("uefi", "variables")] {
        let report = json!({"server": "$office", field: text});
        scene.play("admin", &format!("POST /compute/agents/node/{path} {report}"), "");
    }
}

fn guest_state(scene: &Scene) -> [&str; 2] {
    let all = &scene.state().compute;
    let id = &scene.names["$office"];
    [&all.tpms.get(id).unwrap().state.0, &all.uefi_variables.get(id).unwrap().variables.0]
}

#[test]
fn a_rollback_restores_the_tpm_and_the_uefi_variables_of_its_snapshot() {
    const SNAPSHOTS: &str = "/compute/servers/$office/snapshots";
    let mut scene = office();
    let full = "A".repeat(300 << 10);
    report_guest_state(&mut scene, &full);
    scene.play("member", &format!(r#"POST {SNAPSHOTS} {{"snapshot":{{"name":"k"}}}} => before"#), "$");
    settle(&mut scene);
    report_guest_state(&mut scene, "cleared");

    // The host's own files would win, so no disk changes before the host has removed them.
    scene.play("member", &format!(r#"POST {SERVERS}/$office/action {{"os-stop":null}}"#), "");
    scene.has_agent = false;
    scene.disk_jobs.clear();
    ok(&mut scene, &format!("POST {SNAPSHOTS}/$before/rollback {{}}"));
    let server = scene.state().compute.servers.get(&scene.names["$office"]).unwrap();
    assert_eq!((server.desired.power, scene.disk_jobs.len()), (host_state::Power::Gone, 0));

    scene.has_agent = true;
    settle(&mut scene);
    assert_eq!(state(&mut scene, "$office"), json!(["SHUTOFF", null]));
    assert!(guest_state(&scene) == [&full, &full]);

    ok(&mut scene, &format!("DELETE {SNAPSHOTS}/$before"));
    assert!(scene.state().compute.snapshot_guest_states.is_empty());
}

#[test]
fn an_image_of_a_server_has_its_uefi_variables_but_not_its_tpm() {
    let variables = |scene: &Scene, server: &str| {
        let row = scene.state().compute.uefi_variables.get(&scene.names[server]);
        row.map(|row| row.variables.0.clone())
    };
    let blank =
        json!({"source_type": "blank", "destination_type": "volume", "boot_index": 0, "volume_size": 1});

    for mut fields in [json!({"imageRef": "$images"}), json!({"block_device_mapping_v2": [blank]})] {
        let mut scene = Scene::default();
        let has_local_root = fields["imageRef"].is_string();
        fields["loligo:hardware"] = json!({"hw_firmware_type": "uefi", "hw_tpm_version": "2.0"});
        scene.play("member", &format!("{} => office", creation(fields)), "$");
        settle(&mut scene);
        report_guest_state(&mut scene, "saved");

        ok(&mut scene, &format!(r#"POST {SERVERS}/$office/action {{"createImage":{{"name":"copy"}}}}"#));
        settle(&mut scene);
        let image = ok(&mut scene, "GET /image/v2/images?name=copy")["images"][0]["id"].take();
        report_guest_state(&mut scene, "newer");

        scene.play("member", &format!("{} => twin", creation(json!({"imageRef": image}))), "$");
        settle(&mut scene);
        assert_eq!(variables(&scene, "$twin").as_deref(), Some("saved"));
        assert!(scene.state().compute.tpms.get(&scene.names["$twin"]).is_none());

        if has_local_root {
            ok(
                &mut scene,
                &format!("POST {SERVERS}/$office/action {}", json!({"rebuild": {"imageRef": image}})),
            );
            settle(&mut scene);
            assert_eq!(guest_state(&scene), ["newer", "saved"]);
        }

        ok(&mut scene, &format!("DELETE /image/v2/images/{}", image.as_str().unwrap()));
        assert!(scene.state().compute.snapshot_guest_states.is_empty());
    }
}

#[test]
fn a_clone_that_is_refused_leaves_nothing() {
    let mut scene = Scene::default();
    let counts = |scene: &Scene| {
        let state = scene.state();
        [
            state.compute.servers.iter().count(),
            state.volume.snapshots.iter().count(),
            state.network.ports.iter().count(),
        ]
    };
    let before = counts(&scene);

    refused(&mut scene, "stranger", &cloning("$servers", json!({})), 404, "could not be found");
    refused(&mut scene, "reader", &cloning("$servers", json!({})), 403, "");
    refused(&mut scene, "admin", &cloning("^servers", json!({})), 409, "its source's project");
    refused(&mut scene, "member", &cloning("$servers", json!({"exclude": ["vda"]})), 400, "without vda");
    refused(&mut scene, "member", &cloning("$servers", json!({"exclude": ["vdz"]})), 400, "no disk vdz");
    refused(&mut scene, "member", &cloning("$servers", json!({"copy_tpm": true})), 409, "no TPM");

    scene.play("admin", r#"PUT /compute/v2.1/os-quota-sets/$project {"quota_set":{"instances":1}}"#, "");
    refused(&mut scene, "member", &cloning("$servers", json!({})), 403, "instances");
    assert_eq!(counts(&scene), before);
    assert_eq!(state(&mut scene, "$servers"), json!(["ACTIVE", null]));
}

#[test]
fn a_deleted_source_keeps_its_disks_until_its_clone_has_them() {
    let mut scene = Scene::default();
    scene.runs_jobs = false;
    let twin = begin_clone(&mut scene, "$servers", json!({}));
    let newest = |scene: &Scene| {
        scene.open_jobs.iter().rfind(|(_, job)| matches!(job, JobSpec::Disks(_))).unwrap().clone()
    };

    scene.end_job(newest(&scene).0, JobOutcome::Done);
    ok(&mut scene, &format!("DELETE {SERVERS}/$servers"));
    let (copying, job) = newest(&scene);
    assert!(matches!(job, JobSpec::Disks(DiskJob::Make(_))), "{job:?}");

    scene.end_job(copying, JobOutcome::Done);
    scene.tick();
    assert!(matches!(newest(&scene).1, JobSpec::Disks(DiskJob::Remove(_))));
    assert_eq!(state(&mut scene, &twin)[0], "BUILD");
}

/// Begins a clone of `$servers`, and returns its id and the number of the job that makes its disks.
fn copying_clone(scene: &mut Scene) -> (String, u64) {
    let newest =
        |scene: &Scene| scene.open_jobs.iter().rfind(|(_, job)| matches!(job, JobSpec::Disks(_))).unwrap().0;

    scene.runs_jobs = false;
    let twin = begin_clone(scene, "$servers", json!({}));
    scene.end_job(newest(scene), JobOutcome::Done);
    (twin, newest(scene))
}

#[test]
fn a_resized_source_keeps_its_swap_disk_until_its_clone_has_it() {
    let removes_swap = |job: &DiskJob| matches!(job, DiskJob::Remove(names) if names[0].ends_with(".swap"));
    let mut scene = Scene::default();
    let (_, copying) = copying_clone(&mut scene);

    scene.runs_jobs = true;
    ok(&mut scene, &format!(r#"POST {SERVERS}/$servers/action {{"resize":{{"flavorRef":"$large"}}}}"#));
    settle(&mut scene);
    assert!(!scene.disk_jobs.iter().any(removes_swap));

    scene.end_job(copying, JobOutcome::Done);
    scene.tick();
    assert!(scene.disk_jobs.iter().any(removes_swap));
}

#[test]
fn a_clone_whose_state_is_reset_keeps_its_snapshot_until_it_has_its_disks() {
    let mut scene = Scene::default();
    let (twin, copying) = copying_clone(&mut scene);
    let reset = json!({"os-resetState": {"state": "active"}});
    scene.play("admin", &format!("POST {SERVERS}/{twin}/action {reset}"), "");
    assert_eq!(snapshots(&mut scene)[0]["status"], "available");

    scene.runs_jobs = true;
    ok(&mut scene, &format!("DELETE {SERVERS}/$servers"));
    assert!(!scene.disk_jobs.iter().any(|job| matches!(job, DiskJob::Remove(_))));

    scene.end_job(copying, JobOutcome::Done);
    scene.tick();
    refused(&mut scene, "member", &format!("GET {SERVERS}/$servers"), 404, "");
}

#[test]
fn a_clone_that_fails_says_why_and_its_source_goes_on() {
    for failing in 0..2 {
        let mut scene = Scene::default();
        scene.runs_jobs = false;
        let twin = begin_clone(&mut scene, "$servers", json!({"exclude": ["vdd"]}));
        refused(&mut scene, "member", &cloning("$servers", json!({})), 409, "snapshotting");

        // The first job takes the snapshot, and the second makes the disks.
        for job in 0..=failing {
            let (number, _) =
                scene.open_jobs.iter().rfind(|(_, job)| matches!(job, JobSpec::Disks(_))).unwrap();
            let failure = JobOutcome::Failed { why: "the pool is gone".into(), again: false };
            scene.runs_jobs = job == failing && failing == 0;
            scene.end_job(*number, if job == failing { failure } else { JobOutcome::Done });
        }

        let shown = ok(&mut scene, &format!("GET {SERVERS}/{twin}"))["server"].take();
        assert_eq!(shown["status"], "ERROR");
        assert!(shown["fault"]["message"].as_str().unwrap().contains("the pool is gone"), "{shown}");
        assert_eq!(state(&mut scene, "$servers"), json!(["ACTIVE", null]));

        scene.runs_jobs = true;
        let mut scene = scene.fork();
        ok(&mut scene, &format!("DELETE {SERVERS}/{twin}"));
        settle(&mut scene);
        assert_eq!(snapshots(&mut scene), json!([]));
        refused(&mut scene, "member", &format!("GET {SERVERS}/{twin}"), 404, "");
    }
}
