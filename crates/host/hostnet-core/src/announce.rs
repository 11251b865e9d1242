//! [`announcement`]: what a router of IPv6 says of itself (RFC 4861). The host says it to its own guests, in
//! the router's name: the router may be on another host, and nothing is flooded between them.

use crate::mac;
use crate::plan::{Network, Subnet};
use core::net::{IpAddr, Ipv6Addr};
use ipnet::IpNet;

/// Seconds for which a router counts, and for which prefixes and name servers do.
const ROUTER_LIFETIME: u16 = 1800;
const PREFIX_LIFETIME: u32 = 86_400;
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
const ICMP: u8 = 58;

/// The whole packet, from the IPv6 header on, for all guests; `None` when the network has no such router.
pub fn announcement(network: &Network) -> Option<Vec<u8>> {
    let announced: Vec<&Subnet> = network.subnets.iter().filter(|s| s.announce.is_some()).collect();
    let router = announced.first()?.announce.as_ref()?;
    let mac = mac::bytes(&router.mac)?;
    let all = || announced.iter().filter_map(|s| s.announce.as_ref());
    let flags =
        if all().any(|a| a.managed) { 0x80 } else { 0 } | if all().any(|a| a.other) { 0x40 } else { 0 };
    let mut m = vec![134, 0, 0, 0, 64, flags];
    m.extend(ROUTER_LIFETIME.to_be_bytes());

    m.extend([0; 8]);
    m.extend([1, 1]);
    m.extend(mac);
    m.extend([5, 1, 0, 0]);
    m.extend(network.mtu.to_be_bytes());

    for s in &announced {
        let IpNet::V6(net) = s.cidr else { continue };
        let auto = s.announce.as_ref().is_some_and(|a| a.auto);
        m.extend([3, 4, net.prefix_len(), if auto { 0xc0 } else { 0x80 }]);
        m.extend(PREFIX_LIFETIME.to_be_bytes());
        m.extend(PREFIX_LIFETIME.to_be_bytes());
        m.extend([0; 4]);
        m.extend(net.network().octets());
    }

    let dns = announced.iter().flat_map(|s| &s.dns);
    let dns: Vec<Ipv6Addr> =
        dns.filter_map(|a| if let IpAddr::V6(a) = a { Some(*a) } else { None }).take(8).collect();
    if !dns.is_empty() {
        m.extend([25, 1 + 2 * dns.len() as u8, 0, 0]);
        m.extend(u32::from(ROUTER_LIFETIME).to_be_bytes());
        dns.iter().for_each(|a| m.extend(a.octets()));
    }

    let from = mac::link_local(mac);
    let sum = checksum(from, ALL_NODES, &m);
    m[2..4].copy_from_slice(&sum.to_be_bytes());

    let mut packet = vec![0x60, 0, 0, 0];
    packet.extend(u16::try_from(m.len()).ok()?.to_be_bytes());
    packet.extend([ICMP, 255]);
    packet.extend(from.octets());
    packet.extend(ALL_NODES.octets());
    packet.extend(m);
    Some(packet)
}

/// The sum over a message and the header that belongs to it.
fn checksum(from: Ipv6Addr, to: Ipv6Addr, message: &[u8]) -> u16 {
    let length = message.len() as u32;
    let head = [&from.octets()[..], &to.octets(), &length.to_be_bytes(), &[0, 0, 0, ICMP]].concat();
    let pairs = head.chunks(2).chain(message.chunks(2));
    let mut sum: u32 = pairs.map(|p| u32::from(p[0]) << 8 | u32::from(p.get(1).copied().unwrap_or(0))).sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }

    !(sum as u16)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Announce, Wire};

    #[test]
    fn a_router_is_announced_with_its_prefixes() {
        let announce = Announce { mac: "fa:16:3e:00:00:01".into(), auto: true, other: false, managed: false };
        let subnet = Subnet {
            cidr: "fd00::/64".parse().unwrap(),
            gateway: Some("fd00::".parse().unwrap()),
            dhcp: false,
            announce: Some(announce),
            dns: vec!["fd00::53".parse().unwrap()],
            host_routes: Vec::new(),
        };

        let mut network = Network {
            id: "n".into(),
            mtu: 1450,
            wire: Wire::Local,
            subnets: vec![subnet],
            remote: Vec::new(),
            domain: None,
            names: Default::default(),
        };

        let packet = announcement(&network).unwrap();
        let m = &packet[40..];
        assert_eq!((packet[6], packet[7], usize::from(packet[5])), (ICMP, 255, m.len()));

        // (The sum over all, with the sum in it, is zero.)
        let from: [u8; 16] = packet[8..24].try_into().unwrap();
        assert_eq!(Ipv6Addr::from(from).to_string(), "fe80::f816:3eff:fe00:1");
        assert_eq!(checksum(from.into(), ALL_NODES, m), 0);
        assert!(m.len().is_multiple_of(8) && m.windows(4).any(|w| w == [3, 4, 64, 0xc0]));
        network.subnets[0].announce = None;
        assert_eq!(announcement(&network), None);
    }
}
