//! [`Clock`]: the time that the daemon gets.
//!
//! A rank notices a large step of the wall clock, and begins its timeouts anew. A small step forward would
//! end leases and sessions before their clients expect it, so this clock does not follow small steps.

use std::time::Duration;
use types::Utime;

/// More than the five seconds from which a rank notices a step.
const STEP_MIN: Duration = Duration::from_secs(6);

/// The wall clock's time at one moment of the monotonic clock.
pub struct Clock {
    wall: Utime,
    monotonic: Duration,
}

impl Clock {
    pub fn new(wall: Utime, monotonic: Duration) -> Clock {
        Clock { wall, monotonic }
    }

    pub fn read(&mut self, wall: Utime, monotonic: Duration) -> Utime {
        let steady = self.wall + monotonic.saturating_sub(self.monotonic);
        if wall.max(steady).since(wall.min(steady)) < STEP_MIN {
            return steady;
        }

        *self = Clock::new(wall, monotonic);
        wall
    }
}
