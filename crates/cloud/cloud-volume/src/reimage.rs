//! Reimage: an image replaces what a volume holds. Its id, snapshots, attachments and key stay.

use crate::attachments::check_kept;
use crate::common::lost;
use crate::{find, move_status, volumes, writers};
use cloud_api::Accepted;
use cloud_api::volume::volumes as api;
use cloud_state::compute::ServersBy;
use cloud_state::holders::Action;
use cloud_state::volume::{AttachmentsBy, Reimage, Status, Task, Volume};
use cloud_state::{Ctx, Halt, Owned, State, Timestamp};
use http_core::Fault;
use levels::CloudLevel;

fn check_volume(state: &State, v: &Volume) -> Result<(), Fault> {
    state.check_level(CloudLevel::V2, "reimaging")?;
    move_status::check_idle(state, &v.id)?;
    writers::check_settled(v)?;

    let all = &state.volume;
    let is_at_rest = matches!(v.status, Status::Available | Status::Reserved | Status::InUse | Status::Error);
    let why = if !is_at_rest || v.task.is_some() {
        format!("is {}", v.status.word())
    } else if v.placement.backend.is_none() {
        "has no backend".to_owned()
    } else if all.attachments.totals(AttachmentsBy::Volume(&v.id)).count > 1 {
        "has several attachments".to_owned()
    } else if v.is_read_only() {
        "is read-only".to_owned()
    } else {
        // Its one server asks for this by a rebuild, which stops the guest.
        let server =
            state.compute.servers.by(ServersBy::Volume(&v.id)).next().map(|server| server.id.clone());
        return writers::check_holders(state, Action::ReimageVolume, &v.id, server.as_slice());
    };
    Err(Fault::bad_request(format!("Invalid volume: Volume {} cannot be reimaged: it {why}.", v.id)))
}

/// Checks that the caller may write an image to a volume, and that it fits.
pub fn check_reimage(ctx: &Ctx<'_>, state: &State, volume: &str, image: &str) -> Result<Reimage, Fault> {
    let v = find::volume(ctx, state, volume)?;
    check_volume(state, v)?;
    let (origin, _, image_metadata) = volumes::of_image(ctx, state, image, Some(v.size))?;
    Ok(Reimage { origin, image_metadata })
}

/// Begins to overwrite a volume. No guest may have it open.
pub fn begin_reimage(state: &mut State, now: Timestamp, volume: &str, reimage: Reimage) -> Result<(), Fault> {
    let v = state.volume.volumes.get(volume).ok_or_else(|| lost("Volume", volume))?;
    begin(state, now, v.for_cloud(), reimage)
}

fn begin(state: &mut State, now: Timestamp, v: Volume, reimage: Reimage) -> Result<(), Fault> {
    check_volume(state, &v)?;
    let image = reimage.origin.id().unwrap_or_default();
    if state.image.images.get(image).is_none_or(|image| image.status != cloud_state::image::Status::Active) {
        return Err(Fault::bad_request(format!("Invalid input received: Image {image} is not active.")));
    }

    state.volume.save(Volume {
        status: Status::Downloading,
        task: Some(Task::Reimage(reimage.origin)),
        image_metadata: reimage.image_metadata,
        since: now,
        why: None,
        updated: Some(now),
        ..v
    });
    Ok(())
}

/// The action `os-reimage`.
pub fn action(ctx: &Ctx<'_>, state: &mut State, v: Volume, body: api::Reimage) -> Result<Accepted, Halt> {
    let is_reserved = body.reimage_reserved && v.status == Status::Reserved;
    if !matches!(v.status, Status::Available | Status::Error) && !is_reserved {
        return Err(Fault::bad_request(format!(
            "Invalid volume: Volume {} status must be available or error, or reserved with reimage_reserved, \
             but current status is {}.",
            v.id,
            v.status.word()
        ))
        .into());
    }

    state.volume.attachments.by(AttachmentsBy::Volume(&v.id)).try_for_each(|a| check_kept(ctx, state, a))?;
    writers::check_holders(state, Action::ReimageVolume, &v.id, &[])?;

    let reimage = check_reimage(ctx, state, &v.id, &body.image_id)?;
    begin(state, ctx.now.into(), v, reimage)?;
    Ok(Accepted::EMPTY)
}
