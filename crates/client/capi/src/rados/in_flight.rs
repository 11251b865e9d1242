//! [`InFlightWrites`]: the writes of an I/O context that are in flight, for those who wait until they are
//! done.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Waits for the writes that began before a number.
type Waiter = (u64, Box<dyn FnOnce() + Send>);

#[derive(Default)]
struct State {
    next: u64,
    flying: BTreeSet<u64>,
    waiters: Vec<Waiter>,
}

#[derive(Default)]
pub struct InFlightWrites(Mutex<State>);

impl InFlightWrites {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A write begins; answers its number.
    pub fn start(&self) -> u64 {
        let mut s = self.state();
        let flight = s.next;
        s.next += 1;
        s.flying.insert(flight);
        flight
    }

    /// It is done.
    pub fn land(&self, flight: u64) {
        let mut s = self.state();
        s.flying.remove(&flight);
        if s.waiters.is_empty() {
            return;
        }

        let first = s.flying.first().copied().unwrap_or(u64::MAX);
        let (done, left) = s.waiters.drain(..).partition(|(before, _)| *before <= first);
        s.waiters = left;
        drop(s);
        let done: Vec<Waiter> = done;
        done.into_iter().for_each(|(_, then)| then());
    }

    /// Calls when all that fly now have landed.
    pub fn when_landed(&self, then: impl FnOnce() + Send + 'static) {
        let mut s = self.state();
        if !s.flying.is_empty() {
            let before = s.next;
            return s.waiters.push((before, Box::new(then)));
        }

        drop(s);
        then();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    #[test]
    fn who_waits_for_writes_does_not_wait_for_later_ones() {
        let flights = InFlightWrites::default();
        let count = Arc::new(AtomicU32::new(0));
        let wait = || {
            let count = count.clone();
            flights.when_landed(move || {
                count.fetch_add(1, Ordering::Relaxed);
            });
        };

        let called = || count.load(Ordering::Relaxed);
        wait();
        assert_eq!(called(), 1);

        let a = flights.start();
        let b = flights.start();
        wait();

        let c = flights.start();
        flights.land(b);
        assert_eq!(called(), 1);

        flights.land(a);
        assert_eq!(called(), 2);
        flights.land(c);
        assert_eq!(called(), 2);
    }
}
