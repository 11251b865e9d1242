//! Subnets.

use super::envelope::{bodies, resources};
use super::networks::Network;
use super::{Address, Naming, Number, Owner, Prefix, Route, RouteSetting, Standard};
use crate::{Flag, Flatten, IdOf, List, Nullable, Text, choice, request, response};

choice! {
    /// How guests of an IPv6 subnet get their addresses.
    pub enum Ipv6Mode {
        Slaac = "slaac",
        Stateless = "dhcpv6-stateless",
        Stateful = "dhcpv6-stateful",
    }
}

request! {
    /// A new subnet. Without `cidr` it is cut from a pool.
    #[derive(Default)]
    pub struct NewSubnet: Closed {
        settings: Flatten<SubnetSettings>,
        owner: Flatten<Owner>,
        network_id: Text<1, 64>,
        ip_version: Option<Number>,
        cidr: Option<Prefix>,
        subnetpool_id: Option<Text<1, 64>>,
        prefixlen: Option<Number>,
        use_default_subnetpool: Option<Flag>,
        ipv6_ra_mode: Option<Ipv6Mode>,
        ipv6_address_mode: Option<Ipv6Mode>,
    }

    /// The fields of a subnet that can change. Null empties a list.
    #[derive(Default)]
    pub struct SubnetSettings: Closed {
        naming: Flatten<Naming>,
        enable_dhcp: Option<Flag>,
        gateway_ip: Nullable<Address>,
        allocation_pools: Option<List<AllocationPoolSetting, 50>>,
        dns_nameservers: Nullable<List<Address, 50>>,
        host_routes: Nullable<List<RouteSetting, 50>>,
        service_types: Nullable<List<Text<0, 255>, 50>>,
    }

    /// Addresses to give out, both ends included.
    pub struct AllocationPoolSetting: Open {
        start: Address,
        end: Address,
    }
}

response! {
    pub struct Subnet: Decode {
        id: IdOf<Subnet>,
        name: String,
        network_id: IdOf<Network>,
        ip_version: u8,
        subnetpool_id: Option<String>,
        enable_dhcp: bool,
        ipv6_ra_mode: Option<Ipv6Mode>,
        ipv6_address_mode: Option<Ipv6Mode>,
        gateway_ip: Option<Address>,
        cidr: String,
        allocation_pools: Vec<AllocationPool>,
        host_routes: Vec<Route>,
        dns_nameservers: Vec<Address>,
        service_types: Vec<String>,
        standard: Flatten<Standard>,
    }

    /// Addresses that are given out.
    pub struct AllocationPool: Decode {
        start: Address,
        end: Address,
    }
}

resources! { Subnet = "subnet", "subnets"; }
bodies! { Subnet: NewSubnet, SubnetSettings; }
