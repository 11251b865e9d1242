//! [`Ids`]: the global ids that this monitor gives to those who log in.
//!
//! The leader reserves ids for one monitor at a time, as a range that is committed before any id of it is
//! used. A monitor takes ids from ranges that it saw being committed in this incarnation only. So no id is
//! ever given twice, by whomever, also not after a crash.

use super::state::GID_RANGE;
use denc::Decoder;
use replica::Batch;

/// Below this many the next batch is reserved.
const LOW: u64 = 1024;

#[derive(Clone, Debug)]
pub struct Ids {
    /// The monitor's name, for which ranges are committed.
    name: String,
    /// The incarnation of this process, a random number. An earlier one may have used what it was given.
    incarnation: u64,
    /// Ids above `next` up to `end` are free.
    next: u64,
    end: u64,
}

impl Ids {
    /// No ids yet, for the monitor `name` in this `incarnation`.
    pub fn new(name: &str, incarnation: u64) -> Ids {
        Ids { name: name.to_owned(), incarnation, next: 0, end: 0 }
    }

    /// Takes over a range that a committed batch reserves for this incarnation.
    pub fn commit(&mut self, batch: &Batch) {
        if let Some(Some(v)) = batch.changes.get(&format!("{GID_RANGE}{}", self.name))
            && let Ok(((start, end), incarnation)) = Decoder::new(v).get::<((u64, u64), u64)>()
            && incarnation == self.incarnation
        {
            (self.next, self.end) = (start, end);
        }
    }

    /// This process's incarnation.
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// When few ids are left: the incarnation that wants more.
    pub fn refill_request(&self) -> Option<u64> {
        (self.end - self.next < LOW).then_some(self.incarnation)
    }

    /// A new id, if one is reserved.
    pub fn give(&mut self) -> Option<u64> {
        (self.next < self.end).then(|| {
            self.next += 1;
            self.next
        })
    }
}
