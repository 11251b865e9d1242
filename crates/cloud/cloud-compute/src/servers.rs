//! A server that is there: shown, changed, deleted; its metadata, tags and addresses.

use crate::common::{self, find};
use crate::tasks::{self, Steps, own_disks};
use crate::view::{self, Form};
use crate::{create, guest, history, input, others};
use cloud_state::compute::{DiskOrder, Server, Step, TaskState, VmState};
use cloud_state::{Ctx, Reply, State, When};
use host_state::{About, Power};
use http_core::{Answer, Fault, Fields};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const TAGS_MAX: usize = 50;

/// `GET /servers/{server_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let s = find(ctx, state)?;
    Ok(Answer::json(200, &json!({"server": view::json(ctx, state, s, Form::Show)})))
}
/// `PUT /servers/{server_id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let mut s = find(ctx, state)?.clone();
    let body = input::body(ctx.request, "server")?;
    let f = Fields(&body);
    let mut known = vec!["name", "OS-DCF:diskConfig", "accessIPv4", "accessIPv6"];
    known.extend(ctx.is_from(19).then_some("description"));
    known.extend(ctx.is_from(90).then_some("hostname"));
    input::only(f, &known)?;
    if let Some(name) = f.text("name", 1..=255)? {
        name.clone_into(&mut s.name);
    }
    if let Some(a) = create::address(f, "accessIPv4", false)? {
        s.access_v4 = a;
    }
    if let Some(a) = create::address(f, "accessIPv6", true)? {
        s.access_v6 = a;
    }
    s.auto_disk = create::disk_config(f)?.unwrap_or(s.auto_disk);
    if f.0.contains_key("description") {
        s.description = f.text("description", 0..=255)?.map(str::to_owned);
    }
    if let Some(hostname) = guest::hostname(ctx, f)? {
        s.hostname = hostname;
    }
    s.updated = When::from(ctx.now);
    let answer = Answer::json(200, &json!({"server": view::json(ctx, state, &s, Form::Changed)}));
    state.compute.save(s);
    Ok(answer)
}

/// `DELETE /servers/{server_id}`. Everything else that is going on ends, and asking again is no error.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let s = find(ctx, state)?.clone();
    common::check_lock(ctx, &s)?;
    if !s.is_going() {
        let action = history::begin(ctx, state, &s, "delete");
        let mut steps: Steps = vec![(TaskState::Deleting, Step::Host(Power::Gone))];
        let disks = own_disks(&s);
        if !disks.is_empty() {
            steps.push((TaskState::Deleting, Step::Disks(DiskOrder::Remove(disks))));
        }
        tasks::begin(state, s, When::from(ctx.now), steps, Some(VmState::Deleted), action);
    }
    Ok(Answer::empty(204))
}

/// `GET /servers/{server_id}/ips`.
pub fn ips(ctx: &Ctx<'_>, state: &State) -> Reply {
    let s = find(ctx, state)?;
    Ok(Answer::json(200, &json!({"addresses": others::addresses(state, s, false)})))
}
/// `GET /servers/{server_id}/ips/{network}`.
pub fn ips_of(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (s, network) = (find(ctx, state)?, ctx.param("network"));
    let all = others::addresses(state, s, false);
    let of =
        all.get(network).ok_or_else(|| Fault::not_found("Instance is not a member of specified network"))?;
    Ok(Answer::json(200, &json!(BTreeMap::from([(network, of)]))))
}
/// `GET /servers/{server_id}/diagnostics`: the host counts.
pub fn diagnostics(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let s = find(ctx, state)?;
    let Some(host) = s.host.as_deref().filter(|_| s.power == Power::Running) else {
        return Err(Fault::conflict(format!("Instance {} is not running.", s.id)).into());
    };
    let said = common::ask(ctx, host, &s.id, About::Diagnostics)?;
    // (Before 2.48 it is what libvirt says, in a form of its own.)
    let part = if ctx.is_from(48) { "new" } else { "old" };
    Ok(Answer::json(200, said.get(part).unwrap_or(&Value::Null)))
}

fn metadata_answer(metadata: &BTreeMap<String, String>) -> Answer {
    Answer::json(200, &json!({"metadata": metadata}))
}
fn save_metadata(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut s: Server,
    new: BTreeMap<String, String>,
) -> Result<(), Fault> {
    create::check_metadata(ctx, state, new.len())?;
    (s.metadata, s.updated) = (new, When::from(ctx.now));
    state.compute.save(s);
    Ok(())
}
/// A server whose metadata can change now.
fn changeable(ctx: &Ctx<'_>, state: &State) -> Result<Server, Fault> {
    let s = find(ctx, state)?;
    match s.is_going() {
        true => Err(Fault::conflict(format!("Instance {} is being deleted.", s.id))),
        false => Ok(s.clone()),
    }
}
fn body(ctx: &Ctx<'_>, name: &str) -> Result<BTreeMap<String, String>, Fault> {
    input::texts(name, &Value::Object(input::body(ctx.request, name)?))
}
/// `GET /servers/{server_id}/metadata`.
pub fn metadata(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(metadata_answer(&find(ctx, state)?.metadata))
}
/// `POST /servers/{server_id}/metadata`: on top of what is there.
pub fn add_metadata(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let s = changeable(ctx, state)?;
    let mut all = s.metadata.clone();
    all.extend(body(ctx, "metadata")?);
    let answer = metadata_answer(&all);
    save_metadata(ctx, state, s, all)?;
    Ok(answer)
}
/// `PUT /servers/{server_id}/metadata`: instead of it.
pub fn set_metadata(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (s, all) = (changeable(ctx, state)?, body(ctx, "metadata")?);
    let answer = metadata_answer(&all);
    save_metadata(ctx, state, s, all)?;
    Ok(answer)
}
/// `GET /servers/{server_id}/metadata/{key}`.
pub fn metadata_item(ctx: &Ctx<'_>, state: &State) -> Reply {
    let s = find(ctx, state)?;
    let found = s.metadata.get_key_value(ctx.param("key"));
    let item = found.ok_or_else(|| Fault::not_found("Metadata item was not found"))?;
    Ok(Answer::json(200, &json!({"meta": BTreeMap::from([item])})))
}
/// `PUT /servers/{server_id}/metadata/{key}`.
pub fn set_metadata_item(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (s, item) = (changeable(ctx, state)?, body(ctx, "meta")?);
    if item.len() != 1 || !item.contains_key(ctx.param("key")) {
        return Err(Fault::bad_request("Request body and URI mismatch").into());
    }
    let mut all = s.metadata.clone();
    let answer = Answer::json(200, &json!({"meta": item}));
    all.extend(item);
    save_metadata(ctx, state, s, all)?;
    Ok(answer)
}
/// `DELETE /servers/{server_id}/metadata/{key}`.
pub fn drop_metadata_item(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let s = changeable(ctx, state)?;
    let mut all = s.metadata.clone();
    if all.remove(ctx.param("key")).is_none() {
        return Err(Fault::not_found("Metadata item was not found").into());
    }
    save_metadata(ctx, state, s, all)?;
    Ok(Answer::empty(204))
}

fn need_tags(ctx: &Ctx<'_>) -> Result<(), Fault> {
    if ctx.is_from(26) { Ok(()) } else { Err(Fault::not_found("The resource could not be found.")) }
}
fn save_tags(ctx: &Ctx<'_>, state: &mut State, mut s: Server, tags: Vec<String>) -> Result<(), Fault> {
    if tags.len() > TAGS_MAX {
        let says = format!("The number of tags exceeded the per-server limit {TAGS_MAX}");
        return Err(Fault::bad_request(says));
    }
    (s.tags, s.updated) = (tags, When::from(ctx.now));
    state.compute.save(s);
    Ok(())
}
/// `GET /servers/{server_id}/tags`.
pub fn tags(ctx: &Ctx<'_>, state: &State) -> Reply {
    need_tags(ctx)?;
    Ok(Answer::json(200, &json!({"tags": find(ctx, state)?.tags})))
}
/// `PUT /servers/{server_id}/tags`.
pub fn set_tags(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    need_tags(ctx)?;
    let s = find(ctx, state)?.clone();
    let whole = Fields::whole(ctx.request)?;
    let all = Fields(&whole).list("tags", TAGS_MAX)?;
    let tags = create::tags(all.ok_or_else(|| Fault::bad_request("'tags' is a required property"))?)?;
    let answer = Answer::json(200, &json!({"tags": tags}));
    save_tags(ctx, state, s, tags)?;
    Ok(answer)
}
/// `DELETE /servers/{server_id}/tags`.
pub fn drop_tags(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    need_tags(ctx)?;
    let s = find(ctx, state)?.clone();
    save_tags(ctx, state, s, Vec::new())?;
    Ok(Answer::empty(204))
}
fn no_tag(ctx: &Ctx<'_>, s: &Server) -> Fault {
    Fault::not_found(format!("Server {} has no tag '{}'", s.id, ctx.param("tag")))
}
/// `GET /servers/{server_id}/tags/{tag}`.
pub fn tag(ctx: &Ctx<'_>, state: &State) -> Reply {
    need_tags(ctx)?;
    let s = find(ctx, state)?;
    match s.tags.iter().any(|t| t == ctx.param("tag")) {
        true => Ok(Answer::empty(204)),
        false => Err(no_tag(ctx, s).into()),
    }
}
/// `PUT /servers/{server_id}/tags/{tag}`.
pub fn add_tag(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    need_tags(ctx)?;
    let s = find(ctx, state)?.clone();
    let tag = create::tags(&[ctx.param("tag").into()])?.remove(0);
    if s.tags.contains(&tag) {
        return Ok(Answer::empty(204));
    }
    let location = format!("{}/v2.1/servers/{}/tags/{tag}", ctx.root, s.id);
    let tags = [s.tags.clone(), vec![tag]].concat();
    save_tags(ctx, state, s, tags)?;
    Ok(Answer::empty(201).with("location", location))
}
/// `DELETE /servers/{server_id}/tags/{tag}`.
pub fn drop_tag(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    need_tags(ctx)?;
    let s = find(ctx, state)?.clone();
    let tags: Vec<String> = s.tags.iter().filter(|t| *t != ctx.param("tag")).cloned().collect();
    if tags.len() == s.tags.len() {
        return Err(no_tag(ctx, &s).into());
    }
    save_tags(ctx, state, s, tags)?;
    Ok(Answer::empty(204))
}
