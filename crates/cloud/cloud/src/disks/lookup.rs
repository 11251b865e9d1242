//! Tells a lost image from one that `rbd migration` has taken from its name.
//!
//! While a migration is prepared or aborted, the name leads to no image, or to one that lacks snapshots and
//! metadata. A job that waits for the migration's end meets just that moment.

use super::{At, Fail};
use backup::holders::Holder;
use rados_core::{Host, Pool};
use rbd_core::migration::{self, State};
use types::Errno;

/// True while the name's image is migrating, and no whole target has that name.
async fn is_away<R: Host>(pool: &Pool<R>, name: &str) -> Result<bool, Errno> {
    let migration::Status { state, target, .. } = match migration::status(pool, name).await {
        Ok(status) => status,
        Err(e) if matches!(e.errno, Errno::ENOENT | Errno::EINVAL) => return Ok(false),
        Err(e) => return Err(e.errno),
    };

    let is_whole = matches!(state, State::Prepared | State::Executing | State::Executed);
    let has_name = target.pool == pool.id.0 && target.namespace.is_empty() && target.name == name;
    Ok(!is_whole || !has_name)
}

/// Fails while a migration has taken an image from its name.
pub async fn check_not_away<R: Host>(pool: &Pool<R>, name: &str) -> Result<(), Fail> {
    if is_away(pool, name).await.at(name)? {
        return Err(Fail::later(format!("{name} {}", Holder::Migration.reason())));
    }
    Ok(())
}

/// Seeks the image of this name, or a part of it, by `look`. `None` if its ENOENT is no migration's doing.
pub async fn find<R: Host, T>(
    pool: &Pool<R>,
    name: &str,
    look: impl AsyncFn() -> Result<T, Errno>,
) -> Result<Option<T>, Fail> {
    match look().await {
        Err(Errno::ENOENT) => check_not_away(pool, name).await?,
        found => return found.map(Some).at(name),
    }

    // The migration may have given the name back in between.
    match look().await {
        Err(Errno::ENOENT) => Ok(None),
        found => found.map(Some).at(name),
    }
}

/// The same for an image that must exist.
pub async fn require<R: Host, T>(
    pool: &Pool<R>,
    name: &str,
    look: impl AsyncFn() -> Result<T, Errno>,
) -> Result<T, Fail> {
    find(pool, name, look).await?.ok_or_else(|| Fail::never(format!("image {name} is not there")))
}
