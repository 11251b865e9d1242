//! Consumers: notes of who uses a secret or a container. Whoever may see it may add one.

use crate::entity::{of_path, standard, store, to_change};
use crate::policy;
use crate::{containers, pages, quotas, secrets};
use cloud_api::{Success, secret as api};
use cloud_route::Query;
use cloud_state::key_manager::{By, Consumer, ConsumerName, Container, Details, Secret};
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;

/// Of one secret or container.
const CONSUMERS_MAX: usize = 100;

pub fn of_secret(consumer: &Consumer) -> api::SecretConsumer {
    let ConsumerName { service, resource_type, resource } = consumer.user.clone();
    let standard = standard(consumer.created, consumer.created);
    api::SecretConsumer { standard, service, resource_type, resource_id: resource }
}

pub fn of_container(consumer: &Consumer) -> api::ContainerConsumer {
    api::ContainerConsumer { name: consumer.user.service.clone(), url: consumer.user.resource.clone() }
}

fn secret_user(named: api::NamedSecretConsumer) -> ConsumerName {
    ConsumerName { service: named.service, resource_type: named.resource_type, resource: named.resource_id }
}

fn container_user(named: api::NamedContainerConsumer) -> ConsumerName {
    ConsumerName { service: named.name, resource_type: String::new(), resource: named.url }
}

/// To add one twice changes nothing.
fn add<T: Details>(ctx: &Ctx<'_>, state: &mut State, user: ConsumerName) -> Result<(), Fault> {
    let mut entity = to_change::<T>(ctx, state, policy::SHOW)?;
    if entity.consumers.iter().any(|consumer| consumer.user == user) {
        return Ok(());
    }

    if entity.consumers.len() >= CONSUMERS_MAX {
        return Err(Fault::bad_request(format!(
            "A secret or container has at most {CONSUMERS_MAX} consumers."
        )));
    }
    let all = &state.key_manager;
    let owner = By::Project(&entity.project);
    let count = all.secrets.totals(owner).amounts[0] + all.containers.totals(owner).amounts[0];
    quotas::check(state, &entity.project, "consumers", count)?;

    entity.consumers.push(Consumer {
        project: policy::project(ctx)?.to_owned(),
        created: ctx.now.into(),
        user,
    });
    store(state, entity);
    Ok(())
}

/// Its own project may remove it, and that of the entity.
fn remove<T: Details>(ctx: &Ctx<'_>, state: &mut State, user: &ConsumerName) -> Result<(), Fault> {
    let mut entity = to_change::<T>(ctx, state, policy::SHOW)?;
    let position = entity.consumers.iter().position(|consumer| consumer.user == *user);
    let removed = entity.consumers.remove(position.ok_or_else(|| Fault::not_found("Consumer not found."))?);

    let project = policy::project(ctx)?;
    if project != removed.project && project != entity.project {
        return Err(policy::denied());
    }
    store(state, entity);
    Ok(())
}

fn page<'s, T: Details>(
    ctx: &Ctx<'_>,
    state: &'s State,
    window: &api::Window,
) -> Result<(Vec<&'s Consumer>, api::Pages), Fault> {
    let all: Vec<&Consumer> = of_path::<T>(ctx, state, policy::SHOW)?.consumers.iter().collect();
    pages::cut(ctx, window, all, |consumer| &consumer.user.resource)
}

pub fn list_of_secret(
    ctx: &Ctx<'_>,
    state: &State,
    Query(window): Query<api::Window>,
) -> Result<Success<api::SecretConsumers>, Halt> {
    let (page, pages) = page::<Secret>(ctx, state, &window)?;
    Ok(Success::new(api::SecretConsumers { consumers: page.into_iter().map(of_secret).collect(), pages }))
}

pub fn add_to_secret(
    ctx: &Ctx<'_>,
    state: &mut State,
    named: api::NamedSecretConsumer,
) -> Result<Success<api::Secret>, Halt> {
    add::<Secret>(ctx, state, secret_user(named))?;
    Ok(Success::new(secrets::view(ctx, of_path(ctx, state, policy::SHOW)?)))
}

pub fn remove_from_secret(
    ctx: &Ctx<'_>,
    state: &mut State,
    named: api::NamedSecretConsumer,
) -> Result<Success<api::Secret>, Halt> {
    remove::<Secret>(ctx, state, &secret_user(named))?;
    Ok(Success::new(secrets::view(ctx, of_path(ctx, state, policy::SHOW)?)))
}

pub fn list_of_container(
    ctx: &Ctx<'_>,
    state: &State,
    Query(window): Query<api::Window>,
) -> Result<Success<api::ContainerConsumers>, Halt> {
    let listed = |consumer: &Consumer| api::ListedContainerConsumer {
        standard: standard(consumer.created, consumer.created),
        consumer: of_container(consumer),
    };
    let (page, pages) = page::<Container>(ctx, state, &window)?;
    Ok(Success::new(api::ContainerConsumers { consumers: page.into_iter().map(listed).collect(), pages }))
}

pub fn add_to_container(
    ctx: &Ctx<'_>,
    state: &mut State,
    named: api::NamedContainerConsumer,
) -> Result<Success<api::Container>, Halt> {
    add::<Container>(ctx, state, container_user(named))?;
    Ok(Success::new(containers::view(ctx, of_path(ctx, state, policy::SHOW)?)))
}

pub fn remove_from_container(
    ctx: &Ctx<'_>,
    state: &mut State,
    named: api::NamedContainerConsumer,
) -> Result<Success<api::Container>, Halt> {
    remove::<Container>(ctx, state, &container_user(named))?;
    Ok(Success::new(containers::view(ctx, of_path(ctx, state, policy::SHOW)?)))
}
