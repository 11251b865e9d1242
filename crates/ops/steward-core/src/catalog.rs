//! [`Catalog`]: the backups of servers and volumes in all stores, and who may see which.
//!
//! A saved disk belongs to the project that owned it at the time of the backup. So a volume's new owner does
//! not get its past, and a server's project does not get another project's volume that was attached to it.

use backup_api::{Backup, Disk, Item, ItemSummary, Kind};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

const PROJECT_TAG: &str = "project";
const DISK_TAG: &str = "disk";

/// Who owns the parts of a backup. Its tags say that, so that a list needs no manifests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contents {
    /// Of the server, or of the only volume.
    pub project: String,
    pub disks: Vec<Disk>,
}

/// `DEVICE/BYTES`, and for a volume also `/ID/PROJECT/NAME`.
fn disk_tag(disk: &Disk) -> String {
    let Disk { device, bytes, volume } = disk;
    match volume {
        // restic splits tags at commas.
        Some(Item { id, project_id, name, .. }) => {
            format!("{device}/{bytes}/{id}/{project_id}/{}", name.replace(',', ";"))
        }
        None => format!("{device}/{bytes}"),
    }
}

fn parse_disk_tag(value: &str) -> Option<Disk> {
    let fields = Vec::from_iter(value.splitn(5, '/'));
    let volume = match fields[..] {
        [_, _] => None,
        [_, _, id, project_id, name] => {
            Some(Item { kind: Kind::Volume, id: id.into(), name: name.into(), project_id: project_id.into() })
        }
        _ => return None,
    };
    Some(Disk { device: fields[0].into(), bytes: fields[1].parse().ok()?, volume })
}

impl Contents {
    /// As keys and values.
    pub fn tags(&self) -> Vec<(&'static str, String)> {
        let disks = self.disks.iter().map(|disk| (DISK_TAG, disk_tag(disk)));
        [(PROJECT_TAG, self.project.clone())].into_iter().chain(disks).collect()
    }

    /// Out of `KEY=VALUE` tags. `None` for a backup of release 0.4, which has none of them.
    pub fn from_tags(tags: &[String]) -> Option<Contents> {
        let values =
            |key: &'static str| tags.iter().filter_map(move |tag| tag.strip_prefix(key)?.strip_prefix('='));

        let project = values(PROJECT_TAG).next()?.to_owned();
        let disks: Vec<Disk> = values(DISK_TAG).map(parse_disk_tag).collect::<Option<_>>()?;
        (!disks.is_empty()).then_some(Contents { project, disks })
    }
}

/// Whose backups a request is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope<'a> {
    Project(&'a str),
    /// Only for administrators.
    All,
}

impl Scope<'_> {
    pub fn contains(self, project: &str) -> bool {
        match self {
            Scope::Project(own) => own == project,
            Scope::All => true,
        }
    }

    /// The part of a backup that lies within it, if any does.
    fn view(self, backup: &Backup) -> Option<Backup> {
        let server = backup.server.clone().filter(|server| self.contains(&server.project_id));
        let is_visible = |disk: &&Disk| match &disk.volume {
            Some(volume) => self.contains(&volume.project_id),
            None => server.is_some(),
        };

        let disks = Vec::from_iter(backup.disks.iter().filter(is_visible).cloned());
        (!disks.is_empty()).then(|| Backup { server, disks, ..backup.clone() })
    }
}

#[derive(Debug, Default)]
pub struct Catalog {
    /// Newest first. The indexes hold positions in it, in rising order.
    backups: Vec<Backup>,
    by_id: BTreeMap<String, usize>,
    by_project: BTreeMap<String, Vec<usize>>,
    by_item: BTreeMap<String, Vec<usize>>,
}

impl Catalog {
    /// Backups of one second keep their order. A copied store has the ids of its original: of two backups
    /// with one id, the first counts.
    pub fn new(mut backups: Vec<Backup>) -> Catalog {
        let mut seen = BTreeSet::new();
        backups.retain(|backup| seen.insert(backup.id.clone()));
        backups.sort_by_key(|backup| Reverse(backup.time));

        let mut catalog = Catalog::default();
        for (position, backup) in backups.iter().enumerate() {
            catalog.by_id.insert(backup.id.clone(), position);
            for project in BTreeSet::from_iter(backup.items().map(|item| &item.project_id)) {
                catalog.by_project.entry(project.clone()).or_default().push(position);
            }
            for id in BTreeSet::from_iter(backup.items().map(|item| &item.id)) {
                catalog.by_item.entry(id.clone()).or_default().push(position);
            }
        }

        Catalog { backups, ..catalog }
    }

    pub fn get(&self, scope: Scope<'_>, id: &str) -> Option<Backup> {
        scope.view(&self.backups[*self.by_id.get(id)?])
    }

    /// Newest first. With the id of a server or volume, only the backups that have it.
    pub fn list<'a>(&'a self, scope: Scope<'a>, item: Option<&'a str>) -> impl Iterator<Item = Backup> + 'a {
        let positions = match (item, scope) {
            (Some(id), _) => self.by_item.get(id).cloned().unwrap_or_default(),
            (None, Scope::Project(project)) => self.by_project.get(project).cloned().unwrap_or_default(),
            (None, Scope::All) => (0..self.backups.len()).collect(),
        };

        // A project must not learn that its volume was in a certain server of another one.
        let has_item = move |view: &Backup| item.is_none_or(|id| view.items().any(|item| item.id == id));
        positions.into_iter().filter_map(move |position| scope.view(&self.backups[position])).filter(has_item)
    }

    /// Each server and volume that has a backup: the servers first, and by name.
    pub fn items(&self, scope: Scope<'_>) -> Vec<ItemSummary> {
        let mut by_id: BTreeMap<String, ItemSummary> = BTreeMap::new();
        for backup in self.list(scope, None) {
            for item in backup.items() {
                let first = || ItemSummary {
                    item: item.clone(),
                    backups: 0,
                    newest: backup.time,
                    stores: Vec::new(),
                };
                let summary = by_id.entry(item.id.clone()).or_insert_with(first);

                summary.backups += 1;
                if let Err(position) = summary.stores.binary_search(&backup.store) {
                    summary.stores.insert(position, backup.store.clone());
                }
            }
        }

        let mut items = Vec::from_iter(by_id.into_values());
        items.sort_by(|a, b| (a.item.kind, &a.item.name).cmp(&(b.item.kind, &b.item.name)));
        items
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use backup_api::Timestamp;

    fn item(kind: Kind, id: &str, project: &str) -> Item {
        Item { kind, id: id.into(), name: format!("name/of={id}"), project_id: project.into() }
    }

    fn volume(device: &str, id: &str, project: &str) -> Disk {
        Disk { device: device.into(), bytes: 7, volume: Some(item(Kind::Volume, id, project)) }
    }

    fn local(device: &str) -> Disk {
        Disk { device: device.into(), bytes: 7, volume: None }
    }

    fn backup(id: &str, second: i64, server: Option<Item>, disks: Vec<Disk>) -> Backup {
        let time = Timestamp::from_second(second).unwrap();
        Backup { id: id.into(), store: "near".into(), time, schedule: "nightly".into(), server, disks }
    }

    fn ids(catalog: &Catalog, scope: Scope<'_>, item: Option<&str>) -> Vec<String> {
        catalog.list(scope, item).map(|backup| backup.id).collect()
    }

    #[test]
    fn contents_come_back_from_their_tags() {
        let contents =
            Contents { project: "ann".into(), disks: vec![local("vda"), volume("vdb", "v", "bob")] };
        let mut tags = vec!["name=project=bob".to_owned()];
        assert_eq!(Contents::from_tags(&tags), None);

        tags.extend(contents.tags().iter().map(|(key, value)| format!("{key}={value}")));
        assert_eq!(Contents::from_tags(&tags), Some(contents));

        tags.push("disk=vdc/7/without-project".into());
        assert_eq!(Contents::from_tags(&tags), None, "a volume must not pass for a local disk");
    }

    #[test]
    fn a_volume_of_another_project_is_cut_out_of_a_servers_backup() {
        let disks = vec![local("vda"), volume("vdb", "lent", "bob")];
        let whole = backup("1", 1, Some(item(Kind::Server, "web", "ann")), disks.clone());
        let catalog = Catalog::new(vec![whole.clone()]);

        let for_ann = catalog.get(Scope::Project("ann"), "1").unwrap();
        assert_eq!(for_ann, Backup { disks: disks[..1].to_vec(), ..whole.clone() });
        let for_bob = catalog.get(Scope::Project("bob"), "1").unwrap();
        assert_eq!(for_bob, Backup { server: None, disks: disks[1..].to_vec(), ..whole.clone() });
        assert_eq!(catalog.get(Scope::Project("eve"), "1"), None);
        assert_eq!(catalog.get(Scope::All, "1"), Some(whole));

        assert!(ids(&catalog, Scope::Project("ann"), Some("lent")).is_empty());
        assert!(ids(&catalog, Scope::Project("bob"), Some("web")).is_empty());
        assert_eq!(catalog.items(Scope::Project("bob")).len(), 1);
    }

    #[test]
    fn each_owner_of_a_transferred_volume_sees_only_its_own_time() {
        let before = backup("before", 1, None, vec![volume("disk", "v", "ann")]);
        let after = backup("after", 2, None, vec![volume("disk", "v", "bob")]);
        let copy = Backup { store: "far".into(), ..after.clone() };
        let catalog = Catalog::new(vec![before, after, copy]);

        assert_eq!(ids(&catalog, Scope::Project("ann"), Some("v")), ["before"]);
        assert_eq!(ids(&catalog, Scope::Project("bob"), None), ["after"]);
        assert_eq!(ids(&catalog, Scope::All, None), ["after", "before"]);

        let [summary] = &catalog.items(Scope::All)[..] else { panic!("one volume") };
        assert_eq!((summary.backups, summary.item.project_id.as_str()), (2, "bob"));
        assert_eq!(summary.stores, ["near"]);
    }
}
