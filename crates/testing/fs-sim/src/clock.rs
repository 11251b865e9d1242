//! The wall clock of a run.

use sim::clock::SEC;
use types::Utime;

/// Where the monitor's clock starts.
const START_SECS: u64 = 1_795_354_800;

/// The time at so many nanoseconds since the start.
pub fn utime(now: u64) -> Utime {
    Utime::from_nanos(START_SECS * SEC + now)
}
