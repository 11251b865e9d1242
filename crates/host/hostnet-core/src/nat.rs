//! [`nat`]: what a router changes in addresses, and whom it lets in.

use crate::names;
use crate::plan::{Forwarding, Router};
use core::net::IpAddr;
use std::collections::BTreeMap;
use std::fmt::Write;

fn map(pairs: impl Iterator<Item = (IpAddr, IpAddr)>) -> Option<String> {
    // Two interfaces of a router can come to have the same addresses, and `nft` refuses a repeated key.
    let pairs: BTreeMap<IpAddr, IpAddr> = pairs.collect();
    let pairs: Vec<String> = pairs.iter().map(|(a, b)| format!("{a} : {b}")).collect();
    (!pairs.is_empty()).then(|| pairs.join(", "))
}

/// The text for `nft` in the router's namespace; it replaces the table that is there.
pub fn nat(tag: &str, r: &Router) -> String {
    let mut t = String::new();
    let mut line = |text: &str| {
        let _ = writeln!(t, "{text}");
    };
    line(&format!("table inet {tag}\ndelete table inet {tag}\ntable inet {tag} {{"));

    let Some(gateway) = &r.gateway else {
        line("}");
        return t;
    };

    let out = names::router_inner_veth(&gateway.interface.port);
    line("chain floating {\ntype nat hook prerouting priority -100; policy accept;");
    if let Some(to) = map(r.floating.iter().copied()) {
        line(&format!("dnat ip to ip daddr map {{ {to} }}"));
    }

    for Forwarding { protocol, external, internal } in &r.forwardings {
        let address = external.ip();
        let port = external.port();
        line(&format!("ip daddr {address} meta l4proto {protocol} th dport {port} dnat ip to {internal}"));
    }
    line("}\nchain forward {\ntype filter hook forward priority 0; policy accept;");

    // A guest that asks a neighbour by its floating address must get the answer from there, too.
    for l in &r.interfaces {
        let device = names::router_inner_veth(&l.port);
        line(&format!("iifname \"{device}\" oifname \"{device}\" ct status dnat meta mark set 1 accept"));
    }
    line("ct state established,related accept");
    line(&format!("iifname \"{out}\" ct status dnat accept"));

    // (Behind one address nobody can be reached by his own.)
    if gateway.snat {
        line(&format!("iifname \"{out}\" meta nfproto ipv4 drop"));
    }

    line(
        "}\nchain leaving {\ntype nat hook postrouting priority 100; policy accept;\nmeta mark 1 masquerade",
    );

    if let Some(from) = map(r.floating.iter().map(|(floating, fixed)| (*fixed, *floating))) {
        line(&format!("oifname \"{out}\" snat ip to ip saddr map {{ {from} }}"));
    }

    let own = gateway.interface.ips.iter().map(|n| n.addr()).find(IpAddr::is_ipv4);
    if let Some(own) = own.filter(|_| gateway.snat) {
        line(&format!("oifname \"{out}\" meta nfproto ipv4 snat ip to {own}"));
    }
    line("}\n}");
    t
}

/// The text for a router whose own is refused: it forwards nothing.
pub fn closed(tag: &str) -> String {
    let chain = "chain forward {\ntype filter hook forward priority 0; policy drop;\n}";
    format!("table inet {tag}\ndelete table inet {tag}\ntable inet {tag} {{\n{chain}\n}}\n")
}
