//! [`KernelObject`]: one object of the kernel, in a form that serves both desired and observed state. The
//! work to do is the difference of two sets of them: [`difference`].

use crate::plan::{Network, Plan, RouterInterface, Wire};
use crate::{mac, names};
use core::net::{IpAddr, Ipv4Addr};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The address of a network's services, in every network: guests know it from other clouds, too.
pub const SERVICES: Ipv4Addr = Ipv4Addr::new(169, 254, 169, 254);
/// Their MAC address. Each host has them for its own guests, and no host learns of another's.
pub const SERVICES_MAC: &str = "02:6c:6f:00:00:fe";
/// A tunnel's entries for this MAC address get what no other entry takes.
pub const FLOOD_MAC: &str = "00:00:00:00:00:00";
/// Linux takes IPv6 off a device with a smaller MTU.
pub const IPV6_MIN_MTU: u32 = 1280;
/// The port that VXLAN has.
pub const VXLAN_PORT: u16 = 4789;

/// The variants are in the order in which they can be made. An empty `netns` is the
/// host itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KernelObject {
    Namespace(String),
    Bridge {
        name: String,
        /// The longest packet.
        mtu: u32,
    },
    /// A VXLAN device.
    Tunnel {
        name: String,
        /// The bridge that it is in.
        bridge: String,
        /// The longest packet.
        mtu: u32,
        /// The network's number.
        vxlan: u32,
        /// This host's address.
        local: IpAddr,
        /// It floods and learns. Otherwise it does neither, and answers ARP and neighbour discovery itself.
        flooding: bool,
    },
    /// A device for a server's interface.
    Tap {
        name: String,
        /// The bridge that it is in.
        bridge: String,
        /// The longest packet.
        mtu: u32,
        /// It can be opened once for each of several queues.
        multi_queue: bool,
    },
    /// A VLAN device: on the way to a physical network, or on a tap for a subport.
    Vlan {
        name: String,
        /// The bridge that it is in.
        bridge: String,
        /// The longest packet.
        mtu: u32,
        /// The device whose frames have the tag.
        parent: String,
        /// The tag.
        id: u16,
    },
    /// A pair of devices that leads from a bridge into a namespace.
    Veth {
        /// The host's end.
        name: String,
        /// The bridge that it is in.
        bridge: String,
        /// The longest packet.
        mtu: u32,
        netns: String,
        /// The other end.
        inner: String,
        /// The other end's MAC address.
        mac: String,
    },
    /// An address of a device.
    Address {
        netns: String,
        device: String,
        mac: String,
        address: IpNet,
    },
    /// A neighbour that nobody has to ask for.
    Neighbour {
        netns: String,
        device: String,
        address: IpAddr,
        /// Its owner's MAC address.
        mac: String,
    },
    /// A MAC address behind a tunnel.
    Station {
        /// The tunnel.
        device: String,
        mac: String,
        /// The host that has it.
        host: IpAddr,
    },
    /// A host that a tunnel floods to.
    FloodTarget {
        /// The tunnel.
        device: String,
        host: IpAddr,
    },
    /// A bridge's entry for [`SERVICES_MAC`], which neither ages nor moves to another port.
    ServicesEntry {
        /// The port that leads to the services.
        device: String,
    },
    Route {
        netns: String,
        to: IpNet,
        /// By whom; without it the destination is a neighbour.
        via: Option<IpAddr>,
        device: String,
    },
}

/// One line for a program of `iproute2`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// The namespace that it runs in.
    pub netns: String,
    /// For `bridge`, not for `ip`.
    pub is_bridge: bool,
    /// The command's arguments.
    pub text: String,
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let program = if self.is_bridge { "bridge" } else { "ip" };
        let netns = if self.netns.is_empty() { String::new() } else { format!(" -n {}", self.netns) };
        write!(f, "{program}{netns} {}", self.text)
    }
}

fn ip(netns: &str, text: String) -> Line {
    Line { netns: netns.to_owned(), is_bridge: false, text }
}

fn bridge(text: String) -> Line {
    Line { netns: String::new(), is_bridge: true, text }
}

impl KernelObject {
    /// The namespace that it goes with.
    fn netns(&self) -> &str {
        match self {
            KernelObject::Address { netns, .. }
            | KernelObject::Neighbour { netns, .. }
            | KernelObject::Route { netns, .. } => netns,
            _ => "",
        }
    }

    /// The name of the device that it is on the host, if it is one.
    pub fn host_device(&self) -> Option<&str> {
        match self {
            KernelObject::Bridge { name, .. }
            | KernelObject::Tunnel { name, .. }
            | KernelObject::Tap { name, .. }
            | KernelObject::Vlan { name, .. }
            | KernelObject::Veth { name, .. } => Some(name),
            _ => None,
        }
    }

    /// The bridge that it is plugged into, if it is such a device.
    pub fn bridge(&self) -> Option<&String> {
        match self {
            KernelObject::Tunnel { bridge, .. }
            | KernelObject::Tap { bridge, .. }
            | KernelObject::Vlan { bridge, .. }
            | KernelObject::Veth { bridge, .. } => Some(bridge),
            _ => None,
        }
    }

    /// The namespace and the device that must have IPv6 for it, if it is of that family.
    pub fn ipv6_device(&self) -> Option<(&str, &str)> {
        let (netns, device, address) = match self {
            KernelObject::Address { netns, device, address, .. } => (netns, device, address.addr()),
            KernelObject::Neighbour { netns, device, address, .. } => (netns, device, *address),
            KernelObject::Route { netns, device, to, .. } => (netns, device, to.addr()),
            _ => return None,
        };
        address.is_ipv6().then_some((netns.as_str(), device.as_str()))
    }

    /// A device without the settings that can change in place: its MTU and its bridge.
    fn identity(&self) -> Option<KernelObject> {
        let mut device = self.clone();
        match &mut device {
            KernelObject::Bridge { mtu, .. } => *mtu = 0,
            KernelObject::Tunnel { bridge, mtu, .. }
            | KernelObject::Tap { bridge, mtu, .. }
            | KernelObject::Vlan { bridge, mtu, .. }
            | KernelObject::Veth { bridge, mtu, .. } => {
                (*bridge, *mtu) = (String::new(), 0);
            }
            _ => return None,
        }

        Some(device)
    }

    /// Adds a device. Where one of its name is there, the line fails and does no harm.
    fn create(&self) -> Vec<Line> {
        let add = |name: &str, kind: String| ip("", format!("link add name {name} type {kind}"));
        let set_mac = |name: &str| ip("", format!("link set dev {name} address {}", names::host_mac(name)));
        match self {
            KernelObject::Bridge { name, .. } => {
                vec![add(name, "bridge stp_state 0 mcast_snooping 0".to_owned())]
            }
            KernelObject::Tunnel { name, vxlan, local, flooding, .. } => {
                let mode = if *flooding { "learning" } else { "nolearning proxy" };
                vec![add(name, format!("vxlan id {vxlan} dstport {VXLAN_PORT} local {local} {mode}"))]
            }
            KernelObject::Tap { name, multi_queue, .. } => {
                let queues = if *multi_queue { " multi_queue" } else { "" };
                vec![ip("", format!("tuntap add dev {name} mode tap{queues}")), set_mac(name)]
            }
            KernelObject::Vlan { name, parent, id, .. } => {
                vec![ip("", format!("link add link {parent} name {name} type vlan id {id}"))]
            }
            KernelObject::Veth { name, netns, inner, mac, .. } => {
                vec![add(name, format!("veth peer name {inner} address {mac} netns {netns}")), set_mac(name)]
            }
            _ => Vec::new(),
        }
    }

    /// Gives a device its settings, or makes any other object. Each line may be repeated.
    fn configure(&self, tag: &str) -> Vec<Line> {
        let host = |text: String| ip("", text);

        // (An alias must stand alone: `ip` forgets it beside `addrgenmode`.)
        let plugged = |name: &str, master: &str, mtu: u32| {
            vec![
                host(format!("link set dev {name} alias {tag}")),
                host(format!("link set dev {name} addrgenmode none")),
                host(format!("link set dev {name} mtu {mtu} master {master} up")),
            ]
        };

        match self {
            KernelObject::Namespace(name) => {
                vec![host(format!("netns add {name}")), ip(name, "link set dev lo up".to_owned())]
            }
            KernelObject::Bridge { name, mtu } => vec![
                host(format!("link set dev {name} alias {tag}")),
                host(format!("link set dev {name} addrgenmode none")),
                host(format!("link set dev {name} mtu {mtu} up")),
            ],
            KernelObject::Tunnel { name, bridge: master, mtu, flooding, .. } => {
                let mut lines = plugged(name, master, *mtu);
                if !flooding {
                    lines.push(bridge(format!("link set dev {name} learning off flood off")));
                }
                lines
            }
            KernelObject::Tap { name, bridge, mtu, .. } | KernelObject::Vlan { name, bridge, mtu, .. } => {
                plugged(name, bridge, *mtu)
            }
            // The host's end comes last, since only its settings are compared.
            KernelObject::Veth { name, bridge, mtu, netns, inner, .. } => {
                let mut lines = vec![
                    ip(netns, format!("link set dev {inner} alias {name}")),
                    ip(netns, format!("link set dev {inner} mtu {mtu} up")),
                ];
                lines.extend(plugged(name, bridge, *mtu));
                lines
            }
            KernelObject::Address { netns, device, mac, address } => {
                let nodad = if address.addr().is_ipv6() { " nodad" } else { "" };
                vec![
                    ip(netns, format!("addr replace {address} dev {device}{nodad}")),
                    // (The kernel tells the neighbours of its addresses when a MAC address is set.)
                    ip(netns, format!("link set dev {device} address {mac}")),
                ]
            }
            KernelObject::Neighbour { netns, device, address, mac } => {
                vec![ip(netns, format!("neigh replace {address} lladdr {mac} dev {device} nud permanent"))]
            }
            KernelObject::Station { device, mac, host } => vec![
                bridge(format!("fdb replace {mac} dev {device} dst {host} self permanent")),
                bridge(format!("fdb replace {mac} dev {device} master static")),
            ],
            KernelObject::FloodTarget { device, host } => {
                vec![bridge(format!("fdb append {FLOOD_MAC} dev {device} dst {host} self permanent"))]
            }
            KernelObject::ServicesEntry { device } => {
                vec![bridge(format!("fdb replace {SERVICES_MAC} dev {device} master static sticky"))]
            }
            KernelObject::Route { netns, to, via, device } => {
                let via = via.map_or(String::new(), |v| format!(" via {v}"));
                vec![ip(netns, format!("route replace {to}{via} dev {device} proto static"))]
            }
        }
    }

    pub fn remove(&self) -> Vec<Line> {
        match self {
            KernelObject::Namespace(name) => vec![ip("", format!("netns delete {name}"))],
            KernelObject::Bridge { name, .. }
            | KernelObject::Tunnel { name, .. }
            | KernelObject::Tap { name, .. }
            | KernelObject::Vlan { name, .. }
            | KernelObject::Veth { name, .. } => vec![ip("", format!("link delete dev {name}"))],
            KernelObject::Address { netns, device, address, .. } => {
                vec![ip(netns, format!("addr delete {address} dev {device}"))]
            }
            KernelObject::Neighbour { netns, device, address, .. } => {
                vec![ip(netns, format!("neigh delete {address} dev {device}"))]
            }
            KernelObject::Station { device, mac, host } => vec![
                bridge(format!("fdb delete {mac} dev {device} dst {host} self")),
                bridge(format!("fdb delete {mac} dev {device} master")),
            ],
            KernelObject::FloodTarget { device, host } => {
                vec![bridge(format!("fdb delete {FLOOD_MAC} dev {device} dst {host} self"))]
            }
            KernelObject::ServicesEntry { device } => {
                vec![bridge(format!("fdb delete {SERVICES_MAC} dev {device} master"))]
            }
            KernelObject::Route { netns, to, via, device } => {
                let via = via.map_or(String::new(), |v| format!(" via {v}"));
                vec![ip(netns, format!("route delete {to}{via} dev {device} proto static"))]
            }
        }
    }
}

/// All that this plan needs.
pub fn desired_objects(plan: &Plan, tag: &str) -> BTreeSet<KernelObject> {
    let mut all = BTreeSet::new();
    for n in &plan.networks {
        network(plan, n, tag, &mut all);
    }

    for r in &plan.routers {
        let netns = names::router_netns(tag, &r.id);
        all.insert(KernelObject::Namespace(netns.clone()));
        let gateway = r.gateway.as_ref();
        for l in r.interfaces.iter().chain(gateway.map(|e| &e.interface)) {
            add_interface(plan, l, &netns, &mut all);
        }

        // The kernel keeps one route to a destination. The router's own go before its gateway's default.
        let mut routes = BTreeMap::new();
        if let Some(e) = gateway {
            let device = names::router_inner_veth(&e.interface.port);
            let forwarded = r.forwardings.iter().map(|f| IpAddr::V4(*f.external.ip()));
            for address in r.floating.iter().map(|(address, _)| *address).chain(forwarded) {
                let address = IpNet::from(address);
                let netns = netns.clone();
                let device = device.clone();
                let mac = e.interface.mac.clone();
                all.insert(KernelObject::Address { netns, device, mac, address });
            }

            for via in &e.via {
                let to = if via.is_ipv4() { "0.0.0.0/0" } else { "::/0" };
                let Ok(to) = to.parse() else { continue };
                routes.insert(to, (*via, device.clone()));
            }
        }

        for route in &r.routes {
            let interfaces = || r.interfaces.iter().chain(gateway.map(|e| &e.interface));
            let interface = interfaces().find(|l| l.ips.iter().any(|ip| ip.contains(&route.via)));
            if let Some(interface) = interface {
                routes.insert(route.to.trunc(), (route.via, names::router_inner_veth(&interface.port)));
            }
        }

        for (to, (via, device)) in routes {
            all.insert(KernelObject::Route { netns: netns.clone(), to, via: Some(via), device });
        }
    }

    remove_impossible_ipv6(&mut all);
    all
}

/// Leaves out the IPv6 of devices whose MTU is too small for it. The API accepts such networks, and their
/// IPv4 works.
fn remove_impossible_ipv6(all: &mut BTreeSet<KernelObject>) {
    let small = all.iter().filter_map(|object| match object {
        KernelObject::Tunnel { name, mtu, .. } if *mtu < IPV6_MIN_MTU => Some((String::new(), name.clone())),
        KernelObject::Veth { netns, inner, mtu, .. } if *mtu < IPV6_MIN_MTU => {
            Some((netns.clone(), inner.clone()))
        }
        _ => None,
    });

    let small: BTreeSet<(String, String)> = small.collect();
    all.retain(|t| {
        t.ipv6_device().is_none_or(|(netns, device)| !small.contains(&(netns.into(), device.into())))
    });
}

/// The bridge that a network's devices are plugged into.
pub(crate) fn bridge_of(n: &Network) -> String {
    match &n.wire {
        Wire::Bridge(name) => name.clone(),
        _ => names::bridge(&n.id),
    }
}

/// The MAC addresses that are bound on two hosts, because their guests migrate. A tunnel floods and learns
/// these. With a fixed entry it would drop the guest's frames from its new host until the next plan.
fn moving<'a>(plan: &'a Plan, n: &'a Network) -> BTreeSet<&'a str> {
    let local = plan.ports.iter().filter(|p| p.network == n.id).map(|p| p.mac.as_str());
    let mut bound: BTreeSet<&str> = local.collect();
    n.remote.iter().map(|r| r.mac.as_str()).filter(|mac| plan.flooding && !bound.insert(mac)).collect()
}

fn network(plan: &Plan, n: &Network, tag: &str, all: &mut BTreeSet<KernelObject>) {
    let bridge = bridge_of(n);
    let mtu = n.mtu;
    if !matches!(n.wire, Wire::Bridge(_)) {
        all.insert(KernelObject::Bridge { name: bridge.clone(), mtu });
    }

    if let Wire::Vlan(parent, id) = &n.wire {
        let name = names::vlan(&n.id);
        let parent = parent.clone();
        all.insert(KernelObject::Vlan { name, bridge: bridge.clone(), mtu, parent, id: *id });
    }

    if let (Wire::Vxlan(vxlan), Some(local)) = (&n.wire, plan.address) {
        let name = names::tunnel(&n.id);
        let flooding = plan.flooding;
        let has_v6 = n.subnets.iter().any(|s| s.cidr.addr().is_ipv6());
        let moving = moving(plan, n);
        for r in &n.remote {
            // A tenant can give a port the address that stands for flooding, or that of the services.
            if ![FLOOD_MAC, SERVICES_MAC].contains(&r.mac.as_str()) && !moving.contains(r.mac.as_str()) {
                all.insert(KernelObject::Station { device: name.clone(), mac: r.mac.clone(), host: r.host });
            }

            if flooding {
                all.insert(KernelObject::FloodTarget { device: name.clone(), host: r.host });
                continue;
            }

            let link_local = mac::bytes(&r.mac).filter(|_| has_v6).map(|m| mac::link_local(m).into());
            for address in r.ips.iter().copied().chain(link_local) {
                let device = name.clone();
                let mac = r.mac.clone();
                all.insert(KernelObject::Neighbour { netns: String::new(), device, address, mac });
            }
        }

        all.insert(KernelObject::Tunnel {
            name,
            bridge: bridge.clone(),
            mtu,
            vxlan: *vxlan,
            local,
            flooding,
        });
    }

    let guests: Vec<_> = plan.ports.iter().filter(|p| p.network == n.id).collect();
    if guests.is_empty() {
        return;
    }

    let netns = names::services_netns(tag, &n.id);
    let inner = names::SERVICES_INNER.to_owned();
    all.insert(KernelObject::Namespace(netns.clone()));
    all.insert(KernelObject::Address {
        netns: netns.clone(),
        device: inner.clone(),
        mac: SERVICES_MAC.to_owned(),
        address: IpNet::from(IpAddr::V4(SERVICES)),
    });

    for s in &n.subnets {
        let netns = netns.clone();
        let device = inner.clone();
        all.insert(KernelObject::Route { netns, to: s.cidr.trunc(), via: None, device });
    }

    for p in guests {
        let name = names::tap(&p.id);
        let bridge = bridge.clone();
        all.insert(match &p.subport {
            Some(subport) => KernelObject::Vlan {
                name,
                bridge,
                mtu,
                parent: names::tap(&subport.parent),
                id: subport.vlan,
            },
            None => KernelObject::Tap { name, bridge, mtu, multi_queue: plan.multi_queue.contains(&p.id) },
        });

        for address in &p.ips {
            let netns = netns.clone();
            let device = inner.clone();
            let mac = p.mac.clone();
            all.insert(KernelObject::Neighbour { netns, device, address: *address, mac });
        }
    }

    let name = names::services(&n.id);
    all.insert(KernelObject::ServicesEntry { device: name.clone() });
    all.insert(KernelObject::Veth { name, bridge, mtu, netns, inner, mac: SERVICES_MAC.to_owned() });
}

fn add_interface(plan: &Plan, l: &RouterInterface, netns: &str, all: &mut BTreeSet<KernelObject>) {
    // (A network whose physical bridge is not on this host is not in the plan.)
    let Some(n) = plan.networks.iter().find(|n| n.id == l.network) else { return };
    let inner = names::router_inner_veth(&l.port);
    for address in &l.ips {
        let netns = netns.to_owned();
        let device = inner.clone();
        let mac = l.mac.clone();
        all.insert(KernelObject::Address { netns, device, mac, address: *address });
    }

    let name = names::router_veth(&l.port);
    let mac = l.mac.clone();
    let netns = netns.to_owned();
    all.insert(KernelObject::Veth { name, bridge: bridge_of(n), mtu: n.mtu, netns, inner, mac });
}

/// The lines that remove what is not desired, and those that make what is missing. An object that goes
/// with its namespace needs no line of its own. A device changes in place where it can: a guest that holds a
/// deleted tap is cut off for good.
pub fn difference(
    observed: &BTreeSet<KernelObject>,
    desired: &BTreeSet<KernelObject>,
    tag: &str,
) -> (Vec<Line>, Vec<Line>) {
    let devices = |objects: &BTreeSet<KernelObject>| {
        objects.iter().filter_map(KernelObject::identity).collect::<BTreeSet<_>>()
    };
    let kept = &devices(observed) & &devices(desired);
    let is_kept = |t: &KernelObject| t.identity().is_some_and(|device| kept.contains(&device));
    let gone: Vec<&KernelObject> = observed.difference(desired).filter(|t| !is_kept(t)).collect();
    let namespaces: BTreeSet<&str> = gone
        .iter()
        .filter_map(|t| if let KernelObject::Namespace(name) = t { Some(name.as_str()) } else { None })
        .collect();
    let goes_along = |t: &&&KernelObject| !namespaces.contains(t.netns());
    let remove = gone.iter().rev().filter(goes_along).flat_map(|t| t.remove()).collect();

    let make = desired.difference(observed).flat_map(|t| {
        let create = if is_kept(t) { Vec::new() } else { t.create() };
        create.into_iter().chain(t.configure(tag))
    });
    (remove, make.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// A guest and a router in a network with both families, and a guest on another host.
    fn plan(mtu: u32, flooding: bool) -> Plan {
        let subnet = |cidr: &str| json!({"cidr": cidr, "dhcp": true, "dns": [], "ways": []});
        let remote = json!({"mac": "fa:16:3e:00:00:02", "ips": ["10.0.0.2", "fd00::2"], "host": "192.0.2.2"});
        let interface =
            json!({"port": "d", "network": "a", "mac": "fa:16:3e:00:00:fe", "ips": ["fd00::fe/64"]});
        let plan = json!({
            "address": "192.0.2.1", "flooding": flooding, "groups": [],
            "networks": [{
                "id": "a", "mtu": mtu, "wire": {"Vxlan": 7}, "remote": [remote],
                "subnets": [subnet("10.0.0.0/24"), subnet("fd00::/64")],
            }],
            "ports": [{
                "id": "b", "network": "a", "mac": "fa:16:3e:00:00:01", "up": true, "ips": ["10.0.0.1", "fd00::1"],
                "pairs": [], "security": true, "groups": [],
            }],
            "routers": [{"id": "c", "legs": [interface], "ways": [], "floating": []}],
        });
        serde_json::from_value(plan).unwrap()
    }

    fn changes(from: &Plan, to: &Plan) -> [Vec<String>; 2] {
        let (remove, make) = difference(&desired_objects(from, "t"), &desired_objects(to, "t"), "t");
        [remove, make].map(|lines| lines.into_iter().map(|line| line.text).collect())
    }

    #[test]
    fn a_new_mtu_changes_every_device_in_place() {
        let [remove, make] = changes(&plan(1450, true), &plan(8950, true));
        assert!(remove.is_empty() && make.iter().all(|l| l.starts_with("link set ")), "{remove:?} {make:?}");
        let resized = make.iter().filter(|l| l.contains(" mtu 8950 ")).filter_map(|l| l.split(' ').nth(3));
        let all = ["leg-d", "lob-a", "lol-d", "los-a", "lot-b", "lov-a", "services"];
        assert_eq!(resized.collect::<BTreeSet<_>>(), all.into());
    }

    #[test]
    fn flooding_replaces_the_tunnel_and_no_other_device() {
        let [remove, make] = changes(&plan(1450, false), &plan(1450, true));
        assert_eq!(
            remove.iter().filter(|l| l.starts_with("link ")).collect::<Vec<_>>(),
            ["link delete dev lov-a"]
        );
        assert!(make.iter().all(|l| l.contains("lov-a") && !l.contains("proxy")), "{make:?}");
        assert!(make.contains(&format!("fdb append {FLOOD_MAC} dev lov-a dst 192.0.2.2 self permanent")));
    }

    #[test]
    fn an_mtu_that_is_too_small_for_ipv6_leaves_it_out() {
        let ipv6 = |mtu| {
            desired_objects(&plan(mtu, false), "t").iter().filter_map(KernelObject::ipv6_device).count()
        };
        assert_eq!([ipv6(1280), ipv6(1279)], [5, 0]);
    }

    #[test]
    fn a_port_with_two_bindings_is_flooded_to_both_and_pinned_to_neither() {
        let before = plan(1450, true);
        let mut third = plan(1450, true);
        let mut source = plan(1450, true);
        let mut binding = before.networks[0].remote[0].clone();
        binding.host = [192, 0, 2, 3].into();
        third.networks[0].remote.push(binding.clone());
        binding.mac.clone_from(&before.ports[0].mac);
        source.networks[0].remote.push(binding);

        let flood = vec![format!("fdb append {FLOOD_MAC} dev lov-a dst 192.0.2.3 self permanent")];
        let [remove, make] = changes(&before, &third);
        assert!(remove.len() == 2 && remove.iter().all(|l| l.starts_with("fdb delete fa:16:3e:00:00:02")));
        assert_eq!(make, flood);
        assert_eq!(changes(&before, &source), [Vec::new(), flood]);
    }

    #[test]
    fn no_port_takes_the_entries_of_flooding_and_of_the_services() {
        for mac in [FLOOD_MAC, SERVICES_MAC] {
            let mut plan = plan(1450, true);
            plan.networks[0].remote[0].mac = mac.to_owned();
            assert!(
                !desired_objects(&plan, "t").iter().any(|t| matches!(t, KernelObject::Station { .. })),
                "{mac}"
            );
        }
    }
}
