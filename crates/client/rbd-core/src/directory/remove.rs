//! Removing an image for good.
//!
//! It moves to the trash before it loses its first object, as with librbd, so it never opens with holes.
//! Removing it again by its name ends well.

use super::entries::{check_not_renamed, ignore, remove_parts};
use super::trash::{
    BY_USERS, TRASHED_BY_REMOVAL, claim_if_partial, end_mirroring, id_to_remove, is_partial, restore,
    set_trash_state, state, trash, trash_entry, trash_move_by, unlist,
};
use super::unfinished::{Stage, stage};
use crate::header::{Header, Rbd, Snap};
use crate::holders::{self, Command};
use crate::ids::{id_of, name_of};
use crate::mirror::pool as mirroring;
use crate::names;
use crate::notify::ClientId;
use crate::state::{Image, Open};
use crate::sync::{Boxed, GoOn};
use messages::OsdFlags;
use rados_core::{Host, Note, Op, Pool, Rados};
use std::time::Duration;
use types::rbd::{feature, snap_ns};
use types::{Errno, Utime};

/// The images that had this name, and have left the directory for a removal that has not ended.
async fn unfinished_removals<R: Rados>(pool: &Pool<R>, name: &str) -> Result<Vec<String>, Errno> {
    let entries = match trash(pool).await {
        Err(Errno::EPERM) => return Ok(Vec::new()),
        entries => entries?,
    };

    let mut ids = Vec::new();
    for (id, entry) in entries {
        // An image whose removal ended at its first step is still listed, perhaps under a new name.
        if entry.source == TRASHED_BY_REMOVAL
            && entry.name == name
            && name_of(pool, &id).await == Err(Errno::ENOENT)
        {
            ids.push(id);
        }
    }
    Ok(ids)
}

/// The id of the image that a removal by this name means: the listed one, or else one that is half removed.
pub(crate) async fn find_for_removal<R: Rados>(pool: &Pool<R>, name: &str) -> Result<String, Errno> {
    match id_to_remove(pool, name).await {
        Err(Errno::ENOENT) => unfinished_removals(pool, name).await?.pop().ok_or(Errno::ENOENT),
        found => found,
    }
}

/// Removes an image. ENOTEMPTY while it has snapshots, EBUSY while somebody has it open or it is migrating.
/// An error of `progress` ends it; it can be continued.
pub async fn remove<R: Host, P: GoOn>(
    pool: &Pool<R>,
    name: &str,
    progress: impl Fn(u64, u64) -> P,
) -> Result<(), Errno> {
    let id = find_for_removal(pool, name).await?;
    remove_image(pool, name, &id, progress).await
}

/// The same for the image with this name and this id. It may be one whose removal was interrupted.
pub async fn remove_image<R: Host, P: GoOn>(
    pool: &Pool<R>,
    name: &str,
    id: &str,
    progress: impl Fn(u64, u64) -> P,
) -> Result<(), Errno> {
    let is_listed = match id_of(pool, name).await {
        Ok(there) if there == id => check_not_renamed(pool, name, id).await.map(|()| true)?,
        Ok(_) => false,
        // Of all its parts the entry in the directory goes last.
        Err(Errno::ENOENT) => match name_of(pool, id).await {
            Err(Errno::ENOENT) => false,
            listed => listed? == name,
        },
        Err(e) => return Err(e),
    };

    if !is_listed && !is_half_removed(pool, name, id).await? {
        return Err(Errno::ENOENT);
    }

    remove_from(pool, is_listed.then_some(name), id, &|done, all| progress(done, all).go_on()).await
}

/// Whether this image is among the [`unfinished_removals`] of its name.
pub(crate) async fn is_half_removed<R: Rados>(pool: &Pool<R>, name: &str, id: &str) -> Result<bool, Errno> {
    Ok(unfinished_removals(pool, name).await?.iter().any(|other| other == id))
}

/// Removes the image that is listed as `name`, or without a name one of the trash.
#[inline(never)]
pub(crate) fn remove_from<'a, R: Host>(
    pool: &'a Pool<R>,
    name: Option<&'a str>,
    id: &'a str,
    progress: &'a dyn Fn(u64, u64) -> Result<(), Errno>,
) -> Boxed<'a, Result<(), Errno>> {
    Box::pin(async move {
        let is_in_trash = remove_content(pool, name, id, progress).await?;

        // Once the image is in the trash, its name may be another image's.
        remove_parts(pool, name.filter(|_| !is_in_trash).unwrap_or_default(), id).await?;
        if is_in_trash { leave_trash(pool, id).await } else { Ok(()) }
    })
}

/// Sees to it that an image can be neither opened by its name nor restored: it is about to lose its data.
/// `name` is the one that it is listed by. False for a user who has no right to the trash, and so must remove
/// the image where it is.
async fn withdraw<R: Rados>(
    pool: &Pool<R>,
    name: Option<&str>,
    id: &str,
    check_unused: impl AsyncFn() -> Result<(), Errno>,
) -> Result<bool, Errno> {
    check_unused().await?;

    // A full pool needs the removal most, and may have no object for its trash yet.
    let pool = &Pool { flags: pool.flags | OsdFlags::FULL_FORCE, ..pool.clone() };

    if let Some(name) = name {
        match trash_move_by(TRASHED_BY_REMOVAL, pool, name, id, name, Duration::ZERO).await {
            Err(Errno::EPERM) => return Ok(false),
            moved => moved?,
        }
    }

    let entry = trash_entry(pool, id).await?;
    match entry.state {
        state::RESTORING => return Err(Errno::EBUSY),
        state::MOVING => finish_unlisting(pool, id).await?,
        _ => {}
    }

    // A client may have opened it just before its name went.
    if let (Some(name), Err(e)) = (name, check_unused().await) {
        restore(pool, id, name).await?;
        return Err(e);
    }

    set_trash_state(pool, id, state::REMOVING, entry.state).await?;
    Ok(true)
}

/// Takes an image off the directory, where an interrupted move to the trash may have left it.
async fn finish_unlisting<R: Rados>(pool: &Pool<R>, id: &str) -> Result<(), Errno> {
    let name = match name_of(pool, id).await {
        Err(Errno::ENOENT) => return Ok(()),
        name => name?,
    };

    unlist(pool, &name, id).await
}

/// Removes an image's snapshots and data. True when the image is in the trash afterwards.
async fn remove_content<R: Host, P: GoOn>(
    pool: &Pool<R>,
    name: Option<&str>,
    id: &str,
    progress: impl Fn(u64, u64) -> P,
) -> Result<bool, Errno> {
    let header = match Header::load(pool, id, true).await {
        // An earlier removal came this far.
        Err(Errno::ENOENT) => return Ok(name.is_none()),
        header => header?,
    };

    if header.migration.is_some() {
        return Err(Errno::EBUSY);
    }

    // The snapshots of a partial image are nobody's. Its writer has a watch for as long as it lives.
    let mut is_claimed = false;
    if name.is_none() && stage(pool, id).await? == Stage::Unfinished {
        check_closed(pool, id, None).await?;
        is_claimed = claim_if_partial(pool, id).await?;
    }

    let stays = |Snap { info, .. }: &Snap| {
        let is_disposable = is_claimed || [snap_ns::MIRROR, snap_ns::TRASH].contains(&info.namespace.kind);
        info.child_count > 0 || !is_disposable
    };
    if header.snaps.values().any(stays) {
        // A user who may not remove the image hears that first. This write cannot succeed.
        let probe = Op::write().assert_exists().create(true);
        let trying = Pool { flags: pool.flags | OsdFlags::FULL_TRY, ..pool.clone() };
        return match trying.operate(names::header(id), probe).await {
            Err(e @ (Errno::EPERM | Errno::EACCES)) => Err(e),
            _ => Err(Errno::ENOTEMPTY),
        };
    }

    check_closed(pool, id, None).await?;

    if !header.snaps.is_empty() || header.has(feature::NON_PRIMARY) {
        // What follows cannot be undone, and the removal would be refused only after it.
        if header.group.is_some() {
            return Err(Errno::EMLINK);
        }
        end_mirroring(pool, id).await?;
    }

    let image = match Image::open_id(pool, id, &Open::default()).await {
        // Its parent is gone: the clone was never on the parent's list, or an earlier removal took it off.
        Err(Errno::ENOENT) if header.parent.is_some() => {
            pool.operate(names::header(id), Op::write().rbd("parent_detach", |_| {})).await?;
            Image::open_id(pool, id, &Open::default()).await?
        }
        image => image?,
    };

    let removed = async {
        let _operating = image.operate().await;
        image.remove_user_snaps(|_| is_claimed).await?;
        image.remove_all_mirror_snaps().await?;

        // What follows cannot be undone, so all refusals come first.
        drop(image.alone_for_removal().await?);
        let is_in_trash = withdraw(pool, name, id, async || image.check_removable().await).await?;
        image.remove_data(progress).await.map(|()| is_in_trash)
    };

    let removed = removed.await;
    image.close().await?;
    removed
}

/// EBUSY while anybody but the remover and mirror daemons has the image open.
async fn check_closed<R: Rados>(pool: &Pool<R>, id: &str, remover: Option<ClientId>) -> Result<(), Errno> {
    let mut watchers = pool.watchers(names::header(id)).await?;
    watchers
        .retain(|watcher| Some(ClientId { gid: watcher.name.num as u64, handle: watcher.cookie }) != remover);
    if watchers.is_empty() {
        return Ok(());
    }

    let daemons = mirroring::daemons(pool).await?;
    if watchers.iter().all(|watcher| daemons.contains(&watcher.name)) { Ok(()) } else { Err(Errno::EBUSY) }
}

impl<R: Host> Image<R> {
    async fn check_removable(&self) -> Result<(), Errno> {
        check_closed(self.pool(), self.id(), Some(self.client_id())).await?;
        self.alone_for_removal().await.map(drop)
    }

    /// Takes the image's lock, if nothing prevents its removal.
    async fn alone_for_removal(&self) -> Result<impl Sized, Errno> {
        let alone = self.alone().await?;
        let header = self.header();
        if !header.snaps.is_empty() {
            return Err(Errno::ENOTEMPTY);
        }
        if header.group.is_some() {
            return Err(Errno::EMLINK);
        }

        Ok(alone)
    }

    pub(crate) async fn remove_data<P: GoOn>(&self, progress: impl Fn(u64, u64) -> P) -> Result<(), Errno> {
        let _alone = self.alone_for_removal().await?;
        let header = self.header();
        self.remove_all(0..header.layout.objects(header.size), &progress).await?;
        if let Some(parent) = &header.parent {
            crate::clone::detach_child(&self.0.pool, &self.0.id, parent).await?;
        }

        Ok(())
    }
}

async fn leave_trash<R: Rados>(pool: &Pool<R>, id: &str) -> Result<(), Errno> {
    let op = Op::write().rbd("trash_remove", |e| e.put(id));
    ignore(Errno::ENOENT, pool.operate(names::TRASH, op).await.map(drop))
}

/// Removes an image from the trash for good. EPERM before its time, unless by force. EBUSY when its restore
/// has begun and not ended.
pub async fn trash_remove<R: Host, P: GoOn>(
    pool: &Pool<R>,
    id: &str,
    force: bool,
    progress: impl Fn(u64, u64) -> P,
) -> Result<(), Errno> {
    let entry = trash_entry(pool, id).await?;
    if entry.deferment_end_time > pool.rados.now() && !force {
        return Err(Errno::EPERM);
    }
    // `withdraw` checks this again, but only after the image has lost its mirroring.
    if entry.state == state::RESTORING {
        return Err(Errno::EBUSY);
    }

    // A move that ended at its first step has left the image in use.
    if entry.state == state::MOVING
        && entry.source != TRASHED_BY_REMOVAL
        && let Ok(name) = name_of(pool, id).await
        && id_of(pool, &name).await.as_deref() == Ok(id)
    {
        return Err(Errno::EBUSY);
    }
    remove_from(pool, None, id, &|done, all| progress(done, all).go_on()).await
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

/// Removes those that users moved to the trash, and that may go by then. One that cannot go yet is tried
/// again after the others: it may be the parent of one of them. Abandoned partial images go, too.
pub async fn trash_purge<R: Host>(
    pool: &Pool<R>,
    by: Utime,
    progress: impl Fn(u64, u64),
) -> Result<(), Errno> {
    remove_abandoned(pool).await;

    let mut old = trash(pool).await?;
    old.retain(|_, e| BY_USERS.contains(&e.source) && e.deferment_end_time.sec <= by.sec);

    let all = old.len() as u64;
    let mut done = 0;
    let mut left = Vec::from_iter(old.into_keys());
    while !left.is_empty() {
        let before = left.len();
        let mut failed = Ok(());
        for id in std::mem::take(&mut left) {
            let remove = async {
                holders::check(pool, &id, Command::Remove).await?;
                trash_remove(pool, &id, true, |_, _| ()).await
            };

            match remove.await {
                Ok(()) | Err(Errno::ENOENT) => {
                    done += 1;
                    progress(done, all);
                }
                Err(e @ (Errno::ENOTEMPTY | Errno::EBUSY | Errno::EMLINK)) => {
                    failed = Err(e);
                    left.push(id);
                }
                Err(e) => return Err(e),
            }
        }

        if left.len() == before {
            return failed;
        }
    }

    Ok(())
}
