//! How long an OSD stays down after its device has stalled.

use std::time::Duration;

/// A stall that begins within this time after the OSD could come back is a repeat.
const REPEAT_WITHIN: Duration = Duration::from_secs(600);
/// Each return costs a peering, and each stall a wait of the clients. So after a repeat the OSD stays down
/// for this long, and for twice as long after each further one.
const BACKOFF_MIN: Duration = Duration::from_secs(30);
const BACKOFF_MAX: Duration = Duration::from_secs(480);

/// The stalls of this process. Times are monotonic.
#[derive(Debug, Default)]
pub(crate) struct Stalls {
    pub is_stalled: bool,
    /// How long the OSD stays down after the current or the last stall.
    pub backoff: Duration,
    /// When that time ends. `None` before the end of the first stall.
    pub down_until: Option<Duration>,
}

impl Stalls {
    pub fn begin(&mut self, now: Duration) {
        let is_repeat = self.down_until.is_some_and(|at| now < at + REPEAT_WITHIN);
        self.backoff =
            if is_repeat { (2 * self.backoff).clamp(BACKOFF_MIN, BACKOFF_MAX) } else { Duration::ZERO };
        self.is_stalled = true;
    }

    pub fn end(&mut self, now: Duration) {
        self.is_stalled = false;
        self.down_until = Some(now + self.backoff);
    }

    pub fn backs_off(&self, now: Duration) -> bool {
        self.down_until.is_some_and(|at| now < at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_stalls_keep_the_osd_down_ever_longer_and_a_calm_time_ends_that() {
        let mut stalls = Stalls::default();
        let mut now = Duration::from_secs(1000);
        let mut down_after = |calm_secs| {
            now += Duration::from_secs(calm_secs);
            stalls.begin(now);
            now += Duration::from_secs(20);
            stalls.end(now);
            let secs = (0..).find(|secs| !stalls.backs_off(now + Duration::from_secs(*secs))).unwrap();
            now += Duration::from_secs(secs);
            secs
        };
        assert_eq!([60; 7].map(&mut down_after), [0, 30, 60, 120, 240, 480, 480]);
        assert_eq!([600, 599].map(&mut down_after), [0, 30]);
    }
}
