//! [`CloudBackup`]: the backup of a whole cloud, for `loligo up --restore-from`. [`Everything`]: what that
//! command, `deploy apply` and `loligo backup restore-all` restore.

use super::backup::{AccessArgs, find, find_whole_cloud, open};
use crate::jobs::backups::is_whole;
use crate::jobs::records::{CLOUD_FILE, KEYRING_FILE, S3_FILE};
use crate::restore::source::whole_run;
use crate::restore::{Report, Restorer};
use crate::{Cluster, ClusterArgs};
use anyhow::{Context, ensure};
use backup::{Backup, Repository};
use backup_core::Kind;
use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt, TryStreamExt};
use runtime::say;
use std::collections::BTreeSet;
use std::fmt;
use steward_core::restorable::{self, DeployedEntries};

pub use crate::restore::source::is_fsid;

pub(super) struct Everything<'a> {
    /// The first digits of the records' backup, or the FSID of the cluster whose newest is taken.
    pub records: Option<&'a str>,
    /// Backups that are newer than the records are taken up to this time.
    pub until: i64,
    pub deployed: DeployedEntries,
}

impl<'a> Everything<'a> {
    /// Who names a backup wants the state of its time.
    pub fn of(named: Option<&'a str>, deployed: DeployedEntries) -> Everything<'a> {
        let until = if named.is_none_or(is_fsid) { i64::MAX } else { i64::MIN };
        Everything { records: named, until, deployed }
    }

    /// Returns the backup of the records.
    pub async fn restore(
        &self,
        repository: &Repository,
        cluster: &ClusterArgs,
        is_dry_run: bool,
        report: &Report,
    ) -> anyhow::Result<Backup> {
        let all = repository.backups().await?;
        let cluster = cluster.connect().await?;
        let records = match self.records {
            Some(digits) if !is_fsid(digits) => find(repository, &all, digits).await?,
            fsid => whole_run(&all, fsid)?.clone(),
        };
        ensure!(is_whole(&records), "that is no backup of the records in a run of `cloud` or `storage`");
        if is_dry_run {
            repository.list_all_packs();
        }

        let restorer = Restorer { repository, cluster: &cluster, is_dry_run, report };
        let restore = repository.reading(restorer.whole(&all, &records, self.until, self.deployed));
        cluster.noting_full_pools(Box::pin(restore)).await?;
        Ok(records)
    }
}

/// The records of one run, in a store that is open.
pub struct CloudBackup {
    url: String,
    repository: Repository,
    records: Backup,
    keyring: String,
    /// What `loligo cloud restore` reads.
    pub cloud_records: Vec<u8>,
    pub has_s3: bool,
    /// How many the run has saved.
    pub file_systems: usize,
    /// The time of the store's newest backup.
    pub newest_time: i64,
}

impl fmt::Display for CloudBackup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the backup {} of {}", self.records.id.short(), self.records.snapshot.time)
    }
}

impl CloudBackup {
    /// The backup whose id begins with `digits`, or else the newest. `digits` may be a cluster's FSID. It
    /// needs no cluster.
    pub fn open<'a>(
        url: &'a str,
        access: &'a AccessArgs,
        digits: Option<&'a str>,
    ) -> LocalBoxFuture<'a, anyhow::Result<CloudBackup>> {
        async move {
            let store = access.settings(url)?;
            let repository = open(&store).await?;
            let records = find_whole_cloud(&repository, digits).await?;

            let newest_time = repository.backups().await?.last().map_or(0, Backup::time);

            let read = async {
                let files = repository.files(&records).await?;
                let keyring = files.nodes.get(KEYRING_FILE).context("the records lack the keyring")?;
                let keyring = repository.read(keyring).try_concat().await?;
                let cloud = files.nodes.get(CLOUD_FILE).context(
                    "the backup has no cloud: start a cluster, and run `loligo backup restore-all` there",
                )?;
                let cloud = repository.read(cloud).try_concat().await?;
                Ok((files, keyring, cloud))
            };
            let (files, keyring, cloud_records) = repository.reading(read).await?;

            let folders = files.manifest.items.iter().filter(|item| item.kind == Kind::FileSystem);
            let file_systems =
                BTreeSet::from_iter(folders.map(|item| crate::file_systems::split_id(&item.id).0));
            Ok(CloudBackup {
                url: url.to_owned(),
                repository,
                records,
                keyring: String::from_utf8_lossy(&keyring).into_owned(),
                cloud_records,
                has_s3: files.nodes.contains_key(S3_FILE),
                file_systems: file_systems.len(),
                newest_time,
            })
        }
        .boxed_local()
    }

    /// With all its digits.
    pub fn id(&self) -> String {
        self.records.id.to_string()
    }

    /// The FSID of the cluster that has made it.
    pub fn cluster(&self) -> &str {
        &self.records.snapshot.hostname
    }

    /// The cloud's records hold the keys of its backends' users, and no `cluster.toml` makes those anew.
    pub fn restore_rbd_users<'a>(
        &'a self,
        cluster: &'a ClusterArgs,
        report: &'a Report,
    ) -> LocalBoxFuture<'a, anyhow::Result<()>> {
        async move {
            let cluster = cluster.connect().await?;
            let restorer =
                Restorer { repository: &self.repository, cluster: &cluster, is_dry_run: false, report };
            restorer.missing_users(restorable::rbd_users(&self.keyring)).await
        }
        .boxed_local()
    }

    /// Does what `loligo backup restore-all` does. It takes newer backups than the records up to `until`.
    pub fn restore_all<'a>(
        &'a self,
        until: i64,
        cluster: &'a ClusterArgs,
        report: &'a Report,
    ) -> LocalBoxFuture<'a, anyhow::Result<()>> {
        async move {
            let id = self.id();
            let wanted = Everything { records: Some(&id), until, deployed: DeployedEntries::Restore };
            wanted.restore(&self.repository, cluster, false, report).await.map(drop)
        }
        .boxed_local()
    }

    /// The restored schedules write to their former places. The backup may have been read from a copy.
    pub fn warn_of_moved_store<'a>(&'a self, cluster: &'a Cluster) -> LocalBoxFuture<'a, anyhow::Result<()>> {
        async move {
            let (settings, _) = cluster.settings().await?;
            if settings.schedules.is_empty() {
                say::aside("the cloud has no schedule, and makes no backups: see `loligo schedule add`");
            } else if settings.store_at(&self.url).is_none() {
                say::aside(&format!(
                    "no store of the schedules is at {}. Check their places with `loligo backup store list`",
                    self.url
                ));
            }
            Ok(())
        }
        .boxed_local()
    }
}
