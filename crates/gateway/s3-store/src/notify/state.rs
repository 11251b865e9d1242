//! [`Notifier`]: what one gateway knows of the queues, and [`Webhooks`]: its way to their receivers.

use super::event::Message;
use super::settings::{Topic, WebhookRule};
use crate::io::LocalFuture;
use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

/// Whether a webhook has accepted a message. The topic's owner may read the reason why not.
pub type Outcome = Result<(), String>;

/// Posts messages.
pub trait Webhooks {
    /// Sends all at once, to an address that the rules allow, and gives an outcome for each.
    fn post<'a>(
        &'a self,
        topic: &'a Topic,
        rules: &'a [WebhookRule],
        messages: &'a [Message],
    ) -> LocalFuture<'a, Vec<Outcome>>;
}

/// The task that delivers one queue.
pub(super) struct Worker {
    pub owner: String,
    /// This gateway has queued a message since the task last read the queue.
    pub has_news: bool,
}

/// What a gateway has last seen of a queue's segments.
#[derive(Clone)]
pub(super) struct Survey {
    /// The second, by this gateway's clock.
    pub taken: u64,
    /// The segment for new messages. `None` if the queue is full.
    pub with_room: Option<u32>,
    /// The segments behind the first that have messages.
    pub backlog: BTreeSet<u32>,
}

#[derive(Default)]
pub(crate) struct Notifier {
    /// Only a gateway has them. A command just queues its events.
    pub(super) webhooks: OnceCell<Box<dyn Webhooks>>,
    /// By the topic's id.
    pub(super) workers: RefCell<BTreeMap<u64, Worker>>,
    /// By the topic's id.
    pub(super) surveys: RefCell<BTreeMap<u64, Survey>>,
}
