//! Volumes and their snapshots: `volumes/volume-<id>@snapshot-<id>`.

use super::{At, CLONE_SNAP, Fail, GIB, build, open, open_at, pool, remove_snap, with};
use cloud_core::volume::Origin;
use rados_core::{Host, Pool};
use rbd_core::{Create, Image, directory};
use types::Errno;
use types::rbd::protection;

/// An image's name.
pub fn name(volume: &str) -> String {
    format!("volume-{volume}")
}
/// A snapshot's name.
pub fn snap_name(snapshot: &str) -> String {
    format!("snapshot-{snapshot}")
}
/// The snapshot that images are cloned from.
pub const IMAGE_SNAP: &str = "snap";

/// Takes a snapshot that can be cloned. One that is there is taken.
pub async fn take<R: Host>(image: &Image<R>, snap: &str) -> Result<(), Fail> {
    match image.snap_create(snap).await {
        Ok(()) | Err(Errno::EEXIST) => {}
        Err(e) => return Err(e).at(snap),
    }
    if image.header().user_snap(snap).is_ok_and(|s| s.protection == protection::PROTECTED) {
        return Ok(());
    }
    match image.snap_protect(snap).await {
        Ok(()) | Err(Errno::EBUSY) => Ok(()),
        Err(e) => Err(e).at(snap),
    }
}

/// Makes a clone, and makes it as large as it shall be.
pub async fn clone<R: Host>(
    from: &Image<R>,
    snap: &str,
    to: &Pool<R>,
    name: &str,
    size: u64,
) -> Result<(), Fail> {
    let how = Create::default();
    match from.clone_to(snap, to, name, &how, 2).await {
        // (The article's user may read images, but not enter itself there. The older kind needs no more.)
        Err(Errno::EPERM | Errno::EACCES) => from.clone_to(snap, to, name, &how, 1).await.at(name)?,
        done => done.at(name)?,
    }
    let clone = open(to, name).await?;
    with(clone, async |clone: &Image<R>| clone.resize(size, false, |_, _| ()).await.at(name)).await
}

/// Makes a volume. Bytes of others are shared, never copied.
pub async fn create<R: Host>(rados: &R, volume: &str, size: u64, origin: &Origin) -> Result<(), Fail> {
    let (volumes, bytes) = (pool(rados, "volumes").await?, size * GIB);
    let make = async |new: &str| match origin {
        Origin::Nothing => {
            directory::create(&volumes, new, bytes, &Create::default()).await.at(new)?;
            Ok(())
        }
        Origin::Image(id) => {
            let image = open_at(&pool(rados, "images").await?, id, IMAGE_SNAP).await?;
            with(image, async |image: &Image<R>| clone(image, IMAGE_SNAP, &volumes, new, bytes).await).await
        }
        Origin::Snapshot { snapshot, volume } => {
            let snap = snap_name(snapshot);
            let source = open_at(&volumes, &name(volume), &snap).await?;
            with(source, async |source: &Image<R>| clone(source, &snap, &volumes, new, bytes).await).await
        }
        Origin::Volume(id) => {
            let snap = format!("{}{CLONE_SNAP}", name(volume));
            let source = open(&volumes, &name(id)).await?;
            with(source, async |source: &Image<R>| {
                take(source, &snap).await?;
                clone(source, &snap, &volumes, new, bytes).await
            })
            .await
        }
    };
    build(&volumes, &name(volume), make).await
}

async fn change<R: Host>(
    rados: &R,
    volume: &str,
    work: impl AsyncFnOnce(&Image<R>) -> Result<(), Fail>,
) -> Result<(), Fail> {
    with(open(&pool(rados, "volumes").await?, &name(volume)).await?, work).await
}

/// Makes a volume larger.
pub async fn extend<R: Host>(rados: &R, volume: &str, size: u64) -> Result<(), Fail> {
    let grow = async |image: &Image<R>| {
        if image.size() >= size * GIB {
            return Ok(());
        }
        image.resize(size * GIB, false, |_, _| ()).await.at("extending the volume")
    };
    change(rados, volume, grow).await
}
/// Makes a volume as it was in a snapshot.
pub async fn revert<R: Host>(rados: &R, volume: &str, snapshot: &str) -> Result<(), Fail> {
    let back = async |image: &Image<R>| {
        image.snap_rollback(&snap_name(snapshot), |_, _| ()).await.at("going back to the snapshot")
    };
    change(rados, volume, back).await
}
/// Takes a snapshot of a volume.
pub async fn snapshot<R: Host>(rados: &R, volume: &str, snapshot: &str) -> Result<(), Fail> {
    change(rados, volume, async |image: &Image<R>| take(image, &snap_name(snapshot)).await).await
}
/// Removes a snapshot. Volumes that were made of it keep what they share.
pub async fn unsnapshot<R: Host>(rados: &R, volume: &str, snapshot: &str) -> Result<(), Fail> {
    let gone =
        change(rados, volume, async |image: &Image<R>| remove_snap(image, &snap_name(snapshot)).await).await;
    match gone {
        // (Without its volume there is no snapshot.)
        Err(Fail { again: false, .. }) => Ok(()),
        gone => gone,
    }
}
