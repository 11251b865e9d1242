//! Projects with data, and the steward's user, are not deleted.

use cloud_core::fuzz::Scene;
use cloud_state::compute::ServersBy;
use cloud_state::image::ImagesBy;
use cloud_state::volume::{BackupsBy, SnapshotsBy, VolumesBy};
use cloud_state::{balancer, key_manager};

const DELETE_PROJECT: &str = "DELETE /identity/v3/projects/^project";

/// Removes what keeps the second project from being deleted.
pub fn without_strangers_data(mut scene: Scene) -> Scene {
    let project = scene.names["^project"].clone();

    // The parts of these resources stay behind, so the host must not ask for its state.
    scene.has_agent = false;

    scene.with_change(|state| {
        state.compute.servers.remove_by_for_cloud(ServersBy::Project(&project));
        state.volume.volumes.remove_by_for_cloud(VolumesBy::Project(&project));
        state.volume.snapshots.remove_by_for_cloud(SnapshotsBy::Project(&project));
        state.volume.backups.remove_by_for_cloud(BackupsBy::Project(&project));
        state.image.images.remove_by_for_cloud(ImagesBy::Owner(&project));
        state.key_manager.secrets.remove_by_for_cloud(key_manager::By::Project(&project));
        state.balancer.balancers.remove_by_for_cloud(balancer::By::Project(&project));
    })
}

#[track_caller]
fn refusal(scene: &mut Scene, line: &str) -> String {
    let answer = scene.call("admin", line);
    assert_eq!(answer.status, 409, "{line}: {}", answer.value());
    answer.value()["error"]["message"].as_str().unwrap().to_owned()
}

#[test]
fn a_project_with_data_is_not_deleted() {
    let mut scene = Scene::default();
    scene.play("stranger", r#"PUT /compute/v2.1/servers/^servers {"server":{"name":"shop"}}"#, "");

    let message = refusal(&mut scene, DELETE_PROJECT);
    assert!(
        message.starts_with("The project stranger still has servers ") && message.contains("shop"),
        "{message}"
    );
    for kind in ["volumes", "volume snapshots", "volume backups", "images", "secrets", "load balancers"] {
        assert!(message.contains(&format!("; {kind} ")), "{kind}: {message}");
    }

    assert_eq!(without_strangers_data(scene).call("admin", DELETE_PROJECT).status, 204);
}

#[test]
fn a_domain_whose_project_has_data_is_not_deleted() {
    let mut scene = Scene::default();
    let script = r#"POST /identity/v3/domains {"domain":{"name":"branch","enabled":false}} => branch
POST /identity/v3/projects {"project":{"name":"office","domain_id":"$branch"}} => office
POST /image/v2/images {"name":"golden","owner":"$office","disk_format":"raw","container_format":"bare"} => golden
PUT /image/v2/images/$golden/file"#;
    scene.play("admin", script, "$");

    let message = refusal(&mut scene, "DELETE /identity/v3/domains/$branch");
    assert!(message.starts_with("The project office still has images golden."), "{message}");
    scene.play("admin", "DELETE /image/v2/images/$golden\nDELETE /identity/v3/domains/$branch", "");
}

#[test]
fn the_stewards_user_keeps_its_login_until_its_credential_is_deleted() {
    const USER: &str = "/identity/v3/users/$steward";
    let mut scene = Scene::default();
    let project =
        scene.call("admin", "GET /identity/v3/projects?name=admin").value()["projects"][0]["id"].take();
    let role =
        format!("/identity/v3/projects/{}/users/$steward/roles/$role-admin", project.as_str().unwrap());

    let user = r#"POST /identity/v3/users {"user":{"name":"loligo-steward","password":"p"}} => steward"#;
    scene.play("admin", &format!("{user}\nPUT {role}"), "$");
    scene.login("loligo-steward", "admin");
    let credential = r#"{"application_credential":{"name":"loligo-steward"}}"#;
    scene.has_agent = false;
    scene.play("loligo-steward", &format!("POST {USER}/application_credentials {credential} => link"), "$");

    for line in [
        format!("DELETE {USER}"),
        format!("DELETE {role}"),
        format!(r#"PATCH {USER} {{"user":{{"enabled":false}}}}"#),
        format!(r#"PATCH {USER} {{"user":{{"name":"other"}}}}"#),
    ] {
        assert!(refusal(&mut scene, &line).contains("makes the cloud's backups"), "{line}");
    }

    scene.play("admin", &format!("DELETE {USER}/application_credentials/$link\nDELETE {USER}"), "");
}
