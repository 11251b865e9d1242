//! Quotas. Barbican's defaults are no limits. Ours are, because each cloud node has all secrets in memory.

use crate::{pages, policy};
use cloud_api::{NoContent, Success, secret as api};
use cloud_route::Query;
use cloud_state::key_manager::Quota;
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use levels::CloudLevel;

const DEFAULTS: [(&str, i64); 3] = [("secrets", 500), ("containers", 500), ("consumers", 2000)];
const UNLIMITED: i64 = -1;

fn limit(state: &State, project: &str, name: &str) -> i64 {
    let own = state.key_manager.quotas.get(project).and_then(|quota| quota.limits.get(name).copied());
    let default = DEFAULTS.iter().find(|(of, _)| *of == name).map(|(_, limit)| *limit);
    own.or(default).unwrap_or(UNLIMITED)
}

/// Refuses one more for a project that has `count`.
pub fn check(state: &State, project: &str, name: &str, count: u64) -> Result<(), Fault> {
    match u64::try_from(limit(state, project, name)) {
        Ok(limit) if count >= limit => Err(Fault::forbidden(format!(
            "Quota reached for project {project}. Only {limit} {name} are allowed."
        ))),
        _ => Ok(()),
    }
}

fn view(limit: impl Fn(&str) -> Option<i64>) -> api::Quotas {
    api::Quotas {
        secrets: limit("secrets"),
        containers: limit("containers"),
        consumers: limit("consumers"),
        orders: limit("orders"),
        cas: limit("cas"),
    }
}

fn missing() -> Fault {
    Fault::not_found("Project quotas not found.")
}

pub fn own(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::OwnQuotas>, Halt> {
    let project = policy::project(ctx)?;
    Ok(Success::new(api::OwnQuotas { quotas: view(|name| Some(limit(state, project, name))) }))
}

pub fn list(
    ctx: &Ctx<'_>,
    state: &State,
    Query(window): Query<api::Window>,
) -> Result<Success<api::AllQuotas>, Halt> {
    policy::check_quotas(ctx, state)?;

    let listed = |quota: &Quota| api::ProjectQuotas {
        project_id: Some(quota.project.clone()),
        project_quotas: view(|name| quota.limits.get(name).copied()),
    };
    let all: Vec<&Quota> = state.key_manager.quotas.iter().collect();
    let (page, pages) = pages::cut(ctx, &window, all, |quota| &quota.project)?;
    Ok(Success::new(api::AllQuotas { project_quotas: page.into_iter().map(listed).collect(), pages }))
}

pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::ProjectQuotas>, Halt> {
    policy::check_quotas(ctx, state)?;

    let quota = state.key_manager.quotas.get(ctx.param("project_id")).ok_or_else(missing)?;
    let project_quotas = view(|name| quota.limits.get(name).copied());
    Ok(Success::new(api::ProjectQuotas { project_id: None, project_quotas }))
}

pub fn replace(ctx: &Ctx<'_>, state: &mut State, body: api::SetQuotas) -> Result<NoContent, Halt> {
    policy::check_quotas(ctx, state)?;
    state.check_level(CloudLevel::V4, "quotas of secrets")?;
    let project = ctx.param("project_id").to_owned();
    if state.identity.projects.get(&project).is_none() {
        return Err(Fault::not_found(format!("Project {project:.64} not found.")).into());
    }

    let api::QuotaSettings { secrets, containers, consumers, orders, cas } = body.project_quotas;
    let given = [
        ("secrets", secrets),
        ("containers", containers),
        ("consumers", consumers),
        ("orders", orders),
        ("cas", cas),
    ];
    let limits = given.into_iter().filter_map(|(name, limit)| Some((name.to_owned(), limit?))).collect();
    state.key_manager.quotas.put(Quota { project, limits });
    Ok(NoContent::EMPTY)
}

pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<NoContent, Halt> {
    policy::check_quotas(ctx, state)?;

    match state.key_manager.quotas.remove(ctx.param("project_id")) {
        true => Ok(NoContent::EMPTY),
        false => Err(missing().into()),
    }
}
