//! Networks, and the use of their addresses.

use super::envelope::{bodies, resources};
use super::subnets::Subnet;
use super::{Naming, Number, Owner, Standard};
use crate::{Defaulted, Flag, Flatten, IdOf, List, Nullable, Omit, Text, request, response};

request! {
    #[derive(Default)]
    pub struct NewNetwork: Closed {
        settings: Flatten<NetworkSettings>,
        owner: Flatten<Owner>,
        provider: Flatten<ProviderSettings>,
    }

    /// An update of a network.
    pub struct NetworkUpdate: Closed {
        settings: Flatten<NetworkSettings>,
        provider: Flatten<ProviderSettings>,
    }

    /// A network's segment, as three attributes or as a list of one.
    #[derive(Default)]
    pub struct ProviderSettings: Closed {
        segment: Flatten<Segment>,
        segments: Defaulted<List<Segment, 64>>,
    }

    /// The provider attributes of a segment.
    #[derive(Clone, Default, PartialEq, Eq)]
    pub struct Segment: Closed {
        network_type: Option<Text<0, 32>> as "provider:network_type",
        physical_network: Option<Text<0, 64>> as "provider:physical_network",
        segmentation_id: Option<Number> as "provider:segmentation_id",
    }

    /// The fields of a network that can change.
    #[derive(Default)]
    pub struct NetworkSettings: Closed {
        naming: Flatten<Naming>,
        admin_state_up: Option<Flag>,
        mtu: Option<Number>,
        shared: Option<Flag>,
        external: Option<Flag> as "router:external",
        is_default: Option<Flag>,
        port_security_enabled: Option<Flag>,
        qos_policy_id: Nullable<Text<1, 64>>,
        dns_domain: Option<Text<0, 253>>,
        availability_zone_hints: Defaulted<List<Text<0, 255>, 64>>,
    }
}

response! {
    pub struct Network: Decode {
        id: IdOf<Network>,
        name: String,
        admin_state_up: bool,
        mtu: u32,
        status: String,
        subnets: Vec<IdOf<Subnet>>,
        shared: bool,
        availability_zone_hints: Vec<String>,
        availability_zones: Vec<String>,
        ipv4_address_scope: Option<String>,
        ipv6_address_scope: Option<String>,
        external: bool as "router:external",
        port_security_enabled: bool,
        qos_policy_id: Option<String>,
        dns_domain: String,
        is_default: Omit<bool>,
        provider: Omit<Flatten<Provider>>,
        standard: Flatten<Standard>,
    }

    /// What administrators see of a network's wire.
    pub struct Provider: Decode {
        network_type: String as "provider:network_type",
        physical_network: Option<String> as "provider:physical_network",
        segmentation_id: Option<u32> as "provider:segmentation_id",
    }

    /// The use of a network's addresses.
    pub struct IpAvailability {
        network_id: String,
        network_name: String,
        tenant_id: String,
        project_id: String,
        subnet_ip_availability: Vec<SubnetAvailability>,
        used_ips: u64,
        total_ips: u64,
    }

    /// The same of one subnet.
    pub struct SubnetAvailability {
        subnet_id: String,
        ip_version: u8,
        cidr: String,
        subnet_name: String,
        used_ips: u64,
        total_ips: u64,
    }
}

resources! {
    Network = "network", "networks";
    IpAvailability = "network_ip_availability", "network_ip_availabilities";
}
bodies! { Network: NewNetwork, NetworkUpdate; }
