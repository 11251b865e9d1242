//! [`TrimClock`]: when free space is looked through for discards.
//!
//! A store that is being written soon takes its freed space again. A discard would hold up its commits, and
//! a write into a hole costs more than one into allocated blocks. So such a store trims less often.

use std::time::{Duration, Instant};

/// A store that commits so much in an interval is busy.
const BUSY_BYTES: u64 = 32 << 20;
/// A busy store trims once in so many intervals.
const BUSY_INTERVALS: u32 = 4;

/// What has happened since the last trim.
#[derive(Debug)]
pub struct TrimClock {
    interval: Duration,
    interval_start: Instant,
    intervals: u32,
    /// Committed in this interval.
    bytes: u64,
}

impl TrimClock {
    /// The first interval starts `now`.
    pub fn new(interval: Duration, now: Instant) -> TrimClock {
        TrimClock { interval, interval_start: now, intervals: 0, bytes: 0 }
    }

    /// A commit writes this much.
    pub fn note(&mut self, bytes: u64) {
        self.bytes += bytes;
    }

    /// True when the store should trim now.
    pub fn poll(&mut self, now: Instant) -> bool {
        if now.duration_since(self.interval_start) < self.interval {
            return false;
        }

        let is_busy = std::mem::take(&mut self.bytes) >= BUSY_BYTES;
        self.interval_start = now;
        self.intervals = if is_busy { (self.intervals + 1) % BUSY_INTERVALS } else { 0 };
        self.intervals == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_store_trims_less_often_and_a_calm_one_in_each_interval() {
        let interval = Duration::from_secs(15);
        let mut now = Instant::now();
        let mut clock = TrimClock::new(interval, now);
        let mut trims_after = |bytes| {
            clock.note(bytes);
            assert!(!clock.poll(now + interval / 2));
            now += interval;
            clock.poll(now)
        };

        assert_eq!([0, BUSY_BYTES - 1, 1].map(&mut trims_after), [true; 3]);
        assert_eq!([BUSY_BYTES; 5].map(&mut trims_after), [false, false, false, true, false]);
        assert!(trims_after(0));
    }
}
