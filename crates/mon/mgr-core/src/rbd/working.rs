//! Tasks at work: each begins when it is due, and ends, fails for good, or is tried again.

use super::action::Action;
use super::job::{Done, Job, TASKS, WorkerRequest};
use super::state::{Purpose, READ_AGAIN};
use super::tasks::{State, Task};
use super::texts::{line, rados, rbd};
use crate::commands::progress;
use crate::{Cluster, Manager, ManagerEffects};
use command::Output;
use command::print::python;
use serde_json::{Value, json};
use types::{Errno, Utime};

/// Stock's words for a failure to change the object with the tasks.
const NOT_KEPT: &str = "Failed to operate write op for oid rbd_task";

/// As module `progress` shows what the task is about.
fn refs(task: &Task) -> Value {
    let mut all = json!({"origin": "rbd_support"});
    if let (Value::Object(all), Value::Object(refs)) = (&mut all, task.refs.json()) {
        all.extend(refs);
    }
    all
}

/// Begins the tasks that are due.
pub(super) fn begin_due(mgr: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects) {
    for id in mgr.rbd.tasks.due(c.now) {
        let Some(task) = mgr.rbd.tasks.get(&id) else { continue };
        if c.osdmap.pool(task.at.pool).is_none() {
            // The image went with its pool, and so did the task's key.
            end(mgr, c, &id, None);
            continue;
        }

        let name = task.refs.name.clone();
        let image = task.refs.id.clone();
        let job = Job::Work {
            at: task.at.clone(),
            action: task.refs.action,
            name: name.unwrap_or_default(),
            id: image.unwrap_or_default(),
        };

        let job = mgr.rbd.begin(job, Purpose::Work(id.clone()), out);
        if let Some(task) = mgr.rbd.tasks.get(&id) {
            task.state = State::Runs(job, 0.0);
        }
    }
}

/// A new task is in its pool, or could not be put there.
pub(super) fn kept(mgr: &mut Manager, out: &mut ManagerEffects, id: &str, result: Result<Done, Errno>) {
    let Some(task) = mgr.rbd.tasks.get(id) else { return };
    let State::New(waiting) = std::mem::replace(&mut task.state, State::Waits(Utime::ZERO)) else { return };
    let answer = match result {
        Ok(_) => Ok(line(python(&task.json()))),
        Err(e) => {
            mgr.rbd.tasks.remove(id, false);
            Err((e, rados(e, NOT_KEPT)))
        }
    };
    out.answers.extend(waiting.into_iter().map(|token| (token, answer.clone())));
}

pub(super) fn advanced(mgr: &mut Manager, c: &Cluster<'_>, id: &str, part: f64) {
    let Some(task) = mgr.rbd.tasks.get(id).filter(|t| !t.canceled) else { return };
    if let State::Runs(_, done) = &mut task.state {
        *done = part;
        progress::update_event(&mut mgr.progress, c, id, &task.message, refs(task), part);
    }
}

/// The text of a failure that no second try mends.
fn for_good(action: Action, e: Errno) -> Option<&'static str> {
    Some(match (e, action) {
        (Errno::ENOENT, _) => "Image does not exist",
        (Errno::EINVAL, Action::Flatten) => "Image does not have parent",
        (Errno::EINVAL, Action::MigrationExecute | Action::MigrationAbort) => "Image is not migrating",
        (Errno::EINVAL, Action::MigrationCommit) => "Image is not migrating or migration not executed",
        _ => return None,
    })
}

/// Stock's words for a failure that may pass.
fn for_now(task: &Task, e: Errno) -> String {
    let name = task.refs.name.as_deref().unwrap_or_default();
    match task.refs.action {
        Action::Flatten => rbd(e, &format!("error flattening {name}")),
        Action::Remove => rbd(e, "error removing image"),
        Action::TrashRemove => rbd(e, "error deleting image from trash"),
        Action::MigrationExecute => rbd(e, "error executing migration"),
        Action::MigrationCommit => rbd(e, "error committing migration"),
        Action::MigrationAbort => rbd(e, "error aborting migration"),
    }
}

/// The work of a task has ended, for better or worse.
pub(super) fn ended(
    mgr: &mut Manager,
    c: &Cluster<'_>,
    out: &mut ManagerEffects,
    id: &str,
    result: Result<Done, Errno>,
) {
    let Some(task) = mgr.rbd.tasks.get(id) else { return };
    if task.canceled {
        // (Everybody was told so already, and its key is gone.)
        return drop(mgr.rbd.tasks.remove(id, false));
    }

    let why = match result {
        Ok(_) => None,
        // The worker lost its connection.
        Err(Errno::ESHUTDOWN) => return task.state = State::Waits(c.now + READ_AGAIN),
        Err(e) => match for_good(task.refs.action, e) {
            Some(why) => Some(why.to_owned()),
            None => {
                let why = for_now(task, e);
                return task.failed(c.now, why);
            }
        },
    };
    task.state = State::Ends(why);
    let job = Job::Keep { at: task.at.clone(), object: TASKS, key: task.key(), value: None };
    mgr.rbd.begin(job, Purpose::Over(id.to_owned()), out);
}

/// The key of a task that has ended is gone. Were it not, another manager would begin the task again.
pub(super) fn over(mgr: &mut Manager, c: &Cluster<'_>, id: &str, result: Result<Done, Errno>) {
    let Some(task) = mgr.rbd.tasks.get(id) else { return };
    match (result, &task.state) {
        (Err(e), _) if !task.canceled => task.failed(c.now, rados(e, NOT_KEPT)),
        (_, State::Ends(why)) => {
            let why = why.clone();
            end(mgr, c, id, why);
        }
        _ => {}
    }
}

/// Forgets a task and tells how it ended.
fn end(mgr: &mut Manager, c: &Cluster<'_>, id: &str, why: Option<String>) {
    if let Some(task) = mgr.rbd.tasks.remove(id, why.is_none()) {
        progress::ended(&mut mgr.progress, c, id, &task.message, refs(&task), why);
    }
}

/// Cancels a task: it ends soon if it runs, and is kept no more.
pub(super) fn cancel(mgr: &mut Manager, c: &Cluster<'_>, out: &mut ManagerEffects, token: u64, id: &str) {
    let Some(task) = mgr.rbd.tasks.get(id) else { return };
    if let State::Runs(job, _) = task.state {
        out.jobs.push(WorkerRequest::End(job));
    }

    // (It is too late for one whose work is done.)
    if !task.canceled && !matches!(task.state, State::Ends(_)) {
        task.canceled = true;
        let why = Some("Operation canceled".to_owned());
        progress::ended(&mut mgr.progress, c, id, &task.message, refs(task), why);
    }

    let job = Job::Keep { at: task.at.clone(), object: TASKS, key: task.key(), value: None };
    mgr.rbd.begin(job, Purpose::Cancel(token, id.to_owned()), out);
}

/// The key of a canceled task is gone. One whose key stayed is a task as before.
pub(super) fn canceled(
    mgr: &mut Manager,
    out: &mut ManagerEffects,
    token: u64,
    id: &str,
    result: Result<Done, Errno>,
) {
    if let Some(task) = mgr.rbd.tasks.get(id) {
        task.canceled &= result.is_ok();
        if task.canceled && !matches!(task.state, State::Runs(..)) {
            mgr.rbd.tasks.remove(id, false);
        }
    }

    out.answers.push((token, result.map(|_| Output::default()).map_err(|e| (e, rados(e, NOT_KEPT)))));
}
