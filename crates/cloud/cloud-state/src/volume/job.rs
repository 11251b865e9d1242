//! [`VolumeJob`]: work that volumes, snapshots and backups want in Ceph.

use super::encryption::VolumeKey;
use super::exports::Login;
use crate::storage::{CephPool, Layout, Location};

/// A backup, as far as Ceph goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Saved {
    /// Its id.
    pub backup: String,
    /// The pool of backups.
    pub pool: CephPool,
    /// The image in that pool.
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
    /// It begins with a LUKS header, and has the bytes as they are stored.
    pub is_encrypted: bool,
    /// Facts that stock's service restores beside the bytes, as JSON.
    pub meta: String,
}

/// The keys of a restore into an encrypted volume. They may be the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreKeys {
    /// It opens the header that the backup has.
    pub backup: VolumeKey,
    /// It must open the volume before, during and after the restore.
    pub volume: VolumeKey,
}

/// What a new volume begins with. It may be in another pool or cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// Zeros.
    Empty,
    /// An image's file, with its format if it must be unpacked.
    Image(Location, Option<String>),
    /// A volume's snapshot, by its id.
    Snapshot(Location, String),
    /// A volume, as it is now.
    Volume(Location),
}

impl Content {
    /// Where it is.
    pub fn location(&self) -> Option<&Location> {
        match self {
            Content::Empty => None,
            Content::Image(at, _) | Content::Snapshot(at, _) | Content::Volume(at) => Some(at),
        }
    }
}

/// What the image of an [`VolumeJob::Copy`] is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyPurpose {
    /// It replaces the image that it is a copy of.
    Move {
        /// The ids of the volume's snapshots, which it gets, too.
        snapshots: Vec<String>,
    },
    /// It replaces the image of another volume.
    Swap {
        /// That image, in the same pool.
        replaces: String,
    },
}

/// The jobs. Each can run twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeJob {
    /// Make a volume's image.
    Create {
        volume: Location,
        /// GiB.
        size: u64,
        /// Its beginning.
        content: Content,
        /// Of an encrypted volume. A volume or snapshot that it is made of has the same.
        key: Option<VolumeKey>,
        /// Its backend's settings.
        layout: Layout,
        /// As [`VolumeJob::Share`] leaves it.
        shared: bool,
    },
    /// Replace its bytes by those of an image; make it first if it is not there.
    Reimage {
        volume: Location,
        /// GiB.
        size: u64,
        /// The image's file.
        file: Location,
        /// Its format, if it must be unpacked.
        packing: Option<String>,
        /// Of an encrypted volume.
        key: Option<VolumeKey>,
        /// Its backend's settings.
        layout: Layout,
    },
    /// Turn off the RBD features that allow one writer at a time, or turn them on again.
    Share {
        volume: Location,
        /// They are off.
        shared: bool,
    },
    /// Note the volume's id in its image.
    Tag { volume: Location, id: String },
    /// End or undo what an interrupted job has left, and make it as large as this.
    Extend {
        volume: Location,
        /// GiB.
        size: u64,
        /// Its image begins with a LUKS header.
        is_encrypted: bool,
        /// The RBD snapshot to return to first, if the image has it.
        undo_snapshot: Option<String>,
    },
    /// Make it as it was in a snapshot.
    Revert {
        volume: Location,
        /// Its image begins with a LUKS header.
        is_encrypted: bool,
        snapshot: String,
        /// The RBD snapshot that keeps its former content meanwhile.
        undo_snapshot: String,
    },
    /// Make it what a backup has; make it first if it is not there.
    Restore {
        volume: Location,
        /// GiB.
        size: u64,
        /// Its backend's settings.
        layout: Layout,
        /// The backup.
        from: Saved,
        /// Of an encrypted volume.
        keys: Option<RestoreKeys>,
    },
    /// Put a whole staging image in the place of a disk, and keep the former in the trash.
    Replace {
        /// A volume, or a server's own disk.
        disk: Location,
        /// The staging image's name, in the same pool.
        staging: String,
        /// The staging image's RBD id.
        staging_id: String,
    },
    /// Remove it with the cloud's snapshots of it. Volumes that were made of it stay whole.
    Delete { volume: Location },
    /// Take a snapshot.
    Snapshot { volume: Location, snapshot: String },
    /// Remove a snapshot. Volumes that were made of it stay whole.
    Unsnapshot { volume: Location, snapshot: String },
    /// Leave a volume's iSCSI target with exactly these logins; remove it if there are none.
    Export {
        /// The volume's id.
        volume: String,
        image: Location,
        /// The pool of the gateways. Its user may open the image.
        pool: CephPool,
        logins: Vec<Login>,
    },
    /// Make the image that a volume moves to.
    Copy {
        /// The volume's image.
        from: Location,
        /// The new one.
        to: Location,
        /// Its backend's settings.
        layout: Layout,
        /// As [`VolumeJob::Share`] leaves it.
        shared: bool,
        /// It gets the volume's bytes. Else it stays empty, for QEMU to fill.
        with_data: bool,
        /// Which image it replaces.
        purpose: CopyPurpose,
    },
    /// Look for the mark of a host that has switched a disk to its copy.
    AwaitPivot {
        volume: Location,
        /// The new pool and image.
        to: String,
    },
    /// See to it that no such mark can be stored any more, unless it is there.
    RefusePivot {
        volume: Location,
        /// The new pool and image.
        to: String,
    },
    /// Make an image of the same pool a volume's.
    Manage {
        volume: Location,
        /// The volume's id.
        id: String,
        /// The image's name so far. It keeps that name, unless an earlier release has taken the request.
        found_as: String,
        /// Its RBD id, unless an earlier release has taken the request.
        found_id: Option<String>,
        /// GiB.
        size: u64,
        /// As [`VolumeJob::Share`] leaves it.
        shared: bool,
    },
    /// Make a snapshot of its image one of the volume.
    ManageSnapshot {
        volume: Location,
        /// The snapshot's name so far.
        found_as: String,
        /// Its id.
        snapshot: String,
    },
    /// Make a backup of a volume.
    Backup(Location, Saved),
    /// Remove a backup.
    Unbackup(Saved),
    /// Remove for good what was deleted while others shared its bytes, and is free now.
    Sweep,
}

impl VolumeJob {
    /// The image of an existing volume that it reads or changes.
    pub fn existing_image(&self) -> Option<&Location> {
        match self {
            VolumeJob::Create { content, .. } => content.location(),
            VolumeJob::Share { volume, .. }
            | VolumeJob::Extend { volume, .. }
            | VolumeJob::Revert { volume, .. }
            | VolumeJob::Reimage { volume, .. }
            | VolumeJob::Restore { volume, .. }
            | VolumeJob::Replace { disk: volume, .. }
            | VolumeJob::Delete { volume }
            | VolumeJob::ManageSnapshot { volume, .. }
            | VolumeJob::Snapshot { volume, .. }
            | VolumeJob::Copy { from: volume, .. }
            | VolumeJob::Backup(volume, _) => Some(volume),
            VolumeJob::Export { image, logins, .. } => (!logins.is_empty()).then_some(image),
            // No other image has a snapshot with this UUID.
            VolumeJob::Unsnapshot { .. } => None,
            // They change no image, and no other attempt has the name of their mark.
            VolumeJob::AwaitPivot { .. } | VolumeJob::RefusePivot { .. } => None,
            VolumeJob::Tag { .. } | VolumeJob::Manage { .. } | VolumeJob::Unbackup(_) | VolumeJob::Sweep => {
                None
            }
        }
    }

    /// The pools that it works in.
    pub fn pools(&self) -> Vec<&CephPool> {
        match self {
            VolumeJob::Create { volume, content, .. } => {
                [volume].into_iter().chain(content.location()).map(|at| &at.pool).collect()
            }
            VolumeJob::Share { volume, .. }
            | VolumeJob::Tag { volume, .. }
            | VolumeJob::Extend { volume, .. }
            | VolumeJob::Revert { volume, .. }
            | VolumeJob::Replace { disk: volume, .. }
            | VolumeJob::Delete { volume }
            | VolumeJob::AwaitPivot { volume, .. }
            | VolumeJob::RefusePivot { volume, .. }
            | VolumeJob::Manage { volume, .. }
            | VolumeJob::ManageSnapshot { volume, .. }
            | VolumeJob::Snapshot { volume, .. }
            | VolumeJob::Unsnapshot { volume, .. } => vec![&volume.pool],
            VolumeJob::Restore { volume, from: backup, .. } | VolumeJob::Backup(volume, backup) => {
                vec![&volume.pool, &backup.pool]
            }
            VolumeJob::Reimage { volume, file, .. } => vec![&volume.pool, &file.pool],
            VolumeJob::Export { pool, .. } => vec![pool],
            VolumeJob::Copy { from, to, .. } => vec![&from.pool, &to.pool],
            VolumeJob::Unbackup(backup) => vec![&backup.pool],
            VolumeJob::Sweep => Vec::new(),
        }
    }
}
