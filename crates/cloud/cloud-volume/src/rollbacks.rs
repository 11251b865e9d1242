//! A volume's part in the rollback of a server to one of its snapshots. The compute service leads it.

use crate::common::lost;
use cloud_state::compute::Server;
use cloud_state::holders::{self, Action, Holder};
use cloud_state::volume::{CopyStatus, Status, Volume};
use cloud_state::{Owned, State, Timestamp};
use http_core::Fault;

/// Why a volume cannot go back to its snapshot with this server, until somebody changes that.
pub fn obstacle(state: &State, server: &Server, volume: &str, snapshot: &str) -> Option<&'static str> {
    let all = &state.volume;
    let Some(volume) = all.volumes.get(volume).filter(|volume| volume.status != Status::Deleting) else {
        return Some("it was deleted");
    };
    let has_snapshot = all.snapshots.get(snapshot).is_some_and(|s| s.status == CopyStatus::Available);
    let holder = holders::refusal(state, Action::RollBack, &volume.id, std::slice::from_ref(&server.id));

    Some(if volume.project != server.project {
        "it belongs to another project now"
    } else if !has_snapshot {
        "its volume snapshot was deleted, or is not available"
    } else if server.volumes().all(|id| id != volume.id) {
        "it is no longer attached to this server"
    } else if matches!(holder, Some(Holder::Guest | Holder::Attachment | Holder::Reservation)) {
        "it is also attached elsewhere"
    } else if volume.is_read_only() {
        "it is read-only"
    } else if matches!(holder, Some(Holder::Export | Holder::ExportChange)) {
        "it is attached by iSCSI"
    } else {
        return None;
    })
}

/// Keeps all other work away from a volume, and gives its former status.
/// [`release`](crate::restores::release) ends that. The caller has asked for its holders.
pub fn hold(state: &mut State, now: Timestamp, id: &str) -> Result<Status, Fault> {
    use Status::{Error, ErrorRestoring, InUse, Reserved};

    let all = &state.volume;
    let volume = all.volumes.get(id).map(Owned::for_cloud).ok_or_else(|| lost("Volume", id))?;
    let busy = |why: &str| Fault::conflict(format!("Volume {id} cannot be rolled back while it is {why}."));

    if !matches!(volume.status, InUse | Reserved | Error | ErrorRestoring) || volume.task.is_some() {
        return Err(busy(volume.status.word()));
    }

    let before = volume.status;
    state.volume.save(Volume { status: Status::Reverting, updated: Some(now), ..volume });
    Ok(before)
}
