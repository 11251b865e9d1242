//! Reads what `ip -json` and `bridge -json` say, and finds the [`Thing`]s of ours in it.

use crate::things::{FLOOD_MAC, SERVICES_MAC, Thing};
use core::net::IpAddr;
use ipnet::IpNet;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Answers of one namespace, as JSON.
#[derive(Clone, Debug, Default)]
pub struct Space {
    /// `ip -json -details link show`.
    pub links: Value,
    /// `ip -json address show`.
    pub addresses: Value,
    /// `ip -json route show proto static`, and the same with `-6`.
    pub ways: [Value; 2],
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
pub fn things(
    tag: &str,
    host: &Space,
    stations: &Value,
    spaces: &BTreeMap<String, Space>,
) -> BTreeSet<Thing> {
    let mut all = BTreeSet::new();
    let mut tunnels = BTreeSet::new();
    let ours: BTreeMap<&str, &Value> = list(&host.links)
        .filter(|l| l["ifalias"] == tag)
        .filter_map(|l| Some((l["ifname"].as_str()?, l)))
        .collect();
    for (name, l) in &ours {
        let (name, bridge, mtu) = ((*name).to_owned(), text(l, "master"), number(l, "mtu"));
        let info = &l["linkinfo"];
        match info["info_kind"].as_str() {
            Some("vlan") => {
                let id = number(&info["info_data"], "id").try_into().unwrap_or_default();
                all.insert(Thing::Vlan { name, bridge, mtu, parent: text(l, "link"), id });
            }
            _ if name.starts_with("lot-") => {
                let multi_queue = info["info_data"]["multi_queue"] == true;
                all.insert(Thing::Tap { name, bridge, mtu, multi_queue });
            }
            Some("bridge") => drop(all.insert(Thing::Bridge { name, mtu })),
            Some("vxlan") => {
                let data = &info["info_data"];
                let local = address(data, "local").or(address(data, "local6"));
                tunnels.insert(name.clone());
                all.extend(local.map(|local| Thing::Tunnel {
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
            .filter(|n| matches!(n, Thing::Neighbour { device, .. } if tunnels.contains(device))),
    );
    for s in list(stations) {
        let (device, mac) = (text(s, "ifname"), text(s, "mac"));
        // What a tunnel or a bridge has learned by itself has neither of these states.
        if let Some(host) =
            address(s, "dst").filter(|_| tunnels.contains(&device) && s["state"] == "permanent")
        {
            all.insert(match mac.as_str() {
                FLOOD_MAC => Thing::FloodTarget { device, host },
                _ => Thing::Station { device, mac, host },
            });
        } else if mac == SERVICES_MAC && s["state"] == "static" && ours.contains_key(device.as_str()) {
            all.insert(Thing::ServicesEntry { device });
        }
    }
    for (space, seen) in spaces {
        all.insert(Thing::Space(space.clone()));
        for l in list(&seen.links) {
            let (inner, name) = (text(l, "ifname"), text(l, "ifalias"));
            if let Some(outer) = ours.get(name.as_str()) {
                let (bridge, mtu, mac) = (text(outer, "master"), number(outer, "mtu"), text(l, "address"));
                all.insert(Thing::Leg { name, bridge, mtu, space: space.clone(), inner, mac });
            }
        }
        all.extend(addresses(space, seen));
        all.extend(neighbours(space, seen));
        for (ways, any) in seen.ways.iter().zip(["0.0.0.0/0", "::/0"]) {
            all.extend(list(ways).filter_map(|w| way(space, w, any)));
        }
    }
    all
}

fn neighbours<'a>(space: &'a str, seen: &'a Space) -> impl Iterator<Item = Thing> + use<'a> {
    list(&seen.neighbours).filter_map(move |n| {
        let (space, device, mac) = (space.to_owned(), text(n, "dev"), text(n, "lladdr"));
        (!mac.is_empty()).then_some(())?;
        Some(Thing::Neighbour { space, device, address: address(n, "dst")?, mac })
    })
}
fn addresses<'a>(space: &'a str, seen: &'a Space) -> impl Iterator<Item = Thing> + use<'a> {
    let one = move |l: &Value, a: &Value| {
        let length = u8::try_from(number(a, "prefixlen")).ok()?;
        let address = IpNet::new(address(a, "local")?, length).ok()?;
        let (space, device, mac) = (space.to_owned(), text(l, "ifname"), text(l, "address"));
        Some(Thing::Address { space, device, mac, address })
    };
    let links = list(&seen.addresses).filter(|l| l["ifname"] != "lo");
    links.flat_map(move |l| {
        list(&l["addr_info"]).filter(|a| a["scope"] == "global").filter_map(move |a| one(l, a))
    })
}
fn way(space: &str, w: &Value, any: &str) -> Option<Thing> {
    let to = w["dst"].as_str()?;
    let to = if to == "default" { any } else { to };
    let to = to.parse::<IpNet>().ok().or_else(|| to.parse::<IpAddr>().ok().map(IpNet::from))?;
    Some(Thing::Way { space: space.to_owned(), to, via: address(w, "gateway"), device: text(w, "dev") })
}
