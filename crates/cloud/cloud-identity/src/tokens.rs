//! The paths that tell about tokens: `/v3/auth/...`.

use crate::catalog::offered;
use crate::lists::collection;
use cloud_state::identity::{
    AssignmentTarget, Caller, GRACE_US, Revoked, Scope, Tables, Token, micros, time,
};
use cloud_state::{Ctx, Reply, State, Timestamp};
use http_core::time::zulu;
use http_core::{Answer, Fault};
use serde_json::{Value, json};

/// The sender of a request.
pub fn authenticate(ctx: &Ctx<'_>, state: &State) -> Result<Caller, Fault> {
    let text = ctx.request.header("x-auth-token").ok_or_else(Fault::unauthorized)?;
    let token = Token::open(&state.identity.keys, text).ok_or_else(Fault::unauthorized)?;
    let caller = state.identity.caller(&token, ctx.now).ok_or_else(Fault::unauthorized)?;
    Ok(ctx.local.options.roles.confine(&state.identity, caller))
}

/// `{"id", "name"}` of a domain.
pub fn domain_json(all: &Tables, id: &str) -> Value {
    json!({"id": id, "name": all.projects.get(id).map(|d| &d.name)})
}

/// A token as its holder, and services that he shows it to, see it.
pub fn token_json(ctx: &Ctx<'_>, state: &State, caller: &Caller, with_catalog: bool) -> Value {
    let all = &state.identity;
    let token = &caller.token;
    let user = all.users.get(&token.user);
    let mut out = json!({
        "methods": token.methods,
        "user": {
            "domain": user.map(|u| domain_json(all, &u.domain)), "id": token.user,
            "name": user.map(|u| &u.name), "password_expires_at": user.and_then(|u| u.password_expiry()).map(Timestamp::micros),
        },
        "audit_ids": token.audit,
        "expires_at": zulu(time(token.expires)),
        "issued_at": zulu(time(token.issued)),
    });

    if let Some(trust) = token.trust.as_ref().and_then(|id| all.trusts.get(id)) {
        out["OS-TRUST:trust"] = json!({
            "id": trust.id, "impersonation": trust.impersonation,
            "trustor_user": {"id": trust.trustor}, "trustee_user": {"id": trust.trustee},
        });
    }

    match &token.scope {
        Scope::None => return out,
        Scope::System => out["system"] = json!({"all": true}),
        Scope::Domain(id) => out["domain"] = domain_json(all, id),
        Scope::Project(id) => {
            let p = all.projects.get(id);
            let domain = p.map(|p| domain_json(all, p.domain_id()));
            out["project"] = json!({"domain": domain, "id": id, "name": p.map(|p| &p.name)});
            out["is_domain"] = false.into();
            let roles = &ctx.local.options.roles;
            if roles.are_scoped {
                out["is_admin_project"] = roles.is_admin_project(all, caller).into();
            }
        }
    }

    let roles = caller.roles.iter().filter_map(|r| all.roles.get(r));
    out["roles"] = roles.map(|r| json!({"id": r.id, "name": r.name})).collect();
    if let Some(c) = token.credential.as_ref().and_then(|c| all.credentials.get(c)) {
        let mut shown = json!({"id": c.id, "name": c.name, "restricted": c.unrestricted != Some(true)});
        if let Some(rules) = &c.access_rules {
            let rules = rules.iter().filter_map(|r| all.access_rules.get(r));
            shown["access_rules"] = rules.map(cloud_state::identity::AccessRule::json).collect();
        }
        out["application_credential"] = shown;
    }

    if with_catalog {
        out["catalog"] = offered(ctx, all, caller);
    }

    out
}

/// The token that a request is about; checked for its seal alone.
pub fn subject(ctx: &Ctx<'_>, state: &State) -> Option<Token> {
    Token::open(&state.identity.keys, ctx.request.header("x-subject-token")?)
}

/// `GET /v3/auth/tokens`: a service asks whose token it was shown.
pub fn validate(ctx: &Ctx<'_>, state: &State) -> Reply {
    let unknown = || Fault::not_found("Failed to validate token");
    let token = subject(ctx, state).ok_or_else(unknown)?;
    let mut at = ctx.now;
    if ctx.request.flag("allow_expired") == Some(true) && micros(at) < token.expires + GRACE_US {
        at = at.min(time(token.expires.saturating_sub(1)));
    }
    let caller = state.identity.caller(&token, at).ok_or_else(unknown)?;

    // (A service that does not know access rules would let everything pass.)
    let credential = token.credential.as_ref().and_then(|c| state.identity.credentials.get(c));
    let is_confined = credential.is_some_and(|c| c.access_rules.is_some());
    if is_confined && ctx.request.header("openstack-identity-access-rules").is_none() {
        return Err(unknown().into());
    }

    let with_catalog = ctx.request.query("nocatalog").is_none();
    let body = json!({"token": token_json(ctx, state, &caller, with_catalog)});
    let text = ctx.request.header("x-subject-token").unwrap_or_default();
    Ok(Answer::json(200, &body).with("x-subject-token", text).with("vary", "X-Auth-Token"))
}

/// `DELETE /v3/auth/tokens`.
pub fn revoke(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let unknown = || Fault::not_found("Failed to validate token");
    let token = subject(ctx, state).ok_or_else(unknown)?;
    state.identity.caller(&token, ctx.now).ok_or_else(unknown)?;
    if let Some(audit) = token.audit.into_iter().next() {
        state.identity.revoked.put(Revoked { audit, until: token.expires });
    }

    Ok(Answer::empty(204))
}

/// `GET /v3/auth/catalog`.
pub fn catalog(ctx: &Ctx<'_>, state: &State) -> Reply {
    if ctx.caller().token.scope == Scope::None {
        return Err(
            Fault::forbidden("A project-scoped token is required to produce a service catalog.").into()
        );
    }

    let catalog = offered(ctx, &state.identity, ctx.caller());
    Ok(Answer::json(200, &json!({"catalog": catalog, "links": {"self": ctx.url()}})))
}

/// `GET /v3/auth/projects`: where the caller may go.
pub fn projects(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all = state.identity.entered(&ctx.caller().token.user, false).into_iter().filter(|p| p.enabled);
    let all = all.map(|p| ctx.linked(&format!("/v3/projects/{}", p.id), p.json())).collect();
    collection(ctx, "projects", &[], all)
}

/// `GET /v3/auth/domains`.
pub fn domains(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all = state.identity.entered(&ctx.caller().token.user, true).into_iter().filter(|p| p.enabled);
    let all = all.map(|p| ctx.linked(&format!("/v3/domains/{}", p.id), p.domain_json())).collect();
    collection(ctx, "domains", &[], all)
}

/// `GET /v3/auth/system`.
pub fn system(ctx: &Ctx<'_>, state: &State) -> Reply {
    let may = !state.identity.roles_at(&ctx.caller().token.user, &AssignmentTarget::System).is_empty();
    let all = if may { json!([{"all": true}]) } else { json!([]) };
    Ok(Answer::json(200, &json!({"system": all, "links": {"self": ctx.url()}})))
}
