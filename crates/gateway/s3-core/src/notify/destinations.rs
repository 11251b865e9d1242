//! Which addresses a tenant's webhook may have.
//!
//! A gateway can reach what its tenants cannot, so only the operator's rules open an address. As in a routing
//! table, the narrowest rule decides.

use crate::error::{Error, Result};
use core::net::{IpAddr, SocketAddr};
use ipnet::IpNet;
use s3_store::notify::WebhookRule;

/// A wider rule, such as `0.0.0.0/0`, does not open these.
#[rustfmt::skip]
const INTERNAL: [&str; 21] = [
    "0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12",
    "192.0.0.0/24", "192.168.0.0/16", "198.18.0.0/15", "224.0.0.0/4", "240.0.0.0/4",
    "fc00::/7", "fe80::/10", "fec0::/10", "ff00::/8",
    // These embed an IPv4 address, which may be any of the above. The first also has `::1`.
    "::/96", "::ffff:0:0:0/96", "64:ff9b::/96", "64:ff9b:1::/48", "2001::/32", "2002::/16",
];

/// A network in CIDR notation, or one address.
pub fn parse_network(text: &str) -> Result<IpNet> {
    let network = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    let Ok(network) = network else {
        return Err(Error::invalid(format!(
            "{text:?} is neither an address nor a network like 192.0.2.0/24."
        )));
    };

    if network != network.trunc() {
        return Err(Error::invalid(format!("{text} has host bits: write {}.", network.trunc())));
    }
    if network.addr() != network.addr().to_canonical() {
        return Err(Error::invalid(format!("Write {text} as IPv4.")));
    }
    Ok(network)
}

/// Whether a gateway may connect to a destination for a tenant.
pub fn is_allowed(rules: &[WebhookRule], destination: SocketAddr) -> bool {
    let address = destination.ip().to_canonical();
    let prefix_length = |network: &str| {
        let network: IpNet = network.parse().ok()?;
        network.contains(&address).then(|| network.prefix_len())
    };

    let for_port = rules.iter().filter(|rule| rule.port.is_none_or(|port| port == destination.port()));
    let matching = for_port.filter_map(|rule| Some((prefix_length(&rule.network)?, rule)));
    let Some((length, rule)) = matching.max_by_key(|(length, rule)| (*length, rule.port.is_some())) else {
        return false;
    };
    rule.allows && INTERNAL.into_iter().filter_map(prefix_length).all(|internal| length >= internal)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(network: &str, port: Option<u16>, allows: bool) -> WebhookRule {
        WebhookRule { network: parse_network(network).unwrap().to_string(), port, allows }
    }

    #[test]
    fn the_narrowest_rule_decides() {
        let rules = [
            rule("10.0.0.0/8", None, true),
            rule("10.1.0.0/16", Some(443), true),
            rule("10.1.0.0/16", None, false),
            rule("10.1.0.9", None, false),
        ];
        for (destination, expected) in [
            ("10.2.0.1:80", true),
            ("10.1.0.1:80", false),
            ("[::ffff:10.1.0.1]:80", false),
            ("10.1.0.1:443", true),
            ("10.1.0.9:443", false),
            ("192.0.2.1:443", false),
        ] {
            assert_eq!(is_allowed(&rules, destination.parse().unwrap()), expected, "{destination}");
            assert!(!is_allowed(&[], destination.parse().unwrap()), "{destination}");
        }
    }

    #[test]
    fn a_rule_for_everything_opens_no_internal_network() {
        let rules = [rule("0.0.0.0/0", None, true), rule("::/0", None, true)];
        for public in ["192.0.2.1:80", "[2001:db8::1]:80"] {
            assert!(is_allowed(&rules, public.parse().unwrap()), "{public}");
        }
        for internal in ["[::1]:80", "[::ffff:127.0.0.1]:80", "[64:ff9b::10.0.0.1]:80"] {
            assert!(!is_allowed(&rules, internal.parse().unwrap()), "{internal}");
        }

        for text in INTERNAL {
            let network = parse_network(text).unwrap();
            for address in [network.network(), network.broadcast()] {
                assert!(!is_allowed(&rules, (address, 80).into()), "{address}");
                assert!(is_allowed(&[rule(text, None, true)], (address, 80).into()), "{address}");
            }
        }
    }

    #[test]
    fn a_network_that_would_not_match_what_it_says_is_refused() {
        for text in ["", "example.com", "10.0.0.1/8", "10.0.0.0/33", "::ffff:10.0.0.0/104"] {
            assert!(parse_network(text).is_err(), "{text}");
        }
    }
}
