//! The disks that a cluster lacks, under their former names, and with their snapshots.

use super::newer::Choice;
use super::{Restorer, disks, exists};
use crate::jobs::backups::{IMAGE_SNAPSHOT, with_images};
use crate::jobs::disk_states::SavedSnapshots;
use crate::other_clusters::Location;
use anyhow::{Context, ensure};
use backup::disks::pool;
use backup::{Backup, Files, Layer};
use backup_core::{Disk, Kind, Node};
use futures_util::{StreamExt, stream};
use rados::{Errno, Local, Op, Pool, Rados};
use rbd::{Header, LocalImage, directory, names};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::Mutex;
use types::rbd::protection;

/// An xattr of a restored image's header, with the id that the image had when it was saved.
const RESTORED_FROM: &[u8] = b"loligo.restored_from";

/// The saved snapshots of each image, by its pool and name, and then by their own names.
type Snapshots = BTreeMap<(String, String), BTreeMap<String, (Node, Disk)>>;

/// The snapshots of templates, and of the disks that these backups still list.
fn snapshots_in(contents: &[(&Backup, Files)]) -> Snapshots {
    let mut snapshots = Snapshots::new();
    for (backup, files) in contents {
        for (name, snapshot) in SavedSnapshots::of(files).snapshots {
            let is_its_disk = |disk: &Disk| Location::from(disk) == Location::from(&snapshot);
            let is_wanted = backup.item.kind == Kind::Image || files.manifest.disks.values().any(is_its_disk);

            if is_wanted
                && snapshot.cluster.is_none()
                && let Some(node) = files.nodes.get(&name)
            {
                let of_image = snapshots.entry((snapshot.pool.clone(), snapshot.image.clone())).or_default();
                of_image.insert(snapshot.snapshot.clone(), (node.clone(), snapshot));
            }
        }
    }
    snapshots
}

/// The snapshots that a template consists of. Any other backup has none.
fn template_snapshots(backup: &Backup, files: &Files) -> Vec<Disk> {
    match backup.item.kind {
        Kind::Image => SavedSnapshots::of(files).snapshots.into_values().collect(),
        _ => Vec::new(),
    }
}

/// True if the image of a disk's name is that disk, or a restored copy of it.
async fn is_same_image(pool: &Pool<Local>, disk: &Disk) -> anyhow::Result<bool> {
    let id = directory::id_of(pool, &disk.image).await?;
    match pool.operate(names::header(&id), Op::read().get_xattr(RESTORED_FROM)).await {
        _ if id == disk.image_id => Ok(true),
        Err(Errno::ENODATA) => Ok(false),
        answer => Ok(answer?.output(0) == disk.image_id.as_bytes()),
    }
}

async fn protect(image: &LocalImage, snapshot: &str) -> anyhow::Result<()> {
    match image.snap_protect(snapshot).await {
        Ok(()) | Err(Errno::EBUSY) => Ok(()),
        Err(errno) => Err(errno).with_context(|| format!("cannot protect the snapshot {snapshot}")),
    }
}

impl Restorer<'_> {
    /// Makes `POOL[/NAMESPACE]` unless it is there.
    pub(super) async fn ensure_pool(&self, spec: &str, application: &str) -> anyhow::Result<()> {
        let rados = &self.cluster.rados;
        let (name, namespace) = spec.split_once('/').unwrap_or((spec, ""));
        if rados.map().pool_by_name(name).is_none() {
            rados::monitors::create_pool(rados, name, None).await?;
            let enable = json!({"prefix": "osd pool application enable", "pool": name, "app": application});
            self.cluster.command(enable).await?;
        }

        if namespace.is_empty() {
            return Ok(());
        }
        match directory::namespace_create(&pool(rados, name).await?, namespace).await {
            Ok(()) | Err(Errno::EEXIST) => Ok(()),
            Err(e) => Err(e.into()),
        }
    }

    async fn has_image(&self, disk: &Disk) -> anyhow::Result<bool> {
        let rados = &self.cluster.rados;
        let name = disk.pool.split('/').next().unwrap_or_default();
        Ok(rados.map().pool_by_name(name).is_some()
            && exists(&pool(rados, &disk.pool).await?, &disk.image).await?)
    }

    /// A disk's snapshots that the store has whole, oldest first. It names the others.
    async fn layers<'s>(&self, disk: &Disk, snapshots: &'s Snapshots) -> Vec<Layer<'s>> {
        let own = snapshots.get(&(disk.pool.clone(), disk.image.clone()));
        let mut own = Vec::from_iter(own.into_iter().flat_map(BTreeMap::values));
        own.sort_by_key(|(_, snapshot)| snapshot.snapshot_id);

        let mut layers = Vec::new();
        for (node, Disk { snapshot: name, is_protected, .. }) in own {
            match self.repository.whole_snapshot(node).await {
                Ok(_) => layers.push(Layer { name, node, is_protected: *is_protected }),
                Err(error) => {
                    let item = format!("the snapshot {}@{name}", Location::from(disk));
                    self.report.leave_out(&item, &format!("{error:#}"));
                }
            }
        }
        layers
    }

    /// `making_pool` lets one disk at a time look for its pool, and make it.
    async fn missing_disk(
        &self,
        kind: Kind,
        (node, disk): (&Node, &Disk),
        snapshots: &Snapshots,
        making_pool: &Mutex<()>,
    ) -> anyhow::Result<()> {
        let rados = &self.cluster.rados;
        let image_spec = format!("{}/{}", disk.pool, disk.image);

        if self.has_image(disk).await? {
            let pool = pool(rados, &disk.pool).await?;
            if !self.is_dry_run {
                // A restore may have been killed while it gave the image its name.
                backup::replace::resume(&pool, &disk.image, &disk.image).await?;
            }
            // The cloud's images have unique names.
            if kind == Kind::Rbd && !is_same_image(&pool, disk).await? {
                let advice = "another image has its name: run `loligo backup restore --to` for it";
                self.report.leave_out(&format_args!("rbd:{image_spec}"), advice);
            }
        } else if self.is_dry_run {
            self.repository.check_disk(node)?;
            self.layers(disk, snapshots).await;
            self.report_image(&image_spec, node)?;
        } else {
            let turn = making_pool.lock().await;
            self.ensure_pool(&disk.pool, "rbd").await?;
            drop(turn);

            let pool = pool(rados, &disk.pool).await?;
            let layers = self.layers(disk, snapshots).await;
            self.repository.restore_with_snapshots(&layers, node, disk, &pool, &disk.image).await?;

            let header = names::header(&directory::id_of(&pool, &disk.image).await?);
            pool.operate(header, Op::write().set_xattr(RESTORED_FROM, disk.image_id.as_bytes())).await?;
            self.report_image(&image_spec, node)?;
        }

        if kind == Kind::Image && !self.is_dry_run {
            let seal = async |images: &[LocalImage]| match images[0].snap_create(IMAGE_SNAPSHOT).await {
                Ok(()) | Err(Errno::EEXIST) => protect(&images[0], IMAGE_SNAPSHOT).await,
                Err(errno) => Err(errno.into()),
            };
            with_images(self.cluster, [disk.into()], seal).await?;
        }
        Ok(())
    }

    /// Lets new volumes be cloned from a template's snapshot. Its volume has had its turn.
    async fn finish_snapshot(&self, disk: &Disk) -> anyhow::Result<()> {
        let rados = &self.cluster.rados;
        ensure!(self.has_image(disk).await?, "its volume {} is missing", disk.image);

        let pool = pool(rados, &disk.pool).await?;
        let header = Header::load(&pool, &directory::id_of(&pool, &disk.image).await?, true).await?;
        let Ok(snap) = header.user_snap(&disk.snapshot) else {
            anyhow::bail!("its volume {} exists, and lacks {}", disk.image, disk.snapshot);
        };
        if snap.protection == protection::PROTECTED {
            return Ok(());
        }

        let protect_it = async |images: &[LocalImage]| protect(&images[0], &disk.snapshot).await;
        with_images(self.cluster, [disk.into()], protect_it).await
    }

    /// Another cluster has not been lost with ours, and its disks are newer than their backups. Besides, only
    /// the cloud knows its logins, and that does not run yet.
    fn pass_over_other_clusters(&self, backup: &Backup, files: &mut Files) {
        let snapshots = template_snapshots(backup, files);
        for disk in files.manifest.disks.values().chain(&snapshots).filter(|it| it.cluster.is_some()) {
            self.report.other_cluster.replace(disk.cluster.clone());
            self.report.note(&format!(
                "{} goes on with {} as it is there. If that is lost, see `loligo backup restore {}`",
                backup.item,
                Location::from(disk),
                backup.id.short()
            ));
        }
        files.manifest.disks.retain(|_, disk| disk.cluster.is_none());
    }

    /// Only a whole backup has snapshots. So a newer one gets those of the backup that it stands in for.
    async fn files_with_snapshots(&self, choice: Choice<'_>) -> anyhow::Result<Files> {
        let mut files = self.repository.files(choice.backup).await?;

        if choice.of_run.id != choice.backup.id {
            let mut of_run = self.repository.outline(choice.of_run).await?;
            for (name, snapshot) in SavedSnapshots::of(&of_run).snapshots {
                if let Some(node) = of_run.nodes.remove(&name) {
                    SavedSnapshots::add(&mut files, name, node, &snapshot);
                }
            }
            self.name_unsaved_snapshots(&of_run);
        }

        self.name_unsaved_snapshots(&files);
        Ok(files)
    }

    fn name_unsaved_snapshots(&self, files: &Files) {
        for spec in SavedSnapshots::of(files).unsaved_snapshots {
            self.report.note(&format!("the snapshot {spec} was not saved, and does not come back"));
        }
    }

    /// Restores the disks of several backups side by side, and gives the failures. A disk that several have
    /// comes from the first.
    pub(super) async fn missing_disks<'b>(
        &self,
        choices: Vec<Choice<'b>>,
    ) -> Vec<(&'b Backup, anyhow::Error)> {
        let at_once = self.repository.items_at_once();
        let reading = stream::iter(&choices).map(|choice| self.files_with_snapshots(*choice));
        let read: Vec<_> = reading.buffered(at_once).collect().await;

        let mut failures = Vec::new();
        let mut contents = Vec::new();
        let mut seen = BTreeSet::new();
        for (Choice { backup, .. }, files) in choices.into_iter().zip(read) {
            match files {
                Ok(mut files) => {
                    self.pass_over_other_clusters(backup, &mut files);
                    files
                        .manifest
                        .disks
                        .retain(|_, disk| seen.insert((disk.pool.clone(), disk.image.clone())));
                    contents.push((backup, files));
                }
                Err(error) => failures.push((backup, error)),
            }
        }

        let snapshots = snapshots_in(&contents);
        let making_pool = Mutex::new(());
        let restore = async |(backup, files): &(&'b Backup, Files)| {
            for disk in disks(files) {
                if let Err(error) = self.missing_disk(backup.item.kind, disk, &snapshots, &making_pool).await
                {
                    return Some((*backup, error));
                }
            }
            None
        };
        let results: Vec<_> = stream::iter(&contents).map(&restore).buffer_unordered(at_once).collect().await;
        failures.extend(results.into_iter().flatten());

        for (backup, files) in contents.iter().filter(|_| !self.is_dry_run) {
            for disk in template_snapshots(backup, files).iter().filter(|disk| disk.cluster.is_none()) {
                if let Err(error) = self.finish_snapshot(disk).await {
                    self.report.leave_out(&backup.item, &format!("{error:#}"));
                }
            }
        }
        failures
    }
}
