//! Quotas, and a project's limits. A limit of -1 is none.

use crate::object::Object;
use crate::{Enveloped, Flag, Ignored, Json, Late, Rest, request, response};

request! {
    /// `PUT /os-quota-sets/{project_id}`.
    pub struct QuotaSettings: Open {
        /// A limit may be below the usage.
        force: Late<Option<Flag>>,
        tenant_id: Ignored,
        /// The handler checks them by its table of names and microversions.
        limits: Rest<Object>,
    }

    /// `PUT /os-quota-class-sets/default`.
    pub struct QuotaClassSettings: Open {
        limits: Rest<Object>,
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
        absolute: ComputeLimits,
    }

    /// A project's limits and use.
    pub struct ComputeLimits: Decode {
        servers_max: i64 as "maxTotalInstances",
        cores_max: i64 as "maxTotalCores",
        ram_mib_max: i64 as "maxTotalRAMSize",
        server_metadata_max: i64 as "maxServerMeta",
        key_pairs_max: i64 as "maxTotalKeypairs",
        server_groups_max: i64 as "maxServerGroups",
        group_members_max: i64 as "maxServerGroupMembers",
        ram_mib_used: u64 as "totalRAMUsed",
        cores_used: u64 as "totalCoresUsed",
        servers_used: u64 as "totalInstancesUsed",
        server_groups_used: u64 as "totalServerGroupsUsed",
        image_metadata_max: i64 as "maxImageMeta" where ..39,
        injected_files_max: i64 as "maxPersonality" where ..57,
        injected_file_bytes_max: i64 as "maxPersonalitySize" where ..57,
        floating_ips_max: i64 as "maxTotalFloatingIps" where ..36,
        security_groups_max: i64 as "maxSecurityGroups" where ..36,
        security_group_rules_max: i64 as "maxSecurityGroupRules" where ..36,
        floating_ips_used: u64 as "totalFloatingIpsUsed" where ..36,
        security_groups_used: u64 as "totalSecurityGroupsUsed" where ..36,
    }
}
