//! The service about itself: its backends, hosts, extensions and filters.

use crate::{Json, Link, Omit, response};

response! {
    /// `GET /os-services`.
    pub struct VolumeServices {
        services: Vec<VolumeService>,
    }

    pub struct VolumeService {
        binary: String,
        host: String,
        zone: String,
        status: String,
        state: String,
        updated_at: String,
        disabled_reason: Option<String>,
        /// Only a backend has this and the next three.
        replication_status: Omit<String>,
        active_backend_id: Omit<()>,
        frozen: Omit<bool>,
        backend_state: Omit<String> where 49..,
        cluster: () where 7..,
    }

    /// `GET /scheduler-stats/get_pools`.
    pub struct BackendPools {
        pools: Vec<BackendPool>,
    }

    pub struct BackendPool {
        name: String,
        /// Only with `?detail`.
        capabilities: Omit<Json>,
    }

    /// `GET /os-hosts`.
    pub struct VolumeHosts {
        hosts: Vec<VolumeHost>,
    }

    pub struct VolumeHost {
        host_name: String,
        service: String,
        zone: String,
        status: String as "service-status",
        state: String as "service-state",
        last_update: String as "last-update",
    }

    /// `GET /os-hosts/{host}`.
    pub struct HostUses {
        host: Vec<HostUse>,
    }

    pub struct HostUse {
        resource: HostResource,
    }

    /// What a project has on a backend. The numbers are text.
    pub struct HostResource {
        host: String,
        project: String,
        volume_count: String,
        total_volume_gb: String,
        snapshot_count: String,
        total_snapshot_gb: String,
    }

    /// `GET /extensions`.
    pub struct VolumeExtensions {
        extensions: Vec<VolumeExtension>,
    }

    pub struct VolumeExtension {
        name: String,
        alias: String,
        description: String,
        updated: String,
        links: Vec<Link>,
    }

    /// `GET /resource_filters`.
    pub struct ResourceFilterList {
        resource_filters: Vec<ResourceFilters>,
    }

    /// The keys by which a list can be filtered.
    pub struct ResourceFilters {
        resource: String,
        filters: Vec<String>,
    }
}
