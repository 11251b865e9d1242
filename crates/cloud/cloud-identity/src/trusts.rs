//! Trusts: a user lends some roles in one project to another, who logs in with the trust as the scope.

use crate::credentials::check_unrestricted;
use crate::lists::{link, only_page, page};
use crate::{policy as rule, projects, roles, users};
use cloud_api::identity::Role;
use cloud_api::identity::trusts::{
    CreateTrust, RoleReference, TrustResponse, TrustRole, TrustRoles, TrustView, Trusts, TrustsQuery,
};
use cloud_api::{Created, NoContent, Success};
use cloud_route::Query;
use cloud_state::identity::{AssignmentTarget, RolesBy, Scope, Tables, Trust, TrustsBy};
use cloud_state::{Ctx, Halt, State, ToChange};
use http_core::Fault;
use levels::CloudLevel;
use std::collections::BTreeSet;

/// Trusts of one trustor. Heat makes one for each stack.
const TRUSTS_MAX: usize = 1000;

fn is_current(ctx: &Ctx<'_>, trust: &Trust) -> bool {
    trust.expires.is_none_or(|end| end > ctx.now.into())
}

fn sees_all(ctx: &Ctx<'_>) -> bool {
    rule::LIST_ALL_TRUSTS.allows(ctx)
}

/// The trust that the path names, if the caller may see it.
fn find<'s>(ctx: &Ctx<'_>, all: &'s Tables) -> Result<&'s Trust, Fault> {
    let id = ctx.param("trust_id");
    let user = &ctx.caller().token.user;
    let trust = all.trusts.get(id).filter(|trust| is_current(ctx, trust));
    let trust = trust.ok_or_else(|| Fault::not_found(format!("Could not find trust: {id}.")))?;
    if sees_all(ctx) || [&trust.trustor, &trust.trustee].contains(&user) {
        return Ok(trust);
    }

    Err(Fault::forbidden("Requested user has no relation to this trust."))
}

fn role_view(ctx: &Ctx<'_>, all: &Tables, id: &str) -> Option<Role> {
    Some(roles::view(ctx, all.roles.get(id)?))
}

fn view(ctx: &Ctx<'_>, all: &Tables, trust: &Trust) -> TrustView {
    let links = link(ctx, &format!("/v3/OS-TRUST/trusts/{}", trust.id));
    TrustView {
        id: trust.id.clone(),
        trustor_user_id: trust.trustor.clone(),
        trustee_user_id: trust.trustee.clone(),
        project_id: trust.project.clone(),
        impersonation: trust.impersonation,
        expires_at: trust.expires.map(|end| end.utime()),
        remaining_uses: trust.remaining_uses,
        redelegation_count: 0,
        redelegated_trust_id: (),
        deleted_at: (),
        roles: trust.roles.iter().filter_map(|id| role_view(ctx, all, id)).collect(),
        roles_links: only_page(format!("{}/roles", links.url)),
        links,
    }
}

/// The ids of the named roles, all of which the caller must have in the project.
fn lent_roles(
    ctx: &Ctx<'_>,
    all: &Tables,
    project: &str,
    named: &[RoleReference],
) -> Result<BTreeSet<String>, Fault> {
    let caller = ctx.caller();
    let held = match caller.token.credential {
        None => all.roles_at(&caller.token.user, &AssignmentTarget::Project(project.to_owned())),
        Some(_) => caller.roles.clone(),
    };

    let role = |reference: &RoleReference| {
        let found = match (&reference.id, &reference.name) {
            (Some(id), _) => Some(roles::find(all, id)?),
            (None, Some(name)) => all.roles.by(RolesBy::Name(None, name)).next(),
            (None, None) => return Err(Fault::bad_request("A role needs an 'id' or a 'name'.")),
        };
        let name = reference.id.as_ref().or(reference.name.as_ref()).map_or("", String::as_str);
        let found = found.filter(|role| held.contains(&role.id)).map(|role| role.id.clone());
        found.ok_or_else(|| Fault::not_found(format!("Could not find role of the trustor: {name}.")))
    };
    named.iter().map(role).collect()
}

/// `POST /v3/OS-TRUST/trusts`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, body: CreateTrust) -> Result<Created<TrustResponse>, Halt> {
    state.check_level(CloudLevel::V2, "trusts")?;
    let all = &state.identity;
    let token = &ctx.caller().token;
    let new = body.trust;
    if new.allow_redelegation {
        return Err(Fault::absent("redelegation of trusts").into());
    }

    check_unrestricted(all, ctx.caller())?;
    if new.trustor_user_id != token.user {
        return Err(Fault::forbidden("The authenticated user should match the trustor.").into());
    }

    if let Some(credential) = token.credential.as_ref().and_then(|id| all.credentials.get(id))
        && (credential.access_rules.is_some()
            || new.project_id.clone().map(Scope::Project).as_ref() != Some(&token.scope))
    {
        return Err(
            Fault::forbidden("This trust would reach further than the application credential.").into()
        );
    }

    if new.project_id.is_some() == new.roles.is_empty() {
        return Err(Fault::forbidden("A trust has a project and at least one role, or neither.").into());
    }
    if new.expires_at.is_some_and(|end| end <= ctx.now) {
        return Err(Fault::bad_request("The 'expires_at' must not be before now.").into());
    }

    if all.trusts.totals(TrustsBy::Trustor(&token.user)).count >= TRUSTS_MAX {
        return Err(
            Fault::forbidden(format!("This user has made {TRUSTS_MAX} trusts, which is the limit.")).into()
        );
    }

    let roles = match &new.project_id {
        Some(project) => lent_roles(ctx, all, &projects::find(all, project)?.id, &new.roles)?,
        None => BTreeSet::new(),
    };
    let trust = Trust {
        id: ctx.new_id(),
        trustor: new.trustor_user_id,
        trustee: users::find(all, &new.trustee_user_id)?.id.clone(),
        project: new.project_id,
        roles,
        impersonation: new.impersonation,
        expires: new.expires_at.map(Into::into),
        remaining_uses: new.remaining_uses,
    };

    let response = TrustResponse { trust: view(ctx, all, &trust) };
    state.identity.trusts.put(trust);
    Ok(Created::new(response))
}

/// `GET /v3/OS-TRUST/trusts`. Without a filter a user gets those in which they take part.
pub fn list(ctx: &Ctx<'_>, state: &State, Query(query): Query<TrustsQuery>) -> Result<Success<Trusts>, Halt> {
    let all = &state.identity;
    let caller = &ctx.caller().token.user;
    let candidates = match query.trustor_user_id.as_ref().or(query.trustee_user_id.as_ref()) {
        None if sees_all(ctx) => all.trusts.select_all(),
        named => {
            let user = named.filter(|_| sees_all(ctx)).unwrap_or(caller);
            all.trusts.select([TrustsBy::Trustor(user), TrustsBy::Trustee(user)])
        }
    };

    let views =
        candidates.seek(None, true).filter(|trust| is_current(ctx, trust)).map(|trust| view(ctx, all, trust));
    let (trusts, links) = page(ctx, &["trustor_user_id", "trustee_user_id"], views)?;
    Ok(Success::new(Trusts { trusts, links }))
}

/// `GET /v3/OS-TRUST/trusts/{trust_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<TrustResponse>, Halt> {
    Ok(Success::new(TrustResponse { trust: view(ctx, &state.identity, find(ctx, &state.identity)?) }))
}

/// `GET /v3/OS-TRUST/trusts/{trust_id}/roles`.
pub fn roles(ctx: &Ctx<'_>, state: &State) -> Result<Success<TrustRoles>, Halt> {
    let TrustView { roles, roles_links, .. } = view(ctx, &state.identity, find(ctx, &state.identity)?);
    Ok(Success::new(TrustRoles { roles, links: roles_links }))
}

/// `GET /v3/OS-TRUST/trusts/{trust_id}/roles/{role_id}`.
pub fn role(ctx: &Ctx<'_>, state: &State) -> Result<Success<TrustRole>, Halt> {
    let all = &state.identity;
    let id = ctx.param("role_id");
    let role = find(ctx, all)?.roles.get(id).and_then(|id| role_view(ctx, all, id));
    let role = role.ok_or_else(|| Fault::not_found(format!("Could not find role: {id}.")))?;
    Ok(Success::new(TrustRole { role }))
}

/// `DELETE /v3/OS-TRUST/trusts/{trust_id}`. Its tokens end with it.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let trust = find(ctx, &state.identity)?.to_change(ctx, rule::DELETE_TRUST)?;
    let caller = ctx.caller();

    // Heat deletes a trust by that trust's own token.
    if caller.token.trust.as_ref() != Some(&trust.id) {
        check_unrestricted(&state.identity, caller)?;
    }
    state.identity.trusts.delete(trust);
    Ok(NoContent::EMPTY)
}
