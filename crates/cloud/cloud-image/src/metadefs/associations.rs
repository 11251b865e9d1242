//! The types of resources that a namespace applies to.

use super::{delete_in, edit, find, insert, is_visible, take};
use cloud_api::image::metadefs::{
    AssociationRequest, AssociationResponse, Associations, PrefixQuery, ResourceType, ResourceTypes,
};
use cloud_api::{Created, NoContent, Success};
use cloud_state::image::{Association, Namespace};
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use std::collections::BTreeSet;

const WHAT: &str = "resource type association";
/// The resources of this cloud that have metadata, by Heat's names.
const OWN_TYPES: [&str; 6] = [
    "OS::Cinder::Snapshot",
    "OS::Cinder::Volume",
    "OS::Glance::Image",
    "OS::Nova::Aggregate",
    "OS::Nova::Flavor",
    "OS::Nova::Server",
];

fn view(name: &str, association: &Association) -> AssociationResponse {
    AssociationResponse {
        name: name.to_owned(),
        prefix: association.prefix.clone(),
        properties_target: association.properties_target.clone(),
        created_at: association.created.utime(),
        updated_at: association.created.utime(),
    }
}

pub fn views(namespace: &Namespace) -> Vec<AssociationResponse> {
    namespace.associations.iter().map(|(name, association)| view(name, association)).collect()
}

/// What stands before the names of properties for the type in the query.
pub fn prefix<'n>(namespace: &'n Namespace, query: &PrefixQuery) -> &'n str {
    let association = query.resource_type.as_ref().and_then(|name| namespace.associations.get(name));
    association.and_then(|association| association.prefix.as_deref()).unwrap_or_default()
}

pub fn add(
    ctx: &Ctx<'_>,
    namespace: &mut Namespace,
    body: AssociationRequest,
) -> Result<AssociationResponse, Fault> {
    let AssociationRequest { name, prefix, properties_target } = body;
    let association = Association { prefix, properties_target, created: ctx.now.into() };
    let response = view(&name, &association);
    insert(&mut namespace.associations, WHAT, &name, association).map(|()| response)
}

/// `GET /v2/metadefs/resource_types`: ours, and those that namespaces name.
pub fn resource_types(ctx: &Ctx<'_>, state: &State) -> Result<Success<ResourceTypes>, Halt> {
    let visible = state.image.namespaces.iter().filter(|namespace| is_visible(ctx, namespace));
    let named = visible.flat_map(|namespace| namespace.associations.keys().map(String::as_str));
    let names: BTreeSet<&str> = named.chain(OWN_TYPES).collect();
    let resource_types = names.into_iter().map(|name| ResourceType { name: name.to_owned() }).collect();
    Ok(Success::new(ResourceTypes { resource_types }))
}

/// `GET .../{namespace}/resource_types`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Associations>, Halt> {
    Ok(Success::new(Associations { resource_type_associations: views(find(ctx, state)?) }))
}

/// `POST .../{namespace}/resource_types`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: AssociationRequest,
) -> Result<Created<AssociationResponse>, Halt> {
    edit(ctx, state, |namespace| add(ctx, namespace, body)).map(Created::new)
}

/// `DELETE .../{namespace}/resource_types/{name}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    delete_in(ctx, state, |namespace| take(ctx, &mut namespace.associations, WHAT))
}
