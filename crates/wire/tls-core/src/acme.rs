//! [`Service`]: the servers that get certificates by ACME. The steward orders them.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The monitors' key with the [`Identity`](crate::Identity) of the S3 gateways, as JSON. The gateways may
/// read only the keys below `s3/`.
pub const S3_CONFIG_KEY: &str = "s3/acme-certificate";

/// Each has a certificate and a key of its own, so that none can pose as another.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(try_from = "String", into = "String")]
pub enum Service {
    /// The cloud's API and web page, on all nodes.
    Cloud,
    /// All S3 gateways.
    S3,
    /// The web page beside each monitor.
    Dashboard,
    /// The consoles of the compute host with this name.
    Console(String),
}

impl Service {
    /// True if the cloud stores its certificate.
    pub fn is_of_cloud(&self) -> bool {
        matches!(self, Service::Cloud | Service::Console(_))
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Service::Cloud => f.write_str("cloud"),
            Service::S3 => f.write_str("s3"),
            Service::Dashboard => f.write_str("dashboard"),
            Service::Console(host) => write!(f, "console.{host}"),
        }
    }
}

impl FromStr for Service {
    type Err = String;

    fn from_str(text: &str) -> Result<Service, String> {
        match (text, text.strip_prefix("console.")) {
            ("cloud", _) => Ok(Service::Cloud),
            ("s3", _) => Ok(Service::S3),
            ("dashboard", _) => Ok(Service::Dashboard),
            (_, Some(host)) if (1..=253).contains(&host.len()) => Ok(Service::Console(host.to_owned())),
            _ => Err("a service is cloud, s3, dashboard or console.HOST".to_owned()),
        }
    }
}

impl TryFrom<String> for Service {
    type Error = String;

    fn try_from(text: String) -> Result<Service, String> {
        text.parse()
    }
}

impl From<Service> for String {
    fn from(service: Service) -> String {
        service.to_string()
    }
}
