//! A volume's part in a restore from one of the steward's stores. The compute service leads the restore,
//! since it also holds the servers.

use crate::common::lost;
use crate::{exports, move_status};
use cloud_state::volume::status::{is_source_in_use, settle};
use cloud_state::volume::{AttachmentsBy, RestoredDisk, SnapshotsBy, Status, Volume};
use cloud_state::{State, Timestamp};
use http_core::Fault;

/// Why a volume cannot be replaced while these servers stand still.
fn obstacle(state: &State, volume: &Volume, servers: &[String]) -> Option<String> {
    use Status::{Available, Error, ErrorRestoring, InUse, Reserved};
    let all = &state.volume;

    let is_at_rest = matches!(volume.status, Available | InUse | Reserved | Error | ErrorRestoring);
    if !is_at_rest || volume.task.is_some() {
        return Some(format!("is {}", volume.status.word()));
    }

    let mut snapshots = all.snapshots.by(SnapshotsBy::Volume(&volume.id));
    if is_source_in_use(all, &volume.id)
        || snapshots.any(|snapshot| snapshot.is_busy || is_source_in_use(all, &snapshot.id))
    {
        return Some("is being copied".into());
    }

    let has_logins = all.exports.get(&volume.id).is_some_and(|export| !export.logins().is_empty());
    if has_logins || exports::is_pending(all, &volume.id) {
        return Some("is exported by iSCSI".into());
    }

    let mut attachments = all.attachments.by(AttachmentsBy::Volume(&volume.id));
    let foreign =
        attachments.find(|attachment| !attachment.server.as_ref().is_some_and(|id| servers.contains(id)))?;
    Some(match &foreign.server {
        Some(server) => format!("is attached to server {server}"),
        None => "is attached outside this cloud's servers".into(),
    })
}

/// Keeps all other work away from a volume. Only `servers` may have it, and the caller holds those still.
pub fn hold(state: &mut State, now: Timestamp, id: &str, servers: &[String]) -> Result<RestoredDisk, Fault> {
    let refuse = |why: &str| Fault::conflict(format!("Volume {id} cannot be restored: it {why}."));
    let volume = state.volume.volumes.get(id).cloned().ok_or_else(|| lost("Volume", id))?;

    move_status::check_idle(state, id).map_err(|fault| Fault::conflict(fault.message))?;
    if let Some(why) = obstacle(state, &volume, servers) {
        return Err(refuse(&why));
    }
    let location = state.volume.location(id).ok_or_else(|| refuse("has no backend"))?;
    if location.cluster().is_some() {
        return Err(refuse("is in another cluster"));
    }

    let disk = RestoredDisk { location, volume: Some((volume.id.clone(), volume.status)), staging_id: None };
    state.volume.save(Volume { status: Status::Restoring, updated: Some(now), ..volume });
    Ok(disk)
}

/// Ends the hold. If `status` is none of the errors, the volume's attachments decide it.
pub fn release(state: &mut State, now: Timestamp, id: &str, status: Status, why: Option<&str>) {
    let Some(mut volume) = state.volume.volumes.get(id).cloned() else { return };

    if why.is_some() || status == Status::Available {
        volume.why = why.map(str::to_owned);
    }
    state.volume.save(Volume { status, updated: Some(now), ..volume });
    settle(&mut state.volume, now, id);
}
