//! The properties of a namespace. Each is a JSON schema.

use super::{associations, delete_in, edit, find, insert, missing, take};
use cloud_api::image::metadefs::{PrefixQuery, Properties, PropertyRequest};
use cloud_api::{Created, Json, NoContent, Success};
use cloud_route::Query;
use cloud_state::image::Namespace;
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use std::collections::BTreeMap;

const WHAT: &str = "property";

pub fn prefixed(properties: &BTreeMap<String, Json>, prefix: &str) -> BTreeMap<String, Json> {
    properties.iter().map(|(name, definition)| (format!("{prefix}{name}"), definition.clone())).collect()
}

fn view(name: &str, definition: &Json) -> Json {
    let mut view = definition.clone();
    view["name"] = name.into();
    view
}

fn add(namespace: &mut Namespace, body: PropertyRequest) -> Result<Json, Fault> {
    let mut definition = Json::Object(body.rest);
    definition["title"] = body.title.into();
    definition["type"] = body.value_type.as_str().into();
    let response = view(&body.name, &definition);
    insert(&mut namespace.properties, WHAT, &body.name, definition).map(|()| response)
}

/// `GET .../{namespace}/properties`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Properties>, Halt> {
    let all = find(ctx, state)?.properties.iter();
    let properties = all.map(|(name, definition)| (name.clone(), view(name, definition))).collect();
    Ok(Success::new(Properties { properties }))
}

/// `GET .../{namespace}/properties/{name}`.
pub fn show(ctx: &Ctx<'_>, state: &State, Query(query): Query<PrefixQuery>) -> Result<Success<Json>, Halt> {
    let namespace = find(ctx, state)?;
    let name = ctx.param("name");
    let found = name.strip_prefix(associations::prefix(namespace, &query));
    let found = found.and_then(|name| namespace.properties.get_key_value(name));
    let (name, definition) = found.ok_or_else(|| missing(WHAT, name))?;
    Ok(Success::new(view(name, definition)))
}

/// `POST .../{namespace}/properties`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, body: PropertyRequest) -> Result<Created<Json>, Halt> {
    edit(ctx, state, |namespace| add(namespace, body)).map(Created::new)
}

/// `PUT .../{namespace}/properties/{name}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State, body: PropertyRequest) -> Result<Success<Json>, Halt> {
    let replace = |namespace: &mut Namespace| {
        take(ctx, &mut namespace.properties, WHAT)?;
        add(namespace, body)
    };
    edit(ctx, state, replace).map(Success::new)
}

/// `DELETE .../{namespace}/properties/{name}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    delete_in(ctx, state, |namespace| take(ctx, &mut namespace.properties, WHAT))
}

/// `DELETE .../{namespace}/properties`.
pub fn delete_all(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    delete_in(ctx, state, |namespace| Ok(std::mem::take(&mut namespace.properties)))
}
