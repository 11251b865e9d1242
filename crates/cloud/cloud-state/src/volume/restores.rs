//! [`DiskRestore`]: disks get their content back from a backup in one of the steward's stores.
//!
//! The cloud cannot read those stores. So a client fills a new staging image beside each disk, while the
//! cloud holds the disks and their servers still. The client never touches a disk itself: the cloud swaps
//! the staging images in. A client that dies or stalls therefore changes nothing.

use super::job::VolumeJob;
use super::rows::Status;
use crate::index::{Entries, IndexKey};
use crate::storage::Location;
use crate::table::Row;
use crate::timestamp::Timestamp;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

types::string_enum! {
    /// How far a restore is.
    RestorePhase {
        /// The client fills the staging images, and renews its lease.
        Filling = "filling",
        /// The cloud swaps them in, with or without the client.
        Swapping = "swapping",
        Done = "done",
        Failed = "failed",
    }
}

/// One disk of a restore.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct RestoredDisk {
    pub location: Location,
    /// The volume's id and its status before the restore. A server's own disk has none.
    pub volume: Option<(String, Status)>,
    /// The RBD id of the staging image, once that is whole.
    pub staging_id: Option<String>,
}

/// A restore that is in progress, or has ended a short while ago.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct DiskRestore {
    pub id: String,
    /// What is restored from where, for the audit log.
    pub name: String,
    pub phase: RestorePhase,
    /// When the phase began, or the lease was last renewed.
    pub since: Timestamp,
    /// All servers that have one of the disks.
    pub servers: Vec<String>,
    pub disks: Vec<RestoredDisk>,
    /// How many of the disks are replaced.
    pub swapped: usize,
    /// How many of the staging images are known to be gone, after its end.
    pub discarded: usize,
    /// Why it has failed, or does not go on.
    pub why: Option<String>,
}

impl DiskRestore {
    /// True while nothing else may happen to its disks and servers.
    pub fn is_active(&self) -> bool {
        matches!(self.phase, RestorePhase::Filling | RestorePhase::Swapping)
    }

    /// The name of a disk's staging image, in the form that `backup_core::swap::staging_name` gives.
    pub fn staging_name(&self, disk: &RestoredDisk) -> String {
        format!("{}.loligo-restore-{:.8}", disk.location.image, self.id)
    }

    /// The work in Ceph that it waits for.
    pub fn job(&self) -> Option<VolumeJob> {
        match self.phase {
            RestorePhase::Filling => None,
            RestorePhase::Swapping => {
                let disk = self.disks.get(self.swapped)?;
                let staging_id = disk.staging_id.clone()?;
                Some(VolumeJob::Replace {
                    disk: disk.location.clone(),
                    staging: self.staging_name(disk),
                    staging_id,
                })
            }
            // A staging image that was swapped in has lost its name, so this finds only those that are left
            // over.
            RestorePhase::Done | RestorePhase::Failed => {
                let disk = self.disks.get(self.discarded)?;
                Some(VolumeJob::Delete { volume: disk.location.pool.locate(self.staging_name(disk)) })
            }
        }
    }
}

impl Row for DiskRestore {
    const PREFIX: &'static str = "volume/restore/";
    const SINCE: CloudLevel = CloudLevel::V4;

    fn key(&self) -> String {
        self.id.clone()
    }

    fn index(&self, entries: &mut Entries<DiskRestore>) {
        if self.is_active() {
            let volumes = self.disks.iter().filter_map(|disk| disk.volume.as_ref());
            entries.extend(volumes.map(|(id, _)| DiskRestoresBy::HeldVolume(id)));
        }
    }
}

/// The indexes of [`DiskRestore`].
#[derive(Hash)]
pub enum DiskRestoresBy<'a> {
    /// The active restore of this volume.
    HeldVolume(&'a str),
}

impl IndexKey<DiskRestore> for DiskRestoresBy<'_> {}
