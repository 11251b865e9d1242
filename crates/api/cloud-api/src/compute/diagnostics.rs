//! The response of `GET /servers/{server_id}/diagnostics`.

use crate::{Json, Minor, Render, Wire, response};
use std::collections::BTreeMap;

/// The first microversion with [`Details`].
const DETAILS_SINCE: Minor = 48;

type Counters = BTreeMap<String, u64>;

/// Both forms. The microversion chooses.
pub struct Diagnostics {
    /// The earlier form, with the names of Nova's libvirt driver: `cpu0_time`, `vda_read`.
    pub counters: Counters,
    /// The later form.
    pub details: Details,
}

impl Wire for Diagnostics {
    type Value = Diagnostics;

    fn schema(minor: Minor) -> Json {
        if minor < DETAILS_SINCE { Counters::schema(minor) } else { Details::schema(minor) }
    }
}

impl Render for Diagnostics {
    fn render(value: Diagnostics, minor: Minor) -> Json {
        match minor < DETAILS_SINCE {
            true => Counters::render(value.counters, minor),
            false => Details::render(value.details, minor),
        }
    }
}

response! {
    /// A running guest. A figure that the hypervisor does not have is null.
    pub struct Details {
        state: String,
        driver: String,
        hypervisor: String,
        hypervisor_os: String,
        /// Seconds since the server's first start.
        uptime: Option<u64>,
        config_drive: bool,
        num_cpus: u64,
        num_nics: u64,
        num_disks: u64,
        memory_details: MemoryDetails,
        cpu_details: Vec<CpuDetails>,
        nic_details: Vec<NicDetails>,
        disk_details: Vec<DiskDetails>,
    }

    /// In MiB.
    pub struct MemoryDetails {
        maximum: Option<u64>,
        used: Option<u64>,
    }

    pub struct CpuDetails {
        id: u64,
        /// Nanoseconds.
        time: Option<u64>,
        utilisation: Option<u64>,
    }

    pub struct NicDetails {
        mac_address: String,
        rx_octets: Option<u64>,
        rx_errors: Option<u64>,
        rx_drop: Option<u64>,
        rx_packets: Option<u64>,
        rx_rate: Option<u64>,
        tx_octets: Option<u64>,
        tx_errors: Option<u64>,
        tx_drop: Option<u64>,
        tx_packets: Option<u64>,
        tx_rate: Option<u64>,
    }

    pub struct DiskDetails {
        read_bytes: Option<u64>,
        read_requests: Option<u64>,
        write_bytes: Option<u64>,
        write_requests: Option<u64>,
        errors_count: Option<u64>,
    }
}
