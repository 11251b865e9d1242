//! Begins the task of a [frozen image](super::frozen_images), and leads it from stage to stage.

use super::frozen_images::{give_up, job, volume_snapshots};
use super::snapshot_steps::{NOT_FROZEN, RETRY_LIMIT, STUCK_LIMIT, ask_guest};
use crate::actions::action_steps::root;
use crate::actions::tasks;
use crate::hardware;
use crate::operator::steward::can_freeze;
use cloud_state::compute::{FrozenImage, Hosts, Server, Step};
use cloud_state::image::Image;
use cloud_state::jobs::{Job, JobOutcome, JobSpec};
use cloud_state::volume::CopyStatus;
use cloud_state::volume::SnapshotStage::{Freeze, Remove, Take, Thaw};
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

/// Takes the outcome of a stage's job.
pub fn finished(state: &mut State, now: Timestamp, done: &Job, outcome: &JobOutcome) {
    let server = done.key.strip_prefix(tasks::JOB_PREFIX).and_then(|id| state.compute.servers.get(id));
    let Some((server, step)) = server.zip(server.and_then(present)) else { return };
    if job(state, &step).map(JobSpec::Disks).as_ref() != Some(&done.spec) {
        return;
    }
    let mut server = server.for_cloud();

    if let JobOutcome::Failed { why, again } = outcome {
        let tried_for = server.task.as_ref().map_or(Duration::ZERO, |task| now.since(task.since));
        let limit = if step.stage == Take { RETRY_LIMIT } else { STUCK_LIMIT };
        if *again && tried_for <= limit {
            return tasks::record_error(state, server, now, Some(why), 0);
        }
        if step.stage == Take {
            give_up(state, now, &mut server, &step.image, format!("The snapshot was not taken: {why}"));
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
/// Without `os_require_quiesce`, a guest whose agent does not answer gets an image as after a power cut.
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
        give_up(state, now.into(), &mut server, &step.image, NOT_FROZEN.to_owned());
    }
    tasks::advance(state, server, now.into());
}
