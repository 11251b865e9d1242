//! Images and snapshots that were made in Ceph, and can be taken in.

use crate::{Omit, response};

response! {
    /// `GET /manageable_volumes`.
    pub struct ManageableVolumes {
        volumes: Vec<Manageable> as "manageable-volumes",
    }

    /// `GET /manageable_snapshots`.
    pub struct ManageableSnapshots {
        snapshots: Vec<Manageable> as "manageable-snapshots",
    }

    /// An image or a snapshot of a backend's pool.
    pub struct Manageable {
        reference: SourceName,
        size: u64,
        safe_to_manage: bool,
        /// A snapshot's image.
        source_reference: Omit<SourceName>,
        /// This and the next two are only in `/detail`.
        reason_not_safe: Omit<Option<String>>,
        cinder_id: Omit<Option<String>>,
        extra_info: Omit<()>,
    }

    pub struct SourceName {
        name: String as "source-name",
    }
}
