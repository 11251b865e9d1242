//! A copy has its original's keys and jobs, so it must reach nothing. Each of its cards gets a new network
//! without a router.

use crate::cloud::items;
use anyhow::ensure;
use cloud_api::IdOf;
use cloud_api::compute::servers::Server;
use cloud_api::identity::Project;
use cloud_api::network::networks::Network;
use cloud_api::network::ports::Port;
use cloud_client::{Api, SubnetSpec};
use serde_json::{Value, json};

/// Makes the networks, and moves the ports in a backup's settings there. Of a port only its MAC address
/// stays, since guests find their cards by that.
pub async fn replace_networks(user: &Api, settings: &mut Value) -> anyhow::Result<()> {
    let mut ports = Vec::new();
    for (number, saved) in items(&settings["ports"]).iter().enumerate() {
        let name = format!("card {number}");
        let network = user.create_network(&name).await?;

        // From the range for benchmarks, which no real network has.
        let prefix = format!("198.18.{number}");
        let cidr = format!("{prefix}.0/24");
        let subnet = SubnetSpec {
            name: &name,
            network: network.clone(),
            cidr: &cidr,
            // Nobody has this address. The network's own resolver would relay questions to the outside.
            dns_nameservers: vec![format!("{prefix}.1")],
            ..SubnetSpec::default()
        };
        let subnet = user.create_subnet(&subnet).await?;

        ports.push(json!({
            "id": saved["id"], "mac_address": saved["mac_address"], "name": name, "description": "",
            "network_id": network.as_str(), "admin_state_up": true,
            "fixed_ips": [{"subnet_id": subnet.as_str(), "ip_address": format!("{prefix}.100")}],
            "port_security_enabled": true, "security_groups": [],
        }));
    }

    settings["ports"] = ports.into();
    Ok(())
}

/// Asks the cloud itself, before the copy first runs.
pub async fn verify(admin: &Api, server: &IdOf<Server>, sandbox: &IdOf<Project>) -> anyhow::Result<()> {
    for port in admin.list::<Port>(&[("device_id", server.as_str())]).await? {
        let network = admin.show::<Network>(&port.network_id.as_str().into()).await?;
        ensure!(
            network.standard.project_id == sandbox.as_str(),
            "the copy is not started, since it has a port in the network {}",
            port.network_id
        );
    }
    Ok(())
}
