//! [`DiskJob`]: work on the disks that go with a server: images of the pool `vms`, with stock's names.
//!
//! Each job can run twice. The program `cloud` does it; `tasks.rs` decides when.

use crate::storage::Location;
use crate::timestamp::Timestamp;
use crate::volume::SnapshotJob;
use host_state::metadata::ConfigDrive;
use serde::{Deserialize, Serialize};

/// The snapshot that a resize can go back to, as Nova calls it.
pub const BEFORE_RESIZE: &str = "nova-resize";

types::string_enum! {
    /// What a blank local disk is formatted with: Nova's `guest_format`.
    FileSystem {
        /// Linux's swap area.
        Swap = "swap",
        Ext2 = "ext2",
        Ext3 = "ext3",
        Ext4 = "ext4",
        Xfs = "xfs",
        Ntfs = "ntfs",
    }
}

impl FileSystem {
    /// The largest disk, in TiB. It keeps what `mkfs` writes below 256 MiB.
    pub fn tib_max(self) -> u64 {
        match self {
            FileSystem::Ext2 | FileSystem::Ext3 | FileSystem::Ntfs => 2,
            FileSystem::Swap | FileSystem::Ext4 | FileSystem::Xfs => 16,
        }
    }
}

/// An image of the pool `vms`, as a snapshot of its server has it.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct DiskSnapshot {
    pub disk: String,
    /// The id of the server's snapshot.
    pub snapshot: String,
}

/// An image of the pool `vms` that shall be there.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct NewDisk {
    /// `<server>_disk`, `<server>_disk.swap`.
    pub name: String,
    /// The image of the pool `images` whose snapshot `snap` it is a clone of. Without one it is empty.
    pub from: Option<String>,
    /// In place of `from`: it begins as this snapshot of another server's disk, and has its size. From format
    /// level 5 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_of: Option<DiskSnapshot>,
    /// The format of that image's file, if the disk must be unpacked from it. Records have none: it is looked
    /// up when the job is issued.
    pub packing: Option<String>,
    /// The file system of an empty disk, and its label. It, too, is looked up when the job is issued.
    #[serde(skip)]
    pub format: Option<(FileSystem, Option<String>)>,
    /// Its size.
    pub bytes: u64,
    /// An image that is there under this name goes first. (No host has it open.)
    pub anew: bool,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub enum DiskJob {
    /// These are there.
    Make(Vec<NewDisk>),
    /// This one is a disk with the files that the guest reads about itself.
    Config {
        name: String,
        /// Unused. Programs of format level 1 read no record without it.
        bytes: [u8; 0],
        /// What is on it. Records have none: it is looked up when the job is issued.
        #[serde(skip)]
        content: Option<Box<ConfigDrive>>,
    },
    /// It has at least so many bytes. If it must grow for that, the snapshot [`BEFORE_RESIZE`] keeps it as it
    /// was.
    Grow {
        name: String,
        /// Its size.
        bytes: u64,
    },
    /// It is as it was at [`BEFORE_RESIZE`], if there is such a snapshot. Newer content goes to the trash.
    GoBack {
        name: String,
        /// An older snapshot is of an earlier resize, and is only removed. Records have none: it is looked up
        /// when the job is issued.
        #[serde(skip)]
        not_before: Timestamp,
    },
    /// The snapshot [`BEFORE_RESIZE`] is gone.
    Forget { name: String },
    /// These are gone, with their snapshots.
    Remove(Vec<String>),
    /// All clients that have these images open or locked are blocklisted in their clusters. Each may be a
    /// volume. Records have none: they are looked up when the job is issued.
    Fence(Vec<Location>),
    /// Nobody has these images open. Records have neither field. From format level 3 on.
    AwaitClosed {
        #[serde(skip)]
        images: Vec<Location>,
        /// The server shows already who has one open.
        #[serde(skip)]
        is_reported: bool,
    },
    /// These images exist, and each imported one is still its volume's. From format level 6 on.
    Verify {
        /// Records have none: they are looked up when the job is issued.
        #[serde(skip)]
        images: Vec<Location>,
    },
    /// No record has it: it is derived from a step of its own.
    #[serde(skip)]
    Snapshot(SnapshotJob),
    /// This disk waits a week in the trash. No record has it: it is derived from a `Remove` that would take
    /// data from a server which lives on.
    #[serde(skip)]
    Retire { name: String },
}
