//! What all actions of a server share: the check of its state, and the beginning of its task.

use super::tasks::{self, Steps};
use crate::guests::boot_check;
use crate::servers::history;
use cloud_state::compute::{Server, Source, Step, Task, TaskState, VmState};
use cloud_state::{Ctx, State, Timestamp};
use http_core::Fault;

/// Refuses an action unless the server is in one of these states, and its task can be interrupted.
pub fn check(s: &Server, what: &str, states: &[VmState]) -> Result<(), Fault> {
    let message = |why: &str, is: &str| {
        Err(Fault::conflict(format!("Cannot '{what}' instance {} while it is in {why} {is}", s.id)))
    };
    if s.is_going() {
        return message("task_state", "deleting");
    }

    // (A step of the host alone can be replaced by another one. Work on disks ends first.)
    let is_light = s.task.as_ref().is_none_or(|t| {
        let steps: Vec<&Step> =
            t.steps.iter().map(|(_, step)| step).filter(|step| **step != boot_check::STEP).collect();
        t.then.is_none_or(VmState::is_plain)
            && (s.vm_state.is_plain() || s.vm_state == VmState::Error)
            && matches!(steps[..], [Step::Host(_) | Step::Restart { .. }])
            && s.launched.is_some()
    });

    // A guest that cannot be saved or restored must not be stuck.
    let is_stuck =
        s.task.as_ref().is_some_and(|t| t.late) && matches!(s.step(), Some(Step::Save | Step::Restore));
    if !is_light && !is_stuck && !s.task.as_ref().is_some_and(Task::is_cleanup) {
        return message("task_state", s.task_state().map_or("late", TaskState::word));
    }

    if s.host.is_none() && !matches!(s.vm_state, VmState::Shelved | VmState::ShelvedOffloaded) {
        let advice = if s.disks.is_empty() { "" } else { ". It has no host: unshelve it." };
        return Err(Fault::conflict(format!("Instance {} is not ready{advice}", s.id)));
    }

    // A rescued guest's disks are named in their order, also after a reset of its state.
    if s.rescue.is_some() && what.ends_with("_volume") {
        return message("vm_state", VmState::Rescued.word());
    }
    if !states.contains(&s.vm_state) {
        return message("vm_state", s.vm_state.word());
    }

    Ok(())
}

/// Begins a task, and its row in the history.
pub fn begin(ctx: &Ctx<'_>, state: &mut State, s: Server, action: &str, steps: Steps, then: Option<VmState>) {
    let action = history::begin(ctx, state, &s, action);
    tasks::begin(state, s, Timestamp::from(ctx.now), steps, then, action);
}

/// The image of `vms` that a server starts from, unless that is a volume.
pub fn root(s: &Server) -> Option<String> {
    match &s.disks.first()?.source {
        Source::Own(name) => Some(name.clone()),
        Source::Volume { .. } => None,
    }
}
