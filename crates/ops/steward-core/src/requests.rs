//! [`Request`]: work that the web page asks of the leading steward, and its [`Reply`].
//!
//! The page runs on another host than the stewards, or as another user. So it reaches neither their folders
//! nor, perhaps, their mail server. It stores a request under a random id. The steward replaces that by a
//! reply in one commit, and the page takes the reply away. Both are written from storage level 4 on.

use crate::{Job, Schedule, Settings, State, StoreSettings};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// With an id: a [`Request`].
pub const REQUEST_PREFIX: &str = "steward/request/";
/// With the same id: its [`Reply`].
pub const REPLY_PREFIX: &str = "steward/reply/";

/// Nobody waits for a reply after so many seconds.
const LIFETIME: i64 = 600;

/// What the steward shall do. Each may be done twice, as after a change of the leader.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Task {
    /// Opens a store, and makes its repository if it has none. It changes no setting.
    OpenStore(Box<StoreSettings>),
    /// Sends a test message to the target with this name.
    TestTarget(String),
    /// Removes the snapshots that disks keep for the next backup of a former schedule. Nobody waits for
    /// that, so it brings its store along, which may be removed next.
    ReleaseDisks { name: String, schedule: Schedule, store: Box<StoreSettings> },
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// When it was made.
    pub time: i64,
    pub task: Task,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// When it was made.
    pub time: i64,
    /// Why the task has failed, if it has.
    pub error: Option<String>,
}

/// What becomes of a request in this round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Begin,
    Wait,
    /// It is of no use any more, and is removed without a reply.
    Drop,
}

impl Request {
    pub fn verdict(&self, settings: &Settings, state: &State, now: i64) -> Verdict {
        let Task::ReleaseDisks { name, schedule, .. } = &self.task else {
            return if now - self.time > LIFETIME { Verdict::Drop } else { Verdict::Begin };
        };

        // A schedule that has come back needs the same snapshots, and a run under way is about to make more.
        let has_returned = |new: &Schedule| new.job == Job::Backup && new.store == schedule.store;
        if settings.schedules.get(name).is_some_and(has_returned) {
            Verdict::Drop
        } else if state.runs.get(name).is_some_and(|runs| runs.running.is_some()) {
            Verdict::Wait
        } else {
            Verdict::Begin
        }
    }
}

/// The keys of the replies that nobody has taken.
pub fn abandoned_replies(stored: &BTreeMap<String, String>, now: i64) -> Vec<String> {
    let is_fresh = |text: &str| serde_json::from_str(text).is_ok_and(|r: Reply| now - r.time <= LIFETIME);
    let abandoned = stored.iter().filter(|(key, text)| key.starts_with(REPLY_PREFIX) && !is_fresh(text));
    abandoned.map(|(key, _)| key.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Runs;
    use serde_json::json;

    fn backup_to(store: &str) -> Schedule {
        let schedule = json!({"job": "backup", "when": "daily", "store": store, "select": ["cloud"]});
        serde_json::from_value(schedule).unwrap()
    }

    #[test]
    fn a_test_that_nobody_waits_for_is_not_sent() {
        let request = Request { time: 1000, task: Task::TestTarget("chat".into()) };
        let verdict = |now| request.verdict(&Settings::default(), &State::default(), now);

        assert_eq!(verdict(1000 + LIFETIME), Verdict::Begin);
        assert_eq!(verdict(1001 + LIFETIME), Verdict::Drop);
    }

    #[test]
    fn disks_are_released_however_late_but_never_under_a_schedule_that_needs_them() {
        let task =
            Task::ReleaseDisks { name: "nightly".into(), schedule: backup_to("nas"), store: Box::default() };
        let request = Request { time: 0, task };
        let mut settings = Settings::default();
        let mut state = State::default();
        assert_eq!(request.verdict(&settings, &state, 10 * LIFETIME), Verdict::Begin);

        settings.schedules.insert("nightly".into(), backup_to("offsite"));
        assert_eq!(request.verdict(&settings, &state, 0), Verdict::Begin);

        state.runs.insert("nightly".into(), Runs { running: Some(0), ..Runs::new(0) });
        assert_eq!(request.verdict(&settings, &state, 0), Verdict::Wait);

        settings.schedules.insert("nightly".into(), backup_to("nas"));
        assert_eq!(request.verdict(&settings, &state, 0), Verdict::Drop);
    }

    #[test]
    fn only_old_and_unreadable_replies_are_abandoned() {
        let reply = |time| json!(Reply { time, error: None }).to_string();
        let stored = BTreeMap::from([
            (format!("{REPLY_PREFIX}fresh"), reply(1)),
            (format!("{REPLY_PREFIX}old"), reply(0)),
            (format!("{REPLY_PREFIX}unreadable"), "?".to_owned()),
            (format!("{REQUEST_PREFIX}other"), "?".to_owned()),
        ]);

        let expected = ["steward/reply/old", "steward/reply/unreadable"];
        assert_eq!(abandoned_replies(&stored, LIFETIME + 1), expected);
    }
}
