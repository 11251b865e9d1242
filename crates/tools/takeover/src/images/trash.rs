//! Images in the trash, and removed snapshots that clones still use.
//!
//! A migration takes neither. So they are *revealed* as ordinary ones, under names that tell what they are,
//! and are hidden again when the migration has ended.

use super::scan::{Found, allow};
use bytes::Bytes;
use denc::Features;
use rados::op::{self, Cmp};
use rados::pool::key_set;
use rados::{Errno, Local, Op, Pool};
use rbd::{LocalImage, Open, directory, metadata, names};
use std::time::Duration;
use types::SnapId;
use types::rbd::{Snap, SnapNamespace, TrashImage, snap_ns};

/// Begins the name of a revealed image or snapshot.
const REVEALED: &str = "loligo-takeover-trash.";
/// A revealed image has its entry of the trash under this key of its metadata.
const ENTRY_KEY: &str = "loligo.takeover.trash";
/// `TRASH_IMAGE_STATE_MOVING`.
const MOVING: u8 = 1;

/// Changes the record of a snapshot in its image's header. The object class has no methods for that.
pub async fn edit_snap(
    pool: &Pool<Local>,
    image: &str,
    snap: SnapId,
    edit: impl Fn(&mut Snap),
) -> Result<(), Errno> {
    let key = format!("snapshot_{:016x}", snap.0);
    loop {
        let found = pool.operate(names::header(image), Op::read().omap_get_by_keys(&key_set([&key]))).await?;
        let (_, stored) = op::pairs(&found.output(0))?.into_iter().next().ok_or(Errno::ENOENT)?;
        let mut record: Snap = denc::from_bytes(&stored).map_err(|_| Errno::EIO)?;
        if record.legacy_parent.exists() {
            // Writing the record in today's format would drop its parent.
            return Err(Errno::EOPNOTSUPP);
        }
        edit(&mut record);

        let pairs = [(Bytes::from(key.clone()), denc::to_bytes(&record, Features::ALL))].into();
        let write = Op::write().cmp_omap(key.as_bytes(), Cmp::Eq, &stored).omap_set(&pairs);
        match pool.operate(names::header(image), write).await {
            Err(Errno::ECANCELED) => {}
            written => return written.map(drop),
        }
    }
}

/// Reveals what is hidden of an image. A migration's source is in the trash, too, and must stay there.
pub async fn reveal(image: &Found) -> Result<(), Errno> {
    let Found { pool, id, .. } = image;
    let snaps = image.header.iter().flat_map(|header| header.snaps.values());
    for snap in snaps.filter(|snap| snap.info.namespace.kind == snap_ns::TRASH) {
        let make_ordinary = |record: &mut Snap| {
            record.name = format!("{REVEALED}{}", snap.info.name);
            record.namespace = SnapNamespace::default();
        };
        edit_snap(pool, &id.id, snap.info.id, make_ordinary).await?;
    }

    if let Some(entry) = &image.trash {
        let entry = denc::to_bytes(&TrashImage { state: 0, ..entry.clone() }, Features::ALL);
        metadata::set(pool, &names::header(&id.id), ENTRY_KEY, &entry).await?;
        directory::trash_restore(pool, &id.id, &format!("{REVEALED}{}", id.id)).await?;
    }
    Ok(())
}

/// Takes [`reveal`] back, however far that came, on the image or on the one that has taken its place.
pub async fn hide(image: &Found) -> Result<(), Errno> {
    hide_snaps(image).await?;
    if image.trash.is_some() || image.name.starts_with(REVEALED) {
        hide_image(image).await?;
    }
    Ok(())
}

async fn hide_snaps(image: &Found) -> Result<(), Errno> {
    let snaps = image.header.iter().flat_map(|header| header.snaps.values());
    for snap in snaps.filter(|snap| snap.info.name.starts_with(REVEALED)) {
        let open = LocalImage::open_id(&image.pool, &image.id.id, &Open::default()).await?;
        let removed = open.snap_remove(snap.info.id).await;
        open.close().await?;
        removed?;
    }
    Ok(())
}

async fn hide_image(image: &Found) -> Result<(), Errno> {
    let Found { pool, id: image_id, .. } = image;
    let id = &image_id.id;
    let stored = match metadata::get(pool, &names::header(id), ENTRY_KEY).await {
        Err(Errno::ENOENT) => return Ok(()),
        stored => stored?,
    };
    let entry: TrashImage = denc::from_bytes(&stored).map_err(|_| Errno::EIO)?;

    let is_half_restored = directory::is_being_restored(pool, id).await;
    if is_half_restored {
        directory::trash_restore(pool, id, &format!("{REVEALED}{id}")).await?;
    }
    if is_half_restored || image.trash.as_ref().is_none_or(|present| present.state == MOVING) {
        let name = match directory::name_of(pool, id).await {
            Err(Errno::ENOENT) => format!("{REVEALED}{id}"),
            name => name?,
        };
        directory::trash_move_as(pool, &name, id, &entry.name, Duration::ZERO).await?;
    }

    // This brings back the times of its removal and of its expiry.
    let pairs = [(Bytes::from(format!("id_{id}")), stored)].into();
    pool.operate(names::TRASH, Op::write().omap_set(&pairs)).await?;
    allow(Errno::ENOENT, metadata::remove(pool, &names::header(id), ENTRY_KEY).await)
}
