//! Load balancers: refusals, statuses, statistics, moves and cost. Tempest's plugin has the rest of the API.

use cloud_core::fuzz::Scene;
use serde_json::{Value, json};

fn ask(s: &mut Scene, method: &str, path: &str, body: Value) -> (u16, Value) {
    let answer = s.ask("member", &format!("{method} /load-balancer/v2/lbaas/{path} {body}"));
    (answer.status, answer.value())
}

fn get(s: &mut Scene, path: &str) -> Value {
    let body = s.ask("member", &format!("GET /load-balancer/v2/lbaas/{path}")).value();
    body.as_object().unwrap().values().next().unwrap().clone()
}

fn report(s: &mut Scene, mut report: Value) {
    report["revision"] =
        s.state().balancer.placements.get(&s.names["$loadbalancers"]).unwrap().revision.into();
    let told = json!({"balancers": {"$loadbalancers": report}});
    assert_eq!(s.ask("admin", &format!("POST /compute/agents/node/told {told}")).status, 204);
}

#[test]
fn a_refusal_names_its_cause() {
    let member = |address: &str| json!({"member": {"address": address, "protocol_port": 80}});
    let rule = |key: &str, value: &str| json!({"rule": {"type": "HEADER", "compare_type": "REGEX", "key": key, "value": value}});
    let listener = |protocol: &str, port: u16| json!({"listener": {"loadbalancer_id": "$loadbalancers", "protocol": protocol, "protocol_port": port, "default_pool_id": "$pools"}});
    let (members, rules) = ("pools/$pools/members", "l7policies/$l7policies/rules");
    for (path, body, status, word) in [
        (members, member("169.254.169.254"), 400, "member's address"),
        (members, member("127.0.0.1"), 400, "member's address"),
        (members, member("10.1.0.9"), 409, "already using"),
        (rules, rule("a),lua.x(", "v"), 400, "key"),
        (rules, rule("k", "a\nb"), 400, "control"),
        (rules, rule("k", "("), 400, "regular expression"),
        ("listeners", listener("TCP", 80), 409, "port 80"),
        ("listeners", listener("UDP", 80), 400, "does not go with"),
        ("listeners", listener("TERMINATED_HTTPS", 443), 501, "TERMINATED_HTTPS"),
        ("loadbalancers", json!({"loadbalancer": {"vip_network_id": "$external"}}), 403, "no ports"),
        ("loadbalancers", json!({"loadbalancer": {"vip_port_id": "$os-interface"}}), 409, "in use"),
        (
            "loadbalancers",
            json!({"loadbalancer": {"vip_subnet_id": "$subnets", "flavor_id": "f"}}),
            501,
            "flavor_id",
        ),
    ] {
        let (is, fault) = ask(&mut Scene::default(), "POST", path, body.clone());
        let is_named = fault["faultstring"].as_str().is_some_and(|text| text.contains(word));
        assert!(is == status && is_named, "{body}: {is} {fault}");
    }
    let new = json!({"loadbalancer": {"vip_subnet_id": "$subnets"}});
    let (status, fault) = ask(&mut Scene::at_first_level(), "POST", "loadbalancers", new);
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
        changes.map(|new| s.ask("member", &format!("PUT {port} {}", json!({"port": new}))).status),
        [200, 409, 409]
    );
    assert_eq!(s.ask("member", &format!("DELETE {port}")).status, 409);
    for (members, count) in [
        (json!([{"address": "10.2.0.9", "protocol_port": 1, "subnet_id": "$spare-subnet"}]), 2),
        (json!([]), 1),
    ] {
        assert_eq!(ask(&mut s, "PUT", "pools/$pools/members", json!({"members": members})).0, 202);
        let ports = s.ask("member", "GET /network/v2.0/ports?device_id=$loadbalancers").value();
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
    ask(&mut s, "PUT", "pools/$pools", json!({"pool": {"name": "n"}}));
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
                ask(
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
        ask(&mut s, "PUT", "pools/$pools/members/$lb-member", json!({"member": {"weight": more}}));
        s.state().balancer.visits() - before
    };
    assert_eq!(cost(2), cost(30));
}
