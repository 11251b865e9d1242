//! A project's quotas, which three services keep in nearly the same form.

use crate::call::escape;
use crate::{Api, Call};
use cloud_api::compute::quotas::ComputeLimits;
use cloud_api::identity::Project;
use cloud_api::network::quotas::Usage;
use cloud_api::quota_sets::QuotaUse;
use cloud_api::volume::quotas::VolumeLimits;
use cloud_api::{Decode, IdOf, Invalid, Json, Minor};
use http_core::Method;
use serde_json::json;
use std::collections::BTreeMap;

/// A service that keeps quotas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaService {
    Compute,
    Volume,
    Network,
}

impl QuotaService {
    fn path(self, project: &IdOf<Project>) -> String {
        let collection = match self {
            QuotaService::Compute => "/compute/v2.1/os-quota-sets",
            QuotaService::Volume => "/volume/v3/{project}/os-quota-sets",
            QuotaService::Network => "/network/v2.0/quotas",
        };
        format!("{collection}/{}", escape(project))
    }

    /// Follows the path to get limits with their use.
    fn details(self) -> &'static str {
        match self {
            QuotaService::Compute => "/detail",
            QuotaService::Volume => "?usage=true",
            QuotaService::Network => "/details",
        }
    }

    fn envelope(self) -> &'static str {
        if self == QuotaService::Network { "quota" } else { "quota_set" }
    }
}

/// What one more server takes of its project's quotas.
pub struct ServerNeeds {
    pub vcpus: u32,
    pub ram_mib: u64,
    /// Of each new volume.
    pub volume_gib: Vec<u64>,
}

/// A quota that is too low.
pub struct Shortfall {
    /// As `openstack quota set` names it.
    pub quota: &'static str,
    pub limit: u64,
    /// The limit that would do.
    pub total: u64,
}

impl ServerNeeds {
    /// The quotas for which the cloud would refuse the server.
    pub fn shortfalls(&self, compute: &ComputeLimits, storage: &VolumeLimits) -> Vec<Shortfall> {
        let gib = self.volume_gib.iter().sum();

        let mut shortfalls = Vec::new();
        for (quota, limit, used, needed) in [
            ("instances", compute.servers_max, compute.servers_used, 1),
            ("cores", compute.cores_max, compute.cores_used, self.vcpus.into()),
            ("ram", compute.ram_mib_max, compute.ram_mib_used, self.ram_mib),
            ("volumes", storage.volumes_max, storage.volumes_used, self.volume_gib.len() as u64),
            ("gigabytes", storage.gib_max, storage.gib_used, gib),
        ] {
            // A negative quota is none.
            let Ok(limit) = u64::try_from(limit) else { continue };
            let total = used + needed;
            if needed > 0 && total > limit {
                shortfalls.push(Shortfall { quota, limit, total });
            }
        }
        shortfalls
    }
}

/// Compute and volume say `in_use`, and put the project's id among the quotas.
fn decode_quota_set(json: &Json, minor: Minor) -> Result<BTreeMap<String, Usage>, Invalid> {
    let mut quotas = BTreeMap::new();
    for (name, quota) in BTreeMap::<String, Json>::decode(json, minor)? {
        if quota.is_object() {
            let QuotaUse { limit, in_use, reserved } = QuotaUse::decode(&quota, minor)?;
            quotas.insert(name, Usage { limit, used: in_use, reserved });
        }
    }

    Ok(quotas)
}

impl Api {
    /// A project's limits and their use, by the service's names for them. A limit of -1 is none.
    pub fn quotas(
        &self,
        service: QuotaService,
        project: &IdOf<Project>,
    ) -> Call<'_, BTreeMap<String, Usage>> {
        let call = self.prepare(Method::Get, &(service.path(project) + service.details()));
        let call = call.within(service.envelope());

        match service {
            QuotaService::Network => call.returning::<BTreeMap<String, Usage>>(),
            QuotaService::Compute | QuotaService::Volume => call.decoded_by(decode_quota_set),
        }
    }

    /// Sets some of a project's limits.
    pub fn set_quotas(
        &self,
        service: QuotaService,
        project: &IdOf<Project>,
        limits: &BTreeMap<&str, i64>,
    ) -> Call<'_, ()> {
        let body = json!({service.envelope(): limits});
        self.prepare(Method::Put, &service.path(project)).body(body).returning_nothing()
    }

    /// Sets limits of the compute service for all projects that have none of their own.
    pub fn set_default_compute_quotas(&self, limits: &BTreeMap<&str, i64>) -> Call<'_, ()> {
        let body = json!({"quota_class_set": limits});
        self.prepare(Method::Put, "/compute/v2.1/os-quota-class-sets/default").body(body).returning_nothing()
    }
}
