//! [`Schedule`]: when something is done regularly: `every 1d, every 3h starting at 14:00`.
//!
//! Mirrors stock's `rbd_support/schedule.py`, with times in UTC. A run is due when a whole number of
//! intervals has passed since the start time on 1970-01-01. (Stock adds the offset of a start time's zone
//! where one would take it away. So it is done here, too: both managers run at the same times.)

use command::print::python_indented;
use serde_json::{Value, json};

const DAY: u64 = 24 * 60;
/// Intervals of one schedule. Its text must stay short enough to be read again.
const ITEMS_MAX: usize = 100;

/// Longest interval, in minutes: some thousand years.
const MINUTES_MAX: u64 = 1 << 31;

/// Minutes from a text such as `90`, `90m`, `3h` and `1d`.
fn interval(text: &str) -> Result<u64, String> {
    let digits = text.trim_end_matches(['d', 'h', 'm']);
    let unit = match &text[digits.len()..] {
        "" | "m" => Some(1),
        "h" => Some(60),
        "d" => Some(DAY),
        _ => None,
    };

    let is_number = !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit());
    let number = digits.parse::<u64>().ok().filter(|_| is_number);
    let minutes = number.zip(unit).and_then(|(n, unit)| n.checked_mul(unit));

    // (Stock takes an interval of nothing, and its thread that purges dies of it.)
    let minutes = minutes.filter(|m| (1..=MINUTES_MAX).contains(m));
    minutes.ok_or_else(|| format!("Invalid interval ({text})"))
}

fn interval_text(minutes: u64) -> String {
    match minutes {
        m if m.is_multiple_of(DAY) => format!("{}d", m / DAY),
        m if m.is_multiple_of(60) => format!("{}h", m / 60),
        m => format!("{m}m"),
    }
}

/// A time of day, with the text that shows it.
#[derive(Clone, Debug)]
struct Start {
    text: String,
    minutes: u64,
}

impl PartialEq for Start {
    fn eq(&self, other: &Start) -> bool {
        self.minutes == other.minutes
    }
}

impl Start {
    /// From `14:07`, `14:07:30`, `14:07Z`, `14:07+02:00`, also behind a date. Nothing for an empty text.
    fn read(text: &str) -> Result<Option<Start>, String> {
        if text.is_empty() {
            return Ok(None);
        }

        let bad = |why: &str| format!("Invalid start time {text}: {why}: {text}");
        let unclear = || bad("Unknown string format");
        let time = text.trim();
        let time = match time.split_once(['T', ' ']) {
            Some((date, time)) if is_date(date) => time,
            Some(_) => return Err(unclear()),
            None => time,
        };

        let (time, zone) = match time.find(['Z', '+', '-']) {
            Some(at) => time.split_at(at),
            None => (time, ""),
        };
        let parts: Vec<&str> = time.trim_end().split(':').collect();

        let number = |t: &str| t.parse::<u64>().ok().filter(|_| (1..=2).contains(&t.len()));
        let (hour, minute) = match parts[..] {
            [h, m] => (number(h), number(m)),
            [h, m, s] if number(s.split('.').next().unwrap_or_default()).is_some_and(|s| s < 60) => {
                (number(h), number(m))
            }
            _ => return Err(unclear()),
        };

        let (hour, minute) = hour.zip(minute).ok_or_else(unclear)?;
        if hour > 23 {
            return Err(bad("hour must be in 0..23"));
        }
        if minute > 59 {
            return Err(bad("minute must be in 0..59"));
        }

        let (offset, zone) = offset(zone).ok_or_else(unclear)?;
        let text = format!("{hour:02}:{minute:02}:00{zone}");
        Ok(Some(Start { text, minutes: hour * 60 + minute + offset }))
    }
}

fn is_date(text: &str) -> bool {
    let form = text.bytes().map(|b| if b.is_ascii_digit() { b'0' } else { b });
    form.eq(*b"0000-00-00")
}

/// A zone's distance from UTC in minutes of a day, and its text.
fn offset(zone: &str) -> Option<(u64, String)> {
    if zone.is_empty() {
        return Some((0, String::new()));
    }
    if zone == "Z" {
        return Some((0, "+00:00".to_owned()));
    }

    let (sign, digits) = zone.split_at(1);
    let digits = digits.replace(':', "");
    if !matches!(digits.len(), 2 | 4) || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }

    let number = |t: &str| if t.is_empty() { Some(0) } else { t.parse::<u64>().ok() };
    let hours = number(&digits[..2])?;
    let minutes = number(&digits[2..])?;
    let all = Some(hours * 60 + minutes).filter(|m| *m < DAY && minutes < 60)?;
    let from_utc = if sign == "-" { (DAY - all) % DAY } else { all };
    Some((from_utc, format!("{sign}{hours:02}:{minutes:02}")))
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Schedule {
    /// Intervals in minutes.
    items: Vec<(u64, Option<Start>)>,
}

impl Schedule {
    /// As it is kept; items that cannot be read are left out.
    pub fn read(text: &str) -> Schedule {
        let v: Value = serde_json::from_str(text).unwrap_or_default();
        let mut all = Schedule::default();
        for item in v.as_array().into_iter().flatten() {
            let every = item["interval"].as_str().unwrap_or_default();
            let _ = all.add(every, item["start_time"].as_str().unwrap_or_default());
        }

        all
    }

    /// The same, to be kept.
    pub fn text(&self) -> String {
        python_indented(&self.json())
    }

    /// As commands show it.
    pub fn json(&self) -> Value {
        let item = |(every, start): &(u64, Option<Start>)| json!({"interval": interval_text(*every), "start_time": start.as_ref().map(|s| &s.text)});
        self.items.iter().map(item).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    pub fn add(&mut self, every: &str, start: &str) -> Result<(), String> {
        let item = (interval(every)?, Start::read(start)?);
        if !self.items.contains(&item) {
            if self.items.len() >= ITEMS_MAX {
                return Err("the schedule has too many intervals".to_owned());
            }
            self.items.push(item);
        }

        Ok(())
    }

    pub fn remove(&mut self, every: &str, start: &str) -> Result<(), String> {
        let item = (interval(every)?, Start::read(start)?);
        self.items.retain(|i| *i != item);
        Ok(())
    }

    /// The next run behind `now`, both in seconds since 1970.
    pub fn next_run(&self, now: u64) -> Option<u64> {
        let next = |(every, start): &(u64, Option<Start>)| {
            let every = every * 60;
            let start = start.as_ref().map_or(0, |s| s.minutes * 60);
            start + (now.saturating_sub(start) / every + 1) * every
        };
        self.items.iter().map(next).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(items: &[(&str, &str)]) -> Schedule {
        let mut s = Schedule::default();
        items.iter().for_each(|(every, start)| s.add(every, start).unwrap());
        s
    }

    #[test]
    fn schedules_are_kept_as_stock_keeps_them() {
        // 16.2.15 wrote this.
        let text =
            "[\n    {\n        \"interval\": \"2d\",\n        \"start_time\": \"10:20:00+02:00\"\n    }\n]";
        assert_eq!(of(&[("2d", "2020-01-01T10:20:30+02:00")]).text(), text);
        assert_eq!(Schedule::read(text).text(), text);

        let shown =
            of(&[("60", ""), ("1h", ""), ("90m", "10:00Z"), ("15", "14:07"), ("48h", "9:05:59.5-0130")]);
        let shown: Vec<String> = shown.json().as_array().unwrap().iter().map(ToString::to_string).collect();
        let want = [
            r#"{"interval":"1h","start_time":null}"#,
            r#"{"interval":"90m","start_time":"10:00:00+00:00"}"#,
            r#"{"interval":"15m","start_time":"14:07:00"}"#,
            r#"{"interval":"2d","start_time":"09:05:00-01:30"}"#,
        ];
        assert_eq!(shown, want);

        for broken in ["", "{}", "[1]", r#"[{"interval":"0d","start_time":null}]"#, r#"[{"interval":5}]"#] {
            assert!(Schedule::read(broken).is_empty(), "{broken}");
        }
    }

    #[test]
    fn what_makes_no_sense_is_refused_in_stocks_words() {
        let mut s = of(&[("1d", "")]);
        let mut no = |every: &str, start: &str| s.add(every, start).unwrap_err();
        for bad in ["x", "", "0", "0d", "-1", "1w", "1dd", "1 d", "99999999999999999999", "9999999999d", "ü"]
        {
            assert_eq!(no(bad, ""), format!("Invalid interval ({bad})"));
        }
        assert_eq!(no("1d", "99:00"), "Invalid start time 99:00: hour must be in 0..23: 99:00");
        assert_eq!(no("1d", "9:60"), "Invalid start time 9:60: minute must be in 0..59: 9:60");

        for bad in
            ["now", "12", "1:2:3:4", "10:00+", "10:00+99:00", "10:00*", "2020-1-1 10:00", "ü:00", "1:2:é"]
        {
            assert_eq!(no("1d", bad), format!("Invalid start time {bad}: Unknown string format: {bad}"));
        }

        assert_eq!(s, of(&[("1d", "")]));
        s.remove("24h", "").unwrap();
        assert!(s.is_empty());
    }

    #[test]
    fn runs_are_whole_intervals_from_the_start_time() {
        // 2026-12-22 12:27:50
        let now = 1_797_942_470;
        let at = |items: &[(&str, &str)]| {
            let next = of(items).next_run(now).unwrap();
            assert!(next > now && next.is_multiple_of(60));
            format!("{}", types::Utime::from_secs(next as u32))[..16].to_owned()
        };

        assert_eq!(at(&[("1m", "")]), "2026-12-22T12:28");
        assert_eq!(at(&[("90m", "")]), "2026-12-22T13:30");
        assert_eq!(at(&[("15m", "14:07")]), "2026-12-22T12:37");
        assert_eq!(at(&[("1d", "10:00")]), "2026-12-23T10:00");
        assert_eq!(at(&[("1d", "10:00+02:00")]), "2026-12-23T12:00");
        assert_eq!(at(&[("1d", "10:00"), ("1h", "")]), "2026-12-22T13:00");
        assert_eq!(Schedule::default().next_run(now), None);

        // On the minute of a run it is the next one's turn.
        assert_eq!(of(&[("1h", "")]).next_run(3600), Some(7200));
    }
}
