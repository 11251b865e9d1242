//! An image of a server whose guest has an agent. The guest is frozen only while its disks get snapshots.
//!
//! The task is `Freeze`, `Take`, `Thaw`, and the image's own step. The volume service takes the snapshots of
//! volumes, once the guest is frozen. A root disk gets the RBD snapshot `snapshot-IMAGE`, which each attempt
//! of the copy reads, and which a last stage, `Remove`, takes away.

use super::snapshot_steps::{NOT_FROZEN, RETRY_LIMIT, STUCK_LIMIT, ask_guest};
use crate::actions::action_steps::root;
use crate::actions::tasks;
use crate::operator::steward::can_freeze;
use crate::servers::history;
use crate::{hardware, other_services};
use cloud_image::{Writer, of_servers};
use cloud_state::compute::{DiskJob, FrozenImage, Hosts, Server, Step, Task};
use cloud_state::image::Image;
use cloud_state::jobs::{Job, JobOutcome, JobSpec};
use cloud_state::volume::SnapshotStage::{Freeze, Remove, Take, Thaw};
use cloud_state::volume::{CopyStatus, Snapshot, SnapshotJob};
use cloud_state::{Owned, State, Timestamp};
use http_core::Fault;
use levels::CloudLevel;
use std::time::Duration;
use types::Utime;

fn is_frozen_for_images(state: &State, server: &Server) -> bool {
    can_freeze(server) && state.level() >= CloudLevel::V5
}

/// Refuses the image of a guest that must be frozen for it, and cannot be.
pub fn check(state: &State, server: &Server) -> Result<(), Fault> {
    if is_frozen_for_images(state, server) { Ok(()) } else { hardware::check_snapshot(server) }
}

/// The steps that make an image of a server.
pub fn steps(state: &State, server: &Server, image: &str) -> Vec<Step> {
    let copy = Step::Image(image.to_owned());
    if !is_frozen_for_images(state, server) {
        return vec![copy];
    }

    let disk = root(server);
    let step = |stage| {
        Step::FrozenImage(FrozenImage { image: image.to_owned(), disk: disk.clone(), stage, file_systems: 0 })
    };
    let mut steps = vec![step(Freeze), step(Take), step(Thaw), copy];
    if disk.is_some() {
        steps.push(step(Remove));
    }
    steps
}

fn present(server: &Server) -> Option<FrozenImage> {
    let Step::FrozenImage(step) = server.step()? else { return None };
    Some(step.clone())
}

/// The work in RBD that a stage waits for.
pub fn job(state: &State, step: &FrozenImage) -> Option<DiskJob> {
    let disk = step.disk.as_ref().filter(|_| step.is_disk_work())?;
    let images = vec![(state.storage().disks.pool.locate(disk), step.image.clone())];
    Some(DiskJob::Snapshot(SnapshotJob { stage: step.stage, id: step.image.clone(), images }))
}

/// The snapshots of volumes that an unfinished image consists of.
fn volume_snapshots(state: &State, image: &str) -> Vec<String> {
    match state.image.images.get(image).and_then(|image| image.writer.as_ref()) {
        Some(Writer::Snapshots { snapshots }) => snapshots.clone(),
        _ => Vec::new(),
    }
}

/// Deletes an image, with its snapshots, unless it is complete.
fn discard(state: &mut State, now: Timestamp, server: &Server, image: &str) {
    if other_services::is_saved(state, image) != Ok(false) {
        return;
    }

    for id in volume_snapshots(state, image) {
        // One that is not taken yet fails with its image. Else it could not be deleted.
        let untaken = state.volume.snapshots.get(&id).filter(|it| it.status == CopyStatus::Creating);
        if let Some(snapshot) = untaken.map(Owned::for_cloud) {
            state.volume.save(Snapshot { status: CopyStatus::Error, is_busy: false, ..snapshot });
        }
        cloud_volume::delete_snapshot_of(state, now, &server.project, &id);
    }
    of_servers::delete(state, now, image);
}

/// Ends the present step, and the action with a failure. The guest is still thawed, and the disk cleaned up.
pub fn abort(state: &mut State, now: Timestamp, mut server: Server, image: &str, why: String) {
    discard(state, now, &server, image);
    let Some(task) = &mut server.task else { return };

    // Without its action, the task's end does not record a success.
    history::end(state, &std::mem::take(&mut task.action), now, Some(why));
    let later = task.steps.split_off(1);
    task.steps.extend(later.into_iter().filter(|(_, step)| matches!(step, Step::FrozenImage(_))));
    tasks::advance(state, server, now);
}

/// The image that a server's present step copies from a snapshot, which must go even if the copy fails.
pub fn being_copied(server: &Server) -> Option<String> {
    match &server.task.as_ref()?.steps[..] {
        [(_, Step::Image(image)), (_, Step::FrozenImage(_)), ..] => Some(image.clone()),
        _ => None,
    }
}

/// A reset of the state ends this task. Gives the step that must still be done. The host thaws the guest.
pub fn interrupt(state: &mut State, now: Timestamp, server: &Server, task: &Task) -> Option<Step> {
    let mut clean_up = None;
    for (_, step) in &task.steps {
        match step {
            Step::FrozenImage(FrozenImage { stage: Thaw, image, .. }) => discard(state, now, server, image),
            Step::FrozenImage(FrozenImage { stage: Remove, .. }) => clean_up = Some(step.clone()),
            _ => {}
        }
    }
    clean_up
}

/// Takes the outcome of a stage's job.
pub fn finished(state: &mut State, now: Timestamp, done: &Job, outcome: &JobOutcome) {
    let server = done.key.strip_prefix(tasks::JOB_PREFIX).and_then(|id| state.compute.servers.get(id));
    let Some((server, step)) = server.zip(server.and_then(present)) else { return };
    if job(state, &step).map(JobSpec::Disks).as_ref() != Some(&done.spec) {
        return;
    }
    let server = server.for_cloud();

    if let JobOutcome::Failed { why, again } = outcome {
        let tried_for = server.task.as_ref().map_or(Duration::ZERO, |task| now.since(task.since));
        let limit = if step.stage == Take { RETRY_LIMIT } else { STUCK_LIMIT };
        if *again && tried_for <= limit {
            return tasks::record_error(state, server, now, Some(why), 0);
        }
        if step.stage == Take {
            return abort(state, now, server, &step.image, format!("The snapshot was not taken: {why}"));
        }
    }
    tasks::advance(state, server, now);
}

fn note_freeze(state: &mut State, now: Timestamp, server: &mut Server, image: &str, file_systems: u64) {
    for (_, step) in server.task.iter_mut().flat_map(|task| &mut task.steps) {
        if let Step::FrozenImage(step @ FrozenImage { stage: Thaw, .. }) = step {
            step.file_systems = file_systems;
        }
    }

    // The volume service looks for work when an image changes, and not when a server does.
    if let Some(image) = state.image.images.get(image).map(Owned::for_cloud) {
        state.image.images.put(Image { updated: now, ..image });
    }
}

/// Ends a stage that is no job, once the guest or its volumes are that far.
///
/// A guest whose agent does not answer gets an image as after a power cut, unless it has `os_require_quiesce`.
pub fn follow(state: &mut State, hosts: &Hosts, now: Utime, mut server: Server) {
    let Some(step) = present(&server) else { return };

    if step.stage == Take {
        let is_being_taken =
            |id: &String| state.volume.snapshots.get(id).is_some_and(|it| it.status == CopyStatus::Creating);
        if !volume_snapshots(state, &step.image).iter().any(is_being_taken) {
            tasks::advance(state, server, now.into());
        }
        return;
    }

    let Some(file_systems) = ask_guest(hosts, now, &server, &step.image, step.stage) else { return };
    // Fewer are thawed if the host has done that first, which may have been before the snapshots.
    let has_held = file_systems > 0 && file_systems == step.file_systems;
    let has_failed = server.task.as_ref().is_some_and(|task| task.action.is_empty());

    if step.stage == Freeze {
        note_freeze(state, now.into(), &mut server, &step.image, file_systems);
    } else if !has_held && !has_failed && hardware::check_snapshot(&server).is_err() {
        return abort(state, now.into(), server, &step.image, NOT_FROZEN.to_owned());
    }
    tasks::advance(state, server, now.into());
}
