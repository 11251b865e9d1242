//! The service itself: versions, zones, services, pools.

use crate::common::{HOST, ZONE, need_admin, whole};
use cloud_state::{Ctx, Reply, State, When};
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
pub fn filters(ctx: &Ctx<'_>, _: &State) -> Reply {
    const ALL: &[(&str, &str)] = &[
        (
            "volume",
            "name status metadata bootable availability_zone size created_at updated_at consumes_quota",
        ),
        ("backup", "name status volume_id"),
        ("snapshot", "name status volume_id metadata availability_zone consumes_quota"),
        ("attachment", "volume_id status instance_id attach_status"),
        ("message", "resource_uuid resource_type event_id request_id message_level"),
        ("pool", "name volume_type"),
        ("volume_type", "is_public extra_specs"),
    ];
    let wanted = ctx.request.query("resource").filter(|r| !r.is_empty());
    let all = ALL.iter().filter(|(resource, _)| wanted.as_deref().is_none_or(|w| w == *resource));
    let all = all
        .map(|(resource, keys)| json!({"resource": resource, "filters": keys.split(' ').collect::<Value>()}));
    Ok(Answer::json(200, &json!({"resource_filters": all.collect::<Value>()})))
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
    let (mut pool, mut is_wanted) = (json!({"name": HOST}), true);
    for (key, value) in ctx.request.queries() {
        // The one pool takes volumes of each type.
        match key.as_str() {
            "name" => is_wanted &= value == HOST,
            "volume_type" => is_wanted &= crate::kinds::choose(ctx, state, Some(&value), None).is_ok(),
            _ if key == "detail" || !ctx.is_from(31) => {}
            _ => {
                return Err(
                    Fault::bad_request(format!("Invalid filters {key} are found in query options.")).into()
                );
            }
        }
    }
    if ctx.request.switch("detail")? {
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
    Ok(Answer::json(200, &json!({"pools": is_wanted.then_some(pool).as_slice()})))
}

/// Stock has these, and this release does not.
pub fn absent(_: &Ctx<'_>, _: &State) -> Reply {
    Err(Fault::absent("this part of the volume API").into())
}
/// The same for changes.
pub fn absent_change(_: &Ctx<'_>, _: &mut State) -> Reply {
    Err(Fault::absent("this part of the volume API").into())
}
