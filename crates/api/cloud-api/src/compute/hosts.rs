//! `/os-hypervisors` and `/os-services`. Before 2.53 their ids are numbers.

use super::fields::Name;
use super::servers::Server;
use crate::object::Object;
use crate::{Flag, Flatten, IdOf, Json, Late, Link, Omit, Rest, request, response};

request! {
    /// `PUT /os-services/{id}`. Before 2.53, `id` is what is to be done with the host.
    pub struct ServiceUpdate: Open {
        host: Late<Name> where ..53,
        status: Late<Option<Name>> where 53..,
        disabled_reason: Late<Option<Name>>,
        forced_down: Late<Option<Flag>>,
        /// From 2.53 they are refused.
        unknown: Rest<Object>,
    }
}

response! {
    pub struct HypervisorResponse {
        hypervisor: Hypervisor,
    }

    /// A page of `GET /os-hypervisors`, or the result of a search.
    pub struct HypervisorItems {
        hypervisors: Vec<HypervisorItem>,
        links: Omit<Vec<Link>> as "hypervisors_links",
    }

    /// A page of `GET /os-hypervisors/detail`.
    pub struct Hypervisors: Decode {
        hypervisors: Vec<Hypervisor>,
        /// The last page has none.
        links: Omit<Vec<Link>> as "hypervisors_links",
    }

    /// The fields that both views of a compute host have.
    pub struct HypervisorSummary: Decode {
        number: u32 as "id" where ..53,
        id: IdOf<Hypervisor> where 53..,
        name: String as "hypervisor_hostname",
        /// `up` or `down`.
        state: String,
        /// `enabled` or `disabled`.
        status: String,
    }

    /// A compute host in a short list.
    pub struct HypervisorItem {
        summary: Flatten<HypervisorSummary>,
        servers: Omit<Vec<HostedServer>>,
    }

    /// A compute host in full.
    pub struct Hypervisor: Decode {
        summary: Flatten<HypervisorSummary>,
        hypervisor_type: String,
        hypervisor_version: u64,
        host_ip: String,
        service: HypervisorService,
        uptime: () where 88..,
        load: Flatten<Load> where ..88,
        /// Text with JSON in it.
        cpu_info_text: String as "cpu_info" where ..28,
        cpu_info: Json where 28..88,
        servers: Omit<Vec<HostedServer>>,
    }

    /// What a host has, and what its servers and its reserve take of that.
    #[derive(Default)]
    pub struct Load: Decode {
        vcpus: i64,
        memory_mib: i64 as "memory_mb",
        disk_gib: i64 as "local_gb",
        vcpus_used: i64,
        memory_mib_used: i64 as "memory_mb_used",
        disk_gib_used: i64 as "local_gb_used",
        memory_mib_free: i64 as "free_ram_mb",
        disk_gib_free: i64 as "free_disk_gb",
        current_workload: i64,
        running_vms: i64,
        disk_available_least: i64,
    }

    /// A host's agent, as its hypervisor shows it.
    pub struct HypervisorService: Decode {
        number: u32 as "id" where ..53,
        id: IdOf<ComputeService> where 53..,
        host: String,
        disabled_reason: Option<String>,
    }

    /// A server on a host, by the name of its domain.
    pub struct HostedServer: Decode {
        name: String,
        uuid: IdOf<Server>,
    }

    pub struct ComputeServices {
        services: Vec<ComputeService>,
    }

    pub struct ComputeServiceResponse {
        service: ComputeService,
    }

    /// A host's agent.
    pub struct ComputeService: Decode {
        binary: String,
        host: String,
        number: u32 as "id" where ..53,
        id: IdOf<ComputeService> where 53..,
        zone: String,
        /// `enabled` or `disabled`.
        status: String,
        /// `up` or `down`.
        state: String,
        /// Nova has none for a service that has never reported.
        updated_at: Option<String>,
        disabled_reason: Option<String>,
        forced_down: bool where 11..,
    }

    /// The response to an update before 2.53.
    pub struct ServiceChangeResponse {
        service: ServiceChange,
    }

    /// The fields that the update has set.
    pub struct ServiceChange {
        binary: String,
        host: String,
        disabled_reason: Omit<String>,
        forced_down: Omit<bool>,
        status: Omit<String>,
    }
}
