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

#[derive(Default)]
pub(crate) struct Notifier {
    /// Only a gateway has them. A command just queues its events.
    pub(super) webhooks: OnceCell<Box<dyn Webhooks>>,
    /// By the topic's id.
    pub(super) workers: RefCell<BTreeMap<u64, Worker>>,
    /// The topics whose queues had room after this gateway's last message.
    pub(super) with_room: RefCell<BTreeSet<u64>>,
}
