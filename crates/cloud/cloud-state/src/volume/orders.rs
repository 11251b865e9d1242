//! [`Order`]: work that volumes, snapshots and backups want in Ceph.

use super::rows::Origin;

/// A backup, as far as Ceph goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Saved {
    /// Its id.
    pub backup: String,
    /// The volume that it is of.
    pub volume: String,
    /// The image in pool `backups`.
    pub base: String,
    /// The snapshot of that image which is this backup. The volume has one of the same name, from which the
    /// next backup finds the differences.
    pub mark: String,
    /// The mark of the backup that it follows.
    pub parent: Option<String>,
    /// The volume's snapshot that is backed up, instead of its present state.
    pub snapshot: Option<String>,
    /// GiB.
    pub size: u64,
    /// Facts that stock's service restores beside the bytes, as JSON.
    pub meta: String,
}

/// The orders. Each can be carried out twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// Make `volumes/volume-<id>`.
    Create {
        /// The volume.
        volume: String,
        /// GiB.
        size: u64,
        /// Its beginning.
        origin: Origin,
        /// As [`Order::Share`] leaves it.
        shared: bool,
    },
    /// Turn off the RBD features that allow one writer at a time, or turn them on again.
    Share {
        /// The volume.
        volume: String,
        /// They are off.
        shared: bool,
    },
    /// Make it as large as this.
    Extend {
        /// The volume.
        volume: String,
        /// GiB.
        size: u64,
    },
    /// Make it as it was in a snapshot.
    Revert {
        /// The volume.
        volume: String,
        /// The snapshot.
        snapshot: String,
    },
    /// Make it what a backup has; make it first if it is not there.
    Restore {
        /// The volume.
        volume: String,
        /// GiB.
        size: u64,
        /// The backup.
        from: Saved,
    },
    /// Remove it with its snapshots. Volumes that were made of it stay whole.
    Delete {
        /// The volume.
        volume: String,
    },
    /// Take a snapshot.
    Snapshot {
        /// The volume.
        volume: String,
        /// The snapshot.
        snapshot: String,
    },
    /// Remove a snapshot. Volumes that were made of it stay whole.
    Unsnapshot {
        /// The volume.
        volume: String,
        /// The snapshot.
        snapshot: String,
    },
    /// Make a backup.
    Backup(Saved),
    /// Remove a backup.
    Unbackup(Saved),
    /// Remove for good what was deleted while others shared its bytes, and is free now.
    Sweep,
}
