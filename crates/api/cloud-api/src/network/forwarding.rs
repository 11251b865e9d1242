//! Forwarded ports of floating addresses.

use super::Address;
use super::envelope::resources;
use crate::{Between, Text, choice, request, response};

choice! {
    /// The protocols whose ports can be forwarded.
    pub enum Protocol {
        Tcp = "tcp" | "TCP" | "6",
        Udp = "udp" | "UDP" | "17",
    }
}

request! {
    /// A creation or an update.
    pub struct SetPortForwarding: Closed {
        port_forwarding: PortForwardingSettings,
    }

    /// A new one needs `external_port`, `internal_port` and `internal_port_id`.
    pub struct PortForwardingSettings: Closed {
        protocol: Option<Protocol>,
        external_port: Option<Between<1, 65535>>,
        internal_port: Option<Between<1, 65535>>,
        internal_port_id: Option<Text<1, 64>>,
        internal_ip_address: Option<Address>,
        description: Option<Text<0, 255>>,
    }
}

response! {
    /// A forwarded port.
    pub struct PortForwarding: Decode {
        id: String,
        protocol: Protocol,
        external_port: u16,
        internal_port: u16,
        internal_port_id: String,
        internal_ip_address: String,
        description: String,
    }
}

resources! { PortForwarding = "port_forwarding", "port_forwardings"; }
