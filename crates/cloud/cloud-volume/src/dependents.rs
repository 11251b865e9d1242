//! The images and the snapshots of servers that consist of a volume's snapshot, and are useless without it.

use cloud_state::State;
use cloud_state::image::ImagesBy;
use cloud_state::volume::{CopyStatus, ServerSnapshotsBy, Snapshot};
use http_core::Fault;

/// A refusal names so many of them.
const NAMED_MAX: usize = 5;

/// Describes each. Only those of the snapshot's own project count: anybody can write its id into an image.
fn describe(state: &State, snapshot: &Snapshot) -> Vec<String> {
    let mut dependents = Vec::new();
    for image in state.image.images.by(ImagesBy::Snapshot(&snapshot.project, &snapshot.id)) {
        dependents.push(format!("image '{}' ({})", image.name.as_deref().unwrap_or_default(), image.id));
    }

    for whole in state.volume.server_snapshots.by(ServerSnapshotsBy::Part(&snapshot.id)) {
        if let Some(server) = state.compute.servers.get(&whole.server)
            && server.project == snapshot.project
        {
            dependents.push(format!("snapshot '{}' of server '{}' ({})", whole.name, server.name, server.id));
        }
    }
    dependents
}

/// Refuses to give up a snapshot that something depends on. One that has failed is of use to nobody.
pub fn check_none(state: &State, snapshot: &Snapshot) -> Result<(), Fault> {
    let mut dependents = describe(state, snapshot);
    if dependents.is_empty() || snapshot.status == CopyStatus::Error {
        return Ok(());
    }

    let unnamed = dependents.split_off(dependents.len().min(NAMED_MAX));
    if !unnamed.is_empty() {
        dependents.push(format!("{} more", unnamed.len()));
    }
    Err(Fault::bad_request(format!(
        "Invalid snapshot: Snapshot {} is a part of {}, which must be deleted first.",
        snapshot.id,
        dependents.join(" and ")
    )))
}
