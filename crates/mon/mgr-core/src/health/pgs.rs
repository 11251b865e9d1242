//! Checks of PGs: availability, redundancy, damage, and free space for recovery.

use crate::pgmap::PgMap;
use crate::shards::osd_list;
use command::print::pretty_timespan_span;
use std::collections::BTreeMap;
use std::time::Duration;
use types::pgstat::{ObjectStatSum, PgStat, pg_state};
use types::servicemap::{HealthCheckMap, HealthStatus};
use types::{PgId, Utime};

/// OSDs have so long to report before a PG that nobody knows is an alarm.
const SILENCE: Duration = Duration::from_secs(60);
/// A PG may peer for so long before it is called unavailable.
const PEERING: Duration = Duration::from_secs(5);

/// PGs with one kind of problem.
#[derive(Default)]
struct PgProblems {
    /// How many, by stock's name of the state.
    by_state: BTreeMap<&'static str, usize>,
    /// A line for each PG.
    detail: Vec<String>,
}

impl PgProblems {
    fn count(&mut self, state: &'static str) {
        *self.by_state.entry(state).or_insert(0) += 1;
    }

    fn total(&self) -> usize {
        self.by_state.values().sum()
    }

    /// `1 pg down, 3 pgs peering`.
    fn summary(&self) -> String {
        let one = |(state, n): (&&str, &usize)| format!("{n} {} {state}", pgs(*n));
        self.by_state.iter().map(one).collect::<Vec<_>>().join(", ")
    }
}

fn pgs(n: usize) -> &'static str {
    if n == 1 { "pg" } else { "pgs" }
}

/// A PG that is not well, with all that the lines say of it.
struct UnhealthyPg<'a> {
    pg: PgId,
    stat: &'a PgStat,
    now: Utime,
    stuck: Duration,
}

impl UnhealthyPg<'_> {
    fn is(&self, bits: u64) -> bool {
        self.stat.state & bits != 0
    }

    /// A stamp that was never set says nothing about how long.
    fn age(&self, t: Utime) -> Duration {
        if t.is_zero() { Duration::ZERO } else { self.now.since(t) }
    }

    fn state(&self) -> String {
        pg_state::name(self.stat.state)
    }

    fn acting(&self) -> String {
        osd_list(&self.stat.acting)
    }

    fn line(&self) -> String {
        format!("pg {} is {}, acting {}", self.pg, self.state(), self.acting())
    }

    /// The same, or for how long it has been `what` when that is long.
    fn line_since(&self, what: &str, since: Utime) -> String {
        let age = self.age(since);
        if age < self.stuck {
            return self.line();
        }

        format!(
            "pg {} is stuck {what} for {}, current state {}, last acting {}",
            self.pg,
            pretty_timespan_span(age.as_secs_f64()),
            self.state(),
            self.acting()
        )
    }

    /// Stock's state name for a PG that serves nobody; none while that is not known for long enough.
    fn unavailable(&self) -> Option<&'static str> {
        if self.is(pg_state::ACTIVE) && !self.is(pg_state::STALE) {
            return None;
        }
        let (state, grace) = if self.is(pg_state::STALE) {
            ("stale", Duration::ZERO)
        } else if self.is(pg_state::DOWN) {
            ("down", Duration::ZERO)
        } else if self.is(pg_state::INCOMPLETE) {
            ("incomplete", Duration::ZERO)
        } else if self.is(pg_state::PEERING) {
            ("peering", PEERING)
        } else if self.is(pg_state::ACTIVATING) {
            ("inactive", self.stuck)
        } else {
            ("inactive", PEERING)
        };
        let grace = if self.is(pg_state::CREATING) { self.stuck } else { grace };

        // A PG that keeps changing its state, and never serves, runs out of time as well.
        let is_due = self.age(self.stat.last_change) >= grace || self.age(self.stat.last_active) > self.stuck;
        is_due.then_some(state)
    }
}

/// All PGs that are not well.
#[derive(Default)]
struct UnhealthyPgs {
    unavailable: PgProblems,
    degraded: PgProblems,
    damaged: PgProblems,
    too_full: Vec<String>,
}

impl UnhealthyPgs {
    /// Nobody has reported the PG for `silence`.
    fn unknown(&mut self, pg: PgId, silence: Duration) {
        if silence > SILENCE {
            self.unavailable.count("unknown");
            self.unavailable.detail.push(format!(
                "pg {pg} is stuck inactive for {}, current state unknown, last acting []",
                pretty_timespan_span(silence.as_secs_f64())
            ));
        }
    }

    fn admit(&mut self, p: &UnhealthyPg<'_>) {
        let s = p.stat;
        if let Some(state) = p.unavailable() {
            self.unavailable.count(state);
            let what = if state == "stale" { "stale" } else { "inactive" };
            self.unavailable.detail.push(p.line_since(what, s.last_active));
        }

        if p.is(pg_state::DEGRADED | pg_state::UNDERSIZED) && p.is(pg_state::ACTIVE) {
            if p.is(pg_state::DEGRADED) {
                self.degraded.count("degraded");
            }

            if p.is(pg_state::UNDERSIZED) {
                self.degraded.count("undersized");
            }

            let (what, since) = match p.is(pg_state::UNDERSIZED) {
                true => ("undersized", s.last_fullsized),
                false => ("degraded", s.last_undegraded),
            };
            self.degraded.detail.push(p.line_since(what, since));
        }

        if p.is(pg_state::INCONSISTENT) {
            self.damaged.count("inconsistent");
            self.damaged.detail.push(p.line());
        }

        if p.is(pg_state::RECOVERY_UNFOUND) {
            self.damaged.count("recovery_unfound");
            self.damaged.detail.push(format!("{}, {} unfound", p.line(), s.stats.sum.num_objects_unfound));
        }

        if p.is(pg_state::RECOVERY_TOOFULL | pg_state::BACKFILL_TOOFULL) {
            self.too_full.push(p.line());
        }
    }

    fn report(self, sum: &ObjectStatSum, out: &mut HealthCheckMap) {
        let UnhealthyPgs { unavailable, degraded, damaged, too_full } = self;
        let warn = HealthStatus::Warn;
        let err = HealthStatus::Err;
        if unavailable.total() > 0 {
            let text = format!("Reduced data availability: {}", unavailable.summary());
            out.add("PG_AVAILABILITY", warn, text, unavailable.total(), unavailable.detail);
        }

        let mut parts = Vec::new();
        if sum.num_objects_degraded > 0 {
            let percent = sum.num_objects_degraded as f64 * 100.0 / sum.num_object_copies.max(1) as f64;
            let n = sum.num_objects_degraded;
            let of = sum.num_object_copies;
            parts.push(format!("{n}/{of} objects degraded ({percent:.3}%)"));
        }

        if degraded.total() > 0 {
            parts.push(degraded.summary());
        }

        if !parts.is_empty() {
            let text = format!("Degraded data redundancy: {}", parts.join(", "));
            out.add("PG_DEGRADED", warn, text, degraded.total(), degraded.detail);
        }

        if damaged.total() > 0 {
            let text = format!("Possible data damage: {}", damaged.summary());
            out.add("PG_DAMAGED", err, text, damaged.total(), damaged.detail);
        }

        if !too_full.is_empty() {
            let n = too_full.len();
            let text = format!(
                "Low space hindering backfill (add storage if this doesn't resolve itself): {n} {} \
                 backfill_toofull",
                pgs(n)
            );
            out.add("PG_BACKFILL_FULL", warn, text, n, too_full);
        }
    }
}

/// Adds the checks. The manager has listened for `listening`; a problem that lasts for `stuck` is called so.
pub fn checks(pgmap: &PgMap, now: Utime, listening: Duration, stuck: Duration, out: &mut HealthCheckMap) {
    let stuck = stuck.max(Duration::from_secs(1));
    let mut unhealthy = UnhealthyPgs::default();
    for (pg, stat) in &pgmap.pgs {
        match stat.state {
            0 => unhealthy.unknown(*pg, listening),
            // Most PGs are well, and there are many.
            s if s & !pg_state::CLEAN == pg_state::ACTIVE => {}
            _ => unhealthy.admit(&UnhealthyPg { pg: *pg, stat, now, stuck }),
        }
    }

    let sum = pgmap.total();
    unhealthy.report(&sum, out);
    objects(&sum, out);
}

/// Checks of the sums over all PGs.
fn objects(sum: &ObjectStatSum, out: &mut HealthCheckMap) {
    if sum.num_objects_unfound > 0 && sum.num_objects > 0 {
        let n = sum.num_objects_unfound;
        let of = sum.num_objects;
        let text = format!("{n}/{of} objects unfound ({:.3}%)", n as f64 * 100.0 / of as f64);
        out.add("OBJECT_UNFOUND", HealthStatus::Warn, text, n as usize, Vec::new());
    }

    if sum.num_scrub_errors > 0 {
        let n = sum.num_scrub_errors;
        out.add("OSD_SCRUB_ERRORS", HealthStatus::Err, format!("{n} scrub errors"), n as usize, Vec::new());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STUCK: Duration = Duration::from_secs(60);

    /// The alarm for a PG whose state has changed, and that was last active, so many seconds ago.
    fn alarm(state: u64, changed: u64, active: Option<u64>) -> Option<&'static str> {
        let ago = |secs: u64| Utime::ZERO + Duration::from_secs(1000 - secs);
        let last_active = active.map_or(Utime::ZERO, ago);
        let stat = PgStat { state, last_change: ago(changed), last_active, ..PgStat::default() };
        UnhealthyPg { pg: PgId::new(1, 0), stat: &stat, now: ago(0), stuck: STUCK }.unavailable()
    }

    #[test]
    fn no_state_excuses_an_inactive_pg_for_ever() {
        for (state, label) in [
            (pg_state::CREATING, "inactive"),
            (pg_state::CREATING | pg_state::UNDERSIZED | pg_state::INCOMPLETE, "incomplete"),
            (pg_state::CREATING | pg_state::STALE, "stale"),
            (pg_state::ACTIVATING, "inactive"),
            (pg_state::PEERING, "peering"),
            (pg_state::PEERED, "inactive"),
        ] {
            let name = pg_state::name(state);
            assert_eq!(alarm(state, 2, Some(2)), None, "{name} at first");
            assert_eq!(alarm(state, 61, None), Some(label), "{name} that was never active");
            assert_eq!(alarm(state, 2, Some(61)), Some(label), "{name} that keeps changing");
        }
    }

    #[test]
    fn an_active_pg_is_available_however_old_its_stamps_are() {
        assert_eq!(alarm(pg_state::ACTIVE | pg_state::DEGRADED, 900, Some(900)), None);
    }
}
