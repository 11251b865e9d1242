//! What the monitors keep of a file system, as `ceph fs dump` prints it.

use crate::Finding;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use types::mdsmap::flag;

const REFUSE_STANDBY_FOR_ANOTHER_FS: u32 = 1 << 7;
const BALANCE_AUTOMATE: u32 = 1 << 8;

/// The variables of `ceph fs set` that are flags.
const FLAGS: [(&str, u32); 5] = [
    ("allow_new_snaps", flag::ALLOW_SNAPS),
    ("allow_standby_replay", flag::ALLOW_STANDBY_REPLAY),
    ("refuse_client_session", flag::REFUSE_CLIENT_SESSION),
    ("refuse_standby_for_another_fs", REFUSE_STANDBY_FOR_ANOTHER_FS),
    ("balance_automate", BALANCE_AUTOMATE),
];

#[derive(Debug, Deserialize)]
pub struct FsDump {
    default_fscid: i64,
    filesystems: Vec<FileSystem>,
}

#[derive(Debug, Deserialize)]
pub struct FileSystem {
    id: i64,
    mdsmap: MdsMap,
    /// Present if it is mirrored.
    mirror_info: Option<IgnoredAny>,
    #[serde(skip)]
    is_default: bool,
}

#[derive(Debug, Deserialize)]
struct MdsMap {
    epoch: u64,
    flags: u32,
    metadata_pool: i64,
    data_pools: Vec<i64>,
    max_mds: u32,
    #[serde(rename = "in")]
    in_ranks: Vec<u32>,
    stopped: Vec<u32>,
    damaged: Vec<u32>,
    info: BTreeMap<String, Daemon>,
    session_timeout: u64,
    session_autoclose: u64,
    max_file_size: u64,
    max_xattr_size: Option<u64>,
    standby_count_wanted: i64,
    balancer: String,
    bal_rank_mask: Option<String>,
    /// By keys such as `feature_21`.
    required_client_features: BTreeMap<String, String>,
}

#[derive(Debug, Deserialize)]
struct Daemon {
    gid: u64,
    state: String,
}

/// What `ceph fs rm` forgets, and the file system gets again on its other pools.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The values for `ceph fs set`.
    pub variables: BTreeMap<String, String>,
    /// Their numbers.
    pub required_client_features: Vec<String>,
    /// Clients that name no file system mount this one.
    pub is_default: bool,
}

impl FsDump {
    pub fn into_file_system(self, id: i64) -> Option<FileSystem> {
        let fs = self.filesystems.into_iter().find(|fs| fs.id == id)?;
        Some(FileSystem { is_default: self.default_fscid == id, ..fs })
    }
}

impl FileSystem {
    /// Rises with each change of the file system's map.
    pub fn epoch(&self) -> u64 {
        self.mdsmap.epoch
    }

    pub fn metadata_pool(&self) -> i64 {
        self.mdsmap.metadata_pool
    }

    /// The default one comes first.
    pub fn data_pools(&self) -> &[i64] {
        &self.mdsmap.data_pools
    }

    pub fn is_joinable(&self) -> bool {
        self.mdsmap.flags & flag::NOT_JOINABLE == 0
    }

    /// True if no MDS serves it, and none can begin to. `fs set NAME joinable false` alone stops none.
    pub fn is_stopped(&self) -> bool {
        !self.is_joinable() && self.mdsmap.info.is_empty()
    }

    pub fn is_damaged(&self) -> bool {
        !self.mdsmap.damaged.is_empty()
    }

    /// The global id of the MDS that serves it.
    pub fn active_mds(&self) -> Option<u64> {
        self.mdsmap.info.values().find(|daemon| daemon.state == "up:active").map(|daemon| daemon.gid)
    }

    pub fn settings(&self) -> Settings {
        let map = &self.mdsmap;
        let flags = FLAGS.map(|(name, bit)| (name, Some((map.flags & bit != 0).to_string())));
        let values = [
            ("session_timeout", Some(map.session_timeout.to_string())),
            ("session_autoclose", Some(map.session_autoclose.to_string())),
            ("max_file_size", Some(map.max_file_size.to_string())),
            ("max_xattr_size", map.max_xattr_size.map(|size| size.to_string())),
            ("standby_count_wanted", Some(map.standby_count_wanted.to_string())),
            ("balancer", Some(map.balancer.clone())),
            ("bal_rank_mask", map.bal_rank_mask.clone()),
        ];
        let variables =
            flags.into_iter().chain(values).filter_map(|(name, value)| Some((name.to_owned(), value?)));

        let features =
            map.required_client_features.keys().map(|key| key.trim_start_matches("feature_").to_owned());
        Settings {
            variables: variables.collect(),
            required_client_features: features.collect(),
            is_default: self.is_default,
        }
    }

    /// What its map tells against a move.
    pub fn findings(&self, name: &str, may_forget_ranks: bool) -> Vec<Finding> {
        let map = &self.mdsmap;
        let subject = format!("file system {name}");
        let mut findings = Vec::new();

        if map.max_mds > 1 || map.in_ranks.len() > 1 {
            let text = format!(
                "It has several ranks, and loligo's MDS serves one. Run `ceph fs set {name} max_mds 1`, and wait \
                 until the other ranks have stopped."
            );
            findings.push(Finding::refusal(&subject, text));
        } else if map.stopped.iter().any(|rank| *rank != 0) && !may_forget_ranks {
            let text = "It once had several ranks, which the monitors forget in the move. If max_mds were \
                        raised again, even after a roll-back, a new rank would reuse their inode numbers and \
                        overwrite files. If you will never raise it, add --forget-stopped-ranks.";
            findings.push(Finding::refusal(&subject, text));
        }

        if self.is_damaged() {
            findings.push(Finding::refusal(&subject, "It is marked as damaged. Repair it first."));
        }
        if self.mirror_info.is_some() {
            let text = format!(
                "Its snapshots are mirrored, and loligo does not mirror file systems. Run `ceph fs snapshot \
                 mirror disable {name}`."
            );
            findings.push(Finding::refusal(&subject, text));
        }
        findings
    }
}

/// Refuses monitors whose `fs new` lacks an argument that the move needs, as those of early releases of Ceph
/// 16 do. They would ignore it: without `recover`, the MDS writes an empty file system over the copy.
///
/// `commands` is their answer to `get_command_descriptions`.
pub fn check_monitors(commands: &BTreeMap<String, Value>) -> Option<Finding> {
    let signatures = commands.values().filter_map(|command| command["sig"].as_array());
    let of_fs_new = signatures.filter(|words| words.starts_with(&["fs".into(), "new".into()]));
    let arguments: Vec<&str> = of_fs_new.flatten().filter_map(|word| word["name"].as_str()).collect();
    if ["fscid", "recover"].iter().all(|needed| arguments.contains(needed)) {
        return None;
    }

    let text = "They lack `ceph fs new --fscid --recover`, by which a file system gets its new pools. \
                Upgrade Ceph to 16.2.15 or later.";
    Some(Finding::refusal("monitors", text))
}
