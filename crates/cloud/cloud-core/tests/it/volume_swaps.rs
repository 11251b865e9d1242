//! Who may ask for a swap of volumes, and when. `agent-core`'s tests follow swaps to their ends.

use cloud_core::fuzz::Scene;

const ATTACHED: &str = "$os-volume_attachments";

fn request(minor: u8, old: &str, new: &str, more: &str) -> String {
    let body = format!(r#"{{"volumeAttachment":{{"volumeId":"{new}"{more}}}}}"#);
    format!("PUT@{minor} /compute/v2.1/servers/$servers/os-volume_attachments/{old} {body}")
}

/// A free volume without snapshots.
fn new_volume(scene: &mut Scene) -> String {
    let made = scene.call("member", r#"POST /volume/v3/volumes {"volume":{"size":9}}"#).value();
    made["volume"]["id"].as_str().unwrap().to_owned()
}

#[test]
fn a_swap_is_checked_as_nova_checks_it() {
    const UNKNOWN: &str = "00000000-0000-4000-8000-00000000dead";

    for (user, minor, old, new, more, status) in [
        ("member", 85, ATTACHED, None, "", 403),
        ("member", 84, ATTACHED, Some(ATTACHED), "", 403),
        ("admin", 84, UNKNOWN, None, "", 404),
        ("admin", 85, UNKNOWN, None, "", 404),
        ("admin", 85, ATTACHED, Some(UNKNOWN), "", 400),
        ("admin", 84, "$volumes", None, "", 400),
        ("admin", 85, "$volumes", None, "", 404),
        ("admin", 85, ATTACHED, Some("^os-volume_attachments"), "", 400),
        ("admin", 84, ATTACHED, None, r#","delete_on_termination":true"#, 400),
        ("admin", 85, ATTACHED, None, r#","tag":"new""#, 400),
        ("admin", 1, ATTACHED, None, "", 202),
        ("admin", 85, ATTACHED, None, r#","delete_on_termination":true"#, 202),
        ("member", 85, ATTACHED, Some(ATTACHED), r#","tag":"new""#, 400),
        ("member", 85, ATTACHED, Some(ATTACHED), r#","serverId":"$servers""#, 202),
    ] {
        let mut scene = Scene::default();
        let free = new_volume(&mut scene);
        let line = request(minor, old, new.unwrap_or(&free), more);
        assert_eq!(scene.call(user, &line).status, status, "{user}: {line}");
    }
}

#[test]
fn a_swap_waits_for_its_format_level() {
    let mut scene = Scene::at_first_level();
    let line = request(85, ATTACHED, &new_volume(&mut scene), "");
    let refusal = scene.call("admin", &line);
    assert!(refusal.status == 409 && refusal.value().to_string().contains("format level 3"));
}
