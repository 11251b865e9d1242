//! [`StandbyWatch`]: notices a steward that is gone while another one leads.
//!
//! Its loss changes nothing until the leader fails, or until it is the one to report a lost quorum. So from
//! storage level 4 on each steward renews a [`Heartbeat`], and the leader times those by its own clock.

use crate::{Check, keys};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The code of the check.
pub const STANDBY_DOWN: &str = "STEWARD_STANDBY_DOWN";
/// A steward is down when it has missed so many heartbeats.
const MISSED_MAX: u32 = 3;

/// The value of a key below [`keys::HEARTBEAT`].
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// By its steward's clock. Others only check whether it changes.
    pub time: i64,
    /// The seconds until the next one.
    pub period: u32,
}

impl Heartbeat {
    /// True when its sender counts as down after this time without another one.
    pub(crate) fn is_overdue(&self, silence: Duration) -> bool {
        silence > Duration::from_secs(self.period.into()) * MISSED_MAX
    }
}

/// What the leader has observed of the others.
#[derive(Debug, Default)]
pub struct StandbyWatch {
    /// Each steward's last heartbeat, and for how long that has not changed.
    observed: BTreeMap<String, (Heartbeat, Duration)>,
}

fn heartbeat(stored: &BTreeMap<String, String>, name: &str) -> Option<Heartbeat> {
    serde_json::from_str(stored.get(&format!("{}{name}", keys::HEARTBEAT))?).ok()
}

impl StandbyWatch {
    /// Goes on from the checks that the last leader has stored: those stewards stay down until they beat.
    pub fn resume(checks: &[Check], stored: &BTreeMap<String, String>) -> StandbyWatch {
        let silent = |check: &Check| {
            let name = check.message.split(' ').next()?.strip_prefix("steward.")?;
            Some((name.to_owned(), (heartbeat(stored, name)?, Duration::MAX)))
        };
        let down = checks.iter().filter(|check| check.code == STANDBY_DOWN);
        StandbyWatch { observed: down.filter_map(silent).collect() }
    }

    /// One round, `elapsed` after the last. `others` are the monitors but the leader's own. One that has
    /// never had a steward is not expected to have one.
    pub fn observe(
        &mut self,
        stored: &BTreeMap<String, String>,
        others: &[&str],
        elapsed: Duration,
    ) -> Vec<Check> {
        let before = std::mem::take(&mut self.observed);
        let mut checks = Vec::new();
        for name in others {
            let Some(beat) = heartbeat(stored, name) else { continue };
            let silence = match before.get(*name) {
                Some((last, silence)) if *last == beat => silence.saturating_add(elapsed),
                _ => Duration::ZERO,
            };
            self.observed.insert((*name).to_owned(), (beat, silence));

            if beat.is_overdue(silence) {
                checks.push(Check::warning(STANDBY_DOWN, format!("steward.{name} does not run")));
            }
        }

        checks
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const MINUTE: Duration = Duration::from_secs(60);

    fn beat_of_b(time: i64) -> BTreeMap<String, String> {
        [(format!("{}b", keys::HEARTBEAT), json!(Heartbeat { time, period: 60 }).to_string())].into()
    }

    #[test]
    fn a_steward_is_down_from_its_fourth_missed_heartbeat_until_its_next() {
        let mut watch = StandbyWatch::default();
        for _ in 0..4 {
            assert!(watch.observe(&beat_of_b(7), &["b", "c"], MINUTE).is_empty());
        }
        let checks = watch.observe(&beat_of_b(7), &["b", "c"], MINUTE);
        assert_eq!(checks, [Check::warning(STANDBY_DOWN, "steward.b does not run")]);

        let mut successor = StandbyWatch::resume(&checks, &beat_of_b(7));
        assert_eq!(successor.observe(&beat_of_b(7), &["b"], MINUTE), checks);
        // Its clock may have been set back.
        assert!(successor.observe(&beat_of_b(1), &["b"], MINUTE).is_empty());
    }

    #[test]
    fn the_steward_of_a_removed_monitor_is_not_missed() {
        let mut watch = StandbyWatch::default();
        watch.observe(&beat_of_b(7), &["b"], MINUTE);
        assert!(watch.observe(&beat_of_b(7), &["c"], MINUTE * 60).is_empty());
    }
}
