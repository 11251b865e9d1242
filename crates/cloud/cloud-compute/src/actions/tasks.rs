//! The transition of a server from one state to another: a [`Task`] is begun, its steps end one by one, and
//! the last one ends it.
//!
//! Each step has one owner, who says that it has ended: the host (`agents.rs`), or whoever runs jobs
//! ([`jobs`], [`finished`]). A step that takes too long, or fails, shows: the server is in error, or the
//! action has failed. It goes on all the same, so that nothing is stuck when a host comes back. A newer task
//! takes the place of an older one, but first does what a reset of the state has left to do (`reset.rs`).

use super::local_disks;
use crate::guests::open_disks::unshared_disks;
use crate::guests::{boot_check, guest, start_order, unchecked};
use crate::hosts::{agents, reserved_volumes};
use crate::migration::migrations;
use crate::servers::{formats, history};
use crate::snapshots::{frozen_images, guest_state, snapshot_disks};
use crate::{hardware, other_services};
use cloud_state::compute::{
    ConsolesBy, DesiredState, DiskJob, Imported, Leftover, LeftoversBy, NewDisk, Plug, Server, ServerFault,
    ServersBy, Source, Step, Task, TaskState, VmState,
};
use cloud_state::feed::Changes;
use cloud_state::holders::{self, Action};
use cloud_state::image::Image;
use cloud_state::jobs::{Job, JobOutcome, JobSpec, JobUpdate};
use cloud_state::vault::mac;
use cloud_state::volume::{Origin, Volume};
use cloud_state::{Owned, State, Timestamp, uuid_of};
use host_state::Power;
use host_state::metadata::ConfigDrive;
use types::Utime;

/// The steps of a task, each with Nova's `task_state` for it.
pub type Steps = Vec<(TaskState, Step)>;

/// Stands before a server's id in the key of its job.
pub const JOB_PREFIX: &str = "server/";

/// After so many tries in vain the host's last error is shown as an error.
pub const TRIES: u32 = 5;

/// The step that ends when nobody has a server's disks open.
pub const AWAIT_DISKS: Step = Step::Disks(DiskJob::AwaitClosed { images: Vec::new(), is_reported: false });

/// Begins a task for a server, and stores both. `then` is the server's state at its end; without one it is
/// what the host reports.
pub fn begin(
    state: &mut State,
    mut server: Server,
    now: Timestamp,
    mut steps: Steps,
    then: Option<VmState>,
    action: String,
) {
    // A server has one task. The new one replaces the old, but inherits the steps of a cleanup.
    let mut preparations = Vec::new();
    match server.task.take() {
        Some(old) if old.is_cleanup() => preparations.extend(old.steps.into_iter().map(|(_, step)| step)),
        Some(old) => history::end(state, &old.action, now, Some("Something else was asked for.".into())),
        None => {}
    }

    if then != Some(VmState::Deleted) {
        preparations.extend(before_imported_boot(state, &server, &steps));
        preparations.extend(end_of_rescue(&server, &steps, then));
        boot_check::insert(state, &server, &mut steps);

        // Meanwhile clients see the task state of the action that they asked for.
        let task_state = steps.first().map_or(TaskState::Hidden, |(task_state, _)| *task_state);
        steps.splice(..0, preparations.into_iter().map(|step| (task_state, step)));
    }

    server.task = Some(Task { steps, then, since: now, action, last_error: None, late: false });
    server.updated = now;

    // A deletion may end within this change. Until the server is stored as going, it holds its volumes.
    if server.is_going() {
        state.compute.save(server.duplicate());
    }
    enter(state, server, now);
}

/// Until an import is committed its source can start the guest at any time, and
/// RBD's lock does not stop two writers.
fn before_imported_boot(state: &State, s: &Server, steps: &[(TaskState, Step)]) -> Option<Step> {
    let boots = |step: &Step| {
        matches!(step, Step::Host(Power::Running | Power::Paused) | Step::Restart { .. } | Step::Restore)
    };
    let is_needed = matches!(s.power, Power::Off | Power::Gone)
        && matches!(s.desired.power, Power::Off | Power::Gone)
        && steps.first().is_some_and(|(_, step)| *step != AWAIT_DISKS)
        && steps.iter().any(|(_, step)| boots(step))
        && state.compute.imported.get(&Imported::key_of("server", &s.id)).is_some();
    is_needed.then_some(AWAIT_DISKS)
}

/// The steps that take a server off its rescue disk, if a task stops or boots its guest. Else the guest's
/// owner would write to that disk, and the next rescue would replace it.
fn end_of_rescue(s: &Server, steps: &Steps, then: Option<VmState>) -> Vec<Step> {
    let is_off = [s.power, s.desired.power].iter().any(|power| matches!(power, Power::Off | Power::Gone));
    let boots = is_off && matches!(steps.first(), Some((_, Step::Host(_))));
    let stops =
        |(_, step): &(_, Step)| matches!(step, Step::Restart { .. } | Step::Host(Power::Off | Power::Gone));
    let stays = s.vm_state == VmState::Rescued && then == Some(VmState::Rescued);
    let Some(disk) = s.rescue.clone().filter(|_| !stays && (boots || steps.iter().any(stops))) else {
        return Vec::new();
    };

    let mut steps = vec![Step::Host(Power::Off)];
    steps.extend(hardware::unrescue(s));
    steps.extend([Step::Rescue(None), Step::Disks(DiskJob::Remove(vec![disk]))]);
    steps.extend(guest::write_config_drive(s));
    steps
}

/// Does the steps that only change records, up to the first that must be waited for, and stores the server.
fn enter(state: &mut State, mut server: Server, now: Timestamp) {
    loop {
        let Some(step) = server.step().cloned() else { return finish(state, server, now) };

        match step {
            // The guest may still run. It must lose its disks before another server can get them.
            Step::Host(Power::Gone) if server.host.is_none() && is_left_over(state, &server) => {
                if let Some(task) = &mut server.task {
                    task.steps[0].1 = Step::Disks(DiskJob::Fence(Vec::new()));
                }
                break;
            }
            Step::Host(Power::Gone) if server.host.is_none() => {}
            // A host that is down cannot report that a domain is gone. It removes it when it comes back.
            Step::Host(Power::Gone) if server.is_going() && !is_up(state, &server) => {
                let host = server.host.take().unwrap_or_default();
                let leftover =
                    Leftover { host, server: server.id.clone(), number: server.number, is_inert: false };
                state.compute.leftovers.put(leftover);
                continue;
            }

            // These change the desired state, and end with the agent's report.
            Step::Host(power) => {
                set_power(&mut server, power, false);
                break;
            }
            Step::Save => {
                set_power(&mut server, Power::Off, true);
                break;
            }
            Step::Restore => {
                set_power(&mut server, Power::Paused, true);
                break;
            }
            Step::Restart { hard } => {
                set_power(&mut server, Power::Running, false);

                // After a restore the host has counted more starts than the record.
                server.desired.start = server.desired.start.max(server.started) + 1;
                server.desired.hard = hard;
                break;
            }

            Step::Medium { disk, medium } => {
                server.hardware.media.insert(disk, medium);
                if server.host.is_some() {
                    server.desired.number += 1;
                    break;
                }
            }

            // Others find these in the stored server, and end them.
            Step::Disks(_)
            | Step::Volumes
            | Step::Image(_)
            | Step::Migration
            | Step::AwaitRestore
            | Step::AwaitSnapshot
            | Step::Snapshot { .. }
            | Step::FrozenImage(_) => break,

            // The rest is done within this change.
            Step::Move => {
                std::mem::swap(&mut server.host, &mut server.next_host);
                other_services::bind(state, now, &server);
            }
            Step::Size(size) => server.go_back_to(size),
            Step::Reimage(reimage) => {
                if let Err(fault) = other_services::begin_reimage(state, now, &server, reimage) {
                    return give_up(state, server, now, fault.message);
                }
            }
            Step::Rotate { project, backup_type, keep } => {
                other_services::rotate_backups(state, now, &server, &project, &backup_type, keep);
            }
            Step::ReleaseCd { disk, name } => {
                hardware::media::release_volume(state, now, &mut server, &disk, name)
            }
            Step::Rescue(disk) => server.rescue = disk,
            Step::Leave => {
                server.host = None;
                other_services::bind(state, now, &server);

                // A host that never had the domain has confirmed no disk, and no other host will.
                for disk in server.disks.iter_mut().filter(|disk| disk.plug == Plug::Coming) {
                    other_services::plugged(state, now, disk);
                    disk.plug = Plug::There;
                }
            }
        }

        pass(&mut server, now);
    }

    state.compute.save(server);
}

/// Ends a task that cannot go on. The server is in error, and takes other actions.
pub fn give_up(state: &mut State, mut s: Server, now: Timestamp, why: String) {
    if let Some(task) = s.task.take() {
        history::end(state, &task.action, now, Some(why.clone()));
    }
    s.fault = Some(ServerFault { code: 500, message: why, at: now });
    state.compute.save(Server { vm_state: VmState::Error, updated: now, ..s });
}

/// The desired state gets a new number, so that a report about an older one cannot end the step.
fn set_power(server: &mut Server, power: Power, is_suspended: bool) {
    let number = server.desired.number + 1;
    server.desired = DesiredState { number, power, hard: false, is_suspended, ..server.desired };
}

fn is_up(state: &State, s: &Server) -> bool {
    s.host.as_ref().and_then(|h| state.compute.hosts.get(h)).is_some_and(|h| h.is_up())
}

/// True while a host has not said that the server's domain is gone.
fn is_left_over(state: &State, s: &Server) -> bool {
    state.compute.leftovers.totals(LeftoversBy::Server(&s.id)).count > 0
}

/// A host is down. Servers that shall go do not wait for it.
pub fn without(state: &mut State, host: &str, now: Timestamp) {
    let waits = |s: &&Server| s.is_going() && s.step() == Some(&Step::Host(Power::Gone));
    let all: Vec<Server> =
        state.compute.servers.by(ServersBy::Host(host)).filter(waits).map(Owned::for_cloud).collect();
    all.into_iter().for_each(|s| enter(state, s, now));
}

/// The first step has ended.
fn pass(server: &mut Server, now: Timestamp) {
    if let Some(task) = &mut server.task {
        task.steps.remove(0);
        task.since = now;
        task.last_error = None;
    }
}

/// The image that a rebuild is about to write to the root disk.
fn image_of_rebuild(server: &Server) -> Option<&str> {
    for (_, step) in &server.task.as_ref()?.steps {
        if let Step::Reimage(reimage) = step
            && let Origin::Image(image) | Origin::Packed { image, .. } = &reimage.origin
        {
            return Some(image);
        }
    }
    server.image.as_deref()
}

/// The present step of a server has ended well.
pub fn advance(state: &mut State, mut s: Server, now: Timestamp) {
    // The old system's boot entries and keys go with the domain that a rebuild has removed. Until then its
    // host could report them again.
    let step = s.task.as_ref().and_then(|task| task.steps.first());
    if matches!(step, Some((TaskState::Rebuilding, Step::Host(Power::Gone)))) {
        state.compute.uefi_variables.remove(&s.id);
        if let Some(image) = image_of_rebuild(&s) {
            guest_state::inherit_from_image(state, &s, image);
        }
    }

    pass(&mut s, now);
    enter(state, s, now);
}

/// What the host's report makes of a state. The user's last action counts more than the processors.
pub fn vm_state(s: &Server, now: VmState) -> VmState {
    match (now, s.power) {
        (VmState::Suspended, Power::Off) if s.desired.is_suspended => VmState::Suspended,
        (
            VmState::Active | VmState::Stopped | VmState::Paused | VmState::Building | VmState::Error,
            Power::Running,
        ) => VmState::Active,
        (
            VmState::Active | VmState::Stopped | VmState::Paused | VmState::Building | VmState::Error,
            Power::Paused,
        ) => VmState::Paused,
        (
            VmState::Active | VmState::Paused | VmState::Suspended | VmState::Building | VmState::Error,
            Power::Off,
        ) => VmState::Stopped,
        (VmState::Suspended, Power::Running) => VmState::Active,
        (same, _) => same,
    }
}

/// Ends a task whose steps are all done.
fn finish(state: &mut State, mut server: Server, now: Timestamp) {
    let Some(task) = server.task.take() else { return state.compute.save(server) };

    // The action of a late task has ended already, with its error.
    if !task.late {
        history::end(state, &task.action, now, None);
    }
    migrations::task_finished(state, &server.id, now);

    let is_created_stopped = server.vm_state == VmState::Building && task.then == Some(VmState::Stopped);
    server.updated = now;
    server.vm_state = match task.then {
        // An administrator has set this state, so the guest's power does not change it.
        Some(VmState::Error) => VmState::Error,
        then => vm_state(&server, then.unwrap_or(server.vm_state)),
    };
    match server.vm_state {
        VmState::Deleted => return bury(state, server, now),
        VmState::Error => {}
        _ => server.fault = None,
    }

    if (server.power == Power::Running || is_created_stopped) && server.launched.is_none() {
        server.launched = Some(now);
    }
    state.compute.save(server);
}

/// Nothing of the server is left but its record. Volumes, ports and quota become free in the same change.
fn bury(state: &mut State, mut s: Server, now: Timestamp) {
    snapshot_disks::delete_all(state, now, &s);
    unchecked::doubt_volumes(state, &s.id, &s.disks);
    reserved_volumes::detach_all(state, now, &s);
    other_services::release_ports(state, now, &s);
    other_services::delete_shelved_image(state, now, &s);
    (s.ended, s.vm_state, s.power) = (Some(now), VmState::Deleted, Power::Gone);
    (s.user_data, s.admin_pass, s.key, s.rescue, s.next_host) = (None, None, None, None, None);
    (s.disks, s.nics) = (Vec::new(), Vec::new());
    state.compute.guests.remove(&s.id);
    state.compute.crashes.remove(&s.id);
    state.compute.unchecked.remove(&s.id);
    state.compute.hinted_servers.remove(&s.id);
    state.compute.tpms.remove(&s.id);
    state.compute.uefi_variables.remove(&s.id);
    state.compute.consoles.remove_by(ConsolesBy::Server(&s.id));
    state.compute.save(s);
}

/// The present step fails, or takes too long. How much of that is shown depends on what is at stake.
pub fn fail(state: &mut State, mut s: Server, now: Timestamp, why: String) {
    if let Some(image) = frozen_images::being_copied(&s) {
        frozen_images::give_up(state, now, &mut s, &image, why);
        return advance(state, s, now);
    }

    // The guest runs on, and may have a part of its new size. Its owner must be free to reboot it.
    if s.hardware.is_resized_live && s.task_state() == Some(TaskState::ResizeFinish) {
        migrations::task_failed(state, &s.id, now, &why, true);
        s.old_size = None;
        s.hardware.is_resized_live = false;
        return give_up(state, s, now, format!("The guest gets its new size at its next hard reboot: {why}"));
    }

    let Some(task) = &mut s.task else { return };
    if task.late {
        return;
    }
    history::end(state, &task.action, now, Some(why.clone()));

    let is_harmless = match task.steps[..] {
        [(_, Step::Image(_))] | [(_, Step::Image(_)), (_, Step::Rotate { .. })] => true,
        // At worst the drive is empty.
        [(TaskState::ChangingCd, _), ..] => true,
        // (The host's report alone leads to these states.)
        [(_, Step::Host(_) | Step::Restart { .. })] => {
            s.vm_state.is_plain()
                && matches!(task.then, Some(VmState::Active | VmState::Stopped | VmState::Paused))
        }
        _ => false,
    };
    let is_dropped = is_harmless && s.launched.is_some() && state.compute.holds.get(&s.id).is_none();
    migrations::task_failed(state, &s.id, now, &why, is_dropped);

    if is_dropped {
        // The desired state stays, and the host reaches it when it can. A failed image changes nothing.
        s.task = None;
        s.vm_state = vm_state(&s, s.vm_state);
    } else {
        task.late = true;
        s.vm_state = VmState::Error;
        s.fault = Some(ServerFault { code: 500, message: why, at: now });
    }

    s.updated = now;
    state.compute.save(s);
}

/// The host has a reason why something is not true yet.
pub fn record_error(state: &mut State, mut s: Server, now: Timestamp, why: Option<&str>, tries: u32) {
    let Some(task) = &mut s.task else { return };
    if task.last_error.as_deref() != why {
        task.last_error = why.map(str::to_owned);
    }

    match why {
        Some(why) if tries >= TRIES => fail(state, s, now, why.to_owned()),
        _ => state.compute.save(s),
    }
}

/// The images of the pool `vms` that go with a server.
pub fn own_disks(s: &Server) -> Vec<String> {
    let own = s.disks.iter().filter_map(|d| match &d.source {
        Source::Own(name) => Some(name.clone()),
        Source::Volume { .. } => None,
    });

    // (A disk for a rescue is there before the server has it, and afterwards.)
    let may_have_one = s.disks.first().is_some_and(|d| d.volume().is_none() || s.hardware.rescue.is_some());
    let rescue = may_have_one.then(|| format!("{}_disk.rescue", s.id));

    // A rebuild that was broken off may have left an ISO that the server no longer lists.
    let iso = rescue.as_ref().map(|_| hardware::iso_name(s));
    let iso = iso.filter(|name| s.disks.iter().all(|d| d.id != *name));
    let mut names: Vec<String> = own.chain(rescue).chain(iso).collect();

    // Nor does it list a disk that its task has yet to remove.
    for (_, step) in s.task.iter().flat_map(|task| &task.steps) {
        if let Step::Disks(DiskJob::Remove(leaving)) = step {
            names.retain(|name| !leaving.contains(name));
            names.extend(leaving.iter().cloned());
        }
    }

    names
}

/// Whether another service is ready with what a server waits for; or why it never will be.
fn ready(state: &State, s: &Server) -> Result<bool, String> {
    match s.step() {
        Some(Step::Volumes) => other_services::volumes(state, s),
        Some(Step::Image(id)) => other_services::is_saved(state, id),
        _ => Ok(true),
    }
}

/// True while a server's present step would destroy a disk that something still holds.
fn waits_for_holder(state: &State, server: &Server) -> bool {
    let Some(Step::Disks(job)) = server.step() else { return false };
    let waits = |action, name: &String| {
        holders::must_wait(state, action, name) || snapshot_disks::is_being_cloned(state, server, name)
    };

    match job {
        DiskJob::Remove(names) => names.iter().any(|name| waits(Action::DeleteDisk, name)),
        DiskJob::Make(disks) => disks.iter().any(|disk| disk.anew && waits(Action::RebuildDisk, &disk.name)),
        DiskJob::GoBack { name, .. } => waits(Action::RevertResize, name),
        DiskJob::Retire { name } => waits(Action::DeleteDisk, name),
        DiskJob::Config { .. }
        | DiskJob::Grow { .. }
        | DiskJob::Forget { .. }
        | DiskJob::Fence(_)
        | DiskJob::AwaitClosed { .. }
        | DiskJob::Verify { .. }
        | DiskJob::Snapshot(_) => false,
    }
}

/// The job that a server waits for, if there is one.
fn disk_job(state: &State, s: &Server) -> Option<DiskJob> {
    match s.step()? {
        // The next tick finds that the holder has let go.
        _ if waits_for_holder(state, s) => None,
        Step::Disks(DiskJob::Config { name, .. }) => {
            let drive =
                ConfigDrive { server: agents::desired_server(state, s), admin_pass: s.admin_pass.clone() };
            Some(DiskJob::Config { name: name.clone(), bytes: [], content: Some(Box::new(drive)) })
        }
        Step::Disks(DiskJob::Make(disks)) => {
            let complete = |d: &NewDisk| NewDisk {
                packing: d.from.as_ref().and_then(|image| cloud_image::packing(state, image)),
                format: formats::of_disk(state, s, &d.name),
                ..d.clone()
            };
            Some(DiskJob::Make(disks.iter().map(complete).collect()))
        }
        Step::Disks(DiskJob::GoBack { name, .. }) => {
            Some(DiskJob::GoBack { name: name.clone(), not_before: history::revert_limit(state, &s.id) })
        }
        Step::Disks(DiskJob::Fence(_)) if is_left_over(state, s) => {
            Some(DiskJob::Fence(unshared_disks(state, s)))
        }
        Step::Disks(DiskJob::AwaitClosed { .. }) => {
            let is_reported = s.task.as_ref()?.last_error.is_some();
            Some(DiskJob::AwaitClosed { images: unshared_disks(state, s), is_reported })
        }
        Step::Disks(DiskJob::Verify { .. }) => Some(DiskJob::Verify { images: boot_check::images(state, s) }),
        // A revert takes away the disk that its resize has added, and the guest may have written to it.
        Step::Disks(DiskJob::Remove(names)) if !s.is_going() && *names == [local_disks::added_name(s)] => {
            Some(DiskJob::Retire { name: local_disks::added_name(s) })
        }
        Step::Disks(job) => Some(job.clone()),
        Step::Snapshot { .. } => snapshot_disks::job(state, s),
        Step::FrozenImage(step) => frozen_images::job(state, step),
        // (The server shows the error already.)
        Step::Volumes if s.task.as_ref()?.late && ready(state, s).is_err() => None,
        // (There is nothing to do any more: the step ends, or fails.)
        Step::Volumes | Step::Image(_) if ready(state, s) != Ok(false) => Some(DiskJob::Make(Vec::new())),
        _ => None,
    }
}

/// The work on disks that servers wait for. Jobs are derived from the records, so a new leader finds them.
pub fn jobs(state: &State, changes: &Changes) -> JobUpdate {
    let servers = &state.compute.servers;
    let job_key = |id: &str| format!("{JOB_PREFIX}{id}");

    if changes.is_all {
        let job_of = |server: &Server| {
            Some(Job { key: job_key(&server.id), spec: JobSpec::Disks(disk_job(state, server)?) })
        };
        return JobUpdate::All(servers.by(ServersBy::Work).filter_map(job_of).collect());
    }

    // After a commit, only the servers that it concerns are looked at.
    let of_volumes = changes.of::<Volume>().flat_map(|id| servers.by(ServersBy::Volume(id)));
    let of_images = changes.of::<Image>().flat_map(|id| servers.by(ServersBy::NewImage(id)));
    let waiting = of_volumes.chain(of_images).map(|server| server.id.as_str());
    let of_leftovers = changes.of::<Leftover>().filter_map(|key| Some(key.rsplit_once('/')?.1));
    // A job that has ended may have been out of date: a config drive is made of many records.
    let ended = changes.ended_jobs.iter().filter_map(|key| key.strip_prefix(JOB_PREFIX));
    let ids = changes.of::<Server>().chain(waiting).chain(of_leftovers).chain(ended);

    let order_of = |id| servers.get(id).and_then(|server| disk_job(state, server)).map(JobSpec::Disks);
    JobUpdate::Only(ids.map(|id| (job_key(id), order_of(id))).collect())
}

/// Takes the outcome of a job, and ends the step that waited for it.
pub fn finished(state: &mut State, now: Utime, job: &Job, outcome: &JobOutcome) {
    let now = Timestamp::from(now);
    for server in other_services::grown(state, job) {
        record_volume_extension(state, &server, now);
    }

    let JobSpec::Disks(done) = &job.spec else { return };
    let Some(id) = job.key.strip_prefix(JOB_PREFIX) else { return };
    let Some(server) = state.compute.servers.get(id).map(Owned::for_cloud) else { return };

    // The server may have got another task while the job ran. Jobs on snapshots are ended elsewhere.
    if disk_job(state, &server).as_ref() != Some(done) || matches!(done, DiskJob::Snapshot(_)) {
        return;
    }

    let is_shelving = server.task.as_ref().is_some_and(|task| task.then == Some(VmState::ShelvedOffloaded));
    match (outcome, ready(state, &server)) {
        (JobOutcome::Failed { why, again: false }, _) => fail(state, server, now, why.clone()),
        (JobOutcome::Failed { why, again: true }, _) => record_error(state, server, now, Some(why), 0),
        // A shelved server keeps its disks, so it does not need the image.
        (_, Err(_)) if is_shelving => advance(state, server, now),
        (_, Err(why)) => fail(state, server, now, why),
        (_, Ok(_)) => advance(state, server, now),
    }
}

/// No request is at hand when a volume has grown, so the action's request id is derived.
fn record_volume_extension(state: &mut State, server: &Server, now: Timestamp) {
    let digest = mac(b"extend", &[server.id.as_bytes(), &now.as_micros().to_le_bytes()]);
    let request_id = format!("req-{}", uuid_of(&digest));
    let owner = Some((server.user.clone(), server.project.clone()));

    let action = history::record(state, server, "extend_volume", request_id, owner, now);
    history::end(state, &action, now, None);
}

/// Steps that take too long.
pub fn check_timeouts(state: &mut State, now: Timestamp) {
    let is_due = |s: &&Server| s.deadline().is_some_and(|deadline| deadline < now);
    let due: Vec<Server> =
        state.compute.servers.by(ServersBy::Deadline).take_while(is_due).map(Owned::for_cloud).collect();
    for mut s in due {
        // These waits have time limits of their own.
        if (waits_for_holder(state, &s) || start_order::awaits_turn(&state.compute, &s))
            && let Some(task) = &mut s.task
        {
            task.since = now;
            state.compute.save(s);
            continue;
        }

        let task = s.task.as_ref();
        let why = task.and_then(|t| t.last_error.clone()).unwrap_or_else(|| match &s.host {
            Some(host) => format!("Host {host} did not do it in time."),
            None => "It was not done in time.".to_owned(),
        });
        fail(state, s, now, why);
    }
}
