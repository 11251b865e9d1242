//! The paths that tell about tokens: `/v3/auth/...`.

use crate::catalog::offered;
use crate::credentials::confining_rules;
use crate::lists::page;
use crate::projects::{self, named_domain};
use cloud_api::identity::{
    self as api, Catalog, Domains, Projects, SelfLink, SystemScope, TokenCredential, TokenProject,
    TokenResponse, TokenRole, TokenTrust, TokenUser, TrustParty,
};
use cloud_api::{NoContent, Success};
use cloud_state::identity::{AssignmentTarget, Caller, GRACE_US, Revoked, Scope, Token, micros, time};
use cloud_state::{Ctx, Halt, Reply, State, Timestamp};
use http_core::{Answer, Fault};
use serde_json::json;

/// The sender of a request.
pub fn authenticate(ctx: &Ctx<'_>, state: &State) -> Result<Caller, Fault> {
    let text = ctx.request.header("x-auth-token").ok_or_else(Fault::unauthorized)?;
    let token = Token::open(&state.identity.keys, text).ok_or_else(Fault::unauthorized)?;
    let caller = state.identity.caller(&token, ctx.now).ok_or_else(Fault::unauthorized)?;
    Ok(ctx.local.options.roles.confine(&state.identity, caller))
}

/// A token as its holder, and services that he shows it to, see it.
pub fn view(ctx: &Ctx<'_>, state: &State, caller: &Caller, with_catalog: bool) -> api::Token {
    let all = &state.identity;
    let token = &caller.token;
    let user = all.users.get(&token.user);
    let trust = token.trust.as_ref().and_then(|id| all.trusts.get(id));

    let mut out = api::Token {
        methods: token.methods.clone(),
        user: TokenUser {
            domain: user.map(|u| named_domain(all, &u.domain)),
            id: token.user.as_str().into(),
            name: user.map(|u| u.name.clone()),
            password_expires_at: user.and_then(|u| u.password_expiry()).map(Timestamp::utime),
        },
        audit_ids: token.audit.clone(),
        expires_at: time(token.expires),
        issued_at: time(token.issued),
        session_ends_at: token.session_end.map(time),
        trust: trust.map(|trust| TokenTrust {
            id: trust.id.clone(),
            impersonation: trust.impersonation,
            trustor_user: TrustParty { id: trust.trustor.as_str().into() },
            trustee_user: TrustParty { id: trust.trustee.as_str().into() },
        }),
        system: None,
        domain: None,
        project: None,
        is_domain: None,
        is_admin_project: None,
        roles: None,
        application_credential: None,
        catalog: None,
        signing_key: None,
    };

    match &token.scope {
        Scope::None => return out,
        Scope::System => out.system = Some(SystemScope { all: true }),
        Scope::Domain(id) => out.domain = Some(named_domain(all, id)),
        Scope::Project(id) => {
            let p = all.projects.get(id);
            let domain = p.map(|p| named_domain(all, p.domain_id()));
            out.project = Some(TokenProject { domain, id: id.into(), name: p.map(|p| p.name.clone()) });
            out.is_domain = Some(false);

            let roles = &ctx.local.options.roles;
            out.is_admin_project = roles.confines_admin(all).then(|| roles.is_admin_project(all, id));
        }
    }

    let roles = caller.roles.iter().filter_map(|r| all.roles.get(r));
    out.roles = Some(roles.map(|r| TokenRole { id: r.id.as_str().into(), name: r.name.clone() }).collect());

    let credential = token.credential.as_ref().and_then(|c| all.credentials.get(c));
    out.application_credential = credential.map(|c| TokenCredential {
        id: c.id.as_str().into(),
        name: c.name.clone(),
        restricted: c.unrestricted != Some(true),
        access_rules: confining_rules(ctx, all, c),
    });

    out.catalog = with_catalog.then(|| offered(ctx, all, caller));
    out
}

/// The token that a request is about; checked for its seal alone.
pub fn subject(ctx: &Ctx<'_>, state: &State) -> Option<Token> {
    Token::open(&state.identity.keys, ctx.request.header("x-subject-token")?)
}

/// `GET /v3/auth/tokens`: a service asks whose token it was shown.
pub fn validate(ctx: &Ctx<'_>, state: &State) -> Result<Success<TokenResponse>, Halt> {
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
    let body = TokenResponse { token: view(ctx, state, &caller, with_catalog) };
    let text = ctx.request.header("x-subject-token").unwrap_or_default();
    Ok(Success::new(body).with("x-subject-token", text).with("vary", "X-Auth-Token"))
}

/// `DELETE /v3/auth/tokens`.
pub fn revoke(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let unknown = || Fault::not_found("Failed to validate token");
    let token = subject(ctx, state).ok_or_else(unknown)?;
    state.identity.caller(&token, ctx.now).ok_or_else(unknown)?;
    if let Some(audit) = token.audit.into_iter().next() {
        // All tokens of a session have this id.
        let until = token.expires.max(token.session_end.unwrap_or(0));
        state.identity.revoked.put(Revoked { audit, until });
    }

    Ok(NoContent::EMPTY)
}

/// `GET /v3/auth/catalog`.
pub fn catalog(ctx: &Ctx<'_>, state: &State) -> Result<Success<Catalog>, Halt> {
    if ctx.caller().token.scope == Scope::None {
        return Err(
            Fault::forbidden("A project-scoped token is required to produce a service catalog.").into()
        );
    }

    let catalog = offered(ctx, &state.identity, ctx.caller());
    Ok(Success::new(Catalog { catalog, links: SelfLink { url: ctx.url() } }))
}

/// `GET /v3/auth/projects`: where the caller may go.
pub fn projects(ctx: &Ctx<'_>, state: &State) -> Result<Success<Projects>, Halt> {
    let all = state.identity.entered(&ctx.caller().token.user, false).into_iter().filter(|p| p.enabled);
    let (projects, links) = page(ctx, &[], all.map(|p| projects::view(ctx, p)))?;
    Ok(Success::new(Projects { projects, links }))
}

/// `GET /v3/auth/domains`.
pub fn domains(ctx: &Ctx<'_>, state: &State) -> Result<Success<Domains>, Halt> {
    let all = state.identity.entered(&ctx.caller().token.user, true).into_iter().filter(|p| p.enabled);
    let (domains, links) = page(ctx, &[], all.map(|p| projects::domain_view(ctx, p)))?;
    Ok(Success::new(Domains { domains, links }))
}

/// `GET /v3/auth/system`.
pub fn system(ctx: &Ctx<'_>, state: &State) -> Reply {
    let may = !state.identity.roles_at(&ctx.caller().token.user, &AssignmentTarget::System).is_empty();
    let all = if may { json!([{"all": true}]) } else { json!([]) };
    Ok(Answer::json(200, &json!({"system": all, "links": {"self": ctx.url()}})))
}
