//! [`Manifest`]: what the files of one of our backups are.

use crate::Snapshot;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// What a backup is of.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The monitors' and the cloud's records.
    Records,
    /// A server, with all its disks.
    Server,
    Volume,
    /// An image of the cloud.
    Image,
    /// An RBD image, named `POOL/IMAGE`.
    Rbd,
    /// A bucket of S3, named `[TENANT/]NAME`.
    Bucket,
    /// A folder of CephFS with all below it, named `FILE_SYSTEM:/PATH`.
    #[serde(rename = "fs")]
    FileSystem,
}

impl Kind {
    const NAMES: [(Kind, &str); 7] = [
        (Kind::Records, "records"),
        (Kind::Server, "server"),
        (Kind::Volume, "volume"),
        (Kind::Image, "image"),
        (Kind::Rbd, "rbd"),
        (Kind::Bucket, "bucket"),
        (Kind::FileSystem, "fs"),
    ];
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(Kind::NAMES[*self as usize].1)
    }
}

/// The resource that a series of backups is of.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item {
    pub kind: Kind,
    /// It stays when the resource is renamed.
    pub id: String,
}

impl Item {
    /// Its entry in [`Snapshot::paths`].
    pub fn path(&self) -> String {
        format!("/{}/{}", self.kind, self.id)
    }

    /// Of one of our backups.
    pub fn of(snapshot: &Snapshot) -> Option<Item> {
        snapshot.tag("schedule")?;
        let (kind, id) = snapshot.paths.first()?.strip_prefix('/')?.split_once('/')?;
        Some(Item { kind: Kind::NAMES.iter().find(|(_, name)| *name == kind)?.0, id: id.to_owned() })
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.id)
    }
}

/// A file that is the content of an RBD image.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Disk {
    /// The FSID of its cluster, unless that has made the backup. From storage level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The pool, with `/NAMESPACE` if the image is in one.
    pub pool: String,
    pub image: String,
    /// With the next two, it finds the state that the next backup differs from.
    pub image_id: String,
    /// The RBD snapshot that was read.
    pub snapshot: String,
    pub snapshot_id: u64,
    /// The object map's seal before that snapshot. None if the next backup must not trust the maps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub map_seal: Option<u64>,
    /// The snapshot was protected.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_protected: bool,
    /// log2 of the objects' size.
    pub order: u8,
    /// `types::rbd::feature`.
    pub features: u64,
    /// The image's own.
    pub metadata: BTreeMap<String, String>,
}

/// The file [`Manifest::FILE`] of each backup.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// [`Manifest::FORMAT`] or [`Manifest::FORMAT_WITH_PARTS`].
    pub format: u32,
    /// By the files' names.
    pub disks: BTreeMap<String, Disk>,
    /// What the cloud's API said of a server or a volume, or the settings of a bucket or a file system.
    pub settings: Value,
    /// Of records: all that their run was to save.
    pub items: Vec<Item>,
}

impl Manifest {
    pub const FILE: &str = "manifest.json";
    pub const FORMAT: u32 = 1;
    /// Of a backup with a disk that is [cut into parts](crate::parts). A later one is refused.
    pub const FORMAT_WITH_PARTS: u32 = 2;

    /// True for the file of a disk, or of a snapshot of a disk or a template.
    pub fn is_disk(&self, name: &str) -> bool {
        self.disks.contains_key(name) || self.settings["snapshots"].get(name).is_some()
    }

    /// True for the file of a snapshot that is saved beside its disk.
    pub fn is_disk_snapshot(&self, name: &str) -> bool {
        !self.disks.is_empty() && self.settings["snapshots"].get(name).is_some()
    }
}
