//! [`Purges`]: schedules for the trash, and which place's trash is due when. Pure data.
//!
//! Mirrors stock's `rbd_support/trash_purge_schedule.py`. A place follows the schedule that is nearest to it:
//! its namespace's, else its pool's, else that of all pools.

use super::job::Place;
use super::schedule::Schedule;
use super::spec::Level;
use crate::Cluster;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use types::{PoolId, Utime};

/// See the module's documentation.
#[derive(Default)]
pub(super) struct Purges {
    levels: BTreeMap<Level, Schedule>,
    /// When each place is due, in seconds since 1970.
    due: BTreeMap<Place, u64>,
}

impl Purges {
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

    /// The schedule that a place follows.
    fn of(&self, place: &Place) -> Option<&Schedule> {
        let pool = Some(place.pool);
        let own = Level { pool, namespace: Some(place.namespace.clone()) };
        let all = [own, Level { pool, namespace: None }, Level::default()];
        all.iter().find_map(|level| self.levels.get(level))
    }

    /// Follows the places that there are now.
    pub fn follow(&mut self, places: BTreeSet<Place>, now: Utime) {
        let mut before = std::mem::take(&mut self.due);
        for place in places {
            let next = || self.of(&place)?.next_run(now.sec.into());
            if let Some(at) = before.remove(&place).or_else(next) {
                self.due.insert(place, at);
            }
        }
    }

    /// Takes the place whose turn it is.
    pub fn take_due(&mut self, now: Utime) -> Option<Place> {
        let (place, _) =
            self.due.iter().filter(|(_, at)| **at <= now.sec.into()).min_by_key(|(_, at)| **at)?;
        let place = place.clone();
        self.due.remove(&place);
        Some(place)
    }

    /// The schedules of a level and of all below it; without one of its own also the one that it follows.
    pub fn list(&self, c: &Cluster<'_>, level: &Level) -> Value {
        let above = self.levels.keys().filter(|l| level.is_in(l)).max();
        let above = above.filter(|_| !self.levels.contains_key(level));
        let is_shown = |l: &Level| l == level || l.is_in(level) || Some(l) == above;
        let shown = self.levels.iter().filter(|(l, _)| is_shown(l));
        let json = |(l, s): (&Level, &Schedule)| (l.key(), json!({"name": l.name(c), "schedule": s.json()}));
        Value::Object(shown.map(json).collect::<Map<String, Value>>())
    }

    /// The next run of each place of a level.
    pub fn status(&self, c: &Cluster<'_>, level: &Level) -> Value {
        // (An empty namespace stands for all, as in stock.)
        let namespace = level.namespace.as_ref().filter(|n| !n.is_empty());
        let is_shown = |p: &Place| {
            level.pool.is_none_or(|pool| pool == p.pool) && namespace.is_none_or(|n| *n == p.namespace)
        };
        let mut shown: Vec<(u64, &Place)> =
            self.due.iter().filter(|(p, _)| is_shown(p)).map(|(p, at)| (*at, p)).collect();
        shown.sort();
        let json = |(at, p): (u64, &Place)| {
            let time = Utime::from_secs(u32::try_from(at).unwrap_or(u32::MAX)).to_string();
            let time = format!("{}:00", time.get(..16).unwrap_or_default().replace('T', " "));
            let (id, name) = (p.pool.0.to_string(), c.osdmap.pool_name(p.pool).unwrap_or_default());
            json!({"schedule_time": time, "pool_id": id, "pool_name": name, "namespace": p.namespace})
        };
        json!({"scheduled": shown.into_iter().map(json).collect::<Vec<_>>()})
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{POOL, World};
    use std::time::Duration;

    fn level(key: &str) -> Level {
        Level::of_key(key).unwrap()
    }
    fn place(namespace: &str) -> Place {
        Place { pool: POOL, namespace: namespace.to_owned() }
    }
    fn every(interval: &str) -> Schedule {
        let mut s = Schedule::default();
        s.add(interval, "").unwrap();
        s
    }

    #[test]
    fn each_place_follows_the_nearest_schedule() {
        let (mut p, now, w) = (Purges::default(), Utime::from_secs(1_797_942_470), World::new(1, 1));
        let c = w.cluster();
        let places: BTreeSet<Place> = ["", "a", "b"].map(place).into();
        p.set(level("1"), every("1h"), now);
        p.set(level("1/a"), every("1m"), now);
        p.follow(places.clone(), now);
        let at = |namespace: &str, time: &str| json!({"schedule_time": time, "pool_id": "1", "pool_name": "p", "namespace": namespace});
        let (soon, later) = ("2026-12-22 12:28:00", "2026-12-22 13:00:00");
        let all = json!({"scheduled": [at("a", soon), at("", later), at("b", later)]});
        assert_eq!(p.status(&c, &Level::default()), all);
        assert_eq!(p.status(&c, &level("1/")), all, "as in stock");
        assert_eq!(p.status(&c, &level("1/a")), json!({"scheduled": [at("a", soon)]}));
        assert_eq!(p.take_due(now), None);
        let now = now + Duration::from_secs(60);
        assert_eq!((p.take_due(now), p.take_due(now)), (Some(place("a")), None));
        // After its run it gets its next turn; a place that is gone gets none.
        p.follow([place("a")].into(), now);
        assert_eq!(p.due, [(place("a"), 1_797_942_540)].into());
        p.set(level("1/a"), Schedule::default(), now);
        p.follow(places, now);
        assert_eq!(p.status(&c, &level("1/a")), json!({"scheduled": [at("a", later)]}));
        p.forget(POOL);
        assert!(p.is_empty());
    }

    #[test]
    fn a_list_has_the_levels_below_and_the_one_that_is_followed() {
        let (mut p, now, w) = (Purges::default(), Utime::from_secs(1000), World::new(1, 1));
        for key in ["", "1", "1/", "1/ns"] {
            p.set(level(key), every("1d"), now);
        }
        let list = |p: &Purges, key: &str| {
            let v = p.list(&w.cluster(), &level(key));
            let names =
                v.as_object().unwrap().iter().map(|(k, v)| format!("{k}={}", v["name"].as_str().unwrap()));
            names.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(list(&p, ""), "= 1=p/ 1/=p// 1/ns=p/ns/");
        assert_eq!(list(&p, "1"), "1=p/ 1/=p// 1/ns=p/ns/");
        assert_eq!(list(&p, "1/ns"), "1/ns=p/ns/");
        assert_eq!(list(&p, "1/x"), "1=p/");
        p.set(level("1"), Schedule::default(), now);
        assert_eq!(list(&p, "1/x"), "=");
        assert_eq!(list(&p, "1"), "= 1/=p// 1/ns=p/ns/");
    }
}
