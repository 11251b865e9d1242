//! The copy of a disk to another image while its guest uses it: a host's part, and what it reports of it.
//!
//! The image that the cloud names has every write. So a guest whose disk may have switched stays paused until
//! the cloud has taken the copy out of the desired state, and no guest of that server starts meanwhile.

use crate::source::DiskSource;
use serde::{Deserialize, Serialize};

/// One attempt to move a disk, from format level 2 on.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct DiskCopy {
    /// The new pool and image. No other attempt has this name.
    pub image: String,
    /// As [`crate::Disk::source`].
    pub source: Option<DiskSource>,
    /// How far the cloud lets it go.
    pub phase: Phase,
}

/// What the cloud has committed.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// QEMU copies.
    Copy,
    /// The host pauses the guest, and switches the disk.
    Pivot,
    /// The host gives up, unless the disk has switched.
    Cancel,
}

/// What a host says of a copy.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// As [`DiskCopy::image`].
    pub image: String,
    /// How far it is.
    pub status: Status,
}

/// How far a host is with a copy. All but the first are final.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// Little is left to copy.
    Converged,
    /// Both images have every write, and the paused guest has the new one.
    Pivoted,
    /// The copy has ended with its QEMU, or was cancelled.
    Interrupted,
    /// It has ended for this reason. The guest has the old image.
    Failed(String),
}
