//! [`Retention`]: which snapshots or backups stay.

use crate::timestamp;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// Each rule keeps the newest item of each of so many periods that have one. Without a rule all stay.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[serde(try_from = "WrittenRules")]
pub struct Retention {
    pub last: u32,
    pub minutely: u32,
    pub hourly: u32,
    pub daily: u32,
    pub weekly: u32,
    pub monthly: u32,
    pub yearly: u32,
}

const KEEPS_NOTHING: &str =
    "these rules would keep nothing: give one a count above 0, or give none to keep all";

/// The rules as a file or a stored schedule has them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenRules {
    last: Option<u32>,
    minutely: Option<u32>,
    hourly: Option<u32>,
    daily: Option<u32>,
    weekly: Option<u32>,
    monthly: Option<u32>,
    yearly: Option<u32>,
}

impl TryFrom<WrittenRules> for Retention {
    type Error = &'static str;

    fn try_from(rules: WrittenRules) -> Result<Retention, &'static str> {
        let WrittenRules { last, minutely, hourly, daily, weekly, monthly, yearly } = rules;
        let counts = [last, minutely, hourly, daily, weekly, monthly, yearly];
        let mut retention = Retention::default();
        for ((_, field), count) in retention.rules().into_iter().zip(counts) {
            *field = count.unwrap_or(0);
        }

        // A stored schedule that keeps all has every rule, with a count of 0.
        let has_only_some = counts.contains(&None) && counts.contains(&Some(0));
        if has_only_some && retention == Retention::default() { Err(KEEPS_NOTHING) } else { Ok(retention) }
    }
}

/// How the rules of a [`Retention`] count an item that several of them would keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counting {
    /// It counts for each of them, as with restic.
    Overlapping,
    /// It counts for the shortest period only, as with Ceph's `fs snap-schedule`. Each rule adds its full
    /// count.
    Additive,
}

/// The number of the period that an instant is in.
type Period = fn(i64, &TimeZone) -> i64;

fn date(time: i64, zone: &TimeZone) -> jiff::civil::Date {
    zone.to_datetime(timestamp(time)).date()
}

impl Retention {
    /// Each rule's name and count.
    pub fn rules(&mut self) -> [(&'static str, &mut u32); 7] {
        let Retention { last, minutely, hourly, daily, weekly, monthly, yearly } = self;
        [
            ("last", last),
            ("minutely", minutely),
            ("hourly", hourly),
            ("daily", daily),
            ("weekly", weekly),
            ("monthly", monthly),
            ("yearly", yearly),
        ]
    }

    /// The times that stay, by restic's rule: one item may count for several rules. Those after `now` come
    /// from a wrong clock: they stay, and count for no rule.
    pub fn keep(self, times: &BTreeSet<i64>, now: i64, zone: &TimeZone) -> BTreeSet<i64> {
        self.keep_by(Counting::Overlapping, times, now, zone)
    }

    /// The same with a choice of how the rules count.
    pub fn keep_by(
        mut self,
        counting: Counting,
        times: &BTreeSet<i64>,
        now: i64,
        zone: &TimeZone,
    ) -> BTreeSet<i64> {
        const PERIODS: [Period; 7] = [
            |time, _| time,
            |time, _| time.div_euclid(60),
            |time, zone| {
                time - i64::from(zone.to_datetime(timestamp(time)).minute()) * 60 - time.rem_euclid(60)
            },
            |time, zone| i64::from(date(time, zone).year()) * 400 + i64::from(date(time, zone).day_of_year()),
            |time, zone| {
                let week = date(time, zone).iso_week_date();
                i64::from(week.year()) * 60 + i64::from(week.week())
            },
            |time, zone| i64::from(date(time, zone).year()) * 12 + i64::from(date(time, zone).month()),
            |time, zone| date(time, zone).year().into(),
        ];

        if self == Retention::default() {
            return times.clone();
        }

        let mut kept: BTreeSet<i64> = times.iter().copied().filter(|time| *time > now).collect();
        for ((_, count), period) in self.rules().into_iter().zip(PERIODS) {
            let mut seen = BTreeSet::new();
            let newest = times.range(..=now).rev().filter(|time| seen.insert(period(**time, zone)));
            let counts = |time: &&i64| counting == Counting::Overlapping || !kept.contains(*time);
            let chosen: Vec<i64> = newest.filter(counts).take(*count as usize).copied().collect();
            kept.extend(chosen);
        }

        kept
    }
}

impl FromStr for Retention {
    type Err = String;

    /// `daily=7,weekly=4`, or `all`.
    fn from_str(text: &str) -> Result<Retention, String> {
        let mut retention = Retention::default();
        for rule in text.split([',', ' ']).filter(|rule| !matches!(*rule, "" | "all")) {
            let refusal =
                || format!("{rule:?} is no rule: write last, hourly, daily, weekly, monthly or yearly=N");
            let (name, count) = rule.split_once('=').ok_or_else(refusal)?;
            let (_, field) = retention.rules().into_iter().find(|(n, _)| *n == name).ok_or_else(refusal)?;
            *field = count.parse().map_err(|_| refusal())?;
        }

        if text.contains('=') && retention == Retention::default() {
            return Err(KEEPS_NOTHING.into());
        }
        Ok(retention)
    }
}

impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut copy = *self;
        let rules = copy.rules().into_iter().filter(|(_, count)| **count > 0);
        let rules: Vec<String> = rules.map(|(name, count)| format!("{name}={count}")).collect();
        f.write_str(&if rules.is_empty() { "all".to_owned() } else { rules.join(",") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{at, berlin};

    #[test]
    fn thinning_after_each_run_keeps_the_newest_of_each_period() {
        let retention = "last=2,daily=3,weekly=2,monthly=3".parse::<Retention>().unwrap();
        let zone = berlin();
        let mut times = BTreeSet::from([at("2030-01-01T00:00Z")]);
        for now in (at("2026-01-01T00:00Z")..=at("2026-04-02T12:00Z")).step_by(6 * 3600) {
            times.insert(now);
            times = retention.keep(&times, now, &zone);
        }

        let days = ["02-28T18", "03-29T18", "03-31T18", "04-01T18", "04-02T06", "04-02T12"];
        let expected =
            days.map(|day| at(&format!("2026-{day}:00Z"))).into_iter().chain([at("2030-01-01T00:00Z")]);
        assert_eq!(times, expected.collect());
    }

    #[test]
    fn additive_rules_keep_their_counts_besides_those_of_shorter_rules() {
        let retention: Retention = "hourly=1,daily=7,weekly=1".parse().unwrap();
        let now = at("2026-04-15T12:00Z");
        let days_ago = |days: i64| now - days * 86_400;
        let times = (0..40).map(days_ago).collect();
        let kept = |counting| retention.keep_by(counting, &times, now, &TimeZone::UTC);

        // Ten days ago was the Sunday that ends the newest week which the shorter rules leave out.
        assert_eq!(kept(Counting::Additive), (0..8).chain([10]).map(days_ago).collect());
        assert_eq!(kept(Counting::Overlapping), (0..7).map(days_ago).collect());
    }

    #[test]
    fn a_pause_and_a_repeated_hour_lose_nothing() {
        let times = BTreeSet::from([at("2026-10-25T00:30Z"), at("2026-10-25T01:30Z")]);
        for rules in ["hourly=2", "all"] {
            assert_eq!(
                rules.parse::<Retention>().unwrap().keep(&times, at("2036-01-01T00:00Z"), &berlin()),
                times
            );
        }

        assert!(["daily", "days=1", "daily=-1"].iter().all(|bad| bad.parse::<Retention>().is_err()));
    }
}
