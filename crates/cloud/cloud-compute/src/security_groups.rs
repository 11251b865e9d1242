//! The security groups of a server, in Nova's older form.

use crate::common::find;
use cloud_network as network;
use cloud_state::{Ctx, Reply, State};
use http_core::Answer;
use serde_json::{Value, json};

/// One of Neutron's rules.
fn rule_json(state: &State, rule: &Value) -> Value {
    let (from, to) = match (rule["protocol"].as_str(), &rule["port_range_min"], &rule["port_range_max"]) {
        (Some("tcp" | "udp"), Value::Null, Value::Null) => (json!(1), json!(65535)),
        (Some(_), Value::Null, Value::Null) => (json!(-1), json!(-1)),
        (_, from, to) => (from.clone(), to.clone()),
    };
    let everybody = if rule["ethertype"] == "IPv6" { "::/0" } else { "0.0.0.0/0" };
    let (group, range) = match rule["remote_group_id"].as_str().and_then(|id| state.network.groups.get(id)) {
        Some(remote) => (json!({"name": remote.name, "tenant_id": remote.project}), json!({})),
        None => (json!({}), json!({"cidr": rule["remote_ip_prefix"].as_str().unwrap_or(everybody)})),
    };
    json!({
        "id": rule["id"], "parent_group_id": rule["security_group_id"], "ip_protocol": rule["protocol"],
        "from_port": from, "to_port": to, "group": group, "ip_range": range,
    })
}

/// `GET /servers/{server_id}/os-security-groups`. Nova knows only rules for ingress.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let ports = find(ctx, state)?.nics.iter().map(|nic| nic.port.as_str());
    let mut groups = network::groups_of_ports(state, ports);
    groups.sort_by_cached_key(|g| ["tenant_id", "name"].map(|key| g[key].as_str().map(str::to_owned)));
    let show = |g: &Value| {
        let rules = g["security_group_rules"].as_array().into_iter().flatten();
        let rules: Value =
            rules.filter(|r| r["direction"] == "ingress").map(|r| rule_json(state, r)).collect();
        json!({
            "id": g["id"], "description": g["description"], "name": g["name"], "tenant_id": g["tenant_id"],
            "rules": rules,
        })
    };
    Ok(Answer::json(200, &json!({"security_groups": groups.iter().map(show).collect::<Value>()})))
}
