//! Images of servers: their backups, and empty images that stand for snapshots of a server's volumes.
//!
//! The owner of an image can change its properties. So whatever they name needs a check of its own.

use crate::visibility::find;
use cloud_state::image::{Image, ImageJob, ImagesBy, Status};
use cloud_state::volume::CopyStatus;
use cloud_state::{Ctx, Owned, State, Timestamp};
use serde_json::{Map, Value};

/// The property that lists the volumes of an image, as JSON.
pub const MAPPING: &str = "block_device_mapping";
/// The property that says that [`MAPPING`] has today's form.
pub const MAPPING_IS_V2: &str = "bdm_v2";

/// One volume in [`MAPPING`], with the fields of Nova's database.
pub type VolumeMapping = Map<String, Value>;

fn mappings(image: &Image) -> Vec<VolumeMapping> {
    let text = image.properties.get(MAPPING).filter(|_| image.properties.contains_key(MAPPING_IS_V2));
    let all = text.and_then(|text| serde_json::from_str::<Vec<VolumeMapping>>(text.as_str()?).ok());
    let is_volume = |m: &VolumeMapping| {
        m.get("destination_type").is_some_and(|to| to == "volume")
            && m.get("no_device").is_none_or(|no| no != true)
    };
    all.into_iter().flatten().filter(is_volume).collect()
}

/// The volumes that a server gets with an image. None, if the caller cannot use the image.
pub fn volume_mappings(ctx: &Ctx<'_>, state: &State, id: &str) -> Vec<VolumeMapping> {
    find(ctx, state, id).ok().filter(|image| image.status == Status::Active).map(mappings).unwrap_or_default()
}

/// The ids of the volume snapshots that an image names.
pub fn snapshots(image: &Image) -> impl Iterator<Item = String> + use<> {
    mappings(image).into_iter().filter_map(|m| Some(m.get("snapshot_id")?.as_str()?.to_owned()))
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
