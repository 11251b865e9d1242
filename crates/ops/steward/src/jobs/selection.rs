//! From a schedule's selectors to the resources that exist now.

use super::trees::Trees;
use super::{Run, RunSummary};
use crate::Cluster;
use crate::cloud::{self, Disk, Inventory, Resource};
use anyhow::{Context, anyhow};
use backup_core::{Item, Kind};
use cloud_api::compute::operator::Frozen;
use cloud_client::Api;
use std::collections::{BTreeMap, BTreeSet};
use steward_core::Selector;

/// What a run works on.
pub struct Selection {
    /// A session, if a selector needs one.
    pub api: Option<Api>,
    /// Each has its disks. A volume of a selected server is only there.
    pub items: BTreeMap<Item, Resource>,
    /// Those that are selected, but cannot be read now, such as a volume in `error`.
    pub unsettled: BTreeSet<Item>,
    /// Buckets and file systems, which have no disks.
    pub trees: Trees,
}

fn is_selected(selector: &Selector, kind: Kind, resource: &Resource) -> bool {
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
    selectors
        .iter()
        .any(|selector| matches!(selector, Selector::Server(id) | Selector::Volume(id) if *id == item.id))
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

impl Selection {
    /// A server or volume that is named, and missing, is a failure in `summary`.
    pub async fn of(run: &Run, cluster: &Cluster, summary: &mut RunSummary) -> anyhow::Result<Selection> {
        let selectors = &run.schedule().select;
        let trees = Trees::select(run.schedule(), cluster, summary).await;
        let mut items = BTreeMap::new();
        let mut api = None;
        let mut unsettled = BTreeSet::new();
        if selectors.iter().any(Selector::needs_cloud) {
            let inventory = api.insert(cloud::log_in(run.settings.cloud.as_ref()).await?).inventory().await?;
            let mut attached = BTreeSet::new();
            for (kind, resource) in resources(&inventory).filter(|(_, r)| r.is_settled && !r.disks.is_empty())
            {
                let is_new = kind != Kind::Volume || !attached.contains(&resource.id);
                if is_new && selectors.iter().any(|selector| is_selected(selector, kind, resource)) {
                    attached.extend(resource.disks.iter().filter_map(|disk| disk.volume.as_ref()));
                    items.insert(Item { kind, id: resource.id.clone() }, resource.clone());
                }
            }

            for (kind, resource) in resources(&inventory).filter(|(_, resource)| !resource.is_settled) {
                if !selectors.iter().any(|selector| is_selected(selector, kind, resource)) {
                    continue;
                }

                let item = Item { kind, id: resource.id.clone() };
                if is_named(selectors, &item) {
                    summary.fail(&item, &anyhow!("its status is {}", resource.status));
                } else if kind == Kind::Volume && resource.status == "error" {
                    summary.notes.push(format!("{item} is left out, since its status is error"));
                }

                unsettled.insert(item);
            }

            for selector in selectors
                .iter()
                .filter(|s| matches!(s, Selector::Server(_) | Selector::Volume(_) | Selector::Project(_)))
            {
                let has_buckets = matches!(selector, Selector::Project(id) if trees.has_project(id));
                if !has_buckets
                    && !resources(&inventory).any(|(kind, resource)| is_selected(selector, kind, resource))
                {
                    summary.fail(selector, &anyhow!("the cloud has nothing with this id"));
                }
            }

            for selector in selectors.iter().filter(|selector| matches!(selector, Selector::Tag(_))) {
                if !resources(&inventory).any(|(kind, resource)| is_selected(selector, kind, resource)) {
                    summary.notes.push(format!("{selector} selects nothing"));
                }
            }
        }

        for selector in selectors {
            match selector {
                Selector::Rbd(pool, image) => items.extend([rbd_image(pool, image)]),
                Selector::Pool(pool) => {
                    let images =
                        rbd::directory::list(&backup::disks::pool(&cluster.rados, pool).await?).await;
                    items.extend(
                        images
                            .with_context(|| selector.to_string())?
                            .keys()
                            .filter(|image| backup_core::swap::target_of(image).is_none())
                            .map(|image| rbd_image(pool, image)),
                    );
                }
                _ => {}
            }
        }

        Ok(Selection { api, items, unsettled, trees })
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
