//! [`Timetable`]: schedules by levels, and whose turn it is when. Pure data.
//!
//! Mirrors stock's `rbd_support/schedule.py`. A namespace or an image follows the schedule that is nearest to
//! it: its own, its namespace's, its pool's, or that of all pools.

use super::schedule::Schedule;
use super::spec::Level;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use types::{PoolId, Utime};

#[derive(Default)]
pub(super) struct Timetable {
    levels: BTreeMap<Level, Schedule>,
    /// When each namespace or image is due, in seconds since 1970.
    due: BTreeMap<Level, u64>,
    /// The option with the schedule for all pools, as it was read last.
    option: Option<String>,
}

impl Timetable {
    pub fn is_empty(&self) -> bool {
        self.levels.is_empty()
    }

    /// The schedule of a level itself.
    pub fn get(&self, level: &Level) -> Schedule {
        self.levels.get(level).cloned().unwrap_or_default()
    }

    /// Gives a level another schedule, or none. What is due already stays so.
    pub fn set(&mut self, level: Level, schedule: Schedule, now: Utime) {
        match schedule.is_empty() {
            true => drop(self.levels.remove(&level)),
            false => drop(self.levels.insert(level, schedule)),
        }
        self.due.retain(|_, at| *at <= now.sec.into());
    }

    /// Forgets the schedules of a pool.
    pub fn forget(&mut self, pool: PoolId) {
        self.levels.retain(|level, _| level.pool != Some(pool));
    }

    /// Reads the schedule for all pools again when somebody changed its option.
    pub fn follow_option(&mut self, option: Option<&String>, now: Utime) {
        if option != self.option.as_ref() {
            self.option = option.cloned();
            self.set(Level::default(), option.map(|text| Schedule::read(text)).unwrap_or_default(), now);
        }
    }

    /// The nearest level with a schedule.
    fn nearest(&self, level: &Level) -> Option<(&Level, &Schedule)> {
        std::iter::successors(Some(level.clone()), Level::above)
            .find_map(|level| self.levels.get_key_value(&level))
    }

    /// Follows the namespaces or images that there are now.
    pub fn follow(&mut self, members: BTreeSet<Level>, now: Utime) {
        let mut before = std::mem::take(&mut self.due);
        for member in members {
            let next = || self.nearest(&member)?.1.next_run(now.sec.into());
            if let Some(at) = before.remove(&member).or_else(next) {
                self.due.insert(member, at);
            }
        }
    }

    /// Takes the one whose turn it is, of those that are not `busy`.
    pub fn take_due(&mut self, now: Utime, busy: &BTreeSet<Level>) -> Option<Level> {
        let due = self.due.iter().filter(|(member, at)| **at <= now.sec.into() && !busy.contains(member));
        let member = due.min_by_key(|(_, at)| **at)?.0.clone();
        self.due.remove(&member);
        Some(member)
    }

    /// The schedules of a level and of all below it; without one of its own also the one that it follows.
    /// What has no `name` is gone.
    pub fn list(&self, level: &Level, name: impl Fn(&Level) -> Option<String>) -> Value {
        let followed = self.nearest(level).map(|(level, _)| level);
        let shown = self.levels.iter().filter(|(l, _)| l.is_in(level) || Some(*l) == followed);
        let json =
            |(l, s): (&Level, &Schedule)| Some((l.key(), json!({"name": name(l)?, "schedule": s.json()})));
        Value::Object(shown.filter_map(json).collect::<Map<String, Value>>())
    }

    /// The next turns within a level, the earliest first.
    pub fn turns(&self, level: &Level) -> Vec<(String, &Level)> {
        // (An empty namespace stands for all, as in stock.)
        let namespace = level.namespace.clone().filter(|name| !name.is_empty() || level.image.is_some());
        let level = Level { namespace, ..level.clone() };
        let shown = self.due.iter().filter(|(member, _)| **member == level || member.is_in(&level));

        let time = |at: u64| {
            let time = Utime::from_secs(u32::try_from(at).unwrap_or(u32::MAX)).to_string();
            format!("{}:00", time.get(..16).unwrap_or_default().replace('T', " "))
        };
        let mut turns = Vec::from_iter(shown.map(|(member, at)| (time(*at), member)));
        turns.sort();
        turns
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::POOL;
    use std::time::Duration;

    fn level(key: &str) -> Level {
        Level::of_key(key).unwrap()
    }

    fn every(interval: &str) -> Schedule {
        let mut s = Schedule::default();
        s.add(interval, "").unwrap();
        s
    }

    fn turns(table: &Timetable, key: &str) -> String {
        let all = table
            .turns(&level(key))
            .into_iter()
            .map(|(at, member)| format!("{}@{}", member.key(), &at[11..16]));
        Vec::from_iter(all).join(" ")
    }

    #[test]
    fn each_member_follows_the_nearest_schedule() {
        let mut p = Timetable::default();
        let now = Utime::from_secs(1_797_942_470);
        let idle = BTreeSet::new();
        let members: BTreeSet<Level> = ["1/", "1/a", "1/b", "1/b/i"].map(level).into();
        for (key, interval) in [("1", "1h"), ("1/a", "1m"), ("1/b/i", "10m")] {
            p.set(level(key), every(interval), now);
        }

        p.follow(members.clone(), now);
        let all = "1/a@12:28 1/b/i@12:30 1/@13:00 1/b@13:00";
        assert_eq!([turns(&p, ""), turns(&p, "1/"), turns(&p, "1/a")], [all, all, "1/a@12:28"]);
        assert_eq!(p.take_due(now, &idle), None);

        let now = now + Duration::from_secs(60);
        assert_eq!(p.take_due(now, &members), None);
        assert_eq!((p.take_due(now, &idle), p.take_due(now, &idle)), (Some(level("1/a")), None));

        // After its run it gets its next turn; one that is gone gets none.
        p.follow([level("1/a")].into(), now);
        assert_eq!(turns(&p, ""), "1/a@12:29");

        p.set(level("1/a"), Schedule::default(), now);
        p.follow(members, now);
        assert_eq!(turns(&p, "1/a"), "1/a@13:00");
        p.forget(POOL);
        assert!(p.is_empty());
    }

    #[test]
    fn a_list_has_the_levels_below_and_the_one_that_is_followed() {
        let mut p = Timetable::default();
        let now = Utime::from_secs(1000);
        for key in ["", "1", "1/", "1/ns"] {
            p.set(level(key), every("1d"), now);
        }

        let list = |p: &Timetable, key: &str| {
            let all = p.list(&level(key), |_| Some(String::new()));
            Vec::from_iter(all.as_object().unwrap().keys().map(|key| format!("[{key}]"))).concat()
        };
        assert_eq!(list(&p, ""), "[][1][1/][1/ns]");
        assert_eq!(list(&p, "1"), "[1][1/][1/ns]");
        assert_eq!([list(&p, "1/ns"), list(&p, "1/ns/i"), list(&p, "1/x")], ["[1/ns]", "[1/ns]", "[1]"]);

        p.set(level("1"), Schedule::default(), now);
        assert_eq!([list(&p, "1/x"), list(&p, "1")], ["[]", "[][1/][1/ns]"]);
    }
}
