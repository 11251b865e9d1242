//! Calls about one volume, and about the service.

use super::types::ControlLocation;
use crate::{Defaulted, Flag, Json, Omit, Uuid, request, response};

request! {
    /// The action `os-reimage`.
    pub struct Reimage: Closed {
        image_id: Uuid,
        reimage_reserved: Defaulted<Flag>,
    }
}

response! {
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
