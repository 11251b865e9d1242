//! Answers of the network service that the differential tester has shown at Neutron.

use crate::requests::{call, create, get, id_of, update};
use cloud_core::fuzz::Scene;
use serde_json::{Value, json};

fn add_interface(scene: &mut Scene, user: &str, router: &str, port: &str, status: u16) {
    let line = format!("PUT /network/v2.0/routers/{router}/add_router_interface");
    call(scene, user, &line, json!({"port_id": port}), status);
}

fn new_pool(scene: &mut Scene, prefix: &str, scope: Value) -> String {
    let pool = json!({"name": "p", "prefixes": [prefix], "default_prefixlen": 24, "address_scope_id": scope});
    id_of(&create(scene, "subnetpool", pool, 201))
}

#[test]
fn a_port_with_groups_keeps_its_port_security() {
    let scene = &mut Scene::default();
    update(scene, "port", "$ports", json!({"port_security_enabled": false}), 409);

    let with_group = json!({"port_security_enabled": false, "security_groups": ["$security-groups"]});
    update(scene, "port", "$ports", with_group, 400);
    update(scene, "port", "$ports", json!({"port_security_enabled": false, "security_groups": []}), 200);
}

#[test]
fn a_dhcp_servers_port_is_not_filtered_and_holds_no_subnet() {
    let scene = &mut Scene::default();
    let subnet = json!({"network_id": "$bare", "ip_version": 4, "cidr": "10.7.0.0/24"});
    let subnet = id_of(&create(scene, "subnet", subnet, 201));
    let port = create(scene, "port", json!({"network_id": "$bare", "device_owner": "network:dhcp"}), 201);
    assert_eq!(port["port_security_enabled"], false);

    call(scene, "admin", &format!("DELETE /network/v2.0/subnets/{subnet}"), json!({}), 204);
    let port = get(scene, &format!("/network/v2.0/ports/{}", id_of(&port)));
    assert_eq!(port["port"]["fixed_ips"], json!([]));
}

#[test]
fn a_ports_subnet_is_not_found_if_it_is_hidden_and_wrong_if_it_is_in_another_network() {
    let scene = &mut Scene::default();
    for (subnet, status) in [("^subnets", 404), ("$spare-subnet", 400)] {
        let port = json!({"port": {"network_id": "$networks", "fixed_ips": [{"subnet_id": subnet}]}});
        call(scene, "member", "POST /network/v2.0/ports", port, status);
    }
}

#[test]
fn a_router_takes_no_address_that_another_project_keeps_out_of_its_pools() {
    let scene = &mut Scene::default();
    let at_gateway =
        json!({"network_id": "$shared", "project_id": "$project", "fixed_ips": [{"ip_address": "10.9.0.1"}]});
    let port = id_of(&create(scene, "port", at_gateway, 201));

    add_interface(scene, "member", "$routers", &port, 400);
    add_interface(scene, "admin", "$routers", &port, 200);
}

#[test]
fn a_floating_ip_takes_the_router_that_is_its_ports_gateway() {
    let scene = &mut Scene::default();
    let pools = json!([{"start": "10.7.0.10", "end": "10.7.0.99"}]);
    let subnet =
        json!({"network_id": "$bare", "cidr": "10.7.0.0/24", "gateway_ip": null, "allocation_pools": pools});
    let subnet = id_of(&create(scene, "subnet", subnet, 201));
    let target = id_of(&create(scene, "port", json!({"network_id": "$bare"}), 201));

    let routers = ["10.7.0.1", "10.7.0.2"].map(|address| {
        let router = json!({"external_gateway_info": {"network_id": "$external"}});
        let router = id_of(&create(scene, "router", router, 201));
        let port = json!({"network_id": "$bare", "fixed_ips": [{"ip_address": address}]});
        let port = id_of(&create(scene, "port", port, 201));
        add_interface(scene, "admin", &router, &port, 200);
        (router, address)
    });

    for (router, address) in routers {
        let scene = &mut scene.fork();
        update(scene, "subnet", &subnet, json!({"gateway_ip": address}), 200);
        let floating = update(scene, "floatingip", "$floatingips", json!({"port_id": target}), 200);
        assert_eq!(floating["router_id"], router);
    }
}

#[test]
fn a_networks_subnets_may_come_from_all_pools_of_one_address_scope() {
    let scene = &mut Scene::default();
    let first = new_pool(scene, "10.20.0.0/16", json!("$address-scopes"));
    let second = new_pool(scene, "10.21.0.0/16", json!("$address-scopes"));
    let without_scope = new_pool(scene, "10.22.0.0/16", Value::Null);

    for (pool, status) in [(&first, 201), (&second, 201), (&without_scope, 400)] {
        create(
            scene,
            "subnet",
            json!({"network_id": "$bare", "ip_version": 4, "subnetpool_id": pool}),
            status,
        );
    }
    update(scene, "subnetpool", &second, json!({"address_scope_id": null}), 400);
}

#[test]
fn a_pool_or_a_scope_is_shared_for_the_project_that_a_policy_names() {
    let scene = &mut Scene::default();
    for (object_type, collection) in [("subnetpool", "subnetpools"), ("address_scope", "address-scopes")] {
        let policy = json!({"rbac_policy": {
            "object_type": object_type, "object_id": format!("${collection}"), "action": "access_as_shared",
            "target_tenant": "^project",
        }});
        call(scene, "member", "POST /network/v2.0/rbac-policies", policy, 201);

        for (user, is_shared) in [("member", false), ("stranger", true)] {
            let line = format!("GET /network/v2.0/{collection}/${collection}");
            let shown = call(scene, user, &line, Value::Null, 200);
            assert_eq!(shown[object_type]["shared"], is_shared, "{line} as {user}");
        }
    }
}

#[test]
fn a_forwarding_can_be_changed_after_its_port_has_got_a_floating_ip() {
    let scene = &mut Scene::default();
    let forwardings = "/network/v2.0/floatingips/$floatingips/port_forwardings";
    let new = json!({"port_forwarding": {
        "protocol": "tcp", "external_port": 80, "internal_port": 80, "internal_port_id": "$ports",
    }});
    let id = id_of(&call(scene, "member", &format!("POST {forwardings}"), new, 201)["port_forwarding"]);
    create(scene, "floatingip", json!({"floating_network_id": "$external", "port_id": "$ports"}), 201);

    let change = json!({"port_forwarding": {"external_port": 81}});
    call(scene, "member", &format!("PUT {forwardings}/{id}"), change, 200);
}

#[test]
fn an_owner_may_repeat_a_false_but_not_turn_off_what_an_administrator_has_turned_on() {
    for (kind, collection, field) in [
        ("network", "networks", "shared"),
        ("network", "networks", "router:external"),
        ("address_scope", "address-scopes", "shared"),
        ("subnetpool", "subnetpools", "is_default"),
    ] {
        let scene = &mut Scene::default();
        let line = format!("PUT /network/v2.0/{collection}/${collection}");
        let steps =
            [("member", false, 200), ("admin", true, 200), ("member", false, 403), ("admin", false, 200)];
        for (user, value, status) in steps {
            call(scene, user, &line, json!({kind: {field: value}}), status);
        }
    }
}
