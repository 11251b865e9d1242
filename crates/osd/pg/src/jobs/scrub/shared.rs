//! [`Scrubs`]: what the scrubs of all PGs of an OSD share: options, slots, timers, and the state of the host.
//!
//! A primary reserves a slot at each member in the order of the OSDs' numbers, and waits in line for each. So
//! scrubs neither deadlock nor starve each other.

use super::config::ScrubConfig;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use types::{SpgId, Utime};

const DAY_SECS: i64 = 86_400;

/// A sample of the host's state.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct HostSample {
    /// Load average per CPU over the last minute.
    pub load: f64,
    /// The same over 15 minutes.
    pub long_load: f64,
    /// Local time minus UTC.
    pub utc_offset_secs: i64,
}

/// The state of scrubs that belongs to the OSD.
#[derive(Debug, Default)]
pub struct Scrubs {
    /// Options.
    pub config: ScrubConfig,
    /// The OSD takes part in a recovery or backfill.
    pub recovering: bool,
    /// Damaged copies on this OSD that were repaired since it started (`num_shards_repaired`).
    pub shards_repaired: u64,
    /// A scrub has ended or was requested, so another may start.
    pub reschedule: bool,
    host: HostSample,
    /// The load's moving average over a day, and the time of its last sample.
    daily_load: Option<(f64, Duration)>,
    /// PGs whose scrub this OSD leads, with or without a slot.
    leading: BTreeSet<SpgId>,
    holders: BTreeSet<SpgId>,
    queue: VecDeque<SpgId>,
    timers: BTreeMap<SpgId, Duration>,
    index_scrubbed: Option<Duration>,
}

/// True when `value` is in the cyclic range `begin..end`, which is whole when both are equal.
fn is_within(value: i64, begin: u64, end: u64) -> bool {
    let value = value.unsigned_abs();
    if begin < end { (begin..end).contains(&value) } else { value >= begin || value < end }
}

impl Scrubs {
    /// The state of an OSD that starts.
    pub fn new(config: ScrubConfig) -> Scrubs {
        Scrubs { config, ..Scrubs::default() }
    }

    /// Takes a new sample of the host.
    pub fn observe(&mut self, host: HostSample, mono: Duration) {
        let (average, at) = self.daily_load.unwrap_or((host.long_load, mono));
        let weight = (mono.saturating_sub(at).as_secs_f64() / DAY_SECS as f64).min(1.0);
        self.daily_load = Some((average + (host.load - average) * weight, mono));
        self.host = host;
    }

    /// True when the OSD may lead one more scrub.
    pub fn may_start(&self) -> bool {
        (self.leading.len() as u64) < self.config.max_scrubs
    }

    /// PGs that hold a slot.
    pub fn holders(&self) -> &BTreeSet<SpgId> {
        &self.holders
    }

    /// Frees what PGs hold that do not exist any more.
    pub fn retain(&mut self, exists: impl Fn(&SpgId) -> bool) {
        let all = self.leading.iter().chain(&self.holders).chain(&self.queue);
        for pgid in all.filter(|pgid| !exists(pgid)).copied().collect::<Vec<_>>() {
            self.release(pgid);
        }
    }

    /// PGs whose time has come: each gets [`super::ScrubEvent::Wake`].
    pub fn take_due(&mut self, mono: Duration) -> Vec<SpgId> {
        if self.timers.is_empty() {
            return Vec::new();
        }
        let due: Vec<SpgId> = self.timers.iter().filter(|(_, at)| **at <= mono).map(|(pg, _)| *pg).collect();
        self.timers.retain(|_, at| *at > mono);
        due
    }

    /// When the next PG is to be woken, or chosen.
    pub fn next_wake(&self) -> Option<Duration> {
        if self.reschedule { Some(Duration::ZERO) } else { self.timers.values().min().copied() }
    }

    pub(super) fn wake_at(&mut self, pgid: SpgId, mono: Duration) {
        self.timers.insert(pgid, mono);
    }

    pub(super) fn lead(&mut self, pgid: SpgId) {
        self.leading.insert(pgid);
    }

    /// True when the PG has a slot. Otherwise it waits in line, and is woken when it has one.
    pub(super) fn acquire(&mut self, pgid: SpgId, requested: bool) -> bool {
        if !self.holders.contains(&pgid) && !self.queue.contains(&pgid) {
            self.queue.insert(if requested { 0 } else { self.queue.len() }, pgid);
        }
        self.admit();
        self.holders.contains(&pgid)
    }

    pub(super) fn release(&mut self, pgid: SpgId) {
        self.reschedule |= self.leading.remove(&pgid);
        self.holders.remove(&pgid);
        self.queue.retain(|waiting| *waiting != pgid);
        self.timers.remove(&pgid);
        self.admit();
    }

    fn admit(&mut self) {
        while (self.holders.len() as u64) < self.config.max_scrubs
            && let Some(pgid) = self.queue.pop_front()
        {
            self.holders.insert(pgid);
            self.wake_at(pgid, Duration::ZERO);
        }
    }

    /// True when a deep scrub that starts now should have the store check its index.
    pub(super) fn index_is_due(&mut self, requested: bool, mono: Duration) -> bool {
        let is_old = |at| mono.saturating_sub(at).as_secs_f64() >= self.config.deep_interval;
        let due = requested || self.index_scrubbed.is_none_or(is_old);
        if due {
            self.index_scrubbed = Some(mono);
        }
        due
    }

    pub(super) fn yields_to_recovery(&self) -> bool {
        self.recovering && !self.config.during_recovery
    }

    pub(super) fn is_allowed_time(&self, now: Utime) -> bool {
        let local = now.as_secs_f64() as i64 + self.host.utc_offset_secs;
        // The first day of 1970 was a Thursday.
        let week_day = (local.div_euclid(DAY_SECS) + 4).rem_euclid(7);
        let config = &self.config;
        is_within(local.rem_euclid(DAY_SECS) / 3600, config.begin_hour, config.end_hour)
            && is_within(week_day, config.begin_week_day, config.end_week_day)
    }

    /// Below the threshold, or falling and below the day's average: a host that is always busy scrubs too.
    pub(super) fn is_load_low(&self) -> bool {
        let HostSample { load, long_load, .. } = self.host;
        let below_average = self.daily_load.is_some_and(|(average, _)| load < average);
        load < self.config.load_threshold || (below_average && load < long_load)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::PgId;

    #[test]
    fn slots_are_given_in_turn_and_to_an_operator_first() {
        let [a, b, c] = [0, 1, 2].map(|seed| SpgId::replicated(PgId::new(1, seed)));
        let mut scrubs = Scrubs::default();
        assert!(scrubs.acquire(a, false));
        assert!(!scrubs.acquire(b, false));
        assert!(!scrubs.acquire(c, true));

        scrubs.release(a);
        assert_eq!(scrubs.take_due(Duration::ZERO), [c]);
        assert!(!scrubs.acquire(b, false));
        scrubs.retain(|pgid| *pgid != c);
        assert_eq!(*scrubs.holders(), [b].into());
    }

    #[test]
    fn hours_and_days_are_local_and_wrap_around() {
        let thursday = |hour: u64| Utime::ZERO + Duration::from_secs(7 * 86_400 + hour * 3600);
        let mut scrubs = Scrubs::new(ScrubConfig { begin_hour: 22, end_hour: 6, ..Default::default() });
        assert_eq!([5, 6, 21, 22].map(|h| scrubs.is_allowed_time(thursday(h))), [true, false, false, true]);
        scrubs.observe(HostSample { utc_offset_secs: 3600, ..Default::default() }, Duration::ZERO);
        (scrubs.config.begin_week_day, scrubs.config.end_week_day) = (5, 1);
        assert_eq!([22, 23].map(|h| scrubs.is_allowed_time(thursday(h))), [false, true]);
    }
}
