//! Restores: into the disks that were saved, as a new image, volume or server, and all of a cloud.

mod audit;
mod buckets;
mod file_systems;
pub mod hold;
pub mod home;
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
mod obstacles;
pub mod plan;
mod quotas;
mod report;
mod s3_users;
mod server_in_place;
mod settings;
pub mod source;
pub mod undo;
mod whole;

pub use report::Report;

use crate::Cluster;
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

impl Restorer<'_> {
    fn report_image(&self, image_spec: &str, node: &Node) -> anyhow::Result<()> {
        let line = if self.is_dry_run {
            format!("{image_spec} would be restored: {}", size(node.size))
        } else {
            format!("{image_spec} is restored")
        };
        self.report.add(Restored::new("rbd", image_spec), &line)
    }

    /// For a restore that makes new disks without their snapshots.
    fn name_snapshots_left_behind(&self, backup: &Backup, files: &Files) {
        let count = files.nodes.keys().filter(|name| files.manifest.is_disk_snapshot(name)).count();
        if count > 0 {
            self.report.note(&format!(
                "the backup's {} will not be on the new disks: see `loligo backup dump {}`",
                steward_core::text::count(count as u64, "snapshot"),
                backup.id.short()
            ));
        }
    }

    /// In the place of the disks that were saved: of those with these devices, or of all.
    pub async fn in_place(&self, backup: &Backup, devices: &[String]) -> anyhow::Result<()> {
        ensure!(
            backup.item.kind != Kind::Image,
            "an image never changes: `loligo backup dump` gives its file"
        );
        let origin = &backup.snapshot.hostname;
        if *origin != self.cluster.fsid() {
            self.report.note(&format!("another cluster has made this backup: {origin}"));
        }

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
        self.name_snapshots_left_behind(backup, &files);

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
