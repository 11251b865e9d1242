//! `loligo backup check`: what the cloud's records and its pools disagree on.

use crate::Cluster;
use crate::cloud::{self, Disk, Inventory, Resource, owner_id};
use crate::drill::hide_sandboxes;
use crate::jobs::backups::with_images;
use crate::jobs::templates;
use crate::lost_snapshots::{self, LostSnapshot};
use crate::other_clusters::Location;
use backup::disks::pool;
use backup::holders::{self, Action};
use cloud_api::compute::actions::ResetTarget;
use cloud_api::volume::backups::Backup;
use cloud_client::{Api, ServerAction, VolumeAction};
use rados::{Errno, Rados};
use rbd::{Header, LocalImage, directory};
use runtime::say;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;
use steward_core::keys;

/// An image without a record can be taken out of RBD's trash for so long.
const TRASH_DELAY: Duration = Duration::from_secs(30 * 86_400);
const GIB: u64 = 1 << 30;

/// One disagreement. Each has ids, and then the image's pool and name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Finding {
    Server(String, String),
    Volume(String, String),
    Image(String, String),
    /// With the id of a snapshot that it consists of.
    Template(String, String),
    Snapshot(LostSnapshot),
    /// A Cinder backup, with the pool that should have it.
    Backup(String, String),
    Unrecorded(String, String),
    /// Why the disks of another cluster are not checked.
    Unreachable(String),
    /// A volume whose image has another size than its record.
    Size {
        id: String,
        pool: String,
        image: String,
        bytes: u64,
        recorded_bytes: u64,
    },
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Finding::Server(id, at) => {
                write!(f, "server {id} lacks its disk {at}; the mend sets it to ERROR")
            }
            Finding::Volume(id, at) => {
                write!(f, "volume {id} lacks its image {at}; the mend sets it to error")
            }
            Finding::Image(id, at) => write!(f, "image {id} lacks its file {at}; the mend deactivates it"),
            Finding::Template(id, snapshot) => {
                write!(f, "image {id} lacks its snapshot {snapshot}; the mend deactivates it")
            }
            Finding::Snapshot(lost) => {
                write!(f, "{lost}; the mend deletes its record")
            }
            Finding::Backup(id, pool) => {
                write!(f, "volume backup {id} has no data in the pool {pool}; the mend sets it to error")
            }
            Finding::Unrecorded(pool, image) => {
                write!(f, "{pool}/{image} has no record; the mend moves it to the trash")
            }
            Finding::Unreachable(why) => write!(f, "some disks are not checked: {why}"),
            Finding::Size { id, pool, image, bytes, recorded_bytes } => {
                let recorded = recorded_bytes / GIB;
                write!(
                    f,
                    "volume {id} has {recorded} GiB, and its image {pool}/{image} {}; ",
                    backup::size(*bytes)
                )?;

                if bytes < recorded_bytes {
                    write!(f, "the mend grows the image")
                } else {
                    write!(f, "extend the volume to {} GiB", bytes.div_ceil(GIB))
                }
            }
        }
    }
}

/// `undo-restore` puts this behind the name that an image had in the trash, until it is swapped in.
pub const RETURNING: &str = ".returning";

/// The disk that the image `name` is returning to.
fn returning_to(name: &str) -> Option<&str> {
    let label = name.strip_suffix(RETURNING)?;
    Some(label.strip_suffix(".deleted").unwrap_or(label))
}

/// A pool's images, with their ids. In the middle of a swap, a disk is listed under its new image's name.
async fn images_in(cluster: &Cluster, pool_name: &str) -> anyhow::Result<BTreeMap<String, String>> {
    let pool = pool(&cluster.rados, pool_name).await?;
    let mut images = directory::list(&pool).await?;

    for (staging, id) in images.clone() {
        if let Some(disk) = backup_core::swap::target_of(&staging).or_else(|| returning_to(&staging))
            && directory::id_of(&pool, disk).await.as_ref() == Ok(&id)
        {
            images.insert(disk.to_owned(), id);
        }
    }
    Ok(images)
}

/// The size that an image should have, if it is a GiB or more away from its volume's. The record of an
/// imported volume is rounded up, and an encrypted one has its LUKS header on top.
fn expected_bytes(bytes: u64, recorded_gib: u64, is_encrypted: bool) -> Option<u64> {
    let header = if is_encrypted { bytes % GIB } else { 0 };
    let expected = recorded_gib * GIB + header;
    (bytes.abs_diff(expected) >= GIB).then_some(expected)
}

/// Compares the size of a volume that nobody is changing with that of its image, which has this id.
async fn compare_size(
    cluster: &Cluster,
    api: &Api,
    volume: &Resource,
    disk: &Disk,
    image_id: &str,
) -> anyhow::Result<Option<Finding>> {
    let record = match cloud::volume(api, &volume.id.as_str().into()).await {
        Ok(record) => record,
        Err(e) => {
            let inventory = api.inventory().await?;
            let is_deleted = inventory.volumes.iter().all(|other| other.id != volume.id);
            return if is_deleted { Ok(None) } else { Err(e.into()) };
        }
    };
    let is_at_rest = matches!(record.status.as_str(), "available" | "in-use");
    if !is_at_rest {
        return Ok(None);
    }

    let bytes = match Header::load(&pool(&cluster.rados, &disk.pool).await?, image_id, true).await {
        Err(Errno::ENOENT) => return Ok(None),
        header => header?.size,
    };
    Ok(expected_bytes(bytes, record.size_gib, record.encrypted).map(|recorded_bytes| Finding::Size {
        id: volume.id.clone(),
        pool: disk.pool.clone(),
        image: disk.image.clone(),
        bytes,
        recorded_bytes,
    }))
}

/// The volumes' images that other clusters lack. Nothing else in those is the cloud's business.
async fn missing_elsewhere<'i>(
    cluster: &Cluster,
    inventory: &'i Inventory,
    findings: &mut BTreeSet<Finding>,
) -> anyhow::Result<BTreeSet<Location<'i>>> {
    let disks = inventory.volumes.iter().flat_map(|volume| &volume.disks);
    let mut missing = BTreeSet::new();

    for at in disks.map(Location::from).filter(|at| at.cluster.is_some()) {
        match cluster.pool_of(at).await {
            Ok(pool) => match directory::id_of(&pool, at.image).await {
                Err(Errno::ENOENT) => _ = missing.insert(at),
                found => _ = found?,
            },
            Err(error) => _ = findings.insert(Finding::Unreachable(format!("{error:#}"))),
        }
    }
    Ok(missing)
}

/// The Cinder backups of all projects that are listed as available.
async fn available_backups(api: &Api) -> anyhow::Result<Vec<Backup>> {
    let mut all: Vec<Backup> = Vec::new();
    loop {
        let marker = all.last().map(|last| last.id.to_string());
        let mut query = vec![("all_tenants", "1"), ("status", "available")];
        query.extend(marker.as_deref().map(|id| ("marker", id)));

        let page = api.list::<Backup>(&query).await?;
        if page.is_empty() {
            return Ok(all);
        }
        all.extend(page);
    }
}

/// The Cinder backups whose pool has no image of their volume with a snapshot.
async fn lost_backups(cluster: &Cluster, api: &Api) -> anyhow::Result<Vec<Finding>> {
    let backups = available_backups(api).await?;
    // One pool has the backups of all projects.
    let Some(name) = backups.first().map(|backup| &backup.container) else { return Ok(Vec::new()) };

    let mut snapshots = BTreeMap::<String, Vec<String>>::new();
    if cluster.rados.map().pool_by_name(name).is_some() {
        let pool = pool(&cluster.rados, name).await?;
        for (image, id) in directory::list(&pool).await? {
            let Some((volume, _)) = image.split_once(".backup.") else { continue };
            let header = match Header::load(&pool, &id, true).await {
                Err(Errno::ENOENT) => continue,
                header => header?,
            };
            let names = header.snaps.into_values().map(|snap| snap.info.name);
            snapshots.entry(volume.to_owned()).or_default().extend(names);
        }
    }

    let mut lost = Vec::new();
    for backup in &backups {
        // An imported record may name a snapshot in any way.
        let own = format!("backup.{}.snap.", backup.id);
        let may_be_it = |name: &String| name.starts_with(&own) || !name.starts_with("backup.");
        if !snapshots.get(&format!("volume-{}", backup.volume_id)).into_iter().flatten().any(may_be_it) {
            lost.push(Finding::Backup(backup.id.to_string(), name.clone()));
        }
    }
    Ok(lost)
}

/// The active templates that lack one of their snapshots.
async fn broken_templates(
    api: &Api,
    inventory: &Inventory,
    lost: &[LostSnapshot],
) -> anyhow::Result<Vec<Finding>> {
    let is_lost = |snapshot: &String| {
        lost.iter().any(|lost| matches!(lost, LostSnapshot::OfVolume { id, .. } if id == snapshot))
            || templates::volume_with(inventory, snapshot).is_none()
    };

    let mut broken = Vec::new();
    for image in inventory.images.iter().filter(|image| image.status == "active") {
        // Its owner can write any text there.
        let snapshots = templates::snapshots_of(api, image).await?.into_iter();
        let missing = snapshots.filter(|id| cloud_api::is_uuid(id)).filter(is_lost);
        broken.extend(missing.map(|snapshot| Finding::Template(image.id.clone(), snapshot)));
    }
    Ok(broken)
}

async fn find_mismatches(cluster: &Cluster, api: &Api) -> anyhow::Result<BTreeSet<Finding>> {
    let inventory = api.inventory().await?;
    let mut images = BTreeMap::new();
    for name in &inventory.pools {
        images.insert(name, images_in(cluster, name).await?);
    }

    let is_there = |disk: &Disk| {
        images.get(&disk.pool).map(|all| all.contains_key(&disk.image)).filter(|_| disk.cluster.is_none())
    };

    let mut findings = BTreeSet::new();
    let elsewhere = missing_elsewhere(cluster, &inventory, &mut findings).await?;
    let is_missing =
        |disk: &&Disk| is_there(disk) == Some(false) || elsewhere.contains(&Location::from(*disk));

    let image_spec = |disk: &Disk| Location::from(disk).to_string();
    let mut lacking = |all: &[Resource], mended: &str, finding: fn(String, String) -> Finding| {
        for resource in all.iter().filter(|resource| resource.is_settled && resource.status != mended) {
            let missing = resource.disks.iter().filter(is_missing);
            findings.extend(missing.map(|disk| finding(resource.id.clone(), image_spec(disk))));
        }
    };

    let mut lasting = Inventory {
        servers: inventory.servers.clone(),
        volumes: inventory.volumes.clone(),
        images: Vec::new(),
        pools: Vec::new(),
    };
    hide_sandboxes(api, &mut lasting).await?;
    lacking(&lasting.servers, "error", Finding::Server);
    lacking(&lasting.volumes, "error", Finding::Volume);
    lacking(&inventory.images, "deactivated", Finding::Image);

    let lost = lost_snapshots::find(cluster, api, &inventory).await?;
    findings.extend(broken_templates(api, &inventory, &lost).await?);
    findings.extend(lost_backups(cluster, api).await?);
    findings.extend(lost.into_iter().map(Finding::Snapshot));

    for volume in &inventory.volumes {
        for disk in volume.disks.iter().filter(|disk| is_there(disk) == Some(true)) {
            findings
                .extend(compare_size(cluster, api, volume, disk, &images[&disk.pool][&disk.image]).await?);
        }
    }

    let all = || inventory.servers.iter().chain(&inventory.volumes).chain(&inventory.images);
    let named = all().flat_map(|resource| &resource.disks).filter_map(|disk| owner_id(&disk.image));
    let known: BTreeSet<&str> = all().map(|resource| resource.id.as_str()).chain(named).collect();
    for (pool, names) in &images {
        let strays = names.keys().filter(|name| owner_id(name).is_some_and(|id| !known.contains(id)));
        findings.extend(strays.map(|name| Finding::Unrecorded(pool.to_string(), name.clone())));
    }

    Ok(findings)
}

/// What two scans agree on. The cloud goes on working, so one scan alone could catch a resource half made.
pub async fn findings(cluster: &Cluster, api: &Api) -> anyhow::Result<BTreeSet<Finding>> {
    Ok(&find_mismatches(cluster, api).await? & &find_mismatches(cluster, api).await?)
}

/// No mend destroys data.
pub async fn mend(cluster: &Cluster, api: &Api, finding: &Finding) -> anyhow::Result<()> {
    let call = match finding {
        Finding::Server(id, _) => api.act_on_server(&id.into(), ServerAction::ResetState(ResetTarget::Error)),
        Finding::Volume(id, _) => api.act_on_volume(&id.into(), VolumeAction::ResetStatus("error")),
        Finding::Image(id, _) | Finding::Template(id, _) => api.deactivate_image(&id.into()),
        Finding::Backup(id, _) => api.reset_backup_status(&id.into(), "error"),
        Finding::Unreachable(_) => anyhow::bail!("only their cluster's return mends that"),
        Finding::Snapshot(lost) => return lost.delete(api).await,
        Finding::Unrecorded(name, image) => {
            let pool = pool(&cluster.rados, name).await?;

            if let Some(obstacle) = holders::obstacle(&pool, image, Action::TrashStray).await? {
                anyhow::bail!("{image} {}", obstacle.holder.reason());
            }
            return match directory::trash_move(&pool, image, TRASH_DELAY).await {
                Err(Errno::ENOENT) => Ok(()),
                moved => Ok(moved?),
            };
        }
        Finding::Size { pool, image, bytes, recorded_bytes, .. } => {
            anyhow::ensure!(bytes < recorded_bytes, "no image is shrunk");
            let grow = async |images: &[LocalImage]| {
                anyhow::Ok(images[0].resize(*recorded_bytes, false, |_, _| ()).await?)
            };
            return with_images(cluster, [Location { cluster: None, pool, image }], grow).await;
        }
    };
    Ok(call.await?)
}

/// Withdraws the snapshots, templates and Cinder backups whose data a restore has not brought back. It does
/// so once after [`lost_snapshots::expect`]. One's failure holds no other up.
pub async fn withdraw_lost_after_restore(cluster: &Cluster, api: &Api) -> anyhow::Result<()> {
    if cluster.keys(keys::RESTORED).await?.is_empty() {
        return Ok(());
    }

    let inventory = api.inventory().await?;
    let lost = lost_snapshots::find(cluster, api, &inventory).await?;
    if !lost.is_empty() {
        say::aside(&format!(
            "{} snapshots were in no backup, and are deleted: see `ceph log last`",
            lost.len()
        ));
    }

    let mut findings = broken_templates(api, &inventory, &lost).await?;
    findings.extend(lost_backups(cluster, api).await?);
    for finding in &findings {
        say::aside(&finding.to_string());
    }
    findings.extend(lost.into_iter().map(Finding::Snapshot));

    let mut result = Ok(());
    for finding in findings {
        match mend(cluster, api, &finding).await {
            Ok(()) => cluster.log(&format!("after the restore, {finding}: done")).await?,
            Err(error) => result = result.and(Err(error.context(finding))),
        }
    }

    cluster.change(&[(keys::RESTORED.into(), None)].into()).await?;
    result
}
