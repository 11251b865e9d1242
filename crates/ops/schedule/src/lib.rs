//! When work is due, and which of its results stay.
//!
//! Ring 2. A [`Calendar`] names instants, a [`Cursor`] makes each of them due once, and a [`Retention`] thins
//! out what the runs have made. Times are seconds since 1970.

#![forbid(unsafe_code)]

mod calendar;
mod cursor;
mod retention;
mod time;

pub use calendar::{BadCalendar, Calendar, Span};
pub use cursor::{Cursor, Event};
pub use jiff::tz::TimeZone;
pub use retention::{Counting, Retention};
pub use time::{parse_time, timestamp};

#[cfg(test)]
mod testing {
    pub fn berlin() -> super::TimeZone {
        super::TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap()
    }

    pub fn at(text: &str) -> i64 {
        text.parse::<jiff::Timestamp>().unwrap().as_second()
    }
}
