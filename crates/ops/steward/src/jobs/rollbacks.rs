//! Backups beside a rollback, a revert or a restore in place, in the middle of which a disk is of two times.
//!
//! A disk has an undo snapshot during a rollback. It also keeps that if the cloud has given the rollback or
//! its clean-up up, and such a disk must go on being saved.

use crate::Cluster;
use crate::cloud::{self, Disk, Resource};
use crate::other_clusters::Location;
use anyhow::{Context, ensure};
use backup::partial_copy::{self, Content};
use backup::replace::{self, Former};
use cloud_api::compute::servers::Server;
use cloud_api::compute::snapshots::UNDO_SNAPSHOT;
use rados::Errno;
use rbd::{Header, LocalImage, Snap, directory};

/// What shows that a disk may be half written.
pub enum Overwrite {
    /// The undo snapshot of a rollback or a revert.
    Rollback(Box<Snap>),
    /// The RBD id of a staging image whose copy into the disk has begun.
    Copy(String),
}

/// The overwrites that an image is in the middle of, or that have left their traces.
pub async fn overwrites(image: &LocalImage) -> Result<Vec<Overwrite>, Errno> {
    let header = image.header();
    let copy_prefix = replace::undo_snapshot("");

    let mut found = Vec::new();
    for snap in header.snaps.values() {
        if snap.info.name.starts_with(UNDO_SNAPSHOT) {
            found.push(Overwrite::Rollback(Box::new(snap.clone())));
        } else if let Some(staging_id) = snap.info.name.strip_prefix(&copy_prefix) {
            // The snapshot may outlast the copy, but the staging image does not.
            match directory::name_of(image.pool(), staging_id).await {
                Ok(_) => found.push(Overwrite::Copy(staging_id.to_owned())),
                Err(Errno::ENOENT) => {}
                Err(e) => return Err(e),
            }
        }
    }
    Ok(found)
}

/// True if the cloud is rolling a disk back, or has left its volume half done and in `error`.
async fn is_unfinished(cluster: &Cluster, disk: &Disk) -> anyhow::Result<bool> {
    let api = cloud::log_in(cluster.settings().await?.0.cloud.as_ref()).await?;
    let inventory = api.inventory().await?;
    let has_disk =
        |resource: &&Resource| resource.disks.iter().any(|own| Location::from(own) == Location::from(disk));

    for server in inventory.servers.iter().filter(has_disk) {
        let details = api.show::<Server>(&server.id.as_str().into()).await?.details;
        let task = details.and_then(|details| details.task_state);
        if !server.is_settled || matches!(task.as_deref(), Some("rolling_back" | "deleting")) {
            return Ok(true);
        }
    }
    Ok(inventory
        .volumes
        .iter()
        .filter(has_disk)
        .any(|volume| !volume.is_settled || volume.status == "reverting"))
}

/// Fails unless the undo snapshot that a backup has just found is left over from an earlier rollback.
pub async fn check_left_over(cluster: &Cluster, disk: &Disk, undo: &Snap) -> anyhow::Result<()> {
    let name = &undo.info.name;
    let refusal = || format!("{} is being rolled back: it has the snapshot {name}", disk.image);
    ensure!(!is_unfinished(cluster, disk).await.with_context(refusal)?, refusal());

    // A rollback that has ended only just now has taken its snapshot along.
    let pool = cluster.pool_of(disk.into()).await?;
    let header = Header::load(&pool, &directory::id_of(&pool, &disk.image).await?, true).await?;
    ensure!(header.user_snap(name).is_ok_and(|snap| snap.info.id == undo.info.id), refusal());
    Ok(())
}

/// Fails unless the disk has been put to use since the copy of this staging image was broken off.
pub async fn check_abandoned(cluster: &Cluster, disk: &Disk, staging_id: &str) -> anyhow::Result<()> {
    let refusal = || format!("{} may be half written: a restore into it has not ended", disk.image);
    let pool = cluster.pool_of(disk.into()).await?;
    let former = Former::find(&pool, &disk.image).await?.with_context(refusal)?;

    let content = partial_copy::inspect(&pool, &former, staging_id).await.with_context(refusal)?;
    ensure!(content == Content::Diverged, refusal());
    Ok(())
}

pub fn advice(Disk { pool, image, .. }: &Disk, undo: &Snap) -> String {
    let name = &undo.info.name;
    format!("a rollback has left a snapshot: `rbd snap rm {pool}/{image}@{name}` frees its room")
}
