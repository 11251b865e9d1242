//! Backups beside the rollback of a server, in the middle of which its disks are of two times.
//!
//! A disk has an undo snapshot during a rollback. It also keeps that if the cloud has given the rollback or
//! its clean-up up, and such a disk must go on being saved.

use crate::Cluster;
use crate::cloud::{self, Disk, Resource};
use anyhow::{Context, ensure};
use backup::disks::pool;
use cloud_api::compute::servers::Server;
use cloud_api::compute::snapshots::UNDO_SNAPSHOT;
use rbd::{Header, LocalImage, directory};
use types::SnapId;

pub fn undo_snapshot(image: &LocalImage) -> Option<SnapId> {
    image.header().user_snap(UNDO_SNAPSHOT).ok().map(|snap| snap.info.id)
}

/// True if the cloud is rolling a disk back, or has left its volume half done and in `error`.
async fn is_unfinished(cluster: &Cluster, disk: &Disk) -> anyhow::Result<bool> {
    let api = cloud::log_in(cluster.settings().await?.0.cloud.as_ref()).await?;
    let inventory = api.inventory().await?;
    let has_disk = |resource: &&Resource| {
        resource.disks.iter().any(|own| own.pool == disk.pool && own.image == disk.image)
    };

    for server in inventory.servers.iter().filter(has_disk) {
        let details = api.show::<Server>(&server.id.as_str().into()).await?.details;
        let task = details.and_then(|details| details.task_state);
        if !server.is_settled || matches!(task.as_deref(), Some("rolling_back" | "deleting")) {
            return Ok(true);
        }
    }
    Ok(inventory.volumes.iter().filter(has_disk).any(|volume| !volume.is_settled))
}

/// Fails unless the undo snapshot that a backup has just found is left over from an earlier rollback.
pub async fn check_left_over(cluster: &Cluster, disk: &Disk, undo: SnapId) -> anyhow::Result<()> {
    let refusal = || format!("{} is being rolled back: it has the snapshot {UNDO_SNAPSHOT}", disk.image);
    ensure!(!is_unfinished(cluster, disk).await.with_context(refusal)?, refusal());

    // A rollback that has ended only just now has taken its snapshot along.
    let pool = pool(&cluster.rados, &disk.pool).await?;
    let header = Header::load(&pool, &directory::id_of(&pool, &disk.image).await?, true).await?;
    ensure!(header.user_snap(UNDO_SNAPSHOT).is_ok_and(|snap| snap.info.id == undo), refusal());
    Ok(())
}

pub fn advice(Disk { pool, image, .. }: &Disk) -> String {
    format!("a rollback has left a snapshot: `rbd snap rm {pool}/{image}@{UNDO_SNAPSHOT}` frees its room")
}
