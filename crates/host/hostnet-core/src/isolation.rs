//! Keeps the host out of its projects' networks, and a network's services among the guests of their host.
//!
//! A bridge is also an interface of its host. Left alone, the host would take addresses and routes from
//! router advertisements there, answer ARP for all its addresses, and offer its services. [`rules`] let
//! nothing pass between the two. [`sysctls`] remove what the host has taken, and hold while a firewall's
//! reload has flushed the rules. A flat network's bridge is the operator's, and the host may live on it.

use crate::kernel_objects::{KernelObject, SERVICES_MAC, desired_objects};
use crate::plan::Plan;
use crate::table::{Set, Table, hook};
use crate::{claims, names};
use std::collections::BTreeSet;

/// Family, name and value of each setting that one of our devices has on the host.
pub fn sysctls(device: &KernelObject) -> [(&'static str, &'static str, &'static str); 4] {
    // Linux keeps IPv6 neighbours, which such a tunnel answers from, only on a device with IPv6.
    let answers_for_guests = matches!(device, KernelObject::Tunnel { flooding: false, .. });
    [
        ("ipv6", "accept_ra", "0"),
        ("ipv6", "disable_ipv6", if answers_for_guests { "0" } else { "1" }),
        // Never answer.
        ("ipv4", "arp_ignore", "8"),
        // No route leads back into a device without an address, so this refuses every sender.
        ("ipv4", "rp_filter", "1"),
    ]
}

/// Adds its chains to the table of the filters.
pub fn rules(table: &mut Table, plan: &Plan) {
    if plan.networks.is_empty() {
        return;
    }

    let own: BTreeSet<String> = plan.networks.iter().map(|n| names::bridge(&n.id)).collect();
    let services = names::services("");
    let taps = names::tap("");
    let objects = desired_objects(plan, &table.name);
    let plugged = objects.iter().filter_map(|object| object.host_device().zip(object.bridge()));
    let isolated = plugged.filter(|(name, bridge)| own.contains(*bridge) || name.starts_with(&services));
    table.set("isolated", Set::devices(isolated.map(|(name, _)| name)));

    let balancers = names::balancer_veth("", true);
    for (name, device) in [("input", "iifname"), ("output", "oifname")] {
        let rules =
            [hook(name, -30), format!("{device} @isolated drop"), format!("{device} \"{balancers}*\" drop")];
        table.chain(format!("isolate-{name}"), rules);
    }

    // Every host has services with the same addresses, and guests' filters trust their MAC address.
    let forward = [
        hook("forward", -30),
        format!("iifname \"{services}*\" oifname != \"{taps}*\" drop"),
        format!("oifname \"{services}*\" iifname != \"{taps}*\" drop"),
        format!("ether saddr {SERVICES_MAC} iifname != \"{services}*\" drop"),
    ];
    table.chain("isolate-forward", forward);
    table.chain("isolate-claims", [hook("prerouting", -320), claims::from_no_guest()]);
}
