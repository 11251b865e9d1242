//! The selectors of a new schedule: names become ids, and what selects nothing is pointed out.

use crate::Cluster;
use crate::cloud::{self, Inventory, Resource};
use anyhow::{Context, bail};
use cloud_api::identity::Project;
use runtime::say;
use steward_core::{CloudLink, Selector};

/// What the cloud has now.
struct Catalog {
    inventory: Inventory,
    projects: Vec<Project>,
}

/// The id of the one candidate with this id or name. Each candidate is an id and a name.
fn find<'a>(
    kind: &str,
    wanted: &str,
    candidates: impl Iterator<Item = (&'a str, &'a str)>,
) -> anyhow::Result<String> {
    let ids: Vec<&str> =
        candidates.filter(|(id, name)| [*id, *name].contains(&wanted)).map(|(id, _)| id).collect();
    match ids[..] {
        // A tenant can name a server after another's id.
        _ if ids.contains(&wanted) => Ok(wanted.to_owned()),
        [] => bail!("the cloud has no {kind} with the id or name {wanted:?}"),
        [id] => Ok(id.to_owned()),
        _ => bail!("{} {kind}s are named {wanted:?}: choose one of the ids {}", ids.len(), ids.join(", ")),
    }
}

fn ids_and_names(all: &[Resource]) -> impl Iterator<Item = (&str, &str)> {
    all.iter().map(|resource| (resource.id.as_str(), resource.name.as_str()))
}

impl Catalog {
    async fn read(link: Option<&CloudLink>) -> anyhow::Result<Catalog> {
        let api = cloud::log_in(link).await?;
        let inventory = api.inventory().await?;
        let projects = api.list::<Project>(&[]).await?;
        Ok(Catalog { inventory, projects })
    }

    fn resolve(&self, selector: &mut Selector) -> anyhow::Result<()> {
        let Inventory { servers, volumes, .. } = &self.inventory;
        let projects = self.projects.iter().map(|project| (project.id.as_str(), project.name.as_str()));
        match selector {
            Selector::Server(id) => *id = find("server", id, ids_and_names(servers))?,
            Selector::Volume(id) => *id = find("volume", id, ids_and_names(volumes))?,
            Selector::Project(id) => *id = find("project", id, projects)?,
            Selector::Tag(tag) if !servers.iter().any(|server| server.tags.contains(tag)) => {
                say::aside(&format!("warning: no server has the tag {tag:?} yet"));
            }
            _ => {}
        }
        Ok(())
    }
}

/// True unless it has a name that only the cloud can turn into an id.
fn is_resolved(selector: &Selector) -> bool {
    let (Selector::Server(id) | Selector::Volume(id) | Selector::Project(id)) = selector else { return true };
    id.len() >= 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
}

/// Images may come later, so their absence is no error.
async fn check_images(cluster: &Cluster, selector: &Selector) -> anyhow::Result<()> {
    let (Selector::Pool(pool) | Selector::Rbd(pool, _)) = selector else { return Ok(()) };
    let images = rbd::directory::list(&backup::disks::pool(&cluster.rados, pool).await?).await?;
    match selector {
        Selector::Rbd(_, image) if !images.contains_key(image) => bail!("the pool has no such image"),
        _ if images.is_empty() => bail!("the pool has no images"),
        _ => Ok(()),
    }
}

/// Replaces only the names among the selectors of a single run. That run itself reports what is missing.
pub(crate) async fn resolve_names(
    link: Option<&CloudLink>,
    selectors: &mut [Selector],
) -> anyhow::Result<()> {
    if selectors.iter().all(is_resolved) {
        return Ok(());
    }

    let catalog = Catalog::read(link).await?;
    selectors
        .iter_mut()
        .filter(|selector| !is_resolved(selector))
        .try_for_each(|selector| catalog.resolve(selector))
}

/// Replaces the names of servers, volumes and projects by their ids. A schedule then survives a renaming, and
/// no other tenant can take a name over.
pub(crate) async fn resolve(
    cluster: &Cluster,
    link: Option<&CloudLink>,
    selectors: &mut [Selector],
) -> anyhow::Result<()> {
    for selector in selectors.iter() {
        let (images, verb) = match selector {
            Selector::Except(excluded) => (&**excluded, "excludes"),
            _ => (selector, "selects"),
        };
        if let Err(e) = check_images(cluster, images).await {
            say::aside(&format!("warning: {selector} {verb} nothing yet: {e:#}"));
        }
    }

    if !selectors.iter().any(|selector| selector.needs_cloud() && *selector != Selector::Cloud) {
        return Ok(());
    }

    match Catalog::read(link).await {
        Ok(catalog) => selectors.iter_mut().try_for_each(|selector| {
            let given = selector.clone();
            catalog.resolve(selector)?;
            if *selector != given {
                say::aside(&format!("{given} is stored as {selector}"));
            }
            Ok(())
        }),
        Err(e) if selectors.iter().all(is_resolved) => {
            say::aside(&format!("warning: what the schedule selects is not checked: {e:#}"));
            Ok(())
        }
        Err(e) => Err(e).context("without the cloud, write ids in place of names"),
    }
}
