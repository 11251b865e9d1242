//! [`Faults`]: the ports and routers that a host could not set up, each with a reason for its owner.
//!
//! A reason has the message of `ip` or `nft`, but no command: commands name hosts' addresses and other
//! projects' ports.

use crate::kernel_objects::Line;
use crate::names;
use crate::plan::{Plan, Router, RouterInterface};
use std::collections::BTreeMap;

/// Reasons, by the id of the port or router.
pub type Faults = BTreeMap<String, String>;

fn interfaces(router: &Router) -> impl Iterator<Item = &RouterInterface> {
    router.interfaces.iter().chain(router.gateway.as_ref().map(|gateway| &gateway.interface))
}

/// The ids of the ports and routers in a network.
pub fn users<'p>(plan: &'p Plan, network: &str) -> impl Iterator<Item = &'p String> {
    let routers = plan.routers.iter().filter(move |r| interfaces(r).any(|l| l.network == network));
    plan.ports.iter().filter(move |p| p.network == network).map(|p| &p.id).chain(routers.map(|r| &r.id))
}

/// The ports and routers that suffer when this line fails, and what they lack.
fn affected<'p>(plan: &'p Plan, tag: &str, line: &Line) -> (Vec<&'p String>, &'static str) {
    let has = |name: &str| line.netns == name || line.text.split(' ').any(|word| word == name);

    // A subport's line may name its parent, too.
    if let Some(port) =
        plan.ports.iter().filter(|p| has(&names::tap(&p.id))).max_by_key(|p| p.subport.is_some())
    {
        return (vec![&port.id], "the port's device");
    }

    let is_of = |r: &&Router| {
        has(&names::router_netns(tag, &r.id)) || interfaces(r).any(|l| has(&names::router_veth(&l.port)))
    };
    if let Some(router) = plan.routers.iter().find(is_of) {
        return (vec![&router.id], "the router's devices, addresses or routes");
    }

    // An entry for one address fails no other port: the network may be shared among projects.
    let is_entry = line.text.starts_with("neigh ") || line.text.starts_with("fdb ");
    for network in plan.networks.iter().map(|n| &n.id) {
        let ports = plan.ports.iter().filter(|p| p.network == *network);
        if has(&names::services_netns(tag, network)) || has(&names::services(network)) {
            let ports = ports.filter(|p| !is_entry || has(&p.mac));
            return (ports.map(|p| &p.id).collect(), "DHCP and metadata for the port");
        }
        if !is_entry && [names::bridge, names::tunnel, names::vlan].iter().any(|name| has(&name(network))) {
            return (users(plan, network).collect(), "the network's devices");
        }
    }

    (Vec::new(), "")
}

/// The faults that follow from lines which had no effect, each with its error if it printed one.
pub fn of_lines(plan: &Plan, tag: &str, undone: &[(Line, Option<String>)]) -> Faults {
    let mut faults = Faults::new();
    let (explained, silent): (Vec<_>, Vec<_>) = undone.iter().partition(|(_, error)| error.is_some());
    for (line, error) in explained.into_iter().chain(silent) {
        let (ids, what) = affected(plan, tag, line);
        let why = error.as_deref().unwrap_or("the kernel took the command, but did not carry it out");
        for id in ids {
            faults.entry(id.clone()).or_insert_with(|| format!("The host cannot set up {what}: {why}"));
        }
    }

    faults
}

/// The reason for rules that `nft` refuses. Its first line has the location and the cause.
pub fn of_rules(error: &str) -> String {
    let first = error.lines().next().unwrap_or_default();
    format!(
        "The host refuses the filter rules: {}",
        first.split_once("Error: ").map_or(first, |(_, why)| why)
    )
}
