//! Templates: the images that `createImage` makes of servers that boot from a volume.
//!
//! Such an image has no file, and only lists snapshots of volumes. Its backup has a file for each of those.
//! They are described in its settings, and not as its disks: an earlier release would take a disk for the
//! volume's present content.

use super::Run;
use super::disk_states::SavedSnapshots;
use crate::Cluster;
use crate::cloud::{Disk, Inventory, Resource};
use anyhow::Context;
use backup::disks::{Role, SavedState};
use backup::{Backup, Files, Repository};
use backup_core::Item;
use cloud_api::image::Image;
use cloud_client::Api;
use rbd::{LocalImage, Open};
use std::collections::BTreeMap;

/// The ids of the snapshots that an image of the inventory consists of. None, unless it is a template.
pub async fn snapshots_of(api: &Api, image: &Resource) -> anyhow::Result<Vec<String>> {
    if !image.is_settled || !image.disks.is_empty() {
        return Ok(Vec::new());
    }

    match api.show::<Image>(&image.id.as_str().into()).await {
        Err(error) if error.status() == Some(404) => Ok(Vec::new()),
        shown => Ok(shown?.snapshots().iter().map(ToString::to_string).collect()),
    }
}

/// The volume that has this snapshot, and its disk.
pub fn volume_with<'a>(inventory: &'a Inventory, snapshot: &str) -> Option<(&'a Resource, &'a Disk)> {
    inventory.volumes.iter().find_map(|volume| {
        let disk = volume.disks.iter().find(|disk| disk.snapshots.iter().any(|id| id == snapshot))?;
        Some((volume, disk))
    })
}

/// The name of a volume's snapshot on its RBD image.
fn rbd_name(snapshot_id: &str) -> String {
    format!("snapshot-{snapshot_id}")
}

pub struct Template {
    name: String,
    /// The disk of each snapshot, by the snapshot's id.
    snapshots: BTreeMap<String, Disk>,
}

impl Template {
    /// `None` for another image, and for a template that has lost its snapshots. An owner can write any ids
    /// into its image, so snapshots of other projects count only if `is_whole_cloud`.
    pub async fn of(
        api: &Api,
        inventory: &Inventory,
        image: &Resource,
        is_whole_cloud: bool,
    ) -> anyhow::Result<Option<Template>> {
        let mut snapshots = BTreeMap::new();
        for id in snapshots_of(api, image).await? {
            if let Some((volume, disk)) = volume_with(inventory, &id)
                && (is_whole_cloud || volume.project == image.project)
            {
                snapshots.insert(id, disk.clone());
            }
        }
        Ok((!snapshots.is_empty()).then(|| Template { name: image.name.clone(), snapshots }))
    }

    /// The names of its RBD snapshots.
    pub fn snapshot_names(&self) -> impl Iterator<Item = String> {
        self.snapshots.keys().map(|id| rbd_name(id))
    }

    pub fn is_local(&self) -> bool {
        self.snapshots.values().all(|disk| disk.cluster.is_none())
    }

    /// Returns the bytes that it read. `last` is its newest earlier backup.
    pub async fn save(
        &self,
        item: &Item,
        run: &Run,
        cluster: &Cluster,
        repository: &Repository,
        last: Option<&Backup>,
    ) -> anyhow::Result<u64> {
        // If the last backup cannot be read, this one only takes longer.
        let earlier = match last {
            Some(last) => repository.outline(last).await.unwrap_or_default(),
            None => Files::default(),
        };
        let earlier_disks = SavedSnapshots::of(&earlier).snapshots;

        let mut files = Files::default();
        let mut bytes_read = 0;
        for (id, disk) in &self.snapshots {
            let at_snapshot = Open { snap: Some(rbd_name(id)), read_only: true, ..Open::default() };
            let pool = cluster.pool_of(disk.into()).await?;
            let image = LocalImage::open(&pool, &disk.image, &at_snapshot).await;
            let image = image.with_context(|| format!("cannot open its snapshot {id}"))?;

            let base = earlier_disks.get(id).filter(|old| old.cluster == disk.cluster);
            let base =
                earlier.nodes.get(id).zip(base).map(|(file, disk)| SavedState { file, disk, versions: None });
            let stored =
                repository.save_disk(id, run.at, &disk.pool, &image, Role::Disk(None), base.as_slice()).await;
            image.close().await?;
            let mut stored = stored.with_context(|| format!("its snapshot {id}"))?;
            stored.disk.cluster.clone_from(&disk.cluster);

            SavedSnapshots::add(&mut files, id.clone(), stored.file, &stored.disk);
            bytes_read += stored.bytes_read;
        }

        let tags = [("schedule", run.name.as_str()), ("name", self.name.as_str())];
        repository.commit(&cluster.fsid(), item, run.at, &tags, files).await?;
        Ok(bytes_read)
    }
}
