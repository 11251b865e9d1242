//! Limits of speed (`qos_specs`). A type has one at most; hosts keep to those whose consumer is `front-end`
//! or `both`, since they get them with the connection.

use crate::common::{body, checked, invalid, links, project, whole};
use crate::policy as rule;
use cloud_state::list::Candidates;
use cloud_state::volume::{Qos, VolumeType};
use cloud_state::{Ctx, Reply, State};
use http_core::{Answer, Fault, Fields};
use serde_json::{Value, json};

const CONSUMERS: &[&str] = &["front-end", "back-end", "both"];

fn find<'s>(ctx: &Ctx<'_>, state: &'s State) -> Result<&'s Qos, Fault> {
    rule::QOS_SPECS_MANAGE.check(ctx)?;
    let id = ctx.param("qos_id");
    state.volume.qos.get(id).ok_or_else(|| Fault::not_found(format!("No such QoS spec {id}.")))
}

fn qos_json(q: &Qos) -> Value {
    json!({"id": q.id, "name": q.name, "consumer": q.consumer, "specs": q.specs})
}

fn shown(ctx: &Ctx<'_>, q: &Qos) -> Reply {
    let links = links(ctx, &project(ctx)?, "qos-specs", &q.id);
    Ok(Answer::json(200, &json!({"qos_specs": qos_json(q), "links": links})))
}

fn consumer(f: Fields<'_>) -> Result<Option<String>, Fault> {
    match f.text("consumer", 1..=255)? {
        Some(c) if !CONSUMERS.contains(&c) => Err(invalid(format!("consumer must be one of {CONSUMERS:?}"))),
        c => Ok(c.map(str::to_owned)),
    }
}

/// `GET /v3/{project_id}/qos-specs`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    rule::QOS_SPECS_MANAGE_GET_ALL.check(ctx)?;
    crate::common::answer_list(
        ctx,
        state,
        "qos_specs",
        "QoS spec",
        Candidates::Unordered(state.volume.qos.iter().collect()),
        qos_json,
    )
}

/// `GET /v3/{project_id}/qos-specs/{qos_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    shown(ctx, find(ctx, state)?)
}

/// `POST /v3/{project_id}/qos-specs`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    rule::QOS_SPECS_MANAGE_CREATE.check(ctx)?;
    let body = body(ctx, "qos_specs")?;
    let f = Fields(&body);
    let name = f.need_text("name", 1..=255)?.to_owned();
    if state.volume.qos.iter().any(|q| q.name == name) {
        return Err(Fault::conflict(format!("QoS Specs {name} already exists.")).into());
    }

    let specs = checked(&f.unknown_fields(&["name", "consumer"]))?;
    let consumer = consumer(f)?.unwrap_or_else(|| "back-end".into());
    let qos = Qos { id: ctx.new_uuid(), name, consumer, specs };
    let answer = shown(ctx, &qos)?;
    state.volume.qos.put(qos);
    Ok(answer)
}

/// `PUT /v3/{project_id}/qos-specs/{qos_id}`: these with the others.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut qos = find(ctx, state)?.clone();
    let body = body(ctx, "qos_specs")?;
    let f = Fields(&body);
    qos.consumer = consumer(f)?.unwrap_or(qos.consumer);
    qos.specs.extend(checked(&f.unknown_fields(&["consumer"]))?);
    state.volume.qos.put(qos);
    Ok(Answer::json(200, &json!({"qos_specs": body})))
}

/// `PUT .../delete_keys`.
pub fn delete_keys(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut qos = find(ctx, state)?.clone();
    let body = whole(ctx)?;
    for key in Fields(&body).list("keys", 1000)?.unwrap_or_default() {
        let key = key.as_str().unwrap_or_default();
        if qos.specs.remove(key).is_none() {
            return Err(Fault::not_found(format!("QoS spec {} has no spec with key {key}.", qos.id)).into());
        }
    }

    state.volume.qos.put(qos);
    Ok(Answer::empty(202))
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
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let id = find(ctx, state)?.id.clone();
    if ctx.request.boolean("force")? != Some(true) && !users(state, &id).is_empty() {
        return Err(Fault::bad_request(format!("QoS Specs {id} is still associated with entities.")).into());
    }

    part(state, &id);
    state.volume.qos.remove(&id);
    Ok(Answer::empty(202))
}

/// `GET .../associations`.
pub fn associations(ctx: &Ctx<'_>, state: &State) -> Reply {
    let id = &find(ctx, state)?.id;
    let one = |t: &VolumeType| json!({"association_type": "volume_type", "name": t.name, "id": t.id});
    let all: Vec<Value> = users(state, id).into_iter().map(one).collect();
    Ok(Answer::json(200, &json!({"qos_associations": all})))
}

fn find_volume_type(ctx: &Ctx<'_>, state: &State) -> Result<VolumeType, Fault> {
    let id = ctx.request.query("vol_type_id").unwrap_or_default();
    let found = state.volume.types.get(&id).cloned();
    found.ok_or_else(|| crate::common::lost("Volume type", &id))
}

/// `GET .../associate?vol_type_id=`: a `GET` that changes something, as stock has it.
pub fn associate(ctx: &Ctx<'_>, state: &mut State) -> Reply {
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
    Ok(Answer::empty(202))
}

/// `GET .../disassociate?vol_type_id=`.
pub fn disassociate(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let id = find(ctx, state)?.id.clone();
    let volume_type = find_volume_type(ctx, state)?;
    if volume_type.qos.as_ref() == Some(&id) {
        state.volume.types.put(VolumeType { qos: None, ..volume_type });
    }
    Ok(Answer::empty(202))
}

/// `GET .../disassociate_all`.
pub fn disassociate_all(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let id = find(ctx, state)?.id.clone();
    part(state, &id);
    Ok(Answer::empty(202))
}
