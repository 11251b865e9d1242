//! [`Answers`]: replies to the cloud's questions. Those that need the hypervisor are worked on aside, so that
//! a slow guest does not hold up the host's desired state.

use crate::folder::Folder;
use crate::host;
use host_state::{About, Question, Reply};
use libvirt::core::{Fault, Hidden, Order, Outcome};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The cloud repeats an open question at once. So the next poll waits this long for the hypervisor.
const POLL_DELAY: Duration = Duration::from_millis(250);

/// Takes the result of an order.
pub type Waiter = oneshot::Sender<Result<Outcome, Fault>>;

/// The questions that are being answered, and the replies that are not sent yet.
pub struct Answers {
    folder: Folder,
    hypervisor: mpsc::Sender<(Order, Waiter)>,
    ready: Vec<Reply>,
    open: BTreeSet<u64>,
    tasks: JoinSet<Reply>,
}

/// The order that answers a question, unless the host's files do.
fn order(question: &Question) -> Option<Order> {
    let server = question.server.parse().ok()?;
    match &question.about {
        About::Diagnostics => Some(Order::Count(server)),
        About::SetPassword(user, password) => {
            Some(Order::SetPassword(server, user.clone(), Hidden::new(password.0.clone().into_bytes())))
        }
        About::CrashDump => Some(Order::Nmi(server)),
        _ => None,
    }
}

async fn carry_out(hypervisor: mpsc::Sender<(Order, Waiter)>, order: Order) -> Result<Value, String> {
    const STOPPING: &str = "The host's agent stops.";
    let (waiter, result) = oneshot::channel();
    hypervisor.send((order, waiter)).await.map_err(|_| STOPPING)?;
    match result.await.map_err(|_| STOPPING)? {
        Ok(Outcome::Counters(counters)) => Ok(json!(counters)),
        Ok(_) => Ok(Value::Null),
        // A guest's agent chooses the text of its errors.
        Err(fault) => Err(format!("{:.500}", fault.to_string())),
    }
}

/// Answers from the host's files. Together the replies fit into one request.
pub fn from_files(folder: &Folder, questions: Vec<Question>) -> Vec<Reply> {
    let share = host::REPLY_BYTES / questions.len().max(1);
    questions.into_iter().map(|q| Reply { id: q.id, said: host::answer(folder, &q, share) }).collect()
}

impl Answers {
    pub fn new(folder: Folder, hypervisor: mpsc::Sender<(Order, Waiter)>) -> Answers {
        Answers { folder, hypervisor, ready: Vec::new(), open: BTreeSet::new(), tasks: JoinSet::new() }
    }

    /// Takes all open questions.
    pub fn take(&mut self, mut questions: Vec<Question>) {
        questions.retain(|question| {
            let Some(order) = order(question) else { return true };
            let (id, hypervisor) = (question.id, self.hypervisor.clone());
            if self.open.insert(id) {
                self.tasks.spawn(async move { Reply { id, said: carry_out(hypervisor, order).await } });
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
