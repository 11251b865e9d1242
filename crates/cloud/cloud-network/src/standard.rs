//! The fields that most resources share, in requests and responses.

use cloud_api::network::{Create, Made, Naming, Resource, Standard};
use cloud_api::{Created, Json};
use cloud_state::Halt;
use cloud_state::network::Meta;
use http_core::Fault;
use types::Utime;

/// The response of a creation.
pub type Creation<R> = Result<Created<Made<R>>, Halt>;

/// Creates each resource of a request. One refusal undoes all.
pub fn create_all<B, R: Resource>(body: Create<B>, one: impl FnMut(B) -> Result<Json, Fault>) -> Creation<R> {
    Ok(Created::new((body.items.into_iter().map(one).collect::<Result<_, _>>()?, body.is_bulk)))
}

/// Applies a request's name and description.
pub fn rename(naming: Naming, name: &mut String, meta: &mut Meta) {
    if let Some(new) = naming.name {
        *name = new;
    }
    if let Some(new) = naming.description {
        meta.description = new;
    }
}

pub fn time(sec: u32) -> Utime {
    Utime { sec, nsec: 0 }
}

pub fn standard(meta: &Meta, project: &str) -> Standard {
    Standard {
        description: meta.description.clone(),
        tags: meta.tags.clone(),
        created_at: time(meta.created),
        updated_at: time(meta.updated),
        revision_number: meta.revision,
        tenant_id: project.to_owned(),
        project_id: project.to_owned(),
    }
}
