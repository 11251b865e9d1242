//! RBAC policies: resources that their owners share with other projects.
//!
//! The fields `shared` and `router:external` mean a policy for all projects. Where none is stored, it is
//! derived from the field, so resources of format level 1 have theirs.

use crate::input::{self, fault, forbidden, invalid};
use crate::lists;
use crate::policy as rule;
use crate::quotas;
use crate::sharing::{check_unused, grants, is_stored, owner};
use crate::visibility::Visibility;
use cloud_api::network::rbac as api;
use cloud_api::network::{One, Page, Resource};
use cloud_api::{Created, Json, NoContent, Success};
use cloud_state::network::{ALL_PROJECTS, Access, NetworksBy, ObjectType, QosBy, RbacBy, RbacPolicy, Tables};
use cloud_state::rights::Rule;
use cloud_state::vault::mac;
use cloud_state::{Ctx, Halt, Owned, State, ToChange, uuid_of};
use http_core::Fault;
use levels::CloudLevel;

/// Whose address scope a subnet pool may be shared without.
#[derive(Clone, Copy, PartialEq)]
enum ExemptScope {
    None,
    /// That of the giver or of the taker.
    OfEitherProject,
}

/// Who gets a subnet pool takes addresses in its scope, so that scope must be open to it.
fn check_scope_is_shared(all: &Tables, policy: &RbacPolicy, exempt: ExemptScope) -> Result<(), Fault> {
    let Some(pool) = all.pools.get(&policy.object) else { return Ok(()) };
    let Some(scope) = pool.scope.as_ref().and_then(|id| all.scopes.get(id)) else { return Ok(()) };

    let is_own = scope.project == pool.project || scope.project == policy.target;
    let is_exempt = is_own && exempt == ExemptScope::OfEitherProject;
    if is_exempt || scope.shared || grants(all, &scope.id, Access::Shared, &policy.target) {
        return Ok(());
    }
    Err(invalid(format!("the target project has no access to the address scope {}", scope.id)))
}

/// The policies that the fields of the caller's resources stand for.
fn derived(all: &Tables, visibility: &Visibility) -> Vec<RbacPolicy> {
    let mut policies = Vec::new();
    let mut add = |object_type, object: &String, project: &String, access| {
        if !visibility.owns(project) || is_stored(all, object, access, ALL_PROJECTS) {
            return;
        }

        // One that has got another target is stored under its id.
        let id =
            |n: usize| uuid_of(&mac(b"rbac policy", &[object.as_bytes(), &[access as u8], &n.to_le_bytes()]));
        let id = (0..=all.rbac.len()).map(id).find(|id| all.rbac.get(id).is_none()).unwrap_or_default();
        let project = project.clone();
        let object = object.clone();
        let target = ALL_PROJECTS.to_owned();
        policies.push(RbacPolicy { id, project, object_type, object, access, target });
    };

    for n in all.networks.by(NetworksBy::Public) {
        for (has, access) in [(n.shared, Access::Shared), (n.is_external_for_all(), Access::External)] {
            if has {
                add(ObjectType::Network, &n.id, &n.project, access);
            }
        }
    }

    let qos = all.qos.by(QosBy::Shared).map(|q| (ObjectType::QosPolicy, &q.id, &q.project));
    let pools = all.pools.iter().filter(|p| p.shared).map(|p| (ObjectType::SubnetPool, &p.id, &p.project));
    let scopes =
        all.scopes.iter().filter(|s| s.shared).map(|s| (ObjectType::AddressScope, &s.id, &s.project));
    for (object_type, id, project) in qos.chain(pools).chain(scopes) {
        add(object_type, id, project, Access::Shared);
    }

    policies
}

/// The value of the field that stands for a policy for all projects.
fn is_open(all: &Tables, p: &RbacPolicy) -> bool {
    let id = &p.object;
    match (p.object_type, p.access) {
        (_, Access::External) => all.networks.get(id).is_some_and(|n| n.is_external_for_all()),
        (ObjectType::Network, _) => all.networks.get(id).is_some_and(|n| n.shared),
        (ObjectType::QosPolicy, _) => all.qos.get(id).is_some_and(|q| q.shared),
        (ObjectType::AddressScope, _) => all.scopes.get(id).is_some_and(|s| s.shared),
        (ObjectType::SubnetPool, _) => all.pools.get(id).is_some_and(|p| p.shared),
        (ObjectType::SecurityGroup, _) => is_stored(all, id, p.access, ALL_PROJECTS),
    }
}

/// Makes the fields of a policy's resource agree with its policies.
fn set_open(ctx: &Ctx<'_>, all: &mut Tables, p: &RbacPolicy, is_open: bool) {
    let has_policies = all.rbac.totals(RbacBy::Object(&p.object, p.access)).count > 0;

    macro_rules! edit {
        ($table:ident, |$row:ident| $edit:expr) => {
            if let Some(mut $row) = all.$table.get(&p.object).map(Owned::for_cloud) {
                $edit;
                all.$table.put($row);
            }
        };
    }

    match p.object_type {
        ObjectType::Network => edit!(networks, |n| {
            match p.access {
                Access::Shared => n.shared = is_open,
                Access::External => {
                    (n.external, n.is_restricted) = (is_open || has_policies, !is_open && has_policies)
                }
            }
            n.meta.touch(ctx.now);
        }),
        ObjectType::QosPolicy => edit!(qos, |q| q.shared = is_open),
        ObjectType::AddressScope => edit!(scopes, |s| s.shared = is_open),
        ObjectType::SubnetPool => edit!(pools, |pool| pool.shared = is_open),
        ObjectType::SecurityGroup => {}
    }
}

/// Only administrators share with all projects.
fn check_target(ctx: &Ctx<'_>, target: &str) -> Result<(), Fault> {
    if target == ALL_PROJECTS && !Visibility::of(ctx).is_admin {
        return Err(forbidden("create_rbac_policy:target_tenant"));
    }
    Ok(())
}

/// Takes one policy out, puts another of the same resource in, or both.
fn replace(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut old: Option<RbacPolicy>,
    mut new: Option<RbacPolicy>,
) -> Result<(), Fault> {
    state.check_level(CloudLevel::V2, "RBAC policies")?;
    let all = &mut state.network;
    let Some(policy) = old.as_mut().or(new.as_mut()).map(Owned::duplicate) else { return Ok(()) };
    let mut open = is_open(all, &policy);
    if let Some(old) = &mut old {
        all.rbac.delete(old.duplicate());
        open &= old.target != ALL_PROJECTS;
    }

    if let Some(new) = new {
        check_target(ctx, &new.target)?;
        if new.access == Access::External && !Visibility::of(ctx).is_admin {
            return Err(forbidden("create_rbac_policy:target_tenant"));
        }

        let is_for_all = new.target == ALL_PROJECTS;
        if is_for_all && open || is_stored(all, &new.object, new.access, &new.target) {
            return Err(fault(
                409,
                "DuplicateRbacPolicy",
                "An RBAC policy already exists with those values.",
            ));
        }

        check_scope_is_shared(all, &new, ExemptScope::OfEitherProject)?;
        all.rbac.put(new);
        open |= is_for_all;
    }

    set_open(ctx, all, &policy, open);
    let Some(old) = old.filter(|_| !open) else { return Ok(()) };
    check_unused(all, old.object_type, &old.object, old.access, &old.target)?;
    match all.networks.get(&old.object).filter(|n| old.access == Access::External && !n.external) {
        Some(network) => crate::networks::check_no_gateways(all, network),
        None => Ok(()),
    }
}

const OBJECT_TYPES: [(api::ObjectType, ObjectType); 5] = [
    (api::ObjectType::Network, ObjectType::Network),
    (api::ObjectType::QosPolicy, ObjectType::QosPolicy),
    (api::ObjectType::SecurityGroup, ObjectType::SecurityGroup),
    (api::ObjectType::AddressScope, ObjectType::AddressScope),
    (api::ObjectType::SubnetPool, ObjectType::SubnetPool),
];

fn json(p: &RbacPolicy) -> Json {
    let (object_type, _) =
        OBJECT_TYPES.into_iter().find(|(_, t)| *t == p.object_type).expect("all types are listed");
    api::RbacPolicy {
        id: p.id.clone(),
        project_id: p.project.clone(),
        tenant_id: p.project.clone(),
        object_type,
        object_id: p.object.clone(),
        action: if p.access == Access::Shared { api::Action::Shared } else { api::Action::External },
        target_tenant: p.target.clone(),
    }
    .json()
}

fn find(ctx: &Ctx<'_>, all: &Tables, rule: Rule) -> Result<RbacPolicy, Fault> {
    let visibility = Visibility::of(ctx);
    let id = ctx.param("id");
    if let Some(stored) = all.rbac.get(id).filter(|p| visibility.owns(&p.project)) {
        return stored.to_change(ctx, rule);
    }

    let missing =
        || fault(404, "RbacPolicyNotFound", format!("RBAC policy of type unknown with ID {id} not found"));
    derived(all, &visibility).iter().find(|p| p.id == id).ok_or_else(missing)?.to_change(ctx, rule)
}

/// `GET /v2.0/rbac-policies`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Page<api::RbacPolicy>>, Halt> {
    let all = &state.network;
    let visibility = Visibility::of(ctx);
    let derived = derived(all, &visibility);
    let stored = visibility.select(&all.rbac, [RbacBy::Project(visibility.project())]);
    let mut policies: Vec<&RbacPolicy> = stored.seek(None, true).chain(&derived).collect();
    policies.sort_by_key(|p| &p.id);
    lists::of_items(ctx, &[], policies.into_iter().map(json))
}

/// `GET /v2.0/rbac-policies/{id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<One<api::RbacPolicy>>, Halt> {
    lists::show(ctx, json(&find(ctx, &state.network, rule::GET_RBAC_POLICY)?))
}

/// `POST /v2.0/rbac-policies`.
pub fn create(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::CreateRbacPolicy,
) -> Result<Created<One<api::RbacPolicy>>, Halt> {
    let new = body.rbac_policy;
    check_target(ctx, &new.target_tenant)?;

    let all = &state.network;
    let (_, object_type) =
        OBJECT_TYPES.into_iter().find(|(t, _)| *t == new.object_type).expect("all types are listed");
    let access = if new.action == api::Action::Shared { Access::Shared } else { Access::External };
    if access == Access::External && object_type != ObjectType::Network {
        return Err(invalid("only networks have the action access_as_external").into());
    }

    if !owner(all, object_type, &new.object_id).is_some_and(|project| Visibility::of(ctx).owns(project)) {
        let what = new.object_type.as_str();
        return Err(
            invalid(format!("{what} {} does not exist, or is another project's", new.object_id)).into()
        );
    }

    let project = input::project(ctx, &new.owner)?;
    quotas::check(all, &project, "rbac_policy", 1)?;

    let id = ctx.new_uuid();
    let object = new.object_id;
    let target = new.target_tenant;
    let policy = RbacPolicy { id, project, object_type, object, access, target };
    if ctx.local.options.roles.is_strict(&state.identity) {
        check_scope_is_shared(all, &policy, ExemptScope::None)?;
    }

    let rendered = json(&policy);
    replace(ctx, state, None, Some(policy))?;
    Ok(Created::new(rendered))
}

/// `PUT /v2.0/rbac-policies/{id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::UpdateRbacPolicy,
) -> Result<Success<One<api::RbacPolicy>>, Halt> {
    let mut old = find(ctx, &state.network, rule::UPDATE_RBAC_POLICY)?;
    let new = RbacPolicy { target: body.rbac_policy.target_tenant, ..old.duplicate() };
    let rendered = json(&new);
    if new.target != old.target {
        replace(ctx, state, Some(old), Some(new))?;
    }
    Ok(Success::new(rendered))
}

/// `DELETE /v2.0/rbac-policies/{id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let policy = find(ctx, &state.network, rule::DELETE_RBAC_POLICY)?;
    replace(ctx, state, Some(policy), None)?;
    Ok(NoContent::EMPTY)
}
