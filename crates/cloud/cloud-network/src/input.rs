//! Checks of requests, and refusals in this service's wording: clients test the names of its exceptions.

use cloud_api::network::Owner;
use cloud_api::{Cause, Invalid};
use cloud_state::Ctx;
use core::net::IpAddr;
use http_core::Fault;
use ipnet::IpNet;

/// A refusal with the name of its exception.
pub fn fault(status: u16, kind: &'static str, message: impl Into<String>) -> Fault {
    Fault::new(status, message).kind(kind)
}

/// The request is wrong in itself.
pub fn bad(message: impl Into<String>) -> Fault {
    fault(400, "HTTPBadRequest", message)
}

/// A part of it cannot be.
pub fn invalid(message: impl AsRef<str>) -> Fault {
    fault(400, "InvalidInput", format!("Invalid input for operation: {}.", message.as_ref()))
}

/// `Bad router request: ...`.
pub fn bad_of(what: &str, message: impl AsRef<str>) -> Fault {
    fault(400, "BadRequest", format!("Bad {what} request: {}", message.as_ref()))
}

pub fn reason(name: &str, message: impl std::fmt::Display) -> Fault {
    bad(format!("Invalid input for {name}. Reason: {message}."))
}

pub fn forbidden(rule: &str) -> Fault {
    fault(403, "PolicyNotAuthorized", format!("rule:{rule} is disallowed by policy"))
}

pub fn absent(what: &str) -> Fault {
    Fault::absent(what).kind("HTTPNotImplemented")
}

fn missing(name: &str) -> Fault {
    bad(format!("Failed to parse request. Required attribute '{name}' not specified"))
}

/// A field that only an update may leave out.
pub fn required<T>(name: &str, value: Option<T>) -> Result<T, Fault> {
    value.ok_or_else(|| missing(name))
}

/// Neutron's wording for a typed body that does not fit.
pub fn refusal(invalid: Invalid) -> Fault {
    match &invalid.cause {
        Cause::Missing(name) => missing(name),
        Cause::Unknown(name) => bad(format!("Unrecognized attribute(s) '{name}'")),
        Cause::Value => match &invalid.field {
            Some(field) => reason(field, &invalid.reason),
            None => bad(invalid.reason),
        },
    }
}

/// The project that shall own it.
pub fn project(ctx: &Ctx<'_>, named: &Owner) -> Result<String, Fault> {
    if named.project_id.is_some() && named.tenant_id.is_some() && named.project_id != named.tenant_id {
        return Err(bad("'project_id' and 'tenant_id' do not match"));
    }
    owner(ctx, named.project_id.as_deref().or(named.tenant_id.as_deref()))
}

/// The same for a part of another resource, which belongs to that one's project unless the request names one.
pub fn project_or(ctx: &Ctx<'_>, named: &Owner, default: &str) -> Result<String, Fault> {
    if named.project_id.is_none() && named.tenant_id.is_none() {
        Ok(default.to_owned())
    } else {
        project(ctx, named)
    }
}

/// The project that is named, or else the caller's.
pub fn owner(ctx: &Ctx<'_>, named: Option<&str>) -> Result<String, Fault> {
    let own = named.or(ctx.caller().project());
    own.map(str::to_owned)
        .ok_or_else(|| bad("Running without keystone AuthN requires that tenant_id is specified"))
}

/// Networks and routers have no zones.
pub fn no_zones(hints: &[String]) -> Result<(), Fault> {
    let Some(zone) = hints.first() else { return Ok(()) };
    Err(fault(404, "AvailabilityZoneNotFound", format!("AvailabilityZone {zone} could not be found.")))
}

/// A list that null empties.
pub fn cleared<T>(list: Option<Option<Vec<T>>>) -> Option<Vec<T>> {
    list.map(Option::unwrap_or_default)
}

/// A network; its address must be the first one of it, or it is made so.
pub fn net(name: &str, text: &str) -> Result<IpNet, Fault> {
    let net = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
    net.map(|n| n.trunc()).map_err(|_| reason(name, format!("'{text}' is not a valid IP subnet")))
}

/// A list without duplicates.
pub fn distinct(name: &str, all: Vec<String>) -> Result<Vec<String>, Fault> {
    match all.iter().enumerate().find(|(n, t)| all[..*n].contains(t)) {
        Some((_, t)) => Err(reason(name, format!("Duplicate items in the list: '{t}'"))),
        None => Ok(all),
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
