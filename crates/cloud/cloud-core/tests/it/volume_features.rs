//! Groups, encrypted types and reimage, as far as the records decide them.

use cloud_core::fuzz::Scene;
use cloud_core::volume::passphrase;
use serde_json::Value;

/// `line` is a request whose path begins behind the project. Gives the body.
#[track_caller]
fn request(scene: &mut Scene, user: &str, line: &str, status: u16) -> Value {
    let answer = scene.call(user, &line.replacen(" /", " /volume/v3/$project/", 1));
    assert_eq!(answer.status, status, "{line}: {}", answer.value());
    assert_eq!(scene.state().faults(), [""; 0]);
    answer.value()
}

/// Makes a resource, which later requests call `$name`.
#[track_caller]
fn make(scene: &mut Scene, name: &str, line: &str) -> String {
    let body = request(scene, "member", line, 202);
    let id = body.as_object().unwrap().values().next().unwrap()["id"].as_str().unwrap().to_owned();
    scene.names.insert(format!("${name}"), id.clone());
    id
}

#[track_caller]
fn refused(scene: &mut Scene, line: &str, reason: &str) {
    let message = request(scene, "admin", line, 400).to_string();
    assert!(message.contains(reason), "{line}: {message}");
}

fn with_encrypted_volume() -> (Scene, String) {
    let mut s = Scene::default();
    request(&mut s, "admin", r#"PUT /os-quota-sets/$project {"quota_set":{"volumes":-1}}"#, 200);
    let id = make(&mut s, "luks", r#"POST /volumes {"volume":{"size":1,"volume_type":"luks"}}"#);
    make(&mut s, "luks-snapshot", r#"POST /snapshots {"snapshot":{"volume_id":"$luks"}}"#);
    make(&mut s, "luks-backup", r#"POST /backups {"backup":{"volume_id":"$luks"}}"#);
    (s, id)
}

#[test]
fn copies_have_the_key_of_their_source_and_no_response_shows_it() {
    let (mut s, id) = with_encrypted_volume();
    let key = passphrase(s.state(), &id).unwrap();
    for source in
        [r#""source_volid":"$luks""#, r#""snapshot_id":"$luks-snapshot""#, r#""backup_id":"$luks-backup""#]
    {
        let copy = make(&mut s, "copy", &format!(r#"POST /volumes {{"volume":{{{source}}}}}"#));
        assert_eq!(passphrase(s.state(), &copy).as_ref(), Some(&key), "{source}");
        let plain = format!(r#"POST /volumes {{"volume":{{{source},"volume_type":"k"}}}}"#);
        refused(&mut s, &plain, "encrypted exactly if its source is");
    }

    let other = make(&mut s, "other", r#"POST /volumes {"volume":{"size":1,"volume_type":"luks"}}"#);
    let own_key = passphrase(s.state(), &other).unwrap();
    assert_ne!(own_key, key);

    // A volume that exists keeps its key.
    request(
        &mut s,
        "member",
        r#"POST /backups/$luks-backup/restore {"restore":{"volume_id":"$other"}}"#,
        202,
    );
    assert_eq!(passphrase(s.state(), &other), Some(own_key));

    for path in ["volumes/detail", "volumes/$luks/encryption", "backups/detail", "snapshots/detail"] {
        assert!(!request(&mut s, "admin", &format!("GET /{path}"), 200).to_string().contains(&key.0));
    }
}

#[test]
fn nothing_mixes_plain_and_encrypted_data_or_loses_a_key() {
    let (mut s, _) = with_encrypted_volume();
    make(&mut s, "other", r#"POST /volumes {"volume":{"size":1,"volume_type":"luks"}}"#);
    make(&mut s, "other-snapshot", r#"POST /snapshots {"snapshot":{"volume_id":"$other"}}"#);

    for (line, reason) in [
        (r#"POST /volumes {"volume":{"source_volid":"$volumes","volume_type":"luks"}}"#, "its source"),
        (r#"POST /volumes {"volume":{"backup_id":"$backups","volume_type":"luks"}}"#, "its source"),
        (r#"POST /backups/$backups/restore {"restore":{"volume_id":"$luks"}}"#, "or neither"),
        (r#"POST /backups/$luks-backup/restore {"restore":{"volume_id":"$volumes"}}"#, "or neither"),
        (r#"POST /backups/$luks-backup/restore {"restore":{"volume_id":"$other"}}"#, "another key"),
        ("GET /backups/$luks-backup/export_record", "does not leave"),
        (r#"POST /volumes/$luks/action {"os-retype":{"new_type":"k"}}"#, "gain or lose"),
        (r#"POST /volumes/$volumes/action {"os-retype":{"new_type":"luks"}}"#, "gain or lose"),
        (r#"POST /volumes/$luks/action {"os-volume_upload_image":{"image_name":"i"}}"#, "in the clear"),
        (r#"POST /volumes/$luks/action {"os-initialize_connection":{}}"#, "alone get its key"),
        (r#"POST /attachments {"attachment":{"volume_uuid":"$luks"}}"#, "alone get its key"),
        (r#"POST /volumes/$luks/action {"os-unmanage":{}}"#, "key would be lost"),
        (
            r#"POST /os-volume-manage {"volume":{"host":"loligo@ceph","ref":"i","volume_type":"luks"}}"#,
            "elsewhere",
        ),
        ("DELETE /types/$luks-type/encryption/provider", "in use"),
    ] {
        refused(&mut s, line, reason);
    }

    let spec = r#"{"encryption":{"provider":"plain","control_location":"front-end"}}"#;
    request(&mut s, "admin", &format!("POST /types/$types/encryption {spec}"), 200);
    refused(&mut s, r#"POST /volumes {"volume":{"size":1,"volume_type":"k"}}"#, "the provider luks");
}

#[test]
fn a_group_holds_its_volumes_and_snapshots_and_takes_them_along() {
    let mut s = Scene::default();
    make(
        &mut s,
        "twin",
        r#"POST /groups/action {"create-from-src":{"group_snapshot_id":"$group_snapshots"}}"#,
    );

    let twin = request(&mut s, "member", "GET /groups/$twin?list_volume=true", 200)["group"].take();
    assert_eq!((twin["status"].as_str(), twin["volumes"].as_array().unwrap().len()), (Some("available"), 1));

    let part = request(&mut s, "member", "GET /snapshots?group_snapshot_id=$group_snapshots", 200);
    let part = format!("/snapshots/{}", part["snapshots"][0]["id"].as_str().unwrap());
    let delete = r#"POST /groups/$full-group/action {"delete":{"delete-volumes":true}}"#;
    for (line, reason) in [
        (delete, "group snapshots"),
        (format!("DELETE {part}").as_str(), "part of a group"),
        ("DELETE /volumes/$grouped?cascade=true", "belong to a group"),
        (r#"POST /volume-transfers {"transfer":{"volume_id":"$grouped"}}"#, "part of a group"),
        (r#"PUT /groups/$twin {"group":{"add_volumes":"$grouped"}}"#, "another group"),
        (r#"PUT /groups/$twin {"group":{"add_volumes":"^volumes"}}"#, "another project"),
        (r#"POST /volumes {"volume":{"size":1,"volume_type":"k","group_id":"$twin"}}"#, "volume types"),
        (r#"POST /groups/$twin/action {"delete":{}}"#, "delete-volumes"),
        ("DELETE /group_types/$group_types", "in use"),
    ] {
        refused(&mut s, line, reason);
    }

    request(&mut s, "member", "DELETE /group_snapshots/$group_snapshots", 202);
    request(&mut s, "member", delete, 202);
    for gone in
        [part.as_str(), "/group_snapshots/$group_snapshots", "/groups/$full-group", "/volumes/$grouped"]
    {
        request(&mut s, "member", &format!("GET {gone}"), 404);
    }

    request(&mut s, "admin", r#"PUT /os-quota-sets/$project {"quota_set":{"groups":2}}"#, 200);
    let another = r#"POST /groups {"group":{"group_type":"k","volume_types":["k"]}}"#;
    request(&mut s, "member", another, 413);

    let consistent = r#"{"group_specs":{"consistent_group_snapshot_enabled":"<is> True"}}"#;
    request(&mut s, "admin", &format!("POST /group_types/$group_types/group_specs {consistent}"), 202);
    refused(&mut s, another, "No backend has");
}

#[test]
fn a_project_has_its_default_type_until_it_is_deleted() {
    let mut s = Scene::default();
    for project in ["$project", "^project"] {
        let line =
            format!(r#"PUT /volume/v3/default-types/{project} {{"default_type":{{"volume_type":"luks"}}}}"#);
        assert_eq!(s.call("admin", &line).status, 200);
    }

    assert_eq!(
        request(&mut s, "member", r#"POST /volumes {"volume":{"size":1}}"#, 202)["volume"]["encrypted"],
        true
    );

    let mut s = crate::deletions::without_strangers_data(s);
    assert_eq!(s.call("admin", "DELETE /identity/v3/projects/^project").status, 204);

    let all = &s.state().volume;
    assert_eq!((all.default_types.len(), all.groups.get(&s.names["^bare-group"]).is_some()), (1, false));
}

#[test]
fn a_volume_at_a_server_is_reimaged_by_the_compute_service_alone() {
    let reimage = r#"{"os-reimage":{"image_id":"$images","reimage_reserved":true}}"#;
    refused(
        &mut Scene::default(),
        &format!("POST /volumes/$os-volume_attachments/action {reimage}"),
        "in-use",
    );
}

#[test]
fn an_owner_reports_only_the_end_of_a_snapshots_work() {
    let mut s = Scene::default();
    let report = r#"POST /snapshots/$snapshots/action {"os-update_snapshot_status":{"status":"error"}}"#;
    request(&mut s, "member", report, 400);
    request(
        &mut s,
        "admin",
        r#"POST /snapshots/$snapshots/action {"os-reset_status":{"status":"creating"}}"#,
        202,
    );
    request(&mut s, "member", report, 202);
}

#[test]
fn the_first_format_level_refuses_what_it_cannot_hold() {
    let mut s = Scene::at_first_level();
    for line in [
        r#"POST /group_types {"group_type":{"name":"g"}}"#,
        r#"POST /types/$types/encryption {"encryption":{"provider":"luks","control_location":"front-end"}}"#,
        r#"POST /volumes/$volumes/action {"os-reimage":{"image_id":"$images"}}"#,
        r#"POST /volumes/$volumes/action {"os-reset_status":{"status":"downloading"}}"#,
    ] {
        request(&mut s, "admin", line, 409);
    }

    request(
        &mut s,
        "admin",
        r#"POST /types/$types/extra_specs {"extra_specs":{"vendor_name":"other"}}"#,
        200,
    );

    refused(&mut s, r#"POST /volumes {"volume":{"size":1,"volume_type":"k"}}"#, "No valid backend");
    assert_eq!(request(&mut s, "member", "GET /groups/detail", 200)["groups"], serde_json::json!([]));
}

#[test]
fn a_newer_client_learns_the_versions() {
    let mut scene = Scene::default();
    let mut status = |path: &str| scene.call("nobody", &format!("GET@999 {path}")).status;
    // (Placement's clients learn them from the refusal.)
    assert_eq!(["/volume/", "/compute", "/volume/v3/", "/placement/"].map(&mut status), [300, 200, 406, 406]);
}

#[test]
fn a_restore_brings_back_the_image_properties_of_its_backup() {
    let set_firmware = |firmware: &str| {
        let metadata = format!(r#"{{"metadata":{{"hw_firmware_type":"{firmware}"}}}}"#);
        format!(r#"POST /volumes/$volumes/action {{"os-set_image_metadata":{metadata}}}"#)
    };

    let mut s = Scene::default();
    request(&mut s, "member", &set_firmware("uefi"), 200);
    make(&mut s, "uefi", r#"POST /backups {"backup":{"volume_id":"$volumes"}}"#);
    request(&mut s, "member", &set_firmware("bios"), 200);
    make(&mut s, "blank", r#"POST /volumes {"volume":{"size":1}}"#);

    for volume in ["$volumes", "$blank"] {
        let restore = format!(r#"POST /backups/$uefi/restore {{"restore":{{"volume_id":"{volume}"}}}}"#);
        request(&mut s, "member", &restore, 202);

        let shown = request(&mut s, "member", &format!("GET /volumes/{volume}"), 200)["volume"].take();
        assert_eq!(shown["volume_image_metadata"]["hw_firmware_type"], "uefi", "{volume}");
        assert_eq!(shown["bootable"], "true", "{volume}");
    }
}
