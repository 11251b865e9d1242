//! A volume's revert to one of its snapshots.
//!
//! It works in place. From before its first write until after its last, an undo snapshot has the volume's
//! former content. So a volume without that snapshot is whole, and one with it can be made whole. In the
//! end that content goes to the trash ([`former`]).

use super::holders::Action;
use super::overwrite::check_free;
use super::volumes::{change, snap_name};
use super::{At, Fail, GIB, ensure_snap, forced, former, has_snap, load_header, remove_snap};
use cloud_core::volume::image_bytes;
use rados::Local;
use rados_core::Pool;
use rbd_core::Image;
use types::rbd::feature;

const IF_LOST: &str =
    "If it is lost, make an empty one with `rbd create`, and restore a backup into the volume";

/// Makes a volume as it was in a snapshot. If that is lost, the volume keeps its former content.
pub async fn revert(
    pool: &Pool<Local>,
    volume: &str,
    snapshot: &str,
    undo_snapshot: &str,
    is_encrypted: bool,
) -> Result<(), Fail> {
    const WHAT: &str = "going back to the snapshot";

    let snapshot = snap_name(snapshot);
    if !has_snap(pool, volume, &snapshot).await? {
        undo(pool, volume, undo_snapshot).await?;
        return Err(Fail::never(format!("image {volume} has no snapshot {snapshot}")));
    }

    // A snapshot would take the exclusive lock from a writer, and a shared volume has no such lock.
    check_free(pool, volume, Action::RevertVolume).await?;
    change(&forced(pool), volume, async |image: &Image<Local>| ensure_snap(image, undo_snapshot).await)
        .await?;

    let roll_back = async |image: &Image<Local>| {
        image.snap_rollback(&snapshot, |_, _| ()).await.at(WHAT)?;

        // Without the exclusive lock it may have been removed meanwhile, and then it has given zeros.
        image.refresh().await.at(WHAT)?;
        image.header().user_snap(&snapshot).map(drop).at(WHAT)?;

        // A snapshot that was made elsewhere may end within a GiB.
        let gib = image.size().saturating_sub(image_bytes(0, is_encrypted)).div_ceil(GIB);
        let bytes = image_bytes(gib, is_encrypted);
        if image.size() < bytes { image.resize(bytes, false, |_, _| ()).await.at(WHAT) } else { Ok(()) }
    };
    change(pool, volume, roll_back).await?;

    former::keep(pool, volume, undo_snapshot).await?;
    change(&forced(pool), volume, async |image: &Image<Local>| remove_snap(image, undo_snapshot).await).await
}

/// Gives a volume the content of its undo snapshot, if it has that, and removes the snapshot.
pub async fn undo(pool: &Pool<Local>, volume: &str, undo_snapshot: &str) -> Result<(), Fail> {
    // A pool's quota may be the very reason why the volume is half written.
    let pool = &forced(pool);

    // The volume stays blocked while its image is away, since that may return half written.
    let advise = |fail: Fail| if fail.again { fail } else { Fail::never(format!("{}. {IF_LOST}", fail.why)) };
    let header = load_header(pool, volume).await.map_err(advise)?;
    if has_snap(pool, volume, undo_snapshot).await? {
        check_free(pool, volume, Action::RevertVolume).await?;
        let roll_back = async |image: &Image<Local>| {
            image.snap_rollback(undo_snapshot, |_, _| ()).await.at("bringing the former content back")
        };
        change(pool, volume, roll_back).await?;
    } else if header.has(feature::JOURNALING) {
        // Its revert was refused, and it cannot be opened for writing.
        return Ok(());
    }

    change(pool, volume, async |image: &Image<Local>| remove_snap(image, undo_snapshot).await).await
}
