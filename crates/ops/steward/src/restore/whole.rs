//! `restore-all`, and the restore of one bucket or folder.

use super::Restorer;
use super::settings::{FILES, SavedSettings};
use crate::cluster::to_json;
use crate::file_systems::split_id;
use anyhow::{Context, bail, ensure};
use backup::Backup;
use backup::bucket::MovedContainers;
use backup_core::{Item, Kind};
use futures_util::TryStreamExt;
use levels::{Level, StorageLevel};
use std::collections::{BTreeMap, BTreeSet};
use steward_core::restorable::DeployedEntries;
use steward_core::{Check, Selector, keys};

/// Health names so many of the parts that a restore has left out.
const OMISSIONS_MAX: usize = 50;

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

    /// Lets health show what was left out, also to those who did not see the command's output.
    async fn publish_omissions(&self) -> anyhow::Result<()> {
        if self.is_dry_run || self.cluster.level().await? < StorageLevel::V5.number() {
            return Ok(());
        }

        let omissions = self.report.omissions().into_iter().take(OMISSIONS_MAX);
        let lines = Vec::from_iter(omissions.map(|omission| Check::warning("", omission).message));
        let value = (!lines.is_empty()).then(|| to_json(&lines));
        self.cluster.change(&[(keys::INCOMPLETE_RESTORE.into(), value)].into()).await
    }

    /// Restores each item of a run that the cluster lacks, under its own name, and then the steward's
    /// settings. It can be repeated. An item that the run did not save comes from its newest backup before,
    /// and one that was saved again before `until` from that backup.
    pub async fn whole(
        &self,
        all: &[Backup],
        records: &Backup,
        until: i64,
        deployed: DeployedEntries,
    ) -> anyhow::Result<()> {
        let cluster = &records.snapshot.hostname;
        let files = self.repository.files(records).await?;
        let mut records_files = BTreeMap::new();
        for name in FILES {
            if let Some(node) = files.nodes.get(name) {
                records_files.insert(name, self.repository.read(node).try_concat().await?);
            }
        }
        let saved = SavedSettings::parse(&records_files).context("the records are malformed")?;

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
        let newest = self.choose_backups(all, records, &items, until).await;
        items.sort_by_key(|item| std::cmp::Reverse(newest.get(item).map(|choice| choice.backup.time())));

        if !self.is_dry_run {
            if *cluster != self.cluster.fsid() {
                self.cluster.pause(cluster, &saved.keys).await?;
            }
            crate::lost_snapshots::expect(self.cluster).await?;
        }

        let mut failed = 0;
        let mut note = |what: &dyn std::fmt::Display, result: anyhow::Result<()>| {
            if let Err(error) = result {
                self.report.leave_out(what, &format!("{error:#}"));
                failed += 1;
            }
        };

        let s3_users = self.missing_s3_users(&saved, *cluster != self.cluster.fsid()).await;
        let lacks_s3_users = s3_users.is_err();
        let mut strangers = BTreeSet::new();
        note(&"the list of S3's users", s3_users.map(|ids| strangers = ids));

        let file_systems = Vec::from_iter(items.iter().filter(|item| item.kind == Kind::FileSystem).cloned());
        let mut with_disks = Vec::new();
        let mut buckets = Vec::new();
        for item in items {
            let Some(choice) = newest.get(&item) else {
                self.report.leave_out(&item, "it has no backup");
                continue;
            };

            let backup = choice.backup;
            if backup.time() != records.time() {
                self.report.note(&format!("{item} is from {}", backup.snapshot.time));
            }

            match item.kind {
                // Its owner would be made without keys, and a repetition gives none to a user with buckets.
                Kind::Bucket if lacks_s3_users => self.report.leave_out(&item, "it waits for S3's users"),
                Kind::Bucket => note(
                    &item,
                    self.missing_bucket(backup, &strangers).await.map(|saved| buckets.extend(saved)),
                ),
                Kind::FileSystem => note(&item, self.missing_file_system(backup).await),
                _ => with_disks.push(*choice),
            }
        }
        for saved in &buckets {
            let name = &saved.settings.bucket.name;
            note(
                &format_args!("bucket:{name}"),
                self.check_large_objects(saved, name, &MovedContainers::new()).await,
            );
        }
        for (backup, error) in self.missing_disks(with_disks).await {
            note(&backup.item, Err(error));
        }
        note(&"the list of iSCSI exports", self.missing_iscsi_exports(&saved.iscsi).await);

        let taken = self.taken_file_systems(&file_systems).await?;
        note(&"the list of NFS exports", self.missing_nfs_exports(&saved.nfs, &taken).await);
        note(&"the list of file systems' users", self.missing_file_system_users(&saved, &taken).await);
        self.publish_omissions().await?;

        if *cluster != self.cluster.fsid() {
            let id = records.id.short();
            self.report.note(&format!(
                "the monitors' options and maps, and most of Ceph's users, are not applied: see `loligo backup \
                 dump {id}`"
            ));
        }

        // A schedule would save half a cloud, and that backup would be the newest.
        ensure!(
            failed == 0,
            "{failed} items are not restored, and the schedules wait for them: mend the causes above, and \
             repeat the command"
        );
        self.missing_settings(&saved, deployed).await?;

        if let Some(warning) = self.cluster.pause_warning().await? {
            self.report.note(&warning);
        }
        Ok(())
    }
}
