//! VLAN networks, trunks, stateless groups, default rules and names of ports: the API, and what hosts get.

use cloud_core::fuzz::Scene;
use hostnet_core::Plan;
use hostnet_core::plan::{Subport, Wire};
use serde_json::{Value, json};

#[track_caller]
fn request(s: &mut Scene, user: &str, line: &str, body: Value, status: u16) -> Value {
    let (method, path) = line.split_once(' ').unwrap();
    let answer = s.call(user, &format!("{method} /network/v2.0/{path} {body}"));
    assert_eq!(answer.status, status, "{line} {body}: {}", answer.value());
    answer.value()
}

/// Creates a resource, and gives it or the name of the exception.
#[track_caller]
fn make(s: &mut Scene, user: &str, kind: &str, fields: Value, status: u16) -> Value {
    let path = if kind.contains("group") { kind.replace('_', "-") } else { kind.to_owned() };
    let mut body = request(s, user, &format!("POST {path}s"), json!({kind: fields}), status);
    if status == 201 { body[kind].take() } else { body["NeutronError"]["type"].take() }
}

fn id(resource: &Value) -> &str {
    resource["id"].as_str().unwrap()
}

fn vlan(physical: &str, id: Option<i64>) -> Value {
    json!({"provider:network_type": "vlan", "provider:physical_network": physical, "provider:segmentation_id": id})
}

/// The plan of `node`, if it had the physical network `wire` at `bond0`.
fn plan(s: &Scene) -> Plan {
    let mut state = s.state().clone();
    let bridges = [("wire".to_owned(), "bond0".to_owned())].into();
    cloud_network::host_is(&mut state, Default::default(), "node", [192, 0, 2, 1].into(), bridges);
    cloud_network::plan(&state, "node")
}

fn planned(s: &Scene, port: &str) -> Option<hostnet_core::plan::Port> {
    plan(s).ports.into_iter().find(|p| p.id == port)
}

fn bound_port(s: &mut Scene, network: &Value) -> Value {
    make(s, "admin", "port", json!({"network_id": network["id"], "binding:host_id": "node"}), 201)
}

#[test]
fn a_vlan_id_has_one_network_on_each_physical_network() {
    let s = &mut Scene::default();
    let made = make(s, "admin", "network", vlan("wire", Some(7)), 201);
    assert_eq!((&made["provider:segmentation_id"], &made["mtu"]), (&json!(7), &json!(1500)));
    assert_eq!(make(s, "admin", "network", vlan("wire", Some(7)), 409), "VlanIdInUse");

    make(s, "admin", "network", vlan("other", Some(7)), 201);
    for wrong in [0, 4095, -1, 65_543] {
        make(s, "admin", "network", vlan("wire", Some(wrong)), 400);
    }
    make(s, "member", "network", vlan("wire", Some(8)), 403);
    assert_eq!(make(s, "admin", "network", vlan("wire", None), 503), "NoNetworkAvailable");

    let port = bound_port(s, &made);
    assert!(plan(s).networks.iter().any(|n| n.wire == Wire::Vlan("bond0".to_owned(), 7)));
    assert!(planned(s, id(&port)).unwrap().is_untagged);
}

#[test]
fn a_flat_networks_guests_lose_their_tags_while_its_wire_has_a_vlan_network() {
    let s = &mut Scene::default();
    let flat = json!({"provider:network_type": "flat", "provider:physical_network": "wire"});
    let flat = make(s, "admin", "network", flat, 201);
    let port = bound_port(s, &flat);
    assert!(!planned(s, id(&port)).unwrap().is_untagged);

    let tagged = make(s, "admin", "network", vlan("wire", Some(7)), 201);
    assert!(planned(s, id(&port)).unwrap().is_untagged);
    request(s, "admin", &format!("DELETE networks/{}", id(&tagged)), Value::Null, 204);
    assert!(!planned(s, id(&port)).unwrap().is_untagged);
}

#[test]
fn a_server_goes_to_no_host_that_lacks_the_wire_of_its_vlan() {
    let s = &mut Scene::default();
    let network = make(s, "admin", "network", vlan("wire", Some(7)), 201);
    make(
        s,
        "admin",
        "subnet",
        json!({"network_id": network["id"], "ip_version": 4, "cidr": "10.7.0.0/24"}),
        201,
    );

    let port = make(s, "admin", "port", json!({"network_id": network["id"]}), 201);
    let flavor = s.state().compute.flavors.iter().next().unwrap().id.clone();
    for card in [json!({"uuid": network["id"]}), json!({"port": port["id"]})] {
        let server = json!({"name": "s", "flavorRef": flavor, "imageRef": "$images", "networks": [card]});
        let made =
            s.call("admin", &format!("POST /compute/v2.1/servers {}", json!({"server": server}))).value();
        let shown = s.call("admin", &format!("GET /compute/v2.1/servers/{}", id(&made["server"]))).value();
        let fault = shown["server"]["fault"]["message"].as_str().unwrap_or_default();
        assert!(fault.ends_with("0 on the physical network wire."), "{shown}");
    }
}

#[test]
fn projects_take_their_own_ranges_then_shared_ones_then_vxlan() {
    let s = &mut Scene::default();
    let mut range = |project: Option<&str>, minimum: u16, maximum: u16, status| {
        let fields = json!({
            "shared": project.is_none(), "project_id": project, "network_type": "vlan", "physical_network": "wire",
            "minimum": minimum, "maximum": maximum,
        });
        make(s, "admin", "network_segment_range", fields, status)
    };

    let shared = range(None, 10, 11, 201);
    range(Some("$project"), 20, 20, 201);
    range(Some("^project"), 30, 30, 201);
    assert_eq!(range(None, 11, 12, 409), "NetworkSegmentRangeOverlaps");
    range(None, 41, 40, 400);
    make(s, "admin", "network", vlan("wire", Some(10)), 201);

    let wires = [(); 3].map(|()| {
        let made = make(s, "member", "network", json!({}), 201);
        assert!(made.get("provider:network_type").is_none());
        s.state().network.networks.get(id(&made)).unwrap().wire.clone()
    });
    assert!(format!("{wires:?}").starts_with(r#"[Vlan("wire", 20), Vlan("wire", 11), Vxlan("#), "{wires:?}");

    let path = format!("network_segment_ranges/{}", id(&shared));
    let grown =
        request(s, "admin", &format!("PUT {path}"), json!({"network_segment_range": {"maximum": 12}}), 200);
    assert_eq!(grown["network_segment_range"]["available"], json!([12]));
    assert_eq!(grown["network_segment_range"]["used"]["11"], s.names["$project"]);
}

#[test]
fn subports_follow_their_parent_and_go_with_no_other() {
    let s = &mut Scene::default();
    let [parent, subport] = ["$trunk-parent", "$subport"].map(|name| s.names[name].clone());
    let change = |s: &mut Scene, port: &str, fields: Value, status| {
        request(s, "admin", &format!("PUT ports/{port}"), json!({"port": fields}), status)
    };
    assert_eq!(planned(s, &subport), None);
    change(s, &parent, json!({"binding:host_id": "node"}), 200);
    let on_host = planned(s, &subport).unwrap();
    assert!(on_host.up && on_host.subport == Some(Subport { parent: parent.clone(), vlan: 5 }));
    assert!(planned(s, &parent).unwrap().is_untagged);
    change(s, &parent, json!({"admin_state_up": false}), 200);
    assert!(!planned(s, &subport).unwrap().up);
    for fields in [json!({"binding:host_id": null}), json!({"device_id": ""}), json!({"device_owner": "x"})] {
        change(s, &subport, fields, 409);
    }
    change(s, &parent, json!({"device_owner": "network:dhcp"}), 409);
    let attach = json!({"interfaceAttachment": {"port_id": subport}});
    assert!(
        s.call("member", &format!("POST /compute/v2.1/servers/$servers/os-interface {attach}")).status >= 400
    );
    request(s, "member", "PUT routers/$routers/add_router_interface", json!({"port_id": parent}), 409);

    request(s, "member", "DELETE trunks/$trunks", Value::Null, 204);
    assert!(planned(s, &subport).is_none() && !planned(s, &parent).unwrap().is_untagged);
    request(s, "member", &format!("DELETE ports/{subport}"), Value::Null, 204);
}

#[test]
fn subports_move_with_a_server_and_outlive_it() {
    let s = &mut Scene::default();
    let server = s.names["$servers"].clone();
    let port = cloud_network::interfaces(s.state(), &server).remove(0).port;
    let subports = json!([{"port_id": "$spare-port", "segmentation_type": "vlan", "segmentation_id": 9}]);
    make(s, "member", "trunk", json!({"port_id": port, "sub_ports": subports}), 201);

    let mut state = s.state().clone();
    let now = Default::default();
    let hosts = |state: &cloud_state::State| {
        let subport = state.network.ports.get(&s.names["$spare-port"]).unwrap();
        subport.hosts().cloned().collect::<Vec<_>>().join(" ")
    };
    assert_eq!(hosts(&state), "node");

    cloud_network::bind_target(&mut state, now, &server, Some("next"));
    assert_eq!(hosts(&state), "node next");
    cloud_network::bind(&mut state, now, &server, "next");
    assert_eq!(hosts(&state), "next");
    cloud_network::unplug_all(&mut state, now, &server);
    assert_eq!(hosts(&state), "");
}

#[test]
fn the_owner_of_a_network_cannot_take_its_guests_ports_into_a_trunk() {
    let s = &mut Scene::default();
    let grant = json!({"object_type": "network", "object_id": "$spare", "action": "access_as_shared", "target_tenant": "^project"});
    request(s, "member", "POST rbac-policies", json!({"rbac_policy": grant}), 201);

    let foreign = make(s, "stranger", "port", json!({"network_id": "$spare"}), 201);
    make(s, "member", "trunk", json!({"port_id": foreign["id"]}), 403);
    let subports =
        json!({"sub_ports": [{"port_id": foreign["id"], "segmentation_type": "vlan", "segmentation_id": 9}]});
    request(s, "member", "PUT trunks/$trunks/add_subports", subports, 403);
}

#[test]
fn a_port_has_stateless_groups_or_stateful_ones() {
    let s = &mut Scene::default();
    let group = make(s, "member", "security_group", json!({"name": "s", "stateful": false}), 201);
    let mixed = json!({"network_id": "$networks", "security_groups": [group["id"], "$security-groups"]});
    assert_eq!(make(s, "member", "port", mixed, 409), "SecurityGroupConflict");

    let join = format!(
        r#"POST /compute/v2.1/servers/$servers/action {{"addSecurityGroup":{{"name":"{}"}}}}"#,
        id(&group)
    );
    assert_eq!(s.call("member", &join).status, 409);

    let port =
        json!({"network_id": "$networks", "security_groups": [group["id"]], "binding:host_id": "node"});
    let port = make(s, "admin", "port", port, 201);
    assert!(planned(s, id(&port)).unwrap().is_stateless);

    let update = format!("PUT security-groups/{}", id(&group));
    let body = json!({"security_group": {"stateful": true}});
    request(s, "member", &update, body.clone(), 409);
    request(s, "member", &format!("DELETE ports/{}", id(&port)), Value::Null, 204);
    assert_eq!(request(s, "member", &update, body, 200)["security_group"]["stateful"], true);
}

#[test]
fn new_groups_get_the_default_rules_of_their_kind() {
    let s = &mut Scene::default();
    let kind = "default_security_group_rule";
    let egress = request(
        s,
        "member",
        "GET default-security-group-rules?direction=egress&used_in_default_sg=true",
        Value::Null,
        200,
    );

    for rule in egress[format!("{kind}s")].as_array().unwrap() {
        request(s, "admin", &format!("DELETE default-security-group-rules/{}", id(rule)), Value::Null, 204);
    }

    let ssh = json!({"direction": "ingress", "protocol": "tcp", "port_range_min": 22, "port_range_max": 22, "remote_group_id": "PARENT"});
    make(s, "admin", kind, ssh.clone(), 201);
    make(s, "admin", kind, ssh, 409);
    make(s, "admin", kind, json!({"direction": "ingress", "remote_group_id": "$security-groups"}), 400);

    let group = make(s, "admin", "security_group", json!({"name": "g", "project_id": "new"}), 201);
    let [rule] = &group["security_group_rules"].as_array().unwrap()[..] else { panic!("{group}") };
    assert_eq!((&rule["port_range_min"], &rule["remote_group_id"]), (&json!(22), &group["id"]));

    let first = request(s, "admin", "GET security-groups?project_id=new&name=default", Value::Null, 200);
    let rules = first["security_groups"][0]["security_group_rules"].as_array().unwrap();
    assert!(
        rules.len() == 2 && rules.iter().all(|r| r["direction"] == "ingress" && r["protocol"].is_null()),
        "{first}"
    );
}

#[test]
fn a_ports_name_reaches_the_hosts_of_its_network() {
    let s = &mut Scene::default();
    let named = |name: &str, network: &str| json!({"network_id": network, "dns_name": name});
    for wrong in ["a_b", "-a", "a.b", "a.example.org.", "a b", &"a".repeat(64)] {
        make(s, "member", "port", named(wrong, "$networks"), 400);
    }

    request(s, "member", "PUT networks/$networks", json!({"network": {"dns_domain": "example.org"}}), 400);
    request(s, "member", "PUT networks/$networks", json!({"network": {"dns_domain": "Example.org."}}), 200);
    let port = make(s, "member", "port", named("DB.example.org.", "$networks"), 201);
    assert_eq!(port["dns_assignment"][0]["fqdn"], "db.example.org.");

    let network = json!({"id": s.names["$networks"]});
    bound_port(s, &network);
    let network = plan(s).networks.into_iter().find(|n| n.id == id(&network)).unwrap();
    assert_eq!(network.domain(), "example.org");
    assert_eq!(json!(network.names), json!({"db": [port["fixed_ips"][0]["ip_address"]]}));
    make(s, "member", "port", named("web", "$shared"), 201);
    make(s, "stranger", "port", named("web", "$shared"), 409);
}

#[test]
fn only_null_or_an_empty_object_removes_a_gateway() {
    for (info, status) in [(json!({"qos_policy_id": null}), 400), (json!({}), 200), (Value::Null, 200)] {
        let body = json!({"router": {"external_gateway_info": info}});
        let answer = request(&mut Scene::default(), "member", "PUT routers/$routers", body, status);
        assert!(answer["router"]["external_gateway_info"].is_null());
    }
}

#[test]
fn all_of_it_waits_for_its_format_level() {
    let s = &mut Scene::at_first_level();
    let range = json!({"network_type": "vlan", "physical_network": "wire", "minimum": 1, "maximum": 2});
    for (path, body) in [
        ("networks", json!({"network": vlan("wire", Some(7))})),
        ("networks", json!({"network": {"dns_domain": "example.org."}})),
        ("network_segment_ranges", json!({"network_segment_range": range})),
        ("ports", json!({"port": {"network_id": "$networks", "dns_name": "a"}})),
        ("trunks", json!({"trunk": {"port_id": "$ports"}})),
        ("security-groups", json!({"security_group": {"stateful": false}})),
        ("default-security-group-rules", json!({"default_security_group_rule": {"direction": "ingress"}})),
    ] {
        let answer = s.call("admin", &format!("POST /network/v2.0/{path} {body}"));
        assert!(
            answer.status >= 400 && answer.value().to_string().contains("finalize"),
            "{body}: {}",
            answer.value()
        );
    }
}
