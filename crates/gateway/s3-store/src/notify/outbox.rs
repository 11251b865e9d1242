//! The outbox: events that lie among the tasks of their object's shard, until they are in their queues.

use super::event::{Action, Cause, Event, Message, Origin, OutboxEntry, Target, selects};
use crate::error::{Error, Result};
use crate::io::concat;
use crate::planted::Bug;
use crate::records::Bucket;
use crate::store::Store;
use crate::transaction::Transaction;
use crate::version::Version;
use cls::s3::table::TASKS;
use cls::s3::{Change, Row, decode, encode};

/// Begins the value of an event's row. An [`OutboxEntry`] follows.
const EVENT: &[u8] = b"event";

/// Whether a row of [`TASKS`] is an event, and neither garbage nor a lease.
pub(crate) fn is_event(row: &Row) -> bool {
    row.value.starts_with(EVENT)
}

impl Store {
    /// Commits a change of a version together with its event. False as for [`Transaction::commit`].
    pub(crate) async fn commit_change(
        &self,
        bucket: &Bucket,
        transaction: Transaction<'_>,
        action: Action<'_>,
        version: &Version,
    ) -> Result<bool> {
        if bucket.notifications.is_empty() {
            return transaction.commit().await;
        }

        // Boxed, so that the futures of all other buckets' requests stay small.
        Box::pin(self.commit_with_event(bucket, transaction, action, version)).await
    }

    async fn commit_with_event(
        &self,
        bucket: &Bucket,
        mut transaction: Transaction<'_>,
        action: Action<'_>,
        version: &Version,
    ) -> Result<bool> {
        let origin = self.origin.clone().unwrap_or_default();
        let event = self.describe(bucket, &transaction, &origin, version);
        let targets = self.targets(bucket, &event.key, action, origin.cause, version).await?;
        if targets.is_empty() {
            return transaction.commit().await;
        }

        let entry = OutboxEntry { event, owner: bucket.owner.clone(), targets };
        let time = self.recent_osd_seconds().await;
        let row = Row { time, value: concat(&[EVENT, &encode(&entry)]), ..Row::default() };
        if self.has(Bug::EventBeforeCommit) {
            self.relay_event(bucket, &row).await?;
        }
        if !self.has(Bug::NoOutbox) {
            transaction.push(Change::Put(transaction.key(TASKS, &[entry.event.id]), row.clone()));
        }
        if !transaction.commit().await? {
            return Ok(false);
        }

        // The client waits for this, so that it cannot outrun the queue's bound. Its change stands anyway.
        match self.relay_event(bucket, &row).await {
            Ok(()) | Err(Error::NoSuchBucket) => {}
            Err(error) => {
                tracing::warn!("bucket {}: an event waits for the next sweep: {error}", bucket.name)
            }
        }
        Ok(true)
    }

    fn describe(
        &self,
        bucket: &Bucket,
        transaction: &Transaction<'_>,
        origin: &Origin,
        version: &Version,
    ) -> Event {
        let has_versions = bucket.versioning.is_some() || !version.is_null;
        let headers = version.attributes.headers.iter();
        Event {
            id: transaction.commit.stamp,
            // The version may be of a gateway whose clock is ahead.
            time: self.io.time().as_nanos().max(version.sequence),
            user: origin.user.clone(),
            address: origin.address.map(|address| address.to_string()).unwrap_or_default(),
            request_id: origin.request_id,
            bucket: bucket.split_name().1.to_owned(),
            bucket_id: bucket.id,
            key: String::from_utf8_lossy(&transaction.commit.name).into_owned(),
            version_id: if has_versions { version.version_id().to_string() } else { String::new() },
            size: version.listed_size(),
            etag: version.listed_etag(),
            metadata: headers.filter(|(name, _)| name.starts_with("x-amz-meta-")).cloned().collect(),
            tags: version.attributes.tags.clone(),
        }
    }

    /// The notifications that select a change. Refuses the change if one of their queues is full.
    async fn targets(
        &self,
        bucket: &Bucket,
        key: &str,
        action: Action<'_>,
        cause: Cause,
        version: &Version,
    ) -> Result<Vec<Target>> {
        let event_types = action.event_types(cause, version);
        let mut targets = Vec::new();
        for notification in bucket.notifications.iter().filter(|rule| rule.covers(key, &version.attributes)) {
            let is_selected = |name: &&str| notification.events.iter().any(|pattern| selects(pattern, name));
            let Some(event_type) = event_types.iter().copied().find(is_selected) else { continue };
            let topic = self.topic(&bucket.owner, notification.topic_name()).await?;
            let Some(topic) = topic.filter(|topic| !topic.endpoint.is_empty()) else { continue };

            if self.survey(topic.id).await?.with_room.is_none() {
                // A tenant's dead webhook must not keep the operator from purging a bucket.
                if cause == Cause::Operator {
                    continue;
                }
                return Err(Error::QueueFull(topic.name.clone()));
            }

            targets.push(Target {
                topic_name: topic.name.clone(),
                topic_id: topic.id,
                notification: notification.id.clone(),
                event_type: event_type.to_owned(),
            });
        }
        Ok(targets)
    }

    /// Moves the event of a row into its queues. Several gateways may do that at once.
    pub(crate) async fn relay_event(&self, bucket: &Bucket, row: &Row) -> Result<()> {
        let OutboxEntry { event, owner, targets } = decode(&row.value.slice(EVENT.len()..))?;
        for (number, target) in (0..).zip(&targets) {
            let message = Message {
                event: event.clone(),
                number,
                notification: target.notification.clone(),
                event_type: target.event_type.clone(),
                failed_attempts: 0,
            };
            self.enqueue(&owner, target, &message).await?;
            self.wake_worker(&owner, &target.topic_name, target.topic_id);
        }

        let mut transaction = Transaction::new(self, bucket, &event.key);
        transaction.push(Change::Forget(transaction.key(TASKS, &[event.id])));
        transaction.commit().await.map(drop)
    }
}
