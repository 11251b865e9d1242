//! What a handover would do to the servers that stay at the source.

use crate::field;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Each port's network, with the port that a device has plugged in: that port itself, or its trunk's parent.
fn connections<'v>(ports: &'v [Value], trunks: &[Value]) -> Vec<(&'v str, &'v Value)> {
    let by_id: BTreeMap<&str, &Value> = ports.iter().map(|port| (field(port, "id"), port)).collect();

    let mut parents = BTreeMap::new();
    for trunk in trunks {
        let Some(parent) = by_id.get(field(trunk, "port_id")) else { continue };
        for subport in trunk["sub_ports"].as_array().into_iter().flatten() {
            parents.insert(field(subport, "port_id"), *parent);
        }
    }

    let connection = |port: &'v Value| {
        let plugged = parents.get(field(port, "id")).copied().unwrap_or(port);
        (field(port, "network_id"), plugged)
    };
    ports.iter().map(connection).collect()
}

/// The servers that share a tunneled network with these units, but are not among them, each with that
/// network.
///
/// The other lists are the source's. They also show servers that the cloud knows nothing of: those whose
/// ports were refused, and those that are newer than the import.
pub fn stranded_servers<'v>(
    units: &[Value],
    networks: &'v [Value],
    ports: &'v [Value],
    trunks: &[Value],
    amphorae: &[Value],
) -> BTreeMap<&'v str, &'v str> {
    let moving: BTreeSet<&str> = units.iter().map(|unit| field(unit, "id")).collect();
    let amphorae: BTreeSet<&str> = amphorae.iter().map(|amphora| field(amphora, "compute_id")).collect();

    let is_tunneled =
        |network: &&Value| matches!(field(network, "provider:network_type"), "vxlan" | "geneve" | "gre");
    let tunneled: BTreeSet<&str> =
        networks.iter().filter(is_tunneled).map(|network| field(network, "id")).collect();

    let connections = connections(ports, trunks);
    let mut affected = BTreeSet::new();
    for &(network, port) in &connections {
        // Octavia puts `lb-` before a balancer's id.
        let device = field(port, "device_id").trim_start_matches("lb-");
        if moving.contains(device) && tunneled.contains(network) {
            affected.insert(network);
        }
    }

    let mut stranded = BTreeMap::new();
    for (network, port) in connections {
        let server = field(port, "device_id");
        let is_server = field(port, "device_owner").starts_with("compute:") && !server.is_empty();
        let stays = is_server && !moving.contains(server) && !amphorae.contains(server);
        if stays && affected.contains(network) {
            stranded.insert(server, network);
        }
    }
    stranded
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_server_that_stays_on_a_moving_tunnel_is_stranded() {
        let networks = [("inner", "geneve"), ("other", "vxlan"), ("public", "flat")]
            .map(|(id, kind)| json!({"id": id, "provider:network_type": kind}));
        let ports = [
            ("inner", "router", "network:router_interface"),
            ("public", "router", "network:router_gateway"),
            ("inner", "moves", "compute:nova"),
            ("inner", "stays", "compute:az1"),
            ("inner", "amphora", "compute:nova"),
            ("other", "elsewhere", "compute:nova"),
            ("public", "outside", "compute:nova"),
        ]
        .map(|(network, device, owner)| json!({"network_id": network, "device_id": device, "device_owner": owner}));

        let units = [json!({"id": "router"}), json!({"id": "moves"})];
        let stranded = stranded_servers(&units, &networks, &ports, &[], &[json!({"compute_id": "amphora"})]);
        assert_eq!(stranded, [("stays", "inner")].into());
    }

    #[test]
    fn a_subport_counts_as_a_port_of_its_trunks_server() {
        let networks = [("inner", "geneve"), ("public", "flat")]
            .map(|(id, kind)| json!({"id": id, "provider:network_type": kind}));
        let ports = [
            ("interface", "inner", "router", "network:router_interface"),
            ("plain", "inner", "neighbour", "compute:nova"),
            ("parent", "public", "trunked", "compute:nova"),
            ("subport", "inner", "", "trunk:subport"),
        ]
        .map(|(id, network, device, owner)| {
            json!({"id": id, "network_id": network, "device_id": device, "device_owner": owner})
        });
        let trunks = [json!({"port_id": "parent", "sub_ports": [{"port_id": "subport"}]})];

        for (moving, staying) in [(["router", "neighbour"], "trunked"), (["trunked", "other"], "neighbour")] {
            let units = moving.map(|id| json!({"id": id}));
            assert_eq!(
                stranded_servers(&units, &networks, &ports, &trunks, &[]),
                [(staying, "inner")].into()
            );
        }
    }
}
