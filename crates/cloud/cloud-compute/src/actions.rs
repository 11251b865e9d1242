//! `POST /servers/{server_id}/action`: a table of all actions. Most are a list of steps (`tasks.rs`).

use crate::common::{check_lock, find};
use crate::others::{self, Image};
use crate::place::{Need, place};
use crate::tasks::{self, Steps};
use crate::view::{self, Form};
use crate::{consoles, create, flavors, guest, hardware, history, input};
use cloud_state::compute::{DiskOrder, NewDisk, Server, ServerFault, Source, Step, TaskState, VmState};
use cloud_state::rights::{self, Target};
use cloud_state::{Ctx, Halt, Reply, State, When};
use host_state::Power;
use http_core::{Answer, Fault, Fields};
use serde_json::{Map, Value, json};

const GIB: u64 = 1 << 30;

type Run = fn(&Ctx<'_>, &mut State, Server, Fields<'_>) -> Reply;

/// Name, the rule that it needs, whether a lock keeps users from it, and what it does.
const ACTIONS: &[(&str, &str, bool, Run)] = &[
    ("os-start", "servers:start", true, start),
    ("os-stop", "servers:stop", true, stop),
    ("reboot", "servers:reboot", true, reboot),
    ("pause", "os-pause-server:pause", true, pause),
    ("unpause", "os-pause-server:unpause", true, unpause),
    ("suspend", "os-suspend-server:suspend", true, suspend),
    ("resume", "os-suspend-server:resume", true, resume),
    ("lock", "os-lock-server:lock", false, lock),
    ("unlock", "os-lock-server:unlock", false, unlock),
    ("rebuild", "servers:rebuild", true, rebuild),
    ("resize", "servers:resize", true, resize),
    ("confirmResize", "servers:confirm_resize", true, confirm),
    ("revertResize", "servers:revert_resize", true, revert),
    ("migrate", "os-migrate-server:migrate", true, migrate),
    ("rescue", "os-rescue", true, rescue),
    ("unrescue", "os-unrescue", true, unrescue),
    ("shelve", "os-shelve:shelve", true, shelve),
    ("shelveOffload", "os-shelve:shelve_offload", true, offload),
    ("unshelve", "os-shelve:unshelve", true, unshelve),
    ("createImage", "servers:create_image", true, create_image),
    ("addSecurityGroup", "os-security-groups:add", false, add_group),
    ("removeSecurityGroup", "os-security-groups:remove", false, remove_group),
    ("os-resetState", "os-admin-actions:reset_state", false, reset_state),
    ("os-getConsoleOutput", "os-console-output", false, consoles::output),
    ("os-getVNCConsole", "os-remote-consoles", false, consoles::old),
];
/// Stock has these, too. To take them and do nothing would be a promise that is broken.
const ABSENT: &[&str] = &[
    "os-migrateLive",
    "evacuate",
    "createBackup",
    "changePassword",
    "addFixedIp",
    "removeFixedIp",
    "addFloatingIp",
    "removeFloatingIp",
    "resetNetwork",
    "injectNetworkInfo",
    "forceDelete",
    "restore",
    "trigger_crash_dump",
    "os-getSPICEConsole",
    "os-getSerialConsole",
    "os-getRDPConsole",
];
/// The rules that actions need.
#[cfg(test)]
pub fn rules() -> impl Iterator<Item = &'static str> {
    ACTIONS.iter().map(|a| a.1)
}

/// See the module's documentation.
pub fn act(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let s = find(ctx, state)?.clone();
    let whole = Fields::whole(ctx.request)?;
    let Some((name, value)) = whole.iter().next().filter(|_| whole.len() == 1) else {
        return Err(Fault::bad_request("There is no such action").into());
    };
    let Some((_, rule, respects_lock, run)) = ACTIONS.iter().find(|a| a.0 == name) else {
        return Err(match ABSENT.contains(&name.as_str()) {
            true => Fault::absent(&format!("the action {name}")),
            false => Fault::bad_request(format!("There is no such action: {name}")),
        }
        .into());
    };
    let target = Target { project: Some(s.project.clone()), user: Some(s.user.clone()), ..Target::default() };
    if !rights::allows(crate::policy::RULES, rule, ctx.caller(), &target) {
        let says = format!("Policy doesn't allow os_compute_api:{rule} to be performed.");
        return Err(Fault::forbidden(says).into());
    }
    if *respects_lock {
        check_lock(ctx, &s)?;
    }
    let empty = Map::new();
    run(ctx, state, s, Fields(value.as_object().unwrap_or(&empty)))
}

fn accepted() -> Reply {
    Ok(Answer::empty(202))
}

/// A server can do this only in one of these states, and when nothing else is going on that must not be broken
/// off.
pub fn check(s: &Server, what: &str, states: &[VmState]) -> Result<(), Fault> {
    let says = |why: &str, is: &str| {
        Err(Fault::conflict(format!("Cannot '{what}' instance {} while it is in {why} {is}", s.id)))
    };
    if s.is_going() {
        return says("task_state", "deleting");
    }
    // (A step of the host alone can be replaced by another one. Work on disks ends first.)
    let is_light = s.task.as_ref().is_none_or(|t| {
        t.then.is_none_or(VmState::is_plain)
            && (s.vm_state.is_plain() || s.vm_state == VmState::Error)
            && t.steps.len() == 1
            && matches!(t.steps[0].1, Step::Host(_) | Step::Restart { .. })
            && s.launched.is_some()
    });
    if !is_light {
        return says("task_state", s.task_state().map_or("late", TaskState::word));
    }
    if s.host.is_none() && !matches!(s.vm_state, VmState::Shelved | VmState::ShelvedOffloaded) {
        return Err(Fault::conflict(format!("Instance {} is not ready", s.id)));
    }
    if !states.contains(&s.vm_state) {
        return says("vm_state", s.vm_state.word());
    }
    Ok(())
}

fn begin(ctx: &Ctx<'_>, state: &mut State, s: Server, action: &str, steps: Steps, then: Option<VmState>) {
    let action = history::begin(ctx, state, &s, action);
    tasks::begin(state, s, When::from(ctx.now), steps, then, action);
}

fn start(ctx: &Ctx<'_>, state: &mut State, s: Server, _: Fields<'_>) -> Reply {
    check(&s, "start", &[VmState::Stopped])?;
    begin(
        ctx,
        state,
        s,
        "start",
        vec![(TaskState::PoweringOn, Step::Host(Power::Running))],
        Some(VmState::Active),
    );
    accepted()
}
fn stop(ctx: &Ctx<'_>, state: &mut State, s: Server, _: Fields<'_>) -> Reply {
    check(&s, "stop", &[VmState::Active, VmState::Error])?;
    begin(
        ctx,
        state,
        s,
        "stop",
        vec![(TaskState::PoweringOff, Step::Host(Power::Off))],
        Some(VmState::Stopped),
    );
    accepted()
}
fn reboot(ctx: &Ctx<'_>, state: &mut State, s: Server, f: Fields<'_>) -> Reply {
    let hard = match f.need_text("type", 1..=255)?.to_uppercase().as_str() {
        "HARD" => true,
        "SOFT" => false,
        other => {
            return Err(input::invalid("type", &other.into(), "It is not one of ['HARD', 'SOFT']").into());
        }
    };
    let states: &[VmState] = match hard {
        true => &[VmState::Active, VmState::Stopped, VmState::Paused, VmState::Suspended, VmState::Error],
        false => &[VmState::Active],
    };
    check(&s, "reboot", states)?;
    let task_state = if hard { TaskState::RebootingHard } else { TaskState::Rebooting };
    begin(ctx, state, s, "reboot", vec![(task_state, Step::Restart { hard })], Some(VmState::Active));
    accepted()
}
fn pause(ctx: &Ctx<'_>, state: &mut State, s: Server, _: Fields<'_>) -> Reply {
    check(&s, "pause", &[VmState::Active])?;
    begin(
        ctx,
        state,
        s,
        "pause",
        vec![(TaskState::Pausing, Step::Host(Power::Paused))],
        Some(VmState::Paused),
    );
    accepted()
}
fn unpause(ctx: &Ctx<'_>, state: &mut State, s: Server, _: Fields<'_>) -> Reply {
    check(&s, "unpause", &[VmState::Paused])?;
    begin(
        ctx,
        state,
        s,
        "unpause",
        vec![(TaskState::Unpausing, Step::Host(Power::Running))],
        Some(VmState::Active),
    );
    accepted()
}
/// Its processors stand still. (Stock writes the memory to the host's disk; here it stays in memory.)
fn suspend(ctx: &Ctx<'_>, state: &mut State, s: Server, _: Fields<'_>) -> Reply {
    check(&s, "suspend", &[VmState::Active])?;
    begin(
        ctx,
        state,
        s,
        "suspend",
        vec![(TaskState::Suspending, Step::Host(Power::Paused))],
        Some(VmState::Suspended),
    );
    accepted()
}
fn resume(ctx: &Ctx<'_>, state: &mut State, s: Server, _: Fields<'_>) -> Reply {
    check(&s, "resume", &[VmState::Suspended])?;
    begin(
        ctx,
        state,
        s,
        "resume",
        vec![(TaskState::Resuming, Step::Host(Power::Running))],
        Some(VmState::Active),
    );
    accepted()
}

fn add_group(ctx: &Ctx<'_>, state: &mut State, s: Server, f: Fields<'_>) -> Reply {
    others::set_group(ctx, state, &s, f.need_text("name", 1..=255)?, true)?;
    accepted()
}
fn remove_group(ctx: &Ctx<'_>, state: &mut State, s: Server, f: Fields<'_>) -> Reply {
    others::set_group(ctx, state, &s, f.need_text("name", 1..=255)?, false)?;
    accepted()
}

fn lock(ctx: &Ctx<'_>, state: &mut State, mut s: Server, f: Fields<'_>) -> Reply {
    let is_admin = ctx.caller().has("admin");
    if s.locked_by_admin && !is_admin {
        return accepted();
    }
    (s.locked, s.locked_by_admin) = (true, is_admin);
    s.locked_reason =
        if ctx.is_from(73) { f.text("locked_reason", 1..=255)?.map(str::to_owned) } else { None };
    s.updated = When::from(ctx.now);
    state.compute.save(s);
    accepted()
}
fn unlock(ctx: &Ctx<'_>, state: &mut State, mut s: Server, _: Fields<'_>) -> Reply {
    if s.locked_by_admin && !ctx.caller().has("admin") {
        let says =
            "Policy doesn't allow os_compute_api:os-lock-server:unlock:unlock_override to be performed.";
        return Err(Fault::forbidden(says).into());
    }
    s.locked_by_admin = false;
    (s.locked, s.locked_reason, s.updated) = (false, None, When::from(ctx.now));
    state.compute.save(s);
    accepted()
}

/// The image of `vms` that a server starts from, unless that is a volume.
fn root(s: &Server) -> Option<String> {
    match &s.disks.first()?.source {
        Source::Own(name) => Some(name.clone()),
        Source::Volume { .. } => None,
    }
}
/// A clone of an image, as large as the flavor says.
fn clone(name: String, from: &str, image: &Image, gib: u64) -> NewDisk {
    NewDisk {
        name,
        from: Some(from.to_owned()),
        bytes: (gib * GIB).max(image.bytes),
        packing: None,
        format: None,
        anew: true,
    }
}

/// The first disk begins anew as an image, and the fields that come along take the place of the old ones.
fn rebuild(ctx: &Ctx<'_>, state: &mut State, mut s: Server, f: Fields<'_>) -> Reply {
    check(&s, "rebuild", &[VmState::Active, VmState::Stopped, VmState::Error])?;
    let id = f.need_text("imageRef", 1..=255)?.to_owned();
    let image = others::image(ctx, state, &id)?;
    create::check_image(&s.size, &image, root(&s).is_some())?;
    let Some(name) = root(&s) else {
        return Err(Fault::absent("a rebuild of servers that start from a volume").into());
    };
    let was_off = s.vm_state == VmState::Stopped;
    if let Some(name) = f.text("name", 1..=255)? {
        name.clone_into(&mut s.name);
    }
    if let Some(metadata) = f.get("metadata") {
        s.metadata = input::texts("metadata", metadata)?;
        create::check_metadata(ctx, state, s.metadata.len())?;
    }
    for (name, is_v6) in [("accessIPv4", false), ("accessIPv6", true)] {
        if let Some(a) = create::address(f, name, is_v6)? {
            *if is_v6 { &mut s.access_v6 } else { &mut s.access_v4 } = a;
        }
    }
    if ctx.is_from(54) && f.0.contains_key("key_name") {
        s.key = f.text("key_name", 1..=255)?.map(|name| create::key(ctx, state, name)).transpose()?;
    }
    if ctx.is_from(57) && f.0.contains_key("user_data") {
        s.user_data = guest::user_data(f)?;
    }
    if ctx.is_from(90) {
        s.hostname = guest::hostname(ctx, f)?.unwrap_or(s.hostname);
    }
    if ctx.is_from(19) && f.0.contains_key("description") {
        s.description = f.text("description", 0..=255)?.map(str::to_owned);
    }
    s.auto_disk = create::disk_config(f)?.unwrap_or(s.auto_disk);
    s.admin_pass = Some(create::admin_pass(ctx, f)?);
    s.image = Some(id.clone());
    guest::begin(state, &s);
    guest::add_config_drive(state, &mut s);
    let disk = clone(name, &id, &image, s.size.disk_gib);
    let mut steps: Steps = vec![
        (TaskState::Rebuilding, Step::Host(Power::Off)),
        (TaskState::RebuildBlockDeviceMapping, Step::Disks(DiskOrder::Make(vec![disk]))),
    ];
    // (It tells the guest its new name, keys and data.)
    steps.extend(guest::write_config_drive(&s).map(|step| (TaskState::RebuildBlockDeviceMapping, step)));
    let then = if was_off { VmState::Stopped } else { VmState::Active };
    if !was_off {
        steps.push((TaskState::RebuildSpawning, Step::Restart { hard: true }));
    }
    hardware::rebuild(ctx, state, &mut s, &mut steps)?;
    let server = s.id.clone();
    begin(ctx, state, s, "rebuild", steps, Some(then));
    let s =
        state.compute.servers.get(&server).cloned().ok_or_else(|| Fault::new(500, "The server is gone."))?;
    let mut shown = view::json(ctx, state, &s, Form::Changed);
    shown["adminPass"] = s.admin_pass.clone().into();
    if ctx.is_from(57) {
        if let Value::Object(o) = &mut shown {
            o.remove("OS-EXT-SRV-ATTR:user_data");
        }
        shown["user_data"] = s.user_data.clone().into();
    }
    if ctx.is_from(54) {
        shown["key_name"] = s.key.as_ref().map(|k| k.name.clone()).into();
    }
    let location = format!("{}/v2.1/servers/{}", ctx.root, s.id);
    Ok(Answer::json(202, &json!({"server": shown})).with("location", location))
}

/// The last step of a move: the new host has the server as the old one had it.
fn arrival(was_off: bool) -> Step {
    if was_off { Step::Host(Power::Off) } else { Step::Restart { hard: true } }
}
/// Steps to another size, another host, or both. The old ones stay possible until somebody confirms.
fn move_to(ctx: &Ctx<'_>, state: &mut State, mut s: Server, action: &str, need: Need) -> Result<(), Halt> {
    let turn = u64::from_le_bytes(ctx.random()[..8].try_into().unwrap_or_default());
    let need = create::with_group(state, need, s.group.clone().as_deref(), &s.id);
    let host = place(&state.compute, &need, turn).map_err(Fault::bad_request)?;
    let new = s.size.clone();
    let was_off = s.vm_state == VmState::Stopped;
    let mut steps: Steps = vec![(TaskState::ResizePrep, Step::Host(Power::Off))];
    if s.host.as_ref() != Some(&host) {
        s.next_host = Some(host);
        steps.push((TaskState::ResizeMigrating, Step::Host(Power::Gone)));
        steps.push((TaskState::ResizeMigrated, Step::Move));
    }
    if let Some(name) = root(&s) {
        let bytes = new.disk_gib * GIB;
        steps.push((TaskState::ResizeMigrated, Step::Disks(DiskOrder::Grow { name, bytes })));
    }
    steps.push((TaskState::ResizeFinish, arrival(was_off)));
    begin(ctx, state, s, action, steps, Some(VmState::Resized));
    Ok(())
}
fn resize(ctx: &Ctx<'_>, state: &mut State, mut s: Server, f: Fields<'_>) -> Reply {
    check(&s, "resize", &[VmState::Active, VmState::Stopped])?;
    let flavor =
        input::id(f, "flavorRef")?.ok_or_else(|| Fault::bad_request("'flavorRef' is a required property"))?;
    let flavor = flavor.rsplit('/').next().unwrap_or_default();
    let size = flavors::find(ctx, state, flavor).map_err(|f| Fault { status: 400, ..f })?.size();
    if size.flavor == s.size.flavor {
        return Err(Fault::bad_request("When resizing, instances must change flavor!").into());
    }
    if root(&s).is_some() && size.disk_gib < s.size.disk_gib {
        return Err(Fault::bad_request("Resize error: Unable to resize disk down.").into());
    }
    let more = |new: u64, old: u64| new.saturating_sub(old);
    let wants = [
        ("cores", more(size.vcpus.into(), s.size.vcpus.into())),
        ("ram", more(size.ram_mib, s.size.ram_mib)),
    ];
    let wants: Vec<(&str, u64)> = wants.into_iter().filter(|(_, n)| *n > 0).collect();
    crate::quotas::check(&state.compute, &s.project, &s.user, &wants)?;
    let need = Need { zone: s.zone.clone(), ..Need::of(&size) };
    s.old_size = Some(std::mem::replace(&mut s.size, size));
    hardware::resize(state, &mut s)?;
    move_to(ctx, state, s, "resize", need)?;
    accepted()
}
fn migrate(ctx: &Ctx<'_>, state: &mut State, mut s: Server, f: Fields<'_>) -> Reply {
    check(&s, "migrate", &[VmState::Active, VmState::Stopped])?;
    let wanted = if ctx.is_from(56) { f.text("host", 1..=255)?.map(str::to_owned) } else { None };
    if let Some(host) = wanted.as_ref().filter(|h| state.compute.hosts.get(h).is_none()) {
        return Err(Fault::bad_request(format!("Compute host {host} could not be found.")).into());
    }
    let not = s.host.iter().cloned().collect();
    let need = Need { zone: s.zone.clone(), host: wanted, not, ..Need::of(&s.size) };
    (s.old_size, s.hardware.before_resize) = (Some(s.size.clone()), None);
    move_to(ctx, state, s, "migrate", need)?;
    accepted()
}
fn confirm(ctx: &Ctx<'_>, state: &mut State, mut s: Server, _: Fields<'_>) -> Reply {
    check(&s, "confirmResize", &[VmState::Resized])?;
    (s.old_size, s.next_host, s.hardware.before_resize) = (None, None, None);
    let steps = root(&s)
        .map(|name| (TaskState::Hidden, Step::Disks(DiskOrder::Forget { name })))
        .into_iter()
        .collect();
    let then = if s.desired.power == Power::Off { VmState::Stopped } else { VmState::Active };
    begin(ctx, state, s, "confirmResize", steps, Some(then));
    Ok(Answer::empty(204))
}
fn revert(ctx: &Ctx<'_>, state: &mut State, s: Server, _: Fields<'_>) -> Reply {
    check(&s, "revertResize", &[VmState::Resized])?;
    let reverting = TaskState::ResizeReverting;
    let was_off = s.desired.power == Power::Off;
    let mut steps: Steps = vec![(reverting, Step::Host(Power::Off))];
    if s.next_host.is_some() {
        steps.extend([(reverting, Step::Host(Power::Gone)), (reverting, Step::Move)]);
    }
    steps.extend(root(&s).map(|name| (reverting, Step::Disks(DiskOrder::GoBack { name }))));
    steps.extend(s.old_size.clone().map(|size| (reverting, Step::Size(size))));
    steps.push((reverting, arrival(was_off)));
    let then = if was_off { VmState::Stopped } else { VmState::Active };
    begin(ctx, state, s, "revertResize", steps, Some(then));
    accepted()
}

fn rescue(ctx: &Ctx<'_>, state: &mut State, mut s: Server, f: Fields<'_>) -> Reply {
    check(&s, "rescue", &[VmState::Active, VmState::Stopped, VmState::Error])?;
    let wanted = f.text("rescue_image_ref", 1..=255)?.map(str::to_owned).or_else(|| s.image.clone());
    let Some(id) = wanted.filter(|_| root(&s).is_some()) else {
        return Err(Fault::bad_request(format!("Cannot rescue a volume-backed instance {}", s.id)).into());
    };
    let image = others::image(ctx, state, &id)?;
    let name = format!("{}_disk.rescue", s.id);
    hardware::rescue(ctx, state, &mut s, &id, &name)?;
    let password = create::admin_pass(ctx, f)?;
    s.admin_pass = Some(password.clone());
    let mut steps = vec![
        (TaskState::Rescuing, Step::Disks(DiskOrder::Make(vec![clone(name.clone(), &id, &image, 0)]))),
        (TaskState::Rescuing, Step::Rescue(Some(name))),
    ];
    // Only the drive has the new password, and the disks have other names now.
    if let Some(step) = guest::write_config_drive(&s) {
        steps.insert(1, (TaskState::Rescuing, Step::Host(Power::Off)));
        steps.push((TaskState::Rescuing, step));
    }
    steps.push((TaskState::Rescuing, Step::Restart { hard: true }));
    begin(ctx, state, s, "rescue", steps, Some(VmState::Rescued));
    Ok(Answer::json(200, &json!({"adminPass": password})))
}
fn unrescue(ctx: &Ctx<'_>, state: &mut State, s: Server, _: Fields<'_>) -> Reply {
    check(&s, "unrescue", &[VmState::Rescued])?;
    let disk = s.rescue.clone().into_iter().collect();
    let mut steps = vec![
        (TaskState::Unrescuing, Step::Host(Power::Off)),
        (TaskState::Unrescuing, Step::Rescue(None)),
        (TaskState::Unrescuing, Step::Disks(DiskOrder::Remove(disk))),
    ];
    steps.extend(guest::write_config_drive(&s).map(|step| (TaskState::Unrescuing, step)));
    steps.push((TaskState::Unrescuing, Step::Restart { hard: true }));
    hardware::unrescue(&s, &mut steps);
    begin(ctx, state, s, "unrescue", steps, Some(VmState::Active));
    accepted()
}

/// Its disks stay as they are in Ceph; only the host gets rid of it. (Stock copies them into an image and
/// back.)
fn shelve(ctx: &Ctx<'_>, state: &mut State, s: Server, _: Fields<'_>) -> Reply {
    check(&s, "shelve", &[VmState::Active, VmState::Stopped, VmState::Paused, VmState::Suspended])?;
    let steps = vec![
        (TaskState::Shelving, Step::Host(Power::Off)),
        (TaskState::ShelvingOffloading, Step::Host(Power::Gone)),
        (TaskState::ShelvingOffloading, Step::Leave),
    ];
    begin(ctx, state, s, "shelve", steps, Some(VmState::ShelvedOffloaded));
    accepted()
}
fn offload(_: &Ctx<'_>, _: &mut State, s: Server, _: Fields<'_>) -> Reply {
    // (Here a shelved server has left its host already.)
    check(&s, "shelveOffload", &[VmState::Shelved])?;
    accepted()
}
fn unshelve(ctx: &Ctx<'_>, state: &mut State, mut s: Server, f: Fields<'_>) -> Reply {
    check(&s, "unshelve", &[VmState::Shelved, VmState::ShelvedOffloaded])?;
    let zone = if ctx.is_from(77) { f.text("availability_zone", 1..=255)?.map(str::to_owned) } else { None };
    let need = Need { zone: zone.or_else(|| s.zone.clone()), ..Need::of(&s.size) };
    let need = create::with_group(state, need, s.group.clone().as_deref(), &s.id);
    let turn = u64::from_le_bytes(ctx.random()[..8].try_into().unwrap_or_default());
    s.host = Some(place(&state.compute, &need, turn).map_err(Fault::conflict)?);
    others::bind(state, When::from(ctx.now), &s);
    begin(
        ctx,
        state,
        s,
        "unshelve",
        vec![(TaskState::Spawning, Step::Host(Power::Running))],
        Some(VmState::Active),
    );
    accepted()
}

fn create_image(ctx: &Ctx<'_>, state: &mut State, s: Server, f: Fields<'_>) -> Reply {
    check(&s, "createImage", &[VmState::Active, VmState::Stopped, VmState::Paused, VmState::Suspended])?;
    hardware::check_snapshot(&s)?;
    let name = f.need_text("name", 1..=255)?;
    let metadata = f.get("metadata").map(|m| input::texts("metadata", m)).transpose()?.unwrap_or_default();
    let Some(disk) = root(&s) else {
        return Err(Fault::absent("images of servers that start from a volume").into());
    };
    let mut inherited = guest::image(state, &s).unwrap_or_default();
    inherited.properties.extend(metadata);
    let image = others::new_image(ctx, state, &s, disk, name, inherited)?;
    let then = Some(s.vm_state);
    begin(ctx, state, s, "createImage", vec![(TaskState::ImageUploading, Step::Image(image.clone()))], then);
    if ctx.is_from(45) {
        return Ok(Answer::json(202, &json!({"image_id": image})));
    }
    Ok(Answer::empty(202).with("location", format!("{}/images/{image}", ctx.root)))
}

/// The administrator's state holds until the next action.
fn reset_state(ctx: &Ctx<'_>, state: &mut State, mut s: Server, f: Fields<'_>) -> Reply {
    let now = When::from(ctx.now);
    s.vm_state = match f.need_text("state", 1..=255)? {
        "active" => VmState::Active,
        "error" => VmState::Error,
        other => {
            return Err(input::invalid("state", &other.into(), "It is not one of ['active', 'error']").into());
        }
    };
    if s.is_going() {
        return Err(Fault::conflict(format!("Instance {} is being deleted.", s.id)).into());
    }
    if let Some(task) = s.task.take() {
        history::end(state, &task.action, now, Some("An administrator reset the state.".into()));
    }
    s.fault = (s.vm_state == VmState::Error).then(|| ServerFault {
        code: 500,
        message: "An administrator set this state.".into(),
        at: now,
    });
    s.updated = now;
    state.compute.save(s);
    accepted()
}
