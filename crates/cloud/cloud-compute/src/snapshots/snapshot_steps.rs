//! How the steps of a server's task take a snapshot, delete it, or roll back to it ([`SnapshotStage`]).
//!
//! Invariant: once a rollback may have written to a disk, the task ends only when all its disks have the
//! snapshot's content, or all have their former content again. Meanwhile the task refuses every action that
//! could start the guest, and the volumes are held.

use super::{frozen_image_steps, guest_state, snapshot_disks};
use crate::actions::tasks;
use crate::hardware;
use crate::servers::history;
use cloud_state::compute::{Hosts, QueryStatus, Server, ServersBy, Step, TaskState, VmState};
use cloud_state::feed::digest;
use cloud_state::jobs::{Job, JobOutcome, JobSpec};
use cloud_state::volume::SnapshotStage::{self, Apply, CleanUp, Freeze, Prepare, Remove, Take, Thaw, Undo};
use cloud_state::volume::{ServerSnapshot, ServerSnapshotStatus, Status};
use cloud_state::{Owned, State, Timestamp};
use host_state::{Power, QuestionKind};
use http_core::Fault;
use std::time::Duration;
use types::Utime;

/// For so long a stage that can be given up is retried. That outlasts the watch of a dead client.
pub(super) const RETRY_LIMIT: Duration = Duration::from_secs(60);
/// After failing for so long, a clean-up is given up, and a server with half a rollback can be deleted.
pub(super) const STUCK_LIMIT: Duration = Duration::from_secs(600);

pub(super) const NOT_FROZEN: &str =
    "The guest's agent has not frozen it, and its image has os_require_quiesce.";

/// The snapshot that a server's present step works on, and the stage.
fn present(state: &State, server: &Server) -> Option<(ServerSnapshot, SnapshotStage)> {
    let Step::Snapshot { id, stage } = server.step()? else { return None };
    Some((state.volume.server_snapshots.get(id)?.clone(), *stage))
}

/// Ends the present stage. The last one ends the work on the snapshot.
fn advance(state: &mut State, now: Timestamp, mut server: Server, snapshot: ServerSnapshot) {
    let Some(task) = &mut server.task else { return };

    if matches!(task.steps.get(1), Some((_, Step::Snapshot { .. }))) {
        state.volume.server_snapshots.put(snapshot);
    } else {
        if snapshot.why.is_some() {
            // Without its action, the task's end does not record a success.
            history::end(state, &std::mem::take(&mut task.action), now, snapshot.why.clone());
        }
        conclude(state, now, snapshot);
    }

    tasks::advance(state, server, now);
}

/// The work on a snapshot has ended. It has failed if the snapshot has a reason.
fn conclude(state: &mut State, now: Timestamp, mut snapshot: ServerSnapshot) {
    let is_success = snapshot.why.is_none();

    match snapshot.status {
        ServerSnapshotStatus::Deleting if is_success => {
            state.volume.server_snapshots.remove(&snapshot.id);
            return;
        }
        ServerSnapshotStatus::RollingBack => {
            for held in std::mem::take(&mut snapshot.held) {
                let Some(before) = held.status else { continue };
                let status = if is_success { Status::Available } else { before };
                cloud_volume::restores::release(state, now, &held.disk.id, status, None);
            }
            snapshot.rolled_back = if is_success { Some(now) } else { snapshot.rolled_back };
            snapshot.status = ServerSnapshotStatus::Available;
        }
        _ => {
            for id in snapshot.disks.iter().filter_map(|disk| disk.volume_snapshot.as_ref()) {
                cloud_volume::end_snapshot(state, now, id, snapshot.why.as_deref());
            }
            snapshot.status =
                if is_success { ServerSnapshotStatus::Available } else { ServerSnapshotStatus::Error };
        }
    }

    state.volume.server_snapshots.put(snapshot);
}

/// A rollback that has failed goes on with these stages, and does not start the guest.
fn turn_back(server: &mut Server, snapshot: &ServerSnapshot, stages: &[SnapshotStage]) {
    let Some(task) = &mut server.task else { return };
    let step = |stage: &SnapshotStage| Step::Snapshot { id: snapshot.id.clone(), stage: *stage };

    task.steps.truncate(1);
    task.steps.extend(stages.iter().map(|stage| (TaskState::RollingBack, step(stage))));
    if server.host.is_some() && server.desired.power == Power::Gone {
        task.steps.push((TaskState::RollingBack, Step::Host(Power::Off)));
    }
    if task.then == Some(VmState::Active) {
        task.then = Some(VmState::Stopped);
    }
}

/// Takes the outcome of a stage's job.
pub fn finished(state: &mut State, now: Timestamp, job: &Job, outcome: &JobOutcome) {
    let server = job.key.strip_prefix(tasks::JOB_PREFIX).and_then(|id| state.compute.servers.get(id));
    let Some(server) = server else { return };
    if snapshot_disks::job(state, server).map(JobSpec::Disks).as_ref() != Some(&job.spec) {
        return;
    }
    let Some((mut snapshot, stage)) = present(state, server) else { return };
    let mut server = server.for_cloud();

    if let JobOutcome::Failed { why, again } = outcome {
        let tried_for = server.task.as_ref().map_or(Duration::ZERO, |task| now.since(task.since));
        let is_final = match stage {
            Undo => false,
            Apply => !again,
            CleanUp => !again || tried_for > STUCK_LIMIT,
            _ => !again || tried_for > RETRY_LIMIT,
        };
        if !is_final {
            return tasks::record_error(state, server, now, Some(why), 0);
        }

        match stage {
            Prepare | Apply => {
                turn_back(&mut server, &snapshot, if stage == Apply { &[Undo, CleanUp] } else { &[CleanUp] });
                snapshot.why =
                    Some(format!("The rollback has failed, and the disks stay as they were: {why}"));
            }
            Take => snapshot.why = Some(format!("The snapshot was not taken: {why}")),
            Remove => snapshot.why = Some(format!("The snapshot was not deleted: {why}")),
            // The disks are whole. The next rollback removes an undo snapshot that is left.
            _ => {}
        }
    } else if stage == Take {
        guest_state::save(state, &server, &snapshot);
    } else if stage == Apply {
        guest_state::restore(state, &server, &snapshot);
    }

    advance(state, now, server, snapshot);
}

/// Has a guest frozen or thawed for the snapshot or image `id`. Gives the number of its file systems that
/// this has concerned, or `None` while the answer is outstanding.
pub(super) fn ask_guest(
    hosts: &Hosts,
    now: Utime,
    server: &Server,
    id: &str,
    stage: SnapshotStage,
) -> Option<u64> {
    let question = if stage == Freeze { QuestionKind::Freeze } else { QuestionKind::Thaw };
    let host = server.host.as_deref().unwrap_or_default();

    match hosts.query(now, digest(&(id, stage)), host, &server.id, question) {
        QueryStatus::Pending => None,
        QueryStatus::Answered(Ok(count)) => Some(count.as_u64().unwrap_or(0)),
        QueryStatus::Answered(Err(_)) | QueryStatus::NoAnswer => Some(0),
    }
}

/// Has hosts freeze and thaw the guests whose steps wait for that. The leader calls this after each event.
///
/// A guest cannot fail its snapshot by not answering: the disks are then as after a power cut.
pub fn follow_guests(state: &mut State, hosts: &Hosts, now: Utime) {
    for server in state.compute.servers.by(ServersBy::GuestAgent).map(Owned::for_cloud).collect::<Vec<_>>() {
        let Some((mut snapshot, stage)) = present(state, &server) else {
            frozen_image_steps::follow(state, hosts, now, server);
            continue;
        };
        let Some(file_systems) = ask_guest(hosts, now, &server, &snapshot.id, stage) else { continue };

        // Fewer are thawed if the host has done that first, which may have been before the snapshot.
        let has_held = stage == Freeze || file_systems == snapshot.frozen;
        snapshot.frozen = if has_held { file_systems } else { 0 };
        if stage == Thaw && snapshot.frozen == 0 && hardware::check_snapshot(&server).is_err() {
            snapshot.why.get_or_insert_with(|| NOT_FROZEN.to_owned());
        }

        advance(state, now.into(), server, snapshot);
    }
}

/// Keeps a task from taking its snapshot or from rolling back to it, if it may have done so long ago.
pub fn break_off(state: &mut State, now: Timestamp, mut server: Server, why: &str) {
    let Some((mut snapshot, stage)) = present(state, &server) else {
        if interrupt(state, now, &server, Interruption::Reset).is_ok() {
            tasks::give_up(state, server, now, why.to_owned());
        }
        return;
    };

    match stage {
        Freeze => {
            if let Some(task) = &mut server.task {
                task.steps.retain(|(_, step)| !matches!(step, Step::Snapshot { stage: Take, .. }));
            }
        }
        Take => {}
        Prepare => turn_back(&mut server, &snapshot, &[CleanUp]),
        // Only a rollback that has not ended has undo snapshots.
        Apply => turn_back(&mut server, &snapshot, &[Undo, CleanUp]),
        Thaw | Remove | Undo | CleanUp => return,
    }

    snapshot.why = Some(why.to_owned());
    advance(state, now, server, snapshot);
}

/// What is about to replace a server's task.
#[derive(PartialEq)]
pub enum Interruption {
    Reset,
    Deletion,
}

/// Calls off a rollback that still waits for its guest to stop, and refuses to end other work on a snapshot.
pub fn interrupt(state: &mut State, now: Timestamp, server: &Server, by: Interruption) -> Result<(), Fault> {
    let Some(task) = &server.task else { return Ok(()) };
    let snapshot = task.steps.iter().find_map(|(_, step)| match step {
        Step::Snapshot { id, .. } => state.volume.server_snapshots.get(id),
        _ => None,
    });
    let Some(snapshot) = snapshot.cloned() else { return Ok(()) };

    let Some(Step::Snapshot { stage, .. }) = server.step() else {
        let why = Some("The rollback was called off, and the disks stay as they were.".to_owned());
        conclude(state, now, ServerSnapshot { why, ..snapshot });
        return Ok(());
    };

    let is_stuck =
        matches!(stage, Apply | Undo) && task.last_error.is_some() && now.since(task.since) > STUCK_LIMIT;
    if by == Interruption::Reset || !is_stuck {
        let task_state = task.steps[0].0.word();
        return Err(Fault::conflict(format!("Instance {} is in task_state {task_state}.", server.id)));
    }

    // Volumes that outlive the server get their former content back, and keep their snapshots.
    for held in &snapshot.held {
        let Some(whole) = &held.disk.volume_snapshot else { continue };
        let why = format!("The rollback to snapshot {whole} was given up when its server was deleted.");
        cloud_volume::restores::release(state, now, &held.disk.id, Status::Error, Some(&why));
        cloud_volume::half_written::undo_rollback(&mut state.volume, now, &held.disk.id);
    }
    state.volume.server_snapshots.remove(&snapshot.id);
    Ok(())
}
