//! What a schedule works on: as boxes to tick in its form, and by name in its list.

use crate::manage::images;
use crate::manage::manager::Manager;
use crate::manage::steward::Steward;
use cloud_api::compute::operator::{Inventory, InventoryItem};
use cloud_api::compute::servers::Server;
use cloud_api::identity::Project;
use cloud_api::volume::volumes::Volume;
use cloud_client::Api;
use http_core::Fault;
use rados::Rados;
use std::collections::{BTreeMap, BTreeSet};
use steward_core::{Job, Schedule, Selector};
use web::{Field, Form};

/// A row of the list names so many selectors.
const NAMED_MAX: usize = 4;
/// Of each group.
const CHOICES_MAX: usize = 10_000;

/// The fields with boxes, and their labels. The style sheet hides one without boxes.
const GROUPS: [(&str, &str); 10] = [
    ("select_all", "What"),
    ("select_projects", "Projects"),
    ("select_servers", "Servers"),
    ("select_tags", "Servers with a tag"),
    ("select_volumes", "Volumes"),
    ("select_pools", "Pools, with all their images"),
    ("select_images", "RBD images"),
    ("select_file_systems", "File systems"),
    ("select_buckets", "Buckets"),
    ("select_others", "Also selected"),
];
const TYPED: &str = "select_typed";

/// Selectors, each with its label.
type Choices = Vec<(Selector, String)>;

/// The name of what a selector's id stands for, if the cloud has it.
async fn name_of(api: &Api, selector: &Selector) -> Option<String> {
    let name = match selector {
        Selector::Project(id) => api.show::<Project>(&id.into()).await.ok()?.name,
        Selector::Server(id) => api.show::<Server>(&id.into()).await.ok()?.name,
        Selector::Volume(id) => api.show::<Volume>(&id.into()).await.ok()?.name?,
        _ => return None,
    };
    Some(name).filter(|name| !name.is_empty())
}

/// A selector in words. `name` stands for its id.
fn label(selector: &Selector, name: Option<&str>) -> String {
    match selector {
        Selector::Cloud => "The whole cloud".to_owned(),
        Selector::Storage => "All buckets, file systems and RBD images, with their users".to_owned(),
        Selector::Records => "The cluster's records, without disks".to_owned(),
        Selector::Project(id) => format!("Project {}", name.unwrap_or(id)),
        Selector::Server(id) => format!("Server {}", name.unwrap_or(id)),
        Selector::Volume(id) => format!("Volume {}", name.unwrap_or(id)),
        Selector::Tag(tag) => format!("Servers with the tag {tag}"),
        Selector::Pool(pool) => format!("Pool {pool}"),
        Selector::Rbd(pool, image) => format!("Image {pool}/{image}"),
        Selector::Fs(name, path) if path == "/" => format!("File system {name}"),
        Selector::Fs(name, path) => format!("Folder {path} of {name}"),
        Selector::Bucket(name) => format!("Bucket {name}"),
        Selector::Except(excluded) => format!("Except: {}", label(excluded, None)),
    }
}

/// A line for each of the first selectors, and one for the rest.
pub async fn describe(manager: &Manager<'_>, selectors: &[Selector]) -> Vec<String> {
    let mut lines = Vec::new();
    for selector in selectors.iter().take(NAMED_MAX) {
        let name = match manager.cloud {
            Some(cloud) => name_of(&cloud.session.api, selector).await,
            None => None,
        };
        lines.push(label(selector, name.as_deref()));
    }

    if selectors.len() > NAMED_MAX {
        lines.push(format!("and {} more", selectors.len() - NAMED_MAX));
    }
    lines
}

/// The groups of projects, servers, tags and volumes.
fn of_cloud(inventory: &Inventory, projects: &BTreeMap<String, String>) -> [Choices; 4] {
    let in_project = |name: &str, item: &InventoryItem| {
        format!("{name} ({})", projects.get(&item.project).unwrap_or(&item.project))
    };
    let servers = inventory.servers.iter().filter(|server| !server.disks.is_empty());

    // The inventory labels a nameless volume only if it was made of an image.
    let uses = servers.clone().flat_map(|server| server.disks.iter().map(move |disk| (server, disk)));
    let uses: BTreeMap<&str, _> = uses
        .filter_map(|(server, disk)| Some((disk.volume.as_deref()?, (&server.name, &disk.device))))
        .collect();
    let volume_name = |volume: &InventoryItem| match uses.get(volume.id.as_str()) {
        _ if !volume.name.is_empty() => volume.name.clone(),
        Some((server, device)) => format!("{device} of {server}"),
        None => volume.id.clone(),
    };

    let tags: BTreeSet<&String> = servers.clone().flat_map(|server| &server.tags).collect();
    let volumes = inventory.volumes.iter();
    [
        projects.iter().map(|(id, name)| (Selector::Project(id.clone()), name.clone())).collect(),
        servers
            .map(|server| (Selector::Server(server.id.clone()), in_project(&server.name, server)))
            .collect(),
        tags.into_iter().map(|tag| (Selector::Tag(tag.clone()), tag.clone())).collect(),
        volumes
            .map(|volume| (Selector::Volume(volume.id.clone()), in_project(&volume_name(volume), volume)))
            .collect(),
    ]
}

fn file_systems(manager: &Manager<'_>) -> Choices {
    let map = manager.rados.map();
    let roles = map.pools.values().filter_map(|pool| pool.application_metadata.get("cephfs"));
    let names = roles.filter_map(|roles| roles.get("metadata"));
    names.map(|name| (Selector::Fs(name.clone(), "/".into()), name.clone())).collect()
}

/// None for a Ceph user that may not open S3's store.
async fn buckets(manager: &Manager<'_>) -> Choices {
    let Ok(Some(store)) = (manager.open_s3)(manager.rados.clone()).await else { return Vec::new() };
    let names = store.buckets(CHOICES_MAX).await.unwrap_or_default();
    names.into_iter().map(|name| (Selector::Bucket(name.clone()), name)).collect()
}

/// The choices of each of [`GROUPS`] but the last.
async fn choices(steward: &Steward<'_>, job: Job) -> Result<Vec<Choices>, Fault> {
    let manager = steward.manager;
    let has_cloud = manager.cloud.is_some() || steward.settings.cloud.is_some();
    let is_backup = job == Job::Backup;
    let wholes = [
        has_cloud.then_some(Selector::Cloud),
        is_backup.then_some(Selector::Storage),
        is_backup.then_some(Selector::Records),
    ];
    let wholes = wholes.into_iter().flatten().map(|selector| (selector.clone(), label(&selector, None)));

    let mut cloud_groups: [Choices; 4] = Default::default();
    let mut inventory = None;
    if let Some(cloud) = manager.cloud {
        let inventory = inventory.insert(cloud.session.api.inventory().await?);
        let projects = cloud.session.api.list::<Project>(&[]).await?;
        let projects = projects.into_iter().map(|project| (project.id.to_string(), project.name)).collect();
        cloud_groups = of_cloud(inventory, &projects);
    }
    for group in &mut cloud_groups {
        group.sort_by_cached_key(|(_, label)| label.to_lowercase());
        group.truncate(CHOICES_MAX);
    }

    // A drill is for servers.
    if job == Job::Drill {
        let [projects, servers, tags, _] = cloud_groups;
        let mut groups = vec![wholes.collect(), projects, servers, tags];
        groups.resize(GROUPS.len() - 1, Vec::new());
        return Ok(groups);
    }

    let pools = images::pools(manager, inventory.as_ref());
    let images = images::images(manager, &pools).await.into_iter().map(|(pool, image)| {
        let label = format!("{pool}/{image}");
        (Selector::Rbd(pool, image), label)
    });

    let mut groups = vec![wholes.collect()];
    groups.extend(cloud_groups);
    groups.push(pools.into_iter().map(|pool| (Selector::Pool(pool.clone()), pool)).collect());
    groups.push(images.collect());
    groups.push(file_systems(manager));
    groups.push(if job == Job::Backup { buckets(manager).await } else { Vec::new() });
    Ok(groups)
}

/// Each selector that the schedule has gets a ticked box, also if what it names is gone.
pub async fn fields(steward: &Steward<'_>, schedule: &Schedule) -> Result<Vec<Field>, Fault> {
    let mut groups = choices(steward, schedule.job).await?;
    let offered: BTreeSet<String> =
        groups.iter().flatten().map(|(selector, _)| selector.to_string()).collect();
    let others = schedule.select.iter().filter(|selector| !offered.contains(&selector.to_string()));
    groups.push(others.map(|selector| (selector.clone(), label(selector, None))).collect());

    let selected: BTreeSet<String> = schedule.select.iter().map(Selector::to_string).collect();
    let mut fields = Vec::new();
    for ((name, title), group) in GROUPS.into_iter().zip(groups) {
        let boxes = Vec::from_iter(group.into_iter().map(|(selector, label)| (selector.to_string(), label)));
        let ticked = boxes.iter().map(|(value, _)| value).filter(|value| selected.contains(*value));
        fields.push(ticked.fold(Field::checks(name, title, boxes.clone()), Field::value));
    }

    let hint = match schedule.job {
        Job::Drill => "For what has no box, such as tag:TAG for a tag that no server has yet.",
        _ => "For what has no box, such as fs:NAME:/PATH, pool:POOL/NAMESPACE or except:pool:POOL.",
    };
    fields.push(Field::text(TYPED, "Another selector").optional().about(&["selects nothing:"]).hint(hint));
    Ok(fields)
}

/// Those that were selected before keep their order.
pub fn read(form: &Form, old: &[Selector]) -> Result<Vec<Selector>, Fault> {
    let ticked = GROUPS.iter().flat_map(|(name, _)| form.all(name)).map(String::as_str);
    let texts: BTreeSet<&str> = ticked.chain(form.given(TYPED)).collect();
    let mut selectors: Vec<Selector> =
        texts.into_iter().map(str::parse).collect::<Result<_, String>>().map_err(Fault::bad_request)?;
    if selectors.is_empty() {
        return Err(Fault::bad_request("Tick at least one box, to say what the schedule works on."));
    }

    selectors.sort_by_cached_key(|selector| old.iter().position(|old| old == selector).unwrap_or(old.len()));
    Ok(selectors)
}
