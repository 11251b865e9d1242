//! New content for a disk that has users' data.
//!
//! The content goes into a staging image beside the disk, and one write then makes the disk's name open the
//! staging image ([`backup_core::swap`]). So the name opens the old content or the new at every moment,
//! whatever becomes of this process or of the source. The former image goes to the trash, where that of a
//! volume waits for a week ([`former`]).

use super::holders::{self, Action};
use super::retention::KEPT;
use super::volumes::change;
use super::{At, CLONE_SNAP, DELETED, Fail, discard, forced, former, id, lookup, remove_snap, staging_name};
use backup::StagingImage;
use backup::partial_copy::{self, Content};
use backup::replace::{self, Former};
use cloud_core::volume::half_written;
use rados::Local;
use rados_core::Pool;
use rbd_core::{Image, directory, metadata, names};
use std::time::Duration;
use types::Errno;

/// The key of the metadata in which a staging image names the backup or image that it was filled from.
const SOURCE_KEY: &str = "loligo.restore_source";

fn trash_label(name: &str) -> String {
    format!("{name}{DELETED}")
}

/// A refusal may pass: a client closes the disk, or the next staging image has the snapshot that this one
/// lacks.
fn failure(error: replace::Error, name: &str) -> Result<(), Fail> {
    match error {
        replace::Error::Refused(why) => Err(Fail::later(why)),
        replace::Error::Failed(errno) => Err(errno).at(name),
    }
}

async fn find(pool: &Pool<Local>, name: &str) -> Result<Former, Fail> {
    lookup::require(pool, name, async || Former::find(pool, name).await?.ok_or(Errno::ENOENT)).await
}

/// Fails while others use a disk that is to be overwritten in place.
pub(super) async fn check_free(pool: &Pool<Local>, name: &str, action: Action) -> Result<(), Fail> {
    find(pool, name).await?.check_free(pool, action).await.or_else(|e| failure(e, name))
}

async fn swap(pool: &Pool<Local>, name: &str, staging_id: &str, kept: Duration) -> Result<(), Fail> {
    // A swap that has begun must end, also in a pool that the staging image has filled.
    let pool = forced(pool);
    let new_image = staging_name(name);
    let label = trash_label(name);
    let swapped = replace::swap_names(&pool, name, &new_image, staging_id, &label, kept);
    swapped.await.or_else(|e| failure(e, name))
}

/// Adds to a failure how to get the old content back, if a copy of this staging image into the volume has
/// begun. A reset of the volume's status looks for that warning.
async fn with_warning<T>(
    pool: &Pool<Local>,
    name: &str,
    staging_id: &str,
    result: Result<T, Fail>,
) -> Result<T, Fail> {
    let Err(mut fail) = result else { return result };
    if let Ok(Some(former)) = Former::find(pool, name).await
        && former.is_being_overwritten_by(staging_id)
    {
        fail.why = half_written::copy_message(&replace::undo_snapshot(staging_id), &fail.why);
    }
    Err(fail)
}

/// Rolls back a volume that [`copy_in`] has left half written. One that has been written to since stays as it
/// is, and keeps the snapshot.
async fn abort_copy(pool: &Pool<Local>, name: &str, staging_id: &str) -> Result<(), Fail> {
    let former = Former::find(pool, name).await.at(name)?;
    let Some(former) = former.filter(|former| former.is_being_overwritten_by(staging_id)) else {
        return Ok(());
    };

    let undo = replace::undo_snapshot(staging_id);
    match partial_copy::inspect(pool, &former, staging_id).await.at(name)? {
        Content::Diverged => return Ok(()),
        Content::Copied => former::keep(pool, name, &undo).await?,
        Content::Partial => {
            former.check_free(pool, Action::RevertVolume).await.or_else(|e| failure(e, name))?;
            let roll_back =
                async |volume: &Image<Local>| volume.snap_rollback(&undo, |_, _| ()).await.at(name);
            change(pool, name, roll_back).await?;
        }
    }
    change(pool, name, async |volume: &Image<Local>| remove_snap(volume, &undo).await).await
}

/// Clears what an interrupted job has left, so that the disk has its old content or its new: a swap that has
/// begun is ended, half a copy is rolled back, and any other staging image is discarded.
pub async fn settle(pool: &Pool<Local>, name: &str) -> Result<(), Fail> {
    let new_image = staging_name(name);
    if let Some(staging_id) = id(pool, &new_image).await.at(name)? {
        match directory::id_of(pool, name).await {
            Ok(opened) if opened == staging_id => return swap(pool, name, &staging_id, KEPT).await,
            Ok(_) => {
                let aborted = abort_copy(&forced(pool), name, &staging_id).await;
                with_warning(pool, name, &staging_id, aborted).await?;
            }
            Err(Errno::ENOENT) => lookup::check_not_away(pool, name).await?,
            Err(e) => return Err(e).at(name),
        }
    }

    discard(pool, &new_image).await
}

/// Has `make` make the staging image, whose name it gets. Gives the staging image's RBD id.
async fn make_staging_image(
    pool: &Pool<Local>,
    name: &str,
    make: impl AsyncFnOnce(&str) -> Result<(), Fail>,
) -> Result<String, Fail> {
    let new_image = staging_name(name);
    if let Err(fail) = make(&new_image).await {
        return discard(pool, &new_image).await.and(Err(fail));
    }
    directory::id_of(pool, &new_image).await.at(&new_image)
}

/// Makes an image anew. Nothing of the former one stays, if there is one. `make` gets the staging image's
/// name.
pub async fn rebuild(
    pool: &Pool<Local>,
    name: &str,
    make: impl AsyncFnOnce(&str) -> Result<(), Fail>,
) -> Result<(), Fail> {
    settle(pool, name).await?;
    holders::check(pool, name, Action::RebuildDisk).await?;

    let make_and_check = async |new_image: &str| {
        make(new_image).await?;
        holders::check(pool, name, Action::RebuildDisk).await
    };
    let staging_id = make_staging_image(pool, name, make_and_check).await?;
    swap(pool, name, &staging_id, Duration::ZERO).await
}

/// Makes a staging image with the size, layout, features, metadata and snapshots of a volume.
async fn imitate(pool: &Pool<Local>, new_image: &str, former: &Former) -> Result<(), Fail> {
    let made = async { StagingImage::like_former(pool, new_image, 0, former).await?.close().await };
    made.await.or_else(|e| match e.downcast_ref::<Errno>() {
        Some(errno) => Err(*errno).at(new_image),
        None => Err(Fail::later(format!("{e:#}"))),
    })
}

/// Copies a whole staging image into a volume that mirroring or an RBD group knows by its id. A snapshot
/// keeps the old content until the copy has ended.
async fn copy_in(pool: &Pool<Local>, name: &str, staging_id: &str) -> Result<(), Fail> {
    let new_image = staging_name(name);
    let copied = replace::replace(pool, name, &new_image, staging_id, &trash_label(name)).await;
    with_warning(pool, name, staging_id, copied.or_else(|e| failure(e, name))).await?;

    let undo = replace::undo_snapshot(staging_id);
    former::keep(pool, name, &undo).await?;
    change(pool, name, async |volume: &Image<Local>| remove_snap(volume, &undo).await).await?;
    discard(pool, &new_image).await
}

async fn is_filled_from(pool: &Pool<Local>, staging_id: &str, source: &str) -> Result<bool, Errno> {
    match metadata::get(pool, &names::header(staging_id), SOURCE_KEY).await {
        Err(Errno::ENOENT) => Ok(false),
        noted => Ok(noted? == source.as_bytes()),
    }
}

/// Ends what an earlier attempt at [`refill`] from this source has begun, and settles what other tasks have
/// left. Only a job that overwrites the volume may do so.
pub async fn resume(pool: &Pool<Local>, name: &str, source: &str) -> Result<(), Fail> {
    if let Some(staging_id) = id(pool, &staging_name(name)).await.at(name)?
        && let Some(former) = Former::find(pool, name).await.at(name)?
        && former.is_being_overwritten_by(&staging_id)
        && is_filled_from(pool, &staging_id, source).await.at(name)?
    {
        let content = partial_copy::inspect(pool, &former, &staging_id).await.at(name);
        if with_warning(pool, name, &staging_id, content).await? != Content::Diverged {
            return copy_in(pool, name, &staging_id).await;
        }
    }

    settle(pool, name).await
}

/// The clones of a volume stay with its former image, so the new one needs no snapshots for them.
async fn remove_clone_snaps(volume: &Image<Local>) -> Result<(), Fail> {
    for snap in volume.snaps().await.at(&volume.name())? {
        if snap.info.name.ends_with(CLONE_SNAP) {
            remove_snap(volume, &snap.info.name).await?;
        }
    }
    Ok(())
}

/// Gives a volume the content that `fill` writes, and keeps its snapshots. Call [`resume`] first.
///
/// `fill` gets the staging image, which has zeros or the content of the newest snapshot. `source` is the id
/// of the backup or image that it reads.
pub async fn refill(
    pool: &Pool<Local>,
    name: &str,
    source: &str,
    action: Action,
    fill: impl AsyncFnOnce(&Image<Local>) -> Result<(), Fail>,
) -> Result<(), Fail> {
    let former = find(pool, name).await?;
    former.await_free(pool, action).await.or_else(|e| failure(e, name))?;
    let make = async |new_image: &str| {
        imitate(pool, new_image, &former).await?;
        change(pool, new_image, fill).await?;

        let staging_id = directory::id_of(pool, new_image).await.at(new_image)?;
        if former.is_overwritten {
            let header = names::header(&staging_id);
            metadata::set(pool, &header, SOURCE_KEY, source.as_bytes()).await.at(new_image)?;
        }

        // What is in the way shows here, so that the staging image is discarded.
        former.await_free(pool, action).await.or_else(|e| failure(e, name))?;
        let present = find(pool, name).await?;
        if present.id != former.id {
            return Err(Fail::never(format!("another image has taken the name {name}")));
        }
        present.check_snapshots(pool, &staging_id).await.or_else(|e| failure(e, name))
    };
    let staging_id = make_staging_image(pool, name, make).await?;

    if former.is_overwritten {
        return copy_in(pool, name, &staging_id).await;
    }
    swap(pool, name, &staging_id, KEPT).await?;
    change(pool, name, remove_clone_snaps).await
}
