//! [`rules`]: the filters of a host's guests, as one table that takes the old one's place in one step.
//!
//! Invariants: a guest sends as nobody else (MAC addresses, IP addresses, ARP, neighbour discovery),
//! announces no router and answers no DHCP. A packet that no rule of its groups allows is dropped, both
//! ways. A port that the plan does not know has no rules here, and no device either: devices come after the
//! rules, and go before.

use crate::marks::{self, FROM, GUEST, HOOKS, TO};
use crate::plan::{Group, Plan, Port, Rule, Subnet};
use crate::things::SERVICES_MAC;
use crate::{mac, names};
use core::net::{IpAddr, Ipv6Addr};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Display, Write};

/// Neighbour discovery and what tells routers of groups: it is never filtered, but for lies.
const NEIGHBOURS: &str = "nd-neighbor-solicit, nd-neighbor-advert, nd-router-solicit, mld-listener-report, mld2-listener-report, mld-listener-done";

/// The EtherType of reverse ARP.
const RARP: &str = "0x8035";

fn joined(items: impl IntoIterator<Item = impl Display>) -> String {
    let items: Vec<String> = items.into_iter().map(|i| i.to_string()).collect();
    items.join(", ")
}
/// A chain's name: `from-` and the beginning of the port's id.
fn chain(what: &str, id: &str) -> String {
    format!("{what}-{}", id.get(..11).unwrap_or(id))
}

/// The table's text for `nft`.
pub fn rules(tag: &str, plan: &Plan) -> String {
    let mut t = String::new();
    let mut line = |text: &str| {
        let _ = writeln!(t, "{text}");
    };
    line(&format!("table bridge {tag}\ndelete table bridge {tag}\ntable bridge {tag} {{"));
    for g in &plan.groups {
        for (v, kind) in [("4", "ipv4_addr"), ("6", "ipv6_addr")] {
            let members = g.members.iter().filter(|a| a.is_ipv6() == (v == "6"));
            let members = joined(members);
            line(&format!("set {} {{\ntype {kind}", chain(&format!("members{v}"), &g.id)));
            if !members.is_empty() {
                line(&format!("elements = {{ {members} }}"));
            }
            line("}");
        }
    }
    for g in &plan.groups {
        for ingress in [true, false] {
            line(&format!("chain {} {{", chain(if ingress { "in" } else { "out" }, &g.id)));
            g.rules.iter().filter(|r| r.ingress == ingress).for_each(|r| line(&allowed(plan, r)));
            line("}");
        }
    }
    for p in &plan.ports {
        line(&format!("chain {} {{", chain("from", &p.id)));
        from(p).iter().for_each(|l| line(l));
        line(&format!("}}\nchain {} {{", chain("to", &p.id)));
        to(p).iter().for_each(|l| line(l));
        line("}");
    }
    if !plan.ports.is_empty() {
        line(hooks(plan).trim_end());
    }
    line("}");
    t
}

/// Where packets come into the chains of their ports.
fn hooks(plan: &Plan) -> String {
    let each = |value: &dyn Fn(&Port) -> String| {
        joined(plan.ports.iter().map(|p| format!("\"{}\" : {}", names::tap(&p.id), value(p))))
    };
    let taps = joined(plan.ports.iter().map(|p| format!("\"{}\"", names::tap(&p.id))));
    let mut t = String::new();
    let mut line = |text: String| {
        let _ = writeln!(t, "{text}");
    };
    line(format!("set taps {{\ntype ifname\nelements = {{ {taps} }}\n}}"));
    let chains = each(&|p| format!("jump {}", chain("from", &p.id)));
    line(format!("map from {{\ntype ifname : verdict\nelements = {{ {chains} }}\n}}"));
    let chains = each(&|p| format!("jump {}", chain("to", &p.id)));
    line(format!("map to {{\ntype ifname : verdict\nelements = {{ {chains} }}\n}}"));
    for hook in HOOKS {
        let head = |name: &str, priority: i32| {
            format!("chain {name}-{hook} {{\ntype filter hook {hook} priority {priority}; policy accept;")
        };
        for (name, priority, mark) in
            [("mark", -20, GUEST | FROM.unfiltered | TO.unfiltered), ("unmark", 20, 0)]
        {
            line(head(name, priority));
            marks::sides(hook)
                .for_each(|side| line(format!("{} @taps meta mark set {mark:#010x}", side.device)));
            line("}".to_owned());
        }
        for side in marks::sides(hook) {
            let (name, device) = (side.name, side.device);
            // Not 0: that is the priority of `br_netfilter`, and Linux then skips other chains that have it.
            line(head(name, if side == FROM { 1 } else { 2 }));
            line(format!("{device} @taps meta mark set meta mark & {:#010x}", !side.unfiltered));
            // A port's chain ends with a verdict. It returns only if another program has cut it short.
            line(format!("{device} vmap @{name}\n{device} @taps drop\n}}"));
        }
    }
    // The host's own services get what is for them, whatever MAC address the guest has sent it to.
    line("chain services {\ntype filter hook prerouting priority -300; policy accept;".to_owned());
    diversions(plan).into_iter().for_each(|what| line(format!("{what} ether daddr set {SERVICES_MAC}")));
    line("}".to_owned());
    t
}

/// Matches the packets that are for the host's services. Where the services would not answer, a guest's
/// request goes on to the network, which may have a DHCP server or a router of its own.
fn diversions(plan: &Plan) -> Vec<String> {
    let mut matches = vec![
        "iifname @taps ip daddr 169.254.169.254".to_owned(),
        // A port's filter lets DHCP pass without a source address, which is for broadcasts only.
        "iifname @taps udp sport 68 udp dport 67 ip saddr 0.0.0.0 ip daddr != 255.255.255.255".to_owned(),
    ];
    let mut divert = |what: &str, is_served: fn(&Subnet) -> bool| {
        let served = plan.networks.iter().filter(|n| n.subnets.iter().any(is_served));
        let served: BTreeSet<&String> = served.map(|n| &n.id).collect();
        let ports = plan.ports.iter().filter(|p| served.contains(&p.network));
        let taps = joined(ports.map(|p| format!("\"{}\"", names::tap(&p.id))));
        if !taps.is_empty() {
            matches.push(format!("iifname {{ {taps} }} {what}"));
        }
    };
    divert("udp sport 68 udp dport 67", |s| s.dhcp && s.cidr.addr().is_ipv4());
    divert("udp sport 546 udp dport 547", |s| s.dhcp && s.cidr.addr().is_ipv6());
    divert("icmpv6 type nd-router-solicit", |s| s.announce.is_some());
    matches
}

/// MAC addresses that a port may send as, each with its IP addresses.
fn identities(p: &Port) -> BTreeMap<&str, BTreeSet<IpNet>> {
    let mut all: BTreeMap<&str, BTreeSet<IpNet>> = BTreeMap::new();
    all.entry(&p.mac).or_default().extend(p.ips.iter().map(|a| IpNet::from(*a)));
    for (mac, net) in &p.pairs {
        all.entry(mac).or_default().insert(*net);
    }
    for (mac, nets) in &mut all {
        nets.extend(mac::bytes(mac).map(|m| IpNet::from(IpAddr::V6(mac::link_local(m)))));
    }
    all
}
/// Without those that another one covers: Linux refuses a set of pairs whose ranges overlap.
fn disjoint(nets: &[IpNet]) -> impl Iterator<Item = &IpNet> {
    let covers = |i: usize, j: usize| nets[i].contains(&nets[j]) && (i < j || !nets[j].contains(&nets[i]));
    (0..nets.len()).filter(move |j| !(0..nets.len()).any(|i| covers(i, *j))).map(|j| &nets[j])
}
/// A network as `nft` writes it: a single address has no length.
fn shown(net: &IpNet) -> String {
    if net.prefix_len() == net.max_prefix_len() { net.addr().to_string() } else { net.trunc().to_string() }
}

/// The filter of packets that a guest sends.
fn from(p: &Port) -> Vec<String> {
    if !p.up {
        return vec!["drop".to_owned()];
    }
    if !p.security {
        return vec!["accept".to_owned()];
    }
    let identities = identities(p);
    let mut lines = Vec::new();
    for (mac, nets) in &identities {
        let own = nets.iter().filter(|n| n.addr().is_ipv4()).map(shown);
        let own = joined(["0.0.0.0".to_owned()].into_iter().chain(own));
        lines.push(format!("ether saddr {mac} arp saddr ether {mac} arp saddr ip {{ {own} }} accept"));
    }
    // QEMU announces a guest that has migrated by RARP, so that bridges and switches learn its new place.
    lines.push(format!("ether saddr {} ether daddr ff:ff:ff:ff:ff:ff ether type {RARP} accept", p.mac));
    // (Not ARP any more: that is accepted, or it lies.)
    lines.push("ether type != { ip, ip6 } drop".to_owned());
    let macs = joined(identities.keys());
    lines.push(format!("ether saddr != {{ {macs} }} drop"));
    lines.push("udp sport 68 udp dport 67 ip saddr 0.0.0.0 accept".to_owned());
    for (ip, is_v6) in [("ip", false), ("ip6", true)] {
        let pairs = identities.iter().flat_map(|(mac, nets)| {
            // Before it has an address, a guest sends as `::`.
            let nets = nets.iter().copied().chain([IpNet::from(IpAddr::V6(Ipv6Addr::UNSPECIFIED))]);
            let nets: Vec<IpNet> = nets.filter(|n| n.addr().is_ipv6() == is_v6).collect();
            disjoint(&nets).map(|n| format!("{mac} . {}", shown(n))).collect::<Vec<_>>()
        });
        let pairs: Vec<String> = pairs.collect();
        lines.push(match pairs.is_empty() {
            true => format!("ether type {ip} drop"),
            false => format!("ether type {ip} ether saddr . {ip} saddr != {{ {} }} drop", joined(pairs)),
        });
    }
    let v6 = || identities.values().flatten().filter(|n| n.addr().is_ipv6());
    // (The target of an advertisement has no name in `nft`; a whole network cannot be compared there.)
    if v6().all(|n| n.prefix_len() == 128) {
        let targets = v6().filter_map(|n| match n.addr() {
            IpAddr::V6(a) => Some(format!("{:#034x}", u128::from(a))),
            IpAddr::V4(_) => None,
        });
        let targets: BTreeSet<String> = targets.collect();
        lines.push(format!("icmpv6 type nd-neighbor-advert @th,64,128 != {{ {} }} drop", joined(targets)));
    }
    lines.push("icmpv6 type { nd-router-advert, nd-redirect } drop".to_owned());
    lines.push("udp sport { 67, 547 } drop".to_owned());
    lines.push(format!("icmpv6 type {{ {NEIGHBOURS} }} accept"));
    lines.push("udp sport 68 udp dport 67 accept\nudp sport 546 udp dport 547 accept".to_owned());
    lines.push(format!("ether daddr {SERVICES_MAC} accept"));
    lines.push(format!("{} accept", marks::any(FROM.reply)));
    lines.push(marks::set(FROM.by_rule));
    lines.extend(p.groups.iter().map(|g| format!("jump {}", chain("out", g))));
    lines.push("drop".to_owned());
    lines
}

/// The filter of packets that a guest gets.
fn to(p: &Port) -> Vec<String> {
    if !p.up {
        return vec!["drop".to_owned()];
    }
    if !p.security {
        return vec!["accept".to_owned()];
    }
    let mut lines = vec![
        "ether type arp accept".to_owned(),
        format!("ether saddr {SERVICES_MAC} accept"),
        format!("icmpv6 type {{ {NEIGHBOURS}, nd-router-advert, mld-listener-query }} accept"),
        format!("{} accept", marks::any(TO.reply)),
        marks::set(TO.by_rule),
    ];
    lines.extend(p.groups.iter().map(|g| format!("jump {}", chain("in", g))));
    lines.push("drop".to_owned());
    lines
}

/// One rule of a group. One whose other side nobody knows allows nothing.
fn allowed(plan: &Plan, r: &Rule) -> String {
    let (ip, side) = (if r.is_v6 { "ip6" } else { "ip" }, if r.ingress { "saddr" } else { "daddr" });
    let mut words = vec![format!("ether type {ip}")];
    // (Clients write `icmp` for both.)
    let protocol = r.protocol.map(|p| if r.is_v6 && p == 1 { 58 } else { p });
    match (protocol, r.min, r.max) {
        (Some(p @ (1 | 58)), kind, code) => {
            let icmp = if p == 1 { "icmp" } else { "icmpv6" };
            words.push(format!("meta l4proto {p}"));
            words.extend(kind.map(|k| format!("{icmp} type {k}")));
            words.extend(code.map(|c| format!("{icmp} code {c}")));
        }
        (Some(p), Some(min), Some(max)) => words.push(format!("meta l4proto {p} th dport {min}-{max}")),
        (Some(p), ..) => words.push(format!("meta l4proto {p}")),
        (None, ..) => {}
    }
    words.extend(r.prefix.map(|n| format!("{ip} {side} {}", shown(&n))));
    if let Some(g) = &r.remote {
        if !plan.groups.iter().any(|known: &Group| known.id == *g) {
            return "# a group that is not there".to_owned();
        }
        let set = chain(if r.is_v6 { "members6" } else { "members4" }, g);
        words.push(format!("{ip} {side} @{set}"));
    }
    words.push("accept".to_owned());
    words.join(" ")
}
