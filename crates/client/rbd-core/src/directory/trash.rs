//! The trash: moving an image there, and restoring it.

use super::entries::{
    check_not_renamed, decoded, enter, ignore, leave, listed, listed_id, make_id_object, names_op,
    remove_id_object,
};
use super::unfinished::{Stage, UNFINISHED, opens_as, stage};
use crate::header::{Header, Rbd, input};
use crate::ids::{id_of, name_of};
use crate::migration::spec::Spec;
use crate::mirror::pool as mirroring;
use crate::notify::{ClientId, NOTIFY, News, read_response};
use crate::{holders, names};
use bytes::Bytes;
use rados_core::{Op, Pool, Rados};
use std::collections::BTreeMap;
use std::time::Duration;
use types::Errno;
use types::rbd::{TrashImage, feature};

/// States of an image in the trash.
pub(crate) mod state {
    pub const NORMAL: u8 = 0;
    pub const MOVING: u8 = 1;
    pub const REMOVING: u8 = 2;
    pub const RESTORING: u8 = 3;
}

/// Sources of images in the trash: a user, and a user who removed the last clone.
pub(super) const BY_USERS: &[u8] = &[0, 4];
/// A mirror daemon has discarded its copy.
pub(crate) const TRASHED_BY_MIRRORING: u8 = 1;
/// The source of a migration waits there, too.
pub(crate) const TRASHED_BY_MIGRATION: u8 = 2;
/// An image passes through the trash while it is removed.
pub(super) const TRASHED_BY_REMOVAL: u8 = 3;

/// The id of an image whose removal or move to the trash may have been interrupted. Such an image has lost
/// the object with its id, and only the directory still knows it.
pub(crate) async fn id_to_remove<R: Rados>(pool: &Pool<R>, name: &str) -> Result<String, Errno> {
    match id_of(pool, name).await {
        Err(Errno::ENOENT) => {}
        Err(e) => return Err(e),
        Ok(id) => return check_not_renamed(pool, name, &id).await.map(|()| id),
    }

    let id = match listed_id(pool, name).await {
        Err(Errno::EPERM) => return Err(Errno::ENOENT),
        listed => listed?,
    };

    // Any other image that is listed so may be live under another name, as a restore's staging image is in
    // its swap.
    let mark = pool.operate(names::header(&id), Op::read().get_xattr(UNFINISHED)).await;
    let is_incomplete = matches!(mark, Ok(_) | Err(Errno::ENOENT));
    let is_moving = trash_entry(pool, &id).await.is_ok_and(|entry| entry.state == state::MOVING);
    if is_incomplete || is_moving { Ok(id) } else { Err(Errno::ENOENT) }
}

/// Takes the name from an image on its way to the trash. EBUSY if others have restored it meanwhile.
pub(super) async fn unlist<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<(), Errno> {
    let check_in_trash = async || match trash_entry(pool, id).await {
        Ok(entry) if entry.state != state::RESTORING => Ok(()),
        Ok(_) | Err(Errno::ENOENT) => Err(Errno::EBUSY),
        Err(e) => Err(e),
    };
    remove_id_object(pool, name, id, check_in_trash).await?;
    leave(pool, name, id).await?;

    if id_of(pool, name).await.as_deref() == Ok(id) {
        ignore(Errno::EEXIST, enter(pool, name, id).await)?;
        return Err(Errno::EBUSY);
    }
    Ok(())
}

/// Peers remove their copies of an image that goes. EROFS for a copy itself: its daemon would make it again.
pub(super) async fn end_mirroring<R: Rados>(pool: &Pool<R>, id: &str) -> Result<(), Errno> {
    let mirror = match mirroring::image(pool, id).await {
        Ok(Some(mirror)) => mirror,
        Ok(None) | Err(Errno::EPERM) => return Ok(()),
        Err(e) => return Err(e),
    };

    match Header::load(pool, id, true).await?.features {
        // Only the journal knows which side this is.
        _ if !mirror.is_by_snapshots() => Err(Errno::EOPNOTSUPP),
        features if features & feature::NON_PRIMARY != 0 => Err(Errno::EROFS),
        _ => mirroring::remove_image(pool, id, &mirror).await,
    }
}

/// ESTALE if the entry has neither state.
pub(super) fn trash_state_op(id: &str, to: u8, from: u8) -> Op {
    Op::write().rbd("trash_state_set", |e| {
        e.put(id);
        e.u8(to);
        e.u8(from);
    })
}

pub(super) async fn set_trash_state<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    to: u8,
    from: u8,
) -> Result<(), Errno> {
    pool.operate(names::TRASH, trash_state_op(id, to, from)).await.map(drop)
}

/// Images in the trash, by their ids.
pub async fn trash<R: Rados>(pool: &Pool<R>) -> Result<BTreeMap<String, TrashImage>, Errno> {
    listed(pool, names::TRASH, "trash_list").await
}

/// Moves an image to the trash. It is not removed before `delay` has passed, unless by force. EBUSY while
/// it is migrating, or while a client insists on its lock.
pub async fn trash_move<R: Rados>(pool: &Pool<R>, name: &str, delay: Duration) -> Result<(), Errno> {
    let id = id_to_remove(pool, name).await?;
    if Spec::load(pool, &id).await?.is_some() || is_lock_kept(pool, &id).await {
        return Err(Errno::EBUSY);
    }
    trash_move_as(pool, name, &id, name, delay).await
}

async fn is_lock_kept<R: Rados>(pool: &Pool<R>, id: &str) -> bool {
    let request = News::Requested(ClientId { gid: pool.rados.global_id(), handle: 0 }, false);
    let (_, replies) = pool.notify(names::header(id), request.write(), NOTIFY).await;
    replies.replies.values().find_map(read_response) == Some(Err(Errno::EROFS))
}

/// The same for the image with this name and this id, which is called `label` in the trash. It may be half
/// made, and an earlier move may have been interrupted.
pub async fn trash_move_as<R: Rados>(
    pool: &Pool<R>,
    name: &str,
    id: &str,
    label: &str,
    delay: Duration,
) -> Result<(), Errno> {
    end_mirroring(pool, id).await?;
    trash_move_by(BY_USERS[0], pool, name, id, label, delay).await
}

/// The same on behalf of `source`.
pub(crate) async fn trash_move_by<R: Rados>(
    source: u8,
    pool: &Pool<R>,
    name: &str,
    id: &str,
    label: &str,
    delay: Duration,
) -> Result<(), Errno> {
    let now = pool.rados.now();
    let entry = TrashImage {
        source,
        name: label.to_owned(),
        deletion_time: now,
        deferment_end_time: now + delay,
        state: state::MOVING,
    };
    let mut added = add_entry(pool, id, &entry).await;
    if added == Err(Errno::EBUSY) {
        // The hold is for clients that do not ask for holders. The caller has asked, and goes on.
        holders::release(pool, id).await?;
        added = add_entry(pool, id, &entry).await;
    }
    match added {
        Err(Errno::EEXIST) => take_over_move(pool, id, &entry).await?,
        added => added?,
    }

    unlist(pool, name, id).await?;
    // (Somebody may have emptied the trash meanwhile.)
    ignore(Errno::ENOENT, set_trash_state(pool, id, state::NORMAL, state::MOVING).await)
}

pub(super) async fn add_entry<R: Rados>(pool: &Pool<R>, id: &str, entry: &TrashImage) -> Result<(), Errno> {
    let add = Op::write().rbd("trash_add", |e| {
        e.put(id);
        e.put(entry);
    });
    pool.operate(names::TRASH, add).await.map(drop)
}

/// Replaces the entry that an interrupted move has left, if the old or the new one is a removal's. Otherwise
/// a removal would delete an image that was to be kept in the trash, or not find its own.
async fn take_over_move<R: Rados>(pool: &Pool<R>, id: &str, entry: &TrashImage) -> Result<(), Errno> {
    let former = match trash_entry(pool, id).await {
        Err(Errno::ENOENT) => return Ok(()),
        former => former?,
    };

    // The restore would enter the image in the directory after we have removed the object with its id.
    if former.state == state::RESTORING && entry.source != TRASHED_BY_REMOVAL {
        return Err(Errno::EBUSY);
    }
    if former.source != entry.source && [former.source, entry.source].contains(&TRASHED_BY_MIGRATION) {
        return Err(Errno::EBUSY);
    }
    if former.state == state::REMOVING || ![former.source, entry.source].contains(&TRASHED_BY_REMOVAL) {
        return Ok(());
    }

    // The class has no method for this, and on stock's OSDs a call does not see the one before it.
    let pair = (Bytes::from(format!("id_{id}")), denc::to_bytes(entry, denc::Features::ALL));
    pool.operate(names::TRASH, Op::write().omap_set(&[pair].into())).await.map(drop)
}

/// Takes back a move that ended at its first step, which has left the image in use. False for any other.
pub(crate) async fn cancel_move<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    entry: &TrashImage,
) -> Result<bool, Errno> {
    if entry.state != state::MOVING {
        return Ok(false);
    }

    let named = async { id_of(pool, &name_of(pool, id).await?).await };
    match named.await {
        Ok(named) if named == id => {}
        Ok(_) | Err(Errno::ENOENT) => return Ok(false),
        Err(e) => return Err(e),
    }

    let leave = trash_state_op(id, state::MOVING, state::MOVING).rbd("trash_remove", |e| e.put(id));
    pool.operate(names::TRASH, leave).await.map(|_| true)
}

/// Takes an image out of the trash; an empty name is the one that it had. EINVAL for a migration's source,
/// and EBUSY for a partial image, or one whose move or removal has begun and not ended.
pub async fn trash_restore<R: Rados>(pool: &Pool<R>, id: &str, name: &str) -> Result<(), Errno> {
    let entry = trash_entry(pool, id).await?;
    if entry.source == TRASHED_BY_MIGRATION {
        return Err(Errno::EINVAL);
    }
    if is_partial(pool, id, &entry).await? {
        return Err(Errno::EBUSY);
    }

    restore(pool, id, name).await
}

/// The same for any image.
pub(crate) async fn restore<R: Rados>(pool: &Pool<R>, id: &str, name: &str) -> Result<(), Errno> {
    let entry: TrashImage = trash_entry(pool, id).await?;
    let name = if name.is_empty() { &entry.name } else { name };
    let is_busy = match entry.state {
        state::REMOVING => true,
        // A move that has taken the image off the directory is done, even if its client then died.
        state::MOVING => name_of(pool, id).await != Err(Errno::ENOENT),
        _ => false,
    };
    if is_busy {
        return Err(Errno::EBUSY);
    }

    // A late move may have made the entry of an image that is gone.
    pool.stat(names::header(id)).await?;
    if entry.state != state::RESTORING {
        set_trash_state(pool, id, state::RESTORING, entry.state).await?;
    }
    if let Err(e) = make_id_object(pool, name, id).await {
        set_trash_state(pool, id, state::NORMAL, state::RESTORING).await?;
        return Err(e);
    }
    let entered = pool.operate(names::DIRECTORY, names_op("dir_add_image", name, id)).await.map(drop);
    ignore(Errno::EEXIST, entered)?;

    // Another client may have finished this restore, and the entry be that of a later move.
    let leave = trash_state_op(id, state::RESTORING, state::RESTORING).rbd("trash_remove", |e| e.put(id));
    match pool.operate(names::TRASH, leave).await {
        Err(Errno::ESTALE) => unlist(pool, name, id).await.and(Err(Errno::EBUSY)),
        left => ignore(Errno::ENOENT, left.map(drop)),
    }
}

/// Whether an entry is that of an import or a copy that has not got its name, or is all that is left of an
/// image.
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

/// Claims the image for a removal if it is a partial one. Its writer then cannot finish it.
pub(super) async fn claim_if_partial<R: Rados>(pool: &Pool<R>, id: &str) -> Result<bool, Errno> {
    let entry = match trash_entry(pool, id).await {
        Err(Errno::ENOENT | Errno::EPERM) => return Ok(false),
        entry => entry?,
    };
    if !is_partial(pool, id, &entry).await? {
        return Ok(false);
    }

    set_trash_state(pool, id, state::REMOVING, entry.state).await?;
    match name_of(pool, id).await {
        Ok(name) => leave(pool, &name, id).await?,
        Err(Errno::ENOENT) => {}
        Err(e) => return Err(e),
    }
    Ok(true)
}

/// An image in the trash; ENOENT without it.
pub async fn trash_entry<R: Rados>(pool: &Pool<R>, id: &str) -> Result<TrashImage, Errno> {
    decoded(&pool.call(names::TRASH, "rbd", "trash_get", &input(|e| e.put(id))).await?)
}

/// Whether the restore of an image from the trash has begun and not ended.
pub async fn is_being_restored<R: Rados>(pool: &Pool<R>, id: &str) -> bool {
    trash_entry(pool, id).await.is_ok_and(|entry| entry.state == state::RESTORING)
}

/// Notes that an image in the trash will not come back.
pub(crate) async fn begin_removal<R: Rados>(pool: &Pool<R>, id: &str) -> Result<(), Errno> {
    set_trash_state(pool, id, state::REMOVING, state::NORMAL).await
}

/// True when that was noted, and the image is still there.
pub(crate) async fn is_being_removed<R: Rados>(pool: &Pool<R>, id: &str) -> Result<bool, Errno> {
    match trash_entry(pool, id).await {
        Err(Errno::ENOENT) => Ok(false),
        entry => Ok(entry?.state == state::REMOVING),
    }
}
