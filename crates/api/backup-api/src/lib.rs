//! The bodies of the API by which a project's users list and restore their backups
//! (`docs/reference/backup-api.md`).
//!
//! Ring 2. The leading steward serves that API, each node of the cloud relays it, and the web page calls it.

#![forbid(unsafe_code)]

pub mod saved;

pub use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Where all paths begin, at the cloud and at the steward.
pub const ROOT: &str = "/backup/v1";

/// The `schedule` of the backups that users have asked for. No schedule can have this name.
pub const ON_REQUEST: &str = "on:request";

/// The record by which the leading steward tells the cloud where it is: a service of the catalog.
pub mod service {
    pub const TYPE: &str = "loligo-steward";
    /// The attribute with `IP:PORT`.
    pub const ADDRESS: &str = "address";
    /// The attribute with the fingerprint of its CA.
    pub const CA: &str = "ca_sha256";
}

/// How the cloud reaches a pool of another Ceph cluster. It tells the steward, under the key of its records.
#[derive(Serialize, Deserialize, Clone)]
pub struct PoolLogin {
    /// The cluster's FSID.
    pub cluster: String,
    pub pool: String,
    /// Without `client.`.
    pub user: String,
    /// Those of `ceph.conf`, with the user's `key`.
    pub options: std::collections::BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Server,
    Volume,
}

impl Kind {
    pub fn as_str(self) -> &'static str {
        match self {
            Kind::Server => "server",
            Kind::Volume => "volume",
        }
    }
}

/// A server or a volume, as it was at the time of a backup.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Item {
    pub kind: Kind,
    pub id: String,
    pub name: String,
    pub project_id: String,
}

/// The part of a backup that the caller may see.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    pub id: String,
    pub store: String,
    pub time: Timestamp,
    pub schedule: String,
    /// `None` in a volume's backup, and in that of another project's server which had the caller's volume.
    pub server: Option<Item>,
    pub disks: Vec<Disk>,
}

impl Backup {
    /// Its server, and each of its volumes.
    pub fn items(&self) -> impl Iterator<Item = &Item> {
        self.server.iter().chain(self.disks.iter().filter_map(|disk| disk.volume.as_ref()))
    }
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Disk {
    /// Such as `vda`. In a volume's backup it is `disk`.
    pub device: String,
    pub bytes: u64,
    /// `None` for a server's local disk.
    pub volume: Option<Item>,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum StoreStatus {
    Ok,
    /// Some of its backups are not listed yet.
    Reading,
    /// The lists show what it had when it last answered.
    Unreachable,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Store {
    pub name: String,
    pub status: StoreStatus,
    /// When it last answered.
    pub listed_at: Option<Timestamp>,
    /// Why it is unreachable. Only administrators get it, since it names hosts and paths.
    pub detail: Option<String>,
}

/// `GET /backups`, newest first.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Backups {
    pub backups: Vec<Backup>,
    /// The `marker` of the next page, if there is one.
    pub next_marker: Option<String>,
    pub stores: Vec<Store>,
}

/// `GET /backups/ID`.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct BackupResponse {
    pub backup: Backup,
}

/// A server or a volume that has backups.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ItemSummary {
    /// As its newest backup has it.
    #[serde(flatten)]
    pub item: Item,
    pub backups: u64,
    pub newest: Timestamp,
    pub stores: Vec<String>,
}

/// `GET /items`.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Items {
    pub items: Vec<ItemSummary>,
    pub stores: Vec<Store>,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    InPlace,
    New,
}

/// `POST /restores`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct NewRestore {
    pub backup_id: String,
    pub mode: Mode,
    /// Only the disk with this device. As a new one, it becomes a volume.
    pub disk: Option<String>,
    /// Of the new server or volume.
    pub name: Option<String>,
    /// The new server is not started.
    #[serde(default)]
    pub stopped: bool,
    /// The id or name of the network for the new server's cards whose saved network cannot be used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<String>,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum RestoreStatus {
    Running,
    Done,
    Failed,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Restore {
    pub id: String,
    /// Of the server or volume that it writes to.
    pub name: String,
    pub kind: Kind,
    /// That server or volume. A new one has an id while it exists.
    pub item_id: Option<String>,
    /// The project that owns it.
    pub project_id: String,
    pub user_id: String,
    pub user_name: String,
    pub backup_id: String,
    pub backup_time: Timestamp,
    pub mode: Mode,
    pub status: RestoreStatus,
    /// Why it has failed, and what became of the disks.
    pub reason: Option<String>,
    /// The whole error. Only administrators get it, since it names stores and pools.
    pub detail: Option<String>,
    /// In what the result differs from the backup.
    pub notes: Vec<String>,
    /// Those of the notes that name something which has not come back. With any, the restore is incomplete.
    #[serde(default)]
    pub left_out: Vec<String>,
    pub bytes_done: u64,
    pub bytes_total: u64,
    pub created_at: Timestamp,
    pub ended_at: Option<Timestamp>,
}

/// `POST /restores` and `GET /restores/ID`.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct RestoreResponse {
    pub restore: Restore,
}

/// `GET /restores`, newest first.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Restores {
    pub restores: Vec<Restore>,
}

/// `GET /servers/ID/stores`.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct ServerStores {
    /// Those to which the caller may back the server up. The first is the default.
    pub stores: Vec<String>,
    /// So many of a server's backups on request stay in each.
    pub kept: u32,
}

/// `POST /runs`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct NewRun {
    pub server_id: String,
    pub store: Option<String>,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum RunStatus {
    Running,
    Done,
    Failed,
}

/// The making of a backup that a user has asked for.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Run {
    pub id: String,
    pub server_id: String,
    pub project_id: String,
    pub user_id: String,
    pub user_name: String,
    pub store: String,
    pub status: RunStatus,
    /// Why it has failed.
    pub reason: Option<String>,
    /// Its whole summary. Only administrators get it, since it names stores and pools.
    pub detail: Option<String>,
    pub created_at: Timestamp,
    pub ended_at: Option<Timestamp>,
}

/// `POST /runs`.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct RunResponse {
    pub run: Run,
}

/// `GET /runs`, newest first.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Runs {
    pub runs: Vec<Run>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct FileSystem {
    /// As the guest may know it: `vda2`, `md127`, or `GROUP/VOLUME` with LVM.
    pub device: String,
    /// As `blkid` names it.
    #[serde(rename = "type")]
    pub kind: String,
    pub label: String,
    pub bytes: u64,
    /// Its files cannot be read.
    pub encrypted: bool,
}

/// `GET /backups/ID/file-systems`.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct FileSystems {
    pub file_systems: Vec<FileSystem>,
}

#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum EntryKind {
    File,
    Folder,
    Link,
    Other,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// For people. Bytes that are no UTF-8 are replaced.
    pub name: String,
    /// The exact name, percent-encoded for a URL.
    pub escaped_name: String,
    pub kind: EntryKind,
    pub bytes: u64,
    pub modified: Option<Timestamp>,
}

/// `GET /backups/ID/file-systems/entries`.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Entries {
    pub entries: Vec<Entry>,
    /// How many the folder has. A very large one is listed in part.
    pub total: u64,
}
