//! Restores out of the records: the steward's settings, and the users of S3 and of file systems.

use super::Restorer;
use super::report::Restored;
use crate::jobs::records::{CONFIG_KEY_FILE, KEYRING_FILE, NFS_FILE, S3_FILE};
use anyhow::{Context, bail, ensure};
use nfs_core::saved::SavedCluster;
use rados::{Errno, monitors};
use runtime::say;
use s3::{DEFAULT_POOL, SavedStore, Session};
use s3_store::Error;
use serde_json::json;
use std::collections::BTreeMap;
use steward_core::keys;
use steward_core::restorable::{self, DeployedEntries};

/// Those of a backup of the records that [`SavedSettings`] come from.
pub const FILES: [&str; 4] = [CONFIG_KEY_FILE, KEYRING_FILE, NFS_FILE, S3_FILE];

pub struct SavedSettings {
    /// The monitors' config-keys.
    keys: BTreeMap<String, String>,
    keyring: String,
    pub(super) nfs: Vec<SavedCluster>,
    s3: Option<SavedStore>,
}

impl SavedSettings {
    pub fn parse(files: &BTreeMap<&str, Vec<u8>>) -> anyhow::Result<SavedSettings> {
        let file = |name: &str| files.get(name).with_context(|| format!("they lack {name}"));
        Ok(SavedSettings {
            keys: serde_json::from_slice(file(CONFIG_KEY_FILE)?)?,
            keyring: String::from_utf8_lossy(file(KEYRING_FILE)?).into_owned(),
            nfs: files
                .get(NFS_FILE)
                .map(|bytes| serde_json::from_slice(bytes))
                .transpose()?
                .unwrap_or_default(),
            s3: files.get(S3_FILE).map(|bytes| serde_json::from_slice(bytes)).transpose()?,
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

    /// The users that may mount subvolumes, with their keys.
    pub(super) async fn missing_file_system_users(&self, saved: &SavedSettings) -> anyhow::Result<()> {
        self.missing_users(restorable::file_system_users(&saved.keyring)).await
    }

    /// Each of these Ceph users comes with its section of a keyring.
    pub async fn missing_users(&self, users: Vec<(&str, String)>) -> anyhow::Result<()> {
        let rados = &self.cluster.rados;
        for (name, keyring) in users {
            let get = json!({"prefix": "auth get", "entity": name}).to_string();
            let found = monitors::command(rados, &get, Default::default()).await;
            if found.code == 0 {
                continue;
            }
            ensure!(found.code == Errno::ENOENT.negated(), "cannot look for {name}: {}", found.text);

            if !self.is_dry_run {
                let import = json!({"prefix": "auth import"}).to_string();
                let imported = monitors::command(rados, &import, keyring.into()).await;
                ensure!(imported.code == 0, "the monitors refuse {name}: {}", imported.text);
            }
            self.say_restored(Restored::new("ceph_user", name), &format!("the user {name}"))?;
        }
        Ok(())
    }

    /// Prepares the cluster for S3 if the former one had it, and adds the users that it lacks.
    pub(super) async fn missing_s3_users(&self, saved: &SavedSettings) -> anyhow::Result<()> {
        let Some(s3) = &saved.s3 else { return Ok(()) };
        let master_key = saved.keys.get(&s3.master_key_name()).context("the records lack S3's master key")?;

        let store = Session::find_store(&self.cluster.rados).await?;
        let session =
            if self.is_dry_run { None } else { Some(s3.prepare(&self.cluster.rados, master_key).await?) };
        if store.is_none() {
            self.say_restored(Restored::new("s3", DEFAULT_POOL), "S3, with its pools, master key and CA,")?;
        }

        for user in &s3.users {
            let what = format!("the S3 user {}", user.id);
            let present = match &store {
                Some(store) => store.user(&user.id).await,
                None => Err(Error::NoSuchUser),
            };

            match present {
                Ok(present) if user.keys.keys().all(|access| present.keys.contains_key(access)) => continue,
                Ok(_) => {
                    say::aside(&format!("{what} exists, and does not get its former keys"));
                    continue;
                }
                Err(Error::NoSuchUser) => {}
                Err(error) => return Err(error.into()),
            }

            if let Some(session) = &session {
                let (user, directory) = s3.user_for(user, master_key, session)?;
                match session.store.import_user(&user, directory.as_ref()).await {
                    Err(Error::PreconditionFailed) => {
                        bail!("another user has a key or the address of {what}")
                    }
                    imported => _ = imported?,
                }
                s3.restore_topics(&user.id, master_key, session).await?;
            }
            self.say_restored(Restored::new("s3_user", &user.id), &what)?;
        }
        Ok(())
    }
}
