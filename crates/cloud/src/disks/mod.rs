//! Disks in RBD: what the records of images and volumes want there.
//!
//! Names and shapes are those that Glance, Cinder and its backup service give, so that stock's services go on
//! with what we leave, and we with theirs. The work is written over [`Host`] like the images themselves.
//!
//! Every function can be called again after it broke off anywhere. An image is made under another name, and
//! gets its own when it is whole ([`build`]).

pub mod backups;
pub mod files;
pub mod servers;
pub mod volumes;

use rados_core::{Host, Pool};
use rbd_core::{Image, Open, directory, header, names};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use types::rbd::{protection, snap_ns};
use types::{Errno, SnapId};

/// Bytes of a GiB.
pub const GIB: u64 = 1 << 30;
/// Behind the name of an image that is being made.
const NEW: &str = ".new";
/// Behind the name of an image that waits until nobody shares its bytes. Cinder has the same word.
const DELETED: &str = ".deleted";
/// Behind the name of a snapshot that exists for one clone.
const CLONE_SNAP: &str = ".clone_snap";

/// Why some work did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fail {
    /// For users.
    pub why: String,
    /// It may succeed later.
    pub again: bool,
}
impl Fail {
    /// It may come right by itself.
    pub fn later(why: impl Into<String>) -> Fail {
        Fail { why: why.into(), again: true }
    }
    /// It never will.
    pub fn never(why: impl Into<String>) -> Fail {
        Fail { why: why.into(), again: false }
    }
}

/// Says what was done when an error came.
pub trait At<T> {
    /// The reason for users: what was done, and the error.
    fn at(self, what: &str) -> Result<T, Fail>;
}
impl<T> At<T> for Result<T, Errno> {
    fn at(self, what: &str) -> Result<T, Fail> {
        self.map_err(|e| match e {
            Errno::EPERM | Errno::EACCES => {
                Fail::later(format!("{what}: the cloud's user has no right to do this in the Ceph cluster"))
            }
            e => Fail::later(format!("{what}: {e}")),
        })
    }
}

/// Tells long work that nobody wants it any more.
#[derive(Clone, Debug, Default)]
pub struct Stop(Arc<AtomicBool>);
impl Stop {
    /// The work shall end.
    pub fn stop(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
    /// An error if it shall.
    pub fn check(&self) -> Result<(), Errno> {
        if self.0.load(Ordering::Relaxed) { Err(Errno::ESHUTDOWN) } else { Ok(()) }
    }
}

/// One of the cluster's pools.
pub async fn pool<R: Host>(rados: &R, name: &str) -> Result<Pool<R>, Fail> {
    match Pool::open(rados.clone(), name).await {
        Err(Errno::ENOENT) => Err(Fail::later(format!("the Ceph cluster has no pool {name}"))),
        pool => pool.at(name),
    }
}

/// The id of an image, be it only half there.
async fn id<R: Host>(pool: &Pool<R>, name: &str) -> Result<Option<String>, Errno> {
    match directory::id_of(pool, name).await {
        Err(Errno::ENOENT) => {}
        id => return id.map(Some),
    }
    // (Whoever made or removed it may have come no further than to the directory.)
    match pool.call(names::DIRECTORY, "rbd", "dir_get_id", &header::input(|e| e.put(name))).await {
        Ok(id) => denc::from_bytes(&id).map(Some).map_err(|_| Errno::EIO),
        Err(Errno::ENOENT) => Ok(None),
        Err(e) => Err(e),
    }
}

/// True when there is a whole image of this name.
pub async fn is_there<R: Host>(pool: &Pool<R>, name: &str) -> Result<bool, Errno> {
    let Some(id) = id(pool, name).await? else { return Ok(false) };
    match directory::name_of(pool, &id).await {
        Ok(listed) if listed == name => Ok(true),
        // Its last renaming broke off: the directory has the old name still.
        Ok(_) => {
            pool.remove(names::id(name)).await?;
            Ok(false)
        }
        Err(Errno::ENOENT) => Ok(false),
        Err(e) => Err(e),
    }
}

/// Makes an image, if there is none of this name. `make` gets the name that it has meanwhile.
pub async fn build<R: Host>(
    pool: &Pool<R>,
    name: &str,
    make: impl AsyncFnOnce(&str) -> Result<(), Fail>,
) -> Result<(), Fail> {
    if is_there(pool, name).await.at(name)? {
        return Ok(());
    }
    let new = format!("{name}{NEW}");
    remove(pool, &new).await?;
    make(&new).await?;
    directory::rename(pool, &new, name).await.at(name)
}

/// Opens an image to change it. Whoever opens one closes it.
pub async fn open<R: Host>(pool: &Pool<R>, name: &str) -> Result<Image<R>, Fail> {
    match Image::open(pool, name, &Open::default()).await {
        Err(Errno::ENOENT) => Err(Fail::never(format!("image {name} is not there"))),
        image => image.at(name),
    }
}
/// Opens a snapshot to read it.
pub async fn open_at<R: Host>(pool: &Pool<R>, name: &str, snap: &str) -> Result<Image<R>, Fail> {
    let how = Open { snap: Some(snap.to_owned()), read_only: true, ..Open::default() };
    match Image::open(pool, name, &how).await {
        Err(Errno::ENOENT) => Err(Fail::never(format!("image {name} has no snapshot {snap}"))),
        image => image.at(name),
    }
}
/// Does something with an open image, and closes it.
pub async fn with<R: Host, T>(
    image: Image<R>,
    work: impl AsyncFnOnce(&Image<R>) -> Result<T, Fail>,
) -> Result<T, Fail> {
    let done = work(&image).await;
    let closed = image.close().await.at("closing an image");
    let done = done?;
    closed.map(|()| done)
}

/// Removes a user's snapshot. Clones of it keep what they share.
pub async fn remove_snap<R: Host>(image: &Image<R>, name: &str) -> Result<(), Fail> {
    image.refresh().await.at(name)?;
    let Ok(snap) = image.header().user_snap(name).cloned() else { return Ok(()) };
    if snap.protection != protection::UNPROTECTED {
        match image.snap_unprotect(name).await {
            Err(Errno::EBUSY) => {
                // (Clones of the first kind hold it: made by clients or for clusters older than mimic.)
                return Err(Fail::later(format!(
                    "snapshot {name} has clones of the old kind; it goes with the last"
                )));
            }
            Err(Errno::EINVAL) | Ok(()) => {}
            Err(e) => return Err(e).at(name),
        }
    }
    match image.snap_remove(snap.info.id).await {
        Err(Errno::ENOENT) | Ok(()) => Ok(()),
        Err(e) => Err(e).at(name),
    }
}

/// The snapshot that a clone was made of, if it exists for this clone alone.
struct Origin<R: Host> {
    pool: Pool<R>,
    image: String,
    snap: SnapId,
}
fn origin<R: Host>(image: &Image<R>) -> Option<Origin<R>> {
    let parent = image.parent()?;
    let header = parent.header();
    let name = &header.snap(parent.snap()).ok()?.info.name;
    name.ends_with(CLONE_SNAP).then(|| Origin {
        pool: parent.pool().clone(),
        image: parent.id().to_owned(),
        snap: parent.snap(),
    })
}

/// Removes an image with its snapshots. Clones keep what they share: then the image stays in the trash, until
/// [`sweep`] finds it alone.
pub async fn remove<R: Host>(pool: &Pool<R>, name: &str) -> Result<(), Fail> {
    let trashed = format!("{name}{DELETED}");
    if is_there(pool, &trashed).await.at(name)? {
        return directory::trash_move(pool, &trashed, Duration::ZERO).await.at(name);
    }
    let Some(id) = id(pool, name).await.at(name)? else { return Ok(()) };
    let mut of = None;
    match Image::open_id(pool, &id, &Open::default()).await {
        Ok(image) => {
            let strip = async |image: &Image<R>| {
                for snap in image.snaps().await.at(name)? {
                    if snap.info.namespace.kind == snap_ns::USER {
                        remove_snap(image, &snap.info.name).await?;
                    }
                }
                Ok::<_, Fail>(origin(image))
            };
            of = with(image, strip).await?;
        }
        // (Half of it is there.)
        Err(Errno::ENOENT) => {}
        Err(e) => return Err(e).at(name),
    }
    match directory::remove_image(pool, name, &id, |_, _| ()).await {
        Ok(()) | Err(Errno::ENOENT) => {}
        Err(Errno::ENOTEMPTY) => {
            directory::rename(pool, name, &trashed).await.at(name)?;
            return directory::trash_move(pool, &trashed, Duration::ZERO).await.at(name);
        }
        Err(Errno::EBUSY) => return Err(Fail::later(format!("somebody has image {name} open"))),
        Err(e) => return Err(e).at(name),
    }
    match of {
        Some(of) => forget_origin(&of).await,
        None => Ok(()),
    }
}
async fn forget_origin<R: Host>(of: &Origin<R>) -> Result<(), Fail> {
    match Image::open_id(&of.pool, &of.image, &Open::default()).await {
        Ok(parent) => {
            with(parent, async |parent: &Image<R>| {
                let name = parent.header().snap(of.snap).ok().map(|s| s.info.name.clone());
                match name {
                    Some(name) => remove_snap(parent, &name).await,
                    None => Ok(()),
                }
            })
            .await
        }
        Err(Errno::ENOENT) => Ok(()),
        Err(e) => Err(e).at("the volume that this one was made of"),
    }
}

/// Removes for good what [`remove`] left in a pool's trash, and nobody shares any more.
pub async fn sweep<R: Host>(pool: &Pool<R>, stop: &Stop) -> Result<(), Fail> {
    for (id, entry) in directory::trash(pool).await.at("the trash")? {
        if !entry.name.ends_with(DELETED) {
            continue;
        }
        stop.check().at("the trash")?;
        match directory::trash_remove(pool, &id, false, |_, _| stop.check()).await {
            Ok(()) => tracing::info!("{} is gone: nobody shares its bytes any more", entry.name),
            // (It has clones, or somebody reads it.)
            Err(Errno::ENOTEMPTY | Errno::EBUSY | Errno::ENOENT | Errno::EPERM) => {}
            Err(e) => tracing::warn!("{} stays in the trash: {e}", entry.name),
        }
    }
    Ok(())
}
