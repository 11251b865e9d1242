//! A server's TPM and UEFI variables go with its snapshots, because the system on the root disk relies on
//! them. Its images get only the variables: an image may be shared, and a TPM's keys must stay secret.
//!
//! A host's own files win over the cloud's copies. So a rollback has the host remove the domain, and these
//! files with it, before it touches a disk.

use super::snapshot_disks::id_of;
use cloud_state::State;
use cloud_state::compute::{Server, SnapshotGuestState, TpmState, UefiVariables};
use cloud_state::image::Status;
use cloud_state::table::Row;
use cloud_state::volume::ServerSnapshot;

/// Keeps the present state for a snapshot whose disks were just taken.
pub fn save(state: &mut State, server: &Server, snapshot: &ServerSnapshot) {
    if state.level() < SnapshotGuestState::SINCE {
        return;
    }

    let all = &mut state.compute;
    let saved = SnapshotGuestState {
        snapshot: snapshot.id.clone(),
        tpm_state: all.tpms.get(&server.id).map(|row| row.state.clone()),
        uefi_variables: all.uefi_variables.get(&server.id).map(|row| row.variables.clone()),
        firmware: server.hardware.profile.machine.firmware,
    };
    if saved.tpm_state.is_some() || saved.uefi_variables.is_some() {
        all.snapshot_guest_states.put(saved);
    }
}

/// The state that a rollback restores. One that leaves the root disk alone restores none.
pub fn to_restore<'s>(
    state: &'s State,
    server: &Server,
    snapshot: &ServerSnapshot,
) -> Option<&'s SnapshotGuestState> {
    let root = id_of(server.disks.first()?);
    if snapshot.held.iter().all(|held| held.disk.id != root) {
        return None;
    }
    state.compute.snapshot_guest_states.get(&snapshot.id)
}

/// Gives a server the state of the snapshot to which its disks were just rolled back.
pub fn restore(state: &mut State, server: &Server, snapshot: &ServerSnapshot) {
    let Some(saved) = to_restore(state, server, snapshot).cloned() else { return };
    let machine = &server.hardware.profile.machine;
    let all = &mut state.compute;

    if let Some(state) = saved.tpm_state
        && machine.tpm.is_some()
    {
        all.tpms.put(TpmState { server: server.id.clone(), state });
    }

    // The variables of one firmware do not fit another.
    if let Some(variables) = saved.uefi_variables
        && machine.firmware == saved.firmware
    {
        all.uefi_variables.put(UefiVariables { server: server.id.clone(), variables });
    }

    if let Some(host) = &server.host {
        all.touch(host);
    }
}

/// A user can choose an image's id, which must not lead to the state of somebody's snapshot.
fn image_key(image: &str) -> String {
    format!("image/{image}")
}

/// Keeps a server's present UEFI variables for an image that is being made of it.
pub fn save_for_image(state: &mut State, server: &Server, image: &str) {
    if state.level() < SnapshotGuestState::SINCE {
        return;
    }

    let all = &mut state.compute;
    if let Some(variables) = all.uefi_variables.get(&server.id).map(|row| row.variables.clone()) {
        all.snapshot_guest_states.put(SnapshotGuestState {
            snapshot: image_key(image),
            tpm_state: None,
            uefi_variables: Some(variables),
            firmware: server.hardware.profile.machine.firmware,
        });
    }
}

/// Gives a server the UEFI variables of the image that its root disk is made of, if they fit its firmware.
pub fn inherit_from_image(state: &mut State, server: &Server, image: &str) {
    let all = &mut state.compute;
    if let Some(saved) = all.snapshot_guest_states.get(&image_key(image))
        && saved.firmware == server.hardware.profile.machine.firmware
        && let Some(variables) = saved.uefi_variables.clone()
    {
        all.uefi_variables.put(UefiVariables { server: server.id.clone(), variables });
    }
}

/// Removes the state of the snapshots and images that this change deletes.
pub fn follow_snapshots(state: &mut State) {
    let snapshots = &state.volume.server_snapshots;
    for id in snapshots.changed_keys().filter(|id| snapshots.get(id).is_none()) {
        state.compute.snapshot_guest_states.remove(id);
    }

    let images = &state.image.images;
    for id in images.changed_keys() {
        if images.get(id).is_none_or(|image| image.status == Status::Deleted) {
            state.compute.snapshot_guest_states.remove(&image_key(id));
        }
    }
}
