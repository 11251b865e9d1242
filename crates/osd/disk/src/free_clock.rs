//! [`FreeClock`]: when freed space gets a checkpoint of its own.
//!
//! Space comes free by a checkpoint. Overwrites free space all the time, and soon start one by themselves. An
//! earlier one would write most of the same index again. So it waits until the freeing has paused.

use std::time::{Duration, Instant};

/// Less is not worth a checkpoint.
const BYTES_MIN: u64 = 4 << 20;
/// So many polls without more freed space are a pause.
const PAUSE_POLLS: u32 = 5;
/// Without a pause, space waits for so long.
const WAIT_MAX: Duration = Duration::from_secs(15);

/// The space that waits.
#[derive(Debug, Default)]
pub struct FreeClock {
    bytes: u64,
    calm_polls: u32,
    since: Option<Instant>,
}

impl FreeClock {
    /// The next checkpoint would free `bytes`. True when it should start.
    pub fn poll(&mut self, now: Instant, bytes: u64) -> bool {
        self.calm_polls = if bytes > self.bytes { 1 } else { self.calm_polls + 1 };
        self.bytes = bytes;
        let has_waited = now.duration_since(*self.since.get_or_insert(now)) >= WAIT_MAX;
        let is_due = bytes >= BYTES_MIN && (self.calm_polls >= PAUSE_POLLS || has_waited);
        if is_due || bytes < BYTES_MIN {
            *self = FreeClock::default();
        }

        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second in which the clock first asks for a checkpoint.
    fn due_at(bytes_at: impl Fn(u64) -> u64) -> Option<u64> {
        let mut clock = FreeClock::default();
        let start = Instant::now();
        (0..60).find(|second| clock.poll(start + Duration::from_secs(*second), bytes_at(*second)))
    }

    #[test]
    fn a_removal_is_freed_soon_steady_overwrites_later_and_a_little_never() {
        assert_eq!(due_at(|_| BYTES_MIN), Some(4));
        assert_eq!(due_at(|second| BYTES_MIN + second.min(3)), Some(7));
        assert_eq!(due_at(|second| BYTES_MIN + second), Some(WAIT_MAX.as_secs()));
        assert_eq!(due_at(|_| BYTES_MIN - 1), None);
    }
}
