//! Commands on tasks: `rbd task add *`, `list` and `cancel`.

use super::action::Action;
use super::job::{Done, Job, TASKS};
use super::spec::ImageSpec;
use super::state::Purpose;
use super::task_request::TaskRequest;
use super::tasks::{Refs, State, Task};
use super::texts::{Failure, Later, line, missing, not_ready, rbd};
use super::working;
use crate::{Cluster, DeferredCommand, Manager, ManagerEffects};
use command::print::{python, python_indented};
use serde_json::Value;
use types::Errno;

/// The same work is one task, whoever asks for it how often: the answer shows the task that there is.
fn answer_of_same(mgr: &mut Manager, refs: &Refs, token: u64) -> Option<Later> {
    let task = mgr.rbd.tasks.find(refs)?;
    if let State::New(waiting) = &mut task.state {
        waiting.push(token);
        return Some(Ok(None));
    }
    Some(Ok(Some(line(python(&task.json())))))
}

pub(super) fn add(
    mgr: &mut Manager,
    c: &Cluster<'_>,
    out: &mut ManagerEffects,
    a: &DeferredCommand,
) -> Later {
    let (action, argument) = match a.request.prefix.strip_prefix("rbd task add ").unwrap_or_default() {
        "flatten" => (Action::Flatten, "image_spec"),
        "remove" => (Action::Remove, "image_spec"),
        "trash remove" => (Action::TrashRemove, "image_id_spec"),
        "migration execute" => (Action::MigrationExecute, "image_spec"),
        "migration commit" => (Action::MigrationCommit, "image_spec"),
        _ => (Action::MigrationAbort, "image_spec"),
    };

    let spec = ImageSpec::read(c, &a.request.str(argument).ok_or_else(|| missing(argument))?)?;
    if !(a.may_use)(&spec.pool, &spec.namespace) {
        let why = format!("not authorized on pool={}, namespace={}", spec.pool, spec.namespace);
        return Err((Errno::EACCES, why));
    }

    let at = spec.pool_namespace(c)?;
    if !mgr.rbd.knows(c, at.pool) {
        return not_ready();
    }

    let request = TaskRequest { token: a.token, action, spec, at: at.clone() };
    let image = request.spec.image.clone();
    let job = match action {
        Action::TrashRemove => {
            // Also when it is removed from there already.
            if let Some(answer) = answer_of_same(mgr, &request.refs(None), a.token) {
                return answer;
            }
            Job::FindInTrash(at, image)
        }
        _ => Job::StatImage(at, image),
    };
    mgr.rbd.begin(job, Purpose::Add(request), out);
    Ok(None)
}

/// The image was looked at.
pub(super) fn on_lookup(
    mgr: &mut Manager,
    c: &Cluster<'_>,
    out: &mut ManagerEffects,
    request: TaskRequest,
    found: Result<Done, Errno>,
) {
    let token = request.token;
    let answer = add_found(mgr, c, out, request, found);
    out.answers.extend(answer.transpose().map(|a| (token, a)));
}

fn add_found(
    mgr: &mut Manager,
    c: &Cluster<'_>,
    out: &mut ManagerEffects,
    request: TaskRequest,
    found: Result<Done, Errno>,
) -> Later {
    let in_trash = request.action == Action::TrashRemove;
    let image = match found {
        Ok(Done::Image(info)) => Some(info),
        Ok(_) => None,
        Err(Errno::ENOENT) if !in_trash => None,
        Err(e) if in_trash => return Err((e, rbd(e, "error retrieving image from trash"))),
        Err(e) => return Err((e, rbd(e, &format!("error opening image {}", request.spec.image)))),
    };

    let refs = request.refs(image.as_ref().map(|i| i.id.clone()));
    if let Some(answer) = answer_of_same(mgr, &refs, request.token) {
        return answer;
    }

    if !in_trash {
        request.check(image.as_ref())?;
    }

    let id = c.new_id();
    let message = request.message();
    let task = mgr.rbd.tasks.add(request.at.clone(), refs, message, id.clone(), request.token);
    let value = Some(python(&task.json()));
    let job = Job::Keep { at: request.at, object: TASKS, key: task.key(), value };
    mgr.rbd.begin(job, Purpose::New(id), out);
    Ok(None)
}

/// The task that a command names, if its sender may see it.
fn named<'a>(mgr: &'a mut Manager, a: &DeferredCommand, id: &str) -> Result<&'a mut Task, Failure> {
    let task = mgr.rbd.tasks.get(id).filter(|t| (a.may_use)(&t.refs.pool, &t.refs.namespace));
    task.ok_or_else(|| (Errno::ENOENT, format!("No such task {id}")))
}

pub(super) fn list(mgr: &mut Manager, a: &DeferredCommand) -> Later {
    let shown = match a.request.str("task_id").filter(|id| !id.is_empty()) {
        Some(id) => named(mgr, a, &id)?.json(),
        None => {
            let mut all = mgr.rbd.tasks.list();
            all.retain(|t| (a.may_use)(&t.refs.pool, &t.refs.namespace));
            Value::Array(all.into_iter().map(|t| t.json()).collect())
        }
    };
    Ok(Some(line(python_indented(&shown))))
}

pub(super) fn cancel(
    mgr: &mut Manager,
    c: &Cluster<'_>,
    out: &mut ManagerEffects,
    a: &DeferredCommand,
) -> Later {
    let id = a.request.str("task_id").ok_or_else(|| missing("task_id"))?;
    named(mgr, a, &id)?;
    working::cancel(mgr, c, out, a.token, &id);
    Ok(None)
}
