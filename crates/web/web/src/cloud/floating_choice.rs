//! [`FloatingChoice`]: the floating IPs that a server or a load balancer can get.

use super::access::external_hint;
use super::item::{Item, all, choices};
use super::networks;
use super::session::Session;
use crate::Field;
use cloud_api::IdOf;
use cloud_api::network::floating::FloatingIp;
use cloud_api::network::networks::Network;
use cloud_api::network::ports::Port;
use http_core::Fault;

/// The project's free addresses, and the networks that have new ones.
pub struct FloatingChoice {
    free: Vec<FloatingIp>,
    external: Vec<Network>,
}

impl FloatingChoice {
    pub async fn load(s: &Session) -> Result<FloatingChoice, Fault> {
        let mut free = all::<FloatingIp>(s).await?;
        free.retain(|address| address.port_id.is_none() && address.port_forwardings.is_empty());
        Ok(FloatingChoice { free, external: networks::external(s).await? })
    }

    pub fn field(&self) -> Field {
        let new =
            self.external.iter().map(|network| (network.key(), format!("A new one from {}", network.name())));
        Field::select("address", "Floating IP", choices(&self.free).into_iter().chain(new))
            .hint(external_hint(&self.external))
    }

    /// Lets the address that a value of [`FloatingChoice::field`] stands for lead to a port.
    pub async fn connect(&self, s: &Session, value: &str, port: &IdOf<Port>) -> Result<(), Fault> {
        match self.external.iter().find(|network| network.key() == value) {
            Some(network) => drop(s.api.create_floating_ip(&network.id, Some(port)).await?),
            None => s.api.associate_floating_ip(&value.into(), Some(port)).await?,
        }
        Ok(())
    }
}
