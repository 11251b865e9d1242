//! Reads the bodies of this service, and refuses in its words: clients test the names of its exceptions.

use crate::lists::Kind;
use cloud_api::{Cause, Invalid};
use cloud_state::Ctx;
use core::net::IpAddr;
use http_core::{Fault, Fields};
use ipnet::IpNet;
use serde_json::{Map, Value};

/// Things that one request may make.
const AT_ONCE: usize = 200;

/// No client sets these, of whatever kind.
const READ_ONLY: &[&str] = &[
    "id",
    "status",
    "created_at",
    "updated_at",
    "revision_number",
    "subnets",
    "availability_zones",
    "ipv4_address_scope",
    "ipv6_address_scope",
    "security_group_rules",
    "port_details",
    "port_forwardings",
    "router_id",
    "normalized_cidr",
    "qos_network_policy_id",
    "resource_request",
    "binding:vif_type",
    "binding:vif_details",
    "tags",
];

/// Lists that null empties in an update.
const NULLABLE_LISTS: &[&str] = &[
    "routes",
    "host_routes",
    "dns_nameservers",
    "service_types",
    "allowed_address_pairs",
    "security_groups",
];

/// A refusal with the name of its exception.
pub fn fault(status: u16, kind: &'static str, says: impl Into<String>) -> Fault {
    Fault::new(status, says).kind(kind)
}
/// The request is wrong in itself.
pub fn bad(says: impl Into<String>) -> Fault {
    fault(400, "HTTPBadRequest", says)
}
/// A part of it cannot be.
pub fn invalid(says: impl AsRef<str>) -> Fault {
    fault(400, "InvalidInput", format!("Invalid input for operation: {}.", says.as_ref()))
}
/// `Bad router request: ...`.
pub fn bad_of(what: &str, says: impl AsRef<str>) -> Fault {
    fault(400, "BadRequest", format!("Bad {what} request: {}", says.as_ref()))
}
pub fn reason(name: &str, says: impl std::fmt::Display) -> Fault {
    bad(format!("Invalid input for {name}. Reason: {says}."))
}
pub fn forbidden(rule: &str) -> Fault {
    fault(403, "PolicyNotAuthorized", format!("rule:{rule} is disallowed by policy"))
}
fn missing(name: &str) -> Fault {
    bad(format!("Failed to parse request. Required attribute '{name}' not specified"))
}
/// A field that only an update may leave out.
pub fn required<T>(name: &str, value: Option<T>) -> Result<T, Fault> {
    value.ok_or_else(|| missing(name))
}
/// Neutron's words for a typed body that does not fit.
pub fn refusal(invalid: Invalid) -> Fault {
    match &invalid.cause {
        Cause::Missing(name) => missing(name),
        Cause::Unknown(name) => bad(format!("Unrecognized attribute(s) '{name}'")),
        Cause::Value => reason(invalid.field.as_deref().unwrap_or("the body"), &invalid.reason),
    }
}

/// All things of a body, and whether the client asked for many.
pub fn bodies(ctx: &Ctx<'_>, kind: &Kind) -> Result<(Vec<Map<String, Value>>, bool), Fault> {
    let Ok(Value::Object(mut body)) = serde_json::from_slice(&ctx.request.body) else {
        return Err(bad("Body contains invalid data"));
    };
    let (all, many) = match (body.remove(kind.one), body.remove(kind.many)) {
        (Some(one), _) => (vec![one], false),
        (None, Some(Value::Array(many))) if (1..=AT_ONCE).contains(&many.len()) => (many, true),
        _ => return Err(bad(format!("Unable to find '{}' in request body", kind.one))),
    };
    let mut out = Vec::new();
    for one in all {
        let Value::Object(one) = one else { return Err(bad("Body contains invalid data")) };
        if let Some(name) = one.keys().find(|k| !kind.attributes.contains(&k.as_str())) {
            return Err(bad(format!("Unrecognized attribute(s) '{name}'")));
        }
        if let Some(name) = one.keys().find(|k| READ_ONLY.contains(&k.as_str())) {
            return Err(bad(format!("Attribute '{name}' not allowed in {}", ctx.request.method.name())));
        }
        if let Some(zone) = one.get("availability_zone_hints").and_then(|z| z.as_array()?.first()) {
            let says = format!("AvailabilityZone {zone} could not be found.");
            return Err(fault(404, "AvailabilityZoneNotFound", says));
        }
        out.push(one);
    }
    Ok((out, many))
}

/// The one thing of a change; `fixed` are the fields that never change.
pub fn change(ctx: &Ctx<'_>, kind: &Kind, fixed: &[&str]) -> Result<Map<String, Value>, Fault> {
    let (mut all, many) = bodies(ctx, kind)?;
    let mut one = all.pop().filter(|_| !many).ok_or_else(|| bad("Body contains invalid data"))?;
    for (name, value) in one.iter_mut().filter(|(_, value)| value.is_null()) {
        if NULLABLE_LISTS.contains(&name.as_str()) {
            *value = Value::Array(Vec::new());
        }
    }
    let fixed =
        one.keys().find(|k| fixed.contains(&k.as_str()) || matches!(&***k, "tenant_id" | "project_id"));
    match fixed {
        Some(name) => Err(bad(format!("Cannot update read-only attribute {name}"))),
        None => Ok(one),
    }
}

/// The project that shall own it.
pub fn project(ctx: &Ctx<'_>, f: Fields<'_>) -> Result<String, Fault> {
    owner(ctx, f.text("project_id", 1..=255)?.or(f.text("tenant_id", 1..=255)?))
}
/// The project that is named, or else the caller's.
pub fn owner(ctx: &Ctx<'_>, named: Option<&str>) -> Result<String, Fault> {
    let own = named.or(ctx.caller().project());
    own.map(str::to_owned)
        .ok_or_else(|| bad("Running without keystone AuthN requires that tenant_id is specified"))
}

pub fn name(f: Fields<'_>) -> Result<Option<&str>, Fault> {
    f.text("name", 0..=255)
}
pub fn description(f: Fields<'_>) -> Result<Option<&str>, Fault> {
    f.text("description", 0..=255)
}

/// True or false, in all the ways that clients write it.
pub fn switch(f: Fields<'_>, name: &str) -> Result<Option<bool>, Fault> {
    let Some(value) = f.get(name) else { return Ok(None) };
    let text = match value {
        Value::String(s) => s.to_lowercase(),
        other => other.to_string(),
    };
    match text.as_str() {
        "true" | "1" => Ok(Some(true)),
        "false" | "0" => Ok(Some(false)),
        _ => Err(reason(name, format!("'{text}' cannot be converted to boolean"))),
    }
}

/// A whole number, which may be written as text.
pub fn number(f: Fields<'_>, name: &str) -> Result<Option<i64>, Fault> {
    let Some(value) = f.get(name) else { return Ok(None) };
    let n = value.as_i64().or_else(|| value.as_str()?.parse().ok());
    n.map(Some).ok_or_else(|| reason(name, format!("'{value}' is not an integer")))
}

pub fn address(name: &str, value: &Value) -> Result<IpAddr, Fault> {
    let text = value.as_str().unwrap_or_default();
    text.parse().map_err(|_| reason(name, format!("{value} is not a valid IP address")))
}
/// A network; its address must be the first one of it, or it is made so.
pub fn net(name: &str, value: &Value) -> Result<IpNet, Fault> {
    let text = value.as_str().unwrap_or_default();
    let net = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    net.map(|n| n.trunc()).map_err(|_| reason(name, format!("{value} is not a valid IP subnet")))
}
/// A list of texts.
pub fn texts(f: Fields<'_>, name: &str, max: usize) -> Result<Option<Vec<String>>, Fault> {
    let Some(list) = f.list(name, max)? else { return Ok(None) };
    let text = |v: &Value| v.as_str().filter(|s| s.len() <= 255).map(str::to_owned);
    let all: Option<Vec<String>> = list.iter().map(text).collect();
    let all = all.ok_or_else(|| reason(name, "it is not a list of strings"))?;
    let twice = all.iter().enumerate().find(|(n, t)| all[..*n].contains(t));
    match twice {
        Some((_, t)) => Err(reason(name, format!("Duplicate items in the list: '{t}'"))),
        None => Ok(Some(all)),
    }
}
/// A MAC address, in lower case.
pub fn mac(name: &str, text: &str) -> Result<String, Fault> {
    let mac = text.replace('-', ":").to_ascii_lowercase();
    // (The first byte's lowest bit says that it stands for many.)
    if hostnet_core::mac::bytes(&mac).is_some_and(|bytes| bytes[0] & 1 == 0) {
        Ok(mac)
    } else {
        Err(reason(name, format!("'{text}' is not a valid MAC address")))
    }
}
