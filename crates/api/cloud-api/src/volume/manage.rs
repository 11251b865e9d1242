//! Images and snapshots that were made in Ceph, and can be taken in.

use super::fields::{Boolean, DisplayText, Metadata};
use super::{Label, Reference};
use crate::{Enveloped, Json, Late, Omit, request, response};

request! {
    /// `POST /manageable_volumes`.
    pub struct ManageVolume: Open {
        /// The image's name, or an object with it under `source-name`.
        reference: Option<Json> as "ref",
        host: Late<Option<Label>>,
        availability_zone: Late<Option<Label>>,
        volume_type: Late<Option<Label>>,
        name: Late<DisplayText>,
        description: Late<DisplayText>,
        metadata: Late<Metadata>,
        bootable: Late<Boolean>,
    }

    /// `POST /manageable_snapshots`.
    pub struct ManageSnapshot: Open {
        /// The snapshot's name, or an object with it under `source-name`.
        reference: Option<Json> as "ref",
        volume_id: Late<Reference>,
        name: Late<DisplayText>,
        description: Late<DisplayText>,
        metadata: Late<Metadata>,
    }
}

impl Enveloped for ManageVolume {
    const KEY: &str = "volume";
}

impl Enveloped for ManageSnapshot {
    const KEY: &str = "snapshot";
}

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
