//! Disks in RBD: what the records of images and volumes want there.
//!
//! Names and shapes are those that Glance, Cinder and its backup service give, so that stock's services go on
//! with what we leave, and we with theirs. The work is written over [`Host`] like the images themselves.
//!
//! Every function can be called again after it broke off anywhere. An image is made under another name, and
//! gets its own when it is whole ([`build`], [`overwrite`]). A removed image goes to the trash at once
//! ([`remove`]), and from there when nobody needs its bytes ([`trash`]).

pub mod backups;
mod budget;
mod encryption;
pub mod exports;
pub mod fence;
pub mod files;
pub mod foreign_snapshots;
mod former;
pub mod holders;
pub mod hosts;
pub mod identity;
pub mod intake;
mod lookup;
pub mod manage;
mod mkfs;
pub mod moves;
pub mod overwrite;
mod retention;
pub mod revert;
pub mod rights;
pub mod server_snapshots;
pub mod servers;
pub mod trash;
mod unpack;
pub mod volumes;

use cloud_core::volume::is_reusable_name;
use messages::OsdFlags;
use rados_core::{Host, Pool};
use rbd_core::{Create, Header, Image, Open, directory, header, names, overrides};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use types::pool::flag;
use types::rbd::protection;
use types::{Errno, SnapId};

/// Bytes of a GiB.
pub const GIB: u64 = 1 << 30;
/// Behind the name of an image that waits until nobody shares its bytes. Cinder has the same suffix.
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
    /// Ceph has not permitted it. [`rights`] finds out why.
    pub is_denied: bool,
}

impl Fail {
    /// It may come right by itself.
    pub fn later(why: impl Into<String>) -> Fail {
        Fail { why: why.into(), again: true, is_denied: false }
    }

    /// It never will.
    pub fn never(why: impl Into<String>) -> Fail {
        Fail { why: why.into(), again: false, is_denied: false }
    }
}

impl From<tokio::task::JoinError> for Fail {
    fn from(e: tokio::task::JoinError) -> Fail {
        Fail::later(e.to_string())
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
            Errno::EPERM | Errno::EACCES => Fail {
                is_denied: true,
                ..Fail::later(format!("{what}: the Ceph cluster does not permit it"))
            },
            Errno::ENOSPC => Fail::later(format!("{what}: the Ceph cluster is full")),
            Errno::EDQUOT => {
                Fail::later(format!("{what}: the pool in the Ceph cluster has reached its quota"))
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

/// Opens a pool so that no request waits for space: what needs none is done, and the rest fails.
///
/// Work that waited would keep its place among the jobs, and its disk from being deleted.
async fn open_pool<R: Host>(rados: R, name: &str) -> Result<Pool<R>, Errno> {
    Ok(Pool { flags: OsdFlags::FULL_TRY, ..Pool::open(rados, name).await? })
}

/// The pool for steps that must succeed even when it has reached its quota.
fn forced<R: Host>(pool: &Pool<R>) -> Pool<R> {
    Pool { flags: pool.flags | OsdFlags::FULL_FORCE, ..pool.clone() }
}

/// One of the cluster's pools.
pub async fn pool<R: Host>(rados: &R, name: &str) -> Result<Pool<R>, Fail> {
    match open_pool(rados.clone(), name).await {
        Err(Errno::ENOENT) => Err(Fail::later(format!("the Ceph cluster has no pool {name}"))),
        pool => pool.at(name),
    }
}

/// The pool that gets the data of new images in `images`, if `rbd_default_data_pool` names one. As with
/// librbd, the pool's own option goes before the client's.
pub async fn data_pool<R: Host>(images: &Pool<R>) -> Result<Option<Pool<R>>, Fail> {
    const OPTION: &str = "rbd_default_data_pool";
    let own = overrides::of_pool(images).await.at("the pool's options")?.remove(OPTION);
    let name = own.unwrap_or_else(|| images.rados.option(OPTION));
    if name.is_empty() {
        return Ok(None);
    }

    let data = pool(&images.rados, &name).await?;
    if data.rados.map().pool(data.id).is_some_and(|p| p.is_erasure() && !p.has_flag(flag::EC_OVERWRITES)) {
        return Err(Fail::later(format!("the data pool {name} needs allow_ec_overwrites")));
    }

    Ok(Some(data))
}

/// How an image is made in a pool, unless the caller knows better.
async fn defaults<R: Host>(images: &Pool<R>) -> Result<Create, Fail> {
    Ok(Create { data_pool: data_pool(images).await?.map(|data| data.id), ..Create::default() })
}

/// The id of an image, be it half there. The directory says it: an image enters it first, leaves it last,
/// and changes its name there in one step.
async fn id<R: Host>(pool: &Pool<R>, name: &str) -> Result<Option<String>, Errno> {
    match pool.call(names::DIRECTORY, "rbd", "dir_get_id", &header::input(|e| e.put(name))).await {
        Ok(id) => denc::from_bytes(&id).map(Some).map_err(|_| Errno::EIO),
        Err(Errno::ENOENT) => Ok(None),
        Err(e) => Err(e),
    }
}

/// The same for a disk's own name, which a migration may have taken for a while.
async fn find_id<R: Host>(pool: &Pool<R>, name: &str) -> Result<Option<String>, Fail> {
    lookup::find(pool, name, async || id(pool, name).await?.ok_or(Errno::ENOENT)).await
}

/// The image that [`overwrite`] fills beside a disk. A disk has one job at a time, so one name serves, and
/// a successor finds the staging image by it.
fn staging_name(name: &str) -> String {
    backup_core::swap::staging_name(name, 0)
}

/// The name of an image while [`build`] makes it. Beside an imported image, `NAME.new` may be anybody's.
fn unfinished_name(name: &str) -> String {
    if is_reusable_name(name) { format!("{name}.loligo-new") } else { format!("{name}.new") }
}

/// Makes an image, if there is none of this name. `make` gets the name that it has meanwhile.
pub async fn build<R: Host>(
    pool: &Pool<R>,
    name: &str,
    make: impl AsyncFnOnce(&str) -> Result<(), Fail>,
) -> Result<(), Fail> {
    let new = unfinished_name(name);
    discard(pool, &new).await?;
    if find_id(pool, name).await?.is_some() {
        return Ok(());
    }

    forget_name(pool, name).await?;
    if let Err(fail) = make(&new).await {
        return discard(pool, &new).await.and(Err(fail));
    }

    directory::rename(pool, &new, name).await.at(name)
}

/// Puts the whole staging image of a restore in the place of an image. The former waits in the trash until
/// its time is over. A failure that cannot come right has changed nothing.
pub async fn replace(
    pool: &Pool<rados::Local>,
    name: &str,
    staging: &str,
    staging_id: &str,
) -> Result<(), Fail> {
    match backup::replace::replace(pool, name, staging, staging_id, &format!("{name}{DELETED}")).await {
        Ok(()) => Ok(()),
        Err(backup::replace::Error::Refused(why)) => Err(Fail::never(why)),
        Err(backup::replace::Error::Failed(e)) => Err(e).at(name),
    }
}

/// Opens an image to change it. Whoever opens one closes it.
pub async fn open<R: Host>(pool: &Pool<R>, name: &str) -> Result<Image<R>, Fail> {
    lookup::require(pool, name, async || Image::open(pool, name, &Open::default()).await).await
}

/// The same for an image that may be gone.
async fn open_if_exists<R: Host>(pool: &Pool<R>, name: &str) -> Result<Option<Image<R>>, Fail> {
    lookup::find(pool, name, async || Image::open(pool, name, &Open::default()).await).await
}

async fn header_of<R: Host>(pool: &Pool<R>, name: &str) -> Result<Header, Errno> {
    Header::load(pool, &directory::id_of(pool, name).await?, true).await
}

/// An image's header. Unlike [`open`], this works for an image that cannot be written.
async fn load_header<R: Host>(pool: &Pool<R>, name: &str) -> Result<Header, Fail> {
    lookup::require(pool, name, async || header_of(pool, name).await).await
}

/// Fails if no image has this name.
pub async fn check_exists<R: Host>(pool: &Pool<R>, name: &str) -> Result<(), Fail> {
    lookup::require(pool, name, async || directory::id_of(pool, name).await).await.map(drop)
}

/// False also without the image.
async fn has_snap<R: Host>(pool: &Pool<R>, name: &str, snap: &str) -> Result<bool, Fail> {
    let look = async || header_of(pool, name).await?.user_snap(snap).map(drop);
    Ok(lookup::find(pool, name, look).await?.is_some())
}

/// Opens a snapshot to read it.
pub async fn open_at<R: Host>(pool: &Pool<R>, name: &str, snap: &str) -> Result<Image<R>, Fail> {
    let how = Open { snap: Some(snap.to_owned()), read_only: true, ..Open::default() };
    let image = lookup::find(pool, name, async || Image::open(pool, name, &how).await).await?;
    image.ok_or_else(|| Fail::never(format!("image {name} has no snapshot {snap}")))
}

/// Fails if the snapshot that an image is open at has been removed since. Its reader got zeros, and no error.
async fn check_snap_remains<R: Host>(image: &Image<R>) -> Result<(), Fail> {
    if image.snap() == SnapId::HEAD {
        return Ok(());
    }

    let name = image.name();
    match image.check_remains().await {
        // The next attempt opens it by its name, which may belong to a restored volume by now.
        Err(Errno::ENOENT) => {
            Err(Fail::later(format!("the snapshot of {name} was removed while it was read")))
        }
        checked => checked.at(&name),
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

/// Takes a snapshot of an image that nobody writes to, unless an earlier attempt has. That one may lack its
/// object map, which RBD does without, but it has the right bytes.
async fn ensure_snap<R: Host>(image: &Image<R>, name: &str) -> Result<(), Fail> {
    match image.snap_create(name).await {
        Ok(()) | Err(Errno::EEXIST) => Ok(()),
        // A pool's quota gives the same error.
        Err(Errno::EDQUOT) if is_at_snap_limit(image).await.at(name)? => {
            Err(Fail::never(format!("{name}: the image has as many snapshots as `rbd snap limit` allows")))
        }
        Err(e) => Err(e).at(name),
    }
}

async fn is_at_snap_limit<R: Host>(image: &Image<R>) -> Result<bool, Errno> {
    let limit = image.snap_limit().await?;
    Ok(limit.is_some_and(|limit| image.header().snaps.len() as u64 >= limit))
}

/// Removes a user's snapshot. Clones of it keep what they share.
pub async fn remove_snap<R: Host>(image: &Image<R>, name: &str) -> Result<(), Fail> {
    image.finish_snap_removals().await.at(name)?;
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

/// The same by the image's name. Without its image there is no snapshot.
async fn remove_snap_of<R: Host>(pool: &Pool<R>, name: &str, snap: &str) -> Result<(), Fail> {
    let Some(image) = open_if_exists(pool, name).await? else { return Ok(()) };
    with(image, async |image: &Image<R>| remove_snap(image, snap).await).await
}

/// Removes an image, and what [`build`] or [`overwrite`] may have left of it. Its clones stay whole.
pub async fn remove<R: Host>(pool: &Pool<R>, name: &str) -> Result<(), Fail> {
    remove_leftovers(pool, name).await?;
    discard(pool, name).await
}

async fn remove_leftovers<R: Host>(pool: &Pool<R>, name: &str) -> Result<(), Fail> {
    discard(pool, &unfinished_name(name)).await?;
    discard(pool, &staging_name(name)).await
}

/// Moves an image to the trash, if there is one of this name.
async fn discard<R: Host>(pool: &Pool<R>, name: &str) -> Result<(), Fail> {
    discard_after(pool, name, Duration::ZERO).await
}

/// As [`discard`], but the trash keeps the image for at least this time.
async fn discard_after<R: Host>(pool: &Pool<R>, name: &str, kept: Duration) -> Result<(), Fail> {
    let Some(id) = id(pool, name).await.at(name)? else { return forget_name(pool, name).await };
    move_to_trash(pool, name, &id, name, kept).await
}

/// The trash lists the image as a deleted `disk`.
async fn move_to_trash<R: Host>(
    pool: &Pool<R>,
    name: &str,
    id: &str,
    disk: &str,
    kept: Duration,
) -> Result<(), Fail> {
    // A pool's first deletion makes the object that lists its trash.
    directory::trash_move_as(&forced(pool), name, id, &format!("{disk}{DELETED}"), kept).await.at(name)
}

/// Removes the object of a name that the directory does not have. A renaming that broke off leaves one.
async fn forget_name<R: Host>(pool: &Pool<R>, name: &str) -> Result<(), Fail> {
    // (To look first saves a write.)
    match pool.stat(names::id(name)).await {
        Ok(_) => pool.remove(names::id(name)).await.at(name),
        Err(Errno::ENOENT) => Ok(()),
        Err(e) => Err(e).at(name),
    }
}
