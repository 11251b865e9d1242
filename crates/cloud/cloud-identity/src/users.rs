//! Users and their passwords.

use crate::lists::{collection, of_table};
use crate::passwords::{hashed, is_right};
use crate::projects::find_domain;
use cloud_state::identity::{Extra, Tables, User, UsersBy, micros};
use cloud_state::{Ctx, Password, Reply, State};
use http_core::query::Comparison;
use http_core::{Answer, Fault, Fields};
use serde_json::Value;

const KNOWN: &[&str] = &[
    "id",
    "name",
    "domain_id",
    "enabled",
    "default_project_id",
    "password",
    "options",
    "links",
    "extra",
    "password_expires_at",
    "original_password",
];
/// Options of users that stock knows. None of them has an effect here yet, so only what changes nothing is
/// taken.
const OPTIONS: &[&str] = &[
    "ignore_change_password_upon_first_use",
    "ignore_password_expiry",
    "ignore_lockout_failure_attempts",
    "lock_password",
    "ignore_user_inactivity",
    "multi_factor_auth_rules",
    "multi_factor_auth_enabled",
];
/// Longest password (`[identity] max_password_length`).
const PASSWORD_MAX: usize = 4096;

/// A user.
pub fn find<'s>(all: &'s Tables, id: &str) -> Result<&'s User, Fault> {
    all.users.get(id).ok_or_else(|| Fault::not_found(format!("Could not find user: {id}.")))
}
fn shown(ctx: &Ctx<'_>, status: u16, value: Value, id: &str) -> Answer {
    ctx.member(status, "user", &format!("/v3/users/{id}"), value)
}
fn check_name(all: &Tables, u: &User) -> Result<(), Fault> {
    if all.users.by(UsersBy::Name(&u.domain, &u.name)).all(|o| o.id == u.id) {
        return Ok(());
    }
    Err(Fault::conflict(format!(
        "Conflict occurred attempting to store user - Duplicate entry found with name {} at domain ID {}.",
        u.name, u.domain
    )))
}
/// Options that would have an effect are refused: to keep them without it would be a promise that is broken.
fn check_options(f: Fields<'_>) -> Result<(), Fault> {
    let Some(options) = f.object("options")? else { return Ok(()) };
    for (name, value) in options.0 {
        let is_off = match value {
            Value::Null | Value::Bool(false) => true,
            Value::Array(a) => a.is_empty(),
            _ => false,
        };
        if !OPTIONS.contains(&name.as_str()) {
            return Err(Fault::bad_request(format!(
                "Invalid input for field 'options': {name} is no option of users"
            )));
        }
        if !is_off {
            return Err(Fault::absent(&format!("the user option {name}")));
        }
    }
    Ok(())
}

/// `GET /v3/users`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    of_table(ctx, "users", filter_fields(ctx)?, &state.identity.users, |u| {
        let is_listed = ctx.only_domain().is_none_or(|d| d == u.domain);
        is_listed.then(|| ctx.linked(&format!("/v3/users/{}", u.id), u.json()))
    })
}
/// A list of some users.
pub fn answer_list(ctx: &Ctx<'_>, users: Vec<Value>) -> Reply {
    collection(ctx, "users", filter_fields(ctx)?, users)
}
/// No user is federated and no password expires, so filters on these match nobody.
fn filter_fields(ctx: &Ctx<'_>) -> Result<&'static [&'static str], Fault> {
    for text in ctx.request.query_all("password_expires_at") {
        Comparison::with_time("password_expires_at", &text)?;
    }
    Ok(&["name", "domain_id", "enabled", "idp_id", "protocol_id", "unique_id", "password_expires_at"])
}
/// `GET /v3/users/{user_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let user = find(&state.identity, ctx.param("user_id"))?;
    Ok(shown(ctx, 200, user.json(), &user.id))
}
/// `POST /v3/users`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = Fields::body(ctx.request, "user")?;
    let f = Fields(&body);
    let all = &mut state.identity;
    let name = f.need_text("name", 1..=255)?.to_owned();
    let own = ctx.only_domain().unwrap_or("default");
    let domain = find_domain(all, f.text("domain_id", 0..=64)?.unwrap_or(own))?.id.clone();
    check_options(f)?;
    let mut user = User {
        id: ctx.new_id(),
        name,
        domain,
        enabled: f.flag("enabled")?.unwrap_or(true),
        default_project: f.text("default_project_id", 0..=64)?.map(str::to_owned),
        password: None,
        options: Extra::new(),
        extra: f.others(KNOWN),
        tokens_from: 0,
    };
    check_name(all, &user)?;
    // (Last, since it takes long.)
    if let Some(password) = f.text("password", 0..=PASSWORD_MAX)? {
        user.password = Some(hashed(ctx, password)?);
    }
    let answer = shown(ctx, 201, user.json(), &user.id);
    all.users.put(user);
    Ok(answer)
}
/// `PATCH /v3/users/{user_id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let all = &mut state.identity;
    let mut user = find(all, ctx.param("user_id"))?.clone();
    let body = Fields::body(ctx.request, "user")?;
    let f = Fields(&body);
    check_options(f)?;
    for (field, now) in [("id", &user.id), ("domain_id", &user.domain)] {
        if f.text(field, 0..=64)?.is_some_and(|v| v != now) {
            return Err(Fault::bad_request(format!("Cannot change {field}")).into());
        }
    }
    if let Some(name) = f.text("name", 1..=255)? {
        name.clone_into(&mut user.name);
    }
    if f.0.contains_key("default_project_id") {
        user.default_project = f.text("default_project_id", 0..=64)?.map(str::to_owned);
    }
    let is_disabled = f.flag("enabled")? == Some(false) && user.enabled;
    user.enabled = f.flag("enabled")?.unwrap_or(user.enabled);
    user.extra.extend(f.others(KNOWN));
    check_name(all, &user)?;
    let password = f.text("password", 0..=PASSWORD_MAX)?;
    if let Some(password) = password {
        user.password = Some(hashed(ctx, password)?);
    }
    if is_disabled || password.is_some() {
        user.tokens_from = micros(ctx.now);
    }
    let mut value = user.json();
    value["extra"] = Value::Object(user.extra.clone());
    let answer = shown(ctx, 200, value, &user.id);
    all.users.put(user);
    Ok(answer)
}
/// `DELETE /v3/users/{user_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let id = ctx.param("user_id");
    find(&state.identity, id)?;
    state.identity.drop_user(id);
    Ok(Answer::empty(204))
}

/// `POST /v3/users/{user_id}/password`: a user changes his own. The old password is the proof; there may be
/// no token any more.
pub fn change_password(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let body = Fields::body(ctx.request, "user")?;
    let f = Fields(&body);
    let old = Password::new(f.need_text("original_password", 0..=PASSWORD_MAX)?);
    let new = f.need_text("password", 0..=PASSWORD_MAX)?;
    let (id, all) = (ctx.param("user_id"), &mut state.identity);
    let hash = all.users.get(id).and_then(|u| u.password.clone());
    if !is_right(ctx, id, hash.as_deref(), &old)? || all.active_user(id).is_none() {
        return Err(Fault::unauthorized().into());
    }
    let hash = hashed(ctx, new)?;
    let mut user = find(all, id)?.clone();
    user.password = Some(hash);
    user.tokens_from = micros(ctx.now);
    all.users.put(user);
    Ok(Answer::empty(204))
}
