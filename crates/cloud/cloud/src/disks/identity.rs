//! The tag by which an image with a reusable name is known as a volume's ([`cloud_core::volume::identity`]).

use super::foreign_snapshots::mark_unmanaged;
use super::holders::{self, Action};
use super::volumes::NewImage;
use super::{At, Fail, build, find_id, forced, forget_name, id, lookup, move_to_trash, remove_leftovers};
use cloud_core::volume::{VolumeJob, image_bytes};
use host_state::volume_tag;
use rados_core::{Host, Pool};
use rbd_core::{directory, metadata, names};
use std::time::Duration;
use types::Errno;

/// What a volume's name leads to.
enum Lookup {
    Missing,
    /// The volume's image, by its RBD id.
    Own(String),
    Foreign,
}

async fn look_up<R: Host>(pool: &Pool<R>, name: &str, volume: &str) -> Result<Lookup, Fail> {
    let own_id = async || {
        let image_id = id(pool, name).await?.ok_or(Errno::ENOENT)?;
        let tag = metadata::get(pool, &names::header(&image_id), volume_tag::KEY).await?;
        if tag != volume.as_bytes() {
            metadata::get(pool, &names::header(&image_id), &volume_tag::further_key(volume)).await?;
        }
        Ok(image_id)
    };

    Ok(match lookup::find(pool, name, own_id).await? {
        Some(image_id) => Lookup::Own(image_id),
        None if id(pool, name).await.at(name)?.is_some() => Lookup::Foreign,
        None => Lookup::Missing,
    })
}

/// Tags the image with this name, if there is one.
pub async fn tag<R: Host>(pool: &Pool<R>, name: &str, volume: &str) -> Result<(), Fail> {
    let Some(image_id) = find_id(pool, name).await? else { return Ok(()) };
    tag_by_id(pool, &image_id, volume).await.at(name)
}

/// Tags the image with this RBD id. Another volume's tag stays.
pub async fn tag_by_id<R: Host>(pool: &Pool<R>, image_id: &str, volume: &str) -> Result<(), Errno> {
    let header = names::header(image_id);
    let key = match metadata::get(pool, &header, volume_tag::KEY).await {
        Ok(tag) if tag == volume.as_bytes() => return Ok(()),
        Ok(_) => volume_tag::further_key(volume),
        Err(Errno::ENOENT) => volume_tag::KEY.to_owned(),
        Err(e) => return Err(e),
    };
    metadata::set(&forced(pool), &header, &key, volume.as_bytes()).await
}

/// Fails if a volume's name belongs to another image now.
pub async fn check<R: Host>(pool: &Pool<R>, name: &str, volume: &str) -> Result<(), Fail> {
    match look_up(pool, name, volume).await? {
        Lookup::Missing | Lookup::Own(_) => Ok(()),
        Lookup::Foreign => Err(Fail::never(volume_tag::mismatch(name, volume))),
    }
}

/// Sees to it that the image which this job puts in the place of a missing one has the tag. A staging image
/// otherwise inherits it from the image that it replaces.
pub async fn tag_replacement<R: Host>(pool: &Pool<R>, job: &VolumeJob, volume: &str) -> Result<(), Fail> {
    match job {
        VolumeJob::Replace { staging, .. } => tag(pool, staging, volume).await,
        VolumeJob::Restore { volume: at, size, layout, .. }
        | VolumeJob::Reimage { volume: at, size, layout, .. } => {
            // In the middle of a swap the name is not listed, but opens an image.
            match directory::id_of(pool, &at.image).await {
                Err(Errno::ENOENT) => {}
                found => return found.map(drop).at(&at.image),
            }

            // An imported volume is never encrypted.
            let bytes = image_bytes(*size, false);
            let make = async |name: &str| {
                NewImage { pool, name, bytes, order: layout.order }.empty().await?;
                tag(pool, name, volume).await
            };
            build(pool, &at.image, make).await
        }
        _ => Ok(()),
    }
}

/// As [`super::remove`], but another image that has taken the volume's name stays. `snapshots` is for
/// [`mark_unmanaged`].
pub async fn remove<R: Host>(
    pool: &Pool<R>,
    name: &str,
    volume: &str,
    snapshots: Option<&[String]>,
) -> Result<(), Fail> {
    remove_leftovers(pool, name).await?;

    match look_up(pool, name, volume).await? {
        Lookup::Own(image_id) => {
            holders::check_deletion(pool, name, Action::DeleteVolume).await?;
            mark_unmanaged(pool, name, snapshots).await?;
            move_to_trash(pool, name, &image_id, name, Duration::ZERO).await
        }
        Lookup::Missing => forget_name(pool, name).await,
        Lookup::Foreign => {
            tracing::warn!("image {name} is not removed: it is not that of volume {volume}");
            Ok(())
        }
    }
}
