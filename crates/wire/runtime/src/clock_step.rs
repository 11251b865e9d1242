//! Notices when the wall clock is set.

use std::time::Duration;
use types::Utime;

/// A smaller difference between the two clocks harms no timeout.
const STEP_MIN: Duration = Duration::from_secs(5);

/// Compares the wall clock with the monotonic one.
#[derive(Debug, Default)]
pub struct StepDetector {
    /// Wall clock minus monotonic clock at the last check, in seconds.
    offset: Option<f64>,
}

impl StepDetector {
    /// True, and logged, if the wall clock was set since the last call.
    pub fn has_stepped(&mut self, wall: Utime, mono: Duration) -> bool {
        let offset = wall.as_secs_f64() - mono.as_secs_f64();
        let step = self.offset.replace(offset).map_or(0.0, |before| offset - before);
        let has_stepped = step.abs() >= STEP_MIN.as_secs_f64();
        if has_stepped {
            let direction = if step < 0.0 { "back" } else { "ahead" };
            tracing::warn!("the clock was set {direction} by {:.0} s", step.abs());
        }

        has_stepped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_is_reported_once_and_a_pause_is_none() {
        let mut detector = StepDetector::default();
        let readings = [(9000, 1), (9600, 601), (20_000, 602), (20_001, 603), (9603, 604), (9604, 605)];
        let stepped = readings
            .map(|(wall, mono)| detector.has_stepped(Utime::from_secs(wall), Duration::from_secs(mono)));
        assert_eq!(stepped, [false, false, true, false, true, false]);
    }
}
