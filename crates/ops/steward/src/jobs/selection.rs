//! From a schedule's selectors to the resources that exist now.

use super::backups::is_whole;
use super::rbd_images::{AllImages, images_of};
use super::templates::Template;
use super::trees::Trees;
use super::{Run, RunSummary};
use crate::Cluster;
use crate::cloud::{self, Disk, Inventory, Resource};
use crate::drill::hide_sandboxes;
use anyhow::anyhow;
use backup::{Backup, Repository};
use backup_core::{Item, Kind};
use cloud_api::compute::operator::Frozen;
use cloud_client::Api;
use levels::{Level, StorageLevel};
use rados::Errno;
use std::collections::{BTreeMap, BTreeSet};
use steward_core::{Job, Schedule, Selector};

/// Why a backup leaves a disk out that [`Selection::reaches`] refuses.
pub const IN_OTHER_CLUSTER: &str = "in another cluster, and the upgrade is not finalized";

/// What a run works on.
pub struct Selection {
    /// A session, if a selector needs one.
    pub api: Option<Api>,
    /// Each has its disks. A volume of a selected server is only there.
    pub items: BTreeMap<Item, Resource>,
    /// Those that are selected, but cannot be read now, such as a volume that is being made.
    pub unsettled: BTreeSet<Item>,
    /// Those that have data and are not saved, such as a volume in `error` or an image of an unlisted pool.
    /// An earlier backup may have that.
    left_out: BTreeSet<Item>,
    /// The selected pools whose images could not be listed. None of those counts as deleted.
    unlisted_pools: BTreeSet<String>,
    /// The pools and namespaces whose images `cloud` or `storage` has selected.
    pub listed_pools: Vec<String>,
    /// Of a backup.
    pub templates: BTreeMap<Item, Template>,
    /// Buckets and file systems, which have no disks.
    pub trees: Trees,
    /// Release 0.5 would take another cluster's disk in a backup for one of its own.
    reaches_other_clusters: bool,
}

pub fn is_selected(selector: &Selector, kind: Kind, resource: &Resource) -> bool {
    match selector {
        Selector::Cloud => true,
        Selector::Project(id) => resource.project == *id,
        Selector::Tag(tag) => resource.tags.contains(tag),
        Selector::Server(id) => kind == Kind::Server && resource.id == *id,
        Selector::Volume(id) => kind == Kind::Volume && resource.id == *id,
        _ => false,
    }
}

/// Whether it is selected by its id, so that a run fails without it.
pub fn is_named(selectors: &[Selector], item: &Item) -> bool {
    selectors.iter().any(|selector| match selector {
        Selector::Server(id) | Selector::Volume(id) => *id == item.id,
        Selector::Rbd(pool, image) => format!("{pool}/{image}") == item.id,
        _ => false,
    })
}

fn rbd_image(pool: &str, image: &str) -> (Item, Resource) {
    let disk = Disk { device: "disk".into(), pool: pool.into(), image: image.into(), ..Disk::default() };
    let id = format!("{pool}/{image}");
    (
        Item { kind: Kind::Rbd, id: id.clone() },
        Resource { id, name: image.into(), disks: vec![disk], ..Resource::default() },
    )
}

fn resources(inventory: &Inventory) -> impl Iterator<Item = (Kind, &Resource)> {
    let kinds = [
        (Kind::Server, &inventory.servers),
        (Kind::Volume, &inventory.volumes),
        (Kind::Image, &inventory.images),
    ];
    kinds.into_iter().flat_map(|(kind, all)| all.iter().map(move |resource| (kind, resource)))
}

/// Names the selectors that select nothing in the cloud.
pub fn check_selectors<'a>(
    selectors: impl IntoIterator<Item = &'a Selector>,
    inventory: &Inventory,
    summary: &mut RunSummary,
) {
    for selector in selectors {
        if resources(inventory).any(|(kind, resource)| is_selected(selector, kind, resource)) {
            continue;
        }

        match selector {
            Selector::Server(_) | Selector::Volume(_) | Selector::Project(_) => {
                summary.fail(selector, &anyhow!("the cloud has nothing with this id"));
            }
            Selector::Tag(_) => summary.notes.push(format!("{selector} selects nothing")),
            _ => {}
        }
    }
}

/// False for a volume that has failed before it got its image.
async fn may_have_data(cluster: &Cluster, volume: &Resource) -> anyhow::Result<bool> {
    let Some(disk) = volume.disks.first() else { return Ok(false) };
    match rbd::directory::id_of(&cluster.pool_of(disk.into()).await?, &disk.image).await {
        Err(Errno::ENOENT) => Ok(false),
        found => Ok(found.map(|_| true)?),
    }
}

/// The items of the last whole run, and those that were saved since. `earlier` has the oldest backup first.
async fn last_known_items(repository: &Repository, earlier: &[Backup]) -> Vec<Item> {
    // Records also name the items whose own backups have failed. Without them, any item may still exist.
    let mut known = Vec::new();
    let mut since = i64::MIN;
    if let Some(records) = earlier.iter().rfind(|backup| is_whole(backup))
        && let Ok(files) = repository.files(records).await
    {
        known = files.manifest.items;
        since = records.time();
    }

    let later = earlier.iter().filter(|backup| backup.time() >= since);
    known.extend(later.map(|backup| backup.item.clone()));
    known
}

impl Selection {
    /// Whether a backup can have this disk.
    pub fn reaches(&self, disk: &Disk) -> bool {
        disk.cluster.is_none() || self.reaches_other_clusters
    }

    async fn select_in_cloud(
        &mut self,
        run: &Run,
        cluster: &Cluster,
        all_images: &mut AllImages,
        summary: &mut RunSummary,
    ) -> anyhow::Result<()> {
        let Schedule { job, select: selectors, .. } = run.schedule();
        let reaches_other_clusters = cluster.level().await? >= StorageLevel::V5.number();
        self.reaches_other_clusters = reaches_other_clusters;
        let api = self.api.insert(cloud::log_in(run.settings.cloud.as_ref()).await?);
        let mut inventory = api.inventory().await?;
        if selectors.contains(&Selector::Cloud) {
            all_images.remove_those_of(&inventory);
        }
        hide_sandboxes(api, &mut inventory).await?;

        // Servers come first, so their volumes are known in time.
        let mut attached = BTreeSet::new();
        for (kind, resource) in resources(&inventory) {
            let is_new = kind != Kind::Volume || !attached.contains(&resource.id);
            if !is_new || !selectors.iter().any(|selector| is_selected(selector, kind, resource)) {
                continue;
            }

            let item = Item { kind, id: resource.id.clone() };
            if !resource.is_settled {
                let is_in_error = kind == Kind::Volume && resource.status == "error";
                if is_named(selectors, &item) {
                    summary.fail(&item, &anyhow!("its status is {}", resource.status));
                } else if is_in_error && may_have_data(cluster, resource).await.unwrap_or(true) {
                    summary.leave_out(format!("{item} is left out, since its status is error"));
                    self.left_out.insert(item.clone());
                }
                self.unsettled.insert(item);
            } else if !resource.disks.is_empty() {
                attached.extend(resource.disks.iter().filter_map(|disk| disk.volume.as_ref()));
                self.items.insert(item, resource.clone());
            } else if kind == Kind::Image && *job == Job::Backup {
                match Template::of(api, &inventory, resource, selectors.contains(&Selector::Cloud)).await? {
                    Some(template) if reaches_other_clusters || template.is_local() => {
                        _ = self.templates.insert(item, template)
                    }
                    Some(_) => {
                        summary.leave_out(format!("{item} is left out, since it is {IN_OTHER_CLUSTER}"));
                        self.left_out.insert(item);
                    }
                    None => {}
                }
            }
        }

        let has_buckets =
            |selector: &&Selector| matches!(selector, Selector::Project(id) if self.trees.has_project(id));
        check_selectors(selectors.iter().filter(|selector| !has_buckets(selector)), &inventory, summary);
        Ok(())
    }

    /// A server or volume that is named, and missing, is a failure in `summary`.
    pub async fn of(run: &Run, cluster: &Cluster, summary: &mut RunSummary) -> anyhow::Result<Selection> {
        let selectors = &run.schedule().select;
        let mut selection = Selection {
            api: None,
            items: BTreeMap::new(),
            unsettled: BTreeSet::new(),
            left_out: BTreeSet::new(),
            unlisted_pools: BTreeSet::new(),
            listed_pools: Vec::new(),
            templates: BTreeMap::new(),
            trees: Trees::select(run.schedule(), cluster, summary).await,
            reaches_other_clusters: false,
        };

        // The pools are listed first, so that the cloud's inventory knows each of its disks among those.
        let mut all_images = AllImages::default();
        if run.schedule().job == Job::Backup && selectors.iter().any(Selector::is_whole) {
            all_images = Box::pin(AllImages::list(cluster, selectors, summary)).await;
        }
        if selectors.iter().any(Selector::needs_cloud) {
            selection.select_in_cloud(run, cluster, &mut all_images, summary).await?;
        }

        let items = &mut selection.items;
        for disk in items.values().flat_map(|resource| &resource.disks) {
            all_images.remove(disk);
        }
        items.extend(all_images.found.iter().map(|(pool, image)| rbd_image(pool, image)));
        selection.unlisted_pools = all_images.unlisted;
        selection.listed_pools = all_images.listed;

        for selector in selectors {
            match selector {
                Selector::Rbd(pool, image) => items.extend([rbd_image(pool, image)]),
                Selector::Pool(name) => match images_of(cluster, name).await {
                    Ok(images) => items.extend(images.iter().map(|image| rbd_image(name, image))),
                    Err(error) => {
                        summary.fail(selector, &error);
                        selection.unlisted_pools.insert(name.clone());
                    }
                },
                _ => {}
            }
        }

        Ok(selection)
    }

    /// Saves each template, and returns the bytes that it read. One's failure holds no other up.
    pub async fn save_templates(
        &self,
        run: &Run,
        cluster: &Cluster,
        repository: &Repository,
        newest: &BTreeMap<&Item, &Backup>,
        summary: &mut RunSummary,
    ) -> u64 {
        let mut bytes_read = 0;
        let mut failures = Vec::new();
        for (item, template) in &self.templates {
            match template.save(item, run, cluster, repository, newest.get(item).copied()).await {
                Ok(bytes) => {
                    summary.made += 1;
                    bytes_read += bytes;
                }
                Err(error) => failures.push((item, error)),
            }
        }

        self.report(failures, summary).await;
        bytes_read
    }

    /// Takes the items that were known last for those that could not be listed. Else this run's records
    /// would not bring them back. `earlier` has the oldest backup first.
    pub async fn assume_unlisted(&mut self, repository: &Repository, earlier: &[Backup]) {
        if self.unlisted_pools.is_empty() && !self.trees.has_unlisted() {
            return;
        }

        let mut known = last_known_items(repository, earlier).await;
        self.trees.assume_unlisted(&known);

        known.retain(|item| self.is_in_unlisted_pool(item) && !self.items.contains_key(item));
        self.left_out.extend(known);
    }

    pub fn is_in_unlisted_pool(&self, item: &Item) -> bool {
        // A pool's namespaces count with it.
        let is_in =
            |pool: &String| item.id.strip_prefix(pool.as_str()).is_some_and(|rest| rest.starts_with('/'));
        item.kind == Kind::Rbd && self.unlisted_pools.iter().any(is_in)
    }

    /// All that a restore of this run must bring back.
    pub fn all_items(&self) -> Vec<Item> {
        let with_disks = self.items.keys().chain(&self.left_out).chain(self.templates.keys());
        with_disks.chain(self.trees.items()).cloned().collect()
    }

    /// Notes the failures of a run's items, but for those that were deleted meanwhile.
    pub async fn report(&self, failures: Vec<(&Item, anyhow::Error)>, summary: &mut RunSummary) {
        let now = match self.api.as_ref().filter(|_| !failures.is_empty()) {
            Some(api) => api.inventory().await.ok(),
            None => None,
        };

        for (item, error) in failures {
            let has_gone = |now: &Inventory| {
                !resources(now).any(|(_, resource)| resource.id == item.id && resource.is_settled)
            };
            if item.kind == Kind::Rbd || !now.as_ref().is_some_and(has_gone) {
                summary.fail(item, &error);
            }
        }
    }

    /// Does `take` while a server's file systems are frozen, if its guest has an agent. A guest cannot fail
    /// the run: without its help the disks are as after a power cut.
    pub async fn frozen<T>(
        &self,
        server: &Resource,
        summary: &mut RunSummary,
        take: impl Future<Output = T>,
    ) -> T {
        let Some(api) = self.api.as_ref().filter(|_| server.can_freeze) else { return take.await };
        let id = server.id.as_str().into();
        let file_systems = |result: Result<Frozen, cloud_client::Error>| match result {
            Ok(frozen) => Some(frozen.file_systems),
            Err(e) => {
                tracing::warn!("server {}: {:#}", server.id, anyhow!(e));
                None
            }
        };

        let frozen = file_systems(api.freeze(&id).await);
        let taken = take.await;
        // Fewer are thawed if the host has done it first.
        if file_systems(api.thaw(&id).await) != frozen || frozen.is_none() {
            summary.notes.push(format!("server:{} was not frozen", server.id));
        }
        taken
    }
}
