//! Folders of CephFS as trees of a backup, which restic restores, too.
//!
//! Both ways go through the tree in the order of names, a folder's files before its subfolders. So a restore
//! reads the shared packs in the order in which they were written. Users choose the depth, so there is no
//! recursion. The memory that is held is that of the folders on one path.

mod nodes;
mod restore;
mod save;
mod survey;

pub use restore::Destination;

use crate::{Backup, Files, LeftOut, Repository};
use anyhow::Context;
use backup_core::{Id, Node};
use serde::{Deserialize, Serialize};

/// The backup's folder with the files.
const TOP: &str = "files";
/// Entries of a folder that are worked on at a time.
const ENTRIES_AT_ONCE: usize = 32;

/// What it takes to make the file system anew.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct FileSystemSettings {
    pub metadata_pool: String,
    /// The default one first.
    pub data_pools: Vec<String>,
    pub max_file_size: u64,
}

/// The settings in a backup's manifest.
#[derive(Serialize, Deserialize)]
struct Described {
    file_system: FileSystemSettings,
    /// The names below the saved folder.
    entries: usize,
    #[serde(default, skip_serializing_if = "LeftOut::is_empty")]
    left_out: LeftOut,
}

/// A backup of a folder.
pub struct SavedFolder {
    pub settings: FileSystemSettings,
    /// The names below it.
    pub entries: usize,
    pub left_out: LeftOut,
    backup: Id,
    top: Node,
}

impl SavedFolder {
    /// Of all its files.
    pub fn bytes(&self) -> u64 {
        self.top.size
    }
}

impl Repository {
    pub async fn saved_folder(&self, backup: &Backup) -> anyhow::Result<SavedFolder> {
        let Files { manifest, mut nodes } = self.files(backup).await?;
        let top = nodes.remove(TOP).context("that is no backup of a file system")?;
        let Described { file_system, entries, left_out } = serde_json::from_value(manifest.settings)?;

        Ok(SavedFolder { settings: file_system, entries, left_out, backup: backup.id, top })
    }

    /// Fails unless the store has all of it.
    pub async fn check_saved_folder(&self, saved: &SavedFolder) -> anyhow::Result<()> {
        self.check_folder(&saved.top).await
    }
}
