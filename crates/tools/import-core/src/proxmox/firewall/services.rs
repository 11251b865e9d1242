//! The protocols and ports of a rule.

use super::flows::{ALL_PORTS, ICMP, ICMP_V6, Range, TCP, UDP};
use super::syntax::Rule;

/// The macros of common services, with their ports of TCP and of UDP.
const MACROS: &[(&str, &str, &str)] = &[
    ("bgp", "179", ""),
    ("ceph", "3300,6789,6800:7300", ""),
    ("dns", "53", "53"),
    ("ftp", "21", ""),
    ("git", "9418", ""),
    ("http", "80", ""),
    ("https", "443", ""),
    ("imap", "143", ""),
    ("imaps", "993", ""),
    ("ldap", "389", ""),
    ("ldaps", "636", ""),
    ("mail", "25,465,587", ""),
    ("mdns", "", "5353"),
    ("mssql", "1433", ""),
    ("mysql", "3306", ""),
    ("ntp", "", "123"),
    ("openvpn", "", "1194"),
    ("pop3", "110", ""),
    ("pop3s", "995", ""),
    ("postgresql", "5432", ""),
    ("rdp", "3389", ""),
    ("rsync", "873", ""),
    ("smb", "135,139,445", "135,137:139,445"),
    ("smtp", "25", ""),
    ("smtps", "465", ""),
    ("snmp", "161", "161:162"),
    ("squid", "3128", ""),
    ("ssh", "22", ""),
    ("submission", "587", ""),
    ("syslog", "514", "514"),
    ("telnet", "23", ""),
    ("tftp", "", "69"),
    ("vnc", "5900:5999", ""),
    ("web", "80,443", ""),
];

/// A protocol, or all of them, and its ports.
pub type Service = (Option<u8>, Range);

fn protocol(name: &str) -> Result<u8, String> {
    match name {
        "icmp" => Ok(ICMP),
        "tcp" => Ok(TCP),
        "udp" => Ok(UDP),
        "icmpv6" | "ipv6-icmp" => Ok(ICMP_V6),
        "gre" => Ok(47),
        "esp" => Ok(50),
        "ah" => Ok(51),
        "vrrp" => Ok(112),
        other => other
            .parse()
            .ok()
            .filter(|number| *number > 0)
            .ok_or_else(|| format!("the protocol {other} is unknown here")),
    }
}

fn ports(protocol: u8, text: &str) -> Result<Range, String> {
    let number = |text: &str| text.parse::<u16>().ok().map(u128::from);
    let single = |number| Range(number, number);

    let range = match (protocol, text) {
        (ICMP | ICMP_V6, "any") => Some(ALL_PORTS),
        (ICMP, "echo-request") => Some(single(8)),
        (ICMP, "echo-reply") => Some(single(0)),
        (ICMP_V6, "echo-request") => Some(single(128)),
        (ICMP_V6, "echo-reply") => Some(single(129)),
        (ICMP | ICMP_V6, _) => number(text).filter(|kind| *kind < 256).map(single),
        (TCP | UDP, _) => {
            let (first, last) = text.split_once(':').unwrap_or((text, text));
            number(first)
                .zip(number(last))
                .map(|(first, last)| Range(first, last))
                .filter(|range| range.0 <= range.1)
        }
        _ => None,
    };
    range.ok_or_else(|| format!("the port or type {text} is unknown here"))
}

fn listed(protocol: u8, list: &str) -> Result<Vec<Service>, String> {
    list.split(',')
        .filter(|text| !text.is_empty())
        .map(|text| Ok((Some(protocol), ports(protocol, text)?)))
        .collect()
}

fn of_macro(name: &str) -> Result<Vec<Service>, String> {
    if name == "ping" {
        return Ok([listed(ICMP, "echo-request")?, listed(ICMP_V6, "echo-request")?].concat());
    }

    let found = MACROS.iter().find(|(known, ..)| *known == name);
    let (_, tcp, udp) = found.ok_or_else(|| format!("the macro {name} is unknown here"))?;
    Ok([listed(TCP, tcp)?, listed(UDP, udp)?].concat())
}

/// Takes a rule's options about protocols and ports. With a macro they stay, as options that nobody took.
pub fn take(rule: &mut Rule) -> Result<Vec<Service>, String> {
    if let Some((name, _)) = rule.action.split_once('(') {
        return of_macro(name);
    }

    let Some(name) = rule.options.remove("proto") else { return Ok(vec![(None, ALL_PORTS)]) };
    let protocol = protocol(&name)?;
    match rule.options.remove("dport").or_else(|| rule.options.remove("icmp-type")) {
        Some(list) => listed(protocol, &list),
        None => Ok(vec![(Some(protocol), ALL_PORTS)]),
    }
}
