//! [`Calendar`]: the instants of a schedule, such as `daily 02:30` or `every 15m`.

use crate::timestamp;
use jiff::civil::{Date, Time};
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

const WEEKDAYS: [&str; 7] = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
const UNITS: [(char, u32); 5] = [('w', 604_800), ('d', 86_400), ('h', 3600), ('m', 60), ('s', 1)];

/// A text that is no [`Calendar`] or [`Span`].
#[derive(thiserror::Error, Clone, Debug, PartialEq, Eq)]
pub enum BadCalendar {
    #[error(
        "{0:?} is no schedule: write hourly, \"daily 02:30\", \"weekly sun 02:30\", \"monthly 1 02:30\" or \
         \"every 15m\""
    )]
    Calendar(String),
    #[error("{0:?} is no span of time: write a number and one of s, m, h, d and w, such as 90s")]
    Span(String),
}

/// A positive number of seconds, written with a unit.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[serde(try_from = "String", into = "String")]
pub struct Span(u32);

impl Span {
    /// At least one second.
    pub const fn from_secs(seconds: u32) -> Span {
        Span(if seconds == 0 { 1 } else { seconds })
    }

    pub fn secs(self) -> i64 {
        self.0.into()
    }
}

impl FromStr for Span {
    type Err = BadCalendar;

    fn from_str(text: &str) -> Result<Span, BadCalendar> {
        let of = |(unit, seconds): (char, u32)| {
            text.trim().strip_suffix(unit)?.trim_end().parse::<u32>().ok()?.checked_mul(seconds)
        };
        let seconds = UNITS.into_iter().find_map(of).filter(|seconds| *seconds > 0);
        seconds.map(Span).ok_or_else(|| BadCalendar::Span(text.to_owned()))
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (unit, seconds) = UNITS.into_iter().find(|(_, s)| self.0.is_multiple_of(*s)).unwrap_or(('s', 1));
        write!(f, "{}{unit}", self.0 / seconds)
    }
}

/// The instants at which a schedule is due.
///
/// A time of day is due once on each of its days. If summer time skips it, it is an hour later; if it comes
/// twice, the first one counts.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(try_from = "String", into = "String")]
pub enum Calendar {
    /// Multiples of a span after an instant, and that instant, whatever the time zone.
    Every(Span, i64),
    /// A time of day.
    Daily(Time),
    /// The same on a day of the week; Monday is 0.
    Weekly(i8, Time),
    /// The same on a day of the month, or on the last day of a shorter month.
    Monthly(i8, Time),
}

impl Calendar {
    fn time_on(self, date: Date) -> Option<Time> {
        match self {
            Calendar::Every(..) => None,
            Calendar::Daily(time) => Some(time),
            Calendar::Weekly(day, time) => (date.weekday().to_monday_zero_offset() == day).then_some(time),
            Calendar::Monthly(day, time) => (date.day() == day.min(date.days_in_month())).then_some(time),
        }
    }

    /// Its first instant after `time`.
    pub fn next_after(self, time: i64, zone: &TimeZone) -> i64 {
        if let Calendar::Every(span, start) = self {
            let steps = if time < start { 0 } else { (time - start) / span.secs() + 1 };
            return start.saturating_add(steps.saturating_mul(span.secs()));
        }

        // A time that summer time skips may be due on the next day.
        let today = zone.to_datetime(timestamp(time)).date();
        let days = std::iter::successors(Some(today.yesterday().unwrap_or(today)), |day| day.tomorrow().ok());
        let instant = |day: Date| zone.to_timestamp(day.to_datetime(self.time_on(day)?)).ok();
        days.filter_map(instant).map(|at| at.as_second()).find(|at| *at > time).unwrap_or(i64::MAX)
    }

    /// How many of its instants lie after `from` and up to `to`, and the last of them.
    pub fn between(self, from: i64, to: i64, zone: &TimeZone) -> Option<(u64, i64)> {
        let first = Some(self.next_after(from, zone)).filter(|first| *first <= to)?;
        if let Calendar::Every(span, _) = self {
            let more = (to - first) / span.secs();
            return Some((more.unsigned_abs() + 1, first + more * span.secs()));
        }

        let all = std::iter::successors(Some(first), |at| Some(self.next_after(*at, zone)));
        (1..).zip(all.take_while(|at| *at <= to && *at < i64::MAX)).last()
    }
}

fn time_of_day(text: &str) -> Option<Time> {
    let (hour, minute) = text.split_once(':').filter(|(_, minute)| minute.len() == 2)?;
    Time::new(hour.parse().ok()?, minute.parse().ok()?, 0, 0).ok()
}

fn parse(text: &str) -> Option<Calendar> {
    let lower = text.to_lowercase();
    let mut words: Vec<&str> = lower.split_whitespace().collect();
    let has_time = matches!(words[..], ["daily" | "weekly" | "monthly", .., last] if last.contains(':'));
    let time = if has_time { time_of_day(words.pop()?)? } else { Time::midnight() };
    Some(match words[..] {
        ["hourly"] => Calendar::Every(Span(3600), 0),
        ["every", span] => Calendar::Every(span.parse().ok()?, 0),
        ["every", span, "from", start] => {
            let start = start.to_uppercase().parse::<jiff::Timestamp>().ok()?;
            Calendar::Every(span.parse().ok()?, start.as_second())
        }
        ["daily"] => Calendar::Daily(time),
        ["weekly"] => Calendar::Weekly(0, time),
        ["weekly", day] => {
            let day = WEEKDAYS.iter().position(|name| day.len() >= 3 && name.starts_with(day))?;
            Calendar::Weekly(day as i8, time)
        }
        ["monthly"] => Calendar::Monthly(1, time),
        ["monthly", day] => Calendar::Monthly(day.parse().ok().filter(|day| (1..=31).contains(day))?, time),
        _ => return None,
    })
}

impl FromStr for Calendar {
    type Err = BadCalendar;

    fn from_str(text: &str) -> Result<Calendar, BadCalendar> {
        parse(text).ok_or_else(|| BadCalendar::Calendar(text.to_owned()))
    }
}

impl fmt::Display for Calendar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let clock = |time: &Time| format!("{:02}:{:02}", time.hour(), time.minute());
        match self {
            Calendar::Every(span, 0) => write!(f, "every {span}"),
            Calendar::Every(span, start) => write!(f, "every {span} from {}", timestamp(*start)),
            Calendar::Daily(time) => write!(f, "daily {}", clock(time)),
            Calendar::Weekly(day, time) => {
                write!(f, "weekly {:.3} {}", WEEKDAYS[day.rem_euclid(7) as usize], clock(time))
            }
            Calendar::Monthly(day, time) => write!(f, "monthly {day} {}", clock(time)),
        }
    }
}

macro_rules! stored_as_text {
    ($($name:ident),*) => {$(
        impl TryFrom<String> for $name {
            type Error = BadCalendar;

            fn try_from(text: String) -> Result<$name, BadCalendar> {
                text.parse()
            }
        }
        impl From<$name> for String {
            fn from(value: $name) -> String {
                value.to_string()
            }
        }
    )*};
}

stored_as_text!(Span, Calendar);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, berlin};

    fn instants(calendar: &str, from: &str, count: usize) -> Vec<String> {
        let calendar = calendar.parse::<Calendar>().unwrap();
        let zone = berlin();
        let all = std::iter::successors(Some(at(from)), |at| Some(calendar.next_after(*at, &zone)));
        all.skip(1).take(count).map(|at| timestamp(at).to_string()).collect()
    }

    #[test]
    fn a_time_that_summer_time_skips_or_repeats_is_due_once() {
        let spring = ["2026-03-28T01:30:00Z", "2026-03-29T01:30:00Z", "2026-03-30T00:30:00Z"];
        assert_eq!(instants("daily 02:30", "2026-03-28T00:00Z", 3), spring);

        let autumn = ["2026-10-24T00:30:00Z", "2026-10-25T00:30:00Z", "2026-10-26T01:30:00Z"];
        assert_eq!(instants("daily 02:30", "2026-10-24T00:00Z", 3), autumn);
        assert_eq!(
            instants("hourly", "2026-10-25T00:00Z", 2),
            ["2026-10-25T01:00:00Z", "2026-10-25T02:00:00Z"]
        );
    }

    #[test]
    fn weeks_and_short_months() {
        assert_eq!(instants("Weekly Sunday 3:00", "2026-01-01T00:00Z", 1), ["2026-01-04T02:00:00Z"]);
        let ends = ["2026-01-31T11:00:00Z", "2026-02-28T11:00:00Z", "2026-03-31T10:00:00Z"];
        assert_eq!(instants("monthly 31 12:00", "2026-01-01T00:00Z", 3), ends);
        let later = ["2027-01-01T00:10:00Z", "2027-01-01T02:10:00Z"];
        assert_eq!(instants("every 2h from 2027-01-01T00:10Z", "2026-01-01T00:00Z", 2), later);
    }

    #[test]
    fn texts_read_back_or_are_refused() {
        for text in ["every 90s", "every 1d from 2026-01-01T02:00:00Z", "weekly sat 04:05", "monthly 2 00:00"]
        {
            assert_eq!(text.parse::<Calendar>().unwrap().to_string(), text);
        }

        for bad in
            ["", "daily 24:00", "daily 2", "daily 2:3", "weekly s", "monthly 32", "every 0m", "every 5"]
        {
            assert!(bad.parse::<Calendar>().is_err(), "{bad}");
        }
    }
}
