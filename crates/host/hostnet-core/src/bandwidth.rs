//! Bandwidth limits of ports, as token buckets in nftables: what exceeds one is dropped.
//!
//! They are part of the filters' table, so they come back with it after a flush, and need no qdisc.

use crate::names;
use crate::plan::{Limit, Plan, Port};
use crate::table::{Set, Table, hook};

/// A guest's offloaded packet counts whole, and would never fit into a smaller bucket.
const BURST_MIN: u64 = 66_000;
/// In bytes. Linux multiplies the sum of rate and burst by 10^9, in 64 bits.
const RATE_MAX: u64 = 16_000_000_000;
const BURST_MAX: u64 = 2_000_000_000;

fn statement(limit: Limit) -> String {
    let bytes = |kilobits: u32| u64::from(kilobits) * 125;
    let rate = bytes(limit.kbps).min(RATE_MAX);
    let burst = bytes(limit.burst_kbits).clamp(BURST_MIN, BURST_MAX);
    format!("limit rate over {rate} bytes/second burst {burst} bytes drop")
}

/// Chains for the table of [`crate::rules`]. A broadcast counts once against its sender, and only what a
/// port's filter accepts counts against the receiver.
pub fn limits(table: &mut Table, plan: &Plan) {
    if !plan.ports.is_empty() {
        direction(table, plan, ["egress", "prerouting", "iifname"], |port| port.egress_limit);
        direction(table, plan, ["ingress", "postrouting", "oifname"], |port| port.ingress_limit);
    }
}

fn direction(table: &mut Table, plan: &Plan, [name, at, device]: [&str; 3], of: fn(&Port) -> Option<Limit>) {
    let mut jumps = Vec::new();
    for port in plan.ports.iter().filter(|port| port.up) {
        let Some(limit) = of(port) else { continue };
        let tap = names::tap(&port.id);
        table.chain(format!("{name}-{tap}"), [statement(limit)]);
        jumps.push((tap.clone(), format!("{name}-{tap}")));
    }

    table.set(format!("limits-{name}"), Set::jumps(jumps));
    table.chain(format!("limit-{name}"), [hook(at, -280), format!("{device} vmap @limits-{name}")]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_limit_holds_the_largest_packet_and_fits_the_kernels_arithmetic() {
        let of = |kbps, burst_kbits| statement(Limit { kbps, burst_kbits });
        assert_eq!(of(8, 0), "limit rate over 1000 bytes/second burst 66000 bytes drop");
        assert_eq!(
            of(u32::MAX, u32::MAX),
            "limit rate over 16000000000 bytes/second burst 2000000000 bytes drop"
        );
        assert!((RATE_MAX + BURST_MAX).checked_mul(1_000_000_000).is_some());
    }
}
