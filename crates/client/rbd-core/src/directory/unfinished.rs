//! Images whose making has not ended: how they are recognized, and when their names may be taken over.

use super::entries::{enter, leave, listed_id, remove_parts};
use crate::ids::id_of;
use crate::names;
use rados_core::{Pool, Rados};
use std::time::Duration;
use types::Errno;

/// An xattr of a header: the image has never had its name, and so holds nobody's data.
pub(super) const UNFINISHED: &[u8] = b"loligo.unfinished";
/// The value of [`UNFINISHED`] while the image's maker may finish it.
pub(super) const BEING_MADE: &[u8] = b"1";
/// The value of [`UNFINISHED`] once another client has taken the image's name away.
pub(super) const ABANDONED: &[u8] = b"abandoned";
/// A listed image that does not open counts as abandoned if it stays so for this long.
const PATIENCE: Duration = Duration::from_secs(2);

/// The state of an image's header.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Missing,
    Unfinished,
    Finished,
}

pub(super) async fn stage<R: Rados>(pool: &Pool<R>, id: &str) -> Result<Stage, Errno> {
    match pool.get_xattr(names::header(id), UNFINISHED).await {
        Ok(_) => Ok(Stage::Unfinished),
        Err(Errno::ENODATA) => Ok(Stage::Finished),
        Err(Errno::ENOENT) => Ok(Stage::Missing),
        Err(e) => Err(e),
    }
}

/// Whether `name` opens this image. Its maker may have died before it removed the mark.
pub(super) async fn opens_as<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<bool, Errno> {
    match id_of(pool, name).await {
        Err(Errno::ENOENT) => Ok(false),
        named => Ok(named? == id),
    }
}

/// The image that is listed under this name, if it is at this stage and does not open.
async fn unopenable<R: Rados>(pool: &Pool<R>, name: &str, wanted: Stage) -> Result<Option<String>, Errno> {
    let id = match listed_id(pool, name).await {
        Err(Errno::ENOENT | Errno::EPERM) => return Ok(None),
        id => id?,
    };

    let is_at_stage = match stage(pool, &id).await {
        Err(Errno::EPERM) => false,
        stage => stage? == wanted,
    };
    if !is_at_stage || (wanted == Stage::Unfinished && opens_as(pool, name, &id).await?) {
        return Ok(None);
    }
    Ok(Some(id))
}

/// The id of the image with this name, if its maker has left it at this stage. EEXIST otherwise.
pub(super) async fn abandoned<R: Rados>(pool: &Pool<R>, name: &str, at: Stage) -> Result<String, Errno> {
    let id = unopenable(pool, name, at).await?.ok_or(Errno::EEXIST)?;
    pool.rados.sleep(PATIENCE).await;

    let later = unopenable(pool, name, at).await?;
    if later.as_ref() == Some(&id) { Ok(id) } else { Err(Errno::EEXIST) }
}

/// Frees the name of an image that has never got its header. EEXIST for any other image's name.
pub(super) async fn reclaim_headerless<R: Rados>(pool: &Pool<R>, name: &str) -> Result<(), Errno> {
    let id = abandoned(pool, name, Stage::Missing).await?;

    // A maker that is only slow writes the header, and then looks at the directory. So one sees the other.
    leave(pool, name, &id).await?;
    if stage(pool, &id).await? == Stage::Missing {
        return remove_parts(pool, name, &id).await;
    }

    enter(pool, name, &id).await?;
    Err(Errno::EEXIST)
}
