//! What a job deletes: old backups and snapshots, and the RBD snapshots that backups were read from.

use schedule::{Calendar, Counting, Retention, TimeZone};
use std::collections::{BTreeMap, BTreeSet};

/// Which runs of a schedule keep what they have made.
pub struct Policy {
    pub keep: Retention,
    pub counting: Counting,
    pub when: Calendar,
    pub zone: TimeZone,
    /// Set in a run by hand: the time of the first such run since the last scheduled one.
    pub by_hand_since: Option<i64>,
}

impl Policy {
    /// The runs' times that stay.
    ///
    /// A run on request never takes the place of a scheduled one: whoever asks for it after a mishap needs
    /// last night's backup most. So the rules apply once to all runs, and once to the scheduled runs alone.
    /// Those are known by their times, which are instants of the calendar.
    pub fn kept(&self, times: &BTreeSet<i64>, now: i64) -> BTreeSet<i64> {
        let keep = |times| self.keep.keep_by(self.counting, times, now, &self.zone);
        &keep(times) | &keep(&self.scheduled(times))
    }

    /// False for what this run leaves to the next scheduled one, although the rules do not keep it.
    ///
    /// A run by hand often follows a mishap, and may have saved the damage. So it only enforces the rule
    /// `last`, and only among the latest runs by hand.
    pub fn may_remove(&self, time: i64) -> bool {
        self.by_hand_since.is_none_or(|since| self.keep.last > 0 && time >= since && !self.is_scheduled(time))
    }

    fn is_scheduled(&self, time: i64) -> bool {
        self.when.next_after(time.saturating_sub(1), &self.zone) == time
    }

    fn scheduled(&self, times: &BTreeSet<i64>) -> BTreeSet<i64> {
        times.iter().copied().filter(|time| self.is_scheduled(*time)).collect()
    }

    /// The oldest time that the rules reach back to, among these scheduled runs. While a rule has room for
    /// another run, it reaches back for ever.
    fn horizon(&self, times: &BTreeSet<i64>, now: i64) -> i64 {
        const LONG_AGO: i64 = -(1 << 30);

        let mut scheduled = self.scheduled(times);
        scheduled.insert(LONG_AGO);
        self.keep.keep_by(self.counting, &scheduled, now, &self.zone).first().copied().unwrap_or(LONG_AGO)
    }
}

/// The positions of the backups that retention does not keep. Each backup is its item and its run's time.
///
/// An item that is still selected has a count of its own, so its failures cost it nothing. The others go with
/// their runs, but each one's last backup stays for as long as the rules reach back: nothing can replace it.
///
/// The backups at the positions `damaged` expire like the others, but never take the place of a whole one.
pub fn expired_backups<I: Ord>(
    backups: &[(I, i64)],
    damaged: &BTreeSet<usize>,
    policy: &Policy,
    now: i64,
    is_selected: impl Fn(&I) -> bool,
) -> Vec<usize> {
    let whole = backups.iter().enumerate().filter(|(n, _)| !damaged.contains(n)).map(|(_, backup)| backup);
    let kept_of_whole = kept_times(whole, policy, now, &is_selected);
    let kept_of_all = kept_times(backups.iter(), policy, now, &is_selected);

    let mut expired = Vec::new();
    for (n, (item, time)) in backups.iter().enumerate() {
        let kept = if damaged.contains(&n) { &kept_of_all } else { &kept_of_whole };
        if !kept[item].contains(time) && policy.may_remove(*time) {
            expired.push(n);
        }
    }
    expired
}

/// The times of each item's backups that the rules keep.
fn kept_times<'a, I: Ord>(
    backups: impl Iterator<Item = &'a (I, i64)>,
    policy: &Policy,
    now: i64,
    is_selected: impl Fn(&I) -> bool,
) -> BTreeMap<&'a I, BTreeSet<i64>> {
    let mut kept = BTreeMap::<&I, BTreeSet<i64>>::new();
    let mut runs = BTreeSet::new();
    for (item, time) in backups {
        kept.entry(item).or_default().insert(*time);
        runs.insert(*time);
    }

    let kept_runs = policy.kept(&runs, now);
    let horizon = policy.horizon(&runs, now);
    for (item, times) in &mut kept {
        if is_selected(item) {
            *times = policy.kept(times, now);
        } else {
            let last = times.last().copied().filter(|last| *last >= horizon);
            times.retain(|time| kept_runs.contains(time) || Some(*time) == last);
        }
    }

    kept
}

/// True for a snapshot that goes after an attempt to save the snapshot `taken`. Those of this store and
/// schedule begin with `prefix`.
pub fn is_obsolete_snapshot(name: &str, prefix: &str, taken: &str, is_saved: bool) -> bool {
    // The next backup starts from the newest one that succeeded, so only its snapshot stays.
    if is_saved { name.starts_with(prefix) && name != taken } else { name == taken }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3600;

    fn nightly(keep: &str) -> Policy {
        Policy {
            keep: keep.parse().unwrap(),
            counting: Counting::Overlapping,
            when: "daily 02:00".parse().unwrap(),
            zone: TimeZone::UTC,
            by_hand_since: None,
        }
    }

    /// The hours of one item's backups that expire. `damaged` has positions.
    fn expired_hours(policy: &Policy, hours: &[i64], damaged: &[usize], is_selected: bool) -> Vec<i64> {
        let backups = Vec::from_iter(hours.iter().map(|hour| ("item", hour * HOUR)));
        let damaged = damaged.iter().copied().collect();
        let expired = expired_backups(&backups, &damaged, policy, 100 * HOUR, |_| is_selected);
        expired.into_iter().map(|n| hours[n]).collect()
    }

    #[test]
    fn a_run_by_hand_removes_only_later_runs_by_hand_and_only_for_the_rule_last() {
        let by_hand = |keep| Policy { by_hand_since: Some(30 * HOUR), ..nightly(keep) };
        // The schedule has run at 3:00 before its time was changed.
        let hours = [3, 27, 30, 31, 32];

        assert_eq!(expired_hours(&by_hand("daily=1"), &hours, &[], true), [0; 0]);
        assert_eq!(expired_hours(&by_hand("last=2"), &hours, &[], true), [30]);
        assert_eq!(expired_hours(&nightly("last=2"), &hours, &[], true), [3, 27, 30]);
    }

    #[test]
    fn a_damaged_backup_never_takes_the_place_of_a_whole_one() {
        let hours = [2, 26, 50, 74];
        for is_selected in [true, false] {
            assert_eq!(expired_hours(&nightly("last=1"), &hours, &[], is_selected), [2, 26, 50]);
            assert_eq!(expired_hours(&nightly("last=1"), &hours, &[2, 3], is_selected), [2, 50]);
        }
    }

    #[test]
    fn the_last_backup_of_what_was_deleted_stays_until_the_rules_have_passed_it() {
        let policy = nightly("daily=2");
        let mut backups = vec![("kept", 2 * HOUR), ("kept", 14 * HOUR), ("deleted", 14 * HOUR)];
        let mut has_deleted_after = |hour: i64| {
            backups.push(("kept", hour * HOUR));
            for n in expired_backups(&backups, &BTreeSet::new(), &policy, hour * HOUR, |item| *item == "kept")
                .into_iter()
                .rev()
            {
                backups.remove(n);
            }
            backups.iter().any(|(item, _)| *item == "deleted")
        };

        assert!(has_deleted_after(15));
        assert!(has_deleted_after(24 + 2));
        assert!(!has_deleted_after(48 + 2));
    }

    #[test]
    fn a_run_on_request_stays_beside_that_nights_and_expires_with_it() {
        let policy = nightly("daily=2");
        let mut times = BTreeSet::new();
        let mut run = |hour: i64| {
            times.insert(hour * HOUR);
            times = policy.kept(&times, hour * HOUR);
            Vec::from_iter(times.iter().map(|time| time / HOUR))
        };

        assert_eq!(run(2), [2]);
        assert_eq!(run(14), [2, 14]);
        assert_eq!(run(15), [2, 15]);
        assert_eq!(run(24 + 2), [2, 15, 26]);
        assert_eq!(run(48 + 2), [26, 50]);
    }
}
