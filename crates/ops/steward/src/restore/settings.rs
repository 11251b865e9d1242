//! Restores out of the records: the steward's settings, iSCSI's exports, and the users of file systems.

use super::Restorer;
use super::report::Restored;
use crate::jobs::records::{CONFIG_KEY_FILE, ISCSI_FILE, KEYRING_FILE, NFS_FILE, S3_FILE};
use anyhow::{Context, ensure};
use backup::iscsi::{self, SavedExport};
use nfs_core::saved::SavedCluster;
use rados::{Errno, monitors};
use s3::SavedStore;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::BTreeMap;
use steward_core::keys;
use steward_core::restorable::{self, DeployedEntries};

/// Those of a backup of the records that [`SavedSettings`] come from.
pub const FILES: [&str; 5] = [CONFIG_KEY_FILE, KEYRING_FILE, NFS_FILE, ISCSI_FILE, S3_FILE];

pub struct SavedSettings {
    /// The monitors' config-keys.
    pub(super) keys: BTreeMap<String, String>,
    keyring: String,
    pub(super) nfs: Vec<SavedCluster>,
    pub(super) iscsi: Vec<SavedExport>,
    pub(super) s3: Option<SavedStore>,
}

/// A file that the records have only if it has any content.
fn optional<T: DeserializeOwned + Default>(file: Option<&Vec<u8>>) -> serde_json::Result<T> {
    file.map_or_else(|| Ok(T::default()), |bytes| serde_json::from_slice(bytes))
}

impl SavedSettings {
    pub fn parse(files: &BTreeMap<&str, Vec<u8>>) -> anyhow::Result<SavedSettings> {
        let file = |name: &str| files.get(name).with_context(|| format!("they lack {name}"));
        Ok(SavedSettings {
            keys: serde_json::from_slice(file(CONFIG_KEY_FILE)?)?,
            keyring: String::from_utf8_lossy(file(KEYRING_FILE)?).into_owned(),
            nfs: optional(files.get(NFS_FILE))?,
            iscsi: optional(files.get(ISCSI_FILE))?,
            s3: optional(files.get(S3_FILE))?,
        })
    }
}

impl Restorer<'_> {
    pub(super) fn say_restored(&self, restored: Restored, what: &str) -> anyhow::Result<()> {
        let verb = if self.is_dry_run { "would be" } else { "is" };
        self.report.add(restored, &format!("{} {verb} restored", what.replace(char::is_control, " ")))
    }

    /// Stores, schedules, the targets of alerts, and their damping.
    pub(super) async fn missing_settings(
        &self,
        saved: &SavedSettings,
        deployed: DeployedEntries,
    ) -> anyhow::Result<()> {
        let present = self.cluster.keys(keys::PREFIX).await?;
        let mut missing = restorable::settings(&saved.keys, &present, deployed);

        for (key, value) in restorable::settings(&saved.keys, &BTreeMap::new(), deployed) {
            if present.get(key).is_some_and(|own| own != value) {
                let name = &key[keys::PREFIX.len()..];
                self.report.note(&format!("the setting {name} has another value, which stays"));
            }
        }

        // So a schedule finds its store, whenever this ends.
        missing.sort_by_key(|(key, _)| key.starts_with("steward/schedules/"));
        for (key, value) in missing {
            let change = [(key.clone(), Some(value.clone()))].into();
            if self.is_dry_run || self.cluster.swap(key, None, &change).await? {
                let name = &key[keys::PREFIX.len()..];
                self.say_restored(Restored::new("setting", name), &format!("the setting {name}"))?;
            }
        }
        Ok(())
    }

    /// The users that may mount subvolumes, with their keys. None gets a way into the file systems `taken`.
    pub(super) async fn missing_file_system_users(
        &self,
        saved: &SavedSettings,
        taken: &[String],
    ) -> anyhow::Result<()> {
        let mut users = Vec::new();
        for (name, keyring) in restorable::file_system_users(&saved.keyring) {
            match taken.iter().find(|file_system| restorable::may_mount(&keyring, file_system)) {
                None => users.push((name, keyring)),
                Some(_) if self.has_user(name).await? => {}
                Some(file_system) => {
                    let reason = format!("it could mount {file_system}, which is not restored");
                    self.report.leave_out(&format_args!("the user {name}"), &reason);
                }
            }
        }
        self.missing_users(users).await
    }

    async fn has_user(&self, name: &str) -> anyhow::Result<bool> {
        let get = json!({"prefix": "auth get", "entity": name}).to_string();
        let found = monitors::command(&self.cluster.rados, &get, Default::default()).await;
        ensure!([0, Errno::ENOENT.negated()].contains(&found.code), "cannot look for {name}: {}", found.text);
        Ok(found.code == 0)
    }

    /// Each of these Ceph users comes with its section of a keyring.
    pub async fn missing_users(&self, users: Vec<(&str, String)>) -> anyhow::Result<()> {
        let rados = &self.cluster.rados;
        for (name, keyring) in users {
            if self.has_user(name).await? {
                continue;
            }

            if !self.is_dry_run {
                let import = json!({"prefix": "auth import"}).to_string();
                let imported = monitors::command(rados, &import, keyring.into()).await;
                ensure!(imported.code == 0, "the monitors refuse {name}: {}", imported.text);
            }
            self.say_restored(Restored::new("ceph_user", name), &format!("the user {name}"))?;
        }
        Ok(())
    }

    /// An export whose image is not there is left out.
    pub(super) async fn missing_iscsi_exports(&self, saved: &[SavedExport]) -> anyhow::Result<()> {
        let rados = &self.cluster.rados;
        for export in saved {
            let what = format!("the iSCSI export {}", export.iqn);
            let restore = async {
                if export.exists(rados).await? {
                    return Ok(());
                }

                // Its initiators would write to whatever has the image's name.
                let image = format!("rbd:{}/{}", export.pool, export.image);
                ensure!(!self.report.has_left_out(&image), "it waits for {image}");

                if !self.is_dry_run {
                    self.ensure_pool(iscsi::POOL, "rbd").await?;
                    export.restore(rados).await?;
                }
                self.say_restored(Restored::new("iscsi_export", &export.iqn), &what)
            };

            if let Err(error) = restore.await {
                self.report.leave_out(&what, &format!("{error:#}"));
            }
        }
        Ok(())
    }
}
