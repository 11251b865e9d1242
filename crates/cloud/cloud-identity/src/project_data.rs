//! Refuses to delete a project that still has data. Nobody could reach that afterwards, and its servers would
//! run on.

use cloud_state::compute::ServersBy;
use cloud_state::image::ImagesBy;
use cloud_state::volume::{BackupsBy, CopyStatus, SnapshotsBy, Task, VolumesBy};
use cloud_state::{State, balancer, key_manager};
use http_core::Fault;

/// A refusal names so many resources of each kind.
const NAMES_MAX: usize = 5;

/// The names of a project's resources of one kind, as in `servers web, db and 3 more`.
fn describe<'s>(
    kind: &str,
    resources: impl Iterator<Item = (&'s String, Option<&'s String>)>,
) -> Option<String> {
    let mut names = Vec::new();
    let mut others = 0;
    for (id, name) in resources {
        if names.len() < NAMES_MAX {
            names.push(format!("{:.60}", name.filter(|name| !name.is_empty()).unwrap_or(id)));
        } else {
            others += 1;
        }
    }

    if names.is_empty() {
        return None;
    }
    let mut text = format!("{kind} {}", names.join(", "));
    if others > 0 {
        text += &format!(" and {others} more");
    }
    Some(text)
}

/// Describes each kind of data that a project has. What is being deleted does not count.
fn data_of(state: &State, project: &str) -> Vec<String> {
    let all = &state.volume;
    let servers = state.compute.servers.by(ServersBy::Project(project)).filter(|server| !server.is_going());
    let volumes =
        all.volumes.by(VolumesBy::Project(project)).filter(|volume| volume.task != Some(Task::Delete));
    let snapshots = all
        .snapshots
        .by(SnapshotsBy::Project(project))
        .filter(|snapshot| snapshot.status != CopyStatus::Deleting);
    let backups =
        all.backups.by(BackupsBy::Project(project)).filter(|backup| backup.status != CopyStatus::Deleting);
    let images = state.image.images.by(ImagesBy::Owner(project)).filter(|image| image.content.is_some());
    let secrets = state.key_manager.secrets.by(key_manager::By::Project(project));
    let balancers = state.balancer.balancers.by(balancer::By::Project(project));

    let kinds = [
        describe("servers", servers.map(|server| (&server.id, Some(&server.name)))),
        describe("volumes", volumes.map(|volume| (&volume.id, volume.name.as_ref()))),
        describe("volume snapshots", snapshots.map(|snapshot| (&snapshot.id, snapshot.name.as_ref()))),
        describe("volume backups", backups.map(|backup| (&backup.id, backup.name.as_ref()))),
        describe("images", images.map(|image| (&image.id, image.name.as_ref()))),
        describe("secrets", secrets.map(|secret| (&secret.id, secret.name.as_ref()))),
        describe("load balancers", balancers.map(|balancer| (&balancer.id, Some(&balancer.name)))),
    ];
    kinds.into_iter().flatten().collect()
}

/// Refuses a change that deletes a project with data, whether alone or with its domain.
pub fn check_none_orphaned(before: &State, after: &State) -> Result<(), Fault> {
    let projects = &after.identity.projects;
    for id in projects.changed_keys().filter(|id| projects.get(id).is_none()) {
        let Some(project) = before.identity.projects.get(id) else { continue };

        let data = data_of(after, id);
        if !data.is_empty() {
            return Err(Fault::conflict(format!(
                "The project {} still has {}. Delete them first, or disable the project instead.",
                project.name,
                data.join("; ")
            )));
        }
    }
    Ok(())
}
