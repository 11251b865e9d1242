//! Volumes and their snapshots: `volume-<id>@snapshot-<id>` in their backend's pool.

use super::holders::Action;
use super::overwrite::refill;
use super::unpack::{PIECE, Zeros, changed, unpack};
use super::{
    At, CLONE_SNAP, Fail, Stop, build, defaults, encryption, load_header, open, open_at, remove_snap,
    remove_snap_of, with,
};
use cloud_core::storage::Layout;
use cloud_core::volume::{Content, VolumeKey};
use diskimage::Format;
use rados::Local;
use rados_core::{Host, Pool};
use rbd_core::{Create, Image, directory, sync};
use types::rbd::{feature, protection};
use types::{Errno, SnapId};

pub fn snap_name(snapshot: &str) -> String {
    format!("snapshot-{snapshot}")
}

/// The snapshot that images are cloned from.
pub const IMAGE_SNAP: &str = "snap";
/// A disk with so many ancestors is copied, not cloned: each of them makes reads slower. A higher
/// `rbd_max_clone_depth` raises it.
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

/// An image that is to be made.
pub struct NewImage<'a, R: Host> {
    pub pool: &'a Pool<R>,
    pub name: &'a str,
    pub bytes: u64,
    /// log2 of its objects' size; 0 for its parent's, or the default.
    pub order: u8,
}

impl<R: Host> NewImage<'_, R> {
    /// True if one client reaches both pools, as a clone needs it.
    fn reaches(&self, other: &Pool<R>) -> bool {
        let identity = |pool: &Pool<R>| (pool.rados.map().fsid, pool.rados.global_id());
        identity(self.pool) == identity(other)
    }

    /// Makes it of zeros.
    pub async fn empty(&self) -> Result<(), Fail> {
        let how = Create { order: self.order, ..defaults(self.pool).await? };
        directory::create(self.pool, self.name, self.bytes, &how).await.map(drop).at(self.name)
    }

    /// Makes it a copy of the disk in an open image.
    pub async fn copy(&self, from: &Image<R>, format: Option<Format>, stop: &Stop) -> Result<(), Fail> {
        self.empty().await?;
        with(open(self.pool, self.name).await?, async |to: &Image<R>| {
            unpack(from, format, to, Zeros::Skip, stop).await
        })
        .await
    }

    /// Makes it a clone of an open snapshot.
    async fn clone_of(&self, from: &Image<R>, snap: &str) -> Result<(), Fail> {
        // As in Cinder, its objects are never smaller than its parent's.
        let name = self.name;
        let order = self.order.max(from.header().layout.order());
        let how = Create { order, ..defaults(self.pool).await? };
        match from.clone_to(snap, self.pool, name, &how, 2).await {
            // (Some users may read images, but not enter itself there. The older kind needs no more.)
            Err(Errno::EPERM | Errno::EACCES) => {
                from.clone_to(snap, self.pool, name, &how, 1).await.at(name)?
            }
            done => done.at(name)?,
        }

        let grow = async |clone: &Image<R>| clone.resize(self.bytes, false, |_, _| ()).await.at(name);
        with(open(self.pool, name).await?, grow).await
    }

    /// Makes it of a snapshot of another disk in its pool, and as large as that.
    pub async fn of_disk(&self, disk: &str, snap: &str, stop: &Stop) -> Result<(), Fail> {
        with(open_at(self.pool, disk, snap).await?, async |source: &Image<R>| {
            let new = NewImage { bytes: source.size(), ..*self };
            match is_shallow(source, DEPTH_MAX) {
                true => new.clone_of(source, snap).await,
                false => new.copy(source, None, stop).await,
            }
        })
        .await
    }

    /// Makes it of an image. `packing` is the format of a file that is not the disk itself.
    pub async fn of_image(
        &self,
        images: &Pool<R>,
        id: &str,
        packing: Option<&str>,
        stop: &Stop,
    ) -> Result<(), Fail> {
        let format = format_of(packing)?;
        with(open_at(images, id, IMAGE_SNAP).await?, async |file: &Image<R>| {
            match format.is_none() && self.reaches(images) && is_shallow(file, DEPTH_MAX) {
                true => self.clone_of(file, IMAGE_SNAP).await,
                false => self.copy(file, format, stop).await,
            }
        })
        .await
    }
}

fn format_of(packing: Option<&str>) -> Result<Option<Format>, Fail> {
    packing.map(str::parse::<Format>).transpose().map_err(|e| Fail::never(e.to_string()))
}

/// Writes the disk in an image's file to a volume of zeros, through a new LUKS header if there is a key.
async fn fill<R: Host>(
    volume: &Image<R>,
    file: &Image<R>,
    packing: Option<&str>,
    key: Option<&VolumeKey>,
    stop: &Stop,
) -> Result<(), Fail> {
    let Some(key) = key else { return unpack(file, format_of(packing)?, volume, Zeros::Skip, stop).await };
    encryption::format(volume, key).await?;
    unpack(file, format_of(packing)?, volume, Zeros::Write, stop).await
}

fn ancestors<R: Host>(image: &Image<R>) -> impl Iterator<Item = Image<R>> + use<R> {
    std::iter::successors(image.parent(), Image::parent)
}

fn is_shallow<R: Host>(image: &Image<R>, depth_max: usize) -> bool {
    image.size() > 0 && ancestors(image).count() < depth_max
}

/// What Cinder counts against `rbd_max_clone_depth`: the nearest ancestors that were cloned as volumes.
fn clone_depth<R: Host>(image: &Image<R>) -> usize {
    let is_cloned =
        |at: &Image<R>| at.header().snap(at.snap()).is_ok_and(|s| s.info.name.ends_with(CLONE_SNAP));
    ancestors(image).take_while(is_cloned).count()
}

/// Makes a volume. `from` is the pool of its content, whose bytes it shares where that is possible.
pub async fn create<R: Host>(
    [pool, from]: &[Pool<R>; 2],
    name: &str,
    bytes: u64,
    content: &Content,
    key: Option<&VolumeKey>,
    layout: Layout,
    stop: &Stop,
) -> Result<(), Fail> {
    let depth_max = DEPTH_MAX.max(usize::from(layout.max_clone_depth) + 1);
    build(pool, name, async |new: &str| {
        let new = NewImage { pool, name: new, bytes, order: layout.order };
        // A clone in another pool would tie the two backends together.
        let may_clone =
            |source: &Image<R>| new.reaches(from) && from.id == pool.id && is_shallow(source, depth_max);
        let of_snapshot = async |image: &str, snap: &str, wants_clone: bool| {
            with(open_at(from, image, snap).await?, async |source: &Image<R>| {
                match wants_clone && may_clone(source) {
                    true => new.clone_of(source, snap).await,
                    false => new.copy(source, None, stop).await,
                }
            })
            .await
        };

        match (content, key) {
            (Content::Empty, None) => new.empty().await,
            (Content::Empty, Some(key)) => {
                new.empty().await?;
                change(pool, new.name, async |volume: &Image<R>| encryption::format(volume, key).await).await
            }
            (Content::Image(file, format), None) => {
                new.of_image(from, &file.image, format.as_deref(), stop).await
            }
            (Content::Image(file, format), Some(_)) => {
                new.empty().await?;
                with(open_at(from, &file.image, IMAGE_SNAP).await?, async |file: &Image<R>| {
                    let work =
                        async |volume: &Image<R>| fill(volume, file, format.as_deref(), key, stop).await;
                    change(pool, new.name, work).await
                })
                .await
            }
            // These have the header and the bytes of their source.
            (Content::Snapshot(source, id), _) => {
                of_snapshot(&source.image, &snap_name(id), !layout.flatten_from_snapshot).await
            }
            (Content::Volume(at), _) => {
                let snap = format!("{name}{CLONE_SNAP}");
                change(from, &at.image, async |source: &Image<R>| {
                    take(source, &snap).await?;
                    let is_clone = may_clone(source) && clone_depth(source) < layout.max_clone_depth.into();
                    let made = of_snapshot(&at.image, &snap, is_clone).await;
                    if is_clone { made } else { made.and(remove_snap(source, &snap).await) }
                })
                .await
            }
        }
    })
    .await
}

/// Replaces the bytes of a volume by those of an image. Its snapshots stay.
pub async fn reimage(
    [pool, images]: &[Pool<Local>; 2],
    [name, image]: [&str; 2],
    packing: Option<&str>,
    key: Option<&VolumeKey>,
    stop: &Stop,
) -> Result<(), Fail> {
    const WHAT: &str = "erasing the volume";
    const AT_ONCE: usize = 8;

    with(open_at(images, image, IMAGE_SNAP).await?, async |file: &Image<Local>| {
        refill(pool, name, image, Action::ReimageVolume, async |new_image: &Image<Local>| {
            let erase = async |piece: u64| {
                stop.check()?;
                new_image.write_zeroes(piece * PIECE, PIECE.min(new_image.size() - piece * PIECE)).await
            };
            let pieces = changed(new_image, None).await.at(WHAT)?;
            sync::each(AT_ONCE, pieces, &erase).await.at(WHAT)?;
            fill(new_image, file, packing, key, stop).await
        })
        .await
    })
    .await
}

/// Opens a volume for some work, and closes it.
pub async fn change<R: Host>(
    pool: &Pool<R>,
    volume: &str,
    work: impl AsyncFnOnce(&Image<R>) -> Result<(), Fail>,
) -> Result<(), Fail> {
    with(open(pool, volume).await?, work).await
}

/// Turns off the features that need a single writer, as Cinder does for `multiattach`, or on again.
pub async fn share<R: Host>(pool: &Pool<R>, volume: &str, shared: bool) -> Result<(), Fail> {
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
    change(pool, volume, update).await
}

/// Makes a volume larger.
pub async fn extend<R: Host>(pool: &Pool<R>, volume: &str, bytes: u64) -> Result<(), Fail> {
    // A volume with a journal must settle, too, and cannot be opened for writing.
    if load_header(pool, volume).await?.size >= bytes {
        return Ok(());
    }

    let grow = async |image: &Image<R>| {
        if image.size() >= bytes {
            return Ok(());
        }
        image.resize(bytes, false, |_, _| ()).await.at("extending the volume")
    };
    change(pool, volume, grow).await
}

/// Takes a snapshot of a volume.
pub async fn snapshot<R: Host>(pool: &Pool<R>, volume: &str, snapshot: &str) -> Result<(), Fail> {
    change(pool, volume, async |image: &Image<R>| take(image, &snap_name(snapshot)).await).await
}

/// Removes a snapshot. Volumes that were made of it keep what they share.
pub async fn unsnapshot<R: Host>(pool: &Pool<R>, volume: &str, snapshot: &str) -> Result<(), Fail> {
    remove_snap_of(pool, volume, &snap_name(snapshot)).await
}
