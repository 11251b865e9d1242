//! Images that are filled before they get their name: imports and copies.
//!
//! A *partial* image waits in the trash as one that is being removed, and its header has the mark
//! [`UNFINISHED`]. So nothing lists it, opens it by name or restores it. Its writer watches it. Once that
//! watch is gone, the pool's next import, copy or purge removes the image.
//!
//! Invariant: the writer takes the entry out of the trash only while no removal has claimed it.

use super::create::{Create, finish, make_unfinished, new_id, prepare, reserve};
use super::entries::{enter, listed_id, remove_parts};
use super::remove::{remove_abandoned, remove_from};
use super::trash::{TRASHED_BY_REMOVAL, add_entry, state, trash_entry, trash_move_by, trash_state_op};
use super::unfinished::{ABANDONED, Stage, UNFINISHED, abandoned, reclaim_headerless};
use crate::header::Rbd;
use crate::ids::id_of;
use crate::names;
use crate::state::{Image, Open};
use rados_core::op::Cmp;
use rados_core::{Host, Note, Op, Pool, Rados};
use std::time::Duration;
use types::Errno;
use types::rbd::TrashImage;

/// A new partial image is not removed for so long, since its writer cannot watch it before it has a header.
const GRACE: Duration = Duration::from_secs(30);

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
        Ok(_) => match reclaim_headerless(pool, name).await {
            Err(Errno::EEXIST) => reclaim_unfinished(pool, name).await?,
            reclaimed => reclaimed?,
        },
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

/// Makes an image that is listed and can be removed, but does not open by its name until [`finish`].
pub(crate) async fn create_unfinished<R: Host>(
    pool: &Pool<R>,
    name: &str,
    size: u64,
    how: &Create,
) -> Result<String, Errno> {
    let id = match reserve(pool, name, how).await {
        Err(Errno::EEXIST) => {
            reclaim_unfinished(pool, name).await?;
            // A clone that has lost its name would keep its parent's snapshot.
            remove_abandoned(pool).await;
            reserve(pool, name, how).await?
        }
        id => id?,
    };

    let Err(e) = make_unfinished(pool, &id, size, how).await else { return Ok(id) };
    remove_parts(pool, name, &id).await?;
    Err(e)
}

/// Frees a name by moving its abandoned image to the trash. A maker that is only slow then fails. EEXIST for
/// any other image's name.
async fn reclaim_unfinished<R: Rados>(pool: &Pool<R>, name: &str) -> Result<(), Errno> {
    let id = abandoned(pool, name, Stage::Unfinished).await?;

    // A user who could not move it must not end its maker's work. Nor is another user's move taken over.
    match trash_entry(pool, &id).await {
        Ok(entry) if entry.source != TRASHED_BY_REMOVAL => return Err(Errno::EEXIST),
        Err(Errno::EPERM) => return Err(Errno::EEXIST),
        Ok(_) | Err(Errno::ENOENT) => {}
        Err(e) => return Err(e),
    }

    let claim =
        Op::write().assert_exists().cmp_xattr(UNFINISHED, Cmp::Ne, b"").set_xattr(UNFINISHED, ABANDONED);
    match pool.operate(names::header(&id), claim).await {
        // Its maker has finished it meanwhile.
        Err(Errno::ECANCELED) => Err(Errno::EEXIST),
        Err(e) => Err(e),
        Ok(_) => trash_move_by(TRASHED_BY_REMOVAL, pool, name, &id, name, Duration::ZERO).await,
    }
}
