//! What a job deletes: old backups and snapshots, and the RBD snapshots that backups were read from.

use schedule::{Calendar, Counting, Retention, TimeZone};
use std::collections::{BTreeMap, BTreeSet};

/// Which runs of a schedule keep what they have made.
pub struct Policy {
    pub keep: Retention,
    pub counting: Counting,
    pub when: Calendar,
    pub zone: TimeZone,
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

    fn scheduled(&self, times: &BTreeSet<i64>) -> BTreeSet<i64> {
        let is_scheduled = |time: &i64| self.when.next_after(time.saturating_sub(1), &self.zone) == *time;
        times.iter().copied().filter(is_scheduled).collect()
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
pub fn expired_backups<I: Ord>(
    backups: &[(I, i64)],
    policy: &Policy,
    now: i64,
    is_selected: impl Fn(&I) -> bool,
) -> Vec<usize> {
    let mut kept = BTreeMap::<&I, BTreeSet<i64>>::new();
    for (item, time) in backups {
        kept.entry(item).or_default().insert(*time);
    }

    let runs = backups.iter().map(|(_, time)| *time).collect();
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

    (0..backups.len()).filter(|n| !kept[&backups[*n].0].contains(&backups[*n].1)).collect()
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

    #[test]
    fn the_last_backup_of_what_was_deleted_stays_until_the_rules_have_passed_it() {
        const HOUR: i64 = 3600;
        let policy = Policy {
            keep: "daily=2".parse().unwrap(),
            counting: Counting::Overlapping,
            when: "daily 02:00".parse().unwrap(),
            zone: TimeZone::UTC,
        };
        let mut backups = vec![("kept", 2 * HOUR), ("kept", 14 * HOUR), ("deleted", 14 * HOUR)];
        let mut has_deleted_after = |hour: i64| {
            backups.push(("kept", hour * HOUR));
            for n in expired_backups(&backups, &policy, hour * HOUR, |item| *item == "kept").into_iter().rev()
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
        const HOUR: i64 = 3600;
        let policy = Policy {
            keep: "daily=2".parse().unwrap(),
            counting: Counting::Overlapping,
            when: "daily 02:00".parse().unwrap(),
            zone: TimeZone::UTC,
        };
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
