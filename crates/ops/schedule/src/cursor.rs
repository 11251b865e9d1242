//! [`Cursor`]: how far a schedule has come. It is stored before a run begins, so no instant runs twice.

use crate::Calendar;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};

/// After a smaller step back of the clock, a schedule waits until its past runs are past again.
const STEP_BACK_MAX: i64 = 86_400;

/// All instants up to this one have run, or were reported as missed.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(transparent)]
pub struct Cursor(pub i64);

/// What the time has brought.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// A run is due.
    Due {
        /// Its instant.
        at: i64,
        /// The earlier instants that it also stands for.
        missed: u64,
    },
    /// The clock is far behind the last run, so one of them was wrong. The schedule goes on from now.
    ClockWentBack {
        /// The last run.
        from: i64,
    },
}

impl Cursor {
    /// Moves on to `now`.
    pub fn advance(&mut self, calendar: Calendar, zone: &TimeZone, now: i64) -> Option<Event> {
        if self.0.saturating_sub(now) > STEP_BACK_MAX {
            return Some(Event::ClockWentBack { from: std::mem::replace(&mut self.0, now) });
        }
        let (count, at) = calendar.between(self.0, now, zone)?;
        self.0 = at;
        Some(Event::Due { at, missed: count - 1 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, berlin};
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn each_instant_runs_once_or_is_counted_whatever_the_clock_does(
            calendar in prop::sample::select(vec!["every 7h", "daily 02:30", "weekly sun 02:00", "monthly 29"]),
            steps in prop::collection::vec(prop_oneof![4 => 0..40_000i64, 1 => -80_000..3_000_000i64], 1..200),
        ) {
            let calendar = calendar.parse::<Calendar>().unwrap();
            let zone = berlin();
            let start = at("2026-03-20T00:00Z");
            let mut cursor = Cursor(start);
            let mut now = start;
            let mut latest = start;
            let mut reported = 0;
            for step in steps {
                now = (now + step).max(latest - STEP_BACK_MAX);
                latest = latest.max(now);
                let before = cursor.0;
                match cursor.advance(calendar, &zone, now) {
                    Some(Event::Due { at, missed }) => {
                        prop_assert!(before < at && at <= now);
                        reported += missed + 1;
                    }
                    other => prop_assert_eq!(other, None),
                }
            }
            let all = std::iter::successors(Some(start), |at| Some(calendar.next_after(*at, &zone)));
            prop_assert_eq!(reported, all.skip(1).take_while(|at| *at <= latest).count() as u64);
        }
    }

    #[test]
    fn a_run_in_a_wrong_future_does_not_stop_the_schedule() {
        let daily = "daily".parse().unwrap();
        let zone = TimeZone::UTC;
        let now = at("2026-01-01T12:00Z");
        let mut cursor = Cursor(at("2036-01-01T00:00Z"));
        assert_eq!(
            cursor.advance(daily, &zone, now),
            Some(Event::ClockWentBack { from: at("2036-01-01T00:00Z") })
        );

        assert_eq!(
            cursor.advance(daily, &zone, now + 43_200),
            Some(Event::Due { at: now + 43_200, missed: 0 })
        );
    }
}
