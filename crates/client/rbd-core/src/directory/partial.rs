//! Images that are filled before they get their name: imports and copies.
//!
//! A *partial* image waits in the trash as one that is being removed, and its header has the mark
//! [`UNFINISHED`]. So nothing lists it, opens it by name or restores it. Its writer watches it. Once that
//! watch is gone, the pool's next import, copy or purge removes the image.
//!
//! Invariant: the writer takes the entry out of the trash only while no removal has claimed it.

use super::create::{Create, UNFINISHED, create_unfinished, finish, make_unfinished, new_id, prepare};
use super::entries::{enter, leave, listed_id, remove_parts};
use super::remove::remove_from;
use super::trash::{TRASHED_BY_REMOVAL, add_entry, state, trash, trash_entry, trash_move_by, trash_state_op};
use crate::header::Rbd;
use crate::ids::{id_of, name_of};
use crate::names;
use crate::state::{Image, Open};
use rados_core::op::Cmp;
use rados_core::{Host, Note, Op, Pool, Rados};
use std::time::Duration;
use types::Errno;
use types::rbd::TrashImage;

/// A new partial image is not removed for so long, since its writer cannot watch it before it has a header.
const GRACE: Duration = Duration::from_secs(30);
/// A listed image that does not open counts as abandoned if it stays so for this long.
const PATIENCE: Duration = Duration::from_secs(2);
/// The value of [`UNFINISHED`] once another client has taken the image's name away.
const ABANDONED: &[u8] = b"abandoned";

/// Makes an image, lets `fill` write it, and only then gives it its name. EEXIST if another image has that
/// name, at the beginning or at the end. Whatever interrupts it, the name opens the whole image or nothing.
pub async fn create_filled<R: Host>(
    pool: &Pool<R>,
    name: &str,
    size: u64,
    how: &Create,
    fill: impl AsyncFnOnce(&Image<R>) -> Result<(), Errno>,
) -> Result<(), Errno> {
    prepare(pool, name, how).await?;
    check_free(pool, name).await?;
    remove_abandoned(pool).await;

    let id = new_id(&pool.rados);
    let (id, place) = match add_to_trash(pool, name, &id).await {
        Ok(()) => (id, Place::Trash),
        Err(Errno::EPERM) => (create_unfinished(pool, name, size, how).await?, Place::Directory),
        Err(e) => return Err(e),
    };

    let made = async {
        if place == Place::Trash {
            make_unfinished(pool, &id, size, how).await?;
        }

        let image = Image::open_id(pool, &id, &Open::default()).await?;
        let filled = async {
            fill(&image).await?;
            image.flush().await?;
            if place == Place::Trash { move_to_directory(pool, name, &id).await } else { Ok(()) }
        };
        filled.await.and(image.close().await)?;
        finish(pool, name, &id).await
    };

    let Err(e) = made.await else { return Ok(()) };
    if let Err(left) = discard(pool, name, &id).await {
        pool.rados.note(Note::Error, || format!("the partial image {id} stays: {left}"));
    }
    Err(e)
}

/// Where an image is recorded while it is filled.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Trash,
    /// For a user without the right to the trash. The image is listed, but does not open.
    Directory,
}

async fn check_free<R: Rados>(pool: &Pool<R>, name: &str) -> Result<(), Errno> {
    match listed_id(pool, name).await {
        Err(Errno::ENOENT) => {}
        Err(e) => return Err(e),
        Ok(_) => reclaim_name(pool, name).await?,
    }

    // An interrupted rename leaves a name that is not listed.
    match id_of(pool, name).await {
        Err(Errno::ENOENT) => Ok(()),
        named => named.and(Err(Errno::EEXIST)),
    }
}

async fn add_to_trash<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    let now = pool.rados.now();
    let entry = TrashImage {
        source: TRASHED_BY_REMOVAL,
        name: name.to_owned(),
        deletion_time: now,
        deferment_end_time: now + GRACE,
        state: state::NORMAL,
    };
    add_entry(pool, id, &entry).await
}

/// ECANCELED if a removal has claimed the image.
async fn move_to_directory<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    enter(pool, name, id).await?;

    let leave_trash = trash_state_op(id, state::NORMAL, state::NORMAL).rbd("trash_remove", |e| e.put(id));
    match pool.operate(names::TRASH, leave_trash).await {
        Err(Errno::ENOENT | Errno::ESTALE) => Err(Errno::ECANCELED),
        left => left.map(drop),
    }
}

/// Removes the image of a failed [`create_filled`], wherever that has left it.
async fn discard<R: Host>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    match trash_move_by(TRASHED_BY_REMOVAL, pool, name, id, name, Duration::ZERO).await {
        Ok(()) => remove_from(pool, None, id, &|_, _| Ok(())).await,
        Err(Errno::EPERM) => remove_from(pool, Some(name), id, &|_, _| Ok(())).await,
        Err(e) => Err(e),
    }
}

/// The state of an image's header.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Missing,
    Unfinished,
    Finished,
}

async fn stage<R: Rados>(pool: &Pool<R>, id: &str) -> Result<Stage, Errno> {
    match pool.get_xattr(names::header(id), UNFINISHED).await {
        Ok(_) => Ok(Stage::Unfinished),
        Err(Errno::ENODATA) => Ok(Stage::Finished),
        Err(Errno::ENOENT) => Ok(Stage::Missing),
        Err(e) => Err(e),
    }
}

pub(super) async fn is_unfinished<R: Rados>(pool: &Pool<R>, id: &str) -> Result<bool, Errno> {
    Ok(stage(pool, id).await? == Stage::Unfinished)
}

/// Whether `name` opens this image. Its writer may have died before it removed the mark.
async fn opens_as<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<bool, Errno> {
    match id_of(pool, name).await {
        Err(Errno::ENOENT) => Ok(false),
        named => Ok(named? == id),
    }
}

/// Whether an entry of the trash is that of a partial image, or is all that is left of an image.
pub(super) async fn is_partial<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    entry: &TrashImage,
) -> Result<bool, Errno> {
    if entry.source != TRASHED_BY_REMOVAL || stage(pool, id).await? == Stage::Finished {
        return Ok(false);
    }

    match name_of(pool, id).await {
        Err(Errno::ENOENT) => Ok(true),
        name => Ok(!opens_as(pool, &name?, id).await?),
    }
}

/// Claims the image for a removal if it is a partial one of the trash. Its writer then cannot finish it.
pub(super) async fn claim_if_partial<R: Rados>(pool: &Pool<R>, id: &str) -> Result<bool, Errno> {
    let entry = match trash_entry(pool, id).await {
        Err(Errno::ENOENT | Errno::EPERM) => return Ok(false),
        entry => entry?,
    };
    if !is_partial(pool, id, &entry).await? {
        return Ok(false);
    }

    pool.operate(names::TRASH, trash_state_op(id, state::REMOVING, entry.state)).await?;
    match name_of(pool, id).await {
        Ok(name) => leave(pool, &name, id).await?,
        Err(Errno::ENOENT) => {}
        Err(e) => return Err(e),
    }
    Ok(true)
}

/// Removes the pool's partial images whose writers are gone. What fails here is left to the next call.
pub(super) async fn remove_abandoned<R: Host>(pool: &Pool<R>) {
    for (id, entry) in trash(pool).await.unwrap_or_default() {
        if entry.deferment_end_time > pool.rados.now() || is_partial(pool, &id, &entry).await != Ok(true) {
            continue;
        }

        match remove_from(pool, None, &id, &|_, _| Ok(())).await {
            Ok(()) | Err(Errno::EBUSY | Errno::ENOENT) => {}
            Err(e) => pool.rados.note(Note::Error, || format!("the partial image {id} stays: {e}")),
        }
    }
}

/// The image that is listed under this name, if it does not open.
async fn unopenable<R: Rados>(pool: &Pool<R>, name: &str) -> Result<Option<(String, Stage)>, Errno> {
    let id = match listed_id(pool, name).await {
        Err(Errno::ENOENT) => return Ok(None),
        id => id?,
    };

    let stage = stage(pool, &id).await?;
    let opens = match stage {
        Stage::Missing => false,
        Stage::Unfinished => opens_as(pool, name, &id).await?,
        Stage::Finished => true,
    };
    Ok(if opens { None } else { Some((id, stage)) })
}

/// Frees a name that an interrupted creation has left in the directory. A maker that is only slow then fails.
/// EEXIST for any other image's name.
pub(super) async fn reclaim_name<R: Rados>(pool: &Pool<R>, name: &str) -> Result<(), Errno> {
    let reclaim = async {
        let Some(found) = unopenable(pool, name).await? else { return Err(Errno::EEXIST) };
        pool.rados.sleep(PATIENCE).await;
        if unopenable(pool, name).await?.as_ref() != Some(&found) {
            return Err(Errno::EEXIST);
        }

        match found {
            (id, Stage::Missing) => unlist_headerless(pool, name, &id).await,
            (id, _) => trash_unfinished(pool, name, &id).await,
        }
    };

    match reclaim.await {
        Err(Errno::EPERM | Errno::ECANCELED) => Err(Errno::EEXIST),
        reclaimed => reclaimed,
    }
}

/// A maker writes the header, and then looks at the directory. So one of the two sees the other.
async fn unlist_headerless<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    leave(pool, name, id).await?;
    if stage(pool, id).await? == Stage::Missing {
        return remove_parts(pool, name, id).await;
    }

    enter(pool, name, id).await?;
    Err(Errno::EEXIST)
}

/// ECANCELED if the image's maker has finished it meanwhile.
async fn trash_unfinished<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    // A user who could not move it must not end its maker's work. Nor is another user's move taken over.
    match trash_entry(pool, id).await {
        Ok(entry) if entry.source != TRASHED_BY_REMOVAL => return Err(Errno::EEXIST),
        Ok(_) | Err(Errno::ENOENT) => {}
        Err(e) => return Err(e),
    }

    let claim =
        Op::write().assert_exists().cmp_xattr(UNFINISHED, Cmp::Ne, b"").set_xattr(UNFINISHED, ABANDONED);
    pool.operate(names::header(id), claim).await?;
    trash_move_by(TRASHED_BY_REMOVAL, pool, name, id, name, Duration::ZERO).await
}
