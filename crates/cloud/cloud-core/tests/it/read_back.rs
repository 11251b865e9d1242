//! What a client wrote, it reads back unchanged.
//!
//! The walk takes each creation and update of `src/fuzz` and of `read_back.txt`. It sends the request, reads
//! the resource, and compares each field. Where the route has types, it also adds each simple field of the
//! schema to the request: that must be refused, or read back. So a new field is covered without a new line.

use cloud_core::fuzz::{Scene, of_admin, of_member};
use cloud_core::service::SERVICES;
use http_core::{Found, Method, find};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;

/// Blanks, quotes, markup and other scripts must stay as they are.
const TEXT: &str = "Zoë's \"a&b\" <i> 100% 日本";

fn lines_of(name: &str) -> Vec<String> {
    let text = fs::read_to_string(format!("{}/tests/it/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect()
}

/// A request that writes one resource.
#[derive(Clone)]
struct Write {
    /// `METHOD`, or `METHOD@minor`.
    verb: String,
    path: String,
    /// The key around the fields, as in `{"port": {...}}`.
    envelope: Option<String>,
    fields: Map<String, Value>,
}

impl Write {
    fn parse(line: &str) -> Option<Write> {
        let (verb, rest) = line.split_once(' ')?;
        let (path, body) = rest.split_once(' ')?;
        let body: Map<String, Value> = serde_json::from_str(body).ok()?;

        let (envelope, fields) = match body.iter().next() {
            Some((key, Value::Object(fields))) => (Some(key.clone()), fields.clone()),
            _ => (None, body),
        };
        Some(Write { verb: verb.to_owned(), path: path.to_owned(), envelope, fields })
    }

    fn method(&self) -> Method {
        Method::parse(self.verb.split('@').next().unwrap()).unwrap()
    }

    fn line(&self) -> String {
        let body = self.envelope.as_ref().map_or_else(|| json!(self.fields), |key| json!({key: self.fields}));
        format!("{} {} {body}", self.verb, self.path)
    }

    /// The service's prefix, and the pattern of the route.
    fn route(&self) -> (&'static str, &'static str) {
        let path = self.path.split('?').next().unwrap();
        let found = SERVICES.iter().find_map(|service| {
            match find(service.routes, self.method(), path.strip_prefix(service.prefix)?) {
                Found::Route(route, _) => Some((service.prefix, route.path)),
                _ => None,
            }
        });
        found.unwrap_or_else(|| panic!("{path} has no route"))
    }

    /// The request with each further field of its schema.
    fn variants(&self, documents: &BTreeMap<&str, Value>) -> Vec<Write> {
        let (prefix, route) = self.route();
        let operation = &documents[prefix]["paths"][route][self.method().name().to_lowercase()];
        let mut schema = first_form(&operation["requestBody"]["content"]["application/json"]["schema"]);
        if let Some(key) = &self.envelope {
            schema = first_form(&schema["properties"][key]);
        }

        let mut variants = Vec::new();
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            for value in samples(first_form(field)) {
                let mut variant = self.clone();
                variant.fields.insert(name.clone(), value);
                variants.push(variant);
            }
        }
        variants
    }

    /// Sends it in a new scene. Returns the names of the fields that do not read back, each with what is
    /// shown instead, or the refusal.
    fn lost_fields(&self) -> Result<Vec<(String, Value)>, Value> {
        let mut scene = Scene::default();
        let mut answer = scene.call("member", &self.line());
        if answer.status >= 400 {
            answer = scene.call("admin", &self.line());
        }
        if answer.status >= 400 {
            return Err(answer.value());
        }

        let response = self.unwrapped(answer.value());
        // With `return_reservation_id`, a response names no server.
        if response.get("reservation_id").is_some() {
            return Ok(Vec::new());
        }
        let path = match (self.method(), &response["id"]) {
            (Method::Post, Value::String(id)) => format!("{}/{id}", self.path),
            (Method::Post, Value::Number(id)) => format!("{}/{id}", self.path),
            _ => self.path.clone(),
        };
        let minor = self.verb.trim_start_matches(char::is_alphabetic);
        let read = scene.call("admin", &format!("GET{minor} {path}"));
        // Some resources have no address that follows from their id. Then the response stands for them.
        let has_address = self.method() != Method::Post || path != self.path;
        let shown = if has_address && read.status == 200 { self.unwrapped(read.value()) } else { response };

        let lost = self.fields.iter().filter(|(name, sent)| !is_shown(&scene, sent, &shown[name]));
        Ok(lost.map(|(name, _)| (name.clone(), shown[name].clone())).collect())
    }

    fn unwrapped(&self, mut body: Value) -> Value {
        let only_key =
            body.as_object().filter(|all| all.len() == 1).and_then(|all| all.keys().next()).cloned();
        let key = self.envelope.clone().filter(|key| body.get(key).is_some()).or(only_key);
        match key {
            Some(key) if body[&key].is_object() => body[&key].take(),
            _ => body,
        }
    }
}

/// Of several forms, the first is the usual one.
fn first_form(schema: &Value) -> &Value {
    schema["anyOf"].get(0).filter(|_| schema["type"].is_null()).map_or(schema, first_form)
}

/// Values for a field that is no list and no object.
fn samples(schema: &Value) -> Vec<Value> {
    if let Some(choices) = schema["enum"].as_array() {
        // Choices with null are the ways to say nothing about a feature that is absent.
        return if choices.contains(&Value::Null) { Vec::new() } else { choices.clone() };
    }

    match schema["type"].get(0).unwrap_or(&schema["type"]).as_str() {
        Some("boolean") => vec![true.into(), false.into()],
        Some("integer" | "number") => vec![27.into()],
        Some("string") => vec![TEXT.into()],
        _ => Vec::new(),
    }
}

/// The resource may show more than was sent, in any order, and a number for its digits.
fn is_shown(scene: &Scene, sent: &Value, shown: &Value) -> bool {
    match (sent, shown) {
        (Value::Null, _) => true,
        (Value::Number(sent), Value::Number(shown)) => sent.as_f64() == shown.as_f64(),
        (Value::Object(fields), Value::Object(_)) => {
            fields.iter().all(|(name, field)| is_shown(scene, field, &shown[name]))
        }
        (Value::Array(sent), Value::Array(shown)) => {
            sent.iter().all(|item| shown.iter().any(|other| is_shown(scene, item, other)))
        }
        _ => {
            let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let sent = text(sent);
            let id = scene.names.get(&sent).filter(|_| sent.starts_with('$'));
            *id.unwrap_or(&sent) == text(shown)
        }
    }
}

#[test]
#[ignore = "slow: CI runs it"]
fn each_field_of_a_request_is_refused_or_reads_back() {
    let documents = SERVICES.iter().map(|service| {
        let newest = service.microversions.map(|all| all.max);
        (service.prefix, cloud_route::openapi::document(service, "", newest))
    });
    let documents: BTreeMap<&str, Value> = documents.collect();

    // A line is `ROUTE FIELD,...: reason`, or `ROUTE *: reason` for requests that write no resource.
    let mut exceptions = BTreeSet::new();
    for line in lines_of("read_back_exceptions.txt") {
        let (what, _reason) = line.split_once(": ").expect("an exception has a reason");
        let (route, fields) = what.split_once(' ').unwrap();
        exceptions.extend(fields.split(',').map(|field| (route.to_owned(), field.to_owned())));
    }

    let own_lines = lines_of("read_back.txt");
    let lines = own_lines
        .iter()
        .map(String::as_str)
        .chain(of_member().chain(of_admin()).map(|line| -> &str { line }));
    let mut varied_routes = BTreeSet::new();
    let mut used = BTreeSet::new();
    let mut faults = BTreeMap::new();
    let mut compared = 0;

    for write in lines.filter_map(Write::parse) {
        let (prefix, pattern) = write.route();
        // `/v2.0` of load balancers is an alias, and actions write no fields.
        if write.path.starts_with("/load-balancer/v2.0") || pattern.ends_with("/action") {
            continue;
        }
        let route = format!("{prefix}{pattern}");
        if let Some(exception) = exceptions.get(&(route.clone(), "*".to_owned())) {
            used.insert(exception.clone());
            continue;
        }

        let is_first = varied_routes.insert((write.method().name(), route.clone()));
        let variants = if is_first { write.variants(&documents) } else { Vec::new() };
        if let Err(refusal) = write.lost_fields() {
            faults.insert((route.clone(), String::new()), format!("{} gets {refusal}", write.line()));
        }

        for request in variants.into_iter().chain([write]) {
            let Ok(lost) = request.lost_fields() else { continue };
            compared += request.fields.len();
            for (field, shown) in lost {
                let key = (route.clone(), field);
                if exceptions.contains(&key) {
                    used.insert(key);
                } else {
                    let fault =
                        format!("{} sends {}, and reads {shown}", request.verb, request.fields[&key.1]);
                    faults.insert(key, fault);
                }
            }
        }
    }

    let faults = faults.iter().map(|((route, field), fault)| format!("{route} {field}: {fault:.260}\n"));
    let unused =
        exceptions.difference(&used).map(|(route, field)| format!("{route} {field}: needs no exception\n"));
    let report: String = faults.chain(unused).collect();
    assert!(report.is_empty(), "{report}");
    assert!(compared > 1000, "only {compared} fields were compared");
}
