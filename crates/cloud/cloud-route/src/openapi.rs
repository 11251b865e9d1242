//! A service's description in OpenAPI 3.1, derived from its routes.

use cloud_api::object::Object;
use cloud_api::{Json, Minor};
use cloud_state::Service;
use cloud_state::service::{Content, Entry, May, Signature};
use http_core::{Form, Method, Microversion, Route};
use serde_json::json;
use std::collections::BTreeMap;

/// Where each service serves it, below its root.
pub const PATH: &str = "/openapi.json";

const INTRODUCTION: &str = "An operation with `x-typed: false` has no declared types: its query and its \
    bodies are free-form here, and OpenStack's API reference describes them. Queries may have more parameters \
    than are listed. `x-rule` names the rule that a caller must pass. `x-absent` lists the paths of OpenStack \
    that answer 501.";

/// The description for clients that ask for this microversion. `root` is the service's URL.
pub fn document(service: &Service, root: &str, version: Option<Microversion>) -> Json {
    let minor = version.map_or(0, |version| version.1);
    let header = service.microversions.zip(version).map(|(all, version)| {
        let schema = json!({"type": "string", "enum": [format!("{} {version}", all.service)]});
        json!({"name": "OpenStack-API-Version", "in": "header", "required": true, "schema": schema})
    });

    let mut paths = Object::new();
    let mut spellings = BTreeMap::new();
    for route in service.routes {
        let signatures = (route.entry.signatures)(minor);
        if signatures.is_empty() && is_in_other_versions(service, route) {
            continue;
        }

        // OpenAPI takes paths that differ only in the names of their parameters for one.
        let shape: Vec<_> = route.path.split('/').map(|s| parameter(s).is_none().then_some(s)).collect();
        let path: &str = spellings.entry(shape).or_insert(route.path);
        let item = paths.entry(path).or_insert_with(|| {
            let parameters = path.split('/').filter_map(parameter).map(|name| {
                json!({"name": name, "in": "path", "required": true, "schema": {"type": "string", "minLength": 1}})
            });
            json!({"parameters": parameters.chain(header.clone()).collect::<Json>()})
        });

        // Of two routes for the same request the router takes the first.
        let slot = &mut item[route.method.name().to_lowercase()];
        if slot.is_null() {
            *slot = operation(route, &signatures);
        }
    }

    let absent: Object = service.absent.iter().map(|(path, what)| ((*path).into(), json!(what))).collect();
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": format!("loligo's {} API", service.kind),
            "version": version.map_or_else(|| env!("CARGO_PKG_VERSION").to_owned(), |v| v.to_string()),
            "description": INTRODUCTION,
        },
        "servers": [{"url": root}],
        "security": [{"token": []}],
        "paths": paths,
        "x-absent": absent,
        "components": {
            "securitySchemes": {"token": {"type": "apiKey", "in": "header", "name": "X-Auth-Token"}},
            "responses": {"Error": error(service.form)},
        },
    })
}

fn parameter(segment: &str) -> Option<&str> {
    segment.strip_prefix('{')?.strip_suffix('}')
}

/// Tells a typed route that this microversion lacks from a route without types.
fn is_in_other_versions(service: &Service, route: &Route<Entry>) -> bool {
    let is_typed = |minor: Minor| !(route.entry.signatures)(minor).is_empty();
    service.microversions.is_some_and(|all| (all.min.1..=all.max.1).any(is_typed))
}

fn operation(route: &Route<Entry>, signatures: &[Signature]) -> Json {
    let is_typed = !signatures.is_empty() && signatures.iter().all(|s| !s.responses.is_empty());
    let mut operation = json!({"x-typed": is_typed});
    match route.entry.may {
        May::Everybody => operation["security"] = json!([]),
        May::Rule(rule, _) => operation["x-rule"] = rule.name.into(),
    }

    if let Some(query) = signatures.iter().find_map(|s| s.query.as_ref()) {
        operation["parameters"] = query_parameters(query);
    }

    let requests: Vec<_> = signatures.iter().filter_map(|s| s.request.as_ref()).collect();
    if !requests.is_empty() {
        let can_be_empty = |body: &&Content| body.schema["anyOf"][1]["type"] == "null";
        let is_required = !requests.iter().any(can_be_empty);
        operation["requestBody"] = json!({"required": is_required, "content": content(&requests)});
    } else if signatures.is_empty() && matches!(route.method, Method::Post | Method::Put | Method::Patch) {
        let content = json!({"application/json": {"schema": {}}});
        operation["requestBody"] = json!({"description": "Free-form.", "content": content});
    }

    let mut responses = if is_typed { successes(signatures) } else { free_form() };
    for status in ["4XX", "501", "503"] {
        responses.insert(status.into(), json!({"$ref": "#/components/responses/Error"}));
    }
    operation["responses"] = responses.into();
    operation
}

fn query_parameters(query: &Json) -> Json {
    let parameter = |(name, schema): (&String, &Json)| {
        let is_required = query["required"].as_array().is_some_and(|all| all.iter().any(|n| n == name));
        // A query has no null.
        let schema = if schema["anyOf"][1]["type"] == "null" { &schema["anyOf"][0] } else { schema };
        json!({"name": name, "in": "query", "required": is_required, "schema": schema})
    };
    query["properties"].as_object().into_iter().flatten().map(parameter).collect()
}

fn free_form() -> Object {
    ["2XX", "3XX"].into_iter().map(|status| (status.into(), json!({"description": "Free-form."}))).collect()
}

fn successes(signatures: &[Signature]) -> Object {
    let mut by_status = BTreeMap::<u16, Vec<Option<&Content>>>::new();
    for (status, body) in signatures.iter().flat_map(|s| &s.responses) {
        by_status.entry(*status).or_default().push(body.as_ref());
    }

    let response = |(status, all): (u16, Vec<Option<&Content>>)| {
        let bodies: Vec<_> = all.iter().flatten().copied().collect();
        let response = match bodies.len() {
            0 => json!({"description": "Success, without a body."}),
            n if n == all.len() => json!({"description": "Success.", "content": content(&bodies)}),
            // OpenAPI has no word for a response's optional body.
            _ => json!({
                "description": "Success. Only some requests get a body.", "x-may-be-empty": true,
                "content": content(&bodies),
            }),
        };
        (status.to_string(), response)
    };
    by_status.into_iter().map(response).collect()
}

/// Any of these bodies.
fn content(bodies: &[&Content]) -> Json {
    let mut by_type = BTreeMap::<&str, Vec<&Json>>::new();
    for body in bodies {
        let schemas = by_type.entry(body.media_type).or_default();
        if !schemas.contains(&&body.schema) {
            schemas.push(&body.schema);
        }
    }

    let media = |schemas: &[&Json]| match schemas {
        [schema] => json!({"schema": schema}),
        _ => json!({"schema": {"anyOf": schemas}}),
    };
    by_type.iter().map(|(media_type, schemas)| (*media_type, media(schemas))).collect()
}

/// An object that has at least these fields.
fn object(properties: Json) -> Json {
    let required: Vec<_> = properties.as_object().into_iter().flat_map(Object::keys).collect();
    json!({"type": "object", "required": required, "properties": properties})
}

/// What [`Form::answer`] writes.
fn error(form: Form) -> Json {
    let text = json!({"type": "string"});
    let code = json!({"type": "integer"});
    let identity = object(json!({"error": object(json!({"code": code, "message": text, "title": text}))}));
    let webob = object(json!({"message": text, "code": text, "title": text}));

    // All services but image word a 401 as identity does.
    let schema = match form {
        Form::Identity => identity,
        Form::Image => webob,
        Form::Keyed => {
            let inner = object(json!({"code": code, "message": text}));
            let keyed = json!({"type": "object", "minProperties": 1, "maxProperties": 1, "additionalProperties": inner});
            json!({"anyOf": [keyed, identity, webob]})
        }
        Form::Network => {
            let inner = object(json!({"type": text, "message": text, "detail": text}));
            json!({"anyOf": [object(json!({"NeutronError": inner})), identity]})
        }
        Form::Balancer => {
            let own = object(json!({"faultcode": text, "faultstring": text, "debuginfo": {"type": "null"}}));
            json!({"anyOf": [own, identity]})
        }
        Form::KeyManager => {
            json!({"anyOf": [object(json!({"code": code, "title": text, "description": text})), identity]})
        }
        Form::Placement => {
            let inner = object(json!({"status": code, "title": text, "detail": text, "request_id": text}));
            json!({"anyOf": [object(json!({"errors": {"type": "array", "items": inner}})), identity]})
        }
    };

    let mut content = json!({"application/json": {"schema": schema}});
    if form == Form::Image {
        (content["text/html"], content["text/plain"]) = (json!({}), json!({}));
    }

    let retry_after =
        json!({"description": "Seconds to wait, if a later request may succeed.", "schema": text});
    json!({"description": "A refusal.", "headers": {"Retry-After": retry_after}, "content": content})
}
