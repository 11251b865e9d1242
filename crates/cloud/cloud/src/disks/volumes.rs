//! Volumes and their snapshots: `volumes/volume-<id>@snapshot-<id>`.

use super::unpack::unpack;
use super::{At, CLONE_SNAP, Fail, GIB, Stop, build, open, open_at, pool, remove_snap, with};
use cloud_core::volume::Origin;
use diskimage::Format;
use rados_core::{Host, Pool};
use rbd_core::{Create, Image, directory};
use types::rbd::{feature, protection};
use types::{Errno, SnapId};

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
/// A disk with so many ancestors is copied, not cloned: each of them makes reads slower.
const DEPTH_MAX: usize = 6;

/// Takes a snapshot that can be cloned, unless it is there.
pub async fn take<R: Host>(image: &Image<R>, snap: &str) -> Result<(), Fail> {
    if image.header().user_snap(snap).is_ok_and(|s| s.protection == protection::PROTECTED) {
        return Ok(());
    }
    // (One that is not protected yet may lack its object map.)
    remove_snap(image, snap).await?;
    image.snap_create(snap).await.at(snap)?;
    image.snap_protect(snap).await.at(snap)
}

/// Makes a disk of an image. `packing` is the format of a file that is not the disk itself.
pub async fn of_image<R: Host>(
    id: &str,
    packing: Option<&str>,
    to: &Pool<R>,
    name: &str,
    size: u64,
    stop: &Stop,
) -> Result<(), Fail> {
    let format = packing.map(str::parse::<Format>).transpose().map_err(|e| Fail::never(e.to_string()))?;
    let file = open_at(&pool(&to.rados, "images").await?, id, IMAGE_SNAP).await?;
    with(file, async |file: &Image<R>| match format {
        Some(format) => unpack(file, format, to, name, size, stop).await,
        None => clone(file, IMAGE_SNAP, to, name, size, stop).await,
    })
    .await
}

/// True when disks that are made of this one share its bytes.
fn is_shared<R: Host>(from: &Image<R>) -> bool {
    from.size() > 0 && std::iter::successors(from.parent(), Image::parent).count() < DEPTH_MAX
}

/// Makes a clone of an open snapshot, and makes it as large as it shall be.
async fn clone<R: Host>(
    from: &Image<R>,
    snap: &str,
    to: &Pool<R>,
    name: &str,
    size: u64,
    stop: &Stop,
) -> Result<(), Fail> {
    if !is_shared(from) {
        return unpack(from, Format::Raw, to, name, size, stop).await;
    }
    let how = Create::default();
    match from.clone_to(snap, to, name, &how, 2).await {
        // (Some users may read images, but not enter itself there. The older kind needs no more.)
        Err(Errno::EPERM | Errno::EACCES) => from.clone_to(snap, to, name, &how, 1).await.at(name)?,
        done => done.at(name)?,
    }
    let clone = open(to, name).await?;
    with(clone, async |clone: &Image<R>| clone.resize(size, false, |_, _| ()).await.at(name)).await
}

/// Makes a volume. Bytes of others are shared where that is possible.
pub async fn create<R: Host>(
    rados: &R,
    volume: &str,
    size: u64,
    origin: &Origin,
    stop: &Stop,
) -> Result<(), Fail> {
    let (volumes, bytes) = (pool(rados, "volumes").await?, size * GIB);
    let of_snapshot = async |source: &str, snap: &str, new: &str| {
        let source = open_at(&volumes, &name(source), snap).await?;
        with(source, async |source: &Image<R>| clone(source, snap, &volumes, new, bytes, stop).await).await
    };
    let make = async |new: &str| match origin {
        Origin::Nothing => {
            directory::create(&volumes, new, bytes, &Create::default()).await.at(new)?;
            Ok(())
        }
        Origin::Image(id) => of_image(id, None, &volumes, new, bytes, stop).await,
        Origin::Packed { image, format } => of_image(image, Some(format), &volumes, new, bytes, stop).await,
        Origin::Snapshot { snapshot, volume } => of_snapshot(volume, &snap_name(snapshot), new).await,
        Origin::Volume(id) => {
            let snap = format!("{}{CLONE_SNAP}", name(volume));
            let source = open(&volumes, &name(id)).await?;
            with(source, async |source: &Image<R>| {
                take(source, &snap).await?;
                let made = of_snapshot(id, &snap, new).await;
                if is_shared(source) { made } else { made.and(remove_snap(source, &snap).await) }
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

/// Turns off the features that need a single writer, as Cinder does for `multiattach`, or on again.
pub async fn share<R: Host>(rados: &R, volume: &str, shared: bool) -> Result<(), Fail> {
    const SINGLE_WRITER: u64 = feature::EXCLUSIVE_LOCK | feature::OBJECT_MAP | feature::FAST_DIFF;
    const WHAT: &str = "changing the volume's features";
    let update = async |image: &Image<R>| {
        let features = image.header().features;
        let wrong = SINGLE_WRITER & if shared { features } else { !features };
        if wrong != 0 {
            image.update_features(wrong, !shared).await.at(WHAT)?;
        }
        if shared { Ok(()) } else { image.rebuild_object_map(SnapId::HEAD, |_, _| ()).await.at(WHAT) }
    };
    change(rados, volume, update).await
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
