//! Restores of folders and whole file systems. None touches a file that exists.

use super::Restorer;
use super::report::Restored;
use crate::file_systems::{FileSystems, split_id};
use anyhow::{Context, ensure};
use backup::file_system::{Destination, FileSystemSettings, SavedFolder};
use backup::{Backup, size};
use backup_core::Item;
use rados::pool::ALL_NAMESPACES;
use rados::{Cursor, Pool, Rados};
use serde_json::json;
use std::time::Duration;

/// An MDS that has just been started needs a moment to announce itself.
const MDS_POLLS: u32 = 40;
const MDS_POLL: Duration = Duration::from_millis(250);

impl Restorer<'_> {
    fn say_folder(&self, place: &str, saved: &SavedFolder) -> anyhow::Result<()> {
        if !saved.left_out.is_empty() {
            self.report.leave_out(&format_args!("a part of fs:{place}"), &saved.left_out.to_string());
        }

        let verb = if self.is_dry_run { "would be" } else { "is" };
        let content = format!("{} files and folders, {}", saved.entries, size(saved.bytes()));
        self.report.add(Restored::new("fs", place), &format!("fs:{place} {verb} restored: {content}"))
    }

    /// Restores a folder unless its path is taken, and tells whether it was free. `prepare` comes between
    /// the checks and the first change.
    async fn fill_folder(
        &self,
        saved: &SavedFolder,
        name: &str,
        path: &str,
        prepare: impl Future<Output = anyhow::Result<()>>,
    ) -> anyhow::Result<bool> {
        let mounted = fs_mount::with_file_system(&self.cluster.conf, name, async |fs| {
            let restore = async {
                let Some(destination) = Destination::find(&fs, path, saved).await? else { return Ok(false) };
                self.repository.check_saved_folder(saved).await?;

                if !self.is_dry_run {
                    prepare.await?;
                    let restored = self.repository.restore_folder(&fs, saved, &destination).await;
                    let refused = restored
                        .context("the files are not all there yet, and the same command goes on with them")?;

                    for (setting, first) in refused {
                        let reason = format!("the file system refuses it for {first} and its like");
                        self.report.leave_out(&setting, &reason);
                    }
                }
                self.say_folder(&format!("{name}:{path}"), saved).map(|()| true)
            };
            Ok(restore.await)
        });
        mounted.await.with_context(|| format!("cannot mount the file system {name}"))?
    }

    /// As a new folder, or into the root of an empty file system.
    pub(super) async fn as_folder(&self, backup: &Backup, name: &str, path: &str) -> anyhow::Result<()> {
        let saved = self.repository.saved_folder(backup).await?;
        let file_systems = FileSystems::read(self.cluster).await?;
        file_systems.get(name)?;
        ensure!(file_systems.has_mds_for(name), "the file system {name} has no MDS");

        let was_free = self.fill_folder(&saved, name, path, async { Ok(()) }).await?;
        ensure!(was_free, "fs:{name}:{path} exists");
        Ok(())
    }

    /// Makes a pool for a new file system, unless it is there. Files are named by their inodes' numbers,
    /// which begin anew. So a former file system's objects would be overwritten, and show through holes.
    async fn ensure_empty_pool(&self, name: &str) -> anyhow::Result<()> {
        let rados = &self.cluster.rados;
        if rados.map().pool_by_name(name).is_none() {
            if !self.is_dry_run {
                self.cluster.command(json!({"prefix": "osd pool create", "pool": name})).await?;
            }
            return Ok(());
        }

        let pool = Pool::open(rados.clone(), name).await?.in_namespace(ALL_NAMESPACES);
        let mut cursor = Cursor::BEGIN;
        while !cursor.is_end() {
            let is_empty = pool.list(&mut cursor, 1).await?.is_empty();
            ensure!(
                is_empty,
                "the pool {name} has objects, and a new file system needs it empty: rename that pool"
            );
        }
        Ok(())
    }

    async fn create_file_system(&self, name: &str, former: &FileSystemSettings) -> anyhow::Result<()> {
        let metadata = &former.metadata_pool;
        let data = former.data_pools.first().context("it had no data pool")?;
        self.cluster.rados.await_map(None).await;
        self.ensure_empty_pool(metadata).await?;
        self.ensure_empty_pool(data).await?;

        if !self.is_dry_run {
            let new = json!({"prefix": "fs new", "fs_name": name, "metadata": metadata, "data": data});
            self.cluster.command(new).await?;
        }
        Ok(())
    }

    /// Gives a file system what the saved files need: the pools of their layouts, and room for their sizes.
    async fn extend_file_system(&self, name: &str, former: &FileSystemSettings) -> anyhow::Result<()> {
        let present = FileSystems::read(self.cluster).await?.get(name)?.settings(self.cluster).await;

        for pool in former.data_pools.iter().filter(|pool| !present.data_pools.contains(pool)) {
            self.ensure_empty_pool(pool).await?;
            self.cluster
                .command(json!({"prefix": "fs add_data_pool", "fs_name": name, "pool": pool}))
                .await?;
        }

        if former.max_file_size > present.max_file_size {
            let size = former.max_file_size.to_string();
            let set = json!({"prefix": "fs set", "fs_name": name, "var": "max_file_size", "val": size});
            self.cluster.command(set).await?;
        }
        Ok(())
    }

    /// The names of those saved file systems that are left out although the cluster has one of that name.
    pub(super) async fn taken_file_systems(&self, saved: &[Item]) -> anyhow::Result<Vec<String>> {
        let present = FileSystems::read(self.cluster).await?;
        let left_out = saved.iter().filter(|item| self.report.has_left_out(&item.to_string()));
        let names = left_out.map(|item| split_id(&item.id).0);
        Ok(names.filter(|name| present.find(name).is_some()).map(str::to_owned).collect())
    }

    /// With its pools, unless one of its name has files.
    pub(super) async fn missing_file_system(&self, backup: &Backup) -> anyhow::Result<()> {
        let (name, _) = split_id(&backup.item.id);
        let saved = self.repository.saved_folder(backup).await?;

        let mut file_systems = FileSystems::read(self.cluster).await?;
        for _ in 0..MDS_POLLS {
            if file_systems.has_mds_for(name) {
                break;
            }
            tokio::time::sleep(MDS_POLL).await;
            file_systems = FileSystems::read(self.cluster).await?;
        }
        ensure!(file_systems.has_mds_for(name), "no MDS is free for it: start one");

        if file_systems.find(name).is_none() {
            self.repository.check_saved_folder(&saved).await?;
            self.create_file_system(name, &saved.settings).await?;
            if self.is_dry_run {
                return self.say_folder(&backup.item.id, &saved);
            }
        }

        if self.fill_folder(&saved, name, "/", self.extend_file_system(name, &saved.settings)).await? {
            return Ok(());
        }

        let compared = fs_mount::with_file_system(&self.cluster.conf, name, async |fs| {
            Ok(self.repository.first_missing(&fs, &saved).await)
        });
        match compared.await?? {
            None => self.report.note(&format!("{} has files, and is left as it is", backup.item)),
            Some(missing) => {
                let id = backup.id.short();
                let reason = format!(
                    "it has other files, and lacks /{missing}: run `loligo backup restore {id} --to fs:{name}:/PATH`"
                );
                self.report.leave_out(&backup.item, &reason);
            }
        }
        Ok(())
    }
}
