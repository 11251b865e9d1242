//! [`Flow`]: a set of connections. Proxmox's rules apply in their order, and a security group only admits. So
//! what an earlier rule drops is subtracted from each later one.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use ipnet::{IpNet, Ipv4Subnets, Ipv6Subnets};
use serde_json::{Value, json};

pub const ICMP: u8 = 1;
pub const TCP: u8 = 6;
pub const UDP: u8 = 17;
pub const ICMP_V6: u8 = 58;

/// Of a range of ICMP's types, these come: echo, and the errors.
const COMMON_TYPES: [u128; 5] = [0, 3, 8, 11, 12];
const COMMON_TYPES_V6: [u128; 6] = [1, 2, 3, 4, 128, 129];

/// Both ends belong to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Range(pub u128, pub u128);

pub const ALL_PORTS: Range = Range(0, 65535);

impl Range {
    fn common(self, other: Range) -> Option<Range> {
        Some(Range(self.0.max(other.0), self.1.min(other.1))).filter(|common| common.0 <= common.1)
    }

    /// What is left beside a part of it.
    fn around(self, part: Range) -> impl Iterator<Item = Range> {
        let below = (self.0 < part.0).then(|| Range(self.0, part.0 - 1));
        let above = (part.1 < self.1).then(|| Range(part.1 + 1, self.1));
        below.into_iter().chain(above)
    }
}

/// The addresses at the other end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peers {
    pub is_v6: bool,
    pub range: Range,
}

pub const ALL_PEERS: [Peers; 2] = [
    Peers { is_v6: false, range: Range(0, u32::MAX as u128) },
    Peers { is_v6: true, range: Range(0, u128::MAX) },
];

impl Peers {
    pub fn between(first: IpAddr, last: IpAddr) -> Option<Peers> {
        let range = match (first, last) {
            (IpAddr::V4(first), IpAddr::V4(last)) => Range(first.to_bits().into(), last.to_bits().into()),
            (IpAddr::V6(first), IpAddr::V6(last)) => Range(first.to_bits(), last.to_bits()),
            _ => return None,
        };
        (range.0 <= range.1).then_some(Peers { is_v6: first.is_ipv6(), range })
    }

    pub fn without(self, other: Peers) -> Vec<Peers> {
        match self.range.common(other.range).filter(|_| self.is_v6 == other.is_v6) {
            Some(common) => self.range.around(common).map(|range| Peers { range, ..self }).collect(),
            None => vec![self],
        }
    }

    /// `None` stands for all addresses.
    fn prefixes(self) -> Vec<Option<IpNet>> {
        let Range(first, last) = self.range;
        if ALL_PEERS.contains(&self) {
            vec![None]
        } else if self.is_v6 {
            Ipv6Subnets::new(Ipv6Addr::from_bits(first), Ipv6Addr::from_bits(last), 0)
                .map(|net| Some(net.into()))
                .collect()
        } else {
            let [first, last] = [first, last].map(|bits| Ipv4Addr::from_bits(bits as u32));
            Ipv4Subnets::new(first, last, 0).map(|net| Some(net.into())).collect()
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Flow {
    pub peers: Peers,
    /// Without one, it has all protocols and all ports.
    pub protocol: Option<u8>,
    /// The ports of the destination, or ICMP's types.
    pub ports: Range,
}

impl Flow {
    /// No rule of a security group says "all protocols but one". So such a rest has only TCP, UDP and ICMP,
    /// and `is_narrowed` is set.
    pub fn without(self, dropped: Flow, is_narrowed: &mut bool) -> Vec<Flow> {
        let is_other_protocol = self.protocol.zip(dropped.protocol).is_some_and(|(own, other)| own != other);
        let peers =
            self.peers.range.common(dropped.peers.range).filter(|_| self.peers.is_v6 == dropped.peers.is_v6);
        let Some((range, ports)) = peers.zip(self.ports.common(dropped.ports)).filter(|_| !is_other_protocol)
        else {
            return vec![self];
        };

        let mut rest =
            Vec::from_iter(self.peers.without(dropped.peers).into_iter().map(|peers| Flow { peers, ..self }));
        let hit = Flow { peers: Peers { range, ..self.peers }, ..self };
        if self.protocol.is_none() && dropped.protocol.is_some() {
            *is_narrowed = true;
            for protocol in [TCP, UDP, if self.peers.is_v6 { ICMP_V6 } else { ICMP }] {
                rest.extend(Flow { protocol: Some(protocol), ..hit }.without(dropped, is_narrowed));
            }
        } else {
            rest.extend(self.ports.around(ports).map(|ports| Flow { ports, ..hit }));
        }
        rest
    }

    /// The values of `port_range_min` and `port_range_max` for each of its rules.
    fn port_ranges(self) -> Vec<(Option<u128>, Option<u128>)> {
        let Range(first, last) = self.ports;
        let types = |common: &[u128]| {
            let within = common.iter().filter(|kind| (first..=last).contains(kind));
            within.map(|kind| (Some(*kind), None)).collect()
        };

        match self.protocol {
            _ if self.ports == ALL_PORTS => vec![(None, None)],
            Some(ICMP | ICMP_V6) if first == last => vec![(Some(first), None)],
            Some(ICMP) => types(&COMMON_TYPES),
            Some(ICMP_V6) => types(&COMMON_TYPES_V6),
            _ if last == 0 => Vec::new(),
            _ => vec![(Some(first.max(1)), Some(last))],
        }
    }

    /// The rules of a security group that admit it.
    pub fn rules(self, direction: &str) -> Vec<Value> {
        let ethertype = if self.peers.is_v6 { "IPv6" } else { "IPv4" };
        let protocol = self.protocol.map(|number| match number {
            ICMP => "icmp".to_owned(),
            TCP => "tcp".to_owned(),
            UDP => "udp".to_owned(),
            ICMP_V6 => "ipv6-icmp".to_owned(),
            other => other.to_string(),
        });

        let mut rules = Vec::new();
        for prefix in self.peers.prefixes() {
            for (min, max) in self.port_ranges() {
                rules.push(json!({
                    "direction": direction, "ethertype": ethertype, "protocol": protocol, "port_range_min": min,
                    "port_range_max": max, "remote_ip_prefix": prefix.map(|prefix| prefix.to_string()),
                }));
            }
        }
        rules
    }
}
