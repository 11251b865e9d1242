//! [`plan`]: what one host shall have, out of the tables. A host learns of what it carries, and of nothing
//! else.

use crate::groups::rules;
use crate::routers::{self, INTERFACE};
use crate::rule_match::protocol_number;
use cloud_state::network::{FloatingBy, Mode, PortsBy, RoutersBy, SubnetsBy, Tables, Wire};
use cloud_state::{State, network as rows};
use core::net::IpAddr;
use hostnet_core::Plan;
use hostnet_core::plan::{Announce, Exit, Group, Leg, Network, Port, Remote, Router, Rule, Subnet, Way};
use ipnet::IpNet;
use levels::CloudLevel;
use std::collections::BTreeSet;

/// See the module's documentation.
pub fn plan(state: &State, host: &str) -> Plan {
    let all = &state.network;
    let Some(this) = all.hosts.get(host) else { return Plan::default() };
    let here: Vec<&rows::Port> = all.ports.by(PortsBy::Host(host)).filter(|p| is_mac(&p.mac)).collect();
    let routers: Vec<&rows::Router> = all.routers.by(RoutersBy::Host(host)).filter(|r| r.up).collect();
    let is_leg = |p: &rows::Port| p.is_own() && routers.iter().any(|r| r.id == p.device);
    let ids: BTreeSet<&str> =
        here.iter().filter(|p| !p.is_own() || is_leg(p)).map(|p| p.network.as_str()).collect();
    let ports: Vec<Port> = here.iter().filter(|p| !p.is_own()).map(|p| port(all, p)).collect();
    Plan {
        address: Some(this.address),
        // An agent of level 1 swallows the ARP replies that a flooding host waits for.
        flooding: state.level() >= CloudLevel::V2,
        hosts: all.hosts.iter().map(|h| h.address).collect(),
        networks: ids.iter().filter_map(|id| network(all, this, all.networks.get(id)?)).collect(),
        groups: groups(all, &ports),
        routers: routers.iter().map(|r| router(all, r)).collect(),
        ports,
        // Compute knows the servers' cards, and fills this in.
        multi_queue: Vec::new(),
    }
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
fn ways(ways: &[rows::Way]) -> Vec<Way> {
    ways.iter().map(|w| Way { to: w.destination, via: w.nexthop }).collect()
}

fn port(all: &Tables, p: &rows::Port) -> Port {
    let is_up = p.up && all.networks.get(&p.network).is_some_and(|n| n.up);
    Port {
        id: p.id.clone(),
        network: p.network.clone(),
        mac: p.mac.clone(),
        up: is_up,
        ips: ips(p),
        pairs: p.pairs.iter().filter(|a| is_mac(&a.mac)).map(|a| (a.mac.clone(), a.net)).collect(),
        security: p.security,
        groups: p.groups.clone(),
    }
}

/// `None`: the host does not know the physical network.
fn network(all: &Tables, host: &rows::Host, n: &rows::Network) -> Option<Network> {
    let wire = match &n.wire {
        Wire::Vxlan(number) => hostnet_core::plan::Wire::Vxlan(*number),
        Wire::Flat(name) => hostnet_core::plan::Wire::Bridge(host.bridges.get(name)?.clone()),
        Wire::Local => hostnet_core::plan::Wire::Local,
    };
    let elsewhere = all.ports.by(PortsBy::Network(&n.id)).filter(|p| p.host != host.name && is_mac(&p.mac));
    let remote = |p: &rows::Port| {
        Some(Remote { mac: p.mac.clone(), ips: ips(p), host: all.hosts.get(&p.host)?.address })
    };
    let is_vxlan = matches!(n.wire, Wire::Vxlan(_));
    Some(Network {
        id: n.id.clone(),
        mtu: n.mtu,
        wire,
        subnets: all.subnets.by(SubnetsBy::Network(&n.id)).map(|s| subnet(all, s)).collect(),
        remote: elsewhere.filter(|_| is_vxlan).filter_map(remote).collect(),
    })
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
        ways: ways(&s.ways),
    }
}

/// The groups of these ports, and those that their rules name; only of the latter it matters who is in them.
fn groups(all: &Tables, ports: &[Port]) -> Vec<Group> {
    let own: BTreeSet<&String> = ports.iter().flat_map(|p| &p.groups).collect();
    let named: BTreeSet<&String> =
        own.iter().flat_map(|g| rules(all, g)).filter_map(|r| r.remote.as_ref()).collect();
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
    let members = |g: &String| {
        let ips = all.ports.by(PortsBy::Group(g)).flat_map(member_ips).collect::<BTreeSet<IpAddr>>();
        ips.into_iter().collect()
    };
    let group = |g: &String| Group {
        id: g.clone(),
        rules: if own.contains(g) { rules(all, g).map(rule).collect() } else { Vec::new() },
        members: if named.contains(g) { members(g) } else { Vec::new() },
    };
    own.union(&named).map(|g| group(g)).collect()
}

fn leg(all: &Tables, p: &rows::Port) -> Leg {
    let ip = |f: &rows::Fixed| {
        let length = all.subnets.get(&f.subnet)?.cidr.prefix_len();
        IpNet::new(f.address, length).ok()
    };
    Leg {
        port: p.id.clone(),
        network: p.network.clone(),
        mac: p.mac.clone(),
        ips: p.ips.iter().filter_map(ip).collect(),
    }
}

fn router(all: &Tables, r: &rows::Router) -> Router {
    let exit = r.gateway.as_ref().and_then(|g| {
        let p = all.ports.get(&g.port)?;
        let via = p.ips.iter().filter_map(|f| all.subnets.get(&f.subnet)?.gateway).collect();
        Some(Exit { leg: leg(all, p), via, snat: g.snat })
    });
    let floating = all.floating.by(FloatingBy::Router(&r.id));
    Router {
        id: r.id.clone(),
        legs: routers::interfaces(all, &r.id).filter(|p| is_mac(&p.mac)).map(|p| leg(all, p)).collect(),
        exit,
        ways: ways(&r.ways),
        floating: floating.filter_map(|f| Some((f.address, f.target.as_ref()?.fixed))).collect(),
    }
}
