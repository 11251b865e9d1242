//! Rules, name servers, MTUs and address pairs: what the API accepts, what it shows, and what hosts get.

use crate::world::World;
use cloud_core::{Options, network};
use hostnet_core::Plan;
use http_core::Method::{Get, Post, Put};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Creates a resource as the administrator. Gives it, or the name of the exception.
fn create(w: &mut World, kind: &str, fields: Value) -> Result<Value, String> {
    let target = format!("/network/v2.0/{}s", kind.replace('_', "-"));
    let answer = w.call(&w.admin.clone(), Post, &target, json!({kind: fields}));
    match answer.status {
        201 => Ok(answer.value()[kind].clone()),
        _ => Err(answer.value()["NeutronError"]["type"].as_str().unwrap().to_owned()),
    }
}

fn new_group(w: &mut World) -> Value {
    create(w, "security_group", json!({"name": "g"})).unwrap()["id"].clone()
}

fn rule_body(group: &Value, fields: &Value) -> Value {
    let mut body = fields.clone();
    (body["security_group_id"], body["direction"]) = (group.clone(), "ingress".into());
    body
}

fn ports(protocol: impl Into<Value>, min: impl Into<Value>, max: impl Into<Value>) -> Value {
    json!({"protocol": protocol.into(), "port_range_min": min.into(), "port_range_max": max.into()})
}

/// The plan of a host that has one port with these fields.
fn plan_with_port(w: &mut World, mut port: Value) -> Plan {
    port["network_id"] = create(w, "network", json!({})).unwrap()["id"].clone();
    port["binding:host_id"] = "h1".into();
    create(w, "port", port).unwrap();
    let mut state = w.members[0].state().clone();
    network::host_is(&mut state, w.now, "h1", [192, 0, 2, 1].into(), BTreeMap::new());
    network::plan(&state, "h1")
}

#[test]
fn a_rule_comes_back_as_it_was_sent_and_its_other_spellings_are_duplicates() {
    let mut w = World::new(1);
    let group = new_group(&mut w);
    for (sent, duplicate) in [
        (json!({"protocol": "112"}), json!({"protocol": "VRRP"})),
        (json!({"protocol": "ip"}), json!({"protocol": 0})),
        (json!({"protocol": "icmp", "ethertype": "IPv6"}), json!({"protocol": "58", "ethertype": "IPv6"})),
        (ports("udp", 1, 65_535), json!({"protocol": "17"})),
        (ports("icmp", 0, 0), ports(1, "0", "0")),
        (json!({"protocol": "gre"}), ports("gre", 1, 65_535)),
        (json!({"remote_ip_prefix": "0.0.0.0/0"}), json!({})),
        (json!({"remote_ip_prefix": "192.0.2.7/32"}), json!({"remote_ip_prefix": "192.0.2.7"})),
        (json!({"remote_ip_prefix": "192.0.2.7/24"}), json!({"remote_ip_prefix": "192.0.2.7/24"})),
        (json!({"remote_ip_prefix": "192.0.2.0/24"}), json!({"remote_ip_prefix": "192.0.2.0/24"})),
    ] {
        let id = create(&mut w, "security_group_rule", rule_body(&group, &sent)).unwrap()["id"].clone();
        let target = format!("/network/v2.0/security-group-rules/{}", id.as_str().unwrap());
        let shown = w.ok(&w.admin.clone(), Get, &target, Value::Null);
        for (name, value) in sent.as_object().unwrap() {
            assert_eq!(&shown["security_group_rule"][name], value, "{sent}");
        }
        let refusal = create(&mut w, "security_group_rule", rule_body(&group, &duplicate));
        assert_eq!(refusal.unwrap_err(), "SecurityGroupRuleExists", "{duplicate}");
    }

    let twice = [json!({"protocol": "esp"}), json!({"protocol": 50})].map(|r| rule_body(&group, &r));
    let body = json!({"security_group_rules": twice});
    let refusal = w.call(&w.admin.clone(), Post, "/network/v2.0/security-group-rules", body);
    assert_eq!(refusal.value()["NeutronError"]["type"], "DuplicateSecurityGroupRuleInPost");
}

#[test]
fn a_rule_is_refused_with_neutrons_exception() {
    let mut w = World::new(1);
    let group = new_group(&mut w);
    for (fields, exception) in [
        (json!({"protocol": "ipv6-icmp"}), "EthertypeConflictWithProtocol"),
        (json!({"protocol": 44, "ethertype": "IPv4"}), "EthertypeConflictWithProtocol"),
        (json!({"protocol": 256}), "RuleInvalidProtocol"),
        (json!({"remote_ip_prefix": "::/0"}), "RuleParameterConflict"),
        (ports("icmp", -1, -1), "InvalidPortValue"),
        (ports("icmp", 256, 0), "InvalidIcmpValue"),
        (ports("icmp", Value::Null, 3), "MissingIcmpType"),
        (ports("tcp", 0, 65_535), "InvalidPortValue"),
        (ports("tcp", 1, 65_536), "InvalidPortValue"),
        (ports("tcp", 9, 8), "InvalidPortRange"),
        (ports("tcp", 9, Value::Null), "InvalidPortRange"),
        (ports("vrrp", 1, 2), "InvalidProtocolForPort"),
        (ports(Value::Null, 1, 2), "ProtocolRequiredWithPorts"),
    ] {
        let refusal = create(&mut w, "security_group_rule", rule_body(&group, &fields));
        assert_eq!(refusal.unwrap_err(), format!("SecurityGroup{exception}"), "{fields}");
    }
}

#[test]
fn a_host_gets_what_a_rule_means_and_virtual_ips_are_members() {
    let mut w = World::new(1);
    let group = new_group(&mut w);
    let fields = json!({"protocol": "0", "remote_ip_prefix": "192.0.2.7/24"});
    let made = create(&mut w, "security_group_rule", rule_body(&group, &fields)).unwrap();
    assert_eq!(made["normalized_cidr"], "192.0.2.0/24");
    create(&mut w, "security_group_rule", rule_body(&group, &json!({"remote_group_id": group}))).unwrap();

    let pairs = json!([{"ip_address": "10.0.0.100"}, {"ip_address": "0.0.0.0/0"}]);
    let plan = plan_with_port(&mut w, json!({"security_groups": [group], "allowed_address_pairs": pairs}));
    let rule = plan.groups[0].rules.iter().find(|r| r.prefix.is_some()).unwrap();
    assert_eq!((rule.protocol, rule.prefix), (None, "192.0.2.0/24".parse().ok()));
    assert_eq!(json!(plan.groups[0].members), json!(["10.0.0.100"]));
}

#[test]
fn tunnels_flood_only_when_no_agent_of_level_1_is_left() {
    assert!(plan_with_port(&mut World::new(1), json!({})).flooding);
    let mut old = World::on(1, Options::default(), |keys| drop(keys.remove(replica::level::KEY)));
    assert_eq!(json!(plan_with_port(&mut old, json!({}))).get("flooding"), None);
}

#[test]
fn name_servers_keep_their_order_and_are_checked() {
    let mut w = World::new(1);
    let network = create(&mut w, "network", json!({})).unwrap()["id"].clone();
    let mut subnet = |servers: Value| {
        let fields = json!({"network_id": network, "cidr": "10.0.0.0/24", "dns_nameservers": servers});
        create(&mut w, "subnet", fields).map(|made| made["dns_nameservers"].clone())
    };
    assert_eq!(subnet(json!(["192.0.2.1", "192.0.2.1"])).unwrap_err(), "HTTPBadRequest");
    assert_eq!(subnet(json!(["2001:db8::53"])).unwrap_err(), "InvalidInput");

    let servers = json!(["192.0.2.9", "192.0.2.1", "192.0.2.5"]);
    assert_eq!(subnet(servers.clone()), Ok(servers));
}

#[test]
fn a_networks_mtu_follows_the_options() {
    let jumbo = ("global_physnet_mtu", "9000");
    for (settings, largest) in [
        (&[][..], [1450, 1500, 1500]),
        (&[jumbo, ("path_mtu", "0")], [8950, 9000, 9000]),
        (&[jumbo, ("path_mtu", "1550"), ("physical_network_mtus", "a:1400, wire:4000")], [1500, 4000, 9000]),
        (&[("path_mtu", "9000"), ("overlay_ip_version", "6")], [1430, 1500, 1500]),
    ] {
        let mut options = Options { password_hash_rounds: 4, ..Options::default() };
        settings.iter().for_each(|(name, value)| options.mtu.set(name, value).unwrap());
        let mut w = World::with(1, options);
        let flat = json!({"provider:network_type": "flat", "provider:physical_network": "wire"});
        for (fields, mtu) in
            [json!({}), flat, json!({"provider:network_type": "local"})].into_iter().zip(largest)
        {
            let made = create(&mut w, "network", fields).unwrap();
            assert_eq!(made["mtu"], mtu, "{settings:?}");
            let target = format!("/network/v2.0/networks/{}", made["id"].as_str().unwrap());
            let mut set =
                |mtu: u32| w.call(&w.admin.clone(), Put, &target, json!({"network": {"mtu": mtu}})).status;
            assert_eq!([set(mtu + 1), set(1300), set(mtu)], [400, 200, 200], "{settings:?}");
        }
    }

    for (name, value) in [("path_mtu", "50"), ("overlay_ip_version", "5"), ("physical_network_mtus", "wire")]
    {
        assert!(Options::default().mtu.set(name, value).is_err(), "{name}");
    }
}
