//! Snapshots that the cloud's records list, and that their disks lack.
//!
//! A backup may lack snapshots that its records list, and one of release 0.6 has only those of templates.
//! `restore-all` runs before the restored cloud does, so it leaves a key at the monitors, and the snapshots'
//! records go when the stewards join that cloud.

use crate::Cluster;
use crate::cloud::{Disk, Inventory, Resource};
use anyhow::{bail, ensure};
use backup::disks::pool;
use cloud_api::compute::snapshots::{ServerSnapshot, ServerSnapshotStatus};
use cloud_client::Api;
use levels::{Level, StorageLevel};
use rados::Errno;
use rbd::{Header, directory};
use std::fmt;
use std::time::Duration;
use steward_core::keys;
use tokio::time::{Instant, sleep};

/// It outlasts the cloud's own retries.
const DELETION_MAX: Duration = Duration::from_secs(90);
const POLL: Duration = Duration::from_millis(50);

/// A server's snapshot takes those of its volumes along, so it is sorted behind them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LostSnapshot {
    OfVolume { id: String, image_spec: String },
    OfServer { id: String, server: String },
}

impl fmt::Display for LostSnapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LostSnapshot::OfVolume { id, image_spec } => write!(f, "snapshot {id} is not on {image_spec}"),
            LostSnapshot::OfServer { id, server } => {
                write!(f, "snapshot {id} is on no disk of server {server}")
            }
        }
    }
}

impl LostSnapshot {
    /// Deletes its record.
    pub async fn delete(&self, api: &Api) -> anyhow::Result<()> {
        let (server, id) = match self {
            // Its data is gone, so it is of no use to an image or a server's snapshot that names it.
            LostSnapshot::OfVolume { id, .. } => return Ok(api.force_delete_snapshot(&id.into()).await?),
            LostSnapshot::OfServer { id, server } => (server.into(), id.into()),
        };
        api.delete_server_snapshot(&server, &id).await?;

        // Until then the server refuses to delete its next one.
        let deadline = Instant::now() + DELETION_MAX;
        while Instant::now() < deadline {
            let snapshot = match api.server_snapshot(&server, &id).await {
                Err(error) if error.status() == Some(404) => return Ok(()),
                shown => shown?,
            };
            ensure!(snapshot.status == ServerSnapshotStatus::Deleting, snapshot.reason.unwrap_or_default());
            sleep(POLL).await;
        }
        bail!("the cloud has not deleted it within {DELETION_MAX:?}")
    }
}

/// True if a disk is known not to have the snapshot with this id. One in another cluster may have it.
async fn lacks(cluster: &Cluster, disk: &Disk, id: &str) -> anyhow::Result<bool> {
    if disk.cluster.is_some() {
        return Ok(false);
    }

    let pool = pool(&cluster.rados, &disk.pool).await?;
    let header = match directory::id_of(&pool, &disk.image).await {
        Err(Errno::ENOENT) => return Ok(true),
        image_id => Header::load(&pool, &image_id?, true).await?,
    };
    let name = format!("snapshot-{id}");
    Ok(header.snaps.values().all(|snap| snap.info.name != name))
}

/// True if no part of a server's snapshot is left. Its deletion would destroy those that are.
async fn is_lost(
    cluster: &Cluster,
    inventory: &Inventory,
    server: &Resource,
    snapshot: &ServerSnapshot,
) -> anyhow::Result<bool> {
    for part in &snapshot.disks {
        let (disks, id) = match part.volume_id.as_ref().zip(part.volume_snapshot_id.as_ref()) {
            Some((volume, id)) => {
                let volumes = inventory.volumes.iter().filter(|listed| listed.id == volume.as_str());
                (Vec::from_iter(volumes.flat_map(|listed| &listed.disks)), id.as_str())
            }
            None => {
                let own = server.disks.iter().filter(|disk| disk.volume.is_none());
                (own.collect(), snapshot.id.as_str())
            }
        };

        for disk in disks {
            if !lacks(cluster, disk, id).await? {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

/// Those that are listed as available, in the order in which they can be deleted.
pub async fn find(cluster: &Cluster, api: &Api, inventory: &Inventory) -> anyhow::Result<Vec<LostSnapshot>> {
    let mut lost = Vec::new();
    for disk in inventory.volumes.iter().flat_map(|volume| &volume.disks) {
        for id in &disk.snapshots {
            if lacks(cluster, disk, id).await? {
                let image_spec = format!("{}/{}", disk.pool, disk.image);
                lost.push(LostSnapshot::OfVolume { id: id.clone(), image_spec });
            }
        }
    }

    for server in inventory.servers.iter().filter(|server| server.is_settled) {
        let snapshots = match api.server_snapshots(&server.id.as_str().into()).await {
            Err(error) if error.status() == Some(404) => continue,
            listed => listed?,
        };
        for snapshot in snapshots.iter().filter(|snapshot| snapshot.status == ServerSnapshotStatus::Available)
        {
            if is_lost(cluster, inventory, server, snapshot).await? {
                lost.push(LostSnapshot::OfServer { id: snapshot.id.to_string(), server: server.id.clone() });
            }
        }
    }
    Ok(lost)
}

/// For a restore of a whole cloud. In a cluster that has its cloud already, only the operator deletes
/// records: the former disks may still turn up there.
pub async fn expect(cluster: &Cluster) -> anyhow::Result<()> {
    if cluster.settings().await?.0.cloud.is_some() || cluster.level().await? < StorageLevel::V4.number() {
        return Ok(());
    }
    cluster.change(&[(keys::RESTORED.into(), Some(backup::now().to_string()))].into()).await
}
