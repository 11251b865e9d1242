//! Resize and cold migration, with their confirmation and revert.
//!
//! Invariant: a revert rolls back only a disk that must shrink, and only to the snapshot of the last resize.

use super::action_steps::{begin, check, root};
use super::tasks::Steps;
use super::{live_resize, local_disks};
use crate::guests::guest;
use crate::hosts::scheduler::{RequestSpec, select_host};
use crate::migration::{migrations, moves};
use crate::other_services::ImageInfo;
use crate::resources::quotas;
use crate::servers::create;
use crate::snapshots::snapshot_disks;
use crate::{hardware, pci};
use cloud_api::compute::actions::{Migrate, NoArguments, Resize};
use cloud_api::compute::fields::DiskConfig;
use cloud_api::{Accepted, NoContent};
use cloud_state::compute::{DiskJob, MigrationKind, Server, Size, Step, TaskState, VmState};
use cloud_state::{Ctx, Halt, State, Timestamp};
use host_state::Power;
use http_core::Fault;

/// The last step of a move: the new host has the server as the old one had it.
fn arrival(was_off: bool) -> Step {
    if was_off { Step::Host(Power::Off) } else { Step::Restart { hard: true } }
}

/// Steps from the size `old` to the server's own, to another host, or both. The old ones stay possible
/// until somebody confirms.
fn move_to(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut s: Server,
    old: Size,
    kind: MigrationKind,
    need: RequestSpec,
) -> Result<(), Halt> {
    let turn = ctx.random_u64();
    let need = create::completed(state, need, &s);
    let host = select_host(&state.compute, &need, turn).map_err(Fault::bad_request)?;
    let by = migrations::initiator(ctx);
    migrations::record(state, &s, kind, Some(host.clone()), ctx.new_uuid(), by, Timestamp::from(ctx.now));

    let new = s.size.clone();
    let was_off = s.vm_state == VmState::Stopped;
    let mut steps: Steps = vec![(TaskState::ResizePrep, Step::Host(Power::Off))];
    s.next_host = Some(host).filter(|host| s.host.as_ref() != Some(host));
    if s.next_host.is_some() {
        steps.push((TaskState::ResizeMigrating, Step::Host(Power::Gone)));
        steps.push((TaskState::ResizeMigrated, Step::Move));
    }

    let blanks = local_disks::fit_blank_disks(state, &mut s, &old, &new)?;
    snapshot_disks::forget_blank_disks(state, &s, &blanks);
    s.old_size = Some(old);

    // `Grow` may run twice, so it keeps a snapshot that it finds. That must not be an earlier move's.
    let grow = |(name, bytes): (String, u64)| {
        [DiskJob::Forget { name: name.clone() }, DiskJob::Grow { name, bytes }]
    };
    let jobs = local_disks::snapshotted(&s).into_iter().flat_map(grow).chain(blanks);
    steps.extend(jobs.map(|job| (TaskState::ResizeMigrated, Step::Disks(job))));
    steps.push((TaskState::ResizeFinish, arrival(was_off)));

    let action = if kind == MigrationKind::Resize { "resize" } else { "migrate" };
    begin(ctx, state, s, action, steps, Some(VmState::Resized));
    Ok(())
}

/// Refuses a size that is too small for the server's disks or its image.
fn check_size(state: &State, s: &Server, size: &Size) -> Result<(), Fault> {
    let has_root = root(s).is_some();
    if has_root && size.disk_gib < s.size.disk_gib
        || local_disks::has_ephemeral(s) && size.ephemeral_gib < s.size.ephemeral_gib
    {
        return Err(Fault::bad_request("Resize error: Unable to resize disk down."));
    }

    // As in Nova, the image of a root volume does not count here.
    let Some(image) = guest::image(state, s).filter(|_| has_root) else { return Ok(()) };
    let image = ImageInfo { min_disk_gib: image.min_disk_gib, min_ram_mib: image.min_ram_mib, bytes: 0 };
    create::check_image(size, &image, true)
}

/// The action `resize`.
pub fn resize(ctx: &Ctx<'_>, state: &mut State, mut s: Server, args: Resize) -> Result<Accepted, Halt> {
    check(&s, "resize", &[VmState::Active, VmState::Stopped])?;
    let size = create::size_of(ctx, state, &args.flavor)?;
    if size.flavor == s.size.flavor {
        return Err(Fault::bad_request("When resizing, instances must change flavor!").into());
    }

    check_size(state, &s, &size)?;
    let more = |new: u64, old: u64| new.saturating_sub(old);
    let wants = [
        ("cores", more(size.vcpus.into(), s.size.vcpus.into())),
        ("ram", more(size.ram_mib, s.size.ram_mib)),
    ];
    let wants: Vec<(&str, u64)> = wants.into_iter().filter(|(_, n)| *n > 0).collect();
    quotas::check(state, &s.project, &s.user, &wants)?;

    s.auto_disk = args.disk_config.map_or(s.auto_disk, |config| config == DiskConfig::Auto);
    if live_resize::is_expected(&s, &size) {
        live_resize::resize(ctx, state, s, size)?;
        return Ok(Accepted::EMPTY);
    }

    let host = s.host.clone().filter(|_| pci::moves::keeps_storage(&s, &size));
    let need = RequestSpec { zone: s.zone.clone(), host, ..RequestSpec::of(&size) };
    let old = std::mem::replace(&mut s.size, size);
    hardware::resize(state, &mut s)?;
    move_to(ctx, state, s, old, MigrationKind::Resize, need)?;
    Ok(Accepted::EMPTY)
}

/// The action `migrate`.
pub fn migrate(ctx: &Ctx<'_>, state: &mut State, mut s: Server, args: Migrate) -> Result<Accepted, Halt> {
    check(&s, "migrate", &[VmState::Active, VmState::Stopped])?;
    pci::moves::check_leaving(&s).map_err(Fault::conflict)?;
    let need = moves::elsewhere(state, &s, known_host(state, args.host)?);
    s.hardware.before_resize = None;
    let old = s.size.clone();
    move_to(ctx, state, s, old, MigrationKind::Cold, need)?;
    Ok(Accepted::EMPTY)
}

/// Refuses the name of a host that is not there.
pub fn known_host(state: &State, host: Option<String>) -> Result<Option<String>, Fault> {
    match host {
        Some(host) if state.compute.hosts.get(&host).is_none() => {
            Err(Fault::bad_request(format!("Compute host {host} could not be found.")))
        }
        host => Ok(host),
    }
}

/// Gives up the option to revert to the old size and host. Returns the steps that remove the snapshots.
pub fn commit(s: &mut Server) -> Vec<Step> {
    let snapshotted = local_disks::snapshotted(s);
    (s.old_size, s.next_host, s.hardware.before_resize) = (None, None, None);
    s.hardware.is_resized_live = false;
    snapshotted.into_iter().map(|(name, _)| Step::Disks(DiskJob::Forget { name })).collect()
}

/// The action `confirmResize`.
pub fn confirm(ctx: &Ctx<'_>, state: &mut State, mut s: Server, _: NoArguments) -> Result<NoContent, Halt> {
    check(&s, "confirmResize", &[VmState::Resized])?;
    migrations::conclude(state, &s.id, Timestamp::from(ctx.now), true);
    let steps = commit(&mut s).into_iter().map(|step| (TaskState::Hidden, step)).collect();
    let then = if s.desired.power == Power::Off { VmState::Stopped } else { VmState::Active };
    begin(ctx, state, s, "confirmResize", steps, Some(then));
    Ok(NoContent::EMPTY)
}

/// The action `revertResize`.
pub fn revert(ctx: &Ctx<'_>, state: &mut State, mut s: Server, _: NoArguments) -> Result<Accepted, Halt> {
    check(&s, "revertResize", &[VmState::Resized])?;
    migrations::conclude(state, &s.id, Timestamp::from(ctx.now), false);
    let was_off = s.desired.power == Power::Off;
    let mut steps = vec![Step::Host(Power::Off)];
    if s.next_host.is_some() {
        steps.extend([Step::Host(Power::Gone), Step::Move]);
    }

    for (name, _) in local_disks::snapshotted(&s) {
        let job = if local_disks::has_grown(&s, &name) {
            DiskJob::GoBack { name, not_before: Timestamp::default() }
        } else {
            DiskJob::Forget { name }
        };
        steps.push(Step::Disks(job));
    }
    if let Some(old) = s.old_size.clone() {
        let new = s.size.clone();
        steps.extend(local_disks::fit_blank_disks(state, &mut s, &new, &old)?.into_iter().map(Step::Disks));
        steps.push(Step::Size(old));
    }

    steps.push(arrival(was_off));
    let steps = steps.into_iter().map(|step| (TaskState::ResizeReverting, step)).collect();
    let then = if was_off { VmState::Stopped } else { VmState::Active };
    begin(ctx, state, s, "revertResize", steps, Some(then));
    Ok(Accepted::EMPTY)
}
