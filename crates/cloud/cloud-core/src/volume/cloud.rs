//! The service itself: versions, zones, services, pools, messages.

use super::common::{HOST, ZONE, links, lost, need_admin, sees, whole};
use super::rows::{Backup, Snapshot, Volume};
use crate::ctx::{Ctx, Reply};
use crate::state::State;
use crate::when::When;
use http_core::{Answer, Fault, Fields};
use serde_json::{Value, json};

const BINARIES: &[(&str, &str)] =
    &[("cinder-backup", "loligo"), ("cinder-volume", "loligo@ceph"), ("cinder-scheduler", "loligo")];

fn versions_json(ctx: &Ctx<'_>) -> Value {
    let kinds =
        json!([{"base": "application/json", "type": "application/vnd.openstack.volume+json;version=3"}]);
    json!({"versions": [{
        "id": "v3.0", "status": "CURRENT", "version": "3.70", "min_version": "3.0",
        "updated": "2022-08-31T00:00:00Z",
        "links": [
            {"rel": "describedby", "type": "text/html", "href": "https://docs.openstack.org/"},
            {"rel": "self", "href": format!("{}/v3/", ctx.root)},
        ],
        "media-types": kinds,
    }]})
}
/// `GET /`.
pub fn versions(ctx: &Ctx<'_>, _: &State) -> Reply {
    Ok(Answer::json(300, &versions_json(ctx)))
}
/// `GET /v3/`.
pub fn version(ctx: &Ctx<'_>, _: &State) -> Reply {
    if !ctx.request.path.ends_with('/') {
        return Ok(Answer::empty(302).with("location", format!("{}/v3/", ctx.root)));
    }
    Ok(Answer::json(200, &versions_json(ctx)))
}

/// `GET /v3/{project_id}/os-availability-zone`.
pub fn zones(_: &Ctx<'_>, _: &State) -> Reply {
    let zone = json!({"zoneName": ZONE, "zoneState": {"available": true}});
    Ok(Answer::json(200, &json!({"availabilityZoneInfo": [zone]})))
}
/// `GET /v3/{project_id}/extensions`: those that clients look for.
pub fn extensions(_: &Ctx<'_>, _: &State) -> Reply {
    const ALL: &[(&str, &str, &str)] = &[
        ("VolumeImageMetadata", "os-vol-image-meta", "Volumes show what their images were."),
        ("UsedLimits", "os-used-limits", "Limits show what is used."),
        ("Quotas", "os-quota-sets", "Limits of projects."),
        ("VolumeTransfer", "os-volume-transfer", "Volumes go to other projects."),
        ("Backups", "backups", "Backups of volumes."),
        ("VolumeTypeAccess", "os-volume-type-access", "Types for some projects only."),
    ];
    let one = |(name, alias, says): &(&str, &str, &str)| {
        let updated = "2013-10-03T00:00:00+00:00";
        json!({"name": name, "alias": alias, "description": says, "updated": updated, "links": []})
    };
    Ok(Answer::json(200, &json!({"extensions": ALL.iter().map(one).collect::<Vec<_>>()})))
}
/// `GET /v3/{project_id}/resource_filters`.
pub fn filters(_: &Ctx<'_>, _: &State) -> Reply {
    Ok(Answer::json(
        200,
        &json!({"resource_filters": [
            {"resource": "volume", "filters": ["name", "status", "metadata", "bootable", "availability_zone", "size"]},
            {"resource": "backup", "filters": ["name", "status", "volume_id"]},
            {"resource": "snapshot", "filters": ["name", "status", "volume_id", "metadata"]},
            {"resource": "attachment", "filters": ["volume_id", "status", "instance_id"]},
        ]}),
    ))
}

/// `GET /v3/{project_id}/os-services`. Whichever answers here is up; there are no others.
pub fn services(ctx: &Ctx<'_>, _: &State) -> Reply {
    need_admin(ctx, "volume_extension:services:index")?;
    let r = ctx.request;
    let state = if ctx.here.ceph.is_some() { "up" } else { "down" };
    let fits = |name: &str, value: &str| r.query(name).is_none_or(|w| w == value);
    let all =
        BINARIES.iter().filter(|(b, h)| fits("binary", b) && (fits("host", h) || fits("host", "loligo")));
    let one = |(binary, host): &(&str, &str)| {
        let mut s = json!({
            "binary": binary, "host": host, "zone": ZONE, "status": "enabled", "state": state,
            "updated_at": When::from(ctx.now).micros(), "disabled_reason": null,
        });
        if *binary == "cinder-volume" {
            s["replication_status"] = "disabled".into();
            s["active_backend_id"] = Value::Null;
            s["frozen"] = false.into();
            if ctx.is_from(49) {
                s["backend_state"] = state.into();
            }
        }
        if ctx.is_from(7) {
            s["cluster"] = Value::Null;
        }
        s
    };
    Ok(Answer::json(200, &json!({"services": all.map(one).collect::<Vec<_>>()})))
}
/// `PUT /v3/{project_id}/os-services/{what}`. The services are one program: none of them can be off alone.
pub fn change_service(ctx: &Ctx<'_>, _: &mut State) -> Reply {
    need_admin(ctx, "volume_extension:services:update")?;
    let all = whole(ctx)?;
    let f = Fields(&all);
    let host = f.need_text("host", 1..=255)?;
    if matches!(ctx.param("what"), "freeze" | "thaw") {
        return Err(Fault::bad_request(format!("No service found with host={host}")).into());
    }
    let binary = f.text("binary", 1..=255)?.or(f.text("service", 1..=255)?).unwrap_or_default();
    if !BINARIES.contains(&(binary, host)) {
        return Err(Fault::not_found(format!("Service {binary} could not be found on host {host}.")).into());
    }
    if ctx.param("what") == "disable-log-reason" {
        f.need_text("disabled_reason", 1..=255)?;
    }
    Err(Fault::absent("services that can be switched off").into())
}

/// `GET /v3/{project_id}/scheduler-stats/get_pools`.
pub fn pools(ctx: &Ctx<'_>, state: &State) -> Reply {
    need_admin(ctx, "scheduler_extension:scheduler_stats:get_pools")?;
    let mut pool = json!({"name": HOST});
    if ctx.request.flag("detail").unwrap_or(false) {
        let ceph = ctx.here.ceph.clone().unwrap_or_default();
        let gib = |bytes: u64| (bytes as f64 / f64::from(1 << 30) * 100.0).round() / 100.0;
        let allocated: u64 = state.volume.volumes.iter().map(|v| v.size).sum();
        pool["capabilities"] = json!({
            "vendor_name": "Open Source", "driver_version": "1.3.0", "storage_protocol": "ceph",
            "total_capacity_gb": gib(ceph.total_bytes), "free_capacity_gb": gib(ceph.free_bytes),
            "reserved_percentage": 0, "multiattach": true, "thin_provisioning_support": true,
            "max_over_subscription_ratio": "20.0",
            "location_info": format!("ceph:/etc/ceph/ceph.conf:{}:{}:volumes", ceph.fsid, ceph.user),
            "backend_state": if ctx.here.ceph.is_some() { "up" } else { "down" }, "qos_support": true,
            "volume_backend_name": "ceph", "replication_enabled": false, "allocated_capacity_gb": allocated,
            "filter_function": null, "goodness_function": null, "timestamp": When::from(ctx.now).micros(),
        });
    }
    Ok(Answer::json(200, &json!({"pools": [pool]})))
}

// ---- messages: why something does not go on, or did not succeed -------------------------------------------

/// A record with a reason to tell.
enum Told<'s> {
    Volume(&'s Volume),
    Snapshot(&'s Snapshot),
    Backup(&'s Backup),
}
impl Told<'_> {
    /// Kind of the thing, its id and project, the time, the number of what was done, and the reason.
    fn facts(&self) -> (&str, &str, &str, When, &str, &str) {
        match self {
            Told::Volume(v) => {
                ("VOLUME", &v.id, &v.project, v.since, "001", v.why.as_deref().unwrap_or_default())
            }
            Told::Snapshot(s) => {
                ("VOLUME_SNAPSHOT", &s.id, &s.project, s.since, "009", s.why.as_deref().unwrap_or_default())
            }
            Told::Backup(b) => {
                ("VOLUME_BACKUP", &b.id, &b.project, b.since, "013", b.why.as_deref().unwrap_or_default())
            }
        }
    }
    /// A message has the id of the thing that it is of: there is one for each.
    fn json(&self, ctx: &Ctx<'_>) -> Value {
        const KEPT_DAYS: u32 = 30;
        let (kind, id, project, at, action, why) = self.facts();
        let until = ctx.now + std::time::Duration::from_secs(86_400 * u64::from(KEPT_DAYS));
        json!({
            "id": id, "event_id": format!("VOLUME_{kind}_{action}_001"), "user_message": why,
            "message_level": "ERROR", "created_at": at.micros(), "guaranteed_until": When::from(until).micros(),
            "request_id": null, "links": links(ctx, project, "messages", id), "resource_type": kind,
            "resource_uuid": id,
        })
    }
}
fn told<'s>(ctx: &Ctx<'_>, state: &'s State) -> Vec<Told<'s>> {
    let all = &state.volume;
    let mut told: Vec<Told<'s>> = all.volumes.by("why").map(Told::Volume).collect();
    told.extend(all.snapshots.by("why").map(Told::Snapshot));
    told.extend(all.backups.by("why").map(Told::Backup));
    told.retain(|t| sees(ctx, t.facts().2));
    told
}
/// `GET /v3/{project_id}/messages`.
pub fn messages(ctx: &Ctx<'_>, state: &State) -> Reply {
    let all: Vec<Value> = told(ctx, state).iter().map(|t| t.json(ctx)).collect();
    Ok(Answer::json(200, &json!({"messages": all})))
}
/// `GET /v3/{project_id}/messages/{message_id}`.
pub fn message(ctx: &Ctx<'_>, state: &State) -> Reply {
    let id = ctx.param("message_id");
    let all = told(ctx, state);
    let found = all.iter().find(|t| t.facts().1 == id).ok_or_else(|| lost("Message", id))?;
    Ok(Answer::json(200, &json!({"message": found.json(ctx)})))
}
/// `DELETE /v3/{project_id}/messages/{message_id}`: the thing forgets the reason.
pub fn forget(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    message(ctx, state)?;
    let (id, all) = (ctx.param("message_id"), &mut state.volume);
    if let Some(v) = all.volumes.get(id).cloned() {
        all.save(Volume { why: None, ..v });
    } else if let Some(s) = all.snapshots.get(id).cloned() {
        all.save(Snapshot { why: None, ..s });
    } else if let Some(b) = all.backups.get(id).cloned() {
        all.save(Backup { why: None, ..b });
    }
    Ok(Answer::empty(204))
}

/// Stock has these, and this release does not.
pub fn absent(_: &Ctx<'_>, _: &State) -> Reply {
    Err(Fault::absent("this part of the volume API").into())
}
/// The same for changes.
pub fn absent_change(_: &Ctx<'_>, _: &mut State) -> Reply {
    Err(Fault::absent("this part of the volume API").into())
}
