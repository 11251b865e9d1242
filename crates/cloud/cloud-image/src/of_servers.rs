//! Images of servers: their backups, and empty images that stand for snapshots of a server's volumes.
//!
//! The owner of an image can change its properties. So whatever they name needs a check of its own.

use crate::visibility::find;
use cloud_state::image::{Image, ImageJob, ImagesBy, Status};
use cloud_state::volume::CopyStatus;
use cloud_state::{Ctx, Owned, State, Timestamp};

pub use cloud_state::image::{MAPPING, MAPPING_IS_V2, VolumeMapping};

/// The volumes that a server gets with an image. None, if the caller cannot use the image.
pub fn volume_mappings(ctx: &Ctx<'_>, state: &State, id: &str) -> Vec<VolumeMapping> {
    match find(ctx, state, id) {
        Ok(image) if image.status == Status::Active => image.volume_mappings(),
        _ => Vec::new(),
    }
}

/// Begins to delete the snapshots that were taken for an image which has been deleted.
pub(crate) fn delete_snapshots(state: &mut State, now: Timestamp, image: &str) {
    let Some(image) = state.image.images.get(image) else { return };

    for id in image.snapshots() {
        let Some(snapshot) = state.volume.snapshots.get(&id) else { continue };

        // The image may name any snapshot. Only its own were made by the request that made the image.
        let is_own = snapshot.project == image.owner && snapshot.created == image.created;
        let is_shared = state.image.images.totals(ImagesBy::Snapshot(&snapshot.project, &id)).count > 0;
        if is_own && !is_shared && snapshot.status != CopyStatus::Deleting {
            let snapshot = snapshot.for_cloud();
            state.volume.save(snapshot.into_deleting(now));
        }
    }
}

/// The image becomes active when all its snapshots are available, and goes if one never will be.
pub(crate) fn desired_job(state: &State, image: String, snapshots: &[String]) -> Option<ImageJob> {
    let mut statuses = snapshots.iter().map(|id| state.volume.snapshots.get(id).map(|s| s.status));
    match statuses.find(|status| *status != Some(CopyStatus::Available)) {
        None => Some(ImageJob::Empty { image }),
        Some(Some(CopyStatus::Creating)) => None,
        Some(_) => Some(ImageJob::Delete { image }),
    }
}

/// A project's complete backups of a server, the oldest first.
pub fn backups<'s>(state: &'s State, project: &str, server: &str, backup_type: &str) -> Vec<&'s Image> {
    let has = |image: &Image, key: &str, value: &str| image.properties.get(key).is_some_and(|is| is == value);
    let is_backup = |image: &&Image| {
        image.has_file() && has(image, "image_type", "backup") && has(image, "backup_type", backup_type)
    };
    state.image.images.by(ImagesBy::Server(project, server)).filter(is_backup).collect()
}

/// Deletes an image of a server. False if it is protected, or gone.
pub fn delete(state: &mut State, now: Timestamp, id: &str) -> bool {
    let image =
        state.image.images.get(id).filter(|image| !image.protected && image.status != Status::Deleted);
    let Some(image) = image.map(Owned::for_cloud) else { return false };
    state.image.images.put(Image { status: Status::Deleted, writer: None, since: now, ..image });
    true
}
