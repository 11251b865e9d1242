//! The end of a run: a new client, alone and without faults, reads all that was ever made.

use crate::client::Client;
use crate::handle::read_snapshot;
use crate::model::{BLOCK, BLOCKS_MAX, ImageModel, Model};
use rbd_core::{Image, Open, Snap, directory};
use std::time::Duration;
use types::Errno;
use types::rbd::{feature, snap_ns};

pub(crate) async fn audit(client: &Client, all: &Model) -> Result<(), String> {
    let images = all.images.borrow().clone();
    for image in images {
        client.world().trace(|| format!("AUDIT of {}", image.name));
        let fail = |what: &str, errno: Errno| format!("{} {what}: {errno}", image.name);

        // An image whose removal has begun may be gone. But one that opens by its name must be whole.
        let opened = match open_or_restore(client, &image).await {
            Err(_) if image.removals.get() > 0 => continue,
            opened => opened.map_err(|errno| fail("does not open", errno))?,
        };
        check_bytes(client, &image, &opened).await?;

        // Only the lock's owner goes by the object map.
        if opened.header().has(feature::EXCLUSIVE_LOCK) {
            opened.acquire().await.map_err(|errno| fail("cannot be locked", errno))?;
            check_bytes(client, &image, &opened).await?;
        }
        finish_removals(&opened).await.map_err(|errno| fail("keeps a removed snapshot", errno))?;
        opened.close().await.map_err(|errno| fail("does not close", errno))?;

        let snapshots = image.snapshots.borrow().clone();
        for snapshot in snapshots {
            match read_snapshot(client, &image, &snapshot).await {
                Err(Errno::ENOENT) if snapshot.may_be_gone.get() || image.removals.get() > 0 => {}
                read => {
                    read.map_err(|errno| fail(&format!("has lost its snapshot {}", snapshot.name), errno))?
                }
            }
        }
    }
    Ok(())
}

async fn finish_removals(image: &Image<Client>) -> Result<(), Errno> {
    image.finish_snap_removals().await?;

    let is_left = |snap: &Snap| snap.info.namespace.kind == snap_ns::TRASH && snap.info.child_count == 0;
    if image.snaps().await?.iter().any(is_left) { Err(Errno::ENOTEMPTY) } else { Ok(()) }
}

/// Repeats what an interrupted way through the trash has left undone.
async fn open_or_restore(client: &Client, image: &ImageModel) -> Result<Image<Client>, Errno> {
    let pool = client.pool();
    match Image::open(&pool, &image.name, &Open::default()).await {
        Err(Errno::ENOENT) => {}
        opened => return opened,
    }

    if directory::trash_restore(&pool, &image.id, "").await == Err(Errno::EBUSY) {
        directory::trash_move(&pool, &image.name, Duration::ZERO).await?;
        directory::trash_restore(&pool, &image.id, "").await?;
    }
    Image::open(&pool, &image.name, &Open::default()).await
}

async fn check_bytes(client: &Client, model: &ImageModel, image: &Image<Client>) -> Result<(), String> {
    let start = client.world().now.get();
    let read = image.read(0, BLOCKS_MAX * BLOCK).await;
    let bytes = read.map_err(|errno| format!("{} cannot be read: {errno}", model.name))?;
    model.check(&(start..=start), 0, &bytes)
}
