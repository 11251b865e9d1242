//! Names of ports. The resolver of a network answers `HOSTNAME.DOMAIN` for its own ports.

use crate::input::{fault, reason};
use cloud_api::network::ports::DnsAssignment;
use cloud_state::network::{Network, Port, PortsBy, Tables};
use hostnet_core::dns::{DEFAULT_DOMAIN, is_label};
use http_core::Fault;

/// With the longest label and its dot, a name has at most 254 characters.
const DOMAIN_MAX: usize = 190;

/// A network's domain, without the last dot.
pub fn domain(n: &Network) -> &str {
    n.dns_domain.strip_suffix('.').unwrap_or(DEFAULT_DOMAIN)
}

/// Checks a request's `dns_domain`.
pub fn parse_domain(text: &str) -> Result<String, Fault> {
    let text = text.to_ascii_lowercase();
    let is_domain = text.strip_suffix('.').is_some_and(|labels| labels.split('.').all(is_label));
    if text.is_empty() || is_domain && text.len() <= DOMAIN_MAX {
        return Ok(text);
    }
    let says = format!("'{text}' is not a domain of at most {DOMAIN_MAX} characters that ends with a dot");
    Err(reason("dns_domain", says))
}

/// Applies a request's `dns_name`: one label, alone or before the network's domain.
pub fn set_name(all: &Tables, p: &mut Port, text: &str) -> Result<(), Fault> {
    let name = text.to_ascii_lowercase();
    if name.is_empty() {
        p.dns_name = name;
        return Ok(());
    }
    let domain = format!(".{}.", all.networks.get(&p.network).map_or(DEFAULT_DOMAIN, domain));
    let label = name.strip_suffix(&domain).unwrap_or(&name);
    if !is_label(label) {
        let says = format!("'{text}' is not a host name of one label, alone or followed by '{domain}'");
        return Err(reason("dns_name", says));
    }
    // In a shared network, one project must not draw the traffic of another's name.
    if all.ports.by(PortsBy::Hostname(&p.network, label)).any(|other| other.project != p.project) {
        let says = format!("Another project has the name {label} in network {}.", p.network);
        return Err(fault(409, "DuplicateRecordSet", says));
    }
    p.dns_name = name;
    Ok(())
}

pub fn assignments(all: &Tables, p: &Port) -> Vec<DnsAssignment> {
    let Some(hostname) = p.hostname() else { return Vec::new() };
    let fqdn = format!("{hostname}.{}.", all.networks.get(&p.network).map_or(DEFAULT_DOMAIN, domain));
    let one = |ip_address| DnsAssignment { ip_address, hostname: hostname.to_owned(), fqdn: fqdn.clone() };
    p.ips.iter().map(|fixed| one(fixed.address)).collect()
}
