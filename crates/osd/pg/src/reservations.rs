//! [`Reservations`]: which PGs of an OSD may recover or backfill now.
//!
//! A primary takes a local slot first, and then a remote slot at each OSD that will receive objects, in the
//! order of their numbers. It holds no slot that comes after one that it lacks. As all wait in the same
//! order, no wait goes in a circle.

use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use types::SpgId;

#[derive(Clone, Copy, Debug)]
struct Request {
    priority: u8,
    arrival: u64,
    held: bool,
}

/// Slots that go to the highest priority, and among equals to the first that asked. A holder that is
/// preempted keeps its place in the queue. Shards of one PG share a slot, or their primary would wait for
/// itself.
#[derive(Debug, Default)]
pub struct Reserver {
    slots: usize,
    requests: BTreeMap<SpgId, Request>,
    arrivals: u64,
    changed: BTreeSet<SpgId>,
}

impl Reserver {
    /// Asks for a slot, or changes the priority of the request.
    pub(crate) fn request(&mut self, pgid: SpgId, priority: u8) {
        match self.requests.get_mut(&pgid) {
            Some(r) if r.priority == priority => return,
            Some(r) => r.priority = priority,
            None => {
                self.arrivals += 1;
                self.requests.insert(pgid, Request { priority, arrival: self.arrivals, held: false });
            }
        }

        self.assign();
    }

    pub(crate) fn release(&mut self, pgid: SpgId) {
        if self.requests.remove(&pgid).is_some_and(|r| r.held) {
            self.assign();
        }
    }

    pub(crate) fn holds(&self, pgid: SpgId) -> bool {
        self.requests.get(&pgid).is_some_and(|r| r.held)
    }

    /// The PGs that hold a slot.
    pub fn holders(&self) -> impl Iterator<Item = SpgId> {
        self.requests.iter().filter(|(_, r)| r.held).map(|(pgid, _)| *pgid)
    }

    fn ranked(&self) -> Vec<(SpgId, Request)> {
        let mut all: Vec<_> = self.requests.iter().map(|(pgid, r)| (*pgid, *r)).collect();
        all.sort_by_key(|(_, r)| (Reverse(r.priority), !r.held, r.arrival));
        all
    }

    fn assign(&mut self) {
        let mut admitted = BTreeSet::new();
        for (pgid, r) in self.ranked() {
            if admitted.len() < self.slots {
                admitted.insert(pgid.pg);
            }
            let held = admitted.contains(&pgid.pg);
            if held != r.held {
                self.requests.insert(pgid, Request { held, ..r });
                self.changed.insert(pgid);
            }
        }
    }

    fn dump(&self) -> Value {
        let mut in_progress = Vec::new();
        let mut queues = BTreeMap::<u8, Vec<Value>>::new();
        for (pgid, r) in self.ranked() {
            let item = json!({ "item": pgid.to_string(), "prio": r.priority, "can_preempt": true });
            let list = if r.held { &mut in_progress } else { queues.entry(r.priority).or_default() };
            list.push(item);
        }

        let queues: Vec<Value> = queues
            .into_iter()
            .map(|(priority, items)| json!({ "priority": priority, "items": items }))
            .collect();
        json!({ "max_allowed": self.slots, "min_priority": 0, "queues": queues, "in_progress": in_progress })
    }
}

/// The slots of one OSD, shared by its PGs.
#[derive(Debug, Default)]
pub struct Reservations {
    /// For the PGs that it leads.
    pub local: Reserver,
    /// For the PGs that send it objects.
    pub remote: Reserver,
}

impl Reservations {
    /// With `osd_max_backfills` slots of each kind.
    pub fn new(slots: u64) -> Reservations {
        let mut reservations = Reservations::default();
        reservations.set_slots(slots);
        reservations
    }

    /// Changes the number of slots. Holders beyond it are preempted.
    pub fn set_slots(&mut self, slots: u64) {
        for reserver in [&mut self.local, &mut self.remote] {
            reserver.slots = slots as usize;
            reserver.assign();
        }
    }

    /// Drops the requests of PGs that are no more.
    pub fn retain(&mut self, exists: impl Fn(SpgId) -> bool) {
        for reserver in [&mut self.local, &mut self.remote] {
            reserver.requests.retain(|pgid, _| exists(*pgid));
            reserver.assign();
        }
    }

    /// A PG that has gained or lost a slot: give it [`crate::PgEvent::ReservationChanged`].
    pub fn next_changed(&mut self) -> Option<SpgId> {
        self.local.changed.pop_first().or_else(|| self.remote.changed.pop_first())
    }

    /// True when no PG holds a slot or waits for one.
    pub fn is_empty(&self) -> bool {
        self.local.requests.is_empty() && self.remote.requests.is_empty()
    }

    /// The answer to `dump_recovery_reservations`.
    pub fn dump(&self) -> Value {
        json!({ "local_reservations": self.local.dump(), "remote_reservations": self.remote.dump() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::PgId;

    fn pg(seed: u32) -> SpgId {
        SpgId::replicated(PgId::new(1, seed))
    }

    fn holders(r: &Reservations) -> Vec<u32> {
        r.local.holders().map(|id| id.pg.seed).collect()
    }

    #[test]
    fn only_a_higher_priority_preempts_and_the_preempted_goes_on_first() {
        let mut r = Reservations::new(1);
        r.local.request(pg(5), 110);
        r.local.request(pg(1), 110);
        assert_eq!(holders(&r), [5]);
        assert_eq!((r.next_changed(), r.next_changed()), (Some(pg(5)), None));

        r.local.request(pg(2), 190);
        assert_eq!(holders(&r), [2]);
        assert_eq!((r.next_changed(), r.next_changed()), (Some(pg(2)), Some(pg(5))));

        r.local.release(pg(2));
        assert_eq!(holders(&r), [5]);
        r.local.request(pg(1), 254);
        r.local.request(pg(1), 110);
        assert_eq!(holders(&r), [1], "an equal priority takes nothing back");
    }

    #[test]
    fn two_shards_of_a_pg_share_a_slot() {
        let mut r = Reservations::new(1);
        for (seed, shard) in [(1, 3), (2, 0), (1, 5)] {
            r.local.request(SpgId { shard: types::ShardId(shard), ..pg(seed) }, 110);
        }
        assert_eq!(holders(&r), [1, 1]);
    }

    #[test]
    fn slots_follow_the_option_and_those_of_vanished_pgs_return() {
        let mut r = Reservations::new(0);
        (0..4).for_each(|seed| r.local.request(pg(seed), 110));
        assert!(holders(&r).is_empty());

        r.set_slots(3);
        assert_eq!(holders(&r), [0, 1, 2]);
        r.set_slots(2);
        r.retain(|id| id != pg(0));
        assert_eq!(holders(&r), [1, 2]);

        let queue =
            json!([{ "priority": 110, "items": [{ "item": "1.3", "prio": 110, "can_preempt": true }] }]);
        assert_eq!(r.dump()["local_reservations"]["queues"], queue);
    }
}
