//! Limits: what a project may have. Its usage is summed up by the indexes of its servers and groups, so
//! it is never wrong.

use crate::input::{self, Body};
use crate::policy as rule;
use crate::query::only_keys;
use cloud_api::compute::quotas::{self as api, LimitsResponse, QuotaClassSettings, QuotaSettings};
use cloud_api::quota_sets::{
    QuotaClassResponse, QuotaSet, QuotaSetResponse, QuotaUsage, QuotaUsageResponse, QuotaUse,
};
use cloud_api::{Accepted, Success};
use cloud_route::Deferred;
use cloud_state::compute::{GroupsBy, Quota, ServersBy, Tables, Used};
use cloud_state::{Ctx, Halt, State};
use http_core::{Fault, Fields};

/// Names, Nova's defaults, and the versions that have them: from, and until before.
const LIMITS: &[(&str, i64, u16, u16)] = &[
    ("cores", 20, 0, 999),
    ("fixed_ips", -1, 0, 36),
    ("floating_ips", -1, 0, 36),
    ("injected_file_content_bytes", 10_240, 0, 57),
    ("injected_file_path_bytes", 255, 0, 57),
    ("injected_files", 5, 0, 57),
    ("instances", 10, 0, 999),
    ("key_pairs", 100, 0, 999),
    ("metadata_items", 128, 0, 999),
    ("ram", 51_200, 0, 999),
    ("security_group_rules", -1, 0, 36),
    ("security_groups", -1, 0, 36),
    ("server_group_members", 10, 0, 999),
    ("server_groups", 10, 0, 999),
];
/// The name under which limits for everybody are kept.
const ALL: &str = "default";

fn stored(all: &Tables, of: &str, name: &str) -> Option<i64> {
    all.quotas.get(of)?.limits.get(name).copied()
}

fn of_all(all: &Tables, name: &str) -> i64 {
    let own = LIMITS.iter().find(|l| l.0 == name).map_or(-1, |l| l.1);
    stored(all, ALL, name).unwrap_or(own)
}

/// A limit as it is stored; -1 is none.
fn value(all: &Tables, project: &str, user: Option<&str>, name: &str) -> i64 {
    let of_user = user.and_then(|u| stored(all, &format!("{project}/{u}"), name));
    of_user.or_else(|| stored(all, project, name)).unwrap_or_else(|| of_all(all, name))
}

/// A limit that counts for a user of a project. `None`: there is none.
pub fn limit(all: &Tables, project: &str, user: &str, name: &str) -> Option<i64> {
    Some(value(all, project, Some(user), name)).filter(|v| *v >= 0)
}

/// The identity service's limit. It counts beside the quota.
fn unified(state: &State, project: &str, name: &str) -> Option<i64> {
    let resource = match name {
        "instances" => "servers",
        "cores" => "class:VCPU",
        "ram" => "class:MEMORY_MB",
        _ => return None,
    };
    state.identity.limit("compute", project, resource)?.try_into().ok()
}

/// Usage of a project, or of one of its users there.
pub fn used(all: &Tables, project: &str, user: Option<&str>, name: &str) -> i64 {
    let key = user.map_or(ServersBy::Project(project), |user| ServersBy::User(project, user));
    let used = Used::from(all.servers.totals(key));
    let n = match name {
        "instances" => used.servers as u64,
        "cores" => used.vcpus.into(),
        "ram" => used.ram_mib,
        "server_groups" => {
            let groups = all.groups.by(GroupsBy::Project(project));
            groups.filter(|group| user.is_none_or(|user| group.user == user)).count() as u64
        }
        _ => 0,
    };
    i64::try_from(n).unwrap_or(i64::MAX)
}

/// Refuses what would be more than allowed. `wants`: names with what comes on top.
pub fn check(state: &State, project: &str, user: &str, wants: &[(&str, u64)]) -> Result<(), Fault> {
    let all = &state.compute;
    for (name, more) in wants {
        let more = i64::try_from(*more).unwrap_or(i64::MAX);
        let is_of_user = stored(all, &format!("{project}/{user}"), name).is_some();
        let of_project = Some(value(all, project, None, name)).filter(|v| *v >= 0);
        let limits = [
            (limit(all, project, user, name).filter(|_| is_of_user), Some(user)),
            (of_project, None),
            (unified(state, project, name), None),
        ];

        for (most, whose) in limits {
            let Some(most) = most else { continue };
            let now = used(all, project, whose, name);
            if now.saturating_add(more) > most {
                return Err(Fault::forbidden(format!(
                    "Quota exceeded for {name}: Requested {more}, but already used {now} of {most} {name}"
                )));
            }
        }
    }

    Ok(())
}

/// Refuses more servers in a group than a quota allows that an administrator has set. Nova's default of 10
/// does not count: releases up to 0.4 let groups outgrow it, and these must be able to replace their servers.
pub fn check_group(all: &Tables, project: &str, user: &str, group: &str, more: u64) -> Result<(), Fault> {
    let of_user = format!("{project}/{user}");
    let owners = [of_user.as_str(), project, ALL];
    let most = owners.into_iter().find_map(|owner| stored(all, owner, "server_group_members"));
    let members = all.servers.totals(ServersBy::Group(group)).count as u64;

    match most.and_then(|most| u64::try_from(most).ok()) {
        Some(most) if members + more > most => {
            Err(Fault::forbidden(format!("Quota exceeded, too many servers in group: the limit is {most}")))
        }
        _ => Ok(()),
    }
}

/// Names that the client's version has.
fn names(ctx: &Ctx<'_>) -> impl Iterator<Item = &'static str> {
    let fits = |l: &&(&str, i64, u16, u16)| ctx.is_from(l.2) && !ctx.is_from(l.3);
    LIMITS.iter().filter(fits).map(|l| l.0).collect::<Vec<_>>().into_iter()
}

fn set(ctx: &Ctx<'_>, id: Option<&str>, of: impl Fn(&str) -> i64) -> QuotaSet {
    QuotaSet { id: id.map(str::to_owned), limits: names(ctx).map(|n| (n.to_owned(), of(n))).collect() }
}

/// `GET /os-quota-sets/{project_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<QuotaSetResponse>, Halt> {
    only_keys(ctx, 75, &["user_id"])?;
    let project = ctx.param("project_id");
    let user = ctx.request.query("user_id");
    let of = |n: &str| value(&state.compute, project, user.as_deref(), n);
    Ok(Success::new(QuotaSetResponse { quota_set: set(ctx, Some(project), of) }))
}

/// `GET /os-quota-sets/{project_id}/detail`.
pub fn detail(ctx: &Ctx<'_>, state: &State) -> Result<Success<QuotaUsageResponse>, Halt> {
    only_keys(ctx, 75, &["user_id"])?;
    let project = ctx.param("project_id");
    let user = ctx.request.query("user_id");

    let with_use = |name: &str| {
        let limit = value(&state.compute, project, user.as_deref(), name);
        let in_use = used(&state.compute, project, user.as_deref(), name);
        (name.to_owned(), QuotaUse { limit, in_use, reserved: 0 })
    };
    let quota_set = QuotaUsage { id: project.to_owned(), quotas: names(ctx).map(with_use).collect() };
    Ok(Success::new(QuotaUsageResponse { quota_set }))
}

/// `GET /os-quota-sets/{project_id}/defaults`.
pub fn defaults(ctx: &Ctx<'_>, state: &State) -> Result<Success<QuotaSetResponse>, Halt> {
    let of = |n: &str| of_all(&state.compute, n);
    Ok(Success::new(QuotaSetResponse { quota_set: set(ctx, Some(ctx.param("project_id")), of) }))
}

fn change(ctx: &Ctx<'_>, state: &mut State, of: &str, f: Fields<'_>) -> Result<(), Fault> {
    let old = state.compute.quotas.get(of).cloned();
    let mut quota = old.unwrap_or_else(|| Quota { of: of.to_owned(), limits: [].into() });
    for name in names(ctx) {
        if let Some(limit) = input::number(f, name, -1..=i64::from(i32::MAX))? {
            quota.limits.insert(name.to_owned(), limit);
        }
    }

    state.compute.quotas.put(quota);
    Ok(())
}

/// `PUT /os-quota-sets/{project_id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<QuotaSettings>>,
) -> Result<Success<QuotaSetResponse>, Halt> {
    only_keys(ctx, 75, &["user_id"])?;
    let project = ctx.param("project_id").to_owned();
    let user = ctx.request.query("user_id");
    let Body(settings) = body?;
    let f = Fields(&settings.limits);
    let known: Vec<&str> = names(ctx).collect();
    input::only(f, &known)?;

    // A project's name or a mistyped id would limit nobody. `default` is a domain, and the key of the class.
    if project == ALL || state.identity.projects.get(&project).is_none() {
        return Err(Fault::bad_request(format!("Project ID {project} is not a valid project.")).into());
    }

    if settings.force.map_err(input::refusal)? != Some(true) {
        for name in names(ctx) {
            let now = used(&state.compute, &project, user.as_deref(), name);
            let requested = input::number(f, name, -1..=i64::from(i32::MAX))?;
            if requested.is_some_and(|w| w >= 0 && w < now) {
                let message = format!(
                    "Quota limit {} for {name} must be greater than or equal to already used {now}.",
                    requested.unwrap_or(0)
                );
                return Err(Fault::bad_request(message).into());
            }
        }
    }

    let of = user.as_ref().map_or_else(|| project.clone(), |u| format!("{project}/{u}"));
    change(ctx, state, &of, f)?;
    let of = |n: &str| value(&state.compute, &project, user.as_deref(), n);
    Ok(Success::new(QuotaSetResponse { quota_set: set(ctx, None, of) }))
}

/// `DELETE /os-quota-sets/{project_id}`: the defaults count again.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    only_keys(ctx, 75, &["user_id"])?;
    let project = ctx.param("project_id");
    match ctx.request.query("user_id") {
        Some(user) => drop(state.compute.quotas.remove(&format!("{project}/{user}"))),
        None => {
            let of_users = format!("{project}/");
            let is_of_project = |q: &Quota| q.of == project || q.of.starts_with(&of_users);
            state.compute.quotas.remove_all(|q| q.of != ALL && is_of_project(q));
        }
    }

    Ok(Accepted::EMPTY)
}

/// Names of a class. Groups came to it with 2.50.
fn class(ctx: &Ctx<'_>, state: &State, id: Option<&str>) -> Success<QuotaClassResponse> {
    let mut quota_class_set = set(ctx, id, |n| of_all(&state.compute, n));
    if !ctx.is_from(50) {
        quota_class_set.limits.retain(|(name, _)| !name.starts_with("server_group"));
    }
    Success::new(QuotaClassResponse { quota_class_set })
}

/// `GET /os-quota-class-sets/{id}`. There is one class.
pub fn show_class(ctx: &Ctx<'_>, state: &State) -> Result<Success<QuotaClassResponse>, Halt> {
    Ok(class(ctx, state, Some(ctx.param("id"))))
}

/// `PUT /os-quota-class-sets/{id}`.
pub fn update_class(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<QuotaClassSettings>>,
) -> Result<Success<QuotaClassResponse>, Halt> {
    if ctx.param("id") != ALL {
        return Err(Fault::absent("quota classes besides 'default'").into());
    }

    let Body(settings) = body?;
    let known: Vec<&str> = names(ctx).collect();
    input::only(Fields(&settings.limits), &known)?;
    change(ctx, state, ALL, Fields(&settings.limits))?;
    Ok(class(ctx, state, None))
}

/// `GET /limits`.
pub fn limits(ctx: &Ctx<'_>, state: &State) -> Result<Success<LimitsResponse>, Halt> {
    // Clients send `reserved`, which means nothing since Nova counts its usage.
    only_keys(ctx, 75, &["tenant_id", "reserved"])?;
    let own = ctx.caller().project().unwrap_or_default();
    let named = ctx.request.query("tenant_id").filter(|_| rule::LIMITS_OTHER_PROJECT.allows(ctx));
    let project = named.unwrap_or_else(|| own.to_owned());

    let all = &state.compute;
    let most = |name: &str| value(all, &project, None, name);
    let now = |name: &str| used(all, &project, None, name).unsigned_abs();
    let absolute = api::ComputeLimits {
        servers_max: most("instances"),
        cores_max: most("cores"),
        ram_mib_max: most("ram"),
        server_metadata_max: most("metadata_items"),
        key_pairs_max: most("key_pairs"),
        server_groups_max: most("server_groups"),
        group_members_max: most("server_group_members"),
        ram_mib_used: now("ram"),
        cores_used: now("cores"),
        servers_used: now("instances"),
        server_groups_used: now("server_groups"),
        image_metadata_max: most("metadata_items"),
        injected_files_max: most("injected_files"),
        injected_file_bytes_max: most("injected_file_content_bytes"),
        floating_ips_max: most("floating_ips"),
        security_groups_max: most("security_groups"),
        security_group_rules_max: most("security_group_rules"),
        floating_ips_used: 0,
        security_groups_used: 0,
    };
    Ok(Success::new(LimitsResponse { limits: api::Limits { rate: Vec::new(), absolute } }))
}
