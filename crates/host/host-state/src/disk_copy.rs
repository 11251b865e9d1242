//! The copy of a disk to another image while its guest uses it: a host's part, and what it reports of it.
//!
//! A guest whose disk has switched stays paused until the cloud has taken the copy out of the desired state,
//! or the host has stored the *mark* of the pivot beside the old image. No guest of that server starts before
//! the cloud knows which image has every write.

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
    /// The cloud will heed a mark. From format level 5 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_mark: bool,
}

/// The mark of a host whose guest may write to the new image. It never replaces [`REFUSED`].
pub const PIVOTED: &[u8] = b"pivoted";
/// The mark of a cloud that keeps the old image. It never replaces [`PIVOTED`].
pub const REFUSED: &[u8] = b"refused";

/// The xattr with an attempt's mark. The object with the old image's id has it, so it ends with that image.
pub fn mark_xattr(new_image: &str) -> Vec<u8> {
    format!("loligo.pivot.{new_image}").into_bytes()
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
    /// The guest has the new image, and that has every write.
    Pivoted,
    /// The copy has ended with its QEMU, or was cancelled.
    Interrupted,
    /// It has ended for this reason. The guest has the old image.
    Failed(String),
}
