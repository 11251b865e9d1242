//! The verification of stores: the schedule that each has by default, and when it is overdue.
//!
//! A default schedule is derived from its store, and never stored. So it comes and goes with the store, and
//! gives way to a `verify` schedule of the operator's.

use crate::{Check, Entry, Job, Runs, Schedule, Settings, StoreSettings};
use schedule::{Retention, TimeZone, timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// With a store's name, this names its default schedule. No operator's schedule can have such a name.
pub const DEFAULT_PREFIX: &str = "verify:";
pub const OVERDUE: &str = "VERIFY_OVERDUE";
pub const DAMAGED: &str = "BACKUP_STORE_DAMAGED";
/// In seconds: the time for reading a large store.
const GRACE: i64 = 3 * 86_400;

/// Switches the default schedule off for the store of the same name.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Unverified {
    /// The store's. The entry does not hold for another store that gets the name.
    pub url: String,
}

impl Entry for Unverified {
    const TABLE: &str = "unverified";
}

/// The last time that all of the store of the same name was read, by a schedule or by hand.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Verification {
    /// As in [`Unverified`].
    pub url: String,
    /// Of its end.
    pub time: i64,
    /// It found no damage.
    pub is_whole: bool,
}

impl Entry for Verification {
    const TABLE: &str = "verified";
}

fn default_schedule(name: &str, store: &StoreSettings) -> Schedule {
    // A verification downloads the whole store, and providers of S3 charge for that.
    let when = if store.url.starts_with("s3:") { "monthly 1 12:00" } else { "weekly sun 12:00" };
    Schedule {
        job: Job::Verify,
        when: when.parse().expect("a calendar"),
        timezone: None,
        store: Some(name.to_owned()),
        select: Vec::new(),
        keep: Retention::default(),
    }
}

impl Settings {
    fn verify_schedules(&self, store: &str) -> impl Iterator<Item = (&String, &Schedule)> {
        self.schedules.iter().filter(move |(_, s)| s.job == Job::Verify && s.store.as_deref() == Some(store))
    }

    /// With the default schedule of each store that has no `verify` schedule, unless it is switched off.
    /// These are the schedules that the steward runs.
    pub fn with_default_verification(mut self) -> Settings {
        let mut defaults = Vec::new();
        for (name, store) in &self.stores {
            let is_off = self.unverified.get(name).is_some_and(|entry| entry.url == store.url);
            if !is_off && self.verify_schedules(name).next().is_none() {
                defaults.push((format!("{DEFAULT_PREFIX}{name}"), default_schedule(name, store)));
            }
        }

        self.schedules.extend(defaults);
        self
    }

    pub fn last_verification(&self, store: &str) -> Option<&Verification> {
        let url = &self.stores.get(store)?.url;
        self.verified.get(store).filter(|last| last.url == *url)
    }

    /// The same for a table: its time and its result, or `never`.
    pub fn describe_verification(&self, store: &str) -> String {
        match self.last_verification(store) {
            Some(last) => {
                format!("{} {}", timestamp(last.time), if last.is_whole { "ok" } else { "DAMAGED" })
            }
            None => "never".to_owned(),
        }
    }
}

/// A warning for each store whose verification was due, and has not ended three days later or by the next
/// time that it is due. And one for each whose last verification has found damage, whoever has run it.
pub fn checks(
    settings: &Settings,
    runs: &BTreeMap<String, Runs>,
    zone_of: impl Fn(&Schedule) -> TimeZone,
    now: i64,
) -> Vec<Check> {
    let check = |store: &String| {
        let last = settings.last_verification(store).map(|last| last.time);
        let is_overdue = |(name, schedule): &(&String, &Schedule)| {
            let zone = zone_of(schedule);
            let due = match last {
                Some(last) => Some(schedule.when.next_after(last, &zone)),
                // Release 0.4 noted no verifications, so a schedule whose last run worked is not blamed.
                None => {
                    runs.get(*name).filter(|runs| !runs.has_succeeded()).and_then(|r| r.first.or(r.running))
                }
            };
            due.is_some_and(|due| now > schedule.when.next_after(due, &zone).min(due.saturating_add(GRACE)))
        };

        let (name, _) = settings.verify_schedules(store).find(is_overdue)?;
        let when =
            last.map_or("never verified".to_owned(), |last| format!("last verified at {}", timestamp(last)));
        Some(Check::warning(
            OVERDUE,
            format!("{store} (backup store) was {when}, and schedule {name} is overdue"),
        ))
    };
    let damage = |store: &String| {
        let time = timestamp(settings.last_verification(store).filter(|last| !last.is_whole)?.time);
        Some(Check::warning(DAMAGED, format!("{store} (backup store) was found damaged at {time}")))
    };

    settings.stores.keys().flat_map(|store| [check(store), damage(store)]).flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Outcome;
    use serde_json::{Value, json};

    const DAY: i64 = 86_400;
    /// The first run of a folder's default schedule: 1970 began on a Thursday.
    const SUNDAY_NOON: i64 = 3 * DAY + DAY / 2;

    fn settings(entries: &[(&str, Value)]) -> Settings {
        let folder = [("stores/nfs", json!({"url": "/mnt", "key": "k"}))];
        let keys =
            folder.iter().chain(entries).map(|(key, value)| (format!("steward/{key}"), value.to_string()));
        Settings::read(&keys.collect()).with_default_verification()
    }

    fn schedules(entries: &[(&str, Value)]) -> Vec<String> {
        settings(entries).schedules.iter().map(|(name, s)| format!("{name} {}", s.when)).collect()
    }

    #[test]
    fn a_store_is_verified_unless_its_schedule_is_replaced_or_switched_off() {
        let s3 = json!({"url": "s3:https://h/b", "key": "k", "access_key": "a", "secret_key": "s"});
        let own = json!({"job": "verify", "when": "daily", "store": "nfs"});

        assert_eq!(
            schedules(&[("stores/far", s3)]),
            ["verify:far monthly 1 12:00", "verify:nfs weekly sun 12:00"]
        );
        assert_eq!(schedules(&[("schedules/own", own)]), ["own daily 00:00"]);
        assert!(schedules(&[("unverified/nfs", json!({"url": "/mnt"}))]).is_empty());
        assert_eq!(schedules(&[("unverified/nfs", json!({"url": "/former"}))]).len(), 1);
    }

    #[test]
    fn a_verification_is_overdue_three_days_after_its_time() {
        let lines = |settings: &Settings, runs: &Runs, now| {
            let runs = [("verify:nfs".to_owned(), runs.clone())].into();
            Vec::from_iter(
                checks(settings, &runs, |_| TimeZone::UTC, now).into_iter().map(|check| check.message),
            )
        };
        let new = settings(&[]);
        let mut runs = Runs::new(0);
        assert!(lines(&new, &runs, DAY).is_empty());

        runs.begin(&new.schedules["verify:nfs"], &TimeZone::UTC, SUNDAY_NOON, None);
        runs.end(Outcome::failure("not mounted"));
        assert!(lines(&new, &runs, SUNDAY_NOON + GRACE).is_empty());
        assert_eq!(
            lines(&new, &runs, SUNDAY_NOON + GRACE + 1),
            ["nfs (backup store) was never verified, and schedule verify:nfs is overdue"]
        );

        let verified =
            settings(&[("verified/nfs", json!({"url": "/mnt", "time": 7 * DAY, "is_whole": true}))]);
        assert!(lines(&verified, &runs, SUNDAY_NOON + 7 * DAY + GRACE).is_empty());
        assert_eq!(
            lines(&verified, &runs, SUNDAY_NOON + 7 * DAY + GRACE + 1),
            [
                "nfs (backup store) was last verified at 1970-01-08T00:00:00Z, and schedule verify:nfs is overdue"
            ]
        );
    }
}
