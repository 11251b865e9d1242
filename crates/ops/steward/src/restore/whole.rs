//! `restore-all`, and the restore of one bucket or folder.

use super::{Restorer, disks};
use crate::file_systems::split_id;
use anyhow::{Context, bail, ensure};
use backup::{Backup, Files};
use backup_core::{Item, Kind};
use futures_util::{StreamExt, TryStreamExt, stream};
use runtime::say;
use std::collections::{BTreeMap, BTreeSet};
use steward_core::Selector;
use steward_core::restorable::DeployedEntries;
use tokio::sync::Mutex;

impl Restorer<'_> {
    /// A bucket or folder, under the name that `--to` gives.
    pub async fn as_copy(&self, backup: &Backup, to: Option<&str>) -> anyhow::Result<()> {
        match (backup.item.kind, to.and_then(|to| to.parse().ok())) {
            (Kind::Bucket, Some(Selector::Bucket(name))) => self.as_bucket(backup, &name).await,
            (Kind::Bucket, _) => bail!("a bucket is restored as a new one: write --to bucket:NAME"),
            (_, Some(Selector::Fs(name, path))) => self.as_folder(backup, &name, &path).await,
            _ => bail!("a folder is restored as a new one: write --to fs:NAME:/PATH"),
        }
    }

    /// Restores the disks of several backups side by side, and gives each backup's result. A disk that
    /// several have comes from the first.
    async fn missing_disks<'b>(&self, backups: Vec<&'b Backup>) -> Vec<(&'b Backup, anyhow::Result<()>)> {
        let at_once = self.repository.items_at_once();
        let reading = stream::iter(&backups).map(|backup| self.repository.files(backup));
        let mut contents: Vec<_> = reading.buffered(at_once).collect().await;

        let mut seen = BTreeSet::new();
        for files in contents.iter_mut().flatten() {
            files.manifest.disks.retain(|_, disk| seen.insert((disk.pool.clone(), disk.image.clone())));
        }

        let making_pool = Mutex::new(());
        let restore = async |(backup, files): (&'b Backup, anyhow::Result<Files>)| {
            let restored = async {
                for (node, disk) in disks(&files?) {
                    self.missing_disk(backup.item.kind, node, disk, &making_pool).await?;
                }
                anyhow::Ok(())
            };
            (backup, restored.await)
        };
        stream::iter(backups.into_iter().zip(contents)).map(restore).buffer_unordered(at_once).collect().await
    }

    /// Restores each item of a run that the cluster lacks, under its own name, and then the steward's
    /// settings. It can be repeated. An item that the run did not save comes from its newest backup before;
    /// one that has none is named, and left to `loligo backup check`.
    pub async fn whole(
        &self,
        all: &[Backup],
        records: &Backup,
        deployed: DeployedEntries,
    ) -> anyhow::Result<()> {
        let cluster = &records.snapshot.hostname;
        if all.iter().any(|backup| backup.item.kind == Kind::Records && backup.snapshot.hostname != *cluster)
        {
            let time = records.snapshot.time;
            say::aside(&format!(
                "the store has backups of several clusters; this is {cluster}, as of {time}"
            ));
        }

        let is_usable = |b: &&Backup| b.snapshot.hostname == *cluster && b.time() <= records.time();
        let newest: BTreeMap<&Item, &Backup> =
            all.iter().filter(is_usable).map(|backup| (&backup.item, backup)).collect();

        let files = self.repository.files(records).await?;
        let mut records_files = BTreeMap::new();
        for name in super::settings::FILES {
            if let Some(node) = files.nodes.get(name) {
                records_files.insert(name, self.repository.read(node).try_concat().await?);
            }
        }
        let saved =
            super::settings::SavedSettings::parse(&records_files).context("the records are malformed")?;

        // A folder comes back with its file system, if that was saved.
        let is_folder = |item: &Item| item.kind == Kind::FileSystem && split_id(&item.id).1 != "/";
        let (folders, mut items): (Vec<_>, Vec<_>) = files.manifest.items.into_iter().partition(is_folder);
        for folder in folders {
            let name = split_id(&folder.id).0;
            if !items.iter().any(|item| item.kind == Kind::FileSystem && split_id(&item.id).0 == name) {
                self.report.leave_out(&folder, "run `loligo backup restore --to` for it");
            }
        }

        // A volume may also be in an older backup of its former server.
        items.sort_by_key(|item| std::cmp::Reverse(newest.get(item).map(|backup| backup.time())));

        if !self.is_dry_run {
            crate::lost_snapshots::expect(self.cluster).await?;
        }

        let mut failed = 0;
        let mut note = |what: &dyn std::fmt::Display, result: anyhow::Result<()>| {
            if let Err(error) = result {
                self.report.leave_out(what, &format!("{error:#}"));
                failed += 1;
            }
        };

        let s3_users = self.missing_s3_users(&saved).await;
        let lacks_s3_users = s3_users.is_err();
        note(&"the list of S3's users", s3_users);

        let mut with_disks = Vec::new();
        for item in items {
            let Some(backup) = newest.get(&item) else {
                self.report.leave_out(&item, "it has no backup");
                continue;
            };
            if backup.time() != records.time() {
                say::aside(&format!("{item} is from {}", backup.snapshot.time));
            }

            match item.kind {
                // Its owner would be made without keys, and a repetition leaves a user that exists as it is.
                Kind::Bucket if lacks_s3_users => self.report.leave_out(&item, "it waits for S3's users"),
                Kind::Bucket => note(&item, self.missing_bucket(backup).await),
                Kind::FileSystem => note(&item, self.missing_file_system(backup).await),
                _ => with_disks.push(*backup),
            }
        }
        for (backup, restored) in self.missing_disks(with_disks).await {
            note(&backup.item, restored);
        }
        note(&"the list of NFS exports", self.missing_nfs_exports(&saved.nfs).await);
        note(&"the list of file systems' users", self.missing_file_system_users(&saved).await);

        // A schedule would save half a cloud, and that backup would be the newest.
        ensure!(
            failed == 0,
            "{failed} items are not restored, and the schedules wait for them: mend the causes above, and \
             repeat the command"
        );
        self.missing_settings(&saved, deployed).await
    }
}
