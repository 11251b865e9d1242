//! Limits of what projects use. The counters change with the records that they count (`rows`), so they are
//! never wrong; nothing is reserved, and nothing has to be given back.

use crate::common::Body;
use crate::policy as rule;
use cloud_api::Success;
use cloud_api::quota_sets::{
    QuotaClassResponse, QuotaSet, QuotaSetResponse, QuotaUsage, QuotaUsageResponse, QuotaUse,
};
use cloud_api::volume::quotas::{self as api, LimitsResponse, QuotaClassSettings, QuotaSettings};
use cloud_route::{Deferred, Either};
use cloud_state::rights::Target;
use cloud_state::volume::Tables;
use cloud_state::{Ctx, Halt, State};
use http_core::Fault;
use std::collections::BTreeMap;

/// Names and limits that count where nobody set others; -1 is no limit.
const LIMITS: &[(&str, i64)] = &[
    ("volumes", 10),
    ("per_volume_gigabytes", -1),
    ("snapshots", 10),
    ("gigabytes", 1000),
    ("backups", 10),
    ("backup_gigabytes", 1000),
];
/// Of groups. It is the last in lists.
const GROUPS: (&str, i64) = ("groups", 10);
/// Those that each type has for itself.
const OF_TYPES: &[&str] = &["volumes", "gigabytes", "snapshots"];
/// The key of the limits that all projects have.
const CLASS: &str = "class/default";

fn limits<'s>(all: &'s Tables, project: &str) -> Option<&'s BTreeMap<String, i64>> {
    all.quotas.get(project).map(|q| &q.limits)
}

/// The limit of a project under a name.
pub fn limit(all: &Tables, project: &str, name: &str) -> i64 {
    let own = limits(all, project).and_then(|l| l.get(name));
    let set = own.or_else(|| limits(all, CLASS)?.get(name));
    let usual = || LIMITS.iter().chain([&GROUPS]).find(|(n, _)| *n == name).map_or(-1, |(_, l)| *l);
    set.copied().unwrap_or_else(usual)
}

fn over(message: String) -> Fault {
    Fault::new(413, message).with("retry-after", "0")
}

fn check_one(all: &Tables, project: &str, count: &str, quota: &str, n: u64) -> Result<(), Fault> {
    let used = all.used(project, count);
    let limit = limit(all, project, quota);
    if limit < 0 || used + n <= limit.unsigned_abs() {
        return Ok(());
    }

    let kind = count.split('/').next().unwrap_or_default();
    Err(over(match kind {
        "gigabytes" => format!(
            "VolumeSizeExceedsAvailableQuota: Requested volume or snapshot exceeds allowed {quota} quota. Requested \
             {n}G, quota is {limit}G and {used}G has been consumed."
        ),
        "backup_gigabytes" => format!(
            "VolumeBackupSizeExceedsAvailableQuota: Requested backup exceeds allowed Backup gigabytes quota. \
             Requested {n}G, quota is {limit}G and {used}G has been consumed."
        ),
        "volumes" => format!(
            "VolumeLimitExceeded: Maximum number of volumes allowed ({limit}) exceeded for quota '{quota}'."
        ),
        "snapshots" => {
            format!("SnapshotLimitExceeded: Maximum number of snapshots allowed ({limit}) exceeded")
        }
        "groups" => format!("GroupLimitExceeded: Maximum number of groups allowed ({limit}) exceeded"),
        _ => format!("BackupLimitExceeded: Maximum number of backups allowed ({limit}) exceeded"),
    }))
}

/// Refuses what a project may not use any more of a type.
pub fn check_type(
    state: &State,
    project: &str,
    volume_type: &str,
    more: &[(&str, u64)],
) -> Result<(), Fault> {
    let all = &state.volume;
    let type_name = all.types.get(volume_type).map_or("", |t| t.name.as_str());
    let mut more = more.iter().filter(|(name, _)| OF_TYPES.contains(name));
    more.try_for_each(|(name, n)| {
        check_one(all, project, &format!("{name}/{volume_type}"), &format!("{name}_{type_name}"), *n)
    })
}

/// Refuses what a project may not use any more of.
pub fn check(state: &State, project: &str, volume_type: &str, more: &[(&str, u64)]) -> Result<(), Fault> {
    let all = &state.volume;
    more.iter().try_for_each(|(name, n)| check_one(all, project, name, name, *n))?;
    check_type(state, project, volume_type, more)
}

/// Refuses a volume that is larger than any may be.
pub fn check_size(state: &State, project: &str, size: u64) -> Result<(), Fault> {
    let largest = limit(&state.volume, project, "per_volume_gigabytes");
    if largest < 0 || size <= largest.unsigned_abs() {
        return Ok(());
    }

    Err(over(format!(
        "VolumeSizeExceedsLimit: Requested volume size {size}G is larger than maximum allowed limit {largest}G."
    )))
}

/// Names of limits, each with that of its counter.
fn names(all: &Tables) -> Vec<(String, String)> {
    let mut names: Vec<(String, String)> =
        LIMITS.iter().map(|(n, _)| ((*n).to_owned(), (*n).to_owned())).collect();
    for t in all.types.iter() {
        names.extend(OF_TYPES.iter().map(|n| (format!("{n}_{}", t.name), format!("{n}/{}", t.id))));
    }
    names.push((GROUPS.0.to_owned(), GROUPS.0.to_owned()));
    names
}

fn quota_set(state: &State, project: &str, id: Option<&str>) -> QuotaSet {
    let all = &state.volume;
    let pair = |(name, _): (String, String)| {
        let limit = limit(all, project, &name);
        (name, limit)
    };
    QuotaSet { limits: names(all).into_iter().map(pair).collect(), id: id.map(str::to_owned) }
}

fn own<'c>(ctx: &'c Ctx<'_>) -> Result<&'c str, Fault> {
    let project = ctx.param("target_id");
    rule::QUOTAS_SHOW.check_on(ctx, &Target::project(project))?;
    Ok(project)
}

/// `GET /v3/{project_id}/os-quota-sets/{target_id}`.
pub fn show(
    ctx: &Ctx<'_>,
    state: &State,
) -> Result<Either<Success<QuotaSetResponse>, Success<QuotaUsageResponse>>, Halt> {
    let project = own(ctx)?;
    if !ctx.request.switch("usage")? {
        let quota_set = quota_set(state, project, Some(project));
        return Ok(Either::Left(Success::new(QuotaSetResponse { quota_set })));
    }

    let all = &state.volume;
    let with_use = |(name, counter): (String, String)| {
        let in_use = i64::try_from(all.used(project, &counter)).unwrap_or(i64::MAX);
        let quota = QuotaUse { limit: limit(all, project, &name), in_use, reserved: 0 };
        (name, quota)
    };
    let quota_set =
        QuotaUsage { quotas: names(all).into_iter().map(with_use).collect(), id: project.to_owned() };
    Ok(Either::Right(Success::new(QuotaUsageResponse { quota_set })))
}

/// `GET /v3/{project_id}/os-quota-sets/{target_id}/defaults`.
pub fn defaults(ctx: &Ctx<'_>, state: &State) -> Result<Success<QuotaSetResponse>, Halt> {
    Ok(Success::new(QuotaSetResponse { quota_set: quota_set(state, CLASS, Some(own(ctx)?)) }))
}

fn change(state: &mut State, quota_key: &str, settings: &QuotaSettings) -> Result<QuotaSet, Halt> {
    let known: Vec<String> = names(&state.volume).into_iter().map(|(n, _)| n).collect();
    let mut quota = state.volume.quotas.get(quota_key).cloned().unwrap_or_default();
    quota_key.clone_into(&mut quota.project);

    for (key, value) in &settings.limits {
        let text = value.as_str().and_then(|t| t.parse().ok());
        let limit = value.as_i64().or(text).filter(|n| (-1..=i64::from(i32::MAX)).contains(n));
        let Some(limit) = limit else {
            return Err(Fault::bad_request(format!(
                "Invalid input for field/attribute {key}. Value: {value}."
            ))
            .into());
        };

        // (A class may speak of types that are not there yet.)
        if !known.contains(key) && quota_key != CLASS {
            return Err(Fault::bad_request(format!("Bad key(s) in quota set: {key}")).into());
        }

        quota.limits.insert(key.clone(), limit);
    }

    const COUNT_MAX: usize = 1000;
    if quota.limits.len() > COUNT_MAX {
        return Err(Fault::bad_request("too many limits").into());
    }

    state.volume.quotas.put(quota);
    Ok(quota_set(state, quota_key, None))
}

/// `PUT /v3/{project_id}/os-quota-sets/{target_id}`.
pub fn update(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<QuotaSettings>>,
) -> Result<Success<QuotaSetResponse>, Halt> {
    rule::QUOTAS_UPDATE.check(ctx)?;
    let Body(settings) = body?;
    Ok(Success::new(QuotaSetResponse { quota_set: change(state, ctx.param("target_id"), &settings)? }))
}

/// `DELETE /v3/{project_id}/os-quota-sets/{target_id}`.
pub fn reset(ctx: &Ctx<'_>, state: &mut State) -> Result<Success<()>, Halt> {
    rule::QUOTAS_DELETE.check(ctx)?;
    state.volume.quotas.remove(ctx.param("target_id"));
    Ok(Success::EMPTY)
}

/// `GET /v3/{project_id}/os-quota-class-sets/{target_id}`.
pub fn show_class(ctx: &Ctx<'_>, state: &State) -> Result<Success<QuotaClassResponse>, Halt> {
    rule::QUOTA_CLASSES_GET.check(ctx)?;
    let quota_class_set = quota_set(state, CLASS, Some(ctx.param("target_id")));
    Ok(Success::new(QuotaClassResponse { quota_class_set }))
}

/// `PUT /v3/{project_id}/os-quota-class-sets/{target_id}`.
pub fn update_class(
    ctx: &Ctx<'_>,
    state: &mut State,
    Deferred(body): Deferred<Body<QuotaClassSettings>>,
) -> Result<Success<QuotaClassResponse>, Halt> {
    if ctx.param("target_id") != "default" {
        return Err(Fault::absent("quota classes other than 'default'").into());
    }

    rule::QUOTAS_UPDATE.check(ctx)?;
    let Body(class) = body?;
    Ok(Success::new(QuotaClassResponse { quota_class_set: change(state, CLASS, &class.settings)? }))
}

/// `GET /v3/{project_id}/limits`.
pub fn absolute(ctx: &Ctx<'_>, state: &State) -> Result<Success<LimitsResponse>, Halt> {
    let all = &state.volume;
    let own = crate::common::project(ctx)?;
    let other = ctx.request.query("project_id").filter(|_| ctx.is_from(39) && ctx.caller().is_admin());
    let project = other.unwrap_or(own);
    let max = |name: &str| limit(all, &project, name);
    let used = |name: &str| all.used(&project, name);

    let absolute = api::VolumeLimits {
        volumes_max: max("volumes"),
        snapshots_max: max("snapshots"),
        gib_max: max("gigabytes"),
        backups_max: max("backups"),
        backup_gib_max: max("backup_gigabytes"),
        volumes_used: used("volumes"),
        gib_used: used("gigabytes"),
        snapshots_used: used("snapshots"),
        backups_used: used("backups"),
        backup_gib_used: used("backup_gigabytes"),
    };
    Ok(Success::new(LimitsResponse { limits: api::Limits { rate: Vec::new(), absolute } }))
}
