//! The end of a copy: the daemon moves it to the trash, and removes it from there later.
//!
//! The removal of the primary image may have been a mistake, so its copy stays for [`RETENTION`]. An image
//! that a resync replaces may have unique writes. It also stays until its replacement is whole.

use super::image::with;
use super::kept::RETENTION;
use super::{history, pool, resync};
use crate::directory::{self, TRASHED_BY_MIRRORING, ignore};
use crate::error::Error;
use crate::header::Header;
use crate::holders::{self, Command};
use crate::state::{Access, Image};
use crate::{metadata, names, overrides};
use rados_core::{Host, Pool};
use std::time::Duration;
use types::rbd::mirror::Mirror;
use types::rbd::{TrashImage, protection};
use types::{Errno, SnapId};

/// The key of the metadata with the global id of the replacement that an image in the trash waits for.
pub(super) const AWAITS_REPLACEMENT: &str = ".rbd_mirror_awaits";

/// Why a copy goes to the trash.
#[derive(Clone, Copy)]
pub(super) enum Cause {
    /// It has never been whole.
    Incomplete,
    /// Its primary image was removed, or is no longer mirrored.
    Removal,
    Resync,
}

impl Cause {
    /// How long the copy stays. `configured` is `rbd_mirroring_delete_delay`, which is 0 unless it was set.
    fn retention(self, configured: Duration) -> Duration {
        match self {
            Cause::Removal if configured.is_zero() => RETENTION,
            Cause::Incomplete | Cause::Removal => configured,
            Cause::Resync => configured.max(RETENTION),
        }
    }
}

/// Moves a copy to the trash. A move that was interrupted is finished, and keeps its first deadline.
pub(super) async fn discard<R: Host>(
    pool: &Pool<R>,
    id: &str,
    mirror: &Mirror,
    cause: Cause,
) -> Result<(), Error> {
    let option = overrides::in_force(pool, id).await?;
    let delay = Duration::from_secs(option("rbd_mirroring_delete_delay").parse().unwrap_or(0));
    let name = match directory::name_of(pool, id).await {
        Err(Errno::ENOENT) => format!("unnamed.{id}"),
        name => name?,
    };
    directory::trash_move_by(TRASHED_BY_MIRRORING, pool, &name, id, &name, cause.retention(delay)).await?;

    if resync::is_requested(pool, id).await? {
        metadata::set(pool, &names::header(id), AWAITS_REPLACEMENT, mirror.global_id.as_bytes()).await?;
    }

    // Whoever restores it gets an ordinary image with its last whole state.
    let release = async |image: &Image<R>| {
        image.undo_transfer().await?;
        image.reveal_kept_snaps().await?;
        image.remove_all_mirror_snaps().await?;
        image.change_side(false).await?;
        image.tell_update().await;
        Ok(())
    };
    match with(pool, id, Access::Operator, release).await {
        Err(e) if e.errno != Errno::ENOENT => return Err(e),
        _ => {}
    }

    // `empty` leaves an image alone while it has this record.
    Ok(pool::remove_image(pool, id, mirror).await?)
}

/// Whether an interrupted [`discard`] must be finished. One that has not taken the image's name yet is taken
/// back, since the image may have been promoted since.
pub(super) async fn settle_move<R: Host>(pool: &Pool<R>, id: &str) -> Result<bool, Errno> {
    match own_entry(pool, id).await? {
        Some(entry) => Ok(!directory::cancel_move(pool, id, &entry).await?),
        None => Ok(false),
    }
}

/// An image's entry in the trash, if a mirror daemon has made it.
async fn own_entry<R: Host>(pool: &Pool<R>, id: &str) -> Result<Option<TrashImage>, Errno> {
    match directory::trash_entry(pool, id).await {
        Err(Errno::ENOENT) => Ok(None),
        entry => Ok(Some(entry?).filter(|entry| entry.source == TRASHED_BY_MIRRORING)),
    }
}

/// Flattens a snapshot's discarded clones of version 1, which would keep it protected for their whole
/// retention. True if there was one.
pub(super) async fn flatten_discarded_clones<R: Host>(image: &Image<R>, snap: SnapId) -> Result<bool, Errno> {
    let mut has_flattened = false;
    for (pool_id, id) in image.old_clones(snap).await? {
        let pool = Pool { id: pool_id, ..image.pool().clone() };
        if own_entry(&pool, &id).await?.is_none() || pool::image(&pool, &id).await?.is_some() {
            continue;
        }

        let flatten = async |clone: &Image<R>| {
            if clone.parent().is_some() {
                clone.flatten(|_, _| ()).await?;
                has_flattened = true;
            }
            Ok(())
        };
        with(&pool, &id, Access::User, flatten).await?;
    }
    Ok(has_flattened)
}

/// Whether the pool has a whole state of a mirrored image.
async fn has_whole_copy<R: Host>(pool: &Pool<R>, global_id: &str) -> Result<bool, Errno> {
    let Some((id, _)) = pool::find(pool, global_id).await? else { return Ok(false) };
    match Header::load(pool, &id, true).await {
        Err(Errno::ENOENT) => Ok(false),
        header => Ok(history::base(&header?.mirror_snaps()).is_some()),
    }
}

/// Whether a discarded image is still the only whole one. It forgets its replacement once that has been
/// whole, since the replacement may be removed later.
async fn awaits_replacement<R: Host>(pool: &Pool<R>, id: &str) -> Result<bool, Errno> {
    let header = names::header(id);
    let global_id = match metadata::get(pool, &header, AWAITS_REPLACEMENT).await {
        Err(Errno::ENOENT) => return Ok(false),
        global_id => global_id?,
    };
    if !has_whole_copy(pool, &String::from_utf8_lossy(&global_id)).await? {
        return Ok(true);
    }

    ignore(Errno::ENOENT, metadata::remove(pool, &header, AWAITS_REPLACEMENT).await)?;
    Ok(false)
}

/// Removes the snapshots of a discarded image. EBUSY while it has holders or clones: it stays whole then.
async fn strip<R: Host>(image: &Image<R>) -> Result<(), Errno> {
    for (id, snap) in &image.header().snaps {
        if snap.info.child_count == 0 && snap.protection == protection::UNPROTECTED {
            continue;
        }

        image.detach_former_clones(*id, image.children(*id).await?).await?;
        if !image.children(*id).await?.is_empty() {
            return Err(Errno::EBUSY);
        }
    }
    if holders::find(image.pool(), image.id(), Command::Remove).await?.is_some() {
        return Err(Errno::EBUSY);
    }

    // This fails if a restore has begun, and refuses a later one.
    match directory::begin_removal(image.pool(), image.id()).await {
        Err(Errno::ENOENT | Errno::ESTALE) => Err(Errno::EBUSY),
        Err(e) => Err(e),
        Ok(()) => image.remove_user_snaps(|_| true).await,
    }
}

async fn remove_if_due<R: Host>(pool: &Pool<R>, id: &str) -> Result<(), Errno> {
    // The removals before this one may have taken hours, so the listing is out of date.
    let Some(entry) = own_entry(pool, id).await? else { return Ok(()) };
    let is_expired = entry.deferment_end_time <= pool.rados.now();
    if pool::image(pool, id).await?.is_some() || awaits_replacement(pool, id).await? || !is_expired {
        return Ok(());
    }

    let stripped = with(pool, id, Access::Operator, async |image| Ok(strip(image).await?)).await;
    let removed = match stripped.map_err(Errno::from) {
        Ok(()) | Err(Errno::ENOENT) => directory::trash_remove(pool, id, true, |_, _| ()).await,
        failed => failed,
    };
    ignore(Errno::ENOTEMPTY, ignore(Errno::EBUSY, removed))
}

/// Removes the discarded copies whose time has come. One that fails does not hold up the others.
pub(super) async fn empty<R: Host>(pool: &Pool<R>) -> Result<(), Errno> {
    let mut result = Ok(());
    for (id, entry) in directory::trash(pool).await? {
        if entry.source == TRASHED_BY_MIRRORING {
            result = result.and(remove_if_due(pool, &id).await);
        }
    }

    result
}
