//! `POST /servers/{server_id}/action`: a table of all actions. Most are a list of steps.
//!
//! - `action_steps`: how each begins. `tasks`: how it is done. `reset`: how a task is broken off.
//! - `resize`: another size or host, and back. `local_disks`: what that does to disks.
//! - `live_resize`: a larger size without a reboot.
//! - `old_records`: the tasks that a restored cloud must not do again.

pub mod action_steps;
mod live_resize;
pub mod local_disks;
pub mod old_records;
pub mod reset;
pub mod resize;
pub mod tasks;

use self::action_steps::{begin, check, root};
use self::tasks::Steps;
use crate::common::{self, check_lock, find};
use crate::guests::{consoles, diagnostics, guest, password};
use crate::hosts::hypervisors;
use crate::hosts::scheduler::{RequestSpec, select_host};
use crate::migration::{evacuate, moves};
use crate::other_services::{self, ImageInfo};
use crate::servers::view::{self, View};
use crate::servers::{create, history};
use crate::snapshots::{self, snapshot_disks};
use crate::{hardware, pci, policy as rule};
use cloud_api::compute::actions::{
    Lock, NoArguments, Reboot, RebootType, Rebuild, RebuildResponse, RebuiltServer, Rescue, RescueResponse,
    SecurityGroupChange, Unshelve,
};
use cloud_api::compute::fields::DiskConfig;
use cloud_api::compute::migrations::MigrateLive;
use cloud_api::{Accepted, Json, Minor, Success, is_offered};
use cloud_proxies::addresses;
use cloud_route::Act;
use cloud_state::compute::{DiskJob, MemoryKey, NewDisk, Plug, Server, Step, TaskState, VmState};
use cloud_state::rights::Rule;
use cloud_state::service::Signature;
use cloud_state::table::Row;
use cloud_state::{Ctx, Halt, Reply, State, Timestamp, ToChange};
use data_encoding::HEXLOWER;
use host_state::Power;
use host_state::source::Credential;
use http_core::{Fault, Fields};
use levels::CloudLevel;

const GIB: u64 = 1 << 30;

struct Action {
    name: &'static str,
    rule: Rule,
    when_locked: WhenLocked,
    is_offered: fn(Minor) -> bool,
    run: fn(&Ctx<'_>, &mut State, Server, Json) -> Reply,
    signature: fn(Minor) -> Signature,
}

/// What a user's action on a locked server meets.
#[derive(PartialEq)]
enum WhenLocked {
    Refused,
    Allowed,
}

/// `action!("name", rule::NAME, WhenLocked, handler where ..6)`. Without `where` all microversions have it.
macro_rules! action {
    ($name:literal, $rule:expr, $when_locked:ident, $handler:path $(where $versions:pat)?) => {
        Action {
            name: $name,
            rule: $rule,
            when_locked: WhenLocked::$when_locked,
            is_offered: |_minor| is_offered!(_minor $(, $versions)?),
            run: |ctx, state, server, arguments| {
                Act($handler).run(ctx, state, server, ($name, arguments), crate::input::refusal)
            },
            signature: |minor| Act($handler).signature($name, minor),
        }
    };
}

const ACTIONS: &[Action] = &[
    action!("os-start", rule::SERVERS_START, Refused, start),
    action!("os-stop", rule::SERVERS_STOP, Refused, stop),
    action!("reboot", rule::SERVERS_REBOOT, Refused, reboot),
    action!("pause", rule::PAUSE_SERVER_PAUSE, Refused, pause),
    action!("unpause", rule::PAUSE_SERVER_UNPAUSE, Refused, unpause),
    action!("suspend", rule::SUSPEND_SERVER_SUSPEND, Refused, suspend),
    action!("resume", rule::SUSPEND_SERVER_RESUME, Refused, resume),
    action!("lock", rule::LOCK_SERVER_LOCK, Allowed, lock),
    action!("unlock", rule::LOCK_SERVER_UNLOCK, Allowed, unlock),
    action!("rebuild", rule::SERVERS_REBUILD, Refused, rebuild),
    action!("resize", rule::SERVERS_RESIZE, Refused, resize::resize),
    action!("confirmResize", rule::SERVERS_CONFIRM_RESIZE, Refused, resize::confirm),
    action!("revertResize", rule::SERVERS_REVERT_RESIZE, Refused, resize::revert),
    action!("migrate", rule::MIGRATE_SERVER_MIGRATE, Refused, resize::migrate),
    action!("os-migrateLive", rule::MIGRATE_SERVER_MIGRATE_LIVE, Refused, migrate_live),
    action!("evacuate", rule::EVACUATE, Allowed, evacuate::evacuate),
    action!("rescue", rule::RESCUE, Refused, rescue),
    action!("unrescue", rule::UNRESCUE, Refused, unrescue),
    action!("shelve", rule::SHELVE_SHELVE, Refused, shelve),
    action!("shelveOffload", rule::SHELVE_SHELVE_OFFLOAD, Refused, offload),
    action!("unshelve", rule::SHELVE_UNSHELVE, Refused, unshelve),
    action!("createImage", rule::SERVERS_CREATE_IMAGE, Allowed, snapshots::create_image),
    action!("createBackup", rule::CREATE_BACKUP, Allowed, snapshots::create_backup),
    action!("changePassword", rule::ADMIN_PASSWORD, Refused, password::change),
    action!("trigger_crash_dump", rule::SERVERS_TRIGGER_CRASH_DUMP, Refused, diagnostics::crash_dump where 17..),
    action!("addSecurityGroup", rule::SECURITY_GROUPS_ADD, Allowed, add_group),
    action!("removeSecurityGroup", rule::SECURITY_GROUPS_REMOVE, Allowed, remove_group),
    action!("addFloatingIp", rule::FLOATING_IPS_ADD, Allowed, addresses::add_floating where ..44),
    action!("removeFloatingIp", rule::FLOATING_IPS_REMOVE, Allowed, addresses::remove_floating where ..44),
    action!("addFixedIp", rule::MULTINIC_ADD, Refused, addresses::add_fixed where ..44),
    action!("removeFixedIp", rule::MULTINIC_REMOVE, Refused, addresses::remove_fixed where ..44),
    action!("forceDelete", rule::DEFERRED_DELETE_FORCE, Refused, crate::servers::force_delete),
    action!("restore", rule::DEFERRED_DELETE_RESTORE, Refused, crate::servers::restore),
    action!("os-resetState", rule::ADMIN_ACTIONS_RESET_STATE, Allowed, reset::reset_state),
    action!("os-getConsoleOutput", rule::CONSOLE_OUTPUT, Allowed, consoles::output),
    action!("os-getVNCConsole", rule::REMOTE_CONSOLES, Allowed, consoles::vnc where ..6),
    action!("os-getSerialConsole", rule::REMOTE_CONSOLES, Allowed, consoles::serial where ..6),
];
/// Stock has these, too. To take them and do nothing would be a promise that is broken.
const ABSENT: &[&str] = &["resetNetwork", "injectNetworkInfo", "os-getSPICEConsole", "os-getRDPConsole"];
/// The actions that may set a guest running. Its writes would prevent the rollback of a volume that settles.
const MAY_START_GUEST: &[&str] = &[
    "os-start",
    "reboot",
    "unpause",
    "resume",
    "rebuild",
    "resize",
    "revertResize",
    "migrate",
    "evacuate",
    "rescue",
    "unrescue",
    "unshelve",
    "restore",
];

/// Those of the actions that this microversion has.
pub fn signatures(minor: Minor) -> Vec<Signature> {
    ACTIONS
        .iter()
        .filter(|action| (action.is_offered)(minor))
        .map(|action| (action.signature)(minor))
        .collect()
}

/// `POST /servers/{server_id}/action`.
pub fn act(ctx: &Ctx<'_>, state: &mut State) -> Reply {
    let s = find(ctx, state)?;
    let mut fields = Fields::whole(ctx.request)?.into_iter();
    let (Some((name, arguments)), None) = (fields.next(), fields.next()) else {
        return Err(Fault::bad_request("There is no such action").into());
    };
    let Some(action) = ACTIONS.iter().find(|a| a.name == name && (a.is_offered)(ctx.minor())) else {
        return Err(match ABSENT.contains(&name.as_str()) {
            true => Fault::absent(&format!("the action {name}")),
            false => Fault::bad_request(format!("There is no such action: {name}")),
        }
        .into());
    };

    let s = s.to_change(ctx, action.rule)?;
    if action.when_locked == WhenLocked::Refused {
        check_lock(ctx, &s)?;
    }
    if MAY_START_GUEST.contains(&action.name) {
        other_services::check_volumes_settled(state, &s)?;
    }

    (action.run)(ctx, state, s, arguments)
}

fn start(ctx: &Ctx<'_>, state: &mut State, s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    check(&s, "start", &[VmState::Stopped])?;
    begin(
        ctx,
        state,
        s,
        "start",
        vec![(TaskState::PoweringOn, Step::Host(Power::Running))],
        Some(VmState::Active),
    );
    Ok(Accepted::EMPTY)
}

fn stop(ctx: &Ctx<'_>, state: &mut State, s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    check(&s, "stop", &[VmState::Active, VmState::Error])?;
    begin(
        ctx,
        state,
        s,
        "stop",
        vec![(TaskState::PoweringOff, Step::Host(Power::Off))],
        Some(VmState::Stopped),
    );
    Ok(Accepted::EMPTY)
}

fn reboot(ctx: &Ctx<'_>, state: &mut State, s: Server, args: Reboot) -> Result<Accepted, Halt> {
    let hard = args.kind == RebootType::Hard;
    let states: &[VmState] = match hard {
        true => &[VmState::Active, VmState::Stopped, VmState::Paused, VmState::Suspended, VmState::Error],
        false => &[VmState::Active],
    };
    check(&s, "reboot", states)?;

    let task_state = if hard { TaskState::RebootingHard } else { TaskState::Rebooting };
    begin(ctx, state, s, "reboot", vec![(task_state, Step::Restart { hard })], Some(VmState::Active));
    Ok(Accepted::EMPTY)
}

fn pause(ctx: &Ctx<'_>, state: &mut State, s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    check(&s, "pause", &[VmState::Active])?;
    begin(
        ctx,
        state,
        s,
        "pause",
        vec![(TaskState::Pausing, Step::Host(Power::Paused))],
        Some(VmState::Paused),
    );
    Ok(Accepted::EMPTY)
}

fn unpause(ctx: &Ctx<'_>, state: &mut State, s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    check(&s, "unpause", &[VmState::Paused])?;
    begin(
        ctx,
        state,
        s,
        "unpause",
        vec![(TaskState::Unpausing, Step::Host(Power::Running))],
        Some(VmState::Active),
    );
    Ok(Accepted::EMPTY)
}

/// The host saves the guest's memory. Hosts of format level 1 cannot, so there the guest is only paused.
fn suspend(ctx: &Ctx<'_>, state: &mut State, s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    check(&s, "suspend", &[VmState::Active])?;
    pci::moves::check_suspension(&s)?;
    let saves = state.level() >= CloudLevel::V2;

    // A guest that has not started since its last suspension would be left with that old memory.
    if saves && !matches!(s.power, Power::Running | Power::Paused) {
        return Err(Fault::conflict(format!("Instance {} is not running.", s.id)).into());
    }

    let is_moving = s.volumes().try_for_each(|volume| other_services::check_not_moving(state, volume));
    is_moving.map_err(|fault| Fault::conflict(fault.message))?;

    // After a reset of its state the host may still be saving, with the key that it has.
    if state.level() >= MemoryKey::SINCE && !s.desired.is_suspended {
        let secret = Credential(HEXLOWER.encode(&ctx.random()));
        state.compute.memory_keys.put(MemoryKey { server: s.id.clone(), secret });
    }

    let step = if saves { Step::Save } else { Step::Host(Power::Paused) };
    begin(ctx, state, s, "suspend", vec![(TaskState::Suspending, step)], Some(VmState::Suspended));
    Ok(Accepted::EMPTY)
}

fn resume(ctx: &Ctx<'_>, state: &mut State, s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    // It also ends a suspension that has failed, or whose state was reset.
    check(&s, "resume", &[if s.desired.is_suspended { s.vm_state } else { VmState::Suspended }])?;

    let steps =
        s.desired.is_suspended.then_some(Step::Restore).into_iter().chain([Step::Host(Power::Running)]);
    begin(
        ctx,
        state,
        s,
        "resume",
        steps.map(|step| (TaskState::Resuming, step)).collect(),
        Some(VmState::Active),
    );
    Ok(Accepted::EMPTY)
}

fn add_group(
    ctx: &Ctx<'_>,
    state: &mut State,
    s: Server,
    args: SecurityGroupChange,
) -> Result<Accepted, Halt> {
    other_services::set_group(ctx, state, &s, &args.name, true)?;
    Ok(Accepted::EMPTY)
}

fn remove_group(
    ctx: &Ctx<'_>,
    state: &mut State,
    s: Server,
    args: SecurityGroupChange,
) -> Result<Accepted, Halt> {
    other_services::set_group(ctx, state, &s, &args.name, false)?;
    Ok(Accepted::EMPTY)
}

fn lock(ctx: &Ctx<'_>, state: &mut State, mut s: Server, args: Lock) -> Result<Accepted, Halt> {
    let is_admin = ctx.caller().is_admin();
    let reason = args.locked_reason.or_else(|| s.locked_reason.clone());
    if s.locked && !is_admin && (s.locked_by_admin || reason == s.locked_reason) {
        return Ok(Accepted::EMPTY);
    }

    s.locked = true;
    s.locked_by_admin = is_admin;
    s.locked_reason = reason;
    s.updated = Timestamp::from(ctx.now);
    history::note(ctx, state, &s, "lock");
    state.compute.save(s);
    Ok(Accepted::EMPTY)
}

fn unlock(ctx: &Ctx<'_>, state: &mut State, mut s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    if s.locked_by_admin {
        rule::UNLOCK_OVERRIDE.check(ctx)?;
    }

    s.locked = false;
    s.locked_by_admin = false;
    s.locked_reason = None;
    s.updated = Timestamp::from(ctx.now);
    history::note(ctx, state, &s, "unlock");
    state.compute.save(s);
    Ok(Accepted::EMPTY)
}

/// A clone of an image, as large as the flavor says.
fn clone(name: String, from: &str, image: &ImageInfo, gib: u64) -> NewDisk {
    NewDisk {
        name,
        from: Some(from.to_owned()),
        bytes: (gib * GIB).max(image.bytes),
        anew: true,
        ..NewDisk::default()
    }
}

/// The steps of a rebuild that write an image to the root disk. Before 2.93 a volume stays as it is.
fn write_root(
    ctx: &Ctx<'_>,
    state: &State,
    s: &Server,
    id: &str,
    image: &ImageInfo,
) -> Result<Vec<Step>, Fault> {
    if let Some(name) = root(s) {
        return Ok(vec![Step::Disks(DiskJob::Make(vec![clone(name, id, image, s.size.disk_gib)]))]);
    }

    let volume = s.volumes().next().unwrap_or_default();
    if ctx.is_from(93) {
        state.check_level(CloudLevel::V2, "a rebuild of a server's root volume")?;
        return Ok(vec![
            Step::Reimage(other_services::check_reimage(ctx, state, volume, id)?),
            Step::Volumes,
        ]);
    }

    if other_services::volume_image(state, volume).get("image_id").is_none_or(|first| first != id) {
        let message =
            "Unable to rebuild with a different image for a volume-backed server. It needs version 2.93.";
        return Err(Fault::bad_request(message));
    }

    Ok(Vec::new())
}

/// The first disk begins anew as an image, and the fields that come along take the place of the old ones.
fn rebuild(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut s: Server,
    args: Rebuild,
) -> Result<Accepted<RebuildResponse>, Halt> {
    check(&s, "rebuild", &[VmState::Active, VmState::Stopped, VmState::Error])?;
    create::check_certificates(&args.trusted_image_certificates)?;
    create::check_no_files(&args.personality)?;

    let id = args.image;
    let image = other_services::image(ctx, state, &id)?;
    create::check_image(&s.size, &image, root(&s).is_some())?;

    let writes = write_root(ctx, state, &s, &id, &image)?;
    let is_written = !writes.is_empty();
    if is_written {
        snapshot_disks::check_rebuild(state, &s)?;
    }

    let was_off = s.vm_state == VmState::Stopped;
    if let Some(metadata) = args.metadata {
        create::check_metadata(ctx, state, &metadata)?;
        s.metadata = metadata;
    }

    if let Some(name) = args.key_name {
        s.key = name.map(|name| create::key(ctx, state, &name)).transpose()?;
    }

    s.name = args.name.unwrap_or(s.name);
    s.access_v4 = args.access_v4.unwrap_or(s.access_v4);
    s.access_v6 = args.access_v6.unwrap_or(s.access_v6);
    s.user_data = args.user_data.unwrap_or(s.user_data).filter(|data| !data.is_empty());
    if let Some(hostname) = args.hostname {
        s.hostname = hostname;
        other_services::name_ports(ctx, state, &s);
    }

    s.description = args.description.unwrap_or(s.description);
    s.auto_disk = args.disk_config.map_or(s.auto_disk, |config| config == DiskConfig::Auto);
    s.admin_pass = Some(args.admin_pass.unwrap_or_else(|| create::password(ctx)));
    s.image = root(&s).map(|_| id.clone());

    if is_written {
        guest::begin(state, &s);
        let properties = other_services::image_properties(state, &id).unwrap_or_default().properties;
        s.config_drive |= guest::needs_config_drive(properties.get(guest::CONFIG_DRIVE));
    }

    guest::add_config_drive(state, &mut s);
    let mut steps: Steps = vec![(TaskState::Rebuilding, Step::Host(Power::Off))];
    steps.extend(writes.into_iter().map(|step| (TaskState::RebuildBlockDeviceMapping, step)));

    // (It tells the guest its new name, keys and data.)
    steps.extend(guest::write_config_drive(&s).map(|step| (TaskState::RebuildBlockDeviceMapping, step)));
    let then = if was_off { VmState::Stopped } else { VmState::Active };
    if !was_off {
        steps.push((TaskState::RebuildSpawning, Step::Restart { hard: true }));
    }

    if is_written {
        hardware::rebuild(ctx, state, &mut s, &id, &mut steps)?;
    }

    begin(ctx, state, s, "rebuild", steps, Some(then));
    let s = find(ctx, state)?;
    let server = RebuiltServer {
        server: view::server(ctx, state, s, View::Rebuild),
        admin_pass: s.admin_pass.clone(),
        key_name: s.key.as_ref().map(|key| key.name.clone()),
        user_data: s.user_data.clone(),
    };
    Ok(Accepted::new(RebuildResponse { server }).at(common::url(ctx, "servers", &s.id)))
}

fn migrate_live(ctx: &Ctx<'_>, state: &mut State, s: Server, args: MigrateLive) -> Result<Accepted, Halt> {
    state.check_level(CloudLevel::V2, "live migration")?;
    if s.task.is_some() {
        let task = s.task_state().map_or("late", TaskState::word);
        let message = format!("Cannot 'os-migrateLive' instance {} while it is in task_state {task}", s.id);
        return Err(Fault::conflict(message).into());
    }
    check(&s, "os-migrateLive", &[VmState::Active, VmState::Paused])?;
    pci::moves::check_live(&s).map_err(Fault::bad_request)?;

    // A reset of the state may have called it active.
    if !matches!(s.desired.power, Power::Running | Power::Paused) || s.desired.is_suspended {
        return Err(Fault::conflict(format!("Instance {} is not running.", s.id)).into());
    }
    if args.force && args.host.is_none() {
        return Err(Fault::bad_request("Can't force to a non-provided destination").into());
    }
    let mut need = moves::elsewhere(state, &s, resize::known_host(state, args.host)?);

    // Before 2.30, to name a host is to force it.
    if need.host.is_some() && (args.force || !ctx.is_from(30)) {
        (need.zone, need.group, need.specs) = Default::default();
    }

    let target = match args.block_migration {
        true => Err("Block migration can not be used with shared storage.".to_owned()),
        false => moves::live_target(ctx, state, &s, need),
    };
    match target {
        Err(why) if !ctx.is_from(34) => return Err(Fault::bad_request(why).into()),
        target => moves::begin_live(ctx, state, s, target),
    }

    Ok(Accepted::EMPTY)
}

fn rescue(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut s: Server,
    args: Rescue,
) -> Result<Success<RescueResponse>, Halt> {
    check(&s, "rescue", &[VmState::Active, VmState::Stopped, VmState::Error])?;
    let image = match s.disks.first().and_then(|disk| disk.volume()) {
        None => args.image.or_else(|| s.image.clone()),
        // At format level 1 no record would tell a deletion of the rescue disk.
        Some(volume) if ctx.is_from(87) && state.level() >= levels::CloudLevel::V2 => {
            let image = args.image.or_else(|| other_services::volume_image(state, volume).remove("image_id"));
            Some(image.ok_or_else(|| Fault::bad_request("Unable to find an image to use for the rescue."))?)
        }
        Some(_) => None,
    };

    let Some(id) = image else {
        return Err(Fault::bad_request(format!("Cannot rescue a volume-backed instance {}", s.id)).into());
    };

    // A rescued guest's disks are named in their order, so one that goes would rename those behind it.
    if let Some(disk) = s.disks.iter().find(|disk| matches!(disk.plug, Plug::Leaving(_))) {
        let why = format!("Volume {} is being detached. Wait for that, or stop the server first.", disk.id);
        return Err(Fault::conflict(why).into());
    }

    let image = other_services::image(ctx, state, &id)?;
    let name = format!("{}_disk.rescue", s.id);
    hardware::rescue(ctx, state, &mut s, &id, &name)?;

    let admin_pass = args.admin_pass.unwrap_or_else(|| create::password(ctx));
    s.admin_pass = Some(admin_pass.clone());
    let mut steps = vec![
        (TaskState::Rescuing, Step::Disks(DiskJob::Make(vec![clone(name.clone(), &id, &image, 0)]))),
        (TaskState::Rescuing, Step::Rescue(Some(name))),
    ];

    // Only the drive has the new password, and the disks have other names now.
    if let Some(step) = guest::write_config_drive(&s) {
        steps.insert(1, (TaskState::Rescuing, Step::Host(Power::Off)));
        steps.push((TaskState::Rescuing, step));
    }

    steps.push((TaskState::Rescuing, Step::Restart { hard: true }));
    begin(ctx, state, s, "rescue", steps, Some(VmState::Rescued));
    Ok(Success::new(RescueResponse { admin_pass }))
}

/// [`tasks::begin`] adds the steps that end the rescue.
fn unrescue(ctx: &Ctx<'_>, state: &mut State, s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    // A reset of the state leaves the guest on its rescue disk.
    check(&s, "unrescue", &[if s.rescue.is_some() { s.vm_state } else { VmState::Rescued }])?;
    let steps = vec![(TaskState::Unrescuing, Step::Restart { hard: true })];
    begin(ctx, state, s, "unrescue", steps, Some(VmState::Active));
    Ok(Accepted::EMPTY)
}

/// The host gets rid of it. Its disks stay in Ceph, so it comes back without its image, and at once.
fn shelve(ctx: &Ctx<'_>, state: &mut State, s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    check(&s, "shelve", &[VmState::Active, VmState::Stopped, VmState::Paused, VmState::Suspended])?;
    pci::moves::check_leaving(&s).map_err(Fault::conflict)?;

    let mut steps = vec![(TaskState::Shelving, Step::Host(Power::Off))];
    steps.extend(
        snapshots::shelved_image(ctx, state, &s)?.map(|step| (TaskState::ShelvingImageUploading, step)),
    );
    steps.extend([Step::Host(Power::Gone), Step::Leave].map(|step| (TaskState::ShelvingOffloading, step)));
    begin(ctx, state, s, "shelve", steps, Some(VmState::ShelvedOffloaded));
    Ok(Accepted::EMPTY)
}

fn offload(_: &Ctx<'_>, _: &mut State, s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    // (Here a shelved server has left its host already.)
    check(&s, "shelveOffload", &[VmState::Shelved])?;
    Ok(Accepted::EMPTY)
}

fn unshelve(ctx: &Ctx<'_>, state: &mut State, mut s: Server, args: Unshelve) -> Result<Accepted, Halt> {
    // After a reset of its state, too, this is the only way back to a host.
    if s.host.is_none() && !s.disks.is_empty() {
        s.vm_state = VmState::ShelvedOffloaded;
    }

    check(&s, "unshelve", &[VmState::Shelved, VmState::ShelvedOffloaded])?;
    if let Some(host) = &args.host {
        create::check_destination(ctx, state, host, rule::UNSHELVE_TO_HOST)?;
    }

    match args.availability_zone {
        Some(Some(zone)) if !hypervisors::has_zone(&state.compute, &zone) => {
            return Err(Fault::bad_request("The requested availability zone is not available").into());
        }
        Some(Some(zone)) => s.zone = Some(zone),
        Some(None) if ctx.is_from(91) => s.zone = None,
        Some(None) | None => {}
    }

    let need = RequestSpec { zone: s.zone.clone(), host: args.host, ..RequestSpec::of(&s.size) };
    let need = create::completed(state, need, &s);
    let turn = ctx.random_u64();
    s.host = Some(select_host(&state.compute, &need, turn).map_err(Fault::conflict)?);
    other_services::delete_shelved_image(state, Timestamp::from(ctx.now), &s);
    other_services::bind(state, Timestamp::from(ctx.now), &s);

    begin(
        ctx,
        state,
        s,
        "unshelve",
        vec![(TaskState::Spawning, Step::Host(Power::Running))],
        Some(VmState::Active),
    );
    Ok(Accepted::EMPTY)
}
