//! [`Runs`]: the runs of one schedule.
//!
//! A run is stored as begun before it begins, and is never begun again. One that a steward finds begun, and
//! does not have under way, is reported as interrupted. Another run then takes its place, but only once,
//! since the job itself may be what ends the steward.

use crate::{Check, Job, Schedule};
use schedule::{Cursor, Event, TimeZone, timestamp};
use serde::{Deserialize, Serialize};

/// A run is not overdue before it has had so many seconds.
const GRACE: i64 = 600;
/// The summary of a run whose steward has ended.
pub const INTERRUPTED: &str = "it was interrupted";
/// A run's wait for a pool that does not answer begins so.
pub const STALLED: &str = "waiting for the OSDs, which do not answer in the pool";
/// Stands for the request of a run that makes up for an interrupted one.
const REPETITION: &str = "repetition";

/// The end of a run.
#[derive(Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// All of it worked.
    pub is_ok: bool,
    /// What it did, or what went wrong.
    pub summary: String,
    /// The snapshots or backups that it made.
    pub made: u64,
    /// Those that it removed.
    pub removed: u64,
    /// It is not ok only because it has left something out.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_incomplete: bool,
}

impl Outcome {
    /// Of a run that did nothing.
    pub fn failure(why: impl Into<String>) -> Outcome {
        Outcome { summary: why.into(), ..Outcome::default() }
    }

    /// True if nothing has failed, but there was nothing to save.
    pub fn is_empty(&self, job: Job) -> bool {
        self.is_ok && self.made == 0 && matches!(job, Job::Backup | Job::Snapshot | Job::Drill)
    }
}

/// Times are those of runs' instants.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Runs {
    /// How far the calendar has come.
    pub cursor: Cursor,
    /// The run that is under way.
    pub running: Option<i64>,
    /// The request that the newest run answers.
    pub request: Option<String>,
    /// The last one that has ended.
    pub last: Option<(i64, Outcome)>,
    pub first: Option<i64>,
    /// The last one that removed something.
    pub last_removal: Option<i64>,
    /// Of all runs.
    pub made: u64,
    /// Of all runs.
    pub removed: u64,
    /// The instants that were left out before the last run, and why.
    pub missed: Option<String>,
    /// What the run that is under way waits for, such as a lock. Written from storage level 4 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
    /// The first run by hand since the last scheduled run. Whatever is older counts as scheduled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by_hand_since: Option<i64>,
}

impl Runs {
    /// Of a schedule that is new now.
    pub fn new(now: i64) -> Runs {
        let (running, request, last, first, last_removal, made, removed, missed) = Default::default();
        Runs {
            cursor: Cursor(now),
            running,
            request,
            last,
            first,
            last_removal,
            made,
            removed,
            missed,
            waiting: None,
            by_hand_since: None,
        }
    }

    /// Begins a run if one is due or requested, and none is under way. Gives its instant.
    pub fn begin(
        &mut self,
        schedule: &Schedule,
        zone: &TimeZone,
        now: i64,
        request: Option<&str>,
    ) -> Option<i64> {
        if self.running.is_some() {
            return None;
        }

        let was_interrupted = self.last.as_ref().is_some_and(|(_, outcome)| outcome.summary == INTERRUPTED);
        let repeats = was_interrupted && self.request.as_deref() != Some(REPETITION);
        let request = request.or(repeats.then_some(REPETITION));

        // An instant names a run's snapshots, so a requested run takes one of its own.
        let last = self.last.as_ref().map(|(at, _)| *at);
        let at = match self.cursor.advance(schedule.when, zone, now) {
            Some(Event::Due { at, missed }) => {
                self.missed =
                    (missed > 0).then(|| format!("has left out {missed} runs before {}", timestamp(at)));
                Some(at)
            }
            Some(Event::ClockWentBack { from }) => {
                self.missed = Some(format!("has run at {}, and the clock went back", timestamp(from)));
                None
            }
            None => None,
        };

        self.running = Some(at.or((request.is_some() && last != Some(now)).then_some(now))?);
        self.request = request.map(str::to_owned);

        // A repetition is of the same kind as the run that it makes up for.
        if at.is_some() {
            self.by_hand_since = None;
        } else if request != Some(REPETITION) {
            self.by_hand_since.get_or_insert(now);
        }
        self.running
    }

    /// Ends the run that is under way.
    pub fn end(&mut self, outcome: Outcome) {
        let Some(at) = self.running.take() else { return };
        self.waiting = None;
        (self.made, self.removed) = (self.made + outcome.made, self.removed + outcome.removed);
        self.first.get_or_insert(at);
        self.last_removal = (outcome.removed > 0).then_some(at).or(self.last_removal);
        self.last = Some((at, Outcome { summary: Check::warning("", &outcome.summary).message, ..outcome }));
    }

    /// True if the last run has worked.
    pub fn has_succeeded(&self) -> bool {
        self.last.as_ref().is_some_and(|(_, outcome)| outcome.is_ok)
    }

    /// What the operator must know.
    pub fn checks(&self, name: &str, schedule: &Schedule, zone: &TimeZone, now: i64) -> Vec<Check> {
        let code = |outcome: &Outcome| match schedule.job {
            Job::Snapshot => "SNAPSHOT_FAILED",
            Job::Drill => "DRILL_FAILED",
            _ if outcome.is_incomplete => "BACKUP_INCOMPLETE",
            _ => "BACKUP_FAILED",
        };
        let failed = self.last.as_ref().filter(|(_, outcome)| !outcome.is_ok);
        let failed = failed.map(|(at, outcome)| {
            (code(outcome), format!("failed at {}: {}", timestamp(*at), outcome.summary))
        });

        let is_late = |at: &i64| now > schedule.when.next_after(self.cursor.0, zone).max(at + GRACE);
        let late = |at| format!("still runs for {}, and the next run is due", timestamp(at));
        let overdue = self.running.filter(is_late).map(|at| ("SCHEDULE_OVERDUE", late(at)));
        let stall = self.waiting.as_ref().filter(|text| text.starts_with(STALLED));
        let stalled = stall.map(|text| ("SCHEDULE_STALLED", format!("is {text}")));
        let missed = self.missed.clone().map(|text| ("SCHEDULE_MISSED", text));
        let empty = self.last.as_ref().filter(|(_, outcome)| outcome.is_empty(schedule.job));
        let empty = empty.map(|(at, _)| {
            let selectors = Vec::from_iter(schedule.select.iter().map(ToString::to_string)).join(" ");
            let verb = schedule.job.verb();
            (
                "SCHEDULE_EMPTY",
                format!("found nothing to {verb} at {}: it selects {selectors}", timestamp(*at)),
            )
        });

        let all = [failed, empty, stalled, overdue, missed].into_iter().flatten();
        all.map(|(code, text)| Check::warning(code, format!("{name} {text}"))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_long_run_is_overdue_and_the_runs_that_it_displaced_are_reported() {
        let schedule = json!({"job": "verify", "when": "hourly", "store": "s"});
        let schedule = serde_json::from_value::<Schedule>(schedule).unwrap();
        let zone = TimeZone::UTC;
        let mut runs = Runs::new(100);
        let codes = |runs: &Runs, now| {
            Vec::from_iter(runs.checks("n", &schedule, &zone, now).into_iter().map(|c| c.code))
        };

        assert_eq!(runs.begin(&schedule, &zone, 3599, None), None);
        assert_eq!(runs.begin(&schedule, &zone, 3604, None), Some(3600));
        assert_eq!(runs.begin(&schedule, &zone, 7300, Some("r")), None);
        assert!(codes(&runs, 7200).is_empty() && codes(&runs, 7201) == ["SCHEDULE_OVERDUE"]);

        runs.end(Outcome::failure("interrupted"));
        assert_eq!(runs.begin(&schedule, &zone, 11_000, None), Some(10_800));
        assert_eq!(codes(&runs, 11_000), ["BACKUP_FAILED", "SCHEDULE_MISSED"]);

        runs.end(Outcome { is_ok: true, ..Outcome::default() });
        assert_eq!(runs.begin(&schedule, &zone, 11_001, Some("r")), Some(11_001));
        runs.end(Outcome { is_ok: true, ..Outcome::default() });
        assert_eq!(runs.begin(&schedule, &zone, 11_001, Some("again")), None);
        assert_eq!(runs.begin(&schedule, &zone, 14_400, None), Some(14_400));
        assert!(codes(&runs, 14_400).is_empty());
    }

    #[test]
    fn an_interrupted_run_is_made_up_for_once() {
        let schedule = json!({"job": "verify", "when": "hourly", "store": "s"});
        let schedule = serde_json::from_value::<Schedule>(schedule).unwrap();
        let mut runs = Runs::new(0);
        let mut interrupt = |now| {
            let begun = runs.begin(&schedule, &TimeZone::UTC, now, None);
            runs.end(Outcome::failure(INTERRUPTED));
            begun
        };

        assert_eq!(interrupt(3600), Some(3600));
        assert_eq!(interrupt(3700), Some(3700));
        assert_eq!(interrupt(3800), None);
        assert_eq!(interrupt(7200), Some(7200));
        assert_eq!(interrupt(7300), Some(7300));
    }

    #[test]
    fn runs_by_hand_are_told_from_scheduled_runs_and_their_repetitions() {
        let schedule = json!({"job": "verify", "when": "hourly", "store": "s"});
        let schedule = serde_json::from_value::<Schedule>(schedule).unwrap();
        let mut runs = Runs::new(0);
        let mut interrupt = |now, request| {
            runs.begin(&schedule, &TimeZone::UTC, now, request).unwrap();
            runs.end(Outcome::failure(INTERRUPTED));
            runs.by_hand_since
        };

        assert_eq!(interrupt(3600, None), None);
        assert_eq!(interrupt(3610, None), None);
        assert_eq!(interrupt(3620, Some("a")), Some(3620));
        assert_eq!(interrupt(3630, None), Some(3620));
        assert_eq!(interrupt(3640, Some("b")), Some(3620));
        assert_eq!(interrupt(7200, None), None);
    }

    #[test]
    fn a_run_that_saves_nothing_warns_until_one_saves_something() {
        let schedule = json!({"job": "snapshot", "when": "hourly", "select": ["tag:typo"]});
        let schedule = serde_json::from_value::<Schedule>(schedule).unwrap();
        let mut runs = Runs::new(0);
        let mut run = |now, made| {
            runs.begin(&schedule, &TimeZone::UTC, now, None);
            runs.end(Outcome { is_ok: true, made, ..Outcome::default() });
            runs.checks("n", &schedule, &TimeZone::UTC, now)
        };

        let text = "n found nothing to save at 1970-01-01T01:00:00Z: it selects tag:typo";
        assert_eq!(run(3600, 0), [Check::warning("SCHEDULE_EMPTY", text)]);
        assert!(run(7200, 1).is_empty());
    }
}
