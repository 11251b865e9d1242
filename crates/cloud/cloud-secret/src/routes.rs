//! Paths.

use crate::policy::{QUOTAS, USE};
use crate::{about, acls, consumers, containers, entity, metadata, payloads, quotas, secrets};
use cloud_api::Invalid;
use cloud_route::route;
use cloud_state::key_manager::{Container, Secret};
use cloud_state::service::{Absent, Entry, May};
use http_core::{Fault, Route};

fn refusal(invalid: Invalid) -> Fault {
    match invalid.field.as_deref() {
        // The reason would quote it.
        Some("payload") => Fault::bad_request("'payload' must be a text that is not blank."),
        Some(field) => Fault::bad_request(format!("Invalid property '{field}': {}", invalid.reason)),
        None => Fault::bad_request(invalid.reason),
    }
}

pub const ROUTES: &[Route<Entry>] = &[
    route!(Get, "/", May::Everybody, about::list),
    route!(Get, "/v1", May::Everybody, about::show),
    // Secrets.
    route!(Get, "/v1/secrets", USE, secrets::list),
    route!(Post, "/v1/secrets", USE, secrets::create),
    route!(Get, "/v1/secrets/{id}", USE, secrets::show),
    route!(Put, "/v1/secrets/{id}", USE, payloads::put),
    route!(Delete, "/v1/secrets/{id}", USE, entity::delete::<Secret>),
    route!(Get, "/v1/secrets/{id}/payload", USE, payloads::get),
    route!(Get, "/v1/secrets/{id}/metadata", USE, metadata::list),
    route!(Put, "/v1/secrets/{id}/metadata", USE, metadata::replace),
    route!(Post, "/v1/secrets/{id}/metadata", USE, metadata::add),
    route!(Get, "/v1/secrets/{id}/metadata/{key}", USE, metadata::show),
    route!(Put, "/v1/secrets/{id}/metadata/{key}", USE, metadata::update),
    route!(Delete, "/v1/secrets/{id}/metadata/{key}", USE, metadata::delete),
    route!(Get, "/v1/secrets/{id}/acl", USE, acls::show::<Secret>),
    route!(Put, "/v1/secrets/{id}/acl", USE, acls::replace::<Secret>),
    route!(Patch, "/v1/secrets/{id}/acl", USE, acls::update::<Secret>),
    route!(Delete, "/v1/secrets/{id}/acl", USE, acls::delete::<Secret>),
    route!(Get, "/v1/secrets/{id}/consumers", USE, consumers::list_of_secret),
    route!(Post, "/v1/secrets/{id}/consumers", USE, consumers::add_to_secret),
    route!(Delete, "/v1/secrets/{id}/consumers", USE, consumers::remove_from_secret),
    // Containers.
    route!(Get, "/v1/containers", USE, containers::list),
    route!(Post, "/v1/containers", USE, containers::create),
    route!(Get, "/v1/containers/{id}", USE, containers::show),
    route!(Delete, "/v1/containers/{id}", USE, entity::delete::<Container>),
    route!(Post, "/v1/containers/{id}/secrets", USE, containers::add_secret),
    route!(Delete, "/v1/containers/{id}/secrets", USE, containers::remove_secret),
    route!(Get, "/v1/containers/{id}/acl", USE, acls::show::<Container>),
    route!(Put, "/v1/containers/{id}/acl", USE, acls::replace::<Container>),
    route!(Patch, "/v1/containers/{id}/acl", USE, acls::update::<Container>),
    route!(Delete, "/v1/containers/{id}/acl", USE, acls::delete::<Container>),
    route!(Get, "/v1/containers/{id}/consumers", USE, consumers::list_of_container),
    route!(Post, "/v1/containers/{id}/consumers", USE, consumers::add_to_container),
    route!(Delete, "/v1/containers/{id}/consumers", USE, consumers::remove_from_container),
    // Quotas.
    route!(Get, "/v1/quotas", USE, quotas::own),
    route!(Get, "/v1/project-quotas", QUOTAS, quotas::list),
    route!(Get, "/v1/project-quotas/{project_id}", QUOTAS, quotas::show),
    route!(Put, "/v1/project-quotas/{project_id}", QUOTAS, quotas::replace),
    route!(Delete, "/v1/project-quotas/{project_id}", QUOTAS, quotas::delete),
];

pub const ABSENT: &[Absent] = &[
    ("/v1/orders", "orders of keys"),
    ("/v1/cas", "certificate authorities in the key manager"),
    ("/v1/transport_keys", "transport keys"),
    ("/v1/secret-stores", "several secret stores"),
];
