//! [`Waiters`]: requests that wait for a change of some topics.

use cloud_state::feed::TopicId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Waiting requests, found by their topics. Waking costs nothing for those that it does not concern.
#[derive(Debug)]
pub struct Waiters<T> {
    last: u64,
    waiting: BTreeMap<u64, (T, Vec<TopicId>)>,
    by_topic: BTreeSet<(TopicId, u64)>,
    /// They run again in this order.
    woken: VecDeque<T>,
}

impl<T> Default for Waiters<T> {
    fn default() -> Self {
        Waiters { last: 0, waiting: BTreeMap::new(), by_topic: BTreeSet::new(), woken: VecDeque::new() }
    }
}

impl<T> Waiters<T> {
    pub fn len(&self) -> usize {
        self.waiting.len() + self.woken.len()
    }
    pub fn add(&mut self, waiter: T, topics: Vec<TopicId>) {
        self.last += 1;
        self.by_topic.extend(topics.iter().map(|topic| (*topic, self.last)));
        self.waiting.insert(self.last, (waiter, topics));
    }
    fn remove(&mut self, number: u64) -> Option<T> {
        let (waiter, topics) = self.waiting.remove(&number)?;
        for topic in topics {
            self.by_topic.remove(&(topic, number));
        }
        Some(waiter)
    }
    pub fn wake(&mut self, topic: TopicId) {
        while let Some(&(_, number)) = self.by_topic.range((topic, 0)..=(topic, u64::MAX)).next() {
            let waiter = self.remove(number);
            self.woken.extend(waiter);
        }
    }
    pub fn wake_all(&mut self) {
        self.by_topic.clear();
        self.woken.extend(std::mem::take(&mut self.waiting).into_values().map(|(waiter, _)| waiter));
    }
    pub fn next_woken(&mut self) -> Option<T> {
        self.woken.pop_front()
    }
    /// Takes out those that have not been woken in time.
    pub fn expire(&mut self, is_due: impl Fn(&T) -> bool) -> Vec<T> {
        let due = self.waiting.iter().filter(|(_, (waiter, _))| is_due(waiter));
        let due: Vec<u64> = due.map(|(number, _)| *number).collect();
        due.into_iter().filter_map(|number| self.remove(number)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cloud_state::feed::Topic;

    #[test]
    fn a_waiter_is_woken_once_and_only_by_its_topics() {
        let [a, b, c] = ["a", "b", "c"].map(|host| Topic::Host(host).id());
        let mut waiters = Waiters::default();
        for (name, topics) in [("ab", vec![a, b, a]), ("b", vec![b]), ("c", vec![c]), ("late", vec![c])] {
            waiters.add(name, topics);
        }
        [a, b].into_iter().for_each(|topic| waiters.wake(topic));
        assert_eq!(Vec::from_iter(std::iter::from_fn(|| waiters.next_woken())), ["ab", "b"]);
        assert_eq!(waiters.expire(|name| *name == "late"), ["late"]);
        assert_eq!((waiters.len(), waiters.by_topic.len()), (1, 1));
        waiters.wake_all();
        assert_eq!((waiters.next_woken(), waiters.len(), waiters.by_topic.len()), (Some("c"), 0, 0));
    }
}
