//! Removing an image as a user wants it: at once, or by way of the trash. Its [`holders`] are asked first.

use crate::holders::{self, Command};
use crate::sync::GoOn;
use crate::{directory, overrides};
use rados_core::{Host, Pool, Rados};
use std::time::Duration;
use types::Errno;

/// Removes an image. It goes to the trash where the option `rbd_move_to_trash_on_remove` says so. The image
/// or its pool may have that for itself.
pub async fn remove<R: Host, P: GoOn>(
    pool: &Pool<R>,
    name: &str,
    progress: impl Fn(u64, u64) -> P,
) -> Result<(), Errno> {
    let id = directory::find_for_removal(pool, name).await?;
    remove_image(pool, name, &id, progress).await
}

/// The same for the image with this name and this id. It may be one whose removal was interrupted.
pub async fn remove_image<R: Host, P: GoOn>(
    pool: &Pool<R>,
    name: &str,
    id: &str,
    progress: impl Fn(u64, u64) -> P,
) -> Result<(), Errno> {
    holders::check(pool, id, Command::Remove).await?;

    let option = overrides::in_force(pool, id).await?;
    if option("rbd_move_to_trash_on_remove") != "true" || directory::is_half_removed(pool, name, id).await? {
        return directory::remove_image(pool, name, id, progress).await;
    }

    if directory::id_to_remove(pool, name).await? != id {
        return Err(Errno::ENOENT);
    }
    let seconds = option("rbd_move_to_trash_on_remove_expire_seconds").parse().unwrap_or(0);
    directory::trash_move(pool, name, Duration::from_secs(seconds)).await
}

/// Moves an image to the trash. It is not removed before `delay` has passed, unless by force.
pub async fn move_to_trash<R: Rados>(pool: &Pool<R>, name: &str, delay: Duration) -> Result<(), Errno> {
    let id = directory::id_to_remove(pool, name).await?;
    holders::check(pool, &id, Command::Trash).await?;
    directory::trash_move(pool, name, delay).await
}

/// Removes an image from the trash for good. EPERM before its time, unless by force.
pub async fn remove_from_trash<R: Host, P: GoOn>(
    pool: &Pool<R>,
    id: &str,
    force: bool,
    progress: impl Fn(u64, u64) -> P,
) -> Result<(), Errno> {
    directory::trash_entry(pool, id).await?;
    holders::check(pool, id, Command::Remove).await?;
    directory::trash_remove(pool, id, force, progress).await
}
