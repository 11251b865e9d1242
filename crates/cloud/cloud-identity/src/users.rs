//! Users and their passwords.

use crate::factors;
use crate::lists::{collection, of_table};
use crate::passwords::{self, SetBy, is_right};
use crate::projects::find_domain;
use cloud_state::identity::{
    Extra, MULTI_FACTOR_ENABLED, MULTI_FACTOR_RULES, PasswordState, Tables, User, UsersBy, micros,
};
use cloud_state::{Ctx, Password, Reply, State};
use http_core::query::Comparison;
use http_core::{Answer, Fault, Fields};
use levels::CloudLevel;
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
/// The options of users. Nobody is disabled for inactivity here, so the last one always holds.
const OPTIONS: &[&str] = &[
    MULTI_FACTOR_ENABLED,
    "ignore_change_password_upon_first_use",
    "ignore_password_expiry",
    "ignore_lockout_failure_attempts",
    "lock_password",
    "ignore_user_inactivity",
];
/// Longest password (`[identity] max_password_length`).
const PASSWORD_MAX: usize = 4096;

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

/// Takes the request's options. Null removes one.
fn set_options(state: &State, user: &mut User, f: Fields<'_>) -> Result<(), Fault> {
    let Some(options) = f.object("options")? else { return Ok(()) };
    for (name, value) in options.0 {
        if name == MULTI_FACTOR_RULES && !value.is_null() {
            factors::parse_rules(value)?;
            user.options.insert(name.clone(), value.clone());
        } else if name != MULTI_FACTOR_RULES && !OPTIONS.contains(&name.as_str()) {
            let message = format!("Invalid input for field 'options': {name:.255} is no option of users");
            return Err(Fault::bad_request(message));
        } else if let Some(is_on) = options.flag(name)? {
            if is_on {
                state.check_level(CloudLevel::V2, "options of users")?;
            }
            user.options.insert(name.clone(), is_on.into());
        } else {
            user.options.shift_remove(name);
        }
    }

    if user.has_option(MULTI_FACTOR_ENABLED) {
        state.check_level(CloudLevel::V3, "logins with several factors")?;
    }

    Ok(())
}

const FILTERS: &[&str] = &["name", "domain_id", "enabled"];
/// The filters on a user's `federated`, and where they look.
const FEDERATED: [(&str, &str); 3] = [
    ("idp_id", "/0/idp_id"),
    ("protocol_id", "/0/protocols/0/protocol_id"),
    ("unique_id", "/0/protocols/0/unique_id"),
];

/// Renders the users that pass the query's `password_expires_at`, and [`FEDERATED`].
fn renderer<'c>(ctx: &'c Ctx<'_>) -> Result<impl Fn(&User) -> Option<Value> + 'c, Fault> {
    let texts = ctx.request.query_all("password_expires_at");
    let bounds = texts.iter().map(|text| Comparison::with_time("password_expires_at", text));
    let bounds = bounds.collect::<Result<Vec<_>, _>>()?;
    let federated =
        Vec::from_iter(FEDERATED.iter().filter_map(|(key, at)| Some((*at, ctx.request.query(key)?))));
    Ok(move |user: &User| {
        let found = |at| user.extra.get("federated")?.pointer(at)?.as_str();
        federated.iter().all(|(at, wanted)| found(at) == Some(wanted)).then_some(())?;
        let expiry = user.password_expiry().map(|expiry| expiry.whole_seconds().utime());
        let passes = bounds.iter().all(|(comparison, at)| expiry.is_some_and(|e| comparison.holds(e, *at)));
        passes.then(|| ctx.linked(&format!("/v3/users/{}", user.id), user.json()))
    })
}

/// `GET /v3/users`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let render = renderer(ctx)?;
    of_table(ctx, "users", FILTERS, &state.identity.users, |u| {
        Some(u).filter(|u| ctx.only_domain().is_none_or(|d| d == u.domain)).and_then(&render)
    })
}

/// A list of some users.
pub fn answer_list<'s>(ctx: &Ctx<'_>, users: impl Iterator<Item = &'s User>) -> Reply {
    collection(ctx, "users", FILTERS, users.filter_map(renderer(ctx)?).collect())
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
    let all = &state.identity;

    let name = f.need_text("name", 1..=255)?.to_owned();
    let own = ctx.only_domain().unwrap_or("default");
    let domain = find_domain(all, f.text("domain_id", 0..=64)?.unwrap_or(own))?.id.clone();
    let mut user = User {
        id: ctx.new_id(),
        name,
        domain,
        enabled: f.flag("enabled")?.unwrap_or(true),
        default_project: f.text("default_project_id", 0..=64)?.map(str::to_owned),
        password: None,
        password_state: PasswordState::default(),
        options: Extra::new(),
        extra: f.unknown_fields(KNOWN),
        tokens_from: 0,
    };

    check_name(all, &user)?;
    set_options(state, &mut user, f)?;

    // (Last, since it takes long.)
    if let Some(password) = f.text("password", 0..=PASSWORD_MAX)? {
        passwords::set(ctx, state, &mut user, password, SetBy::Administrator)?;
    }

    let answer = shown(ctx, 201, user.json(), &user.id);
    state.identity.users.put(user);
    Ok(answer)
}

/// `PATCH /v3/users/{user_id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let all = &state.identity;
    let mut user = find(all, ctx.param("user_id"))?.clone();
    let body = Fields::body(ctx.request, "user")?;
    let f = Fields(&body);
    set_options(state, &mut user, f)?;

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
    user.extra.extend(f.unknown_fields(KNOWN));
    check_name(all, &user)?;

    let password = f.text("password", 0..=PASSWORD_MAX)?;
    if let Some(password) = password {
        passwords::set(ctx, state, &mut user, password, SetBy::Administrator)?;
    }

    if is_disabled {
        user.tokens_from = micros(ctx.now);
    }

    let can_lock =
        ctx.local.options.passwords.lockout_failure_attempts.is_some() && state.level() >= CloudLevel::V2;
    if can_lock && (password.is_some() || f.flag("enabled")? == Some(true)) {
        user.password_state.unlocked = Some(ctx.now.into());
    }

    let mut value = user.json();
    value["extra"] = Value::Object(user.extra.clone());
    let answer = shown(ctx, 200, value, &user.id);
    state.identity.users.put(user);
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

    let id = ctx.param("user_id");
    let all = &state.identity;
    let user = all.users.get(id);
    if !is_right(ctx, id, user, user.and_then(|u| u.password.as_deref()), &old)? {
        return Err(Fault::unauthorized().into());
    }

    let mut user = all.active_user(id).ok_or_else(Fault::unauthorized)?.clone();
    passwords::set(ctx, state, &mut user, new, SetBy::User)?;
    state.identity.users.put(user);
    Ok(Answer::empty(204))
}
