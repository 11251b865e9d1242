//! Notifications: each change of an object reaches its webhook at least once, and nothing else does.
//!
//! 1. The commit that changes an object also adds a row with the event to the same shard (`outbox`). So the
//!    event exists exactly if the change does, and a split moves it with its name.
//! 2. The gateway copies the event into its topic's `queue`, and only then removes that row. The sweep does
//!    the same for the rows of a dead gateway.
//! 3. One gateway at a time posts a queue's events, and removes those that were accepted (`delivery`).
//!
//! An event leaves one place only after it has reached the next, so a crash can repeat it but not lose it.

mod delivery;
mod event;
mod outbox;
mod queue;
mod segments;
mod settings;
mod state;
mod topics;

pub(crate) use event::{Action, OutboxEntry};
pub use event::{Cause, EVENT_TYPES, Event, Message, Origin, selects};
pub(crate) use outbox::is_event;
pub use queue::QueueState;
pub use segments::QueueStats;
pub use settings::{Notification, Topic, WebhookRule};
pub(crate) use state::Notifier;
pub use state::{Outcome, Webhooks};
pub use topics::TOPICS;
