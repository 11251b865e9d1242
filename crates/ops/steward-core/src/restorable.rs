//! Which of a former cluster's settings and users a restore brings to a new one.

use crate::fs_schedules::FsPath;
use crate::{Damping, Entry, Schedule, StoreSettings, Target, keys};
use std::collections::BTreeMap;

/// The others belong to the former hosts, as the gateways' addresses do, or are a steward's state.
const TABLES: [&str; 5] =
    [Target::TABLE, StoreSettings::TABLE, Schedule::TABLE, Damping::TABLE, FsPath::TABLE];

/// What a restore does with the entries that the former `cluster.toml` had set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeployedEntries {
    Restore,
    /// The new cluster's file decides on those.
    Leave,
}

/// The saved keys that are settings, and that the cluster lacks.
pub fn settings<'a>(
    saved: &'a BTreeMap<String, String>,
    present: &BTreeMap<String, String>,
    deployed: DeployedEntries,
) -> Vec<(&'a String, &'a String)> {
    let of_file = saved.get(keys::DEPLOYED).filter(|_| deployed == DeployedEntries::Leave);
    let of_file: Vec<String> = of_file.and_then(|list| serde_json::from_str(list).ok()).unwrap_or_default();

    let is_setting = |key: &str| {
        let table = key.strip_prefix(keys::PREFIX).and_then(|rest| rest.split_once('/'));
        table.is_some_and(|(table, _)| TABLES.contains(&table))
    };
    saved
        .iter()
        .filter(|(key, _)| is_setting(key) && !present.contains_key(*key) && !of_file.contains(key))
        .collect()
}

/// The users of a keyring that `fs authorize` or `fs subvolume authorize` has made, each with its section.
/// Their rights at the MDS are bound to a file system or a path, which those of daemons are not.
pub fn file_system_users(keyring: &str) -> Vec<(&str, String)> {
    let mut sections: Vec<(&str, String)> = Vec::new();
    for line in keyring.lines() {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            sections.push((name, String::new()));
        }
        if let Some((_, text)) = sections.last_mut() {
            text.extend([line, "\n"]);
        }
    }

    let is_bound = |line: &str| {
        line.trim().starts_with("caps mds") && ["path=", "fsname="].iter().any(|word| line.contains(word))
    };
    sections.retain(|(name, text)| name.starts_with("client.") && text.lines().any(is_bound));
    sections
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_absent_settings_come_back() {
        let saved = [
            ("dm-crypt/osd/1/luks", ""),
            ("steward/cloud/link", ""),
            ("steward/deployed", r#"["steward/stores/local"]"#),
            ("steward/fs/a:/b", ""),
            ("steward/gateways/s3.a", ""),
            ("steward/lease", ""),
            ("steward/notify/ops", ""),
            ("steward/run/nightly", ""),
            ("steward/stores/local", ""),
        ];
        let saved = saved.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let present = [("steward/notify/ops".to_owned(), "newer".to_owned())].into();
        let keys =
            |deployed| Vec::from_iter(settings(&saved, &present, deployed).into_iter().map(|(key, _)| key));

        assert_eq!(keys(DeployedEntries::Restore), ["steward/fs/a:/b", "steward/stores/local"]);
        assert_eq!(keys(DeployedEntries::Leave), ["steward/fs/a:/b"]);
    }

    #[test]
    fn only_the_users_of_file_systems_come_back() {
        let share = "[client.share]\n\tkey = c\n\tcaps mds = \"allow rw path=/volumes/a\"\n";
        let others =
            "[client.admin]\n\tkey = a\n\tcaps mds = \"allow *\"\n[mds.a]\n\tcaps mds = \"allow path=/\"\n";

        assert_eq!(file_system_users(&format!("{others}{share}")), [("client.share", share.to_owned())]);
    }
}
