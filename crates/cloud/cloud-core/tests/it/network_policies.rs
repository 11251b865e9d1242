//! The network service's RBAC, QoS, port forwarding, DHCP options and auto-allocated topologies.

use cloud_core::fuzz::Scene;
use cloud_core::network;
use hostnet_core::plan::Limit;
use serde_json::Value;

/// Runs lines of `USER STATUS METHOD PATH [BODY] [=> NAME]`, and returns the last response.
#[track_caller]
fn play(scene: &mut Scene, script: &str) -> Value {
    let mut last = Value::Null;
    for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (request, name) = line.split_once(" => ").unwrap_or((line, ""));
        let [user, status, method, rest] = request.splitn(4, ' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let root = if rest.starts_with('/') { "" } else { "/network/v2.0/" };
        let answer = scene.call(user, &format!("{method} {root}{rest}"));
        last = answer.value();
        assert_eq!(answer.status.to_string(), status, "{line}: {last}");

        if !name.is_empty() {
            let made = last.as_object().unwrap().values().next().unwrap();
            scene
                .names
                .insert(format!("${name}"), made.get(0).unwrap_or(made)["id"].as_str().unwrap().into());
        }
    }

    last
}

fn share(object_type: &str, object: &str, action: &str, target: &str) -> String {
    format!(
        r#"POST rbac-policies {{"rbac_policy":{{"object_type":"{object_type}","object_id":"{object}","action":"access_as_{action}","target_tenant":"{target}"}}}}"#
    )
}

#[test]
fn a_shared_network_is_used_by_its_target_and_changed_by_its_owner() {
    let s = &mut Scene::default();
    let grant = share("network", "$networks", "shared", "^project");
    let script = format!(
        r#"stranger 404 GET networks/$networks
        stranger 400 {grant}
        member 403 {}
        member 403 {}
        member 201 {grant} => grant
        member 409 {grant}
        stranger 404 DELETE rbac-policies/$grant
        stranger 200 GET subnets/$subnets
        stranger 403 PUT networks/$networks {{"network":{{"name":"mine"}}}}
        stranger 403 DELETE subnets/$subnets
        stranger 201 POST ports {{"port":{{"network_id":"$networks"}}}} => guest
        member 409 DELETE rbac-policies/$grant
        member 409 PUT rbac-policies/$grant {{"rbac_policy":{{"target_tenant":"other"}}}}
        member 403 PUT rbac-policies/$grant {{"rbac_policy":{{"target_tenant":"*"}}}}
        stranger 200 GET networks?id=$networks"#,
        share("network", "$networks", "shared", "*"),
        share("network", "$networks", "external", "^project"),
    );
    assert_eq!(play(s, &script)["networks"][0]["shared"], true);

    play(
        s,
        "stranger 204 DELETE ports/$guest\nmember 204 DELETE rbac-policies/$grant\nstranger 404 GET networks/$networks",
    );
}

#[test]
fn a_shared_pool_does_not_pass_on_another_projects_address_scope() {
    let pass_on = share("subnetpool", "$inner", "shared", "third");
    let script = format!(
        r#"stranger 201 POST address-scopes {{"address_scope":{{"ip_version":4}}}} => outer
        stranger 201 {}
        member 201 POST subnetpools {{"subnetpool":{{"prefixes":["10.99.0.0/16"],"address_scope_id":"$outer"}}}} => inner
        member 400 {pass_on}
        stranger 201 {}
        member 201 {pass_on}"#,
        share("address_scope", "$outer", "shared", "$project"),
        share("address_scope", "$outer", "shared", "third"),
    );
    play(&mut Scene::default(), &script);
}

#[test]
fn the_owner_of_a_network_sees_and_deletes_another_projects_port_and_changes_nothing_of_it() {
    let script = format!(
        r#"member 201 {}
        stranger 201 POST ports {{"port":{{"network_id":"$networks"}}}} => guest
        member 200 GET ports/$guest
        member 403 PUT ports/$guest {{"port":{{"security_groups":[],"port_security_enabled":false}}}}
        member 403 PUT ports/$guest {{"port":{{"admin_state_up":false}}}}
        member 403 PUT ports/$guest/tags/mine
        member 403 DELETE ports/$guest/tags
        member 403 PUT routers/$routers/add_router_interface {{"port_id":"$guest"}}
        stranger 200 PUT ports/$guest {{"port":{{"name":"mine"}}}}
        member 204 DELETE ports/$guest"#,
        share("network", "$networks", "shared", "^project"),
    );
    play(&mut Scene::default(), &script);
}

#[test]
fn a_subnet_joins_another_projects_router_only_if_its_network_is_shared_by_name() {
    let join = r#"PUT routers/$theirs/add_router_interface {"subnet_id":"$inner"}"#;
    let script = format!(
        r#"member 201 POST networks {{"network":{{}}}} => lan
        member 201 POST subnets {{"subnet":{{"network_id":"$lan","cidr":"10.77.0.0/24","ip_version":4}}}} => inner
        stranger 201 POST routers {{"router":{{}}}} => theirs
        admin 201 {}
        stranger 400 {join}
        member 201 {}
        stranger 200 {join}
        stranger 403 GET routers/$theirs/l3-agents
        admin 200 GET routers/$theirs/l3-agents"#,
        share("network", "$lan", "shared", "*"),
        share("network", "$lan", "shared", "^project"),
    );
    play(&mut Scene::default(), &script);
}

#[test]
fn a_shared_group_is_joined_and_never_changed_by_its_target() {
    let script = format!(
        r#"member 201 {} => grant
        stranger 200 PUT ports/^ports {{"port":{{"security_groups":["$security-groups"]}}}}
        stranger 403 PUT security-groups/$security-groups {{"security_group":{{"name":"mine"}}}}
        stranger 403 PUT security-groups/$security-groups/tags/mine
        stranger 403 DELETE security-groups/$security-groups
        stranger 403 POST security-group-rules {{"security_group_rule":{{"security_group_id":"$security-groups","direction":"ingress","protocol":"udp"}}}}
        stranger 404 DELETE security-group-rules/$security-group-rules
        member 409 DELETE rbac-policies/$grant
        admin 204 DELETE /identity/v3/projects/^project
        member 404 GET rbac-policies/$grant"#,
        share("security_group", "$security-groups", "shared", "^project"),
    );
    play(&mut crate::deletions::without_strangers_data(Scene::default()), &script);
}

#[test]
fn an_external_network_can_be_kept_for_single_projects() {
    let script = format!(
        r#"admin 201 POST networks {{"network":{{"router:external":true}}}} => outside
        admin 200 GET rbac-policies?object_id=$outside => for-all
        admin 201 {} => grant
        admin 204 DELETE rbac-policies/$for-all
        stranger 404 GET networks/$outside
        member 201 POST routers {{"router":{{"external_gateway_info":{{"network_id":"$outside"}}}}}} => edge
        admin 409 DELETE rbac-policies/$grant
        member 204 DELETE routers/$edge
        admin 204 DELETE rbac-policies/$grant
        admin 200 GET networks/$outside"#,
        share("network", "$outside", "external", "$project"),
    );
    assert_eq!(play(&mut Scene::default(), &script)["network"]["router:external"], false);
}

#[test]
fn a_deleted_project_is_the_target_of_no_policy() {
    let script = format!(
        r#"admin 201 POST networks {{"network":{{"project_id":"another"}}}} => outside
        admin 201 {} => grant
        stranger 200 GET networks/$outside
        admin 204 DELETE /identity/v3/projects/^project
        admin 404 GET rbac-policies/$grant
        member 404 GET networks/$outside"#,
        share("network", "$outside", "external", "^project"),
    );
    play(&mut crate::deletions::without_strangers_data(Scene::default()), &script);
}

#[test]
fn a_group_is_not_held_by_a_server_that_is_being_deleted() {
    let s = &mut Scene::default();
    let script = r#"member 201 POST security-groups {"security_group":{"name":"a"}} => first
        member 201 POST security-groups {"security_group":{"name":"b"}} => second
        member 201 POST ports {"port":{"network_id":"$networks","security_groups":["$second"]}} => kept-port
        member 202 POST /compute/v2.1/servers {"server":{"name":"s","flavorRef":"$flavors","imageRef":"$images","networks":[{"uuid":"$networks"},{"port":"$kept-port"}],"security_groups":[{"name":"a"}]}} => going
        member 409 DELETE security-groups/$first"#;
    play(s, script);
    s.has_agent = false;

    let script = "member 204 DELETE /compute/v2.1/servers/$going
        member 204 DELETE security-groups/$first
        member 409 DELETE security-groups/$second
        member 200 GET ports?device_id=$going&security_groups=$first";
    assert_eq!(play(s, script)["ports"], serde_json::json!([]));
    assert_eq!(
        play(s, "member 200 GET /compute/v2.1/servers/$going")["server"]["OS-EXT-STS:task_state"],
        "deleting"
    );
}

#[test]
fn a_ports_policy_goes_before_its_networks_and_an_imposed_one_stays() {
    let s = &mut Scene::default();
    let limits = |s: &Scene| {
        let plan = network::plan(s.state(), "node");
        let port = plan.ports.iter().find(|p| p.id == s.names["$os-interface"]).unwrap();
        [port.egress_limit, port.ingress_limit].map(|limit| limit.map(|Limit { kbps, .. }| kbps))
    };

    let version = |s: &mut Scene| play(s, "admin 200 GET /compute/agents/node/state")["version"].clone();
    play(s, r#"member 200 PUT networks/$networks {"network":{"qos_policy_id":"$policies"}}"#);
    assert_eq!(limits(s), [Some(9), None]);

    let before = version(s);
    let rules = "qos/policies/$policies/bandwidth_limit_rules";
    play(
        s,
        &format!(
            r#"admin 201 POST {rules} {{"bandwidth_limit_rule":{{"max_kbps":5,"direction":"ingress"}}}}"#
        ),
    );
    assert!(limits(s) == [Some(9), Some(5)] && version(s) != before);

    let script = format!(
        r#"admin 409 POST {rules} {{"bandwidth_limit_rule":{{"max_kbps":5}}}}
        admin 409 DELETE qos/policies/$policies
        admin 200 PUT ports/$os-interface {{"port":{{"qos_policy_id":"^policies"}}}}
        member 403 PUT ports/$os-interface {{"port":{{"qos_policy_id":null}}}}
        admin 200 PUT qos/policies/$policies {{"policy":{{"is_default":true}}}}
        member 201 POST networks {{"network":{{}}}}"#
    );
    assert_eq!(play(s, &script)["network"]["qos_policy_id"], s.names["$policies"]);
    assert_eq!(limits(s), [Some(9), None]);

    play(s, r#"admin 200 PUT qos/policies/$policies {"policy":{"shared":true}}"#);
    assert_eq!(play(s, "member 200 GET qos/policies/$policies")["policy"]["is_default"], true);
    assert_eq!(play(s, "stranger 200 GET qos/policies/$policies")["policy"]["is_default"], false);
}

#[test]
fn a_forwarding_holds_its_router_and_goes_with_its_port() {
    let s = &mut Scene::default();
    let path = "floatingips/$floatingips/port_forwardings";
    let new = r#"{"port_forwarding":{"external_port":80,"internal_port":8080,"internal_port_id":"$ports"}}"#;
    let script = format!(
        r#"member 201 POST {path} {new} => web
        member 400 POST {path} {new}
        stranger 404 GET {path}/$web
        stranger 404 DELETE floatingips/^floatingips/port_forwardings/$web
        member 409 PUT floatingips/$floatingips {{"floatingip":{{"port_id":"$os-interface"}}}}
        member 409 PUT routers/$routers/remove_router_interface {{"subnet_id":"$subnets"}}
        member 409 PUT routers/$routers {{"router":{{"external_gateway_info":null}}}}
        member 200 PUT {path}/$web {{"port_forwarding":{{"external_port":"90"}}}}"#
    );
    play(s, &script);

    let ports = |s: &Scene| -> Vec<_> {
        let forwardings = network::plan(s.state(), "node").routers.into_iter().flat_map(|r| r.forwardings);
        forwardings.map(|f| (f.protocol, f.external.port(), f.internal.port())).collect()
    };
    assert_eq!(ports(s), [(6, 90, 8080)]);

    let floating = play(s, "member 204 DELETE ports/$ports\nmember 200 GET floatingips/$floatingips");
    assert!(ports(s).is_empty() && floating["floatingip"]["router_id"].is_null());
}

#[test]
fn dhcp_options_are_merged_by_their_codes_and_bounded() {
    let put = |options: &str| format!(r#"PUT ports/$ports {{"port":{{"extra_dhcp_opts":[{options}]}}}}"#);
    let long =
        [224, 225, 226].map(|code| format!(r#"{{"opt_name":"{code}","opt_value":"{}"}}"#, "x".repeat(255)));
    let script = format!(
        "member 200 {}\nmember 400 {}\nmember 400 {}\nmember 200 {}",
        put(r#"{"opt_name":"mtu","opt_value":"1400"},{"opt_name":"67","opt_value":"a"}"#),
        put(r#"{"opt_name":"67","opt_value":"a\nb"}"#),
        put(&long.join(",")),
        put(r#"{"opt_name":"26","opt_value":null},{"opt_name":"bootfile-name","opt_value":"b"}"#),
    );

    let expected = serde_json::json!([{"opt_name": "bootfile-name", "opt_value": "b", "ip_version": 4}]);
    assert_eq!(play(&mut Scene::default(), &script)["port"]["extra_dhcp_opts"], expected);
}

#[test]
fn a_topology_is_made_once_and_removed_whole() {
    let s = &mut Scene::default();
    let counts = |s: &Scene| [s.state().network.routers.len(), s.state().network.ports.len()];
    let before = counts(s);

    let script = r#"member 409 GET auto-allocated-topology/$project?fields=dry-run
        admin 200 PUT networks/$external {"network":{"is_default":true}}
        admin 201 POST subnetpools {"subnetpool":{"prefixes":["10.64.0.0/16"],"default_prefixlen":24,"shared":true,"is_default":true}}
        member 200 GET auto-allocated-topology/$project => auto
        member 200 GET auto-allocated-topology/None"#;
    assert_eq!(play(s, script)["auto_allocated_topology"]["id"], s.names["$auto"]);
    assert_eq!(counts(s), [before[0] + 1, before[1] + 2]);
    play(s, "member 204 DELETE auto-allocated-topology/$project\nmember 404 GET networks/$auto");
    assert_eq!(counts(s), before);
}

#[test]
fn format_level_1_refuses_what_it_cannot_store() {
    let script = format!(
        r#"member 409 {}
        admin 409 POST qos/policies {{"policy":{{}}}}
        member 409 PUT ports/$ports {{"port":{{"extra_dhcp_opts":[{{"opt_name":"mtu","opt_value":"1400"}}]}}}}
        member 409 POST floatingips/$floatingips/port_forwardings {{"port_forwarding":{{}}}}
        admin 200 GET rbac-policies?object_id=$external => for-all
        admin 409 DELETE rbac-policies/$for-all"#,
        share("network", "$networks", "shared", "k"),
    );
    play(&mut Scene::at_first_level(), &script);
}

#[test]
fn null_empties_a_list_and_a_member_sees_no_agents() {
    let s = &mut Scene::default();
    let routes = r#"[{"destination":"10.7.0.0/24","nexthop":"10.1.0.7"}]"#;
    for (kind, field, value) in [
        ("router", "routes", routes),
        ("subnet", "host_routes", routes),
        ("subnet", "dns_nameservers", r#"["192.0.2.53"]"#),
        ("port", "allowed_address_pairs", r#"[{"ip_address":"10.6.0.1"}]"#),
        ("port", "security_groups", r#"["$security-groups"]"#),
    ] {
        for (value, length) in [(value, 1), ("null", 0)] {
            let shown =
                play(s, &format!(r#"member 200 PUT {kind}s/${kind}s {{"{kind}":{{"{field}":{value}}}}}"#));
            assert_eq!(shown[kind][field].as_array().unwrap().len(), length, "{field}");
        }
    }

    assert_eq!(play(s, "member 200 GET agents")["agents"], serde_json::json!([]));
}

#[test]
fn unused_floating_addresses_go_with_their_network() {
    let script = r#"admin 201 POST networks {"network":{"router:external":true}} => outside
        admin 201 POST subnets {"subnet":{"network_id":"$outside","ip_version":4,"cidr":"192.0.2.0/24"}}
        member 201 POST floatingips {"floatingip":{"floating_network_id":"$outside"}} => unused
        admin 204 DELETE networks/$outside
        member 404 GET floatingips/$unused
        admin 409 DELETE networks/$external
        member 200 GET floatingips/$floatingips"#;
    play(&mut Scene::default(), script);
}
