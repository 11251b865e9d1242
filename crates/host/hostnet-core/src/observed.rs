//! Reads what `ip -json` and `bridge -json` say, and finds the [`KernelObject`]s of ours in it.

use crate::kernel_objects::{FLOOD_MAC, KernelObject, SERVICES_MAC};
use core::net::IpAddr;
use ipnet::IpNet;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Answers of one namespace, as JSON.
#[derive(Clone, Debug, Default)]
pub struct NamespaceDump {
    /// `ip -json -details link show`.
    pub links: Value,
    /// `ip -json address show`.
    pub addresses: Value,
    /// `ip -json route show proto static`, and the same with `-6`.
    pub routes: [Value; 2],
    /// `ip -json neigh show nud permanent`.
    pub neighbours: Value,
}

fn list(v: &Value) -> impl Iterator<Item = &Value> {
    v.as_array().into_iter().flatten()
}

fn text(v: &Value, name: &str) -> String {
    v[name].as_str().unwrap_or_default().to_owned()
}

fn number(v: &Value, name: &str) -> u32 {
    v[name].as_u64().and_then(|n| n.try_into().ok()).unwrap_or_default()
}

fn address(v: &Value, name: &str) -> Option<IpAddr> {
    v[name].as_str()?.parse().ok()
}

/// All of ours: devices of the host with our alias, and namespaces whose names begin with it. `stations` is
/// what `bridge -json fdb show` says.
pub fn objects(
    tag: &str,
    host: &NamespaceDump,
    stations: &Value,
    namespaces: &BTreeMap<String, NamespaceDump>,
) -> BTreeSet<KernelObject> {
    let mut all = BTreeSet::new();
    let mut tunnels = BTreeSet::new();
    let ours: BTreeMap<&str, &Value> = list(&host.links)
        .filter(|l| l["ifalias"] == tag)
        .filter_map(|l| Some((l["ifname"].as_str()?, l)))
        .collect();

    for (name, l) in &ours {
        let name = (*name).to_owned();
        let bridge = text(l, "master");
        let mtu = number(l, "mtu");
        let info = &l["linkinfo"];
        match info["info_kind"].as_str() {
            Some("vlan") => {
                let id = number(&info["info_data"], "id").try_into().unwrap_or_default();
                all.insert(KernelObject::Vlan { name, bridge, mtu, parent: text(l, "link"), id });
            }
            _ if name.starts_with("lot-") => {
                let multi_queue = info["info_data"]["multi_queue"] == true;
                all.insert(KernelObject::Tap { name, bridge, mtu, multi_queue });
            }
            Some("bridge") => drop(all.insert(KernelObject::Bridge { name, mtu })),
            Some("vxlan") => {
                let data = &info["info_data"];
                let local = address(data, "local").or(address(data, "local6"));
                tunnels.insert(name.clone());
                all.extend(local.map(|local| KernelObject::Tunnel {
                    name,
                    bridge,
                    mtu,
                    vxlan: number(data, "id"),
                    local,
                    flooding: data["proxy"] != true,
                }));
            }
            // (Seen from its other end; one that has lost it is removed.)
            _ => {}
        }
    }

    all.extend(
        neighbours("", host)
            .filter(|n| matches!(n, KernelObject::Neighbour { device, .. } if tunnels.contains(device))),
    );

    for s in list(stations) {
        let device = text(s, "ifname");
        let mac = text(s, "mac");

        // What a tunnel or a bridge has learned by itself has neither of these states.
        if let Some(host) =
            address(s, "dst").filter(|_| tunnels.contains(&device) && s["state"] == "permanent")
        {
            all.insert(match mac.as_str() {
                FLOOD_MAC => KernelObject::FloodTarget { device, host },
                _ => KernelObject::Station { device, mac, host },
            });
        } else if mac == SERVICES_MAC && s["state"] == "static" && ours.contains_key(device.as_str()) {
            all.insert(KernelObject::ServicesEntry { device });
        }
    }

    for (netns, observed) in namespaces {
        all.insert(KernelObject::Namespace(netns.clone()));
        for l in list(&observed.links) {
            let inner = text(l, "ifname");
            let name = text(l, "ifalias");
            if let Some(outer) = ours.get(name.as_str()) {
                let bridge = text(outer, "master");
                let mtu = number(outer, "mtu");
                let mac = text(l, "address");
                all.insert(KernelObject::Veth { name, bridge, mtu, netns: netns.clone(), inner, mac });
            }
        }

        all.extend(addresses(netns, observed));
        all.extend(neighbours(netns, observed));
        for (routes, any) in observed.routes.iter().zip(["0.0.0.0/0", "::/0"]) {
            all.extend(list(routes).filter_map(|w| parse_route(netns, w, any)));
        }
    }

    all
}

fn neighbours<'a>(
    netns: &'a str,
    observed: &'a NamespaceDump,
) -> impl Iterator<Item = KernelObject> + use<'a> {
    list(&observed.neighbours).filter_map(move |n| {
        let netns = netns.to_owned();
        let device = text(n, "dev");
        let mac = text(n, "lladdr");
        (!mac.is_empty()).then_some(())?;
        Some(KernelObject::Neighbour { netns, device, address: address(n, "dst")?, mac })
    })
}

fn addresses<'a>(
    netns: &'a str,
    observed: &'a NamespaceDump,
) -> impl Iterator<Item = KernelObject> + use<'a> {
    let one = move |l: &Value, a: &Value| {
        let length = u8::try_from(number(a, "prefixlen")).ok()?;
        let address = IpNet::new(address(a, "local")?, length).ok()?;
        let netns = netns.to_owned();
        let device = text(l, "ifname");
        let mac = text(l, "address");
        Some(KernelObject::Address { netns, device, mac, address })
    };

    let links = list(&observed.addresses).filter(|l| l["ifname"] != "lo");
    links.flat_map(move |l| {
        list(&l["addr_info"]).filter(|a| a["scope"] == "global").filter_map(move |a| one(l, a))
    })
}

fn parse_route(netns: &str, w: &Value, any: &str) -> Option<KernelObject> {
    let to = w["dst"].as_str()?;
    let to = if to == "default" { any } else { to };
    let to = to.parse::<IpNet>().ok().or_else(|| to.parse::<IpAddr>().ok().map(IpNet::from))?;
    Some(KernelObject::Route {
        netns: netns.to_owned(),
        to,
        via: address(w, "gateway"),
        device: text(w, "dev"),
    })
}
