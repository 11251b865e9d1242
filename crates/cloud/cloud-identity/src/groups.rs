//! Groups of users.

use crate::lists::{collection, page_of_actors, respond};
use crate::projects::find_domain;
use crate::{directory, users};
use cloud_api::Success;
use cloud_api::identity::Users;
use cloud_state::identity::{Group, GroupsBy, MembersBy, Membership, Tables};
use cloud_state::{Ctx, Halt, Reply, State};
use http_core::{Answer, Fault, Fields};
use serde_json::Value;

const KNOWN: &[&str] = &["id", "name", "domain_id", "description", "links"];

fn find<'s>(all: &'s Tables, id: &str) -> Result<&'s Group, Fault> {
    all.groups.get(id).ok_or_else(|| Fault::not_found(format!("Could not find group: {id}.")))
}

fn shown(ctx: &Ctx<'_>, status: u16, g: &Group) -> Answer {
    ctx.member(status, "group", &format!("/v3/groups/{}", g.id), g.json())
}

fn check_name(all: &Tables, g: &Group) -> Result<(), Fault> {
    if all.groups.by(GroupsBy::Name(&g.domain, &g.name)).all(|o| o.id == g.id) {
        return Ok(());
    }

    Err(Fault::conflict(format!(
        "Conflict occurred attempting to store group - Duplicate entry found with name {} at domain ID {}.",
        g.name, g.domain
    )))
}

/// `GET /v3/groups`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let is_of_directory = |g: &Group| state.identity.directories.get(&g.domain).is_some();
    let page = page_of_actors(ctx, &["name", "domain_id"], &state.identity.groups, is_of_directory, |g| {
        let is_listed = ctx.only_domain().is_none_or(|d| d == g.domain);
        is_listed.then(|| ctx.linked(&format!("/v3/groups/{}", g.id), g.json()))
    })?;
    respond("groups", page)
}

/// `GET /v3/users/{user_id}/groups`.
pub fn of_user(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all = &state.identity;
    let user = users::find(all, ctx.param("user_id"))?;
    let prefix = format!("{}/", user.id);
    let groups = all.members.starting(&prefix).filter_map(|m| all.groups.get(&m.group));
    let groups = groups.map(|g| {
        let mut value = g.json();
        value["membership_expires_at"] = Value::Null;
        ctx.linked(&format!("/v3/groups/{}", g.id), value)
    });
    collection(ctx, "groups", &["name"], groups.collect())
}

/// `POST /v3/groups`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = Fields::body(ctx.request, "group")?;
    let f = Fields(&body);
    let all = &mut state.identity;
    let own = ctx.only_domain().unwrap_or("default");
    let group = Group {
        id: ctx.new_id(),
        name: f.need_text("name", 1..=64)?.to_owned(),
        domain: find_domain(all, f.text("domain_id", 0..=64)?.unwrap_or(own))?.id.clone(),
        description: f.text("description", 0..=65_535)?.unwrap_or_default().to_owned(),
        extra: f.unknown_fields(KNOWN),
    };

    directory::check_new(all, &group.domain)?;
    check_name(all, &group)?;
    let answer = shown(ctx, 201, &group);
    all.groups.put(group);
    Ok(answer)
}

/// `GET /v3/groups/{group_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(shown(ctx, 200, find(&state.identity, ctx.param("group_id"))?))
}

/// `PATCH /v3/groups/{group_id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let all = &mut state.identity;
    let mut group = find(all, ctx.param("group_id"))?.clone();
    directory::check_local_group(all, &group)?;
    let body = Fields::body(ctx.request, "group")?;
    let f = Fields(&body);
    if f.text("domain_id", 0..=64)?.is_some_and(|d| d != group.domain) {
        return Err(Fault::bad_request("Cannot change Domain ID").into());
    }

    if let Some(name) = f.text("name", 1..=64)? {
        name.clone_into(&mut group.name);
    }

    if f.0.contains_key("description") {
        group.description = f.text("description", 0..=65_535)?.unwrap_or_default().to_owned();
    }

    group.extra.extend(f.unknown_fields(KNOWN));
    check_name(all, &group)?;
    let answer = shown(ctx, 200, &group);
    all.groups.put(group);
    Ok(answer)
}

/// `DELETE /v3/groups/{group_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let id = ctx.param("group_id");
    let all = &state.identity;
    if all.mirror_of_group(find(all, id)?).is_some_and(|mirrored| !mirrored.is_removed) {
        return Err(directory::read_only().into());
    }

    state.identity.drop_group(id);
    Ok(Answer::empty(204))
}

/// `GET /v3/groups/{group_id}/users`.
pub fn users(ctx: &Ctx<'_>, state: &State) -> Result<Success<Users>, Halt> {
    let all = &state.identity;
    let group = find(all, ctx.param("group_id"))?;
    let users = all.members.by(MembersBy::Group(&group.id)).filter_map(|m| all.users.get(&m.user));
    users::answer_list(ctx, users)
}

/// `GET /v3/groups/{group_id}/users/{user_id}`.
pub fn has(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all = &state.identity;
    let group = find(all, ctx.param("group_id"))?;
    let user = users::find(all, ctx.param("user_id"))?;
    if all.members.get(&format!("{}/{}", user.id, group.id)).is_none() {
        let message = format!("User '{}' not found in group '{}'.", user.id, group.id);
        return Err(Fault::not_found(message).into());
    }

    Ok(Answer::empty(204))
}

/// `PUT /v3/groups/{group_id}/users/{user_id}`.
pub fn add(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let all = &mut state.identity;
    let group = find(all, ctx.param("group_id"))?;
    let user = users::find(all, ctx.param("user_id"))?;
    directory::check_local_group(all, group)?;
    if all.mirror_of_user(user).is_some() {
        let message = format!(
            "Group membership across backend boundaries is not allowed. Group in question is {}, user is {}.",
            group.id, user.id
        );
        return Err(Fault::forbidden(message).into());
    }

    let member = Membership { user: user.id.clone(), group: group.id.clone() };
    all.members.put(member);
    Ok(Answer::empty(204))
}

/// `DELETE /v3/groups/{group_id}/users/{user_id}`.
pub fn remove(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    has(ctx, state)?;
    let all = &state.identity;
    if all.mirror_of_user(users::find(all, ctx.param("user_id"))?).is_some() {
        directory::check_local_group(all, find(all, ctx.param("group_id"))?)?;
    }

    state.identity.members.remove(&format!("{}/{}", ctx.param("user_id"), ctx.param("group_id")));
    Ok(Answer::empty(204))
}
