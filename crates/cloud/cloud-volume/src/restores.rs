//! A volume's part in a restore from one of the steward's stores. The compute service leads the restore,
//! since it also holds the servers.

use crate::common::lost;
use cloud_state::holders::{self, Action};
use cloud_state::volume::status::settle;
use cloud_state::volume::{RestoredDisk, Status, Volume};
use cloud_state::{Owned, State, Timestamp};
use http_core::Fault;

/// Why a volume cannot be replaced while these servers stand still.
fn obstacle(state: &State, volume: &Volume, servers: &[String]) -> Option<String> {
    use Status::{Available, Error, ErrorRestoring, InUse, Reserved};

    let is_at_rest = matches!(volume.status, Available | InUse | Reserved | Error | ErrorRestoring);
    if !is_at_rest || volume.task.is_some() {
        return Some(format!("is {}", volume.status.word()));
    }

    holders::refusal(state, Action::RestoreInPlace, &volume.id, servers)
        .map(|holder| holder.reason().to_owned())
}

/// Keeps all other work away from a volume. Only `servers` may have it, and the caller holds those still.
pub fn hold(state: &mut State, now: Timestamp, id: &str, servers: &[String]) -> Result<RestoredDisk, Fault> {
    let refuse = |why: &str| Fault::conflict(format!("Volume {id} cannot be restored: it {why}."));
    let volume = state.volume.volumes.get(id).map(Owned::for_cloud).ok_or_else(|| lost("Volume", id))?;

    if let Some(why) = obstacle(state, &volume, servers) {
        return Err(refuse(&why));
    }
    let location = state.volume.location(id).ok_or_else(|| refuse("has no backend"))?;

    let disk = RestoredDisk { location, volume: Some((volume.id.clone(), volume.status)), staging_id: None };
    state.volume.save(Volume { status: Status::Restoring, updated: Some(now), ..volume });
    Ok(disk)
}

/// Ends the hold. If `status` is none of the errors, the volume's attachments decide it.
pub fn release(state: &mut State, now: Timestamp, id: &str, status: Status, why: Option<&str>) {
    let Some(mut volume) = state.volume.volumes.get(id).map(Owned::for_cloud) else { return };

    if why.is_some() || status == Status::Available {
        volume.why = why.map(str::to_owned);
    }
    state.volume.save(Volume { status, updated: Some(now), ..volume });
    settle(&mut state.volume, now, id);
}
