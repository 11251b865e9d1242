//! Times as OpenStack's services write them: `2026-12-22T16:40:00.000000Z`, always UTC.

use types::Utime;

/// With microseconds and `Z`.
pub fn zulu(t: Utime) -> String {
    format!("{}Z", plain(t))
}

/// With microseconds, without a zone.
pub fn plain(t: Utime) -> String {
    let text = t.to_string();
    match text.split_once('+') {
        Some((time, _)) => time.to_owned(),
        // (So early that `Utime` prints seconds alone.)
        None => format!("1970-01-01T00:00:{:02}.{:06}", t.sec.min(59), t.nsec / 1000),
    }
}

/// Days since 1970-01-01; the months of a year count from March, so that a leap day is the last.
fn days(year: i64, month: i64, day: i64) -> i64 {
    let year = if month <= 2 { year - 1 } else { year };
    let era = year.div_euclid(400);
    let of_era = year.rem_euclid(400);
    let of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    era * 146_097 + of_era * 365 + of_era / 4 - of_era / 100 + of_year - 719_468
}

fn number(text: &str, range: std::ops::RangeInclusive<i64>) -> Option<i64> {
    let digits = !text.is_empty() && text.len() <= 4 && text.bytes().all(|b| b.is_ascii_digit());
    digits.then(|| text.parse().ok()).flatten().filter(|n| range.contains(n))
}

/// Reads a time; a zone other than UTC is none that services take.
pub fn parse(text: &str) -> Option<Utime> {
    let text = text.strip_suffix('Z').or(text.strip_suffix("+00:00")).unwrap_or(text);
    let (date, clock) = text.split_once(['T', ' '])?;
    let mut date = date.split('-');
    let year = number(date.next()?, 1970..=2105)?;
    let (month, day) = (number(date.next()?, 1..=12)?, number(date.next()?, 1..=31)?);
    let (clock, fraction) = clock.split_once('.').unwrap_or((clock, "0"));
    let mut clock = clock.split(':');
    let (hour, minute) = (number(clock.next()?, 0..=23)?, number(clock.next()?, 0..=59)?);
    let second = clock.next().map_or(Some(0), |s| number(s, 0..=59))?;
    let is_fraction = (1..=9).contains(&fraction.len()) && fraction.bytes().all(|b| b.is_ascii_digit());
    if date.next().is_some() || clock.next().is_some() || !is_fraction {
        return None;
    }
    let at = days(year, month, day);
    // (The 31st of a shorter month is no day.)
    if month < 12 && at >= days(year, month + 1, 1) {
        return None;
    }
    let sec = u32::try_from(at * 86_400 + hour * 3600 + minute * 60 + second).ok()?;
    Some(Utime { sec, nsec: format!("{fraction:0<9}").parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_read_as_it_was_written() {
        for sec in [400_000_000, 951_782_400, 951_868_800, 1_798_994_400, u32::MAX - 86_400 * 400] {
            let t = Utime { sec, nsec: 123_456_000 };
            assert_eq!((parse(&zulu(t)), parse(&plain(t))), (Some(t), Some(t)));
        }
        assert_eq!(parse("2026-12-22T16:40:00"), Some(Utime { sec: 1_797_957_600, nsec: 0 }));
    }

    #[test]
    fn what_is_no_time_is_refused() {
        for no in [
            "",
            "T",
            "2026-02-30T00:00:00",
            "2026-13-01T00:00:00",
            "2026-1-1",
            "1969-01-01T00:00:00Z",
            "2026-01-01T24:00:00",
            "2026-01-01T00:00:00+02:00",
            "2026-01-01T00:00:00.",
            "2026-01-01T+1:00:00",
            "99999-01-01T00:00:00",
        ] {
            assert_eq!(parse(no), None, "{no}");
        }
    }
}
