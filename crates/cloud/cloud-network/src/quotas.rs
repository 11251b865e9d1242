//! Quotas. The use of a project is counted by the indexes, so it is never wrong.

use crate::input::{bad, fault};
use crate::lists::{self, Listing, Shown};
use cloud_api::network::{Resource, quotas as api};
use cloud_api::{NoContent, Success};
use cloud_state::network::{
    FloatingBy, GroupsBy, NetworksBy, PoolsBy, PortsBy, Quota, RbacBy, RoutersBy, RulesBy, SubnetsBy, Tables,
};
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;

/// All that is counted, with the limit of a project that has no other.
pub const DEFAULTS: &[(&str, i64)] = &[
    ("network", 100),
    ("subnet", 100),
    ("subnetpool", -1),
    ("port", 500),
    ("router", 10),
    ("floatingip", 50),
    ("rbac_policy", 10),
    ("security_group", 10),
    ("security_group_rule", 100),
];

fn used(all: &Tables, project: &str, what: &str) -> i64 {
    let n = match what {
        "network" => all.networks.totals(NetworksBy::Project(project)).count,
        "subnet" => all.subnets.totals(SubnetsBy::Project(project)).count,
        "subnetpool" => all.pools.totals(PoolsBy::Project(project)).count,
        "port" => all.ports.totals(PortsBy::Project(project)).count,
        "router" => all.routers.totals(RoutersBy::Project(project)).count,
        "floatingip" => all.floating.totals(FloatingBy::Project(project)).count,
        "rbac_policy" => all.rbac.totals(RbacBy::Project(project)).count,
        "security_group" => all.groups.totals(GroupsBy::Project(project)).count,
        "security_group_rule" => all.rules.totals(RulesBy::Project(project)).count,
        _ => 0,
    };
    i64::try_from(n).unwrap_or(i64::MAX)
}

fn limit(all: &Tables, project: &str, what: &str) -> i64 {
    let own = all.quotas.get(project).and_then(|q| q.limits.get(what).copied());
    own.or_else(|| DEFAULTS.iter().find(|(n, _)| *n == what).map(|(_, l)| *l)).unwrap_or(-1)
}

/// Refuses `more` resources that a project may not have.
pub fn check(all: &Tables, project: &str, what: &'static str, more: i64) -> Result<(), Fault> {
    let limit = limit(all, project, what);
    if limit < 0 || used(all, project, what) + more <= limit {
        return Ok(());
    }
    Err(fault(409, "OverQuota", format!("Quota exceeded for resources: ['{what}'].")))
}

fn shown(limit: impl Fn(&(&str, i64)) -> i64) -> api::Quota {
    let limits = DEFAULTS.iter().map(|default| (default.0.to_owned(), limit(default))).collect();
    api::Quota { limits, project_id: None, tenant_id: None }
}

fn limits(all: &Tables, project: &str) -> api::Quota {
    shown(|(name, _)| limit(all, project, name))
}

/// `GET /v2.0/quotas`: the projects that have limits of their own.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Listing<api::Quota> {
    let one = |Quota { project, .. }: &Quota| api::Quota {
        project_id: Some(project.clone()),
        tenant_id: Some(project.clone()),
        ..limits(&state.network, project)
    };
    lists::lenient(ctx, state.network.quotas.iter().map(one))
}

/// `GET /v2.0/quotas/{project_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Shown<api::Quota> {
    Ok(Success::new(limits(&state.network, ctx.param("project_id")).json()))
}

/// `GET /v2.0/quotas/{project_id}/default`.
pub fn defaults(_: &Ctx<'_>, _: &State) -> Shown<api::Quota> {
    Ok(Success::new(shown(|(_, default)| *default).json()))
}

/// `GET /v2.0/quotas/{project_id}/details.json`.
pub fn details(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::QuotaDetails>, Halt> {
    let all = &state.network;
    let project = ctx.param("project_id");
    let usage =
        |name| api::Usage { limit: limit(all, project, name), used: used(all, project, name), reserved: 0 };
    let quota = DEFAULTS.iter().map(|(name, _)| ((*name).to_owned(), usage(name))).collect();
    Ok(Success::new(api::QuotaDetails { quota }))
}

/// `PUT /v2.0/quotas/{project_id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State, body: api::UpdateQuota) -> Shown<api::Quota> {
    let all = &mut state.network;
    let project = ctx.param("project_id");
    let quota = all.quotas.get(project).cloned();
    let mut quota =
        quota.unwrap_or_else(|| Quota { project: project.to_owned(), limits: Default::default() });
    let checks_usage = body.quota.as_ref().is_some_and(|new| new.check_limit == Some(true));

    for (name, limit) in body.quota.into_iter().flat_map(|new| new.limits) {
        if !DEFAULTS.iter().any(|(n, _)| *n == name) {
            return Err(bad(format!("Unrecognized attribute(s) '{name}'")).into());
        }

        let used = used(all, project, &name);
        if checks_usage && (0..used).contains(&limit) {
            let message = format!(
                "Quota limit {limit} for {name} must be greater than or equal to already used {used}"
            );
            return Err(bad(message).into());
        }

        quota.limits.insert(name, limit);
    }

    all.quotas.put(quota);
    Ok(Success::new(limits(all, project).json()))
}

/// `DELETE /v2.0/quotas/{project_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    let project = ctx.param("project_id");
    if !state.network.quotas.remove(project) {
        let message = format!("Quota for tenant {project} could not be found.");
        return Err(fault(404, "TenantQuotaNotFound", message).into());
    }
    Ok(NoContent::EMPTY)
}
