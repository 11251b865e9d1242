//! Volumes, and calls about the service.

use super::fields::{Boolean, DisplayText, DisplayTextUpdate, Metadata, Size};
use super::snapshots::Snapshot;
use super::types::{ControlLocation, VolumeType};
use super::{Label, Reference};
use crate::compute::servers::Server;
use crate::{Defaulted, Enveloped, Flag, IdOf, Json, Late, Link, Omit, Text, Uuid, request, response};
use std::collections::BTreeMap;

request! {
    /// `POST /volumes`.
    pub struct NewVolume: Open {
        name: Late<DisplayText>,
        description: Late<DisplayText>,
        /// Without one, it is as large as its source.
        size_gib: Late<Size> as "size",
        /// A name or an id.
        volume_type: Late<Option<Reference>>,
        availability_zone: Late<Option<Label>>,
        metadata: Late<Metadata>,
        image_ref: Late<Option<Reference>> as "imageRef",
        /// It counts only without `imageRef`.
        image_id: Late<Option<Reference>>,
        snapshot_id: Late<Option<Reference>>,
        source_volid: Late<Option<Reference>>,
        /// Before 3.47 it is checked, and has no effect.
        backup_id: Late<Option<Reference>>,
        group_id: Late<Option<Reference>>,
        /// Only null is taken.
        consistencygroup_id: Late<Option<Reference>>,
        /// Only false is taken.
        multiattach: Late<Boolean>,
        /// The key of a saved volume, as the cloud has sealed it.
        sealed_key: Option<Text<1, 1024>> as "loligo:sealed_key",
    }

    /// `PUT /volumes/{volume_id}`.
    pub struct VolumeUpdate: Open {
        name: Late<DisplayTextUpdate>,
        description: Late<DisplayTextUpdate>,
        metadata: Late<Metadata>,
    }

    /// The action `os-reimage`.
    pub struct Reimage: Closed {
        image_id: Uuid,
        reimage_reserved: Defaulted<Flag>,
    }
}

/// What people see of a volume's name. A root volume that compute has made has none, so it goes by the name
/// of its image and the beginning of its id. Another volume without a name has an empty label.
pub fn label(id: &str, name: &str, image_name: Option<&str>) -> String {
    match image_name {
        Some(image) if name.trim().is_empty() => format!("{image} root disk {id:.8}"),
        _ => name.to_owned(),
    }
}

impl Enveloped for NewVolume {
    const KEY: &str = "volume";
}

impl Enveloped for VolumeUpdate {
    const KEY: &str = "volume";
}

response! {
    pub struct VolumeResponse {
        volume: Volume,
    }

    /// A page of `GET /volumes`.
    pub struct VolumeSummaries {
        volumes: Vec<VolumeSummary>,
        links: Omit<Vec<Link>> as "volumes_links",
        count: Omit<u64> where 45..,
    }

    /// A page of `GET /volumes/detail`.
    pub struct Volumes {
        volumes: Vec<Volume>,
        links: Omit<Vec<Link>> as "volumes_links",
        count: Omit<u64> where 45..,
    }

    /// `GET /volumes/summary`.
    pub struct VolumeTotalsResponse {
        totals: VolumeTotals as "volume-summary",
    }

    pub struct VolumeTotals {
        total_count: u64,
        total_size: u64,
        /// The values that each key has.
        metadata: BTreeMap<String, Vec<String>> where 36..,
    }

    /// A volume in a short list.
    pub struct VolumeSummary {
        id: IdOf<Volume>,
        name: Option<String>,
        links: Vec<Link>,
    }

    /// A volume in full. The response to a change lacks `project` and the fields after it.
    pub struct Volume: Decode {
        id: IdOf<Volume>,
        status: String,
        size_gib: u64 as "size",
        availability_zone: String,
        created_at: String,
        updated_at: Option<String>,
        name: Option<String>,
        description: Option<String>,
        /// The name of its type.
        volume_type: Option<String>,
        snapshot_id: Option<IdOf<Snapshot>>,
        source_volid: Option<IdOf<Volume>>,
        metadata: BTreeMap<String, String>,
        links: Vec<Link>,
        user_id: String,
        /// `true` or `false`, as text.
        bootable: String,
        encrypted: bool,
        replication_status: (),
        consistencygroup_id: (),
        multiattach: bool,
        attachments: Vec<Attachment>,
        /// Only administrators see it, and likewise `provider_id` and `cluster_name`.
        migration_status: Omit<Option<String>>,
        group_id: Option<String> where 13..,
        provider_id: Omit<()> where 21..,
        shared_targets: bool where 48..,
        service_uuid: Option<String> where 48..,
        cluster_name: Omit<()> where 61..,
        volume_type_id: IdOf<VolumeType> where 63..,
        encryption_key_id: Omit<String> where 64..,
        consumes_quota: bool where 65..,
        project: Omit<String> as "os-vol-tenant-attr:tenant_id",
        /// Only administrators see these three.
        migstat: Omit<Option<String>> as "os-vol-mig-status-attr:migstat",
        name_id: Omit<Option<String>> as "os-vol-mig-status-attr:name_id",
        host: Omit<Option<String>> as "os-vol-host-attr:host",
        image_metadata: Omit<BTreeMap<String, String>> as "volume_image_metadata",
    }

    /// A use of a volume. An export by iSCSI has no server.
    pub struct Attachment: Decode {
        id: IdOf<Volume>,
        attachment_id: String,
        volume_id: IdOf<Volume>,
        server_id: Option<IdOf<Server>>,
        host_name: Option<String>,
        device: Option<String>,
        attached_at: Option<String>,
    }

    /// How a volume is encrypted. A plain one has only a null key.
    pub struct VolumeEncryption {
        encryption_key_id: Option<String>,
        provider: Omit<String>,
        cipher: Omit<Option<String>>,
        key_size: Omit<Option<u64>>,
        control_location: Omit<ControlLocation>,
    }

    /// Clusters of Cinder's services.
    pub struct ClusterList {
        clusters: Vec<Json>,
    }
}

crate::response! {
    /// The availability zones of volumes.
    pub struct Zones {
        zones: Vec<Zone> as "availabilityZoneInfo",
    }

    pub struct Zone {
        name: String as "zoneName",
        state: ZoneState as "zoneState",
    }

    /// A zone is available while one of its backends is enabled.
    pub struct ZoneState {
        available: bool,
    }
}
