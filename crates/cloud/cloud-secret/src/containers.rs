//! Containers: secrets of one project under names, such as a certificate with its key.

use crate::entity::{self, id_in, of_path, standard, store, url};
use crate::policy;
use crate::{consumers, pages};
use cloud_api::secret::{self as api, CONTAINED_MAX, ContainerType};
use cloud_api::{Created, NoContent, Success};
use cloud_route::Query;
use cloud_state::key_manager::{By, Contained, Container, Entity, Secret};
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use std::collections::BTreeSet;

pub fn view(ctx: &Ctx<'_>, container: &Entity<Container>) -> api::Container {
    let contained = |one: &Contained| api::ContainedSecret {
        name: one.name.clone(),
        secret_ref: url::<Secret>(ctx, &one.secret),
    };
    api::Container {
        standard: standard(container.created, container.updated),
        container_ref: url::<Container>(ctx, &container.id),
        name: container.name.clone(),
        creator_id: container.creator.clone(),
        kind: container.details.kind.clone(),
        secret_refs: container.details.secrets.iter().map(contained).collect(),
        consumers: container.consumers.iter().map(consumers::of_container).collect(),
    }
}

fn entry(named: api::NamedSecret) -> Contained {
    Contained { name: named.name, secret: id_in(&named.secret_ref).to_owned() }
}

/// A container gives no right to its secrets. Still it takes only those of its own project.
fn check_secret(ctx: &Ctx<'_>, state: &State, new: &Contained) -> Result<(), Fault> {
    let secret = entity::find::<Secret>(ctx, state, &new.secret, policy::SHOW)?;
    if secret.project == policy::project(ctx)? { Ok(()) } else { Err(policy::denied()) }
}

fn check_names(kind: ContainerType, secrets: &[Contained]) -> Result<(), Fault> {
    let names: BTreeSet<&str> = secrets.iter().map(|one| one.name.as_deref().unwrap_or_default()).collect();
    let ids: BTreeSet<&String> = secrets.iter().map(|one| &one.secret).collect();
    if names.len() < secrets.len() || ids.len() < secrets.len() {
        return Err(Fault::bad_request("A new container has each name and each secret once."));
    }

    let (required, optional): (&[&str], &[&str]) = match kind {
        ContainerType::Generic => return Ok(()),
        ContainerType::Rsa => (&["public_key", "private_key"], &["private_key_passphrase"]),
        ContainerType::Certificate => {
            (&["certificate"], &["private_key", "private_key_passphrase", "intermediates"])
        }
    };
    let is_complete = required.iter().all(|name| names.contains(name));
    if is_complete && names.iter().all(|name| required.contains(name) || optional.contains(name)) {
        return Ok(());
    }

    let kind = kind.as_str();
    Err(Fault::bad_request(format!(
        "A container of the type {kind} has {required:?}, and may have {optional:?}."
    )))
}

fn created(ctx: &Ctx<'_>, state: &mut State, container: Entity<Container>) -> Created<api::ContainerCreated> {
    let container_ref = url::<Container>(ctx, &container.id);
    store(state, container);
    Created::new(api::ContainerCreated { container_ref: container_ref.clone() }).at(container_ref)
}

pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    new: api::NewContainer,
) -> Result<Created<api::ContainerCreated>, Halt> {
    let secrets: Vec<Contained> = new.secret_refs.into_iter().map(entry).collect();
    check_names(new.kind, &secrets)?;
    secrets.iter().try_for_each(|secret| check_secret(ctx, state, secret))?;

    let container =
        entity::new(ctx, state, new.name, Container { kind: new.kind.as_str().to_owned(), secrets })?;
    Ok(created(ctx, state, container))
}

pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::Container>, Halt> {
    Ok(Success::new(view(ctx, of_path(ctx, state, policy::SHOW)?)))
}

pub fn list(
    ctx: &Ctx<'_>,
    state: &State,
    Query(query): Query<api::ContainerQuery>,
) -> Result<Success<api::Containers>, Halt> {
    let mut found = entity::visible::<Container>(ctx, state, By::Project(policy::project(ctx)?));
    found.retain(|container| {
        (query.name.as_deref().is_none_or(str::is_empty) || query.name == container.name)
            && query.kind.is_none_or(|kind| kind.as_str() == container.details.kind)
    });

    let (page, pages) = pages::cut(ctx, &query.window, found, |container| &container.id)?;
    let containers = page.into_iter().map(|container| view(ctx, container)).collect();
    Ok(Success::new(api::Containers { containers, pages }))
}

/// The one in the path, for a change of its secrets.
fn generic(ctx: &Ctx<'_>, state: &State) -> Result<Entity<Container>, Fault> {
    let container = entity::to_change::<Container>(ctx, state, policy::MANAGE)?;
    if container.details.kind != ContainerType::Generic.as_str() {
        return Err(Fault::bad_request("Only 'generic' containers can be modified."));
    }
    Ok(Entity { updated: ctx.now.into(), ..container })
}

pub fn add_secret(
    ctx: &Ctx<'_>,
    state: &mut State,
    named: api::NamedSecret,
) -> Result<Created<api::ContainerCreated>, Halt> {
    let mut container = generic(ctx, state)?;
    let new = entry(named);
    check_secret(ctx, state, &new)?;

    let secrets = &mut container.details.secrets;
    if secrets.contains(&new) {
        return Err(Fault::conflict("The container has this secret under this name already.").into());
    }
    if secrets.len() >= CONTAINED_MAX {
        return Err(Fault::bad_request(format!("A container has at most {CONTAINED_MAX} secrets.")).into());
    }

    secrets.push(new);
    Ok(created(ctx, state, container))
}

pub fn remove_secret(ctx: &Ctx<'_>, state: &mut State, named: api::NamedSecret) -> Result<NoContent, Halt> {
    let mut container = generic(ctx, state)?;
    let old = entry(named);

    let secrets = &mut container.details.secrets;
    let position = secrets.iter().position(|secret| *secret == old);
    secrets.remove(position.ok_or_else(|| Fault::not_found("The secret is not in the container."))?);
    store(state, container);
    Ok(NoContent::EMPTY)
}
