//! Answers beside those of stock's Keystone: `golden/identity.jsonl` was recorded from it,
//! `golden/identity.txt` asks the same of ours.
//!
//! Compared are the status, and the names and types of everything in the body. A recorded call that the
//! scenario never makes is a failure, too.

use crate::world::World;
use http_core::Method;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const RECORDED: &str = include_str!("../golden/identity.jsonl");
const SCENARIO: &str = include_str!("../golden/identity.txt");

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
pub fn differences(stock: &Value, ours: &Value, at: &str, out: &mut Vec<String>) {
    match (stock, ours) {
        (Value::Null, _) | (_, Value::Null) => {}
        // (Which options there are depends on the resource.)
        (Value::Object(_), Value::Object(_)) if at.ends_with(".options") => {}
        (Value::Object(s), Value::Object(o)) => {
            for key in s.keys().chain(o.keys()).collect::<BTreeSet<_>>() {
                match (s.get(key), o.get(key)) {
                    (Some(s), Some(o)) => differences(s, o, &format!("{at}.{key}"), out),
                    (Some(_), None) => out.push(format!("{at}.{key} is missing")),
                    // The recorded Neutron ran without the extension `dns-integration`.
                    _ if ["dns_name", "dns_domain", "dns_assignment"].contains(&key.as_str()) => {}
                    _ => out.push(format!("{at}.{key} is one too many")),
                }
            }
        }
        (Value::Array(s), Value::Array(o)) => {
            // (Each of ours is like one of stock's.)
            let least = |o: &Value| {
                let all = s.iter().map(|s| {
                    let mut out = Vec::new();
                    differences(s, o, &format!("{at}[]"), &mut out);
                    out
                });
                all.min_by_key(Vec::len).unwrap_or_default()
            };
            out.extend(o.iter().map(least).max_by_key(Vec::len).unwrap_or_default());
        }
        (s, o) if kind(s) != kind(o) => out.push(format!("{at} is {}, not {}", kind(o), kind(s))),
        _ => {}
    }
}

/// `$name` in a line becomes the id that an earlier answer had.
pub fn filled(text: &str, ids: &BTreeMap<String, String>) -> String {
    let mut text = text.to_owned();
    for (name, id) in ids.iter().rev() {
        text = text.replace(&format!("${name}"), id);
    }
    text
}

/// The path as the recording calls it.
fn template(target: &str) -> String {
    let path = target.split('?').next().unwrap_or_default();
    let part = |p: &str| match p.strip_prefix('$') {
        Some(key) if key.starts_with("tag") => "{key}".to_owned(),
        Some(_) => "{id}".to_owned(),
        None => p.to_owned(),
    };
    path.split('/').map(part).collect::<Vec<_>>().join("/")
}

#[test]
fn answers_have_the_form_of_stocks() {
    let mut recorded: BTreeMap<(String, u64), Vec<Value>> = BTreeMap::new();
    for line in RECORDED.lines() {
        let v: Value = serde_json::from_str(line).unwrap();
        let key = (v["call"].as_str().unwrap().to_owned(), v["status"].as_u64().unwrap());
        recorded.entry(key).or_default().push(v["body"].clone());
    }

    // A list's items may be like those of any list that the call gave.
    for bodies in recorded.values_mut() {
        let mut items: BTreeMap<String, Vec<Value>> = BTreeMap::new();
        for (name, list) in bodies.iter().filter_map(Value::as_object).flatten() {
            items.entry(name.clone()).or_default().extend(list.as_array().into_iter().flatten().cloned());
        }
        for (name, list) in bodies.iter_mut().filter_map(Value::as_object_mut).flatten() {
            if list.is_array() {
                *list = Value::Array(items[name].clone());
            }
        }
    }

    let mut unseen: BTreeSet<_> = recorded.keys().cloned().collect();
    let mut w = World::new(1);
    let mut ids: BTreeMap<String, String> = BTreeMap::new();
    ids.insert("admin".into(), w.admin.clone());
    ids.insert("nothing".into(), "00000000000040008000000000000001".into());
    ids.insert("tag".into(), "green".into());
    ids.insert("new_region".into(), "new-region".into());
    ids.insert("role_admin".into(), w.role("admin"));
    let mut wrong = Vec::new();

    // A line: who METHOD path [subject=token] status [body] [=> name for the new id, or for the new token]
    for line in SCENARIO.lines().filter(|l| !l.is_empty() && !l.starts_with('#')) {
        let (request_line, name) = line.rsplit_once(" => ").unwrap_or((line, ""));
        let mut words = request_line.splitn(4, ' ');
        let mut word = || words.next().unwrap_or_default();
        let who = word();
        let method = word();

        let target = word();
        let mut rest = word();
        let mut subject = String::new();
        if let Some(s) = rest.strip_prefix("subject=") {
            let (s, behind) = s.split_once(' ').unwrap();
            (subject, rest) = (filled(s, &ids), behind);
        }

        let (status, body) = rest.split_once(' ').unwrap_or((rest, "null"));
        let status: u64 = status.parse().unwrap_or_else(|_| panic!("a status in {line}"));
        let body: Value = serde_json::from_str(&filled(body, &ids)).unwrap_or_else(|e| panic!("{line}: {e}"));
        let token = filled(who, &ids);
        let mut headers = vec![("x-auth-token", token.as_str()), ("x-subject-token", subject.as_str())];
        headers.retain(|(_, v)| !v.is_empty() && *v != "nobody");
        w.now = w.now + std::time::Duration::from_micros(10);

        let request = w.request(Method::parse(method).unwrap(), &filled(target, &ids), &headers, &body);
        let answer = w.send(0, request).unwrap();
        let ours = answer.value();
        if u64::from(answer.status) != status {
            wrong.push(format!("{line}\n    answers {}: {ours}", answer.status));
            continue;
        }

        if let Some(token) = answer.header("x-subject-token").filter(|_| method == "POST") {
            ids.insert(name.to_owned(), token.to_owned());
        } else if !name.is_empty() {
            let resource = ours.as_object().and_then(|o| o.values().next()).unwrap_or(&Value::Null);
            ids.insert(name.to_owned(), resource["id"].as_str().unwrap_or_default().to_owned());
            if let Some(secret) = resource["secret"].as_str() {
                ids.insert(format!("{name}_secret"), secret.to_owned());
            }
            if let Some(rule) = resource["access_rules"][0]["id"].as_str() {
                ids.insert("rule".into(), rule.to_owned());
            }
        }

        let key = (format!("{method} {}", template(target)), status);
        unseen.remove(&key);

        // (Stock answers a wrong method in another form than all else.)
        if method == "HEAD" || status == 405 {
            continue;
        }

        let all: Vec<Vec<String>> = recorded
            .get(&key)
            .into_iter()
            .flatten()
            .map(|stock| {
                let mut out = Vec::new();
                differences(stock, &ours, "", &mut out);
                out
            })
            .collect();

        if let Some(least) = all.into_iter().min_by_key(Vec::len).filter(|l| !l.is_empty()) {
            wrong.push(format!("{line}\n    {}\n    {ours}", least.join(", ")));
        }
    }

    wrong.extend(unseen.into_iter().map(|(call, status)| format!("nobody asks for {call} {status}")));
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
