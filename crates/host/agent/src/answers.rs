//! [`Answers`]: replies to the cloud's questions. Those that need the hypervisor are worked on aside, so that
//! a slow guest does not hold up the host's desired state.

use crate::folder::Folder;
use crate::host;
use host_state::{Question, QuestionKind, Reply};
use libvirt::core::{Fault, Hidden, Outcome, VirtCommand};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

/// The cloud repeats an open question at once. So the next poll waits this long for the hypervisor.
const POLL_DELAY: Duration = Duration::from_millis(250);

/// Takes the result of a command.
pub type Waiter = oneshot::Sender<Result<Outcome, Fault>>;

/// The questions that are being answered, and the replies that are not sent yet.
pub struct Answers {
    folder: Folder,
    hypervisor: mpsc::Sender<(VirtCommand, Waiter)>,
    ready: Vec<Reply>,
    open: BTreeSet<u64>,
    tasks: JoinSet<Reply>,
    /// By server: the task that thaws it if nobody else does.
    thaws: BTreeMap<String, AbortHandle>,
}

/// The command that answers a question, unless the host's files do.
fn command_for(question: &Question) -> Option<VirtCommand> {
    let server = question.server.parse().ok()?;
    match &question.about {
        QuestionKind::Diagnostics => Some(VirtCommand::Count(server)),
        QuestionKind::SetPassword(user, password) => {
            Some(VirtCommand::SetPassword(server, user.clone(), Hidden::new(password.0.clone().into_bytes())))
        }
        QuestionKind::Freeze => Some(VirtCommand::Freeze(server, true)),
        QuestionKind::Thaw => Some(VirtCommand::Freeze(server, false)),
        QuestionKind::CrashDump => Some(VirtCommand::Nmi(server)),
        _ => None,
    }
}

async fn execute(
    hypervisor: mpsc::Sender<(VirtCommand, Waiter)>,
    command: VirtCommand,
) -> Result<Value, String> {
    const STOPPING: &str = "The host's agent stops.";
    let (waiter, result) = oneshot::channel();
    hypervisor.send((command, waiter)).await.map_err(|_| STOPPING)?;

    match result.await.map_err(|_| STOPPING)? {
        Ok(Outcome::Counters(counters)) => Ok(json!(counters)),
        Ok(Outcome::FileSystems(count)) => Ok(count.into()),
        Ok(_) => Ok(Value::Null),
        // A guest's agent chooses the text of its errors.
        Err(fault) => Err(format!("{:.500}", fault.to_string())),
    }
}

/// Answers from the host's files. Together the replies fit into one request.
pub fn from_files(folder: &Folder, questions: Vec<Question>) -> Vec<Reply> {
    let share = host::REPLY_BYTES / questions.len().max(1);
    questions.into_iter().map(|q| Reply { id: q.id, result: host::answer(folder, &q, share) }).collect()
}

impl Answers {
    pub fn new(folder: Folder, hypervisor: mpsc::Sender<(VirtCommand, Waiter)>) -> Answers {
        let (ready, open, tasks, thaws) = Default::default();
        Answers { folder, hypervisor, ready, open, tasks, thaws }
    }

    /// Whoever has asked for a freeze may die before the thaw, and a freeze that timed out may yet happen.
    fn limit_freeze(&mut self, server: &str, thaw: VirtCommand) {
        let hypervisor = self.hypervisor.clone();
        let task = tokio::spawn(async move {
            tokio::time::sleep(host_state::FREEZE_MAX).await;
            drop(execute(hypervisor, thaw).await);
        });
        self.thaws.retain(|_, task| !task.is_finished());
        self.thaws.insert(server.to_owned(), task.abort_handle()).iter().for_each(AbortHandle::abort);
    }

    /// Takes all open questions.
    pub fn take(&mut self, mut questions: Vec<Question>) {
        questions.retain(|question| {
            let Some(command) = command_for(question) else { return true };
            let id = question.id;
            let hypervisor = self.hypervisor.clone();
            if self.open.insert(id) {
                if let VirtCommand::Freeze(uuid, true) = command {
                    self.limit_freeze(&question.server, VirtCommand::Freeze(uuid, false));
                }
                self.tasks.spawn(async move { Reply { id, result: execute(hypervisor, command).await } });
            }

            false
        });
        self.ready = from_files(&self.folder, questions);
    }

    /// The replies for the next poll.
    pub async fn replies(&mut self) -> Vec<Reply> {
        if self.ready.is_empty()
            && let Ok(Some(Ok(reply))) = timeout(POLL_DELAY, self.tasks.join_next()).await
        {
            self.open.remove(&reply.id);
            return vec![reply];
        }

        std::mem::take(&mut self.ready)
    }
}
