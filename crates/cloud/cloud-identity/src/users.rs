//! Users and their passwords.

use crate::lists::{link, page, page_of_actors};
use crate::passwords::{self, SetBy, is_right};
use crate::projects::{self, find_domain};
use crate::{directory, factors};
use cloud_api::identity::{
    self as api, Attribute, PasswordChange, Projects, UserRequest, UserResponse, Users,
};
use cloud_api::{Created, IdOf, NoContent, Render, Success};
use cloud_route::Deferred;
use cloud_state::identity::{Extra, MULTI_FACTOR_ENABLED, MULTI_FACTOR_RULES, Tables, User, UsersBy, micros};
use cloud_state::{Ctx, Halt, Password, State, Timestamp};
use http_core::query::Comparison;
use http_core::{Fault, Fields};
use levels::CloudLevel;

/// The options of users. Nobody is disabled for inactivity here, so the last one always holds.
const OPTIONS: &[&str] = &[
    MULTI_FACTOR_ENABLED,
    "ignore_change_password_upon_first_use",
    "ignore_password_expiry",
    "ignore_lockout_failure_attempts",
    "lock_password",
    "ignore_user_inactivity",
];

pub fn find<'s>(all: &'s Tables, id: &str) -> Result<&'s User, Fault> {
    all.users.get(id).ok_or_else(|| Fault::not_found(format!("Could not find user: {id}.")))
}

fn view(ctx: &Ctx<'_>, user: &User) -> api::User {
    api::User {
        extra: user.extra.clone(),
        id: user.id.as_str().into(),
        name: user.name.clone(),
        domain_id: user.domain.as_str().into(),
        enabled: user.enabled,
        password_expires_at: user.password_expiry().map(Timestamp::utime),
        options: user.options.clone(),
        default_project_id: user.default_project.as_ref().map(IdOf::from),
        stored_extra: None,
        links: link(ctx, &format!("/v3/users/{}", user.id)),
    }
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
fn set_options(state: &State, user: &mut User, given: &Attribute<Extra>) -> Result<(), Fault> {
    let Some(options) = given.get()?.map(Fields) else { return Ok(()) };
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

/// Shows the users that pass the query's `password_expires_at`, and [`FEDERATED`].
fn viewer<'c>(ctx: &'c Ctx<'_>) -> Result<impl Fn(&User) -> Option<api::User> + 'c, Fault> {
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
        passes.then(|| view(ctx, user))
    })
}

/// `GET /v3/users`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Users>, Halt> {
    let view = viewer(ctx)?;
    let is_of_directory = |user: &User| state.identity.directories.get(&user.domain).is_some();
    let (users, links) = page_of_actors(ctx, FILTERS, &state.identity.users, is_of_directory, |user| {
        let user = Some(user).filter(|user| ctx.only_domain().is_none_or(|d| d == user.domain))?;
        Some(api::User::render(view(user)?, 0))
    })?;
    Ok(Success::new(Users { users, links }))
}

/// A list of some users.
pub fn answer_list<'s>(ctx: &Ctx<'_>, users: impl Iterator<Item = &'s User>) -> Result<Success<Users>, Halt> {
    let (users, links) = page(ctx, FILTERS, users.filter_map(viewer(ctx)?))?;
    Ok(Success::new(Users { users, links }))
}

/// `GET /v3/users/{user_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<UserResponse>, Halt> {
    let user = find(&state.identity, ctx.param("user_id"))?;
    Ok(Success::new(UserResponse { user: view(ctx, user) }))
}

/// `GET /v3/users/{user_id}/projects`.
pub fn projects(ctx: &Ctx<'_>, state: &State) -> Result<Success<Projects>, Halt> {
    let user = find(&state.identity, ctx.param("user_id"))?;
    let all = state.identity.entered(&user.id, false).into_iter();
    let (projects, links) =
        page(ctx, &["name", "domain_id", "enabled"], all.map(|p| projects::view(ctx, p)))?;
    Ok(Success::new(Projects { projects, links }))
}

/// `POST /v3/users`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, request: UserRequest) -> Result<Created<UserResponse>, Halt> {
    let all = &state.identity;

    let name = request.name.required("name")?.to_owned();
    let own = ctx.only_domain().unwrap_or("default");
    let domain = find_domain(all, request.domain_id.text()?.unwrap_or(own))?.id.clone();
    directory::check_new(all, &domain)?;

    let mut user = User {
        enabled: request.enabled.flag()?.unwrap_or(true),
        default_project: request.default_project_id.text()?.map(str::to_owned),
        extra: request.extra,
        ..User::new(ctx.new_id(), name, domain)
    };

    check_name(all, &user)?;
    set_options(state, &mut user, &request.options)?;

    // (Last, since it takes long.)
    if let Some(password) = request.password.text()? {
        passwords::set(ctx, state, &mut user, password, SetBy::Administrator)?;
    }

    let answer = Created::new(UserResponse { user: view(ctx, &user) });
    state.identity.users.put(user);
    Ok(answer)
}

/// `PATCH /v3/users/{user_id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(request): Deferred<UserRequest>,
) -> Result<Success<UserResponse>, Halt> {
    let all = &state.identity;
    let mut user = find(all, ctx.param("user_id"))?.clone();
    let request = request?;
    set_options(state, &mut user, &request.options)?;

    let fixed = [("id", request.id.text(), &user.id), ("domain_id", request.domain_id.text(), &user.domain)];
    for (field, given, now) in fixed {
        if given?.is_some_and(|v| v != now) {
            return Err(Fault::bad_request(format!("Cannot change {field}")).into());
        }
    }

    if let Some(name) = request.name.text()? {
        name.clone_into(&mut user.name);
    }

    if request.default_project_id.is_given() {
        user.default_project = request.default_project_id.text()?.map(str::to_owned);
    }

    let is_disabled = request.enabled.flag()? == Some(false) && user.enabled;
    user.enabled = request.enabled.flag()?.unwrap_or(user.enabled);
    user.extra.extend(request.extra);
    directory::check_update(all, &user)?;
    if all.mirror_of_user(&user).is_none() {
        check_name(all, &user)?;
    }

    let password = request.password.text()?;
    if let Some(password) = password {
        directory::check_local_user(all, &user)?;
        passwords::set(ctx, state, &mut user, password, SetBy::Administrator)?;
    }

    if is_disabled {
        user.tokens_from = micros(ctx.now);
        state.identity.drop_application_credentials(&user.id);
    }

    let can_lock =
        ctx.local.options.passwords.lockout_failure_attempts.is_some() && state.level() >= CloudLevel::V2;
    if can_lock && (password.is_some() || request.enabled.flag()? == Some(true)) {
        user.password_state.unlocked = Some(ctx.now.into());
    }

    let shown = api::User { stored_extra: Some(user.extra.clone().into()), ..view(ctx, &user) };
    let answer = Success::new(UserResponse { user: shown });
    state.identity.users.put(user);
    Ok(answer)
}

/// `DELETE /v3/users/{user_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let id = ctx.param("user_id");
    let all = &state.identity;
    if all.mirror_of_user(find(all, id)?).is_some_and(|mirrored| !mirrored.is_removed) {
        return Err(directory::read_only().into());
    }

    state.identity.drop_user(id);
    Ok(NoContent::EMPTY)
}

/// `POST /v3/users/{user_id}/password`: a user changes his own. The old password is the proof; there may be
/// no token any more.
pub fn change_password(ctx: &Ctx<'_>, state: &mut State, request: PasswordChange) -> Result<NoContent, Halt> {
    let old = Password::new(request.original_password.required("original_password")?);
    let new = request.password.required("password")?;

    let id = ctx.param("user_id");
    let all = &state.identity;
    let user = all.users.get(id);
    if let Some(user) = user
        && let Some(is_right) = directory::is_right(ctx, all, user, &old)?
    {
        return Err(if is_right { directory::read_only() } else { Fault::unauthorized() }.into());
    }
    if !is_right(ctx, id, user, user.and_then(|u| u.password.as_deref()), &old)? {
        return Err(Fault::unauthorized().into());
    }

    let mut user = all.active_user(id).ok_or_else(Fault::unauthorized)?.clone();
    passwords::set(ctx, state, &mut user, new, SetBy::User)?;
    state.identity.users.put(user);
    Ok(NoContent::EMPTY)
}
