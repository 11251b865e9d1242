//! The holders of an image, as far as RADOS shows them, and the commands that they stop
//! (`docs/design/holders.md`).

use crate::header::Header;
use crate::mirror::pool as mirroring;
use crate::names;
use crate::notify::{NOTIFY, News};
pub use image_holders::{Command, Holder};
use messages::OsdFlags;
use rados_core::pool::key_set;
use rados_core::{Op, Pool, Rados, op};
use types::rbd::{feature, snap_ns};
use types::{Errno, PoolId};

/// An xattr of a header, with the name of the image's iSCSI export.
pub const EXPORT_MARK: &[u8] = b"loligo.iscsi_export";
/// The pool of iSCSI exports, unless the operator has chosen another.
pub const EXPORTS_POOL: &str = "iscsi";
/// The object in that pool whose omap has all exports.
pub const EXPORTS_OBJECT: &str = "iscsi_exports";
/// The tag of RBD's own exclusive lock. Others are set by `rbd lock add`.
const INTERNAL_LOCK: &[u8] = b"internal";

/// The key in [`EXPORTS_OBJECT`] that leads from an image to its export.
pub fn export_key(pool: PoolId, id: &str, namespace: &str) -> String {
    format!("image {} {id} {namespace}", pool.0)
}

/// Whether `holder` holds the image that has this id and this header.
pub async fn holds<R: Rados>(
    holder: Holder,
    pool: &Pool<R>,
    id: &str,
    header: &Header,
) -> Result<bool, Errno> {
    use Holder::*;

    Ok(match holder {
        Migration => header.migration.is_some(),
        MirrorPrimary => header.has(feature::NON_PRIMARY),
        // Mirroring by a journal takes no snapshots, and the header does not show it.
        MirrorCopy if header.has(feature::JOURNALING) => mirroring::image(pool, id).await?.is_some(),
        MirrorCopy => has_mirror_snaps(header),
        Lock => !header.lock.lockers.is_empty() && header.lock.tag != INTERNAL_LOCK,
        ManualExport => is_exported(pool, id).await?,
        Watcher => !users(pool, id).await?.is_empty(),
        // They read without a watch.
        Download | StoreBackup => false,
        // The cloud has asked its records before it gave the job.
        Guest | Attachment | Reservation | Export | ExportChange | Upload | Copy | Backup | NewSnapshot
        | SnapshotReader | SnapshotRemoval | Overwrite | Move | Restore => false,
    })
}

/// True for an image that is mirrored by snapshots.
pub fn has_mirror_snaps(header: &Header) -> bool {
    header.snaps.values().any(|snap| snap.info.namespace.kind == snap_ns::MIRROR)
}

/// The global ids of the clients that watch an image. Mirror daemons do not count.
pub(crate) async fn users<R: Rados>(pool: &Pool<R>, id: &str) -> Result<Vec<u64>, Errno> {
    let mut watchers = pool.watchers(names::header(id)).await?;
    if !watchers.is_empty() {
        let daemons = mirroring::daemons(pool).await?;
        watchers.retain(|watcher| !daemons.contains(&watcher.name));
    }
    Ok(watchers.iter().map(|watcher| watcher.name.num as u64).collect())
}

/// True if another client has the image open, and answers. One that has died keeps its watch for a while.
pub async fn has_live_user<R: Rados>(pool: &Pool<R>, id: &str) -> Result<bool, Errno> {
    let users = users(pool, id).await?;
    if users.is_empty() {
        return Ok(false);
    }

    let (_, answers) = pool.notify(names::header(id), News::HeaderUpdated.write(), NOTIFY).await;
    Ok(answers.replies.keys().any(|(gid, _)| users.contains(gid) && *gid != pool.rados.global_id()))
}

/// True if the image with this id has an iSCSI export, as far as this client can tell.
pub async fn is_exported<R: Rados>(pool: &Pool<R>, id: &str) -> Result<bool, Errno> {
    match pool.get_xattr(names::header(id), EXPORT_MARK).await {
        Err(Errno::ENODATA) => {}
        mark => return mark.map(|_| true),
    }

    // The cloud's exports have no mark, nor have those of releases up to 0.5.
    let Some(exports) = pool.rados.map().pool_by_name(EXPORTS_POOL) else { return Ok(false) };
    let key = export_key(pool.id, id, &String::from_utf8_lossy(&pool.nspace));
    let read = Op::read().omap_get_by_keys(&key_set([key.as_str()]));
    match Pool::new(pool.rados.clone(), exports).operate(EXPORTS_OBJECT, read).await {
        Err(Errno::ENOENT | Errno::EPERM | Errno::EACCES) => Ok(false),
        found => Ok(!op::pairs(&found?.output(0))?.is_empty()),
    }
}

/// The first holder that stops a command. This client's own handles and locks do not count, and nothing
/// holds an image that has no header.
pub async fn find<R: Rados>(pool: &Pool<R>, id: &str, command: Command) -> Result<Option<Holder>, Errno> {
    find_among(pool, id, |holder| command.is_refused_by(holder)).await
}

async fn find_among<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    is_wanted: impl Fn(Holder) -> bool,
) -> Result<Option<Holder>, Errno> {
    let me = pool.rados.global_id();
    let search = async {
        let mut header = Header::load(pool, id, true).await?;
        header.lock.lockers.retain(|locker, _| locker.entity.num as u64 != me);

        for holder in Holder::ALL.iter().copied().filter(|holder| is_wanted(*holder)) {
            let is_held = match holder {
                Holder::Watcher => users(pool, id).await?.iter().any(|user| *user != me),
                _ => holds(holder, pool, id, &header).await?,
            };
            if is_held {
                return Ok(Some(holder));
            }
        }
        Ok(None)
    };

    match search.await {
        Err(Errno::ENOENT) => Ok(None),
        found => found,
    }
}

/// The errno of a command that this holder stops.
pub fn errno(holder: Holder) -> Errno {
    if holder == Holder::MirrorPrimary { Errno::EROFS } else { Errno::EBUSY }
}

/// Fails if a holder stops a program's call. Watchers are left to the call itself: librbd lets a program
/// roll back or trash an image that its other processes have open.
pub async fn check<R: Rados>(pool: &Pool<R>, id: &str, command: Command) -> Result<(), Errno> {
    let is_wanted = |holder| holder != Holder::Watcher && command.is_refused_by(holder);
    find_among(pool, id, is_wanted).await?.map_or(Ok(()), |holder| Err(errno(holder)))
}

/// A key of the trash's omap. While it exists, loligo's OSDs refuse to move the image there. That also stops
/// `rm` and `trash mv` of Ceph's `rbd`, which knows no other holder than a watcher.
fn hold_key(id: &str) -> String {
    format!("loligo_hold_{id}")
}

/// Keeps all clients that do not ask for holders from removing an image.
pub async fn hold<R: Rados>(pool: &Pool<R>, id: &str) -> Result<(), Errno> {
    let set = Op::write().omap_set(&[(hold_key(id).into(), Default::default())].into());
    pool.operate(names::TRASH, set.with_flags(OsdFlags::FULL_TRY)).await.map(drop)
}

/// Ends a [`hold`], if there is one.
pub async fn release<R: Rados>(pool: &Pool<R>, id: &str) -> Result<(), Errno> {
    let remove = Op::write().omap_remove(&key_set([hold_key(id).as_str()]));
    match pool.operate(names::TRASH, remove.with_flags(OsdFlags::FULL_TRY)).await {
        Err(Errno::ENOENT) => Ok(()),
        removed => removed.map(drop),
    }
}
