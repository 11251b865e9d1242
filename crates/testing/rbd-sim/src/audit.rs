//! The end of a run: a new client, alone and without faults, reads all that was ever made.

use crate::client::Client;
use crate::handle::read_snapshot;
use crate::migration;
use crate::mirroring::Mirrored;
use crate::model::{BLOCK, BLOCKS_MAX, ImageModel, Model, stamps_in};
use rbd_core::{Image, Open, Snap, directory};
use std::rc::Rc;
use std::time::Duration;
use types::rbd::{feature, snap_ns};
use types::{Errno, SnapId};

pub(crate) async fn audit(client: &Client, all: &Model, mirrored: Option<&Mirrored>) -> Result<(), String> {
    if let Some(mirrored) = mirrored {
        mirrored.audit(client, all).await?;
    }

    let is_reachable = |image: &Rc<ImageModel>| !client.world().is_lost(image.site.get());
    let mut images = all.images.borrow().clone();
    images.retain(is_reachable);
    for (at, image) in images.iter().enumerate().rev() {
        // An image that stays closed fails its audit below.
        let _ = restore(client, image).await;
        migration::finish(client, image, &images[at + 1..]).await?;
    }
    for image in &images {
        client.world().trace(|| format!("AUDIT of {}", image.name));
        audit_image(client, image).await?;
    }

    for clone in all.unfinished_clones.take().into_iter().filter(is_reachable) {
        audit_unfinished(client, &clone).await?;
    }
    Ok(())
}

async fn audit_image(client: &Client, image: &ImageModel) -> Result<(), String> {
    let fail = |what: &str, errno: Errno| format!("{} {what}: {errno}", image.name);

    // An image whose removal has begun may be gone. But one that opens by its name must be whole.
    let opened = match Image::open(&client.pool(image.site.get()), &image.name, &Open::default()).await {
        Err(_) if image.removals.get() > 0 => return Ok(()),
        opened => opened.map_err(|errno| fail("does not open", errno))?,
    };
    let stamps = check_bytes(client, image, &opened).await?;

    // Only the lock's owner goes by the object map.
    if opened.header().has(feature::EXCLUSIVE_LOCK) {
        opened.acquire().await.map_err(|errno| fail("cannot be locked", errno))?;
        if check_bytes(client, image, &opened).await? != stamps {
            return Err(format!("the object map of {} hides some of {stamps:?}", image.name));
        }
    }
    finish_removals(&opened).await.map_err(|errno| fail("keeps a removed snapshot", errno))?;
    adopt_unfinished_snapshots(client, image, &opened);
    check_diffs(client, &opened).await.map_err(|errno| fail("gives no differences", errno))?;
    opened.close().await.map_err(|errno| fail("does not close", errno))?;

    let snapshots = image.snapshots.borrow().clone();
    for snapshot in snapshots {
        match read_snapshot(opened.pool(), image, &snapshot).await {
            Err(Errno::ENOENT) if image.may_lack(&snapshot) => {}
            read => read.map_err(|errno| fail(&format!("has lost its snapshot {}", snapshot.name), errno))?,
        }
    }
    Ok(())
}

/// A snapshot whose creation has failed is absent, or has the bytes of its moment. Without the lock, that
/// moment comes when the writers learn of it, which its dead client has not told them.
fn adopt_unfinished_snapshots(client: &Client, model: &ImageModel, image: &Image<Client>) {
    let world = client.world();
    for (name, start) in model.unfinished_snapshots.take() {
        if let Ok(snap) = image.header().user_snap(&name) {
            let age = world.utime().since(snap.info.timestamp).as_nanos() as u64;
            let end = if model.was_shared.get() { world.now.get() } else { world.now.get() - age };
            model.add_snapshot(name, None, start..=end);
        }
    }
}

/// A clone whose making has failed is whole, or does not open. A removal frees its name.
async fn audit_unfinished(client: &Client, clone: &ImageModel) -> Result<(), String> {
    let fail = |errno: Errno| format!("the unfinished clone {} stays: {errno}", clone.name);
    let pool = client.pool(clone.site.get());
    if let Ok(opened) = Image::open(&pool, &clone.name, &Open::default()).await {
        check_bytes(client, clone, &opened).await?;
        opened.close().await.map_err(fail)?;
    }

    if directory::list(&pool).await.map_err(fail)?.contains_key(&clone.name) {
        directory::remove(&pool, &clone.name, |_, _| ()).await.map_err(fail)?;
    }
    Ok(())
}

async fn finish_removals(image: &Image<Client>) -> Result<(), Errno> {
    image.finish_snap_removals().await?;

    let is_left = |snap: &Snap| snap.info.namespace.kind == snap_ns::TRASH && snap.info.child_count == 0;
    if image.snaps().await?.iter().any(is_left) { Err(Errno::ENOTEMPTY) } else { Ok(()) }
}

/// Repeats what an interrupted way through the trash has left undone.
async fn restore(client: &Client, image: &ImageModel) -> Result<(), Errno> {
    let pool = client.pool(image.site.get());
    if directory::id_of(&pool, &image.name).await.is_ok() {
        return Ok(());
    }

    // A late move leaves the entry of an image that has migrated since.
    for (id, entry) in directory::trash(&pool).await? {
        if entry.name == image.name && directory::trash_restore(&pool, &id, "").await == Err(Errno::EBUSY) {
            directory::trash_move(&pool, &image.name, Duration::ZERO).await?;
            directory::trash_restore(&pool, &id, "").await?;
        }
    }
    Ok(())
}

async fn check_bytes(client: &Client, model: &ImageModel, image: &Image<Client>) -> Result<Vec<u64>, String> {
    let start = client.world().now.get();
    let read = image.read(0, BLOCKS_MAX * BLOCK).await;
    let bytes = read.map_err(|errno| format!("{} cannot be read: {errno}", model.name))?;
    model.check(&(start..=start), 0, &bytes)?;
    Ok(stamps_in(&bytes))
}

/// An incremental backup copies only what `diff` tells, by the objects or by their maps.
async fn check_diffs(client: &Client, image: &Image<Client>) -> Result<(), Errno> {
    let header = image.header();
    let of_users = header.snaps.values().filter(|snap| snap.info.namespace.kind == snap_ns::USER);
    let mut from = SnapId(0);
    let mut before = Vec::new();

    for to in of_users.map(|snap| snap.info.id).chain([SnapId::HEAD]) {
        image.set_snap(to).await?;
        let after = stamps_in(&image.read(0, image.size()).await?);
        before.resize(after.len(), 0);

        for whole_objects in [false, true] {
            let mut restored = before.clone();
            let copy = |range: rbd_core::diff::Changed| {
                for block in (range.offset / BLOCK) as usize..((range.offset + range.length) / BLOCK) as usize
                {
                    restored[block] = if range.exists { after[block] } else { 0 };
                }
                Ok(())
            };
            image.diff_since(|_| Ok(from), 0, image.size(), true, whole_objects, copy).await?;

            if restored != after {
                let diff =
                    format!("the diff of {} from {from} to {to} (whole: {whole_objects})", image.name());
                client.world().fail(format!("{diff} makes {restored:?} of {before:?}, and not {after:?}"));
            }
        }
        from = to;
        before = after;
    }
    Ok(())
}
