//! A server as clients see it, in the form of each microversion.

use crate::common::{host_id, links};
use crate::{others, place};
use cloud_state::compute::{Server, Size, Tables, TaskState, VmState};
use cloud_state::{Ctx, State, When};
use serde_json::{Map, Value, json};

/// Which answer it is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Show,
    Detail,
    /// To a change. Before 2.75 that has less.
    Changed,
}

/// Nova's `status`.
pub fn status(s: &Server) -> &'static str {
    use TaskState as T;
    let task = s.task_state();
    let is_resize =
        matches!(task, Some(T::ResizePrep | T::ResizeMigrating | T::ResizeMigrated | T::ResizeFinish));
    let is_rebuild = matches!(task, Some(T::Rebuilding | T::RebuildBlockDeviceMapping | T::RebuildSpawning));
    match s.vm_state {
        VmState::Active | VmState::Stopped | VmState::Error if is_rebuild => "REBUILD",
        VmState::Active | VmState::Stopped if is_resize => "RESIZE",
        VmState::Active if task == Some(T::Rebooting) => "REBOOT",
        VmState::Active if task == Some(T::RebootingHard) => "HARD_REBOOT",
        VmState::Active => "ACTIVE",
        VmState::Building => "BUILD",
        VmState::Stopped => "SHUTOFF",
        VmState::Resized if task == Some(T::ResizeReverting) => "REVERT_RESIZE",
        VmState::Resized => "VERIFY_RESIZE",
        VmState::Paused => "PAUSED",
        VmState::Suspended => "SUSPENDED",
        VmState::Rescued => "RESCUE",
        VmState::Error => "ERROR",
        VmState::Deleted => "DELETED",
        VmState::Shelved => "SHELVED",
        VmState::ShelvedOffloaded => "SHELVED_OFFLOADED",
    }
}

fn flavor(ctx: &Ctx<'_>, size: &Size) -> Value {
    if !ctx.is_from(47) {
        let link = links(ctx, "flavors", &size.flavor).as_array_mut().and_then(Vec::pop);
        return json!({"id": size.flavor, "links": [link]});
    }
    json!({
        "vcpus": size.vcpus, "ram": size.ram_mib, "disk": size.disk_gib, "ephemeral": size.ephemeral_gib,
        "swap": size.swap_mib, "original_name": size.name, "extra_specs": size.specs,
    })
}

fn add(all: &mut Map<String, Value>, more: Value) {
    if let Value::Object(more) = more {
        all.extend(more);
    }
}

/// Fields that only administrators see.
fn attributes(ctx: &Ctx<'_>, all: &Tables, s: &Server) -> Value {
    let domain = if s.host.is_none() && s.vm_state == VmState::Building { String::new() } else { s.domain() };
    let mut one = json!({
        "OS-EXT-SRV-ATTR:host": s.host, "OS-EXT-SRV-ATTR:instance_name": domain,
        "OS-EXT-SRV-ATTR:hypervisor_hostname": s.host,
    });
    if ctx.is_from(3) {
        let root = s.disks.first().filter(|_| s.host.is_some()).map(|d| format!("/dev/{}", d.target));
        one["OS-EXT-SRV-ATTR:reservation_id"] = s.reservation.as_str().into();
        one["OS-EXT-SRV-ATTR:launch_index"] = s.launch_index.into();
        one["OS-EXT-SRV-ATTR:hostname"] = s.hostname.as_str().into();
        one["OS-EXT-SRV-ATTR:kernel_id"] = "".into();
        one["OS-EXT-SRV-ATTR:ramdisk_id"] = "".into();
        one["OS-EXT-SRV-ATTR:root_device_name"] = root.into();
        one["OS-EXT-SRV-ATTR:user_data"] = s.user_data.clone().into();
    }
    if ctx.is_from(16) {
        let up = s.host.as_ref().and_then(|h| all.hosts.get(h)).map(|h| match h.is_up() {
            _ if !h.enabled => "MAINTENANCE",
            true => "UP",
            false => "DOWN",
        });
        one["host_status"] = up.unwrap_or_default().into();
    }
    one
}

/// Fields that answers to changes lack before 2.75.
fn extended(ctx: &Ctx<'_>, state: &State, s: &Server) -> Value {
    let zone = match &s.host {
        Some(h) => place::zone(&state.compute, h),
        None => s.zone.clone().unwrap_or_default(),
    };
    let volume = |d: &cloud_state::compute::Disk| {
        let cloud_state::compute::Source::Volume { volume, dies, .. } = &d.source else { return None };
        let mut one = json!({"id": volume});
        if ctx.is_from(3) {
            one["delete_on_termination"] = (*dies).into();
        }
        Some(one)
    };
    json!({
        "OS-EXT-AZ:availability_zone": zone, "config_drive": if s.config_drive { "True" } else { "" },
        "key_name": s.key.as_ref().map(|k| &k.name), "OS-SRV-USG:launched_at": s.launched.map(When::micros),
        "OS-SRV-USG:terminated_at": s.ended.map(When::micros), "OS-EXT-STS:task_state": s.task_state().map(TaskState::word),
        "OS-EXT-STS:vm_state": s.vm_state.word(), "OS-EXT-STS:power_state": s.power_state(),
        "os-extended-volumes:volumes_attached": s.disks.iter().filter_map(volume).collect::<Value>(),
    })
}

/// A server in full.
pub fn json(ctx: &Ctx<'_>, state: &State, s: &Server, form: Form) -> Value {
    let (is_admin, is_long) = (ctx.caller().has("admin"), form != Form::Changed || ctx.is_from(75));
    let status = status(s);
    let image = s.image.as_ref().map_or_else(
        || json!(""),
        |id| json!({"id": id, "links": [{"rel": "bookmark", "href": format!("{}/images/{id}", ctx.root)}]}),
    );
    let mut all = Map::new();
    add(
        &mut all,
        json!({
            "id": s.id, "name": s.name, "status": status, "tenant_id": s.project, "user_id": s.user,
            "metadata": s.metadata, "hostId": host_id(&s.project, s.host.as_deref()), "image": image,
            "flavor": flavor(ctx, &s.size), "created": s.created.seconds(), "updated": s.updated.seconds(),
            "addresses": others::addresses(state, s, is_long), "accessIPv4": s.access_v4,
            "accessIPv6": s.access_v6, "links": links(ctx, "servers", &s.id),
            "OS-DCF:diskConfig": if s.auto_disk { "AUTO" } else { "MANUAL" },
        }),
    );
    if matches!(status, "ACTIVE" | "BUILD" | "REBUILD" | "RESIZE" | "VERIFY_RESIZE" | "MIGRATING") {
        all.insert("progress".into(), 0.into());
    }
    if let Some(t) = s.fault.as_ref().filter(|_| matches!(status, "ERROR" | "DELETED")) {
        let mut fault = json!({"code": t.code, "created": t.at.seconds(), "message": t.message});
        if is_admin || t.code != 500 {
            fault["details"] = "".into();
        }
        all.insert("fault".into(), fault);
    }
    if is_long {
        add(&mut all, extended(ctx, state, s));
        let groups = others::groups(state, s);
        if !groups.is_empty() {
            all.insert("security_groups".into(), groups.iter().map(|g| json!({"name": g})).collect());
        }
        if is_admin {
            add(&mut all, attributes(ctx, &state.compute, s));
        } else if ctx.is_from(90) {
            all.insert("OS-EXT-SRV-ATTR:hostname".into(), s.hostname.as_str().into());
        }
        if ctx.is_from(71) && form != Form::Detail {
            all.insert("server_groups".into(), s.group.iter().map(String::as_str).collect());
        }
        if ctx.is_from(96) {
            all.insert("pinned_availability_zone".into(), s.zone.clone().into());
        }
    }
    for (from, name, value) in [
        (9, "locked", json!(s.locked)),
        (19, "description", json!(s.description)),
        (26, "tags", json!(s.tags)),
        (63, "trusted_image_certificates", Value::Null),
        (73, "locked_reason", json!(s.locked_reason)),
    ] {
        if ctx.is_from(from) {
            all.insert(name.into(), value);
        }
    }
    Value::Object(all)
}

/// Its id, name and links.
pub fn short(ctx: &Ctx<'_>, s: &Server) -> Value {
    json!({"id": s.id, "name": s.name, "links": links(ctx, "servers", &s.id)})
}
