//! Floating IPs.

use super::envelope::{bodies, resources};
use super::forwarding::PortForwarding;
use super::networks::Network;
use super::ports::{Port, Status};
use super::routers::Router;
use super::{Address, Owner, Standard};
use crate::{Flatten, IdOf, Nullable, Selected, Text, request, response};

request! {
    /// A new floating IP.
    pub struct NewFloatingIp: Closed {
        settings: Flatten<FloatingIpSettings>,
        owner: Flatten<Owner>,
        floating_network_id: Text<1, 64>,
        floating_ip_address: Option<Address>,
        subnet_id: Option<Text<1, 64>>,
        dns_name: Option<Text<0, 255>>,
        dns_domain: Option<Text<0, 255>>,
    }

    /// The fields that can change. Any update but that of the description alone sets the port.
    pub struct FloatingIpSettings: Closed {
        description: Nullable<Text<0, 255>>,
        port_id: Nullable<Text<1, 64>>,
        fixed_ip_address: Nullable<Address>,
        qos_policy_id: Nullable<Text<0, 255>>,
    }
}

response! {
    pub struct FloatingIp: Decode {
        id: IdOf<FloatingIp>,
        floating_ip_address: Address,
        floating_network_id: IdOf<Network>,
        router_id: Option<IdOf<Router>>,
        port_id: Option<IdOf<Port>>,
        fixed_ip_address: Option<Address>,
        status: Status,
        qos_policy_id: (),
        port_details: Option<PortDetails>,
        port_forwardings: Vec<Selected<PortForwarding>>,
        dns_name: String,
        dns_domain: String,
        standard: Flatten<Standard>,
    }

    /// The port that it leads to.
    pub struct PortDetails: Decode {
        name: String,
        network_id: IdOf<Network>,
        mac_address: String,
        admin_state_up: bool,
        status: Status,
        device_id: String,
        device_owner: String,
    }
}

resources! { FloatingIp = "floatingip", "floatingips"; }
bodies! { FloatingIp: NewFloatingIp, FloatingIpSettings; }
