//! Application credentials: a program logs in with one, and gets some of a user's roles in one project.

use crate::lists::{link, page};
use crate::passwords::hashed;
use crate::{policy as rule, roles, users};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cloud_api::identity::{
    self as api, AccessRuleResponse, AccessRules, ApplicationCredential, ApplicationCredentialResponse,
    ApplicationCredentials, Attribute, NewApplicationCredential,
};
use cloud_api::{Created, NoContent, Success};
use cloud_route::Deferred;
use cloud_state::identity::{
    AccessRule, AccessRulesBy, Caller, Credential, CredentialsBy, RolesBy, Secret, Tables, micros, time,
};
use cloud_state::vault::mac;
use cloud_state::{Ctx, Halt, State, ToChange};
use http_core::time::parse;
use http_core::{Fault, Fields};
use serde_json::Value;
use std::collections::BTreeSet;

/// The methods that an access rule may name.
const METHODS: [&str; 6] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"];

/// The hash of a secret that we made.
pub fn secret_hash(id: &str, secret: &str) -> String {
    URL_SAFE_NO_PAD.encode(mac(id.as_bytes(), &[secret.as_bytes()]))
}

fn rule_view(ctx: &Ctx<'_>, rule: &AccessRule) -> api::AccessRule {
    api::AccessRule {
        id: rule.id.as_str().into(),
        service: rule.service.clone(),
        path: rule.path.clone(),
        method: rule.method.clone(),
        links: Some(link(ctx, &format!("/v3/access_rules/{}", rule.id))),
    }
}

/// The access rules of a credential that is confined, as it and its tokens show them.
pub fn confining_rules(ctx: &Ctx<'_>, all: &Tables, c: &Credential) -> Option<Vec<api::AccessRule>> {
    let rules = c.access_rules.as_ref()?.iter().filter_map(|id| all.access_rules.get(id));
    Some(rules.map(|rule| api::AccessRule { links: None, ..rule_view(ctx, rule) }).collect())
}

fn view(ctx: &Ctx<'_>, all: &Tables, c: &Credential) -> ApplicationCredential {
    let roles = c.roles.iter().filter_map(|id| all.roles.get(id));
    ApplicationCredential {
        id: c.id.as_str().into(),
        name: c.name.clone(),
        description: c.description.clone(),
        user_id: c.user.as_str().into(),
        project_id: c.project.as_str().into(),
        system: (),
        expires_at: c.expires.map(time),
        unrestricted: c.unrestricted,
        roles: roles.map(|role| api::Role { links: None, ..roles::view(ctx, role) }).collect(),
        access_rules: confining_rules(ctx, all, c),
        secret: None,
        links: link(ctx, &format!("/v3/application_credentials/{}", c.id)),
    }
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
fn non_empty(list: &Attribute<Vec<Value>>) -> Result<Option<&Vec<Value>>, Fault> {
    Ok(list.get()?.filter(|list| !list.is_empty()))
}

/// The roles that the new one gets: those that are named, or all; never one that the caller has not here.
fn roles(all: &Tables, caller: &Caller, named: &Attribute<Vec<Value>>) -> Result<Vec<String>, Fault> {
    let Some(list) = non_empty(named)? else { return Ok(caller.roles.iter().cloned().collect()) };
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

fn access_rules(
    ctx: &Ctx<'_>,
    all: &mut Tables,
    given: &Attribute<Vec<Value>>,
) -> Result<Option<Vec<String>>, Fault> {
    let Some(list) = non_empty(given)? else { return Ok(None) };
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
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(request): Deferred<NewApplicationCredential>,
) -> Result<Created<ApplicationCredentialResponse>, Halt> {
    let all = &mut state.identity;
    let caller = ctx.caller();
    check_unrestricted(all, caller)?;

    let Some(project) = caller.project().map(str::to_owned) else {
        return Err(Fault::forbidden("An application credential needs a token for a project.").into());
    };

    let request = request?;
    let name = request.name.required("name")?.to_owned();
    let expires = match request.expires_at.text()?.filter(|t| !t.is_empty()) {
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

    let roles = roles(all, caller, &request.roles)?;
    let access_rules = access_rules(ctx, all, &request.access_rules)?;
    let (secret, kept) = match request.secret.text()?.filter(|secret| !secret.is_empty()) {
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
        description: request.description.text()?.map(str::to_owned),
        user: caller.token.user.clone(),
        project,
        roles,
        expires,
        unrestricted: request.unrestricted.flag()?,
        access_rules,
        secret: kept,
    };

    let application_credential =
        ApplicationCredential { secret: Some(secret), ..view(ctx, all, &credential) };
    all.credentials.put(credential);
    Ok(Created::new(ApplicationCredentialResponse { application_credential }))
}

/// `GET /v3/users/{user_id}/application_credentials`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<ApplicationCredentials>, Halt> {
    let all = &state.identity;
    let user = users::find(all, ctx.param("user_id"))?;
    let own = all.credentials.by(CredentialsBy::User(&user.id)).map(|c| view(ctx, all, c));
    let (application_credentials, links) = page(ctx, &["name"], own)?;
    Ok(Success::new(ApplicationCredentials { application_credentials, links }))
}

/// `GET /v3/users/{user_id}/application_credentials/{credential_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<ApplicationCredentialResponse>, Halt> {
    let application_credential = view(ctx, &state.identity, find(ctx, &state.identity)?);
    Ok(Success::new(ApplicationCredentialResponse { application_credential }))
}

/// `DELETE /v3/users/{user_id}/application_credentials/{credential_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    check_unrestricted(&state.identity, ctx.caller())?;
    let credential = find(ctx, &state.identity)?.to_change(ctx, rule::DELETE_APPLICATION_CREDENTIAL)?;
    state.identity.credentials.delete(credential);
    Ok(NoContent::EMPTY)
}

fn find_rule<'s>(ctx: &Ctx<'_>, all: &'s Tables) -> Result<&'s AccessRule, Halt> {
    let id = ctx.param("access_rule_id");
    let found = all.access_rules.get(id).filter(|r| r.user == ctx.param("user_id"));
    found.ok_or_else(|| Fault::not_found(format!("Could not find Access Rule: {id}.")).into())
}

/// `GET /v3/users/{user_id}/access_rules`.
pub fn rules(ctx: &Ctx<'_>, state: &State) -> Result<Success<AccessRules>, Halt> {
    let own = state.identity.access_rules.by(AccessRulesBy::User(ctx.param("user_id")));
    let (access_rules, links) =
        page(ctx, &["service", "path", "method"], own.map(|rule| rule_view(ctx, rule)))?;
    Ok(Success::new(AccessRules { access_rules, links }))
}

/// `GET /v3/users/{user_id}/access_rules/{access_rule_id}`.
pub fn rule(ctx: &Ctx<'_>, state: &State) -> Result<Success<AccessRuleResponse>, Halt> {
    let access_rule = rule_view(ctx, find_rule(ctx, &state.identity)?);
    Ok(Success::new(AccessRuleResponse { access_rule }))
}

/// `DELETE /v3/users/{user_id}/access_rules/{access_rule_id}`.
pub fn delete_rule(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    check_unrestricted(&state.identity, ctx.caller())?;
    let access_rule = find_rule(ctx, &state.identity)?.to_change(ctx, rule::DELETE_ACCESS_RULE)?;
    let is_used = |c: &Credential| c.access_rules.as_ref().is_some_and(|r| r.contains(&access_rule.id));
    if state.identity.credentials.iter().any(is_used) {
        return Err(Fault::forbidden("May not delete access rule in use").into());
    }

    state.identity.access_rules.delete(access_rule);
    Ok(NoContent::EMPTY)
}
