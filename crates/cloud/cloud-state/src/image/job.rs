//! [`ImageJob`]: work that images want in Ceph.

use super::checksum::Checksum;
use crate::storage::Location;

/// Work on a file in the pool of images.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ImageJob {
    /// Check whether somebody still sends the file. Done when nobody does.
    Watch {
        image: String,
        /// The upload.
        ticket: String,
    },
    /// Make it a copy of a volume, and tell what is in it.
    Copy { image: String, volume: Location },
    /// Make it a copy of a server's disk, and tell what is in it.
    Disk {
        image: String,
        /// The disk's name in the pool of servers' disks.
        disk: String,
        /// Checksums take seconds for each GiB of the disk's size. Without them only its data is read.
        needs_checksums: bool,
    },
    /// Make it a file without bytes.
    Empty { image: String },
    /// Download its file, and tell what is in it.
    Download {
        image: String,
        /// The source.
        uri: String,
        checksum: Option<Checksum>,
        /// The format that the file must have.
        format: String,
        /// The image's project. Only a few of its downloads run at a time.
        project: String,
    },
    /// Remove it. Its clones stay whole.
    Delete { image: String },
}
