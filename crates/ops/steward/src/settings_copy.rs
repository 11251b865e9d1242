//! [`SettingsCopy`]: each steward keeps the settings in a file of its own, and gives them back to monitors
//! that were rebuilt. `loligo mon rebuild` leaves [`keys::REBUILT`] for that.

use crate::cluster::{Changes, Cluster, to_json};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use steward_core::restorable::{Validity, validity};
use steward_core::{Check, Settings, keys};

const FILE: &str = "settings.json";

#[derive(Serialize, Deserialize, Default, PartialEq)]
struct Saved {
    fsid: String,
    /// The value of [`keys::REBUILT`] at that time. A copy from after a rebuild cannot make up for it.
    rebuild: Option<String>,
    keys: BTreeMap<String, String>,
}

pub struct SettingsCopy {
    file: PathBuf,
    saved: Saved,
}

impl SettingsCopy {
    pub fn load(dir: &Path) -> SettingsCopy {
        let file = dir.join(FILE);
        let text = std::fs::read(&file).unwrap_or_default();
        SettingsCopy { file, saved: serde_json::from_slice(&text).unwrap_or_default() }
    }

    /// Gives rebuilt monitors the settings that they lack. True if `stored` is outdated then.
    pub async fn give_back(
        &self,
        cluster: &Cluster,
        stored: &BTreeMap<String, String>,
    ) -> anyhow::Result<bool> {
        let Some(rebuild) = stored.get(keys::REBUILT) else { return Ok(false) };
        if self.saved.fsid != cluster.fsid() || self.saved.rebuild.as_ref() == Some(rebuild) {
            return Ok(false);
        }

        let missing = self.saved.keys.iter().filter(|(key, _)| !stored.contains_key(*key));
        let mut changes: Changes = missing.map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
        let count = changes.len();
        changes.insert(keys::REBUILT.into(), None);

        if cluster.swap(keys::REBUILT, Some(rebuild), &changes).await? {
            cluster
                .log(&format!("the rebuilt monitors have got {count} settings back from a steward"))
                .await?;
        }
        Ok(true)
    }

    /// Writes the file anew if the settings have changed.
    pub fn follow(&mut self, cluster: &Cluster, stored: &BTreeMap<String, String>) {
        let lasts = |key: &str| validity(key).is_some_and(|validity| validity != Validity::Now);
        let lasting = stored.iter().filter(|(key, _)| lasts(key));
        let now = Saved {
            fsid: cluster.fsid(),
            rebuild: stored.get(keys::REBUILT).cloned(),
            keys: lasting.map(|(key, value)| (key.clone(), value.clone())).collect(),
        };

        if now != self.saved {
            match runtime::write_secret(&self.file, &to_json(&now)) {
                Ok(()) => self.saved = now,
                Err(e) => tracing::warn!("the settings have no copy: {e:#}"),
            }
        }
    }
}

/// For rebuilt monitors that neither a steward nor the operator has given their settings.
pub fn check(stored: &BTreeMap<String, String>, settings: &Settings) -> Option<Check> {
    let are_lost =
        stored.contains_key(keys::REBUILT) && settings.schedules.is_empty() && settings.notify.is_empty();
    let text = "the monitors were rebuilt, and have no schedule and no alert target";
    are_lost.then(|| Check::warning("STEWARD_SETTINGS_LOST", text))
}
