//! The daemon's clock.

use mds::clock::Clock;
use std::time::Duration;
use types::Utime;

#[test]
fn only_steps_that_a_rank_notices_are_followed() {
    let mut clock = Clock::new(Utime::from_secs(1000), Duration::from_secs(50));
    let mut read = |wall, monotonic| clock.read(Utime::from_secs(wall), Duration::from_secs(monotonic)).sec;

    assert_eq!(read(1005, 51), 1001);
    assert_eq!(read(999, 52), 1002);
    assert_eq!(read(1060, 53), 1060);
    assert_eq!(read(1061, 54), 1061);
    assert_eq!(read(900, 55), 900);
}
