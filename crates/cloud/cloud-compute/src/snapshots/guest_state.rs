//! A server's TPM and UEFI variables go with its snapshots, because the system on the root disk relies on
//! them.
//!
//! A host's own files win over the cloud's copies. So a rollback has the host remove the domain, and these
//! files with it, before it touches a disk.

use super::snapshot_disks::id_of;
use cloud_state::State;
use cloud_state::compute::{Server, SnapshotGuestState, TpmState, UefiVariables};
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

/// Removes the state of the snapshots that this change deletes.
pub fn follow_snapshots(state: &mut State) {
    let snapshots = &state.volume.server_snapshots;
    for id in snapshots.changed_keys().filter(|id| snapshots.get(id).is_none()) {
        state.compute.snapshot_guest_states.remove(id);
    }
}
