//! The forms of a time. Times are milliseconds since 1970, up to the year 9999.

use std::time::{Duration, UNIX_EPOCH};
use time::{Date, Month, OffsetDateTime};

const LAST: u64 = 253_402_300_799_999;

/// `2026-12-29T09:30:00.000Z`.
pub fn iso(time: u64) -> String {
    let at = OffsetDateTime::UNIX_EPOCH + Duration::from_millis(time.min(LAST));
    let (year, month, day) = at.to_calendar_date();
    let (hour, minute, second) = at.to_hms();
    format!("{year:04}-{:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", u8::from(month), time % 1000)
}

/// `Tue, 29 Dec 2026 09:30:00 GMT`.
pub fn http(time: u64) -> String {
    httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(time.min(LAST)))
}

/// Reads a date of HTTP. Some clients write its zone as a number.
pub fn parse_http(text: &str) -> Option<u64> {
    let in_gmt = [" +0000", " -0000", " UTC"]
        .iter()
        .find_map(|zone| text.strip_suffix(zone))
        .map(|t| format!("{t} GMT"));
    let time = httpdate::parse_http_date(in_gmt.as_deref().unwrap_or(text)).ok()?;
    Some(time.duration_since(UNIX_EPOCH).ok()?.as_millis() as u64)
}

fn number(digits: &str, range: std::ops::Range<usize>) -> Option<u16> {
    digits.get(range).filter(|part| part.bytes().all(|byte| byte.is_ascii_digit()))?.parse().ok()
}

/// Reads ISO 8601, with or without separators, time and zone.
pub fn parse_iso(text: &str) -> Option<u64> {
    let (date, rest) = text.split_once('T').unwrap_or((text, "000000"));
    let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    let (clock, fraction) = clock.split_once('.').unwrap_or((clock, "0"));
    let date = date.replace('-', "");
    let clock = clock.replace(':', "");
    let zone = zone.replace(':', "");
    if date.len() != 8 || clock.len() != 6 || fraction.len() > 9 {
        return None;
    }

    let small = |digits: &str, at: usize| Some(number(digits, at..at + 2)? as u8);
    let date = Date::from_calendar_date(
        number(&date, 0..4)?.into(),
        Month::try_from(small(&date, 4)?).ok()?,
        small(&date, 6)?,
    );

    let local = date.ok()?.with_hms(small(&clock, 0)?, small(&clock, 2)?, small(&clock, 4)?).ok()?;
    let offset = match zone.as_str() {
        "" | "Z" => 0,
        _ if zone.len() != 5 || zone.starts_with('Z') => return None,
        _ => {
            (i64::from(small(&zone, 1)?) * 60 + i64::from(small(&zone, 3)?))
                * if zone.starts_with('-') { -60 } else { 60 }
        }
    };
    let seconds = u64::try_from(local.assume_utc().unix_timestamp() - offset).ok()?;
    Some(seconds * 1000 + u64::from(number(&format!("{fraction}00"), 0..3)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_clients_write_them() {
        let time = 1_369_353_600_000;
        for text in
            ["20130524T000000Z", "2013-05-24", "2013-05-24T02:00:00+02:00", "2013-05-24T00:00:00.000000Z"]
        {
            assert_eq!(parse_iso(text), Some(time), "{text}");
        }

        for text in
            ["", "2013-13-24", "2013-05-24T24:00:00Z", "1969-01-01", "2013-05-24T00:00:00Zx", "é0130524"]
        {
            assert_eq!(parse_iso(text), None, "{text}");
        }

        assert_eq!(parse_iso("2140-01-01T00:00:00.5Z").map(iso).unwrap(), "2140-01-01T00:00:00.500Z");
        assert_eq!([parse_http(&http(time)), parse_http("Fri, 24 May 2013 00:00:00 +0000")], [Some(time); 2]);
    }
}
