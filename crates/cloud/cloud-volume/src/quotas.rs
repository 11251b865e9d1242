//! Limits of what projects use. The counters change with the records that they count (`rows`), so they are
//! never wrong; nothing is reserved, and nothing has to be given back.

use crate::common::{body, need_admin, sees};
use cloud_state::volume::Tables;
use cloud_state::{Ctx, Reply, State};
use http_core::{Answer, Fault};
use serde_json::{Map, Value, json};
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

fn limits_json(state: &State, project: &str) -> Map<String, Value> {
    let all = &state.volume;
    let pair = |(name, _): (String, String)| {
        let limit = limit(all, project, &name);
        (name, limit.into())
    };
    names(all).into_iter().map(pair).collect()
}

fn own<'c>(ctx: &'c Ctx<'_>) -> Result<&'c str, Fault> {
    let project = ctx.param("target_id");
    if sees(ctx, project) {
        Ok(project)
    } else {
        Err(Fault::forbidden("Policy doesn't allow volume_extension:quotas:show to be performed."))
    }
}

/// `GET /v3/{project_id}/os-quota-sets/{target_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Reply {
    let project = own(ctx)?;
    let all = &state.volume;
    let mut set = match ctx.request.switch("usage")? {
        true => names(all)
            .into_iter()
            .map(|(name, count)| {
                let limit = limit(all, project, &name);
                (name, json!({"limit": limit, "in_use": all.used(project, &count), "reserved": 0}))
            })
            .collect(),
        _ => limits_json(state, project),
    };

    set.insert("id".into(), project.into());
    Ok(Answer::json(200, &json!({"quota_set": set})))
}

/// `GET /v3/{project_id}/os-quota-sets/{target_id}/defaults`.
pub fn defaults(ctx: &Ctx<'_>, state: &State) -> Reply {
    let mut set = limits_json(state, CLASS);
    set.insert("id".into(), own(ctx)?.into());
    Ok(Answer::json(200, &json!({"quota_set": set})))
}

fn change(ctx: &Ctx<'_>, state: &mut State, quota_key: &str, name: &str) -> Reply {
    need_admin(ctx, "volume_extension:quotas:update")?;
    let body = body(ctx, name)?;
    let known: Vec<String> = names(&state.volume).into_iter().map(|(n, _)| n).collect();
    let mut quota = state.volume.quotas.get(quota_key).cloned().unwrap_or_default();
    quota_key.clone_into(&mut quota.project);

    for (key, value) in
        body.iter().filter(|(k, _)| !matches!(k.as_str(), "tenant_id" | "force" | "id" | "skip_validation"))
    {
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
    let mut body = Map::new();
    body.insert(name.to_owned(), limits_json(state, quota_key).into());
    Ok(Answer::json(200, &Value::Object(body)))
}

/// `PUT /v3/{project_id}/os-quota-sets/{target_id}`.
pub fn update(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    change(ctx, state, ctx.param("target_id"), "quota_set")
}

/// `DELETE /v3/{project_id}/os-quota-sets/{target_id}`.
pub fn reset(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    need_admin(ctx, "volume_extension:quotas:delete")?;
    state.volume.quotas.remove(ctx.param("target_id"));
    Ok(Answer::empty(200))
}

/// `GET /v3/{project_id}/os-quota-class-sets/{target_id}`.
pub fn show_class(ctx: &Ctx<'_>, state: &State) -> Reply {
    need_admin(ctx, "volume_extension:quota_classes:get")?;
    let mut set = limits_json(state, CLASS);
    set.insert("id".into(), ctx.param("target_id").into());
    Ok(Answer::json(200, &json!({"quota_class_set": set})))
}

/// `PUT /v3/{project_id}/os-quota-class-sets/{target_id}`.
pub fn update_class(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    if ctx.param("target_id") != "default" {
        return Err(Fault::absent("quota classes other than 'default'").into());
    }
    change(ctx, state, CLASS, "quota_class_set")
}

/// `GET /v3/{project_id}/limits`.
pub fn absolute(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all = &state.volume;
    let own = crate::common::project(ctx)?;
    let other = ctx.request.query("project_id").filter(|_| ctx.is_from(39) && crate::common::is_admin(ctx));
    let project = other.unwrap_or(own);
    let max = |name: &str| limit(all, &project, name);
    let used = |name: &str| all.used(&project, name);
    Ok(Answer::json(
        200,
        &json!({"limits": {"rate": [], "absolute": {
            "maxTotalVolumes": max("volumes"), "maxTotalSnapshots": max("snapshots"),
            "maxTotalVolumeGigabytes": max("gigabytes"), "maxTotalBackups": max("backups"),
            "maxTotalBackupGigabytes": max("backup_gigabytes"), "totalVolumesUsed": used("volumes"),
            "totalGigabytesUsed": used("gigabytes"), "totalSnapshotsUsed": used("snapshots"),
            "totalBackupsUsed": used("backups"), "totalBackupGigabytesUsed": used("backup_gigabytes"),
        }}}),
    ))
}
