//! Nothing copies, changes or starts on a volume while it settles after a reset of its status.

use cloud_core::fuzz::Scene;
use cloud_state::Owned;
use cloud_state::volume::{Task, Volume};
use serde_json::{Value, json};

const VOLUME_API: &str = "/volume/v3/$project";
const ATTACHED: &str = "$os-volume_attachments";
/// Release 0.5 knows half a revert only by a message that begins so.
const HALF_REVERTED: &str = "The volume may be partly reverted.";

fn server_action(server: &str, body: &Value) -> String {
    format!("POST /compute/v2.1/servers/{server}/action {body}")
}

/// A scene whose server has completed this action.
fn after(action: &Value) -> Scene {
    let mut scene = Scene::default();
    let answer = scene.call("admin", &server_action("$servers", action));
    assert!(answer.status < 300, "{action}: {}", answer.value());
    run_agent(&mut scene);
    scene
}

/// The scene's agent takes one step after each request that succeeds.
fn run_agent(scene: &mut Scene) {
    for _ in 0..8 {
        scene.call("admin", &server_action("$servers", &json!({"unlock": null})));
    }
}

/// A scene in which the server `$booted` starts from `$volumes`.
fn with_root_volume() -> Scene {
    let disk =
        json!({"source_type": "volume", "destination_type": "volume", "uuid": "$volumes", "boot_index": 0});
    let server =
        json!({"name": "b", "flavorRef": "$flavors", "networks": "none", "block_device_mapping_v2": [disk]});

    let mut scene = Scene::default();
    let made =
        scene.call("member", &format!("POST /compute/v2.1/servers {}", json!({"server": server}))).value();
    let id = made["server"]["id"].as_str().unwrap_or_else(|| panic!("{made}"));
    scene.names.insert("$booted".into(), id.to_owned());
    run_agent(&mut scene);
    scene
}

/// What is wrong, unless a request is refused while the volume settles, and works afterwards.
fn finding(scene: Scene, volume: &str, request: &str) -> Option<String> {
    let v = scene.state().volume.volumes.get(&scene.names[volume]).unwrap().for_cloud();
    let reset = json!({"os-reset_status": {"status": v.status.word()}});

    // A scene's jobs end at once, so no request could leave the volume in this state.
    let settling = Volume { task: Some(Task::Extend(v.size)), ..v };
    let mut scene = scene.with_change(|state| state.volume.save(settling));
    let during = scene.call("admin", request);
    if during.status != 409 {
        return Some(format!("{} while it settles: {request}", during.status));
    }
    if !during.value().to_string().contains("a reset broke off") {
        return Some(format!("another conflict: {request}: {}", during.value()));
    }

    let reset = scene.call("admin", &format!("POST {VOLUME_API}/volumes/{volume}/action {reset}"));
    assert_eq!(reset.status, 202, "{request}");
    let later = scene.call("admin", request);
    (later.status >= 300)
        .then(|| format!("{} when it has settled: {request}: {}", later.status, later.value()))
}

#[test]
fn requests_are_refused_until_the_volume_has_settled() {
    let mut findings = Vec::new();

    let action = "volumes/$volumes/action";
    for (volume, path, body) in [
        ("$volumes", "snapshots", json!({"snapshot": {"volume_id": "$volumes"}})),
        ("$volumes", "backups", json!({"backup": {"volume_id": "$volumes"}})),
        ("$volumes", "backups/$backups/restore", json!({"restore": {"volume_id": "$volumes"}})),
        ("$volumes", "volumes", json!({"volume": {"size": 1, "source_volid": "$volumes"}})),
        ("$volumes", action, json!({"os-volume_upload_image": {"image_name": "i"}})),
        ("$volumes", action, json!({"revert": {"snapshot_id": "$snapshots"}})),
        ("$volumes", action, json!({"os-extend": {"new_size": 2}})),
        ("$volumes", action, json!({"os-retype": {"new_type": "$types"}})),
        ("$volumes", action, json!({"os-reimage": {"image_id": "$images"}})),
        ("$os-volumes", "volumes/$os-volumes/action", json!({"os-unmanage": {}})),
        ("$grouped", "group_snapshots", json!({"group_snapshot": {"group_id": "$full-group"}})),
        ("$grouped", "groups/action", json!({"create-from-src": {"source_group_id": "$full-group"}})),
    ] {
        findings.extend(finding(Scene::default(), volume, &format!("POST {VOLUME_API}/{path} {body}")));
    }

    let stop = json!({"os-stop": null});
    let rescue = json!({"rescue": {}});
    let resize = json!({"resize": {"flavorRef": "$large"}});
    for (earlier, body) in [
        (&stop, &json!({"os-start": null})),
        (&stop, &json!({"reboot": {"type": "HARD"}})),
        (&stop, &json!({"rebuild": {"imageRef": "$images"}})),
        (&stop, &rescue),
        (&stop, &resize),
        (&rescue, &json!({"unrescue": null})),
        (&resize, &json!({"revertResize": null})),
        (&json!({"pause": null}), &json!({"unpause": null})),
        (&json!({"suspend": null}), &json!({"resume": null})),
        (&json!({"shelve": null}), &json!({"unshelve": null})),
    ] {
        findings.extend(finding(after(earlier), ATTACHED, &server_action("$servers", body)));
    }

    let snapshot = server_action("$booted", &json!({"createImage": {"name": "i"}}));
    findings.extend(finding(with_root_volume(), "$volumes", &snapshot));

    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

fn act_on_volume(scene: &mut Scene, body: &Value) {
    let answer = scene.call("admin", &format!("POST {VOLUME_API}/volumes/$volumes/action {body}"));
    assert_eq!(answer.status, 202, "{body}");
}

fn record(scene: &Scene) -> Volume {
    scene.state().volume.volumes.get(&scene.names["$volumes"]).unwrap().for_cloud()
}

#[test]
fn a_revert_that_is_not_undone_yet_has_the_warning_of_release_0_5() {
    let mut scene = Scene::default();
    scene.runs_jobs = false;

    act_on_volume(&mut scene, &json!({"revert": {"snapshot_id": "$snapshots"}}));
    act_on_volume(&mut scene, &json!({"os-reset_status": {"status": "available"}}));

    let volume = record(&scene);
    assert!(volume.is_settling());
    assert!(volume.why.is_some_and(|why| why.starts_with(HALF_REVERTED)));
}

#[test]
fn a_revert_that_release_0_5_has_broken_off_keeps_its_warning() {
    let scene = Scene::default();
    let volume = record(&scene);
    let task = Some(Task::Extend(volume.size));
    let settling = Volume { task, why: Some(HALF_REVERTED.to_owned()), ..volume };

    let mut scene = scene.with_change(|state| state.volume.save(settling));
    act_on_volume(&mut scene, &json!({"os-reset_status": {"status": "available"}}));

    let volume = record(&scene);
    assert!(!volume.is_settling());
    assert_eq!(volume.why.as_deref(), Some(HALF_REVERTED));
}
