//! The JSON schemas of compute's typed calls, against what stock's Nova answered and what clients send.

use cloud_core::compute::SERVICE;
use cloud_core::fuzz::of_member;
use http_core::{Found, Method, find};
use serde_json::Value;

/// The first place where a value does not fit the structure of a schema. Bounds are not checked.
fn misfit(schema: &Value, value: &Value, at: &str) -> Option<String> {
    let is_of = |kind: &Value| match value {
        Value::Null => kind == "null",
        Value::Bool(_) => kind == "boolean",
        Value::Number(n) => kind == "number" || kind == "integer" && !n.is_f64(),
        Value::String(_) => kind == "string",
        Value::Array(_) => kind == "array",
        Value::Object(_) => kind == "object",
    };
    let list = |key: &str| schema[key].as_array().into_iter().flatten();
    if schema["anyOf"].is_array() {
        let all: Option<Vec<_>> = list("anyOf").map(|schema| misfit(schema, value, at)).collect();
        return all.map(|all| all.join(", or "));
    }
    let has_type = schema["type"].is_null() || is_of(&schema["type"]) || list("type").any(is_of);
    if *schema == false || !has_type || schema["enum"].is_array() && !list("enum").any(|v| v == value) {
        return Some(format!("{at} cannot be {:.60}", value.to_string()));
    }
    if let Some(name) = list("required").filter_map(Value::as_str).find(|name| value.get(name).is_none()) {
        return Some(format!("{at} lacks {name}"));
    }
    match value {
        Value::Array(items) => items.iter().find_map(|item| misfit(&schema["items"], item, at)),
        Value::Object(fields) => fields.iter().find_map(|(name, value)| {
            let schema = schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
            misfit(schema, value, &format!("{at}.{name}"))
        }),
        _ => None,
    }
}

/// The request's schema, the status and the response's schema of a typed call.
fn signature(method: &str, path: &str, action: &str, minor: u16) -> Option<(Option<Value>, u16, Value)> {
    let Found::Route(route, _) = find(SERVICE.routes, Method::parse(method)?, path) else { return None };
    let mut all = (route.entry.signatures)(minor).into_iter();
    let found =
        all.find(|s| action.is_empty() || s.request.iter().any(|body| body.schema["required"][0] == action))?;
    let (status, response) = found.responses.into_iter().next()?;
    let response = response.map_or_else(|| serde_json::json!({"type": "null"}), |body| body.schema);
    Some((found.request.map(|body| body.schema), status, response))
}

#[test]
fn stocks_responses_fit_our_schemas() {
    let (mut checked, mut wrong) = (0, Vec::new());
    for line in include_str!("../golden/compute.jsonl").lines() {
        let recorded: Value = serde_json::from_str(line).unwrap();
        let (call, action) = (recorded["call"].as_str().unwrap(), recorded["action"].as_str().unwrap());
        let (method, path) = call.split_once(' ').unwrap();
        let minor = recorded["minor"].as_u64().unwrap().try_into().unwrap();
        let found =
            signature(method, path, action, minor).filter(|_| recorded["status"].as_u64() < Some(300));
        if let Some((_, status, schema)) = found {
            assert_eq!(recorded["status"], status, "{call} {action}");
            wrong.extend(misfit(&schema, &recorded["body"], &format!("{call} {action} 2.{minor}: ")));
            checked += 1;
        }
    }
    assert!(checked > 30 && wrong.is_empty(), "{checked} checked\n{}", wrong.join("\n"));
}

#[test]
fn requests_that_work_fit_our_schemas() {
    let mut checked = 0;
    for line in of_member() {
        let [method, path, body] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { continue };
        let Some(path) = path.strip_prefix("/compute") else { continue };
        let body: Value = serde_json::from_str(body).unwrap();
        let action = body.as_object().unwrap().keys().next().filter(|_| path.ends_with("/action"));
        if let Some((Some(schema), ..)) = signature(method, path, action.map_or("", String::as_str), 96) {
            assert_eq!(misfit(&schema, &body, ""), None, "{line}");
            let misspelt = serde_json::json!({"sever": body});
            assert!(misfit(&schema, &misspelt, "").is_some(), "{line}");
            checked += 1;
        }
    }
    assert!(checked > 20, "{checked}");
}
