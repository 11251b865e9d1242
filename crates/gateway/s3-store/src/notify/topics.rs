//! Topics in the registry. A deleted one leaves a tombstone until its queue is gone for good.

use super::settings::Topic;
use crate::error::{Error, Result};
use crate::records::User;
use crate::registry::{Update, key};
use crate::store::Store;
use std::rc::Rc;

/// The prefix of the topics' keys in the registry.
pub const TOPICS: &str = "topic ";
/// Followed by the topic's id. The record has that id, and the second at which a sweep first saw it.
const TOMBSTONES: &str = "deleted-topic ";
/// Of one user.
const TOPICS_MAX: usize = 100;

fn topic_key(owner: &str, name: &str) -> String {
    format!("{TOPICS}{owner}\0{name}")
}

fn count_key(owner: &str) -> String {
    format!("topic-count {owner}")
}

fn tombstone_key(id: u64) -> String {
    format!("{TOMBSTONES}{id:016x}")
}

impl Store {
    pub async fn topic(&self, owner: &str, name: &str) -> Result<Option<Rc<Topic>>> {
        self.registry.get(&topic_key(owner, name)).await
    }

    /// A topic as it is now. `None` if it was deleted, even if another has its name.
    pub(super) async fn reload_topic(&self, owner: &str, name: &str, id: u64) -> Result<Option<Rc<Topic>>> {
        self.registry.refresh().await?;
        Ok(self.topic(owner, name).await?.filter(|topic| topic.id == id))
    }

    pub(super) async fn has_topics(&self) -> Result<bool> {
        Ok(!self.registry.list::<Topic>(TOPICS, "", 1).await?.is_empty())
    }

    /// The topics of a user, or of all.
    pub async fn topics(&self, owner: Option<&str>) -> Result<Vec<Topic>> {
        let prefix = owner.map_or(TOPICS.to_owned(), |owner| topic_key(owner, ""));
        let all = self.registry.list::<Topic>(&prefix, "", usize::MAX).await?;
        Ok(all.into_iter().map(|(_, topic)| topic).collect())
    }

    /// Makes or changes a topic. `change` gets the present one, and may run several times.
    pub async fn put_topic<E: From<Error>>(
        &self,
        owner: &str,
        name: &str,
        change: &dyn Fn(Option<Topic>) -> Result<Topic, E>,
    ) -> Result<(), E> {
        self.require_level_4("A topic").await?;

        let apply = async |update: &mut Update<'_>| {
            update.get::<User>(&key::user(owner)).await?.ok_or(Error::NoSuchUser)?;
            let old: Option<Topic> = update.get(&topic_key(owner, name)).await?;
            let old_id = old.as_ref().map(|topic| topic.id);
            let settings = change(old)?;

            if old_id.is_none() {
                let count: usize = update.get(&count_key(owner)).await?.unwrap_or(0);
                if count >= TOPICS_MAX {
                    return Err(Error::TooManyTopics(TOPICS_MAX).into());
                }
                update.put(&count_key(owner), &(count + 1));
            }

            let id = old_id.unwrap_or_else(|| self.io.draw());
            let topic = Topic { id, owner: owner.to_owned(), name: name.to_owned(), ..settings };
            update.put(&topic_key(owner, name), &topic);
            Ok(())
        };
        self.registry.update(apply).await
    }

    /// Deletes a topic with the events in its queue, unless that has happened.
    pub async fn delete_topic(&self, topic: &Topic) -> Result<()> {
        let key = topic_key(&topic.owner, &topic.name);
        let count_key = count_key(&topic.owner);
        let remove = async |update: &mut Update<'_>| {
            if update.get::<Topic>(&key).await?.is_none_or(|now| now.id != topic.id) {
                return Ok(());
            }

            match update.get::<usize>(&count_key).await? {
                Some(count) if count > 1 => update.put(&count_key, &(count - 1)),
                _ => update.remove(&count_key),
            }
            update.remove(&key);
            update.put(&tombstone_key(topic.id), &(topic.id, None::<u64>));
            Ok::<_, Error>(())
        };
        self.registry.update(remove).await?;
        self.remove_queue(topic.id).await
    }

    /// Deletes the topics of a user, or of any, that no longer exists.
    pub async fn delete_ownerless_topics(&self, owner: Option<&str>) -> Result<()> {
        let topics = self.topics(owner).await?;
        self.registry.refresh().await?;

        for topic in topics {
            if self.registry.get::<User>(&key::user(&topic.owner)).await?.is_none() {
                self.delete_topic(&topic).await?;
            }
        }
        Ok(())
    }

    /// Removes the queues of deleted topics, once no late request can make them again.
    pub(crate) async fn sweep_topics(&self) -> Result<()> {
        self.delete_ownerless_topics(None).await?;

        let tombstones = self.registry.list::<(u64, Option<u64>)>(TOMBSTONES, "", usize::MAX).await?;
        for (_, (id, first_seen)) in tombstones {
            let now = self.osd_seconds().await;
            let is_old = first_seen.is_some_and(|seen| now > seen + 2 * self.tuning.fence);
            self.remove_queue(id).await?;

            let advance = async |update: &mut Update<'_>| {
                if is_old {
                    update.remove(&tombstone_key(id));
                } else if first_seen.is_none() {
                    update.put(&tombstone_key(id), &(id, Some(now)));
                }
                Ok::<_, Error>(())
            };
            self.registry.update(advance).await?;
        }
        Ok(())
    }
}
