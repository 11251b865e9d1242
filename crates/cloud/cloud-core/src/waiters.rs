//! [`Waiters`]: requests that wait for a change of some topics.
//!
//! A host waits for a hundred topics, and for the same ones again after each response. To index them anew
//! would be most of a poll's cost. So a *subscription* outlives its waiter, and the next waiter with the same
//! first topic takes it over.

use cloud_state::feed::TopicId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A subscription's first topic, and a number.
type Key = (TopicId, u64);

#[derive(Debug)]
struct Subscription<T> {
    topics: Vec<TopicId>,
    waiter: Option<T>,
    /// It has had no waiter since the last [`Waiters::expire`]. The next one drops it.
    is_stale: bool,
}

/// Waiting requests, found by their topics. Waking costs nothing for those that it does not concern.
#[derive(Debug)]
pub struct Waiters<T> {
    last: u64,
    waiting: usize,
    subscriptions: BTreeMap<Key, Subscription<T>>,
    /// Those without a waiter.
    idle: BTreeSet<Key>,
    by_topic: BTreeSet<(TopicId, Key)>,
    /// They run again in this order.
    woken: VecDeque<T>,
}

impl<T> Default for Waiters<T> {
    fn default() -> Self {
        let (subscriptions, idle, by_topic, woken) = Default::default();
        Waiters { last: 0, waiting: 0, subscriptions, idle, by_topic, woken }
    }
}

impl<T> Waiters<T> {
    pub fn len(&self) -> usize {
        self.waiting + self.woken.len()
    }

    pub fn add(&mut self, waiter: T, topics: Vec<TopicId>) {
        let first = topics.first().copied().unwrap_or_default();
        let key = self.idle.range((first, 0)..=(first, u64::MAX)).next().copied().unwrap_or_else(|| {
            self.last += 1;
            (first, self.last)
        });
        self.idle.remove(&key);

        let new = Subscription { topics, waiter: Some(waiter), is_stale: false };
        let old = self.subscriptions.insert(key, new).map(|old| old.topics).unwrap_or_default();
        let new = &self.subscriptions[&key].topics;
        if old != *new {
            let [old, new] = [&old, new].map(|topics| BTreeSet::from_iter(topics.iter().copied()));
            for topic in old.difference(&new) {
                self.by_topic.remove(&(*topic, key));
            }
            self.by_topic.extend(new.difference(&old).map(|topic| (*topic, key)));
        }

        self.waiting += 1;
    }

    fn take(&mut self, key: Key) -> Option<T> {
        let waiter = self.subscriptions.get_mut(&key)?.waiter.take()?;
        self.idle.insert(key);
        self.waiting -= 1;
        Some(waiter)
    }

    pub fn wake(&mut self, topic: TopicId) {
        let entries = self.by_topic.range((topic, Key::default())..).take_while(|(of, _)| *of == topic);
        for key in entries.map(|(_, key)| *key).collect::<Vec<_>>() {
            let waiter = self.take(key);
            self.woken.extend(waiter);
        }
    }

    pub fn wake_all(&mut self) {
        let all = self.take_all(|_| true);
        self.woken.extend(all);
    }

    fn take_all(&mut self, is: impl Fn(&T) -> bool) -> Vec<T> {
        let all = self.subscriptions.iter().filter(|(_, s)| s.waiter.as_ref().is_some_and(&is));
        let keys: Vec<Key> = all.map(|(key, _)| *key).collect();
        keys.into_iter().filter_map(|key| self.take(key)).collect()
    }

    pub fn has_woken(&self) -> bool {
        !self.woken.is_empty()
    }

    pub fn next_woken(&mut self) -> Option<T> {
        self.woken.pop_front()
    }

    /// Takes out those that have not been woken in time. To be called every few seconds.
    pub fn expire(&mut self, is_due: impl Fn(&T) -> bool) -> Vec<T> {
        self.subscriptions.retain(|key, s| {
            let is_dropped = std::mem::replace(&mut s.is_stale, s.waiter.is_none());
            if is_dropped {
                self.idle.remove(key);
                for topic in &s.topics {
                    self.by_topic.remove(&(*topic, *key));
                }
            }
            !is_dropped
        });
        self.take_all(is_due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cloud_state::feed::Topic;

    fn topics() -> [TopicId; 3] {
        ["a", "b", "c"].map(|host| Topic::Host(host).id())
    }

    fn wake<T>(waiters: &mut Waiters<T>, topic: TopicId) -> Vec<T> {
        waiters.wake(topic);
        std::iter::from_fn(|| waiters.next_woken()).collect()
    }

    #[test]
    fn a_waiter_is_woken_once_and_only_by_its_topics() {
        let [a, b, c] = topics();
        let mut waiters = Waiters::default();
        for (name, topics) in [("ab", vec![a, b, a]), ("b", vec![b]), ("c", vec![c]), ("late", vec![c])] {
            waiters.add(name, topics);
        }

        assert_eq!([a, b].map(|topic| wake(&mut waiters, topic)), [["ab"], ["b"]]);
        assert_eq!((waiters.expire(|name| *name == "late"), waiters.len()), (vec!["late"], 1));
        waiters.wake_all();
        assert_eq!((waiters.next_woken(), waiters.len()), (Some("c"), 0));
    }

    #[test]
    fn a_subscription_serves_the_next_waiter_with_its_topics_and_goes_when_none_comes() {
        let [a, b, c] = topics();
        let mut waiters = Waiters::default();
        waiters.add("first", vec![a, b]);
        assert_eq!(wake(&mut waiters, b), ["first"]);
        assert!(waiters.expire(|_| false).is_empty());

        waiters.add("second", vec![a, c]);
        assert!(waiters.expire(|_| false).is_empty());
        assert_eq!((waiters.last, waiters.by_topic.len()), (1, 2));
        assert_eq!([b, c].map(|topic| wake(&mut waiters, topic)), [vec![], vec!["second"]]);
        assert!([(); 2].iter().all(|()| waiters.expire(|_| true).is_empty()));
        assert!(waiters.subscriptions.is_empty() && waiters.idle.is_empty() && waiters.by_topic.is_empty());
    }
}
