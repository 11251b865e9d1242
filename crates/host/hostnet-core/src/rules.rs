//! [`rules`]: the filters of a host's guests, as chains for each port and each group.
//!
//! Invariants: a guest sends as nobody else (MAC addresses, IP addresses, ARP, neighbour discovery),
//! announces no router and answers no DHCP. A packet that no rule of its groups allows is dropped, both
//! ways. A port that the plan does not know has no rules here, and no device either: devices come after the
//! rules, and go before. What differs between ports is in their own chains, or in elements of named sets: see
//! [`crate::delta`].

use crate::kernel_objects::SERVICES_MAC;
use crate::marks::{self, FROM, GUEST, HOOKS, Side, TO};
use crate::plan::{Plan, Port, Rule, Subnet};
use crate::table::{Set, Table, hook};
use crate::{mac, names};
use core::net::{IpAddr, Ipv6Addr};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};

/// Neighbour discovery and what tells routers of groups: it is never filtered, but for lies.
const NEIGHBOURS: [&str; 6] = [
    "nd-neighbor-solicit",
    "nd-neighbor-advert",
    "nd-router-solicit",
    "mld-listener-report",
    "mld2-listener-report",
    "mld-listener-done",
];

/// The EtherType of reverse ARP.
const RARP: &str = "0x8035";
/// Those of 802.1Q and 802.1ad.
const TAGS: [&str; 2] = ["0x8100", "0x88a8"];

/// Matches a guest's requests for its metadata.
const METADATA: &str = "iifname @taps ip daddr 169.254.169.254";
/// A port's filter lets DHCP pass without a source address, which is for broadcasts only.
const UNICAST_DHCP: &str =
    "iifname @taps udp sport 68 udp dport 67 ip saddr 0.0.0.0 ip daddr != 255.255.255.255";

/// A chain's name: `from-` and the beginning of the port's id.
fn chain(what: &str, id: &str) -> String {
    format!("{what}-{}", id.get(..11).unwrap_or(id))
}

/// Adds the chains of all groups and ports.
pub fn rules(table: &mut Table, plan: &Plan) {
    let known: BTreeSet<&String> = plan.groups.iter().map(|g| &g.id).collect();
    for g in &plan.groups {
        for (name, kind, is_v6) in [("members4", "ipv4_addr", false), ("members6", "ipv6_addr", true)] {
            table.set(
                chain(name, &g.id),
                Set::of(kind).with(g.members.iter().filter(|a| a.is_ipv6() == is_v6)),
            );
        }

        for (name, ingress) in [("in", true), ("out", false)] {
            let rules = g.rules.iter().filter(|r| r.ingress == ingress);
            // One whose other side nobody knows allows nothing.
            let rules = rules.filter(|r| r.remote.as_ref().is_none_or(|id| known.contains(id)));
            table.chain(chain(name, &g.id), rules.map(allowed));
        }
    }

    for p in &plan.ports {
        let tags = TAGS.iter().filter(|_| p.is_untagged).map(|tag| format!("ether type {tag} drop"));
        let [from, to] = match (p.up, p.security) {
            (false, _) => ["drop"; 2].map(|verdict| vec![verdict.to_owned()]),
            (true, false) => ["accept"; 2].map(|verdict| vec![verdict.to_owned()]),
            (true, true) => {
                table.chain(chain("sent", &p.id), sent(p));
                [from(p), by_groups(p, TO, "in")]
            }
        };
        table.chain(chain("from", &p.id), tags.clone().chain(from));
        table.chain(chain("to", &p.id), tags.chain(to));
    }

    if !plan.ports.is_empty() {
        common(table);
        hooks(table, plan);
        services(table, plan);
    }
}

/// What holds for all filtered ports, whatever their groups say.
fn common(table: &mut Table) {
    let neighbours = NEIGHBOURS.join(", ");
    let from = [
        "icmpv6 type { nd-router-advert, nd-redirect } drop".to_owned(),
        "udp sport { 67, 547 } drop".to_owned(),
        format!("icmpv6 type {{ {neighbours} }} accept"),
        "udp sport 68 udp dport 67 accept".to_owned(),
        "udp sport 546 udp dport 547 accept".to_owned(),
        format!("ether daddr {SERVICES_MAC} accept"),
    ];

    let to = [
        "ether type arp accept".to_owned(),
        format!("ether saddr {SERVICES_MAC} accept"),
        format!("icmpv6 type {{ {neighbours}, nd-router-advert, mld-listener-query }} accept"),
    ];

    for (side, lines) in [(FROM, &from[..]), (TO, &to[..])] {
        let replies = [format!("{} accept", marks::any(side.reply)), marks::set(side.by_rule)];
        table.chain(format!("common-{}", side.name), lines.iter().cloned().chain(replies));
    }
}

/// Where packets come into the chains of their ports.
fn hooks(table: &mut Table, plan: &Plan) {
    table.set("taps", Set::devices(plan.ports.iter().map(|p| names::tap(&p.id))));
    for Side { name, .. } in [FROM, TO] {
        table.set(name, Set::jumps(plan.ports.iter().map(|p| (names::tap(&p.id), chain(name, &p.id)))));
    }

    for at in HOOKS {
        for (name, priority, mark) in
            [("mark", -20, GUEST | FROM.unfiltered | TO.unfiltered), ("unmark", 20, 0)]
        {
            let lines =
                marks::sides(at).map(|side| format!("{} @taps meta mark set {mark:#010x}", side.device));
            table.chain(format!("{name}-{at}"), [hook(at, priority)].into_iter().chain(lines));
        }

        for side in marks::sides(at) {
            let name = side.name;
            let device = side.device;
            let lines = [
                // Not 0: that is the priority of `br_netfilter`, and Linux then skips other chains that have
                // it.
                hook(at, if side == FROM { 1 } else { 2 }),
                format!("{device} @taps meta mark set meta mark & {:#010x}", !side.unfiltered),
                format!("{device} vmap @{name}"),
                // A port's chain ends with a verdict. It returns only if another program has cut it short.
                format!("{device} @taps drop"),
            ];
            table.chain(format!("{name}-{at}"), lines);
        }
    }
}

/// The host's services get what is for them, whatever MAC address the guest has sent it to. Where they would
/// not answer, a guest's request goes on to the network, which may have a DHCP server or a router of its own.
fn services(table: &mut Table, plan: &Plan) {
    let mut matches = vec![METADATA.to_owned(), UNICAST_DHCP.to_owned()];

    let mut divert = |name: &str, what: &str, is_served: fn(&Subnet) -> bool| {
        let served = plan.networks.iter().filter(|n| n.subnets.iter().any(is_served));
        let served: BTreeSet<&String> = served.map(|n| &n.id).collect();
        let ports = plan.ports.iter().filter(|p| served.contains(&p.network));
        table.set(name, Set::devices(ports.map(|p| names::tap(&p.id))));
        matches.push(format!("iifname @{name} {what}"));
    };

    divert("with-dhcp4", "udp sport 68 udp dport 67", |s| s.dhcp && s.cidr.addr().is_ipv4());
    divert("with-dhcp6", "udp sport 546 udp dport 547", |s| s.dhcp && s.cidr.addr().is_ipv6());
    divert("with-router", "icmpv6 type nd-router-solicit", |s| s.announce.is_some());
    let lines = matches.into_iter().map(|what| format!("{what} ether daddr set {SERVICES_MAC}"));
    table.chain("services", [hook("prerouting", -300)].into_iter().chain(lines));
}

/// Adapts [`rules`] to a kernel that lets no rule rewrite a frame. The services then get only broadcasts and
/// what is sent to their own MAC address. Requests that must reach nobody else are dropped.
pub fn remove_rewrites(table: &mut Table) {
    if let Some(lines) = table.chains.get_mut("services") {
        // The first line is the hook.
        lines.truncate(1);
        lines.push(format!("{METADATA} ether daddr != {SERVICES_MAC} drop"));
        lines.push(format!("{UNICAST_DHCP} drop"));

        // A port's filter lets DHCP pass whatever its groups say, so it must not reach a router.
        for (requests, all_servers) in [
            ("@with-dhcp4 udp sport 68 udp dport 67", "ff:ff:ff:ff:ff:ff"),
            ("@with-dhcp6 udp sport 546 udp dport 547", "33:33:00:01:00:02"),
        ] {
            lines.push(format!("iifname {requests} ether daddr != {{ {SERVICES_MAC}, {all_servers} }} drop"));
        }
    }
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

/// A network as `nft` writes it: a single address has no length.
fn shown(net: &IpNet) -> String {
    if net.prefix_len() == net.max_prefix_len() { net.addr().to_string() } else { net.trunc().to_string() }
}

/// The filter of what a guest sends. Only IP packets from its own addresses go on, to [`sent`].
fn from(p: &Port) -> Vec<String> {
    let mut lines = Vec::new();
    let identities = identities(p);
    for (mac, nets) in &identities {
        // Before it has an address, a guest sends as `::`.
        for net in nets.iter().chain([&IpNet::from(IpAddr::V6(Ipv6Addr::UNSPECIFIED))]) {
            let ip = if net.addr().is_ipv6() { "ip6" } else { "ip" };
            let next = chain("sent", &p.id);
            lines.push(format!("ether saddr {mac} ether type {ip} {ip} saddr {} goto {next}", shown(net)));
        }
    }

    for (mac, nets) in &identities {
        for own in nets.iter().filter(|n| n.addr().is_ipv4()).map(shown).chain(["0.0.0.0".to_owned()]) {
            lines.push(format!(
                "ether saddr {mac} ether type arp arp saddr ether {mac} arp saddr ip {own} accept"
            ));
        }
        lines.push(format!(
            "ether saddr {mac} ether type ip ip saddr 0.0.0.0 udp sport 68 udp dport 67 accept"
        ));
    }

    // QEMU announces a guest that has migrated by RARP, so that bridges and switches learn its new location.
    lines.push(format!("ether saddr {} ether daddr ff:ff:ff:ff:ff:ff ether type {RARP} accept", p.mac));
    lines.push("drop".to_owned());
    lines
}

/// The filter of the packets that a guest sends from its own addresses.
fn sent(p: &Port) -> Vec<String> {
    let own = identities(p).into_values().flatten();
    let own: BTreeSet<_> =
        own.filter_map(|net| if let IpNet::V6(net) = net { Some(net) } else { None }).collect();
    let mut lines = Vec::new();

    // The target of an advertisement has no name in `nft`, and a whole network cannot be compared there.
    if own.iter().all(|net| net.prefix_len() == 128) {
        let advertises =
            |target: u128| format!("icmpv6 type nd-neighbor-advert @th,64,128 {target:#034x} accept");
        lines.extend(own.iter().map(|net| advertises(net.addr().into())));
        lines.push("icmpv6 type nd-neighbor-advert drop".to_owned());
    }

    lines.extend(by_groups(p, FROM, "out"));
    lines
}

/// Lets the groups decide what the common rules leave open.
fn by_groups(p: &Port, side: Side, direction: &str) -> Vec<String> {
    let groups = p.groups.iter().map(|g| format!("jump {}", chain(direction, g)));
    [format!("jump common-{}", side.name)].into_iter().chain(groups).chain(["drop".to_owned()]).collect()
}

/// One rule of a group.
fn allowed(r: &Rule) -> String {
    let ip = if r.is_v6 { "ip6" } else { "ip" };
    let side = if r.ingress { "saddr" } else { "daddr" };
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
        let set = chain(if r.is_v6 { "members6" } else { "members4" }, g);
        words.push(format!("{ip} {side} @{set}"));
    }
    words.push("accept".to_owned());
    words.join(" ")
}
