//! Seconds since 1970, from and to other forms.

use jiff::tz::TimeZone;

/// The instant, or the nearest one that a calendar has.
pub fn timestamp(seconds: i64) -> jiff::Timestamp {
    let limit = if seconds < 0 { jiff::Timestamp::MIN } else { jiff::Timestamp::MAX };
    jiff::Timestamp::from_second(seconds).unwrap_or(limit)
}

/// Reads an ISO date or time. Without an offset it is in UTC.
pub fn parse_time(text: &str) -> Option<i64> {
    let in_utc = || TimeZone::UTC.to_timestamp(text.parse().ok()?).ok();
    text.parse::<jiff::Timestamp>().ok().or_else(in_utc).map(|time| time.as_second())
}
