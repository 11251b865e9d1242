//! The wall clocks of a run. Each process has its own.

use rng::Rng;
use sim::clock::SEC;
use types::Utime;

/// Where the monitor's clock starts.
const START_SECS: u64 = 1_795_354_800;

/// How many nanoseconds a process's clock is ahead of the monitor's.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clock(i64);

impl Clock {
    pub fn draw(rng: &mut Rng) -> Clock {
        let mut clock = Clock::default();
        let skew = *rng.pick(&[0, SEC, 100 * SEC, 100_000 * SEC]);
        clock.step(skew, rng);
        clock
    }

    /// Sets it forward or back by so much.
    pub fn step(&mut self, nanos: u64, rng: &mut Rng) {
        self.0 += nanos as i64 * *rng.pick(&[-1, 1]);
    }

    /// What it shows at so many nanoseconds since the start.
    pub fn read(self, now: u64) -> Utime {
        Utime::from_nanos((START_SECS * SEC + now).saturating_add_signed(self.0))
    }
}
