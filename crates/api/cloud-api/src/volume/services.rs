//! The service about itself: its backends, hosts, extensions and filters.

use super::Reference;
use crate::{Json, Late, Link, Omit, Text, request, response};
use std::collections::BTreeMap;

request! {
    /// `PUT /os-services/{what}`.
    pub struct ServiceChange: Open {
        host: Late<Reference>,
        binary: Late<Option<Reference>>,
        /// An older name of `binary`.
        service: Late<Option<Reference>>,
        /// Only `disable-log-reason` takes it, and needs it.
        disabled_reason: Late<Option<Text<1, 255>>>,
    }
}

response! {
    /// `GET /` and `GET /v3/`.
    pub struct VolumeVersions {
        versions: Vec<VolumeVersion>,
    }

    pub struct VolumeVersion {
        id: String,
        status: String,
        /// The newest microversion.
        version: String,
        min_version: String,
        updated: String,
        links: Vec<VersionLink>,
        media_types: Vec<MediaType> as "media-types",
    }

    pub struct VersionLink {
        rel: String,
        media_type: Omit<String> as "type",
        href: String,
    }

    pub struct MediaType {
        base: String,
        media_type: String as "type",
    }

    /// The response to `PUT /os-services/{what}`.
    pub struct ChangedService {
        host: String,
        binary: String,
        service: String,
        disabled: bool,
        status: String,
        disabled_reason: Omit<Option<String>>,
    }

    /// `GET /capabilities/{host}`.
    pub struct BackendCapabilities {
        namespace: String,
        vendor_name: String,
        volume_backend_name: String,
        pool_name: (),
        driver_version: String,
        storage_protocol: String,
        display_name: (),
        description: (),
        visibility: (),
        replication_targets: Vec<String>,
        properties: BTreeMap<String, Capability>,
    }

    pub struct Capability {
        title: String,
        description: String,
        value_type: String as "type",
    }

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
