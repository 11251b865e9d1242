//! A router or balancer on a physical network silences a former copy of itself, whose agent may be dead.
//!
//! An agent sends a *claim* from each such interface, while the cloud answers it. The kernel of a host that
//! gets the claim for an interface of its own drops what that interface sends. A claim lapses, so two agents
//! that disagree for a moment leave nothing behind.

use crate::plan::{Plan, RouterInterface, Wire};
use crate::table::{Set, Table, hook};
use crate::{balancer, mac, names};
use std::time::Duration;

/// IEEE 802's second type for local use.
pub const ETHERTYPE: u16 = 0x88b6;
pub const INTERVAL: Duration = Duration::from_secs(3);
/// Two claims in a row may be lost.
const LAPSES_AFTER_SECS: u64 = 3 * INTERVAL.as_secs() + 1;

/// An interface of a router or balancer on a flat or VLAN network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub netns: String,
    /// The device in that namespace.
    pub inner: String,
    /// The host's end.
    outer: String,
    mac: String,
}

pub fn of_plan(tag: &str, plan: &Plan) -> Vec<Claim> {
    let is_physical = |endpoint: &RouterInterface| {
        let network = plan.networks.iter().find(|network| network.id == endpoint.network);
        network.is_some_and(|network| matches!(network.wire, Wire::Bridge(_) | Wire::Vlan(..)))
    };

    let mut claims = Vec::new();
    let mut add = |netns: String, outer: String, endpoint: &RouterInterface| {
        if is_physical(endpoint) && names::is_device(&outer) && mac::bytes(&endpoint.mac).is_some() {
            let inner = names::router_inner_veth(&endpoint.port);
            claims.push(Claim { netns, inner, outer, mac: endpoint.mac.clone() });
        }
    };

    for router in &plan.routers {
        for endpoint in router.interfaces.iter().chain(router.gateway.as_ref().map(|g| &g.interface)) {
            add(names::router_netns(tag, &router.id), names::router_veth(&endpoint.port), endpoint);
        }
    }

    for balancer in plan.balancers.iter().filter(|balancer| !balancer.is_withdrawn()) {
        for link in balancer::devices::links(plan, balancer).unwrap_or_default() {
            add(names::balancer_netns(tag, &balancer.id), link.outer, &link.interface.endpoint);
        }
    }

    claims
}

/// The rule that keeps guests from sending claims. It belongs before routing: a port's filter comes too late
/// for the interfaces of its own host, and a port may have none.
pub fn from_no_guest() -> String {
    format!("iifname \"{}*\" ether type {ETHERTYPE:#06x} drop", names::tap(""))
}

/// The text for `nft` that replaces the table which heeds other hosts' claims. Without claims there is none.
pub fn rules(tag: &str, claims: &[Claim]) -> String {
    let name = format!("{tag}-claims");
    let removal = format!("table bridge {name}\ndelete table bridge {name}\n");
    if claims.is_empty() {
        return removal;
    }

    // With the device, since another project may give its router the same MAC address in another network.
    let interfaces = claims.iter().map(|claim| format!("\"{}\" . {}", claim.outer, claim.mac));
    let options = format!(" flags dynamic, timeout; timeout {LAPSES_AFTER_SECS}s; size {};", claims.len());
    let mut table = Table::new(&name);
    table.set("interfaces", Set::of("ifname . ether_addr").with(interfaces));
    table.set("superseded", Set { options, ..Set::of("ifname") });

    let heed = format!(
        "ether type {ETHERTYPE:#06x} oifname . ether saddr @interfaces update @superseded {{ oifname }}"
    );
    table.chain("heed", [hook("forward", -40), heed]);

    // Before the bridge learns the address from the frame.
    table
        .chain("silence", [hook("prerouting", -310), from_no_guest(), "iifname @superseded drop".to_owned()]);
    format!("{removal}{table}")
}
