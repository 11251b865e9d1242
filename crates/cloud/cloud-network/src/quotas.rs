//! Quotas. The use of a project is counted by the indexes, so it is never wrong.

use crate::input::{bad, fault, switch};
use crate::lists::{self, Kind};
use cloud_state::network::{
    FloatingBy, GroupsBy, NetworksBy, PoolsBy, PortsBy, Quota, RbacBy, RoutersBy, RulesBy, SubnetsBy, Tables,
};
use cloud_state::{Ctx, Reply, State};
use http_core::{Answer, Fault, Fields};
use serde_json::{Map, Value, json};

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

/// Refuses `more` things that a project may not have.
pub fn check(all: &Tables, project: &str, what: &'static str, more: i64) -> Result<(), Fault> {
    let limit = limit(all, project, what);
    if limit < 0 || used(all, project, what) + more <= limit {
        return Ok(());
    }
    Err(fault(409, "OverQuota", format!("Quota exceeded for resources: ['{what}'].")))
}

fn json(all: &Tables, project: &str) -> Value {
    let limits = DEFAULTS.iter().map(|(name, _)| ((*name).to_owned(), limit(all, project, name).into()));
    Value::Object(limits.collect())
}
fn told(quota: &Value) -> Answer {
    Answer::json(200, &json!({"quota": quota}))
}

/// `GET /v2.0/quotas`: the projects that have limits of their own.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Reply {
    const KIND: Kind = Kind { one: "quota", many: "quotas", attributes: &["project_id", "tenant_id"] };
    let all = &state.network;
    let quotas = all.quotas.iter().map(|q| {
        let mut one = json(all, &q.project);
        (one["project_id"], one["tenant_id"]) = (json!(q.project), json!(q.project));
        one
    });
    lists::list_leniently(ctx, &KIND, quotas.collect())
}
/// `GET /v2.0/quotas/{project_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    Ok(told(&json(&state.network, ctx.param("project_id"))))
}
/// `GET /v2.0/quotas/{project_id}/default`.
pub fn defaults(_: &Ctx<'_>, _: &State) -> Reply {
    Ok(told(&Value::Object(DEFAULTS.iter().map(|(n, l)| ((*n).to_owned(), (*l).into())).collect())))
}
/// `GET /v2.0/quotas/{project_id}/details.json`.
pub fn details(ctx: &Ctx<'_>, state: &State) -> Reply {
    let (all, project) = (&state.network, ctx.param("project_id"));
    let one = |name: &str| json!({"limit": limit(all, project, name), "used": used(all, project, name), "reserved": 0});
    let all: Map<String, Value> = DEFAULTS.iter().map(|(n, _)| ((*n).to_owned(), one(n))).collect();
    Ok(told(&all.into()))
}
/// `PUT /v2.0/quotas/{project_id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let (all, project) = (&mut state.network, ctx.param("project_id"));
    let body = Fields::body(ctx.request, "quota")?;
    let mut quota = all.quotas.get(project).cloned();
    let quota =
        quota.get_or_insert_with(|| Quota { project: project.to_owned(), limits: Default::default() });
    // As in Zed, a limit may be below the usage unless `check_limit` is set. `force` asks for just that.
    switch(Fields(&body), "force")?;
    let checks_usage = switch(Fields(&body), "check_limit")? == Some(true);
    let is_limit = |name: &str| !matches!(name, "tenant_id" | "project_id" | "force" | "check_limit");
    for (name, value) in body.iter().filter(|(n, _)| is_limit(n)) {
        if !DEFAULTS.iter().any(|(n, _)| n == name) {
            return Err(bad(format!("Unrecognized attribute(s) '{name}'")).into());
        }
        let limit =
            crate::input::number(Fields(&body), name)?.filter(|l| (-1..=i64::from(i32::MAX)).contains(l));
        let limit =
            limit.ok_or_else(|| bad(format!("Invalid input for {name}. Reason: '{value}' is no limit.")))?;
        let used = used(all, project, name);
        if checks_usage && (0..used).contains(&limit) {
            let says = format!(
                "Quota limit {limit} for {name} must be greater than or equal to already used {used}"
            );
            return Err(bad(says).into());
        }
        quota.limits.insert(name.clone(), limit);
    }
    all.quotas.put(quota.clone());
    Ok(told(&json(all, project)))
}
/// `DELETE /v2.0/quotas/{project_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let project = ctx.param("project_id");
    if !state.network.quotas.remove(project) {
        let says = format!("Quota for tenant {project} could not be found.");
        return Err(fault(404, "TenantQuotaNotFound", says).into());
    }
    Ok(Answer::empty(204))
}
