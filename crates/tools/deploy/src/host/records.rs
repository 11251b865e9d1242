//! The host's records of its OSDs: a file each, which only root can write.

use super::system::{entries, put, read_trimmed};
use anyhow::Context;
use deploy_core::disks::Record;

const FOLDER: &str = "/var/lib/loligo/osds";
/// The records of OSDs that the host no longer has. They tell their disks from those of other clusters.
const REMOVED: &str = "/var/lib/loligo/osds-removed";

/// The file with an OSD's key, or its lockbox's, while it is being made.
pub fn key_path(record: &Record) -> String {
    format!("{FOLDER}/{}.key", record.uuid)
}

fn path(record: &Record) -> String {
    format!("{FOLDER}/{}.json", record.uuid)
}

/// A record that cannot be read is an error: its disks would look free.
pub fn all() -> anyhow::Result<Vec<Record>> {
    read_folder(FOLDER)
}

pub fn removed() -> anyhow::Result<Vec<Record>> {
    read_folder(REMOVED)
}

fn read_folder(folder: &str) -> anyhow::Result<Vec<Record>> {
    let files = entries(folder).into_iter().filter(|f| f.extension().is_some_and(|e| e == "json"));
    files.map(|f| serde_json::from_str(&read_trimmed(&f)?).with_context(|| f.display().to_string())).collect()
}

pub fn save(record: &Record) -> anyhow::Result<()> {
    put(&path(record), &(serde_json::to_string_pretty(record)? + "\n"), 0o644, "root")
}

pub fn remove(record: &Record) -> anyhow::Result<()> {
    // Only a half-made OSD has this file.
    let _ = std::fs::remove_file(key_path(record));

    std::fs::create_dir_all(REMOVED).context(REMOVED)?;
    Ok(std::fs::rename(path(record), format!("{REMOVED}/{}.json", record.uuid))?)
}
