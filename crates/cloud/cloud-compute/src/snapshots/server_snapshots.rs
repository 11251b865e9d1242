//! `/servers/{server_id}/snapshots`: snapshots of all disks of a server, and the rollback to one.
//!
//! Each change begins a task of the server. `snapshot_steps` leads it to its end.

use super::snapshot_disks::{self, id_of, snapshots_of};
use super::{guest_state, restores};
use crate::actions::action_steps::{begin, check};
use crate::actions::tasks::{self, Steps};
use crate::common::{check_lock, find};
use crate::input::Body;
use crate::operator::steward;
use crate::servers::history;
use crate::{hardware, other_services, policy as rule};
use cloud_api::compute::snapshots as api;
use cloud_api::{Accepted, Success};
use cloud_state::compute::{Disk, DiskJob, Server, Step, TaskState, VmState};
use cloud_state::holders::{self, Action};
use cloud_state::volume::SnapshotStage::{self, Apply, CleanUp, Freeze, Prepare, Remove, Take, Thaw};
use cloud_state::volume::{HeldDisk, ServerSnapshot, ServerSnapshotStatus, SnapshotDisk};
use cloud_state::{Ctx, Halt, Owned, State, Timestamp, ToChange};
use host_state::Power;
use http_core::Fault;
use levels::CloudLevel;

/// Of one server. Its own disks count against no quota, so this bounds the space that they take.
const SNAPSHOTS_MAX: usize = 32;

/// While a server is rescued or its resize is unconfirmed, its disks are not those that it will have.
const STATES: &[VmState] = &[
    VmState::Active,
    VmState::Stopped,
    VmState::Paused,
    VmState::Suspended,
    VmState::ShelvedOffloaded,
    VmState::Error,
];

type Begun = Result<Accepted<api::ServerSnapshotResponse>, Halt>;

fn view(state: &State, server: &Server, snapshot: &ServerSnapshot) -> api::ServerSnapshot {
    let is_available = snapshot.status == ServerSnapshotStatus::Available;
    let describe = |disk: &SnapshotDisk| api::SnapshotDisk {
        device: snapshot_disks::device(server, snapshot, disk).to_owned(),
        volume_id: disk.volume_snapshot.is_some().then(|| disk.id.as_str().into()),
        volume_snapshot_id: disk.volume_snapshot.as_ref().map(Into::into),
        obstacle: snapshot_disks::obstacle(state, server, disk).filter(|_| is_available).map(str::to_owned),
    };
    let is_missing = |disk: &&Disk| snapshot.disks.iter().all(|known| known.id != id_of(disk));
    let others = snapshot_disks::writable(state, server).filter(is_missing);

    let is_worked_on = !is_available && snapshot.status != ServerSnapshotStatus::Error;
    let last_error = server.task.as_ref().filter(|_| is_worked_on).and_then(|task| task.last_error.clone());

    api::ServerSnapshot {
        id: snapshot.id.as_str().into(),
        server_id: server.id.as_str().into(),
        name: snapshot.name.clone(),
        description: snapshot.description.clone(),
        status: match snapshot.status {
            ServerSnapshotStatus::Creating => api::ServerSnapshotStatus::Creating,
            ServerSnapshotStatus::Available => api::ServerSnapshotStatus::Available,
            ServerSnapshotStatus::RollingBack => api::ServerSnapshotStatus::RollingBack,
            ServerSnapshotStatus::Deleting => api::ServerSnapshotStatus::Deleting,
            ServerSnapshotStatus::Error => api::ServerSnapshotStatus::Error,
        },
        reason: last_error.or_else(|| snapshot.why.clone()),
        created_at: snapshot.created.seconds(),
        rolled_back_at: snapshot.rolled_back.map(Timestamp::seconds),
        frozen: snapshot.frozen > 0,
        disks: snapshot.disks.iter().map(describe).collect(),
        other_devices: others.map(|disk| disk.target.clone()).collect(),
    }
}

/// The snapshot that the path names.
fn find_snapshot<'s>(ctx: &Ctx<'_>, state: &'s State, server: &Server) -> Result<&'s ServerSnapshot, Fault> {
    let id = ctx.param("snapshot_id");
    let found = state.volume.server_snapshots.get(id).filter(|snapshot| snapshot.server == server.id);
    found.ok_or_else(|| Fault::not_found(format!("Snapshot {id} could not be found.")))
}

/// Refuses a server that cannot begin work on a snapshot now.
fn check_server(ctx: &Ctx<'_>, state: &State, server: &Server, action: &str) -> Result<(), Fault> {
    check_lock(ctx, server)?;
    check_idle(state, server, action)
}

fn check_idle(state: &State, server: &Server, action: &str) -> Result<(), Fault> {
    check(server, action, STATES)?;
    restores::check_not_imported(state, "server", &server.id)?;

    // `check` lets an action replace some tasks, and a reset of the state can hide a rescue.
    let why = match (&server.task, &server.rescue) {
        (Some(_), _) => format!("is in task_state {}", server.task_state().map_or("late", TaskState::word)),
        (_, Some(_)) => "has a rescue disk".to_owned(),
        (None, None) => return Ok(()),
    };
    Err(Fault::conflict(format!("Cannot '{action}' instance {} while it {why}", server.id)))
}

fn steps(task_state: TaskState, snapshot: &ServerSnapshot, stages: &[SnapshotStage]) -> Steps {
    let step =
        |stage: &SnapshotStage| (task_state, Step::Snapshot { id: snapshot.id.clone(), stage: *stage });
    stages.iter().map(step).collect()
}

/// `GET /servers/{server_id}/snapshots`.
pub fn list(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::ServerSnapshots>, Halt> {
    let server = find(ctx, state)?;
    let snapshots = snapshots_of(state, &server.id).into_iter().map(|snapshot| view(state, server, snapshot));
    Ok(Success::new(api::ServerSnapshots { snapshots: snapshots.collect() }))
}

/// `GET /servers/{server_id}/snapshots/{snapshot_id}`.
pub fn show(ctx: &Ctx<'_>, state: &State) -> Result<Success<api::ServerSnapshotResponse>, Halt> {
    let server = find(ctx, state)?;
    let snapshot = view(state, server, find_snapshot(ctx, state, server)?);
    Ok(Success::new(api::ServerSnapshotResponse { snapshot }))
}

/// Lists a new snapshot's disks, and gives each volume the record of its snapshot.
fn add_disks(
    ctx: &Ctx<'_>,
    state: &mut State,
    server: &Server,
    name: &str,
    excluded: &[String],
) -> Result<Vec<SnapshotDisk>, Fault> {
    // An administrator may have attached a volume of another project. That is not the owner's to roll back.
    let is_foreign = |id: &str| state.volume.volumes.get(id).is_some_and(|v| v.project != server.project);
    let own = snapshot_disks::writable(state, server).filter(|disk| !disk.volume().is_some_and(is_foreign));

    let mut disks = Vec::new();
    for disk in own.filter(|disk| !excluded.contains(&disk.target)).cloned().collect::<Vec<_>>() {
        let mut volume_snapshot = None;
        if let Some(volume) = disk.volume() {
            let name = format!("{name:.120} of {:.120}", server.name);
            volume_snapshot = Some(other_services::snapshot_volume(ctx, state, volume, name)?.id);
        }
        disks.push(SnapshotDisk { id: id_of(&disk).to_owned(), device: disk.target, volume_snapshot });
    }

    if disks.is_empty() {
        return Err(Fault::conflict(format!("Instance {} has no disk that it can write to.", server.id)));
    }
    Ok(disks)
}

/// `POST /servers/{server_id}/snapshots`.
pub fn create(ctx: &Ctx<'_>, state: &mut State, Body(new): Body<api::NewServerSnapshot>) -> Begun {
    let server = find(ctx, state)?.to_change(ctx, rule::SNAPSHOTS_CREATE)?;
    state.check_level(CloudLevel::V4, "a snapshot of a server")?;
    check_server(ctx, state, &server, "create_snapshot")?;

    let others = snapshots_of(state, &server.id);
    if others.iter().any(|other| other.name == new.name) {
        return Err(Fault::conflict("The server has a snapshot of this name already.").into());
    }
    if others.len() >= SNAPSHOTS_MAX {
        let message = format!("A server has at most {SNAPSHOTS_MAX} snapshots. Delete one first.");
        return Err(Fault::forbidden(message).into());
    }

    let snapshot = new_snapshot(ctx, state, &server, new, &[])?;
    let response = api::ServerSnapshotResponse { snapshot: view(state, &server, &snapshot) };

    begin_taking(ctx, state, server, snapshot, "create_snapshot")?;
    Ok(Accepted::new(response))
}

fn new_snapshot(
    ctx: &Ctx<'_>,
    state: &mut State,
    server: &Server,
    new: api::NewServerSnapshot,
    excluded: &[String],
) -> Result<ServerSnapshot, Fault> {
    Ok(ServerSnapshot {
        id: ctx.new_uuid(),
        server: server.id.clone(),
        disks: add_disks(ctx, state, server, &new.name, excluded)?,
        name: new.name,
        description: new.description,
        status: ServerSnapshotStatus::Creating,
        why: None,
        created: ctx.now.into(),
        frozen: 0,
        held: Vec::new(),
        rolled_back: None,
        for_clone: None,
    })
}

fn begin_taking(
    ctx: &Ctx<'_>,
    state: &mut State,
    server: Server,
    snapshot: ServerSnapshot,
    action: &str,
) -> Result<(), Fault> {
    let stages: &[SnapshotStage] = if steward::can_freeze(&server) {
        &[Freeze, Take, Thaw]
    } else {
        hardware::check_snapshot(&server)?;
        &[Take]
    };

    let steps = steps(TaskState::Snapshotting, &snapshot, stages);
    let then = server.vm_state;
    state.volume.server_snapshots.put(snapshot);
    begin(ctx, state, server, action, steps, Some(then));
    Ok(())
}

/// Begins the snapshot of which a clone's disks are made. A lock does not forbid it, since nothing changes.
pub fn begin_for_clone(
    ctx: &Ctx<'_>,
    state: &mut State,
    source: Server,
    clone: &Server,
    excluded: &[String],
) -> Result<ServerSnapshot, Fault> {
    check_idle(state, &source, "clone")?;

    let new = api::NewServerSnapshot {
        name: format!("for the clone {:.80} ({:.8})", clone.name, clone.id),
        description: Some("It goes by itself when that clone has its disks, or is deleted.".into()),
    };
    let snapshot = new_snapshot(ctx, state, &source, new, excluded)?;
    let snapshot = ServerSnapshot { for_clone: Some(clone.id.clone()), ..snapshot };

    begin_taking(ctx, state, source, snapshot.clone(), "clone")?;
    Ok(snapshot)
}

/// True while a clone may still read the snapshot that was taken for it.
fn serves_clone(state: &State, snapshot: &ServerSnapshot) -> bool {
    let clone = snapshot.for_clone.as_ref().and_then(|id| state.compute.servers.get(id));
    let task = clone.filter(|clone| !clone.is_going()).and_then(|clone| clone.task.as_ref());

    // A reset of the clone's state keeps these steps, but not their task state.
    let makes_disks = |(_, step): &(TaskState, Step)| {
        matches!(step, Step::AwaitSnapshot | Step::Disks(DiskJob::Make(_)) | Step::Volumes)
    };

    snapshot.status != ServerSnapshotStatus::Error
        && task.is_some_and(|task| task.steps.iter().any(makes_disks))
}

/// Begins to delete a clone's snapshot, once the clone has no use for it and the source is idle.
pub fn delete_if_served(state: &mut State, now: Timestamp, snapshot: ServerSnapshot) {
    let source = state.compute.servers.get(&snapshot.server).filter(|_| !serves_clone(state, &snapshot));
    let source = source.filter(|source| check_idle(state, source, "delete_snapshot").is_ok());

    if let Some(source) = source.map(Owned::for_cloud) {
        begin_deleting(state, now, source, snapshot, String::new());
    }
}

fn begin_deleting(
    state: &mut State,
    now: Timestamp,
    server: Server,
    snapshot: ServerSnapshot,
    action: String,
) {
    snapshot_disks::delete_volume_snapshots(state, now, &server, &snapshot);

    let has_own_disks = snapshot.disks.iter().any(|disk| disk.volume_snapshot.is_none());
    let steps = steps(TaskState::DeletingSnapshot, &snapshot, if has_own_disks { &[Remove] } else { &[] });
    if has_own_disks {
        // If this fails, the snapshot is one like any other, which its user sees and deletes.
        let status = ServerSnapshotStatus::Deleting;
        state.volume.server_snapshots.put(ServerSnapshot { status, why: None, for_clone: None, ..snapshot });
    } else {
        state.volume.server_snapshots.remove(&snapshot.id);
    }

    let then = server.vm_state;
    tasks::begin(state, server, now, steps, Some(then), action);
}

/// `DELETE /servers/{server_id}/snapshots/{snapshot_id}`.
pub fn delete(ctx: &Ctx<'_>, state: &mut State) -> Result<Accepted, Halt> {
    let server = find(ctx, state)?.to_change(ctx, rule::SNAPSHOTS_DELETE)?;
    let snapshot = find_snapshot(ctx, state, &server)?.clone();
    check_server(ctx, state, &server, "delete_snapshot")?;
    if serves_clone(state, &snapshot) {
        return Err(
            Fault::conflict("A clone is being made of the snapshot. Delete the clone instead.").into()
        );
    }

    let action = history::begin(ctx, state, &server, "delete_snapshot");
    begin_deleting(state, ctx.now.into(), server, snapshot, action);
    Ok(Accepted::EMPTY)
}

/// Holds all disks of a snapshot but the excluded ones, or refuses.
fn hold_disks(
    state: &mut State,
    now: Timestamp,
    server: &Server,
    snapshot: &ServerSnapshot,
    excluded: &[String],
) -> Result<Vec<HeldDisk>, Fault> {
    let device_of = |disk| snapshot_disks::device(server, snapshot, disk);
    let is_unknown = |device: &&String| snapshot.disks.iter().all(|disk| device_of(disk) != device.as_str());
    if let Some(device) = excluded.iter().find(is_unknown) {
        return Err(Fault::bad_request(format!("The snapshot has no disk {device} to exclude.")));
    }

    let mut held = Vec::new();
    for disk in &snapshot.disks {
        let device = device_of(disk);
        if excluded.iter().any(|name| name == device) {
            continue;
        }

        if let Some(why) = snapshot_disks::obstacle(state, server, disk) {
            let id = &disk.id;
            return Err(Fault::conflict(format!(
                "Volume {id} cannot be rolled back: {why}. Exclude {device} to roll back the other disks."
            )));
        }

        if let Some(holder) =
            holders::refusal(state, Action::RollBack, &disk.id, std::slice::from_ref(&server.id))
        {
            return Err(Fault::conflict(format!(
                "Disk {device} cannot be rolled back while it {}.",
                holder.reason()
            )));
        }

        let mut status = None;
        if disk.volume_snapshot.is_some() {
            restores::check_not_imported(state, "volume", &disk.id)?;
            status = Some(cloud_volume::rollbacks::hold(state, now, &disk.id)?);
        }
        held.push(HeldDisk { disk: disk.clone(), status });
    }

    if held.is_empty() {
        return Err(Fault::bad_request("A rollback cannot exclude all disks."));
    }
    Ok(held)
}

/// `POST /servers/{server_id}/snapshots/{snapshot_id}/rollback`.
pub fn roll_back(ctx: &Ctx<'_>, state: &mut State, request: api::Rollback) -> Begun {
    let server = find(ctx, state)?.to_change(ctx, rule::SNAPSHOTS_ROLLBACK)?;
    let mut snapshot = find_snapshot(ctx, state, &server)?.clone();
    check_server(ctx, state, &server, "rollback")?;
    if snapshot.status != ServerSnapshotStatus::Available {
        return Err(Fault::conflict(format!("The snapshot's status is {}.", snapshot.status.word())).into());
    }

    let mut all_steps = Steps::new();
    if let Some(why) = restores::obstacle(&server) {
        if !request.stop || server.host.is_none() {
            let message = format!("Cannot roll back instance {} while it {why}. Stop it first.", server.id);
            return Err(Fault::conflict(message).into());
        }
        // This step also gives up a suspended guest's memory, which would not fit the disks.
        all_steps.push((TaskState::PoweringOff, Step::Host(Power::Off)));
    }

    if request.start {
        other_services::check_volumes_settled(state, &server)?;
    }

    snapshot.held = hold_disks(state, ctx.now.into(), &server, &snapshot, &request.exclude)?;
    let removes_domain =
        server.host.is_some() && guest_state::to_restore(state, &server, &snapshot).is_some();
    if removes_domain {
        all_steps.push((TaskState::RollingBack, Step::Host(Power::Gone)));
    }
    all_steps.extend(steps(TaskState::RollingBack, &snapshot, &[Prepare, Apply, CleanUp]));

    let mut then = if server.host.is_some() { VmState::Stopped } else { server.vm_state };
    if request.start {
        if server.host.is_none() {
            return Err(Fault::conflict("A shelved server cannot be started. Unshelve it afterwards.").into());
        }
        all_steps.push((TaskState::PoweringOn, Step::Host(Power::Running)));
        then = VmState::Active;
    } else if removes_domain {
        all_steps.push((TaskState::RollingBack, Step::Host(Power::Off)));
    }

    snapshot.status = ServerSnapshotStatus::RollingBack;
    snapshot.why = None;
    let response = api::ServerSnapshotResponse { snapshot: view(state, &server, &snapshot) };

    state.volume.server_snapshots.put(snapshot);
    begin(ctx, state, server, "rollback", all_steps, Some(then));
    Ok(Accepted::new(response))
}
