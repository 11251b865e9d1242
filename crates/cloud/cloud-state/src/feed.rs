//! The feed of changes: which records a commit has changed, and which [`Topic`]s.
//!
//! A record adds a digest of the fields that matter to each of its topics. The sum is the topic's
//! *generation*. It depends on the content alone, so it is the same at all members and after a restart, and
//! nothing of it is stored. A commit costs the digests of its own records.

use crate::table::Row;
use replica::Batch;
use serde::Serialize;
use sha2::{Digest, Sha256};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

/// Something that a request can wait for.
#[derive(Serialize, Clone, Copy, Debug, Hash)]
pub enum Topic<'a> {
    /// The servers, consoles, ports and routers on a host.
    Host(&'a str),
    /// The tunnel addresses of all hosts.
    Peers,
    /// A network with its subnets.
    Network(&'a str),
    /// The addresses and hosts of a network's ports.
    NetworkPorts(&'a str),
    /// The VLAN networks on a physical network.
    Vlans(&'a str),
    /// A security group with its rules.
    Group(&'a str),
    /// The addresses in a security group.
    GroupMembers(&'a str),
    /// A router's ports and floating addresses.
    Router(&'a str),
    /// The floating addresses that lead to a port.
    Floating(&'a str),
    /// The rules of a QoS policy.
    Qos(&'a str),
    /// A volume's iSCSI target.
    Export(&'a str),
    /// Questions for a host. They are in the leader's memory, and have no generation.
    Questions(&'a str),
    /// The reply to one of them.
    Reply(u64),
}

/// A topic's hash. Two topics that share one only wake each other's waiters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicId(u64);

impl Topic<'_> {
    /// Its short form.
    pub fn id(self) -> TopicId {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        TopicId(hasher.finish())
    }
}

/// 64 bits that stand for a value, in every build of the program.
pub fn digest(value: &impl Serialize) -> u64 {
    let hash = Sha256::digest(serde_json::to_vec(value).expect("a record is JSON"));
    hash[..8].iter().fold(0, |n, byte| n << 8 | u64::from(*byte))
}

/// The generations of topics. That of a topic without records is 0.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Generations(BTreeMap<TopicId, u64>);

impl Generations {
    /// Adds the fields of a record that matter to a topic. They must tell it from other records.
    pub fn add(&mut self, topic: Topic<'_>, fields: &impl Serialize) {
        // With the topic, so that a move from one to another changes their sum too.
        self.shift(topic.id(), digest(&(topic, fields)));
    }

    fn shift(&mut self, topic: TopicId, by: u64) {
        match self.0.get(&topic).map_or(by, |sum| sum.wrapping_add(by)) {
            0 => self.0.remove(&topic),
            sum => self.0.insert(topic, sum),
        };
    }

    /// The generation of several topics together.
    pub fn of(&self, topics: &[TopicId]) -> u64 {
        topics.iter().filter_map(|topic| self.0.get(topic)).fold(0, |all, one| all.wrapping_add(*one))
    }

    /// Replaces the share of some records. Returns the topics that have changed.
    pub fn replace(&mut self, old: &Generations, mut new: Generations) -> Vec<TopicId> {
        old.0.iter().for_each(|(topic, sum)| new.shift(*topic, sum.wrapping_neg()));
        new.0.iter().for_each(|(topic, difference)| self.shift(*topic, *difference));
        new.0.into_keys().collect()
    }
}

/// Values that were derived from the state. Each holds while a generation stays the same.
#[derive(Debug)]
pub struct Memo<T>(RefCell<BTreeMap<TopicId, (u64, Rc<T>)>>);

impl<T> Default for Memo<T> {
    fn default() -> Self {
        Memo(RefCell::default())
    }
}

impl<T> Memo<T> {
    /// The value for a topic. `generation` covers all that it was made of.
    pub fn get(&self, topic: TopicId, generation: impl Fn(&T) -> u64, make: impl FnOnce() -> T) -> Rc<T> {
        self.get_with_generation(topic, generation, make).1
    }

    /// The same, behind its generation.
    pub fn get_with_generation(
        &self,
        topic: TopicId,
        generation: impl Fn(&T) -> u64,
        make: impl FnOnce() -> T,
    ) -> (u64, Rc<T>) {
        if let Some(entry) = self.0.borrow().get(&topic).filter(|(at, value)| *at == generation(value)) {
            return entry.clone();
        }

        let value = Rc::new(make());
        let entry = (generation(&value), value);
        self.0.borrow_mut().insert(topic, entry.clone());
        entry
    }

    /// Frees the value of a topic that has changed: nobody may ask for it again.
    pub fn forget(&mut self, topic: TopicId) {
        self.0.get_mut().remove(&topic);
    }
}

/// The records that have changed since somebody last looked.
#[derive(Debug, Default)]
pub struct Changes {
    /// Any record may have changed, or time has passed.
    pub is_all: bool,
    /// The keys of jobs that have ended.
    pub ended_jobs: BTreeSet<String>,
    /// Keys of the store.
    keys: BTreeSet<String>,
}

impl Changes {
    /// Adds those of a commit.
    pub fn add(&mut self, batch: &Batch) {
        self.keys.extend(batch.changes.keys().cloned());
    }

    /// True when there is nothing to look at.
    pub fn is_empty(&self) -> bool {
        !self.is_all && self.ended_jobs.is_empty() && self.keys.is_empty()
    }

    /// The rest of the changed keys that begin so in the store.
    pub fn under<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a str> {
        self.keys.range(prefix.to_owned()..).map_while(move |key| key.strip_prefix(prefix))
    }

    /// The keys of a table's changed records, removed ones included.
    pub fn of<R: Row>(&self) -> impl Iterator<Item = &str> {
        self.under(R::PREFIX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(records: &[(&str, u32)]) -> Generations {
        let mut all = Generations::default();
        records.iter().for_each(|(host, content)| all.add(Topic::Host(host), content));
        all
    }

    #[test]
    fn a_record_that_moves_between_two_topics_changes_their_common_generation() {
        let both = ["a", "b"].map(|host| Topic::Host(host).id());
        assert_ne!(of(&[("a", 1)]).of(&both), of(&[("b", 1)]).of(&both));
    }

    #[test]
    fn a_generation_depends_on_the_content_and_not_on_its_history() {
        let mut all = of(&[("a", 1), ("a", 2), ("b", 3), ("c", 4)]);
        let changed = all.replace(&of(&[("a", 1), ("b", 3), ("c", 4)]), of(&[("a", 5), ("b", 3)]));
        assert_eq!(BTreeSet::from_iter(changed), ["a", "c"].map(|h| Topic::Host(h).id()).into());
        assert_eq!(all, of(&[("b", 3), ("a", 5), ("a", 2)]));
    }
}
