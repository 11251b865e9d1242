//! The RBD images that a backup of the whole cloud or storage saves.

use super::RunSummary;
use crate::Cluster;
use crate::cloud::{Inventory, owner_id};
use backup::disks::pool;
use rados::Rados;
use rbd::directory;
use std::collections::BTreeSet;
use steward_core::Selector;

/// The images of all pools and namespaces that no selector excludes.
#[derive(Default)]
pub struct AllImages {
    /// Each has its `POOL[/NAMESPACE]` and its name.
    pub found: BTreeSet<(String, String)>,
    /// The pools and namespaces that were listed.
    pub listed: Vec<String>,
    /// Those whose listing has failed.
    pub unlisted: BTreeSet<String>,
}

/// The names of a pool's images, without the staging images of restores.
pub async fn images_of(cluster: &Cluster, pool_name: &str) -> anyhow::Result<Vec<String>> {
    let images = directory::list(&pool(&cluster.rados, pool_name).await?).await?;
    Ok(images.into_keys().filter(|image| backup_core::swap::target_of(image).is_none()).collect())
}

/// A pool needs no tag `rbd` to hold images. An erasure coded one holds only their data.
fn replicated_pools(cluster: &Cluster) -> Vec<String> {
    let map = cluster.rados.map();
    let replicated =
        map.pool_names.iter().filter(|(id, _)| map.pool(**id).is_some_and(|pool| !pool.is_erasure()));
    replicated.map(|(_, name)| name.to_string()).collect()
}

/// The pool itself, and `POOL/NAMESPACE` for each of its namespaces.
async fn with_namespaces(cluster: &Cluster, name: &str) -> anyhow::Result<Vec<String>> {
    let mut all = vec![name.to_owned()];
    for namespace in directory::namespaces(&pool(&cluster.rados, name).await?).await? {
        all.push(format!("{name}/{namespace}"));
    }
    Ok(all)
}

/// True for `volume-ID.backup.ID`, whose snapshots are a volume's Cinder backups.
pub fn is_cinder_backup(image: &str) -> bool {
    image.split_once(".backup.").is_some_and(|(disk, first)| owner_id(disk).is_some() && !first.contains('.'))
}

/// True for the cloud's temporary images. `ids` are those of its servers, volumes and images.
fn is_cloud_copy(image: &str, ids: &BTreeSet<&str>) -> bool {
    let Some((disk, suffix)) = image.split_once('.') else { return false };
    !is_cinder_backup(image)
        && owner_id(disk).is_some_and(|id| ids.contains(id) || suffix.starts_with("backup."))
}

impl AllImages {
    /// What cannot be listed is a failure in `summary`.
    pub async fn list(cluster: &Cluster, selectors: &[Selector], summary: &mut RunSummary) -> AllImages {
        let is_included = |pool: &String| !selectors.iter().any(|selector| selector.excludes_pool(pool));
        let mut all = AllImages::default();

        let mut places = Vec::new();
        for name in replicated_pools(cluster).into_iter().filter(is_included) {
            match with_namespaces(cluster, &name).await {
                Ok(listed) => places.extend(listed.into_iter().filter(is_included)),
                Err(error) => all.note_failure(name, &error, summary),
            }
        }

        for place in places {
            match images_of(cluster, &place).await {
                Ok(images) => {
                    all.found.extend(images.into_iter().map(|image| (place.clone(), image)));
                    all.listed.push(place);
                }
                Err(error) => all.note_failure(place, &error, summary),
            }
        }

        all.found
            .retain(|(pool, image)| !selectors.iter().any(|selector| selector.excludes_image(pool, image)));
        all
    }

    fn note_failure(&mut self, pool: String, error: &anyhow::Error, summary: &mut RunSummary) {
        summary.fail(format_args!("pool:{pool}"), error);
        self.unlisted.insert(pool);
    }

    /// Drops the images that the selector `cloud` covers. An image that only has a name like the cloud's
    /// stays, such as that of an unmanaged volume.
    pub fn remove_those_of(&mut self, inventory: &Inventory) {
        let resources = || inventory.servers.iter().chain(&inventory.volumes).chain(&inventory.images);
        for disk in resources().flat_map(|resource| &resource.disks) {
            self.remove(disk);
        }

        // A template has an empty RBD image under its id.
        let images = BTreeSet::from_iter(inventory.images.iter().map(|image| &image.id));
        self.found.retain(|(pool, image)| !inventory.pools.contains(pool) || !images.contains(image));

        let ids = resources().map(|resource| resource.id.as_str()).collect();
        self.found.retain(|(_, image)| !is_cloud_copy(image, &ids));
    }

    /// Drops a disk that the run saves as a part of a server, volume or image.
    pub fn remove(&mut self, disk: &crate::cloud::Disk) {
        if disk.cluster.is_none() {
            self.found.remove(&(disk.pool.clone(), disk.image.clone()));
        }
    }
}
