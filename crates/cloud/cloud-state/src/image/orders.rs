//! [`Order`]: work that images want in Ceph.

/// Work on `images/<id>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// Look whether somebody still sends the file. Done when nobody does.
    Watch {
        /// The image.
        image: String,
        /// The upload.
        ticket: String,
    },
    /// Make it a copy of a volume, and tell what is in it.
    Copy {
        /// The image.
        image: String,
        /// The volume.
        volume: String,
    },
    /// Make it a copy of a server's disk, and tell what is in it.
    Disk {
        /// The image.
        image: String,
        /// The disk's name in the pool `vms`.
        disk: String,
    },
    /// Remove it. Its clones stay whole.
    Delete {
        /// The image.
        image: String,
    },
}
