//! Application credentials: a program logs in with one, and gets some of a user's roles in one project.

use crate::lists::collection;
use crate::login::secret_hash;
use crate::passwords::hashed;
use crate::users;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cloud_state::identity::{
    AccessRule, AccessRulesBy, Caller, Credential, CredentialsBy, RolesBy, Secret, Tables, micros, time,
};
use cloud_state::{Ctx, Halt, Reply, State};
use http_core::time::{parse, plain};
use http_core::{Answer, Fault, Fields};
use serde_json::{Value, json};
use std::collections::BTreeSet;

const RULES_MAX: usize = 100;
/// The methods that an access rule may name.
const METHODS: [&str; 6] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"];

fn shown(all: &Tables, c: &Credential) -> Value {
    let roles = c.roles.iter().filter_map(|r| all.roles.get(r)).map(|r| r.json());
    let mut value = json!({
        "id": c.id, "name": c.name, "description": c.description, "user_id": c.user, "project_id": c.project,
        "system": null, "expires_at": c.expires.map(|e| plain(time(e))), "unrestricted": c.unrestricted,
        "roles": roles.collect::<Vec<_>>(),
    });

    if let Some(rules) = &c.access_rules {
        value["access_rules"] =
            rules.iter().filter_map(|r| all.access_rules.get(r)).map(AccessRule::json).collect();
    }

    value
}

fn path(c: &Credential) -> String {
    format!("/v3/application_credentials/{}", c.id)
}

fn find<'s>(ctx: &Ctx<'_>, all: &'s Tables) -> Result<&'s Credential, Fault> {
    let id = ctx.param("credential_id");
    let found = all.credentials.get(id).filter(|c| c.user == ctx.param("user_id"));
    found.ok_or_else(|| Fault::not_found(format!("Could not find Application Credential: {id}.")))
}

/// Application credentials of one user, and their access rules.
const CREDENTIALS_MAX: usize = 100;
const ACCESS_RULES_MAX: usize = 1000;

/// An application credential may not make or remove others, unless it says so. A program that is broken into
/// would make itself at home (CVE-2026-33551 was of that kind).
pub fn check_unrestricted(all: &Tables, caller: &Caller) -> Result<(), Fault> {
    if caller.token.trust.is_some() {
        return Err(Fault::forbidden("A token of a trust cannot manage trusts or application credentials."));
    }
    let Some(id) = &caller.token.credential else { return Ok(()) };
    if all.credentials.get(id).is_some_and(|c| c.unrestricted == Some(true)) {
        return Ok(());
    }

    Err(Fault::forbidden(
        "You are not authorized to perform the requested action: Using method 'application_credential' is not \
         allowed for managing additional application credentials.",
    ))
}

/// A list of a new credential. As in Keystone, an empty one counts as absent.
fn non_empty<'a>(f: Fields<'a>, name: &str, max: usize) -> Result<Option<&'a [Value]>, Fault> {
    Ok(f.list(name, max)?.filter(|list| !list.is_empty()))
}

/// The roles that the new one gets: those that are named, or all; never one that the caller has not here.
fn roles(all: &Tables, caller: &Caller, f: Fields<'_>) -> Result<Vec<String>, Fault> {
    let Some(list) = non_empty(f, "roles", 100)? else { return Ok(caller.roles.iter().cloned().collect()) };
    let mut roles = BTreeSet::new();
    for r in list {
        let r =
            r.as_object().map(Fields).ok_or_else(|| Fault::bad_request("Invalid input for field 'roles'"))?;
        let found = match (r.text("id", 0..=64)?, r.text("name", 0..=255)?) {
            (Some(id), _) => all.roles.get(id),
            (None, Some(name)) => all.roles.by(RolesBy::Name(None, name)).next(),
            (None, None) => None,
        };

        let found =
            found.ok_or_else(|| Fault::bad_request("Invalid input for field 'roles': no such role"))?;
        if !caller.roles.contains(&found.id) {
            return Err(Fault::bad_request(format!(
                "Invalid application credential: Could not find role assignment with role: {}, user or group: {}, \
                 project, domain, or system: {}.",
                found.id,
                caller.token.user,
                caller.project().unwrap_or_default()
            )));
        }

        roles.insert(found.id.clone());
    }

    Ok(roles.into_iter().collect())
}

fn invalid_rule(why: impl std::fmt::Display) -> Fault {
    Fault::bad_request(format!("Invalid input for field 'access_rules': {why}."))
}

/// A new access rule. One that no request could match is refused.
fn new_rule(ctx: &Ctx<'_>, f: Fields<'_>) -> Result<AccessRule, Fault> {
    let service = f.need_text("service", 1..=64)?.to_owned();
    let path = f.need_text("path", 1..=225)?.to_owned();
    let method = f.need_text("method", 1..=16)?.to_owned();
    if !service.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-') {
        return Err(invalid_rule(format!("'{service}' is no type of a service, such as 'compute'")));
    }

    if !path.starts_with('/') {
        return Err(invalid_rule(format!("the path '{path}' does not begin with '/'")));
    }
    if !METHODS.contains(&method.as_str()) {
        return Err(invalid_rule(format!("the method '{method}' is not one of {}", METHODS.join(", "))));
    }

    Ok(AccessRule { id: ctx.new_id(), user: ctx.param("user_id").to_owned(), service, path, method })
}

fn access_rules(ctx: &Ctx<'_>, all: &mut Tables, f: Fields<'_>) -> Result<Option<Vec<String>>, Fault> {
    let Some(list) = non_empty(f, "access_rules", RULES_MAX)? else { return Ok(None) };
    let user = ctx.param("user_id");
    let mut ids = Vec::new();
    for r in list {
        let r = r.as_object().map(Fields).ok_or_else(|| invalid_rule("a rule is an object"))?;
        if let Some(name) = r.unknown_fields(&["id", "service", "path", "method"]).keys().next() {
            return Err(invalid_rule(format!("a rule has no field '{name:.50}'")));
        }

        if let Some(id) = r.text("id", 0..=64)? {
            let found = all.access_rules.get(id).filter(|r| r.user == user);
            ids.push(
                found
                    .ok_or_else(|| Fault::not_found(format!("Could not find Access Rule: {id}.")))?
                    .id
                    .clone(),
            );
            continue;
        }

        let rule = new_rule(ctx, r)?;
        // (One like it serves all credentials of the user.)
        let same =
            |o: &&AccessRule| (&o.service, &o.path, &o.method) == (&rule.service, &rule.path, &rule.method);
        if let Some(same) = all.access_rules.by(AccessRulesBy::User(user)).find(same) {
            ids.push(same.id.clone());
            continue;
        }

        ids.push(rule.id.clone());
        all.access_rules.put(rule);
    }

    Ok(Some(ids))
}

/// `POST /v3/users/{user_id}/application_credentials`.
pub fn create(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let all = &mut state.identity;
    let caller = ctx.caller();
    check_unrestricted(all, caller)?;

    let Some(project) = caller.project().map(str::to_owned) else {
        return Err(Fault::forbidden("An application credential needs a token for a project.").into());
    };

    let body = Fields::body(ctx.request, "application_credential")?;
    let f = Fields(&body);
    let name = f.need_text("name", 1..=255)?.to_owned();
    let expires = match f.text("expires_at", 0..=64)?.filter(|t| !t.is_empty()) {
        None => None,
        Some(t) => {
            let at = parse(t).filter(|at| *at > ctx.now);
            let at = at.ok_or_else(|| {
                Fault::bad_request(format!(
                    "Invalid input for field 'expires_at': '{t}' is no future time in ISO 8601, before 2106"
                ))
            })?;
            Some(micros(at))
        }
    };

    let user = &caller.token.user;
    if all.credentials.totals(CredentialsBy::User(user)).count >= CREDENTIALS_MAX
        || all.access_rules.totals(AccessRulesBy::User(user)).count >= ACCESS_RULES_MAX
    {
        return Err(
            Fault::forbidden("This user has too many application credentials or access rules.").into()
        );
    }

    let id = ctx.new_id();
    if all.credentials.by(CredentialsBy::Name(&caller.token.user, &name)).next().is_some() {
        let message = format!(
            "Conflict occurred attempting to store application_credential - Duplicate entry found with name {name}."
        );
        return Err(Fault::conflict(message).into());
    }

    let roles = roles(all, caller, f)?;
    let access_rules = access_rules(ctx, all, f)?;
    let (secret, kept) = match f.text("secret", 0..=255)?.filter(|secret| !secret.is_empty()) {
        Some(chosen) => (chosen.to_owned(), Secret::Chosen(hashed(ctx, chosen)?)),
        None => {
            let secret = URL_SAFE_NO_PAD.encode([ctx.random(), ctx.random()].concat());
            let hash = secret_hash(&id, &secret);
            (secret, Secret::Ours(hash))
        }
    };

    let credential = Credential {
        id,
        name,
        description: f.text("description", 0..=65_535)?.map(str::to_owned),
        user: caller.token.user.clone(),
        project,
        roles,
        expires,
        unrestricted: f.flag("unrestricted")?,
        access_rules,
        secret: kept,
    };
    let mut value = shown(all, &credential);
    value["secret"] = secret.into();

    let answer = ctx.member(201, "application_credential", &path(&credential), value);
    all.credentials.put(credential);
    Ok(answer)
}

/// `GET /v3/users/{user_id}/application_credentials`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all = &state.identity;
    let user = users::find(all, ctx.param("user_id"))?;
    let mine = all
        .credentials
        .by(CredentialsBy::User(&user.id))
        .map(|c| ctx.linked(&path(c), shown(all, c)))
        .collect();
    collection(ctx, "application_credentials", &["name"], mine)
}

/// `GET /v3/users/{user_id}/application_credentials/{credential_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let c = find(ctx, &state.identity)?;
    Ok(ctx.member(200, "application_credential", &path(c), shown(&state.identity, c)))
}

/// `DELETE /v3/users/{user_id}/application_credentials/{credential_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    check_unrestricted(&state.identity, ctx.caller())?;
    let id = find(ctx, &state.identity)?.id.clone();
    state.identity.credentials.remove(&id);
    Ok(Answer::empty(204))
}

fn find_rule<'s>(ctx: &Ctx<'_>, all: &'s Tables) -> Result<&'s AccessRule, Halt> {
    let id = ctx.param("access_rule_id");
    let found = all.access_rules.get(id).filter(|r| r.user == ctx.param("user_id"));
    found.ok_or_else(|| Fault::not_found(format!("Could not find Access Rule: {id}.")).into())
}

/// `GET /v3/users/{user_id}/access_rules`.
pub fn rules(ctx: &Ctx<'_>, state: &State) -> Reply {
    let mine = state.identity.access_rules.by(AccessRulesBy::User(ctx.param("user_id")));
    let mine = mine.map(|r| ctx.linked(&format!("/v3/access_rules/{}", r.id), r.json())).collect();
    collection(ctx, "access_rules", &["service", "path", "method"], mine)
}

/// `GET /v3/users/{user_id}/access_rules/{access_rule_id}`.
pub fn rule(ctx: &Ctx<'_>, state: &State) -> Reply {
    let r = find_rule(ctx, &state.identity)?;
    Ok(ctx.member(200, "access_rule", &format!("/v3/access_rules/{}", r.id), r.json()))
}

/// `DELETE /v3/users/{user_id}/access_rules/{access_rule_id}`.
pub fn delete_rule(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    check_unrestricted(&state.identity, ctx.caller())?;
    let id = find_rule(ctx, &state.identity)?.id.clone();
    let is_used = |c: &Credential| c.access_rules.as_ref().is_some_and(|r| r.contains(&id));
    if state.identity.credentials.iter().any(is_used) {
        return Err(Fault::forbidden("May not delete access rule in use").into());
    }

    state.identity.access_rules.remove(&id);
    Ok(Answer::empty(204))
}
