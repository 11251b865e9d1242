//! Answers beside those of stock's Nova and Placement: `golden/*.jsonl` was recorded from them (`record.py`
//! there takes it out of the recording), `golden/*.txt` asks the same of ours.
//!
//! Compared are the status, and the names and types of everything in the body, for each microversion.

use crate::world::World;
use http_core::Method;
use libvirt_core::FaultProfile;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Differences that are meant, each with its reason.
const MEANT: &[(&str, &str)] = &[
    (".image", "the servers of this test start from an empty disk"),
    (".hosts.", "a zone names its hosts"),
    (".cpu_info", "the fake host has no processor"),
];

fn kind(v: &Value) -> &'static str {
    match v {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "list",
        Value::Object(_) => "object",
    }
}

/// Where two bodies differ in their form. Null stands for anything, an empty list for any list.
fn differences(stock: &Value, ours: &Value, at: &str, out: &mut Vec<String>) {
    if MEANT.iter().any(|(path, _)| at.contains(path)) {
        return;
    }

    // (Keys that are ids or names of resources.)
    let is_map = |o: &serde_json::Map<String, Value>| {
        o.is_empty()
            || [
                "metadata",
                "extra_specs",
                "addresses",
                "hosts",
                "allocations",
                "provider_summaries",
                "mappings",
            ]
            .iter()
            .any(|n| at.ends_with(n))
            || o.keys().any(|k| k.contains(':') && k.starts_with("hw"))
    };

    match (stock, ours) {
        (Value::Null, _) | (_, Value::Null) => {}
        (Value::Object(s), Value::Object(o)) if is_map(s) || is_map(o) => {
            if let (Some(s), Some(o)) = (s.values().next(), o.values().next()) {
                differences(s, o, &format!("{at}.*"), out);
            }
        }
        (Value::Object(s), Value::Object(o)) => {
            for key in s.keys().chain(o.keys()).collect::<BTreeSet<_>>() {
                match (s.get(key), o.get(key)) {
                    (Some(s), Some(o)) => differences(s, o, &format!("{at}.{key}"), out),
                    // (Nova, too, leaves them out for a server without ports.)
                    (Some(_), None) if key == "security_groups" && ours["addresses"] == json!({}) => {}
                    (Some(_), None) => out.push(format!("{at}.{key} is missing")),
                    _ => out.push(format!("{at}.{key} is one too many")),
                }
            }
        }
        (Value::Array(s), Value::Array(o)) => {
            if let (Some(s), Some(o)) = (s.first(), o.first()) {
                differences(s, o, &format!("{at}[]"), out);
            }
        }
        (s, o) if kind(s) != kind(o) => out.push(format!("{at} is {}, not {}", kind(o), kind(s))),
        _ => {}
    }
}

fn filled(text: &str, ids: &BTreeMap<String, String>) -> String {
    let mut text = text.to_owned();

    // (Longer names first: `$k` is the beginning of `$key1`.)
    let mut names: Vec<&String> = ids.keys().collect();
    names.sort_by_key(|n| std::cmp::Reverse(n.len()));
    for name in names {
        text = text.replace(&format!("${name}"), &ids[name]);
    }

    text
}

fn template(target: &str) -> String {
    let part = |p: &str| match p.strip_prefix('$') {
        Some(name) if name.starts_with('k') => "{key}".to_owned(),
        Some(_) => "{id}".to_owned(),
        None => p.to_owned(),
    };
    target.split('?').next().unwrap_or_default().split('/').map(part).collect::<Vec<_>>().join("/")
}

fn compare(w: &mut World, service: &str, scenario: &str, recorded: &str, ids: &mut BTreeMap<String, String>) {
    let mut stock: BTreeMap<(String, String, u64, u64), Vec<Value>> = BTreeMap::new();
    for line in recorded.lines() {
        let v: Value = serde_json::from_str(line).unwrap();
        let text = |name: &str| v[name].as_str().unwrap().to_owned();
        let key = (text("call"), text("action"), v["minor"].as_u64().unwrap(), v["status"].as_u64().unwrap());
        stock.entry(key).or_default().push(v["body"].clone());
    }
    assert!(!stock.is_empty());

    let mut wrong = Vec::new();
    for line in scenario.lines().filter(|l| !l.is_empty() && !l.starts_with('#')) {
        if let Some(rest) = line.strip_prefix("settle ") {
            let (id, status) = rest.split_once(' ').unwrap();
            crate::servers::settle(w, &filled(id, ids), status);
            continue;
        }

        let (asks, name) = line.rsplit_once(" => ").unwrap_or((line, ""));
        let mut words = asks.splitn(4, ' ');
        let mut word = || words.next().unwrap_or_default();
        let call = word();
        let target = word();

        let status = word();
        let body = word();
        let (method, minor) = call.split_once('@').unwrap();
        let body = if body.is_empty() { "null" } else { body };
        let body: Value = serde_json::from_str(&filled(body, ids)).unwrap_or_else(|e| panic!("{line}: {e}"));
        let path = format!("/{service}{}", filled(target, ids));
        let answer = w.call(Method::parse(method).unwrap(), &path, service, minor, &body);

        let status: u64 = status.parse().unwrap();
        let ours: Value = answer.value();
        if u64::from(answer.status) != status {
            wrong.push(format!("{line}\n    answers {}: {ours}", answer.status));
            continue;
        }

        if !name.is_empty() {
            let id = &ours.as_object().and_then(|o| o.values().next()).unwrap_or(&Value::Null)["id"];
            ids.insert(name.to_owned(), id.as_str().map_or_else(|| id.to_string(), str::to_owned));
        }

        let action = body.as_object().filter(|_| target.ends_with("/action")).and_then(|o| o.keys().next());
        let key = (
            format!("{method} {}", template(target)),
            action.cloned().unwrap_or_default(),
            minor.parse().unwrap(),
            status,
        );

        let all = stock.get(&key).into_iter().flatten().map(|stock| {
            let mut out = Vec::new();
            differences(stock, &ours, "", &mut out);
            out
        });

        if let Some(least) = all.min_by_key(Vec::len).filter(|l| !l.is_empty()) {
            wrong.push(format!("{line}\n    {}\n    {ours}", least.join(", ")));
        }
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn answers_have_the_form_of_stocks() {
    let mut w = World::new(1, 1, FaultProfile::GOOD);
    w.run(30);
    let project = w.ok(Method::Get, "/identity/v3/projects?name=admin", Value::Null);
    let fixed = [
        ("nothing", "00000000-0000-4000-8000-000000000009"),
        ("project", project["projects"][0]["id"].as_str().unwrap()),
        ("key1", "hw:numa_nodes"),
        ("key2", "hw:other"),
        ("key_t1", "t1"),
        ("key_t3", "t3"),
        ("k", "k"),
        ("pair1", "k1"),
        ("pair2", "k2"),
        ("made", "made"),
        ("one", "1"),
        ("minus", "-1"),
        ("node", "node"),
    ];

    let mut ids: BTreeMap<String, String> = fixed.iter().map(|(k, v)| ((*k).into(), (*v).into())).collect();
    let scenario = include_str!("../golden/compute.txt");
    let recorded = include_str!("../golden/compute.jsonl");
    compare(&mut w, "compute", scenario, recorded, &mut ids);

    let disk = json!({"source_type": "blank", "destination_type": "local", "boot_index": 0});
    let server = json!({"name": "p", "flavorRef": ids["small"], "networks": "none", "block_device_mapping_v2": [disk]});
    let made = w.ok(Method::Post, "/compute/v2.1/servers", json!({"server": server}));
    ids.insert("server".into(), made["server"]["id"].as_str().unwrap().into());

    let providers = w.ok(Method::Get, "/placement/resource_providers", Value::Null);
    ids.insert("provider".into(), providers["resource_providers"][0]["uuid"].as_str().unwrap().into());
    let scenario = include_str!("../golden/placement.txt");
    let recorded = include_str!("../golden/placement.jsonl");
    compare(&mut w, "placement", scenario, recorded, &mut ids);
}
