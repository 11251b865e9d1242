//! What a block may hold, by the changes that clients have begun and ended.
//!
//! Every write has a stamp of its own, and 0 stands for zeros. A read may give the stamp of any change that
//! began before its end, unless a later change had surely replaced that before its start.

use crate::clock::LATENCY_MAX;
use crate::world::World;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::rc::Rc;

pub(crate) type Stamps = BTreeSet<u64>;

/// One operation that changes blocks.
pub(crate) struct Change {
    began: u64,
    /// After this, none of its requests can arrive any more.
    ended: Cell<u64>,
    /// Its client was told that it is durable.
    is_certain: Cell<bool>,
}

impl Change {
    /// The content with which an image begins.
    pub fn initial() -> Rc<Change> {
        Rc::new(Change { began: 0, ended: Cell::new(0), is_certain: Cell::new(true) })
    }

    pub fn time(&self) -> RangeInclusive<u64> {
        self.began..=self.ended.get()
    }
}

/// A change under way. If this is dropped, by an error or with its process, the change may or may not count.
pub(crate) struct Underway {
    pub change: Rc<Change>,
    world: Rc<World>,
}

impl Underway {
    pub fn begin(world: &Rc<World>) -> Underway {
        let change =
            Change { began: world.now.get(), ended: Cell::new(u64::MAX), is_certain: Cell::new(false) };
        Underway { change: Rc::new(change), world: world.clone() }
    }

    pub fn succeed(self) {
        self.change.is_certain.set(true);
    }
}

impl Drop for Underway {
    fn drop(&mut self) {
        let in_flight = if self.change.is_certain.get() { 0 } else { LATENCY_MAX };
        self.change.ended.set(self.world.now.get() + in_flight);
    }
}

/// The history of one block.
#[derive(Default)]
pub(crate) struct Register(Vec<(Rc<Change>, Stamps)>);

impl Register {
    /// `change` gives the block one of these stamps.
    pub fn add(&mut self, change: &Rc<Change>, stamps: Stamps) {
        self.0.push((change.clone(), stamps));
    }

    /// What a read or a snapshot in this time may find.
    pub fn allowed(&self, time: &RangeInclusive<u64>) -> Stamps {
        self.candidates(time).flat_map(|(_, stamps)| stamps.iter().copied()).collect()
    }

    fn candidates(&self, time: &RangeInclusive<u64>) -> impl Iterator<Item = &(Rc<Change>, Stamps)> {
        let changes = self.0.iter().map(|(change, _)| change);
        let durable = changes.filter(|change| change.is_certain.get() && change.ended.get() <= *time.start());
        let replaced_before = durable.map(|change| change.began).max().unwrap_or(0);

        let end = *time.end();
        self.0.iter().filter(move |(change, _)| change.began <= end && change.ended.get() >= replaced_before)
    }
}
