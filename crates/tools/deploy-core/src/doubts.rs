//! What a `cluster.toml` may say, but seldom means. `deploy check` and `apply` warn of it.

use crate::spec::{Role, Spec};
use core::net::{IpAddr, Ipv4Addr};
use std::collections::BTreeMap;
use steward_core::Selector;

pub fn of(spec: &Spec) -> Vec<String> {
    let mut doubts = Vec::new();
    doubts.extend(even_quorum(spec.with(Role::Mon).count(), "monitors"));

    let nodes = spec.with(Role::Cloud).count();
    doubts.extend(even_quorum(nodes, "cloud nodes"));
    if nodes > 1 && spec.cloud_address.is_none() {
        doubts.push(format!(
            "the {nodes} cloud nodes have no cloud_address, so clients lose the API with the node that they name"
        ));
    }

    let shared = [
        ("cloud_address", spec.cloud_address),
        ("nfs.address", spec.nfs.as_ref().and_then(|nfs| nfs.address)),
    ];
    for (key, address) in shared {
        doubts.extend(address.and_then(|ip| misplaced(spec, key, ip)));
    }

    doubts.extend(same_destination(spec));
    doubts.extend(taken_dashboard_port(spec));
    doubts.extend(crate::acme::doubt(spec));
    for (name, schedule) in spec.steward().schedules {
        for selector in schedule.select.iter().filter(|selector| lacks_id(selector)) {
            doubts.push(format!("[schedules.{name}]: {selector} selects by id, and this looks like a name"));
        }
    }

    doubts
}

fn even_quorum(count: usize, members: &str) -> Option<String> {
    match count {
        2 => Some(format!("two {members} stop when either fails, so they are less safe than one; use three")),
        4 | 6 => Some(format!("{count} {members} survive no more failures than {}", count - 1)),
        _ => None,
    }
}

/// The hosts may have further subnets, or a wider one, so neither case is an error.
fn misplaced(spec: &Spec, key: &str, ip: Ipv4Addr) -> Option<String> {
    let ip = IpAddr::V4(ip);
    if let Some((name, _)) = spec.hosts.iter().find(|(_, host)| host.address == Some(ip)) {
        return Some(format!(
            "{key} {ip} is the address of {name}, but moves between hosts; take a free one"
        ));
    }

    let network = spec.public_network?;
    if !network.contains(&ip) {
        return Some(format!(
            "{key} {ip} is outside public_network {network}; its hosts need a subnet with it"
        ));
    }

    let is_reserved = [network.network(), network.broadcast()].contains(&ip);
    is_reserved
        .then(|| format!("{key} {ip} is the first or last address of {network}, which no host can have"))
}

fn same_destination(spec: &Spec) -> Option<String> {
    let mut seen = BTreeMap::new();
    spec.hosts.iter().find_map(|(name, host)| {
        let ssh = host.ssh.as_ref()?;
        let other = seen.insert(ssh, name)?;
        Some(format!("the hosts {other} and {name} have the same ssh destination {ssh}"))
    })
}

fn taken_dashboard_port(spec: &Spec) -> Option<String> {
    let port = spec.dashboard_port?.get();
    let has = |role| spec.with(role).next().is_some();
    let user = match port {
        3300 | 6789 => "the monitors",
        6800..=7300 => "the OSDs",
        5000 | 5001 if has(Role::Cloud) => "the cloud nodes",
        7480 if has(Role::S3) => "the S3 gateways",
        _ => return None,
    };
    Some(format!("dashboard_port {port} is a usual port of {user}"))
}

fn lacks_id(selector: &Selector) -> bool {
    let (Selector::Project(id) | Selector::Server(id) | Selector::Volume(id)) = selector else {
        return false;
    };
    let digits = id.replace('-', "");
    digits.len() != 32 || !digits.bytes().all(|digit| digit.is_ascii_hexdigit())
}
