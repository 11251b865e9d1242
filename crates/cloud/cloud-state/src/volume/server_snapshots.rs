//! [`ServerSnapshot`]: all disks of a server at one instant.
//!
//! Each volume has an ordinary [`Snapshot`](super::Snapshot) for it, so quotas, moves and restores need to
//! know nothing of this record. A server's own disk has only an RBD snapshot. The server's task does the
//! work, in the steps of [`SnapshotStage`].

use super::rows::Status;
use crate::index::{Entries, IndexKey};
use crate::storage::Location;
use crate::table::Row;
use crate::timestamp::Timestamp;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

types::string_enum! {
    /// In all but `Available` and `Error`, the server's task works on the snapshot.
    ServerSnapshotStatus {
        Creating = "creating",
        Available = "available",
        RollingBack = "rolling_back",
        Deleting = "deleting",
        Error = "error",
    }
}

types::string_enum! {
    /// One step of the work on a server's snapshot. Each can run twice.
    SnapshotStage {
        /// The guest's agent freezes its file systems.
        Freeze = "freeze",
        Take = "take",
        Thaw = "thaw",
        /// The server's own disks lose it. The volume service deletes the volumes' snapshots.
        Remove = "remove",
        /// A rollback checks all disks, and keeps the content of each in an undo snapshot.
        Prepare = "prepare",
        /// The disks are rolled back. From here until `CleanUp` they may be of two times.
        Apply = "apply",
        /// A disk has lost the snapshot, so all return to their undo snapshots.
        Undo = "undo",
        /// The undo snapshots are removed.
        CleanUp = "clean_up",
    }
}

/// One disk of a server's snapshot.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct SnapshotDisk {
    /// The volume's id, or the image of a server's own disk.
    pub id: String,
    /// Its name in the server when the snapshot was taken.
    pub device: String,
    /// The id of a volume's snapshot.
    pub volume_snapshot: Option<String>,
}

/// A disk that is being rolled back.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct HeldDisk {
    pub disk: SnapshotDisk,
    /// A volume's status before the rollback.
    pub status: Option<Status>,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct ServerSnapshot {
    pub id: String,
    pub server: String,
    pub name: String,
    pub description: Option<String>,
    pub status: ServerSnapshotStatus,
    /// Why the last work on it has failed.
    pub why: Option<String>,
    pub created: Timestamp,
    /// The number of the guest's file systems that stood still while it was taken.
    pub frozen: u64,
    pub disks: Vec<SnapshotDisk>,
    /// Empty unless the server is being rolled back to it.
    pub held: Vec<HeldDisk>,
    /// When the last rollback to it succeeded.
    pub rolled_back: Option<Timestamp>,
    /// The clone for which it was taken. The cloud deletes it when that has its disks. From format level 5
    /// on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_clone: Option<String>,
}

impl Row for ServerSnapshot {
    const PREFIX: &'static str = "volume/server-snapshot/";
    const SINCE: CloudLevel = CloudLevel::V4;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<ServerSnapshot>) {
        entries.add(ServerSnapshotsBy::Server(&self.server)).rank(self.created.as_micros());
        entries.extend(self.held.iter().map(|held| ServerSnapshotsBy::HeldDisk(&held.disk.id)));
        entries.extend(self.for_clone.as_ref().map(|_| ServerSnapshotsBy::ForClones));

        let of_volumes = self.disks.iter().filter_map(|disk| disk.volume_snapshot.as_deref());
        match self.status {
            ServerSnapshotStatus::Creating => entries.extend(of_volumes.map(ServerSnapshotsBy::Taking)),
            ServerSnapshotStatus::Available | ServerSnapshotStatus::RollingBack => {
                entries.extend(of_volumes.map(ServerSnapshotsBy::Part));
            }
            ServerSnapshotStatus::Deleting | ServerSnapshotStatus::Error => {}
        }
    }
}

/// The indexes of [`ServerSnapshot`].
#[derive(Hash)]
pub enum ServerSnapshotsBy<'a> {
    /// Ranked by creation.
    Server(&'a str),
    /// The one to which this disk is being rolled back.
    HeldDisk(&'a str),
    /// The one with which this snapshot of a volume is being taken.
    Taking(&'a str),
    /// The usable one that has this snapshot of a volume as a part.
    Part(&'a str),
    ForClones,
}

impl IndexKey<ServerSnapshot> for ServerSnapshotsBy<'_> {}

/// A stage's work in RBD.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotJob {
    pub stage: SnapshotStage,
    /// The id of the server's snapshot, or of the image or group snapshot that the images are taken for.
    pub id: String,
    /// At least one image, each with the id that names its RBD snapshot.
    pub images: Vec<(Location, String)>,
}
