//! [`plan`]: what one host shall have, out of the tables. A host learns of what it carries, and of nothing
//! else.

use crate::groups::rules;
use crate::rule_match::protocol_number;
use crate::{dhcp_options, dns, qos, routers};
use cloud_state::balancer::PlacementsBy;
use cloud_state::feed::Topic;
use cloud_state::network::{
    FloatingBy, ForwardingsBy, GroupUse, INTERFACE, Mode, NetworksBy, PlanOutline, PortsBy, RoutersBy,
    SubnetsBy, Tables, Wire,
};
use cloud_state::{State, network as rows};
use core::net::IpAddr;
use hostnet_core::Plan;
use hostnet_core::plan::{
    Announce, Forwarding, Gateway, Group, Network, Port, Remote, Route, Router, RouterInterface, Rule,
    Subnet, Subport,
};
use ipnet::IpNet;
use levels::CloudLevel;
use std::collections::{BTreeMap, BTreeSet};

/// A host's whole plan.
pub fn plan(state: &State, host: &str) -> Plan {
    let outline = outline(state, host);
    let networks = outline.networks.iter().map(|(id, _)| network(state, host, id, &remotes(state, id)));
    Plan {
        hosts: peers(state, &outline),
        networks: networks.collect(),
        groups: outline.groups.iter().map(|g| group(state, g, || members(state, &g.id))).collect(),
        ..local_plan(state, host)
    }
}

/// A host's own ports and routers: its plan without peers, networks and groups.
pub fn local_plan(state: &State, host: &str) -> Plan {
    let all = &state.network;
    let Some(this) = all.hosts.get(host) else { return Plan::default() };
    Plan {
        address: Some(this.address),
        // An agent of level 1 swallows the ARP replies that a flooding host waits for.
        flooding: state.level() >= CloudLevel::V2,
        ports: ports_on(all, host).filter(|p| !p.is_own()).map(|p| port(all, p)).collect(),
        routers: routers_on(all, host).map(|r| router(all, r)).collect(),
        // Compute knows the servers' cards, and fills in `multi_queue`.
        ..Plan::default()
    }
}

fn ports_on<'t>(all: &'t Tables, host: &str) -> impl Iterator<Item = &'t rows::Port> + use<'t> {
    all.ports.by(PortsBy::Host(host)).filter(|p| is_mac(&p.mac))
}

fn routers_on<'t>(all: &'t Tables, host: &str) -> impl Iterator<Item = &'t rows::Router> + use<'t> {
    all.routers.by(RoutersBy::Host(host)).filter(|r| r.up && all.withdrawn_routers.get(&r.id).is_none())
}

/// The networks and groups that a host needs. Its local topics must cover all that is read here, by
/// [`local_plan`], and for the ports of the host's servers.
pub fn outline(state: &State, host: &str) -> PlanOutline {
    let all = &state.network;
    let routers: BTreeSet<&str> = routers_on(all, host).map(|r| r.id.as_str()).collect();
    let is_balancers = |p: &rows::Port| state.balancer.placements.totals(PlacementsBy::Port(&p.id)).count > 0;
    let ports: Vec<&rows::Port> = ports_on(all, host)
        .filter(|p| !p.is_own() || routers.contains(&*p.device) || is_balancers(p))
        .collect();
    let own: BTreeSet<&String> = ports.iter().filter(|p| !p.is_own()).flat_map(|p| &p.groups).collect();
    let interfaces = routers.iter().flat_map(|id| all.ports.by(PortsBy::Device(id)));
    let mut topics = BTreeSet::from([Topic::Host(host).id()]);
    topics.extend(routers.iter().map(|id| Topic::Router(id).id()));
    topics.extend(own.iter().map(|id| Topic::Group(id).id()));
    topics.extend(ports.iter().map(|p| Topic::Floating(&p.id).id()));
    topics.extend(ports.iter().filter_map(|p| qos::effective(all, p)).map(|id| Topic::Qos(id).id()));
    topics.extend(ports.iter().copied().chain(interfaces).map(|p| Topic::Network(&p.network).id()));
    let flat = ports.iter().filter_map(|p| flat_wire(all, p));
    topics.extend(flat.map(|physical| Topic::Vlans(physical).id()));
    let local_topics = topics.into_iter().collect();
    let Some(this) = all.hosts.get(host) else {
        return PlanOutline { local_topics, ..PlanOutline::default() };
    };

    let ids: BTreeSet<&str> = ports.iter().map(|p| p.network.as_str()).collect();
    let carried = ids.into_iter().filter_map(|id| all.networks.get(id)).filter(|n| wire(this, n).is_some());
    let named: BTreeSet<&String> =
        own.iter().flat_map(|g| rules(all, g)).filter_map(|r| r.remote.as_ref()).collect();
    let group = |id: &&String| GroupUse {
        id: (*id).clone(),
        needs_rules: own.contains(id),
        needs_members: named.contains(id),
    };
    let networks: Vec<_> = carried.map(|n| (n.id.clone(), matches!(n.wire, Wire::Vxlan(_)))).collect();
    let tunnelled = networks.iter().filter(|(_, is)| *is).map(|(id, _)| Topic::NetworkPorts(id));
    let remote = tunnelled.chain(named.iter().map(|id| Topic::GroupMembers(id))).chain([Topic::Peers]);
    let remote_topics = remote.map(Topic::id).collect();
    let groups = own.union(&named).map(group).collect();
    PlanOutline { is_known: true, networks, groups, local_topics, remote_topics }
}

/// The tunnel addresses of all hosts.
pub fn peers(state: &State, outline: &PlanOutline) -> Vec<IpAddr> {
    if outline.is_known { state.network.hosts.iter().map(|h| h.address).collect() } else { Vec::new() }
}

/// A store may hold MAC addresses with a `+` for a digit. They would make a host refuse its whole plan.
fn is_mac(text: &str) -> bool {
    hostnet_core::mac::bytes(text).is_some()
}

fn ips(p: &rows::Port) -> Vec<IpAddr> {
    p.ips.iter().map(|f| f.address).collect()
}

/// The addresses by which a port counts as a member of its groups: its own, and its virtual ones. A pair with
/// a whole prefix does not count, or `0.0.0.0/0` would make everybody a member.
fn member_ips(p: &rows::Port) -> Vec<IpAddr> {
    let single = p.pairs.iter().filter(|pair| pair.net.prefix_len() == pair.net.max_prefix_len());
    ips(p).into_iter().chain(single.map(|pair| pair.net.addr())).collect()
}

fn host_routes(routes: &[rows::StaticRoute]) -> Vec<Route> {
    routes.iter().map(|w| Route { to: w.destination, via: w.nexthop }).collect()
}

/// The physical network of a port in a flat network.
fn flat_wire<'t>(all: &'t Tables, p: &rows::Port) -> Option<&'t String> {
    all.networks.get(&p.network).and_then(|n| n.wire.physical().filter(|_| matches!(n.wire, Wire::Flat(_))))
}

/// True if a tag could lead a guest's frames into another network, or show it those of another.
fn must_be_untagged(all: &Tables, p: &rows::Port) -> bool {
    let physical = all.networks.get(&p.network).and_then(|n| n.wire.physical());
    p.trunk.is_some() || physical.is_some_and(|name| all.networks.totals(NetworksBy::Vlans(name)).count > 0)
}

fn port(all: &Tables, p: &rows::Port) -> Port {
    let parent = p.subport().and_then(|(parent, _)| all.ports.get(parent));
    let is_up =
        p.up && all.networks.get(&p.network).is_some_and(|n| n.up) && parent.is_none_or(|parent| parent.up);
    Port {
        id: p.id.clone(),
        network: p.network.clone(),
        mac: p.mac.clone(),
        up: is_up,
        ips: ips(p),
        pairs: p.pairs.iter().filter(|a| is_mac(&a.mac)).map(|a| (a.mac.clone(), a.net)).collect(),
        security: p.security,
        groups: p.groups.clone(),
        dhcp_options: dhcp_options::encoded(&p.dhcp_options),
        egress_limit: qos::limit(all, p, false),
        ingress_limit: qos::limit(all, p, true),
        is_stateless: p.groups.first().and_then(|id| all.groups.get(id)).is_some_and(|g| !g.stateful),
        is_untagged: must_be_untagged(all, p),
        subport: p.subport().map(|(parent, vlan)| Subport { parent: parent.clone(), vlan }),
    }
}

/// `None`: the host does not know the physical network.
fn wire(host: &rows::Host, n: &rows::Network) -> Option<hostnet_core::plan::Wire> {
    Some(match &n.wire {
        Wire::Vxlan(number) => hostnet_core::plan::Wire::Vxlan(*number),
        Wire::Flat(name) => hostnet_core::plan::Wire::Bridge(host.bridges.get(name)?.clone()),
        Wire::Vlan(name, id) => hostnet_core::plan::Wire::Vlan(host.bridges.get(name)?.clone(), *id),
        Wire::Local => hostnet_core::plan::Wire::Local,
    })
}

/// The ports that tunnels lead to, each with the name of its host. One that moves is there twice.
pub fn remotes(state: &State, network: &str) -> Vec<(String, Remote)> {
    let all = &state.network;
    if !all.networks.get(network).is_some_and(|n| matches!(n.wire, Wire::Vxlan(_))) {
        return Vec::new();
    }

    let remote = |(p, host): (&rows::Port, &String)| {
        Some((host.clone(), Remote { mac: p.mac.clone(), ips: ips(p), host: all.hosts.get(host)?.address }))
    };
    let ports = all.ports.by(PortsBy::Network(network)).filter(|p| is_mac(&p.mac));
    ports.flat_map(|p| p.hosts().map(move |host| (p, host))).filter_map(remote).collect()
}

/// A network of the host's [`outline`].
pub fn network(state: &State, host: &str, id: &str, remotes: &[(String, Remote)]) -> Network {
    let all = &state.network;
    let carried = all.hosts.get(host).zip(all.networks.get(id)).and_then(|(h, n)| Some((n, wire(h, n)?)));
    let (n, wire) = carried.expect("an outline has only networks that its host can carry");
    Network {
        id: n.id.clone(),
        mtu: n.mtu,
        wire,
        subnets: all.subnets.by(SubnetsBy::Network(id)).map(|s| subnet(all, s)).collect(),
        remote: remotes.iter().filter(|(on, _)| on != host).map(|(_, port)| port.clone()).collect(),
        domain: (!n.dns_domain.is_empty()).then(|| dns::domain(n).to_owned()),
        names: names(all, id),
    }
}

/// The addresses of a network's host names.
fn names(all: &Tables, network: &str) -> BTreeMap<String, Vec<IpAddr>> {
    let mut names = BTreeMap::<String, Vec<IpAddr>>::new();
    for p in all.ports.by(PortsBy::Named(network)) {
        names.entry(p.hostname().unwrap_or_default().to_owned()).or_default().extend(ips(p));
    }
    names
}

fn subnet(all: &Tables, s: &rows::Subnet) -> Subnet {
    // (Guests are told of a router when there is one.)
    let router = s
        .gateway
        .filter(|_| s.is_v6())
        .and_then(|g| all.ports.by(PortsBy::Ip(&s.network, g)).find(|p| p.owner == INTERFACE));
    let announce = router.zip(s.ra_mode).map(|(p, mode)| Announce {
        mac: p.mac.clone(),
        auto: mode != Mode::Stateful,
        other: mode != Mode::Slaac,
        managed: mode == Mode::Stateful,
    });

    let is_served =
        s.dhcp && (!s.is_v6() || matches!(s.address_mode, Some(Mode::Stateful | Mode::Stateless)));
    Subnet {
        cidr: s.cidr,
        gateway: s.gateway,
        dhcp: is_served,
        announce,
        dns: s.dns.clone(),
        host_routes: host_routes(&s.host_routes),
    }
}

/// The addresses in a group.
pub fn members(state: &State, group: &str) -> Vec<IpAddr> {
    let ips: BTreeSet<IpAddr> = state.network.ports.by(PortsBy::Group(group)).flat_map(member_ips).collect();
    ips.into_iter().collect()
}

/// As much of a group as a host needs.
pub fn group(state: &State, group: &GroupUse, members: impl FnOnce() -> Vec<IpAddr>) -> Group {
    let rule = |r: &rows::GroupRule| Rule {
        ingress: r.ingress,
        is_v6: r.is_v6,
        // Neutron's API reference: 0 means all protocols.
        protocol: r.protocol.as_deref().and_then(protocol_number).filter(|number| *number != 0),
        min: r.min,
        max: r.max,
        prefix: r.prefix.map(|p| p.trunc()),
        remote: r.remote.clone(),
    };

    Group {
        id: group.id.clone(),
        rules: if group.needs_rules {
            rules(&state.network, &group.id).map(rule).collect()
        } else {
            Vec::new()
        },
        members: if group.needs_members { members() } else { Vec::new() },
    }
}

fn router_interface(all: &Tables, p: &rows::Port) -> RouterInterface {
    let ip = |f: &rows::Fixed| {
        let length = all.subnets.get(&f.subnet)?.cidr.prefix_len();
        IpNet::new(f.address, length).ok()
    };
    RouterInterface {
        port: p.id.clone(),
        network: p.network.clone(),
        mac: p.mac.clone(),
        ips: p.ips.iter().filter_map(ip).collect(),
    }
}

fn forwarding(f: &rows::PortForwarding) -> Forwarding {
    const TCP: u8 = 6;
    const UDP: u8 = 17;
    Forwarding { protocol: if f.is_udp { UDP } else { TCP }, external: f.external, internal: f.internal }
}

/// A disabled port is left out, so nothing passes it.
fn router(all: &Tables, r: &rows::Router) -> Router {
    let gateway = r.gateway.as_ref().and_then(|g| {
        let p = all.ports.get(&g.port).filter(|p| p.up)?;
        let via = p.ips.iter().filter_map(|f| all.subnets.get(&f.subnet)?.gateway).collect();
        Some(Gateway { interface: router_interface(all, p), via, snat: g.snat })
    });

    let floating = all.floating.by(FloatingBy::Router(&r.id));
    Router {
        id: r.id.clone(),
        interfaces: routers::interfaces(all, &r.id)
            .filter(|p| p.up && is_mac(&p.mac))
            .map(|p| router_interface(all, p))
            .collect(),
        gateway,
        routes: host_routes(&r.routes),
        floating: floating.filter_map(|f| Some((f.address, f.target.as_ref()?.fixed))).collect(),
        forwardings: all.forwardings.by(ForwardingsBy::Router(&r.id)).map(forwarding).collect(),
    }
}
