//! Removing an image as a user wants it: at once, or by way of the trash.

use crate::sync::GoOn;
use crate::{directory, overrides};
use rados_core::{Host, Pool};
use std::time::Duration;
use types::Errno;

/// Removes an image. It goes to the trash where the option `rbd_move_to_trash_on_remove` says so. A pool may
/// have that for itself.
pub async fn remove<R: Host, P: GoOn>(
    pool: &Pool<R>,
    name: &str,
    progress: impl Fn(u64, u64) -> P,
) -> Result<(), Errno> {
    let own = overrides::of_pool(pool).await?;
    let option = |name: &str| own.get(name).cloned().unwrap_or_else(|| pool.rados.option(name));
    if option("rbd_move_to_trash_on_remove") != "true" {
        return directory::remove(pool, name, progress).await;
    }
    let seconds = option("rbd_move_to_trash_on_remove_expire_seconds").parse().unwrap_or(0);
    directory::trash_move(pool, name, Duration::from_secs(seconds)).await
}
