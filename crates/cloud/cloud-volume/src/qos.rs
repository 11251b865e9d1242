//! Limits of speed (`qos_specs`). A type has one at most; hosts keep to those whose consumer is `front-end`
//! or `both`, since they get them with the connection.

use crate::common::{Body, CountedPage, counted_page, invalid, links_of, project};
use crate::policy as rule;
use cloud_api::volume::qos::{self as api, QosAssociations, QosList, QosResponse, QosUpdateResponse};
use cloud_api::{Accepted, Success};
use cloud_route::Deferred;
use cloud_state::list::Candidates;
use cloud_state::volume::{Qos, VolumeType};
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;

const CONSUMERS: &[&str] = &["front-end", "back-end", "both"];

fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Qos, Fault> {
    rule::QOS_SPECS_MANAGE.check(ctx)?;
    let id = ctx.param("qos_id");
    state.volume.qos.get(id).ok_or_else(|| Fault::not_found(format!("No such QoS spec {id}.")))
}

fn view(q: &Qos) -> api::Qos {
    api::Qos {
        id: q.id.as_str().into(),
        name: q.name.clone(),
        consumer: q.consumer.clone(),
        specs: q.specs.clone(),
    }
}

fn shown(ctx: &Ctx<'_>, q: &Qos) -> Result<Success<QosResponse>, Halt> {
    let links = links_of(ctx, &project(ctx)?, "qos-specs", &q.id);
    Ok(Success::new(QosResponse { qos_specs: view(q), links }))
}

fn known_consumer(given: Option<String>) -> Result<Option<String>, Fault> {
    match given {
        Some(c) if !CONSUMERS.contains(&c.as_str()) => {
            Err(invalid(format!("consumer must be one of {CONSUMERS:?}")))
        }
        c => Ok(c),
    }
}

/// `GET /v3/{project_id}/qos-specs`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<QosList>, Halt> {
    rule::QOS_SPECS_MANAGE_GET_ALL.check(ctx)?;
    let all = Candidates::Unordered(state.volume.qos.iter().collect());
    let CountedPage { items, links, count } = counted_page(ctx, state, "QoS spec", &all, view)?;
    Ok(Success::new(QosList { qos_specs: items, links, count }))
}

/// `GET /v3/{project_id}/qos-specs/{qos_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<QosResponse>, Halt> {
    shown(ctx, find(ctx, state)?)
}

/// `POST /v3/{project_id}/qos-specs`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<api::NewQos>>,
) -> Result<Success<QosResponse>, Halt> {
    rule::QOS_SPECS_MANAGE_CREATE.check(ctx)?;
    let Body(body) = body?;
    let name = body.name?;
    if state.volume.qos.iter().any(|q| q.name == name) {
        return Err(Fault::conflict(format!("QoS Specs {name} already exists.")).into());
    }

    let specs = body.specs?;
    let consumer = known_consumer(body.consumer?)?.unwrap_or_else(|| "back-end".into());
    let qos = Qos { id: ctx.new_uuid(), name, consumer, specs };
    let answer = shown(ctx, &qos)?;
    state.volume.qos.put(qos);
    Ok(answer)
}

/// `PUT /v3/{project_id}/qos-specs/{qos_id}`: these with the others.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<api::QosUpdate>>,
) -> Result<Success<QosUpdateResponse>, Halt> {
    let mut qos = find(ctx, state)?.clone();
    let Body(body) = body?;
    let consumer = known_consumer(body.consumer?)?;
    let mut given = body.specs?;
    qos.consumer = consumer.clone().unwrap_or(qos.consumer);
    qos.specs.extend(given.clone());
    state.volume.qos.put(qos);

    given.extend(consumer.map(|consumer| ("consumer".to_owned(), consumer)));
    Ok(Success::new(QosUpdateResponse { qos_specs: given }))
}

/// `PUT .../delete_keys`.
pub fn delete_keys(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<api::DeleteQosKeys>,
) -> Result<Accepted, Halt> {
    let mut qos = find(ctx, state)?.clone();
    for key in body?.keys.unwrap_or_default() {
        if qos.specs.remove(&key).is_none() {
            return Err(Fault::not_found(format!("QoS spec {} has no spec with key {key}.", qos.id)).into());
        }
    }

    state.volume.qos.put(qos);
    Ok(Accepted::EMPTY)
}

fn users<'s>(state: &'s State, qos: &str) -> Vec<&'s VolumeType> {
    state.volume.types.iter().filter(|t| t.qos.as_deref() == Some(qos)).collect()
}

fn part(state: &mut State, qos: &str) {
    let free = |t: &VolumeType| VolumeType { qos: None, ..t.clone() };
    let free: Vec<VolumeType> = users(state, qos).into_iter().map(free).collect();
    free.into_iter().for_each(|t| state.volume.types.put(t));
}

/// `DELETE /v3/{project_id}/qos-specs/{qos_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let id = find(ctx, state)?.id.clone();
    if ctx.request.boolean("force")? != Some(true) && !users(state, &id).is_empty() {
        return Err(Fault::bad_request(format!("QoS Specs {id} is still associated with entities.")).into());
    }

    part(state, &id);
    state.volume.qos.remove(&id);
    Ok(Accepted::EMPTY)
}

/// `GET .../associations`.
pub fn associations(ctx: &Ctx<'_>, state: &State) -> Result<Success<QosAssociations>, Halt> {
    let id = &find(ctx, state)?.id;
    let one = |t: &VolumeType| api::QosAssociation {
        association_type: "volume_type".to_owned(),
        name: t.name.clone(),
        id: t.id.as_str().into(),
    };
    Ok(Success::new(QosAssociations { qos_associations: users(state, id).into_iter().map(one).collect() }))
}

fn find_volume_type(ctx: &Ctx<'_>, state: &State) -> Result<VolumeType, Fault> {
    let id = ctx.request.query("vol_type_id").unwrap_or_default();
    let found = state.volume.types.get(&id).cloned();
    found.ok_or_else(|| crate::common::lost("Volume type", &id))
}

/// `GET .../associate?vol_type_id=`: a `GET` that changes something, as stock has it.
pub fn associate(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let id = find(ctx, state)?.id.clone();
    let volume_type = find_volume_type(ctx, state)?;
    if volume_type.qos.as_ref().is_some_and(|q| *q != id) {
        return Err(Fault::bad_request(format!(
            "Type {} is already associated with another qos specs",
            volume_type.id
        ))
        .into());
    }

    state.volume.types.put(VolumeType { qos: Some(id), ..volume_type });
    Ok(Accepted::EMPTY)
}

/// `GET .../disassociate?vol_type_id=`.
pub fn disassociate(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let id = find(ctx, state)?.id.clone();
    let volume_type = find_volume_type(ctx, state)?;
    if volume_type.qos.as_ref() == Some(&id) {
        state.volume.types.put(VolumeType { qos: None, ..volume_type });
    }
    Ok(Accepted::EMPTY)
}

/// `GET .../disassociate_all`.
pub fn disassociate_all(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let id = find(ctx, state)?.id.clone();
    part(state, &id);
    Ok(Accepted::EMPTY)
}
