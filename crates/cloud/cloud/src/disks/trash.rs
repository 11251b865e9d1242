//! The trash: removed images wait there until they have no clones and no foreign snapshots, and nobody
//! has them open.
//!
//! Only the cloud's own entries are touched. Their names end with [`DELETED`].

use super::foreign_snapshots::is_foreign;
use super::{At, CLONE_SNAP, DELETED, Fail, open_pool, remove_snap, retention, with};
use rados_core::{Host, Pool};
use rbd_core::{Image, Open, directory, names};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use types::rbd::snap_ns;
use types::{Errno, PoolId};

/// The images of one cluster's trash that had clones or foreign snapshots when they were last looked at. A
/// sweep passes them over, until it removes one of their clones. Clones of this value show the same.
#[derive(Clone, Default)]
pub struct Parents {
    skipped: Arc<Mutex<BTreeSet<(PoolId, String)>>>,
    /// Those whose foreign snapshots the log has named.
    logged: Arc<Mutex<BTreeSet<(PoolId, String)>>>,
}

impl Parents {
    fn all(&self) -> MutexGuard<'_, BTreeSet<(PoolId, String)>> {
        self.skipped.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Warns once that a foreign snapshot keeps an image, since nothing else will ever free its room.
    fn log_foreign<R: Host>(&self, image: &Image<R>, name: &str, snapshot: &str) {
        let id = image.id();
        let mut logged = self.logged.lock().unwrap_or_else(PoisonError::into_inner);
        if logged.insert((image.pool().id, id.to_owned())) {
            tracing::warn!(
                "the deleted disk {name} stays in the trash as {id}, until you remove its snapshot \
                 {snapshot} and any others that are not the cloud's"
            );
        }
    }

    pub fn count(&self) -> usize {
        self.all().len()
    }

    /// The next sweep looks at each again.
    pub fn forget(&self) {
        self.all().clear();
    }
}

/// Removes for good all that can go from a pool's trash. A failure of one image does not hold the others up.
pub async fn sweep<R: Host>(rados: R, pool: &str, parents: &Parents) -> Result<(), Fail> {
    let pool = match open_pool(rados, pool).await {
        Err(Errno::ENOENT) => return Ok(()),
        opened => opened.at(pool)?,
    };

    loop {
        let mut result = Ok(());
        let mut is_less = false;
        let entries = match directory::trash(&pool).await {
            // The user has put nothing there either. Work in that pool names the right.
            Err(Errno::EPERM | Errno::EACCES) => return Ok(()),
            entries => entries.at("the trash")?,
        };
        let surplus = retention::surplus(&pool, &entries).await?;

        for (id, entry) in entries {
            let Some(name) = entry.name.strip_suffix(DELETED) else { continue };
            // A disk's former content is kept for some time, and Cinder may have deferred a deletion, too.
            let is_deferred = entry.deferment_end_time > entry.deletion_time.max(pool.rados.now());
            if is_deferred && !surplus.contains(&id) {
                continue;
            }
            if parents.all().contains(&(pool.id, id.clone())) {
                continue;
            }
            match purge(&pool, &id, name, parents).await {
                Ok(true) if is_deferred => {
                    tracing::info!("a former state of {name} is purged early, to bound the trash");
                    is_less = true;
                }
                Ok(is_gone) => is_less |= is_gone,
                Err(fail) => result = Err(fail),
            }
        }

        // An image that went may have been the last clone of another.
        if !is_less {
            return result;
        }
    }
}

/// False for an image that somebody takes out of the trash, or has taken out since it was listed.
async fn is_trashed<R: Host>(pool: &Pool<R>, id: &str) -> Result<bool, Fail> {
    if directory::is_being_restored(pool, id).await {
        return Ok(false);
    }

    match directory::trash_entry(pool, id).await {
        Err(Errno::ENOENT) => Ok(false),
        entry => entry.map(|_| true).at("the trash"),
    }
}

/// Removes one image; false while it has clones or foreign snapshots, or if it is restored.
async fn purge<R: Host>(pool: &Pool<R>, id: &str, name: &str, parents: &Parents) -> Result<bool, Fail> {
    if !is_trashed(pool, id).await? {
        return Ok(false);
    }
    if pool.watchers(names::header(id)).await.is_ok_and(|all| !all.is_empty()) {
        return Err(Fail::later(format!("somebody has image {name} open")));
    }

    let origin = format!("{name}{CLONE_SNAP}");
    let source = match Image::open_id(pool, id, &Open { read_only: true, ..Open::default() }).await {
        Ok(image) => {
            let source = image.parent().filter(|p| p.header().user_snap(&origin).is_ok());
            let parent = image.parent().map(|parent| (parent.pool().id, parent.id().to_owned()));
            if !with(image, async |image: &Image<R>| strip(image, name, parents).await).await? {
                parents.all().insert((pool.id, id.to_owned()));
                return Ok(false);
            }

            if let Some(parent) = parent {
                parents.all().remove(&parent);
            }
            source
        }
        // (Half of it is there.)
        Err(Errno::ENOENT) => None,
        Err(e) => return Err(e).at(name),
    };

    // The snapshot that exists for this clone alone goes first: afterwards nothing would lead to it. Only a
    // clone of the old kind must go before it.
    let forget = async || match &source {
        Some(source) => change(source, async |s: &Image<R>| remove_snap(s, &origin).await).await,
        None => Ok(()),
    };
    let forgotten = forget().await;
    directory::trash_remove(pool, id, true, |_, _| ()).await.at(name)?;

    if forgotten.is_err() {
        forget().await?;
    }

    Ok(true)
}

/// Removes the cloud's snapshots that have no clones; true when none is in the way of the image's removal.
async fn strip<R: Host>(image: &Image<R>, name: &str, parents: &Parents) -> Result<bool, Fail> {
    let mut is_bare = true;
    for snap in image.snaps().await.at(name)? {
        let info = &snap.info;
        let has_clones = info.child_count > 0 || !image.old_clones(info.id).await.at(name)?.is_empty();
        if has_clones {
            is_bare = false;
            continue;
        }
        if is_foreign(image, name, info).await.at(name)? {
            parents.log_foreign(image, name, &info.name);
            is_bare = false;
            continue;
        }

        // These go with the image, whose removal then ends its mirroring, too.
        if info.namespace.kind == snap_ns::MIRROR {
            continue;
        }

        if !is_trashed(image.pool(), image.id()).await? {
            return Ok(false);
        }

        change(image, async |image: &Image<R>| match info.namespace.kind {
            snap_ns::USER => remove_snap(image, &info.name).await,
            _ => image.snap_remove(info.id).await.at(name),
        })
        .await?;
    }

    Ok(is_bare)
}

/// Changes an image that was open for reading so far.
async fn change<R: Host>(
    image: &Image<R>,
    work: impl AsyncFnOnce(&Image<R>) -> Result<(), Fail>,
) -> Result<(), Fail> {
    with(Image::open_id(image.pool(), image.id(), &Open::default()).await.at(image.id())?, work).await
}
