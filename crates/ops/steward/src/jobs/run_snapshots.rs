//! The RBD snapshots that backups take: their names, and their removal.
//!
//! RBD refuses to delete an image that has a snapshot. So an image that only `cloud` or `storage` selects
//! has a *temporary* one, which goes as soon as it is read.

use super::Run;
use crate::Cluster;
use anyhow::Context;
use backup::Repository;
use backup::disks::{SNAPSHOT_PREFIX, pool};
use futures_util::{StreamExt, stream};
use rados::{Errno, Local, Pool};
use rbd::{Header, LocalImage, Open, directory};
use std::collections::BTreeSet;
use types::rbd::feature;

/// The names of temporary snapshots end so.
pub(super) const TEMPORARY_SUFFIX: &str = ".tmp";

/// The part of a snapshot's name that says which store it is for.
fn store_prefix(repository: &Repository) -> String {
    format!("{SNAPSHOT_PREFIX}{}.", repository.id().short())
}

/// The part of a snapshot's name that says which store and schedule it is for.
pub(super) fn snapshot_prefix(repository: &Repository, schedule: &str) -> String {
    format!("{}{schedule}.", store_prefix(repository))
}

/// The cause, if an error is an image's lasting refusal of a snapshot.
pub(super) fn refusal(error: &anyhow::Error) -> Option<&'static str> {
    match *error.downcast_ref::<Errno>()? {
        Errno::EROFS | Errno::EBUSY => Some("it is locked or being migrated"),
        Errno::EDQUOT => Some("it has reached its `rbd snap limit`, or its pool's quota"),
        Errno::ENOSYS => Some("it has the feature journaling, or another that loligo cannot write"),
        _ => None,
    }
}

/// Removes an image's snapshots whose names are obsolete.
pub(super) async fn remove_snapshots(
    image: &LocalImage,
    is_obsolete: impl Fn(&str) -> bool,
) -> anyhow::Result<()> {
    image.finish_snap_removals().await.context("cannot finish the removal of a snapshot")?;
    for snap in image.snaps().await? {
        if !is_obsolete(&snap.info.name) {
            continue;
        }

        match image.snap_remove(snap.info.id).await {
            Ok(()) | Err(Errno::ENOENT) => {}
            Err(error) => {
                return Err(error).with_context(|| format!("cannot remove the snapshot {}", snap.info.name));
            }
        }
    }

    Ok(())
}

/// `own` is the prefix of the snapshots that no other run can be reading.
async fn sweep_image(repository: &Repository, pool: &Pool<Local>, id: &str, own: &str) -> anyhow::Result<()> {
    let header = match Header::load(pool, id, true).await {
        Err(Errno::ENOENT) => return Ok(()),
        header => header?,
    };
    // The snapshots of a mirrored copy follow those of its primary.
    if header.has(feature::NON_PRIMARY) {
        return Ok(());
    }

    let of_store = store_prefix(repository);
    let mut left = BTreeSet::from_iter(header.snaps.values().map(|snap| snap.info.name.as_str()));
    left.retain(|name| name.starts_with(&of_store) && name.ends_with(TEMPORARY_SUFFIX));

    // A run locks the store before it takes a snapshot. So without another lock, their runs have ended.
    if left.iter().any(|name| !name.starts_with(own)) && repository.is_busy().await? {
        left.retain(|name| name.starts_with(own));
    }
    if left.is_empty() {
        return Ok(());
    }

    let image = LocalImage::open_id(pool, id, &Open::default()).await?;
    let removed = remove_snapshots(&image, |name| left.contains(name)).await;
    image.close().await?;
    removed
}

async fn sweep_pool(cluster: &Cluster, repository: &Repository, name: &str, own: &str) -> anyhow::Result<()> {
    let pool = pool(&cluster.rados, name).await?;
    let mut ids = BTreeSet::from_iter(directory::list(&pool).await?.into_values());
    ids.extend(directory::trash(&pool).await?.into_keys());

    let sweep = async |id: String| {
        if let Err(error) = Box::pin(sweep_image(repository, &pool, &id, own)).await {
            tracing::warn!("the image {id} of {name} may keep a snapshot: {error:#}");
        }
    };
    stream::iter(ids).for_each_concurrent(repository.items_at_once(), &sweep).await;
    Ok(())
}

/// Removes the temporary snapshots that a killed run has left, or that an image has taken into the trash or
/// to another name during a run. Each of `pools` is `POOL[/NAMESPACE]`.
pub(super) async fn sweep(run: &Run, cluster: &Cluster, repository: &Repository, pools: &[String]) {
    let mut own = snapshot_prefix(repository, &run.name);
    // Several commands may run under one name.
    if !run.is_scheduled() {
        own += &format!("{}.", run.at);
    }

    for name in pools {
        if let Err(error) = sweep_pool(cluster, repository, name, &own).await {
            tracing::warn!("the images of {name} may keep snapshots: {error:#}");
        }
    }
}
