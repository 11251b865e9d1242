//! `network_data.json`: the guest's interfaces, addresses, routes and name servers.

use crate::{Address, Port, Server};
use core::net::{Ipv4Addr, Ipv6Addr};
use serde_json::{Value, json};

pub fn network_data(server: &Server) -> Value {
    let mut links = Vec::new();
    let mut networks = Vec::new();
    let mut services = Vec::new();
    for port in server.ports.iter().filter(|p| !p.leaves) {
        links.push(json!({
            "id": link_id(port), "vif_id": port.id, "type": "bridge", "mtu": port.mtu,
            "ethernet_mac_address": port.mac,
        }));

        for address in &port.addresses {
            networks.push(network(port, networks.len(), address));
            // Resolvers ask name servers in this order.
            for service in name_servers(address) {
                if !services.contains(&service) {
                    services.push(service);
                }
            }
        }
    }

    json!({"links": links, "networks": networks, "services": services})
}

/// The host's name for the interface. Guests use it only to match networks with links.
fn link_id(port: &Port) -> String {
    format!("tap{:.11}", port.id)
}

fn name_servers(address: &Address) -> impl Iterator<Item = Value> {
    address.dns.iter().map(|server| json!({"type": "dns", "address": server}))
}

fn network(port: &Port, number: usize, address: &Address) -> Value {
    let (family, any) = if address.ip.contains(':') { ("ipv6", "::") } else { ("ipv4", "0.0.0.0") };
    let mut network =
        json!({"id": format!("network{number}"), "link": link_id(port), "network_id": port.network});
    if address.dhcp && address.ipv6_mode.is_none() {
        network["type"] = format!("{family}_dhcp").into();
        return network;
    }

    network["type"] = address.ipv6_mode.as_ref().map_or(family.into(), |mode| format!("ipv6_{mode}").into());
    let route =
        |to: &str, prefix, via: &str| json!({"network": to, "netmask": netmask(to, prefix), "gateway": via});
    let default = address.gateway.iter().map(|gateway| route(any, 0, gateway));
    let host_routes = address.routes.iter().map(|r| route(&r.network, r.prefix, &r.gateway));

    network["ip_address"] = address.ip.as_str().into();
    network["netmask"] = netmask(&address.ip, address.prefix).into();
    network["routes"] = default.chain(host_routes).collect();
    network["services"] = name_servers(address).collect();
    network
}

/// A prefix length as a mask, in the family of `ip`.
fn netmask(ip: &str, prefix: u8) -> String {
    let bits = !u128::MAX.checked_shr(prefix.into()).unwrap_or(0);
    if ip.contains(':') {
        Ipv6Addr::from_bits(bits).to_string()
    } else {
        Ipv4Addr::from_bits((bits >> 96) as u32).to_string()
    }
}
