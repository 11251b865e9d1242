//! The holders of an RBD image, as far as RADOS shows them.

use image_holders::Verdict;
pub use image_holders::{Action, Holder};
use rados::{Errno, Pool, Rados};
use rbd::{Header, directory, mirror, names};
use types::rbd::{feature, snap_ns};

/// The tag of RBD's own exclusive lock. Others are set by `rbd lock add`.
const INTERNAL_LOCK: &[u8] = b"internal";

/// A holder that keeps an action from an image.
#[derive(Clone, Copy, Debug)]
pub struct Obstacle {
    pub holder: Holder,
    /// The action is refused. Otherwise it may wait.
    pub is_final: bool,
}

/// What keeps an action from the image of this name. Nothing holds an image that does not exist.
pub async fn obstacle<R: Rados>(
    pool: &Pool<R>,
    name: &str,
    action: Action,
) -> Result<Option<Obstacle>, Errno> {
    let found = async { obstacle_by_id(pool, &directory::id_of(pool, name).await?, action).await };
    match found.await {
        Err(Errno::ENOENT) => Ok(None),
        found => found,
    }
}

/// The same for an RBD id. A watcher is named only if nothing else is in the way.
pub async fn obstacle_by_id<R: Rados>(
    pool: &Pool<R>,
    id: &str,
    action: Action,
) -> Result<Option<Obstacle>, Errno> {
    let header = Header::load(pool, id, true).await?;

    for &holder in Holder::ALL {
        let verdict = action.verdict(holder);
        if verdict != Verdict::Proceed && holds(holder, pool, id, &header).await? {
            return Ok(Some(Obstacle { holder, is_final: verdict == Verdict::Refuse }));
        }
    }
    Ok(None)
}

async fn holds<R: Rados>(holder: Holder, pool: &Pool<R>, id: &str, header: &Header) -> Result<bool, Errno> {
    use Holder::*;

    Ok(match holder {
        Migration => header.migration.is_some(),
        MirrorPrimary => header.has(feature::NON_PRIMARY),
        // Mirroring by a journal takes no snapshots, and the header does not show it.
        MirrorCopy if header.has(feature::JOURNALING) => mirror::pool::image(pool, id).await?.is_some(),
        MirrorCopy => is_mirrored(header),
        Lock => !header.lock.lockers.is_empty() && header.lock.tag != INTERNAL_LOCK,
        ManualExport => iscsi_core::mark::is_exported(pool, id).await?,
        Watcher => is_open(pool, id).await?,
        // They read without a watch.
        Download | StoreBackup => false,
        // The cloud has asked its records before it gave the job.
        Guest | Attachment | Reservation | Export | ExportChange | Upload | Copy | Backup | NewSnapshot
        | SnapshotReader | SnapshotRemoval | Overwrite | Move | Restore => false,
    })
}

pub(crate) fn is_mirrored(header: &Header) -> bool {
    header.snaps.values().any(|snap| snap.info.namespace.kind == snap_ns::MIRROR)
}

async fn is_open<R: Rados>(pool: &Pool<R>, id: &str) -> Result<bool, Errno> {
    let watchers = pool.watchers(names::header(id)).await?;
    if watchers.is_empty() {
        return Ok(false);
    }

    // Mirror daemons only read a primary image. They are known by their watch of the pool's mirroring.
    let daemons = match pool.watchers(names::MIRRORING).await {
        Err(Errno::ENOENT | Errno::EPERM) => Vec::new(),
        daemons => daemons?,
    };
    Ok(watchers.iter().any(|watcher| daemons.iter().all(|daemon| daemon.name != watcher.name)))
}
