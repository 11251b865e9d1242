//! Delivering the queues. Each has a task of its own, so a slow webhook holds up no other.
//!
//! A gateway that has queued a message delivers it, unless another has the queue's lease. The holder gives
//! that up only together with the condition that the first segment is empty. A periodic scan finds the queues
//! of dead holders, those that commands have filled, and what is left in later segments. The lease only
//! avoids duplicates.

use super::event::Message;
use super::queue::{FIRST_SEGMENT, QueueHead, QueueState, Queued, no_messages, put_message};
use super::settings::Topic;
use super::state::{Webhooks, Worker};
use crate::error::Result;
use crate::planted::Bug;
use crate::store::Store;
use cls::s3::{Change, Commit};
use std::collections::BTreeSet;
use std::time::Duration;

/// The messages in flight that the topics of one user share. Each topic may have one.
const IN_FLIGHT: usize = 16;
/// Seconds. It is renewed after a third, and the rest outlasts a webhook's timeout.
const LEASE: u64 = 30;
/// Seconds between two scans of all queues.
const SCAN_PERIOD: u64 = 10;
/// Seconds between two attempts, unless the topic sets them.
const BACKOFF_MAX: u64 = 60;
/// Seconds for which a failing webhook with a backlog is left alone.
const REST_MAX: u64 = 16;
/// Between two looks at a queue that another gateway delivers.
const YIELD: Duration = Duration::from_millis(200);
const NANOS: u64 = 1_000_000_000;

/// What a look at a queue has led to.
enum Step {
    /// Look again at once.
    Progress,
    /// No message is due yet.
    Wait,
    /// A whole batch has failed.
    Failure,
    /// Another gateway has the lease.
    Leased,
    /// The queue is empty.
    Done,
}

/// Messages of one segment that are due.
struct Batch {
    segment: u32,
    messages: Vec<Queued>,
}

/// Seconds: 1, 2, 4 and so on.
fn backoff(failures: u32) -> u64 {
    2u64.saturating_pow(failures.saturating_sub(1)).min(BACKOFF_MAX)
}

/// The seconds until a failed message's next attempt. `None` if it gets none.
fn retry_delay(topic: &Topic, message: &Message) -> Option<u64> {
    match topic.retry_seconds {
        _ if topic.max_retries != 0 && message.failed_attempts > topic.max_retries => None,
        0 => Some(backoff(message.failed_attempts)),
        seconds => Some(seconds.into()),
    }
}

fn has_expired(topic: &Topic, message: &Message, now: u64) -> bool {
    topic.time_to_live != 0 && now.saturating_sub(message.event.time) > u64::from(topic.time_to_live) * NANOS
}

/// An end far ahead was set by a wrong clock.
fn is_leased(state: &QueueState, second: u64) -> bool {
    (second..second + 3 * LEASE).contains(&state.lease_end)
}

impl Store {
    /// Makes this gateway one of those that deliver notifications.
    pub fn start_delivery(&self, webhooks: Box<dyn Webhooks>) {
        assert!(self.notifier.webhooks.set(webhooks).is_ok(), "delivery starts once");

        let store = self.clone();
        self.io.start(Box::pin(async move {
            loop {
                if let Err(error) = store.scan_queues().await {
                    tracing::warn!("the scan of the topics' queues has failed: {error}");
                }
                store.pause(SCAN_PERIOD / 2).await;
            }
        }));
    }

    async fn scan_queues(&self) -> Result<()> {
        if !self.has_topics().await? || !self.claim("queues", SCAN_PERIOD).await? {
            return Ok(());
        }

        for topic in self.topics(None).await? {
            match self.queue_stats(&topic).await {
                Ok(stats) if stats.messages == 0 || is_leased(&stats.state, self.seconds()) => {}
                Ok(_) => self.wake_worker(&topic.owner, &topic.name, topic.id),
                Err(error) => tracing::warn!("topic {} of {}: {error}", topic.name, topic.owner),
            }
        }
        Ok(())
    }

    /// Has a task of this gateway look at a topic's queue.
    pub(super) fn wake_worker(&self, owner: &str, name: &str, id: u64) {
        if self.notifier.webhooks.get().is_none() {
            return;
        }

        let worker = Worker { owner: owner.to_owned(), has_news: true };
        if self.notifier.workers.borrow_mut().insert(id, worker).is_some() {
            return;
        }

        let store = self.clone();
        let owner = owner.to_owned();
        let name = name.to_owned();
        self.io.start(Box::pin(async move {
            if let Err(error) = store.run_worker(&owner, &name, id).await {
                tracing::warn!("topic {name} of {owner} waits for the next scan: {error}");
            }
            store.notifier.workers.borrow_mut().remove(&id);
        }));
    }

    fn take_news(&self, topic: u64) -> bool {
        let mut workers = self.notifier.workers.borrow_mut();
        workers.get_mut(&topic).is_some_and(|worker| std::mem::take(&mut worker.has_news))
    }

    async fn run_worker(&self, owner: &str, name: &str, id: u64) -> Result<()> {
        let holder = self.io.draw();
        let mut failures = 0u32;
        let mut turn = FIRST_SEGMENT;
        while let Some(topic) = self.reload_topic(owner, name, id).await? {
            self.take_news(id);
            let step = self.deliver_next(&topic, holder, &mut turn).await?;
            match step {
                Step::Progress => failures = 0,
                Step::Wait => self.pause(1).await,
                Step::Failure => {
                    failures = failures.saturating_add(1);
                    self.pause(backoff(failures).min(REST_MAX)).await;
                }
                Step::Leased => self.io.pause(YIELD).await,
                Step::Done => {}
            }

            if matches!(step, Step::Leased | Step::Done) && !self.take_news(id) {
                break;
            }
        }
        Ok(())
    }

    fn batch_size(&self, owner: &str) -> usize {
        let busy_topics =
            self.notifier.workers.borrow().values().filter(|worker| worker.owner == owner).count();
        IN_FLIGHT.div_ceil(busy_topics.max(1))
    }

    /// `turn` is the segment that is tried first for older messages.
    async fn deliver_next(&self, topic: &Topic, holder: u64, turn: &mut u32) -> Result<Step> {
        let batch_size = self.batch_size(&topic.owner);
        let mut head =
            self.read_segment(topic.id, FIRST_SEGMENT, batch_size as u32).await?.unwrap_or_default();
        let is_holder = head.state.holder == holder;
        if !is_holder && is_leased(&head.state, self.seconds()) {
            return Ok(Step::Leased);
        }

        let backlog = self.survey(topic.id).await?.backlog;
        if head.messages.is_empty() && backlog.is_empty() {
            head.state.lease_end = 0;
            let release = Commit { expects: vec![no_messages()], ..Commit::default() };
            let is_released = !is_holder || self.update_queue(topic.id, &mut head, release).await?;
            return Ok(if is_released { Step::Done } else { Step::Progress });
        }

        let needs_lease = !is_holder || head.state.lease_end < self.seconds() + LEASE * 2 / 3;
        head.state.holder = holder;
        head.state.lease_end = self.seconds() + LEASE;
        if needs_lease && !self.update_queue(topic.id, &mut head, Commit::default()).await? {
            return Ok(Step::Progress);
        }

        let first = std::mem::take(&mut head.messages);
        let Some(batch) = self.next_batch(topic, first, backlog, *turn).await? else { return Ok(Step::Wait) };

        let segment = batch.segment;
        let failed = self.post_batch(topic, head, batch).await?;
        // A segment whose messages are always refused must block no other.
        *turn = if failed == 0 { segment } else { segment + 1 };
        Ok(if failed == batch_size { Step::Failure } else { Step::Progress })
    }

    /// The first segment's messages if it has new ones. Otherwise the segments take turns.
    async fn next_batch(
        &self,
        topic: &Topic,
        mut first: Vec<Queued>,
        mut segments: BTreeSet<u32>,
        turn: u32,
    ) -> Result<Option<Batch>> {
        let is_new = |queued: &Queued| queued.message.failed_attempts == 0;
        let turn = if first.iter().any(is_new) { FIRST_SEGMENT } else { turn };
        segments.insert(FIRST_SEGMENT);

        for &segment in segments.range(turn..).chain(segments.range(..turn)) {
            let mut messages = if segment == FIRST_SEGMENT {
                std::mem::take(&mut first)
            } else {
                let max = self.batch_size(&topic.owner) as u32;
                let head = self.read_segment(topic.id, segment, max).await?.unwrap_or_default();
                if head.messages.is_empty() {
                    self.note_counters(topic.id, segment, Some(&head.counters));
                }
                head.messages
            };

            // A new message is due whatever the clock of its gateway said.
            let now = self.io.time().as_nanos();
            messages.retain(|queued| is_new(queued) || queued.due <= now);
            if !messages.is_empty() {
                return Ok(Some(Batch { segment, messages }));
            }
        }
        Ok(None)
    }

    /// Posts a batch, and stores what became of each message. Gives the number of those to be retried.
    async fn post_batch(&self, topic: &Topic, mut head: QueueHead, batch: Batch) -> Result<usize> {
        let mut commit = Commit::default();
        let mut messages = Vec::new();
        for Queued { key, message, .. } in batch.messages {
            commit.changes.push(Change::Forget(key));
            if has_expired(topic, &message, self.io.time().as_nanos()) {
                head.state.dropped += 1;
            } else {
                messages.push(message);
            }
        }

        let config = self.config().await?;
        let webhooks = self.notifier.webhooks.get().expect("only a gateway has workers");
        let outcomes = webhooks.post(topic, &config.webhook_rules, &messages).await;
        assert_eq!(outcomes.len(), messages.len());

        if !outcomes.is_empty() {
            let error = outcomes.iter().find_map(|outcome| outcome.clone().err()).unwrap_or_default();
            if !error.is_empty() && head.state.last_error.is_empty() {
                tracing::warn!("topic {} of {}: {error}", topic.name, topic.owner);
            }
            head.state.last_error = error;
        }

        // A failed message goes behind the others, so that one which is always refused blocks none.
        let mut retried = 0;
        for (mut message, outcome) in messages.into_iter().zip(outcomes) {
            if outcome.is_ok() || self.has(Bug::NoRetry) {
                head.state.delivered += 1;
                continue;
            }

            message.failed_attempts = message.failed_attempts.saturating_add(1);
            if let Some(seconds) = retry_delay(topic, &message) {
                commit.changes.push(put_message(&message, self.io.time().as_nanos() + seconds * NANOS));
                retried += 1;
            } else {
                head.state.dropped += 1;
            }
        }

        if batch.segment != FIRST_SEGMENT {
            self.update_segment(topic.id, batch.segment, &std::mem::take(&mut commit)).await?;
        }

        // If the lease has gone meanwhile, its new holder may send these messages again.
        head.state.lease_end = self.seconds() + LEASE;
        self.update_queue(topic.id, &mut head, commit).await?;
        Ok(retried)
    }
}
