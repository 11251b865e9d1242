//! When a PG is scrubbed, and how deeply. The rules are stock's (`OSD::sched_scrub`, `PG::sched_scrub`).

use super::config::ScrubPolicy;
use super::messages::ScrubRecord;
use super::shared::Scrubs;
use std::cmp::Reverse;
use types::{PgId, Utime};

/// `osd_scrub_priority`, for pools without a priority of their own.
const DEFAULT_PRIORITY: i64 = 5;

/// What an OSD tells the scrub of a PG.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScrubEvent {
    /// An operator asks for a scrub. It is due once the PG is clean.
    Request(ScrubKind),
    /// The scrub of [`crate::Pg::scrub_due`] may start.
    Start,
    /// The time has come that the PG left in [`Scrubs`].
    Wake,
}

/// How far a scrub goes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ScrubKind {
    /// Compares metadata.
    Shallow,
    /// Also reads and compares all data and omap.
    Deep,
    /// Also replaces each bad copy for which a good one is known.
    Repair,
}

impl ScrubKind {
    pub(super) fn is_deep(self) -> bool {
        self != ScrubKind::Shallow
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            ScrubKind::Shallow => "scrub",
            ScrubKind::Deep => "deep-scrub",
            ScrubKind::Repair => "repair",
        }
    }
}

/// A scrub that may start now. Of an OSD's PGs, the one with the least goes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct DueScrub {
    /// False when an operator asked for it.
    pub(super) scheduled: bool,
    priority: Reverse<i64>,
    last_scrub: Utime,
    pub(super) kind: ScrubKind,
}

impl DueScrub {
    pub(super) fn requested(kind: ScrubKind, record: &ScrubRecord) -> DueScrub {
        DueScrub { scheduled: false, priority: Reverse(0), last_scrub: record.stamp, kind }
    }
}

/// Two numbers in `0..1` that look random, and change only with the PG's next scrub. So a restart or another
/// primary does not draw again.
fn draws(pg: PgId, stamp: Utime) -> [f64; 2] {
    let mut x = stamp.as_nanos() ^ (pg.pool.0 as u64).rotate_left(32) ^ u64::from(pg.seed);
    // The finalizer of SplitMix64.
    x = (x ^ x >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ x >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^= x >> 31;
    [x >> 32, x & 0xffff_ffff].map(|half| half as f64 / 2f64.powi(32))
}

/// The scrub that the schedule wants now. `recount` says that the PG's counters are estimates.
pub(super) fn scheduled(
    pg: PgId,
    record: &ScrubRecord,
    recount: bool,
    policy: &ScrubPolicy,
    scrubs: &Scrubs,
    now: Utime,
) -> Option<DueScrub> {
    let config = &scrubs.config;
    let [delay, coin] = draws(pg, record.stamp);
    let age = now.since(record.stamp).as_secs_f64();
    let wait = policy.min_interval.unwrap_or(config.min_interval);
    let is_ripe = age >= wait * (1.0 + delay * config.interval_randomize_ratio);

    let limit = policy.max_interval.unwrap_or(config.max_interval);
    let is_overdue = limit > 0.0 && age >= limit;
    let is_time = is_ripe && (is_overdue || (scrubs.is_allowed_time(now) && scrubs.is_load_low()));
    if scrubs.yields_to_recovery() || !(is_time || (recount && config.invalid_stats)) {
        return None;
    }

    let deep_age = now.since(record.deep_stamp).as_secs_f64();
    let is_deep_time = deep_age >= policy.deep_interval.unwrap_or(config.deep_interval)
        || (coin < config.deep_randomize_ratio && !policy.no_scrub);
    let kind = if (record.errors() > 0 || (is_time && is_deep_time)) && !policy.no_deep_scrub {
        ScrubKind::Deep
    } else if policy.no_scrub {
        return None;
    } else {
        ScrubKind::Shallow
    };

    let priority = Reverse(policy.priority.unwrap_or(DEFAULT_PRIORITY));
    Some(DueScrub { scheduled: true, priority, last_scrub: record.stamp, kind })
}

#[cfg(test)]
mod tests {
    use super::super::shared::HostSample;
    use super::*;
    use std::time::Duration;

    /// Of 1,000 PGs that were scrubbed deeply at one time, how many are due some hours later: shallow, deep.
    fn due(hours: u64, recount: bool, policy: ScrubPolicy, scrubs: &Scrubs) -> (usize, usize) {
        let stamp = Utime::ZERO + Duration::from_secs(1000 * 86_400);
        let record = ScrubRecord { stamp, deep_stamp: stamp, ..ScrubRecord::default() };
        let now = stamp + Duration::from_secs(hours * 3600);
        let all =
            (0..1000).filter_map(|n| scheduled(PgId::new(1, n), &record, recount, &policy, scrubs, now));
        let (deep, shallow): (Vec<_>, Vec<_>) = all.partition(|due| due.kind.is_deep());
        (shallow.len(), deep.len())
    }

    #[test]
    fn scrubs_spread_over_half_an_interval_and_some_are_deep_early() {
        let at = |hours| due(hours, false, ScrubPolicy::default(), &Scrubs::default());
        assert_eq!(at(23), (0, 0));
        assert!((400..600).contains(&(at(30).0 + at(30).1)), "{:?}", at(30));
        assert_eq!(at(36).0 + at(36).1, 1000);
        assert!((100..200).contains(&at(36).1), "{:?}", at(36));
        assert_eq!(at(168), (0, 1000));
    }

    #[test]
    fn load_and_hours_put_a_scrub_off_until_the_longest_interval_and_recovery_beyond() {
        let mut busy = Scrubs::default();
        busy.observe(HostSample { load: 2.0, long_load: 1.0, utc_offset_secs: 0 }, Duration::ZERO);
        let mut by_day = Scrubs::default();
        (by_day.config.begin_hour, by_day.config.end_hour) = (8, 9);

        for mut scrubs in [busy, by_day] {
            assert_eq!(due(167, false, ScrubPolicy::default(), &scrubs), (0, 0));
            assert_eq!(due(168, false, ScrubPolicy::default(), &scrubs), (0, 1000));
            scrubs.recovering = true;
            assert_eq!(due(168, false, ScrubPolicy::default(), &scrubs), (0, 0));
        }
    }

    #[test]
    fn flags_and_a_pools_intervals_are_obeyed() {
        let scrubs = Scrubs::default();
        let plain = ScrubPolicy::default();
        assert_eq!(due(100, true, ScrubPolicy { no_scrub: true, ..plain }, &scrubs), (0, 0));
        assert_eq!(due(168, false, ScrubPolicy { no_scrub: true, ..plain }, &scrubs), (0, 1000));
        assert_eq!(due(168, false, ScrubPolicy { no_deep_scrub: true, ..plain }, &scrubs), (1000, 0));

        let often = ScrubPolicy { min_interval: Some(60.0), deep_interval: Some(60.0), ..plain };
        assert_eq!(due(1, false, often, &scrubs), (0, 1000));
        assert_eq!(due(0, true, plain, &scrubs), (1000, 0), "counting needs no data");
    }
}
