//! The paths of images, each with its rule and its handler.

use crate::metadefs::{associations, namespaces, objects, properties, tags};
use crate::{data, images, imports, limits, members, patch, policy as rule, schemas};
use cloud_api::Invalid;
use cloud_route::{route, under};
use cloud_state::service::May::{self, Everybody};
use cloud_state::service::{Absent, Entry, change, read};
use http_core::Method::Put;
use http_core::{Fault, Route};

const READ_METADEFS: May = under(rule::GET_METADEFS);
const EDIT_METADEFS: May = under(rule::MODIFY_METADEFS);

fn refusal(Invalid { field, reason, .. }: Invalid) -> Fault {
    Fault::bad_request(match field {
        Some(field) => format!("Invalid value for '{field}': {reason}"),
        None => format!("Provided object does not match schema: {reason}"),
    })
}

/// The parts of Glance's API that this cloud lacks.
pub const ABSENT: &[Absent] = &[
    ("/v2/tasks", "the API of tasks"),
    ("/v2/cache", "a cache of images"),
    ("/v2/cached_images", "a cache of images"),
    ("/v2/queued_images", "a cache of images"),
    ("/v2/stores", "several stores of images"),
];

/// The first route that fits is taken. A handler that changes an image names its own rule, once it has found
/// the image.
pub const ROUTES: &[Route<Entry>] = &[
    route!(Get, "/", Everybody, images::versions),
    route!(Get, "/versions", Everybody, images::listed_versions),
    read("/v2", under(rule::GET_VERSIONS), images::root),
    route!(Get, "/v2/images", rule::GET_IMAGES, images::list),
    route!(Post, "/v2/images", rule::ADD_IMAGE, images::create),
    route!(Get, "/v2/images/{image_id}", rule::GET_IMAGE, images::show),
    route!(Patch, "/v2/images/{image_id}", rule::GET_IMAGE, patch::patch),
    route!(Delete, "/v2/images/{image_id}", rule::GET_IMAGE, images::delete),
    route!(Put, "/v2/images/{image_id}/file", rule::GET_IMAGE, data::upload),
    read("/v2/images/{image_id}/file", under(rule::DOWNLOAD_IMAGE), data::download),
    route!(Put, "/v2/images/{image_id}/stage", rule::GET_IMAGE, data::stage),
    route!(Post, "/v2/images/{image_id}/import", rule::GET_IMAGE, imports::import),
    route!(Get, "/v2/images/{image_id}/tasks", rule::GET_IMAGE, imports::tasks),
    // (The ticket in the body is the right to do it.)
    change(Put, "/v2/uploads", Everybody, data::uploaded),
    route!(Post, "/v2/images/{image_id}/actions/deactivate", rule::GET_IMAGE, images::deactivate),
    route!(Post, "/v2/images/{image_id}/actions/reactivate", rule::GET_IMAGE, images::reactivate),
    route!(Put, "/v2/images/{image_id}/tags/{tag}", rule::GET_IMAGE, patch::add_tag),
    route!(Delete, "/v2/images/{image_id}/tags/{tag}", rule::GET_IMAGE, patch::remove_tag),
    route!(Get, "/v2/images/{image_id}/members", rule::GET_MEMBERS, members::list),
    route!(Post, "/v2/images/{image_id}/members", rule::GET_IMAGE, members::add),
    route!(Get, "/v2/images/{image_id}/members/{member_id}", rule::GET_MEMBERS, members::show),
    route!(Put, "/v2/images/{image_id}/members/{member_id}", rule::GET_IMAGE, members::answer),
    route!(Delete, "/v2/images/{image_id}/members/{member_id}", rule::GET_IMAGE, members::remove),
    route!(Get, "/v2/info/import", rule::GET_VERSIONS, imports::info),
    route!(Get, "/v2/info/catalog", rule::GET_VERSIONS, imports::catalog),
    read("/v2/info/stores", under(rule::GET_VERSIONS), data::stores),
    read("/v2/info/stores/detail", under(rule::GET_VERSIONS), data::stores),
    route!(Get, "/v2/info/usage", rule::GET_VERSIONS, limits::show),
    route!(Get, "/v2/schemas/{name}", rule::GET_SCHEMA, schemas::show),
    route!(Get, "/v2/schemas/metadefs/{name}", rule::GET_SCHEMA, schemas::of_metadefs),
    route!(Get, "/v2/metadefs/resource_types", READ_METADEFS, associations::resource_types),
    route!(Get, "/v2/metadefs/namespaces", READ_METADEFS, namespaces::list),
    route!(Post, "/v2/metadefs/namespaces", EDIT_METADEFS, namespaces::create),
    route!(Get, "/v2/metadefs/namespaces/{namespace}", READ_METADEFS, namespaces::show),
    route!(Put, "/v2/metadefs/namespaces/{namespace}", EDIT_METADEFS, namespaces::update),
    route!(Delete, "/v2/metadefs/namespaces/{namespace}", EDIT_METADEFS, namespaces::delete),
    route!(Get, "/v2/metadefs/namespaces/{namespace}/resource_types", READ_METADEFS, associations::list),
    route!(Post, "/v2/metadefs/namespaces/{namespace}/resource_types", EDIT_METADEFS, associations::create),
    route!(
        Delete,
        "/v2/metadefs/namespaces/{namespace}/resource_types/{name}",
        EDIT_METADEFS,
        associations::delete
    ),
    route!(Get, "/v2/metadefs/namespaces/{namespace}/properties", READ_METADEFS, properties::list),
    route!(Post, "/v2/metadefs/namespaces/{namespace}/properties", EDIT_METADEFS, properties::create),
    route!(Delete, "/v2/metadefs/namespaces/{namespace}/properties", EDIT_METADEFS, properties::delete_all),
    route!(Get, "/v2/metadefs/namespaces/{namespace}/properties/{name}", READ_METADEFS, properties::show),
    route!(Put, "/v2/metadefs/namespaces/{namespace}/properties/{name}", EDIT_METADEFS, properties::update),
    route!(
        Delete,
        "/v2/metadefs/namespaces/{namespace}/properties/{name}",
        EDIT_METADEFS,
        properties::delete
    ),
    route!(Get, "/v2/metadefs/namespaces/{namespace}/objects", READ_METADEFS, objects::list),
    route!(Post, "/v2/metadefs/namespaces/{namespace}/objects", EDIT_METADEFS, objects::create),
    route!(Delete, "/v2/metadefs/namespaces/{namespace}/objects", EDIT_METADEFS, objects::delete_all),
    route!(Get, "/v2/metadefs/namespaces/{namespace}/objects/{name}", READ_METADEFS, objects::show),
    route!(Put, "/v2/metadefs/namespaces/{namespace}/objects/{name}", EDIT_METADEFS, objects::update),
    route!(Delete, "/v2/metadefs/namespaces/{namespace}/objects/{name}", EDIT_METADEFS, objects::delete),
    route!(Get, "/v2/metadefs/namespaces/{namespace}/tags", READ_METADEFS, tags::list),
    route!(Post, "/v2/metadefs/namespaces/{namespace}/tags", EDIT_METADEFS, tags::create_all),
    route!(Delete, "/v2/metadefs/namespaces/{namespace}/tags", EDIT_METADEFS, tags::delete_all),
    route!(Post, "/v2/metadefs/namespaces/{namespace}/tags/{name}", EDIT_METADEFS, tags::create),
    route!(Get, "/v2/metadefs/namespaces/{namespace}/tags/{name}", READ_METADEFS, tags::show),
    route!(Put, "/v2/metadefs/namespaces/{namespace}/tags/{name}", EDIT_METADEFS, tags::update),
    route!(Delete, "/v2/metadefs/namespaces/{namespace}/tags/{name}", EDIT_METADEFS, tags::delete),
    // (Whatever else somebody looks for, Glance tells where its API begins.)
    route!(Get, "/{anything}", Everybody, images::versions),
];
