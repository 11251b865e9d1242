//! The content that a revert, rollback, restore or reimage replaces waits a week in the trash.
//!
//! An image that is swapped for another goes there itself. Of one that is overwritten in place, a clone of
//! its undo snapshot goes there, so nothing is copied. RBD keeps that snapshot, without its name, until the
//! sweep removes the clone.

use super::retention::KEPT;
use super::volumes::NewImage;
use super::{At, Fail, Stop, discard, forced, move_to_trash, open_at, unfinished_name, with};
use rados_core::{Host, Pool};
use rbd_core::{Image, directory};
use types::rbd::feature;
use types::{Errno, SnapId};

/// True if an earlier attempt has put a clone of this snapshot into the trash.
async fn is_kept<R: Host>(disk: &Image<R>, snapshot: SnapId) -> Result<bool, Errno> {
    for child in disk.children(snapshot).await? {
        match directory::trash_entry(disk.pool(), &child.image_id).await {
            Ok(entry) if entry.deferment_end_time > entry.deletion_time => return Ok(true),
            Ok(_) | Err(Errno::ENOENT) => {}
            Err(e) => return Err(e),
        }
    }
    Ok(false)
}

/// Puts the content of a disk's snapshot into the trash. The caller removes the snapshot afterwards.
pub async fn keep<R: Host>(pool: &Pool<R>, name: &str, snapshot: &str) -> Result<(), Fail> {
    // A clone needs next to no room, and the overwrite may have filled the pool's quota.
    let pool = &forced(pool);
    let new = unfinished_name(name);
    discard(pool, &new).await?;

    with(open_at(pool, name, snapshot).await?, async |former: &Image<R>| {
        if is_kept(former, former.snap()).await.at(name)? {
            return Ok(());
        }

        if former.header().has(feature::LAYERING) {
            former.clone_to(snapshot, pool, &new, &former.like(), 2).await.at(&new)?;
        } else {
            let copy = NewImage { pool, name: &new, bytes: former.size(), order: 0 };
            copy.copy(former, None, &Stop::default()).await?;
        }

        let id = directory::id_of(pool, &new).await.at(&new)?;
        move_to_trash(pool, &new, &id, name, KEPT).await
    })
    .await
}
