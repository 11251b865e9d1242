//! The JSON schemas of typed calls, against what stock's Nova answered, what clients send and what we answer.

use cloud_core::compute::SERVICE;
use cloud_core::fuzz::{Scene, of_admin, of_member};
use cloud_core::service::SERVICES;
use cloud_state::service::Signature;
use http_core::{Found, Method, find};
use serde_json::Value;
use std::collections::BTreeMap;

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

/// The signature of a typed call.
fn signature(method: &str, path: &str, action: &str, minor: u16) -> Option<Signature> {
    let Found::Route(route, _) = find(SERVICE.routes, Method::parse(method)?, path) else { return None };
    let mut all = (route.entry.signatures)(minor).into_iter();
    all.find(|s| action.is_empty() || s.request.iter().any(|body| body.schema["required"][0] == action))
}

#[test]
fn stocks_responses_fit_our_schemas() {
    let mut checked = 0;
    let mut wrong = Vec::new();
    for line in include_str!("../golden/compute.jsonl").lines() {
        let recorded: Value = serde_json::from_str(line).unwrap();
        let call = recorded["call"].as_str().unwrap();
        let action = recorded["action"].as_str().unwrap();
        let (method, path) = call.split_once(' ').unwrap();

        let minor = recorded["minor"].as_u64().unwrap().try_into().unwrap();
        let found =
            signature(method, path, action, minor).filter(|_| recorded["status"].as_u64() < Some(300));
        if let Some(Signature { responses, .. }) = found.filter(|s| !s.responses.is_empty()) {
            let response = responses.into_iter().find(|(status, _)| recorded["status"] == *status);
            let (_, body) = response.unwrap_or_else(|| panic!("{call} {action}: {}", recorded["status"]));
            let schema = body.map_or_else(|| serde_json::json!({"type": "null"}), |body| body.schema);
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
        let found = signature(method, path, action.map_or("", String::as_str), 96);
        if let Some(schema) = found.and_then(|s| Some(s.request?.schema)) {
            assert_eq!(misfit(&schema, &body, ""), None, "{line}");
            let misspelt = serde_json::json!({"sever": body});
            assert!(misfit(&schema, &misspelt, "").is_some(), "{line}");
            checked += 1;
        }
    }

    assert!(checked > 20, "{checked}");
}

/// Where a response to this line is not as its service's OpenAPI document says.
fn undescribed(
    scene: &mut Scene,
    documents: &mut BTreeMap<String, Value>,
    user: &str,
    line: &str,
) -> Option<String> {
    let (call, rest) = line.split_once(' ')?;
    let (method, version) = call.split_at(call.find('@').unwrap_or(call.len()));
    let target = rest.split([' ', '?']).next()?;
    let (service, path) = SERVICES.iter().find_map(|s| Some((s, target.strip_prefix(s.prefix)?)))?;
    let Found::Route(route, _) = find(service.routes, Method::parse(method)?, path) else { return None };
    let document = documents
        .entry(format!("GET{version} {}/openapi.json", service.prefix))
        .or_insert_with_key(|line| scene.call("member", line).value());

    let shape =
        |path: &str| path.split('/').map(|s| if s.starts_with('{') { "*" } else { s }).collect::<String>();
    let item = document["paths"].as_object().unwrap().iter().find(|(p, _)| shape(p) == shape(route.path));
    let mut fresh = (method != "GET").then(Scene::default);
    let answer = fresh.as_mut().unwrap_or(scene).request_with(user, line, &[("accept", "application/json")]);
    let responses = item.map_or(&Value::Null, |(_, item)| &item[method.to_lowercase()]["responses"]);

    let keys = [answer.status.to_string(), format!("{}XX", answer.status / 100)];
    let response = match keys.iter().find_map(|key| responses.get(key)) {
        _ if answer.status == 304 || answer.status == 404 && responses.is_null() => return None,
        None => return Some(format!("{line}: status {}", answer.status)),
        Some(error) if error.get("$ref").is_some() => &document["components"]["responses"]["Error"],
        Some(response) => response,
    };

    match response["content"]["application/json"].get("schema") {
        Some(_) if answer.body.is_empty() && response["x-may-be-empty"] == true => None,
        Some(schema) => misfit(schema, &answer.value(), &format!("{user}: {line}: ")),
        None if response["content"].get("application/octet-stream").is_some() => None,
        None => {
            (!answer.body.is_empty() && responses.get("2XX").is_none()).then(|| format!("{line}: a body"))
        }
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn our_responses_are_as_the_openapi_documents_say() {
    let of_admins = of_admin().map(str::to_owned).chain(Scene::default().of_other_routes());
    let lines =
        of_member().map(|line| ("member", line.to_owned())).chain(of_admins.map(|line| ("admin", line)));
    let mut scene = Scene::default();
    let mut documents = BTreeMap::new();
    let wrong: Vec<_> =
        lines.filter_map(|(user, line)| undescribed(&mut scene, &mut documents, user, &line)).collect();
    assert!(documents.len() >= 5 && wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_document_is_that_of_the_callers_microversion() {
    let mut scene = Scene::default();
    let mut tags = |minor: u16| {
        let mut document = scene.call("member", &format!("GET@{minor} /compute/openapi.json")).value();
        document["paths"]["/v2.1/servers/{server_id}/tags"]["put"].take()
    };
    assert_eq!(tags(25), Value::Null);

    let body = &tags(26)["requestBody"]["content"]["application/json"]["schema"];
    assert_eq!(body["properties"]["tags"]["maxItems"], 50);
    assert_eq!(scene.call("nobody", "GET /compute/openapi.json").status, 401);
}
