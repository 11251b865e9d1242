//! `/operator/restores`: a restore of disks from one of the steward's stores ([`DiskRestore`]).
//!
//! From its beginning to its end each server that has one of the disks shows the task `restoring_backup`, and
//! each volume the status `restoring-backup`. Both refuse all other actions.

use crate::actions::tasks;
use crate::policy as rule;
use crate::servers::history;
use cloud_api::Success;
use cloud_api::compute::operator as api;
use cloud_state::compute::{Imported, Server, Source, Step, TaskState, VmState};
use cloud_state::holders::{self, Action};
use cloud_state::jobs::{Job, JobOutcome, JobSpec};
use cloud_state::volume::{DiskRestore, RestorePhase, RestoredDisk, Status};
use cloud_state::{Ctx, Halt, Owned, State, Timestamp, ToChange};
use host_state::Power;
use http_core::Fault;
use levels::CloudLevel;
use std::time::Duration;

/// In a server's action list.
const ACTION: &str = "restore_backup";
/// A client that is silent for so long has lost its restore.
const LEASE: Duration = Duration::from_secs(60);
/// For so long its client can read how a restore has ended.
const RESULT_KEPT: Duration = Duration::from_secs(3600);

type Response = Result<Success<api::RestoreResponse>, Halt>;

/// Refuses what would end a server's task while a restore holds it.
pub fn check_not_restoring(server: &Server) -> Result<(), Fault> {
    if server.step() == Some(&Step::AwaitRestore) {
        return Err(Fault::conflict(format!("Instance {} is being restored from a backup.", server.id)));
    }
    Ok(())
}

/// Until an import is committed, its source may need the images back.
pub fn check_not_imported(state: &State, kind: &str, id: &str) -> Result<(), Fault> {
    if state.compute.imported.get(&Imported::key_of(kind, id)).is_some() {
        return Err(Fault::conflict(format!("The import of {kind} {id} is not committed.")));
    }
    Ok(())
}

/// Why a guest may have the disks open, or has memory that fits only their present content.
pub fn obstacle(server: &Server) -> Option<String> {
    let is_off = |power: Power| matches!(power, Power::Off | Power::Gone);

    if server.task.is_some() {
        return Some(format!("is in task_state {}", server.task_state().map_or("late", TaskState::word)));
    }
    if !matches!(server.vm_state, VmState::Stopped | VmState::Shelved | VmState::ShelvedOffloaded) {
        return Some(format!("is in vm_state {}", server.vm_state.word()));
    }
    // A reset of the state can hide each of these.
    if server.desired.is_suspended {
        return Some("has saved memory".into());
    }
    if server.rescue.is_some() {
        return Some("has a rescue disk".into());
    }
    if !is_off(server.power) || !is_off(server.desired.power) {
        return Some("may be running".into());
    }
    None
}

/// The steward has checked this before, but a volume can change hands and a server can be locked at any time.
fn check_requester(state: &State, request: &api::BeginRestore) -> Result<(), Fault> {
    let Some(member) = request.requester.as_ref().filter(|requester| !requester.is_admin) else {
        return Ok(());
    };

    for server in request.servers.iter().filter_map(|id| state.compute.servers.get(id)) {
        if server.project != member.project_id {
            return Err(Fault::forbidden("A disk is attached to a server of another project."));
        }
        if server.locked {
            return Err(Fault::conflict(format!("Instance {} is locked", server.id)));
        }
    }

    let mut volumes = request.disks.iter().filter_map(|id| state.volume.volumes.get(id));
    match volumes.find(|volume| volume.project != member.project_id) {
        Some(volume) => Err(Fault::forbidden(format!("Volume {} belongs to another project.", volume.id))),
        None => Ok(()),
    }
}

fn hold_server(
    ctx: &Ctx<'_>,
    state: &mut State,
    id: &str,
    requester: Option<&api::Requester>,
) -> Result<(), Fault> {
    let server = state.compute.servers.get(id).filter(|server| server.ended.is_none());
    let server = server.ok_or_else(|| Fault::not_found(format!("Instance {id} could not be found.")))?;

    let server = server.to_change(ctx, rule::OPERATOR_RESTORE)?;
    check_not_imported(state, "server", id)?;
    if let Some(why) = obstacle(&server) {
        return Err(Fault::conflict(format!("Cannot restore instance {id} while it {why}.")));
    }

    let action = match requester {
        Some(requester) => {
            let initiator = Some((requester.user_id.clone(), requester.project_id.clone()));
            history::record(state, &server, ACTION, ctx.request.id.clone(), initiator, ctx.now.into())
        }
        None => history::begin(ctx, state, &server, ACTION),
    };
    let steps = vec![(TaskState::RestoringBackup, Step::AwaitRestore)];
    tasks::begin(state, server, ctx.now.into(), steps, None, action);
    Ok(())
}

/// `name` is a volume's id, or the image of a disk that belongs to one of the servers.
fn hold_disk(
    state: &mut State,
    now: Timestamp,
    name: &str,
    servers: &[String],
) -> Result<RestoredDisk, Fault> {
    let own = Source::Own(name.to_owned());
    let has_it = |server: &Server| server.disks.iter().any(|disk| disk.source == own);

    if servers.iter().filter_map(|id| state.compute.servers.get(id)).any(has_it) {
        if let Some(holder) = holders::refusal(state, Action::RestoreInPlace, name, servers) {
            return Err(Fault::conflict(format!("Disk {name} cannot be restored: it {}.", holder.reason())));
        }

        let location = state.storage().disks.pool.locate(name);
        return Ok(RestoredDisk { location, volume: None, staging_id: None });
    }

    check_not_imported(state, "volume", name)?;
    cloud_volume::restores::hold(state, now, name, servers)
}

fn hold(ctx: &Ctx<'_>, state: &mut State, request: api::BeginRestore) -> Result<DiskRestore, Fault> {
    let now = Timestamp::from(ctx.now);

    check_requester(state, &request)?;
    for server in &request.servers {
        hold_server(ctx, state, server, request.requester.as_ref())?;
    }

    let mut disks = Vec::new();
    for (n, name) in request.disks.iter().enumerate() {
        if request.disks[..n].contains(name) {
            return Err(Fault::bad_request(format!("Disk {name} is named twice.")));
        }
        disks.push(hold_disk(state, now, name, &request.servers)?);
    }

    Ok(DiskRestore {
        id: ctx.new_uuid(),
        name: request.name,
        phase: RestorePhase::Filling,
        since: now,
        servers: request.servers,
        disks,
        swapped: 0,
        discarded: 0,
        why: None,
    })
}

fn respond(restore: &DiskRestore) -> Response {
    let describe = |disk: &RestoredDisk| api::RestoreDisk {
        pool: disk.location.pool.name.clone(),
        image: disk.location.image.clone(),
        staging_name: restore.staging_name(disk),
    };

    let restore = api::Restore {
        id: restore.id.as_str().into(),
        name: restore.name.clone(),
        status: restore.phase.word().to_owned(),
        reason: restore.why.clone(),
        lease_seconds: LEASE.as_secs(),
        swapped: Some(restore.swapped as u64),
        disks: restore.disks.iter().map(describe).collect(),
    };
    Ok(Success::new(api::RestoreResponse { restore }))
}

fn find(ctx: &Ctx<'_>, state: &State) -> Result<DiskRestore, Fault> {
    let id = ctx.param("restore_id");
    let restore = state.volume.restores.get(id).cloned();
    restore.ok_or_else(|| Fault::not_found(format!("Restore {id} could not be found.")))
}

fn find_filling(ctx: &Ctx<'_>, state: &State) -> Result<DiskRestore, Fault> {
    let restore = find(ctx, state)?;
    if restore.phase != RestorePhase::Filling {
        let why = restore.why.map(|why| format!(": {why}")).unwrap_or_default();
        return Err(Fault::conflict(format!("Restore {} is {}{why}", restore.id, restore.phase.word())));
    }
    Ok(restore)
}

/// `POST /operator/restores`.
pub fn begin(ctx: &Ctx<'_>, state: &mut State, request: api::BeginRestore) -> Response {
    state.check_level(CloudLevel::V4, "holding disks for a restore")?;
    if request.disks.is_empty() {
        return Err(Fault::bad_request("A restore needs a disk.").into());
    }
    if request.dry_run {
        return respond(&hold(ctx, &mut state.clone(), request)?);
    }

    let restore = hold(ctx, state, request)?;
    state.volume.restores.put(restore.clone());
    respond(&restore)
}

/// `GET /operator/restores/{restore_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Response {
    respond(&find(ctx, state)?)
}

/// `POST /operator/restores/{restore_id}/renew`.
pub fn renew(ctx: &Ctx<'_>, state: &mut State) -> Response {
    let restore = DiskRestore { since: ctx.now.into(), ..find_filling(ctx, state)? };
    state.volume.restores.put(restore.clone());
    respond(&restore)
}

/// `POST /operator/restores/{restore_id}/swap`: all staging images are whole. From here on it needs no
/// client.
pub fn swap(ctx: &Ctx<'_>, state: &mut State, request: api::SwapStagingImages) -> Response {
    let mut restore = find_filling(ctx, state)?;
    if request.staging_ids.len() != restore.disks.len() {
        return Err(Fault::bad_request(format!("The restore has {} disks.", restore.disks.len())).into());
    }

    for (disk, id) in restore.disks.iter_mut().zip(request.staging_ids) {
        disk.staging_id = Some(id);
    }
    restore.phase = RestorePhase::Swapping;
    restore.since = ctx.now.into();
    state.volume.restores.put(restore.clone());
    respond(&restore)
}

/// `DELETE /operator/restores/{restore_id}`.
pub fn cancel(ctx: &Ctx<'_>, state: &mut State) -> Response {
    let restore = find_filling(ctx, state)?;
    end(state, ctx.now.into(), restore, Some("It was cancelled.".into()));
    respond(&find(ctx, state)?)
}

/// Lets the servers and volumes go. `failure` is `None` if all disks are replaced.
fn end(state: &mut State, now: Timestamp, mut restore: DiskRestore, failure: Option<String>) {
    // Disks of two different times must not pass for a whole server.
    let is_mixed = failure.is_some() && restore.swapped > 0;
    let failure = failure.map(|why| match restore.swapped {
        0 => why,
        swapped => format!("Only {swapped} of {} disks are restored: {why}", restore.disks.len()),
    });

    for (id, before) in restore.disks.iter().filter_map(|disk| disk.volume.as_ref()) {
        let status = match &failure {
            None => Status::Available,
            Some(_) if is_mixed => Status::ErrorRestoring,
            Some(_) => *before,
        };
        cloud_volume::restores::release(state, now, id, status, failure.as_deref().filter(|_| is_mixed));
    }

    for id in &restore.servers {
        let held = state.compute.servers.get(id).filter(|server| server.step() == Some(&Step::AwaitRestore));
        let Some(mut server) = held.map(Owned::for_cloud) else { continue };
        match failure.clone() {
            None => tasks::advance(state, server, now),
            Some(why) if is_mixed => tasks::give_up(state, server, now, why),
            Some(why) => {
                if let Some(task) = server.task.take() {
                    history::end(state, &task.action, now, Some(why));
                }
                state.compute.save(Server { updated: now, ..server });
            }
        }
    }

    restore.phase = if failure.is_some() { RestorePhase::Failed } else { RestorePhase::Done };
    state.volume.restores.put(DiskRestore { since: now, why: failure, ..restore });
}

/// Takes the result of a restore's job.
pub fn finished(state: &mut State, now: Timestamp, job: &Job, outcome: &JobOutcome) {
    let Some(id) = job.key.strip_prefix("restore/") else { return };
    let Some(mut restore) = state.volume.restores.get(id).cloned() else { return };
    if restore.job().map(JobSpec::Volume).as_ref() != Some(&job.spec) {
        return;
    }

    match (restore.is_active(), outcome) {
        (true, JobOutcome::Done) => {
            restore.swapped += 1;
            restore.why = None;
            if restore.swapped == restore.disks.len() {
                return end(state, now, restore, None);
            }
        }
        // It was refused before the first change of this disk.
        (true, JobOutcome::Failed { why, again: false }) => {
            return end(state, now, restore, Some(why.clone()));
        }
        // A swap that has begun is never given up: its staging image may be the disk already.
        (true, JobOutcome::Failed { why, .. }) if restore.why.as_ref() != Some(why) => {
            restore.why = Some(why.clone());
        }
        (false, JobOutcome::Done) => restore.discarded += 1,
        _ => return,
    }
    state.volume.restores.put(restore);
}

/// Ends the restores whose clients are silent, and forgets old results.
pub fn expire(state: &mut State, now: Timestamp) {
    let is_lost =
        |restore: &&DiskRestore| restore.phase == RestorePhase::Filling && now.since(restore.since) > LEASE;
    let lost: Vec<DiskRestore> = state.volume.restores.iter().filter(is_lost).cloned().collect();
    for restore in lost {
        end(state, now, restore, Some("Its client has stopped answering. No disk was changed.".into()));
    }

    state.volume.restores.remove_all(|restore| {
        !restore.is_active() && restore.job().is_none() && now.since(restore.since) > RESULT_KEPT
    });
}
