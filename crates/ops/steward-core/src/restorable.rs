//! Which of a former cluster's settings and users a restore brings to a new one.

use crate::acme::Acme;
use crate::fs_schedules::FsPath;
use crate::requests::{REPLY_PREFIX, REQUEST_PREFIX};
use crate::verification::{Unverified, Verification};
use crate::{CloudLink, ClusterName, Damping, Entry, Gateway, Schedule, StoreSettings, Target, keys};
use std::collections::BTreeMap;

/// Where one of the steward's keys is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Validity {
    /// It is the operator's choice, and a restore brings it to another cluster.
    Anywhere,
    /// It describes this cluster's hosts, cloud or stores, so it only outlasts a rebuild of the monitors.
    ThisCluster,
    /// It is about work in progress.
    Now,
}

const TABLES: [(&str, Validity); 11] = [
    (Target::TABLE, Validity::Anywhere),
    (StoreSettings::TABLE, Validity::Anywhere),
    (Schedule::TABLE, Validity::Anywhere),
    (Damping::TABLE, Validity::Anywhere),
    (FsPath::TABLE, Validity::Anywhere),
    (ClusterName::TABLE, Validity::Anywhere),
    (Unverified::TABLE, Validity::Anywhere),
    (Acme::TABLE, Validity::ThisCluster),
    (Gateway::TABLE, Validity::ThisCluster),
    (CloudLink::TABLE, Validity::ThisCluster),
    (Verification::TABLE, Validity::ThisCluster),
];

/// The keys that are no entries. One that ends in a slash is a prefix.
const OTHER_KEYS: [(&str, Validity); 12] = [
    (keys::DEPLOYED, Validity::ThisCluster),
    (keys::PAUSE, Validity::ThisCluster),
    (keys::LEASE, Validity::Now),
    (keys::STATE, Validity::Now),
    (keys::RUN, Validity::Now),
    (keys::HEARTBEAT, Validity::Now),
    (keys::SCRAPE, Validity::Now),
    (keys::RESTORED, Validity::Now),
    (keys::REBUILT, Validity::Now),
    (keys::INCOMPLETE_RESTORE, Validity::Now),
    (REQUEST_PREFIX, Validity::Now),
    (REPLY_PREFIX, Validity::Now),
];

/// `None` for a key that is not the steward's.
pub fn validity(key: &str) -> Option<Validity> {
    let table = key.strip_prefix(keys::PREFIX)?.split_once('/').map(|(table, _)| table);
    let is_it = |known: &str| if known.ends_with('/') { key.starts_with(known) } else { key == known };

    let of_table = TABLES.iter().find(|(known, _)| table == Some(*known));
    of_table.or(OTHER_KEYS.iter().find(|(known, _)| is_it(known))).map(|(_, validity)| *validity)
}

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

    let is_setting = |key: &str| validity(key) == Some(Validity::Anywhere);
    saved
        .iter()
        .filter(|(key, _)| is_setting(key) && !present.contains_key(*key) && !of_file.contains(key))
        .collect()
}

/// The clients of a keyring that have a line of this kind, each with its section.
fn users_with(keyring: &str, is_wanted: impl Fn(&str) -> bool) -> Vec<(&str, String)> {
    let mut sections: Vec<(&str, String)> = Vec::new();
    for line in keyring.lines() {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            sections.push((name, String::new()));
        }
        if let Some((_, text)) = sections.last_mut() {
            text.extend([line, "\n"]);
        }
    }

    sections
        .retain(|(name, text)| name.starts_with("client.") && text.lines().map(str::trim).any(&is_wanted));
    sections
}

/// The users of a keyring that `fs authorize` or `fs subvolume authorize` has made, each with its section.
/// Their rights at the MDS are bound to a file system or a path, which those of daemons are not.
pub fn file_system_users(keyring: &str) -> Vec<(&str, String)> {
    let mut users = users_with(keyring, |line| {
        line.starts_with("caps mds") && ["path=", "fsname="].iter().any(|word| line.contains(word))
    });

    // The user of an NFS export comes back with that export, or not at all.
    let is_of_export = |name: &str| {
        let rest = name.strip_prefix("client.nfs.").and_then(|rest| rest.rsplit_once('.'));
        rest.is_some_and(|(_, id)| id.parse::<u16>().is_ok())
    };
    users.retain(|(name, _)| !is_of_export(name));
    users
}

/// True if a user's section has a right at the MDS that names this file system, or that names none.
pub fn may_mount(section: &str, file_system: &str) -> bool {
    let caps = section.lines().find_map(|line| line.trim().strip_prefix("caps mds")).unwrap_or_default();

    caps.split("allow ").skip(1).any(|grant| {
        let mut words = grant.split([' ', ',', '=', '"', '\\']).filter(|word| !word.is_empty());
        let named = words.find(|word| *word == "fsname").and_then(|_| words.next());
        named.is_none_or(|name| [file_system, "*", "all"].contains(&name))
    })
}

/// The users of a keyring that open RBD images, as those of the cloud and its backends do.
pub fn rbd_users(keyring: &str) -> Vec<(&str, String)> {
    // A cluster makes these by itself, with the rights that its release needs.
    const OWN: [&str; 3] = ["client.cloud-operator", "client.mgr_volumes", "client.rbd_support"];

    let mut users = users_with(keyring, |line| {
        let caps = line.strip_prefix("caps mon = ").unwrap_or_default().trim_matches('"');
        caps.split(',').any(|cap| cap.trim() == "profile rbd")
    });
    users.retain(|(name, _)| !OWN.contains(name));
    users
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The text between `start` and the next quote, in each line that has it.
    fn literals<'a>(source: &'a str, start: &'a str) -> impl Iterator<Item = &'a str> {
        source.lines().filter_map(move |line| line.split_once(start)?.1.split('"').next())
    }

    #[test]
    fn each_kind_of_key_has_a_rule_for_restores() {
        let mut found = Vec::new();
        for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src")).unwrap() {
            let source = std::fs::read_to_string(file.unwrap().path()).unwrap_or_default();
            let code = source.split("#[cfg(test)]").next().unwrap();
            found.extend(
                literals(code, "const TABLE: &str = \"").map(|table| format!("steward/{table}/name")),
            );
            found.extend(literals(code, ": &str = \"steward/").map(|key| format!("steward/{key}")));
        }
        found.retain(|key| key != keys::PREFIX);

        assert!(found.len() >= TABLES.len() + OTHER_KEYS.len(), "{found:?}");
        for key in found {
            assert!(validity(&key).is_some(), "add {key} to TABLES or OTHER_KEYS");
        }
    }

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

    #[test]
    fn a_right_without_a_file_systems_name_is_for_each() {
        let mounts_a = |caps: &str| may_mount(&format!("[client.x]\n\tcaps mds = \"{caps}\"\n"), "a");

        for caps in ["allow rw fsname=a", "allow r fsname=b, allow rw fsname=a path=/c", "allow rw path=/c"] {
            assert!(mounts_a(caps), "{caps}");
        }
        for caps in ["allow rw fsname=ab", "allow r fsname=b path=/a, allow rw fsname=c"] {
            assert!(!mounts_a(caps), "{caps}");
        }
    }

    #[test]
    fn the_users_of_rbd_are_those_with_its_profile() {
        let keyring = "[client.admin]\n\tcaps mon = \"allow *\"\n\
                       [client.fast]\n\tcaps mon = \"profile rbd\"\n\
                       [client.glance]\n\tcaps mon = \"profile rbd, allow command \\\"osd blocklist\\\"\"\n\
                       [client.rbd_support]\n\tcaps mon = \"profile rbd\"\n\
                       [client.rbd-mirror.a]\n\tcaps mon = \"profile rbd-mirror\"\n";

        let names = Vec::from_iter(rbd_users(keyring).into_iter().map(|(name, _)| name));
        assert_eq!(names, ["client.fast", "client.glance"]);
    }
}
