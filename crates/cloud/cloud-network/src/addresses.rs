//! Arithmetic with addresses: ranges, free addresses and networks, addresses that guests make themselves.

use cloud_state::network::{FormerAddressesBy, PortsBy, Range, RetiredPortsBy, Subnet, Tables};
pub use cloud_state::network::{address, number};
use core::net::{IpAddr, Ipv6Addr};
use ipnet::{IpNet, Ipv4Net, Ipv6Net};

pub fn net(like: IpAddr, first: u128, length: u8) -> Option<IpNet> {
    Some(match address(like, first) {
        IpAddr::V4(a) => Ipv4Net::new(a, length).ok()?.into(),
        IpAddr::V6(a) => Ipv6Net::new(a, length).ok()?.into(),
    })
}

/// First and last address of a network.
pub fn bounds(net: &IpNet) -> (u128, u128) {
    (number(net.network()), number(net.broadcast()))
}

pub fn overlap(a: &IpNet, b: &IpNet) -> bool {
    a.contains(b) || b.contains(a)
}

/// The addresses that hosts of a network can have: without the first (the network itself, or all of its
/// routers), and in IPv4 without the last, which means everybody.
pub fn usable(net: &IpNet) -> (u128, u128) {
    let (first, last) = bounds(net);
    match net {
        IpNet::V4(n) if n.prefix_len() < 31 => (first + 1, last - 1),
        IpNet::V6(n) if n.prefix_len() < 127 => (first + 1, last),
        _ => (first, last),
    }
}

/// The gateway of a subnet whose maker names none: in IPv6 the address of all its routers, as stock has it.
pub fn first_gateway(net: &IpNet) -> IpAddr {
    match net {
        IpNet::V4(_) => address(net.addr(), usable(net).0),
        IpNet::V6(_) => net.network(),
    }
}

/// All usable addresses but the gateway.
pub fn whole_range(net: &IpNet, gateway: Option<IpAddr>) -> Vec<Range> {
    let (first, last) = usable(net);
    let like = net.addr();
    match gateway.map(number).filter(|g| (first..=last).contains(g)) {
        None => vec![Range::new(like, first, last)],
        Some(g) => {
            let mut ranges = Vec::new();
            if first < g {
                ranges.push(Range::new(like, first, g - 1));
            }
            if g < last {
                ranges.push(Range::new(like, g + 1, last));
            }
            ranges
        }
    }
}

/// A free address of a subnet, the first one behind a random one: an address that was given back is seldom
/// given out again at once. A router's former address is the last choice, since its request may have to wait.
pub fn free(all: &Tables, subnet: &Subnet, random: u64) -> Option<IpAddr> {
    let total = subnet.ranges.iter().fold(0_u128, |n, r| n.saturating_add(r.count()));
    if total == 0 {
        return None;
    }
    let mut at = u128::from(random) % total;

    // (Among one more than are taken, one is free.)
    let retired = all.retired_ports.totals(RetiredPortsBy::Subnet(&subnet.id)).count;
    let taken = (all.ports.totals(PortsBy::Subnet(&subnet.id)).count + retired) as u128;
    let former = all.former_addresses.totals(FormerAddressesBy::Network(&subnet.network)).count as u128;
    let mut last_choice = None;
    for _ in 0..total.min(taken + former + 1) {
        let mut rest = at;
        let range = subnet.ranges.iter().find(|r| {
            let is_in_range = rest < r.count();
            if !is_in_range {
                rest -= r.count();
            }
            is_in_range
        })?;

        let a = address(range.start, number(range.start) + rest);
        if !is_taken(all, &subnet.network, a) {
            if !is_former(all, &subnet.network, a) {
                return Some(a);
            }
            last_choice = Some(a);
        }

        at = (at + 1) % total;
    }

    last_choice
}

/// A [`free`] address of the first subnet that has one. Here, too, a router's former address comes last.
pub fn free_among<'s>(all: &Tables, subnets: &[&'s Subnet], random: u64) -> Option<(&'s Subnet, IpAddr)> {
    let mut last_choice = None;
    for &subnet in subnets {
        let Some(a) = free(all, subnet, random) else { continue };
        if !is_former(all, &subnet.network, a) {
            return Some((subnet, a));
        }
        last_choice = Some((subnet, a));
    }

    last_choice
}

fn is_former(all: &Tables, network: &str, a: IpAddr) -> bool {
    all.former_addresses.totals(FormerAddressesBy::Ip(network, a)).count > 0
}

pub fn is_taken(all: &Tables, network: &str, a: IpAddr) -> bool {
    all.ports.by(PortsBy::Ip(network, a)).next().is_some()
        || all.retired_ports.by(RetiredPortsBy::Ip(network, a)).next().is_some()
}

/// The first network of this length in `within` that overlaps none of `taken`.
pub fn free_net(within: &[IpNet], length: u8, taken: &[IpNet]) -> Option<IpNet> {
    for prefix in within.iter().filter(|p| p.prefix_len() <= length) {
        let (mut at, last) = bounds(prefix);
        while let Some(candidate) = net(prefix.addr(), at, length) {
            let next = match taken.iter().find(|t| overlap(t, &candidate)) {
                None => return Some(candidate),
                Some(t) => bounds(t).1.max(bounds(&candidate).1),
            };
            if next >= last {
                break;
            }
            at = next + 1;
        }
    }

    None
}

/// The address that a guest makes of an announced prefix and its MAC (EUI-64).
pub fn of_mac(prefix: &IpNet, mac: &str) -> IpAddr {
    let mut bytes = [0_u8; 8];
    for (n, part) in mac.split(':').take(6).enumerate() {
        bytes[if n < 3 { n } else { n + 2 }] = u8::from_str_radix(part, 16).unwrap_or_default();
    }

    (bytes[3], bytes[4]) = (0xff, 0xfe);
    bytes[0] ^= 2;
    let high = number(prefix.network()) >> 64 << 64;
    Ipv6Addr::from(high | u128::from(u64::from_be_bytes(bytes))).into()
}
