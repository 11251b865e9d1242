//! Rare attributes of ports and floating IPs, which no host needs. Each record goes with its resource.

use crate::table::Row;
use levels::CloudLevel;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct PortAttributes {
    pub port: String,
    pub propagate_uplink_status: Option<bool>,
    /// The port's `dns_name` is its server's host name. It follows that name, and goes when the server does.
    pub is_named_after_server: bool,
    /// The addresses of the port's pairs as the client wrote them, if any is not in its canonical form.
    pub pair_addresses: Vec<String>,
}

impl Row for PortAttributes {
    const PREFIX: &'static str = "network/port-attributes/";
    const SINCE: CloudLevel = CloudLevel::V4;

    fn key(&self) -> String {
        self.port.clone()
    }
}

/// A floating IP's name for an external DNS.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct FloatingName {
    pub floating: String,
    pub dns_name: String,
    pub dns_domain: String,
}

impl Row for FloatingName {
    const PREFIX: &'static str = "network/floating-name/";
    const SINCE: CloudLevel = CloudLevel::V4;

    fn key(&self) -> String {
        self.floating.clone()
    }
}
