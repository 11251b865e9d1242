//! What our own clients read of those responses of the compute service that have no type of their own.

use crate::volume::views::Volume;
use crate::{IdOf, Json, Lenient, view};

view! {
    /// A page of `GET /os-hypervisors/detail`.
    pub struct Hypervisors {
        hypervisors: Vec<Hypervisor>,
        /// Empty on the last page.
        hypervisors_links: Lenient<Vec<Json>>,
    }

    /// A compute host, from 2.53 to 2.87.
    pub struct Hypervisor {
        id: IdOf<Hypervisor>,
        name: String as "hypervisor_hostname",
        /// `up` or `down`.
        state: String,
        /// `enabled` or `disabled`.
        status: String,
        host_ip: Lenient<String>,
        vcpus: Lenient<u64>,
        vcpus_used: Lenient<u64>,
        memory_mib: Lenient<u64> as "memory_mb",
        memory_mib_used: Lenient<u64> as "memory_mb_used",
        running_vms: Lenient<u64>,
        service: ComputeService,
    }

    /// A host's agent, from 2.53.
    pub struct ComputeService {
        id: IdOf<ComputeService>,
        /// `up` or `down`. Within a [`Hypervisor`] it is empty.
        state: Lenient<String>,
        disabled_reason: Option<String>,
    }

    /// A volume of a server.
    pub struct VolumeAttachment {
        volume_id: IdOf<Volume> as "volumeId",
        device: Lenient<String>,
    }

    /// A project's use and limits. `None` is no limit.
    pub struct ComputeLimits {
        servers_used: Lenient<u64> as "totalInstancesUsed",
        servers_max: Lenient<Option<u64>> as "maxTotalInstances",
        cores_used: Lenient<u64> as "totalCoresUsed",
        cores_max: Lenient<Option<u64>> as "maxTotalCores",
        ram_mib_used: Lenient<u64> as "totalRAMUsed",
        ram_mib_max: Lenient<Option<u64>> as "maxTotalRAMSize",
    }
}
