//! A job's question to [`backup::holders`], with the answer as the job's failure.

use super::{Fail, lookup, remove};
pub use backup::holders::Action;
use backup::holders::{Holder, Obstacle, obstacle_by_id};
use rados_core::{Host, Pool};
use rbd_core::directory;
use types::Errno;

async fn holder<R: Host>(pool: &Pool<R>, name: &str, action: Action) -> Result<Option<Obstacle>, Errno> {
    obstacle_by_id(pool, &directory::id_of(pool, name).await?, action).await
}

/// Nothing holds an image that is lost.
async fn obstacle<R: Host>(pool: &Pool<R>, name: &str, action: Action) -> Result<Option<Obstacle>, Fail> {
    Ok(lookup::find(pool, name, async || holder(pool, name, action).await).await?.flatten())
}

fn verdict(name: &str, found: Option<Obstacle>) -> Result<(), Fail> {
    let Some(Obstacle { holder, is_final }) = found else { return Ok(()) };
    let why = format!("{name} {}", holder.reason());
    Err(if is_final { Fail::never(why) } else { Fail::later(why) })
}

/// Fails while something keeps an action from an image.
pub async fn check<R: Host>(pool: &Pool<R>, name: &str, action: Action) -> Result<(), Fail> {
    verdict(name, obstacle(pool, name, action).await?)
}

/// The same for a disk that its running guest will copy, and so has open.
pub async fn check_beside_guest<R: Host>(pool: &Pool<R>, name: &str, action: Action) -> Result<(), Fail> {
    let found = obstacle(pool, name, action).await?;
    verdict(name, found.filter(|found| found.holder != Holder::Watcher))
}

/// The same for a deletion, which must also work on an image whose header is damaged.
pub async fn check_deletion<R: Host>(pool: &Pool<R>, name: &str, action: Action) -> Result<(), Fail> {
    let look = async || match holder(pool, name, action).await {
        Err(Errno::ENOENT) => Err(Errno::ENOENT),
        found => Ok(found.unwrap_or(None)),
    };
    verdict(name, lookup::find(pool, name, look).await?.flatten())
}

/// Removes an image, unless something keeps the action from it.
pub async fn delete<R: Host>(pool: &Pool<R>, name: &str, action: Action) -> Result<(), Fail> {
    check_deletion(pool, name, action).await?;
    remove(pool, name).await
}
