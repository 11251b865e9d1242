//! Keeps a plan from harming the devices that lead to physical networks. They are the operator's, and the
//! host may live on them.

use crate::faults::{self, Faults};
use crate::kernel_objects::{KernelObject, Line};
use crate::plan::{Plan, Wire};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The faults of the ports whose networks the cloud has left out, since this host lacks their wire.
pub fn unmapped(plan: &Plan) -> Faults {
    let networks: BTreeSet<&String> = plan.networks.iter().map(|n| &n.id).collect();
    let reason = "The host has no entry in its bridges for the port's physical network";
    plan.ports
        .iter()
        .filter(|p| !networks.contains(&p.network))
        .map(|p| (p.id.clone(), reason.to_owned()))
        .collect()
}

/// The networks whose devices could cut the host off, with the reasons. `links` is what
/// `ip -json -details link show` says.
pub fn refused(plan: &Plan, links: &Value) -> BTreeMap<String, String> {
    let link = |name: &str| links.as_array().into_iter().flatten().find(|link| link["ifname"] == name);
    let reason = |wire: &Wire| match wire {
        // A bond would take a guest's device as one more of its links.
        Wire::Bridge(name) if link(name)?["linkinfo"]["info_kind"] != "bridge" => {
            Some(format!("{name} is no bridge, and a flat network needs one"))
        }
        // A VLAN device takes its frames before the parent's own master sees them.
        Wire::Vlan(name, _) => Some(format!(
            "{name} belongs to {}, which its bridges must name instead",
            link(name)?["master"].as_str()?
        )),
        _ => None,
    };
    plan.networks.iter().filter_map(|n| Some((n.id.clone(), reason(&n.wire)?))).collect()
}

/// Lines that keep the MTU of the operator's bridges, where it is above that of their networks. Linux
/// lowers a bridge to its smallest port, unless somebody has changed the bridge's own MTU.
pub fn pin_mtus(plan: &Plan, links: &Value) -> Vec<Line> {
    let mut lines = Vec::new();
    for network in &plan.networks {
        let Wire::Bridge(name) = &network.wire else { continue };
        let is_it = |link: &&Value| link["ifname"] == *name && link["linkinfo"]["info_kind"] == "bridge";
        let mtu = links.as_array().into_iter().flatten().find(is_it).and_then(|link| link["mtu"].as_u64());

        // The kernel takes this for a change only if a port has lowered the MTU meanwhile.
        if let Some(mtu) = mtu.filter(|mtu| *mtu > network.mtu.into()) {
            let text = format!("link set dev {name} mtu {mtu}");
            lines.push(Line { netns: String::new(), is_bridge: false, text });
        }
    }

    lines
}

/// Takes the devices of the [`refused`] networks out of `wanted`, and gives the faults that follow.
pub fn protect(
    plan: &Plan,
    refused: &BTreeMap<String, String>,
    desired: &mut BTreeSet<KernelObject>,
) -> Faults {
    let mut faults = unmapped(plan);
    for n in &plan.networks {
        let Some(reason) = refused.get(&n.id) else { continue };
        desired.retain(|t| match &n.wire {
            Wire::Bridge(name) => t.bridge() != Some(name),
            Wire::Vlan(name, _) => !matches!(t, KernelObject::Vlan { parent, .. } if parent == name),
            _ => true,
        });
        let reason = format!("The host cannot set up the network's devices: {reason}");
        faults.extend(faults::users(plan, &n.id).map(|id| (id.clone(), reason.clone())));
    }

    faults
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kernel_objects::desired_objects;
    use serde_json::json;

    #[test]
    fn no_device_joins_a_bond_and_none_takes_frames_from_a_bridges_port() {
        let links = json!([
            {"ifname": "bond0", "linkinfo": {"info_kind": "bond"}},
            {"ifname": "br0", "linkinfo": {"info_kind": "bridge"}},
            {"ifname": "eth0", "master": "br0"},
        ]);

        for (wire, is_refused) in [
            (json!({"Bridge": "br0"}), false),
            (json!({"Vlan": ["br0", 7]}), false),
            (json!({"Vlan": ["bond0", 7]}), false),
            (json!({"Bridge": "bond0"}), true),
            (json!({"Vlan": ["eth0", 7]}), true),
        ] {
            let plan: Plan = serde_json::from_value(json!({
                "groups": [], "routers": [],
                "networks": [{"id": "a", "mtu": 1500, "wire": wire, "remote": [], "subnets": []}],
                "ports": [{
                    "id": "b", "network": "a", "mac": "fa:16:3e:00:00:01", "up": true, "ips": [], "pairs": [],
                    "security": true, "groups": [],
                }],
            }))
            .unwrap();

            let mut objects = desired_objects(&plan, "t");
            assert_eq!(
                protect(&plan, &refused(&plan, &links), &mut objects).contains_key("b"),
                is_refused,
                "{wire}"
            );

            let is_outside = |t: &KernelObject| {
                matches!(t, KernelObject::Vlan { .. }) || t.bridge().is_some_and(|b| b != "lob-a")
            };
            assert_eq!(objects.iter().any(is_outside), !is_refused, "{wire}");
        }
    }
}
