//! Load balancers: refusals, statuses, statistics, moves and cost. Tempest's plugin has the rest of the API.

use cloud_core::fuzz::Scene;
use serde_json::{Value, json};

fn request(s: &mut Scene, method: &str, path: &str, body: Value) -> (u16, Value) {
    let answer = s.call("member", &format!("{method} /load-balancer/v2/lbaas/{path} {body}"));
    (answer.status, answer.value())
}

fn get(s: &mut Scene, path: &str) -> Value {
    let body = s.call("member", &format!("GET /load-balancer/v2/lbaas/{path}")).value();
    body.as_object().unwrap().values().next().unwrap().clone()
}

fn report(s: &mut Scene, mut report: Value) {
    report["revision"] =
        s.state().balancer.placements.get(&s.names["$loadbalancers"]).unwrap().revision.into();
    let body = json!({"balancers": {"$loadbalancers": report}});
    assert_eq!(s.call("admin", &format!("POST /compute/agents/node/told {body}")).status, 204);
}

#[test]
fn a_refusal_names_its_cause() {
    let member = |address: &str| json!({"member": {"address": address, "protocol_port": 80}});
    let rule = |key: &str, value: &str| json!({"rule": {"type": "HEADER", "compare_type": "REGEX", "key": key, "value": value}});
    let listener = |protocol: &str, port: u16| json!({"listener": {"loadbalancer_id": "$loadbalancers", "protocol": protocol, "protocol_port": port, "default_pool_id": "$pools"}});
    let members = "pools/$pools/members";
    let rules = "l7policies/$l7policies/rules";
    for (path, body, status, expected_text) in [
        (members, member("169.254.169.254"), 400, "member's address"),
        (members, member("127.0.0.1"), 400, "member's address"),
        (members, member("10.1.0.9"), 409, "already using"),
        (rules, rule("a),lua.x(", "v"), 400, "key"),
        (rules, rule("k", "a\nb"), 400, "control"),
        (rules, rule("k", "("), 400, "regular expression"),
        ("listeners", listener("TCP", 80), 409, "port 80"),
        ("listeners", listener("UDP", 80), 400, "does not go with"),
        ("listeners", listener("TERMINATED_HTTPS", 443), 400, "default_tls_container_ref"),
        ("listeners", listener("SCTP", 443), 501, "SCTP"),
        ("loadbalancers", json!({"loadbalancer": {"vip_network_id": "$external"}}), 403, "no ports"),
        ("loadbalancers", json!({"loadbalancer": {"vip_port_id": "$os-interface"}}), 409, "in use"),
        (
            "loadbalancers",
            json!({"loadbalancer": {"vip_subnet_id": "$subnets", "flavor_id": "f"}}),
            501,
            "flavor_id",
        ),
    ] {
        let (is, fault) = request(&mut Scene::default(), "POST", path, body.clone());
        let is_named = fault["faultstring"].as_str().is_some_and(|text| text.contains(expected_text));
        assert!(is == status && is_named, "{body}: {is} {fault}");
    }

    let new = json!({"loadbalancer": {"vip_subnet_id": "$subnets"}});
    let (status, fault) = request(&mut Scene::at_first_level(), "POST", "loadbalancers", new);
    assert!(status == 409 && fault.to_string().contains("format level 3"), "{fault}");
}

#[test]
fn its_ports_are_its_own_and_follow_its_members() {
    let mut s = Scene::default();
    let port = format!(
        "/network/v2.0/ports/{}",
        get(&mut s, "loadbalancers/$loadbalancers")["vip_port_id"].as_str().unwrap()
    );

    let changes = [json!({"name": "n"}), json!({"device_owner": "x"}), json!({"fixed_ips": []})];
    assert_eq!(
        changes.map(|new| s.call("member", &format!("PUT {port} {}", json!({"port": new}))).status),
        [200, 409, 409]
    );
    assert_eq!(s.call("member", &format!("DELETE {port}")).status, 409);

    for (members, count) in [
        (json!([{"address": "10.2.0.9", "protocol_port": 1, "subnet_id": "$spare-subnet"}]), 2),
        (json!([]), 1),
    ] {
        assert_eq!(request(&mut s, "PUT", "pools/$pools/members", json!({"members": members})).0, 202);
        let ports = s.call("member", "GET /network/v2.0/ports?device_id=$loadbalancers").value();
        assert_eq!(ports["ports"].as_array().unwrap().len(), count);
    }
}

#[test]
fn statuses_and_statistics_follow_the_hosts_reports() {
    let mut s = Scene::default();
    s.has_agent = false;

    let statuses = |s: &mut Scene| {
        let shown = ["loadbalancers/$loadbalancers", "pools/$pools", "pools/$pools/members/$lb-member"]
            .map(|p| get(s, p));
        shown.map(|item| {
            format!("{} {}", item["provisioning_status"], item["operating_status"]).replace('"', "")
        })
    };

    request(&mut s, "PUT", "pools/$pools", json!({"pool": {"name": "n"}}));
    assert_eq!(statuses(&mut s), ["PENDING_UPDATE ONLINE", "PENDING_UPDATE ONLINE", "ACTIVE OFFLINE"]);
    report(&mut s, json!({"fault": "Why.", "health": {"$lb-member": true}, "stats": {}}));
    assert_eq!(statuses(&mut s), ["ERROR ONLINE", "ERROR ONLINE", "ACTIVE ONLINE"]);
    assert_eq!(get(&mut s, "loadbalancers/$loadbalancers")["status_reason"], "Why.");

    // The same report twice, and then one of a new namespace.
    for (count, total) in [(5, 5), (5, 5), (7, 7), (2, 9)] {
        let stats = json!({"$listeners": {"active": 1, "totals": [count, 0, 0, 0]}});
        report(&mut s, json!({"health": {"$lb-member": false}, "stats": stats}));
        assert_eq!(get(&mut s, "loadbalancers/$loadbalancers/stats")["total_connections"], total);
    }

    assert_eq!(statuses(&mut s), ["ACTIVE DEGRADED", "ACTIVE ERROR", "ACTIVE ERROR"]);
}

#[test]
fn a_change_reads_no_other_balancer() {
    let mut s = Scene::default();
    s.has_agent = false;

    let mut cost = |more: usize| {
        for _ in 0..more {
            assert_eq!(
                request(
                    &mut s,
                    "POST",
                    "loadbalancers",
                    json!({"loadbalancer": {"vip_network_id": "$networks"}})
                )
                .0,
                201
            );
        }

        let before = s.state().balancer.visits();
        request(&mut s, "PUT", "pools/$pools/members/$lb-member", json!({"member": {"weight": more}}));
        s.state().balancer.visits() - before
    };
    assert_eq!(cost(2), cost(30));
}

#[test]
fn its_port_takes_groups_and_one_that_is_brought_keeps_them() {
    let mut s = Scene::default();
    let groups = json!([s.names["$security-groups"]]);
    let own = get(&mut s, "loadbalancers/$loadbalancers")["vip_port_id"].take();
    let own = format!("/network/v2.0/ports/{}", own.as_str().unwrap());
    // The second round finds the port as release 0.4 has made it.
    for _ in 0..2 {
        let changed =
            s.call("member", &format!("PUT {own} {}", json!({"port": {"security_groups": groups}})));
        assert_eq!(changed.value()["port"]["security_groups"], groups);
        let bare = json!({"port": {"security_groups": [], "port_security_enabled": false}});
        assert_eq!(s.call("member", &format!("PUT {own} {bare}")).status, 200);
    }

    let new = json!({"port": {"network_id": "$networks", "security_groups": groups}});
    let brought = s.call("member", &format!("POST /network/v2.0/ports {new}")).value()["port"]["id"].take();
    assert_eq!(
        request(&mut s, "POST", "loadbalancers", json!({"loadbalancer": {"vip_port_id": brought}})).0,
        201
    );
    let shown = s.call("member", &format!("GET /network/v2.0/ports/{}", brought.as_str().unwrap())).value();
    assert_eq!(shown["port"]["security_groups"], groups);
}

#[test]
fn a_port_is_free_only_when_the_host_has_removed_its_balancer() {
    let mut s = Scene::default();
    let new = json!({"port": {"network_id": "$networks"}});
    let port = s.call("member", &format!("POST /network/v2.0/ports {new}")).value()["port"]["id"].take();
    let new = json!({"loadbalancer": {"vip_port_id": port}});
    let id = request(&mut s, "POST", "loadbalancers", new.clone()).1["loadbalancer"]["id"].take();

    s.has_agent = false;
    assert_eq!(
        request(&mut s, "DELETE", &format!("loadbalancers/{}", id.as_str().unwrap()), json!({})).0,
        204
    );
    assert_eq!(request(&mut s, "POST", "loadbalancers", new.clone()).0, 409);

    // Any change lets the scene's agent apply its state.
    s.has_agent = true;
    request(&mut s, "PUT", "pools/$pools", json!({"pool": {"name": "n"}}));
    assert_eq!(request(&mut s, "POST", "loadbalancers", new).0, 201);
}

#[test]
fn providers_and_zones_are_read_back() {
    let mut s = Scene::default();
    let zone = get(&mut s, "availabilityzones")[0]["name"].take();
    for provider in ["amphorav2", "ovn"] {
        let new = json!({"vip_subnet_id": "$subnets", "provider": provider, "availability_zone": zone});
        let (status, made) = request(&mut s, "POST", "loadbalancers", json!({"loadbalancer": new}));
        assert_eq!(status, 201, "{made}");
        assert_eq!(made["loadbalancer"]["provider"], provider);
        assert_eq!(made["loadbalancer"]["availability_zone"], zone);
    }

    let new = json!({"vip_subnet_id": "$subnets", "availability_zone": "nowhere"});
    assert_eq!(request(&mut s, "POST", "loadbalancers", json!({"loadbalancer": new})).0, 400);
}

#[test]
fn any_monitor_keeps_its_http_version_but_only_one_of_http_uses_it() {
    let mut s = Scene::default();
    let mut new = json!({
        "pool_id": "$idle-pool", "type": "PING", "delay": 1, "timeout": 1, "max_retries": 1, "url_path": "/x",
    });
    assert_eq!(request(&mut s, "POST", "healthmonitors", json!({"healthmonitor": new})).0, 400);

    new["url_path"] = Value::Null;
    new["http_version"] = json!(1.1);
    let (_, made) = request(&mut s, "POST", "healthmonitors", json!({"healthmonitor": new}));
    assert_eq!(made["healthmonitor"]["http_version"], 1.1, "{made}");
    assert_eq!(made["healthmonitor"]["url_path"], Value::Null);

    let state = s.call("admin", "GET /compute/agents/node/state").value();
    let balancers = state["network"]["balancers"].as_array().unwrap();
    let mut monitors = balancers.iter().flat_map(|balancer| balancer["monitors"].as_array().unwrap());
    let sent = monitors.find(|monitor| monitor["id"] == made["healthmonitor"]["id"]).unwrap();
    assert_eq!(sent["settings"]["http"], Value::Null);
}

#[test]
fn a_header_reads_back_as_it_was_written() {
    let mut s = Scene::default();
    let headers = json!({"X-Forwarded-For": "True", "X-Forwarded-Port": "false"});
    let change = json!({"listener": {"insert_headers": headers}});
    assert_eq!(request(&mut s, "PUT", "listeners/$listeners", change).0, 200);
    assert_eq!(get(&mut s, "listeners/$listeners")["insert_headers"], headers);
}
