//! The network service: answers beside those of stock's Neutron (`golden/network.jsonl`), and what a host is
//! told.

use crate::golden::{differences, filled};
use crate::world::World;
use cloud_core::network;
use http_core::{Answer, Method};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const RECORDED: &str = include_str!("../golden/network.jsonl");
const SCENARIO: &str = include_str!("../golden/network.txt");
const NOTHING: &str = "00000000-0000-4000-8000-00000000000f";

fn request(w: &mut World, token: &str, method: &str, target: &str, body: &Value) -> Answer {
    let headers = [("x-auth-token", token)];
    let headers = if token == "nobody" { &headers[..0] } else { &headers[..] };
    w.now = w.now + std::time::Duration::from_micros(10);
    let mut request = w.request(Method::parse(method).unwrap(), target, headers, body);
    request.port_of = "network".into();
    w.send(0, request).unwrap_or_else(|| panic!("no answer to {target}"))
}

fn ok(w: &mut World, token: &str, method: &str, target: &str, body: Value) -> Value {
    let answer = request(w, token, method, target, &body);
    assert!(answer.status < 300, "{method} {target}: {}", answer.value());
    answer.value()
}

/// Fields that stock leaves out when they are null, those of an extension that it ran without, and the
/// project of a router's interface, which today's SDK looks for.
const MORE: &[&str] = &[
    ".project_id is one too many",
    ".subnetpool.address_scope_id is one too many",
    ".subnetpool.default_quota is one too many",
    ".floatingip.port_forwardings is one too many",
    ".floatingips[].port_forwardings is one too many",
];

/// The path as the recording calls it.
fn template(target: &str) -> String {
    let path = target.split('?').next().unwrap_or_default();
    path.split('/').map(|p| if p.starts_with('$') { "{id}" } else { p }).collect::<Vec<_>>().join("/")
}

#[test]
fn answers_have_the_form_of_stocks() {
    let mut recorded: BTreeMap<(String, u64), Vec<Value>> = BTreeMap::new();
    for line in RECORDED.lines() {
        let v: Value = serde_json::from_str(line).unwrap();
        let key = (v["call"].as_str().unwrap().to_owned(), v["status"].as_u64().unwrap());
        recorded.entry(key).or_default().push(v["body"].clone());
    }

    let mut unseen: BTreeSet<_> = recorded.keys().cloned().collect();
    let mut w = World::new(1);
    let (_, project) = w.user("u", "member");
    let user = w.token("u", "pw", Some("u"));
    let mut ids: BTreeMap<String, String> = BTreeMap::new();
    for (name, id) in [
        ("admin", w.admin.clone()),
        ("user", user),
        ("project", project),
        ("nothing", NOTHING.into()),
        ("alias", "router".into()),
        ("host", "node-1".into()),
    ] {
        ids.insert(name.into(), id);
    }

    let mut wrong = Vec::new();
    for line in SCENARIO.lines().filter(|l| !l.is_empty() && !l.starts_with('#')) {
        let (request_line, name) = line.rsplit_once(" => ").unwrap_or((line, ""));
        let words: Vec<&str> = request_line.splitn(5, ' ').collect();
        let [who, method, target, status, ref rest @ ..] = words[..] else { panic!("{line}") };
        let (status, kind) = status.split_once(':').unwrap_or((status, ""));
        let body = rest.first().map_or(Value::Null, |b| serde_json::from_str(&filled(b, &ids)).unwrap());
        let answer = request(&mut w, filled(who, &ids).as_str(), method, &filled(target, &ids), &body);
        let ours = answer.value();

        let status = status.parse::<u64>().unwrap();
        let is_kind = kind.is_empty() || ours["NeutronError"]["type"] == kind;
        if u64::from(answer.status) != status || !is_kind {
            wrong.push(format!("{line}\n    answers {}: {ours}", answer.status));
            continue;
        }

        if !name.is_empty() {
            let resource = ours.as_object().and_then(|o| o.values().next()).unwrap_or(&Value::Null);
            ids.insert(name.to_owned(), resource["id"].as_str().unwrap_or_default().to_owned());
        }

        let key = (format!("{method} {}", template(target)), status);
        unseen.remove(&key);

        // (No request for several networks was recorded. Each of them has the form of a single one.)
        let ours = match body["networks"].as_array().filter(|_| status == 201) {
            Some(requested) => {
                assert_eq!(ours["networks"].as_array().map(Vec::len), Some(requested.len()));
                json!({"network": ours["networks"][0]})
            }
            None => ours,
        };

        let all = recorded.get(&key).into_iter().flatten().map(|stock| {
            let mut out = Vec::new();
            differences(stock, &ours, "", &mut out);
            out.retain(|d| !MORE.contains(&d.as_str()));
            out
        });

        if let Some(least) = all.min_by_key(Vec::len).filter(|l| !l.is_empty()) {
            wrong.push(format!("{line}\n    {}\n    {ours}", least.join(", ")));
        }
    }

    wrong.extend(unseen.into_iter().map(|(call, status)| format!("nobody asks for {call} {status}")));
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn lists_are_filtered_sorted_and_paged_both_ways() {
    let mut w = World::new(1);
    let admin = w.admin.clone();
    for name in ["d", "b", "a", "c", "e"] {
        ok(&mut w, &admin, "POST", "/v2.0/networks", json!({"network": {"name": name}}));
    }

    let page = |w: &mut World, target: &str| {
        let v = ok(w, &admin, "GET", target, Value::Null);
        let names = v["networks"].as_array().unwrap().iter().map(|n| n["name"].as_str().unwrap());
        let link = |rel: &str| {
            let links = v["networks_links"].as_array().into_iter().flatten();
            let href = links.filter(|l| l["rel"] == rel).find_map(|l| l["href"].as_str());
            href.map(|h| h.trim_start_matches("http://cloud:5000").to_owned())
        };
        (names.collect::<String>(), link("next"), link("previous"))
    };

    let first = "/v2.0/networks?limit=2&sort_key=name&sort_dir=asc";
    let (one, next, _) = page(&mut w, first);
    let (two, next, _) = page(&mut w, &next.unwrap());
    let (three, next, back) = page(&mut w, &next.unwrap());
    assert_eq!((one.as_str(), two.as_str(), three.as_str(), next), ("ab", "cd", "e", None));

    let (two, _, back) = page(&mut w, &back.unwrap());
    let (one, ..) = page(&mut w, &back.unwrap());
    assert_eq!((one.as_str(), two.as_str()), ("ab", "cd"));

    let (_, next, _) = page(&mut w, &first.replace("limit=2", "limit=5"));
    let (empty, next, back) = page(&mut w, &next.unwrap());
    assert_eq!((empty.as_str(), next, page(&mut w, &back.unwrap()).0.as_str()), ("", None, "abcde"));
    assert_eq!(page(&mut w, "/v2.0/networks?name=b&name=d&sort_key=name&sort_dir=desc").0, "db");
    assert_eq!(
        request(&mut w, &admin, "GET", &format!("{first}&marker={NOTHING}"), &Value::Null).status,
        404
    );
}

/// A project with a network, a subnet and a server in it; the ids of network and port.
fn project(w: &mut World, name: &str, host: &str) -> (String, String, String) {
    w.user(name, "member");
    let token = w.token(name, "pw", Some(name));
    let id = |v: &Value, what: &str| v[what]["id"].as_str().unwrap().to_owned();
    let net = id(&ok(w, &token, "POST", "/v2.0/networks", json!({"network": {"name": name}})), "network");
    let subnet = json!({"subnet": {"network_id": net, "cidr": "10.0.0.0/24", "ip_version": 4}});
    ok(w, &token, "POST", "/v2.0/subnets", subnet);

    let port = json!({"port": {"network_id": net}});
    let port = id(&ok(w, &token, "POST", "/v2.0/ports", port), "port");
    let admin = w.admin.clone();
    let bind = json!({"port": {"binding:host_id": host, "device_id": name, "device_owner": "compute:nova"}});
    ok(w, &admin, "PUT", &format!("/v2.0/ports/{port}"), bind);
    (token, net, port)
}

#[test]
fn a_host_learns_of_nothing_that_it_does_not_carry() {
    let mut w = World::new(1);
    let (_, own, port) = project(&mut w, "a", "h1");
    let (_, other, other_port) = project(&mut w, "b", "h2");
    let mut state = w.members[0].state().clone();
    for (n, host) in ["h1", "h2"].into_iter().enumerate() {
        let address = format!("192.0.2.{n}").parse().unwrap();
        network::host_is(&mut state, w.now, host, address, BTreeMap::new());
    }

    for (host, has, has_not) in
        [("h1", [&own, &port], [&other, &other_port]), ("h2", [&other, &other_port], [&own, &port])]
    {
        let text = serde_json::to_string(&network::plan(&state, host)).unwrap();
        assert!(has.iter().all(|id| text.contains(*id)), "{text}");
        assert!(has_not.iter().all(|id| !text.contains(*id)), "{text}");
    }

    assert_eq!(network::plan(&state, "h3"), hostnet_core::Plan::default());
}

#[test]
fn a_routers_routes_are_bounded_over_all_requests() {
    let mut scene = cloud_core::fuzz::Scene::default();
    let mut add = |batch: u32| {
        let route = |n: u32| json!({"destination": format!("172.16.{}.{}/32", batch * 4 + n / 250, n % 250), "nexthop": "10.1.0.99"});
        let body = json!({"router": {"routes": Vec::from_iter((0..1000).map(route))}});
        scene.call("member", &format!("PUT /network/v2.0/routers/$routers/add_extraroutes {body}")).status
    };
    assert_eq!([0, 1, 2, 3, 4, 5].map(&mut add), [200, 200, 200, 200, 200, 400]);
}
