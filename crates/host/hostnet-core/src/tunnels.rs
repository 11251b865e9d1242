//! Filters that leave the VXLAN tunnels to the cloud's hosts.
//!
//! VXLAN has no authentication, and Linux listens for it on all addresses. So the receiver checks both
//! addresses ([`receiver`]). A guest could pass that check, by a forged source or behind a host's own NAT, so
//! its packets are dropped where they enter a physical network ([`senders`]).

use crate::kernel_objects::VXLAN_PORT;
use crate::names;
use crate::plan::{Plan, Wire};
use crate::table::{Set, Table, hook};
use core::net::IpAddr;
use std::collections::BTreeSet;
use std::fmt::Display;

/// The name of the receiver's table.
pub fn table(tag: &str) -> String {
    format!("{tag}-tunnels")
}

/// An anonymous set, if there are items: `nft` has no empty one.
fn set(items: impl IntoIterator<Item = impl Display>) -> Option<String> {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    (!items.is_empty()).then(|| format!("{{ {} }}", items.join(", ")))
}

/// The hosts' addresses of one IP version. A cloud of release adac8ea names only those with remote ports.
fn hosts(plan: &Plan, is_v6: bool) -> impl Iterator<Item = IpAddr> {
    let remote = plan.networks.iter().flat_map(|n| &n.remote).map(|r| r.host);
    let all: BTreeSet<IpAddr> = plan.hosts.iter().copied().chain(plan.address).chain(remote).collect();
    all.into_iter().filter(move |address| address.is_ipv6() == is_v6)
}

/// The text of a table that takes this plan's VXLAN networks only from hosts, and only at the tunnel's
/// address. Other VXLAN networks on the host are left alone.
pub fn receiver(tag: &str, plan: &Plan) -> String {
    let table = table(tag);
    let text = format!("table inet {table}\ndelete table inet {table}\n");
    let vnis =
        plan.networks.iter().filter_map(|n| if let Wire::Vxlan(vni) = n.wire { Some(vni) } else { None });
    let Some((local, vnis)) = plan.address.zip(set(vnis.collect::<BTreeSet<u32>>())) else { return text };
    let ip = if local.is_ipv6() { "ip6" } else { "ip" };
    let hosts = set(hosts(plan, local.is_ipv6())).unwrap_or_default();

    // The VNI lies four bytes behind the UDP header.
    format!(
        "{text}table inet {table} {{\nchain input {{\ntype filter hook input priority -10; policy accept;\n\
         udp dport {VXLAN_PORT} {ip} daddr {local} {ip} saddr {hosts} accept\n\
         udp dport {VXLAN_PORT} @th,96,24 {vnis} drop\n}}\n}}\n"
    )
}

/// A chain for the table of [`crate::rules`]: no guest, router or balancer sends VXLAN to a host. It sees
/// packets after NAT. Tenants' own tunnels to other addresses pass.
pub fn senders(table: &mut Table, plan: &Plan) {
    let physical = plan.networks.iter().filter(|n| matches!(n.wire, Wire::Bridge(_) | Wire::Vlan(..)));
    let physical: BTreeSet<&String> = physical.map(|n| &n.id).collect();
    let taps = plan.ports.iter().filter(|p| physical.contains(&p.network)).map(|p| names::tap(&p.id));

    let interfaces =
        plan.routers.iter().flat_map(|r| r.interfaces.iter().chain(r.gateway.as_ref().map(|e| &e.interface)));
    let interfaces =
        interfaces.filter(|l| physical.contains(&l.network)).map(|l| names::router_veth(&l.port));
    if physical.is_empty() {
        return;
    }

    table.set("physical", Set::devices(taps.chain(interfaces)));
    let mut lines = vec![hook("prerouting", -290)];
    for (ip, kind, is_v6) in [("ip", "ipv4_addr", false), ("ip6", "ipv6_addr", true)] {
        table.set(format!("hosts-{ip}"), Set::of(kind).with(hosts(plan, is_v6)));
        // Balancers are in no plan that comes here, so their veths go by their names.
        let balancers =
            [true, false].map(|is_isolated| format!("\"{}*\"", names::balancer_veth("", is_isolated)));
        for devices in ["@physical".to_owned()].into_iter().chain(balancers) {
            lines.push(format!("udp dport {VXLAN_PORT} iifname {devices} {ip} daddr @hosts-{ip} drop"));
        }
    }

    table.chain("tunnels", lines);
}
