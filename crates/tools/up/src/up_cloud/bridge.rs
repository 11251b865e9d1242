//! The cloud's external network on one machine: a bridge in which the machine is the gateway.
//!
//! Floating addresses are reached from this machine. Servers reach other machines behind this one's address,
//! if the machine forwards packets. That setting is the whole machine's, so it is left to its owner.

use super::tools::{run, run_line};
use anyhow::{Context, anyhow, ensure};
use hostnet::NatBridge;
use ipnet::Ipv4Net;
use std::fs;
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::process::Command;

/// The machine's routes, as the kernel writes them.
const ROUTES: &str = "/proc/net/route";

/// True when a route leads into this network. Default routes, and a VPN's halves of them, do not count.
fn is_routed(routes: &str, net: Ipv4Net) -> bool {
    let address = |hex: &str| Some(Ipv4Addr::from(u32::from_str_radix(hex, 16).ok()?.to_ne_bytes()));
    let route = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        Ipv4Net::with_netmask(address(words.get(1)?)?, address(words.get(7)?)?).ok()
    };
    routes.lines().filter_map(route).any(|r| r.prefix_len() >= 8 && (r.contains(&net) || net.contains(&r)))
}

/// True when the machine has a route into this network.
pub fn is_in_use(net: Ipv4Net) -> anyhow::Result<bool> {
    Ok(is_routed(&fs::read_to_string(ROUTES).context(ROUTES)?, net.trunc()))
}

/// A network that this machine does not use, with the gateway's address. It is chosen by chance, because
/// another cloud may be down just now.
pub fn free_network() -> anyhow::Result<Ipv4Net> {
    let routes = fs::read_to_string(ROUTES).context(ROUTES)?;
    let first = runtime::System::random_u64() as u8;
    let range = |[a, b]: [u8; 2]| (0..=255).map(move |n| Ipv4Addr::new(a, b, first.wrapping_add(n), 1));
    let mut all = [[172, 24], [198, 18]].into_iter().flat_map(range).map(|ip| Ipv4Net::new_assert(ip, 24));
    all.find(|net| !is_routed(&routes, *net)).context("no addresses are free for the external network")
}

/// True when the bridge is there.
pub fn is_there(name: &str) -> bool {
    run_line(&format!("ip link show dev {name}")).is_ok()
}

/// True when the machine forwards packets between its devices.
pub fn host_forwards() -> bool {
    fs::read_to_string("/proc/sys/net/ipv4/ip_forward").is_ok_and(|text| text.trim() == "1")
}

/// Words for `nft` that remove the bridge's table, whether it is there or not.
fn no_table(name: &str) -> String {
    format!("table inet {name}\ndelete table inet {name}\n")
}

/// Makes the bridge, with the machine's address in the network.
pub fn make(name: &str, gateway: Ipv4Net) -> anyhow::Result<()> {
    let net = gateway.trunc();
    if !is_there(name) {
        ensure!(!is_in_use(net)?, "the cloud's external network {net} is in use: see `ip route`");
        // A bridge without a MAC address of its own takes another one whenever a router comes or goes.
        let mac = gateway.addr().octets().map(|byte| format!("{byte:02x}")).join(":");
        run_line(&format!("ip link add name {name} address 02:6c:{mac} type bridge"))?;
    }

    run_line(&format!("ip address replace {gateway} dev {name}"))?;
    run_line(&format!("ip link set dev {name} up"))?;

    // A guest on the bridge must not become the machine's IPv6 router.
    match fs::write(format!("/proc/sys/net/ipv6/conf/{name}/accept_ra"), "0") {
        Err(e) if e.kind() != ErrorKind::NotFound => return Err(e).context("cannot turn accept_ra off"),
        _ => {}
    }

    // The agent keeps these rules in force. They must be there before it connects a guest.
    let bridge: NatBridge =
        nat_bridge(name, gateway).parse().map_err(|e| anyhow!("the bridge {name}: {e}"))?;
    run(Command::new("nft").arg(bridge.rules())).map(drop)
}

/// The value of the agent's `--nat-bridge`.
pub fn nat_bridge(name: &str, gateway: Ipv4Net) -> String {
    format!("{name}:{}", gateway.trunc())
}

/// Removes the bridge and its rules.
pub fn remove(name: &str) -> anyhow::Result<()> {
    run(Command::new("nft").arg(no_table(name)))?;
    if is_there(name) {
        run_line(&format!("ip link delete dev {name}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_is_in_use_when_a_route_overlaps_it() {
        let routes = "Iface Destination Gateway Flags RefCnt Use Metric Mask\n\
            eth0 00000000 010200C0 0003 0 0 0 00000000\n\
            docker0 000018AC 00000000 0001 0 0 0 0000FFFF\n\
            tun0 070512C6 00000000 0005 0 0 0 FFFFFFFF\n";
        for (net, used) in [("172.24.9.1/24", true), ("198.18.5.1/24", true), ("198.18.6.1/24", false)] {
            assert_eq!(is_routed(routes, net.parse().unwrap()), used, "{net}");
        }
    }
}
