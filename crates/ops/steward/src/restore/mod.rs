//! Restores: into the disks that were saved, as a new image, volume or server, and all of a cloud.

mod audit;
mod buckets;
mod file_systems;
pub mod hold;
mod in_place;
pub mod leftovers;
pub(crate) mod machine;
mod missing_disks;
pub mod new;
mod new_ports;
mod new_server;
pub mod new_volumes;
mod newer;
mod nfs;
pub mod observer;
pub mod plan;
mod report;
mod s3_users;
mod server_in_place;
mod settings;
pub mod undo;
mod whole;

pub use report::Report;

use crate::Cluster;
use crate::jobs::backups::{is_whole, is_whole_cloud};
use anyhow::{Context, bail, ensure};
use backup::disks::pool;
use backup::{Backup, Files, Repository, size};
use backup_core::{Disk, Kind, Node};
use plan::Request;
use rados::{Errno, Local, Pool};
use report::Restored;

const GIB: u64 = 1 << 30;

/// A repository under a shared lock, and the cluster that gets the data.
pub struct Restorer<'a> {
    pub repository: &'a Repository,
    pub cluster: &'a Cluster,
    /// It makes the checks, says what it would do, and changes nothing.
    pub is_dry_run: bool,
    pub report: &'a Report,
}

fn disks(files: &Files) -> impl Iterator<Item = (&Node, &Disk)> {
    files.manifest.disks.iter().filter_map(|(name, disk)| Some((files.nodes.get(name)?, disk)))
}

async fn exists(pool: &Pool<Local>, image: &str) -> anyhow::Result<bool> {
    match rbd::directory::id_of(pool, image).await {
        Ok(_) => Ok(true),
        Err(Errno::ENOENT) => Ok(false),
        Err(e) => Err(e).with_context(|| format!("cannot look for {image}")),
    }
}

/// The records that a restore of the whole cloud begins with: the named ones, or else the newest.
pub fn whole_cloud<'b>(all: &'b [Backup], named: Option<&'b Backup>) -> anyhow::Result<&'b Backup> {
    let is_of_cloud = |backup: &&Backup| is_whole_cloud(backup);
    let advice = if all.iter().any(is_whole) && !all.iter().any(is_whole_cloud) {
        ". For its backups of `storage`, start a cluster, and run `loligo backup restore-all` there"
    } else {
        ""
    };

    match named {
        Some(named) => {
            Some(named).filter(is_of_cloud).context("that is no backup of a whole cloud's records")
        }
        None => all
            .iter()
            .rfind(is_of_cloud)
            .with_context(|| format!("the store has no backup of a whole cloud{advice}")),
    }
}

/// The records that `restore-all` begins with. A run of `cloud` goes before a newer one of `storage`, which
/// would leave the cloud's disks out.
pub fn whole_run<'b>(all: &'b [Backup], named: Option<&'b Backup>) -> anyhow::Result<&'b Backup> {
    if let Some(named) = named {
        ensure!(is_whole(named), "that is no backup of the records in a run of `cloud` or `storage`");
        return Ok(named);
    }

    let newest = |test: fn(&Backup) -> bool| all.iter().rfind(|backup| test(backup));
    newest(is_whole_cloud).or(newest(is_whole)).context("the store has no backup of `cloud` or `storage`")
}

impl Restorer<'_> {
    fn report_image(&self, image_spec: &str, node: &Node) -> anyhow::Result<()> {
        let line = if self.is_dry_run {
            format!("{image_spec} would be restored: {}", size(node.size))
        } else {
            format!("{image_spec} is restored")
        };
        self.report.add(Restored::new("rbd", image_spec), &line)
    }

    /// In the place of the disks that were saved: of those with these devices, or of all.
    pub async fn in_place(&self, backup: &Backup, devices: &[String]) -> anyhow::Result<()> {
        ensure!(
            backup.item.kind != Kind::Image,
            "an image never changes: `loligo backup dump` gives its file"
        );
        let files = self.repository.files(backup).await?;
        self.replace(&Request { backup, files: &files, devices, new_volumes: &[], observer: self.report })
            .await
    }

    /// As the new RBD image `POOL[/NAMESPACE]/IMAGE`.
    pub async fn as_image(&self, backup: &Backup, device: Option<&str>, to: &str) -> anyhow::Result<()> {
        let files = self.repository.files(backup).await?;
        let (name, image) = to.rsplit_once('/').context("write POOL/IMAGE")?;
        // No client could open or remove it by that name.
        ensure!(!image.is_empty() && !image.contains('@'), "{image:?} is no name of an image");

        let [(node, disk)] =
            Vec::from_iter(disks(&files).filter(|(node, _)| device.is_none_or(|d| d == node.name)))[..]
        else {
            bail!(
                "name one of its disks by --disk: {}",
                Vec::from_iter(files.manifest.disks.into_keys()).join(" ")
            );
        };
        let pool = pool(&self.cluster.rados, name).await?;
        if self.is_dry_run {
            self.repository.check_disk(node)?;
            ensure!(!exists(&pool, image).await?, "the image {image} exists");
            return self.report_image(to, node);
        }

        self.repository.restore_new(node, disk, &pool, image).await?;
        self.report_image(to, node)
    }
}
