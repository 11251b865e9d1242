//! The interfaces and routes of a balancer's namespace, as lines for `ip -force -batch`.
//!
//! They are no [`KernelObject`](crate::kernel_objects::KernelObject)s: those are compared with the kernel as
//! a whole, at a cost that grows with the host's namespaces. Here each line may be repeated, and nothing is
//! read.

use super::{Balancer, Interface};
use crate::plan::Plan;
use crate::{kernel_objects, names};
use core::net::IpAddr;
use std::fmt::Write;

/// The mark of replies to clients, and the table of routes for them.
pub(super) const REPLY: u32 = 1;

/// An interface, with its devices on the host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    pub interface: Interface,
    /// The host's end.
    pub outer: String,
    /// The balancer's end.
    pub inner: String,
    /// The bridge of its network.
    pub bridge: String,
    /// The longest packet.
    pub mtu: u32,
}

/// `None`: the host lacks one of the networks.
pub fn links(plan: &Plan, balancer: &Balancer) -> Option<Vec<Link>> {
    let link = |interface: &Interface| {
        let endpoint = &interface.endpoint;
        let network = plan.networks.iter().find(|n| n.id == endpoint.network)?;
        let bridge = kernel_objects::bridge_of(network);
        let outer = names::balancer_veth(&endpoint.port, bridge == names::bridge(&network.id));
        let inner = names::router_inner_veth(&endpoint.port);
        Some(Link { interface: interface.clone(), outer, inner, bridge, mtu: network.mtu })
    };
    balancer.interfaces.iter().map(link).collect()
}

/// The lines for the host. `present` has the namespace's devices.
pub fn outer(netns: &str, links: &[Link], present: &[String]) -> String {
    let mut t = String::new();
    for Link { interface, outer, inner, bridge, mtu } in links {
        if !present.contains(inner) {
            let own = names::host_mac(outer);
            let mac = &interface.endpoint.mac;
            let peer = format!("peer name {inner} address {mac} netns {netns}");
            let _ = writeln!(t, "link add name {outer} address {own} type veth {peer}");
            let _ = writeln!(t, "link set dev {outer} addrgenmode none");
        }
        let _ = writeln!(t, "link set dev {outer} mtu {mtu} master {bridge} up");
    }

    t
}

/// The lines for the namespace, for the family of addresses that `ip` is started with.
pub fn inner(links: &[Link], is_v6: bool) -> String {
    let mut t = "link set dev lo up\nroute flush table all proto static\n".to_owned();
    for (number, Link { interface, inner, mtu, .. }) in links.iter().enumerate() {
        let is_of_family = |address: IpAddr| address.is_ipv6() == is_v6;
        let _ = writeln!(t, "link set dev {inner} mtu {mtu} up");
        for address in interface.endpoint.ips.iter().filter(|net| is_of_family(net.addr())) {
            let _ = writeln!(t, "address replace {address} dev {inner}{}", if is_v6 { " nodad" } else { "" });
            let routes = || interface.routes.iter().filter(|route| is_of_family(route.via));
            let mut route = |to: String, table: &str| {
                let _ = writeln!(t, "route replace {to} dev {inner} proto static{table}");
            };
            routes().for_each(|r| route(format!("{} via {} onlink", r.to.trunc(), r.via), ""));

            // A client in a members' subnet comes through the router, which must see the replies, too.
            if number == 0 && links.len() > 1 {
                let table = format!(" table {REPLY}");
                route(address.trunc().to_string(), &table);
                routes().for_each(|r| route(format!("{} via {} onlink", r.to.trunc(), r.via), &table));
                let _ = writeln!(t, "rule flush pref 1\nrule add pref 1 fwmark {REPLY}{table}");
                let _ = writeln!(t, "rule add pref 1 from {}{table}", address.addr());
            }
        }

        // Setting a MAC address makes the kernel announce the device's addresses.
        let _ = writeln!(t, "link set dev {inner} address {}", interface.endpoint.mac);
    }

    t
}
