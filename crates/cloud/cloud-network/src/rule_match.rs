//! The fields of a security group rule that select packets: protocol, ports and prefix.
//!
//! The checks and the test for duplicates are Neutron's. Values are kept as they were sent, because a client
//! that reads back something else replaces the rule at each run.

use crate::input::{absent, fault};
use cloud_api::network::groups as api;
use cloud_api::network::qos::Direction;
use cloud_state::Ctx;
use cloud_state::network::{GroupRule, Meta};
use core::net::IpAddr;
use http_core::Fault;
use ipnet::IpNet;
use types::Utime;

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

fn is_ipv6(ethertype: Option<&str>) -> Result<bool, Fault> {
    match ethertype {
        None => Ok(false),
        Some(e) if e.eq_ignore_ascii_case("ipv4") => Ok(false),
        Some(e) if e.eq_ignore_ascii_case("ipv6") => Ok(true),
        Some(other) => {
            let message = format!(
                "Security group rule for ethertype '{other}' not supported. Allowed values are ['IPv4', 'IPv6']."
            );
            Err(fault(400, "SecurityGroupRuleInvalidEtherType", message))
        }
    }
}

fn protocol(text: Option<&str>, is_v6: bool) -> Result<Option<String>, Fault> {
    let text = text.unwrap_or_default().to_lowercase();
    if text == "any" || text.is_empty() {
        return Ok(None);
    }

    let Some(number) = protocol_number(&text) else {
        let names: Vec<&str> = PROTOCOLS.iter().map(|(name, _)| *name).collect();
        let message = format!(
            "Security group rule protocol {text} not supported. Only protocol values {names:?} and integer \
             representations [0 to 255] are supported."
        );
        return Err(fault(400, "SecurityGroupRuleInvalidProtocol", message));
    };
    if !is_v6 && IPV6_ONLY.contains(&number) {
        let message = format!("Invalid ethertype IPv4 for protocol {text}.");
        return Err(fault(400, "SecurityGroupEthertypeConflictWithProtocol", message));
    }

    Ok(Some(text))
}

fn invalid_port(port: i64) -> Fault {
    fault(400, "SecurityGroupInvalidPortValue", format!("Invalid value for port {port}"))
}

fn port_range(new: &api::RuleSettings, protocol: Option<&str>) -> Result<PortRange, Fault> {
    let port =
        |number: Option<i64>| number.map(|n| u16::try_from(n).map_err(|_| invalid_port(n))).transpose();
    let range = (port(new.port_range_min)?, port(new.port_range_max)?);
    let number = protocol.and_then(protocol_number);
    let has_ports = number.is_some_and(|n| WITH_PORTS.contains(&n));
    if range == (None, None) || range == ALL_PORTS && !has_ports {
        return Ok((None, None));
    }

    match (number, range) {
        (None, _) => {
            let message = "Must also specify protocol if port range is given.";
            Err(fault(400, "SecurityGroupProtocolRequiredWithPorts", message))
        }
        (Some(ICMP | ICMPV6), _) => check_icmp(range).map(|()| range),
        (Some(number), _) if !has_ports => {
            let message = format!(
                "Ports cannot be specified for protocol {number}. Ports are only supported for DCCP, SCTP, TCP, \
                 UDP, UDPLITE."
            );
            Err(fault(400, "SecurityGroupInvalidProtocolForPort", message))
        }
        (_, (Some(0), _) | (_, Some(0))) => Err(invalid_port(0)),
        (_, (Some(min), Some(max))) if min <= max => Ok(range),
        _ => {
            let message = "For TCP/UDP protocols, port_range_min must be <= port_range_max";
            Err(fault(400, "SecurityGroupInvalidPortRange", message))
        }
    }
}

fn check_icmp((kind, code): PortRange) -> Result<(), Fault> {
    for (value, field, name) in [(kind, "port_range_min", "type"), (code, "port_range_max", "code")] {
        if let Some(n) = value.filter(|n| *n > 255) {
            let message = format!("Invalid value for ICMP {name} ({field}) {n}. It must be 0 to 255.");
            return Err(fault(400, "SecurityGroupInvalidIcmpValue", message));
        }
    }

    if let (None, Some(code)) = (kind, code) {
        let message = format!(
            "ICMP code (port-range-max) {code} is provided but ICMP type (port-range-min) is missing."
        );
        return Err(fault(400, "SecurityGroupMissingIcmpType", message));
    }

    Ok(())
}

/// It keeps its host bits.
fn prefix(text: Option<&str>, is_v6: bool) -> Result<Option<IpNet>, Fault> {
    let Some(text) = text.filter(|t| !t.is_empty()) else { return Ok(None) };
    let net = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    let net =
        net.map_err(|_| fault(400, "InvalidCIDR", format!("Invalid CIDR {text} given as IP prefix.")))?;
    if net.addr().is_ipv6() != is_v6 {
        let message = format!("Conflicting value ethertype IPv{} for CIDR {text}", if is_v6 { 6 } else { 4 });
        return Err(fault(400, "SecurityGroupRuleParameterConflict", message));
    }

    Ok(Some(net))
}

/// A rule of no group that matches all packets of one direction and IP version.
pub fn blank(id: String, ingress: bool, is_v6: bool, now: Utime) -> GroupRule {
    let (project, group, protocol, min, max, prefix, remote, description) = Default::default();
    let meta = Meta::new(now, "");
    GroupRule { id, project, group, is_v6, ingress, protocol, min, max, prefix, remote, description, meta }
}

/// A request's rule, without its group. Its remote group is not looked up.
pub fn read(ctx: &Ctx<'_>, new: api::RuleSettings) -> Result<GroupRule, Fault> {
    let is_v6 = is_ipv6(new.ethertype.as_deref())?;
    let protocol = protocol(new.protocol.as_deref(), is_v6)?;
    let (min, max) = port_range(&new, protocol.as_deref())?;
    let prefix = prefix(new.remote_ip_prefix.as_deref(), is_v6)?;
    if new.remote_address_group_id.is_some() {
        return Err(absent("address groups"));
    }

    if new.remote_group_id.is_some() && prefix.is_some() {
        let message =
            "Only one of remote_ip_prefix or remote_group_id or remote_address_group_id may be provided.";
        return Err(fault(400, "SecurityGroupMultipleRemoteEntites", message));
    }

    let base = blank(ctx.new_uuid(), new.direction == Direction::Ingress, is_v6, ctx.now);
    let remote = new.remote_group_id;
    let description = Some(new.description.unwrap_or_default());
    Ok(GroupRule { protocol, min, max, prefix, remote, description, ..base })
}

pub fn selector(r: &GroupRule) -> api::Selector {
    api::Selector {
        ethertype: if r.is_v6 { "IPv6" } else { "IPv4" }.to_owned(),
        direction: if r.ingress { Direction::Ingress } else { Direction::Egress },
        protocol: r.protocol.clone(),
        port_range_min: r.min,
        port_range_max: r.max,
        remote_ip_prefix: r.prefix.map(|p| p.to_string()),
        remote_address_group_id: (),
        remote_group_id: r.remote.as_ref().map(Into::into),
        description: r.description.clone(),
    }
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
