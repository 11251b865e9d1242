//! Keeps the host out of its projects' networks, and a network's services among the guests of their host.
//!
//! A bridge is also an interface of its host. Left alone, the host would take addresses and routes from
//! router advertisements there, answer ARP for all its addresses, and offer its services. [`rules`] let
//! nothing pass between the two. [`sysctls`] remove what the host has taken, and hold while a firewall's
//! reload has flushed the rules. A flat network's bridge is the operator's, and the host may live on it.

use crate::names;
use crate::plan::Plan;
use crate::things::{SERVICES_MAC, Thing, wanted};
use std::collections::BTreeSet;
use std::fmt::Write;

/// Family, name and value of each setting that one of our devices has on the host.
pub fn sysctls(device: &Thing) -> [(&'static str, &'static str, &'static str); 4] {
    // Linux keeps IPv6 neighbours, which such a tunnel answers from, only on a device with IPv6.
    let answers_for_guests = matches!(device, Thing::Tunnel { flooding: false, .. });
    [
        ("ipv6", "accept_ra", "0"),
        ("ipv6", "disable_ipv6", if answers_for_guests { "0" } else { "1" }),
        // Never answer.
        ("ipv4", "arp_ignore", "8"),
        // No route leads back into a device without an address, so this refuses every sender.
        ("ipv4", "rp_filter", "1"),
    ]
}

/// Chains for `nft`. They go into the table of [`crate::rules::rules`], so this text comes behind that one.
pub fn rules(tag: &str, plan: &Plan) -> String {
    if plan.networks.is_empty() {
        return String::new();
    }
    let own: BTreeSet<String> = plan.networks.iter().map(|n| names::bridge(&n.id)).collect();
    let (services, taps) = (names::services(""), names::tap(""));
    let things = wanted(plan, tag);
    let isolated = things.iter().filter_map(|thing| match thing {
        Thing::Tunnel { name, bridge, .. }
        | Thing::Tap { name, bridge, .. }
        | Thing::Leg { name, bridge, .. }
            if own.contains(bridge) || name.starts_with(&services) =>
        {
            Some(format!("\"{name}\""))
        }
        _ => None,
    });
    let isolated = isolated.collect::<Vec<_>>().join(", ");
    let mut text = format!("table bridge {tag} {{\nset isolated {{\ntype ifname\n");
    if !isolated.is_empty() {
        let _ = writeln!(text, "elements = {{ {isolated} }}");
    }
    text.push_str("}\n");
    // Every host has services with the same addresses, and guests' filters trust their MAC address.
    let forward = format!(
        "iifname \"{services}*\" oifname != \"{taps}*\" drop\n\
         oifname \"{services}*\" iifname != \"{taps}*\" drop\n\
         ether saddr {SERVICES_MAC} iifname != \"{services}*\" drop"
    );
    for (hook, rules) in
        [("input", "iifname @isolated drop"), ("output", "oifname @isolated drop"), ("forward", &forward)]
    {
        let head = format!("type filter hook {hook} priority -30; policy accept;");
        let _ = writeln!(text, "chain isolate-{hook} {{\n{head}\n{rules}\n}}");
    }
    text + "}\n"
}
