//! Ports.

use super::envelope::{bodies, resources};
use super::groups::Group;
use super::networks::Network;
use super::subnets::Subnet;
use super::trunks::TrunkDetails;
use super::{Address, Naming, Owner, Prefix, Standard};
use crate::object::Object;
use crate::{Between, Defaulted, Flag, Flatten, IdOf, List, Nullable, Omit, Text, choice, request, response};

/// Addresses, pairs and groups of one port.
pub const LIST_MAX: usize = 64;

choice! {
    /// The state of a port, a router, a floating IP or a trunk.
    pub enum Status {
        Active = "ACTIVE",
        Down = "DOWN",
        Degraded = "DEGRADED",
        Error = "ERROR",
    }
}

request! {
    pub struct NewPort: Closed {
        settings: Flatten<PortSettings>,
        owner: Flatten<Owner>,
        network_id: Text<1, 64>,
    }

    /// The fields of a port that can change. Null empties a list, or unbinds.
    pub struct PortSettings: Closed {
        naming: Flatten<Naming>,
        admin_state_up: Option<Flag>,
        mac_address: Option<Text<1, 17>>,
        device_id: Option<Text<0, 255>>,
        device_owner: Option<Text<0, 255>>,
        fixed_ips: Option<List<FixedIpSetting, LIST_MAX>>,
        allowed_address_pairs: Nullable<List<AddressPairSetting, LIST_MAX>>,
        extra_dhcp_opts: Defaulted<List<ExtraDhcpOption, 64>>,
        security_groups: Nullable<List<Text<0, 255>, LIST_MAX>>,
        port_security_enabled: Option<Flag>,
        qos_policy_id: Nullable<Text<1, 64>>,
        dns_name: Option<Text<0, 253>>,
        /// As in Neutron, it only has an effect on SR-IOV ports. There are none here.
        propagate_uplink_status: Option<Flag>,
        vnic_type: Option<Text<1, 32>> as "binding:vnic_type",
        profile: Nullable<Object> as "binding:profile",
        host_id: Nullable<Text<0, 255>> as "binding:host_id",
    }

    /// An address that a port shall have: any of a subnet, or this one.
    pub struct FixedIpSetting: Open {
        subnet_id: Option<Text<0, 255>>,
        ip_address: Option<Address>,
    }

    /// More that a port may send as. Without a MAC address it is the port's own.
    pub struct AddressPairSetting: Open {
        ip_address: Prefix,
        mac_address: Option<Text<0, 255>>,
    }

    /// An option by dnsmasq's name, or by its number. Without a value it is removed.
    pub struct ExtraDhcpOption: Closed {
        opt_name: Text<1, 64>,
        opt_value: Option<Text<0, 255>>,
        ip_version: Option<Between<4, 6>>,
    }
}

response! {
    pub struct Port: Decode {
        id: IdOf<Port>,
        name: String,
        network_id: IdOf<Network>,
        mac_address: String,
        admin_state_up: bool,
        status: Status,
        status_reason: Omit<String>,
        device_id: String,
        device_owner: String,
        fixed_ips: Vec<FixedIp>,
        allowed_address_pairs: Vec<AddressPair>,
        extra_dhcp_opts: Vec<DhcpOption>,
        security_groups: Vec<IdOf<Group>>,
        vnic_type: String as "binding:vnic_type",
        port_security_enabled: bool,
        qos_policy_id: Option<String>,
        qos_network_policy_id: Option<String>,
        dns_name: String,
        dns_assignment: Vec<DnsAssignment>,
        propagate_uplink_status: Omit<bool>,
        trunk_details: Omit<TrunkDetails>,
        binding: Omit<Flatten<PortBinding>>,
        /// For administrators, and for the owner of a port that has failed.
        vif_details: Omit<VifDetails> as "binding:vif_details",
        standard: Flatten<Standard>,
    }

    /// What administrators see of a port's host.
    pub struct PortBinding: Decode {
        profile: Object as "binding:profile",
        host_id: String as "binding:host_id",
        vif_type: String as "binding:vif_type",
        resource_request: (),
    }

    /// How a port is plugged in.
    #[derive(Default)]
    pub struct VifDetails: Decode {
        connectivity: Omit<String>,
        port_filter: Omit<bool>,
        status_reason: Omit<String>,
    }

    /// An address of a port.
    pub struct FixedIp: Decode {
        subnet_id: IdOf<Subnet>,
        ip_address: Address,
    }

    /// More that a port may send as.
    pub struct AddressPair: Decode {
        mac_address: String,
        ip_address: String,
    }

    /// An extra DHCP option.
    pub struct DhcpOption: Decode {
        opt_name: String,
        opt_value: String,
        ip_version: u8,
    }

    /// A name that the network's resolver answers.
    pub struct DnsAssignment: Decode {
        ip_address: Address,
        hostname: String,
        fqdn: String,
    }

    /// A port's binding to one host.
    pub struct Binding {
        host: String,
        vif_type: String,
        vnic_type: String,
        status: String,
        profile: Object,
        vif_details: VifDetails,
    }
}

resources! {
    Port = "port", "ports";
    Binding = "binding", "bindings";
}
bodies! { Port: NewPort, PortSettings; }
