//! The fields of a security group rule that select packets: protocol, ports and prefix.
//!
//! The checks and the test for duplicates are Neutron's. Values are kept as they were sent, because a client
//! that reads back something else replaces the rule at each run.

use crate::input::{self, bad, fault};
use cloud_state::network::GroupRule;
use core::net::IpAddr;
use http_core::{Fault, Fields};
use ipnet::IpNet;
use serde_json::Value;

/// Names of protocols, with their numbers.
const PROTOCOLS: &[(&str, u8)] = &[
    ("hopopt", 0),
    ("ip", 0),
    ("icmp", ICMP),
    ("igmp", 2),
    ("ipip", 4),
    ("tcp", 6),
    ("egp", 8),
    ("udp", 17),
    ("dccp", 33),
    ("ipv6-encap", 41),
    ("ipv6-route", 43),
    ("ipv6-frag", 44),
    ("rsvp", 46),
    ("gre", 47),
    ("esp", 50),
    ("ah", 51),
    ("icmpv6", ICMPV6),
    ("ipv6-icmp", ICMPV6),
    ("ipv6-nonxt", 59),
    ("ipv6-opts", 60),
    ("ospf", 89),
    ("vrrp", 112),
    ("pgm", 113),
    ("sctp", 132),
    ("udplite", 136),
];
const ICMP: u8 = 1;
const ICMPV6: u8 = 58;
/// TCP, UDP, DCCP, SCTP and UDP-Lite.
const WITH_PORTS: [u8; 5] = [6, 17, 33, 132, 136];
/// Those whose names begin with `ipv6-`.
const IPV6_ONLY: [u8; 6] = [41, 43, 44, ICMPV6, 59, 60];

/// The two ends of a range of ports, or the type and the code of ICMP.
type PortRange = (Option<u16>, Option<u16>);
/// It means the same as no range.
const ALL_PORTS: PortRange = (Some(1), Some(u16::MAX));

/// The number of a protocol that is given by name or by number.
pub fn protocol_number(text: &str) -> Option<u8> {
    PROTOCOLS.iter().find(|(name, _)| *name == text).map(|(_, n)| *n).or_else(|| text.parse().ok())
}

/// Reads `ethertype`.
pub fn is_ipv6(f: Fields<'_>) -> Result<bool, Fault> {
    match f.text("ethertype", 0..=32)? {
        None => Ok(false),
        Some(e) if e.eq_ignore_ascii_case("ipv4") => Ok(false),
        Some(e) if e.eq_ignore_ascii_case("ipv6") => Ok(true),
        Some(other) => {
            let says = format!(
                "Security group rule for ethertype '{other}' not supported. Allowed values are ['IPv4', 'IPv6']."
            );
            Err(fault(400, "SecurityGroupRuleInvalidEtherType", says))
        }
    }
}

/// Reads `protocol`.
pub fn protocol(f: Fields<'_>, is_v6: bool) -> Result<Option<String>, Fault> {
    let text = match f.get("protocol") {
        None => return Ok(None),
        Some(Value::Number(n)) => n.to_string(),
        Some(Value::String(_)) => f.text("protocol", 0..=40)?.unwrap_or_default().to_lowercase(),
        Some(other) => {
            return Err(bad(format!("Invalid input for protocol. Reason: {other} is no protocol.")));
        }
    };
    if text == "any" || text.is_empty() {
        return Ok(None);
    }
    let Some(number) = protocol_number(&text) else {
        let names: Vec<&str> = PROTOCOLS.iter().map(|(name, _)| *name).collect();
        let says = format!(
            "Security group rule protocol {text} not supported. Only protocol values {names:?} and integer \
             representations [0 to 255] are supported."
        );
        return Err(fault(400, "SecurityGroupRuleInvalidProtocol", says));
    };
    if !is_v6 && IPV6_ONLY.contains(&number) {
        let says = format!("Invalid ethertype IPv4 for protocol {text}.");
        return Err(fault(400, "SecurityGroupEthertypeConflictWithProtocol", says));
    }
    Ok(Some(text))
}

fn invalid_port(port: i64) -> Fault {
    fault(400, "SecurityGroupInvalidPortValue", format!("Invalid value for port {port}"))
}

/// Reads `port_range_min` and `port_range_max`.
pub fn port_range(f: Fields<'_>, protocol: Option<&str>) -> Result<PortRange, Fault> {
    let port = |name: &str| -> Result<Option<u16>, Fault> {
        input::number(f, name)?.map(|n| u16::try_from(n).map_err(|_| invalid_port(n))).transpose()
    };
    let range = (port("port_range_min")?, port("port_range_max")?);
    let number = protocol.and_then(protocol_number);
    let has_ports = number.is_some_and(|n| WITH_PORTS.contains(&n));
    if range == (None, None) || range == ALL_PORTS && !has_ports {
        return Ok((None, None));
    }
    match (number, range) {
        (None, _) => {
            let says = "Must also specify protocol if port range is given.";
            Err(fault(400, "SecurityGroupProtocolRequiredWithPorts", says))
        }
        (Some(ICMP | ICMPV6), _) => check_icmp(range).map(|()| range),
        (Some(number), _) if !has_ports => {
            let says = format!(
                "Ports cannot be specified for protocol {number}. Ports are only supported for DCCP, SCTP, TCP, \
                 UDP, UDPLITE."
            );
            Err(fault(400, "SecurityGroupInvalidProtocolForPort", says))
        }
        (_, (Some(0), _) | (_, Some(0))) => Err(invalid_port(0)),
        (_, (Some(min), Some(max))) if min <= max => Ok(range),
        _ => {
            let says = "For TCP/UDP protocols, port_range_min must be <= port_range_max";
            Err(fault(400, "SecurityGroupInvalidPortRange", says))
        }
    }
}

fn check_icmp((kind, code): PortRange) -> Result<(), Fault> {
    for (value, field, name) in [(kind, "port_range_min", "type"), (code, "port_range_max", "code")] {
        if let Some(n) = value.filter(|n| *n > 255) {
            let says = format!("Invalid value for ICMP {name} ({field}) {n}. It must be 0 to 255.");
            return Err(fault(400, "SecurityGroupInvalidIcmpValue", says));
        }
    }
    if let (None, Some(code)) = (kind, code) {
        let says = format!(
            "ICMP code (port-range-max) {code} is provided but ICMP type (port-range-min) is missing."
        );
        return Err(fault(400, "SecurityGroupMissingIcmpType", says));
    }
    Ok(())
}

/// Reads `remote_ip_prefix`. It keeps its host bits.
pub fn prefix(f: Fields<'_>, is_v6: bool) -> Result<Option<IpNet>, Fault> {
    let Some(text) = f.text("remote_ip_prefix", 0..=64)?.filter(|t| !t.is_empty()) else { return Ok(None) };
    let net = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    let net =
        net.map_err(|_| fault(400, "InvalidCIDR", format!("Invalid CIDR {text} given as IP prefix.")))?;
    if net.addr().is_ipv6() != is_v6 {
        let says = format!("Conflicting value ethertype IPv{} for CIDR {text}", if is_v6 { 6 } else { 4 });
        return Err(fault(400, "SecurityGroupRuleParameterConflict", says));
    }
    Ok(Some(net))
}

/// Whether Neutron takes one rule for the other. Prefixes that differ in their host bits are two.
pub fn is_duplicate(a: &GroupRule, b: &GroupRule) -> bool {
    let key = |r: &GroupRule| {
        let number = r.protocol.as_deref().and_then(protocol_number);
        (
            (r.ingress, r.is_v6),
            number.map(|n| if r.is_v6 && n == ICMP { ICMPV6 } else { n }),
            Some((r.min, r.max)).filter(|range| *range != ALL_PORTS).unwrap_or_default(),
            r.prefix.filter(|p| p.prefix_len() > 0 || !p.addr().is_unspecified()),
        )
    };
    (&a.group, &a.remote) == (&b.group, &b.remote) && key(a) == key(b)
}
