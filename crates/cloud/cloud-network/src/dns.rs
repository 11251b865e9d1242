//! Names of ports. The resolver of a network answers `HOSTNAME.DOMAIN` for its own ports.

use crate::input::{fault, reason};
use crate::port_attributes;
use cloud_api::network::ports::DnsAssignment;
use cloud_state::network::{Fixed, Network, Port, PortAttributes, PortsBy, Tables};
use hostnet_core::dns::{DEFAULT_DOMAIN, address_label, is_label};
use http_core::Fault;
use types::Utime;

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

    let message = format!("'{text}' is not a domain of at most {DOMAIN_MAX} characters that ends with a dot");
    Err(reason("dns_domain", message))
}

/// Checks the `dns_name` of a floating IP: labels that its domain follows.
pub fn parse_relative_name(text: &str) -> Result<String, Fault> {
    let name = text.to_ascii_lowercase();
    if name.is_empty() || name.split('.').all(is_label) {
        return Ok(name);
    }
    Err(reason("dns_name", format!("'{text}' is not a relative domain name")))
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
        let message = format!("'{text}' is not a host name of one label, alone or followed by '{domain}'");
        return Err(reason("dns_name", message));
    }

    // In a shared network, one project must not draw the traffic of another's name.
    if all.ports.by(PortsBy::Hostname(&p.network, label)).any(|other| other.project != p.project) {
        let message = format!("Another project has the name {label} in network {}.", p.network);
        return Err(fault(409, "DuplicateRecordSet", message));
    }

    p.dns_name = name;
    Ok(())
}

/// Gives a port its server's host name, if it has no name of its own and its network has a domain.
pub fn name_after_server(all: &mut Tables, now: Utime, mut port: Port, hostname: &str) {
    let label = hostname.split('.').next().unwrap_or_default();
    let mut attributes = port_attributes::of(all, &port.id);
    let has_domain = all.networks.get(&port.network).is_some_and(|network| !network.dns_domain.is_empty());
    let takes_name = attributes.is_named_after_server || has_domain && port.dns_name.is_empty();
    if !takes_name || port.dns_name.eq_ignore_ascii_case(label) {
        return;
    }

    // A server does not fail because another project has its name. Its port goes without one.
    attributes.is_named_after_server = set_name(all, &mut port, label).is_ok();
    if !attributes.is_named_after_server {
        port.dns_name.clear();
    }

    port.meta.touch(now);
    port_attributes::store(all, attributes);
    all.ports.put(port);
}

/// Takes its server's name from a port that leaves the server.
pub fn drop_server_name(all: &mut Tables, port: &mut Port) {
    let attributes = port_attributes::of(all, &port.id);
    if attributes.is_named_after_server {
        port.dns_name.clear();
        port_attributes::store(all, PortAttributes { is_named_after_server: false, ..attributes });
    }
}

/// The name of each of a port's addresses.
pub fn assignments(all: &Tables, p: &Port) -> Vec<DnsAssignment> {
    let domain = all.networks.get(&p.network).map_or(DEFAULT_DOMAIN, domain);
    let assignment = |fixed: &Fixed| {
        let hostname = p.hostname().map_or_else(|| address_label(fixed.address), str::to_owned);
        DnsAssignment { ip_address: fixed.address, fqdn: format!("{hostname}.{domain}."), hostname }
    };
    p.ips.iter().map(assignment).collect()
}
