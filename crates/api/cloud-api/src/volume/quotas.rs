//! Quotas, and a project's limits. A limit of -1 is none.

use crate::object::Object;
use crate::{Enveloped, Flatten, Ignored, Json, Rest, request, response};

request! {
    /// `PUT /os-quota-sets/{project_id}`.
    pub struct QuotaSettings: Open {
        id: Ignored,
        tenant_id: Ignored,
        force: Ignored,
        skip_validation: Ignored,
        /// The handler checks them, because each volume type adds names.
        limits: Rest<Object>,
    }

    /// `PUT /os-quota-class-sets/default`.
    pub struct QuotaClassSettings: Open {
        settings: Flatten<QuotaSettings>,
    }
}

impl Enveloped for QuotaSettings {
    const KEY: &str = "quota_set";
}

impl Enveloped for QuotaClassSettings {
    const KEY: &str = "quota_class_set";
}

response! {
    /// `GET /limits`.
    pub struct LimitsResponse {
        limits: Limits,
    }

    pub struct Limits: Decode {
        /// It is always empty.
        rate: Vec<Json>,
        absolute: VolumeLimits,
    }

    /// A project's limits and use.
    pub struct VolumeLimits: Decode {
        volumes_max: i64 as "maxTotalVolumes",
        snapshots_max: i64 as "maxTotalSnapshots",
        gib_max: i64 as "maxTotalVolumeGigabytes",
        backups_max: i64 as "maxTotalBackups",
        backup_gib_max: i64 as "maxTotalBackupGigabytes",
        volumes_used: u64 as "totalVolumesUsed",
        gib_used: u64 as "totalGigabytesUsed",
        snapshots_used: u64 as "totalSnapshotsUsed",
        backups_used: u64 as "totalBackupsUsed",
        backup_gib_used: u64 as "totalBackupGigabytesUsed",
    }
}
