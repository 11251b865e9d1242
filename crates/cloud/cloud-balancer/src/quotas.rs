//! How many of each kind a project may have.

use crate::kind::ResourceKind;
use crate::{lists, policy};
use cloud_api::balancer as api;
use cloud_api::network::{One, Page, Resource as _};
use cloud_api::{Accepted, Json, Success};
use cloud_state::balancer::{By, Quota, Tables};
use cloud_state::rights::Target;
use cloud_state::{Ctx, Halt, State, list};
use http_core::{Fault, Paging};
use levels::CloudLevel;

/// Octavia has no limit by default. One here bounds all other kinds, too.
const BALANCERS: i64 = 50;

fn limit(quota: Option<&Quota>, name: &str) -> i64 {
    let own = quota.and_then(|quota| quota.limits.get(name).copied());
    own.unwrap_or(if name == "load_balancer" { BALANCERS } else { -1 })
}

/// Refuses one more.
pub fn check<T: ResourceKind>(all: &Tables, project: &str) -> Result<(), Fault> {
    let used = T::table(all).totals(By::Project(project)).count;
    match usize::try_from(limit(all.quotas.get(project), T::QUOTA)) {
        Ok(limit) if used >= limit => {
            Err(Fault::forbidden(format!("Quota has been met for resources: {}", T::TITLE)))
        }
        _ => Ok(()),
    }
}

fn render(quota: Option<&Quota>, project_id: Option<String>) -> Json {
    let [load_balancer, listener, pool, member, health_monitor, l7policy, l7rule] =
        ["load_balancer", "listener", "pool", "member", "health_monitor", "l7policy", "l7rule"]
            .map(|name| limit(quota, name));
    let loadbalancer = load_balancer;
    let healthmonitor = health_monitor;
    api::Quota {
        project_id,
        load_balancer,
        loadbalancer,
        listener,
        pool,
        member,
        health_monitor,
        healthmonitor,
        l7policy,
        l7rule,
    }
    .json()
}

/// The projects that have limits of their own.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<Page<api::Quota>>, Halt> {
    let paging = Paging::of(ctx.request, lists::PAGE_MAX)?;
    let named = ctx.request.query("project_id");
    let rows = state.balancer.quotas.select_all().seek(paging.marker.as_deref().map(|id| (0, id)), true);
    let rows = rows.filter(|quota| named.as_ref().is_none_or(|id| *id == quota.project));
    let rows = rows.filter(|quota| policy::READ.admits(ctx.caller(), &Target::project(&quota.project)));
    let items = rows.map(|quota| render(Some(quota), Some(quota.project.clone())));
    Ok(lists::page(ctx, list::cut(items, paging.limit), "project_id"))
}

pub fn defaults(_: &Ctx<'_>, _: &State) -> Result<Success<One<api::Quota>>, Halt> {
    Ok(Success::new(render(None, None)))
}

pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<One<api::Quota>>, Halt> {
    Ok(Success::new(render(state.balancer.quotas.get(ctx.param("project_id")), None)))
}

pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    body: api::UpdateQuota,
) -> Result<Accepted<One<api::Quota>>, Halt> {
    state.check_level(CloudLevel::V3, "load balancers")?;
    let project = ctx.param("project_id").to_owned();
    let new = body.quota;
    let mut quota =
        state.balancer.quotas.get(&project).cloned().unwrap_or(Quota { project, ..Quota::default() });

    for (name, value) in [
        ("load_balancer", new.load_balancer.or(new.loadbalancer)),
        ("listener", new.listener),
        ("pool", new.pool),
        ("member", new.member),
        ("health_monitor", new.health_monitor.or(new.healthmonitor)),
        ("l7policy", new.l7policy),
        ("l7rule", new.l7rule),
    ] {
        match value {
            Some(Some(limit)) => drop(quota.limits.insert(name.to_owned(), limit)),
            Some(None) => drop(quota.limits.remove(name)),
            None => {}
        }
    }

    let json = render(Some(&quota), None);
    state.balancer.quotas.put(quota);
    Ok(Accepted::new(json))
}

pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    state.balancer.quotas.remove(ctx.param("project_id"));
    Ok(Accepted::EMPTY)
}
