//! An unreliable webhook, and the proof that it has heard of each committed change and of no other.
//!
//! What was committed is taken from the OSD, so it includes the changes whose gateways died before they knew.

use crate::changes::ObjectChange;
use crate::world::{MS, SECOND, World};
use s3_store::notify::{Message, Notification, Outcome, Topic, WebhookRule, Webhooks};
use s3_store::{Error, Io, LocalFuture, Store};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

pub const TOPICS: [&str; 2] = ["all", "filtered"];
/// The second topic gets only names that begin with it.
const PREFIX: &str = "a/";

/// The messages that were accepted, each with its topic's name.
pub type Received = Rc<RefCell<Vec<(String, Message)>>>;

pub struct Receiver {
    pub world: Rc<World>,
    pub io: Rc<dyn Io>,
    pub received: Received,
}

impl Receiver {
    fn answer(&self, topic: &Topic, message: &Message) -> Outcome {
        let fault = if self.world.has_faults.get() { self.world.below(20) } else { u64::MAX };
        if fault == 0 {
            return Err("the webhook refuses it".into());
        }

        self.received.borrow_mut().push((topic.name.clone(), message.clone()));
        if fault == 1 { Err("the answer is lost".into()) } else { Ok(()) }
    }
}

impl Webhooks for Receiver {
    fn post<'a>(
        &'a self,
        topic: &'a Topic,
        _: &'a [WebhookRule],
        messages: &'a [Message],
    ) -> LocalFuture<'a, Vec<Outcome>> {
        Box::pin(async move {
            if self.world.lasting.get().dead_webhook == Some(topic.name.as_str()) {
                self.io.pause(Duration::from_nanos(self.world.below(10 * SECOND))).await;
                return vec![Err("the webhook is dead".into()); messages.len()];
            }

            self.io.pause(Duration::from_nanos(self.world.below(20 * MS))).await;
            messages.iter().map(|message| self.answer(topic, message)).collect()
        })
    }
}

/// Makes a user's topics, and gives the notifications for its buckets.
pub async fn prepare(store: &Store, user: &str) -> Result<Vec<Notification>, Error> {
    let mut notifications = Vec::new();
    for (name, prefix) in TOPICS.into_iter().zip(["", PREFIX]) {
        let topic = Topic { endpoint: "simulated".into(), ..Topic::default() };
        store.put_topic::<Error>(user, name, &|_| Ok(topic.clone())).await?;
        notifications.push(Notification {
            topic_arn: name.into(),
            events: vec!["s3:*".into()],
            prefix: Some(prefix.into()),
            ..Notification::default()
        });
    }
    Ok(notifications)
}

/// Waits until the queues are empty, compares, and deletes the topics.
pub async fn audit(world: &World, store: &Store, received: &Received) -> Result<(), Error> {
    for topic in store.topics(None).await? {
        while store.queue_stats(&topic).await?.messages > 0 {
            store.io.pause(Duration::from_secs(1)).await;
        }

        compare(world, &topic.name, &received.borrow());
        store.delete_topic(&topic).await?;
    }
    Ok(())
}

/// The committed changes that a topic selects, by their stamps.
fn selected_changes(world: &World, topic: &str) -> BTreeMap<u64, ObjectChange> {
    let mut changes = world.changes.borrow().by_stamp.clone();
    changes.retain(|_, change| topic == TOPICS[0] || change.name.starts_with(PREFIX.as_bytes()));
    changes
}

/// A committed change of which a topic's webhook has not heard.
pub fn missing_change(world: &World, topic: &str, received: &[(String, Message)]) -> Option<ObjectChange> {
    let of_topic = received.iter().filter(|(name, _)| name == topic);
    let notified: BTreeSet<u64> = of_topic.map(|(_, message)| message.event.id).collect();
    selected_changes(world, topic)
        .into_iter()
        .find(|(stamp, _)| !notified.contains(stamp))
        .map(|(_, change)| change)
}

fn compare(world: &World, topic: &str, received: &[(String, Message)]) {
    let expected = selected_changes(world, topic);
    for (_, Message { event, event_type, .. }) in received.iter().filter(|(name, _)| name == topic) {
        let Some(change) = expected.get(&event.id) else {
            panic!("a change that was not committed is notified: {event:?}");
        };
        let expected_type = match &change.added {
            None => ":Delete",
            Some(version) if version.is_marker => ":DeleteMarkerCreated",
            Some(version) if version.parts > 0 => ":CompleteMultipartUpload",
            Some(_) => ":Put",
        };

        assert_eq!(change.name, event.key);
        assert!(event_type.ends_with(expected_type), "{change:?} is notified as {event_type}");
        if let Some(version) = &change.added {
            assert_eq!((&version.etag, version.size), (&event.etag, event.size));
        }
    }

    if let Some(change) = missing_change(world, topic, received) {
        panic!("a committed change is not notified: {change:?}");
    }
}
