//! The volumes' snapshots that an image or a snapshot of a server stands for. Each function is a part of a
//! change of compute.

use crate::{find, quotas, snapshots};
use cloud_state::image::ImagesBy;
use cloud_state::volume::{CopyStatus, Snapshot};
use cloud_state::{Ctx, Owned, State, Timestamp};
use http_core::Fault;

/// Begins a snapshot of a volume that may be in use, within its project's limits.
pub fn snapshot_for(ctx: &Ctx<'_>, state: &mut State, volume: &str, name: String) -> Result<Snapshot, Fault> {
    let v = find::volume(ctx, state, volume)?;
    snapshots::check_volume(state, v, true)?;
    let mut s =
        Snapshot { name: Some(name), description: v.description.clone(), ..snapshots::new(ctx, state, v) };
    quotas::check(state, &s.project, &s.volume_type_id, &[("snapshots", 1), ("gigabytes", s.size)])?;
    state.volume.save(s.duplicate());
    Ok(s)
}

/// Ends the creation of a snapshot that was taken together with the other disks of a server.
pub fn end_snapshot(state: &mut State, now: Timestamp, id: &str, failure: Option<&str>) {
    let found = state.volume.snapshots.get(id).filter(|s| s.is_busy && s.status == CopyStatus::Creating);
    let Some(snapshot) = found.map(Owned::for_cloud) else { return };

    let ended = Snapshot { is_busy: false, updated: Some(now), ..snapshot };
    state.volume.save(match failure {
        Some(why) => Snapshot { status: CopyStatus::Error, why: Some(why.to_owned()), ..ended },
        None => Snapshot { status: CopyStatus::Available, progress: "100%".into(), ..ended },
    });
}

/// Begins to delete a snapshot, if it is this project's and its owner could do so now.
pub fn delete_snapshot_of(state: &mut State, now: Timestamp, project: &str, id: &str) {
    if state.image.images.totals(ImagesBy::Snapshot(project, id)).count > 0 {
        return;
    }

    let s = state.volume.snapshots.get(id).filter(|s| s.project == project && s.group_snapshot.is_none());
    let s = s.filter(|s| matches!(s.status, CopyStatus::Available | CopyStatus::Error));
    if let Some(s) = s.map(Owned::for_cloud) {
        state.volume.save(s.into_deleting(now));
    }
}
