//! `os-resetState`: an administrator breaks off whatever a server does.
//!
//! The next action must find nothing half done. So the record is settled at once, and what has begun outside
//! of it goes on as a cleanup task ([`Task::is_cleanup`]). Clients do not see that task, and it refuses no
//! action: its steps become the first of the next one.

use super::{local_disks, resize, tasks};
use crate::guests::boot_check;
use crate::migration::migrations;
use crate::other_services;
use crate::servers::history;
use crate::snapshots::snapshot_steps::{self, Interruption};
use cloud_api::Accepted;
use cloud_api::compute::actions::{ResetState, ResetTarget};
use cloud_state::compute::{DiskJob, Server, ServerFault, Step, Task, TaskState, VmState};
use cloud_state::{Ctx, Halt, State, Timestamp};
use host_state::Power;
use http_core::Fault;

const REASON: &str = "An administrator reset the state.";

/// The administrator's state holds until the next action.
pub fn reset_state(
    ctx: &Ctx<'_>,
    state: &mut State,
    mut s: Server,
    args: ResetState,
) -> Result<Accepted, Halt> {
    if s.is_going() {
        return Err(Fault::conflict(format!("Instance {} is being deleted.", s.id)).into());
    }
    if s.step() == Some(&Step::Migration) {
        return Err(Fault::conflict(format!("Instance {} is migrating. Abort that first.", s.id)).into());
    }

    crate::snapshots::restores::check_not_restoring(&s)?;
    let now = Timestamp::from(ctx.now);
    snapshot_steps::interrupt(state, now, &s, Interruption::Reset)?;

    let mut cleanup = Vec::new();
    if let Some(task) = s.task.take() {
        migrations::task_failed(state, &s.id, now, REASON, true);
        history::end(state, &task.action, now, Some(REASON.into()));
        settle_size(state, &mut s, &task)?;
        delete_images(state, &s, &task, now);
        cleanup = unfinished_work(state, &mut s, &task);
        cleanup.extend(crate::snapshots::frozen_images::interrupt(state, now, &s, &task));
    }

    history::note(ctx, state, &s, "resetState");

    // Nobody can confirm or revert a resize from here on.
    migrations::conclude(state, &s.id, now, true);
    cleanup.extend(resize::commit(&mut s));
    s.vm_state = match args.state {
        ResetTarget::Active => VmState::Active,
        ResetTarget::Error => VmState::Error,
    };

    s.fault = (s.vm_state == VmState::Error).then(|| ServerFault {
        code: 500,
        message: "An administrator set this state.".into(),
        at: now,
    });

    if cleanup.is_empty() {
        state.compute.save(Server { updated: now, ..s });
    } else {
        let steps = cleanup.into_iter().map(|step| (TaskState::Hidden, step)).collect();
        let then = s.vm_state;
        tasks::begin(state, s, now, steps, Some(then), String::new());
    }

    Ok(Accepted::EMPTY)
}

fn steps(task: &Task) -> impl Iterator<Item = &Step> {
    task.steps.iter().map(|(_, step)| step)
}

fn is_storage_work(step: &&Step) -> bool {
    matches!(step, Step::Disks(_) | Step::Volumes)
}

/// A resize or a revert counts once it has reached the disks, and is taken back before that.
fn settle_size(state: &State, s: &mut Server, task: &Task) -> Result<(), Fault> {
    let reverts = steps(task).any(|step| matches!(step, Step::Size(_)));
    let is_early =
        matches!(task.steps.first(), Some((TaskState::ResizePrep | TaskState::ResizeMigrating, _)));
    match steps(task).find(|step| !is_storage_work(step)) {
        Some(Step::Size(old)) => {
            s.go_back_to(old.clone());
            return Ok(());
        }
        _ if reverts => {}
        _ if is_early => s.go_back_to(s.old_size.clone().unwrap_or_else(|| s.size.clone())),
        _ => return Ok(()),
    }

    steps(task).skip_while(is_storage_work).try_for_each(|step| match step {
        Step::Disks(job) => local_disks::cancel(state, s, job),
        _ => Ok(()),
    })
}

/// An image that is still being made could get what a later action writes to the disk.
fn delete_images(state: &mut State, s: &Server, task: &Task, now: Timestamp) {
    // One of volumes has its snapshots already.
    let has_root = s.disks.first().is_some_and(|d| d.volume().is_none());
    for step in steps(task) {
        if let Step::Image(id) = step
            && has_root
            && other_services::is_saved(state, id) == Ok(false)
        {
            cloud_image::of_servers::delete(state, now, id);
        }
    }
}

/// The steps that must end before the guest may start again.
fn unfinished_work(state: &State, s: &mut Server, task: &Task) -> Vec<Step> {
    let mut work: Vec<Step> = steps(task).take_while(is_storage_work).cloned().collect();
    match steps(task).next() {
        // After a lost live migration the domain has memory that no longer fits the disks.
        Some(Step::Host(Power::Gone)) => work = vec![Step::Host(Power::Gone), Step::Host(Power::Off)],
        // Half a rollback is no disk, and a volume's own task goes on in any case.
        Some(Step::Disks(DiskJob::GoBack { .. })) => {}
        Some(Step::Volumes) if other_services::volumes(state, s).is_ok() => {}
        Some(Step::Volumes) => work = give_up(s, &work),
        Some(Step::Disks(_)) if task.late => work = give_up(s, &work),
        _ => {}
    }
    // It belongs to a boot, which does not follow any more.
    work.retain(|step| *step != boot_check::STEP);

    for step in steps(task) {
        if let Step::Rescue(Some(name)) = step
            && s.rescue.is_none()
        {
            work.push(Step::Disks(DiskJob::Remove(vec![name.clone()])));
        }
    }

    work
}

/// What takes the place of work whose first step has failed. A server has one job at a time, so even a
/// removal of nothing waits for the end of a job that still runs.
fn give_up(s: &mut Server, work: &[Step]) -> Vec<Step> {
    let mut unused = Vec::new();
    for (n, step) in work.iter().enumerate() {
        match step {
            Step::Disks(DiskJob::Remove(names)) if n > 0 => unused.extend(names.iter().cloned()),
            Step::Disks(job) => unused.extend(local_disks::give_up(s, job)),
            _ => {}
        }
    }

    vec![Step::Disks(DiskJob::Remove(unused))]
}
