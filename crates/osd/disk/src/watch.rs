//! [`IoWatch`]: the operations on a store's devices that have not ended, for any thread to see.
//!
//! Whoever waits for a device cannot say so, and that may be the store's own thread. So each caller notes its
//! operation in a slot of its own first. That costs one clock read, and no lock.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use store_core::Dev;

/// What a device was asked to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Read = 0,
    /// A write, or a window of them.
    Write = 1,
    /// A flush of what was written.
    Sync = 2,
    /// Giving space back.
    Discard = 3,
}

/// An operation that has not ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending {
    /// The same in each sample of this operation, and in no sample of another.
    pub id: (usize, u64),
    /// Of which device.
    pub dev: Dev,
    /// What it does.
    pub operation: Operation,
    /// It has taken at least so long.
    pub age: Duration,
}

/// The slots of one store. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct IoWatch(Arc<Mutex<Vec<Tracker>>>);

impl IoWatch {
    /// The operation of each slot that has one.
    pub fn pending(&self) -> Vec<Pending> {
        let trackers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        trackers.iter().enumerate().filter_map(|(number, tracker)| tracker.pending(number)).collect()
    }

    /// A new slot.
    pub(crate) fn tracker(&self) -> Tracker {
        let slot = Slot { epoch: Instant::now(), state: AtomicU64::new(0), known_until: u64::MAX.into() };
        let tracker = Tracker(Arc::new(slot));
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push(tracker.clone());
        tracker
    }
}

/// Bits of [`Slot::state`]. The lowest two hold the [`Operation`].
const JOURNAL: u64 = 4;
const BUSY: u64 = 8;
const START_SHIFT: u32 = 4;

/// Times are microseconds since `epoch`.
#[derive(Debug)]
struct Slot {
    epoch: Instant,
    /// The operation and its start, in one word so that they change together.
    state: AtomicU64,
    /// The operation had not ended by then. A blocking call is pending until its caller says otherwise.
    known_until: AtomicU64,
}

/// One caller's slot.
#[derive(Clone, Debug)]
pub(crate) struct Tracker(Arc<Slot>);

impl Tracker {
    fn micros(&self, at: Instant) -> u64 {
        at.duration_since(self.0.epoch).as_micros() as u64
    }

    fn set(&self, dev: Dev, operation: Operation, start: Instant) {
        let dev = if dev == Dev::Journal { JOURNAL } else { 0 };
        self.0.state.store((self.micros(start) << START_SHIFT) | BUSY | dev | operation as u64, Relaxed);
    }

    /// A blocking operation begins, and the one before it has ended.
    pub fn begin(&self, dev: Dev, operation: Operation) {
        self.set(dev, operation, Instant::now());
    }

    /// Nothing is pending.
    pub fn end(&self) {
        self.0.state.store(0, Relaxed);
    }

    /// Runs a blocking operation.
    pub fn during<T>(&self, dev: Dev, operation: Operation, run: impl FnOnce() -> T) -> T {
        self.begin(dev, operation);
        let result = run();
        self.end();
        result
    }

    /// A read that nobody waits for is still in flight. It grows older only by these calls: while its owner
    /// does other work, it may have ended unseen.
    pub fn read_in_flight(&self, start: Instant) {
        self.0.known_until.store(self.micros(Instant::now()), Relaxed);
        self.set(Dev::Data, Operation::Read, start);
    }

    fn pending(&self, number: usize) -> Option<Pending> {
        let until = self.micros(Instant::now()).min(self.0.known_until.load(Relaxed));
        let state = self.0.state.load(Relaxed);
        let operations = [Operation::Read, Operation::Write, Operation::Sync, Operation::Discard];
        (state & BUSY != 0).then(|| Pending {
            id: (number, state),
            dev: if state & JOURNAL != 0 { Dev::Journal } else { Dev::Data },
            operation: operations[(state & 3) as usize],
            age: Duration::from_micros(until.saturating_sub(state >> START_SHIFT)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSE: Duration = Duration::from_millis(3);

    #[test]
    fn a_blocking_call_is_seen_while_it_lasts() {
        let watch = IoWatch::default();
        let [first, later] = watch.tracker().during(Dev::Journal, Operation::Sync, || {
            [(); 2].map(|()| {
                std::thread::sleep(PAUSE);
                watch.pending()[0]
            })
        });
        assert_eq!((later.id, later.dev, later.operation), (first.id, Dev::Journal, Operation::Sync));
        assert!(later.age > first.age);
        assert_eq!(watch.pending(), []);
    }

    #[test]
    fn a_read_does_not_age_while_its_owner_looks_away() {
        let watch = IoWatch::default();
        let tracker = watch.tracker();
        let start = Instant::now();
        tracker.read_in_flight(start);

        let before = watch.pending();
        std::thread::sleep(PAUSE);
        assert_eq!(watch.pending(), before);
        tracker.read_in_flight(start);
        assert!(watch.pending()[0].age > before[0].age);
    }
}
